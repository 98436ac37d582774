//! Extracts an interchange file from a keymanager API response.
//!
//! A validator client that deletes keys over the keymanager API responds with the keys' history: `{"data": […], "slashing_protection":
//! "{…}"}`. The field `slashing_protection` holds the interchange file as a JSON string.
//!
//! Three variants occur. Nimbus has sent the field as an object. Lodestar has named the field `slashingProtection`. A user's script may
//! extract the field and leave the quotes around it.

use std::borrow::Cow;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use crate::Error;

const BOTH_INTERCHANGE_AND_RESPONSE: &str =
    "the file contains one signing history nested inside another: put each in its own file";

/// The two fields that distinguish a keymanager API response from a plain interchange file.
#[derive(Deserialize)]
struct KeymanagerResponse<'a> {
    /// The embedded interchange file. Present only in a keymanager API response.
    #[serde(borrow, alias = "slashingProtection")]
    slashing_protection: Option<&'a RawValue>,
    /// The top-level `metadata` field of an EIP-3076 file. A keymanager API response has none, so input with both `metadata` and
    /// `slashing_protection` is rejected as ambiguous.
    metadata: Option<IgnoredAny>,
}

/// Returns the JSON of the interchange file. `file` may be that JSON itself, the same text quoted as a JSON string, or a keymanager API
/// response that contains it.
pub(super) fn unwrap(file: &[u8]) -> Result<Cow<'_, str>, Error> {
    let text = cluster::text::decode(file).map_err(|error| Error::Malformed(error.to_string()))?;
    let json = match text {
        Cow::Borrowed(text) => unquote(text)?,
        Cow::Owned(text) => Cow::Owned(unquote(&text)?.into_owned()),
    };
    // A parse error is ignored here. The caller reports it later, with a message that does not quote the file's contents.
    let response: Option<KeymanagerResponse> = serde_json::from_str(&json).ok();
    match response {
        Some(KeymanagerResponse { slashing_protection: Some(_), metadata: Some(_) }) => {
            Err(Error::Malformed(BOTH_INTERCHANGE_AND_RESPONSE.to_owned()))
        }
        Some(KeymanagerResponse { slashing_protection: Some(inner), .. }) => {
            Ok(Cow::Owned(unquote(inner.get())?.into_owned()))
        }
        _ => Ok(json),
    }
}

/// Returns the contents of `json` if it is a JSON string, and otherwise `json` unchanged.
fn unquote(json: &str) -> Result<Cow<'_, str>, Error> {
    if !json.trim_start().starts_with('"') {
        return Ok(Cow::Borrowed(json));
    }
    serde_json::from_str(json).map(Cow::Owned).map_err(malformed)
}

fn malformed(error: serde_json::Error) -> Error {
    Error::Malformed(error.to_string())
}
