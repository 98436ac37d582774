//! Validator clients as aggregators and sync committee members: they request complete selection proofs, sign the head, and
//! aggregate if the proof selects them.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use duty::{Assignment, ClientQuery, Duty, DutyKind, Signed, Submission, Time};
use eth::{
    AggregateAndProof, AggregatorQuery, Attestation, AttestationData, AttesterDuty, BeaconCommitteeSelection,
    ContributionAndProof, Epoch, Root, SignatureBytes, Slot, SubcommitteeIndex, SyncAggregatorSelectionData,
    SyncCommitteeContribution, SyncCommitteeMessage, SyncCommitteeSelection, ValidatorIndex,
};

use super::chain::block_root;
use super::client::{Client, ClientAction};
use super::fake::key;
use super::{Event, World};

/// What a validator client keeps. A crash of its node does not change it.
#[derive(Debug, Default)]
pub struct Memory {
    /// The latest head that the node has announced in place of its beacon node.
    pub(super) peers_head: Option<(Slot, Root)>,
    pub selections: BTreeMap<(Slot, ValidatorIndex), SignatureBytes>,
    pub sync_selections: BTreeMap<(Slot, SubcommitteeIndex, ValidatorIndex), SignatureBytes>,
    pub attested: BTreeMap<Slot, AttestationData>,
    pub heads: BTreeMap<Slot, Root>,
    /// The blocks that it signed, whose payloads it has to sign too.
    pub blocks: BTreeMap<Slot, Root>,
}

const AGGREGATES_MS: i64 = 8_000;

impl World {
    /// Schedules the client's requests of a slot for aggregation and the sync committee.
    pub(super) fn client_plans_to_aggregate(
        &mut self,
        node: usize,
        slot: Slot,
        slot_start: Time,
        begin: Time,
    ) {
        let plan = |world: &mut World, from: Time, within: (i64, i64), what| {
            let at = from.plus_ms(world.random.between(within.0, within.1)).max(begin);
            world.schedule(at, Event::Query { node, what });
        };
        let epoch = self.spec.epoch_of(slot);
        if slot == self.spec.first_slot(epoch) {
            for epoch in [epoch, Epoch(epoch.0 + 1)] {
                plan(self, slot_start, (50, 300), ClientAction::CommitteeSelections(epoch));
            }
        }
        if !self.chain.signing_members(slot).is_empty() {
            plan(self, slot_start, (5, 100), ClientAction::SyncSelections(slot));
            // A client signs when the block has come, or else when the messages are due.
            let due_ms = self.spec.sync_message_due_ns(slot) / 1_000_000;
            let signs_ms = self.nodes[node].beacon.block_ms.map(|block_ms| block_ms.min(due_ms));
            plan(
                self,
                slot_start,
                signs_ms.map_or((2_000, 4_000), |ms| (ms + 1, ms + 10)),
                ClientAction::SyncMessages(slot),
            );
        }
        let next = Slot(slot.0 + 1);
        if self.nodes[node].client == Client::SignsAhead && !self.chain.signing_members(next).is_empty() {
            plan(self, slot_start, (8_000, 11_000), ClientAction::SyncSelections(next));
        }
        let committees: BTreeSet<_> =
            self.chain.attesters(slot).iter().map(|duty| duty.committee_index).collect();
        for committee in committees {
            plan(
                self,
                slot_start,
                (AGGREGATES_MS, AGGREGATES_MS + 100),
                ClientAction::Aggregate(slot, committee),
            );
        }
        let members = self.chain.signing_members(slot);
        let subcommittees: BTreeSet<_> =
            members.into_iter().flat_map(|member| member.subcommittees).collect();
        for subcommittee in subcommittees {
            let what = ClientAction::Contribution(slot, subcommittee);
            plan(self, slot_start, (AGGREGATES_MS, AGGREGATES_MS + 100), what);
        }
    }

    pub fn selections(&self, node: usize, epoch: Epoch) -> Vec<BeaconCommitteeSelection> {
        let first = self.spec.first_slot(epoch).0;
        let slots = (first..first + self.spec.slots_per_epoch).map(Slot);
        let on_duty = slots.flat_map(|slot| self.chain.attesters(slot));
        let on_duty = on_duty.filter(|duty| self.client_has_key(node, duty.slot, duty.validator_index));
        on_duty.map(|duty| self.selection(node, &duty)).collect()
    }

    pub fn selection(&self, node: usize, duty: &AttesterDuty) -> BeaconCommitteeSelection {
        let AttesterDuty { slot, validator_index, .. } = *duty;
        let signed = Signed::CommitteeSelection { slot, validator: validator_index };
        let root = signed.signing_root(&self.spec);
        let selection_proof = self.client_signs(node, &GroupKey(duty.pubkey), root);
        BeaconCommitteeSelection { validator_index, slot, selection_proof }
    }

