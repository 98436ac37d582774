//! The removal of validators, which does not exit them.

use std::collections::BTreeSet;

use anyhow::bail;
use cluster::GroupKey;
use cluster::words::count;
use error_help::Explanation;
use reconfiguration::Content;
use setup::suggestion::warnings::signed_exits;
use staking::chain_view::{ChainView, ValidatorStatus};
use staking::validator_status::Named;
use store::exits::ExitStore;
use store::lock_rotation::RemovedShares;

use super::ceremony;
use crate::command::changes::node::OpenedNode;
use crate::command::changes::review::{Draft, InFleet, Review};
use crate::command::exit;

const SHARES_ARE_KEPT: &str = "Each node keeps its key shares of the removed validators until its operator deletes them, so they can still be exited or \
     handed over. The other validators keep their keystores.";

/// Removes the `named` validators, or else all withdrawn ones. Those that have been removed already are left out.
pub(in crate::command) fn draft(node: &OpenedNode<'_>, named: &[Named]) -> anyhow::Result<Draft> {
    let (chain, positions) = (node.chain()?, node.positions());

    let keys: BTreeSet<GroupKey> = if named.is_empty() {
        let withdrawn =
            chain.validators.iter().filter(|(_, one)| one.status == ValidatorStatus::WithdrawalDone);
        withdrawn.map(|(key, _)| *key).collect()
    } else {
        node.keys(named).or_else(|_| node.keys(&without_removed(node, named)?))?
    };

    let positions = BTreeSet::from_iter(keys.iter().filter_map(|key| positions.get(key).copied()));
    Ok(match (positions.is_empty(), named.is_empty()) {
        (true, true) => Draft::Unchanged("Nothing to remove: no validator has been withdrawn."),
        (true, false) => {
            Draft::Unchanged("Nothing to remove: these validators have already left the cluster.")
        }
        (false, _) => Draft::of(Content::RemoveValidators(positions.into_iter().collect()), review),
    })
}

fn without_removed(node: &OpenedNode<'_>, named: &[Named]) -> anyhow::Result<Vec<Named>> {
    let mut removed = BTreeSet::new();
    for shares in RemovedShares::all(&node.data())? {
        removed.extend(shares.validators(&shares.lock()?)?.into_keys());
    }
    for validator in &node.lock().validators {
        removed.remove(&validator.group_key);
    }
    if removed.is_empty() {
        return Ok(named.to_vec());
    }

    let on_chain = node.changes.runtime.block_on(node.chain()?.others(removed.iter().copied()))?;
    let indices = BTreeSet::from_iter(on_chain.values().map(|validator| validator.index));
    let is_removed = |named: &Named| match named {
        Named::Key(key) => removed.contains(key),
        Named::Index(index) => indices.contains(index),
    };
    Ok(named.iter().copied().filter(|named| !is_removed(named)).collect())
}

pub(super) fn review(node: &OpenedNode<'_>, content: &Content) -> anyhow::Result<Review> {
    let (lock, chain) = (node.lock(), node.chain()?);
    let removed = content.removed_validators(lock);
    require_no_waiting_exit(node, &removed, chain)?;

    let before = lock.validators.len();
    let mut lines = vec![format!("validators: {before} → {}", before - removed.len())];
    let (mut with_duties, mut not_on_chain) = (0_usize, 0_usize);
    for key in &removed {
        if let Some(validator) = chain.validators.get(key) {
            let (state, has_duties) = describe(validator.status);
            lines.push(format!("  {}  {key}  {state}", validator.index));
            with_duties += usize::from(has_duties);
        } else {
            lines.push(format!("  {key}  not on chain"));
            not_on_chain += 1;
        }
    }

    let first_missed = chain.epoch().0 + dkg::NOTICE_EPOCHS + 1;
    let when = format!(
        "The cluster stops signing for these validators {} after the last approval, in epoch {first_missed} at the earliest.",
        ceremony::notice_period(node)
    );

    let mut warnings = Vec::new();
    if with_duties > 0 {
        warnings.push(format!(
            "REMOVING IS NOT EXITING. From then on, {} WILL MISS ALL DUTIES and lose ETH until exited or run elsewhere",
            count(with_duties, "validator")
        ));
    }
    if not_on_chain > 0 {
        warnings.push(format!(
            "never deposit to the {} not on chain. If a deposit is already queued, nobody will perform that validator's duties",
            count(not_on_chain, "validator")
        ));
    }
    let with_key = store::pq_keys::validators(&node.data())?;
    let losing = removed.iter().filter(|key| with_key.contains(key)).count();
    if losing > 0 {
        warnings.push(format!(
            "the post-quantum keys of {} cannot be exported. Whoever runs them next must register new ones before Izar",
            count(losing, "validator")
        ));
    }
    let word = (!warnings.is_empty()).then_some("remove");

    let record = exit::record::read(&node.settings.node);
    let partial_exits = || ExitStore::partial(&node.data()).by_validator();
    warnings.extend(signed_exits(lock, content, node.roster(), node.me(), &record, partial_exits));

    let (notes, in_fleet) = (vec![when, SHARES_ARE_KEPT.to_owned()], InFleet::of_lines(&lines));
    let mut review = Review { lines, notes, warnings, word, in_fleet, ..Review::default() };
    ceremony::add_joint_restart(&mut review, node, content)?;
    Ok(review)
}

/// The nodes stop publishing a validator's exit when it leaves, so the operators must first decide whether they want that exit.
fn require_no_waiting_exit(
    node: &OpenedNode<'_>,
    removed: &[GroupKey],
    chain: &ChainView,
) -> anyhow::Result<()> {
    use ValidatorStatus::{ActiveOngoing, PendingInitialized, PendingQueued};
    let (exits, removed) = (ExitStore::complete(&node.data()), BTreeSet::from_iter(removed));
    exits.require_readable()?;

    for (key, exit) in exits.by_validator() {
        let status = chain.validators.get(&key).map(|validator| validator.status);
        if removed.contains(&key)
            && matches!(status, Some(PendingInitialized | PendingQueued | ActiveOngoing))
        {
            let index = exit.message.validator_index;
            bail!(
                Explanation::new(format!("validator {index} has a fully signed exit that is not on chain yet"))
                    .help("Wait until the validator is exiting: `phalanx exit list` shows why it is not")
                    .help(format!("To keep it active, every operator first runs `phalanx exit drop --validator-index {index}`"))
            );
        }
    }
    Ok(())
}

/// Returns a label for the status, and whether such a validator has to attest now or later.
fn describe(status: ValidatorStatus) -> (&'static str, bool) {
    match status {
        ValidatorStatus::PendingInitialized | ValidatorStatus::PendingQueued => ("awaiting activation", true),
        ValidatorStatus::ActiveOngoing => ("active", true),
        ValidatorStatus::ActiveExiting => ("exiting", true),
        ValidatorStatus::ActiveSlashed => ("slashed", true),
        ValidatorStatus::ExitedUnslashed
        | ValidatorStatus::ExitedSlashed
        | ValidatorStatus::WithdrawalPossible => ("exited", false),
        ValidatorStatus::WithdrawalDone => ("withdrawn", false),
    }
}
