//! Charon's encoding of signed voluntary exits.

use duty::Signed;
use eth::{Container, SignatureBytes, SignedVoluntaryExit, VoluntaryExit};

use crate::charon::json;
use crate::reject::Reject;

/// Encodes a signed voluntary exit as JSON. The decoder also accepts the 112-byte SSZ form.
pub(crate) fn encode_signed(exit: VoluntaryExit, signature: SignatureBytes) -> Vec<u8> {
    json::write(&SignedVoluntaryExit { message: exit, signature })
}

pub(crate) fn decode_signed(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let signed = json::ssz_or_json(SignedVoluntaryExit::from_ssz(bytes), bytes, json::read)?;
    let SignedVoluntaryExit { message, signature } = signed;
    Ok((Signed::Exit(message), signature))
}
