//! Checks the node's clock against wall time, the peers' clocks and the chain head.
//!
//! The node's clock is monotonic, and is set from the machine's wall time at startup. The two diverge if the machine sleeps or wall time is
//! changed. The peers' clocks then show which of the two is right. At most f nodes are faulty, so any f + 1 peers include an honest one.
//!
//! If the node's clock is behind by less than a slot, it jumps forward once f + 1 peers agree with wall time. If it stays a slot or more
//! away from wall time, the node restarts to reset it. There is no restart while most peers show that wall time is wrong.
//!
//! The node also uses the comparisons to:
//!
//! - Warn the operator of a wrong clock.
//! - Delay a block request if the node's clock is ahead of the peers'.
//! - Confirm the clock at startup. The check for an outdated slashing DB needs the time to work out what the node may already have signed.

use std::collections::BTreeMap;

use eth::Slot;
use qbft::{PeerIndex, Time};

use crate::window::Window;

/// How far the local time may differ from most peers' clocks before the operator is warned. A consensus round lasts about a second. With a
/// larger offset, this node is in a different round from its peers, and can miss duties.
const WARNING_NS: i64 = 1_000_000_000;

/// The smallest lag behind the system clock, in nanoseconds, that the node may correct by moving its internal clock forward in one jump.
/// The node corrects smaller lags gradually, which takes up to ten seconds.
const LAG_NS: i64 = 500_000_000;

/// The interval, in seconds, at which the peers' clocks are measured while the node's internal clock is behind the system clock, as after a
/// short suspend.
///
/// The node needs these measurements to confirm that the system clock is right. Only then does it move its internal clock forward to match.
const BETWEEN_MEASUREMENTS: u32 = 10;

/// For how many seconds the node's internal clock must stay a slot or more away from the system clock before the node restarts to reset it.
/// This gives an operator time to correct a wrongly set system clock.
///
/// The two clocks are compared once per second, so this is also the number of comparisons.
const COMPARISONS: u32 = 10;

/// How many seconds a clock mismatch must last before the node restarts, if fewer than f + 1 peers confirm the system clock. The clocks are
/// compared once per second.
///
/// A mismatch means that the node's internal clock is a slot or more away from the system clock. The restart sets the internal clock to the
/// system time.
const COMPARISONS_WITHOUT_PEERS: u32 = 90;

/// A measurement of a peer's clock. All values are nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockSample {
    /// How far the peer's clock is ahead of the node's clock.
    pub ahead_ns: i64,
    /// How far this machine's wall time was ahead of the node's monotonic clock when the sample was taken.
    pub wall_ahead_ns: i64,
    /// The uncertainty of `ahead_ns` due to network delay: half the round-trip time of the request that read the peer's clock.
    pub doubt_ns: i64,
}

impl ClockSample {
    fn ahead_of_wall_ns(&self) -> i64 {
        self.ahead_ns.saturating_sub(self.wall_ahead_ns)
    }

    /// Returns how far the peer's clock is certainly ahead of this machine's wall time. Negative if the peer is behind. The measured offset
    /// is moved towards zero by the measurement's uncertainty.
    fn surely_ahead_of_wall_ns(&self) -> i64 {
        let offset_ns = self.ahead_of_wall_ns();
        offset_ns.saturating_abs().saturating_sub(self.doubt_ns).max(0) * offset_ns.signum()
    }
}

/// What to do after comparing the system clock with the node's own monotonic clock, which is set from it at startup. The two can diverge,
/// for example after the machine sleeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockAction {
    Nothing,
    MeasurePeers,
    CatchUp,
    Restart,
}

/// How far the node's internal clock is from the system clock, which determines how the node corrects it: gradually, with a jump, or by
/// restarting.
///
/// The internal clock is the system time at startup plus the monotonic time elapsed since. So a gap opens if the machine sleeps or the
/// system time is changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Gap {
    /// The node's clock matches wall time, or is close enough for gradual adjustment to correct it.
    #[default]
    Small,
    /// The node's monotonic clock is behind the system clock by at least half a second (`LAG_NS`), but less than a slot.
    Lag,
    /// The node's internal clock is a slot or more ahead of or behind the system clock. This happens if the machine sleeps or the system
    /// time is changed, because the internal clock is monotonic and does not follow such jumps.
    Wide,
}

