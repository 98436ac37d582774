//! The networks of the operators' homes.

use crate::world::fake::Random;

/// Which homes can be dialled. Each set has one bit for each operator.
#[derive(Clone, Copy, Default)]
pub(super) struct Homes {
    /// The homes without an open port.
    hidden: u64,
    /// The homes that use the cluster's relay.
    relayed: u64,
    pub(super) is_relay_down: bool,
}

fn contains(homes: u64, operator: usize) -> bool {
    homes >> operator & 1 == 1
}

impl Homes {
    /// In a third of the worlds every port is open.
    pub(super) fn draw(random: &mut Random) -> Homes {
        let hidden = if random.one_in(3) { 0 } else { random.number() };
        let relayed = if random.one_in(2) { 0 } else { random.number() | random.number() };
        Homes { hidden, relayed, is_relay_down: false }
    }

    /// Whether the first operator can dial the second.
    pub(super) fn lets_dial(&self, from: usize, to: usize) -> bool {
        let share_relay = !self.is_relay_down && contains(self.relayed, from) && contains(self.relayed, to);
        share_relay || !contains(self.hidden, to)
    }
}
