//! Works out the node's state from marker files, whose presence in the data directory records events such as a restore from backup or an
//! unfinished key ceremony. Also defines which checks, such as the doppelganger check, the node must pass at startup in each state.

use eth::{Epoch, Root, Slot, Spec};
use qbft::Time;

/// The files in a node's data directory that record events across restarts, such as a restore from backup or an unfinished cluster change.
/// A crash or an operator can leave any combination of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Markers {
    /// The content of the marker file `left-cluster`: the cluster lock hash of a cluster that this operator has left. `None` if the file
    /// does not exist.
    pub left: Option<Root>,
    /// The content of `first-epoch.json`, which exists from a resharing until the node starts using the new key shares. Holds the hash of
    /// the new cluster lock, and the last epoch in which the old shares may sign. The new shares may sign from the following epoch.
    ///
    /// `None` if the file does not exist.
    pub unused: Option<(Root, Epoch)>,
    /// Whether the marker `restored` exists: the node was restored from a backup.
    pub is_restored: bool,
    /// Whether the marker file `after-charon` exists. It means that Charon, Obol's distributed validator client, has run in this directory,
    /// so the slashing DB may lack what Charon signed.
    pub is_after_charon: bool,
    /// Whether the marker `keys-watched` exists: a doppelganger check has begun and not ended.
    pub are_keys_watched: bool,
    /// Whether a key ceremony to change the cluster has begun. If so, the change's ID is stored in the directory that will receive the new
    /// cluster lock.
    pub has_begun_change: bool,
    /// Whether a key ceremony has written a new cluster lock to replace the current one. An existing output directory is not enough,
    /// because it is created when the ceremony starts.
    pub has_next_lock: bool,
    /// Whether the marker file `recovered` exists for the pending cluster lock, which is due to replace the current one. It means that the
    /// pending lock and its key shares did not come from a key ceremony on this machine. They were recovered from a backup, or from an
    /// encrypted copy that a peer stored for this node.
    pub is_recovered: bool,
    /// Whether the node has begun to replace its cluster lock with the pending one, as shown by the marker file `switching`.
    pub is_switching: bool,
}

/// What a node remembers across restarts: where its slashing DB came from, whether a doppelganger check is under way, and how far a cluster
/// change has progressed. Derived from the files in its data directory that `Markers` describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeState {
    /// Whether the slashing DB may lack past signatures, and why: it was restored from a backup, or this node took over from a Charon node.
    pub history: History,
    /// Why a doppelganger check is under way, or `None` if none is.
    ///
    /// After a restore from backup this is [`Wait::RestoredShares`]: the cluster may have replaced the restored key shares, and be signing
    /// with newer ones. Otherwise it is [`Wait::OtherClient`]: another validator client may still be signing.
    pub wait: Option<Wait>,
    /// How far this node has got with a change that replaces the cluster lock, such as adding validators or replacing an operator.
    pub phase: Phase,
    left: Option<Root>,
    unused: Option<(Root, Epoch)>,
}

/// Where the node's slashing ledger comes from, which determines whether it has the complete signing history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum History {
    /// The normal case: this node has kept the slashing DB itself, so nothing suggests that signatures are missing. At startup, the node
    /// still compares the DB with what its peers have seen it sign (the rollback check), unless the operator has declared the DB
    /// trustworthy.
    Own,
    /// This data directory was previously used by Charon, Obol's distributed validator client. What Charon signed may be missing from the
    /// slashing DB.
    AfterCharon,
    /// The slashing DB comes from a backup, so it lacks everything signed since. If the key shares were replaced after the backup, the DB
    /// also does not know the epoch after which the old shares must stop signing.
    ///
    /// If the node was both restored and migrated from Obol's Charon client, this variant takes precedence over [`History::AfterCharon`].
    Restored,
}

/// Why a node waits for the doppelganger check before it signs. Each variant is a danger that the check has to rule out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// The node waits for the doppelganger check to show that no other validator client is still signing with the full, unsplit validator
    /// keys.
    OtherClient,
    /// The node was restored from a backup, and waits for evidence that the cluster has not replaced the restored key shares since.
    RestoredShares,
}

