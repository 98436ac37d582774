//! The key shares of validators that have left the cluster. Without them, such a validator can be neither exited nor handed over, so the
//! node never deletes them.
//!
//! Each removal has its own directory, whose name `ID` is derived from the hash of the last lock that listed the validators:
//!
//! ```text
//!   removed-validators/ID/
//!     cluster-lock.json    that lock
//!     validator_keys/      the keystores of the removed validators only
//!     last-epoch           no ledger lets the cluster sign for them after this epoch
//!     exports.json         for whom each validator's share has been exported
//!     recovered.json       what the lock would say, if the shares came from a share bundle without it
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use cluster::{GroupKey, Lock};
use custody::{NodeShares, Passphrase, Protection};
use error_help::Explanation;
use eth::{Epoch, PublicKeyBytes, Root};
use reconfiguration::Id;

use super::{
    KeystoreIndex, archive, make_directory, old_shares, remove_directory, remove_file, rename_if_there,
    sync_parent,
};
use crate::directory::{replace_file, sync_directory};
use crate::{DataDirectory, Error, cluster_files, json_file, ledger_setup, names};

/// Enough for 10,000 validators with several recipients each.
const MAX_EXPORTS_BYTES: usize = 4 << 20;

/// The verification codes of the recipients for whom each validator's share has been exported.
pub type Exports = BTreeMap<GroupKey, BTreeSet<String>>;

const RECOVERED: &str = "recovered.json";

/// What the switch must know of a removal.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Departure {
    /// The number of removals before this one.
    pub removals: u32,
    pub validators: BTreeSet<GroupKey>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemovedShares {
    /// The directory with the lock and the keystores. Commands that sign exits accept it as `--data-dir`.
    pub directory: PathBuf,
}

impl RemovedShares {
    pub fn all(data: &DataDirectory) -> Result<Vec<RemovedShares>, Error> {
        let path = data.path(names::REMOVED_VALIDATORS);
        if !ledger_setup::exists(&path)? {
            return Ok(Vec::new());
        }

        let listing =
            fs::read_dir(&path).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        let help = "Run the command as the user that runs the node";
        let directories: BTreeSet<PathBuf> =
            listing.map_err(|cause| Error::Read { what: "the directory", path, cause, help })?;

        let mut all = Vec::new();
        for directory in directories.into_iter().filter(|directory| directory.is_dir()) {
            let removal = RemovedShares { directory };
            if ledger_setup::exists(&removal.keystores())? {
                all.push(removal);
            }
        }
        Ok(all)
    }

    pub fn keystores(&self) -> PathBuf {
        self.directory.join(names::KEYSTORES)
    }

    /// Returns the last epoch in which the cluster can have signed for these validators, or `None` if the record is unreadable.
    pub fn last_epoch(&self) -> Option<Epoch> {
        old_shares::last_epoch(&self.directory)
    }

    /// Reads the last lock that listed these validators.
    ///
    /// # Errors
    /// The file is missing or damaged.
    pub fn lock(&self) -> Result<Lock, Error> {
        let path = self.directory.join(names::LOCK);
        if !ledger_setup::exists(&path)? {
            let why = Explanation::new(format!("{} is missing", path.display()));
            return Err(Error::Setting {
                flag: "--data-dir",
                why: why.help("Copy that file from another operator"),
            });
        }
        cluster_files::load_lock(&path)
    }

    /// # Errors
    /// The file exists, but is unreadable or damaged.
    pub fn exports(&self) -> Result<Exports, Error> {
        let path = self.directory.join(names::EXPORTS);
        if !ledger_setup::exists(&path)? {
            return Ok(Exports::new());
        }

        json_file::read_if_intact(&path, MAX_EXPORTS_BYTES).ok_or_else(|| {
            let why =
                Explanation::new(format!("{} is damaged, so earlier exports are unknown", path.display()));
            Error::Setting {
                flag: "--data-dir",
                why: why.help("Ask the other operators who has these validators, then delete that file"),
            }
        })
    }

    pub fn note_export(&self, validators: &BTreeSet<GroupKey>, recipient: &str) -> Result<(), Error> {
        let mut exports = self.exports()?;
        for validator in validators {
            exports.entry(*validator).or_default().insert(recipient.to_owned());
        }

        let path = self.directory.join(names::EXPORTS);
        json_file::write(&path, &exports, 0o644)?;
        crate::directory::give_to_owner_of_parent(&path);
        Ok(())
    }

    /// Returns the removal whose last lock has this hash. Its directory need not exist.
    pub fn of(data: &DataDirectory, lock_hash: Root) -> RemovedShares {
        RemovedShares { directory: data.path(names::REMOVED_VALIDATORS).join(Id(lock_hash).to_string()) }
    }

