//! Determines each validator's current builder registration, which sets its fee recipient and gas limit. The cluster lock has the original
//! registrations, and the node's overrides file has the later ones that replace them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::Context;
use cluster::{GroupKey, Lock};
use eth::{Address, PublicKeyBytes, ValidatorRegistration};
use signer::KeyTable;
use store::fees::{self, LastPaid};

pub(super) struct Holding {
    /// The registration in effect for each validator. A registration dated up to `CLOCK_TOLERANCE_S` in the future already counts, because
    /// the operators' clocks may differ.
    pub(super) registrations: BTreeMap<GroupKey, ValidatorRegistration>,
    pub(super) file: PathBuf,
    /// The validators that have an entry, valid or not, in the overrides file `file`.
    named: BTreeSet<GroupKey>,
    /// The reasons why entries in `file`, the file of fee recipient and gas limit overrides, are ignored.
    problems: Vec<String>,
}

impl Holding {
    pub(super) fn read(lock: &Lock, keys: &KeyTable, file: PathBuf) -> anyhow::Result<Holding> {
        let entries = fees::read(&file)?;
        let named = entries.iter().map(|entry| GroupKey(entry.message.pubkey)).collect();
        let effective = fees::effective(lock, keys, entries, fees::latest_time());
        let mut registrations = fees::in_lock(lock);
        registrations.extend(effective.changed.into_iter().map(|(key, changed)| (key, changed.message)));
        let now = store::clock::unix_now();
        let early = effective
            .early
            .iter()
            .map(|early| format!("{}, and is ignored until then", fees::too_early(&early.message, now)));
        Ok(Holding { registrations, file, named, problems: early.chain(effective.problems).collect() })
    }

    /// Prints a warning for each ignored entry in the file of fee recipient and gas limit overrides.
    pub(super) fn warn(&self) {
        self.problems
            .iter()
            .for_each(|problem| crate::terminal::warning(&format!("{}: {problem}", self.file.display())));
    }

    /// Looks up the builder registration that is currently in effect for a validator. The argument only supplies the validator's public
    /// key.
    ///
    /// Returns `None` if neither the cluster lock nor this node's overrides file has a valid registration for that validator.
    pub(super) fn of(&self, registration: &ValidatorRegistration) -> Option<&ValidatorRegistration> {
        self.registrations.get(&GroupKey(registration.pubkey))
    }

    /// Returns the validators for which the running node uses a different fee recipient than `self` expects, each with the node's address.
    /// `paid` is the node's record of the addresses that it uses.
    ///
    /// `self` expects the address from the overrides file `self.file`, or else from the cluster lock. A mismatch suggests that the node
    /// reads a different overrides file.
    ///
    /// If `self.file` was modified after `paid` was written, the node may not have reloaded the file yet. The validators listed in the file
    /// are then skipped.
    pub(super) fn missing_changes(&self, paid: &LastPaid) -> BTreeMap<GroupKey, Address> {
        let is_newer = std::fs::metadata(&self.file).and_then(|file| file.modified()).ok() > paid.noted;
        let is_missing = |(key, address): &(GroupKey, Address)| {
            let differs = self.registrations.get(key).is_some_and(|known| known.fee_recipient != *address);
            differs && !(is_newer && self.named.contains(key))
        };
        paid.validators.iter().map(|(key, one)| (*key, one.fee_recipient)).filter(is_missing).collect()
    }

    /// Returns the registration in effect for this validator. Fails if the validator is not in the cluster.
    pub(super) fn known(&self, key: PublicKeyBytes) -> anyhow::Result<ValidatorRegistration> {
        let known = self.registrations.get(&GroupKey(key)).copied();
        known.with_context(|| format!("{key} is not a validator in this cluster; see `phalanx cluster show`"))
    }
}
