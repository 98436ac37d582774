//! Puts the advice of `cluster::funding` into words, and provides the deposit files that it names.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use cluster::funding::{Advice, NodeState, Obstacle};
use cluster::{Definition, GroupKey, Lock, Network, OperatorName};
use diagnosis::lido;
use eth::{DepositData, Hash32};
use serde_json::Value;
use staking::burn::{self, Money};
use store::{directory, names};

use super::lido::Split;
use crate::command::cluster_files::{eth, withdrawal_addresses};
use crate::terminal;

/// Whoever pays past a pool's contract may never get the money back.
pub(super) const POOLS: &str =
    "If a pool or a contract makes the deposits, pay nothing yourself: see docs/operate/pools.md.\n";

/// The directory, among the remaining deposits, for the file of the Lido validators in a cluster that has others too.
const LIDO_DIRECTORY: &str = "lido";

/// Who reads the advice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::command) enum Reader {
    /// The operator who makes the deposits of a cluster that runs with `phalanx up`.
    FirstOperator,
    /// One of its other operators, who must not pay too.
    OtherOperator,
    /// Somebody who has asked.
    Asker,
}

/// What a command that writes deposit files says about them.
pub(in crate::command) fn not_yet(definition: &Definition) -> String {
    let text = if lido::withdrawal_addresses(definition).all(lido::is_vault) {
        "When the nodes run, `phalanx deposit check` says when to upload the keys to Lido."
    } else {
        "Make no deposit yet. When the nodes run, `phalanx deposit check` looks at the chain and says what to pay."
    };
    with_lido_notice(definition, text.to_owned())
}

/// Keeps a text about deposits in general from being applied to the cluster's Lido validators.
pub(in crate::command) fn with_lido_notice(definition: &Definition, text: String) -> String {
    match lido::deposit_notice(lido::withdrawal_addresses(definition)) {
        Some(notice) => format!("{text}\n{notice}"),
        None => text,
    }
}

/// Removes the files of earlier advice, which may have been paid since.
pub(in crate::command) fn remove_remaining(data: &Path) {
    // Mostly there are none.
    let _ = fs::remove_dir_all(data.join(names::REMAINING_DEPOSITS));
}

/// The advice in words. `problems` are those of the beacon nodes, and `data` is the directory of the lock.
pub(in crate::command) fn advice_text(
    advice: &Advice,
    lock: &Lock,
    nodes: &[NodeState],
    problems: &[String],
    reader: Reader,
    data: &Path,
) -> anyhow::Result<String> {
    remove_remaining(data);
    let mut lines = vec![nodes_text(nodes)];
    if advice.queued > 0 {
        lines.push(format!(
            "The deposits of {} of {} wait in the chain's queue, which can take weeks. Do not make them again.",
            advice.queued,
            cluster::words::count(lock.validators.len(), "validator")
        ));
    }
    lines.extend(advice.dropped.iter().map(|key| {
        format!("A queued deposit for validator {key} does not count: the chain will drop it for its invalid signature.")
    }));
    lines.extend(other_credentials(advice));
    if !advice.asks_for_payment() {
        if nodes.iter().all(|node| matches!(node, NodeState::Able | NodeState::Untold)) {
            lines.push("All deposits are made: nobody has anything to do.".to_owned());
        } else {
            lines.push("All deposits are made. Have the nodes that cannot sign repaired now.".to_owned());
        }
        return Ok(lines.join("\n"));
    }
    lines.extend(burned_stakes(advice, lock)?.iter().map(|warning| format!("WARNING: {warning}.")));

    let split = Split::of(advice, lock);
    lines.extend(stranded(&split));
    if split.has_next_step() && reader == Reader::OtherOperator {
        let task =
            if split.own.asks_for_payment() { "makes the deposits" } else { "uploads the keys to Lido" };
        lines.push(format!("Operator 0 {task}. You have nothing to do: let this node run."));
    } else if split.has_next_step() {
        lines.extend(untold_nodes(nodes, &split));
        lines.extend(problems_text(problems));
        lines.push(withdrawal_addresses(&lock.definition));
        lines.extend(top_ups(&split.own));
        if !split.own.unpaid.is_empty() {
            lines.extend(first_deposits(&split.own, lock, reader, data)?);
        }
        lines.extend(uploads(&split, lock, data)?);
        lines.push("The other operators have nothing to do.".to_owned());
    }
    Ok(with_lido_notice(&lock.definition, lines.join("\n")))
}

