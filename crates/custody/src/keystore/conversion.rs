//! Encrypts the keystores of a directory anew, in place.
//!
//! ```text
//!   1. write all into .converting, sync, decrypt again     a kill leaves the old keystores, untouched
//!   2. rename .converting to .converted                    from here on, readers use only .converted
//!   3. copy its files over the old ones                    after a kill, the next conversion begins with this
//!   4. rename .converted back, and remove it
//! ```
//!
//! The directory itself is never renamed, for it may be a mount.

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

/// Holds what does not count: the new keystores before they are complete, and after they are in place.
const DRAFT: &str = ".converting";

/// Encrypts all keystores under the `new` passphrase and removes their password files; without one, gives each a password file.
/// `old` opens those that have none now. Names, owners and all other fields stay. `progress` gets the steps done and the
/// number of all. Returns the number of keystores.
///
/// # Errors
/// A keystore cannot be opened, the directory is not one to change, or the disk fails. Either all old or all new keystores count.
pub fn convert_directory(
    directory: &Path,
    old: Option<&Passphrase>,
    new: Option<&Passphrase>,
    progress: impl Fn(usize, usize) + Sync,
) -> Result<usize, Error> {
    let locked = lock(directory)?;
    let converted = convert(directory, old, new, progress);
    // Closing is not enough while a child process that is just starting has a copy of the descriptor.
    let _ = locked.unlock();
    converted
}