impl Gap {
    fn of(wall_ahead_ns: i64, window: &Window) -> Gap {
        if wall_ahead_ns.saturating_abs() >= window.slot_ns() {
            Gap::Wide
        } else if wall_ahead_ns >= LAG_NS {
            Gap::Lag
        } else {
            Gap::Small
        }
    }
}

/// Tracks how the node's internal monotonic clock compares with the machine's system clock (wall time), the peers' clocks and the chain
/// head. The internal clock is set from the system clock at startup, but does not follow its jumps.
#[derive(Debug, Default)]
pub(crate) struct Clocks {
    peers: BTreeMap<PeerIndex, PeerClock>,
    /// How far the machine's wall time is ahead of the node's own monotonic clock, in nanoseconds. The two start out equal, and diverge if
    /// the machine sleeps or its time is changed.
    wall_ahead_ns: i64,
    gap: Gap,
    /// For how many seconds the node's monotonic clock has been out of step with the system clock. Zero while the two are close.
    ///
    /// The count restarts when the mismatch changes category (`Gap`), for example from less than a slot to a slot or more.
    apart: u32,
    head: Option<Slot>,
    /// When the node's clock was first confirmed, or `None` until then. Two things must hold for that. Enough peers agree with the clock
    /// that at least one of them is honest. And by this clock, the chain head is neither in the future nor more than an epoch old.
    confirmed_at: Option<Time>,
}

#[derive(Debug, Default)]
struct PeerClock {
    /// The absolute offset between the peer's clock and this node's, in nanoseconds. It comes from whichever is newer:
    ///
    /// - A measurement of the peer's clock, with the measurement's uncertainty added.
    /// - A rough estimate from the timestamp in one of the peer's messages, which ignores network delay.
    distance_ns: Option<u64>,
    sample: Option<ClockSample>,
    /// Whether this peer's clock is closer to this machine's system clock (wall time) than to the node's monotonic clock. This shows which
    /// of the two local clocks is right when they disagree. `None` if the local clocks agree, or if the peer has not been measured since
    /// they diverged.
    is_for_wall_time: Option<bool>,
}

/// Returns the maximum offset at which two clocks are considered to agree.
pub(crate) fn tolerance_ns(window: &Window) -> i64 {
    window.slot_ns() / 4
}

impl Clocks {
    pub(crate) fn set_sample(&mut self, peer: PeerIndex, sample: ClockSample) {
        let distance_ns = sample.ahead_ns.unsigned_abs().saturating_add(sample.doubt_ns.unsigned_abs());
        let is_for_wall_time = if self.apart > 0 {
            Some(sample.ahead_of_wall_ns().unsigned_abs() < sample.ahead_ns.unsigned_abs())
        } else {
            None
        };
        self.peers.insert(
            peer,
            PeerClock { distance_ns: Some(distance_ns), sample: Some(sample), is_for_wall_time },
        );
    }

    /// Records how far a peer's clock is ahead of this node's (negative if behind), as estimated from the timestamp in one of the peer's
    /// messages.
    ///
    /// The estimate is rough, because it ignores the message's delay. So it is never used to adjust this node's clock, only to tell whether
    /// the two clocks roughly agree. The startup check for an outdated slashing DB needs to know that, because it uses the time to work out
    /// what this node may already have signed.
    pub(crate) fn set_clock(&mut self, peer: PeerIndex, ahead_ns: i64) {
        self.peers.entry(peer).or_default().distance_ns = Some(ahead_ns.unsigned_abs());
    }

    pub(crate) fn set_head(&mut self, slot: Slot) {
        self.head = Some(slot);
    }

