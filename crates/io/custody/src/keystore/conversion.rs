//! Re-encrypts the keystores of a directory in place. A crash at any point leaves either all old or all new keystores usable.
//!
//! ```text
//! 1. Write the new keystores into .converting, sync them, and test that they decrypt. A crash leaves the old keystores in use.
//! 2. Rename .converting to .converted. From now on, Phalanx reads only the keystores in .converted.
//! 3. Copy the new keystores over the old keystores. After a crash, the next conversion first repeats this step.
//! 4. Rename .converted to .converting, and delete that directory.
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
use super::layout::{CONVERTED, FoundKeystore};
use super::passphrase::Passphrase;
use super::writing::{Encryption, sync_all, write_keystore};
use crate::Error;

/// The subdirectory for temporary files while a directory's keystores are being re-encrypted. Phalanx never loads a node's keystores from
/// this subdirectory.
const DRAFT: &str = ".converting";

/// Re-encrypts all keystores in `directory`, and returns how many there are.
///
/// If `new` is given, all keystores are encrypted under that passphrase, and the password files are removed. Otherwise each keystore gets a
/// password file. `old` is the current passphrase, for keystores without a password file.
///
/// File names, owners and the keystores' other fields are kept. `progress` is called with the number of finished steps and the total number
/// of steps.
///
/// # Errors
/// - There are no keystores, a keystore cannot be opened, or the disk fails.
/// - A keystore is a symbolic link, is in a subdirectory, or has its password somewhere other than a `.txt` file beside it. Validator
///   clients use such layouts, and the conversion would break them.
/// - The file with the new passphrase is inside `directory`.
///
/// The conversion is atomic: an error never leaves a mix of old and new keystores in use.
pub fn convert_directory(
    directory: &Path,
    old: Option<&Passphrase>,
    new: Option<&Passphrase>,
    progress: impl Fn(usize, usize) + Sync,
) -> Result<usize, Error> {
    let locked = lock(directory)?;
    let converted = convert(directory, old, new, progress);
    // A child process that is just starting may still hold a copy of the file descriptor. Closing the file would then not release the file
    // lock, so unlock explicitly.
    let _ = locked.unlock();
    converted
}

/// Re-encrypts all keystores in `directory`, and returns how many there are. See [`convert_directory`] for the arguments. The caller must
/// hold the lock on the directory.
fn convert(
    directory: &Path,
    old: Option<&Passphrase>,
    new: Option<&Passphrase>,
    progress: impl Fn(usize, usize) + Sync,
) -> Result<usize, Error> {
    // Finish an earlier conversion that was interrupted.
    install_converted(directory)?;
    let mut found = KeystoreDirectory::read_strictly(directory, old)?;
    // An earlier run of the same command may have converted the keystores already, so also try the new passphrase.
    if new.is_some() && !found.accepts_passphrase() {
        let with_new_passphrase = KeystoreDirectory::read_strictly(directory, new)?;
        if with_new_passphrase.accepts_passphrase() {
            found = with_new_passphrase;
        }
    }
    require_convertible(directory, &found.keystores, new)?;
    let done = AtomicUsize::new(0);
    let count = found.keystores.len();
    // Each keystore is decrypted, written, and read back.
    let total_steps = 3 * count;
    let report_progress = || progress(done.fetch_add(1, Ordering::Relaxed) + 1, total_steps);
    let loaded = found.decrypt_all(report_progress)?;
    let draft = directory.join(DRAFT);
    if let Err(error) = write_draft(&draft, &found.keystores, &loaded, new, report_progress) {
        // Ignore a failed removal, because the next conversion removes the draft too.
        let _ = fs::remove_dir_all(&draft);
        return Err(error);
    }
    // After this rename, keystores are read only from `CONVERTED`, until `install_converted` has replaced the old files.
    rename(&draft, &directory.join(CONVERTED))?;
    sync(directory)?;
    install_converted(directory)?;
    Ok(count)
}

/// Takes a file lock on the directory, so that only one process at a time converts its keystores.
fn lock(directory: &Path) -> Result<File, Error> {
    let file = File::open(directory).map_err(|error| Error::io(directory, "read the directory", error))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => {
            Err(rejection(directory, "another process is converting them", "wait for it to finish"))
        }
        Err(TryLockError::Error(error)) => Err(Error::io(directory, "lock", error)),
    }
}

/// Checks that the keystores can be converted in place.
///
/// Fails if there are no keystores, or if a keystore is a symbolic link. Fails if the directory has the layout of a validator client,
/// because that client may still need the files unchanged. Also fails if the file with the new passphrase lies inside the directory.
fn require_convertible(
    directory: &Path,
    keystores: &[FoundKeystore],
    new_passphrase: Option<&Passphrase>,
) -> Result<(), Error> {
    let is_in_phalanx_layout = |FoundKeystore { path, password, .. }: &FoundKeystore| {
        let has_usual_password = match password {
            None => true,
            Some(OwnPassword::File(file)) => *file == path.with_extension("txt"),
            Some(OwnPassword::Defined(_)) => false,
        };
        path.parent() == Some(directory) && !path.is_symlink() && has_usual_password
    };
    let canonical = |path: &Path| fs::canonicalize(path).ok();
    let passphrase_file = new_passphrase.and_then(Passphrase::file).and_then(canonical);
    let is_passphrase_inside = match (passphrase_file, canonical(directory)) {
        (Some(file), Some(real_directory)) => file.starts_with(real_directory),
        _ => false,
    };
    if keystores.is_empty() {
        Err(Error::NoKeystores { directory: directory.to_owned() })
    } else if !keystores.iter().all(is_in_phalanx_layout) {
        Err(rejection(
            directory,
            "they are symlinks or use a validator client's directory layout, and the client would no longer find them",
            "Write the new keystores to a different directory with --output-dir",
        ))
    } else if is_passphrase_inside {
        Err(rejection(
            directory,
            "the new passphrase file is in the same directory",
            "move it somewhere else",
        ))
    } else {
        Ok(())
    }
}

