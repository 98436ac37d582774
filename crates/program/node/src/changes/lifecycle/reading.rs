//! Reads the inputs for `Lifecycle`, the state machine that manages the node's cluster locks and key shares, from the data directory.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::Arc;

use cluster::{GroupKey, Lock};
use reconfiguration::BackupNeed;
use reconfiguration::lifecycle::{Disk, Exit};
use store::exits::ExitStore;
use store::lock_rotation::OldShares;
use store::{backups, names, recovery};

use crate::changes::recovery::RecoveryProtocol;
use crate::keeper::openness::UnconfinedReason;

/// A snapshot of what the data directory says about the node's cluster locks, key shares and backups.
///
/// `disk` holds the facts from which the node decides its next step, such as switching to a new lock. The other fields hold details for the
/// operator's status display, and any failures to read the facts.
pub(super) struct Snapshot {
    pub(super) disk: Disk,
    pub(super) backup_due: Option<BackupNeed>,
    /// How many validators the next lock removes, if it changes nothing else.
    pub(super) leaving_validators: Option<NonZeroUsize>,
    /// How many validators the next lock appends, if it changes nothing else.
    pub(super) joining_validators: Option<NonZeroUsize>,
    /// Status text for a node that was restored from a backup with outdated key shares. It shows the progress of recovering the current
    /// shares from an encrypted copy.
    pub(super) recovery: Option<String>,
    pub(super) next_failure: Option<String>,
    pub(super) old_shares_failure: Option<String>,
    pub(super) brake_failure: Option<String>,
    /// True if the slashing protection database could not be queried for the last epoch in which the current key shares may sign.
    has_ledger_query_failed: bool,
}

impl Snapshot {
    /// Reads the state that the node needs to decide its next lifecycle step, such as switching to a new cluster lock or deleting old key
    /// shares. Most of it comes from the data directory. The last epoch in which the current key shares may sign, if any, comes from the
    /// slashing DB.
    pub(super) async fn read(recovery: Arc<RecoveryProtocol>) -> Snapshot {
        let handover = recovery.context.ledger.promised_handover().await;
        let Ok(mut snapshot) = tokio::task::spawn_blocking(move || Snapshot::of_directory(&recovery)).await
        else {
            // The blocking task fails only when the runtime is shutting down. Never return.
            return std::future::pending().await;
        };
        match handover {
            Ok(handover) => snapshot.disk.promised = handover.map(|handover| handover.last_epoch),
            Err(_) => snapshot.has_ledger_query_failed = true,
        }
        snapshot
    }

    /// Returns true while a key ceremony, a switch to a new cluster lock or a recovery after a restore is in progress.
    ///
    /// The caller normally reads a new `Snapshot` when the top level of the data directory changes. But these operations can make progress
    /// without such a change. So while this returns true, the caller must read new snapshots regularly.
    pub(super) fn is_changing(&self) -> bool {
        let Disk { next, is_ceremony_over, has_secret, needs_restart, .. } = &self.disk;
        next.is_some()
            || !is_ceremony_over
            || *has_secret
            || *needs_restart
            || self.recovery.is_some()
            || self.next_failure.is_some()
            || self.has_ledger_query_failed
    }

    /// Reuses the key shares' last signing epoch from `earlier`, the previous reading of the node's state, if the slashing DB could not be
    /// queried this time. Otherwise a failed query would look as if the shares never expired.
    pub(super) fn with_last_epoch_fallback(mut self, earlier: &Snapshot) -> Snapshot {
        if self.has_ledger_query_failed {
            self.disk.promised = earlier.disk.promised;
        }
        self
    }

