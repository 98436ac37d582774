//! Serde helpers for optional fields in other programs' JSON. Some programs omit such a field and others write `null`. Both mean the
//! default value.
//!
//! `#[serde(default)]` alone handles only an omitted field, so `cargo xtask tidy` requires one of these helpers alongside it.

use serde::{Deserialize, Deserializer};

use crate::Slot;

/// Deserializes `null` as the type's default value. Use it with `#[serde(default, deserialize_with = "eth::optional::or_default")]`.
///
/// # Errors
/// The value is neither `null` nor of the field's type.
pub fn or_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// Deserializes a number that the Beacon API writes in quotes, treating `null` as zero.
///
/// # Errors
/// The value is neither `null` nor a 64-bit number.
pub fn or_zero<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    or_default(deserializer).map(|Slot(number)| number)
}