fn stranded(split: &Split) -> Vec<String> {
    let line = |key| {
        format!(
            "WARNING: do not fund validator {key}. It withdraws to a Lido vault, but Lido accepts only unused keys with this network's \
             withdrawal vault. Create a new validator instead."
        )
    };
    split.stranded.iter().map(line).collect()
}

/// What to do for the Lido validators that have no deposit.
fn uploads(split: &Split, lock: &Lock, data: &Path) -> anyhow::Result<Vec<String>> {
    if split.to_upload == 0 {
        return Ok(Vec::new());
    }
    if split.own.amounts != [cluster::FULL_DEPOSIT] {
        return Ok(vec![no_file_for_lido(split)]);
    }

    // In a mixed cluster, the file for Lido must never take a path that was named for a payment.
    let mut remaining = data.join(names::REMAINING_DEPOSITS);
    if !lido::withdrawal_addresses(&lock.definition).all(lido::is_vault) {
        remaining.push(LIDO_DIRECTORY);
    }
    let place = provide_files(&split.uploads, lock, data, remaining)?;
    let mut lines = vec![format!(
        "\nThe cluster is ready for Lido to fund {}. Unless that is done already, one operator uploads this file to Lido:\n  {}\n\
         Then keep the nodes running until Lido's queue reaches the keys.",
        cluster::words::count(split.to_upload, "validator"),
        place.join(cluster::deposit_file_name(cluster::FULL_DEPOSIT)).display()
    )];
    if lock.definition.compounding {
        lines.push(
            "These validators have 0x02 credentials, so they need a Lido module that accepts those."
                .to_owned(),
        );
    }
    Ok(lines)
}

fn no_file_for_lido(split: &Split) -> String {
    format!(
        "Lido needs a deposit file of 32 ETH per validator to fund {}. Make it with `phalanx deposit sign --deposit-amounts 32` and \
         `phalanx deposit combine`, and upload it to Lido.",
        cluster::words::count(split.to_upload, "validator")
    )
}

fn allows_payment(advised: &Result<Advice, Obstacle>) -> bool {
    advised.as_ref().is_ok_and(Advice::asks_for_payment) || matches!(advised, Err(Obstacle::NoDeposit(_)))
}

/// What stands in place of any text that allows a payment, while the nodes of these operators report that they have no backup.
pub(in crate::command) fn backups_first(
    advised: &Result<Advice, Obstacle>,
    nodes: &[NodeState],
    lacking: &[OperatorName],
) -> Option<String> {
    if !allows_payment(advised) || lacking.is_empty() {
        return None;
    }
    Some(format!(
        "{}\nBACKUPS FIRST: pay nothing until every operator has a backup of its key shares, or failed disks can lose the validators' keys.\n\
         None is known of {}. `phalanx backup` makes one, and `phalanx deposit check` sees it within a minute.\n\
         If the key shares are backed up in another way, as in a remote signer, ask `phalanx deposit check --without-backups`.",
        nodes_text(nodes),
        setup::joining::listed(lacking)
    ))
}

/// What comes before any text that allows a payment, if the nodes of these operators tell nothing of backups, as other programs do.
pub(in crate::command) fn untold_backups(
    advised: &Result<Advice, Obstacle>,
    untold: &[OperatorName],
) -> String {
    if allows_payment(advised) && !untold.is_empty() {
        format!(
            "Before anybody pays, have {} confirm a backup of the key shares.\n",
            setup::joining::listed(untold)
        )
    } else {
        String::new()
    }
}