/// Writes the re-encrypted keystores into `draft`, and checks that they decrypt to the same secrets.
fn write_draft(
    draft: &Path,
    keystores: &[FoundKeystore],
    loaded: &[LoadedKeystore],
    new_passphrase: Option<&Passphrase>,
    report_progress: impl Fn() + Sync,
) -> Result<(), Error> {
    let encryption =
        Encryption::new(Protection::Pbkdf2, new_passphrase).map_err(|fault| fault_of(draft, fault))?;
    fs::create_dir(draft).map_err(|error| Error::io(draft, "write", error))?;
    copy_owner(draft, &metadata(&draft.join(".."))?);
    let written = in_parallel(keystores, processors(), |index, FoundKeystore { path, keystore, .. }| {
        let (encrypted, password) =
            encryption.encrypt(&loaded[index].secret).map_err(|fault| fault_of(path, fault))?;
        let old_metadata = metadata(path)?;
        // Replace only the encryption; keep the other fields.
        let mut keystore = keystore.clone();
        keystore.json.crypto = encrypted.json.crypto;
        let files = write_keystore(
            &same_name_in(path, draft),
            &keystore,
            password.as_ref(),
            old_metadata.mode() & 0o777,
        )?;
        files.iter().for_each(|file| copy_owner(file, &old_metadata));
        report_progress();
        Ok(files)
    })?;
    sync_all(draft, &written.concat())?;
    let read_back = KeystoreDirectory::read_strictly(draft, new_passphrase)?.decrypt_all(report_progress)?;
    let has_same_secrets =
        read_back.iter().map(|copy| &copy.secret).eq(loaded.iter().map(|original| &original.secret));
    if !has_same_secrets {
        return Err(rejection(
            draft,
            "the new keystores failed verification after writing. Nothing was changed",
            "check the disk",
        ));
    }
    Ok(())
}

/// Finishes re-encrypting a directory's keystores, by copying the new files from the `.converted` subdirectory over the old files. Safe to
/// repeat after a crash at any point.
fn install_converted(directory: &Path) -> Result<(), Error> {
    // Use the draft directory as scratch space: no keystore is ever loaded from it. It may still hold files from a crash.
    let scratch = directory.join(DRAFT);
    let converted = directory.join(CONVERTED);
    ignore_not_found(fs::remove_dir_all(&scratch), &scratch)?;
    if !converted.is_dir() {
        return Ok(());
    }

    // Copy the new files to the scratch directory. Do not move them: if this function has to run again, it needs all the files in
    // `.converted`.
    let failed = |error| Error::io(&converted, "copy the converted keystores from", error);
    fs::create_dir(&scratch).map_err(failed)?;
    let mut files = Vec::new();
    let mut copies = Vec::new();
    for entry in fs::read_dir(&converted).map_err(failed)? {
        let file = entry.map_err(failed)?.path();
        let copy = same_name_in(&file, &scratch);
        fs::copy(&file, &copy).map_err(failed)?;
        copy_owner(&copy, &metadata(&file)?);
        files.push(file);
        copies.push(copy);
    }
    sync_all(&scratch, &copies)?;

    // Move each copy over the old file of the same name.
    for (file, copy) in files.iter().zip(&copies) {
        rename(copy, &same_name_in(file, directory))?;
        // `file` is either a keystore or a `.txt` password file. If it is a keystore without a password file, remove the old keystore's
        // password file.
        let password = file.with_extension("txt");
        let is_keystore = *file != password;
        let lacks_password_file = is_keystore && !password.exists();
        if lacks_password_file {
            let old = same_name_in(&password, directory);
            ignore_not_found(fs::remove_file(&old), &old)?;
        }
    }
    sync(directory)?;

    // Phalanx loads keystores from `.converted` as long as that directory exists. So a crash must not leave it half deleted. Rename it to
    // `scratch` first, and delete it there.
    fs::remove_dir(&scratch).map_err(failed)?;
    rename(&converted, &scratch)?;
    sync(directory)?;
    ignore_not_found(fs::remove_dir_all(&scratch), &scratch)?;
    sync(directory)
}

/// Gives `path` the same user and group as the file `original`. This keeps the keystores readable for a service, even if the root user ran
/// the conversion.
fn copy_owner(path: &Path, original: &Metadata) {
    // Only the root user may change a file's owner. Any other user is converting their own files, so a failure can be ignored.
    let _ = chown(path, Some(original.uid()), Some(original.gid()));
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
    let Err(error) = removed else { return Ok(()) };
    if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(Error::io(path, "remove", error)) }
}

fn rejection(directory: &Path, cause: &str, help: &str) -> Error {
    Error::Conversion { directory: directory.to_owned(), why: error_help::Explanation::new(cause).help(help) }
}
