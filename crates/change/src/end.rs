//! The proof that a cluster lock has ended (docs/protocol/recovery.md).
//!
//! A newer lock alone does not prove that it replaced this lock, or from which epoch. The proof is that f + 1 operators of the ended lock
//! report the same change, because one of them is honest. Verifying the reports takes only the ended lock, so any node can pass them on at
//! any later time.

use std::collections::{BTreeMap, BTreeSet};

use cluster::{Lock, NodeKey, NodePublicKey};
use eth::{Epoch, Root};
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};

use crate::content::Content;
use crate::refusal::Refusal;
use crate::statement::{Body, Id, Statement};

/// The most locks that a node asks about at once.
const ASKED_LOCKS: usize = 32;

/// Reports with a later epoch are ignored. No chain gets that far, and the ledger would refuse a much larger epoch.
const LATEST_EPOCH: Epoch = Epoch(1 << 32);

/// The most reports that one message carries. All reports about a single lock always fit.
const PASSED_REPORTS: usize = 512;

/// The first bytes of [`Lock::shares_hash`], by which a node announces its key shares on each connection.
pub type SharesTag = [u8; 8];

/// The parts of a cluster lock that are needed to verify reports of its end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockSummary {
    /// The lock's hash.
    pub hash: Root,
    /// The hash of the lock's key shares ([`Lock::shares_hash`]).
    pub shares: Root,
    /// The public keys of the operators' nodes, in the lock's order.
    pub nodes: Vec<NodePublicKey>,
}

impl LockSummary {
    /// Summarises a lock. If the lock has an invalid ENR, the summary lists no nodes.
    pub fn of(lock: &Lock) -> LockSummary {
        let nodes = lock.operators().unwrap_or_default().iter().map(|operator| operator.public_key).collect();
        LockSummary { hash: lock.lock_hash, shares: lock.shares_hash(), nodes }
    }

    /// Returns the node's position among the lock's operators.
    pub fn position(&self, node: &NodePublicKey) -> Option<PeerIndex> {
        let mut positions = (0..=u8::MAX).zip(&self.nodes);
        let (position, _) = positions.find(|(_, known)| *known == node)?;
        Some(PeerIndex(position))
    }
}

/// How a cluster lock was replaced. An end with a last epoch sorts above an end without one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct End {
    /// The last epoch of the lock's key shares. `None` if the change only added validators, so that the shares stay valid.
    pub last_epoch: Option<Epoch>,
    /// The suggestion whose change replaced the lock.
    pub id: Id,
}

/// A node's proofs that its present or former cluster locks have been replaced.
#[derive(Clone, Debug)]
pub struct Ends {
    key: NodeKey,
    node: NodePublicKey,
    /// The node's locks with the reports of their ends, from the present lock to the oldest.
    locks: Vec<(LockSummary, Reports)>,
    /// The changes that the cluster has abandoned, as this node's operator has confirmed.
    void: BTreeSet<Id>,
    /// The suggestions that have removed operators, for the changes that are proven.
    removals: BTreeMap<Id, Statement>,
}

/// The proofs of replaced cluster locks that one node sends to another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Evidence {
    /// The operators' reports.
    pub reports: Vec<Statement>,
    /// The suggestions that name the removed operators. A report contains its suggestion's hash, so the reports prove the suggestion too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub removals: Vec<Statement>,
}

/// The verified reports about one lock, keyed by operator and by whether the report has a last epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Reports(BTreeMap<(u8, bool), (End, Statement)>);

/// One lock's entry in the file that stores the ends of locks.
#[derive(Serialize, Deserialize)]
struct Stored {
    lock: LockSummary,
    reports: Vec<Statement>,
    /// The void changes of all locks. Only the present lock's entry has this field. Release 0.3.0 ignores the field.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    void: BTreeSet<Id>,
    /// The suggestions that removed operators from any lock. Only the present lock's entry has this field. Release 0.4.0 ignores the field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    removals: Vec<Statement>,
}

impl Reports {
    /// Returns the end that enough operators report. If several ends are proven, an end with a last epoch is preferred.
    fn end(&self, lock: &LockSummary) -> Option<End> {
        // A cluster of three has f = 0, but still needs two reports. Otherwise one stolen node key could stop the other two nodes.
        // Every ceremony of such a cluster has at least two operators that can report it.
        let min_tolerated_liars = if lock.nodes.len() > 2 { 1 } else { 0 };
        let tolerated_liars = qbft::faults(lock.nodes.len()).max(min_tolerated_liars);
        let reported_ends = || self.0.values().map(|(end, _)| *end);
        let is_proven = |end: &End| reported_ends().filter(|other| other == end).count() > tolerated_liars;
        reported_ends().filter(is_proven).max()
    }

