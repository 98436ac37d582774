//! Proofs that a cluster lock was replaced (docs/protocol/recovery.md).
//!
//! A newer lock alone does not prove that it replaced this lock, or from which epoch. So each operator of the old lock signs a *report* of
//! the change. Among any f + 1 operators, at least one is honest. So matching reports from f + 1 operators are a proof.
//!
//! The old lock is enough to verify the reports. So any node can forward them at any later time.

mod lock_summary;

use std::collections::{BTreeMap, BTreeSet};

use cluster::{NodeKey, NodePublicKey};
use eth::{Epoch, Root};
use serde::{Deserialize, Serialize};

pub use self::lock_summary::LockSummary;
use crate::content::Content;
use crate::message::{Body, Id, SignedMessage};
use crate::rejection::Rejection;

/// The maximum number of cluster locks for which one request can ask a peer for proof that they were replaced.
const MAX_LOCKS_PER_QUERY: usize = 32;

/// The highest epoch that an operator's report of a lock change may give as the last epoch of the old key shares. Reports above it are
/// ignored, because the slashing ledger refuses to store huge epochs. No real chain gets this far.
const LATEST_EPOCH: Epoch = Epoch(1 << 32);

/// The maximum number of reports in one message. A *report* is an operator's signed statement that a cluster lock was replaced. All reports
/// about a single lock always fit.
const MAX_REPORTS_PER_MESSAGE: usize = 512;

/// For how many epochs this node keeps contacting a removed operator's node, to deliver the proof that the cluster lock was replaced. This
/// is 30 days on mainnet.
///
/// The limit is needed because a removed node stops permanently, and so may never confirm receipt. A node that comes back later gets the
/// proof when it dials one of its previous peers.
const VISIT_EPOCHS: u64 = 6_750;

/// The first bytes of [`cluster::Lock::shares_hash`]. A node sends this tag on each connection, to announce which key shares it uses.
pub type SharesTag = [u8; 8];

/// Records that a cluster lock was replaced: the change that replaced it, and the last epoch in which the old lock's key shares may sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Replacement {
    /// The last epoch in which the replaced lock's key shares may sign. `None` if the new lock only adds validators, so that the shares
    /// stay valid.
    pub last_epoch: Option<Epoch>,
    /// The ID of the suggested cluster change that produced the new lock.
    pub id: Id,
}

/// Proofs that a cluster lock was replaced. Covers the node's current lock and earlier ones.
#[derive(Clone, Debug)]
pub struct ReplacementProofs {
    key: NodeKey,
    node: NodePublicKey,
    /// The node's locks, from the current lock to the oldest. Each lock comes with the operators' reports that it was replaced.
    locks: Vec<(LockSummary, Reports)>,
    /// The IDs of the suggested changes that the operators abandoned before they took effect, as confirmed by this node's operator. Reports
    /// that such a change replaced a lock are ignored.
    ///
    /// Reports from f + 1 operators normally prove that a lock was replaced. But an honest node may have finished the ceremony and sent its
    /// report before the change was abandoned. Faulty operators could then add the remaining reports, and prove a replacement that never
    /// happened.
    void: BTreeSet<Id>,
    /// The signed messages that suggested removing operators, by ID. One is stored only after enough operators have reported that the
    /// removal was carried out.
    removals: BTreeMap<Id, SignedMessage>,
}

/// Evidence that cluster locks were replaced. Nodes send it to each other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Evidence {
    /// The operators' signed reports that a lock was replaced.
    pub reports: Vec<SignedMessage>,
    /// The signed messages that suggested removing operators, for the lock replacements in the `reports` field. Each report names its
    /// suggestion by hash, so a sender cannot substitute another one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub removals: Vec<SignedMessage>,
}

/// The operators' verified reports that one lock was replaced.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Reports {
    by_key: BTreeMap<ReportKey, (Replacement, SignedMessage)>,
}

/// Identifies one operator's report that a given cluster lock was replaced. An operator can make two such reports per lock: one when
/// validators are added, and one when the key shares are replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ReportKey {
    operator: u8,
    replaces_shares: bool,
}

/// What the operators' signed reports prove about a cluster lock: nothing, that a newer lock added validators, or that a newer lock
/// replaced the key shares. A proof needs matching reports from enough operators. The variants are ordered from weakest to strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Proven {
    Nothing,
    ValidatorsAdded,
    SharesReplaced,
}

