//! What a connection carries, which depends on the protocol that both of its ends speak, and how long a message takes on it.

use std::sync::Arc;

use duty::{PeerMessage, Protocol, Signed};
use eth::Slot;

use super::World;
use super::fake::Random;
use super::network::Packet;

impl World {
    pub(crate) fn speaks_fast(&self, node: usize) -> bool {
        self.nodes[node].rules.protocol == Protocol::Fast
    }

    pub(crate) fn is_fast(&self) -> bool {
        (0..self.nodes.len()).all(|node| self.nodes[node].engine.is_none() || self.speaks_fast(node))
    }

    /// Restarts the node with the release of the other protocol. A node that is down gets that release for its next start.
    pub fn change_release(&mut self, node: usize) {
        let runs = self.nodes[node].engine.is_some();
        if runs {
            self.crash(node);
        }
        self.nodes[node].rules.protocol =
            if self.speaks_fast(node) { Protocol::Charon } else { Protocol::Fast };
        if runs {
            self.start(node);
        }
    }

    /// Whether the two nodes speak the fast protocol with each other.
    pub(super) fn is_fast_link(&self, a: usize, b: usize) -> bool {
        let offers = |node: usize, to: usize| {
            self.speaks_fast(node)
                && !self.nodes[node].program.as_ref().is_some_and(|liar| liar.poses_as_old(to))
        };
        offers(a, b) && offers(b, a)
    }

    /// What is left of the packet on the wire. None if the connection's protocol cannot carry it.
    pub(super) fn on_wire(
        &self,
        from: usize,
        to: usize,
        mut packet: Packet,
        sends_value: bool,
    ) -> Option<Packet> {
        if !self.is_fast_link(from, to) {
            let fits = match &packet {
                Packet::Consensus(message) => !self.speaks_fast(from) || wire::charon::can_encode(message),
                Packet::Partials(set) => {
                    !set.partials.values().any(|partial| partial.signed.is_for_fast_peers_only())
                }
                Packet::Message(_) => false,
                Packet::WatermarkQuery { .. } | Packet::WatermarkReply(_) => true,
            };
            return fits.then_some(packet);
        }
        match &mut packet {
            Packet::Consensus(vote) => {
                let own = vote.message.value.filter(|_| sends_value);
                vote.values.retain(|value| Some(value.hash) == own);
                vote.values.truncate(1);
            }
            Packet::Partials(set) => {
                for partial in set.partials.values_mut() {
                    if let Signed::Block(block) = &partial.signed {
                        partial.signed = Signed::BlockRoot { slot: block.slot(), root: block.block_root() };
                    }
                }
            }
            Packet::Message(PeerMessage::Payload(block)) => *block = Arc::new(block.without_blobs()),
            Packet::Message(_) | Packet::WatermarkQuery { .. } | Packet::WatermarkReply(_) => {}
        }
        Some(packet)
    }

    pub(super) fn delay_ms(&mut self, from: usize, to: usize) -> i64 {
        let (least, greatest) = self.settings.delay_ms;
        let far = self.settings.far_node.filter(|(node, _)| [from, to].contains(node));
        far.map_or(0, |(_, more_ms)| more_ms)
            + match self.settings.paired {
                Some(_) => {
                    Random::new(self.settings.seed << 16 ^ (from << 8 ^ to) as u64).between(least, greatest)
                }
                None => self.random.between(least, greatest),
            }
    }

    /// Plans a part of a node's slot. In paired worlds each part draws from a stream of its own, which no message has used.
    pub(super) fn plan_alike(
        &mut self,
        (node, slot, part): (usize, Slot, u64),
        plan: impl FnOnce(&mut World),
    ) {
        if self.settings.paired.is_none() {
            return plan(self);
        }
        let own = Random::new(self.settings.seed << 32 ^ slot.0 << 16 ^ (node as u64) << 8 ^ part);
        let shared = std::mem::replace(&mut self.random, own);
        plan(self);
        self.random = shared;
    }
}
