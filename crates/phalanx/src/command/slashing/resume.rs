//! `phalanx slashing resume`: lets a node keep signing with its current key shares after a failed cluster change or a restore from backup.
//!
//! The other operators may have completed a resharing that this node does not know about. Signing with the old shares could then get the
//! validators slashed. So the operator has to confirm that no newer shares exist.
//!
//! With `--slashed` or `--second-signer`, the command instead releases the brake.

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::bail;
use cluster::words::duration;
use custody::ledger_page::Detail;
use error_help::Explanation;
use reconfiguration::lifecycle::CONFIRMATION_S;
use reconfiguration::{Id, ReplacementProofs, State, SuggestionPool};
use store::changes::StoredPool;
use store::clock::unix_now;
use store::lock_rotation::LockRotation;
use store::{backups, cluster_files, names};

use super::{exists, open, read};
use crate::arguments::{NodeFiles, SlashingResume};
use crate::errors::wrong_usage;
use crate::terminal;

/// Runs `phalanx slashing resume`, which lets a node sign again after it has stopped as a precaution.
///
/// - `--slashed` and `--second-signer` release the brake.
/// - `--no-new-shares` declares that no operator has newer key shares. Use it after a failed cluster change, which may have set the current
///   shares to expire, or after a restore from a backup.
pub(crate) fn resume(arguments: &SlashingResume) -> anyhow::Result<ExitCode> {
    if !arguments.slashed.is_empty() || arguments.second_signer {
        return super::brake::release(arguments);
    }
    if !arguments.no_new_shares {
        return Err(wrong_usage(
            Explanation::new("--slashed, --second-signer or --no-new-shares is required, depending on why the node stopped (see `phalanx status`)")
                .help("After a slashing, add --slashed with the validator index")
                .help("After stopping a second signer, add --second-signer")
                .help("Add --no-new-shares only after a failed change or a restore, and only if no operator has a newer cluster lock"),
        ));
    }
    if waits_only_after_restore(&arguments.node)? {
        confirm_restored_shares(&arguments.node)?;
        bring_back_archived_lock(&arguments.node)?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut ledger = open(&arguments.node)?;
    let path = arguments.node.ledger();
    if abandon_change(&arguments.node)? {
        ledger.withdraw_handover()?;
        terminal::say(
            "Change abandoned. This node's key shares remain valid. Start the node once every operator in the key ceremony has run \
             this command",
        )?;
        return Ok(ExitCode::SUCCESS);
    }
    void_abandoned_replacement(arguments)?;
    require_no_replacement(&arguments.node)?;
    let Some(handover) = ledger.handover() else {
        if bring_back_archived_lock(&arguments.node)? {
            return Ok(ExitCode::SUCCESS);
        }
        // Every operator of a stalled ceremony is advised to run this, including those whose nodes aborted it in time.
        if has_given_up_a_change(&arguments.node)? {
            terminal::say(
                "This node has already abandoned the change, and its key shares remain valid. Start the node once every operator in \
                 the key ceremony has run this command",
            )?;
            return Ok(ExitCode::SUCCESS);
        }
        bail!("the key shares in {} are not set to expire, so there is nothing to cancel", path.display());
    };
    ledger.withdraw_handover()?;
    terminal::say(&format!(
        "The key shares for {} will remain valid after epoch {}. All operators must now delete the failed change's journal \
         (change-journal.sqlite, next to the node's private key) so that it cannot be resumed",
        path.display(),
        handover.last_epoch
    ))?;
    bring_back_archived_lock(&arguments.node)?;
    Ok(ExitCode::SUCCESS)
}

/// Takes a pending cluster lock back out of the archive, so that the node can switch to it. Returns true if there was one.
///
/// The node archives a pending lock that adds validators if peers report a resharing, which makes that lock obsolete. Call this after the
/// operator has confirmed that the reports were false.
///
/// The reports may also have set the current key shares to expire. Cancel that expiry first. In the opposite order, an interruption could
/// leave both the restored lock and the expiry on disk. A rerun of `phalanx slashing resume` would mistake that for a completed change, and
/// keep the expiry.
fn bring_back_archived_lock(node: &NodeFiles) -> anyhow::Result<bool> {
    let data = node.data();
    // Only a node with an archive needs its lock file for this command.
    if store::replacement_proofs::abandoned(&data).next().is_none() {
        return Ok(false);
    }
    let is_back = LockRotation::of(&data).bring_back_archived_lock(&data, &node.lock()?)?;
    if is_back {
        terminal::say(
            "Restored the cluster lock that includes the added validators. The node will switch to it automatically.",
        )?;
    }
    Ok(is_back)
}

/// Loads the evidence that the node's cluster lock was replaced, and the cluster changes that operators have suggested. Returns `None` if
/// neither is stored.
///
/// The evidence consists of messages in which operators sign that a change produced a new lock. Those that are stored with the
/// suggested changes are included.
fn proofs(node: &NodeFiles) -> anyhow::Result<Option<(ReplacementProofs, SuggestionPool)>> {
    let data = node.data();
    if !exists(&data.path(names::REPLACEMENT_PROOFS))? && !exists(&data.path(names::CHANGES))? {
        return Ok(None);
    }
    let lock = Arc::new(node.lock()?);
    let key = cluster_files::load_key(&node.private_key_file)?;
    let mut proofs = store::replacement_proofs::read(&data, &lock, &key)?;
    let pool = StoredPool::open(&data, lock, key, unix_now())?.pool;
    proofs.take(&pool.reports())?;
    Ok(Some((proofs, pool)))
}

/// Returns true if this operator approved a cluster change that would have replaced the cluster lock, and that change was given up: it is
/// neither pending nor completed, for example because it failed or expired.
fn has_given_up_a_change(node: &NodeFiles) -> anyhow::Result<bool> {
    let Some((_, pool)) = proofs(node)? else { return Ok(false) };
    let is_given_up = |entry: &&reconfiguration::Entry| {
        let is_under_way = matches!(entry.state(unix_now()), State::Open | State::Agreed | State::Done);
        entry.content().changes_lock()
            && entry.said(reconfiguration::Kind::Approval).contains(&pool.me())
            && !is_under_way
    };
    Ok(pool.entries().iter().any(is_given_up))
}

/// Lets the operator dismiss reports that a resharing was completed, if this node had abandoned that resharing.
///
/// A node's old key shares stop signing for good once enough operators report a resharing: f + 1, or two in a cluster of three. An honest
/// node reports as soon as it finishes the key ceremony, but the cluster may still abandon the resharing afterwards. A malicious peer could
/// then add the last missing report, and so stop this node.
///
/// If the reports are true, signing with the old shares gets the validators slashed. So the operator has to confirm that the cluster still
/// uses the old shares.
fn void_abandoned_replacement(arguments: &SlashingResume) -> anyhow::Result<()> {
    let data = arguments.node.data();
    let Some((mut proofs, pool)) = proofs(&arguments.node)? else { return Ok(()) };
    // A restored node lacks the files of the ceremony, but its peers send it its own word that the change has failed.
    let is_given_up = |id: &Id| {
        store::replacement_proofs::abandoned(&data).any(|(abandoned, _)| abandoned == *id)
            || pool
                .entry(*id)
                .is_some_and(|entry| entry.said(reconfiguration::Kind::Failure).contains(&pool.me()))
    };
    let Some(id) = proofs.replacement().map(|replacement| replacement.id).filter(is_given_up) else {
        return Ok(());
    };
    eprintln!(
        "You abandoned suggestion {id}, but other operators report that it produced new key shares. If enough of them sign with those, \
         using the old key shares WILL GET THE VALIDATORS SLASHED. Check with every operator first."
    );
    if !arguments.yes {
        terminal::confirm("Is the cluster continuing with the old key shares?", "old shares")?;
    }
    proofs.mark_abandoned(id);
    store::replacement_proofs::write(&data, &proofs)?;
    eprintln!(
        "This node now treats suggestion {id} as cancelled. Earlier backups do not record this, so run `phalanx backup`."
    );
    Ok(())
}

/// Fails if enough operators have signed reports that a resharing replaced this node's key shares.
///
/// Such reports can also exist for a resharing that the cluster later abandoned. So call `void_abandoned_replacement` first, which lets the
/// operator dismiss them.
fn require_no_replacement(node: &NodeFiles) -> anyhow::Result<()> {
    if let Some(last) = proofs(node)?.and_then(|(proofs, _)| proofs.last_epoch()) {
        bail!(
            "the other operators have proved that the cluster reshared its keys or removed validators, so this node's key shares expire \
             after epoch {last}. `phalanx status` shows what to do"
        );
    }
    Ok(())
}

/// Permanently aborts the key ceremony that the node started automatically for an approved cluster change. Returns true if there was one.
///
/// During a resharing, the slashing DB sets the old key shares to expire, so that old and new shares never both sign. `phalanx slashing
/// resume` cancels that expiry, and must call this function first. Otherwise the ceremony could still produce new shares while the old ones
/// keep signing.
fn abandon_change(node: &NodeFiles) -> anyhow::Result<bool> {
    let lock_rotation = LockRotation::of(&node.data());
    let now = unix_now();
    let Some(id) = lock_rotation.suggestion() else { return Ok(false) };
    if lock_rotation.next_lock()?.is_some() {
        bail!(
            Explanation::new("this node already has the new cluster lock, so the change is complete").help(
                format!(
                    "Start the node, and send {} to any operator who does not have it",
                    lock_rotation.output().join(names::LOCK).display()
                )
            )
        );
    }
    let key = cluster_files::load_key(&node.private_key_file)?;
    let mut stored = StoredPool::open(&node.data(), Arc::new(node.lock()?), key, now)?;
    let reports =
        stored.pool.entry(id).map(|entry| (entry.state(now), entry.said(reconfiguration::Kind::Changed)));
    if lock_rotation.finished_lock().exists()
        || reports.as_ref().is_some_and(|(state, _)| *state == State::Done)
    {
        bail!(
            Explanation::new("other operators have the new cluster lock")
                .help(format!("copy it to {} and start the node", lock_rotation.finished_lock().display()))
        );
    }
    require_no_replacement(node)?;
    stored.drop_held_signatures(id);
    if let Ok(failure) = stored.pool.fail(id, now) {
        stored.store(&failure)?;
    }
    let kept = lock_rotation.abandon(id)?;
    for operator in reports.into_iter().flat_map(|(_, operators)| operators) {
        eprintln!(
            "warning: {} reported having the new cluster lock: ask them for it",
            cluster::OperatorName::at(operator.0)
        );
    }
    eprintln!(
        "If the new cluster lock turns up after all, move {} back to {} and copy the cluster lock to {}",
        kept.display(),
        lock_rotation.directory().display(),
        lock_rotation.finished_lock().display()
    );
    Ok(true)
}

/// Whether the node was restored from a backup, and is waiting for its peers to confirm that its key shares are still current. If true,
/// `phalanx slashing resume` ends that wait.
///
/// False if the node also has an unfinished cluster change, which the command must cancel instead. A change is unfinished in either of
/// these cases:
///
/// - The node has started the change, but has not set its key shares to expire.
/// - The node has set its shares to expire, but has no new cluster lock.
fn waits_only_after_restore(node: &NodeFiles) -> anyhow::Result<bool> {
    let data = node.data();
    let lock_rotation = LockRotation::of(&node.data());
    if !data.node_state().waits_after_restore() {
        return Ok(false);
    }
    let has_promised = exists(data.ledger())? && read(node, Detail::Highest)?.handover.is_some();
    Ok(if has_promised { lock_rotation.next_lock()?.is_some() } else { lock_rotation.suggestion().is_none() })
}

/// Records the operator's confirmation that the cluster has not reshared its keys since the backup from which this node was restored.
/// Without it, the node does not sign until all peers have reported that they use the same cluster lock. Works while the node is running.
fn confirm_restored_shares(node: &NodeFiles) -> anyhow::Result<()> {
    // The shares of a backup that has the change may still sign until their end.
    if LockRotation::of(&node.data()).suggestion().is_none() {
        require_no_replacement(node)?;
    }
    backups::confirm_shares(&node.data(), node.lock()?.lock_hash, unix_now())?;
    terminal::say(&format!(
        "You have confirmed that the cluster has not reshared its keys or removed validators since the backup. For the next {}, this \
         node will not wait for every other operator to confirm its cluster lock. It will still watch the chain before signing; \
         `phalanx status` shows when it is ready.",
        duration(CONFIRMATION_S)
    ))
}