/// Checks the withdrawal addresses of the validators that are to be paid. Another program or an earlier release may have made the lock.
fn burned_stakes(advice: &Advice, lock: &Lock) -> anyhow::Result<Vec<String>> {
    let paid: BTreeSet<_> =
        advice.unpaid.iter().chain(advice.top_ups.iter().map(|top_up| &top_up.key)).collect();
    let positions =
        lock.validators.iter().enumerate().filter(|(_, validator)| paid.contains(&validator.group_key));
    let addresses =
        positions.filter_map(|(position, _)| lock.definition.addresses_of(position)?.withdrawal.address());
    burn::check(lock.definition.fork_version, addresses.map(|address| (Money::Stake, address)))
        .context("pay nothing, and make new validators")
}

fn other_credentials(advice: &Advice) -> Vec<String> {
    let line = |(key, to): (&GroupKey, &Hash32)| {
        format!(
            "Validator {key} needs no payment. Its stake goes to {}, and not to the address in the cluster lock.",
            recipient(to)
        )
    };
    advice.other_credentials.iter().map(line).collect()
}

fn untold_nodes(nodes: &[NodeState], split: &Split) -> Vec<String> {
    let act = if split.own.asks_for_payment() { "Pay" } else { "Upload the keys" };
    let line = |(operator, _): (usize, &NodeState)| {
        format!(
            "The program of operator {operator} does not tell whether it is ready to sign. {act} only when that operator has \
             confirmed that its /readyz answers \"ok\", and that the validator client runs and has loaded all keystores."
        )
    };
    nodes.iter().enumerate().filter(|(_, node)| **node == NodeState::Untold).map(line).collect()
}

/// Keeps the reader from believing that all beacon nodes have confirmed what perhaps only one has told.
fn problems_text(problems: &[String]) -> Option<String> {
    if problems.is_empty() {
        return None;
    }
    Some(format!(
        "Not all beacon nodes have confirmed this ({}). Unless you trust the others, fix that and ask again.",
        terminal::one_line(&problems.join("; "))
    ))
}

/// What to do if all is in order except for the deposits of the lock.
fn no_deposit_text(split: &Split, nodes: &[NodeState], problems: &[String]) -> String {
    let advice = &split.own;
    let allowed = if advice.asks_for_payment() { " The chain and the nodes allow a payment." } else { "" };
    let mut lines = vec![
        format!("Pay none of the cluster lock's deposits: it lacks a valid one.{allowed}"),
        nodes_text(nodes),
    ];
    lines.extend(other_credentials(advice));
    lines.extend(untold_nodes(nodes, split));
    lines.extend(problems_text(problems));
    lines.extend(stranded(split));
    lines.extend((split.to_upload > 0).then(|| no_file_for_lido(split)));
    lines.extend(top_ups(advice));
    if advice.unpaid.is_empty() {
        return lines.join("\n");
    }

    let amounts: Vec<String> = advice.amounts.iter().map(|gwei| format!("{} ETH", eth(*gwei))).collect();
    let pools = if advice.top_ups.is_empty() { POOLS } else { "" };
    lines.push(format!("{pools}Each of these validators needs {}:", amounts.join(", then ")));
    lines.extend(advice.unpaid.iter().map(|key| format!("  {key}")));
    lines.push(
        "`phalanx deposit sign` and `phalanx deposit combine` make such deposits. Unless somebody has just done so, one \
         operator may pay them now, once, from combined files with exactly these validators and amounts, and with the right \
         withdrawal address."
            .to_owned(),
    );
    lines.join("\n")
}

