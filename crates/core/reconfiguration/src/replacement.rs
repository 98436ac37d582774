//! Proofs that a cluster lock was replaced (docs/protocol/recovery.md).
//!
//! A newer lock alone does not prove that it replaced the old one, or from which epoch. So each operator of the old lock signs a *report*
//! of the change. If at most f operators are faulty, any f + 1 include an honest one. So matching reports from f + 1 operators are a proof.
//!
//! The old lock is enough to verify the reports. So any node can forward them at any later time.

mod lock_summary;
mod reports;

use std::collections::{BTreeMap, BTreeSet};

use cluster::{NodeKey, NodePublicKey};
use eth::{Epoch, Root};
use serde::{Deserialize, Serialize};

pub use self::lock_summary::LockSummary;
pub use self::reports::Replacement;
pub(crate) use self::reports::reports_needed;
use self::reports::{Proven, ReportKey, Reports};
use crate::content::Content;
use crate::message::{Body, Id, SignedMessage};
use crate::rejection::Rejection;

/// The maximum number of cluster locks in one query to a peer. The query asks whether each lock has been replaced by a newer one.
const MAX_LOCKS_PER_QUERY: usize = 32;

/// The highest epoch that an operator may report as the last one in which replaced key shares may sign. No real chain gets this far.
/// Reports of a higher epoch are ignored, because the slashing DB refuses to store huge epochs.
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

/// The first bytes of [`cluster::Lock::shares_hash`], which identifies the cluster's whole set of key shares and changes with each
/// resharing. A node sends this tag on each connection, to announce which set it uses.
pub type SharesTag = [u8; 8];

/// Collects proof that the cluster has replaced a cluster lock with a newer one. Covers the lock that this node runs and the ones that it
/// ran before.
///
/// A proof consists of matching signed reports from f + 1 of the lock's operators, where f is the number of faulty operators tolerated. A
/// cluster of three has f = 0, but still needs two reports, so that one stolen node key cannot stop the other nodes.
#[derive(Clone, Debug)]
pub struct ReplacementProofs {
    key: NodeKey,
    node: NodePublicKey,
    /// This node's current cluster lock, followed by its earlier locks from newest to oldest. Each lock is paired with the signed reports
    /// that say the lock was replaced, if any.
    locks: Vec<(LockSummary, Reports)>,
    /// The IDs of the cluster changes that this node's operator has declared abandoned. Reports that such a change produced a new cluster
    /// lock are ignored.
    ///
    /// An honest node may have finished the key ceremony and sent its report just before the change was abandoned. If that report still
    /// counted, f faulty operators could add their own. The f + 1 reports would then prove a change that never took effect.
    void: BTreeSet<Id>,
    /// The signed suggestions to remove or replace operators, keyed by the change's ID. They tell this node whether its own operator was
    /// removed. A suggestion is stored only after the change is proven to have taken place.
    removals: BTreeMap<Id, SignedMessage>,
}

/// The signed messages that a node sends a peer to show that cluster locks were replaced by newer ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Evidence {
    /// Operators' signed `Body::Changed` messages, each stating that a cluster change has replaced a cluster lock with a newer one.
    pub reports: Vec<SignedMessage>,
    /// The signed messages in which operators proposed the reported changes, for those changes that removed an operator. The recipient
    /// needs them to tell whether its own operator was removed.
    ///
    /// A message in `reports` does not describe its change, but only gives the hash of the proposal. That hash stops the sender from
    /// substituting a different proposal.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub removals: Vec<SignedMessage>,
}

/// One entry in the file of replacement proofs. It identifies a cluster lock by its hashes and node keys, and holds any signed reports that
/// the lock was replaced.
#[derive(Serialize, Deserialize)]
struct StoredLock {
    lock: LockSummary,
    reports: Vec<SignedMessage>,
    /// The IDs of all cluster changes that the operators abandoned before they took effect.
    ///
    /// The file on disk is a list with one `StoredLock` per cluster lock. These IDs are not tied to any one lock, so they are stored once,
    /// in the first entry.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    void: BTreeSet<Id>,
    /// The signed proposals of completed changes that removed or replaced operators. They tell the node whether its own operator was
    /// removed.
    ///
    /// The list is not tied to one lock, so it is stored only once: in the file's first `StoredLock`, which is for the current lock.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    removals: Vec<SignedMessage>,
}