    fn statements(&self) -> impl Iterator<Item = Statement> {
        self.0.values().map(|(_, statement)| statement.clone())
    }

    /// Adds this node's own signed report of the end, if the node is an operator of the lock. Returns whether a report was added.
    fn sign(&mut self, lock: &LockSummary, end: End, (key, node): (&NodeKey, &NodePublicKey)) -> bool {
        let Some(me) = lock.position(node) else { return false };
        let report_key = (me.0, end.last_epoch.is_some());
        if self.0.contains_key(&report_key) {
            return false;
        }
        let body = Body::Changed { id: end.id, last_epoch: end.last_epoch };
        self.0.insert(report_key, (end, Statement::sign(lock.hash, me, body, key)));
        true
    }
}

impl Ends {
    /// Loads what [`Ends::to_json`] has written, for a node with this lock and key. Damaged data is skipped, because peers send the reports
    /// about the remaining locks again.
    pub fn open(present: LockSummary, key: NodeKey, json: &[u8]) -> Ends {
        let stored: Vec<Stored> = serde_json::from_slice(json).unwrap_or_default();
        let locks = stored.iter().map(|entry| (entry.lock.clone(), Reports::default())).collect();
        let void = stored.iter().flat_map(|entry| &entry.void).copied().collect();
        let mut ends = Ends { node: key.public_key(), key, locks, void, removals: BTreeMap::new() };
        ends.begin(present);
        for report in stored.iter().flat_map(|entry| &entry.reports) {
            let _ = ends.take(std::slice::from_ref(report));
        }
        for suggestion in stored.iter().flat_map(|entry| &entry.removals) {
            ends.take_removal(suggestion);
        }
        ends
    }

    /// Makes `present` the node's present lock, with no reports about its end.
    pub fn begin(&mut self, present: LockSummary) {
        self.locks.retain(|(lock, _)| lock.hash != present.hash);
        self.locks.insert(0, (present, Reports::default()));
    }

    /// Drops the reports of an abandoned change, and ignores any that arrive later. Otherwise a faulty operator could add the missing
    /// report, and so prove a change that all others have given up.
    pub fn void(&mut self, id: Id) {
        self.void.insert(id);
        for (_, held_reports) in &mut self.locks {
            held_reports.0.retain(|_, (end, _)| end.id != id);
        }
    }

    /// Returns the changes that are [void](Ends::void).
    pub fn void_changes(&self) -> &BTreeSet<Id> {
        &self.void
    }

    /// Returns the JSON that the node stores and [`Ends::open`] reads.
    pub fn to_json(&self) -> Vec<u8> {
        let mut removals = self.removals.values().cloned().collect();
        let mut void = self.void.clone();
        // The first entry, which is the present lock's, takes the void changes and the removals. The other entries get empty lists.
        let stored = self.locks.iter().map(|(lock, held_reports)| Stored {
            lock: lock.clone(),
            reports: held_reports.statements().collect(),
            void: std::mem::take(&mut void),
            removals: std::mem::take(&mut removals),
        });
        serde_json::to_vec(&stored.collect::<Vec<_>>()).expect("statements always make JSON")
    }

    /// Returns the proven end of the present key shares, or otherwise that of the present lock.
    pub fn end(&self) -> Option<End> {
        let (present, held_reports) = &self.locks[0];
        // Locks that differ only in added validators have the same key shares, so the earliest end of any of them counts.
        let with_same_shares = self.locks.iter().filter(|(lock, _)| lock.shares == present.shares);
        let proven_ends = with_same_shares.filter_map(|(lock, held_reports)| held_reports.end(lock));
        let end_of_shares = proven_ends.filter(|end| end.last_epoch.is_some()).min();
        end_of_shares.or_else(|| held_reports.end(present))
    }

    /// Returns the last epoch in which the present key shares may sign, if it is proven.
    pub fn last_epoch(&self) -> Option<Epoch> {
        self.end()?.last_epoch
    }

    /// Whether the change that has ended the present key shares is known to have removed this node's operator.
    pub fn is_removed(&self) -> bool {
        let Some(end) = self.end() else { return false };
        let Some(removal) = self.removals.get(&end.id) else { return false };
        let Body::Suggestion(suggestion) = &removal.body else { return false };
        let (present, _) = &self.locks[0];
        present.position(&self.node).is_some_and(|me| suggestion.content.removes(me))
    }

