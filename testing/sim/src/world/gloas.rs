//! What Gloas brings: payloads apart from their blocks, votes on them, and preferences of proposers.

use cluster::GroupKey;
use duty::{ClientQuery, PayloadMember, Signed, Submission};
use eth::containers::block::{Body, Contents};
use eth::containers::gloas::{ExecutionRequests, SELF_BUILD};
use eth::containers::minimal::gloas::{BeaconBlock, BlockContents};
use eth::containers::minimal::heze;
use eth::{
    Address, BuilderRequestAuth, Container as _, Epoch, Fork, OwnPayload, PayloadAttestationData,
    PayloadAttestationMessage, PayloadSignature, Proposal, ProposerPreferences, Root, SignatureBytes,
    SignedBuilderRequestAuth, SignedProposerPreferences, Slot,
};

use super::beacon::{Beacon, Builds, SeenBlock};
use super::chain::{Chain, TRANSACTION, block_root};
use super::client::{Client, ClientAction};
use super::{Event, World};

/// Slots before a proposal from which on clients send its preferences.
const PREFERENCES_AHEAD: u64 = 3;

const BUILDERS: [&str; 2] = ["one.example", "other.example"];

impl Chain {
    pub fn is_gloas(&self, slot: Slot) -> bool {
        self.spec.fork_at(self.spec.epoch_of(slot)) >= Fork::Gloas
    }

    pub fn payload_members(&self, slot: Slot) -> Vec<PayloadMember> {
        if !self.is_gloas(slot) {
            return Vec::new();
        }
        let member = |duty: eth::AttesterDuty| PayloadMember {
            slot,
            key: GroupKey(duty.pubkey),
            validator: duty.validator_index,
        };
        self.attesters(slot).into_iter().map(member).collect()
    }

    /// The head that a beacon node votes for since Gloas, and whether it says that the payload is there.
    pub(super) fn voted_head(&self, slot: Slot, beacon: &Beacon) -> (Root, u64) {
        let before = || self.head_root(Slot(slot.0.saturating_sub(1)), beacon);
        let (head_slot, branch) = self.tip(slot, beacon);
        let head = block_root(head_slot, branch);
        match beacon.seen {
            _ if head_slot < slot => (head, self.is_gloas(slot).into()),
            _ if !self.is_gloas(slot) => (head, 0),
            SeenBlock::Full | SeenBlock::Empty => (head, 0),
            SeenBlock::TooEarly => (head, 1),
            SeenBlock::Missing => (before(), 1),
            SeenBlock::MissingAfterEmpty => (before(), 0),
        }
    }

    /// What a beacon node votes on the payload of a slot; none without a block.
    pub(super) fn payload_vote(&self, slot: Slot, beacon: &Beacon) -> Option<PayloadAttestationData> {
        let is_there = beacon.seen != SeenBlock::Empty;
        (!beacon.seen.is_missing() && self.tip(slot, beacon).0 == slot).then(|| PayloadAttestationData {
            beacon_block_root: self.head_root(slot, beacon),
            slot,
            payload_present: is_there,
            blob_data_available: is_there,
        })
    }

    /// A block of the slot's proposer, with its payload beside it. The block shows one fee recipient, and the payload pays the other.
    pub(crate) fn block_with_payload(
        &self,
        slot: Slot,
        randao_reveal: SignatureBytes,
        parent: Root,
        (shown, fees): (Address, Address),
        builds: Builds,
    ) -> Proposal {
        let block = self.bare_block(slot, randao_reveal, parent, (SELF_BUILD, shown));
        let mut contents = BlockContents { block, ..BlockContents::default() };
        if let Builds::Blobs(count) = builds {
            let (count, bid) =
                (usize::from(count), &mut contents.block.body.signed_execution_payload_bid.message);
            bid.blob_kzg_commitments = vec![Default::default(); count].into();
            contents.kzg_proofs = vec![Default::default(); 128 * count].try_into().expect("a few blobs");
            contents.blobs = vec![Default::default(); count].try_into().expect("a few blobs");
        }
        let built_on =
            if builds == Builds::WithoutParentsPayload { EARLIER_PAYLOAD } else { PARENTS_PAYLOAD };
        contents.block.body.signed_execution_payload_bid.message.parent_block_hash = built_on;
        let envelope = &mut contents.execution_payload_envelope;
        envelope.payload.parent_hash = built_on;
        envelope.builder_index = SELF_BUILD;
        envelope.parent_beacon_block_root = parent;
        (envelope.payload.slot_number, envelope.payload.fee_recipient) = (slot.0, fees);
        if builds != Builds::EmptyPayload {
            envelope.payload.transactions =
                vec![TRANSACTION.to_vec().try_into().expect("it is short")].into();
        }
        match self.spec.fork_at_slot(slot) {
            Fork::Heze => linked::<heze::BeaconBlockBody>(contents.upgrade()),
            _ => linked(contents),
        }
    }

