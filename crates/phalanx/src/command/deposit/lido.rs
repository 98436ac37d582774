//! Removes validators that withdraw to a Lido vault from the deposit instructions shown to the operator. Lido makes the deposits for its
//! validators, so the operator must not be told to fund them.

use std::collections::BTreeMap;

use cluster::funding::Advice;
use cluster::{GroupKey, Lock};
use diagnosis::lido;
use eth::DepositData;

/// The deposits that the cluster's validators still need, split by who pays: the user, or the Lido staking protocol for its own validators.
pub(super) struct Split {
    /// The outstanding deposits that the user of `phalanx deposit` has to fund. Excludes the validators that withdraw to a Lido vault,
    /// because Lido funds those.
    pub(super) own: Advice,
    /// How many Lido validators have no deposit yet. Their keys have to be uploaded to Lido.
    pub(super) to_upload: usize,
    /// The deposit data to upload to Lido. These are the cluster lock's entries for the Lido validators that have no deposit yet.
    pub(super) uploads: Vec<DepositData>,
    /// Validators that have a Lido withdrawal address, but that Lido will not fund. There are two causes:
    ///
    /// - The validator already has a partial deposit. Lido accepts only unused keys.
    /// - The address is the wrong one: Lido's rewards vault instead of its withdrawal vault, or a vault on another network.
    ///
    /// The user must not deposit for these validators either, because withdrawals would go to the vault and not back to the user.
    pub(super) stranded: Vec<GroupKey>,
}

impl Split {
    /// Splits the missing deposits in `advice` by who makes them: the user, or Lido for validators that withdraw to a Lido vault.
    ///
    /// The withdrawal addresses are taken from the cluster lock. They can be trusted here, because an `Advice` is only created if every
    /// validator that needs a deposit has the withdrawal credentials that the cluster lock specifies.
    pub(super) fn of(advice: &Advice, lock: &Lock) -> Split {
        let keys = lock.validators.iter().map(|validator| validator.group_key);
        let vaults: BTreeMap<_, _> = keys
            .zip(lido::withdrawal_addresses(&lock.definition))
            .filter(|(_, address)| lido::is_vault(*address))
            .collect();
        let has_vault = |key: &GroupKey| vaults.contains_key(key);
        let is_lido = |key: &GroupKey| {
            vaults.get(key).is_some_and(|vault| lido::is_lido_validator(lock.definition.fork_version, *vault))
        };

        let mut own = advice.clone();
        own.unpaid.retain(|key| !has_vault(key));
        own.top_ups.retain(|top_up| !has_vault(&top_up.key));
        own.deposits.retain(|deposit| !has_vault(&GroupKey(deposit.pubkey)));

        let misplaced = advice.unpaid.iter().filter(|key| !is_lido(key)).copied();
        Split {
            own,
            to_upload: advice.unpaid.iter().filter(|key| is_lido(key)).count(),
            uploads: advice
                .deposits
                .iter()
                .filter(|deposit| is_lido(&GroupKey(deposit.pubkey)))
                .copied()
                .collect(),
            stranded: misplaced
                .chain(advice.top_ups.iter().map(|top_up| top_up.key))
                .filter(has_vault)
                .collect(),
        }
    }

    /// Returns true if some validator is waiting for the user to get it funded. Either the user has to make a deposit, or has to upload the
    /// deposit data to Lido so that Lido makes the deposit.
    pub(super) fn has_next_step(&self) -> bool {
        self.own.needs_payment() || self.to_upload > 0
    }
}