    /// Forgets a disconnected peer's clock offset, because the peer's clock may be adjusted before it returns.
    ///
    /// The peer's verdict on this machine's system clock is kept. Suppose the system time is changed to a wrong value, and the peers'
    /// clocks show that it is wrong. If a short network outage erased that evidence, the node would restart and run on the wrong time.
    pub(crate) fn forget(&mut self, peer: PeerIndex) {
        if let Some(PeerClock { is_for_wall_time: side @ Some(_), .. }) = self.peers.remove(&peer) {
            self.peers.insert(peer, PeerClock { is_for_wall_time: side, ..PeerClock::default() });
        }
    }

    /// Whether the peer's clock is known to be within a quarter of a slot of this node's clock. `window` provides the slot duration.
    pub(crate) fn agrees(&self, peer: PeerIndex, window: &Window) -> bool {
        let distance_ns = self.peers.get(&peer).and_then(|clock| clock.distance_ns);
        distance_ns.is_some_and(|distance_ns| distance_ns <= tolerance_ns(window).unsigned_abs())
    }

    /// Returns true if more than `faults` peers have clocks within a quarter of a slot of this node's. `faults` is the number of malicious
    /// nodes tolerated, so at least one of those peers is honest.
    pub(crate) fn is_plausible(&self, faults: usize, window: &Window) -> bool {
        self.peers.keys().filter(|peer| self.agrees(**peer, window)).count() > faults
    }

    /// Whether the peers and the chain confirm that the node's clock is right. Both of these must hold:
    ///
    /// - More than `faults` peers agree with the clock. `faults` is the number of faulty nodes tolerated, so one of those peers is honest.
    /// - The chain head is neither in the future nor more than an epoch old. This is measured from `now`, the node's own time, which
    ///   `window` converts to a slot.
    fn is_confirmed(&self, faults: usize, now: Time, window: &Window) -> bool {
        let present = window.slot_at(now).0;
        let oldest = present.saturating_sub(window.spec().slots_per_epoch);
        let has_head = self.head.is_some_and(|head| (oldest..=present).contains(&head.0));
        has_head && self.is_plausible(faults, window)
    }

    /// Returns when the node's clock was first found to agree with the peers' clocks and the chain head. `None` if that has not happened
    /// yet.
    ///
    /// The confirmation lasts for the life of the process. The node keeps its own monotonic clock, which follows a jump of the system time
    /// only if peers confirm the new time.
    pub(crate) fn confirmed_at(&mut self, faults: usize, now: Time, window: &Window) -> Option<Time> {
        if self.confirmed_at.is_none() && self.is_confirmed(faults, now, window) {
            self.confirmed_at = Some(now);
        }
        self.confirmed_at
    }

    /// Whether the node's clock has been confirmed at any time since startup. That takes f + 1 peers with similar clocks, and a chain head
    /// that is recent by this clock (see `is_confirmed`).
    pub(crate) fn has_been_confirmed(&self) -> bool {
        self.confirmed_at.is_some()
    }

    /// Whether the peers' clocks show that this node's time is wrong. True if at least `needed` peers have been measured, and more than
    /// half of all measured peers disagree with this node.
    ///
    /// This node has two clocks: its internal clock, and the system clock that the validator client uses. A peer disagrees if its clock is
    /// more than a second (`WARNING_NS`) away from either of the two.
    pub(crate) fn is_contradicted(&self, needed: usize) -> bool {
        let offsets =
            || self.peers.values().filter_map(|clock| Some(clock.sample?.surely_ahead_of_wall_ns()));
        let is_far = |offset_ns: i64| offset_ns.saturating_abs() > WARNING_NS;
        let contradicts = |offset: &i64| is_far(*offset) || is_far(offset.saturating_add(self.wall_ahead_ns));
        let measured = offsets().count();
        let against = offsets().filter(contradicts).count();
        measured >= needed.max(1) && 2 * against > measured
    }