impl ReplacementProofs {
    /// Loads the JSON that [`ReplacementProofs::to_json`] has written. The JSON lists the cluster locks that this node has run, each with
    /// any signed reports from operators that the lock was replaced.
    ///
    /// `present` is the node's current lock. `key` is the node's identity key, for signing its own reports.
    ///
    /// An invalid report is skipped, and peers can resend it. JSON that does not parse counts as empty. The node then forgets its earlier
    /// locks, and can no longer verify reports about them.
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

    /// Checks that the stored JSON parses, and that each operator's report in it is validly signed. [`ReplacementProofs::open`] would
    /// silently ignore such damage.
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

    /// Verifies and stores one operator's signed report that a cluster lock was replaced. An invalid report is ignored.
    ///
    /// `take` rejects a whole list if one report is invalid. Call this for each report instead, to keep the valid ones.
    fn add_report_if_valid(&mut self, report: &SignedMessage) {
        let _ = self.take(std::slice::from_ref(report));
    }

    /// Notes in this record that the node now runs with the cluster lock `present`. The record keeps the node's earlier locks, each with
    /// the operators' signed reports that it was replaced.
    pub fn begin(&mut self, present: LockSummary) {
        self.locks.retain(|(lock, _)| lock.hash != present.hash);
        self.locks.insert(0, (present, Reports::default()));
    }

    /// Marks the cluster change `id` as abandoned. Deletes all reports that this change replaced a cluster lock, and ignores such reports
    /// from now on.
    ///
    /// An operator signs its report after the key ceremony, and the change may still be abandoned later. If the honest operators' reports
    /// were kept, faulty operators could add their own. Together, the reports could then prove a change that never took effect.
    pub fn mark_abandoned(&mut self, id: Id) {
        self.void.insert(id);
        for (_, held_reports) in &mut self.locks {
            held_reports.by_key.retain(|_, (replacement, _)| replacement.id != id);
        }
    }

    /// Returns the IDs of the cluster changes, such as a resharing, that the operators [abandoned](ReplacementProofs::mark_abandoned)
    /// before they took effect.
    pub fn void_changes(&self) -> &BTreeSet<Id> {
        &self.void
    }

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

    /// Returns the cluster lock that this node is running, and any operators' reports that it has been replaced. Such reports exist if the
    /// cluster has changed and this node has not switched to the new lock yet.
    fn present(&self) -> &(LockSummary, Reports) {
        &self.locks[0]
    }

    /// Returns the cluster change that has made this node's cluster lock outdated, or `None` until enough operators have signed matching
    /// reports of one.
    ///
    /// If there are several, a change that replaced the key shares takes priority over one that only added validators, because this node
    /// must stop signing with replaced shares.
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

    /// Returns the last epoch in which this node's current key shares may sign, if a resharing has replaced them. Returns `None` until
    /// enough operators have signed matching statements that the resharing took place.
    pub fn last_epoch(&self) -> Option<Epoch> {
        self.replacement()?.last_epoch
    }

    /// Whether this node has proof that its operator was removed from the cluster. The proof has two parts:
    ///
    /// - Matching signed statements, from enough operators to include an honest one, that a cluster change was completed.
    /// - The signed message that suggested that change, which must list this node's operator for removal.
    pub fn is_removed(&self) -> bool {
        let Some(proven_change) = self.replacement() else { return false };
        let Some(removal) = self.removals.get(&proven_change.id) else { return false };
        let Body::Suggestion(suggestion) = &removal.body else { return false };
        let (present, _) = self.present();
        present.position(&self.node).is_some_and(|me| suggestion.content.removes(me))
    }

