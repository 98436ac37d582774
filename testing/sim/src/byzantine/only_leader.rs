//! Says that it is ready, and then sends nothing but its proposals, each to half of the peers. That makes its rounds as long as they can
//! be.

use duty::PeerMessage;
use qbft::Kind;

use super::{Context, Delivery, Program};
use crate::world::network::Packet;

/// Sends only statuses and proposals.
#[derive(Debug)]
pub(super) struct OnlyLeader;

impl Program for OnlyLeader {
    fn send(&mut self, context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        let is_sent = match &packet {
            Packet::Consensus(vote) => {
                let place = context.peers.iter().position(|peer| *peer == to).unwrap_or_default();
                vote.message.kind == Kind::PrePrepare && (place as u64 + vote.duty.slot.0).is_multiple_of(2)
            }
            Packet::Message(message) => matches!(message, PeerMessage::Status(_)),
            Packet::Partials(_) => false,
            Packet::WatermarkQuery { .. } | Packet::WatermarkReply(_) => true,
        };
        if is_sent {
            out.push(Delivery { to, after_ms: 0, packet });
        }
    }
}
