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
    /// Whether the marker file `after-charon` exists. It means that Charon has run in this directory, so the slashing DB may lack what
    /// Charon signed.
    pub is_after_charon: bool,
    /// Whether the data directory has the file `keys-watched`, which exists while a doppelganger check is under way.
    pub are_keys_watched: bool,
    /// Whether a key ceremony to change the cluster has begun. The sign on disk is a file with the change's ID, in the directory
    /// `.phalanx.next`.
    pub has_begun_change: bool,
    /// Whether a key ceremony has written a new cluster lock to replace the current one. An existing output directory is not enough,
    /// because it is created when the ceremony starts.
    pub has_next_lock: bool,
    /// Whether the next cluster lock and its key shares were recovered, rather than made by a key ceremony on this machine. The sign on
    /// disk is the file `recovered`, in the directory `.phalanx.next`.
    ///
    /// They can be recovered from an encrypted copy that a peer stored for this node. They can also come from a backup made after the
    /// ceremony, but before the node switched to the new lock.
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
    /// Why a doppelganger check is under way, or `None` if no check is. There are two possible reasons:
    ///
    /// - [`Wait::RestoredShares`], after a restore from backup. The cluster may have replaced the restored key shares, and be attesting
    ///   with newer ones.
    /// - [`Wait::OtherClient`], for any other check. Another validator client may still be signing with the full validator keys.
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
    /// This data directory was previously used by Charon. What Charon signed may be missing from the slashing DB.
    AfterCharon,
    /// The slashing DB comes from a backup, so it lacks everything signed since.
    ///
    /// The DB may also lack an expiry for the restored key shares. A resharing writes into the DB the last epoch in which the replaced
    /// shares may sign, and an earlier backup misses that record.
    ///
    /// If the node was both restored and migrated from Charon, this variant takes precedence over [`History::AfterCharon`].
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watch {
    /// The operator has chosen to skip the doppelganger check. Any unfinished check is abandoned, so it does not resume at a later start.
    Skipped,
    /// The node skips the doppelganger check, because this is its first start with new key shares from a resharing. Only the cluster itself
    /// has been signing for the validators. Its old shares were attesting until just now, and the check would mistake those attestations
    /// for a doppelganger's.
    Needless,
    /// A doppelganger check was still unfinished when the node last stopped, so it goes on after this start.
    GoesOn,
    /// The caller has to decide. It must begin a doppelganger check if this is the node's first start and the key shares were made by
    /// splitting existing validator keys. Another validator client could still be signing with those full keys.
    IfKeysWereSplit,
}

/// Records that the node has new key shares from a resharing, and has not used them yet.
///
/// These shares have signed nothing, so the slashing DB cannot be missing any of their signatures. The node can therefore start signing on
/// time, without first asking its peers whether the DB is outdated.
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

    /// Decides whether a node that starts at `now` with these unused key shares may skip asking its peers whether its slashing DB is
    /// outdated. Skipping is safe because the shares have signed nothing yet. It lets the node sign in the shares' first slot.
    ///
    /// Returns `None` once that slot is over, because another process may have used the shares in the meantime. Otherwise the node may skip
    /// the check, and may sign for duties after the returned time. That time is `now`, or just before the first slot if the slot has begun.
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

    /// Whether the node was restored from a backup and is still being checked. This stays true until the node has passed two checks: the
    /// doppelganger check, and asking its peers whether the slashing DB is missing signatures.
    pub fn is_restored(self) -> bool {
        self.history == History::Restored
    }

    /// Whether the node was restored from a backup, and is still waiting for evidence that the cluster has not replaced its key shares
    /// since that backup.
    pub fn waits_after_restore(self) -> bool {
        self.wait == Some(Wait::RestoredShares)
    }

    /// Whether the data directory records that the operator has left any cluster, not necessarily the current one.
    ///
    /// This is a cheap first test. [`has_left`](NodeState::has_left) gives the exact answer, but needs the current cluster lock's hash, so
    /// the caller has to load the lock.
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

    /// Decides whether a starting node runs the doppelganger check, which watches the chain for another signer. The first rule that applies
    /// wins:
    ///
    /// - `Skipped` if `epochs`, the configured length of the check, is 0.
    /// - `GoesOn` if a check is already pending, for example from an earlier start, a restore or an imported signing history.
    /// - `Needless` at the first start after a resharing (`has_new_shares`). The check would mistake the old shares' attestations for a
    ///   doppelganger's.
    /// - Otherwise `IfKeysWereSplit`, which leaves the decision to the caller. A first start needs the check if the keys were split from
    ///   existing keystores, or if the signing history to import ends before the current epoch.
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
