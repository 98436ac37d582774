//! Lets a peer publish a block when the node that built it has failed to (docs/protocol/fast-protocol.md, rule 2).
//!
//! The cluster signs a blinded block, and only the node that built it has the payload. That node cannot detect a failed publication,
//! because a beacon node that has lost its peers still accepts blocks. So if the block does not appear on chain, the other nodes request
//! the full block, and one of them publishes it. From Izar on, the same goes for the block's attestations.

use std::sync::Arc;

use eth::{Proposal, Root, Slot};
use qbft::{PeerIndex, Time};

use super::Engine;
use crate::state::PlannedStep;
use crate::{Duty, DutyFault, DutyKind, EngineEvent, Output, PeerMessage, To};

/// After a blinded block is fully signed, this node waits 1/`SPREADING_PART` of a slot for its beacon nodes to see the block. If they do
/// not, it requests the full block from its peers in order to publish it.
const SPREADING_PART: i64 = 12;

/// The earliest point in the slot at which a node asks its peers for a full block, as a divisor of the slot duration: 6 means a sixth of
/// the way in.
///
/// Only the node that built a block has its payload, and normally publishes it. If the block does not appear on chain, the other nodes
/// request a copy and publish that. This delay gives the first node time to finish, while leaving time to publish the copy.
const EARLIEST_PART: i64 = 6;

impl Engine {
    /// Schedules a request to the peers for the full block. Called once the block's group signature is complete. Applies only if the block
    /// is blinded and another node holds its payload, so that this node cannot publish the block yet.
    pub(super) fn plan_to_request_block(&mut self, duty: Duty) {
        if self.unseen_block(duty).is_some() {
            let after = |time: Time, part: i64| Time(time.0.saturating_add(self.window.slot_ns() / part));
            let propagated_at = after(self.now, SPREADING_PART);
            let earliest = after(self.window.slot_start(duty.slot), EARLIEST_PART);
            let at = propagated_at.max(earliest);
            self.duties.state(duty).planned = Some((PlannedStep::RequestBlock, at));
        }
    }

    /// Asks the peers for the full version of a signed blinded block that has not appeared on chain, so that this node can publish it. All
    /// peers are queried, because the leader may have proposed a block that another node built.
    ///
    /// A node without a healthy beacon node sends no request: it could neither check whether the block is on chain nor publish it.
    pub(super) fn request_block(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let Some(root) = self.unseen_block(duty).map(|block| block.block_root()) else { return };
        let state = self.duties.state(duty);
        if !state.is_decided_while_unhealthy && !state.whole_blocks.is_requested {
            state.whole_blocks.is_requested = true;
            let message = PeerMessage::BlockRequest { slot: duty.slot, root };
            out.push(Output::SendMessage { to: To::All, message });
        }
    }

    /// Handles a peer's request for the full version of a block that this node built.
    ///
    /// This node publishes the block itself, but cannot tell whether the block reached the network. So peers that do not see the block on
    /// chain ask for a copy, in order to publish it. Up to f peers may be Byzantine or have faulty beacon nodes, so it takes f + 1 requests
    /// to show that publication failed.
    ///
    /// Only one copy is sent, to the peer whose request reaches that count. If that peer fails to publish too, the block is lost.
    pub(super) fn handle_block_request(
        &mut self,
        from: PeerIndex,
        slot: Slot,
        root: Root,
        out: &mut Vec<Output>,
    ) {
        let duty = Duty::new(slot, DutyKind::Proposer);
        let needed = qbft::faults(self.config.peers) + 1;
        let Some(blocks) = self.duties.get_mut(&duty).map(|state| &mut state.whole_blocks) else { return };
        let is_requested_for = |own: &&Arc<Proposal>| {
            own.block_root() == root && (own.own_payload_root().is_none() || !own.fork().has_bls())
        };
        let Some(own) = blocks.own.as_ref().filter(is_requested_for) else { return };
        let is_new_requester = blocks.requesters.insert(from);
        if is_new_requester && blocks.requesters.len() == needed {
            let message = PeerMessage::WholeBlock(Arc::new(Proposal::clone(own).without_payload()));
            out.push(Output::SendMessage { to: To::Peer(from), message });
            out.push(Output::Event(EngineEvent::BlockCopied { duty, to: from }));
        }
    }

    /// Publishes the full block that a peer sent at this node's request, unless the block has appeared on chain in the meantime.
    ///
    /// The cluster signs only the blinded block, and the node that built the block keeps the payload. If that node's own publication seems
    /// to have failed, for example because its beacon node has no peers, it hands over the full block for another node to publish.
    pub(super) fn handle_whole_block(
        &mut self,
        from: PeerIndex,
        block: Arc<Proposal>,
        out: &mut Vec<Output>,
    ) {
        let duty = Duty::new(block.slot(), DutyKind::Proposer);
        let is_requested = self.duties.get(&duty).is_some_and(|state| state.whole_blocks.is_requested);
        if !is_requested {
            return;
        }
        let Some(decided) = self.unseen_block(duty) else { return };
        if decided.lacks_attestations() && decided.block_root() == block.block_root() {
            self.duties.state(duty).whole_blocks.copy = Some(block);
            return self.publish_keepers_block(duty, out);
        }
        if !decided.is_blinded_form_of(&block) {
            return out.push(Output::Event(EngineEvent::Fault {
                peer: from,
                duty,
                why: DutyFault::WrongPayload,
            }));
        }
        self.duties.state(duty).whole_blocks.of_peers.insert(from, block);
        let complete =
            self.view().complete(duty.slot, duty.kind).map(|(assignment, one)| (*assignment, one.clone()));
        self.publish_signatures(duty, complete.collect(), out);
    }

    /// Returns the decided blinded block if the cluster has signed it, but no local beacon node has seen it on chain. The node that built
    /// it may have failed to publish it, so this node may have to fetch the full block and do so.
    ///
    /// Returns `None` if there is nothing to fetch: this node already has the payload, an external builder holds it, or the fork is Gloas
    /// or Heze.
    fn unseen_block(&self, duty: Duty) -> Option<&Arc<Proposal>> {
        let state = self.duties.get(&duty)?;
        let block = self.decided_block(duty)?;
        let root = block.block_root();
        let combined = self.view().complete(duty.slot, duty.kind).find(|(_, one)| one.signed.root() == root);
        let by_keepers =
            state.keepers.iter().find(|(_, signing)| signing.is_signed).map(|(key, _)| (*key).into());
        let assignment = combined.map(|(assignment, _)| *assignment).or(by_keepers)?;

        let is_seen = state.is_published(&assignment) || self.heads.announced(root).is_some();
        (state.whole_blocks.lacks_part_of(block) && !is_seen).then_some(block)
    }
}
