//! What proposers sign for builders (Gloas): proposer preferences, and the authorization of requests.

use duty::Signed;
use eth::{
    BuilderRequestAuth, Container, ProposerPreferences, SignatureBytes, SignedBuilderRequestAuth,
    SignedProposerPreferences,
};

use crate::charon::json;
use crate::reject::Reject;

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
pub(crate) fn encode_request(message: &BuilderRequestAuth, signature: SignatureBytes) -> Vec<u8> {
    SignedBuilderRequestAuth { message: message.clone(), signature }.to_ssz()
}

pub(crate) fn decode_request(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let signed = json::ssz_or_json(SignedBuilderRequestAuth::from_ssz(bytes), bytes, json::read)?;
    Ok((Signed::BuilderRequest(signed.message), signed.signature))
}
