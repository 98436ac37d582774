//! Formats the instructions on which deposits the validators still need, as determined by `cluster::funding`. Also provides the deposit
//! files that those instructions refer to.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use cluster::Roster;
use cluster::funding::{Advice, Blocker, NodeState};
use cluster::{Definition, GroupKey, Lock, Network, OperatorName};
use diagnosis::lido;
use eth::{DepositData, Hash32};
use serde_json::Value;
use staking::burn::{self, Money};
use store::{directory, names};

use super::lido::Split;
use crate::command::cluster_files::{eth, withdrawal_addresses};
use crate::terminal;

/// The warning about staking pools. Anyone who bypasses a pool's contract and deposits directly may never get the money back.
pub(super) const POOLS: &str = "If a pool or contract makes the deposits, do not deposit anything yourself. See docs/operate/pools.md.\n";

/// The subdirectory for the Lido validators' deposit file, inside the directory `names::REMAINING_DEPOSITS`. It is only used if the cluster
/// also has non-Lido validators.
const LIDO_DIRECTORY: &str = "lido";

/// Who the deposit instructions are shown to. The wording depends on whether that person is expected to make the deposits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::command) enum Reader {
    /// The operator who created the cluster with `phalanx up`. The printed instructions tell this operator to make the deposits.
    Creator,
    /// An operator who joined by invitation, using `phalanx up`. The cluster's creator makes the deposits, so this operator must not
    /// deposit.
    Invitee,
    /// Someone who explicitly asked for the deposit instructions.
    Requester,
}

/// Returns a warning not to use the deposit files yet. The operator should first start the nodes and run `phalanx deposit check`, which
/// checks the chain and says what to deposit. Every command that writes deposit files prints this warning.
pub(in crate::command) fn not_yet(definition: &Definition) -> String {
    let text = if lido::withdrawal_addresses(definition).all(lido::is_vault) {
        "Once the nodes are running, `phalanx deposit check` will tell you when to upload the keys to Lido."
    } else {
        "Do not deposit yet. Once the nodes are running, `phalanx deposit check` will check the chain and tell you what to deposit."
    };
    with_lido_warning(definition, text.to_owned())
}

/// Appends a warning if the cluster has Lido validators, so that general deposit advice is not applied to them.
pub(in crate::command) fn with_lido_warning(definition: &Definition, text: String) -> String {
    match lido::deposit_warning(lido::withdrawal_addresses(definition)) {
        Some(warning) => format!("{text}\n{warning}"),
        None => text,
    }
}

/// Deletes the `remaining-deposits` directory in the data directory `data`.
///
/// An earlier check of the chain may have written deposit files there, for the validators that were unfunded at the time. Someone may have
/// funded those validators since, so using the files again could deposit twice.
pub(in crate::command) fn remove_remaining(data: &Path) {
    // Mostly there are none.
    let _ = fs::remove_dir_all(data.join(names::REMAINING_DEPOSITS));
}

/// Formats instructions on which deposits are still needed and how to make them. The wording depends on whether `reader` is expected to
/// make them. `problems` lists beacon node problems.
///
/// Also writes to `data`, the directory that contains the cluster lock. It deletes the deposit files from an earlier call, and writes new
/// ones for the outstanding deposits if needed.
pub(in crate::command) fn advice_text(
    advice: &Advice,
    lock: &Lock,
    nodes: &[NodeState],
    roster: &Roster,
    problems: &[String],
    reader: Reader,
    data: &Path,
) -> anyhow::Result<String> {
    remove_remaining(data);
    let mut lines = vec![nodes_text(nodes, roster)];
    if advice.queued > 0 {
        lines.push(format!(
            "Deposits for {} of {} are in the deposit queue, which can take weeks. Do not deposit again.",
            advice.queued,
            cluster::words::count(lock.validators.len(), "validator")
        ));
    }
    lines.extend(advice.dropped.iter().map(|key| {
        format!(
            "A queued deposit for validator {key} has an invalid signature, so the chain will discard it."
        )
    }));
    lines.extend(other_credentials(advice));
    if !advice.needs_payment() {
        if nodes.iter().all(|node| matches!(node, NodeState::Able | NodeState::Unreported)) {
            lines.push("All deposits have been made. No action needed.".to_owned());
        } else {
            lines.push(
                "All deposits have been made. The nodes that cannot sign need to be fixed now.".to_owned(),
            );
        }
        return Ok(lines.join("\n"));
    }
    lines.extend(burned_stakes(advice, lock)?.iter().map(|warning| format!("WARNING: {warning}.")));

    let split = Split::of(advice, lock);
    lines.extend(stranded(&split));
    if split.has_next_step() && reader == Reader::Invitee {
        let task =
            if split.own.needs_payment() { "will make the deposits" } else { "will upload the keys to Lido" };
        lines.push(format!("Operator 0 {task}. You only need to keep this node running."));
    } else if split.has_next_step() {
        lines.extend(unreported_nodes(nodes, roster, &split));
        lines.extend(problems_text(problems));
        lines.push(withdrawal_addresses(&lock.definition));
        lines.extend(top_ups(&split.own));
        if !split.own.unpaid.is_empty() {
            lines.extend(first_deposits(&split.own, lock, reader, data)?);
        }
        lines.extend(uploads(&split, lock, data)?);
        lines.push("The other operators do not need to do anything.".to_owned());
    }
    Ok(with_lido_warning(&lock.definition, lines.join("\n")))
}

