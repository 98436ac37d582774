//! Writes single files and directories that are no node directory.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use bls::SecretKey;
use cluster::Artefact;
use signer::Protection;

use super::publish::{Leftover, draft_name, publish, split};
use super::{make_private, sync_directory, write_error, write_file};
use crate::Error;

/// Writes these files, and keystores of these keys, into a directory that must not exist, or be empty. The result is
/// complete or absent, and only this user can read it. Setting `is_stopped` stops the writing.
///
/// # Errors
/// The directory is not free or cannot be created, or a killed run left a draft ([`Error::Leftover`]); the files
/// cannot be written; or it was stopped ([`Error::Stopped`]).
pub fn write_new(
    directory: &Path,
    files: &[Artefact],
    keys: &[SecretKey],
    is_stopped: &AtomicBool,
) -> Result<(), Error> {
    publish(directory, Leftover::Refuse, |draft| {
        make_private(draft)?;
        for Artefact { path, mode, bytes } in files {
            write_file(&draft.join(path), bytes, *mode)?;
        }
        let is_complete = signer::write_directory_unless(draft, keys, Protection::Pbkdf2, is_stopped)?;
        sync_directory(draft).map(|()| is_complete)
    })
}

/// Replaces a file. After a crash it has its old content or the new one.
///
/// # Errors
/// The path names no file, or its directory is read-only.
pub fn replace_file(path: &Path, bytes: &[u8], mode: u32) -> Result<(), Error> {
    let Some((parent, name)) = split(path) else {
        return Err(write_error(path, io::ErrorKind::InvalidFilename.into()));
    };
    let draft = parent.join(format!("{}-{}", draft_name(&name), std::process::id()));
    // A killed run may have left it. In a container every run has the same process id.
    let _ = fs::remove_file(&draft);
    write_file(&draft, bytes, mode)?;
    fs::rename(&draft, path).map_err(|cause| {
        // If the removal fails too, the caller still gets the first error.
        let _ = fs::remove_file(&draft);
        write_error(path, cause)
    })?;
    sync_directory(&parent)
}
