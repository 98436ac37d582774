//! Keeps the full keys of an import on the dealer's disk, from `phalanx suggest` until the change has ended. No backup includes them.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};

use custody::{FullKeys, Passphrase};

use crate::directory::sync_directory;
use crate::{DataDirectory, Error, changes, names};

/// Far longer than `phalanx suggest` takes from the last keystore to its approval.
const GRACE_S: i64 = 60;

/// Stores the keys in place of any earlier ones. `passphrase` is that of the node's keystores, if they need one.
///
/// # Errors
/// A file cannot be written.
pub fn write(data: &DataDirectory, keys: &FullKeys, passphrase: Option<&Passphrase>) -> Result<(), Error> {
    let path = data.path(names::KEYS_TO_IMPORT);
    remove(data)?;
    fs::DirBuilder::new()
        .mode(0o700)
        .create(&path)
        .map_err(|cause| Error::Write { path: path.clone(), cause })?;

    keys.write(&path, passphrase)?;
    sync_directory(&path.with_file_name("."))
}

/// Decrypts the stored keys.
///
/// # Errors
/// They are missing, or cannot be decrypted.
pub fn read(data: &DataDirectory, passphrase: Option<&Passphrase>) -> Result<FullKeys, Error> {
    Ok(FullKeys::read(&data.path(names::KEYS_TO_IMPORT), passphrase)?)
}

/// Deletes the keys, unless a ceremony is approved or under way. `now` is in Unix seconds.
pub fn remove_if_unused(data: &DataDirectory, now: u64) {
    let is_unused = data.path(names::KEYS_TO_IMPORT).exists()
        && !data.path(names::NEXT).exists()
        && !changes::has_approved_ceremony(data, now);

    if is_unused && let Err(error) = remove(data) {
        tracing::warn!(topic = "change", %error, "Failed to delete the full keys of an import that has ended");
    }
}

/// Like [`remove_if_unused`], for a process that may run while `phalanx suggest` has written the keys and not yet its approval.
pub fn remove_if_abandoned(data: &DataDirectory, now: u64) {
    let written = fs::metadata(data.path(names::KEYS_TO_IMPORT)).map(|directory| directory.mtime());
    if written.is_ok_and(|written| written.saturating_add(GRACE_S) < now.cast_signed()) {
        remove_if_unused(data, now);
    }
}

fn remove(data: &DataDirectory) -> Result<(), Error> {
    let path = data.path(names::KEYS_TO_IMPORT);
    match fs::remove_dir_all(&path) {
        Err(cause) if cause.kind() != ErrorKind::NotFound => Err(Error::Write { path, cause }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_without_an_approved_change_go_unless_they_are_new_or_a_ceremony_runs() {
        let place = tempfile::tempdir().expect("a directory");
        let (data, now) = (DataDirectory::at(place.path()), crate::clock::unix_now());
        let are_kept_at = |time| {
            remove_if_abandoned(&data, time);
            data.path(names::KEYS_TO_IMPORT).exists()
        };

        fs::create_dir(data.path(names::KEYS_TO_IMPORT)).expect("created");
        assert!(are_kept_at(now));

        fs::create_dir(data.path(names::NEXT)).expect("created");
        assert!(are_kept_at(now + 3_600));

        fs::remove_dir(data.path(names::NEXT)).expect("removed");
        assert!(!are_kept_at(now + 3_600));
    }
}