pub(super) fn cautions(
    advice: &Advice,
    lock: &Lock,
    nodes: &[NodeState],
    roster: &Roster,
    problems: &[String],
) -> anyhow::Result<Vec<String>> {
    if !advice.needs_payment() {
        return Ok(Vec::new());
    }

    let split = Split::of(advice, lock);
    let problems = Vec::from_iter(problems_text(problems));
    Ok([burned_stakes(advice, lock)?, stranded(&split), unreported_nodes(nodes, roster, &split), problems]
        .concat())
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

/// Returns the instructions for uploading deposit data to Lido, for the Lido validators that have no deposit yet.
fn uploads(split: &Split, lock: &Lock, data: &Path) -> anyhow::Result<Vec<String>> {
    if split.to_upload == 0 {
        return Ok(Vec::new());
    }
    let Some(file) = provide_lido_file(split, lock, data)? else { return Ok(vec![no_file_for_lido(split)]) };

    let mut lines = vec![format!(
        "\nThe cluster is ready for Lido to fund {}. If nobody has done so yet, one operator should upload this file to Lido:\n  \
         {}\nThen keep the nodes running until the keys reach the front of Lido's queue.",
        cluster::words::count(split.to_upload, "validator"),
        file.display()
    )];
    if lock.definition.compounding {
        lines.push(
            "These validators have 0x02 credentials, so they need a Lido module that accepts those."
                .to_owned(),
        );
    }
    Ok(lines)
}

/// Returns the file to upload to Lido, or `None` if no validator needs one or the cluster lock has no deposits that Lido accepts.
pub(super) fn provide_lido_file(split: &Split, lock: &Lock, data: &Path) -> anyhow::Result<Option<PathBuf>> {
    if split.to_upload == 0 || split.own.amounts != [cluster::FULL_DEPOSIT] {
        return Ok(None);
    }

    // In a mixed cluster, the file for Lido must never take a path that was named for a payment.
    let mut remaining = data.join(names::REMAINING_DEPOSITS);
    if !lido::withdrawal_addresses(&lock.definition).all(lido::is_vault) {
        remaining.push(LIDO_DIRECTORY);
    }
    let place = provide_files(&split.uploads, lock, data, remaining)?;
    Ok(Some(place.join(cluster::deposit_file_name(cluster::FULL_DEPOSIT))))
}

pub(super) fn provide_own_files(advice: &Advice, lock: &Lock, data: &Path) -> anyhow::Result<PathBuf> {
    provide_files(&advice.deposits, lock, data, data.join(names::REMAINING_DEPOSITS))
}

fn no_file_for_lido(split: &Split) -> String {
    format!(
        "Lido needs a deposit file with 32 ETH per validator to fund {}. Create it with `phalanx deposit sign --deposit-amounts 32` \
         and `phalanx deposit combine`, then upload it to Lido.",
        cluster::words::count(split.to_upload, "validator")
    )
}

fn allows_payment(advised: &Result<Advice, Blocker>) -> bool {
    advised.as_ref().is_ok_and(Advice::needs_payment) || matches!(advised, Err(Blocker::NoDeposit(_)))
}

/// Returns a warning not to deposit until every operator has backed up their key shares. The caller shows the warning in place of the
/// deposit instructions. `lacking` lists the operators who report that they have no backup.
///
/// Returns `None` if `lacking` is empty, or if `advised` would not lead the user to send ETH. Two results lead there: advice that a payment
/// is needed, and `Blocker::NoDeposit`. That blocker means that the cluster lock lacks the signed deposit data, so the user is told to
/// create the data and then deposit.
pub(in crate::command) fn backups_first(
    advised: &Result<Advice, Blocker>,
    nodes: &[NodeState],
    roster: &Roster,
    lacking: &[OperatorName],
) -> Option<String> {
    if !allows_payment(advised) || lacking.is_empty() {
        return None;
    }
    Some(format!(
        "{}\nBACKUPS FIRST: do not deposit until every operator has backed up their key shares. Otherwise disk failures could destroy \
         the validator keys.\nNo backup reported by {}. Run `phalanx backup` to make one; `phalanx deposit check` will see it within a \
         minute.\nIf the key shares are backed up another way, such as in a remote signer, run `phalanx deposit check \
         --without-backups`.",
        nodes_text(nodes, roster),
        setup::joining::listed(lacking)
    ))
}

/// Returns a caution to print before any advice to deposit: ask the operators in `unreported` whether their key shares are backed up. Their
/// nodes do not report backups, for example because they run other software. The string is empty if there are no such operators, or if no
/// deposit is advised.
pub(in crate::command) fn unreported_backups(
    advised: &Result<Advice, Blocker>,
    unreported: &[OperatorName],
) -> String {
    if allows_payment(advised) && !unreported.is_empty() {
        format!(
            "Before anyone deposits, ask {} to confirm that their key shares are backed up.\n",
            setup::joining::listed(unreported)
        )
    } else {
        String::new()
    }
}

/// Checks the validators to be funded for withdrawal addresses that would burn the stake. Such an address is an error on mainnet, and a
/// returned warning elsewhere. The lock may come from another program, so its addresses may be unchecked.
fn burned_stakes(advice: &Advice, lock: &Lock) -> anyhow::Result<Vec<String>> {
    let paid: BTreeSet<_> =
        advice.unpaid.iter().chain(advice.top_ups.iter().map(|top_up| &top_up.key)).collect();
    let positions =
        lock.validators.iter().enumerate().filter(|(_, validator)| paid.contains(&validator.group_key));
    let addresses =
        positions.filter_map(|(position, _)| lock.definition.addresses_of(position)?.withdrawal.address());
    burn::check(lock.definition.fork_version, addresses.map(|address| (Money::Stake, address)))
        .context("do not deposit; create new validators instead")
}

fn other_credentials(advice: &Advice) -> Vec<String> {
    let line = |(key, to): (&GroupKey, &Hash32)| {
        format!(
            "Validator {key} does not need a deposit. It withdraws to {}, not to the address in the cluster lock.",
            recipient(to)
        )
    };
    advice.other_credentials.iter().map(line).collect()
}

fn unreported_nodes(nodes: &[NodeState], roster: &Roster, split: &Split) -> Vec<String> {
    let act = if split.own.needs_payment() { "Deposit" } else { "Upload the keys" };
    let line = |(operator, _): (usize, &NodeState)| {
        format!(
            "The node run by {} does not report whether it is ready to sign. {act} only after that operator confirms \
             that /readyz returns \"ok\" and that their validator client is running with all keystores loaded.",
            roster.name(operator)
        )
    };
    nodes.iter().enumerate().filter(|(_, node)| **node == NodeState::Unreported).map(line).collect()
}

/// Returns a caveat for the deposit instructions, which says that not all beacon nodes confirmed them. `problems` lists what went wrong,
/// such as a failed request or a stale head. Returns `None` if there are no problems.
fn problems_text(problems: &[String]) -> Option<String> {
    if problems.is_empty() {
        return None;
    }
    Some(format!(
        "Not all beacon nodes confirmed this ({}). Unless you trust the ones that did, fix the problem and check again.",
        terminal::one_line(&problems.join("; "))
    ))
}

/// Returns the instructions for when a validator needs a deposit, but `cluster-lock.json` has no valid deposit data for it. Any `problems`
/// with individual beacon nodes are added as a caveat.
///
/// The text tells the user to create and send new deposits. So call this function only if the missing data is the sole reason not to
/// deposit.
fn no_deposit_text(split: &Split, nodes: &[NodeState], roster: &Roster, problems: &[String]) -> String {
    let advice = &split.own;
    let allowed = if advice.needs_payment() {
        " The chain and the nodes are otherwise ready for a deposit."
    } else {
        ""
    };
    let mut lines = vec![
        format!("Do not use any deposit in the cluster lock: a valid deposit is missing.{allowed}"),
        nodes_text(nodes, roster),
    ];
    lines.extend(other_credentials(advice));
    lines.extend(unreported_nodes(nodes, roster, split));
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
        "Create these deposits with `phalanx deposit sign` and `phalanx deposit combine`. Unless someone has just done so, one \
         operator can then send them, once only. Check that the combined files contain exactly these validators and amounts, and the \
         correct withdrawal address."
            .to_owned(),
    );
    lines.join("\n")
}

