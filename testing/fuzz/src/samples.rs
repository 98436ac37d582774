//! Valid messages of every kind.

use std::collections::BTreeMap;
use std::sync::Arc;

use bls::ShareIndex;
use duty::{AttesterDatum, ConsensusMessage, Content, Duty, DutyKind, Partial, PartialSet, Signed, Value};
use eth::containers::{gloas, minimal};
use eth::{
    Address, AggregateAndProof, Attestation, AttestationData, AttesterDuty, Checkpoint, CommitteeIndex,
    Container, ContributionAndProof, EnvelopeSummary, Epoch, Fork, PayloadAttestationData, Preset, Proposal,
    ProposerPreferences, PublicKeyBytes, Root, SignatureBytes, Slot, SubcommitteeIndex,
    SyncAggregatorSelectionData, SyncCommitteeContribution, ValidatorIndex, VoluntaryExit,
};
use qbft::{Draft, Kind, PeerIndex, Round};
use wire::charon;

use crate::chain::{group_key, node_key, spec};

const PRESET: Preset = Preset::Minimal;
pub(crate) const SIGNATURE: SignatureBytes = SignatureBytes([9; 96]);

pub(crate) fn vote(slot: u64) -> AttestationData {
    AttestationData {
        slot: Slot(slot),
        index: CommitteeIndex(0),
        beacon_block_root: Root([1; 32]),
        source: Checkpoint { epoch: Epoch(0), root: Root([2; 32]) },
        target: Checkpoint { epoch: Epoch(slot / 8), root: Root([3; 32]) },
    }
}

pub(crate) fn attester_duty(slot: u64, validator: u8) -> AttesterDuty {
    AttesterDuty {
        pubkey: PublicKeyBytes([validator; 48]),
        slot: Slot(slot),
        validator_index: ValidatorIndex(u64::from(validator)),
        committee_index: CommitteeIndex(2),
        committee_length: 9,
        committees_at_slot: 4,
        validator_committee_index: 5,
    }
}

pub(crate) fn proposal(slot: u64, blinded: bool) -> Proposal {
    if blinded {
        let block = minimal::electra::BlindedBeaconBlock { slot: Slot(slot), ..Default::default() };
        return Proposal::new(Fork::Fulu, &block).expect("Fulu has such blocks");
    }
    let mut contents = minimal::fulu::BlockContents::default();
    contents.block.slot = Slot(slot);
    Proposal::new(Fork::Fulu, &contents).expect("Fulu has such blocks")
}

/// A block of Gloas with the payload that its proposer built.
pub(crate) fn with_payload(slot: u64) -> Proposal {
    let mut contents = minimal::gloas::BlockContents::default();
    contents.block.slot = Slot(slot);
    contents.execution_payload_envelope.payload.slot_number = slot;
    Proposal::new(Fork::Gloas, &contents).expect("Gloas has such blocks")
}

fn payload_vote(slot: u64) -> PayloadAttestationData {
    PayloadAttestationData { slot: Slot(slot), payload_present: true, ..Default::default() }
}

pub(crate) fn aggregate(slot: u64) -> Attestation {
    Attestation::of_committee(PRESET, CommitteeIndex(2), &[true, false, true], vote(slot), SIGNATURE)
        .expect("a committee of the preset")
}

pub(crate) fn contribution(slot: u64) -> SyncCommitteeContribution {
    SyncCommitteeContribution::new(
        PRESET,
        Slot(slot),
        Root([1; 32]),
        SubcommitteeIndex(1),
        &[0, 5],
        SIGNATURE,
    )
    .expect("places of the preset")
}

pub(crate) fn contents(slot: u64) -> Vec<(DutyKind, Content)> {
    let datum = |validator| AttesterDatum { data: vote(slot), duty: attester_duty(slot, validator) };
    let attester = BTreeMap::from([1, 2].map(|validator| (group_key(validator), datum(validator))));
    let block =
        |blinded| Content::Proposer { key: group_key(1), proposal: Arc::new(proposal(slot, blinded)) };
    let aggregates = BTreeMap::from([(group_key(1), aggregate(slot))]);
    let contributions = BTreeMap::from([(group_key(1), vec![contribution(slot)])]);
    vec![
        (DutyKind::Attester, Content::Attester(attester.into())),
        (DutyKind::Proposer, block(false)),
        (DutyKind::Proposer, block(true)),
        (DutyKind::Aggregator, Content::Aggregator(Arc::new(aggregates))),
        (DutyKind::SyncContribution, Content::SyncContribution(Arc::new(contributions))),
        (DutyKind::Proposer, Content::Proposer { key: group_key(1), proposal: Arc::new(with_payload(slot)) }),
        (
            DutyKind::PayloadAttestation,
            Content::PayloadAttestation(Arc::new(BTreeMap::from([(group_key(1), payload_vote(slot))]))),
        ),
    ]
}

