//! Requests each block and vote that it commits to many times over, to fill the uplinks of its peers.

use duty::PeerMessage;
use qbft::Kind;

use super::{Context, Delivery, Program};
use crate::world::network::Packet;

/// Requests for each value.
const REQUESTS: i64 = 25;

#[derive(Debug)]
pub(super) struct RequestFlooder;

impl Program for RequestFlooder {
    fn send(&mut self, context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        if let Packet::Consensus(vote) = &packet
            && let Some(hash) = vote.message.value
            && context.speaks_fast
            && vote.message.kind == Kind::Commit
            && vote.duty.kind.is_slashable()
        {
            let request = Packet::Message(PeerMessage::ValueRequest { duty: vote.duty, hash });
            out.extend((0..REQUESTS).map(|after_ms| Delivery { to, after_ms, packet: request.clone() }));
        }
        out.push(Delivery { to, after_ms: 0, packet });
    }
}