fn top_ups(advice: &Advice) -> Vec<String> {
    let mut lines = Vec::new();
    for top_up in &advice.top_ups {
        let when = if top_up.is_registered {
            "Unless somebody has just done so"
        } else {
            "When its first deposit has left the queue"
        };
        lines.push(format!(
            "Validator {} has {} ETH with what is queued, which is not sure to activate it. {when}, add {} ETH in one deposit.",
            top_up.key,
            eth(top_up.paid),
            eth(top_up.missing)
        ));
    }
    if advice.top_ups.iter().any(|top_up| top_up.paid.saturating_add(top_up.missing) > cluster::FULL_DEPOSIT)
    {
        lines.push(
            "Less may not do: the chain raises an effective balance only when the balance is well above it."
                .to_owned(),
        );
    }
    if !lines.is_empty() {
        lines.push(format!(
            "{POOLS}Add funds on the launchpad's page \"Validator actions\". That needs no file and no signature."
        ));
    }
    lines
}

fn first_deposits(advice: &Advice, lock: &Lock, reader: Reader, data: &Path) -> anyhow::Result<Vec<String>> {
    let place = provide_files(&advice.deposits, lock, data, data.join(names::REMAINING_DEPOSITS))?;
    let count = advice.unpaid.len();
    let file = |gwei: u64| place.join(cluster::deposit_file_name(gwei)).display().to_string();
    let network = lock.definition.network().map_or_else(|| "the chain".into(), |network| network.name);
    let launchpad = lock.definition.network().and_then(|network| network.launchpad());
    let launchpad = launchpad.map(|site| format!(" ({site})")).unwrap_or_default();
    let who = match reader {
        Reader::FirstOperator => {
            "Unless you have just sent them, you, operator 0, make the deposits now, once"
        }
        _ => "Unless somebody has just sent them, one operator can make the deposits now, once",
    };
    let (first, further) = advice.amounts.split_first().context("no deposit activates a validator")?;
    let (pools, how) = if network == cluster::network::REHEARSAL.name {
        ("", format!("run `{}`", crate::command::rehearsal::payment(&file(*first), data)))
    } else {
        (POOLS, format!("give {} to the launchpad of {network}{launchpad}", file(*first)))
    };
    let whom = if count == 1 { "1 validator".to_owned() } else { format!("each of {count} validators") };
    let mut lines = vec![format!("\n{pools}{who}:\n{how}.\nIt pays {} ETH for {whom}.", eth(*first))];
    if further.is_empty() {
        lines.push("Pay no other deposit file.".to_owned());
        return Ok(lines);
    }
    lines.push(
        "Then each needs these deposits, in this order, because a small last one may not activate it:"
            .to_owned(),
    );
    lines.extend(further.iter().map(|gwei| format!("  {} ETH: {}", eth(*gwei), file(*gwei))));
    lines.push(
        "The launchpad takes only one file for a validator. Send the further ones to the deposit contract with another \
         tool, or add these amounts on its page \"Validator actions\" when the validators are on the chain."
            .to_owned(),
    );
    Ok(lines)
}

/// The directory whose files have exactly these deposits: `data`, or else `remaining`. Whoever pays a file pays all that is in it, so the
/// files beside the lock are named only if they are equal to those that follow from the lock.
fn provide_files(
    deposits: &[DepositData],
    lock: &Lock,
    data: &Path,
    remaining: PathBuf,
) -> anyhow::Result<PathBuf> {
    // Of a network without a known name, the files need only the fork version.
    let network = lock.definition.network().unwrap_or_else(|| Network {
        name: "custom".into(),
        genesis_fork_version: lock.definition.fork_version,
        capella_fork_version: Default::default(),
        chain_id: 0,
        genesis_time: 0,
    });
    let files = cluster::deposit_files(deposits, &network);
    let is_there = |file: &cluster::Artefact| {
        let found = fs::read(data.join(&file.path)).ok();
        found.is_some_and(|found| payments_in(&found) == payments_in(&file.bytes))
    };
    if files.iter().all(is_there) {
        return Ok(data.to_owned());
    }
    fs::create_dir_all(&remaining)
        .with_context(|| format!("cannot make the directory {}", remaining.display()))?;
    for file in files {
        directory::replace_file(&remaining.join(&file.path), &file.bytes, 0o644)?;
    }
    Ok(remaining)
}