/// How far this node has got with a change that replaces the cluster lock, such as adding validators or replacing an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// No change to the cluster lock is under way.
    Settled,
    /// The key ceremony for a cluster change has started, but has not produced the new cluster lock yet.
    InCeremony,
    /// A key ceremony on this machine has produced a new cluster lock, and the node has yet to restart with it. The new key shares have
    /// signed nothing yet.
    NextLock,
    /// A new cluster lock is ready, but its key shares came from a backup or from an encrypted copy that a peer stored. They were created
    /// elsewhere, so another machine may already have signed with them.
    RecoveredLock,
    /// The node has started to replace its cluster lock and related files with the new ones. It must finish before it can run.
    Switching,
}

/// Whether a starting node runs the doppelganger check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watch {
    /// The operator has chosen to skip the doppelganger check. Any unfinished check is abandoned, so it does not resume at a later start.
    Skipped,
    /// No doppelganger check is needed, because only the cluster itself has signed with the validators' keys.
    Needless,
    /// A doppelganger check was still unfinished when the node last stopped, so it goes on after this start.
    GoesOn,
    /// A doppelganger check begins if this is the node's first start, and its key shares were made by splitting existing validator keys.
    /// Another validator client could still be signing with those full keys.
    IfKeysWereSplit,
}

/// Describes the key shares from a resharing that the node has not started using. They have signed nothing, so the slashing DB cannot be
/// missing any of their signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnusedShares {
    /// The first epoch in which the key shares may sign.
    pub first_epoch: Epoch,
}

impl UnusedShares {
    /// Creates the record for new key shares whose predecessors may sign through `last_old_epoch`. Its `first_epoch` is `last_old_epoch +
    /// 1`. Returns `None` if that would overflow.
    pub fn after(last_old_epoch: Epoch) -> Option<UnusedShares> {
        Some(UnusedShares { first_epoch: Epoch(last_old_epoch.0.checked_add(1)?) })
    }

    /// Returns the time at which the nodes switch to these key shares. The switch comes after the duties of the old shares' last slot.
    pub fn switch_time(self, spec: &Spec) -> Time {
        Time(spec.quiet_moment_ns(Slot(spec.first_slot(self.first_epoch).0.saturating_sub(1))))
    }

    /// Returns the time from which the slashing DB can be trusted without first asking the peers whether it is outdated. Skipping that
    /// check is safe because these new key shares have signed nothing yet.
    ///
    /// The purpose is to sign in the first slot in which the shares are valid:
    ///
    /// - Before that slot, this returns `now`.
    /// - During that slot, it returns a time just before the slot, so that the slot's duties are still allowed.
    /// - After that slot, it returns `None`, and the check runs as usual.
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
    /// Derives the node state from the files found in the data directory. If they contradict each other, the more cautious state wins. For
    /// example, "restored from a backup" wins over "migrated from Charon", because a restored node may also have outdated key shares.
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

    /// Whether the node was restored from a backup and has yet to pass both checks that follow. One is the doppelganger check. The other
    /// asks the peers whether the slashing DB is missing signatures.
    pub fn is_restored(self) -> bool {
        self.history == History::Restored
    }

    /// Whether the node was restored from a backup, and is still waiting for evidence that the cluster has not replaced its key shares
    /// since that backup.
    pub fn waits_after_restore(self) -> bool {
        self.wait == Some(Wait::RestoredShares)
    }

    /// Whether the data directory records that the operator has left a cluster, which may not be the current one. If false,
    /// [`has_left`](NodeState::has_left) is false too, so the caller need not load the cluster lock to get its hash.
    pub fn has_left_any(self) -> bool {
        self.left.is_some()
    }

    /// Whether the operator has left the cluster that `lock_hash` identifies. After the operator has left, the node no longer runs.
    pub fn has_left(self, lock_hash: Root) -> bool {
        self.left == Some(lock_hash)
    }

    /// If the cluster lock `lock_hash` has new key shares that the node has not started using, returns the first epoch in which they may
    /// sign, as an [`UnusedShares`]. Returns `None` otherwise, or if computing that epoch would overflow.
    pub fn unused_shares(self, lock_hash: Root) -> Option<UnusedShares> {
        let (unused_lock, last_old_epoch) = self.unused?;
        if unused_lock != lock_hash {
            return None;
        }
        UnusedShares::after(last_old_epoch)
    }

    /// Whether the node may be allowed to sign without first asking its peers if its slashing DB (ledger) is missing signatures. False if
    /// the DB was restored from a backup or created during a migration from Charon, since it may then be incomplete.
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