    /// Whether these are the key shares of one of this node's former locks. A peer that announces them is behind this node.
    pub fn are_former_shares(&self, announced: SharesTag) -> bool {
        self.locks[1..].iter().any(|(lock, _)| lock.shares.0.starts_with(&announced))
    }

    /// Signs this node's report that the ceremony of a change is complete. Returns whether the report is new.
    ///
    /// If the change ends the key shares, every lock with these shares gets a report. Otherwise a peer that missed an earlier addition of
    /// validators would learn only of that addition, and never that its shares have ended.
    pub fn report(&mut self, end: End) -> bool {
        if self.void.contains(&end.id) {
            return false;
        }
        let LockSummary { hash, shares, .. } = self.locks[0].0;
        let mut is_new = false;
        for (lock, held_reports) in &mut self.locks {
            let is_present_lock = lock.hash == hash;
            let have_its_shares_ended = lock.shares == shares && end.last_epoch.is_some();
            if is_present_lock || have_its_shares_ended {
                is_new |= held_reports.sign(lock, end, (&self.key, &self.node));
            }
        }
        is_new
    }

    /// Verifies and adds reports from the board or from another node. Returns whether any is new. Reports about unknown locks are skipped.
    ///
    /// # Errors
    /// [`Refusal::Forged`] if a statement is no report, or lacks its operator's signature. No report is added then.
    pub fn take(&mut self, reports: &[Statement]) -> Result<bool, Refusal> {
        let verified = self.verify_reports(reports)?;
        Ok(self.merge_reports(verified))
    }

    /// Verifies the reports about known locks, and groups them by the lock's index in `self.locks`.
    fn verify_reports(&self, reports: &[Statement]) -> Result<BTreeMap<usize, Reports>, Refusal> {
        let mut offered: BTreeMap<usize, Reports> = BTreeMap::new();
        for report in reports.iter().take(PASSED_REPORTS) {
            let Some(lock_index) = self.locks.iter().position(|(lock, _)| lock.hash == report.lock) else {
                continue;
            };
            let Body::Changed { id, last_epoch } = report.body else { return Err(Refusal::Forged) };
            if self.void.contains(&id) || last_epoch > Some(LATEST_EPOCH) {
                continue;
            }
            let (lock, held_reports) = &self.locks[lock_index];
            let report_key = (report.operator, last_epoch.is_some());
            let is_known = held_reports.0.get(&report_key).is_some_and(|(_, known)| known == report);
            let signer = lock.nodes.get(usize::from(report.operator));
            let is_valid = is_known || signer.is_some_and(|node| report.is_signed_by(node));
            if !is_valid {
                return Err(Refusal::Forged);
            }
            offered
                .entry(lock_index)
                .or_default()
                .0
                .insert(report_key, (End { last_epoch, id }, report.clone()));
        }
        Ok(offered)
    }

    /// Adds verified reports to those that this node holds. Returns whether any report was added or replaced.
    fn merge_reports(&mut self, verified: BTreeMap<usize, Reports>) -> bool {
        let mut is_new = false;
        for (lock_index, offered) in verified {
            let (lock, held_reports) = &mut self.locks[lock_index];
            // A faulty operator may have given this node a different report than it gave the others. So offered reports replace the held
            // reports if they prove more. A proof with a last epoch ranks above a proof without, which ranks above no proof.
            let strength = |reports: &Reports| reports.end(lock).map(|end| end.last_epoch.is_some());
            let proves_more = strength(&offered) > strength(held_reports);
            for (report_key, report) in offered.0 {
                if proves_more || !held_reports.0.contains_key(&report_key) {
                    held_reports.0.insert(report_key, report);
                    is_new = true;
                }
            }
        }
        is_new
    }

    /// Stores a suggestion that removes operators, if its change is proven. Returns whether the suggestion is new.
    pub fn take_removal(&mut self, statement: &Statement) -> bool {
        let Body::Suggestion(suggestion) = &statement.body else { return false };
        if !matches!(suggestion.content, Content::RemoveOperators { .. } | Content::ReplaceOperator { .. }) {
            return false;
        }
        let id = statement.id();
        if self.removals.contains_key(&id) {
            return false;
        }
        let ended = self
            .locks
            .iter()
            .find(|(lock, held_reports)| held_reports.end(lock).is_some_and(|end| end.id == id));
        let author = ended.and_then(|(lock, _)| lock.nodes.get(usize::from(statement.operator)));
        // A suggestion's ID does not cover its signature. Without this check, a peer could put megabytes in that field for this node to
        // store.
        if !author.is_some_and(|author| statement.is_signed_by(author)) {
            return false;
        }
        self.removals.insert(id, statement.clone());
        true
    }

