//! Which machines can dial which: open ports, a relay, and peers that relay for each other.

use super::homes::Homes;
use super::world::{Machine, World};

impl World {
    pub(super) fn can_dial(&self, from: &Machine, to: &Machine) -> bool {
        from.side == to.side && self.homes.lets_dial(from.disk.operator, to.disk.operator)
    }

    pub(super) fn can_meet(&self, one: &Machine, other: &Machine) -> bool {
        self.can_dial(one, other) || self.can_dial(other, one)
    }

    /// Whether the two nodes have a connection. Each has to know the other as an operator, and only peers with the same shares relay.
    pub(super) fn are_linked(&self, one: &Machine, other: &Machine) -> bool {
        let knows =
            |own: &Machine, peer: &Machine| self.locks[own.disk.lock].operators.contains(&peer.disk.operator);
        if !knows(one, other) || !knows(other, one) {
            return false;
        }
        let shares = self.shares(one.disk.lock);
        let relays = |third: &Machine| {
            third.process.is_some()
                && self.shares(third.disk.lock) == shares
                && self.can_meet(one, third)
                && self.can_meet(other, third)
        };
        self.can_meet(one, other)
            || (self.shares(other.disk.lock) == shares && self.machines.iter().any(relays))
    }

    pub(super) fn open_ports(&mut self) {
        self.homes = Homes::default();
        self.note("all operators open their ports".to_owned());
    }
}
