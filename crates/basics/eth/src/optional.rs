//! Reads optional fields of other programs' JSON. Some leave such a field out and others write `null`, and both mean its default.
//!
//! `#[serde(default)]` alone covers only the first, so `cargo xtask tidy` asks for one of these beside it.

use serde::{Deserialize, Deserializer};

use crate::Slot;

/// For `#[serde(default, deserialize_with = "eth::optional::or_default")]`.
///
/// # Errors
/// The value is neither `null` nor of the field's type.
pub fn or_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// The same for a number that the Beacon API writes in quotes.
///
/// # Errors
/// The value is neither `null` nor a number of 64 bits.
pub fn or_zero<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    or_default(deserializer).map(|Slot(number)| number)
}
