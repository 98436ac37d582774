//! What a proposer asks of builders, signed: 172 bytes of SSZ, or JSON.

use duty::Signed;
use eth::{Container, ProposerPreferences, SignatureBytes, SignedProposerPreferences};

use crate::wire::json;
use crate::wire::reject::Reject;

pub(super) fn encode(message: ProposerPreferences, signature: SignatureBytes) -> Vec<u8> {
    SignedProposerPreferences { message, signature }.to_ssz()
}

pub(super) fn decode(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let signed = json::ssz_or_json(SignedProposerPreferences::from_ssz(bytes), bytes, json::read)?;
    Ok((Signed::Preferences(signed.message), signed.signature))
}
