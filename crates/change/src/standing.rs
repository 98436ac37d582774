//! The states in which a node can be, as the markers in its directory show them, and what its start has to do about them.

use eth::{Epoch, Root, Slot, Spec};
use qbft::Time;

/// The markers in a node's directory. A kill or an operator can leave any combination of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Markers {
    /// `left-cluster`: the hash of the lock whose cluster the operator has left.
    pub left: Option<Root>,
    /// `first-epoch.json`: the hash of a lock whose shares no process has used, and the last epoch of the shares before them.
    pub unused: Option<(Root, Epoch)>,
    /// `restored`.
    pub is_restored: bool,
    /// `after-charon`.
    pub is_after_charon: bool,
    /// `keys-watched`.
    pub are_keys_watched: bool,
    /// The directory of the next lock names a suggestion.
    pub has_begun_change: bool,
    /// That directory has the next lock.
    pub has_next_lock: bool,
    /// `recovered` in that directory.
    pub is_recovered: bool,
    /// `switching` in that directory.
    pub is_switching: bool,
}

/// Where a node stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    /// What the ledger may lack.
    pub history: History,
    /// What the node waits for before it signs. [`Wait::RestoredShares`] exists only with [`History::Restored`], and
    /// [`Wait::OtherClient`] only without.
    pub wait: Option<Wait>,
    /// How far a change of the cluster has come.
    pub phase: Phase,
    left: Option<Root>,
    unused: Option<(Root, Epoch)>,
}

/// What a node's slashing ledger may lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum History {
    /// Nothing that the node knows of. The rollback check runs anyway, unless the operator vouches for the ledger.
    Own,
    /// The signatures of the Charon node that ran in this directory.
    AfterCharon,
    /// The signatures and promises since the backup. That includes what Charon signed.
    Restored,
}

/// What a node makes sure of before it signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// That no other client signs with the keys that were split.
    OtherClient,
    /// That the key shares of its backup have not expired.
    RestoredShares,
}

/// How far a change of the cluster has come at this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// No change is under way.
    Settled,
    /// The ceremony has begun, and has no result yet.
    InCeremony,
    /// The next lock waits for the switch. This node has made its shares, and nobody has used them.
    NextLock,
    /// The next lock comes from a backup or a parcel, so another machine may have used its shares.
    RecoveredLock,
    /// The switch has begun, and has to be finished before the node runs.
    Switching,
}

/// What a start does about the doppelganger check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watch {
    /// The operator skips the check, which ends it for later starts too.
    Skipped,
    /// Only the cluster itself has signed with the keys.
    Needless,
    /// A check has begun and not ended.
    GoesOn,
    /// A check begins if this is the first start, and the keys were split.
    IfKeysWereSplit,
}

/// Key shares that no process has used yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnusedShares {
    /// The first epoch in which they may sign.
    pub first_epoch: Epoch,
}

impl UnusedShares {
    /// The shares that follow those with this last epoch; `None` if no epoch does.
    pub fn after(last_old_epoch: Epoch) -> Option<UnusedShares> {
        Some(UnusedShares { first_epoch: Epoch(last_old_epoch.0.checked_add(1)?) })
    }

    /// When the nodes switch to them: after the duties of the old shares' last slot.
    pub fn switch_time(self, spec: &Spec) -> Time {
        Time(spec.quiet_moment_ns(Slot(spec.first_slot(self.first_epoch).0.saturating_sub(1))))
    }

    /// For a node that starts now, at most a slot after the beginning of these shares: a time before that beginning. `None` for a later
    /// start, which is an ordinary one.
    ///
    /// Until then the shares could sign nothing, and no process has run with them. So the node has forgotten no signature and no vote,
    /// and may act as if it had run since that time with a ledger that its peers have confirmed. The caller must have made sure, durably,
    /// that no other start takes them for unused.
    pub fn trusted_since(self, now: Time, spec: &Spec) -> Option<Time> {
        let begin = spec.slot_start_ns(spec.first_slot(self.first_epoch));
        let end_of_first_slot = begin.saturating_add(spec.slot_duration_ns());
        if now.0 >= end_of_first_slot {
            return None;
        }
        Some(now.min(Time(begin - 1)))
    }
}

