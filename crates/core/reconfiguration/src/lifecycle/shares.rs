//! The states of a node's key shares, and what the operator has to do in each. The status, the alerts and the commands all use these
//! states.

use std::collections::BTreeMap;

use eth::Epoch;
use qbft::PeerIndex;

use super::assessment::PeerLock;
use crate::node_state::Phase;
use crate::replacement::ReplacementProofs;

/// Warn the operator of an unfinished key ceremony this many epochs before the current key shares expire.
///
/// A key ceremony that replaces the shares sets them to expire [`dkg::NOTICE_EPOCHS`] epochs later, so that the new shares can take over.
/// The warning therefore comes when the ceremony has run for about two epochs. A normal ceremony takes only seconds.
const WARNING_EPOCHS: u64 = dkg::NOTICE_EPOCHS - 2;

/// Whether the key shares that a node currently uses are valid, about to expire, or already replaced by a resharing. The epoch in a variant
/// is their expiry: they may sign up to and including that epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SharesState {
    /// The key shares are valid, and have no known expiry. Shares get an expiry when a resharing replaces them, so that old and new shares
    /// never sign in the same epoch.
    #[default]
    Current,
    /// This node is in a key ceremony that replaces its key shares. It has *promised* to stop signing with the current shares after this
    /// epoch, and its slashing DB enforces that. No operator is known to have finished the ceremony yet.
    Promised(Epoch),
    /// This node is still in a ceremony that other operators have finished. The node does not have the new cluster lock yet. Its current
    /// key shares expire after the given epoch.
    LacksLock(Epoch),
    /// The slashing DB will refuse all blocks and attestations after the given epoch, but the running node has no new key shares to
    /// continue with. Unless the operator acts, the node stops attesting and proposing then.
    ///
    /// The limit comes from a key ceremony that the running node knows nothing of. There are two possible causes:
    ///
    /// - The operator ran the key ceremony separately, with `phalanx edit`.
    /// - The slashing DB was restored from a backup made during a key ceremony.
    PromisedElsewhere(Epoch),
    /// The node has new key shares from a resharing. The current shares sign through the given epoch, and the node then switches to the new
    /// ones automatically.
    HandingOver(Epoch),
    /// The cluster has removed this operator. The operator's shares sign until the end of this epoch.
    Removed(Epoch),
    /// The cluster has created new key shares that this node does not have. The node's current shares expire after the given epoch.
    Behind(Epoch),
    /// The listed peers use key shares that are unknown to this node, so its own shares may have been replaced. The list is longer than the
    /// number of faulty nodes that the cluster tolerates. But this node has no proof yet, in the form of the operators' signed reports of a
    /// resharing.
    Contradicted(Vec<PeerIndex>),
}

/// What the operator has to do when the node's key shares are about to expire without a replacement, or may already be outdated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fix {
    /// Resolve a key ceremony that has not finished. If it has produced a new cluster lock on any operator's node, copy the lock from that
    /// operator. Otherwise all operators abandon the cluster change.
    SettleCeremony,
    /// The other operators have finished a key ceremony, but this node did not get the resulting cluster lock. Copy that lock from one of
    /// them.
    CopyLock,
    /// A key ceremony has set a last epoch in which this node's key shares may sign. But this node has no new shares to continue with, and
    /// is not creating any. The operator must do one of these:
    ///
    /// - If `phalanx edit` has created a new cluster lock, start a second node with it, which takes over after that epoch. Then stop this
    ///   node.
    /// - If no new cluster lock exists, remove the limit with `phalanx slashing resume --no-new-shares`, so that the current shares keep
    ///   signing.
    RunNewNode,
    /// The cluster has had a resharing, and this node lacks its new key shares. Restore a backup of this node, even one from before the
    /// resharing. The peers store an encrypted copy of this node's new shares, and the backup has the key to decrypt that copy. Without a
    /// backup, the cluster has to replace the operator.
    Restore,
    /// Several peers use a set of key shares that this node does not know, so one side has missed a resharing. Contact the other operators
    /// to find out whose shares are newer. Each operator with the older shares must stop their node and restore a backup.
    ContactOperators,
}

/// What the node knows about a resharing that may replace its key shares: from its own disk, from the operators' signed reports, and from
/// its peers' cluster locks. This is the input to [`SharesState::assess`].
#[derive(Clone, Copy, Debug)]
pub struct SharesFacts<'a> {
    pub phase: Phase,
    /// The last epoch in which the slashing DB lets the current key shares sign, or `None` if it stores no such limit. A key ceremony sets
    /// this limit, as the node's *promise* to stop signing before new shares take over.
    pub promised: Option<Epoch>,
    /// If the node has new key shares that are not in use yet: the last epoch of the current shares, after which the new ones sign.
    pub handover: Option<Epoch>,
    /// If a completed cluster change has removed this operator: the last epoch in which the operator's key shares may sign.
    pub leaves_after: Option<Epoch>,
    /// The operators' signed reports that a cluster lock was replaced by a newer one. Enough matching reports prove the replacement.
    /// Reports are kept both for this node's current cluster lock and for the ones it used before.
    pub proofs: &'a ReplacementProofs,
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

    /// Infers from the peers' reports whether this node's key shares may have been replaced. Returns `Contradicted` if more than f peers
    /// use shares that are unknown to this node, and `Current` otherwise. Here, f is the number of faulty nodes that the cluster tolerates.
    ///
    /// Call this only if the node's shares have no known expiry epoch. During a planned switch, peers may report the new shares before the
    /// old ones expire. The result would be `Contradicted`, which would make this node stop signing too early.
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

    /// Whether the node must stop signing attestations and blocks, because its peers' reports suggest that its key shares have been
    /// replaced. This applies even to messages that the slashing DB would allow.
    pub fn stops_signing(&self) -> bool {
        matches!(self, SharesState::Contradicted(_))
    }

    /// Returns what the operator has to do about expiring or replaced key shares, or `None` if no action is needed as of the epoch `now`.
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
