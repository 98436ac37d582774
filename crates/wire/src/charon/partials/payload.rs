//! The signature over a payload of Gloas: slot, root of the envelope, signature; 136 bytes. The payload itself is known
//! from the decided block.

use duty::Signed;
use eth::{Root, SignatureBytes, Slot};

use crate::wire::reject::Reject;

pub(super) fn encode(slot: Slot, root: Root, signature: SignatureBytes) -> Vec<u8> {
    [&slot.0.to_le_bytes()[..], &root.0, signature.as_bytes()].concat()
}

pub(super) fn decode(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let read = || {
        let (slot, rest) = bytes.split_first_chunk()?;
        let (root, signature) = rest.split_first_chunk()?;
        let signature = SignatureBytes(signature.try_into().ok()?);
        Some((Signed::Payload { slot: Slot(u64::from_le_bytes(*slot)), root: Root(*root) }, signature))
    };
    read().ok_or(Reject::Malformed("payload signature"))
}
