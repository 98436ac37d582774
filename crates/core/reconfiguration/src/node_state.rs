//! Derives the node's state from the marker files in the data directory. Also defines which precautions the node takes at startup in each
//! state.

use eth::{Epoch, Root, Slot, Spec};
use qbft::Time;

/// The marker files in a node's data directory. A crash or an operator can leave any combination of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Markers {
    /// `left-cluster`: the operator has left a cluster, and this is the hash of that cluster's lock.
    pub left: Option<Root>,
    /// The content of `first-epoch.json`, which marks new key shares as unused. Holds the hash of their lock, and the last epoch of the old
    /// shares. The new shares may sign from the epoch after that.
    ///
    /// `None` if the file does not exist: either there was no resharing, or the node has since started with the new shares.
    pub unused: Option<(Root, Epoch)>,
    /// Whether the marker `restored` exists: the node was restored from a backup.
    pub is_restored: bool,
    /// Whether the marker `after-charon` exists: a Charon node has run in this directory.
    pub is_after_charon: bool,
    /// Whether the marker `keys-watched` exists: a doppelganger check has begun and not ended.
    pub are_keys_watched: bool,
    /// Whether a ceremony to change the cluster has begun. This is shown by a file in the next lock's directory, which holds the ID of the
    /// suggested change.
    pub has_begun_change: bool,
    /// Whether the ceremony has written the next lock. The directory for that lock already exists from the start of the ceremony.
    pub has_next_lock: bool,
    /// Whether the pending cluster lock has the marker file `recovered`. That lock then did not come from a ceremony on this machine, but
    /// from a backup or an encrypted copy stored by a peer.
    pub is_recovered: bool,
    /// Whether the node has begun to replace its cluster lock with the pending one, as shown by the marker file `switching`.
    pub is_switching: bool,
}

/// The node's state, as derived from the marker files in its data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeState {
    /// The origin of the slashing ledger: this node's own, created after Charon ran here, or restored from a backup. In the last two cases,
    /// the ledger may lack past signatures.
    pub history: History,
    /// The reason for the doppelganger check that is under way, or `None` if there is no such check. The reason is [`Wait::RestoredShares`]
    /// after a restore, and [`Wait::OtherClient`] in all other cases.
    pub wait: Option<Wait>,
    /// The progress of a cluster change on this node.
    pub phase: Phase,
    left: Option<Root>,
    unused: Option<(Root, Epoch)>,
}

/// Where the node's slashing ledger comes from, which determines whether it has the complete signing history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum History {
    /// The ledger was not restored from a backup, and this node did not take over from a Charon node. So nothing suggests that signatures
    /// are missing. At startup, the node still compares the ledger with what its peers have seen (the rollback check), unless the operator
    /// has declared the ledger trustworthy.
    Own,
    /// A Charon node ran in this directory earlier. Its signatures may be missing from the ledger.
    AfterCharon,
    /// The ledger comes from a backup, so it lacks everything signed since that backup. If a later ceremony set an expiry epoch for the key
    /// shares, the ledger lacks that too. This state takes precedence over [`History::AfterCharon`].
    Restored,
}

/// Why a node waits for the doppelganger check before it signs. Each variant is a danger that the check has to rule out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// Another validator client might still be signing with the full, unsplit validator keys.
    OtherClient,
    /// The node was restored from a backup, and waits for evidence that the cluster has not replaced the restored key shares since.
    RestoredShares,
}

/// The progress of a cluster change on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// No change is under way.
    Settled,
    /// The ceremony has started, and has no result yet.
    InCeremony,
    /// The next lock is ready, and the node has yet to restart with it. The new key shares were made on this machine, and are unused.
    NextLock,
    /// A new cluster lock is ready, but it was recovered from a backup or from an encrypted copy stored by a peer. So another machine may
    /// already have signed with its key shares.
    RecoveredLock,
    /// The switch to the next lock has started, and has to be finished before the node runs.
    Switching,
}