    /// Whether a peer uses the key shares of one of this node's earlier cluster locks. `announced` is the hash prefix with which the peer
    /// identifies its set of shares.
    ///
    /// This alone does not show that the peer is outdated. Adding validators creates a new lock but keeps the existing shares, so the
    /// caller must also check that `announced` differs from the current shares.
    pub fn are_old_shares(&self, announced: SharesTag) -> bool {
        // The first lock is the present one.
        let previous_locks = &self.locks[1..];
        // A peer identifies its key shares by their hash, but announces only the first bytes of that hash.
        previous_locks.iter().any(|(lock, _)| lock.shares.0.starts_with(&announced))
    }

    /// Signs and stores this node's report that the change `replacement` has produced a successor to the current cluster lock. Call this
    /// before the node switches to the new lock. Such reports prove to a peer that missed the change that its lock is outdated.
    ///
    /// Adding validators makes a new lock but keeps the key shares, so several locks can have the same shares. If `replacement` replaces
    /// the shares, this signs a report for each of those locks. A peer may still run any of them, and can only verify a report about its
    /// own lock.
    ///
    /// Returns whether at least one new report was stored.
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

    /// Verifies and adds `reports`. Each is an operator's signed statement that the cluster has moved from a given cluster lock to a newer
    /// one. Reports about locks that this node does not know are skipped. Returns whether at least one report was new.
    ///
    /// # Errors
    /// [`Rejection::Forged`] if any message is not a report or is not signed by its operator. On error, nothing is added.
    pub fn take(&mut self, reports: &[SignedMessage]) -> Result<bool, Rejection> {
        let verified = self.verify_reports(reports)?;
        Ok(self.merge_reports(verified))
    }

    /// Verifies `reports`, and returns them grouped by the cluster lock that they are about. Each report is an operator's signed statement
    /// that a lock was replaced. The map's keys are indices into `self.locks`.
    ///
    /// A report is skipped in any of these cases:
    ///
    /// - This node does not know the lock.
    /// - The operators have abandoned the reported change.
    /// - The report gives a last signing epoch for the old key shares that is above `LATEST_EPOCH`. No real chain gets that far.
    ///
    /// # Errors
    /// `Rejection::Forged` if a message is not a report, or is not signed by its operator.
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

    /// Stores operators' signed reports that a cluster lock was replaced by a newer one. The reports must already be verified. `verified`
    /// is keyed by the replaced lock's index in `self.locks`. Returns whether a report was added or overwritten.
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

    /// Stores `message`, a signed request to remove or replace operators. The request tells this node whether its own operator was removed.
    /// Returns whether the message was newly stored.
    ///
    /// The message is ignored unless the change is already proven. That takes matching signed statements from f + 1 operators that the
    /// change was carried out, or from two operators in a cluster of three.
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

    /// Verifies and stores a peer's evidence that cluster locks were replaced by newer ones. Returns whether anything was new.
    ///
    /// The evidence holds the operators' signed statements that each cluster change was completed. If a change removed operators, it also
    /// holds the signed request that names them.
    ///
    /// # Errors
    /// One of the statements is forged or is the wrong kind of message, as in [`ReplacementProofs::take`]. Nothing is stored then.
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

    /// Returns this node's evidence that the cluster locks in `requested`, given by hash, have been replaced.
    ///
    /// The evidence consists of the operators' signed reports of each replacement. If a replacement removed operators, the evidence also
    /// has the signed message that proposed the removal.
    pub fn evidence(&self, requested: &[Root]) -> Evidence {
        let reports = self.reports(requested);
        let reported: BTreeSet<Id> = reports.iter().map(SignedMessage::id).collect();
        let removals = reported.iter().filter_map(|id| self.removals.get(id)).cloned().collect();
        Evidence { reports, removals }
    }