/// The fields of a deposit file that go to the deposit contract.
fn payments_in(json: &[u8]) -> Option<Vec<[Value; 5]>> {
    let entries: Vec<Value> = serde_json::from_slice(json).ok()?;
    let fields = ["pubkey", "withdrawal_credentials", "amount", "signature", "deposit_data_root"];
    Some(entries.iter().map(|entry| fields.map(|field| entry[field].clone())).collect())
}

/// Which nodes run the lock and can do their duties.
pub(in crate::command) fn nodes_text(nodes: &[NodeState]) -> String {
    let trouble = |(operator, node): (usize, &NodeState)| {
        let what = match node {
            NodeState::Absent => "is not connected",
            NodeState::OtherLock => "runs another cluster lock",
            NodeState::Unable => "is not ready, or lacks key shares (`phalanx check` there says why)",
            NodeState::Untold | NodeState::Able => return None,
        };
        Some(format!("the node of operator {operator} {what}"))
    };
    let troubles: Vec<String> = nodes.iter().enumerate().filter_map(trouble).collect();
    if troubles.is_empty() {
        return format!("All {} nodes run and are connected, with the same cluster lock.", nodes.len());
    }
    format!(
        "Only {} of {} nodes can sign: {}.",
        nodes.len() - troubles.len(),
        nodes.len(),
        troubles.join("; ")
    )
}

/// Why nobody should pay, and what to do. `problems` are those of the beacon nodes.
pub(in crate::command) fn obstacle_text(
    obstacle: &Obstacle,
    lock: &Lock,
    nodes: &[NodeState],
    problems: &[String],
) -> String {
    let listed = terminal::one_line(&problems.join("; "));
    let text = match obstacle {
        Obstacle::ForeignCredentials(validators) => {
            let named = validators.iter().map(|(key, to)| format!("  validator {key}: {}\n", recipient(to)));
            format!(
                "WARNING: pay nothing. The stake of these validators does not go to the address in the cluster lock:\n{}The \
                 chain keeps the withdrawal credentials of a validator's first valid deposit, whatever later ones say. Unless \
                 you chose them, somebody else can sign with the cluster's keys: make a new cluster.{}",
                named.collect::<String>(),
                problems_text(problems).map(|text| format!("\n{text}")).unwrap_or_default()
            )
        }
        Obstacle::NoFreshHead => format!(
            "Make no deposit yet: no beacon node is at the head of the chain ({listed}). Wait until one is, and check this \
             machine's clock."
        ),
        Obstacle::Disagreement => {
            "Make no deposit yet: the beacon nodes tell different things about the validators or their \
             deposits. If that lasts, one of them is wrong: remove it."
                .to_owned()
        }
        Obstacle::UnknownQueue => format!(
            "Make no deposit yet: no beacon node tells which deposits are queued ({listed}). Name one that does, or look in a \
             block explorer whether a validator has a deposit, and with which withdrawal address."
        ),
        Obstacle::TooFewNodes => {
            format!("Make no deposit yet. {} That is not enough for a duty.", nodes_text(nodes))
        }
        Obstacle::Amounts(error) => {
            format!("Pay none of the cluster lock's deposits: {error}. `phalanx deposit sign` makes others.")
        }
        Obstacle::NoDeposit(advice) => no_deposit_text(&Split::of(advice, lock), nodes, problems),
    };
    with_lido_notice(&lock.definition, text)
}

fn recipient(credentials: &Hash32) -> String {
    let address = cluster::withdrawal_address(credentials);
    address.map_or_else(
        || format!("the credentials {credentials}, which name no address"),
        |address| address.to_string(),
    )
}

#[cfg(test)]
mod tests;
