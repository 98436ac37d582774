//! The states of a node's key shares, and what the operator has to do in each. The status, the alerts and the commands all use these
//! states.

use std::collections::BTreeMap;

use eth::Epoch;
use qbft::PeerIndex;

use super::assessment::PeerLock;
use crate::node_state::Phase;
use crate::replacement::ReplacementProofs;

/// Warn the operator of an unfinished ceremony this many epochs before the old key shares expire.
///
/// A ceremony gives the old shares [`dkg::NOTICE_EPOCHS`] more epochs. So the warning comes about two epochs into the ceremony. A normal
/// ceremony takes only seconds.
const WARNING_EPOCHS: u64 = dkg::NOTICE_EPOCHS - 2;

/// The state of a node's key shares. The epoch in a variant is the last epoch in which the shares may sign.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SharesState {
    /// The shares have no known last epoch.
    #[default]
    Current,
    /// This node is in a ceremony, and its ledger has promised to sign nothing after this epoch. No operator is known to have finished the
    /// ceremony yet.
    Promised(Epoch),
    /// This node is still in a ceremony that other operators have finished. The node does not have the new cluster lock yet. Its current
    /// key shares expire after the given epoch.
    LacksLock(Epoch),
    /// The ledger refuses all blocks and attestations after this epoch, although this node is not in a ceremony. Either `phalanx edit` has
    /// set that limit, or the ledger comes from a backup that was made during a ceremony.
    PromisedElsewhere(Epoch),
    /// The node has its next key shares, and switches to them automatically after this epoch.
    HandingOver(Epoch),
    /// The cluster has removed this operator. The operator's shares sign until the end of this epoch.
    Removed(Epoch),
    /// The cluster has created new key shares that this node does not have.
    Behind(Epoch),
    /// More than f peers announce key shares that this node has never had. The field lists these peers. Nothing proves yet that this node's
    /// shares were replaced.
    Contradicted(Vec<PeerIndex>),
}

/// What the operator has to do about the state of the node's key shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fix {
    /// Settle an unfinished ceremony. If any operator has the new lock, copy it from that operator. Otherwise all operators abandon the
    /// change.
    SettleCeremony,
    /// Copy the new lock from another operator.
    CopyLock,
    /// The key shares are set to expire, but no ceremony is running. The operator must do one of these:
    ///
    /// - If `phalanx edit` has created a new lock, start a second node with that lock.
    /// - If no new lock exists, cancel the expiry in the ledger, so that the current shares keep signing.
    RunNewNode,
    /// Restore a backup, so that the node fetches its new shares from a share bundle. Without a backup, the cluster has to replace the
    /// operator.
    Restore,
    /// Contact the other operators to find out whose key shares are newer. Each operator with the older shares must stop their node and
    /// restore a backup.
    ContactOperators,
}

/// The inputs of [`SharesState::assess`].
#[derive(Clone, Copy, Debug)]
pub struct SharesFacts<'a> {
    /// The progress of a cluster change on this node.
    pub phase: Phase,
    /// The epoch after which the ledger refuses to sign, if the ledger has stored such a limit.
    pub promised: Option<Epoch>,
    /// The epoch after which the node's next key shares take over, if the node has such shares.
    pub handover: Option<Epoch>,
    /// The last epoch of this operator's key shares, if a completed suggestion has removed this operator from the cluster.
    pub leaves_after: Option<Epoch>,
    /// The proofs that locks of this node were replaced.
    pub proofs: &'a ReplacementProofs,
    /// The lock of every other operator.
    pub peers: &'a BTreeMap<PeerIndex, PeerLock>,
}

impl SharesState {
    /// Determines the state of the node's key shares. If the returned variant holds an epoch, the current shares may sign up to and
    /// including that epoch.
    pub fn assess(facts: &SharesFacts<'_>) -> SharesState {
        // A completed suggestion has removed this operator from the cluster.
        if let Some(last) = facts.leaves_after {
            return SharesState::Removed(last);
        }
        // A handover is scheduled, so the node already has its next key shares.
        if let Some(last) = facts.handover {
            return SharesState::HandingOver(last);
        }
        let is_in_ceremony = facts.phase == Phase::InCeremony;
        // The operators' reports (`proofs`) prove that the cluster has new key shares. But this node has no handover scheduled.
        if let Some(last) = facts.proofs.last_epoch() {
            if facts.proofs.is_removed() {
                return SharesState::Removed(last);
            }
            // A node that is still in the ceremony already holds its new shares, and lacks only the new cluster lock.
            return if is_in_ceremony { SharesState::LacksLock(last) } else { SharesState::Behind(last) };
        }
        // The ledger has promised to sign nothing after `last`, but no new key shares are known to exist. If a ceremony is running, the
        // promise was made for that ceremony. Otherwise the promise is left over from `phalanx edit` or a restore.
        if let Some(last) = facts.promised {
            return if is_in_ceremony {
                SharesState::Promised(last)
            } else {
                SharesState::PromisedElsewhere(last)
            };
        }
        SharesState::by_peers(facts.peers)
    }

    /// Decides whether the peers contradict this node's key shares. They do if more than f peers announce the hash of unknown shares. Here,
    /// f is the number of faulty nodes that the cluster tolerates.
    ///
    /// Do not call this if the node knows the last epoch of its shares. The node must keep signing through that epoch, even if its peers
    /// already announce the new shares.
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
    pub fn fix(&self, now: Epoch) -> Option<Fix> {
        let is_warning_due = |last: Epoch| now.0.saturating_add(WARNING_EPOCHS) >= last.0;
        match *self {
            SharesState::Current | SharesState::HandingOver(_) | SharesState::Removed(_) => None,
            SharesState::Promised(last) => {
                if is_warning_due(last) {
                    Some(Fix::SettleCeremony)
                } else {
                    None
                }
            }
            SharesState::LacksLock(last) => {
                if is_warning_due(last) {
                    Some(Fix::CopyLock)
                } else {
                    None
                }
            }
            SharesState::PromisedElsewhere(_) => Some(Fix::RunNewNode),
            SharesState::Behind(_) => Some(Fix::Restore),
            SharesState::Contradicted(_) => Some(Fix::ContactOperators),
        }
    }
}
