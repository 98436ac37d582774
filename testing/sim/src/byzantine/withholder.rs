//! A Byzantine node that sends its votes without their values, ignores all requests and withholds its payloads. In every third slot it
//! refers to values that do not exist.

use duty::PeerMessage;
use qbft::Hash;

use super::{Context, Delivery, Program};
use crate::world::network::Packet;

#[derive(Debug)]
pub(super) struct Withholder;

impl Program for Withholder {
    fn send(&mut self, context: &mut Context<'_>, to: usize, mut packet: Packet, out: &mut Vec<Delivery>) {
        match &mut packet {
            Packet::Message(
                PeerMessage::Value { .. } | PeerMessage::Payload(_) | PeerMessage::WholeBlock(_),
            ) => return,
            Packet::Consensus(vote) if context.speaks_fast => {
                let invented = Some(Hash([1 + to as u8; 32]));
                match vote.duty.slot.0 % 3 {
                    // A ROUND_CHANGE does not use the field, and a leader would pass it on with its justification.
                    0 => vote.message.value = invented,
                    // Enough peers may get the value to decide it, and the others have to request it from them.
                    1 if to != context.peers[0] => {}
                    _ => vote.values.clear(),
                }
            }
            _ => {}
        }
        out.push(Delivery { to, after_ms: 0, packet });
    }
}
