//! The brake: after a slashing, or on evidence of a second signer, the node stops all duties until its operator has investigated. Exits
//! still work.
//!
//! Whatever has one validator's key probably has the other validators' keys too, and their duties are due within the epoch.

mod evidence;

use std::collections::{BTreeMap, BTreeSet};

use eth::{Slot, ValidatorIndex};
use qbft::{PeerIndex, Time};
use slashing::{BrakeRecord, Evidence};

use self::evidence::EvidenceTally;
pub use self::evidence::{EvidenceReport, MOST_REPORTED_EVIDENCE};

/// The maximum number of slashed validators in a report to peers. Truncating the report is safe, because one confirmed slashing is enough
/// to make a node stop the duties of all validators.
pub const MOST_REPORTED_SLASHINGS: usize = 64;

/// How long a peer's report of slashings or evidence stays valid. The peer resends the report every second, and withdraws it by no longer
/// sending it.
const REPORT_LIFETIME_MS: i64 = 10_000;

/// Stops this node's duties once enough operators report the same slashed validator, or the same evidence of a second signer.
#[derive(Debug)]
pub struct Brake {
    record: BrakeRecord,
    is_engaged: bool,
    /// How many operators must report the same validator as slashed before this node stops its duties.
    needed: usize,
    quorum: usize,
    /// The cluster's validators that this node's own beacon nodes show as slashed. The node stops its duties once enough operators report
    /// the same validator, and this set counts as the local operator's report.
    ///
    /// Long-past slashings must not count. So a validator that has exited is included only if this process has also seen that validator
    /// unslashed.
    seen: BTreeSet<ValidatorIndex>,
    reports: BTreeMap<PeerIndex, (Time, BTreeSet<ValidatorIndex>)>,
    evidence: EvidenceTally,
}

impl Brake {
    /// Creates the brake, which stops this node's duties after a slashing, for a cluster of `peers` nodes. It starts disengaged.
    ///
    /// It engages once f + 1 operators report the same validator as slashed, where f is the number of faulty nodes tolerated. Unless the
    /// cluster has only one node, at least two reports are required, so that one faulty beacon node cannot stop the other nodes.
    pub fn new(peers: usize) -> Brake {
        Brake {
            record: BrakeRecord::default(),
            is_engaged: false,
            needed: (qbft::faults(peers) + 1).max(2).min(peers),
            quorum: qbft::quorum(peers),
            seen: BTreeSet::new(),
            reports: BTreeMap::new(),
            evidence: EvidenceTally::default(),
        }
    }

    /// Returns true if the node has stopped its duties for a cause that the operator has not acknowledged.
    pub fn is_engaged(&self) -> bool {
        self.is_engaged
    }

    /// Returns the state that the node must persist.
    pub fn record(&self) -> &BrakeRecord {
        &self.record
    }

    /// Returns the validators that this node knows to be slashed. May contain duplicates.
    pub(crate) fn slashed(&self) -> impl Iterator<Item = ValidatorIndex> {
        self.seen.iter().chain(&self.record.slashed).copied()
    }

    /// Returns the slashed validators to report to peers, except those that this node's operator has acknowledged.
    ///
    /// The report includes the slashings stored on disk. After a restart, a node ignores exited validators when it looks for slashings, so
    /// it might not find those slashings again.
    ///
    /// Faulty peers cannot get a false slashing passed on this way. A slashing is stored only if this node's beacon nodes showed it, or if
    /// more operators reported it than can be faulty.
    pub fn report(&self) -> BTreeSet<ValidatorIndex> {
        let known = self.seen.union(&self.record.slashed);
        known
            .filter(|index| !self.record.acknowledged.contains(index))
            .take(MOST_REPORTED_SLASHINGS)
            .copied()
            .collect()
    }

    /// Merges in the state loaded from disk. Returns true if `stored` had anything new.
    pub fn remember(&mut self, stored: BrakeRecord) -> bool {
        let before = self.record.clone();
        self.record.merge(stored);
        self.is_engaged = self.record.is_engaged();
        if let Some(slot) = self.record.acknowledged_until {
            self.evidence.forget_until(slot);
        }
        self.record != before
    }

