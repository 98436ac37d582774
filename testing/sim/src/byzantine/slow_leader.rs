//! Sends correct messages too late: proposals arrive just before or just after the end of the round.

use qbft::Kind;

use super::{Context, Delivery, Program};
use crate::world::network::Packet;

/// Delays proposals most, and other messages less.
#[derive(Debug)]
pub(super) struct SlowLeader;

impl Program for SlowLeader {
    fn send(&mut self, context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        let after_ms = match &packet {
            Packet::Consensus(message) if message.message.kind == Kind::PrePrepare => {
                context.random.between(600, 1_600)
            }
            Packet::Consensus(_)
            | Packet::Message(_)
            | Packet::WatermarkQuery { .. }
            | Packet::WatermarkReply(_) => context.random.between(0, 1_000),
            Packet::Partials(_) => context.random.between(0, 4_000),
        };
        out.push(Delivery { to, after_ms, packet });
    }
}