impl Standing {
    /// Where markers disagree, the one that demands more caution counts.
    pub fn of(markers: Markers) -> Standing {
        let history = match markers {
            Markers { is_restored: true, .. } => History::Restored,
            Markers { is_after_charon: true, .. } => History::AfterCharon,
            _ => History::Own,
        };
        let wait = if history == History::Restored { Wait::RestoredShares } else { Wait::OtherClient };
        let phase = match markers {
            Markers { is_switching: true, .. } => Phase::Switching,
            Markers { is_recovered: true, .. } => Phase::RecoveredLock,
            Markers { has_next_lock: true, .. } => Phase::NextLock,
            Markers { has_begun_change: true, .. } => Phase::InCeremony,
            _ => Phase::Settled,
        };
        Standing {
            history,
            wait: if markers.are_keys_watched { Some(wait) } else { None },
            phase,
            left: markers.left,
            unused: markers.unused,
        }
    }

    /// Whether the node was restored, and has not yet ended both the rollback check and the doppelganger check.
    pub fn is_restored(self) -> bool {
        self.history == History::Restored
    }

    /// Whether the node was restored, and has not yet made sure that its key shares have not expired.
    pub fn waits_after_restore(self) -> bool {
        self.wait == Some(Wait::RestoredShares)
    }

    /// Whether the operator has left any cluster with this directory. Only then has a start to load the lock early.
    pub fn has_left_any(self) -> bool {
        self.left.is_some()
    }

    /// Whether the operator has left the cluster of this lock, so that the node does not run any more.
    pub fn has_left(self, lock_hash: Root) -> bool {
        self.left == Some(lock_hash)
    }

    /// The shares of this lock, if no process has used them yet.
    pub fn unused_shares(self, lock_hash: Root) -> Option<UnusedShares> {
        self.unused.filter(|(hash, _)| *hash == lock_hash).and_then(|(_, last)| UnusedShares::after(last))
    }

    /// Whether anybody's word can stand in for the rollback check.
    pub fn can_trust_ledger(self) -> bool {
        self.history == History::Own
    }

    /// `epochs` is the operator's setting. `has_new_shares` holds at the first start with new key shares.
    pub fn watch(self, epochs: u64, has_new_shares: bool) -> Watch {
        match self.wait {
            _ if epochs == 0 => Watch::Skipped,
            Some(_) => Watch::GoesOn,
            None if has_new_shares => Watch::Needless,
            None => Watch::IfKeysWereSplit,
        }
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
            let standing = Standing::of(markers);
            assert_eq!(
                standing.can_trust_ledger(),
                !markers.is_restored && !markers.is_after_charon,
                "{markers:?}"
            );
            assert_eq!(
                standing.waits_after_restore(),
                markers.is_restored && markers.are_keys_watched,
                "{markers:?}"
            );
            for has_new_shares in [false, true] {
                assert_eq!(
                    standing.watch(2, has_new_shares) == Watch::GoesOn,
                    markers.are_keys_watched,
                    "{markers:?}"
                );
                assert_eq!(standing.watch(0, has_new_shares), Watch::Skipped);
            }
            assert_ne!(standing.watch(2, false), Watch::Needless, "{markers:?}");
            assert_eq!(standing.phase == Phase::Switching, markers.is_switching, "{markers:?}");
            assert_eq!(
                standing.phase == Phase::RecoveredLock,
                markers.is_recovered && !markers.is_switching,
                "{markers:?}"
            );
        }
    }

    #[test]
    fn the_markers_of_another_lock_say_nothing_of_this_one() {
        for markers in every_combination() {
            let standing = Standing::of(markers);
            assert_eq!(standing.has_left(OURS), markers.left == Some(OURS));
            let first_epoch = standing.unused_shares(OURS).map(|shares| shares.first_epoch);
            assert_eq!(first_epoch, (markers.unused == Some((OURS, Epoch(9)))).then_some(Epoch(10)));
        }
    }
}