    pub(crate) fn needs(&self, evidence: &Evidence) -> bool {
        self.record.open_evidence().next().is_none()
            && !self.record.acknowledges(evidence.slot)
            && !self.evidence.seen().contains(evidence)
    }

    pub(crate) fn evidence_report(&self) -> EvidenceReport {
        EvidenceReport {
            seen: self.evidence.seen().clone(),
            confirmed: self.record.open_evidence().collect(),
        }
    }

    /// Adds evidence that this node has verified. Returns true if the record has changed, and so must be saved.
    pub(crate) fn see_evidence(&mut self, evidence: Evidence, now: Time) -> bool {
        if !self.record.acknowledges(evidence.slot) {
            self.evidence.see(evidence);
        }
        self.engage_on_evidence(now)
    }

    /// Replaces the evidence that `peer` reports. Returns true if the record has changed, and so must be saved.
    pub(crate) fn record_evidence_report(
        &mut self,
        peer: PeerIndex,
        report: EvidenceReport,
        now: Time,
    ) -> bool {
        self.evidence.record_report(peer, report, now);
        self.engage_on_evidence(now)
    }

    /// Stops reporting this node's own evidence up to `slot`, unless it has engaged the brake.
    pub(crate) fn forget_evidence_until(&mut self, slot: Slot) {
        self.evidence.forget_until(slot);
    }

    fn engage_on_evidence(&mut self, now: Time) -> bool {
        if self.record.open_evidence().next().is_some() {
            return false;
        }

        let confirmed = self.evidence.confirmed(self.needed, self.quorum, now).into_iter().rev();
        let open = confirmed.filter(|evidence| !self.record.acknowledges(evidence.slot));
        let open: BTreeSet<Evidence> = open.take(MOST_REPORTED_EVIDENCE).collect();
        if open.is_empty() {
            return false;
        }

        self.record.evidence = open;
        self.is_engaged = true;
        true
    }

    /// Replaces the set of validators that this node's beacon nodes show as slashed. This node stops its duties if enough peers also report
    /// one of those validators, unless that slashing is already stored or acknowledged. In a cluster of four, one peer is enough.
    ///
    /// Returns true if the persistent list of slashed validators (`BrakeRecord`) has grown, and so must be saved. The list grows only if
    /// duties are stopped, by this call or an earlier one.
    pub fn see(&mut self, slashed: BTreeSet<ValidatorIndex>, now: Time) -> bool {
        self.seen = slashed;
        let confirmed = self.confirmed(&self.seen, now);
        self.engage(confirmed)
    }

    /// Replaces the set of validators that `peer` reports as slashed. If f + 1 operators, and at least two, now report the same validator,
    /// this node stops its duties. Here f is the number of faulty nodes tolerated. Slashings that this node has already stored, or that its
    /// operator has acknowledged, are ignored.
    ///
    /// Returns true if the persistent list of slashed validators (`BrakeRecord`) has grown, and so must be saved.
    pub fn record_report(&mut self, peer: PeerIndex, report: BTreeSet<ValidatorIndex>, now: Time) -> bool {
        let report: BTreeSet<_> = report.into_iter().take(MOST_REPORTED_SLASHINGS).collect();
        self.reports.insert(peer, (now, report.clone()));
        let confirmed = self.confirmed(&report, now);
        !confirmed.is_empty() && self.engage(confirmed)
    }

    /// Returns the `candidates` that enough operators report as slashed, counting this node's own report. Leaves out the slashings that
    /// this node has already stored, or that its operator has acknowledged.
    ///
    /// Enough means f + 1, where f is the number of faulty nodes tolerated. The minimum is two, except in a cluster of one node.
    fn confirmed(&self, candidates: &BTreeSet<ValidatorIndex>, now: Time) -> Vec<ValidatorIndex> {
        let reporters = |index: &ValidatorIndex| {
            let counts = |(at, report): &&(Time, BTreeSet<ValidatorIndex>)| {
                now <= at.plus_ms(REPORT_LIFETIME_MS) && report.contains(index)
            };
            self.reports.values().filter(counts).count() + usize::from(self.seen.contains(index))
        };
        let is_new = |index: &&ValidatorIndex| {
            !self.record.slashed.contains(index) && !self.record.acknowledged.contains(index)
        };
        candidates.iter().filter(is_new).filter(|index| reporters(index) >= self.needed).copied().collect()
    }

