//! Proposes blocks that pay itself, and builders' blocks that the cluster does not accept.

use qbft::Kind;

use super::{Context, Delivery, Program};
use crate::world::lies::Lie;
use crate::world::network::Packet;

/// Replaces the blocks that it proposes.
#[derive(Debug)]
pub(super) struct Thief;

impl Program for Thief {
    fn send(&mut self, context: &mut Context<'_>, to: usize, mut packet: Packet, out: &mut Vec<Delivery>) {
        if let Packet::Consensus(message) = &mut packet
            && message.message.kind == Kind::PrePrepare
        {
            // It does so even where a prepared value binds it.
            let right = message.values.first();
            let lie = [Lie::WrongFeeRecipient, Lie::ForeignBuilder][message.duty.slot.0 as usize % 2];
            let stolen = right.and_then(|right| lie.instead_of(context.chain, message.duty, right));
            if let Some(stolen) = stolen.into_iter().flatten().next() {
                message.message.value = Some(stolen.hash);
                message.values.push(stolen);
            }
        }
        out.push(Delivery { to, after_ms: 0, packet });
    }
}