fn top_ups(advice: &Advice) -> Vec<String> {
    let mut lines = Vec::new();
    for top_up in &advice.top_ups {
        let when = if top_up.is_registered {
            "Unless someone has just done so"
        } else {
            "Once its first deposit has left the queue"
        };
        lines.push(format!(
            "Validator {} has {} ETH including queued deposits, which may not be enough to activate it. {when}, add {} ETH in a single \
             deposit.",
            top_up.key,
            eth(top_up.paid),
            eth(top_up.missing)
        ));
    }
    if advice.top_ups.iter().any(|top_up| top_up.paid.saturating_add(top_up.missing) > cluster::FULL_DEPOSIT)
    {
        lines.push(
            "A smaller amount may not be enough, because the effective balance only increases once the balance is well above it."
                .to_owned(),
        );
    }
    if !lines.is_empty() {
        lines.push(format!(
            "{POOLS}Add funds on the launchpad's \"Validator actions\" page. No deposit file or signature is needed."
        ));
    }
    lines
}

fn first_deposits(advice: &Advice, lock: &Lock, reader: Reader, data: &Path) -> anyhow::Result<Vec<String>> {
    let place = provide_own_files(advice, lock, data)?;
    let count = advice.unpaid.len();
    let file = |gwei: u64| place.join(cluster::deposit_file_name(gwei)).display().to_string();
    let network = lock.definition.network().map_or_else(|| "this network".into(), |network| network.name);
    let launchpad = lock.definition.network().and_then(|network| network.launchpad());
    let launchpad = launchpad.map(|site| format!(" ({site})")).unwrap_or_default();
    let who = match reader {
        Reader::Creator => {
            "As operator 0, you can make the deposits now. Send them only once, and skip this if you just did"
        }
        _ => "One operator can make the deposits now. Send them only once, and skip this if someone just did",
    };
    let (first, further) =
        advice.amounts.split_first().context("none of the deposits would activate a validator")?;
    let (pools, how) = if network == cluster::network::REHEARSAL.name {
        ("", format!("run `{}`", crate::command::rehearsal::payment(&file(*first), data)))
    } else {
        (POOLS, format!("upload {} to the launchpad for {network}{launchpad}", file(*first)))
    };
    let whom = if count == 1 { "1 validator".to_owned() } else { format!("each of {count} validators") };
    let mut lines = vec![format!("\n{pools}{who}:\n{how}.\nThis deposits {} ETH for {whom}.", eth(*first))];
    if further.is_empty() {
        lines.push("Do not use any other deposit file.".to_owned());
        return Ok(lines);
    }
    lines.push(
        "Each validator then needs these deposits. Keep this order, because a small final deposit may not activate it:"
            .to_owned(),
    );
    lines.extend(further.iter().map(|gwei| format!("  {} ETH: {}", eth(*gwei), file(*gwei))));
    lines.push(
        "The launchpad accepts only one deposit file per validator. Send the rest to the deposit contract with another tool, or add \
         these amounts on the launchpad's \"Validator actions\" page once the validators are on chain."
            .to_owned(),
    );
    Ok(lines)
}