    /// Stops all duties if `confirmed` is not empty. `confirmed` lists the validators that enough operators have reported as slashed.
    /// Returns true if the persistent list of slashings, `self.record`, has grown and must be saved.
    ///
    /// While duties are stopped, every slashing that the local beacon nodes show is added to the list too, even if `confirmed` is empty.
    /// The operator can then acknowledge a mass slashing all at once. Otherwise the peers' reports, which are limited in length, would
    /// confirm it in batches, and each batch would stop the node again.
    fn engage(&mut self, confirmed: Vec<ValidatorIndex>) -> bool {
        let before = self.size();
        self.is_engaged |= !confirmed.is_empty();
        if self.is_engaged {
            self.record.slashed.extend(confirmed.iter().chain(&self.seen));
        }
        self.size() > before
    }

    fn size(&self) -> usize {
        self.record.slashed.len() + self.record.acknowledged.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(indices: impl IntoIterator<Item = u64>) -> BTreeSet<ValidatorIndex> {
        indices.into_iter().map(ValidatorIndex).collect()
    }

    fn acknowledge(brake: &mut Brake, indices: BTreeSet<ValidatorIndex>) {
        brake.remember(BrakeRecord { acknowledged: indices, ..BrakeRecord::default() });
    }

    #[test]
    fn it_takes_one_more_operator_than_may_lie_and_two_wherever_there_are_two() {
        for (peers, needed) in [(1, 1), (2, 2), (3, 2), (4, 2), (6, 2), (7, 3), (10, 4)] {
            let mut brake = Brake::new(peers);
            brake.see(set([5]), Time(0));
            let mut reporters = 1;
            while !brake.is_engaged() {
                brake.record_report(PeerIndex(reporters), set([5]), Time(0));
                reporters += 1;
            }
            assert_eq!(reporters, needed, "{peers}");
        }
    }

    #[test]
    fn reports_count_once_for_each_peer_for_the_same_validator_and_for_ten_seconds() {
        let mut brake = Brake::new(4);
        assert!(
            !brake.record_report(PeerIndex(1), set([5]), Time(0))
                && !brake.record_report(PeerIndex(1), set([5]), Time(0))
        );
        assert!(!brake.record_report(PeerIndex(2), set([6]), Time(1)));
        assert!(!brake.see(set([5]), Time(1).plus_ms(10_000)) && !brake.is_engaged());
        assert!(brake.record_report(PeerIndex(3), set([6]), Time(1).plus_ms(10_000)));
        assert_eq!(brake.record().slashed, set([5, 6]));
    }

    #[test]
    fn acknowledged_slashings_take_no_room_in_a_report() {
        let mut brake = Brake::new(4);
        brake.see(set(0..200), Time(0));
        acknowledge(&mut brake, set(0..100));
        assert_eq!(brake.report(), set(100..164));
    }

    #[test]
    fn the_brake_outlasts_its_reports_and_ends_with_the_last_acknowledgement() {
        let mut brake = Brake::new(4);
        brake.see(set([5, 6]), Time(0));
        brake.record_report(PeerIndex(1), set([5]), Time(0));
        brake.see(set([]), Time(0).plus_ms(60_000));
        assert_eq!((brake.is_engaged(), brake.report()), (true, set([5, 6])));
        acknowledge(&mut brake, set([5]));
        assert_eq!((brake.is_engaged(), brake.report()), (true, set([6])));
        acknowledge(&mut brake, set([6]));
        assert!(!(1..4).any(|peer| brake.record_report(PeerIndex(peer), set([5, 6]), Time(0))));
        assert_eq!((brake.is_engaged(), brake.report()), (false, set([])));
        (1..3).for_each(|peer| _ = brake.record_report(PeerIndex(peer), set([5, 7]), Time(0)));
        assert!(brake.is_engaged() && brake.record().open().eq(set([7])));
    }

    #[test]
    fn a_mass_slashing_is_recorded_whole_although_reports_are_short() {
        let mut brake = Brake::new(4);
        brake.see(set(0..10_000), Time(0));
        assert_eq!(brake.report(), set(0..64));
        brake.record_report(PeerIndex(1), set(0..64), Time(0));
        assert_eq!(brake.record().open().count(), 10_000);
    }
}
