//! Computes a definition's config hash and definition hash (docs/protocol/wire.md 1.4). The file format dictates which fields are hashed,
//! in which order, and how.

use eth::Root;

use super::{Addresses, Creator, Definition, OperatorEntry, ValidatorAddresses};
use crate::FormatVersion::{V1_0, V1_1, V1_2, V1_4, V1_8, V1_9, V1_10, V1_11, V1_12};
use crate::hash::HashWalker;
use crate::{AddressText, Error, FormatVersion, StoredHash, k1};

pub(crate) const MAX_OPERATORS: usize = 256;
pub(crate) const MAX_VALIDATORS: usize = 65_536;
/// The maximum number of deposits per validator.
pub(crate) const MAX_DEPOSITS: usize = 256;
/// The maximum number of 65-byte signatures in one signature field of a cluster definition, from file format v1.11 on. A smart-contract
/// wallet with several owners can need more than one.
const MAX_WALLET_SIGNATURES: usize = 32;
const MAX_BUILDERS: usize = 32;
const MAX_BUILDER_URL: usize = 2048;
const ADDRESS_LENGTH: usize = 20;

/// Selects which of a cluster definition's two hashes to compute: `config_hash` or `definition_hash`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    /// The configuration that operators sign: all fields except ENRs and signatures, which the operators add later, one by one.
    Config,
    /// The hash covers all fields of the cluster definition, including ENRs and signatures.
    Whole,
}

impl Definition {
    /// Recomputes and stores `config_hash`, which covers the settings that operators sign, and `definition_hash`, which covers the whole
    /// definition.
    ///
    /// # Errors
    /// A field does not fit the format: see [`Definition::compute_definition_hash`].
    pub fn with_hashes(mut self) -> Result<Definition, Error> {
        self.config_hash = self.compute_config_hash()?;
        self.definition_hash = self.compute_definition_hash()?;
        Ok(self)
    }

    /// Checks that both stored hashes match the content.
    ///
    /// # Errors
    /// [`Error::HashMismatch`]: the file was edited or damaged. Other errors: a field does not fit the format.
    pub fn check_hashes(&self) -> Result<(), Error> {
        StoredHash::Config.check(self.config_hash, self.compute_config_hash()?)?;
        StoredHash::Definition.check(self.definition_hash, self.compute_definition_hash()?)
    }

    /// Computes the hash of the configuration that operators sign, which excludes ENRs and signatures.
    ///
    /// # Errors
    /// [`Error::TooLong`]: a string or a list is longer than the format allows.
    pub fn compute_config_hash(&self) -> Result<Root, Error> {
        self.hash(Scope::Config)
    }

    /// Computes the hash of the whole definition.
    ///
    /// # Errors
    /// [`Error::TooLong`]: a field is longer than the format allows. [`Error::Field`]: from v1.11 on, a wallet signature's length is not a
    /// multiple of 65 bytes.
    pub fn compute_definition_hash(&self) -> Result<Root, Error> {
        self.hash(Scope::Whole)
    }

    fn hash(&self, scope: Scope) -> Result<Root, Error> {
        let mut walker = HashWalker::new();
        match &self.addresses {
            Addresses::Shared(addresses) if self.version <= V1_2 => {
                self.put_texts(addresses, scope, &mut walker)?
            }
            Addresses::Shared(addresses) => self.put_v1_3(addresses, scope, &mut walker)?,
            Addresses::Each(list) => self.put_v1_5(list, scope, &mut walker)?,
        }
        Ok(Root(walker.root()))
    }

