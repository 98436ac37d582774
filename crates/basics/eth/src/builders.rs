//! Types with which a proposer requests payloads from builders, from Gloas on. The requests go through a beacon node, and carry a separate
//! signature for each builder.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::collection::{ByteList, List};
use crate::primitives::quoted_u64;
use crate::{PublicKeyBytes, SignatureBytes, Slot};

/// The maximum size in bytes of the authentication data that a proposer and a builder agree on (`MAX_DATA_SIZE` in the builder
/// specification).
pub const BUILDER_DATA_MAX: usize = 4_096;

/// The maximum length of a builder's URL in bytes (`MAX_BUILDER_URL_SIZE` in the Beacon API).
pub const BUILDER_URL_MAX: usize = 2_048;

/// The maximum number of builders per request, and of public keys per builder.
const ENTRIES_MAX: usize = 64;

/// The message that a slot's proposer signs to authenticate its payload request to a builder (`BuilderRequestAuth` in the builder
/// specification).
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BuilderRequestAuth {
    /// Authentication data that the proposer and the builder agreed on, or else the builder's hostname. Never empty.
    pub data: ByteList<BUILDER_DATA_MAX>,
    /// The slot to propose in.
    pub slot: Slot,
}

/// A `BuilderRequestAuth` with the proposer's signature.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedBuilderRequestAuth {
    /// The authentication message that the proposer signed.
    pub message: BuilderRequestAuth,
    /// The proposer's signature over `message`, in the [`BuilderRequestAuth`](crate::DomainType::BuilderRequestAuth) domain.
    pub signature: SignatureBytes,
}

/// Controls which builder bids a beacon node may accept when it produces a block (`BuilderConfig` in the Beacon API).
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BuilderConfig {
    /// The minimum value of a bid received over the p2p network, in Gwei.
    #[serde(with = "quoted_u64")]
    pub min_bid: u64,
    /// The weight of bids from the p2p network relative to the beacon node's local payload, in percent.
    #[serde(with = "quoted_u64")]
    pub builder_boost_factor: u64,
    /// The builders to request bids from directly.
    pub builders: List<BuilderEntry, ENTRIES_MAX>,
}

/// A builder to request a payload from, with the conditions for accepting its bid.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BuilderEntry {
    /// The builder's URL.
    #[serde(with = "text")]
    pub url: ByteList<BUILDER_URL_MAX>,
    /// The signed message that authenticates the proposer to the builder.
    pub auth: SignedBuilderRequestAuth,
    /// The keys that may sign this builder's bids. An empty list allows any key.
    pub builder_pubkeys: List<PublicKeyBytes, ENTRIES_MAX>,
    /// The most that the proposer trusts this builder to pay inside the execution payload, in Gwei. The chain does not enforce such a
    /// payment, so it counts towards the builder's bid only up to this limit.
    #[serde(with = "quoted_u64")]
    pub max_execution_payment: u64,
    /// The minimum value of this builder's bid, in Gwei.
    #[serde(with = "quoted_u64")]
    pub min_bid: u64,
    /// The weight of this builder's bid relative to the beacon node's local payload, in percent.
    #[serde(with = "quoted_u64")]
    pub builder_boost_factor: u64,
}

/// A proposer's advance notice that it will ask a builder for a payload (`BuilderPreferencesEntry` in the Beacon API). The one preference
/// in the notice is the largest payment that the proposer trusts the builder to make.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BuilderPreferencesEntry {
    /// The public key of the validator that will propose the block.
    pub proposer_pubkey: PublicKeyBytes,
    /// The builder's URL.
    #[serde(with = "text")]
    pub url: ByteList<BUILDER_URL_MAX>,
    /// The signed message that authenticates the proposer to the builder.
    pub auth: SignedBuilderRequestAuth,
    /// The most that the proposer trusts the builder to pay inside the execution payload, in Gwei. The chain does not enforce such a
    /// payment, so it counts towards the builder's bid only up to this limit.
    #[serde(with = "quoted_u64")]
    pub max_execution_payment: u64,
}

/// Serde helpers that encode a URL's bytes as a plain JSON string.
mod text {
    use serde::de::Error as _;
    use serde::ser::Error as _;
    use serde::{Deserialize, Deserializer, Serializer};

    use super::{BUILDER_URL_MAX, ByteList};

    pub(super) fn serialize<S: Serializer>(
        url: &ByteList<BUILDER_URL_MAX>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(std::str::from_utf8(url).map_err(S::Error::custom)?)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<ByteList<BUILDER_URL_MAX>, D::Error> {
        String::deserialize(deserializer)?.into_bytes().try_into().map_err(D::Error::custom)
    }
}