    /// Creates the directory, completely or not at all, with key shares from a share bundle. `lock` is `None` if no peer has sent it.
    pub fn recover(
        &self,
        (lock, last_epoch): (Option<&Lock>, Option<Epoch>),
        departure: &Departure,
        shares: &NodeShares,
        passphrase: Option<&Passphrase>,
    ) -> Result<(), Error> {
        let all = self.directory.parent().unwrap_or(&self.directory);
        let draft = RemovedShares { directory: all.with_extension("recovering") };
        remove_directory(&draft.directory)?;
        make_directory(&draft.keystores())?;

        shares.write_keystores(&draft.keystores(), Protection::Pbkdf2, passphrase)?;
        match lock {
            Some(lock) => replace_file(&draft.directory.join(names::LOCK), &lock.to_json(), 0o444)?,
            None => json_file::write(&draft.directory.join(RECOVERED), departure, 0o644)?,
        }
        if let Some(last_epoch) = last_epoch {
            replace_file(
                &draft.directory.join(names::LAST_EPOCH),
                format!("{last_epoch}\n").as_bytes(),
                0o644,
            )?;
        }
        sync_directory(&draft.keystores())?;

        make_directory(all)?;
        rename_if_there(&draft.directory, &self.directory)?;
        sync_parent(&self.directory)
    }

    /// Moves the shares of validators that `present` lists again to `former-locks`, where the rule for old shares deletes them. `lock` is
    /// this removal's.
    pub fn retire_returned(&self, data: &DataDirectory, lock: &Lock, present: &Lock) -> Result<(), Error> {
        // A restored node may have recovered this removal before it has switched to a lock that follows it.
        if lock.definition.removals() >= present.definition.removals() {
            return Ok(());
        }

        let listed = BTreeSet::from_iter(present.validators.iter().map(|validator| validator.group_key));
        let returned = lock.validators.iter().filter(|validator| listed.contains(&validator.group_key));
        let shares = returned.flat_map(|validator| &validator.shares).map(|share| share.0).collect();

        let index = KeystoreIndex::read(&self.keystores())?;
        if index.paths_of(&shares).is_empty() {
            return Ok(());
        }
        old_shares::archive_keystores(&index, &shares, &archive(data, lock)?, self.last_epoch())?;
        self.delete(lock, &BTreeSet::new())
    }

    pub fn validators(&self, lock: &Lock) -> Result<BTreeMap<GroupKey, PathBuf>, Error> {
        let index = KeystoreIndex::read(&self.keystores())?;
        let paths: BTreeMap<_, _> = index.keystores.into_iter().map(|(path, share)| (share, path)).collect();

        let with_keystore = |validator: &cluster::Validator| {
            let path = validator.shares.iter().find_map(|share| paths.get(&share.0))?;
            Some((validator.group_key, path.clone()))
        };
        Ok(lock.validators.iter().filter_map(with_keystore).collect())
    }

    /// Deletes the keystores of these validators with their passwords, and the directory if no other file is left among the keystores.
    ///
    /// # Errors
    /// A file cannot be read or deleted.
    pub fn delete(&self, lock: &Lock, validators: &BTreeSet<GroupKey>) -> Result<(), Error> {
        for (validator, keystore) in self.validators(lock)? {
            if validators.contains(&validator) {
                // In this order, an interrupted command leaves no keystore that cannot be opened.
                remove_file(&keystore)?;
                remove_file(&keystore.with_extension("txt"))?;
            }
        }
        sync_directory(&self.keystores())?;

        // This fails unless the directory is empty, so it spares a keystore that is damaged and could not be listed.
        if fs::remove_dir(self.keystores()).is_err() {
            return Ok(());
        }
        remove_directory(&self.directory)?;
        sync_parent(&self.directory)
    }
}

/// Returns the validators of which the node has recovered a share from a removal after `previous`. Its own share of those may be outdated.
pub(super) fn recovered_after(data: &DataDirectory, previous: &Lock) -> Result<BTreeSet<GroupKey>, Error> {
    let mut validators = BTreeSet::new();
    for removal in RemovedShares::all(data)? {
        let departure = match removal.lock() {
            Ok(lock) => Departure {
                removals: lock.definition.removals(),
                validators: removal.validators(&lock)?.into_keys().collect(),
            },
            Err(_) => json_file::read_if_intact(&removal.directory.join(RECOVERED), MAX_EXPORTS_BYTES)
                .unwrap_or_default(),
        };

        if removal != RemovedShares::of(data, previous.lock_hash)
            && departure.removals >= previous.definition.removals()
        {
            validators.extend(departure.validators);
        }
    }
    Ok(validators)
}

/// Moves the keystores of `shares` out of the node's keystore directory. It is safe to repeat the call after a crash at any point.
pub(super) fn keep(
    data: &DataDirectory,
    index: &KeystoreIndex,
    previous: &Lock,
    shares: &BTreeSet<PublicKeyBytes>,
    last_epoch: Epoch,
) -> Result<(), Error> {
    if index.paths_of(shares).is_empty() {
        return Ok(());
    }

    let RemovedShares { directory } = RemovedShares::of(data, previous.lock_hash);
    make_directory(&data.path(names::REMOVED_VALIDATORS))?;
    make_directory(&directory)?;

    replace_file(&directory.join(names::LOCK), &previous.to_json(), 0o444)?;
    old_shares::archive_keystores(index, shares, &directory, Some(last_epoch))
}
