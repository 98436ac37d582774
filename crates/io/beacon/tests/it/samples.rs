//! Blocks, aggregates and contributions of the minimal preset.

use eth::containers::gloas::SELF_BUILD;
use eth::containers::minimal;
use eth::{
    AggregateAndProof, Attestation, AttestationData, CommitteeIndex, Container, Fork, KzgCommitment,
    KzgProof, Preset, Proposal, Root, SignatureBytes, SignedAggregateAndProof, Slot, SubcommitteeIndex,
    SyncCommitteeContribution, ValidatorIndex,
};

pub(crate) const COMBINED: SignatureBytes = SignatureBytes([0x0c; 96]);

/// A full block of Fulu, minimal preset.
pub(crate) fn proposal(slot: Slot) -> Proposal {
    let mut contents = minimal::fulu::BlockContents::default();
    contents.block.slot = slot;
    contents.block.proposer_index = ValidatorIndex(7);
    Proposal::new(Fork::Fulu, &contents).expect("Fulu has such blocks")
}

pub(crate) fn proposal_with_blobs(slot: Slot, blobs: u8) -> Proposal {
    let mut contents = minimal::fulu::BlockContents::default();
    contents.block.slot = slot;
    for blob in 0..blobs {
        contents.blobs.push(vec![blob; 131_072].try_into().expect("a blob's size")).expect("room for a blob");
        for _ in 0..128 {
            contents.kzg_proofs.push(KzgProof([blob; 48])).expect("room for its proofs");
        }
        let commitments = &mut contents.block.body.blob_kzg_commitments;
        commitments.push(KzgCommitment([blob; 48])).expect("room for its commitment");
    }
    Proposal::new(Fork::Fulu, &contents).expect("Fulu has such blocks")
}

pub(crate) fn blinded_proposal(slot: Slot) -> Proposal {
    let block = minimal::electra::BlindedBeaconBlock { slot, ..Default::default() };
    Proposal::new(Fork::Fulu, &block).expect("Fulu has such blocks")
}

/// A block of Gloas with its own payload and a blob, minimal preset.
pub(crate) fn proposal_with_payload(slot: Slot) -> Proposal {
    let mut contents = minimal::gloas::BlockContents::default();
    contents.block.slot = slot;
    contents.blobs.push(vec![7; 131_072].try_into().expect("a blob's size")).expect("room for a blob");
    contents.kzg_proofs = vec![KzgProof([7; 48]); 128].try_into().expect("room for its proofs");
    let bid = &mut contents.block.body.signed_execution_payload_bid.message;
    bid.execution_requests_root = contents.execution_payload_envelope.execution_requests.root();
    (bid.builder_index, bid.blob_kzg_commitments) = (SELF_BUILD, vec![KzgCommitment([7; 48])].into());
    let payload = &mut contents.execution_payload_envelope.payload;
    payload.slot_number = slot.0;
    payload.transactions = vec![vec![1, 2, 3].try_into().expect("a short transaction")].into();
    let envelope = &mut contents.execution_payload_envelope;
    (envelope.builder_index, envelope.beacon_block_root) = (SELF_BUILD, contents.block.root());
    Proposal::new(Fork::Gloas, &contents).expect("Gloas has such blocks")
}

/// A block whose payload a node holds: of Gloas from slot 1000 on.
pub(crate) fn held_proposal(slot: Slot) -> Proposal {
    let whole = if slot.0 >= 1000 { proposal_with_payload(slot) } else { proposal_with_blobs(slot, 1) };
    whole.blind().expect("its payload and blobs are there")
}

/// A block of Gloas whose payload a builder has, minimal preset.
pub(crate) fn proposal_of_builder(slot: Slot) -> Proposal {
    let block = minimal::gloas::BeaconBlock { slot, ..Default::default() };
    Proposal::new(Fork::Gloas, &block).expect("Gloas has such blocks")
}

pub(crate) fn aggregate(slot: Slot, committee: CommitteeIndex) -> Attestation {
    let data = AttestationData { slot, ..Default::default() };
    Attestation::of_committee(Preset::Minimal, committee, &[true, false, true], data, COMBINED)
        .expect("a committee of the preset")
}

pub(crate) fn signed_aggregates(aggregators: &[u64]) -> Vec<SignedAggregateAndProof> {
    let sign = |aggregator: &u64| {
        let aggregate = aggregate(Slot(5), CommitteeIndex(1));
        AggregateAndProof::new(ValidatorIndex(*aggregator), aggregate, SignatureBytes([7; 96]))
            .sign(SignatureBytes([8; 96]))
    };
    aggregators.iter().map(sign).collect()
}

pub(crate) fn contribution(
    slot: Slot,
    subcommittee: SubcommitteeIndex,
    block: Root,
) -> SyncCommitteeContribution {
    SyncCommitteeContribution::new(Preset::Minimal, slot, block, subcommittee, &[1, 5], COMBINED)
        .expect("places of the preset")
}