    /// A block whose payload a builder has. Its bid pays so many Gwei to that address.
    pub(super) fn block_of_builder(
        &self,
        slot: Slot,
        randao_reveal: SignatureBytes,
        parent: Root,
        (fees, gwei): (Address, u64),
    ) -> Proposal {
        let mut block = self.bare_block(slot, randao_reveal, parent, (5, fees));
        block.body.signed_execution_payload_bid.message.value = gwei;
        self.without_payload(block)
    }

    /// A block whose bid only promises so many Gwei. The engine itself verifies a bid, so this signature is real.
    pub(super) fn block_with_promise(
        &self,
        slot: Slot,
        randao_reveal: SignatureBytes,
        parent: Root,
        fees: Address,
        builder: u8,
        gwei: u64,
    ) -> Proposal {
        let mut block = self.bare_block(slot, randao_reveal, parent, (builder.into(), fees));
        let bid = &mut block.body.signed_execution_payload_bid;
        bid.message.execution_payment = gwei;
        let domain = self.spec.domain(eth::DomainType::BeaconBuilder, self.spec.epoch_of(slot));
        let root = eth::signing_root(bid.message.root(), domain);
        bid.signature = SignatureBytes(builder_secret(builder).sign(root.as_bytes()).to_bytes());
        self.without_payload(block)
    }

    fn bare_block(
        &self,
        slot: Slot,
        randao_reveal: SignatureBytes,
        parent: Root,
        (builder, fees): (u64, Address),
    ) -> BeaconBlock {
        let mut block = BeaconBlock { slot, parent_root: parent, ..BeaconBlock::default() };
        block.proposer_index = self.proposer(slot).map(|proposer| proposer.validator).unwrap_or_default();
        block.body.randao_reveal = randao_reveal;
        block.body.graffiti.0 = self.graffiti;
        let bid = &mut block.body.signed_execution_payload_bid.message;
        (bid.builder_index, bid.fee_recipient, bid.slot) = (builder, fees, slot);
        bid.execution_requests_root = match self.spec.fork_at_slot(slot) {
            Fork::Heze => eth::containers::heze::ExecutionRequests::default().root(),
            _ => ExecutionRequests::default().root(),
        };
        block
    }

    /// The block alone, in the containers of its slot's fork.
    fn without_payload(&self, block: BeaconBlock) -> Proposal {
        let proposal = match self.spec.fork_at_slot(block.slot) {
            Fork::Heze => Proposal::new::<heze::BeaconBlock>(Fork::Heze, &block.upgrade()),
            _ => Proposal::new(Fork::Gloas, &block),
        };
        proposal.expect("the fork has these containers")
    }
}

/// Makes the envelope name its block.
fn linked<B: Body>(mut contents: Contents<B, B::Requests>) -> Proposal {
    contents.execution_payload_envelope.beacon_block_root = contents.block.root();
    Proposal::new(B::FORK, &contents).expect("the fork has these containers")
}

/// The hash of the payload of every parent, and that of the payload before it.
pub(super) const PARENTS_PAYLOAD: eth::Hash32 = eth::Hash32([0; 32]);
const EARLIER_PAYLOAD: eth::Hash32 = eth::Hash32([1; 32]);

fn builder_secret(builder: u8) -> bls::SecretKey {
    let mut bytes = [1; 32];
    bytes[31] = builder;
    bls::SecretKey::from_bytes(&bytes).expect("it is below the group's order")
}

impl World {
    pub fn trust_builder(&mut self, node: usize, builder: u8, trusted_gwei: u64) {
        let key = eth::PublicKeyBytes(builder_secret(builder).public_key().to_bytes());
        let url = "https://builder.example".to_owned();
        let listed = cluster::builders::Builder { url, data: vec![builder], keys: vec![key], trusted_gwei };
        let list = cluster::builders::BuilderList { timestamp: 1, builders: vec![listed] };
        self.inject(node, duty::Input::Builders(list));
    }

