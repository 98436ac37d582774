//! Collects the operators' signed reports that one cluster lock was replaced, and decides whether enough of them agree to be a proof.

use std::collections::BTreeMap;

use cluster::{NodeKey, NodePublicKey};
use eth::Epoch;

use super::lock_summary::LockSummary;
use crate::message::{Body, Id, SignedMessage};

/// Records that a cluster lock was replaced: the change that replaced it, and the last epoch in which the old lock's key shares may sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Replacement {
    /// The last epoch in which the replaced lock's key shares may sign. `None` if the new lock only adds validators, so that the shares
    /// stay valid.
    pub last_epoch: Option<Epoch>,
    /// The ID of the cluster change, such as adding validators or replacing an operator, that produced the new cluster lock.
    pub id: Id,
}

impl Replacement {
    /// Whether the new cluster lock replaces the old lock's key shares. If false, it only adds validators.
    pub(super) fn replaces_shares(&self) -> bool {
        self.last_epoch.is_some()
    }
}

/// The operators' signed statements that one particular cluster lock was replaced by a newer one. Their signatures have been verified.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Reports {
    pub(super) by_key: BTreeMap<ReportKey, (Replacement, SignedMessage)>,
}

/// Identifies an operator's signed report that a cluster lock was replaced by a newer one.
///
/// An operator can have two reports for one lock: one for a change that only added validators, and one for a change that replaced the key
/// shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReportKey {
    pub(super) operator: u8,
    pub(super) replaces_shares: bool,
}

/// What is proven to have happened to a cluster lock: nothing, a newer lock added validators, or a newer lock replaced the key shares. A
/// proof is matching signed statements from `reports_needed` of the lock's operators. The variants are ordered from weakest to strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Proven {
    Nothing,
    ValidatorsAdded,
    SharesReplaced,
}

/// Returns how many operators must sign matching statements that the cluster has moved to a newer cluster lock, before a node accepts that
/// as proven. `nodes` is the size of the cluster under the old lock.
pub(crate) fn reports_needed(nodes: usize) -> usize {
    // A cluster of three nodes has f = 0, but still needs two reports. Otherwise one stolen node key could stop the other two nodes. Two
    // reports are always possible, because every ceremony has at least two participants.
    if nodes == 3 { 2 } else { qbft::faults(nodes) + 1 }
}

impl Reports {
    /// Returns the cluster change that replaced `lock` with a newer lock, as a [`Replacement`]. Returns `None` unless at least
    /// `reports_needed` operators have reported the same change.
    pub(super) fn proven_replacement(&self, lock: &LockSummary) -> Option<Replacement> {
        let needed = reports_needed(lock.nodes.len());
        let reported_replacements = || self.by_key.values().map(|(replacement, _)| *replacement);
        let is_proven = |replacement: &Replacement| {
            reported_replacements().filter(|other| other == replacement).count() >= needed
        };
        // Prefer a change that replaced the key shares. Only such a change has a `last_epoch`, and `Some` sorts above `None`.
        reported_replacements().filter(is_proven).max()
    }

    /// Returns what the operators' signed reports prove about the successor of `lock`. The successor either replaced the key shares or only
    /// added validators. Returns `Proven::Nothing` if too few reports agree.
    pub(super) fn proven(&self, lock: &LockSummary) -> Proven {
        let Some(replacement) = self.proven_replacement(lock) else { return Proven::Nothing };
        if replacement.replaces_shares() { Proven::SharesReplaced } else { Proven::ValidatorsAdded }
    }

    pub(super) fn messages(&self) -> impl Iterator<Item = SignedMessage> {
        self.by_key.values().map(|(_, message)| message.clone())
    }

    /// Signs and adds this node's own report that a newer cluster lock has replaced `lock`. Returns whether it was added.
    ///
    /// There are two kinds of replacement: adding validators, and replacing the key shares. A node reports each kind at most once per lock.
    /// Adds nothing if this node has already reported this kind, or is not an operator of `lock`.
    pub(super) fn add_own_report(
        &mut self,
        lock: &LockSummary,
        replacement: Replacement,
        node_key: &NodeKey,
        node: &NodePublicKey,
    ) -> bool {
        let Some(me) = lock.position(node) else { return false };
        let report_key = ReportKey { operator: me.0, replaces_shares: replacement.replaces_shares() };
        if self.by_key.contains_key(&report_key) {
            return false;
        }
        let body = Body::Changed { id: replacement.id, last_epoch: replacement.last_epoch };
        self.by_key.insert(report_key, (replacement, SignedMessage::sign(lock.hash, me, body, node_key)));
        true
    }
}
