//! The keystores of former locks, which stay until the present key shares are safe (`change::life::Retention`).
//!
//! ```text
//!   former-locks/ID/
//!     cluster-lock.json, slashing-ledger.sqlite    kept for good; the ledger's promise keeps the shares from attesting
//!     validator_keys/                              the keystores
//!     last-epoch                                   the last epoch in which they could sign
//! ```

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use change::Id;
use eth::{Epoch, PublicKeyBytes, Root};

use super::{bring, keystores_of, left_lock, make_directory, remove_directory, remove_file, sync_parent};
use crate::directory::{replace_file, sync_directory};
use crate::{DataDirectory, Error, cluster_files, ledger_setup, names};

/// A node's keystores of one former lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FormerShares {
    /// The directory of the keystores.
    pub keystores: PathBuf,
    /// The last epoch in which they could sign, if that is noted.
    pub last_epoch: Option<Epoch>,
}

impl FormerShares {
    /// All that the node with this ledger and this present lock keeps. Shares of the present lock count only if the operator has left:
    /// otherwise a switch is half done, or the operator has gone back to them.
    ///
    /// # Errors
    /// A directory cannot be read.
    pub fn all(data: &DataDirectory, present: Root) -> Result<Vec<FormerShares>, Error> {
        let path = data.path(names::FORMER_LOCKS);
        let mut all = Vec::new();
        if !ledger_setup::exists(&path)? {
            return Ok(all);
        }
        let has_left = left_lock(data) == Some(present);
        let in_use = if has_left { None } else { Some(path.join(Id(present).to_string())) };
        let archives =
            fs::read_dir(&path).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        let remedy = "Run the command as the node's user";
        let archives: BTreeSet<PathBuf> =
            archives.map_err(|cause| Error::Read { what: "the directory", path, cause, remedy })?;
        for archive in archives.iter().filter(|archive| archive.is_dir() && Some(*archive) != in_use.as_ref())
        {
            let keystores = archive.join(names::KEYSTORES);
            if ledger_setup::exists(&keystores)? {
                all.push(FormerShares { keystores, last_epoch: last_epoch(archive) });
            }
        }
        Ok(all)
    }

    /// Deletes the keystores with their passwords.
    ///
    /// # Errors
    /// They cannot be deleted.
    pub fn delete(&self) -> Result<(), Error> {
        remove_directory(&self.keystores).and_then(|()| sync_parent(&self.keystores))
    }
}

fn last_epoch(archive: &Path) -> Option<Epoch> {
    let note = cluster_files::read("note", &archive.join(names::LAST_EPOCH), "", 1_024).ok()?;
    String::from_utf8(note).ok()?.trim().parse().ok().map(Epoch)
}

/// Moves the keystores of these shares into the directory of their former lock. It can be repeated after a kill at any point.
pub(super) fn keep(
    from: &Path,
    shares: &BTreeSet<PublicKeyBytes>,
    archive: &Path,
    last: Option<Epoch>,
) -> Result<(), Error> {
    let mut keystores = keystores_of(from, shares)?;
    // A leaving operator may have the layout of a validator client, whose names repeat and whose passwords lie elsewhere.
    keystores.retain(|keystore| keystore.parent() == Some(from));
    let to = archive.join(names::KEYSTORES);
    if keystores.is_empty() || from.canonicalize().ok() == to.canonicalize().ok() {
        return Ok(());
    }
    if let Some(last) = last {
        replace_file(&archive.join(names::LAST_EPOCH), format!("{last}\n").as_bytes(), 0o644)?;
    }
    make_directory(&to)?;
    // The password goes first, because a repeated call finds only the keystore.
    let files: Vec<PathBuf> =
        keystores.into_iter().flat_map(|keystore| [keystore.with_extension("txt"), keystore]).collect();
    files.iter().try_for_each(|file| bring(file, &to.join(file.file_name().unwrap_or_default())))?;
    sync_directory(&to)?;
    // They are still there if they were copied to another file system.
    files.iter().try_for_each(|file| remove_file(file))?;
    sync_directory(from)
}
