//! Blocks of Gloas: the payload is beside the block and has a signature of its own.

use eth::containers::gloas::{
    ExecutionPayloadEnvelope, SELF_BUILD, SignedExecutionPayloadEnvelope,
    SignedExecutionPayloadEnvelopeContents,
};
use eth::containers::minimal::gloas::{BeaconBlock, BlockContents, SignedBeaconBlock};
use eth::{
    Address, Container, Fork, Hash32, KzgCommitment, KzgProof, OwnPayload, PayloadEnvelope, PayloadSignature,
    Preset, Proposal, PublishedPayload, Root, SignatureBytes, SignedProposal, Slot,
};

/// A block with the payload that its bid promises, and one blob.
fn contents() -> BlockContents {
    let mut contents = BlockContents::default();
    contents.block.slot = Slot(7);
    contents.block.parent_root = Root([3; 32]);
    let bid = &mut contents.block.body.signed_execution_payload_bid.message;
    bid.builder_index = SELF_BUILD;
    bid.parent_block_hash = Hash32([4; 32]);
    bid.block_hash = Hash32([5; 32]);
    bid.prev_randao = Hash32([6; 32]);
    bid.gas_limit = 60_000_000;
    bid.fee_recipient = Address([1; 20]);
    bid.blob_kzg_commitments = vec![KzgCommitment([7; 48])].into();
    let requests = contents.execution_payload_envelope.execution_requests.clone();
    contents.block.body.signed_execution_payload_bid.message.execution_requests_root = requests.root();
    let envelope = &mut contents.execution_payload_envelope;
    envelope.builder_index = SELF_BUILD;
    envelope.beacon_block_root = contents.block.root();
    envelope.parent_beacon_block_root = Root([3; 32]);
    let payload = &mut envelope.payload;
    payload.parent_hash = Hash32([4; 32]);
    payload.block_hash = Hash32([5; 32]);
    payload.prev_randao = Hash32([6; 32]);
    payload.gas_limit = 60_000_000;
    payload.slot_number = 7;
    payload.fee_recipient = Address([2; 20]);
    payload.transactions = vec![vec![1, 2, 3].try_into().expect("a short transaction")].into();
    contents.blobs.push(vec![0x5A; 131_072].try_into().expect("a blob's length")).expect("room for a blob");
    contents.kzg_proofs.push(KzgProof([0xC0; 48])).expect("room for a proof");
    contents
}

fn proposal(contents: &BlockContents) -> Proposal {
    Proposal::new(Fork::Gloas, contents).expect("Gloas has such blocks")
}

#[test]
fn the_block_is_signed_without_its_payload() {
    let contents = contents();
    let full = proposal(&contents);
    assert!(!full.blinded());
    assert_eq!(full.block_root(), contents.block.root());
    assert_eq!(full.fee_recipient(), Address([2; 20]), "the payload's, for nobody pays the bid");

    let signed = full.clone().sign(SignatureBytes([8; 96]));
    let block = SignedBeaconBlock { message: contents.block.clone(), signature: SignatureBytes([8; 96]) };
    assert_eq!(signed.to_ssz(), block.to_ssz());
    assert_eq!(signed.to_json(), serde_json::to_vec(&block).expect("containers are writable"));
    assert_eq!(signed.block_root(), full.block_root());
    assert_eq!(full.recognise_signed(&signed.to_ssz()), Some(signed.clone()));
    for blinded in [false, true] {
        let (ssz, json) = (signed.to_ssz(), signed.to_json());
        assert_eq!(
            SignedProposal::from_ssz(Preset::Minimal, Fork::Gloas, blinded, &ssz).as_ref(),
            Ok(&signed)
        );
        assert_eq!(
            SignedProposal::from_json(Preset::Minimal, Fork::Gloas, blinded, &json).as_ref(),
            Ok(&signed)
        );
    }
}

