//! The versions of the cluster file format.

use std::fmt;
use std::str::FromStr;

use crate::Error;

/// A version of the cluster file format. Later versions compare greater.
///
/// Versions differ in which fields a file has, how bytes are encoded, and how fields are hashed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FormatVersion {
    /// The first version.
    V1_0,
    /// Includes the `timestamp` field in the definition hash.
    V1_1,
    /// Writes bytes as hex, no longer as base64.
    V1_2,
    /// Computes hashes according to the SSZ rules, and allows wallet signatures to be verified.
    V1_3,
    /// Adds the `creator` field: the wallet address and signature of the person who wrote the cluster definition.
    V1_4,
    /// Gives each validator its own fee recipient and withdrawal address. In earlier versions, all validators share one of each.
    V1_5,
    /// Adds a signed deposit for each validator.
    V1_6,
    /// Adds builder registrations and node signatures.
    V1_7,
    /// Allows several deposits for each validator.
    V1_8,
    /// Adds a field that names the cluster's consensus protocol.
    V1_9,
    /// Adds the gas limit, and whether validators compound.
    V1_10,
    /// Allows each wallet signature field of a cluster definition to hold several signatures, for smart-contract wallets with several
    /// owners.
    V1_11,
    /// Adds the builders that the cluster starts with.
    V1_12,
}

use FormatVersion::*;

impl FormatVersion {
    /// Every version, oldest first.
    pub const ALL: [FormatVersion; 13] =
        [V1_0, V1_1, V1_2, V1_3, V1_4, V1_5, V1_6, V1_7, V1_8, V1_9, V1_10, V1_11, V1_12];

    /// The version as files write it, such as `v1.10.0`.
    pub const fn as_str(self) -> &'static str {
        match self {
            V1_0 => "v1.0.0",
            V1_1 => "v1.1.0",
            V1_2 => "v1.2.0",
            V1_3 => "v1.3.0",
            V1_4 => "v1.4.0",
            V1_5 => "v1.5.0",
            V1_6 => "v1.6.0",
            V1_7 => "v1.7.0",
            V1_8 => "v1.8.0",
            V1_9 => "v1.9.0",
            V1_10 => "v1.10.0",
            V1_11 => "v1.11.0",
            V1_12 => "v1.12.0",
        }
    }
}

impl fmt::Display for FormatVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for FormatVersion {
    type Err = Error;

    fn from_str(text: &str) -> Result<FormatVersion, Error> {
        let known = FormatVersion::ALL.into_iter().find(|version| version.as_str() == text);
        known.ok_or_else(|| Error::UnknownVersion(text.chars().take(32).collect()))
    }
}