impl Replacement {
    /// Whether the change made new key shares. If false, the change only added validators.
    fn replaces_shares(&self) -> bool {
        self.last_epoch.is_some()
    }
}

/// The stored form of one cluster lock, with the operators' reports of its replacement.
#[derive(Serialize, Deserialize)]
struct StoredLock {
    lock: LockSummary,
    reports: Vec<SignedMessage>,
    /// The IDs of all changes that the cluster has abandoned, including changes to earlier locks. The file on disk is a list with one
    /// `StoredLock` per lock. Only the first, for the current lock, holds these IDs. Release 0.3.0 ignores the field.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    void: BTreeSet<Id>,
    /// All suggestions that have removed operators, across all locks. Only the `StoredLock` of the current lock holds this list. Release
    /// 0.4.0 ignores the field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    removals: Vec<SignedMessage>,
}

/// Returns how many operators must sign matching reports to prove that a cluster lock was replaced, in a cluster of this size.
pub(crate) fn reports_needed(nodes: usize) -> usize {
    // A cluster of three nodes has f = 0, but still needs two reports. Otherwise one stolen node key could stop the other two nodes. Two
    // reports are always possible, because every ceremony has at least two participants.
    if nodes == 3 { 2 } else { qbft::faults(nodes) + 1 }
}

impl Reports {
    /// Returns the [`Replacement`] of `lock`, if enough operators have signed matching reports of it.
    fn proven_replacement(&self, lock: &LockSummary) -> Option<Replacement> {
        let needed = reports_needed(lock.nodes.len());
        let reported_replacements = || self.by_key.values().map(|(replacement, _)| *replacement);
        let is_proven = |replacement: &Replacement| {
            reported_replacements().filter(|other| other == replacement).count() >= needed
        };
        // Prefer a change that replaced the key shares. Only such a change has a `last_epoch`, and `Some` sorts above `None`.
        reported_replacements().filter(is_proven).max()
    }

    /// Returns what these reports prove about the replacement of `lock`.
    fn proven(&self, lock: &LockSummary) -> Proven {
        let Some(replacement) = self.proven_replacement(lock) else { return Proven::Nothing };
        if replacement.replaces_shares() { Proven::SharesReplaced } else { Proven::ValidatorsAdded }
    }

    fn messages(&self) -> impl Iterator<Item = SignedMessage> {
        self.by_key.values().map(|(_, message)| message.clone())
    }

