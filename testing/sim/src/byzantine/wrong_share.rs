//! Sends invalid partial signatures, some in the name of another share.

use bls::ShareIndex;
use duty::PartialSet;

use super::{Context, Delivery, Program};
use crate::world::fake::key;
use crate::world::network::Packet;

#[derive(Debug)]
pub(super) struct WrongShare;

impl Program for WrongShare {
    fn send(&mut self, context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        let packet = match packet {
            Packet::Partials(set) => Packet::Partials(spoil(context, set)),
            packet => packet,
        };
        out.push(Delivery { to, after_ms: 0, packet });
    }
}

/// Spoils some of the signatures, and adds one for a foreign validator. The valid ones must still count.
fn spoil(context: &mut Context<'_>, mut set: PartialSet) -> PartialSet {
    for partial in set.partials.values_mut() {
        match context.random.below(4) {
            0 => partial.signature.0[0] ^= 1,
            1 => partial.signature.0 = [0; 96],
            2 => partial.share = ShareIndex::new(1 + context.random.below(4) as u8).unwrap_or(partial.share),
            _ => {}
        }
    }
    if let Some(partial) = set.partials.values().next().cloned() {
        set.partials.insert(key(200), partial);
    }
    set
}
