//! Checks the fee recipients of an existing cluster against Lido's rules. The cluster lock has only the original fee recipients, which
//! later builder registrations may have replaced.

use std::collections::BTreeMap;
use std::path::Path;

use cluster::{GroupKey, Lock};
use diagnosis::lido::{self, Payout, WrongFees};
use eth::ValidatorRegistration;
use store::{cluster_files, fees};

/// The current withdrawal address and fee recipient of each validator in a lock.
pub(super) struct Payouts {
    chain: eth::Version,
    validators: Vec<Payout>,
}

impl Payouts {
    /// Combines each validator's withdrawal address from `lock` with its fee recipient from `registrations`, which must be the builder
    /// registrations currently in effect.
    pub(super) fn new(lock: &Lock, registrations: &BTreeMap<GroupKey, ValidatorRegistration>) -> Payouts {
        let payout = |(validator, withdrawal): (&cluster::Validator, _)| Payout {
            key: validator.group_key,
            withdrawal,
            fee_recipient: registrations
                .get(&validator.group_key)
                .map(|one| one.fee_recipient)
                .unwrap_or_default(),
        };
        let validators = lock.validators.iter().zip(lido::withdrawal_addresses(&lock.definition));
        Payouts { chain: lock.definition.fork_version, validators: validators.map(payout).collect() }
    }

    /// Reads the current fee recipients. `overrides_file` holds the builder registrations that have replaced those in the cluster lock. If
    /// that file is unusable, falls back to the lock's fee recipients, as a starting node does.
    pub(super) fn read(lock: &Lock, lock_file: &Path, overrides_file: &Path) -> Payouts {
        let mut registrations = fees::in_lock(lock);
        let entries = fees::read(overrides_file).unwrap_or_default();

        // Verifying the changes takes seconds in a large cluster, and matters only if a vault is involved.
        let recipients =
            registrations.values().chain(entries.iter().map(|one| &one.message)).map(|one| one.fee_recipient);
        let has_vault = recipients.chain(lido::withdrawal_addresses(&lock.definition)).any(lido::is_vault);
        if has_vault
            && !entries.is_empty()
            && let Ok(keys) = cluster_files::key_table(lock, lock_file)
        {
            let changed = fees::effective(lock, &keys, entries, fees::latest_time()).changed;
            registrations.extend(changed.into_iter().map(|(key, changed)| (key, changed.message)));
        }
        Payouts::new(lock, &registrations)
    }

    pub(super) fn wrong_fees(&self) -> Option<WrongFees> {
        WrongFees::find(self.chain, self.validators.iter().copied(), self.validators.len())
    }

    /// Returns a warning for each wrong fee recipient, plus one with the command that fixes the Lido validators' fee recipients.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = lido::fee_warnings(
            self.chain,
            self.validators.iter().map(|one| (one.withdrawal, one.fee_recipient)),
        );
        warnings.extend(
            self.wrong_fees().map(|wrong| format!("{}. To fix it, run `{}`", wrong.title(), wrong.command())),
        );
        warnings
    }
}
