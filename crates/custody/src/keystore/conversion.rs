//! Re-encrypts the keystores of a directory in place. A crash at any point leaves either all old or all new keystores usable.
//!
//! ```text
//!   1. write all into .converting, sync, decrypt again     a kill leaves the old keystores, untouched
//!   2. rename .converting to .converted                    from here on, readers use only .converted
//!   3. copy its files over the old ones                    after a kill, the next conversion begins with this
//!   4. rename .converted back, and remove it
//! ```
//!
//! The directory itself is never renamed, because it may be a mount point.

use std::fs::{self, File, Metadata, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use super::Protection;
use super::definitions::OwnPassword;
use super::directory::{KeystoreDirectory, LoadedKeystore};
use super::files::{fault_of, in_parallel, processors, sync};
use super::layout::{CONVERTED, Found};
use super::passphrase::Passphrase;
use super::writing::{Encryption, sync_all, write_keystore};
use crate::Error;

/// The subdirectory that readers ignore. It holds the new keystores while they are incomplete, and their leftovers after the conversion.
const DRAFT: &str = ".converting";

/// Re-encrypts all keystores of a directory, and returns their number.
///
/// With a `new` passphrase, the password files are removed. Without it, each keystore gets a password file. `old` opens the keystores that
/// have no password file now. File names, owners and the keystores' other fields are kept. `progress` is called with the number of finished
/// steps and the total number.
///
/// # Errors
/// A keystore cannot be opened, the directory must not be changed, or the disk fails. Readers then see either all old or all new keystores.
pub fn convert_directory(
    directory: &Path,
    old: Option<&Passphrase>,
    new: Option<&Passphrase>,
    progress: impl Fn(usize, usize) + Sync,
) -> Result<usize, Error> {
    let locked = lock(directory)?;
    let converted = convert(directory, old, new, progress);
    // Unlock explicitly. Closing the file is not enough while a starting child process still has a copy of the descriptor.
    let _ = locked.unlock();
    converted
}

/// Does the work of [`convert_directory`], whose lock on the directory must be held.
fn convert(
    directory: &Path,
    old: Option<&Passphrase>,
    new: Option<&Passphrase>,
    progress: impl Fn(usize, usize) + Sync,
) -> Result<usize, Error> {
    install_converted(directory)?;
    let mut found = KeystoreDirectory::read_whole(directory, old)?;
    // An earlier run of the same command may have converted the keystores already, so also try the new passphrase.
    if new.is_some() && !found.accepts_passphrase() {
        let with_new_passphrase = KeystoreDirectory::read_whole(directory, new)?;
        if with_new_passphrase.accepts_passphrase() {
            found = with_new_passphrase;
        }
    }
    require_convertible(directory, &found.keystores, new)?;
    let done = AtomicUsize::new(0);
    let count = found.keystores.len();
    let step = || progress(done.fetch_add(1, Ordering::Relaxed) + 1, 3 * count);
    let loaded = found.decrypt_all(step)?;
    let draft = directory.join(DRAFT);
    if let Err(error) = write_draft(&draft, &found.keystores, &loaded, new, step) {
        // Ignore a failed removal, because the next conversion removes the draft too.
        let _ = fs::remove_dir_all(&draft);
        return Err(error);
    }
    rename(&draft, &directory.join(CONVERTED))?;
    sync(directory)?;
    install_converted(directory)?;
    Ok(count)
}

fn lock(directory: &Path) -> Result<File, Error> {
    let file = File::open(directory).map_err(|error| Error::io(directory, "read the directory", error))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => {
            Err(refusal(directory, "another process converts them: wait for it"))
        }
        Err(TryLockError::Error(error)) => Err(Error::io(directory, "lock", error)),
    }
}

/// Checks that the keystores can be converted in place.
///
/// Refuses links, and the layouts of validator clients, which may still need the files as they are. Also refuses a new passphrase whose
/// file is inside the directory.
fn require_convertible(directory: &Path, keystores: &[Found], new: Option<&Passphrase>) -> Result<(), Error> {
    let is_in_phalanx_layout = |Found { path, password, .. }: &Found| {
        let has_usual_password = match password {
            None => true,
            Some(OwnPassword::File(file)) => *file == path.with_extension("txt"),
            Some(OwnPassword::Defined(_)) => false,
        };
        path.parent() == Some(directory) && !path.is_symlink() && has_usual_password
    };
    let canonical = |path: &Path| fs::canonicalize(path).ok();
    let new_file = new.and_then(Passphrase::file).and_then(canonical);
    if keystores.is_empty() {
        Err(Error::NoKeystores { directory: directory.to_owned() })
    } else if !keystores.iter().all(is_in_phalanx_layout) {
        let why = "they are links, or in the layout of a validator client, which would not find them any more. Write new ones \
                   into another directory with --output-dir";
        Err(refusal(directory, why))
    } else if new_file.zip(canonical(directory)).is_some_and(|(file, directory)| file.starts_with(directory))
    {
        Err(refusal(directory, "the file of the new passphrase is among them: keep it in another place"))
    } else {
        Ok(())
    }
}

