//! The wall time of the nodes' machines, which parts from a node's clock when the machine sleeps or someone sets it.

use duty::{ClockSample, Input};

use super::{Event, World};

/// How long a service manager takes to start a node again.
const RESTART_MS: i64 = 1_000;

impl World {
    /// Sets the machine's wall time so many milliseconds ahead of where it is.
    pub fn set_wall_time(&mut self, node: usize, by_ms: i64) {
        let it = &mut self.nodes[node];
        it.wall_ahead_ns += by_ms * 1_000_000;
        if !std::mem::replace(&mut it.compares_wall_time, true) {
            self.schedule(self.now, Event::CompareWallTime(node));
        }
    }

    /// Lets the machine sleep. The node's clock stands still meanwhile, and wall time does not.
    pub fn sleep(&mut self, node: usize, ms: i64) {
        self.nodes[node].suspended_until = self.now.plus_ms(ms);
        self.nodes[node].clock.ahead_ns -= ms * 1_000_000;
        self.set_wall_time(node, ms);
    }

    /// A node compares its two clocks once a second. Worlds save these inputs while the clocks are equal.
    pub(super) fn compare_wall_time(&mut self, node: usize) {
        let it = &mut self.nodes[node];
        if self.now < it.suspended_until {
            let awake = it.suspended_until;
            return self.schedule(awake, Event::CompareWallTime(node));
        }
        let ahead_ns = it.wall_ahead_ns;
        it.compares_wall_time = ahead_ns != 0;
        if ahead_ns != 0 {
            self.schedule(self.now.plus_ms(1_000), Event::CompareWallTime(node));
        }
        self.step(node, Input::WallTime { ahead_ns });
    }

    pub(super) fn measure_clock(&mut self, node: usize, peer: usize) {
        let [own, theirs] = [node, peer].map(|node| &self.nodes[node]);
        let ahead_ns = theirs.clock.local(self.now).0 + theirs.wall_ahead_ns - own.clock.local(self.now).0;
        let sample = ClockSample { ahead_ns, wall_ahead_ns: own.wall_ahead_ns, doubt_ns: 0 };
        self.input_in(node, 240, Input::PeerClock { peer: self.peer(peer), sample });
    }

    pub(super) fn measure_clocks(&mut self, node: usize) {
        self.reachable_from(node).into_iter().for_each(|peer| self.measure_clock(node, peer));
    }

    /// Real nodes measure each other once a minute. Worlds save those inputs, but a node must learn that the clocks are right again. That
    /// includes a peer whose connection is just coming back, since the measurement that is on its way is from before.
    pub(crate) fn measure_all_clocks(&mut self) {
        for node in 0..self.nodes.len() {
            for peer in self.peers_of(node) {
                if self.is_running(peer) {
                    self.measure_clock(node, peer);
                }
            }
        }
    }

    pub(super) fn take_up_wall_time(&mut self, node: usize, ahead_ns: i64) {
        let it = &mut self.nodes[node];
        it.clock.ahead_ns += ahead_ns;
        it.wall_ahead_ns -= ahead_ns;
        it.clock_jumped_at = Some(self.now);
    }

    pub(super) fn restart_soon(&mut self, node: usize) {
        let restarts = self.nodes[node].restarts;
        self.schedule(self.now.plus_ms(RESTART_MS), Event::Restart { node, restarts });
    }
}
