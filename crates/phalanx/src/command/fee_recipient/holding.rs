//! The registrations that hold, as the lock and the operator's file say.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::Context;
use cluster::{GroupKey, Lock};
use eth::{Address, PublicKeyBytes, ValidatorRegistration};
use signer::KeyTable;
use store::fees::{self, LastPaid};

pub(super) struct Holding {
    /// What holds for each validator, or will within the tolerance of clocks.
    pub(super) registrations: BTreeMap<GroupKey, ValidatorRegistration>,
    pub(super) file: PathBuf,
    /// The validators that the file names, whether its entries count or not.
    named: BTreeSet<GroupKey>,
    /// Why entries do not count.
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

    /// Prints why entries of the file do not count.
    pub(super) fn warn(&self) {
        self.problems.iter().for_each(|problem| eprintln!("warning: {}: {problem}", self.file.display()));
    }

    /// What holds for the validator of this registration.
    pub(super) fn of(&self, registration: &ValidatorRegistration) -> Option<&ValidatorRegistration> {
        self.registrations.get(&GroupKey(registration.pubkey))
    }

    /// The validators for which the node pays a changed fee recipient that the file lacks. That node runs with another file.
    /// An entry in a file that is newer than the node's note may be a change that the node has yet to read.
    pub(super) fn missing_changes(&self, paid: &LastPaid) -> BTreeMap<GroupKey, Address> {
        let is_newer = std::fs::metadata(&self.file).and_then(|file| file.modified()).ok() > paid.noted;
        let is_missing = |(key, address): &(GroupKey, Address)| {
            let differs = self.registrations.get(key).is_some_and(|known| known.fee_recipient != *address);
            differs && !(is_newer && self.named.contains(key))
        };
        paid.validators.iter().map(|(key, one)| (*key, one.fee_recipient)).filter(is_missing).collect()
    }

    /// What holds for this validator, which has to be one of the cluster.
    pub(super) fn known(&self, key: PublicKeyBytes) -> anyhow::Result<ValidatorRegistration> {
        let known = self.registrations.get(&GroupKey(key)).copied();
        known.with_context(|| format!("{key} is not a validator in this cluster; see `phalanx cluster show`"))
    }
}
