//! Validates payloads that are published separately from their blocks, by the rules of the `execution_payload` topic (Gloas).

use bls::Signature;
use eth::containers::envelope::{Blobs, CellProofs};
use eth::{
    AttestationData, CommitteeIndex, Fork, PayloadEnvelope, Root, SignatureBytes, SignedPayloadEnvelope,
    Slot, signing_root,
};

use super::super::constants::BODIES_KEPT;
use super::super::contents::belong_together;
use super::super::event::Event;
use super::super::history::Seen;
use super::super::known::fingerprint;
use super::super::message_log::Revealed;
use super::super::rejection::Rejection;
use super::super::tree::{Block, ExecutionBlock, Promised};
use super::ChainState;
use super::message::{Claim, Taken, ValidatorMessage, holding};

/// A signed execution payload envelope that was submitted to the chain and is waiting to be validated.
pub(crate) struct ReceivedPayload {
    signed: SignedPayloadEnvelope,
    blobs: BlobSource,
    fingerprint: Root,
}

/// Whether an execution payload's blobs were submitted with it, or must come from the beacon node that built the block.
pub(crate) enum BlobSource {
    Included((CellProofs, Blobs)),
    /// The payload was submitted without blobs to the beacon node with this number. It is accepted only if that node built the block, and
    /// so already has the blobs.
    BeaconNode(u8),
}

impl ReceivedPayload {
    pub(crate) fn new(signed: SignedPayloadEnvelope, blobs: BlobSource) -> ReceivedPayload {
        let fingerprint = fingerprint(&signed.to_ssz());
        ReceivedPayload { signed, blobs, fingerprint }
    }

    pub(crate) fn slot(&self) -> Slot {
        self.signed.message.slot()
    }

    /// Rejects a resubmitted payload if the request has no blobs and the receiving beacon node did not build the payload. Such a beacon
    /// node has no blobs to publish. It would reject a first submission for the same reason.
    ///
    /// The rejection does not mean that the sender misbehaved. A Phalanx node may resubmit a payload because its own beacon node has not
    /// seen the payload yet.
    pub(crate) fn check_copy(&self, state: &ChainState) -> Result<(), Rejection> {
        if state.known.contains(self.slot(), &self.fingerprint) {
            self.check_blobs_are_there(state)
        } else {
            Ok(())
        }
    }

    fn check_blobs_are_there(&self, state: &ChainState) -> Result<(), Rejection> {
        match self.blobs {
            BlobSource::BeaconNode(node) if !state.messages.has_built(node, self.slot(), self.block()) => {
                Err(Rejection::NotBuiltHere(self.block()))
            }
            _ => Ok(()),
        }
    }

    fn block(&self) -> Root {
        self.signed.message.block_root()
    }
}

impl ValidatorMessage for ReceivedPayload {
    fn name(&self) -> String {
        format!("payload of block {} of slot {}", self.block(), self.slot())
    }

    fn claims(&self, state: &ChainState, _arrived_ns: i64) -> Result<Vec<Claim>, Rejection> {
        if state.known.contains(self.slot(), &self.fingerprint) {
            return Ok(Vec::new());
        }
        self.check_blobs_are_there(state)?;
        let block = state.check_promised(self)?;
        let keys = vec![state.key(block.header.proposer_index)?];
        let root = signing_root(self.signed.message.root(), state.builder_domain(block.header.slot));
        Ok(vec![Claim { keys, root, signature: self.signed.signature }])
    }

    fn take(&self, state: &mut ChainState, arrived_ns: i64, signatures: &[Option<Signature>]) -> Taken {
        if state.known.contains(self.slot(), &self.fingerprint) {
            return Ok((Seen::Before, None));
        }
        let proposer = state.check_promised(self)?.header.proposer_index;
        holding(signatures, 0, Rejection::WrongSignature(proposer))?;
        state.known.insert(self.slot(), self.fingerprint);
        let event = state.reveal(self.signed.clone(), arrived_ns);
        Ok((Seen::New, event))
    }
}

impl ChainState {
    fn check_promised(&self, received: &ReceivedPayload) -> Result<&Block, Rejection> {
        let (message, root) = (&received.signed.message, received.block());
        let block = self.tree.block(&root).ok_or(Rejection::UnknownBlock(root))?;
        let promised = block.promised.as_ref().ok_or(Rejection::UnknownBlock(root))?;
        if promised.payload.builder.is_some() {
            return Err(Rejection::WrongPayload("builder"));
        }
        if let Some(what) = difference(message, &promised.payload.envelope(root)) {
            return Err(Rejection::WrongPayload(what));
        }
        let belong = match &received.blobs {
            BlobSource::Included((proofs, blobs)) => belong_together(&promised.commitments, proofs, blobs),
            BlobSource::BeaconNode(_) => self.built.contains_key(&root),
        };
        if belong { Ok(block) } else { Err(Rejection::WrongPayload("blobs")) }
    }