fn convert(
    directory: &Path,
    old: Option<&Passphrase>,
    new: Option<&Passphrase>,
    progress: impl Fn(usize, usize) + Sync,
) -> Result<usize, Error> {
    finish(directory)?;
    let mut found = KeystoreDirectory::read_whole(directory, old)?;
    // The same command may have been run before, up to its end or nearly.
    if new.is_some() && !found.accepts_passphrase() {
        let again = KeystoreDirectory::read_whole(directory, new)?;
        if again.accepts_passphrase() {
            found = again;
        }
    }
    require_own(directory, &found.keystores, new)?;
    let done = AtomicUsize::new(0);
    let count = found.keystores.len();
    let step = || progress(done.fetch_add(1, Ordering::Relaxed) + 1, 3 * count);
    let loaded = found.decrypt_all(step)?;
    let draft = directory.join(DRAFT);
    if let Err(error) = prepare(&draft, &found.keystores, &loaded, new, step) {
        // If the removal fails too, the next conversion does it.
        let _ = fs::remove_dir_all(&draft);
        return Err(error);
    }
    rename(&draft, &directory.join(CONVERTED))?;
    sync(directory)?;
    finish(directory).map(|()| count)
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

/// Refuses keystores that a validator client may still need as they are, and a passphrase that would be removed or lie beside them.
fn require_own(directory: &Path, keystores: &[Found], new: Option<&Passphrase>) -> Result<(), Error> {
    let is_own = |Found { path, password, .. }: &Found| {
        let is_beside =
            |own: &OwnPassword| matches!(own, OwnPassword::File(file) if *file == path.with_extension("txt"));
        path.parent() == Some(directory) && !path.is_symlink() && password.as_ref().is_none_or(is_beside)
    };
    let real = |path: &Path| fs::canonicalize(path).ok();
    let new_file = new.and_then(Passphrase::file).and_then(real);
    if keystores.is_empty() {
        Err(Error::NoKeystores { directory: directory.to_owned() })
    } else if !keystores.iter().all(is_own) {
        let why = "they are links, or in the layout of a validator client, which would not find them any more. Write new ones \
                   into another directory with --output-dir";
        Err(refusal(directory, why))
    } else if new_file.zip(real(directory)).is_some_and(|(file, directory)| file.starts_with(directory)) {
        Err(refusal(directory, "the file of the new passphrase is among them: keep it in another place"))
    } else {
        Ok(())
    }
}

/// Writes the new keystores, and makes sure that they open as a node would open them.
fn prepare(
    draft: &Path,
    keystores: &[Found],
    loaded: &[LoadedKeystore],
    new: Option<&Passphrase>,
    step: impl Fn() + Sync,
) -> Result<(), Error> {
    let encryption = Encryption::new(Protection::Pbkdf2, new).map_err(|fault| fault_of(draft, fault))?;
    fs::create_dir(draft).map_err(|error| Error::io(draft, "write", error))?;
    give(draft, &metadata(&draft.join(".."))?);
    let written = in_parallel(keystores, processors(), |index, Found { path, keystore, .. }| {
        let (encrypted, password) =
            encryption.encrypt(&loaded[index].secret).map_err(|fault| fault_of(path, fault))?;
        let mut keystore = keystore.clone();
        let owner = metadata(path)?;
        keystore.json.crypto = encrypted.json.crypto;
        let files = write_keystore(&moved(path, draft), &keystore, password.as_ref(), owner.mode() & 0o777)?;
        files.iter().for_each(|file| give(file, &owner));
        step();
        Ok(files)
    })?;
    sync_all(draft, &written.concat())?;
    let again = KeystoreDirectory::read_whole(draft, new)?.decrypt_all(step)?;
    let has_same_secrets = again.iter().map(|new| &new.secret).eq(loaded.iter().map(|old| &old.secret));
    if !has_same_secrets {
        return Err(refusal(
            draft,
            "they were not read back as they were written. Nothing is changed: check the disk",
        ));
    }
    Ok(())
}

/// Puts the keystores that count into their places. Can be repeated after a kill at any point.
fn finish(directory: &Path) -> Result<(), Error> {
    let draft = directory.join(DRAFT);
    let converted = directory.join(CONVERTED);
    if_present(fs::remove_dir_all(&draft), &draft)?;
    if !converted.is_dir() {
        return Ok(());
    }
    let failed = |error| Error::io(&converted, "copy the files of", error);
    fs::create_dir(&draft).map_err(failed)?;
    let mut files = Vec::new();
    let mut copies = Vec::new();
    for entry in fs::read_dir(&converted).map_err(failed)? {
        let file = entry.map_err(failed)?.path();
        let copy = moved(&file, &draft);
        fs::copy(&file, &copy).map_err(failed)?;
        give(&copy, &metadata(&file)?);
        files.push(file);
        copies.push(copy);
    }
    sync_all(&draft, &copies)?;
    for (file, copy) in files.iter().zip(&copies) {
        rename(copy, &moved(file, directory))?;
        let password = file.with_extension("txt");
        if !password.exists() {
            let old = moved(&password, directory);
            if_present(fs::remove_file(&old), &old)?;
        }
    }
    sync(directory)?;
    fs::remove_dir(&draft).map_err(failed)?;
    rename(&converted, &draft)?;
    sync(directory)?;
    if_present(fs::remove_dir_all(&draft), &draft)?;
    sync(directory)
}

/// Root may convert the keystores of a service, which has to read them afterwards.
fn give(path: &Path, owner: &Metadata) {
    // Others cannot give files away, and own the old ones anyway.
    let _ = chown(path, Some(owner.uid()), Some(owner.gid()));
}

fn metadata(path: &Path) -> Result<Metadata, Error> {
    fs::metadata(path).map_err(|error| Error::io(path, "read", error))
}

fn moved(file: &Path, directory: &Path) -> PathBuf {
    directory.join(file.file_name().unwrap_or_default())
}

fn rename(from: &Path, to: &Path) -> Result<(), Error> {
    fs::rename(from, to).map_err(|error| Error::io(to, "replace", error))
}

fn if_present(removed: io::Result<()>, path: &Path) -> Result<(), Error> {
    match removed {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Error::io(path, "remove", error)),
        _ => Ok(()),
    }
}

fn refusal(directory: &Path, why: &'static str) -> Error {
    Error::Conversion { directory: directory.to_owned(), why }
}
