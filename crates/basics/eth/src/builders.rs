//! How proposers ask builders for payloads since Gloas: with a signature for each builder, through a beacon node.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::collection::{ByteList, List};
use crate::primitives::quoted_u64;
use crate::{PublicKeyBytes, SignatureBytes, Slot};

/// Most bytes that a proposer and a builder can agree on (`MAX_DATA_SIZE` of the builder specification).
pub const BUILDER_DATA_MAX: usize = 4_096;

/// Most bytes of a builder's address (`MAX_BUILDER_URL_SIZE` of the Beacon API).
pub const BUILDER_URL_MAX: usize = 2_048;

/// Most builders of a request, and most keys of a builder.
const ENTRIES_MAX: usize = 64;

/// Proves that the proposer of a slot asks for a payload (`BuilderRequestAuth` of the builder specification).
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BuilderRequestAuth {
    /// What proposer and builder have agreed on; if nothing, the name of the builder's host. Never empty.
    pub data: ByteList<BUILDER_DATA_MAX>,
    /// The slot to propose in.
    pub slot: Slot,
}

/// The same with the proposer's signature.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedBuilderRequestAuth {
    /// What is signed.
    pub message: BuilderRequestAuth,
    /// Signature over it, domain [`BuilderRequestAuth`](crate::DomainType::BuilderRequestAuth).
    pub signature: SignatureBytes,
}

/// Which payloads a beacon node may take from builders for a block (`BuilderConfig` of the Beacon API).
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BuilderConfig {
    /// The least that a bid from the network has to pay, Gwei.
    #[serde(with = "quoted_u64")]
    pub min_bid: u64,
    /// The weight of such bids relative to the beacon node's own payload, in percent.
    #[serde(with = "quoted_u64")]
    pub builder_boost_factor: u64,
    /// Builders to ask themselves.
    pub builders: List<BuilderEntry, ENTRIES_MAX>,
}

/// A builder to ask for a payload.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BuilderEntry {
    /// Its address.
    #[serde(with = "text")]
    pub url: ByteList<BUILDER_URL_MAX>,
    /// What the proposer shows to it.
    pub auth: SignedBuilderRequestAuth,
    /// The keys with which it may sign bids; none: any.
    pub builder_pubkeys: List<PublicKeyBytes, ENTRIES_MAX>,
    /// How much of the payment it may make in the payload, Gwei. The proposer has to trust it with that.
    #[serde(with = "quoted_u64")]
    pub max_execution_payment: u64,
    /// The least that its bid has to pay, Gwei.
    #[serde(with = "quoted_u64")]
    pub min_bid: u64,
    /// The weight of its bid, in percent.
    #[serde(with = "quoted_u64")]
    pub builder_boost_factor: u64,
}

/// Tells a builder before the slot that its proposer will ask (`BuilderPreferencesEntry` of the Beacon API).
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BuilderPreferencesEntry {
    /// The proposer.
    pub proposer_pubkey: PublicKeyBytes,
    /// The builder's address.
    #[serde(with = "text")]
    pub url: ByteList<BUILDER_URL_MAX>,
    /// What the proposer shows to it.
    pub auth: SignedBuilderRequestAuth,
    /// How much of the payment it may make in the payload, Gwei.
    #[serde(with = "quoted_u64")]
    pub max_execution_payment: u64,
}

/// An address, which JSON writes as text.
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
