//! Proposals: the RANDAO reveal, the block that a cluster agrees on, its signed form, and what proposers sign for builders (Gloas):
//! proposer preferences and the authorization of requests.

use std::sync::Arc;

use duty::Signed;
use eth::{
    BuilderRequestAuth, Container, Epoch, Preset, Proposal, ProposerPreferences, SignatureBytes,
    SignedBuilderRequestAuth, SignedProposal, SignedProposerPreferences,
};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::charon::json;
use crate::charon::versioned::{self, BlockHeader};
use crate::reject::Reject;

#[derive(Serialize, Deserialize)]
struct JsonRandao {
    epoch: Epoch,
    signature: SignatureBytes,
}

/// A RANDAO reveal: always JSON.
pub(crate) fn encode_randao(epoch: Epoch, signature: SignatureBytes) -> Vec<u8> {
    json::write(&JsonRandao { epoch, signature })
}

pub(crate) fn decode_randao(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let json = json::text(bytes).ok_or(Reject::Malformed("randao reveal"))?;
    let JsonRandao { epoch, signature } = json::read(json)?;
    Ok((Signed::Randao { epoch }, signature))
}

#[derive(Deserialize)]
struct JsonBlock<'a> {
    version: u64,
    #[serde(borrow)]
    block: &'a RawValue,
    #[serde(default)]
    blinded: bool,
}

/// A block to be signed: a header with fork and form, then SSZ; or JSON.
///
/// A block of Gloas comes with the payload that its proposer built, but without blobs: the node whose beacon node built them
/// publishes them.
pub(crate) fn encode_value(proposal: &Proposal) -> Vec<u8> {
    let header = BlockHeader { fork: proposal.fork(), blinded: proposal.blinded() };
    [&header.encode()[..], proposal.without_blobs().to_ssz()].concat()
}

pub(crate) fn decode_value(preset: Preset, bytes: &[u8]) -> Result<Proposal, Reject> {
    if let Some(json) = json::text(bytes) {
        let JsonBlock { version, block, blinded } = json::read(json)?;
        let fork = versioned::fork_of_block(version)?;
        return Ok(Proposal::from_json(preset, fork, blinded, block.get().as_bytes())?);
    }
    let (BlockHeader { fork, blinded }, ssz) = BlockHeader::decode(bytes)?;
    Ok(Proposal::from_ssz(preset, fork, blinded, ssz)?)
}

/// A signed block, full or blinded: a header with fork and form, then SSZ; or JSON.
pub(crate) fn encode_signed(proposal: &Proposal, signature: SignatureBytes) -> Vec<u8> {
    let header = BlockHeader { fork: proposal.fork(), blinded: proposal.blinded() };
    [header.encode(), proposal.clone().sign(signature).to_ssz()].concat()
}

pub(crate) fn decode_signed(preset: Preset, bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let signed = if let Some(json) = json::text(bytes) {
        let JsonBlock { version, block, blinded } = json::read(json)?;
        SignedProposal::from_json(
            preset,
            versioned::fork_of_block(version)?,
            blinded,
            block.get().as_bytes(),
        )?
    } else {
        let (BlockHeader { fork, blinded }, ssz) = BlockHeader::decode(bytes)?;
        SignedProposal::from_ssz(preset, fork, blinded, ssz)?
    };
    Ok((Signed::Block(Arc::new(signed.proposal().clone())), signed.signature()))
}

/// Signed proposer preferences: 172 bytes of SSZ, or JSON.
pub(crate) fn encode_proposer_preferences(
    message: ProposerPreferences,
    signature: SignatureBytes,
) -> Vec<u8> {
    SignedProposerPreferences { message, signature }.to_ssz()
}

pub(crate) fn decode_proposer_preferences(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let signed = json::ssz_or_json(SignedProposerPreferences::from_ssz(bytes), bytes, json::read)?;
    Ok((Signed::ProposerPreferences(signed.message), signed.signature))
}

/// The signed authorization of a proposer's request to a builder: SSZ, or JSON.
pub(crate) fn encode_builder_request(message: &BuilderRequestAuth, signature: SignatureBytes) -> Vec<u8> {
    SignedBuilderRequestAuth { message: message.clone(), signature }.to_ssz()
}

pub(crate) fn decode_builder_request(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let signed = json::ssz_or_json(SignedBuilderRequestAuth::from_ssz(bytes), bytes, json::read)?;
    Ok((Signed::BuilderRequest(signed.message), signed.signature))
}