    /// Schedules the client's requests of a slot that only Gloas has.
    pub(super) fn client_plans_for_payloads(&mut self, node: usize, slot: Slot, slot_start: duty::Time) {
        let later = (slot.0 + 1..=slot.0 + PREFERENCES_AHEAD).map(Slot);
        for proposal in later.filter(|slot| self.chain.is_gloas(*slot)).collect::<Vec<_>>() {
            if self.chain.proposer(proposal).is_some() {
                let at = slot_start.plus_ms(self.random.between(1_000, 2_000)).max(self.now);
                self.schedule(at, Event::Query { node, what: ClientAction::Preferences(proposal) });
                self.schedule(at, Event::Query { node, what: ClientAction::BuilderRequests(proposal) });
            }
        }
        if !self.chain.payload_members(slot).is_empty() {
            let due_ms = self.spec.payload_due_ns() / 1_000_000;
            let at = slot_start.plus_ms(due_ms + self.random.between(0, 100)).max(self.now);
            self.schedule(at, Event::Query { node, what: ClientAction::PayloadVote(slot) });
        }
    }

    pub(super) fn payload_query(&self, node: usize, slot: Slot) -> Option<ClientQuery> {
        let block = self.nodes[node].memory.blocks.get(&slot).copied()?;
        Some(ClientQuery::Payload { slot, block })
    }

    pub(super) fn client_signs_payload(&mut self, node: usize, payload: &OwnPayload) {
        let slot = payload.slot();
        let Some(proposer) = self.chain.proposer(slot) else { return };
        if !self.client_has_key(node, slot, proposer.validator) {
            return;
        }
        let is_other = self.nodes[node].client == Client::SignsSomethingElse;
        let root = if is_other { Root([9; 32]) } else { payload.root() };
        let signing_root = Signed::Payload { slot, root }.signing_root(&self.spec);
        let signature = self.client_signs(node, &proposer.key, signing_root);
        let signed = Submission::Payload(PayloadSignature { slot, root, signature });
        self.hand_in_later(node, ClientAction::Payload(slot), signed);
    }

    pub(super) fn client_votes_on_payload(&mut self, node: usize, mut data: PayloadAttestationData) {
        let slot = data.slot;
        self.checks.given(node, (ClientAction::PayloadVote(slot), Root::ZERO), data.root());
        if self.nodes[node].client == Client::SignsSomethingElse {
            data.payload_present = !data.payload_present;
        }
        let members = self.chain.payload_members(slot).into_iter();
        let members = members.filter(|member| self.client_has_key(node, slot, member.validator));
        let vote = |member: PayloadMember| {
            let signed = Signed::PayloadAttestation { data, validator: member.validator };
            let signature = self.client_signs(node, &member.key, signed.signing_root(&self.spec));
            PayloadAttestationMessage { validator_index: member.validator, data, signature }
        };
        let votes = members.map(vote).collect();
        self.hand_in_later(node, ClientAction::PayloadVote(slot), Submission::PayloadAttestations(votes));
    }

    /// Makes the validator client sign the proposer preferences for a later slot.
    pub(super) fn client_prefers(&mut self, node: usize, slot: Slot) {
        let chain = self.chain_of(node);
        let Some(proposer) = chain.proposer(slot) else { return };
        if !self.nodes[node].has_beacon() || !self.client_has_key(node, slot, proposer.validator) {
            return;
        }
        let message = ProposerPreferences {
            dependent_root: chain.dependent_root(Epoch(self.spec.epoch_of(slot).0 + 1)),
            proposal_slot: slot,
            validator_index: proposer.validator,
            fee_recipient: self.nodes[node].latest_recipient(),
            target_gas_limit: 60_000_000,
        };
        let root = Signed::ProposerPreferences(message).signing_root(&self.spec);
        let signature = self.client_signs(node, &proposer.key, root);
        let preferences = vec![SignedProposerPreferences { message, signature }];
        self.hand_in_later(
            node,
            ClientAction::Preferences(slot),
            Submission::ProposerPreferences(preferences),
        );
    }
    pub(super) fn client_signs_builder_requests(&mut self, node: usize, slot: Slot) {
        let Some(proposer) = self.chain_of(node).proposer(slot) else { return };
        if !self.client_has_key(node, slot, proposer.validator) {
            return;
        }
        let request = |builder: &str| {
            let data = builder.as_bytes().to_vec().try_into().expect("a short name");
            let message = BuilderRequestAuth { data, slot };
            let root = Signed::BuilderRequest(message.clone()).signing_root(&self.spec);
            SignedBuilderRequestAuth { message, signature: self.client_signs(node, &proposer.key, root) }
        };
        let requests = BUILDERS.map(request).into();
        self.hand_in_later(node, ClientAction::BuilderRequests(slot), Submission::BuilderRequests(requests));
    }
}
