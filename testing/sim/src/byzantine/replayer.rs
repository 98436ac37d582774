//! Repeats messages of others later, of this duty and of old ones.

use duty::PeerMessage;

use super::recorder::Recorder;
use super::{Context, Delivery, Program};
use crate::world::network::Packet;

#[derive(Debug, Default)]
pub(super) struct Replayer {
    recorder: Recorder,
}

impl Program for Replayer {
    fn send(&mut self, context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        let is_status = matches!(packet, Packet::Message(PeerMessage::Status(_)));
        out.push(Delivery { to, after_ms: 0, packet });
        if is_status {
            return;
        }
        let after_ms = context.random.between(0, 15_000);
        if let Some(message) = self.recorder.any(context.random) {
            out.push(Delivery { to, after_ms, packet: Packet::Consensus(message.clone()) });
        }
        if let Some(set) = self.recorder.any_partials(context.random) {
            out.push(Delivery { to, after_ms, packet: Packet::Partials(set.clone()) });
        }
    }

    fn receive(
        &mut self,
        _context: &mut Context<'_>,
        _from: usize,
        packet: &Packet,
        _out: &mut Vec<Delivery>,
    ) {
        self.recorder.record(packet);
    }
}