    /// Returns proof that the key shares of the requested cluster locks have been replaced, in the form of the operators' signed reports.
    /// `requested` holds lock hashes. Locks for which this node has no proof are left out, and the result is `None` if that leaves none.
    pub fn proofs_for(&self, requested: &[Root]) -> Option<Evidence> {
        let is_proven = |hash: &Root| self.locks_with_replaced_shares().any(|lock| lock.hash == *hash);
        let proven: Vec<Root> =
            requested.iter().take(MAX_LOCKS_PER_QUERY).copied().filter(is_proven).collect();
        if proven.is_empty() {
            return None;
        }
        Some(self.evidence(&proven))
    }

    /// Returns this node's current and past cluster locks whose key shares are proven to have been replaced.
    ///
    /// A proof takes f + 1 operators who have signed the same report, where f is the number of faulty nodes tolerated. In a cluster of
    /// three nodes, it takes two operators.
    fn locks_with_replaced_shares(&self) -> impl Iterator<Item = &LockSummary> {
        let replaced =
            self.locks.iter().filter(|(lock, reports)| reports.proven(lock) == Proven::SharesReplaced);
        replaced.map(|(lock, _)| lock)
    }

    /// Returns the nodes that were removed from the cluster in the last `VISIT_EPOCHS` epochs (30 days on mainnet). These nodes may not
    /// know yet that they were removed.
    ///
    /// The period starts at the last epoch in which the old key shares could sign. A removal counts only once enough operators have signed
    /// matching reports of that epoch.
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

    /// Returns the hashes of this node's cluster locks for which it has no proof that their key shares were replaced. The node asks its
    /// peers about these locks, in case it has missed a cluster change.
    ///
    /// The latest lock comes first. The list has at most `MAX_LOCKS_PER_QUERY` entries, so that it fits in one request.
    pub fn unsettled(&self) -> Vec<Root> {
        let unproven =
            self.locks.iter().filter(|(lock, reports)| reports.proven(lock) != Proven::SharesReplaced);
        unproven.map(|(lock, _)| lock.hash).take(MAX_LOCKS_PER_QUERY).collect()
    }

    /// Returns the hashes of the cluster locks about which to ask peers, "Has this lock been replaced?"
    ///
    /// These are the node's current and earlier locks, except those whose key shares are already proven to be replaced.
    ///
    /// A peer's response can also name the operators that a replacement removed. So the current lock stays in the list, even with such a
    /// proof, until this node knows whether its own operator was removed.
    pub fn locks_to_query(&self) -> Vec<Root> {
        let mut locks = self.unsettled();
        let (present, _) = self.present();
        if self.may_be_removed_unknowingly() && !locks.contains(&present.hash) {
            locks.insert(0, present.hash);
        }
        locks
    }

    /// Whether this node's operator may have been removed from the cluster without this node knowing.
    ///
    /// True if the current cluster lock is proven to be replaced, and this node has not learned who was removed. A node learns that by
    /// taking part in the resharing, or by receiving the signed removal request.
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
        // Only the suggestion for the change names the removed operators. A faulty peer may never send that
        // suggestion. Without it, this node cannot rule out that its operator was removed.
        let knows_who_was_removed = self.removals.contains_key(&proven_change.id);
        !knows_who_was_removed
    }

    /// Returns the operators' signed reports about the cluster locks in `requested`, given by hash. A report is a `Body::Changed` message,
    /// which states that one lock was replaced. The list is cut off to fit in one response.
    pub fn reports(&self, requested: &[Root]) -> Vec<SignedMessage> {
        let find_lock = |hash: &Root| self.locks.iter().find(|(lock, _)| lock.hash == *hash);
        let known_locks = requested.iter().take(MAX_LOCKS_PER_QUERY).filter_map(find_lock);
        known_locks
            .flat_map(|(_, held_reports)| held_reports.messages())
            .take(MAX_REPORTS_PER_MESSAGE)
            .collect()
    }

    /// Returns the public keys of the cluster's present and past nodes, without duplicates and without this node. Those in the current
    /// cluster lock come first. These nodes may connect to ask for proof that their lock was replaced.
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
