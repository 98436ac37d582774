//! Histories inside the answer of a validator client.
//!
//! A validator client that deletes keys over the keymanager API answers with their history: `{"data": […],
//! "slashing_protection": "{…}"}`, the file as quoted text. Nimbus has put it there as an object, and Lodestar has written
//! `slashingProtection`. A script that takes the field out of the answer may leave the quotes.

use std::borrow::Cow;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use crate::Error;

/// The answer of a validator client. A history itself has no such field.
#[derive(Deserialize)]
struct Answer<'a> {
    #[serde(borrow, alias = "slashingProtection")]
    slashing_protection: Option<&'a RawValue>,
    /// Only a history has this one.
    metadata: Option<IgnoredAny>,
}

/// The history's own JSON.
pub(super) fn unwrap(file: &[u8]) -> Result<Cow<'_, str>, Error> {
    let text = cluster::text::decode(file).map_err(|error| Error::Malformed(error.to_string()))?;
    let file = match text {
        Cow::Borrowed(text) => unquote(text)?,
        Cow::Owned(text) => Cow::Owned(unquote(&text)?.into_owned()),
    };
    // Other JSON is refused later, by a message that quotes nothing of the file.
    let answer: Option<Answer> = serde_json::from_str(&file).ok();
    match answer {
        Some(Answer { slashing_protection: Some(_), metadata: Some(_) }) => Err(Error::Malformed(
            "it is a history with another one inside: give each its own file".to_owned(),
        )),
        Some(Answer { slashing_protection: Some(inner), .. }) => {
            Ok(Cow::Owned(unquote(inner.get())?.into_owned()))
        }
        _ => Ok(file),
    }
}

/// The text of a JSON string. Other JSON stays as it is.
fn unquote(json: &str) -> Result<Cow<'_, str>, Error> {
    if !json.trim_start().starts_with('"') {
        return Ok(Cow::Borrowed(json));
    }
    serde_json::from_str(json).map(Cow::Owned).map_err(malformed)
}

fn malformed(error: serde_json::Error) -> Error {
    Error::Malformed(error.to_string())
}
