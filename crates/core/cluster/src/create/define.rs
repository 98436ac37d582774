//! Builds cluster definitions, both for `create` on one machine and for a key ceremony.

use eth::{Address, Root};

use super::{Options, Randomness, timestamp};
use crate::definition::{DefinitionCheck, MAX_VALIDATORS};
use crate::{Addresses, Creator, Definition, Enr, Error, FormatVersion, OperatorEntry};

/// The extra settings for creating a cluster definition, the file that operators agree on before a key ceremony. [`Options`] holds the
/// settings that every new cluster needs, with or without a key ceremony.
#[derive(Clone, Debug)]
pub struct DefinitionOptions {
    /// The version of the format: v1.10 or v1.11.
    pub version: FormatVersion,
    /// The key generation algorithm: `default`, `frost` or `pedersen`.
    pub dkg_algorithm: String,
    pub validators: usize,
    /// The operators' ENRs, in operator order.
    pub enrs: Vec<Enr>,
    /// The operators' wallets, which must sign the definition: one for each operator, or none.
    pub wallets: Vec<Address>,
    /// The wallet address of the person who creates the cluster definition. If set, this wallet must sign the definition.
    pub creator: Option<Address>,
}

/// Builds the definition for a key ceremony, hashed but unsigned. The cluster has one node per ENR.
///
/// # Errors
/// An option is invalid, or two ENRs have the same key.
pub fn new_definition(
    options: &Options,
    definition_options: &DefinitionOptions,
    randomness: Randomness<'_>,
) -> Result<Definition, Error> {
    let enrs = definition_options.enrs.len();
    let nodes = u8::try_from(enrs).map_err(|_| Error::NodeCount(enrs))?;
    let options = Options { nodes, ..options.clone() };
    options.check()?;
    definition_options.check()?;
    let definition = Definition {
        version: definition_options.version,
        dkg_algorithm: definition_options.dkg_algorithm.clone(),
        creator: Creator { address: text(definition_options.creator), ..Creator::default() },
        ..define(&options, definition_options.validators, definition_options.operators(), randomness)?
    };
    let definition = definition.with_hashes()?;
    DefinitionCheck::ALL.into_iter().try_for_each(|check| definition.check(check))?;
    Ok(definition)
}

/// Builds a cluster definition in file format v1.10. Leaves its hashes and its `creator` field (the author's wallet address and signature)
/// empty.
pub(super) fn define(
    options: &Options,
    validators: usize,
    operators: Vec<OperatorEntry>,
    randomness: Randomness<'_>,
) -> Result<Definition, Error> {
    Ok(Definition {
        name: options.name.clone(),
        creator: Creator::default(),
        operators,
        uuid: uuid(randomness),
        version: FormatVersion::V1_10,
        timestamp: timestamp::rfc3339(options.timestamp),
        validator_count: validators as u64,
        threshold: u64::from(options.threshold()?),
        addresses: Addresses::Each(options.addresses(validators)?),
        dkg_algorithm: "default".to_owned(),
        fork_version: options.network.genesis_fork_version,
        deposit_amounts: options.deposit_amounts.clone(),
        consensus_protocol: options.consensus_protocol.clone(),
        target_gas_limit: options.gas_limit,
        compounding: options.compounding,
        builder_urls: Vec::new(),
        config_hash: Root::ZERO,
        definition_hash: Root::ZERO,
    })
}

/// Generates a random UUID (RFC 9562, version 4) in upper case, as in cluster files.
fn uuid(randomness: Randomness<'_>) -> String {
    let mut bytes = [0; 16];
    randomness(&mut bytes);
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let digits = const_hex::encode_upper(bytes);
    [&digits[..8], &digits[8..12], &digits[12..16], &digits[16..20], &digits[20..]].join("-")
}

impl DefinitionOptions {
    fn check(&self) -> Result<(), Error> {
        if !(1..=MAX_VALIDATORS).contains(&self.validators) {
            return Err(Error::NewValidatorCount(self.validators));
        }
        let found = self.wallets.len();
        let nodes = self.enrs.len();
        if found != 0 && found != nodes {
            return Err(Error::WalletCount { found, nodes });
        }
        if found != 0 && self.creator.is_none() {
            return Err(Error::NoCreator);
        }
        if self.wallets.iter().chain(&self.creator).any(Address::is_zero) {
            return Err(Error::ZeroAddress { what: "wallet" });
        }
        Ok(())
    }

    fn operators(&self) -> Vec<OperatorEntry> {
        let entry = |(position, record): (usize, &Enr)| OperatorEntry {
            address: text(self.wallets.get(position).copied()),
            enr: record.to_string(),
            ..OperatorEntry::default()
        };
        self.enrs.iter().enumerate().map(entry).collect()
    }
}

fn text(address: Option<Address>) -> crate::AddressText {
    address.map(Into::into).unwrap_or_default()
}
