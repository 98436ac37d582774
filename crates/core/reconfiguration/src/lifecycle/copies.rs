//! Decides when the node creates and deletes spare copies of secrets:
//!
//! - Share bundles, the encrypted copies of its key shares that its peers store.
//! - The recovery secret from a restored backup, which decrypts share bundles.
//! - Old key shares.

use eth::{Epoch, Root};
use qbft::PeerIndex;

use super::assessment::Holder;
use super::{
    Action, Disk, Facts, KeyAction, Lifecycle, Operator, PeerLock, Retention, Step, is_next_lock_unreadable,
};
use crate::node_state::Phase;
use crate::share_bundle::recipients_hash;

/// For how many epochs a node's latest partial attestation counts as evidence that its new key shares work. This evidence is used to decide
/// when the old key shares can be deleted.
const ATTESTED_EPOCHS: u64 = 2;

impl Lifecycle {
    /// Emits the actions that delete outdated *share bundles* and create new ones. A share bundle is an encrypted copy of key shares, which
    /// the peers store.
    pub(super) fn maintain_bundles(&self, facts: &Facts<'_>, step: &mut Step) {
        // If the next lock is unreadable, the peers' share bundles for that lock would wrongly look outdated. So delete nothing.
        if is_next_lock_unreadable(facts.disk) {
            return;
        }
        let Disk { node_state, share_bundles: bundles, .. } = facts.disk;
        let next_lock = facts.disk.next.as_ref().map(|next| &next.lock);
        let next_summary = next_lock.map(|lock| &lock.summary);
        let are_all_still_needed =
            bundles.iter().all(|label| label.is_kept(bundles, &self.present.summary, next_summary));
        if !are_all_still_needed {
            step.actions.push(Action::SweepBundles);
        }
        // In this phase, the next lock was recovered from a backup or a share bundle. Its keystores might not exist until the node switches
        // to that lock. So do not create a bundle yet.
        if node_state.phase == Phase::RecoveredLock {
            return;
        }
        for lock in next_lock.into_iter().chain([&self.present]) {
            self.request_bundle_if_needed(lock.summary.hash, facts.disk, step);
        }
    }

    /// Adds an action to `step` that creates a new *share bundle*, if the existing one is missing or outdated. The bundle is an encrypted
    /// copy of this node's key shares for the cluster lock whose hash is `lock`.
    ///
    /// Each of the node's backups has its own key pair, and the bundle is encrypted to their public keys. So adding or discarding a backup
    /// can make the bundle outdated.
    fn request_bundle_if_needed(&self, lock: Root, disk: &Disk, step: &mut Step) {
        let node = self.present.summary.nodes.get(usize::from(self.me.0));
        let existing = disk
            .share_bundles
            .iter()
            .find(|label| Some(&label.node) == node && label.generation.lock == lock);
        // Backups of `lock` already hold the shares, so they are normally not recipients. But a discarded backup can still decrypt an
        // earlier bundle, so that bundle must be overwritten. If only backups of `lock` remain for the overwrite, they become the
        // recipients.
        let has_earlier_bundle = existing.is_some() || disk.has_bundle_at_peer;
        let recipients = disk.recovery_keys.recipients(lock, has_earlier_bundle);
        if recipients.is_empty() {
            return;
        }
        let is_up_to_date = existing.is_some_and(|label| label.recipients == recipients_hash(&recipients));
        if !is_up_to_date {
            let recipients = recipients.into_iter().map(str::to_owned).collect();
            step.actions.push(Action::Keys(KeyAction::Seal(lock, recipients)));
        }
    }

    /// Deletes the secret recovery key that came with a restored backup, once the node no longer needs the key.
    ///
    /// The backup may predate a resharing. The peers store an encrypted copy of this node's newer key shares, and the recovery key decrypts
    /// that copy. So the key is kept until the restore is complete and the node's cluster lock is evidently current. The evidence is that
    /// `threshold` nodes, counting this one, run the same lock.
    pub(super) fn forget_secret_when_restored(&self, facts: &Facts<'_>, step: &mut Step) {
        let peers_with_same_lock =
            step.findings.locks.values().filter(|lock| **lock == PeerLock::Same).count() as u64;
        // This node runs the lock too.
        let nodes_with_same_lock = peers_with_same_lock + 1;
        let Disk { node_state, has_secret, .. } = facts.disk;
        let is_lock_replaced = facts.proofs.replacement().is_some();
        let is_lock_current = node_state.phase == Phase::Settled && !is_lock_replaced;
        // A node counts as restored only until it has passed the checks that follow a restore.
        let are_checks_pending = node_state.is_restored();
        let is_restore_complete = is_lock_current && !are_checks_pending;
        if *has_secret && is_restore_complete && nodes_with_same_lock >= self.present.threshold {
            step.actions.push(Action::Keys(KeyAction::ForgetSecret));
        }
    }

    /// Deletes the key shares from before a resharing, once that is safe. They are the only fallback if too many new shares get lost, but
    /// as long as they exist, they can be stolen.
    pub(super) fn delete_old_shares_when_safe(&self, facts: &Facts<'_>, step: &mut Step) {
        let previous_last_epochs: &[Option<Epoch>] = &facts.disk.old_shares;
        // Old key shares must be kept for a minimum time after their last epoch. If that epoch is unknown for any of them, delete nothing.
        if previous_last_epochs.iter().any(Option::is_none) {
            return;
        }
        let Some(&latest_last_epoch) = previous_last_epochs.iter().flatten().max() else { return };
        let current_epoch = self.epoch(facts);
        // Describes one operator as a holder of the new key shares. `Retention::assess` decides from these descriptions.
        let to_holder = |(&peer, operator): (&PeerIndex, &Operator)| {
            let has_recent_attestation = operator
                .attested_in
                .is_some_and(|epoch| epoch.0.saturating_add(ATTESTED_EPOCHS) >= current_epoch.0);
            let is_me = peer == self.me;
            let lock = if is_me { PeerLock::Same } else { self.classify_peer_lock(operator, facts) };
            let has_backup = if is_me { facts.disk.has_backup } else { operator.has_backup };
            // Without active validators, no attestation can prove that the new shares work.
            let has_attested = if facts.is_idle { None } else { Some(has_recent_attestation) };
            (peer, Holder { lock, has_backup, is_unable: operator.is_unable, has_attested })
        };
        let holders = facts.operators.iter().map(to_holder).collect();
        let retention = Retention::assess(&holders, latest_last_epoch, current_epoch);
        if retention == Retention::Delete {
            step.actions.push(Action::Keys(KeyAction::DeleteOldShares));
        }
        step.findings.retention = Some(retention);
    }
}
