//! Sends nothing.

use super::{Context, Delivery, Program};
use crate::world::network::Packet;

#[derive(Debug)]
pub(super) struct Silent;

impl Program for Silent {
    fn send(&mut self, _context: &mut Context<'_>, _to: usize, _packet: Packet, _out: &mut Vec<Delivery>) {}
}
