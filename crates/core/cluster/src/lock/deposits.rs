//! Verifies the validators' signed deposit data in a cluster lock file.

use eth::{DepositData, Hash32};

use super::{Lock, Validator};
use crate::deposit::{is_signed, withdrawal_address};
use crate::{DepositProblem, Error};

impl Lock {
    /// Checks that every deposit is for its validator, uses the definition's withdrawal address, and is signed by the validator.
    ///
    /// [`Lock::verify`] skips this check, because a running cluster does not use deposits. Call this before making one.
    ///
    /// # Errors
    /// [`Error::Deposit`] identifies the first validator with an invalid deposit. Do not make that deposit.
    pub fn check_deposits(&self) -> Result<(), Error> {
        self.validators.iter().enumerate().try_for_each(|(position, validator)| {
            let made = validator.deposits.iter().filter(|deposit| !is_placeholder(deposit));
            made.into_iter()
                .try_for_each(|deposit| self.check_deposit(position, validator, deposit))
                .map_err(|problem| Error::Deposit { validator: position, problem })
        })
    }

    /// Returns true if `credentials` withdraw to the definition's address for the validator at `position`. The credential type may differ
    /// from the definition's, because the owner can switch a validator to compounding.
    pub fn is_withdrawal(&self, position: usize, credentials: &Hash32) -> bool {
        let agreed =
            self.definition.addresses_of(position).and_then(|addresses| addresses.withdrawal.address());
        agreed.is_some_and(|agreed| !agreed.is_zero() && withdrawal_address(credentials) == Some(agreed))
    }

    fn check_deposit(
        &self,
        position: usize,
        validator: &Validator,
        deposit: &DepositData,
    ) -> Result<(), DepositProblem> {
        if deposit.pubkey != validator.group_key.0 {
            return Err(DepositProblem::OtherValidator);
        }
        if Some(deposit.withdrawal_credentials) != self.definition.withdrawal_credentials(position) {
            return Err(DepositProblem::Withdrawal);
        }
        if is_signed(deposit, self.definition.fork_version) { Ok(()) } else { Err(DepositProblem::Signature) }
    }
}

/// Returns true for the empty deposit that cluster lock files in formats v1.6 and v1.7 contain when a validator has none.
fn is_placeholder(deposit: &DepositData) -> bool {
    *deposit == DepositData::default()
}
