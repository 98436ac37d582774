//! Newtypes for slots, epochs and indices.

use std::fmt;
use std::str::FromStr;

use libssz_derive::{SszDecode, SszEncode};
use libssz_merkle::{HashTreeRoot, Node, Sha256Hasher};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

macro_rules! number {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(SszEncode, SszDecode)]
        #[ssz(transparent)]
        pub struct $name(pub u64);

        // Implemented by hand, because the derived form would not mark the type as basic, and lists of it would not be
        // packed.
        impl HashTreeRoot for $name {
            fn hash_tree_root(&self, hasher: &impl Sha256Hasher) -> Node {
                self.0.hash_tree_root(hasher)
            }

            fn is_basic_type() -> bool {
                true
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl FromStr for $name {
            type Err = std::num::ParseIntError;
            fn from_str(text: &str) -> Result<Self, Self::Err> {
                text.parse().map($name)
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(&self.0)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                quoted_u64::deserialize(deserializer).map($name)
            }
        }
    };
}

number!(
    /// A slot of the beacon chain, counted from genesis.
    Slot
);
number!(
    /// An epoch of the beacon chain, counted from genesis.
    Epoch
);
number!(
    /// A validator's position in the beacon state's registry.
    ValidatorIndex
);
number!(
    /// The index of an attestation committee within its slot.
    CommitteeIndex
);
number!(
    /// A position in the sync committee.
    SyncCommitteePosition
);
number!(
    /// The index of one of the four sync subcommittees.
    SubcommitteeIndex
);

/// Serde helpers that encode a `u64` as a quoted decimal, as the Beacon API does. Unquoted numbers are accepted too.
pub mod quoted_u64 {
    use super::*;

    /// Serializes the number as a quoted decimal.
    ///
    /// # Errors
    /// Fails only if the serializer fails.
    pub fn serialize<S: Serializer>(value: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(value)
    }

    /// Reads a quoted decimal or a plain number.
    ///
    /// # Errors
    /// The text is neither, or the number does not fit into 64 bits.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        struct Visitor;
        impl serde::de::Visitor<'_> for Visitor {
            type Value = u64;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an unsigned 64-bit number in quotes")
            }
            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<u64, E> {
                text.parse().map_err(|_| E::invalid_value(serde::de::Unexpected::Str(text), &self))
            }
            fn visit_u64<E: serde::de::Error>(self, value: u64) -> Result<u64, E> {
                Ok(value)
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

/// Like [`quoted_u64`], for a `u16`.
pub(crate) mod quoted_u16 {
    use super::*;

    pub(crate) fn serialize<S: Serializer>(value: &u16, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(value)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u16, D::Error> {
        u16::try_from(quoted_u64::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}
