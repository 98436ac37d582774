//! `phalanx exit list`: lists the cluster's validators, and which operators have signed a voluntary exit for each.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use cluster::GroupKey;
use cluster::Roster;
use diagnosis::exits::{OpenExit, Outcome};
use diagnosis::validator_status::Stage;
use eth::{Address, Epoch, ValidatorIndex};
use reconfiguration::exit_record::ExitRecord;
use serde::Serialize;
use setup::monitoring::fetch_exits;
use staking::chain_view::{ChainView, ValidatorStatus};
use staking::validator_status::summaries;

use super::file;
use crate::arguments::ExitList;
use crate::command::changes::{self, SuggestedExit};
use crate::environment::runtime;
use crate::terminal;

#[derive(Serialize)]
struct Row {
    public_key: GroupKey,
    #[serde(skip_serializing_if = "Option::is_none")]
    index: Option<ValidatorIndex>,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<ValidatorStatus>,
    stage: Stage,
    partial_exits: Vec<Signer>,
    approvals: Vec<Approval>,
    #[serde(skip_serializing_if = "Option::is_none")]
    outcome: Option<Outcome>,
    /// Descriptions of everyone who may hold signatures for this validator's exit. There are three kinds of holder:
    ///
    /// - An operator who has a file with the fully signed exit.
    /// - Whoever has the partial signatures that `phalanx exit sign` wrote to files.
    /// - The cluster's other nodes, if this node has sent them its partial signature.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    holders: Vec<String>,
    #[serde(skip)]
    exit: OpenExit,
    #[serde(skip)]
    suggested: Option<SuggestedExit>,
}

#[derive(Serialize)]
struct Signer {
    share_index: u8,
    epoch: Epoch,
}

/// An operator's approval of a voluntary exit that was proposed with `phalanx suggest`. Approvals only count together towards the threshold
/// if they have the same `suggestion`, the ID of that proposal.
#[derive(Serialize)]
struct Approval {
    share_index: u8,
    epoch: Epoch,
    suggestion: String,
}

