//! Keeps the full keys of an import on the dealer's disk, from `phalanx suggest` until the change has ended. No backup includes them.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;

use custody::{FullKeys, Passphrase};

use crate::directory::sync_directory;
use crate::{DataDirectory, Error, changes, names};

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

fn remove(data: &DataDirectory) -> Result<(), Error> {
    let path = data.path(names::KEYS_TO_IMPORT);
    match fs::remove_dir_all(&path) {
        Err(cause) if cause.kind() != ErrorKind::NotFound => Err(Error::Write { path, cause }),
        _ => Ok(()),
    }
}
