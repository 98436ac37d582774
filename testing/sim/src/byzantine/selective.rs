//! Sends everything to some peers only, or only some kinds of messages, by turns.

use super::{Context, Delivery, Program};
use crate::world::network::Packet;

#[derive(Debug)]
pub(super) struct Selective;

impl Program for Selective {
    fn send(&mut self, context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        let turn = context.spec.slot_at_ns(context.now.0).0 % 4;
        let place = context.peers.iter().position(|peer| *peer == to).unwrap_or_default();
        let is_said = match (turn, &packet) {
            (0, _) => place.is_multiple_of(2),
            (1, _) => place == 0,
            (2, Packet::Partials(_)) => false,
            (3, Packet::Consensus(_)) => false,
            _ => true,
        };
        if is_said {
            out.push(Delivery { to, after_ms: 0, packet });
        }
    }
}
