//! Encodes and decodes `google.protobuf.Any`, which wraps a message together with its type URL.

use crate::fields::{Field, Fields, put_bytes};
use crate::reject::Reject;

/// The type URL of the duty data that a cluster reaches consensus on.
pub(crate) const UNSIGNED_DATA_SET: &str = "type.googleapis.com/core.corepb.v1.UnsignedDataSet";
/// The type URL of the versions, protocols and block types that the nodes have in common, as determined by Charon's priority protocol. The
/// cluster reaches consensus on this result, as it does on duty data.
pub(crate) const PRIORITY_RESULT: &str = "type.googleapis.com/core.corepb.v1.PriorityResult";
pub(crate) const STRING_VALUE: &str = "type.googleapis.com/google.protobuf.Value";

pub(crate) fn encode(type_url: &str, message: &[u8]) -> Vec<u8> {
    let mut any = Vec::with_capacity(message.len() + type_url.len() + 16);
    put_bytes(1, type_url.as_bytes(), &mut any);
    if !message.is_empty() {
        put_bytes(2, message, &mut any);
    }
    any
}

/// Decodes an `Any` into its type URL and the encoded inner message.
pub(crate) fn decode(any: &[u8]) -> Result<(&str, &[u8]), Reject> {
    let mut type_url: &[u8] = &[];
    let mut message: &[u8] = &[];
    for field in Fields::of(any) {
        match field? {
            Field::Bytes(1, bytes) => type_url = bytes,
            Field::Bytes(2, bytes) => message = bytes,
            _ => return Err(Reject::NotCanonical("a wrapped value")),
        }
    }
    let type_url =
        std::str::from_utf8(type_url).map_err(|_| Reject::Protobuf("type name is not text".to_owned()))?;
    Ok((type_url, message))
}

/// Wraps a string in a protobuf `Any`. Charon's priority protocol, in which nodes negotiate versions and protocols, sends and hashes its
/// strings in this form (docs/protocol/wire.md 4.8).
pub fn string_any(text: &str) -> Vec<u8> {
    let mut value = Vec::new();
    put_bytes(3, text.as_bytes(), &mut value);
    encode(STRING_VALUE, &value)
}
