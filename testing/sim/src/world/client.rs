//! Validator clients: they request data in time, sign it, and submit the signatures.

use cluster::GroupKey;
use duty::{ClientQuery, ClientResponse, Input, RequestId, Signed, Submission, Time};
use eth::{
    AttestationData, CommitteeIndex, Epoch, Proposal, Root, SignatureBytes, SignedVoluntaryExit,
    SingleAttestation, Slot, SubcommitteeIndex, ValidatorIndex, VoluntaryExit,
};

use super::chain::{block_root, validator_index};
use super::fake::key;
use super::{Event, Node, World};
use crate::checker::Invariant;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Client {
    Honest,
    /// It sends no requests.
    Absent,
    /// It submits so many milliseconds late.
    Late(i64),
    /// It sends every request and submission twice.
    Twice,
    /// It signs another head than it received.
    SignsSomethingElse,
    WrongShare,
    /// It uses its partial selection proofs instead of the complete ones.
    OwnProofs,
    /// It requests blocks and selection proofs a slot ahead, as a node does that signs by itself.
    SignsAhead,
    /// It is without some of its keys at times, as a remote signer that restarts.
    LosesKeys,
    /// It signs everything except blocks.
    SignsNoBlocks,
}

impl Client {
    /// The faults that can leave a duty undone.
    pub const ALL: [Client; 6] = [
        Client::Absent,
        Client::Late(1_500),
        Client::Late(9_000),
        Client::Twice,
        Client::SignsSomethingElse,
        Client::WrongShare,
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClientAction {
    Attestation(Slot),
    Block(Slot),
    CommitteeSelections(Epoch),
    SyncSelections(Slot),
    Aggregate(Slot, CommitteeIndex),
    Contribution(Slot, SubcommitteeIndex),
    SyncMessages(Slot),
    /// An exit. It needs no request.
    Exit(Epoch),
    Payload(Slot),
    PayloadVote(Slot),
    /// The preferences of a slot's proposer. They need no request.
    Preferences(Slot),
    /// The proofs for builders of a slot's proposer. They need no request.
    BuilderRequests(Slot),
}

impl World {
    pub(super) fn client_begins_slot(&mut self, node: usize, slot: Slot) {
        self.plan_alike((node, slot, 1), |world| world.client_plans_slot(node, slot));
    }

    fn client_plans_slot(&mut self, node: usize, slot: Slot) {
        let client = self.nodes[node].client;
        let times = match client {
            Client::Absent => 0,
            Client::Twice => 2,
            _ => 1,
        };
        // The client shares its node's clock.
        let slot_start = self.nodes[node].clock.truth(Time(self.spec.slot_start_ns(slot)));
        let begin = slot_start.max(self.now);
        for _ in 0..times {
            if slot.0 > 0 && self.chain.proposer(slot).is_some() {
                let at = begin.plus_ms(self.random.between(5, 100));
                self.schedule(at, Event::Query { node, what: ClientAction::Block(slot) });
            }
            let next = Slot(slot.0 + 1);
            if client == Client::SignsAhead && self.chain.proposer(next).is_some() {
                self.schedule(begin, Event::Query { node, what: ClientAction::Block(next) });
            }
            if !self.chain.attesters(slot).is_empty() {
                let at = begin.plus_ms(self.random.between(2_000, 4_000));
                self.schedule(at, Event::Query { node, what: ClientAction::Attestation(slot) });
            }
            self.client_plans_to_aggregate(node, slot, slot_start, begin);
            self.client_plans_for_payloads(node, slot, slot_start);
        }
    }

    pub(super) fn query(&mut self, node: usize, what: ClientAction) {
        let query = match what {
            ClientAction::Attestation(slot) => {
                ClientQuery::AttestationData { slot, committee: Default::default() }
            }
            ClientAction::Block(slot) => {
                let Some(proposer) = self.chain.proposer(slot) else { return };
                let epoch = self.spec.epoch_of(slot);
                let root = Signed::Randao { epoch }.signing_root(&self.spec);
                ClientQuery::Block { slot, randao_reveal: self.client_signs(node, &proposer.key, root) }
            }
            ClientAction::CommitteeSelections(epoch) => {
                return self.request_committee_selections(node, epoch);
            }
            ClientAction::SyncSelections(slot) => return self.request_sync_selections(node, slot),
            ClientAction::Aggregate(slot, committee) => {
                let Some(data) = self.nodes[node].memory.attested.get(&slot) else {
                    return self.request_after_the_attestation(node, slot, what);
                };
                ClientQuery::Aggregate { slot, data_root: eth::Container::root(data), committee }
            }
            ClientAction::Contribution(slot, subcommittee) => {
                let Some(block) = self.nodes[node].memory.heads.get(&slot).copied() else { return };
                ClientQuery::Contribution { slot, subcommittee, block }
            }
            ClientAction::SyncMessages(slot) => return self.client_requests_head(node, slot),
            ClientAction::Exit(epoch) => return self.client_exits(node, 0, epoch),
            ClientAction::Payload(slot) => {
                let Some(query) = self.payload_query(node, slot) else { return };
                query
            }
            ClientAction::PayloadVote(slot) => ClientQuery::PayloadAttestationData { slot },
            ClientAction::Preferences(slot) => return self.client_prefers(node, slot),
            ClientAction::BuilderRequests(slot) => return self.client_signs_builder_requests(node, slot),
        };
        self.put(node, what, query);
    }

    /// If a client is still waiting for the attestation data when aggregates are due, it requests the aggregate once it has the data.
    fn request_after_the_attestation(&mut self, node: usize, slot: Slot, what: ClientAction) {
        if self.nodes[node].actions.values().any(|(_, open)| *open == ClientAction::Attestation(slot)) {
            self.schedule(self.now.plus_ms(100), Event::Query { node, what });
        }
    }

    pub(super) fn submit(&mut self, node: usize, what: ClientAction, submission: Submission) {
        if let Some(request) = self.request(node, what) {
            self.step(node, Input::Submit { request, submission });
        }
    }

    pub fn put(&mut self, node: usize, what: ClientAction, query: ClientQuery) {
        if let Some(request) = self.request(node, what) {
            self.step(node, Input::Query { request, query });
        }
    }

    pub fn hand_in(&mut self, node: usize, what: ClientAction, submission: Submission) {
        self.submit(node, what, submission);
    }

    fn request(&mut self, node: usize, what: ClientAction) -> Option<RequestId> {
        self.nodes[node].engine.as_ref()?;
        self.requests += 1;
        let request = RequestId(self.requests);
        self.nodes[node].actions.insert(request, (self.now, what));
        Some(request)
    }

    pub(super) fn on_response(&mut self, node: usize, request: RequestId, response: ClientResponse) {
        let requested = self.nodes[node].actions.remove(&request);
        self.checks.ensure(requested.is_some(), Invariant::AtMostOneResponse, || {
            format!("node {node} answers {request:?} twice")
        });
        let Some((_, what)) = requested else { return };
        let is_observed = self.settings.is_observed;
        match response {
            ClientResponse::Refused(_) | ClientResponse::Received(_) | ClientResponse::Aggregators(_)
                if !is_observed => {}
            ClientResponse::Refused(reason) => self.nodes[node].rejections.push((self.now, what, reason)),
            ClientResponse::Received(items) => self.nodes[node].received.push((what, items)),
            ClientResponse::AttestationData(data) => self.client_attests(node, data),
            ClientResponse::Block(proposal) => self.client_proposes(node, &proposal),
            ClientResponse::CommitteeSelections(proofs) => self.client_learns_selections(node, &proofs),
            ClientResponse::SyncSelections(proofs) => self.client_learns_sync_selections(node, &proofs),
            ClientResponse::Aggregate(aggregate) => self.client_aggregates(node, what, &aggregate),
            ClientResponse::Contribution(contribution) => self.client_contributes(node, what, &contribution),
            ClientResponse::Aggregators(verdicts) => self.nodes[node].verdicts.push((what, verdicts)),
            ClientResponse::Payload(payload) => self.client_signs_payload(node, &payload),
            ClientResponse::SyncHead(head) => {
                if let ClientAction::SyncMessages(slot) = what {
                    self.client_signs_the_head(node, slot, head);
                }
            }
            ClientResponse::PayloadAttestationData(data) => self.client_votes_on_payload(node, data),
        }
    }

    fn client_attests(&mut self, node: usize, mut data: AttestationData) {
        self.nodes[node].memory.attested.insert(data.slot, data);
        if self.nodes[node].client == Client::SignsSomethingElse {
            data.beacon_block_root = block_root(data.slot, 77);
        }
        let attestations = self.attestations(node, data);
        self.hand_in_later(
            node,
            ClientAction::Attestation(data.slot),
            Submission::Attestations(attestations),
        );
    }

    pub fn attestations(&self, node: usize, data: AttestationData) -> Vec<SingleAttestation> {
        // The signature covers neither validator nor committee.
        let root = Signed::Attestation { data, validator: None, committee: CommitteeIndex(0) }
            .signing_root(&self.spec);
        let attest = |duty: eth::AttesterDuty| {
            let signature = self.client_signs(node, &GroupKey(duty.pubkey), root);
            let (committee_index, attester_index) = (duty.committee_index, duty.validator_index);
            SingleAttestation { committee_index, attester_index, data, signature }
        };
        let signing = self.chain.attesters(data.slot).into_iter();
        signing
            .filter(|duty| self.client_has_key(node, data.slot, duty.validator_index))
            .map(attest)
            .collect()
    }

    fn client_proposes(&mut self, node: usize, proposal: &Proposal) {
        self.note_decided_block(proposal);
        let Some(proposer) = self.chain.proposer(proposal.slot()) else { return };
        let is_refused = self.nodes[node].rules.needs_full_blocks && proposal.is_payload_held();
        if is_refused
            || self.nodes[node].client == Client::SignsNoBlocks
            || !self.client_has_key(node, proposer.slot, proposer.validator)
        {
            return;
        }
        let proposal = match self.nodes[node].client {
            Client::SignsSomethingElse => self.chain.block(
                proposal.slot(),
                proposal.randao_reveal().signature().expect("the worlds end before Izar"),
                Root([9; 32]),
                proposal.fee_recipient(),
            ),
            _ => proposal.clone(),
        };
        if proposal.is_self_built() {
            self.nodes[node].memory.blocks.insert(proposer.slot, proposal.block_root());
            let after_ms = self.random.between(40, 80);
            let what = ClientAction::Payload(proposer.slot);
            self.schedule(self.now.plus_ms(after_ms), Event::Query { node, what });
        }
        let root = Signed::Block(proposal.clone().into()).signing_root(&self.spec);
        let block = proposal.sign(self.client_signs(node, &proposer.key, root));
        self.hand_in_later(node, ClientAction::Block(proposer.slot), Submission::Block(Box::new(block)));
    }

    pub fn client_exits(&mut self, node: usize, validator: u8, epoch: Epoch) {
        let message = VoluntaryExit { epoch, validator_index: validator_index(validator) };
        let root = Signed::Exit(message).signing_root(&self.spec);
        let signature = self.client_signs(node, &key(validator), root);
        let exit = Submission::Exit(SignedVoluntaryExit { message, signature });
        self.hand_in(node, ClientAction::Exit(epoch), exit);
    }

    pub(super) fn hand_in_later(&mut self, node: usize, what: ClientAction, submission: Submission) {
        let late_ms = if let Client::Late(ms) = self.nodes[node].client { ms } else { 0 };
        let at = self.now.plus_ms(late_ms + self.random.between(2, 30));
        if self.nodes[node].client == Client::Twice {
            let submission = Box::new(submission.clone());
            self.schedule(at.plus_ms(1), Event::Submit { node, what, submission });
        }
        self.schedule(at, Event::Submit { node, what, submission: Box::new(submission) });
    }

    pub(super) fn client_has_key(&self, node: usize, slot: Slot, validator: ValidatorIndex) -> bool {
        self.nodes[node].client != Client::LosesKeys || !(slot.0 + validator.0).is_multiple_of(3)
    }

    pub fn client_signs(&self, node: usize, key: &GroupKey, root: Root) -> SignatureBytes {
        let Node { peer, client, .. } = &self.nodes[node];
        let holds = if *client == Client::WrongShare { (peer + 1) % self.settings.nodes } else { *peer };
        self.cryptography.sign(key, share(holds), root)
    }
}

pub fn share(node: usize) -> bls::ShareIndex {
    bls::ShareIndex::new(u8::try_from(node + 1).expect("a few nodes"))
        .expect("a position plus one is not zero")
}
