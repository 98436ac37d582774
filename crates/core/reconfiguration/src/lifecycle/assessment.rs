//! Each peer reports which cluster lock it uses. This module compares those reports with this node's cluster lock, to decide:
//!
//! - Whether key shares restored from a backup are still valid (docs/protocol/rollback-check.md).
//! - When the old key shares may be deleted after a resharing (docs/protocol/changes.md).
//! - When a peer has used a different cluster lock for too long (docs/protocol/changes.md).

use std::collections::{BTreeMap, BTreeSet};

use eth::Epoch;
use qbft::PeerIndex;

/// After restoring a backup, an operator can confirm by hand that the cluster has not replaced the restored key shares. That confirmation
/// is valid for this many seconds, because the cluster may change later.
pub const CONFIRMATION_S: u64 = 86_400;

/// The minimum number of epochs for which old key shares are kept. This gives operators about a day to spot problems with the new shares.
pub const KEPT_EPOCHS: u64 = 256;

/// Two nodes may use different cluster locks for this many slots before a warning is given. The delay is needed because nodes restart at
/// different moments, and their reports take time to arrive.
const RESTART_SLOTS: u64 = 2;

/// How a peer's cluster lock (the file that lists the cluster's operators, validators and public key shares) compares with this node's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PeerLock {
    /// The peer is not connected, or has not yet reported which cluster lock it uses.
    #[default]
    Unknown,
    /// The peer runs the same lock as this node.
    Same,
    /// The peer has a different cluster lock, but nothing suggests that a resharing separates the two locks. Typically one lock just has
    /// additional validators, which leaves the existing key shares unchanged.
    Other,
    /// The peer still uses key shares from before a resharing that this node has completed.
    OldShares,
    /// The peer uses key shares from a resharing that is unknown to this node: they match none of this node's cluster locks, current or
    /// past. This node's shares may therefore be outdated.
    OtherShares,
}

/// How a peer's cluster lock differs from this node's, for how long, and whether either node is about to switch. Used to decide whether to
/// warn of the mismatch. A brief mismatch is normal, because nodes load a new lock at different times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Comparison {
    pub(super) lock: PeerLock,
    /// For how many slots the compared peer has been running a different cluster lock from this node.
    pub(super) differing_slots: u64,
    /// Whether the peer already runs the new cluster lock that this node is waiting to switch to.
    pub(super) is_our_next_lock: bool,
    /// Whether the peer reports that it is waiting to restart with the cluster lock that this node already uses. `None` if the peer's
    /// release does not report this.
    pub(super) peer_will_switch_to_ours: Option<bool>,
}

impl Comparison {
    /// Whether this node and the peer have used different cluster locks for too long. If so, one of the two has missed a cluster change.
    ///
    /// A short mismatch is normal, because each node loads a new lock by restarting. The limit is usually `RESTART_SLOTS`. After validators
    /// are added, the nodes restart one at a time. While such a restart is pending, the limit is longer: 22 epochs in a cluster of four.
    pub(super) fn is_overdue(&self, nodes: usize, slots_per_epoch: u64) -> bool {
        if matches!(self.lock, PeerLock::Unknown | PeerLock::Same) {
            return false;
        }
        // A switch is pending if either node is about to switch to the other's lock. Charon does not report its next
        // lock, so assume that it will switch to ours.
        let is_switch_pending = self.is_our_next_lock || self.peer_will_switch_to_ours.unwrap_or(true);
        // `Other` means that the peer runs a different lock, and nothing suggests new key shares. So one of the locks probably just has
        // more validators.
        let probably_only_adds_validators = self.lock == PeerLock::Other;
        let allowed_slots = if probably_only_adds_validators && is_switch_pending {
            // After validators are added, the nodes restart in turns, which takes several epochs.
            crate::switch::max_switch_epochs(nodes).saturating_mul(slots_per_epoch)
        } else {
            RESTART_SLOTS
        };
        self.differing_slots > allowed_slots
    }
}

/// Whether the cluster still uses the key shares that this node restored from a backup.
///
/// The doppelganger check alone cannot tell. Seeing no attestations does not prove that the shares are current: the cluster may have newer
/// shares on nodes that are offline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoredShares {
    /// The cluster still uses the restored key shares. Either this node's operator has confirmed that by hand, or every peer has the same
    /// cluster lock as this node and none reports a resharing.
    ///
    /// Only in this state do epochs without attestations count towards the doppelganger check. Without the confirmation, such silence could
    /// just mean that the cluster has newer shares on nodes that are offline.
    Confirmed,
    /// It is not yet known whether the cluster still uses the restored key shares.
    ///
    /// Lists the peers whose confirmation is missing. A peer confirms the shares by running the same cluster lock as this node, and
    /// reporting no resharing that will replace them. A one-operator cluster has no peers, so the list is empty and the operator must
    /// confirm by hand.
    Unconfirmed(Vec<PeerIndex>),
    /// The listed peers use key shares that are unknown to this node, so the restored shares are considered outdated. The list is longer
    /// than the number of faulty nodes that the cluster tolerates.
    Replaced(Vec<PeerIndex>),
}