pub(crate) fn list(arguments: ExitList) -> anyhow::Result<ExitCode> {
    let lock = arguments.node.lock()?;
    let runtime = runtime()?;
    let mut exits: BTreeMap<GroupKey, OpenExit> = BTreeMap::new();
    for (_, partial) in file::read_all(&[], arguments.from_dir.as_deref())?.partial {
        let signers = &mut exits.entry(GroupKey(partial.public_key)).or_default().signers;
        signers.entry(partial.signed_exit.message.epoch).or_default().insert(partial.share_index);
    }
    let chain = runtime.block_on(terminal::waiting_for_chain(ChainView::fetch(
        arguments.beacon.endpoints(),
        &lock,
        &arguments.node.data(),
    )))?;
    // Signatures in files and at the nodes do not add up, so only one kind is shown.
    if arguments.from_dir.is_none() {
        match runtime.block_on(fetch_exits(arguments.running.monitoring_address)) {
            Ok(known) => exits = known,
            Err(error) => {
                terminal::warning(&format!("cannot show who has signed unless the node is running: {error}"))
            }
        }
    }
    let facts = if chain.validators.len() < lock.validators.len() {
        runtime.block_on(terminal::waiting_for_chain(chain.facts_for_stages(&lock)))
    } else {
        chain.facts()
    };
    let record = if arguments.from_dir.is_none() {
        super::record::read(&arguments.node)
    } else {
        ExitRecord::default()
    };
    let mut suggested_exits = BTreeMap::new();
    if arguments.from_dir.is_none() {
        // A directory with only a cluster lock has no suggestions.
        suggested_exits = changes::suggested_exits(&arguments.node).unwrap_or_default();
    }
    let row = |summary: diagnosis::validator_status::ValidatorSummary| {
        let exit = exits.remove(&summary.key).unwrap_or_default();
        let suggested = suggested_exits.remove(&summary.key);
        Row {
            public_key: summary.key,
            index: summary.index,
            status: facts.validators.get(&summary.key).map(|known| known.status),
            stage: summary.stage,
            partial_exits: signers(&exit),
            approvals: suggested.as_ref().map(approvals).unwrap_or_default(),
            outcome: exit.outcome,
            holders: record
                .holders_of(&summary.key)
                .iter()
                .map(|holder| holder.name(&lock, &Roster::default()))
                .collect(),
            exit,
            suggested,
        }
    };
    let rows: Vec<Row> = summaries(&lock, &facts, |_| Address::default()).into_iter().map(row).collect();
    if arguments.json {
        crate::json::set_verbatim(serde_json::to_string_pretty(&rows)?);
    } else {
        let status: diagnosis::NodeStatus = runtime
            .block_on(setup::monitoring::fetch_status(arguments.running.monitoring_address))
            .unwrap_or_default();
        let roster = if status.runs_lock(lock.lock_hash) { status.roster() } else { Roster::default() };
        terminal::say(&table(&rows, lock.definition.threshold, &roster))?;
        let staying = rows.iter().filter(|row| row.stage <= Stage::Active);
        let staying: BTreeSet<GroupKey> = staying.map(|row| row.public_key).collect();
        for sentence in record.in_words(&lock, &roster, |key| staying.contains(key)) {
            terminal::say(&format!("Note: {sentence}"))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn signers(exit: &OpenExit) -> Vec<Signer> {
    let mut signers = Vec::new();
    for (&epoch, shares) in &exit.signers {
        signers.extend(shares.iter().map(|&share_index| Signer { share_index, epoch }));
    }
    signers
}

fn approvals(SuggestedExit { id, epoch, shares }: &SuggestedExit) -> Vec<Approval> {
    shares.iter().map(|&share_index| Approval { share_index, epoch: *epoch, suggestion: id.hex() }).collect()
}

/// Formats how many operators have signed an exit. With a threshold of 3, two signers give `2 of 3`, three give `3 of 3`, and four give
/// `enough`.
fn progress(signers: usize, threshold: u64) -> String {
    if signers as u64 > threshold { "enough".to_owned() } else { format!("{signers} of {threshold}") }
}

fn table(rows: &[Row], threshold: u64, roster: &Roster) -> String {
    let mut lines =
        vec![format!("{:>10}  {:<10}  {:<18}  validator", "index", "stage", "signed by operator")];
    let mut remarks = Vec::new();
    let mut waiting = BTreeSet::new();
    for row in rows {
        let index = row.index.map_or_else(|| "-".to_owned(), |index| index.to_string());
        // Only the signatures for one epoch, or those of one suggestion, count together.
        let approving = row.suggested.as_ref().map(|suggested| &suggested.shares);
        if let Some(suggested) = &row.suggested
            && (suggested.shares.len() as u64) < threshold
            && row.stage <= Stage::Active
        {
            waiting.insert(suggested.id);
        }
        let most = row.exit.signers.values().chain(approving).max_by_key(|shares| shares.len());
        let signed = most.map_or_else(
            || "-".to_owned(),
            |shares| {
                let operators: Vec<String> =
                    shares.iter().map(|share| share.saturating_sub(1).to_string()).collect();
                format!("{} ({})", operators.join(","), progress(shares.len(), threshold))
            },
        );
        lines.push(format!("{index:>10}  {:<10}  {signed:<18}  {}", row.stage.name(), row.public_key.0));
        let signers = row.exit.signers_text(roster);
        remarks.extend(match row.outcome {
            _ if row.stage > Stage::Active => None,
            Some(Outcome::Published) => Some(format!("Validator {index}: exit broadcast, waiting for inclusion in a block")),
            Some(Outcome::Waiting) => Some(format!("Validator {index}: no beacon node has accepted the exit yet. The node will keep retrying; see its log for the reason")),
            Some(Outcome::Refused) => Some(format!("Validator {index}: the beacon nodes rejected the exit. The node will keep retrying; see its log for the reason")),
            Some(Outcome::Dropped) => Some(format!("Validator {index}: the exit is fully signed, but you dropped it. Other nodes may still broadcast it")),
            None if row.exit.is_split(threshold) => Some(format!(
                "Validator {index}: signed by {signers}. Signatures for different epochs cannot be combined, so sign again with the \
                 same --exit-epoch"
            )),
            None => None,
        });
    }
    for id in waiting {
        remarks.push(format!(
            "Suggestion {id} needs more approvals. The other operators can sign it with `phalanx approve {id}`"
        ));
    }
    [lines, remarks].concat().join("\n")
}

#[cfg(test)]
mod tests {
    #[test]
    fn more_signers_than_needed_are_enough() {
        assert_eq!([2, 3, 4].map(|signers| super::progress(signers, 3)), ["2 of 3", "3 of 3", "enough"]);
    }
}
