//! Builds and decodes blocks from Izar on. Like its siblings, this file is compiled once per preset.

use eth::containers::gloas::SignedExecutionPayloadBid;
use eth::izar::{Signed, XmssSignature};
use eth::{Container, DecodeError, Fork, Proposal, SignatureBytes};

use super::super::{Content, PayloadContent, Plan, SyncSignature, XmssParts};
use super::fulu;
use super::sized::attestation::Attestation as WithBitlist;
use super::sized::gloas;
use super::sized::izar::{Attestation, BeaconBlock, BeaconBlockBody, SignedBeaconBlock};

/// Takes from a Gloas body what Izar keeps.
pub(super) fn body(plan: &Plan, body: gloas::BeaconBlockBody) -> BeaconBlockBody {
    let XmssParts { reveal, signatures } = plan.xmss.clone().expect("a plan for Izar has them");

    let attestations = body.attestations.iter().zip(signatures).map(|(old, signatures)| Attestation {
        aggregation_bits: old.aggregation_bits.clone(),
        data: old.data,
        signature: signatures.into(),
        committee_bits: old.committee_bits.clone(),
    });

    BeaconBlockBody {
        randao_reveal: reveal,
        graffiti: body.graffiti,
        attestations: Vec::from_iter(attestations).into(),
        signed_execution_payload_bid: Signed {
            message: body.signed_execution_payload_bid.message,
            signature: XmssSignature::default(),
        },
        ..Default::default()
    }
}

pub(super) fn content(block_ssz: &[u8]) -> Result<Content, DecodeError> {
    let body = BeaconBlock::from_ssz(block_ssz)?.body;

    let aggregate = |attestation: &Attestation| {
        let unsigned = gloas::Attestation {
            aggregation_bits: attestation.aggregation_bits.clone(),
            data: attestation.data,
            signature: SignatureBytes::ZERO,
            committee_bits: attestation.committee_bits.clone(),
        };
        WithBitlist::from_ssz(&unsigned.to_ssz()).map(|it| fulu::aggregate(&it))
    };

    // A proposer's own bid is unsigned. This chain's builders have no post-quantum keys.
    let Signed { message, signature } = body.signed_execution_payload_bid;
    let is_unsigned = signature == XmssSignature::default();
    let signature = if is_unsigned { SignatureBytes::INFINITY } else { SignatureBytes::ZERO };

    Ok(Content {
        aggregates: body.attestations.iter().map(aggregate).collect::<Result<_, _>>()?,
        exits: Vec::new(),
        sync: SyncSignature::empty(),
        payload: PayloadContent::Promised {
            bid: Box::new(SignedExecutionPayloadBid { message, signature }),
            votes: Vec::new(),
        },
        xmss: Some(XmssParts {
            reveal: body.randao_reveal,
            signatures: body.attestations.iter().map(|it| it.signature.to_vec()).collect(),
        }),
    })
}

pub(in crate::contents) fn signed_block(
    is_ssz: bool,
    bytes: &[u8],
) -> Result<(Proposal, XmssSignature), DecodeError> {
    let signed = if is_ssz { SignedBeaconBlock::from_ssz(bytes)? } else { serde_json::from_slice(bytes)? };

    Ok((Proposal::new(Fork::Izar, &signed.message)?, signed.signature))
}