/// Returns the path of a directory with deposit files for exactly `deposits`. If the files in the node's directory `data` already match,
/// returns `data`. Otherwise writes new files to the directory `remaining`, and returns that.
///
/// The match must be exact, because submitting a file makes every deposit in it.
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
        .with_context(|| format!("cannot create directory {}", remaining.display()))?;
    for file in files {
        directory::replace_file(&remaining.join(&file.path), &file.bytes, 0o644)?;
    }
    Ok(remaining)
}

/// Parses a deposit data file, and returns for each deposit the five fields that determine the deposit transaction: `pubkey`,
/// `withdrawal_credentials`, `amount`, `signature` and `deposit_data_root`. Returns `None` if `json` is not a JSON array.
fn payments_in(json: &[u8]) -> Option<Vec<[Value; 5]>> {
    let entries: Vec<Value> = serde_json::from_slice(json).ok()?;
    let fields = ["pubkey", "withdrawal_credentials", "amount", "signature", "deposit_data_root"];
    Some(entries.iter().map(|entry| fields.map(|field| entry[field].clone())).collect())
}

/// Describes how many nodes can sign, and lists those that are offline, are not ready, or use a different cluster lock.
pub(in crate::command) fn nodes_text(nodes: &[NodeState], roster: &Roster) -> String {
    let problem = |(operator, node): (usize, &NodeState)| {
        let what = match node {
            NodeState::Absent => "is offline",
            NodeState::OtherLock => "is running a different cluster lock",
            NodeState::Unable => "is not ready or is missing key shares (run `phalanx check` on that node)",
            NodeState::Unreported | NodeState::Able => return None,
        };
        Some(format!("{} {what}", roster.name(operator)))
    };
    let problems: Vec<String> = nodes.iter().enumerate().filter_map(problem).collect();
    if problems.is_empty() {
        return format!("All {} nodes are online and running the same cluster lock.", nodes.len());
    }
    format!(
        "Only {} of {} nodes can sign: {}.",
        nodes.len() - problems.len(),
        nodes.len(),
        problems.join("; ")
    )
}

