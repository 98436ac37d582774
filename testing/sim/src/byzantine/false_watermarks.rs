//! A Byzantine node that lies in the rollback check. It reports no signatures, signatures that do not exist, or a duplicate of the
//! requesting node.

use duty::{InstanceId, WatermarkReply};
use eth::{Epoch, Slot};
use slashing::{AttestationEpochs, Watermark};

use super::{Context, Delivery, Program};
use crate::world::network::Packet;

#[derive(Debug)]
pub(super) struct FalseWatermarks;

impl Program for FalseWatermarks {
    fn send(&mut self, context: &mut Context<'_>, to: usize, mut packet: Packet, out: &mut Vec<Delivery>) {
        if let Packet::WatermarkReply(reply) = &mut packet {
            falsify(context, reply);
        }
        out.push(Delivery { to, after_ms: 0, packet });
    }
}

fn falsify(context: &mut Context<'_>, reply: &mut WatermarkReply) {
    let absurd = [0, 1, 3, 1 << 40, u64::MAX][context.random.below(5)];
    match context.random.below(4) {
        0 => reply.seen = reply.seen.take().map(|_| Default::default()),
        1 => {
            let slot = context.spec.slot_at_ns(context.now.0);
            let target = Epoch(context.spec.epoch_of(slot).0.saturating_add(absurd));
            let watermark = Watermark {
                vote: Some(AttestationEpochs { source: target, target }),
                block: Some(Slot(slot.0.saturating_add(absurd))),
            };
            reply.seen.iter_mut().flat_map(|seen| seen.values_mut()).for_each(|seen| *seen = watermark);
        }
        2 => reply.duplicate = Some(InstanceId { began: context.now.plus_ms(-60_000), nonce: [0xee; 16] }),
        _ => {}
    }
}