impl RestoredShares {
    /// Decides whether the cluster still uses the key shares that this node restored from a backup. The first rule that applies wins:
    ///
    /// - `Replaced` if more peers than could be faulty use a set of shares that this node has never had.
    /// - `Confirmed` if this node's operator has confirmed the shares by hand in the last day (`CONFIRMATION_S`).
    /// - `Confirmed` if every peer has this node's cluster lock, and none has a resharing scheduled. A threshold of peers is not enough,
    ///   because they might all be outdated too, for example after restoring old backups.
    /// - Otherwise `Unconfirmed`.
    ///
    /// `peers_with_last_epoch` lists the peers with a resharing scheduled. `confirmed_at`, the time of the operator's confirmation, and
    /// `now` are Unix seconds.
    pub(super) fn assess(
        peers: &BTreeMap<PeerIndex, PeerLock>,
        peers_with_last_epoch: &BTreeSet<PeerIndex>,
        confirmed_at: Option<u64>,
        now: u64,
    ) -> RestoredShares {
        let mut contradicting = Vec::new();
        let mut not_confirming = Vec::new();
        for (peer, lock) in peers {
            if *lock == PeerLock::OtherShares {
                contradicting.push(*peer);
            }
            let confirms = *lock == PeerLock::Same && !peers_with_last_epoch.contains(peer);
            if !confirms {
                not_confirming.push(*peer);
            }
        }
        let has_operator_confirmed = confirmed_at.is_some_and(|time| now.abs_diff(time) < CONFIRMATION_S);
        let have_all_peers_confirmed = not_confirming.is_empty() && !peers.is_empty();
        if contradicting.len() > qbft::faults(peers.len() + 1) {
            RestoredShares::Replaced(contradicting)
        } else if has_operator_confirmed || have_all_peers_confirmed {
            RestoredShares::Confirmed
        } else {
            RestoredShares::Unconfirmed(not_confirming)
        }
    }
}

/// What this node knows about one operator's key shares for the current lock: whether they work, and whether they are backed up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Holder {
    pub(super) lock: PeerLock,
    /// Whether this operator's node reports that it has a backup of all the key shares that it currently uses.
    pub(super) has_backup: bool,
    /// Whether the node reports that it cannot do its duties.
    pub(super) is_unable: bool,
    /// Whether this operator's node has recently sent a partial attestation, which shows that its key shares work. `None` if no validator
    /// is active.
    pub(super) has_attested: Option<bool>,
}

/// Why one operator is holding up the deletion of old key shares after a resharing.
///
/// This node keeps its old shares until every operator uses the new cluster lock, has a backup, and can sign. It judges that from each
/// operator's reports and attestations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lack {
    /// The operator's node has not reported that it uses this node's current cluster lock, which has the new key shares.
    Lock,
    /// The operator has not reported a backup of their new key shares, so the old shares cannot be deleted yet.
    Backup,
    /// The operator has not shown that they can sign with their new key shares. Either their node reports that it cannot do its duties, or
    /// it has sent no partial attestation recently although validators are active.
    Signatures,
}

/// Whether a node may delete its old key shares. They are the only fallback if too many of the new shares get lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Retention {
    /// Keep the key shares from before the resharing, because some operators have not yet shown that their new shares work and are backed
    /// up. Maps each unmet requirement to the operators that have yet to meet it.
    WaitFor(BTreeMap<Lack, Vec<PeerIndex>>),
    /// Keep the old key shares until the given epoch begins. Every operator's new shares are working and have a backup, but the minimum
    /// retention time has not passed.
    WaitUntil(Epoch),
    /// Delete the old key shares. Every operator's new shares are working and have a backup.
    Delete,
}

impl Holder {
    /// Returns the first requirement that this operator does not meet yet: using the same cluster lock as this node, having a backup, or
    /// being able to sign. The operator must meet all three before the key shares from before a resharing can be deleted.
    fn lack(&self) -> Option<Lack> {
        if self.lock != PeerLock::Same {
            return Some(Lack::Lock);
        }
        if !self.has_backup {
            return Some(Lack::Backup);
        }
        // The node reports that it cannot do its duties, or it has not attested recently.
        if self.is_unable || self.has_attested == Some(false) {
            return Some(Lack::Signatures);
        }
        None
    }
}

impl Retention {
    /// Decides whether the key shares from before a resharing may be deleted `now`. `last_epoch` is the last epoch in which they could
    /// sign. `holders` describes the new shares of each operator, including this node's operator.
    ///
    /// The old shares are kept for at least [`KEPT_EPOCHS`], and until every operator reports working shares and a backup.
    ///
    /// Waiting for only a signing threshold of operators would be unsafe. If one of them lied about having new shares, the cluster could be
    /// left with too few to sign.
    pub(super) fn assess(holders: &BTreeMap<PeerIndex, Holder>, last_epoch: Epoch, now: Epoch) -> Retention {
        let mut lacking: BTreeMap<Lack, Vec<PeerIndex>> = BTreeMap::new();
        for (operator, holder) in holders {
            if let Some(lack) = holder.lack() {
                lacking.entry(lack).or_default().push(*operator);
            }
        }
        let earliest = Epoch(last_epoch.0.saturating_add(KEPT_EPOCHS + 1));
        if !lacking.is_empty() {
            return Retention::WaitFor(lacking);
        }
        if now < earliest {
            return Retention::WaitUntil(earliest);
        }
        Retention::Delete
    }
}

#[cfg(test)]
mod tests;
