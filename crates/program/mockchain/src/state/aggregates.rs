//! Validates aggregates: the rules of the `beacon_aggregate_and_proof` topic since Electra.

use bls::Signature;
use eth::{
    AggregateAndProof, Attestation, CommitteeIndex, Container, DomainType, Root, SignatureBytes,
    SignedAggregateAndProof, Slot, ValidatorIndex, is_aggregator, signing_root, slot_root,
};

use super::super::beacon_node::BeaconNode;
use super::super::event::Event;
use super::super::history::Seen;
use super::super::known::fingerprint;
use super::super::message_log::Aggregated;
use super::super::rejection::Rejection;
use super::ChainState;
use super::message::{Claim, Taken, ValidatorMessage, holding};

/// A `SignedAggregateAndProof` that was submitted to the mock chain, split into its parts for validation.
pub(crate) struct ReceivedAggregate {
    message: AggregateAndProof,
    aggregate: Attestation,
    signature: SignatureBytes,
    fingerprint: Root,
}

impl ReceivedAggregate {
    pub(crate) fn new(signed: SignedAggregateAndProof) -> ReceivedAggregate {
        let fingerprint = fingerprint(&signed.to_ssz());
        let (message, signature) = signed.into_parts();
        ReceivedAggregate { aggregate: message.aggregate(), message, signature, fingerprint }
    }

    fn slot(&self) -> Slot {
        self.aggregate.data().slot
    }

    fn aggregator(&self) -> ValidatorIndex {
        self.message.aggregator_index()
    }

    /// Returns the aggregate's committee, and fails unless there is exactly one.
    fn committee(&self) -> Result<CommitteeIndex, Rejection> {
        match self.aggregate.committees()[..] {
            [committee] => Ok(committee),
            ref several => Err(Rejection::CommitteeCount(several.len())),
        }
    }
}

impl ValidatorMessage for ReceivedAggregate {
    fn name(&self) -> String {
        format!("aggregate of validator {} for slot {}", self.aggregator(), self.slot())
    }

    fn claims(&self, state: &ChainState, arrived_ns: i64) -> Result<Vec<Claim>, Rejection> {
        if state.known.contains(self.slot(), &self.fingerprint) {
            return Ok(Vec::new());
        }
        let voters = state.check_aggregate(arrived_ns, self)?;
        let (data, aggregator) = (self.aggregate.data(), self.aggregator());
        let claim = |object_root, purpose, keys, signature| {
            let domain = state.spec.domain(purpose, data.target.epoch);
            Claim { keys, root: signing_root(object_root, domain), signature }
        };
        let (key, proof) = (vec![state.key(aggregator)?], self.message.selection_proof());
        let signed = self.message.root_in(state.fork_of(data.slot));
        let signed = signed.map_err(|_| Rejection::WrongSignature(aggregator))?;
        let voters = voters.into_iter().map(|voter| state.key(voter)).collect::<Result<_, _>>()?;
        Ok(vec![
            claim(slot_root(data.slot), DomainType::SelectionProof, key.clone(), proof),
            claim(signed, DomainType::AggregateAndProof, key, self.signature),
            claim(data.root(), DomainType::BeaconAttester, voters, self.aggregate.signature()),
        ])
    }

    fn take(&self, state: &mut ChainState, arrived_ns: i64, signatures: &[Option<Signature>]) -> Taken {
        let (slot, validator) = (self.slot(), self.aggregator());
        if state.known.contains(slot, &self.fingerprint) {
            return Ok((Seen::Before, None));
        }
        holding(signatures, 0, Rejection::WrongSelectionProof(validator))?;
        holding(signatures, 1, Rejection::WrongSignature(validator))?;
        let signature = holding(signatures, 2, Rejection::WrongAggregateSignature)?;
        let committee = self.committee()?;
        if state.messages.aggregates.contains_key(&(slot, committee, validator)) {
            return Err(Rejection::Second { validator, what: "aggregate", slot });
        }
        let bits = self.aggregate.aggregation_bits();
        let aggregated = Aggregated {
            arrived_ns: arrived_ns - state.spec.slot_start_ns(slot),
            head: self.aggregate.data().beacon_block_root,
            voters: bits.iter().filter(|bit| **bit).count(),
            committee_length: bits.len(),
        };
        state.messages.aggregates.insert((slot, committee, validator), aggregated);
        state.aggregate_pool.add(*self.aggregate.data(), committee, bits, signature);
        state.known.insert(slot, self.fingerprint);
        Ok((Seen::New, Some(Event::Attestation(self.aggregate.clone()))))
    }
}

impl ChainState {
    /// Validates an aggregate attestation's timing, committee, aggregation bits, aggregator and attestation data. Does not verify
    /// signatures. Returns the validators whose bits are set.
    fn check_aggregate(
        &self,
        now_ns: i64,
        received: &ReceivedAggregate,
    ) -> Result<Vec<ValidatorIndex>, Rejection> {
        let data = received.aggregate.data();
        self.check_vote_time(now_ns, data)?;
        let committee = received.committee()?;
        let committees = self.committees(data.slot);
        if committee.0 >= committees.per_slot() {
            return Err(Rejection::UnknownCommittee(committee));
        }
        let members = committees.members(data.slot, committee);
        let bits = received.aggregate.aggregation_bits();
        if bits.len() != members.len() {
            return Err(Rejection::BitCount { found: bits.len(), expected: members.len() });
        }
        let voters = members.iter().zip(&bits).filter(|(_, bit)| **bit).map(|(member, _)| *member);
        let voters: Vec<ValidatorIndex> = voters.collect();
        if voters.is_empty() {
            return Err(Rejection::EmptyAggregate);
        }
        self.check_aggregator(received, members)?;
        self.check_vote(data)?;
        Ok(voters)
    }

    fn check_aggregator(
        &self,
        received: &ReceivedAggregate,
        members: &[ValidatorIndex],
    ) -> Result<(), Rejection> {
        let validator = received.aggregator();
        self.key(validator)?;
        if !members.contains(&validator) {
            return Err(Rejection::WrongCommittee { validator, slot: received.slot() });
        }
        if !is_aggregator(members.len() as u64, &received.message.selection_proof()) {
            return Err(Rejection::NotAggregator(validator));
        }
        Ok(())
    }

    pub(crate) fn aggregate(
        &self,
        node: &BeaconNode,
        slot: Slot,
        data_root: Root,
        committee: CommitteeIndex,
    ) -> Option<Attestation> {
        let data =
            self.pool.vote(slot, data_root).filter(|data| self.follows(node, &data.beacon_block_root))?;
        let committees = self.committees(slot);
        let (bits, signature) =
            self.pool.gather(&data, &node.received_members(committees.members(slot, committee)))?;
        Attestation::of_committee(self.spec.preset, committee, &bits, data, signature).ok()
    }
}
