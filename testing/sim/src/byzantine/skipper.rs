//! A Byzantine node that sends half of its peers skip requests for every round in which it votes, both to the next round and to distant
//! ones. It withholds its real skip requests from the other half.

use duty::PeerMessage;
use qbft::Round;

use super::{Context, Delivery, Program};
use crate::world::network::Packet;

/// Skips selectively and without reason.
#[derive(Debug)]
pub(super) struct Skipper;

impl Program for Skipper {
    fn send(&mut self, context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        let is_chosen = (to as u64 + context.spec.slot_at_ns(context.now.0).0).is_multiple_of(2);
        match &packet {
            Packet::Message(PeerMessage::Skip { .. }) if !is_chosen => return,
            Packet::Consensus(vote) if is_chosen && context.speaks_fast => {
                let far = [2, 5, 1 << 20, u64::MAX][context.random.below(4)];
                let rounds =
                    [1, far].map(|ahead| Round::new(vote.message.round.number().saturating_add(ahead)));
                let skips =
                    rounds.into_iter().flatten().map(|round| PeerMessage::Skip { duty: vote.duty, round });
                out.extend(skips.map(|skip| Delivery { to, after_ms: 0, packet: Packet::Message(skip) }));
            }
            _ => {}
        }
        out.push(Delivery { to, after_ms: 0, packet });
    }
}
