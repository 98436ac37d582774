//! Builds and decodes blocks from Gloas on. This file is compiled once per preset: the parent module imports the preset's containers as
//! `sized`.

use eth::containers::block::{Block, Body, Contents};
use eth::containers::envelope::Envelope;
use eth::containers::gloas::{ExecutionPayload, ExecutionPayloadEnvelope};
use eth::{Container, DecodeError, Fork, Proposal, Root};

use super::super::blobs::{self, Bundle};
use super::super::payload::izar_envelope;
use super::super::{
    Content, PayloadContent, PayloadPlan, PayloadVotes, Plan, SyncSignature, state_root_after,
};
use super::sized::attestation::Attestation as SameBytes;
use super::sized::gloas::{Attestation, BeaconBlock, BeaconBlockBody, PayloadAttestation};
use super::sized::heze;
use super::{fulu, izar};

pub(in crate::contents) fn assemble(plan: &Plan) -> Proposal {
    match plan.fork {
        Fork::Gloas => assemble_as(plan, |body| body, |envelope| envelope),
        Fork::Heze => assemble_as(plan, heze::BeaconBlockBody::from, Envelope::upgrade),
        _ => assemble_as(plan, |body| izar::body(plan, body), izar_envelope),
    }
}

fn assemble_as<B: Body>(
    plan: &Plan,
    upgrade_body: impl FnOnce(BeaconBlockBody) -> B,
    upgrade_envelope: fn(ExecutionPayloadEnvelope) -> Envelope<ExecutionPayload, B::Requests>,
) -> Proposal {
    let Bundle { commitments, proofs, blobs } = blobs::bundle(plan.slot, plan.blobs);
    let payload = PayloadPlan {
        fork: plan.fork,
        slot: plan.slot,
        parent_root: plan.parent_root,
        payload: plan.payload,
        filling: plan.filling,
        builder: if plan.by_builder { Some(plan.winner) } else { None },
    };
    let attestations: Vec<Attestation> =
        plan.aggregates.iter().map(fulu::attestation).map(hashed_anew).collect();
    let votes: Vec<PayloadAttestation> = plan.payload_votes.iter().map(payload_attestation).collect();
    let mut block = Block {
        slot: plan.slot,
        proposer_index: plan.proposer_index,
        parent_root: plan.parent_root,
        state_root: Root::ZERO,
        body: upgrade_body(BeaconBlockBody {
            randao_reveal: plan.randao_reveal,
            graffiti: plan.graffiti,
            attestations: attestations.into(),
            voluntary_exits: plan.exits.clone().into(),
            sync_aggregate: fulu::sync_aggregate(&plan.sync),
            signed_execution_payload_bid: payload.bid(commitments.to_vec(), plan.builder_domain),
            payload_attestations: votes.into(),
            ..Default::default()
        }),
    };
    let header = eth::BeaconBlockHeader {
        slot: block.slot,
        proposer_index: block.proposer_index,
        parent_root: block.parent_root,
        state_root: Root::ZERO,
        body_root: block.body.root(),
    };
    block.state_root = state_root_after(plan.parent_state_root, &header);
    if plan.by_builder {
        return Proposal::new(plan.fork, &block).expect("these are the fork's containers");
    }
    let execution_payload_envelope = upgrade_envelope(payload.gloas_envelope(block.root()));
    let contents = Contents { block, execution_payload_envelope, kzg_proofs: proofs, blobs };
    Proposal::new(plan.fork, &contents).expect("these are the fork's containers")
}

pub(in crate::contents) fn content(fork: Fork, block_ssz: &[u8]) -> Result<Content, DecodeError> {
    let body = match fork {
        Fork::Gloas => BeaconBlock::from_ssz(block_ssz)?.body.into(),
        Fork::Heze => heze::BeaconBlock::from_ssz(block_ssz)?.body,
        _ => return izar::content(block_ssz),
    };
    let old = |attestation: &Attestation| SameBytes::from_ssz(&attestation.to_ssz());
    let attestations: Vec<SameBytes> = body.attestations.iter().map(old).collect::<Result<_, _>>()?;
    let votes = body.payload_attestations.iter().map(|votes| PayloadVotes {
        data: votes.data,
        positions: votes.aggregation_bits.ones().collect(),
        signature: votes.signature,
    });
    Ok(Content {
        xmss: None,
        aggregates: attestations.iter().map(fulu::aggregate).collect(),
        exits: body.voluntary_exits.to_vec(),
        sync: SyncSignature {
            positions: body.sync_aggregate.sync_committee_bits.ones().collect(),
            signature: body.sync_aggregate.sync_committee_signature,
        },
        payload: PayloadContent::Promised {
            votes: votes.collect(),
            bid: Box::new(body.signed_execution_payload_bid),
        },
    })
}

/// Converts a pre-Gloas attestation to the Gloas type, which has the same SSZ bytes but a different root.
fn hashed_anew(attestation: SameBytes) -> Attestation {
    Attestation::from_ssz(&attestation.to_ssz()).expect("the bytes are the same")
}

fn payload_attestation(votes: &PayloadVotes) -> PayloadAttestation {
    let mut made = PayloadAttestation {
        data: votes.data,
        signature: votes.signature,
        aggregation_bits: Default::default(),
    };
    for position in &votes.positions {
        made.aggregation_bits.set(*position).expect("the committee has the preset's size");
    }
    made
}