/// Returns the message that tells the user not to fund the validators now. It explains `blocker`, the reason, such as that no beacon node
/// is synced, and says what to do.
///
/// `problems` lists what went wrong when querying the beacon nodes. The message quotes them where they matter.
pub(in crate::command) fn blocker_text(
    blocker: &Blocker,
    lock: &Lock,
    nodes: &[NodeState],
    roster: &Roster,
    problems: &[String],
) -> String {
    let listed = terminal::one_line(&problems.join("; "));
    let text = match blocker {
        Blocker::ForeignCredentials(validators) => {
            let named = validators.iter().map(|(key, to)| format!("  validator {key}: {}\n", recipient(to)));
            format!(
                "WARNING: do not deposit. These validators do not withdraw to the address in the cluster lock:\n{}A validator's first \
                 valid deposit sets its withdrawal credentials, and later deposits cannot change them. If you did not choose these \
                 credentials, someone else can sign with the cluster's keys: create a new cluster.{}",
                named.collect::<String>(),
                problems_text(problems).map(|text| format!("\n{text}")).unwrap_or_default()
            )
        }
        Blocker::NoFreshHead => format!(
            "Do not deposit yet: no beacon node is synced ({listed}). Wait for one to sync, and check this machine's clock."
        ),
        Blocker::Disagreement => {
            "Do not deposit yet: the beacon nodes disagree about the validators or their deposits. If this persists, one of them is \
             wrong and should be removed."
                .to_owned()
        }
        Blocker::UnknownQueue => format!(
            "Do not deposit yet: no beacon node returned the deposit queue ({listed}). Add one that does, or use a block explorer to \
             check each validator for existing deposits and their withdrawal address."
        ),
        Blocker::TooFewNodes => {
            format!("Do not deposit yet. {} That is not enough to perform duties.", nodes_text(nodes, roster))
        }
        Blocker::Amounts(error) => {
            format!("Do not use any deposit in the cluster lock: {error}. Create new ones with `phalanx deposit sign`.")
        }
        Blocker::NoDeposit(advice) => no_deposit_text(&Split::of(advice, lock), nodes, roster, problems),
    };
    with_lido_warning(&lock.definition, text)
}

fn recipient(credentials: &Hash32) -> String {
    let address = cluster::withdrawal_address(credentials);
    address.map_or_else(
        || format!("withdrawal credentials {credentials}, which contain no address"),
        |address| address.to_string(),
    )
}

#[cfg(test)]
mod tests;