/// Whether a starting node runs the doppelganger check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watch {
    /// The operator has chosen to skip the doppelganger check. Any unfinished check is abandoned, so it does not resume at a later start.
    Skipped,
    /// No doppelganger check is needed, because only the cluster itself has signed with the validators' keys.
    Needless,
    /// A doppelganger check was started in an earlier run, and continues in this one.
    GoesOn,
    /// A doppelganger check begins if two conditions hold: this is the first start, and the key shares were made by splitting existing
    /// validator keys.
    IfKeysWereSplit,
}

/// Key shares that no process has used yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnusedShares {
    /// The first epoch in which the key shares may sign.
    pub first_epoch: Epoch,
}

impl UnusedShares {
    /// Describes new key shares that may first sign in the epoch after `last_old_epoch`, the last epoch of the shares that they replace.
    /// Only that first epoch is stored, not the shares. Returns `None` if it would overflow.
    pub fn after(last_old_epoch: Epoch) -> Option<UnusedShares> {
        Some(UnusedShares { first_epoch: Epoch(last_old_epoch.0.checked_add(1)?) })
    }

    /// Returns the time at which the nodes switch to these key shares. The switch comes after the duties of the old shares' last slot.
    pub fn switch_time(self, spec: &Spec) -> Time {
        Time(spec.quiet_moment_ns(Slot(spec.first_slot(self.first_epoch).0.saturating_sub(1))))
    }

    /// Returns the time from which the slashing ledger can be trusted without a rollback check. Key shares that have signed nothing yet
    /// need no such check. The result is `now`, or just before the shares' first slot if that slot has already begun.
    ///
    /// The check is skipped only so that the node can sign in that first slot. Once the slot has ended, this returns `None`, and the check
    /// runs as usual.
    ///
    /// Before acting on the result, the caller must record durably that the shares are in use. Otherwise a later start would skip the check
    /// too.
    pub fn trusted_since(self, now: Time, spec: &Spec) -> Option<Time> {
        let begin = spec.slot_start_ns(spec.first_slot(self.first_epoch));
        let end_of_first_slot = begin.saturating_add(spec.slot_duration_ns());
        if now.0 >= end_of_first_slot {
            return None;
        }
        // Normally the ledger is trusted from `now`. If the first slot has already begun, return a time just before that slot. The node can
        // then still perform that slot's duties.
        let just_before_first_slot = Time(begin - 1);
        Some(now.min(just_before_first_slot))
    }
}

impl NodeState {
    /// Derives the node state from the marker files in the data directory. If the files contradict each other, the safer reading wins. For
    /// example, a ledger marked as both restored and taken over from Charon counts as restored.
    pub fn of(markers: Markers) -> NodeState {
        let history = match markers {
            Markers { is_restored: true, .. } => History::Restored,
            Markers { is_after_charon: true, .. } => History::AfterCharon,
            _ => History::Own,
        };
        // The marker file `keys-watched` exists during a doppelganger check. While the file exists, the node waits.
        let wait = if !markers.are_keys_watched {
            None
        } else if history == History::Restored {
            Some(Wait::RestoredShares)
        } else {
            Some(Wait::OtherClient)
        };
        let phase = match markers {
            Markers { is_switching: true, .. } => Phase::Switching,
            Markers { is_recovered: true, .. } => Phase::RecoveredLock,
            Markers { has_next_lock: true, .. } => Phase::NextLock,
            Markers { has_begun_change: true, .. } => Phase::InCeremony,
            _ => Phase::Settled,
        };
        NodeState { history, wait, phase, left: markers.left, unused: markers.unused }
    }

    /// Whether the node still counts as restored from a backup. That state ends once both the rollback check and the doppelganger check
    /// have passed.
    pub fn is_restored(self) -> bool {
        self.history == History::Restored
    }

    /// Whether the node was restored, and is still checking that its key shares are valid.
    pub fn waits_after_restore(self) -> bool {
        self.wait == Some(Wait::RestoredShares)
    }

    /// Whether the operator has left any cluster, according to the data directory. If not, the caller does not need to load the lock and
    /// call [`has_left`](NodeState::has_left).
    pub fn has_left_any(self) -> bool {
        self.left.is_some()
    }

