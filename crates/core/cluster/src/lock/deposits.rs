//! The check of a lock's deposits.

use eth::{DepositData, Hash32};

use super::{Lock, Validator};
use crate::deposit::{is_signed, withdrawal_address};
use crate::{DepositProblem, Error};

impl Lock {
    /// Checks that every deposit names its validator and the definition's withdrawal address, and that the validator
    /// signed it.
    ///
    /// [`Lock::verify`] leaves this out, because a running cluster does not use deposits. Call this before making one.
    ///
    /// # Errors
    /// [`Error::Deposit`] names the first validator with a wrong deposit. Do not make that deposit.
    pub fn check_deposits(&self) -> Result<(), Error> {
        self.validators.iter().enumerate().try_for_each(|(position, validator)| {
            let made = validator.deposits.iter().filter(|deposit| !is_placeholder(deposit));
            made.into_iter()
                .try_for_each(|deposit| self.check_deposit(position, validator, deposit))
                .map_err(|problem| Error::Deposit { validator: position, problem })
        })
    }

    /// Whether these credentials send the stake of the validator at `position` to the address that the definition names.
    /// Their kind may differ from the definition's, because the owner can switch a validator to compounding.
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

/// v1.6 and v1.7 always write one deposit, which is empty if there is none.
fn is_placeholder(deposit: &DepositData) -> bool {
    *deposit == DepositData::default()
}
