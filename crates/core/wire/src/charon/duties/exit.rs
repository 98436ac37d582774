//! Voluntary exits.

use duty::Signed;
use eth::{Container, SignatureBytes, SignedVoluntaryExit, VoluntaryExit};

use crate::charon::json;
use crate::reject::Reject;

/// A signed voluntary exit: written as JSON, read as 112 bytes of SSZ too.
pub(crate) fn encode_signed(exit: VoluntaryExit, signature: SignatureBytes) -> Vec<u8> {
    json::write(&SignedVoluntaryExit { message: exit, signature })
}

pub(crate) fn decode_signed(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let signed = json::ssz_or_json(SignedVoluntaryExit::from_ssz(bytes), bytes, json::read)?;
    let SignedVoluntaryExit { message, signature } = signed;
    Ok((Signed::Exit(message), signature))
}
