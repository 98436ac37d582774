//! Validates a cluster definition before a key ceremony.

use super::Definition;
use crate::checksum::is_mistyped;
use crate::{Error, FormatVersion};

/// The key generation algorithms that a definition may specify.
const KEY_ALGORITHMS: [&str; 3] = ["default", "frost", "pedersen"];
/// The only consensus protocol that a cluster definition may name. A definition may also leave that field empty.
const CONSENSUS_PROTOCOL: &str = "qbft";

/// One of the validity checks for a cluster definition, the file that operators agree on before a key ceremony. The creator's and
/// operators' Ethereum wallet signatures are checked separately, by [`Definition::check_signatures`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefinitionCheck {
    /// The stored hashes match the content.
    Hashes,
    /// Every operator has a valid ENR with a distinct key.
    Operators,
    /// Checks that the signing threshold is safe, and at most the number of nodes. It is safe if any two groups of `threshold` nodes share
    /// an honest node, which will not sign two conflicting messages.
    Threshold,
    /// Every validator has a non-zero fee recipient and withdrawal address. Each mixed-case address has a valid EIP-55 checksum.
    Addresses,
    /// The deposits are enough to activate a validator.
    Deposits,
    /// Checks that Phalanx supports the key generation algorithm and the consensus protocol that the definition names.
    Algorithms,
}

impl DefinitionCheck {
    /// Every validity check for a cluster definition, in the order in which they are run.
    pub const ALL: [DefinitionCheck; 6] = [
        DefinitionCheck::Hashes,
        DefinitionCheck::Operators,
        DefinitionCheck::Threshold,
        DefinitionCheck::Addresses,
        DefinitionCheck::Deposits,
        DefinitionCheck::Algorithms,
    ];
}

impl Definition {
    /// Runs one check, independently of the others.
    ///
    /// # Errors
    /// The first problem that the check finds in the definition.
    pub fn check(&self, check: DefinitionCheck) -> Result<(), Error> {
        match check {
            DefinitionCheck::Hashes => self.check_hashes(),
            DefinitionCheck::Operators => self.nodes().map(|_| ()),
            DefinitionCheck::Threshold => self.signing_threshold().map(|_| ()),
            DefinitionCheck::Addresses => self.check_addresses(),
            DefinitionCheck::Deposits => self.deposits_to_sign().map(|_| ()),
            DefinitionCheck::Algorithms => self.check_algorithms(),
        }
    }

    fn check_addresses(&self) -> Result<(), Error> {
        let validators = usize::try_from(self.validator_count).unwrap_or(usize::MAX);
        if validators == 0 {
            return Err(Error::NewValidatorCount(0));
        }
        // Up to v1.4 all validators have the same addresses.
        let count = if self.version < FormatVersion::V1_5 { 1 } else { validators };
        for validator in (0..count).map_while(|position| self.addresses_of(position)) {
            for (what, address) in
                [("fee recipient", &validator.fee_recipient), ("withdrawal", &validator.withdrawal)]
            {
                let Some(bytes) = address.address().filter(|address| !address.is_zero()) else {
                    return Err(Error::ZeroAddress { what });
                };
                if is_mistyped(address.as_str(), bytes) {
                    return Err(Error::AddressChecksum(address.as_str().to_owned()));
                }
            }
        }
        Ok(())
    }

    fn check_algorithms(&self) -> Result<(), Error> {
        if !KEY_ALGORITHMS.contains(&self.dkg_algorithm.as_str()) {
            return Err(Error::KeyAlgorithm(self.dkg_algorithm.chars().take(32).collect()));
        }
        let protocol = &self.consensus_protocol;
        if !protocol.is_empty() && !protocol.eq_ignore_ascii_case(CONSENSUS_PROTOCOL) {
            return Err(Error::ConsensusProtocol(protocol.chars().take(32).collect()));
        }
        Ok(())
    }
}
