//! What a proposer shows to a builder, signed: SSZ, or JSON.

use duty::Signed;
use eth::{BuilderRequestAuth, Container, SignatureBytes, SignedBuilderRequestAuth};

use crate::wire::json;
use crate::wire::reject::Reject;

pub(super) fn encode(message: &BuilderRequestAuth, signature: SignatureBytes) -> Vec<u8> {
    SignedBuilderRequestAuth { message: message.clone(), signature }.to_ssz()
}

pub(super) fn decode(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let signed = json::ssz_or_json(SignedBuilderRequestAuth::from_ssz(bytes), bytes, json::read)?;
    Ok((Signed::BuilderRequest(signed.message), signed.signature))
}