/// Blocks whose payload a node holds, before Gloas and from then on.
fn held_blocks(slot: u64) -> [Proposal; 2] {
    let mut block = minimal::gloas::BeaconBlock { slot: Slot(slot), ..Default::default() };
    block.body.signed_execution_payload_bid.message.builder_index = gloas::SELF_BUILD;
    let summary = EnvelopeSummary { root: Root([1; 32]), fee_recipient: Address([2; 20]), is_empty: false };
    [
        proposal(slot, false).blind().expect("it has its payload"),
        Proposal::from_held_ssz(PRESET, Fork::Gloas, &block.to_ssz(), Some(summary))
            .expect("it is self-built"),
    ]
}

/// The values of [`contents`], followed by those that only the fast protocol has.
pub(crate) fn values(slot: u64) -> Vec<(DutyKind, Value)> {
    let held =
        |block| (DutyKind::Proposer, Content::Proposer { key: group_key(1), proposal: Arc::new(block) });
    contents(slot)
        .into_iter()
        .chain(held_blocks(slot).map(held))
        .map(|(kind, content)| (kind, charon::value(&spec(), content)))
        .collect()
}

/// A ROUND_CHANGE, the largest kind of message, with PREPAREs of three peers.
pub(crate) fn round_change(duty: Duty, value: &Value) -> ConsensusMessage {
    let first = Draft {
        kind: Kind::Prepare,
        round: Round::FIRST,
        value: Some(value.hash),
        prepared_round: 0,
        prepared_value: None,
        justification: Vec::new(),
    };
    let prepare = |peer: u8| charon::sign(&node_key(peer), PeerIndex(peer), duty, first.clone());
    let draft = Draft {
        kind: Kind::RoundChange,
        round: Round::FIRST.next(),
        value: None,
        prepared_round: 1,
        prepared_value: Some(value.hash),
        justification: (0..3).map(prepare).collect(),
    };
    let message = charon::sign(&node_key(3), PeerIndex(3), duty, draft);
    ConsensusMessage { duty, message, values: vec![value.clone()] }
}

pub(crate) fn signed(slot: u64) -> Vec<(DutyKind, Signed)> {
    let validator = ValidatorIndex(1);
    let data = SyncAggregatorSelectionData { slot: Slot(slot), subcommittee_index: SubcommitteeIndex(1) };
    let aggregate = AggregateAndProof::new(validator, aggregate(slot), SIGNATURE);
    let contribution = ContributionAndProof::new(validator, contribution(slot), SIGNATURE);
    let exit = VoluntaryExit { epoch: Epoch(3), validator_index: validator };
    let preferences = ProposerPreferences { proposal_slot: Slot(slot), ..Default::default() };
    let attestation =
        Signed::Attestation { data: vote(slot), validator: Some(validator), committee: CommitteeIndex(2) };
    vec![
        (DutyKind::Attester, attestation),
        (DutyKind::Proposer, Signed::Block(Arc::new(proposal(slot, false)))),
        (DutyKind::Proposer, Signed::Block(Arc::new(proposal(slot, true)))),
        (DutyKind::Randao, Signed::Randao { epoch: Epoch(slot / 8) }),
        (DutyKind::PrepareAggregator, Signed::CommitteeSelection { slot: Slot(slot), validator }),
        (DutyKind::Aggregator, Signed::Aggregate(Arc::new(aggregate))),
        (DutyKind::SyncMessage, Signed::SyncMessage { slot: Slot(slot), block: Root([1; 32]), validator }),
        (DutyKind::PrepareSyncContribution, Signed::SyncSelection { data, validator }),
        (DutyKind::SyncContribution, Signed::Contribution(Arc::new(contribution))),
        (DutyKind::Exit, Signed::Exit(exit)),
        (DutyKind::Proposer, Signed::Block(Arc::new(with_payload(slot).without_payload()))),
        (DutyKind::Payload, Signed::Payload { slot: Slot(slot), root: Root([1; 32]) }),
        (DutyKind::PayloadAttestation, Signed::PayloadAttestation { data: payload_vote(slot), validator }),
        (DutyKind::ProposerPreferences, Signed::ProposerPreferences(preferences)),
    ]
}

pub(crate) fn partials(peer: u8, slot: u64, kind: DutyKind, signed: Signed, validator: u8) -> PartialSet {
    let share = ShareIndex::new(peer + 1).expect("shares begin with 1");
    let partial = Partial { share, signed, signature: SignatureBytes([validator; 96]) };
    let duty = Duty::new(Slot(slot), kind);
    PartialSet { duty, partials: BTreeMap::from([(group_key(validator), partial)]) }
}