    /// Reads the node's stored state, such as its pending cluster lock, backups and old key shares, from the data directory. Leaves out the
    /// key shares' last signing epoch, which [`Snapshot::read`] then adds from the slashing DB.
    fn of_directory(protocol: &RecoveryProtocol) -> Snapshot {
        let data = &protocol.context.config.data;
        let lock_hash = protocol.context.lock.lock_hash;
        let lock_rotation = protocol.context.lock_rotation();
        // List the share bundles before reading the next lock. In the opposite order, the snapshot could miss a new lock but contain its
        // bundle, which would then match no known lock and look outdated.
        let bundles = protocol.share_bundles.labels();
        let next_failure = protocol.locks.refresh_next(&lock_rotation).err();
        let (next_lock, next) = protocol.locks.next().unzip();
        let removed: BTreeSet<GroupKey> = next_lock
            .iter()
            .flat_map(|next| protocol.context.lock.removed_by(next))
            .map(|validator| validator.group_key)
            .collect();
        let pending_exits = |store: ExitStore| -> BTreeSet<Exit> {
            store.by_validator().into_iter().map(|(key, exit)| (key, exit.message)).collect()
        };
        // If the next lock brings new key shares, it also names the last epoch of the present shares.
        let has_new_shares = next.as_ref().is_some_and(|next| next.last_epoch.is_some());
        // New shares have to sign the pending exits again. Find the exits that they have not signed yet.
        let uncarried_exits = if has_new_shares {
            let mut signed_with_present_shares = pending_exits(ExitStore::partial(data));
            signed_with_present_shares.retain(|(validator, _)| !removed.contains(validator));
            let signed_with_new_shares = pending_exits(lock_rotation.exits());
            &signed_with_present_shares - &signed_with_new_shares
        } else {
            BTreeSet::new()
        };
        let old_shares = OldShares::all(data, lock_hash);
        let brake = store::brake::read(data);
        let needs_restart = needs_restart(protocol);

        // A recovered lock may be several changes ahead, and then brings new shares too.
        let only_removes = |next: &Arc<Lock>| {
            let present = &protocol.context.lock.validators;
            next.validators.len() + removed.len() == present.len()
                && next.validators.first().is_some_and(|first| present.contains(first))
        };
        let leaving_validators =
            NonZeroUsize::new(removed.len()).filter(|_| next_lock.as_ref().is_some_and(only_removes));
        let appended = next_lock
            .as_ref()
            .and_then(|next| next.validators.strip_prefix(&*protocol.context.lock.validators));
        let joining_validators = appended.and_then(|appended| NonZeroUsize::new(appended.len()));
        let backup_due = backups::due(data, lock_hash, next.as_ref().map(|next| next.lock.summary.hash));

        Snapshot {
            backup_due: backup_due
                .map(|need| if leaving_validators.is_some() { BackupNeed::NewLock } else { need }),
            leaving_validators,
            joining_validators,
            recovery: protocol.catch_up.text(),
            next_failure: next_failure.map(|error| error.to_string()),
            old_shares_failure: old_shares.as_ref().err().map(ToString::to_string),
            brake_failure: brake.as_ref().err().map(ToString::to_string),
            has_ledger_query_failed: false,
            disk: Disk {
                node_state: data.node_state(),
                next,
                promised: None,
                is_ceremony_over: !lock_rotation.journal().exists(),
                confirmed_at: backups::shares_confirmed_at(data, lock_hash),
                has_backup: backups::has_shares(data, lock_hash),
                old_shares: old_shares.iter().flatten().map(|shares| shares.last_epoch).collect(),
                recovery_keys: recovery::read_keys(data),
                has_secret: data.path(names::RECOVERY_SECRET).exists(),
                needs_restart,
                share_bundles: bundles,
                has_bundle_at_peer: protocol.share_bundles.peer_has_our_bundle(),
                uncarried_exits,
                brake: brake.ok(),
            },
        }
    }
}

/// Whether the node must restart to leave or re-enter its sandbox. A sandboxed node cannot read its key shares. So it leaves the sandbox
/// when a key ceremony or a recovery needs the shares, and returns afterwards.
fn needs_restart(protocol: &RecoveryProtocol) -> bool {
    let data = &protocol.context.config.data;
    let needs_key_shares = || UnconfinedReason::temporary_reason_in(data).is_some();
    match &protocol.context.unconfined_reason {
        // The node is in the sandbox. Restart if a ceremony or a recovery needs the key shares.
        None => needs_key_shares(),
        // The node is outside the sandbox. Restart if the node left the sandbox only for a ceremony or a recovery, and no longer needs the
        // key shares.
        Some(reason) => reason.is_temporary() && !needs_key_shares(),
    }
}
