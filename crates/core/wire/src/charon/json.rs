//! Helpers to detect, read and write the JSON that peers may send instead of SSZ.

use eth::DecodeError;
use serde::{Deserialize, Serialize};

use crate::reject::Reject;

/// Returns the bytes without surrounding whitespace if they start with `{`, like a JSON object. Otherwise returns `None`.
///
/// Use this to tell JSON from SSZ only if the SSZ starts with a field offset or a fork number. Other SSZ can start with `{` by chance, so
/// use [`ssz_or_json`] for it.
pub(super) fn text(bytes: &[u8]) -> Option<&[u8]> {
    beginning_with(b"{", bytes)
}

/// Returns the trimmed bytes if they look like a JSON array.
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

/// Falls back to JSON if `bytes` could not be decoded as SSZ. `ssz` is the result of the caller's SSZ attempt. If that result is an error
/// and `bytes` look like a JSON object, this decodes them with `read`. Otherwise it returns `ssz`.
///
/// Use this for types whose SSZ may happen to start with `{`, such as a voluntary exit. The SSZ decoder must reject the type's JSON, for
/// example because the JSON is always longer. Otherwise JSON could be mistaken for SSZ.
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

/// Deserializes a JSON object or array, ignoring unknown fields.
pub(super) fn read<'a, T: Deserialize<'a>>(text: &'a [u8]) -> Result<T, Reject> {
    serde_json::from_slice(text).map_err(|error| DecodeError::from(error).into())
}

/// Serializes a value as JSON. The values contain only numbers and strings, so this cannot fail.
pub(super) fn write(value: &(impl Serialize + ?Sized)) -> Vec<u8> {
    serde_json::to_vec(value).expect("numbers and texts always make JSON")
}