    /// Returns how far this node's clock is ahead of a quorum of the cluster's `nodes`, or zero if it is not ahead. With a lead of 300 ms,
    /// a slot starts here 300 ms before it has started for a quorum.
    ///
    /// The result is a lower bound. Each measurement's uncertainty is subtracted from the lead, and an unmeasured peer is assumed to have
    /// the same time as this node.
    pub(crate) fn lead_over_quorum_ns(&self, nodes: usize) -> i64 {
        let samples = self.peers.values().filter_map(|clock| clock.sample);
        let mut leads_ns: Vec<i64> =
            samples.map(|sample| sample.ahead_ns.saturating_add(sample.doubt_ns).saturating_neg()).collect();
        leads_ns.sort_unstable();

        let spare_nodes = nodes - qbft::quorum(nodes);
        let lead_ns = leads_ns.into_iter().nth_back(spare_nodes);
        lead_ns.unwrap_or(0).max(0)
    }

    /// Records how far the machine's wall time is ahead of the node's own monotonic clock, and returns what to do about it. Called once a
    /// second. `faults` is the number of faulty nodes tolerated.
    ///
    /// The peers' clocks show which of the two is right. After the machine has slept, the monotonic clock is behind theirs. If wall time
    /// was set incorrectly, only wall time differs from theirs, and the node must not adopt it.
    pub(crate) fn compare_wall_time(
        &mut self,
        wall_ahead_ns: i64,
        faults: usize,
        window: &Window,
    ) -> ClockAction {
        self.wall_ahead_ns = wall_ahead_ns;
        let gap = Gap::of(wall_ahead_ns, window);
        if gap != self.gap {
            self.begin_gap(gap);
        }
        if gap == Gap::Small {
            return ClockAction::Nothing;
        }
        self.apart = self.apart.saturating_add(1);
        match gap {
            Gap::Lag => self.assess_lag(faults),
            _ => self.assess_wide_gap(faults),
        }
    }

    fn begin_gap(&mut self, gap: Gap) {
        self.gap = gap;
        self.apart = 0;
        for clock in self.peers.values_mut() {
            clock.is_for_wall_time = None;
        }
    }

    /// Returns what the caller should do about an internal clock that has fallen behind the system clock, as after a short suspend.
    ///
    /// - `CatchUp`, if more than `faults` peers agree with the system clock. The caller must then move the internal clock forward to the
    ///   system time.
    /// - Otherwise `MeasurePeers` at regular intervals, to get fresh readings of the peers' clocks, and `Nothing` in between.
    fn assess_lag(&mut self, faults: usize) -> ClockAction {
        let is_near_wall_time =
            |sample: ClockSample| sample.ahead_ns.abs_diff(self.wall_ahead_ns) < LAG_NS.unsigned_abs();
        let confirms = |clock: &&PeerClock| {
            clock.is_for_wall_time == Some(true) && clock.sample.is_some_and(is_near_wall_time)
        };
        if self.peers.values().filter(confirms).count() > faults {
            self.wall_ahead_ns = 0;
            self.begin_gap(Gap::Small);
            return ClockAction::CatchUp;
        }
        if self.apart % BETWEEN_MEASUREMENTS == 1 {
            return ClockAction::MeasurePeers;
        }
        ClockAction::Nothing
    }

    fn assess_wide_gap(&self, faults: usize) -> ClockAction {
        let sides = || self.peers.values().filter_map(|clock| clock.is_for_wall_time);
        let for_wall_time = sides().filter(|is_for_wall_time| *is_for_wall_time).count();
        let needed = if for_wall_time > faults { COMPARISONS } else { COMPARISONS_WITHOUT_PEERS };
        match self.apart {
            1 => ClockAction::MeasurePeers,
            apart if apart >= needed && 2 * for_wall_time >= sides().count() => ClockAction::Restart,
            _ => ClockAction::Nothing,
        }
    }
}

#[cfg(test)]
mod tests {
    use eth::{Fork, Genesis, Preset, Root, Spec, Version};

    use super::*;

    const S: i64 = 1_000_000_000;