    /// Whether the operator has left the cluster that `lock_hash` identifies. After the operator has left, the node no longer runs.
    pub fn has_left(self, lock_hash: Root) -> bool {
        self.left == Some(lock_hash)
    }

    /// If no process has used this lock's key shares yet, returns an [`UnusedShares`] with their first epoch. Returns `None` if that epoch
    /// would overflow.
    pub fn unused_shares(self, lock_hash: Root) -> Option<UnusedShares> {
        let (unused_lock, last_old_epoch) = self.unused?;
        if unused_lock != lock_hash {
            return None;
        }
        UnusedShares::after(last_old_epoch)
    }

    /// Whether the rollback check may be skipped. False if the ledger was restored from a backup, or was created during a migration from
    /// Charon. Such a ledger may be missing signatures.
    pub fn can_trust_ledger(self) -> bool {
        self.history == History::Own
    }

    /// Decides whether a starting node runs the doppelganger check, which watches the chain for another signer.
    ///
    /// `epochs` is the configured length of the check. `has_new_shares` is true at the first start with new key shares.
    pub fn watch(self, epochs: u64, has_new_shares: bool) -> Watch {
        if epochs == 0 {
            return Watch::Skipped;
        }
        // Resume a check that an earlier start did not finish.
        let has_unfinished_check = self.wait.is_some();
        if has_unfinished_check {
            return Watch::GoesOn;
        }
        // With new key shares, the old shares were attesting until just now. The check would mistake those attestations for a
        // doppelganger's.
        if has_new_shares {
            return Watch::Needless;
        }
        // If the shares were split from existing keys, another client may still sign with the whole keys.
        Watch::IfKeysWereSplit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OURS: Root = Root([1; 32]);

    fn every_combination() -> impl Iterator<Item = Markers> {
        let hashes = [None, Some(OURS), Some(Root([2; 32]))];
        (0..9 << 7).map(move |number: usize| {
            let bit = |at: usize| number >> at & 1 == 1;
            Markers {
                left: hashes[(number >> 7) % 3],
                unused: hashes[(number >> 7) / 3].map(|hash| (hash, Epoch(9))),
                is_restored: bit(0),
                is_after_charon: bit(1),
                are_keys_watched: bit(2),
                has_begun_change: bit(3),
                has_next_lock: bit(4),
                is_recovered: bit(5),
                is_switching: bit(6),
            }
        })
    }

    #[test]
    fn no_marker_cancels_the_caution_that_another_demands() {
        for markers in every_combination() {
            let node_state = NodeState::of(markers);
            assert_eq!(
                node_state.can_trust_ledger(),
                !markers.is_restored && !markers.is_after_charon,
                "{markers:?}"
            );
            assert_eq!(
                node_state.waits_after_restore(),
                markers.is_restored && markers.are_keys_watched,
                "{markers:?}"
            );
            for has_new_shares in [false, true] {
                assert_eq!(
                    node_state.watch(2, has_new_shares) == Watch::GoesOn,
                    markers.are_keys_watched,
                    "{markers:?}"
                );
                assert_eq!(node_state.watch(0, has_new_shares), Watch::Skipped);
            }
            assert_ne!(node_state.watch(2, false), Watch::Needless, "{markers:?}");
            assert_eq!(node_state.phase == Phase::Switching, markers.is_switching, "{markers:?}");
            assert_eq!(
                node_state.phase == Phase::RecoveredLock,
                markers.is_recovered && !markers.is_switching,
                "{markers:?}"
            );
        }
    }

    #[test]
    fn the_markers_of_another_lock_say_nothing_of_this_one() {
        for markers in every_combination() {
            let node_state = NodeState::of(markers);
            assert_eq!(node_state.has_left(OURS), markers.left == Some(OURS));
            let first_epoch = node_state.unused_shares(OURS).map(|shares| shares.first_epoch);
            assert_eq!(first_epoch, (markers.unused == Some((OURS, Epoch(9)))).then_some(Epoch(10)));
        }
    }
}
