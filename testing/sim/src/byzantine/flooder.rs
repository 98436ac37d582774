//! Sends everything many times, for distant duties and rounds, with values as large as a message may be.

use std::sync::{Arc, OnceLock};

use duty::{ConsensusMessage, PeerMessage, Value};
use eth::Slot;
use qbft::{Hash, Round};

use super::{Context, Delivery, Program};
use crate::world::network::Packet;

/// Copies of each message.
const COPIES: usize = 6;

#[derive(Debug)]
pub(super) struct Flooder;

impl Program for Flooder {
    fn send(&mut self, context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        for copy in 0..COPIES {
            let mut packet = packet.clone();
            let far = [0, 1, 2, 40, 1 << 20, u64::MAX / 2][context.random.below(6)];
            match &mut packet {
                _ if copy == 0 => {}
                Packet::Consensus(message) if copy % 2 == 1 => {
                    message.duty.slot = Slot(message.duty.slot.0.wrapping_add(far));
                    inflate(message, context.random.below(256) as u8);
                }
                Packet::Consensus(message) => {
                    let round = message.message.round.number().saturating_add(far);
                    message.message.round = Round::new(round).unwrap_or(Round::FIRST);
                }
                // Each query gets only one response.
                Packet::WatermarkQuery { .. } | Packet::WatermarkReply(_) => continue,
                Packet::Message(PeerMessage::Skip { duty, .. } | PeerMessage::ValueRequest { duty, .. }) => {
                    duty.slot = Slot(duty.slot.0.wrapping_add(far));
                }
                Packet::Message(PeerMessage::SyncHead { slot, .. }) => *slot = Slot(slot.0.wrapping_add(far)),
                Packet::Message(_) => continue,
                Packet::Partials(set) => set.duty.slot = Slot(set.duty.slot.0.wrapping_add(far)),
            }
            out.push(Delivery { to, after_ms: copy as i64, packet });
        }
    }
}

/// Gives the message another value of the largest size.
fn inflate(message: &mut ConsensusMessage, number: u8) {
    static BYTES: OnceLock<Arc<[u8]>> = OnceLock::new();
    let bytes = BYTES.get_or_init(|| vec![0; qbft::limits::MAX_BYTES].into());
    let Some(value) = message.values.first() else { return };
    let value = Value { hash: Hash([number; 32]), bytes: Arc::clone(bytes), ..value.clone() };
    message.message.value = message.message.value.map(|_| value.hash);
    message.values.push(value);
}
