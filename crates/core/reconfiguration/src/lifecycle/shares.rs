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
/// The old shares expire [`dkg::NOTICE_EPOCHS`] epochs after a ceremony sets their expiry. So the warning comes when the ceremony has run
/// for about two epochs. A normal ceremony takes only seconds.
const WARNING_EPOCHS: u64 = dkg::NOTICE_EPOCHS - 2;

/// Whether the key shares of a node's current cluster lock are valid, about to expire, or already replaced. The epoch in a variant is their
/// expiry: they may sign up to and including that epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SharesState {
    /// The shares are valid, and are not known to expire.
    #[default]
    Current,
    /// This node is in a key ceremony that replaces its shares, and its slashing ledger will refuse to sign after this epoch. No operator
    /// is known to have finished the ceremony yet.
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
    /// The cluster has created new key shares that this node does not have. The node's current shares expire after the given epoch.
    Behind(Epoch),
    /// The listed peers run a cluster lock with key shares that this node has never had. They are more than f, the number of faulty nodes
    /// tolerated. But there is no proof yet that this node's shares were replaced.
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
    /// The slashing ledger has an expiry epoch for the key shares, but no key ceremony is running to replace them. The operator must do one
    /// of these:
    ///
    /// - If `phalanx edit` has created a new cluster lock with new shares, start a separate node with that lock. This node keeps signing
    ///   until its shares expire, and the new node takes over afterwards. Then stop this node.
    /// - If no new lock exists, cancel the expiry in the ledger, so that the current shares keep signing.
    RunNewNode,
    /// Restore a backup, so that the node can fetch and decrypt the copy of its new key shares that its peers store. Without a backup, the
    /// cluster has to replace the operator.
    Restore,
    /// Contact the other operators to find out whose key shares are newer. Each operator with the older shares must stop their node and
    /// restore a backup.
    ContactOperators,
}

/// The facts from which [`SharesState::assess`] decides whether the node's key shares are current, expiring or replaced.
#[derive(Clone, Copy, Debug)]
pub struct SharesFacts<'a> {
    /// The progress of a cluster change on this node.
    pub phase: Phase,
    /// The key shares' expiry epoch, if the slashing ledger has stored one. The ledger refuses to sign after this epoch.
    pub promised: Option<Epoch>,
    /// If the node has new key shares that are not in use yet: the last epoch of the current shares, after which the new ones sign.
    pub handover: Option<Epoch>,
    /// If a completed cluster change has removed this operator: the last epoch in which the operator's key shares may sign.
    pub leaves_after: Option<Epoch>,
    /// The operators' signed reports that this node's current or earlier cluster locks were replaced by newer ones.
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

    /// Returns `Contradicted` if more than f peers run a cluster lock with key shares that this node has never had, and `Current`
    /// otherwise. Here, f is the number of faulty nodes that the cluster tolerates.
    ///
    /// Do not call this if the node knows its shares' expiry epoch. The node must keep signing through that epoch, even if its peers
    /// already report the new shares.
    fn by_peers(peers: &BTreeMap<PeerIndex, PeerLock>) -> SharesState {
        let with_other_shares = peers.iter().filter(|(_, lock)| **lock == PeerLock::OtherShares);
        let contradicting: Vec<PeerIndex> = with_other_shares.map(|(peer, _)| *peer).collect();
        if contradicting.len() > qbft::faults(peers.len() + 1) {
            return SharesState::Contradicted(contradicting);
        }
        SharesState::Current
    }

    /// Returns the last epoch in which this node's current key shares may sign, or `None` if they have no known expiry.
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