    /// Signs and adds this node's own report that `lock` was replaced. Returns whether a report was added.
    ///
    /// An operator can report each lock twice. One change may add validators and keep the lock's key shares, and a later change may replace
    /// those shares. Adds nothing if this node has already made the report that `replacement` calls for, or is not an operator of the lock.
    fn add_own_report(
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

impl ReplacementProofs {
    /// Loads the JSON that [`ReplacementProofs::to_json`] has written. `present` is the lock that the node runs, and `key` is the node's
    /// key.
    ///
    /// The JSON lists the node's cluster locks, and the operators' signed reports that those locks were replaced. Damaged data is skipped.
    /// Peers can resend a lost report. But verifying it needs the operators' keys from the lock's entry, so the report cannot be recovered
    /// if that entry was lost too.
    pub fn open(present: LockSummary, key: NodeKey, json: &[u8]) -> ReplacementProofs {
        let stored: Vec<StoredLock> = serde_json::from_slice(json).unwrap_or_default();
        let locks = stored.iter().map(|entry| (entry.lock.clone(), Reports::default())).collect();
        let abandoned_changes = stored.iter().flat_map(|entry| &entry.void).copied().collect();
        let mut proofs = ReplacementProofs {
            node: key.public_key(),
            key,
            locks,
            void: abandoned_changes,
            removals: BTreeMap::new(),
        };
        proofs.begin(present);
        for report in stored.iter().flat_map(|entry| &entry.reports) {
            proofs.add_report_if_valid(report);
        }
        for suggestion in stored.iter().flat_map(|entry| &entry.removals) {
            proofs.add_removal(suggestion);
        }
        proofs
    }

    /// Checks that the JSON is intact, so that [`ReplacementProofs::open`] will not skip any report that a lock was replaced.
    ///
    /// # Errors
    /// The JSON or one of its reports is damaged.
    pub fn check_form(json: &[u8]) -> Result<(), String> {
        let stored: Vec<StoredLock> = serde_json::from_slice(json).map_err(|error| error.to_string())?;
        for StoredLock { lock, reports, .. } in &stored {
            for report in reports {
                let signer = lock.nodes.get(usize::from(report.operator));
                if report.lock != lock.hash || !signer.is_some_and(|node| report.is_signed_by(node)) {
                    return Err(format!(
                        "a report from operator {} is missing its signature",
                        report.operator
                    ));
                }
            }
        }
        Ok(())
    }

    /// Adds the report if it is valid. Reports are added one at a time, so that an invalid one does not discard the rest.
    fn add_report_if_valid(&mut self, report: &SignedMessage) {
        let _ = self.take(std::slice::from_ref(report));
    }

    /// Records that the node now runs the lock `present`. The node's earlier locks are kept, along with the operators' reports that they
    /// were replaced.
    pub fn begin(&mut self, present: LockSummary) {
        self.locks.retain(|(lock, _)| lock.hash != present.hash);
        self.locks.insert(0, (present, Reports::default()));
    }

    /// Records that the cluster has given up on the change `id`. Drops the operators' reports that this change replaced the lock, and
    /// ignores any that arrive later.
    ///
    /// Reports from f + 1 operators prove that a change took effect, and an abandoned change may already have f. If those still counted,
    /// one faulty operator could add the last report and complete the proof.
    pub fn mark_abandoned(&mut self, id: Id) {
        self.void.insert(id);
        for (_, held_reports) in &mut self.locks {
            held_reports.by_key.retain(|_, (replacement, _)| replacement.id != id);
        }
    }

    /// Returns the IDs of the suggested changes to the cluster lock that the operators have [abandoned](ReplacementProofs::mark_abandoned).
    pub fn void_changes(&self) -> &BTreeSet<Id> {
        &self.void
    }

    /// Returns the JSON that the node stores and [`ReplacementProofs::open`] reads.
    pub fn to_json(&self) -> Vec<u8> {
        let mut removals = self.removals.values().cloned().collect();
        let mut void = self.void.clone();
        // `void` (the abandoned changes) and `removals` are not tied to any one lock. Store them once, with the first lock. `mem::take`
        // leaves them empty for the other locks.
        let stored = self.locks.iter().map(|(lock, held_reports)| StoredLock {
            lock: lock.clone(),
            reports: held_reports.messages().collect(),
            void: std::mem::take(&mut void),
            removals: std::mem::take(&mut removals),
        });
        serde_json::to_vec(&stored.collect::<Vec<_>>()).expect("statements always make JSON")
    }

    /// Returns the node's current cluster lock, and any operators' reports that a newer lock has replaced it.
    fn present(&self) -> &(LockSummary, Reports) {
        &self.locks[0]
    }

    /// Returns the change that replaced the current lock or its key shares, if enough operators have signed matching reports of it.
    ///
    /// There can be two such changes: one that added validators and kept the shares, and a later one that replaced the shares. The second
    /// is then returned, because it sets the epoch after which this node must stop signing.
    pub fn replacement(&self) -> Option<Replacement> {
        let (present, present_reports) = self.present();
        // A change that adds validators makes a new lock, but keeps the key shares. So older locks can have the same shares as the present
        // lock. Search the reports about those locks too.
        let with_same_shares = self.locks.iter().filter(|(lock, _)| lock.shares == present.shares);
        let proven_replacements =
            with_same_shares.filter_map(|(lock, held_reports)| held_reports.proven_replacement(lock));
        // Each proof names the last epoch in which the shares may sign. `min` picks the proof with the earliest epoch, which is the
        // strictest limit.
        let replacement_of_shares = proven_replacements.filter(Replacement::replaces_shares).min();
        replacement_of_shares.or_else(|| present_reports.proven_replacement(present))
    }

    /// Returns the last epoch in which the current key shares may sign, if enough operators have signed matching reports that the shares
    /// were replaced.
    pub fn last_epoch(&self) -> Option<Epoch> {
        self.replacement()?.last_epoch
    }

    /// Whether this node has proof that its operator was removed from the cluster. Enough operators must have reported that a change
    /// replaced the lock, and that change must remove this operator.
    pub fn is_removed(&self) -> bool {
        let Some(proven_change) = self.replacement() else { return false };
        let Some(removal) = self.removals.get(&proven_change.id) else { return false };
        let Body::Suggestion(suggestion) = &removal.body else { return false };
        let (present, _) = self.present();
        present.position(&self.node).is_some_and(|me| suggestion.content.removes(me))
    }

    /// Whether `announced`, the key shares that a peer has announced, match those of one of this node's earlier cluster locks.
    ///
    /// This can also be true for the current shares, because adding validators makes a new lock but keeps the existing shares. So a match
    /// shows that the peer is outdated only if `announced` also differs from the current shares.
    pub fn are_old_shares(&self, announced: SharesTag) -> bool {
        // The first lock is the present one.
        let previous_locks = &self.locks[1..];
        // A peer identifies its key shares by their hash, but announces only the first bytes of that hash.
        previous_locks.iter().any(|(lock, _)| lock.shares.0.starts_with(&announced))
    }

    /// Signs and stores this node's statement (a *report*) that the change in `replacement` has replaced the current lock. Returns whether
    /// any report is new.
    ///
    /// If the change replaced the key shares, also signs a report for every older lock with the same key shares. A peer may still run such
    /// a lock, and can verify only a report about its own lock.
    pub fn report(&mut self, replacement: Replacement) -> bool {
        let is_change_abandoned = self.void.contains(&replacement.id);
        if is_change_abandoned {
            return false;
        }
        let (present, _) = self.present();
        let present_hash = present.hash;
        let present_shares = present.shares;
        let mut is_new = false;
        for (lock, held_reports) in &mut self.locks {
            let is_present_lock = lock.hash == present_hash;
            let had_the_replaced_shares = lock.shares == present_shares && replacement.replaces_shares();
            if is_present_lock || had_the_replaced_shares {
                is_new |= held_reports.add_own_report(lock, replacement, &self.key, &self.node);
            }
        }
        is_new
    }

    /// Verifies and adds `reports`. In each report, an operator states that a cluster lock was replaced. Reports about unknown locks are
    /// skipped. Returns whether at least one report was new.
    ///
    /// # Errors
    /// [`Rejection::Forged`] if any message is not a report or is not signed by its operator. On error, nothing is added.
    pub fn take(&mut self, reports: &[SignedMessage]) -> Result<bool, Rejection> {
        let verified = self.verify_reports(reports)?;
        Ok(self.merge_reports(verified))
    }

    /// Verifies operators' signed reports that a lock was replaced, and groups them by the index of that lock in `self.locks`.
    ///
    /// Skips a report that names an unknown lock, or a change that the cluster has abandoned. Also skips a report that gives the old key
    /// shares a last epoch beyond `LATEST_EPOCH`, which no real chain reaches.
    fn verify_reports(&self, reports: &[SignedMessage]) -> Result<BTreeMap<usize, Reports>, Rejection> {
        let mut offered: BTreeMap<usize, Reports> = BTreeMap::new();
        for report in reports.iter().take(MAX_REPORTS_PER_MESSAGE) {
            let Some(lock_index) = self.locks.iter().position(|(lock, _)| lock.hash == report.lock) else {
                continue;
            };
            let Body::Changed { id, last_epoch } = report.body else { return Err(Rejection::Forged) };
            let is_abandoned = self.void.contains(&id);
            let is_epoch_impossible = last_epoch.is_some_and(|epoch| epoch > LATEST_EPOCH);
            if is_abandoned || is_epoch_impossible {
                continue;
            }
            let (lock, held_reports) = &self.locks[lock_index];
            let replacement = Replacement { last_epoch, id };
            let report_key =
                ReportKey { operator: report.operator, replaces_shares: replacement.replaces_shares() };
            // If this node already holds the report, it has already verified it.
            let is_known = held_reports.by_key.get(&report_key).is_some_and(|(_, known)| known == report);
            let signer = lock.nodes.get(usize::from(report.operator));
            let is_valid = is_known || signer.is_some_and(|node| report.is_signed_by(node));
            if !is_valid {
                return Err(Rejection::Forged);
            }
            let reports_of_lock = offered.entry(lock_index).or_default();
            reports_of_lock.by_key.insert(report_key, (replacement, report.clone()));
        }
        Ok(offered)
    }

    /// Stores verified reports that a cluster lock was replaced. The map `verified` is keyed by the lock's index in `self.locks`. Returns
    /// whether a report was added or overwritten.
    fn merge_reports(&mut self, verified: BTreeMap<usize, Reports>) -> bool {
        let mut is_new = false;
        for (lock_index, offered) in verified {
            let (lock, held_reports) = &mut self.locks[lock_index];
            // We store only one report per operator and kind. If a false report was stored first, it would keep out the true one and block
            // a proof. So if the offered reports prove more than our stored reports, overwrite the stored ones.
            let is_stronger_proof = offered.proven(lock) > held_reports.proven(lock);
            for (report_key, report) in offered.by_key {
                if is_stronger_proof || !held_reports.by_key.contains_key(&report_key) {
                    held_reports.by_key.insert(report_key, report);
                    is_new = true;
                }
            }
        }
        is_new
    }

    /// Stores the signed `message` that suggested removing or replacing operators. Does so only if enough operators have reported that this
    /// change replaced the lock. Returns whether the message is new.
    pub fn add_removal(&mut self, message: &SignedMessage) -> bool {
        let Body::Suggestion(suggestion) = &message.body else { return false };
        if !matches!(suggestion.content, Content::RemoveOperators { .. } | Content::ReplaceOperator { .. }) {
            return false;
        }
        let id = message.id();
        if self.removals.contains_key(&id) {
            return false;
        }
        // Find the lock that this suggestion has replaced. Enough operators must have reported that replacement.
        let replaced = self.locks.iter().find(|(lock, held_reports)| {
            held_reports.proven_replacement(lock).is_some_and(|replacement| replacement.id == id)
        });
        let Some((replaced_lock, _)) = replaced else { return false };
        let Some(author) = replaced_lock.nodes.get(usize::from(message.operator)) else { return false };
        // The reports prove only the message's ID, and the ID does not cover the signature. So verify the signature too. Otherwise, a peer
        // could make this node store megabytes of junk as the signature.
        if !message.is_signed_by(author) {
            return false;
        }
        self.removals.insert(id, message.clone());
        true
    }

    /// Verifies and adds the evidence that another node has sent. Returns whether anything was new.
    ///
    /// The evidence has two parts: operators' signed statements that a cluster lock was replaced, and the signed proposals for any of those
    /// changes that removed operators.
    ///
    /// # Errors
    /// As [`ReplacementProofs::take`].
    pub fn take_evidence(&mut self, evidence: &Evidence) -> Result<bool, Rejection> {
        let mut is_new = self.take(&evidence.reports)?;
        // A request lists at most `MAX_LOCKS_PER_QUERY` locks. An honest response has at most one removal per lock, so ignore any further
        // removals.
        let removals = evidence.removals.iter().take(MAX_LOCKS_PER_QUERY);
        for suggestion in removals {
            is_new |= self.add_removal(suggestion);
        }
        Ok(is_new)
    }

    /// Returns the operators' signed statements that the cluster locks in `requested` were replaced. If such a change removed operators,
    /// the result also holds the signed message that proposed it, which names them.
    pub fn evidence(&self, requested: &[Root]) -> Evidence {
        let reports = self.reports(requested);
        let reported: BTreeSet<Id> = reports.iter().map(SignedMessage::id).collect();
        let removals = reported.iter().filter_map(|id| self.removals.get(id)).cloned().collect();
        Evidence { reports, removals }
    }

    /// Returns proofs for the cluster locks in `requested`. Each proof shows that a lock's key shares were replaced. Returns `None` if the node
    /// has no such proof.
    pub fn proofs_for(&self, requested: &[Root]) -> Option<Evidence> {
        let is_proven = |hash: &Root| self.locks_with_replaced_shares().any(|lock| lock.hash == *hash);
        let proven: Vec<Root> =
            requested.iter().take(MAX_LOCKS_PER_QUERY).copied().filter(is_proven).collect();
        if proven.is_empty() {
            return None;
        }
        Some(self.evidence(&proven))
    }

    /// Returns the locks whose key shares were provably replaced.
    fn locks_with_replaced_shares(&self) -> impl Iterator<Item = &LockSummary> {
        let replaced =
            self.locks.iter().filter(|(lock, reports)| reports.proven(lock) == Proven::SharesReplaced);
        replaced.map(|(lock, _)| lock)
    }

    /// Returns the nodes of recently removed operators: those that are in a previous lock, but not in the current one. A previous lock
    /// counts only if there is proof that its key shares were replaced. The returned nodes may not know yet that they were removed.
    pub fn recently_removed_nodes(&self, now: Epoch) -> BTreeSet<NodePublicKey> {
        let (present, _) = self.present();
        let mut removed = BTreeSet::new();
        for (lock, reports) in &self.locks {
            let Some(last_epoch) =
                reports.proven_replacement(lock).and_then(|replacement| replacement.last_epoch)
            else {
                continue;
            };
            if now.0 <= last_epoch.0.saturating_add(VISIT_EPOCHS) {
                removed.extend(lock.nodes.iter().filter(|node| !present.nodes.contains(node)));
            }
        }
        removed
    }

    /// Returns the hashes of the cluster locks for which this node has no proof that their key shares were replaced. The node queries its
    /// peers for such proofs.
    ///
    /// The latest lock comes first. The list has at most `MAX_LOCKS_PER_QUERY` entries, so that it fits in one request.
    pub fn unsettled(&self) -> Vec<Root> {
        let unproven =
            self.locks.iter().filter(|(lock, reports)| reports.proven(lock) != Proven::SharesReplaced);
        unproven.map(|(lock, _)| lock.hash).take(MAX_LOCKS_PER_QUERY).collect()
    }

    /// Returns the hashes of the cluster locks about which this node queries its peers, to learn whether they were replaced. These are the
    /// locks whose key shares are not yet proven to be replaced.
    ///
    /// The current lock stays in the list after that proof, until the node knows whether its own operator was removed. The proof gives only
    /// the ID of the change. The removed operators are named in the suggestion itself, which a peer may not have sent yet.
    pub fn locks_to_query(&self) -> Vec<Root> {
        let mut locks = self.unsettled();
        let (present, _) = self.present();
        if self.may_be_removed_unknowingly() && !locks.contains(&present.hash) {
            locks.insert(0, present.hash);
        }
        locks
    }

    /// Whether enough operators have reported that the cluster lock was replaced, but this node does not know whether its own operator was
    /// removed in that change.
    fn may_be_removed_unknowingly(&self) -> bool {
        let (present, present_reports) = self.present();
        // If this node has reported that the key shares were replaced, it took part in the ceremony. So it knows which operators were
        // removed.
        let has_reported_new_shares = present.position(&self.node).is_some_and(|me| {
            let own_report = ReportKey { operator: me.0, replaces_shares: true };
            present_reports.by_key.contains_key(&own_report)
        });
        if has_reported_new_shares {
            return false;
        }
        let Some(proven_change) = self.replacement() else { return false };
        // Only the suggestion for the change names the removed operators. A faulty peer, or a peer on release 0.4.0, may never send that
        // suggestion. Without it, this node cannot rule out that its operator was removed.
        let knows_who_was_removed = self.removals.contains_key(&proven_change.id);
        !knows_who_was_removed
    }

    /// Returns the operators' signed reports that the `requested` locks were replaced, as many as fit in one message.
    pub fn reports(&self, requested: &[Root]) -> Vec<SignedMessage> {
        let find_lock = |hash: &Root| self.locks.iter().find(|(lock, _)| lock.hash == *hash);
        let known_locks = requested.iter().take(MAX_LOCKS_PER_QUERY).filter_map(find_lock);
        known_locks
            .flat_map(|(_, held_reports)| held_reports.messages())
            .take(MAX_REPORTS_PER_MESSAGE)
            .collect()
    }

    /// Returns the nodes of the current lock, followed by the nodes of previous locks. Leaves out duplicates and this node itself.
    pub fn nodes(&self) -> Vec<NodePublicKey> {
        let mut seen = BTreeSet::from([self.node]);
        self.locks
            .iter()
            .flat_map(|(lock, _)| &lock.nodes)
            .copied()
            .filter(|node| seen.insert(*node))
            .collect()
    }
}
