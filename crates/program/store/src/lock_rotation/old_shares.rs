//! The archived keystores of previous cluster locks. They are deleted once every operator has working, backed-up new shares
//! (`reconfiguration::lifecycle::Retention`).
//!
//! Each previous lock has its own archive directory, whose name `ID` is derived from the lock's hash:
//!
//! ```text
//!   former-locks/ID/
//!     cluster-lock.json         never deleted
//!     slashing-ledger.sqlite    the slashing DB for these keystores; never deleted
//!     validator_keys/           the keystores
//!     last-epoch                the last epoch in which these keystores could sign
//! ```
//!
//! If someone runs a node from these files, the archived slashing DB refuses blocks and attestations after that last epoch.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use eth::{Epoch, PublicKeyBytes, Root};

use super::{
    KeystoreIndex, archive_directory, make_directory, move_or_copy, remove_directory, remove_file,
    sync_parent,
};
use crate::directory::{replace_file, sync_directory};
use crate::{DataDirectory, Error, cluster_files, ledger_setup, names};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldShares {
    pub keystores: PathBuf,
    /// The last epoch in which these archived keystores were allowed to sign, or `None` if the archive has no readable record of it.
    pub last_epoch: Option<Epoch>,
}

impl OldShares {
    /// Lists the archived keystores that are candidates for deletion, with one entry per cluster lock.
    ///
    /// `present` is the hash of the current lock, whose keystores may be in the archive too, for example after an interrupted switch to a
    /// new lock. The node still needs those keystores, so they are listed only if it has left the cluster.
    ///
    /// # Errors
    ///
    /// A directory cannot be read.
    pub fn all(data: &DataDirectory, present: Root) -> Result<Vec<OldShares>, Error> {
        let path = data.path(names::PREVIOUS_LOCKS);
        let mut all = Vec::new();
        if !ledger_setup::exists(&path)? {
            return Ok(all);
        }
        let has_left_cluster = data.node_state().has_left(present);
        let archive_of_present_lock = archive_directory(data, present);
        let listing =
            fs::read_dir(&path).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        let help = "Run the command as the user that runs the node";
        let archives: BTreeSet<PathBuf> =
            listing.map_err(|cause| Error::Read { what: "the directory", path, cause, help })?;
        for archive in archives.iter().filter(|archive| archive.is_dir()) {
            // Even the `present` lock can have an archive. That happens if a switch to the next lock was interrupted, or if the operator
            // has gone back to the `present` lock by hand. The node still needs the shares in that archive, unless the operator has left
            // the cluster.
            let is_still_needed = *archive == archive_of_present_lock && !has_left_cluster;
            if is_still_needed {
                continue;
            }
            let keystores = archive.join(names::KEYSTORES);
            if ledger_setup::exists(&keystores)? {
                all.push(OldShares { keystores, last_epoch: last_epoch(archive) });
            }
        }
        Ok(all)
    }

    pub fn delete(&self) -> Result<(), Error> {
        remove_directory(&self.keystores)?;
        sync_parent(&self.keystores)
    }
}

pub(super) fn last_epoch(archive: &Path) -> Option<Epoch> {
    let note = cluster_files::read("note", &archive.join(names::LAST_EPOCH), "", 1_024).ok()?;
    String::from_utf8(note).ok()?.trim().parse().ok().map(Epoch)
}

/// Deletes the cached keystore decryption keys for the old key shares, which may no longer sign. The cache is useless without their
/// keystores, so a failure is only logged and does not stop the switch to the new cluster lock.
pub(super) fn discard_key_cache(data: &DataDirectory) {
    if let Err(why) = custody::remove_key_cache(&data.path(names::KEY_CACHE)) {
        tracing::warn!(topic = "change", %why, help = "delete it manually", "Failed to delete the key cache of the old key shares");
    }
}

/// Moves the keystores of `shares` into `archive`, the directory that keeps the files of the replaced cluster lock. Also records
/// `last_epoch` there, if given: the last epoch in which these key shares may sign. It is safe to repeat the call after a crash at any
/// point.
pub(super) fn archive_keystores(
    index: &KeystoreIndex,
    shares: &BTreeSet<PublicKeyBytes>,
    archive: &Path,
    last_epoch: Option<Epoch>,
) -> Result<(), Error> {
    let from = index.directory.as_path();
    let mut keystores = index.paths_of(shares);
    // Leave keystores in subdirectories alone, because they follow a validator client's layout. In that layout, file names are not unique,
    // and a password file is not beside its keystore.
    keystores.retain(|keystore| keystore.parent() == Some(from));
    let to = archive.join(names::KEYSTORES);
    if keystores.is_empty() || from.canonicalize().ok() == to.canonicalize().ok() {
        return Ok(());
    }
    if let Some(last_epoch) = last_epoch {
        replace_file(&archive.join(names::LAST_EPOCH), format!("{last_epoch}\n").as_bytes(), 0o644)?;
    }
    make_directory(&to)?;
    // Move each password file before its keystore. A retry after a crash looks only for keystores, so it would miss a password file whose
    // keystore is already gone.
    let files: Vec<PathBuf> =
        keystores.into_iter().flat_map(|keystore| [keystore.with_extension("txt"), keystore]).collect();
    for file in &files {
        move_or_copy(file, &to.join(file.file_name().unwrap_or_default()))?;
    }
    sync_directory(&to)?;
    // A move to another file system only copies the files, so delete the originals.
    for file in &files {
        remove_file(file)?;
    }
    sync_directory(from)
}