    /// Adds the fields that `scope` covers to the hash, for definition file formats v1.0 to v1.2. These formats hash addresses and the fork
    /// version as text, not as decoded bytes. Unlike in SSZ, a string's length is not mixed into the hash.
    fn put_texts(
        &self,
        addresses: &ValidatorAddresses,
        scope: Scope,
        walker: &mut HashWalker,
    ) -> Result<(), Error> {
        walker.put_bytes(self.uuid.as_bytes());
        walker.put_bytes(self.name.as_bytes());
        walker.put_bytes(self.version.as_str().as_bytes());
        walker.put_u64(self.validator_count);
        walker.put_u64(self.threshold);
        walker.put_bytes(addresses.fee_recipient.as_str().as_bytes());
        walker.put_bytes(addresses.withdrawal.as_str().as_bytes());
        walker.put_bytes(self.dkg_algorithm.as_bytes());
        walker.put_bytes(self.fork_version.to_string().as_bytes());
        let start = walker.mark();
        for operator in &self.operators {
            self.put_operator_texts(operator, scope, walker);
        }
        let count = self.operators.len();
        walker.merkleize_list("operators", start, count, count)?;
        if scope == Scope::Config || self.version != V1_0 {
            walker.put_bytes(self.timestamp.as_bytes());
        }
        Ok(())
    }

    fn put_operator_texts(&self, operator: &OperatorEntry, scope: Scope, walker: &mut HashWalker) {
        if scope == Scope::Config {
            return walker.put_bytes(operator.address.as_str().as_bytes());
        }
        let start = walker.mark();
        walker.put_bytes(operator.address.as_str().as_bytes());
        walker.put_bytes(operator.enr.as_bytes());
        if self.version <= V1_1 {
            walker.put_u64(0); // the nonce
        }
        walker.put_bytes(&operator.config_signature);
        walker.put_bytes(&operator.enr_signature);
        walker.merkleize(start);
    }

    /// Adds the fields of a definition in file format v1.3 or v1.4 to the SSZ hash tree in `walker`. Each list is hashed together with its
    /// length, as usual in SSZ. An absent address or signature is skipped, whereas v1.5 hashes it as zeros.
    fn put_v1_3(
        &self,
        addresses: &ValidatorAddresses,
        scope: Scope,
        walker: &mut HashWalker,
    ) -> Result<(), Error> {
        self.put_head(walker)?;
        walker.put_bytes(addresses.fee_recipient.bytes());
        walker.put_bytes(addresses.withdrawal.bytes());
        walker.put_byte_list("dkg_algorithm", self.dkg_algorithm.as_bytes(), 32)?;
        walker.put_bytes(self.fork_version.as_bytes());
        self.put_operators(scope, walker)?;
        if self.version >= V1_4 {
            self.put_creator(scope, walker)?;
        }
        self.put_config_hash(scope, walker);
        Ok(())
    }

    /// Hashes the fields of a v1.5 or later definition, which has one address pair per validator. Later versions append their new fields.
    fn put_v1_5(
        &self,
        addresses: &[ValidatorAddresses],
        scope: Scope,
        walker: &mut HashWalker,
    ) -> Result<(), Error> {
        self.put_head(walker)?;
        walker.put_byte_list("dkg_algorithm", self.dkg_algorithm.as_bytes(), 32)?;
        walker.put_bytes(self.fork_version.as_bytes());
        self.put_operators(scope, walker)?;
        self.put_creator(scope, walker)?;
        put_addresses(addresses, walker)?;
        if self.version >= V1_8 {
            walker.put_u64_list("deposit_amounts", &self.deposit_amounts, MAX_DEPOSITS)?;
        }
        if self.version >= V1_9 {
            walker.put_byte_list("consensus_protocol", self.consensus_protocol.as_bytes(), 256)?;
        }
        if self.version >= V1_10 {
            walker.put_u64(self.target_gas_limit);
            walker.put_bool(self.compounding);
        }
        if self.version >= V1_12 {
            self.put_builders(walker)?;
        }
        self.put_config_hash(scope, walker);
        Ok(())
    }

    fn put_head(&self, walker: &mut HashWalker) -> Result<(), Error> {
        walker.put_byte_list("uuid", self.uuid.as_bytes(), 64)?;
        walker.put_byte_list("name", self.name.as_bytes(), 256)?;
        walker.put_byte_list("version", self.version.as_str().as_bytes(), 16)?;
        walker.put_byte_list("timestamp", self.timestamp.as_bytes(), 32)?;
        walker.put_u64(self.validator_count);
        walker.put_u64(self.threshold);
        Ok(())
    }

