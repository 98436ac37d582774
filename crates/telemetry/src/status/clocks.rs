//! Compares this machine's clock with those of the peers.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use qbft::PeerIndex;

use super::Readiness;

/// The difference from which duties are missed. A consensus round takes about as long.
const TOLERANCE_NS: i64 = 1_000_000_000;

/// How far the peers' clocks are from this machine's.
#[derive(Debug)]
pub struct PeerClocks {
    /// How many peers must report before they are believed.
    needed: usize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// By how much each peer's clock is ahead of this machine's wall time at least, in nanoseconds; negative: behind.
    offsets: BTreeMap<PeerIndex, i64>,
    /// How far wall time is ahead of the node's clock.
    drift_ns: i64,
    /// Whether the wrong clock is logged.
    is_logged: bool,
}

impl PeerClocks {
    /// `needed` is the number of other peers in a quorum.
    pub(crate) fn new(needed: usize) -> PeerClocks {
        PeerClocks { needed, state: Mutex::default() }
    }

    /// Records how far a peer's clock is ahead of wall time. Up to half the round trip of that may come from the
    /// network.
    pub fn peer_offset(&self, peer: PeerIndex, offset_ns: i64, round_trip: Duration) {
        let doubt = i64::try_from(round_trip.as_nanos() / 2).unwrap_or(i64::MAX);
        let surely = offset_ns.saturating_abs().saturating_sub(doubt).max(0) * offset_ns.signum();
        self.state().offsets.insert(peer, surely);
    }

    /// Removes a disconnected peer.
    pub fn remove(&self, peer: PeerIndex) {
        self.state().offsets.remove(&peer);
    }

    /// Records how far wall time is ahead of the node's clock, and logs an error when the clock has become wrong.
    pub fn set_drift(&self, drift_ns: i64) {
        self.state().drift_ns = drift_ns;
        let is_wrong = self.contradict();
        if is_wrong && !self.state().is_logged {
            let text = Readiness::ClockWrong.text();
            tracing::error!(topic = "clock", text, "this machine's clock is wrong, and duties are missed");
        }
        self.state().is_logged = is_wrong;
    }

    /// Whether most peers contradict wall time, which the validator client uses, or the node's clock.
    pub(crate) fn contradict(&self) -> bool {
        let state = self.state();
        let is_far = |offset: i64| offset.saturating_abs() > TOLERANCE_NS;
        let contradicts = |offset: &&i64| is_far(**offset) || is_far(offset.saturating_add(state.drift_ns));
        let against = state.offsets.values().filter(contradicts).count();
        state.offsets.len() >= self.needed.max(1) && 2 * against > state.offsets.len()
    }

    fn state(&self) -> parking_lot::MutexGuard<'_, State> {
        self.state.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: i64 = 1_000_000_000;

    fn heard(offsets_s: [i64; 3]) -> PeerClocks {
        let clocks = PeerClocks::new(2);
        for (peer, offset) in (0..).map(PeerIndex).zip(offsets_s) {
            clocks.peer_offset(peer, offset * S, Duration::from_millis(20));
        }
        clocks
    }

    #[test]
    fn most_peers_decide_whose_clock_is_wrong() {
        assert!(heard([-9, -9, -9]).contradict());
        assert!(heard([0, 5, 5]).contradict());
        assert!(!heard([0, 0, 5]).contradict(), "only that peer's clock is wrong");
        let clocks = heard([5, 5, 0]);
        clocks.remove(PeerIndex(0));
        assert!(!clocks.contradict(), "one of two");
        clocks.remove(PeerIndex(2));
        assert!(!clocks.contradict(), "a single peer may be faulty");
    }

    #[test]
    fn a_slow_network_is_not_taken_for_a_wrong_clock() {
        let clocks = heard([0, 0, 0]);
        (0..3).for_each(|peer| clocks.peer_offset(PeerIndex(peer), 2 * S, Duration::from_secs(3)));
        assert!(!clocks.contradict());
        (0..3).for_each(|peer| clocks.peer_offset(PeerIndex(peer), i64::MIN, Duration::ZERO));
        assert!(clocks.contradict(), "extreme values do not overflow");
    }

    #[test]
    fn both_wall_time_and_the_nodes_clock_are_compared() {
        let clocks = heard([0, 0, 0]);
        clocks.set_drift(3_600 * S);
        assert!(clocks.contradict(), "after a suspend only the node's clock is wrong");
        let clocks = heard([-3_600, -3_600, -3_600]);
        clocks.set_drift(3_600 * S);
        assert!(clocks.contradict(), "after a wrong time setting only wall time is wrong");
    }
}
