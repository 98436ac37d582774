//! The messages that a new validator signs so that it can be activated and run: deposits and a builder registration.
//!
//! The messages depend only on the cluster definition and the new key. So they are the same whether the key comes from `create` on one
//! machine, or from a distributed key ceremony.

use eth::{
    Container, DepositData, DepositMessage, Hash32, Root, SignedValidatorRegistration, ValidatorRegistration,
    deposit_domain, registration_domain, signing_root,
};

use crate::{Definition, Error, FormatVersion, GroupKey, Network, ShareKey, Validator, deposit};

/// The gas limit for builder registrations if the definition does not specify one.
const UNNAMED_GAS_LIMIT: u64 = 30_000_000;

/// The unsigned deposits and builder registration that a new validator has to sign.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActivationMessages {
    /// The deposits, by ascending amount.
    pub deposits: Vec<DepositMessage>,
    /// The unsigned registration that tells block builders the new validator's fee recipient and gas limit.
    pub registration: ValidatorRegistration,
}

impl Definition {
    /// Returns the unsigned deposits and builder registration for a new validator. `position` is its zero-based index among the cluster's
    /// validators.
    ///
    /// # Errors
    /// The definition's deposit amounts are invalid: see [`Definition::deposits_to_sign`].
    pub fn activation_messages(
        &self,
        position: usize,
        key: GroupKey,
        network: &Network,
    ) -> Result<ActivationMessages, Error> {
        let addresses = self.addresses_of(position).cloned().unwrap_or_default();
        let withdrawal_credentials = self.withdrawal_credentials(position).unwrap_or_default();
        let message = |amount| DepositMessage { pubkey: key.0, withdrawal_credentials, amount };
        let gas_limit = if self.target_gas_limit == 0 { UNNAMED_GAS_LIMIT } else { self.target_gas_limit };
        Ok(ActivationMessages {
            deposits: self.deposits_to_sign()?.into_iter().map(message).collect(),
            registration: ValidatorRegistration {
                fee_recipient: addresses.fee_recipient.address().unwrap_or_default(),
                gas_limit,
                timestamp: network.genesis_time,
                pubkey: key.0,
            },
        })
    }

    pub fn withdrawal_credentials(&self, position: usize) -> Option<Hash32> {
        let address = self.addresses_of(position)?.withdrawal.address().unwrap_or_default();
        Some(deposit::withdrawal_credentials(address, self.compounding))
    }

    /// Returns the deposit amounts to sign for each validator, in Gwei and ascending. Uses the defaults if the definition specifies none.
    ///
    /// # Errors
    /// [`Error::DepositAmount`]: an amount is not allowed. [`Error::DepositSum`]: the sum is too small to activate a validator.
    pub fn deposits_to_sign(&self) -> Result<Vec<u64>, Error> {
        if self.version < FormatVersion::V1_8 {
            return Ok(vec![deposit::FULL_DEPOSIT]);
        }
        deposit::amounts(&self.deposit_amounts, self.compounding)
    }

    /// Returns the deposit amounts that activate a validator, in Gwei and in the order in which they must be paid. Each is one of
    /// [`Definition::deposits_to_sign`].
    ///
    /// If one deposit is enough, returns the smallest such amount. Otherwise returns the definition's partial amounts in ascending order,
    /// as many as are needed. If paying them all could still leave the effective balance below 32 ETH, the list ends with an extra deposit
    /// of the largest amount.
    ///
    /// The order matters because the effective balance rises only once the balance exceeds it by more than 1.25 ETH. Depositing 1 ETH and
    /// then 31 ETH activates a validator, but 31 ETH and then 1 ETH leaves its effective balance at 31 ETH.
    ///
    /// # Errors
    /// The definition's deposit amounts are invalid: see [`Definition::deposits_to_sign`].
    pub fn activating_deposits(&self) -> Result<Vec<u64>, Error> {
        if let Some(enough) = self.deposits_to_sign()?.into_iter().find(|gwei| *gwei >= deposit::FULL_DEPOSIT)
        {
            return Ok(vec![enough]);
        }
        let mut parts = self.deposit_amounts.clone();
        parts.sort_unstable();
        let largest = parts[parts.len() - 1];
        let mut paid = Vec::new();
        for part in parts.into_iter().chain([largest]) {
            paid.push(part);
            if deposit::Balance::of_first_deposit(paid[0]).activates_with(&paid[1..]) {
                break;
            }
        }
        Ok(paid)
    }

    /// Builds the cluster lock's entry for the validator at `position`, from its keys, signed deposits and signed builder registration.
    pub fn validator(
        &self,
        position: usize,
        group_key: GroupKey,
        shares: Vec<ShareKey>,
        deposits: Vec<DepositData>,
        registration: SignedValidatorRegistration,
    ) -> Validator {
        let addresses = self.addresses_of(position);
        Validator {
            group_key,
            shares,
            fee_recipient: addresses.and_then(|addresses| addresses.fee_recipient.address()),
            withdrawal: addresses.and_then(|addresses| addresses.withdrawal.address()),
            deposits,
            builder_registration: Some(registration),
        }
    }
}

impl Network {
    pub fn deposit_root(&self, message: &DepositMessage) -> Root {
        signing_root(message.root(), deposit_domain(self.genesis_fork_version))
    }

    pub fn registration_root(&self, message: &ValidatorRegistration) -> Root {
        signing_root(message.root(), registration_domain(self.genesis_fork_version))
    }
}
