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
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use cluster::{GroupKey, Lock};
use eth::{Epoch, PublicKeyBytes};
use reconfiguration::Id;

use super::{KeystoreIndex, make_directory, old_shares, remove_directory, remove_file, sync_parent};
use crate::directory::{replace_file, sync_directory};
use crate::{DataDirectory, Error, cluster_files, ledger_setup, names};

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
        cluster_files::load_lock(&self.directory.join(names::LOCK))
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

    let all = data.path(names::REMOVED_VALIDATORS);
    let directory = all.join(Id(previous.lock_hash).to_string());
    make_directory(&all)?;
    make_directory(&directory)?;

    replace_file(&directory.join(names::LOCK), &previous.to_json(), 0o444)?;
    old_shares::archive_keystores(index, shares, &directory, Some(last_epoch))
}