#[test]
fn the_payload_is_signed_on_its_own() {
    let contents = contents();
    let payload = proposal(&contents).own_payload().expect("a full block has one");
    assert_eq!(payload.root(), contents.execution_payload_envelope.root());
    assert_eq!((payload.block_root(), payload.slot()), (contents.block.root(), Slot(7)));
    assert_eq!(payload.envelope(), PayloadEnvelope::Gloas(contents.execution_payload_envelope.clone()));
    let alone = OwnPayload::of_envelope(payload.proposer_index(), &payload.envelope());
    assert_eq!(
        (alone.root(), alone.block_root(), alone.slot()),
        (payload.root(), payload.block_root(), Slot(7))
    );
    assert_eq!((alone.has_blobs(), alone.envelope()), (false, payload.envelope()));
    let signed = payload.sign(SignatureBytes([9; 96]));
    let published =
        SignedExecutionPayloadEnvelopeContents::from_ssz(&signed.to_ssz()).expect("the published container");
    let envelope = &published.signed_execution_payload_envelope;
    assert_eq!(envelope.message, contents.execution_payload_envelope);
    assert_eq!(envelope.signature, SignatureBytes([9; 96]));
    assert_eq!((&published.kzg_proofs, &published.blobs), (&contents.kzg_proofs, &contents.blobs));
    assert_eq!(signed.to_json(), serde_json::to_vec(&published).expect("containers are writable"));

    // What a validator client hands in, with its blobs and without.
    let (root, signature) = (signed.payload().root(), signed.signature());
    let handed_in = PayloadSignature { slot: Slot(7), root, signature };
    let alone = (envelope.to_ssz(), serde_json::to_vec(envelope).expect("containers are writable"));
    for (with_blobs, (ssz, json)) in [(true, (signed.to_ssz(), signed.to_json())), (false, alone)] {
        let published =
            PublishedPayload::from_ssz(Fork::Gloas, with_blobs, &ssz).expect("it was encoded here");
        assert_eq!(PayloadSignature::from(published.signed()), handed_in);
        assert_eq!(PublishedPayload::from_json(Fork::Gloas, with_blobs, &json), Ok(published));
        PublishedPayload::from_ssz(Fork::Gloas, !with_blobs, &ssz).expect_err("the other container");
        for other in [Fork::Fulu, Fork::Heze] {
            PublishedPayload::from_ssz(other, with_blobs, &ssz).expect_err("another fork's SSZ");
            PublishedPayload::from_json(other, with_blobs, &json).expect_err("another fork's JSON");
        }
    }

    let fulu = eth::containers::minimal::fulu::BlockContents::default();
    let fulu = Proposal::new(Fork::Fulu, &fulu).expect("Fulu has such blocks");
    assert!(fulu.has_payload() && fulu.own_payload().is_none(), "it is part of the block");
}

#[test]
fn a_payload_is_signed_without_its_blobs_too() {
    let mut contents = contents();
    let full = proposal(&contents);
    let short = full.without_blobs();
    contents.blobs = Default::default();
    contents.kzg_proofs = Default::default();
    assert_eq!(short, proposal(&contents));
    assert!(short.has_payload() && short.to_ssz().len() < 2_000, "{} bytes", short.to_ssz().len());
    assert_eq!(short.block_root(), full.block_root());
    let [whole, part] = [&full, &short].map(|proposal| proposal.own_payload().expect("a full block has one"));
    assert_eq!((whole.has_blobs(), part.has_blobs(), whole.root()), (true, false, part.root()));
    let signed = part.sign(SignatureBytes([9; 96]));
    let alone = SignedExecutionPayloadEnvelope {
        message: contents.execution_payload_envelope,
        signature: SignatureBytes([9; 96]),
    };
    assert_eq!(signed.to_ssz(), alone.to_ssz());
    assert_eq!(signed.to_json(), serde_json::to_vec(&alone).expect("containers are writable"));
}

#[test]
fn a_payload_that_the_block_does_not_promise_is_noticed() {
    assert!(proposal(&contents()).has_payload());
    type Change = fn(&mut ExecutionPayloadEnvelope);
    let changes: [Change; 9] = [
        |envelope| envelope.beacon_block_root = Root([9; 32]),
        |envelope| envelope.parent_beacon_block_root = Root([9; 32]),
        |envelope| envelope.builder_index = 1,
        |envelope| envelope.execution_requests.builder_exits = vec![Default::default()].into(),
        |envelope| envelope.payload.parent_hash = Hash32([9; 32]),
        |envelope| envelope.payload.block_hash = Hash32([9; 32]),
        |envelope| envelope.payload.prev_randao = Hash32([9; 32]),
        |envelope| envelope.payload.gas_limit = 1,
        |envelope| envelope.payload.slot_number = 8,
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let mut changed = contents();
        change(&mut changed.execution_payload_envelope);
        assert!(!proposal(&changed).has_payload(), "change {number}");
    }
    let mut other_blobs = contents();
    other_blobs.block.body.signed_execution_payload_bid.message.blob_kzg_commitments = Default::default();
    other_blobs.execution_payload_envelope.beacon_block_root = other_blobs.block.root();
    assert!(!proposal(&other_blobs).has_payload(), "a blob that the bid does not name");
}

#[test]
fn a_block_alone_needs_a_builder_that_has_its_payload() {
    let mut block: BeaconBlock = contents().block;
    let alone = |block: &BeaconBlock| Proposal::new(Fork::Gloas, block).expect("Gloas has such blocks");
    assert!(!alone(&block).has_payload(), "only one beacon node has it");
    block.body.signed_execution_payload_bid.message.builder_index = 12;
    let of_builder = alone(&block);
    assert!(of_builder.blinded() && of_builder.has_payload() && of_builder.own_payload().is_none());
    assert_eq!(of_builder.fee_recipient(), Address([1; 20]), "where the builder pays");
}