/// Writes the re-encrypted keystores into `draft`, and checks that they decrypt to the same secrets.
fn write_draft(
    draft: &Path,
    keystores: &[Found],
    loaded: &[LoadedKeystore],
    new: Option<&Passphrase>,
    step: impl Fn() + Sync,
) -> Result<(), Error> {
    let encryption = Encryption::new(Protection::Pbkdf2, new).map_err(|fault| fault_of(draft, fault))?;
    fs::create_dir(draft).map_err(|error| Error::io(draft, "write", error))?;
    copy_owner(draft, &metadata(&draft.join(".."))?);
    let written = in_parallel(keystores, processors(), |index, Found { path, keystore, .. }| {
        let (encrypted, password) =
            encryption.encrypt(&loaded[index].secret).map_err(|fault| fault_of(path, fault))?;
        let mut keystore = keystore.clone();
        let owner = metadata(path)?;
        keystore.json.crypto = encrypted.json.crypto;
        let files =
            write_keystore(&same_name_in(path, draft), &keystore, password.as_ref(), owner.mode() & 0o777)?;
        files.iter().for_each(|file| copy_owner(file, &owner));
        step();
        Ok(files)
    })?;
    sync_all(draft, &written.concat())?;
    let read_back = KeystoreDirectory::read_whole(draft, new)?.decrypt_all(step)?;
    let has_same_secrets = read_back.iter().map(|new| &new.secret).eq(loaded.iter().map(|old| &old.secret));
    if !has_same_secrets {
        return Err(refusal(
            draft,
            "they were not read back as they were written. Nothing is changed: check the disk",
        ));
    }
    Ok(())
}

/// Completes a conversion by copying the keystores from `.converted` over the old files. Safe to repeat after a crash at any point.
fn install_converted(directory: &Path) -> Result<(), Error> {
    let draft = directory.join(DRAFT);
    let converted = directory.join(CONVERTED);
    ignore_not_found(fs::remove_dir_all(&draft), &draft)?;
    if !converted.is_dir() {
        return Ok(());
    }
    let failed = |error| Error::io(&converted, "copy the files of", error);
    fs::create_dir(&draft).map_err(failed)?;
    let mut files = Vec::new();
    let mut copies = Vec::new();
    for entry in fs::read_dir(&converted).map_err(failed)? {
        let file = entry.map_err(failed)?.path();
        let copy = same_name_in(&file, &draft);
        fs::copy(&file, &copy).map_err(failed)?;
        copy_owner(&copy, &metadata(&file)?);
        files.push(file);
        copies.push(copy);
    }
    sync_all(&draft, &copies)?;
    for (file, copy) in files.iter().zip(&copies) {
        rename(copy, &same_name_in(file, directory))?;
        // If the new keystore has no password file, remove the old keystore's password file.
        let password = file.with_extension("txt");
        if !password.exists() {
            let old = same_name_in(&password, directory);
            ignore_not_found(fs::remove_file(&old), &old)?;
        }
    }
    sync(directory)?;
    fs::remove_dir(&draft).map_err(failed)?;
    rename(&converted, &draft)?;
    sync(directory)?;
    ignore_not_found(fs::remove_dir_all(&draft), &draft)?;
    sync(directory)
}

/// Gives `path` the user and group of `owner`. Root may convert a service's keystores, and the service must still be able to read them.
fn copy_owner(path: &Path, owner: &Metadata) {
    // Ignore a failure: only root may change a file's owner, and any other user already owns the old files.
    let _ = chown(path, Some(owner.uid()), Some(owner.gid()));
}

fn metadata(path: &Path) -> Result<Metadata, Error> {
    fs::metadata(path).map_err(|error| Error::io(path, "read", error))
}

fn same_name_in(file: &Path, directory: &Path) -> PathBuf {
    directory.join(file.file_name().unwrap_or_default())
}

fn rename(from: &Path, to: &Path) -> Result<(), Error> {
    fs::rename(from, to).map_err(|error| Error::io(to, "replace", error))
}

fn ignore_not_found(removed: io::Result<()>, path: &Path) -> Result<(), Error> {
    match removed {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Error::io(path, "remove", error)),
        _ => Ok(()),
    }
}

fn refusal(directory: &Path, why: &'static str) -> Error {
    Error::Conversion { directory: directory.to_owned(), why }
}