    /// Returns an epoch's partial selection proofs, in the form used by clients that query which validators aggregate.
    fn aggregator_queries(&self, node: usize, epoch: Epoch) -> Vec<AggregatorQuery> {
        let first = self.spec.first_slot(epoch).0;
        let slots = (first..first + self.spec.slots_per_epoch).map(Slot);
        let query = |duty: AttesterDuty| AggregatorQuery {
            validator_index: duty.validator_index,
            committee_index: duty.committee_index,
            committees_at_slot: duty.committees_at_slot,
            slot: duty.slot,
            slot_signature: self.selection(node, &duty).selection_proof,
        };
        slots.flat_map(|slot| self.chain.attesters(slot)).map(query).collect()
    }

    pub(super) fn request_committee_selections(&mut self, node: usize, epoch: Epoch) {
        let selections = self.selections(node, epoch);
        let size = if self.settings.one_selection_per_request { 1 } else { selections.len().max(1) };
        for batch in selections.chunks(size) {
            let query = ClientQuery::CommitteeSelections(batch.to_vec());
            self.put(node, ClientAction::CommitteeSelections(epoch), query);
        }
        if self.settings.queries_aggregators {
            let queries = self.aggregator_queries(node, epoch);
            self.put(node, ClientAction::CommitteeSelections(epoch), ClientQuery::Aggregators(queries));
        }
    }

    pub fn sync_selections(&self, node: usize, slot: Slot) -> Vec<SyncCommitteeSelection> {
        let mut selections = Vec::new();
        for member in self.chain.signing_members(slot) {
            for subcommittee_index in member.subcommittees {
                let data = SyncAggregatorSelectionData { slot, subcommittee_index };
                let signed = Signed::SyncSelection { data, validator: member.validator };
                let root = signed.signing_root(&self.spec);
                let selection_proof = self.client_signs(node, &member.key, root);
                let validator_index = member.validator;
                selections.push(SyncCommitteeSelection {
                    validator_index,
                    slot,
                    subcommittee_index,
                    selection_proof,
                });
            }
        }
        selections
    }

    pub(super) fn request_sync_selections(&mut self, node: usize, slot: Slot) {
        let selections = self.sync_selections(node, slot);
        let size = if self.settings.one_selection_per_request { 1 } else { selections.len().max(1) };
        for batch in selections.chunks(size) {
            self.put(node, ClientAction::SyncSelections(slot), ClientQuery::SyncSelections(batch.to_vec()));
        }
    }

    pub(super) fn client_learns_selections(&mut self, node: usize, proofs: &[BeaconCommitteeSelection]) {
        for proof in proofs {
            let BeaconCommitteeSelection { validator_index, slot, selection_proof } = *proof;
            let signed = Signed::CommitteeSelection { slot, validator: validator_index };
            let duty = Duty::new(slot, DutyKind::PrepareAggregator);
            self.check_proof(duty, &signed, validator_index, &selection_proof);
            self.nodes[node].memory.selections.insert((slot, validator_index), selection_proof);
        }
    }

    pub(super) fn client_learns_sync_selections(&mut self, node: usize, proofs: &[SyncCommitteeSelection]) {
        for proof in proofs {
            let SyncCommitteeSelection { validator_index, slot, subcommittee_index, selection_proof } =
                *proof;
            let data = SyncAggregatorSelectionData { slot, subcommittee_index };
            let signed = Signed::SyncSelection { data, validator: validator_index };
            let duty = Duty::new(slot, DutyKind::PrepareSyncContribution);
            self.check_proof(duty, &signed, validator_index, &selection_proof);
            let memory = &mut self.nodes[node].memory;
            memory.sync_selections.insert((slot, subcommittee_index, validator_index), selection_proof);
        }
    }

    fn check_proof(
        &mut self,
        duty: Duty,
        signed: &Signed,
        validator: ValidatorIndex,
        proof: &SignatureBytes,
    ) {
        let assignment: Assignment = signed.assignment(key((validator.0 - 1_000) as u8));
        self.checks.proven(duty, assignment, signed.signing_root(&self.spec), proof);
    }

    /// Gives the validator client the head, if the beacon node responds. With the fast protocol, the node chooses that head, unless the
    /// client follows events.
    pub(super) fn client_requests_head(&mut self, node: usize, slot: Slot) {
        if !self.nodes[node].has_beacon() {
            return;
        }
        let local = self.chain.head_root(slot, self.nodes[node].best_beacon());
        match self.speaks_fast(node) && !self.settings.event_driven_nodes.contains(&self.nodes[node].peer) {
            true => self.put(node, ClientAction::SyncMessages(slot), ClientQuery::SyncHead { slot, local }),
            false => {
                let announced = self.nodes[node].memory.peers_head.filter(|(of, _)| *of == slot);
                self.client_signs_the_head(node, slot, announced.map_or(local, |(_, root)| root));
            }
        }
    }

