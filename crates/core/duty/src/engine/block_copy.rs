//! Republishes a blinded block that does not appear on chain. A beacon node that has lost its peers still accepts a block, so only the
//! other nodes can detect the failure. They request the full block, and one of them publishes it (docs/protocol/fast-protocol.md, rule 2).

use std::sync::Arc;

use eth::{Proposal, Root, Slot};
use qbft::{PeerIndex, Time};

use super::Engine;
use crate::held_payload::needs_payload;
use crate::state::PlannedStep;
use crate::{Duty, DutyFault, DutyKind, EngineEvent, Output, PeerMessage, To};

/// A signed block gets this fraction of a slot (1/n) to reach this node's beacon nodes before a copy is requested.
const SPREADING_PART: i64 = 12;

/// A copy of a block is not requested before this fraction (1/n) of its slot has passed. It can still be published in time then, and an
/// earlier copy would more often race with a publication in progress.
const EARLIEST_PART: i64 = 6;

impl Engine {
    /// Schedules a request for the full block once its signature is complete, if only another node has the payload to publish it.
    pub(super) fn plan_to_request_block(&mut self, duty: Duty) {
        if self.unseen_block(duty).is_some() {
            let after = |time: Time, part: i64| Time(time.0.saturating_add(self.window.slot_ns() / part));
            let propagated_at = after(self.now, SPREADING_PART);
            let earliest = after(self.window.slot_start(duty.slot), EARLIEST_PART);
            let at = propagated_at.max(earliest);
            self.duties.state(duty).planned = Some((PlannedStep::RequestBlock, at));
        }
    }

    /// Requests the full block from all peers, since the leader may have proposed another node's block. A node without a healthy beacon
    /// node skips this: it could neither see the block nor publish it.
    pub(super) fn request_block(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let Some(root) = self.unseen_block(duty).map(|block| block.block_root()) else { return };
        let state = self.duties.state(duty);
        if !state.is_decided_while_unhealthy && !state.whole_blocks.is_requested {
            state.whole_blocks.is_requested = true;
            let message = PeerMessage::BlockRequest { slot: duty.slot, root };
            out.push(Output::SendMessage { to: To::All, message });
        }
    }

    /// Handles a peer's request for this node's full block, and sends a single copy once f + 1 peers have requested it. Fewer requests may
    /// come from Byzantine peers or faulty beacon nodes.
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
        let is_requested_for =
            |own: &&Arc<Proposal>| own.block_root() == root && own.own_payload_root().is_none();
        let Some(own) = blocks.own.as_ref().filter(is_requested_for) else { return };
        let is_new_requester = blocks.requesters.insert(from);
        if is_new_requester && blocks.requesters.len() == needed {
            let message = PeerMessage::WholeBlock(Arc::clone(own));
            out.push(Output::SendMessage { to: To::Peer(from), message });
            out.push(Output::Event(EngineEvent::BlockCopied { duty, to: from }));
        }
    }

    /// Publishes the full block that this node requested from its peers, unless it has appeared on chain in the meantime.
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

    /// Returns the decided block if its signature is complete, this node does not have its payload, and no beacon node has seen it.
    fn unseen_block(&self, duty: Duty) -> Option<&Arc<Proposal>> {
        let state = self.duties.get(&duty)?;
        let block = self.decided_block(duty)?;
        let root = block.block_root();
        let (assignment, _) =
            self.view().complete(duty.slot, duty.kind).find(|(_, one)| one.signed.root() == root)?;
        let is_seen = state.signatures.is_published(assignment) || self.heads.announced(root).is_some();
        if !needs_payload(block) || self.has_decided_payload(duty) || is_seen {
            return None;
        }
        Some(block)
    }
}