    fn put_operators(&self, scope: Scope, walker: &mut HashWalker) -> Result<(), Error> {
        let list = walker.mark();
        for operator in &self.operators {
            let start = walker.mark();
            put_address("operators[].address", &operator.address, self.version, walker)?;
            if scope == Scope::Whole {
                walker.put_byte_list("operators[].enr", operator.enr.as_bytes(), 1024)?;
                put_signature(
                    "operators[].config_signature",
                    &operator.config_signature,
                    self.version,
                    walker,
                )?;
                put_signature("operators[].enr_signature", &operator.enr_signature, self.version, walker)?;
            }
            walker.merkleize(start);
        }
        walker.merkleize_list("operators", list, self.operators.len(), MAX_OPERATORS)
    }

    fn put_creator(&self, scope: Scope, walker: &mut HashWalker) -> Result<(), Error> {
        let Creator { address, config_signature } = &self.creator;
        let start = walker.mark();
        put_address("creator.address", address, self.version, walker)?;
        if scope == Scope::Whole {
            put_signature("creator.config_signature", config_signature, self.version, walker)?;
        }
        walker.merkleize(start);
        Ok(())
    }

    fn put_builders(&self, walker: &mut HashWalker) -> Result<(), Error> {
        let list = walker.mark();
        for url in &self.builder_urls {
            walker.put_byte_list("builders[].url", url.as_bytes(), MAX_BUILDER_URL)?;
        }
        walker.merkleize_list("builders", list, self.builder_urls.len(), MAX_BUILDERS)
    }

    fn put_config_hash(&self, scope: Scope, walker: &mut HashWalker) {
        if scope == Scope::Whole {
            walker.put_bytes(self.config_hash.as_bytes());
        }
    }
}

fn put_addresses(addresses: &[ValidatorAddresses], walker: &mut HashWalker) -> Result<(), Error> {
    let list = walker.mark();
    for pair in addresses {
        let start = walker.mark();
        walker.put_fixed("validators[].fee_recipient_address", pair.fee_recipient.bytes(), ADDRESS_LENGTH)?;
        walker.put_fixed("validators[].withdrawal_address", pair.withdrawal.bytes(), ADDRESS_LENGTH)?;
        walker.merkleize(start);
    }
    walker.merkleize_list("validators", list, addresses.len(), MAX_VALIDATORS)
}

/// Hashes an address. An absent address adds no chunk up to v1.4, and a zero chunk in later versions.
fn put_address(
    field: &'static str,
    address: &AddressText,
    version: FormatVersion,
    walker: &mut HashWalker,
) -> Result<(), Error> {
    if version <= V1_4 {
        walker.put_bytes(address.bytes());
        return Ok(());
    }
    walker.put_fixed(field, address.bytes(), ADDRESS_LENGTH)
}

/// Adds a wallet signature to the hash. The encoding depends on the definition's file format version:
///
/// - Up to v1.4: the raw bytes, of any length.
/// - v1.5 to v1.10: a fixed-size field of 65 bytes.
/// - From v1.11: a list of 65-byte signatures, to support smart-contract wallets with several owners.
fn put_signature(
    field: &'static str,
    signature: &[u8],
    version: FormatVersion,
    walker: &mut HashWalker,
) -> Result<(), Error> {
    if version <= V1_4 {
        walker.put_bytes(signature);
        return Ok(());
    }
    if version < V1_11 {
        return walker.put_fixed(field, signature, k1::SIGNATURE_LENGTH);
    }
    let (signatures, rest) = signature.as_chunks::<{ k1::SIGNATURE_LENGTH }>();
    if !rest.is_empty() {
        return Err(Error::Field { field, expected: "a multiple of 65 bytes" });
    }
    let start = walker.mark();
    let count = signatures.len();
    signatures.iter().for_each(|one| walker.put_bytes(one));
    walker.merkleize_list(field, start, count, MAX_WALLET_SIGNATURES)
}