    /// Adds the reports and suggestions that another node has sent. Returns whether any of them is new.
    ///
    /// # Errors
    /// As [`Ends::take`].
    pub fn take_evidence(&mut self, evidence: &Evidence) -> Result<bool, Refusal> {
        let mut is_new = self.take(&evidence.reports)?;
        for suggestion in evidence.removals.iter().take(ASKED_LOCKS) {
            is_new |= self.take_removal(suggestion);
        }
        Ok(is_new)
    }

    /// Returns the reports about the `asked` locks, with the suggestions that have removed operators from these locks.
    pub fn evidence(&self, asked: &[Root]) -> Evidence {
        let reports = self.reports(asked);
        let reported: BTreeSet<Id> = reports.iter().map(Statement::id).collect();
        let removals = reported.iter().filter_map(|id| self.removals.get(id)).cloned().collect();
        Evidence { reports, removals }
    }

    /// Returns the proofs that this node has for a peer's `unsettled` locks (its [questions](Ends::questions)). The node sends these proofs
    /// unasked, because the peer may be unable to dial this node.
    pub fn proofs_for(&self, unsettled: &[Root]) -> Option<Evidence> {
        let is_proven = |hash: &Root| self.ended_locks().any(|lock| lock.hash == *hash);
        let proven: Vec<Root> = unsettled.iter().take(ASKED_LOCKS).copied().filter(is_proven).collect();
        if proven.is_empty() {
            return None;
        }
        Some(self.evidence(&proven))
    }

    /// Returns the locks whose key shares have provably ended.
    fn ended_locks(&self) -> impl Iterator<Item = &LockSummary> {
        let has_ended = |(lock, held_reports): &&(LockSummary, Reports)| {
            held_reports.end(lock).is_some_and(|end| end.last_epoch.is_some())
        };
        self.locks.iter().filter(has_ended).map(|(lock, _)| lock)
    }

    /// Returns the nodes of removed operators: they are in a lock whose key shares have provably ended, but not in the present lock. These
    /// nodes may not know yet that they were removed.
    pub fn removed_nodes(&self) -> BTreeSet<NodePublicKey> {
        let present = &self.locks[0].0.nodes;
        let nodes = self.ended_locks().flat_map(|lock| &lock.nodes);
        nodes.filter(|node| !present.contains(node)).copied().collect()
    }

    /// Returns the locks whose key shares are not proven to have ended, the latest first. Peers may know more about these locks.
    pub fn unsettled(&self) -> Vec<Root> {
        let open = self
            .locks
            .iter()
            .filter(|(lock, held_reports)| held_reports.end(lock).is_none_or(|end| end.last_epoch.is_none()));
        open.map(|(lock, _)| lock.hash).take(ASKED_LOCKS).collect()
    }

    /// Returns the locks to ask peers about: the [unsettled](Ends::unsettled) locks, and the present lock while the node does not know
    /// whether the change removed its operator. A faulty peer or release 0.4.0 may have sent the reports without their suggestion.
    pub fn questions(&self) -> Vec<Root> {
        let mut locks = self.unsettled();
        let (present, held_reports) = &self.locks[0];
        let has_reported =
            present.position(&self.node).is_some_and(|me| held_reports.0.contains_key(&(me.0, true)));
        let lacks_suggestion = self.end().is_some_and(|end| !self.removals.contains_key(&end.id));
        if lacks_suggestion && !has_reported && !locks.contains(&present.hash) {
            locks.insert(0, present.hash);
        }
        locks
    }

    /// Returns the operators' reports about the `asked` locks, as many as fit in one message.
    pub fn reports(&self, asked: &[Root]) -> Vec<Statement> {
        let known = asked
            .iter()
            .take(ASKED_LOCKS)
            .filter_map(|hash| self.locks.iter().find(|(lock, _)| lock.hash == *hash));
        known.flat_map(|(_, held_reports)| held_reports.statements()).take(PASSED_REPORTS).collect()
    }

    /// Returns the other nodes of the present lock, followed by those of former locks, without duplicates.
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
