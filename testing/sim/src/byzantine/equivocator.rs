//! Sends one value to one half of the peers and another to the other half, in every kind of message.

use duty::ConsensusMessage;
use qbft::Kind;

use super::recorder::Recorder;
use super::{Context, Delivery, Program};
use crate::world::lies::Lie;
use crate::world::network::Packet;

/// Names two values in a round.
#[derive(Debug, Default)]
pub(super) struct Equivocator {
    recorder: Recorder,
}

impl Program for Equivocator {
    fn send(&mut self, context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        self.recorder.record(&packet);
        let packet = match packet {
            Packet::Consensus(message) if to.is_multiple_of(2) => {
                Packet::Consensus(self.otherwise(context, message))
            }
            packet => packet,
        };
        out.push(Delivery { to, after_ms: 0, packet });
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

impl Equivocator {
    /// The same message with another value, if there is one.
    fn otherwise(&self, context: &Context<'_>, mut message: ConsensusMessage) -> ConsensusMessage {
        let duty = message.duty;
        let Some(named) = message.message.value else { return message };
        let invented = || {
            let invalid = Lie::TwoHeads.instead_of(context.chain, duty, message.values.first()?)?;
            invalid.into_iter().find(|value| value.hash != named)
        };
        let known = self.recorder.other_value(duty, named).cloned();
        let other = match message.message.kind {
            Kind::PrePrepare => invented(),
            // Votes of others bring it no values.
            _ if context.speaks_fast => known.or_else(invented),
            _ => known,
        };
        if let Some(other) = other {
            message.message.value = Some(other.hash);
            message.values.push(other);
        }
        message
    }
}
