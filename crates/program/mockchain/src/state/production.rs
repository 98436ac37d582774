//! Builds the unsigned blocks that the mock beacon nodes return to proposers.

mod packing;

use eth::izar::VrfProof;
use eth::{
    Address, Container as _, DomainType, Fork, Graffiti, Proposal, Root, SignatureBytes, SignedProposal,
    Slot, ValidatorIndex, epoch_root, signing_root,
};
use serde::{Deserialize, Deserializer, de};

use super::super::beacon_node::{BeaconNode, UNKNOWN_PARENT, WRONG_FEE_RECIPIENT};
use super::super::builders::Builder;
use super::super::constants::UNPREPARED_FEE_RECIPIENT;
use super::super::contents::{Filling, PayloadVotes, Plan, XmssParts};
use super::super::fault::BuildFault;
use super::super::rejection::Rejection;
use super::super::tree::Block;
use super::ChainState;
use super::message::Claim;

#[derive(Clone, Debug)]
pub(crate) enum RandaoReveal {
    Signature(SignatureBytes),
    VrfProof(VrfProof),
}

impl<'de> Deserialize<'de> for RandaoReveal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RandaoReveal, D::Error> {
        let bytes: Vec<u8> = const_hex::serde::deserialize(deserializer)?;
        match SignatureBytes::try_from(&bytes[..]) {
            Ok(signature) => Ok(RandaoReveal::Signature(signature)),
            Err(_) => VrfProof::from_ssz(&bytes).map(RandaoReveal::VrfProof).map_err(de::Error::custom),
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct BlockRequest {
    pub(crate) node: BeaconNode,
    pub(crate) slot: Slot,
    pub(crate) randao_reveal: RandaoReveal,
    pub(crate) graffiti: Graffiti,
    /// The Beacon API's `builder_boost_factor`: the percentage by which to multiply a builder's bid before comparing it with the local
    /// payload. The mock chain only distinguishes 0, which rules out a builder's block.
    pub(crate) builder_boost_factor: u64,
    /// The builder with the best bid, from Gloas on.
    pub(crate) winner: Builder,
}

impl ChainState {
    /// Returns the slot's proposer, and the RANDAO reveal to verify, unless that is a valid VRF proof. Fails unless the requested slot is the current one.
    pub(crate) fn randao_claim(
        &self,
        now_ns: i64,
        request: &BlockRequest,
    ) -> Result<(ValidatorIndex, Option<Claim>), Rejection> {
        let slot = request.slot;
        self.check_begun(now_ns, slot)?;
        if slot < self.slot_at(now_ns) || slot == Slot(0) {
            return Err(Rejection::TooLate(slot));
        }
        let proposer = self.schedule.proposer(slot);
        let epoch = self.spec.epoch_of(slot);
        let root = signing_root(epoch_root(epoch), self.spec.domain(DomainType::Randao, epoch));
        let claim = match (&request.randao_reveal, self.spec.has_bls(slot)) {
            (&RandaoReveal::Signature(signature), true) => {
                Some(Claim { keys: vec![self.key(proposer)?], root, signature })
            }
            (RandaoReveal::VrfProof(proof), false) if self.is_reveal(proposer, slot, proof) => None,
            _ => Some(Claim { keys: vec![self.key(proposer)?], root, signature: SignatureBytes::ZERO }),
        };
        Ok((proposer, claim))
    }

    /// Selects the contents of a new block on top of the beacon node's head, including all pending messages. The RANDAO reveal must be
    /// valid.
    pub(crate) fn plan(&self, now_ns: i64, request: &BlockRequest) -> Result<Plan, Rejection> {
        let BlockRequest { node, slot, graffiti, .. } = *request;
        let parent = self.parent_for(self.head_at(&node, now_ns), slot).ok_or(Rejection::TooLate(slot))?;
        let proposer_index = self.schedule.proposer(slot);
        let built_for = self.built_for(proposer_index, request);
        let prepared = || self.fee_recipient(proposer_index, slot).unwrap_or(UNPREPARED_FEE_RECIPIENT);
        let built_on = self.latest_execution(parent, slot);
        let (parent_root, fee_recipient) =
            match (node.behaviour.build_fault, built_for.unwrap_or_else(prepared)) {
                (Some(BuildFault::UnknownParent), fee_recipient) => (UNKNOWN_PARENT, fee_recipient),
                (Some(BuildFault::WrongFeeRecipient), _) => (parent.root, WRONG_FEE_RECIPIENT),
                (_, fee_recipient) => (parent.root, fee_recipient),
            };
        let aggregates = self.waiting_votes(slot, parent, &self.finality_after(parent, slot)?);
        let (randao_reveal, reveal) = match &request.randao_reveal {
            RandaoReveal::Signature(signature) => (*signature, VrfProof::default()),
            RandaoReveal::VrfProof(proof) => (SignatureBytes::ZERO, proof.clone()),
        };
        let signatures = || aggregates.iter().map(|aggregate| self.xmss_signatures(aggregate)).collect();

        Ok(Plan {
            xmss: (!self.spec.has_bls(slot)).then(|| XmssParts { reveal, signatures: signatures() }),
            fork: self.fork_of(slot),
            slot,
            proposer_index,
            parent_root,
            parent_state_root: parent.header.state_root,
            randao_reveal,
            graffiti,
            aggregates,
            exits: self.waiting_exits(&parent.root),
            sync: self.waiting_sync(slot, parent),
            payload_votes: self.waiting_payload_votes(slot, parent),
            payload: self.payload_on(built_on, parent, slot, fee_recipient),
            filling: self.filling(node.number, built_for.is_some()),
            by_builder: built_for.is_some(),
            winner: request.winner,
            builder_domain: self.builder_domain(slot),
            blobs: self.scenario.blobs,
        })
    }

    /// Returns the parameters for the dummy transactions and extra data in a payload from beacon node number `node`. Locally built payloads
    /// differ between beacon nodes. A builder's payload is the same on all of them.
    pub(super) fn filling(&self, node: u8, by_builder: bool) -> Filling {
        Filling { node: if by_builder { 0 } else { node }, kib: self.scenario.payload_kib }
    }

    /// Records that a mock beacon node has built the block with this `root`. The block is ready at `ready_ns`, in nanoseconds since
    /// genesis.
    ///
    /// `kept` is the full unsigned block, which the caller passes if the chain will need it later:
    ///
    /// - Before Gloas, a builder's block is needed to unblind the signed block. It is stored until the end of the next epoch.
    /// - From Gloas on, a self-built block is needed to serve its payload. It is dropped when a block for a later slot is stored.
    pub(crate) fn note_built(
        &mut self,
        request: &BlockRequest,
        root: Root,
        ready_ns: i64,
        kept: Option<Proposal>,
    ) {
        let slot = request.slot;
        let ready_ns = ready_ns - self.spec.slot_start_ns(slot);
        self.messages.builds.entry((slot, root, request.node.number)).or_insert(ready_ns);
        if let Some(proposal) = kept {
            self.built.retain(|_, known| known.fork() < Fork::Gloas || known.slot() >= slot);
            self.built.insert(root, proposal);
        }
    }

    /// Reconstructs the full block from a signed blinded block.
    pub(crate) fn unblind(&self, signed: &SignedProposal) -> Result<SignedProposal, Rejection> {
        let root = signed.block_root();
        let built = self.built.get(&root).ok_or(Rejection::UnknownPayload(root))?;
        Ok(built.clone().sign(signed.signature()))
    }

    /// Returns the fee recipient if a builder builds the requested block, or `None` if the beacon node builds it.
    fn built_for(&self, proposer: ValidatorIndex, request: &BlockRequest) -> Option<Address> {
        let wanted =
            self.scenario.builder && request.builder_boost_factor > 0 && self.spec.has_bls(request.slot);
        if self.fork_of(request.slot) >= Fork::Gloas {
            return self.preferred(request.slot).filter(|_| wanted);
        }
        let registration = self.registrations.get(&proposer);
        registration.filter(|_| wanted).map(|registration| registration.message.fee_recipient)
    }

    /// Returns the pooled payload attestations for the parent block, if the parent is from the previous slot.
    fn waiting_payload_votes(&self, slot: Slot, parent: &Block) -> Vec<PayloadVotes> {
        let before = parent.header.slot;
        if before.0 + 1 != slot.0 || self.fork_of(before) < Fork::Gloas {
            return Vec::new();
        }
        self.payload_pool.aggregates(before, parent.root, &self.schedule.payload_committee(before))
    }

    /// Returns the block to build on in `slot`: the head, or one of its ancestors if the reorg that the test scheduled in `Scenario::reorg`
    /// is due.
    fn parent_for(&self, head: &Block, slot: Slot) -> Option<&Block> {
        let due = self.scenario.reorg.filter(|reorg| reorg.at <= slot && head.header.slot < reorg.at);
        let last = match due {
            Some(reorg) => reorg.at.0 - 1 - reorg.depth,
            None => slot.0.saturating_sub(1),
        };
        self.tree.ancestor(&head.root, Slot(last))
    }
}
