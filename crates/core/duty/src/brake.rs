//! The brake: once a validator of the cluster is slashed, the node does no duty until its operator has looked into it. Exits go on.
//!
//! Whatever has got one validator slashed probably has the keys of the others too, and their duties come within the epoch.

use std::collections::{BTreeMap, BTreeSet};

use eth::ValidatorIndex;
use qbft::{PeerIndex, Time};

/// The most validators that a report names. One is enough to engage the brake.
pub const MOST_REPORTED_SLASHINGS: usize = 64;

/// How long a peer's report counts. The peer repeats it every second, and withdraws it by falling silent.
const REPORT_LIFETIME_MS: i64 = 10_000;

/// What a node keeps of its brake across restarts. Both sets only grow.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrakeRecord {
    /// The validators for which the brake has engaged.
    pub slashed: BTreeSet<ValidatorIndex>,
    /// The validators whose slashing the operator has acknowledged.
    pub acknowledged: BTreeSet<ValidatorIndex>,
}

impl BrakeRecord {
    /// The slashings that hold the brake.
    pub fn open(&self) -> impl Iterator<Item = ValidatorIndex> {
        self.slashed.difference(&self.acknowledged).copied()
    }
}

/// One node's brake.
#[derive(Debug)]
pub struct Brake {
    record: BrakeRecord,
    is_engaged: bool,
    /// How many operators have to report the same validator.
    needed: usize,
    /// What the local beacon nodes show as recently slashed.
    seen: BTreeSet<ValidatorIndex>,
    /// The latest report of each peer, and when it came.
    reports: BTreeMap<PeerIndex, (Time, BTreeSet<ValidatorIndex>)>,
}

impl Brake {
    /// Of f + 1 operators one is honest. Where f is zero, one wrong beacon node must still not stop the others.
    pub fn new(peers: usize) -> Brake {
        Brake {
            record: BrakeRecord::default(),
            is_engaged: false,
            needed: (qbft::faults(peers) + 1).max(2).min(peers),
            seen: BTreeSet::new(),
            reports: BTreeMap::new(),
        }
    }

    /// Whether a slashing holds the brake.
    pub fn is_engaged(&self) -> bool {
        self.is_engaged
    }

    /// What the node has to store.
    pub fn record(&self) -> &BrakeRecord {
        &self.record
    }

    /// The validators that this node knows to be slashed. One may come more than once.
    pub(crate) fn slashed(&self) -> impl Iterator<Item = ValidatorIndex> {
        self.seen.iter().chain(&self.record.slashed).copied()
    }

    /// What this node tells its peers. An engaged brake is evidence too: it outlasts the time for which the chain shows the validator as
    /// active, and an honest operator was among those that engaged it.
    pub fn report(&self) -> BTreeSet<ValidatorIndex> {
        let known = self.seen.union(&self.record.slashed);
        known
            .filter(|index| !self.record.acknowledged.contains(index))
            .take(MOST_REPORTED_SLASHINGS)
            .copied()
            .collect()
    }

    /// Adds what is on the disk. Returns whether the record has grown.
    pub fn remember(&mut self, stored: BrakeRecord) -> bool {
        let before = self.size();
        self.record.slashed.extend(stored.slashed);
        self.record.acknowledged.extend(stored.acknowledged);
        self.is_engaged = self.record.open().next().is_some();
        self.size() > before
    }

    /// Replaces what the local beacon nodes show. Returns whether the record has grown.
    pub fn see(&mut self, slashed: BTreeSet<ValidatorIndex>, now: Time) -> bool {
        self.seen = slashed;
        let confirmed = self.confirmed(&self.seen, now);
        self.engage(confirmed)
    }

    /// Replaces a peer's report. Returns whether the record has grown.
    pub fn record_report(&mut self, peer: PeerIndex, report: BTreeSet<ValidatorIndex>, now: Time) -> bool {
        let report: BTreeSet<_> = report.into_iter().take(MOST_REPORTED_SLASHINGS).collect();
        self.reports.insert(peer, (now, report.clone()));
        let confirmed = self.confirmed(&report, now);
        !confirmed.is_empty() && self.engage(confirmed)
    }

    /// Those of the candidates that enough operators report, and that are news.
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

    /// An engaged brake also records all that this node sees itself, so that the operator can acknowledge more slashings at once than a
    /// report names.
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
