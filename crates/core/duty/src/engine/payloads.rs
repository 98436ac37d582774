//! Distributes the payload envelope of a decided blinded block (Gloas). After the decision, the node that built the block sends the
//! envelope to the other nodes. They sign the envelope once it arrives.

use std::sync::Arc;

use eth::{Fork, Proposal, Root, Slot};
use qbft::PeerIndex;

use super::Engine;
use crate::kinds;
use crate::state::PlannedStep;
use crate::{
    ClientQuery, ClientResponse, Content, Duty, DutyFault, DutyKind, EngineEvent, Output, PeerMessage,
    Reason, RequestId, To,
};

/// How long after consensus on a block this node may delay sending the payload envelope to its peers. The delay lets its partial signature
/// of the block go out first, instead of queueing behind the envelope's upload.
///
/// The delay is limited because this node's validator client may never sign, and the peers' clients may need the envelope before they do.
const ENVELOPE_DELAY_MS: i64 = 250;

impl Engine {
    /// If this node built the decided block, sets a timer of `ENVELOPE_DELAY_MS` to send the block's payload envelope to the peers.
    ///
    /// The envelope normally goes out as soon as this node has signed the block. The timer covers the case that this node's validator
    /// client never signs. The peers still need the envelope then, because their validator clients may request the block together with its
    /// payload.
    pub(super) fn plan_to_send_payload(&mut self, duty: Duty) {
        if self.own_payload(duty).is_some() {
            self.duties.state(duty).planned =
                Some((PlannedStep::SendEnvelope, self.now.plus_ms(ENVELOPE_DELAY_MS)));
        }
    }

    /// Sends the decided block's payload envelope to all peers, if this node built the block. Later calls for the same duty do nothing.
    ///
    /// If this node has a partial signature of the block, send that before calling this. Otherwise the signature would queue behind the
    /// envelope's upload.
    pub(super) fn send_payload(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let Some(message) = self.own_payload(duty) else { return };
        let blocks = &mut self.duties.state(duty).whole_blocks;
        if !blocks.is_sent {
            blocks.is_sent = true;
            out.push(Output::SendMessage { to: To::All, message });
        }
    }

    /// Resends the current slot's payload envelope (Gloas) to a peer that has just connected. Does nothing unless this node built the
    /// decided block and has already sent its envelope.
    pub(super) fn send_payload_again(&self, peer: PeerIndex, out: &mut Vec<Output>) {
        let duty = Duty::new(self.slot_at(self.now), DutyKind::Proposer);
        let was_sent = self.duties.get(&duty).is_some_and(|state| state.whole_blocks.is_sent);
        if was_sent && let Some(message) = self.own_payload(duty) {
            out.push(Output::SendMessage { to: To::Peer(peer), message });
        }
    }

    fn own_payload(&self, duty: Duty) -> Option<PeerMessage> {
        let whole = self.duties.get(&duty)?.whole_blocks.own_of(self.decided_block(duty)?)?;
        let has_envelope = whole.own_payload_root().is_some();
        if has_envelope { Some(PeerMessage::Payload(Arc::clone(whole))) } else { None }
    }

    pub(super) fn decided_block(&self, duty: Duty) -> Option<&Arc<Proposal>> {
        match self.decision(duty)? {
            Content::Proposer { proposal, .. } => Some(proposal),
            _ => None,
        }
    }

    pub(super) fn has_decided_payload(&self, duty: Duty) -> bool {
        let whole = self.duties.get(&duty).zip(self.decided_block(duty));
        whole.is_some_and(|(state, decided)| state.whole_blocks.whole_of(decided).is_some())
    }

    pub(super) fn handle_peer_payload(
        &mut self,
        from: PeerIndex,
        block: Arc<Proposal>,
        out: &mut Vec<Output>,
    ) {
        let duty = Duty::new(block.slot(), DutyKind::Proposer);
        if self.view().fork(duty.slot) < Fork::Gloas || self.has_decided_payload(duty) {
            return;
        }
        self.duties.state(duty).whole_blocks.of_peers.entry(from).or_insert(block);
        self.drop_false_payloads(duty, out);
        if self.has_decided_payload(duty) {
            self.expect_payload(Duty::new(duty.slot, DutyKind::Payload), out);
            self.respond_to_payload_requests(duty.slot, out);
        }
    }

    /// Drops the payload envelopes that do not match the decided block, and reports their senders as faulty. An honest peer's envelope
    /// always matches, because it is sent only after the decision.
    pub(super) fn drop_false_payloads(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let Some(decided) = self.decided_block(duty).cloned() else { return };
        self.duties.state(duty).whole_blocks.of_peers.retain(|peer, whole| {
            let fits = decided.is_blinded_form_of(whole);
            if !fits {
                out.push(Output::Event(EngineEvent::Fault {
                    peer: *peer,
                    duty,
                    why: DutyFault::WrongPayload,
                }));
            }
            fits
        });
    }

    /// Responds to the validator client's request for the payload envelope, or holds the request until the envelope arrives.
    pub(super) fn serve_payload(
        &mut self,
        request: RequestId,
        slot: Slot,
        block: Root,
        out: &mut Vec<Output>,
    ) {
        let duty = Duty::new(slot, DutyKind::Payload);
        match kinds::decided_payload(self.view(), slot, block) {
            Err(Reason::LeaderDidNotPublish) if self.now < self.window.respond_by(duty) => {
                self.hold_request(duty, request, ClientQuery::Payload { slot, block }, out);
            }
            payload => out.push(Output::Respond {
                request,
                response: payload.map_or_else(ClientResponse::Refused, ClientResponse::Payload),
            }),
        }
    }

    fn respond_to_payload_requests(&mut self, slot: Slot, out: &mut Vec<Output>) {
        for (request, query) in self.duties.release(Duty::new(slot, DutyKind::Payload)) {
            self.serve_request(request, query, out);
        }
    }
}
