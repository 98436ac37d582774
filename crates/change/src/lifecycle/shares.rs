//! The states of a node's key shares, and the operator's remedy for each. The status, the alerts and the commands all use these states.

use std::collections::BTreeMap;

use eth::Epoch;
use qbft::PeerIndex;

use super::judgements::PeerLock;
use crate::end::Ends;
use crate::node_state::Phase;

/// The operator is warned if a ceremony has no result this many epochs before the promised last epoch. A ceremony promises an epoch
/// [`dkg::NOTICE_EPOCHS`] ahead, and normally finishes within seconds.
const WARNING_EPOCHS: u64 = dkg::NOTICE_EPOCHS - 2;

/// The state of a node's key shares. The epoch in a variant is the last epoch in which the shares may sign.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SharesState {
    /// The shares have no known last epoch.
    #[default]
    Current,
    /// The ledger has promised this epoch in the node's ceremony, and no operator is known to have the new lock.
    Promised(Epoch),
    /// Other operators have finished the node's ceremony, but this node lacks the new lock.
    LacksLock(Epoch),
    /// The ledger has promised a last epoch outside any ceremony of this node. The promise comes from `phalanx edit`, or from a backup that
    /// was made during a ceremony.
    PromisedElsewhere(Epoch),
    /// The node has its next key shares, and switches to them by itself.
    HandingOver(Epoch),
    /// The cluster goes on without this operator.
    Removed(Epoch),
    /// The cluster has made new key shares, which this node lacks.
    Behind(Epoch),
    /// These peers, more than f, announce key shares that this node has never had. There is no proof yet that its own shares have ended.
    Contradicted(Vec<PeerIndex>),
}

/// What the operator has to do about the state of the node's key shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Copy the new lock from an operator who has it. If no operator has the lock, all operators abandon the change.
    SettleCeremony,
    /// Copy the new lock from another operator.
    CopyLock,
    /// Run the node of the new lock. If there is no such lock, withdraw the promise.
    RunNewNode,
    /// Restore a backup, so that the node fetches its new shares from a parcel. Without a backup, the cluster has to replace the operator.
    Restore,
    /// Ask the other operators whose shares are newer. The operator with the older shares stops its node and restores a backup.
    AskPeers,
}

/// The inputs of [`SharesState::judge`].
#[derive(Clone, Copy, Debug)]
pub struct SharesFacts<'a> {
    /// How far a change has come at this node.
    pub phase: Phase,
    /// The last epoch that the ledger has promised.
    pub promised: Option<Epoch>,
    /// The last epoch that the next lock gives the present shares.
    pub handover: Option<Epoch>,
    /// The last epoch, if the board shows that the cluster goes on without this operator.
    pub leaves_after: Option<Epoch>,
    /// The proven ends.
    pub ends: &'a Ends,
    /// The lock of every other operator.
    pub peers: &'a BTreeMap<PeerIndex, PeerLock>,
}

impl SharesState {
    /// Determines the state of the node's key shares.
    pub fn judge(facts: &SharesFacts<'_>) -> SharesState {
        if let Some(last) = facts.leaves_after {
            return SharesState::Removed(last);
        }
        if let Some(last) = facts.handover {
            return SharesState::HandingOver(last);
        }
        let is_in_ceremony = facts.phase == Phase::InCeremony;
        match (facts.ends.last_epoch(), facts.promised) {
            (Some(last), _) if facts.ends.is_removed() => SharesState::Removed(last),
            (Some(last), _) if is_in_ceremony => SharesState::LacksLock(last),
            (Some(last), _) => SharesState::Behind(last),
            (None, Some(last)) if is_in_ceremony => SharesState::Promised(last),
            (None, Some(last)) => SharesState::PromisedElsewhere(last),
            (None, None) => SharesState::by_peers(facts.peers),
        }
    }

    /// Judges the key shares by what the peers announce. This is only for a node that knows no last epoch. A node with a last epoch is
    /// stopped by its ledger, and peers that start their new nodes early must not stop it sooner.
    fn by_peers(peers: &BTreeMap<PeerIndex, PeerLock>) -> SharesState {
        let with_other_shares = peers.iter().filter(|(_, lock)| **lock == PeerLock::OtherShares);
        let contradicting: Vec<PeerIndex> = with_other_shares.map(|(peer, _)| *peer).collect();
        if contradicting.len() > qbft::faults(peers.len() + 1) {
            return SharesState::Contradicted(contradicting);
        }
        SharesState::Current
    }

    /// Returns the last epoch in which the shares sign, if it is known.
    pub fn last_epoch(&self) -> Option<Epoch> {
        match *self {
            SharesState::Current | SharesState::Contradicted(_) => None,
            SharesState::Promised(last)
            | SharesState::LacksLock(last)
            | SharesState::PromisedElsewhere(last)
            | SharesState::HandingOver(last)
            | SharesState::Removed(last)
            | SharesState::Behind(last) => Some(last),
        }
    }

    /// Whether the node must stop signing attestations and blocks, even those that its ledger would permit.
    pub fn stops_signing(&self) -> bool {
        matches!(self, SharesState::Contradicted(_))
    }

    /// Returns what the operator has to do in the epoch `now`, or `None` if the node needs no help.
    pub fn remedy(&self, now: Epoch) -> Option<Remedy> {
        let is_on_time = |last: Epoch| now.0.saturating_add(WARNING_EPOCHS) < last.0;
        match *self {
            SharesState::Current | SharesState::HandingOver(_) | SharesState::Removed(_) => None,
            SharesState::Promised(last) | SharesState::LacksLock(last) if is_on_time(last) => None,
            SharesState::Promised(_) => Some(Remedy::SettleCeremony),
            SharesState::LacksLock(_) => Some(Remedy::CopyLock),
            SharesState::PromisedElsewhere(_) => Some(Remedy::RunNewNode),
            SharesState::Behind(_) => Some(Remedy::Restore),
            SharesState::Contradicted(_) => Some(Remedy::AskPeers),
        }
    }
}
