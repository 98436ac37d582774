//! Offers half of the peers only Charon's protocol, so that they keep the old rules while the others use the new ones.

use super::only_leader::OnlyLeader;
use super::{Context, Delivery, Program};
use crate::world::network::Packet;

/// Splits the cluster between the protocols, and helps neither half to a quorum.
#[derive(Debug)]
pub(super) struct OldImpostor;

impl Program for OldImpostor {
    fn send(&mut self, context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        OnlyLeader.send(context, to, packet, out);
    }

    fn poses_as_old(&self, to: usize) -> bool {
        !to.is_multiple_of(2)
    }
}
