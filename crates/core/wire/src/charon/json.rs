//! The JSON forms that peers may send instead of SSZ.

use eth::DecodeError;
use serde::{Deserialize, Serialize};

use crate::reject::Reject;

/// The text, if the bytes look like a JSON object. SSZ that begins with an offset or a fork number never does. For
/// other SSZ use [`ssz_or_json`].
pub(super) fn text(bytes: &[u8]) -> Option<&[u8]> {
    beginning_with(b"{", bytes)
}

/// The text, if the bytes look like a JSON array.
pub(super) fn array(bytes: &[u8]) -> Option<&[u8]> {
    beginning_with(b"[", bytes)
}

/// Whether the bytes begin like a JSON object or array.
pub(super) fn is_text(bytes: &[u8]) -> bool {
    matches!(bytes.trim_ascii_start().first(), Some(b'{' | b'['))
}

fn beginning_with<'a>(bracket: &[u8], bytes: &'a [u8]) -> Option<&'a [u8]> {
    let trimmed = bytes.trim_ascii();
    if trimmed.starts_with(bracket) { Some(trimmed) } else { None }
}

/// Decodes the bytes as SSZ, or else as JSON. For types whose SSZ may begin with any byte, but has a size that no JSON
/// of the type has.
pub(super) fn ssz_or_json<'a, T>(
    ssz: Result<T, DecodeError>,
    bytes: &'a [u8],
    read: impl FnOnce(&'a [u8]) -> Result<T, Reject>,
) -> Result<T, Reject> {
    match (ssz, text(bytes)) {
        (Err(_), Some(json)) => read(json),
        (ssz, _) => Ok(ssz?),
    }
}

/// Reads an object or array; unknown fields are ignored.
pub(super) fn read<'a, T: Deserialize<'a>>(text: &'a [u8]) -> Result<T, Reject> {
    serde_json::from_slice(text).map_err(|error| DecodeError::from(error).into())
}

/// Writes numbers and texts, which always make JSON.
pub(super) fn write(value: &(impl Serialize + ?Sized)) -> Vec<u8> {
    serde_json::to_vec(value).expect("numbers and texts always make JSON")
}