    fn window() -> Window {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0; 4]),
        };
        Window::new(Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu))
    }

    /// Measures a peer whose clock is that far ahead of wall time.
    fn measure(clocks: &mut Clocks, peer: u8, offset_ns: i64, round_trip_ns: i64) {
        let (wall_ahead_ns, doubt_ns) = (clocks.wall_ahead_ns, round_trip_ns / 2);
        let ahead_ns = offset_ns.saturating_add(wall_ahead_ns);
        clocks.set_sample(PeerIndex(peer), ClockSample { ahead_ns, wall_ahead_ns, doubt_ns });
    }

    fn with_offsets(offsets_s: [i64; 3]) -> Clocks {
        let mut clocks = Clocks::default();
        (0..).zip(offsets_s).for_each(|(peer, offset)| measure(&mut clocks, peer, offset * S, S / 50));
        clocks
    }

    /// Whether one of this many comparisons requires a restart.
    fn must_restart(clocks: &mut Clocks, wall_ahead_s: i64, times: u32) -> bool {
        (0..times).any(|_| clocks.compare_wall_time(wall_ahead_s * S, 1, &window()) == ClockAction::Restart)
    }

    #[test]
    fn more_peers_than_may_lie_and_the_head_confirm_the_time() {
        let window = window();
        let now = window.slot_start(Slot(20));
        for (clocks_s, head, is_confirmed) in [
            (&[0, 3][..], 20, true),
            (&[0, -3], 12, true),
            (&[0, 4], 20, false),
            (&[0], 20, false),
            (&[0, -3_600, 3_600], 20, false),
            (&[0, 0], 11, false),
            (&[0, 0], 21, false),
        ] {
            let mut time = Clocks::default();
            (1..).zip(clocks_s).for_each(|(peer, ahead_s)| time.set_clock(PeerIndex(peer), ahead_s * S));
            assert_eq!(time.confirmed_at(1, now, &window), None, "no head is known");
            time.set_head(Slot(head));
            let confirmed = time.confirmed_at(1, now, &window).is_some();
            assert_eq!(confirmed, is_confirmed, "{clocks_s:?}, head {head}");
        }
    }

    #[test]
    fn a_peer_agrees_only_if_the_network_cannot_hide_a_larger_difference() {
        let mut clocks = Clocks::default();
        for (offset_s, round_trip_s, agrees) in [(2, 2, true), (-2, 2, true), (2, 3, false), (-2, 3, false)] {
            measure(&mut clocks, 1, offset_s * S, round_trip_s * S);
            assert_eq!(clocks.agrees(PeerIndex(1), &window()), agrees, "{offset_s} s in {round_trip_s} s");
        }
    }

    #[test]
    fn a_peer_that_is_gone_confirms_nothing() {
        let mut time = Clocks::default();
        time.set_clock(PeerIndex(1), 0);
        time.forget(PeerIndex(1));
        assert!(time.peers.is_empty());
    }

    #[test]
    fn most_peers_decide_whose_clock_is_wrong() {
        assert!(with_offsets([-9, -9, -9]).is_contradicted(2));
        assert!(with_offsets([0, 5, 5]).is_contradicted(2));
        assert!(!with_offsets([0, 0, 5]).is_contradicted(2), "only that peer's clock is wrong");
        let mut clocks = with_offsets([5, 5, 0]);
        clocks.forget(PeerIndex(0));
        assert!(!clocks.is_contradicted(2), "one of two");
        clocks.forget(PeerIndex(2));
        assert!(!clocks.is_contradicted(2), "a single peer may be faulty");
    }

    #[test]
    fn a_lead_counts_only_if_no_quorum_is_on_time() {
        let lead_ms = |nodes, offsets_s: &[i64]| {
            let mut clocks = Clocks::default();
            (0..).zip(offsets_s).for_each(|(peer, offset)| measure(&mut clocks, peer, offset * S, S / 50));
            clocks.lead_over_quorum_ns(nodes) / 1_000_000
        };
        assert_eq!(lead_ms(4, &[-1, -1, -1]), 990, "less what the network may have added");
        assert_eq!(lead_ms(4, &[-1, -1]), 990, "one peer is down");
        assert_eq!(lead_ms(4, &[-1, -3_600, 0]), 990, "a liar cannot lengthen it");
        assert_eq!(lead_ms(4, &[0, 0, -9]), 0, "only that peer is slow");
        assert_eq!(lead_ms(4, &[-9]), 0);
        assert_eq!(lead_ms(3, &[0, -9]), 0);
        assert_eq!(lead_ms(4, &[2, 2, 2]), 0, "this node is slow");
        assert_eq!(lead_ms(1, &[]), 0);
    }

    #[test]
    fn a_slow_network_is_not_taken_for_a_wrong_clock() {
        let mut clocks = with_offsets([0, 0, 0]);
        (0..3).for_each(|peer| measure(&mut clocks, peer, 2 * S, 3 * S));
        assert!(!clocks.is_contradicted(2));
        (0..3).for_each(|peer| clocks.set_clock(PeerIndex(peer), -9 * S));
        assert!(!clocks.is_contradicted(2), "a timestamp may have been long on its way");
        (0..3).for_each(|peer| measure(&mut clocks, peer, i64::MIN, 0));
        assert!(clocks.is_contradicted(2), "extreme values do not overflow");
    }

    #[test]
    fn both_wall_time_and_the_nodes_clock_are_compared() {
        let mut clocks = with_offsets([0, 0, 0]);
        must_restart(&mut clocks, 3_600, 1);
        assert!(clocks.is_contradicted(2), "after a suspend only the node's clock is wrong");
        let mut clocks = with_offsets([-3_600, -3_600, -3_600]);
        must_restart(&mut clocks, 3_600, 1);
        assert!(clocks.is_contradicted(2), "after a wrong time setting only wall time is wrong");
    }

    #[test]
    fn peers_are_measured_once_when_the_two_clocks_part() {
        let mut clocks = Clocks::default();
        let actions =
            [-11, 12, 12, 0, -12].map(|ahead_s| clocks.compare_wall_time(ahead_s * S, 1, &window()));
        assert_eq!(
            actions.map(|action| action == ClockAction::MeasurePeers),
            [false, true, false, false, true]
        );
    }

    #[test]
    fn a_clock_that_is_set_wrong_and_right_again_causes_no_restart() {
        let mut clocks = Clocks::default();
        for _ in 0..3 {
            assert!(!must_restart(&mut clocks, 3_600, COMPARISONS_WITHOUT_PEERS - 1));
            assert!(!must_restart(&mut clocks, 11, 1));
        }
        assert!(!must_restart(&mut clocks, -3_600, COMPARISONS_WITHOUT_PEERS - 1));
        assert!(must_restart(&mut clocks, -3_600, 1), "no peer contradicts");
    }

    #[test]
    fn peers_distinguish_a_suspended_machine_from_a_wrong_time_setting() {
        let [honest, other, faulty] = [1, 2, 3];
        // Suspended for an hour: wall time agrees with the peers.
        let mut clocks = Clocks::default();
        measure(&mut clocks, other, 0, 0);
        measure(&mut clocks, honest, 0, 0);
        assert!(!must_restart(&mut clocks, 3_600, COMPARISONS), "earlier reports do not count");
        measure(&mut clocks, faulty, -3_600 * S, 0);
        measure(&mut clocks, honest, S / 10, 0);
        assert!(!must_restart(&mut clocks, 3_600, 1), "one peer may be faulty");
        measure(&mut clocks, other, -S / 10, 0);
        assert!(must_restart(&mut clocks, 3_600, 1));
        // Set an hour ahead: the peers agree with the node's clock.
        let mut clocks = Clocks::default();
        must_restart(&mut clocks, 3_600, 1);
        measure(&mut clocks, faulty, 0, 0);
        assert!(!must_restart(&mut clocks, 3_600, 2 * COMPARISONS), "one peer may be faulty");
        measure(&mut clocks, honest, -3_600 * S, 0);
        measure(&mut clocks, other, -3_599 * S, 0);
        assert!(!must_restart(&mut clocks, 3_600, 10 * COMPARISONS_WITHOUT_PEERS));
        [honest, other, faulty].into_iter().for_each(|peer| clocks.forget(PeerIndex(peer)));
        assert!(!must_restart(&mut clocks, 3_600, 1), "their objection outlasts a broken connection");
        assert!(!clocks.agrees(PeerIndex(honest), &window()));
    }
}
