//! Two processes with one key. Each is honest, but together they send conflicting messages.

use super::{Context, Delivery, Program};
use crate::world::World;
use crate::world::network::Packet;

/// Sends what an honest node sends. It counts as a liar because the other process signs with the same key.
#[derive(Debug)]
pub(super) struct Duplicate;

impl Program for Duplicate {
    fn send(&mut self, _context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        out.push(Delivery { to, after_ms: 0, packet });
    }
}

impl World {
    /// Starts a second process with the node's key and an empty disk. Returns its position.
    pub fn start_lying_duplicate(&mut self, node: usize) -> usize {
        self.corrupt(node, Box::new(Duplicate));
        let duplicate = self.add_duplicate(self.nodes[node].peer, self.empty_disk());
        self.corrupt(duplicate, Box::new(Duplicate));
        self.start(duplicate);
        duplicate
    }
}