    pub(super) fn client_signs_the_head(&mut self, node: usize, slot: Slot, head: Root) {
        let block =
            if self.nodes[node].client == Client::SignsSomethingElse { block_root(slot, 77) } else { head };
        self.nodes[node].memory.heads.insert(slot, block);
        let messages = self.sync_messages(node, slot, block);
        self.hand_in_later(node, ClientAction::SyncMessages(slot), Submission::SyncMessages(messages));
    }

    pub fn sync_messages(&self, node: usize, slot: Slot, block: Root) -> Vec<SyncCommitteeMessage> {
        let sign = |member: duty::SyncMember| {
            let signed = Signed::SyncMessage { slot, block, validator: member.validator };
            let signature = self.client_signs(node, &member.key, signed.signing_root(&self.spec));
            let validator_index = member.validator;
            SyncCommitteeMessage { slot, beacon_block_root: block, validator_index, signature }
        };
        let signing = self.chain.signing_members(slot).into_iter();
        signing.filter(|member| self.client_has_key(node, slot, member.validator)).map(sign).collect()
    }

    /// The client's selected validators of the committee sign the aggregate, each with its proof.
    pub(super) fn client_aggregates(&mut self, node: usize, what: ClientAction, aggregate: &Attestation) {
        self.checks.given(node, (what, eth::Container::root(aggregate.data())), aggregate.root());
        let slot = aggregate.data().slot;
        let mut aggregate = aggregate.clone();
        if self.nodes[node].client == Client::SignsSomethingElse {
            aggregate = aggregate.with_signature(SignatureBytes([6; 96]));
        }
        let mut signed = Vec::new();
        for duty in self.client_is_selected(node, slot) {
            let AttesterDuty { pubkey, validator_index, committee_index, .. } = duty;
            if aggregate.committees() != [committee_index] {
                continue;
            }
            let proof = match self.nodes[node].client {
                Client::OwnProofs => self.selection(node, &duty).selection_proof,
                _ => self.nodes[node].memory.selections[&(slot, validator_index)],
            };
            let message = AggregateAndProof::new(validator_index, aggregate.clone(), proof);
            let root = Signed::Aggregate(message.clone().into()).signing_root(&self.spec);
            signed.push(message.sign(self.client_signs(node, &GroupKey(pubkey), root)));
        }
        self.hand_in_later(node, what, Submission::Aggregates(signed));
    }

    fn client_is_selected(&self, node: usize, slot: Slot) -> Vec<AttesterDuty> {
        let memory = &self.nodes[node].memory;
        let is_selected = |duty: &AttesterDuty| {
            let proof = memory.selections.get(&(slot, duty.validator_index));
            proof.is_some_and(|proof| eth::is_aggregator(duty.committee_length, proof))
        };
        self.chain.attesters(slot).into_iter().filter(is_selected).collect()
    }

    /// Whether the validator client sends this request. It requests aggregates only if it knows of a selected validator.
    pub(super) fn client_requests_aggregate(&self, node: usize, what: ClientAction) -> bool {
        match what {
            ClientAction::Aggregate(slot, committee) => {
                self.client_is_selected(node, slot).iter().any(|duty| duty.committee_index == committee)
            }
            ClientAction::Contribution(slot, subcommittee) => {
                let preset = self.spec.preset;
                let proofs = self.nodes[node].memory.sync_selections.iter();
                let mut proofs =
                    proofs.filter(|((of, assignment, _), _)| (*of, *assignment) == (slot, subcommittee));
                proofs.any(|(_, proof)| eth::is_sync_committee_aggregator(preset, proof))
            }
            _ => true,
        }
    }

    pub(super) fn client_contributes(
        &mut self,
        node: usize,
        what: ClientAction,
        contribution: &SyncCommitteeContribution,
    ) {
        self.checks.given(node, (what, contribution.beacon_block_root()), contribution.root());
        let (slot, subcommittee) = (contribution.slot(), contribution.subcommittee_index());
        let preset = self.spec.preset;
        let mut contribution = contribution.clone();
        if self.nodes[node].client == Client::SignsSomethingElse {
            let (head, signature) = (contribution.beacon_block_root(), SignatureBytes([6; 96]));
            contribution = SyncCommitteeContribution::new(preset, slot, head, subcommittee, &[], signature)
                .expect("an empty contribution is valid");
        }
        let mut signed = Vec::new();
        for member in self.chain.signing_members(slot) {
            let memory = &self.nodes[node].memory;
            let proof = memory.sync_selections.get(&(slot, subcommittee, member.validator)).copied();
            let Some(proof) = proof.filter(|proof| eth::is_sync_committee_aggregator(preset, proof)) else {
                continue;
            };
            let message = ContributionAndProof::new(member.validator, contribution.clone(), proof);
            let root = Signed::Contribution(message.clone().into()).signing_root(&self.spec);
            signed.push(message.sign(self.client_signs(node, &member.key, root)));
        }
        self.hand_in_later(node, what, Submission::Contributions(signed));
    }
}
