//! The cluster definition: what operators agree on before keys exist.

mod check;
mod hashing;
mod removals;
mod signatures;
mod text;

use eth::{Root, Version};

use crate::{AddressText, Error, FormatVersion, Network};

use crate::json::to_json;
use crate::text::from_json;

pub use check::DefinitionCheck;
pub use signatures::WalletClaim;

pub(crate) use hashing::{MAX_DEPOSITS, MAX_OPERATORS, MAX_VALIDATORS};
pub(crate) use text::{DefinitionText, read_all};

/// A cluster definition of any version, as read from its file. [`Definition::check_hashes`] and
/// [`Definition::check_signatures`] check its hashes and signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Definition {
    /// The cluster's name; may be empty.
    pub name: String,
    /// The address and signature of whoever created this definition (file format v1.4 and later).
    pub creator: Creator,
    /// The operators. Their order determines the peer and share indices, and never changes.
    pub operators: Vec<OperatorEntry>,
    /// A UUID that identifies the cluster. The definition's hashes cover this exact string, so it must not be reformatted.
    /// It ends with the numbers of [removals](Definition::removals) and [imports](Definition::imports), if there have been any.
    pub uuid: String,
    pub version: FormatVersion,
    /// Time of creation, RFC 3339, hashed as written; may be empty.
    pub timestamp: String,
    pub validator_count: u64,
    /// The number of partial signatures needed for a full signature.
    pub threshold: u64,
    pub addresses: Addresses,
    /// The key generation algorithm: `default`, `frost` or `pedersen`.
    pub dkg_algorithm: String,
    /// The network: its genesis fork version.
    pub fork_version: Version,
    /// Amounts of the deposits of each validator, in Gwei; empty means the default (v1.8 and later).
    pub deposit_amounts: Vec<u64>,
    /// The consensus protocol the cluster prefers; may be empty (v1.9 and later).
    pub consensus_protocol: String,
    /// The gas limit in the builder registrations that are signed when the validators are created (file format v1.10 and later).
    pub target_gas_limit: u64,
    /// Whether validators have compounding (0x02) withdrawal credentials (file format v1.10 and later).
    pub compounding: bool,
    /// The builders that the cluster starts with, hashed as written (v1.12 and later). A URL may contain a password.
    pub builder_urls: Vec<String>,
    /// The stored hash of the configuration that operators sign: all fields except ENRs and signatures.
    pub config_hash: Root,
    /// The stored hash of the whole definition, including ENRs and signatures.
    pub definition_hash: Root,
}

/// The person who wrote a cluster definition and proposed it to the operators, identified by their wallet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Creator {
    pub address: AddressText,
    /// The creator's wallet signature over the definition's `config_hash`, which covers all fields except ENRs and signatures. Empty if
    /// unsigned.
    pub config_signature: Vec<u8>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OperatorEntry {
    pub address: AddressText,
    /// The ENR of the operator's node, as text. The definition's hash covers this exact text, so it must not be normalised.
    pub enr: String,
    /// The operator's wallet signature over the configuration. Empty if unsigned.
    pub config_signature: Vec<u8>,
    /// The operator's wallet signature over the ENR. Empty if unsigned.
    pub enr_signature: Vec<u8>,
}

/// The validators' fee recipients and withdrawal addresses, in the layout of the definition's version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Addresses {
    /// All validators share one fee recipient and one withdrawal address (up to v1.4).
    Shared(ValidatorAddresses),
    /// Each validator has its own fee recipient and withdrawal address (v1.5 and later).
    Each(Vec<ValidatorAddresses>),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValidatorAddresses {
    pub fee_recipient: AddressText,
    /// The address that receives withdrawals.
    pub withdrawal: AddressText,
}

impl Definition {
    /// Reads a definition file of any version.
    ///
    /// # Errors
    /// The file is not a definition, is damaged or inconsistent, or has an unknown version.
    pub fn parse(json: &[u8]) -> Result<Definition, Error> {
        let text: DefinitionText =
            from_json(json).map_err(|problem| Error::unread("cluster definition", problem))?;
        Definition::try_from(text)
    }

    pub fn to_json(&self) -> Vec<u8> {
        to_json(&DefinitionText::from(self))
    }

    /// Returns the definition's network, or `None` if its fork version is not that of a known network.
    pub fn network(&self) -> Option<Network> {
        Network::from_fork_version(self.fork_version)
    }

    /// Returns the fee recipient and withdrawal address of the validator at the zero-based position `validator`.
    pub fn addresses_of(&self, validator: usize) -> Option<&ValidatorAddresses> {
        match &self.addresses {
            Addresses::Shared(addresses) => Some(addresses),
            Addresses::Each(list) => list.get(validator),
        }
    }
}