    /// Adds the payload of a known block.
    ///
    /// If the payload arrived before its deadline, logs as rejected any payload attestation that has already reported it as absent. That
    /// validator should have waited for the deadline.
    fn reveal(&mut self, signed: SignedPayloadEnvelope, arrived_ns: i64) -> Option<Event> {
        let root = signed.message.block_root();
        let event = {
            self.tree.reveal(&root, arrived_ns);
            let block = self.tree.block(&root)?;
            let is_head = self.tree.head().root == root;
            Event::Payload {
                slot: block.header.slot,
                block: root,
                builder_index: signed.message.builder_index(),
                block_hash: block.execution.hash,
                head: is_head.then(|| Box::new(self.head_event(block))),
            }
        };
        let slot = signed.message.slot();
        let revealed = Revealed {
            arrived_ns: arrived_ns - self.spec.slot_start_ns(slot),
            block: root,
            by_builder: signed.message.builder_index() != eth::containers::gloas::SELF_BUILD,
        };
        self.messages.payloads.entry(slot).or_insert(revealed);
        self.payloads.push_back(signed);
        if self.payloads.len() > BODIES_KEPT {
            self.payloads.pop_front();
        }
        if revealed.arrived_ns < self.spec.payload_due_ns() {
            self.name_denials(slot, root);
        }
        Some(event)
    }

    /// Publishes the block's payload if it is a builder's. Builders do so as soon as they see the block.
    pub(super) fn reveal_of_builder(&mut self, root: Root, arrived_ns: i64) -> Option<Event> {
        let promised = self.tree.block(&root)?.promised.as_ref()?;
        promised.payload.builder?;
        // Nobody checks its signature here.
        let signed = promised.payload.envelope(root).sign(SignatureBytes::ZERO);
        self.reveal(signed, arrived_ns)
    }

    /// Returns a block's separately published payload, if it is recent enough to be kept.
    pub(crate) fn payload(&self, block: &Root) -> Option<&SignedPayloadEnvelope> {
        self.payloads.iter().find(|signed| signed.message.block_root() == *block)
    }

    /// Returns the payload that a beacon node built for `block`. It is kept only until a block is built for a later slot.
    pub(crate) fn produced_payload(&self, node: u8, slot: Slot, block: &Root) -> Option<PayloadEnvelope> {
        let proposal = self.built.get(block).filter(|_| self.messages.has_built(node, slot, *block))?;
        Some(proposal.own_payload()?.envelope())
    }

    /// Returns the execution block that a payload in `slot` builds on: the parent's payload if that arrived in time, or else the preceding
    /// payload.
    pub(super) fn latest_execution(&self, parent: &Block, slot: Slot) -> ExecutionBlock {
        let Some(promised) = &parent.promised else { return parent.execution };
        let begun_ns = self.spec.slot_start_ns(parent.header.slot);
        let is_next = parent.header.slot.0 + 1 == slot.0;
        let until_ns =
            if is_next { begun_ns + self.spec.payload_due_ns() } else { self.spec.slot_start_ns(slot) };
        let is_there = promised.arrived_ns.is_some_and(|arrived_ns| arrived_ns < until_ns);
        if is_there { parent.execution } else { parent.execution_parent }
    }

    /// Returns the `index` for attestation data in `slot`. Since Gloas, it is 1 if the head is from an earlier slot and its payload has
    /// arrived. Otherwise it is 0.
    pub(super) fn payload_index(&self, head: &Block, slot: Slot) -> CommitteeIndex {
        let is_reported = self.fork_of(slot) >= Fork::Gloas && head.header.slot < slot;
        let arrived = head.promised.as_ref().and_then(|promised| promised.arrived_ns);
        CommitteeIndex(u64::from(is_reported && arrived.is_some()))
    }

    /// Checks the attestation data's `index`. Since Gloas, it must be 1 if `head` is from an earlier slot and its payload has arrived, and
    /// otherwise 0.
    ///
    /// If that payload arrived only after the attestation's slot began, 0 is accepted too.
    pub(super) fn check_index(&self, data: &AttestationData, head: &Block) -> Result<(), Rejection> {
        let expected = self.payload_index(head, data.slot);
        let came_meanwhile = |promised: &Promised| {
            promised.arrived_ns.is_some_and(|arrived_ns| arrived_ns >= self.spec.slot_start_ns(data.slot))
        };
        let is_right =
            data.index == expected || (expected.0 == 1 && head.promised.as_ref().is_some_and(came_meanwhile));
        if is_right { Ok(()) } else { Err(Rejection::DataIndex { expected: expected.0 }) }
    }
}

/// Returns the name of the part in which two payload envelopes differ, or `None` if they are equal.
fn difference(found: &PayloadEnvelope, expected: &PayloadEnvelope) -> Option<&'static str> {
    match () {
        () if found == expected => None,
        () if found.builder_index() != expected.builder_index() => Some("builder"),
        () if found.payload().block_hash != expected.payload().block_hash => Some("block hash"),
        () if found.payload() == expected.payload() => Some("requests or roots"),
        () => Some("content"),
    }
}
