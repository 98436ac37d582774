//! Decides when the node's clock has been wrong for so long that the node must restart.

use std::collections::BTreeMap;

use qbft::PeerIndex;

/// Comparisons in a row that must find the clock wrong. Operators set wall clocks wrong, and right again.
const COMPARISONS: u32 = 10;

/// Comparisons after which wall time is believed even without enough peers to confirm it. Peers are asked at once, and then
/// once a minute.
const COMPARISONS_WITHOUT_PEERS: u32 = 90;

/// Compares the node's clock with wall time. Peers decide which of the two is right: after a suspend the node's clock is behind
/// theirs; after a wrong time setting only wall time differs from theirs.
#[derive(Debug)]
pub(crate) struct ClockMonitor {
    /// The clock corrects smaller differences itself, in small steps.
    slot_ns: i64,
    /// How many peers may be faulty.
    faults: usize,
    /// Comparisons in a row that found the clock wrong.
    wrong: u32,
    drift_ns: i64,
    /// For each peer heard since the clock is wrong: whether its time is nearer to wall time than to the node's clock.
    confirms_wall_time: BTreeMap<PeerIndex, bool>,
}

impl ClockMonitor {
    /// For slots of this duration in nanoseconds, and a cluster with at most `faults` faulty peers.
    pub(crate) fn new(slot_ns: i64, faults: usize) -> ClockMonitor {
        ClockMonitor { slot_ns, faults, wrong: 0, drift_ns: 0, confirms_wall_time: BTreeMap::new() }
    }

    /// Records how far a peer's time is ahead of this machine's wall time, in nanoseconds.
    pub(crate) fn peer_time(&mut self, peer: PeerIndex, offset_ns: i64) {
        if self.wrong > 0 {
            let from_clock = offset_ns.saturating_add(self.drift_ns);
            self.confirms_wall_time.insert(peer, offset_ns.unsigned_abs() < from_clock.unsigned_abs());
        }
    }

    /// Records how far wall time is ahead of the node's clock, in nanoseconds. Returns whether the node must restart.
    pub(crate) fn must_restart(&mut self, drift_ns: i64) -> bool {
        self.drift_ns = drift_ns;
        if drift_ns.abs() < self.slot_ns {
            self.wrong = 0;
            self.confirms_wall_time.clear();
            return false;
        }
        self.wrong += 1;
        let for_wall_time = self.confirms_wall_time.values().filter(|confirms| **confirms).count();
        let for_clock = self.confirms_wall_time.len() - for_wall_time;
        let is_certain = for_wall_time > self.faults;
        let needed = if is_certain { COMPARISONS } else { COMPARISONS_WITHOUT_PEERS };
        for_wall_time >= for_clock && self.wrong >= needed
    }

    /// Whether to ask the peers for their time now.
    pub(crate) fn needs_peers(&self) -> bool {
        self.wrong == 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: i64 = 1_000_000_000;

    /// Whether one of this many comparisons requires a restart.
    fn must_restart(monitor: &mut ClockMonitor, drift_s: i64, times: u32) -> bool {
        (0..times).any(|_| monitor.must_restart(drift_s * S))
    }

    #[test]
    fn a_clock_that_is_set_wrong_and_right_again_causes_no_restart() {
        let mut monitor = ClockMonitor::new(12 * S, 1);
        for _ in 0..3 {
            assert!(!must_restart(&mut monitor, 3_600, COMPARISONS_WITHOUT_PEERS - 1));
            assert!(!must_restart(&mut monitor, 11, 1));
        }
        assert!(!must_restart(&mut monitor, -3_600, COMPARISONS_WITHOUT_PEERS - 1));
        assert!(must_restart(&mut monitor, -3_600, 1), "no peer contradicts");
    }

    #[test]
    fn peers_tell_a_suspended_machine_from_a_wrong_time_setting() {
        let [honest, other, faulty] = [1, 2, 3].map(PeerIndex);
        // Suspended for an hour: wall time agrees with the peers.
        let mut monitor = ClockMonitor::new(12 * S, 1);
        monitor.peer_time(other, 0);
        monitor.peer_time(honest, 0);
        assert!(!must_restart(&mut monitor, 3_600, COMPARISONS), "earlier reports do not count");
        monitor.peer_time(faulty, -3_600 * S);
        monitor.peer_time(honest, S / 10);
        assert!(!must_restart(&mut monitor, 3_600, 1), "one peer may be faulty");
        monitor.peer_time(other, -S / 10);
        assert!(must_restart(&mut monitor, 3_600, 1));
        // Set an hour ahead: the peers agree with the node's clock.
        let mut monitor = ClockMonitor::new(12 * S, 1);
        must_restart(&mut monitor, 3_600, 1);
        monitor.peer_time(faulty, 0);
        assert!(!must_restart(&mut monitor, 3_600, 2 * COMPARISONS), "one peer may be faulty");
        monitor.peer_time(honest, -3_600 * S);
        monitor.peer_time(other, -3_599 * S);
        assert!(!must_restart(&mut monitor, 3_600, 10 * COMPARISONS_WITHOUT_PEERS));
    }
}
