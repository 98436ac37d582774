//! Writes files and directories atomically, including the directories of a new cluster.

mod publish;

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::sync::atomic::AtomicBool;

use bls::SecretKey;
use cluster::{Artefact, Lock, Network, NewCluster, NodeKey};
use custody::{NodeShares, Passphrase, Protection};
use slashing::Interchange;

use crate::{Error, names};

use publish::{Leftover, draft_name, publish, split};
pub use publish::{require_free, require_free_for_node};

/// The text in [`names::KEYS_SPLIT`], the file which marks that the key shares were split from existing validator keys. It explains the
/// file to an operator who opens it.
const KEYS_SPLIT_TEXT: &str = "These keys were split. At its first start the node watches whether another client still attests with them.\n";

pub struct WriteOptions<'a> {
    pub history: &'a Interchange,
    /// Whether the shares were split from existing validator keys. Another client may then still have the whole keys.
    pub is_split: bool,
    pub protection: Protection,
    /// The passphrase of all keystores. Without a passphrase, each keystore gets a password file.
    pub passphrase: Option<&'a Passphrase>,
    /// Called with `(written, total)` after writing each node's directory. Returns whether to continue.
    pub progress: &'a mut dyn FnMut(usize, usize) -> bool,
}

/// Writes a data directory for each node of a new cluster, named `node0`, `node1`, …, into `directory`, which must be missing or empty.
///
/// # Errors
/// The directory is not empty or cannot be created, or the files cannot be written. Returns [`Error::Leftover`] if a killed run left its
/// temporary directory behind, and [`Error::Stopped`] if the caller stopped the writing.
pub fn write_cluster(directory: &Path, cluster: &NewCluster, writing: WriteOptions<'_>) -> Result<(), Error> {
    publish(directory, Leftover::Refuse, |draft| write_nodes(draft, cluster, writing))
}

pub struct NodeFiles<'a> {
    pub lock: &'a Lock,
    /// How many validators were created along with this lock, and so still need deposits. They are the last validators in the lock. For
    /// example, all validators of a new cluster count, but none after a resharing.
    pub new_validators: usize,
    pub network: &'a Network,
    pub key: &'a NodeKey,
    /// The node's key shares, one per validator, in the order in which the cluster lock lists the validators.
    pub shares: &'a NodeShares,
    /// The validators' EIP-3076 signing history, which the node imports at its first start. If `None`, the node does not start until the
    /// operator imports one.
    pub history: Option<&'a Interchange>,
    pub protection: Protection,
    /// The passphrase of all keystores. Without a passphrase, each keystore gets a password file.
    pub passphrase: Option<&'a Passphrase>,
}

/// Writes one node's directory, which must be missing or empty.
///
/// The files go into a temporary directory first, and any such directory left by an earlier run is replaced. So do not call this for the
/// same directory from two processes at once: one would delete the other's files.
///
/// # Errors
///
/// The directory is not empty or cannot be created, or the files cannot be written.
pub fn write_node(directory: &Path, node: &NodeFiles<'_>) -> Result<(), Error> {
    write_node_with(directory, node, &[])
}

/// The value with which a callback tells `publish` that all files are written, so the temporary (draft) directory can be moved into place.
/// `false` would abort the write.
const DRAFT_IS_COMPLETE: bool = true;

/// Writes one node's directory in a single atomic step: the files for `node`, such as its cluster lock and keystores, and the extra files
/// in `more`. The same rules apply as for [`write_node`]: `directory` must be missing or empty, and two processes must not write it at
/// once.
///
/// # Errors
/// The directory is not empty or cannot be created, or the files cannot be written.
pub fn write_node_with(directory: &Path, node: &NodeFiles<'_>, more: &[Artefact]) -> Result<(), Error> {
    publish(directory, Leftover::Replace, |draft| {
        fill_node(draft, node)?;
        for Artefact { path, mode, bytes } in more {
            write_file(&draft.join(path), bytes, *mode)?;
        }
        sync_directory(draft)?;
        Ok(DRAFT_IS_COMPLETE)
    })
}

/// Writes files into a directory that must be missing or empty. A file's path may include a subdirectory. The directory appears completely
/// or not at all, and only this user can read it.
///
/// The files first go into a temporary directory, the *draft*. `finish` can add more files to the draft before it is put in place.
///
/// # Errors
/// The directory is not empty, or the directory or a file cannot be written. Returns [`Error::Leftover`] if a killed process has left its
/// draft behind.
pub fn write_tree<'a>(
    directory: &Path,
    files: impl IntoIterator<Item = (&'a str, &'a [u8])>,
    finish: impl FnOnce(&Path) -> Result<(), Error>,
) -> Result<(), Error> {
    publish(directory, Leftover::Refuse, |draft| {
        make_private(draft)?;
        let mut created = std::collections::BTreeSet::from([draft.to_owned()]);
        for (name, bytes) in files {
            let path = draft.join(name);
            // Create the file's directories. `make_private` creates a whole path, but restricts the permissions of only its last directory.
            // So call it for each new ancestor of the file.
            for parent in path.ancestors().skip(1) {
                if created.contains(parent) {
                    break;
                }
                make_private(parent)?;
                created.insert(parent.to_path_buf());
            }
            write_file(&path, bytes, 0o600)?;
        }
        finish(draft)?;
        for created_directory in &created {
            sync_directory(created_directory)?;
        }
        Ok(DRAFT_IS_COMPLETE)
    })
}

/// Writes the directories of all nodes into `draft`, a temporary directory that is moved into place once complete. Returns `false` if the
/// progress callback requested a stop.
fn write_nodes(draft: &Path, cluster: &NewCluster, writing: WriteOptions<'_>) -> Result<bool, Error> {
    let WriteOptions { history, is_split, protection, passphrase, progress } = writing;
    let lock = &cluster.lock;
    let network = &cluster.network;
    let history = Some(history);
    for (index, node) in cluster.nodes.iter().enumerate() {
        let directory = draft.join(format!("node{index}"));
        let key = &node.key;
        let shares = &node.shares.clone().into();
        let new_validators = lock.validators.len();
        fill_node(
            &directory,
            &NodeFiles { lock, new_validators, network, key, shares, history, protection, passphrase },
        )?;
        if is_split {
            write_file(&directory.join(names::KEYS_SPLIT), KEYS_SPLIT_TEXT.as_bytes(), 0o644)?;
            sync_directory(&directory)?;
        }
        if !progress(index + 1, cluster.nodes.len()) {
            return Ok(false);
        }
    }
    sync_directory(draft)?;
    Ok(true)
}

fn fill_node(directory: &Path, node: &NodeFiles<'_>) -> Result<(), Error> {
    let keystores = directory.join(names::KEYSTORES);
    make_private(directory)?;
    make_private(&keystores)?;
    for Artefact { path, mode, bytes } in node.lock.artefacts(node.key, node.network, node.new_validators) {
        write_file(&directory.join(path), &bytes, mode)?;
    }
    if let Some(history) = node.history {
        write_file(&directory.join(names::SIGNING_HISTORY), history.to_json().as_bytes(), 0o644)?;
    }
    node.shares.write_keystores(&keystores, node.protection, node.passphrase)?;
    sync_directory(directory)
}

fn make_private(directory: &Path) -> Result<(), Error> {
    fs::create_dir_all(directory).map_err(|cause| write_error(directory, cause))?;
    let private = fs::Permissions::from_mode(0o700);
    fs::set_permissions(directory, private).map_err(|cause| write_error(directory, cause))
}

/// Writes a new file with these permissions and waits until it is on disk. If the write fails, removes the file.
///
/// # Errors
/// The file already exists, or the write fails.
pub fn write_file(path: &Path, bytes: &[u8], mode: u32) -> Result<(), Error> {
    write_owned_like(path, bytes, mode, None)
}

/// Like [`write_file`], but also tries to give the new file the owner and group of `model`.
fn write_owned_like(path: &Path, bytes: &[u8], mode: u32, model: Option<&fs::Metadata>) -> Result<(), Error> {
    let opened = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    let mut file = opened.map_err(|cause| write_error(path, cause))?;
    let mut write = || {
        file.write_all(bytes)?;
        file.set_permissions(fs::Permissions::from_mode(mode))?;
        if let Some(model) = model {
            // An error is ignored, because only root can change a file's owner.
            let _ = std::os::unix::fs::fchown(&file, Some(model.uid()), Some(model.gid()));
        }
        file.sync_all()
    };
    write().map_err(|cause| {
        // If the removal fails too, the caller still gets the first error.
        let _ = fs::remove_file(path);
        write_error(path, cause)
    })
}

/// Deletes a file if it exists, and waits until a power loss cannot bring it back.
///
/// # Errors
/// The file cannot be deleted, or its directory cannot be synced.
pub fn remove_durably(path: &Path) -> Result<(), Error> {
    match fs::remove_file(path) {
        Ok(()) => sync_directory(&path.with_file_name(".")),
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(cause) => Err(write_error(path, cause)),
    }
}

/// Waits until the directory entries are on disk.
pub(crate) fn sync_directory(directory: &Path) -> Result<(), Error> {
    custody::durable::sync(directory).map_err(|cause| write_error(directory, cause))
}

fn write_error(path: &Path, cause: io::Error) -> Error {
    Error::Write { path: path.to_owned(), cause }
}

/// Returns an EIP-3076 file with no network and no validators. It means that no validator has ever signed.
pub fn empty_history() -> Interchange {
    Interchange::new(eth::Root::ZERO, Vec::new())
}

/// Whether `history` is the placeholder from [`empty_history`], which declares that no validator has ever signed. It has no records, and a
/// zero genesis validators root.
pub fn is_empty_history(history: &Interchange) -> bool {
    history.metadata.genesis_validators_root.is_zero() && history.data.is_empty()
}

/// Writes these files, and a keystore for each key, into a directory that must be missing or empty. The directory appears completely or not
/// at all, and only this user can read it. Setting `is_stopped` stops the writing.
///
/// # Errors
/// - The directory is not empty, or it or a file cannot be written.
/// - [`Error::Leftover`]: a killed run has left its temporary directory.
/// - [`Error::Stopped`]: `is_stopped` was set.
pub fn write_new(
    directory: &Path,
    files: &[Artefact],
    keys: &[SecretKey],
    passphrase: Option<&Passphrase>,
    is_stopped: &AtomicBool,
) -> Result<(), Error> {
    publish(directory, Leftover::Refuse, |draft| {
        make_private(draft)?;
        for Artefact { path, mode, bytes } in files {
            write_file(&draft.join(path), bytes, *mode)?;
        }
        let is_complete =
            custody::write_directory_unless_stopped(draft, keys, Protection::Pbkdf2, passphrase, is_stopped)?;
        sync_directory(draft)?;
        Ok(is_complete)
    })
}

/// Replaces a file atomically, so that after a crash it has either the old or the new content. The old file's owner is preserved only if
/// that user also owns the parent directory.
///
/// A rename cannot replace a file that is a mount point or lies in a read-only directory. Such a file is overwritten in place.
///
/// # Errors
/// The path names no file, or neither the file nor its directory can be written.
pub fn replace_file(path: &Path, bytes: &[u8], mode: u32) -> Result<(), Error> {
    let Some((parent, name)) = split(path) else {
        return Err(write_error(path, io::ErrorKind::InvalidFilename.into()));
    };
    // The content is written to a temporary file, the draft, which is then renamed to `path`.
    let draft = parent.join(format!("{}-{}", draft_name(&name), std::process::id()));
    // In a container, every run has the same process ID. So a killed run may have left a draft with this name.
    let _ = fs::remove_file(&draft);
    // In a shared directory, an attacker could create a file at `path` in advance, and so become the owner of the new content. So keep the
    // old file's owner only if that owner also owns the directory.
    let has_same_owner_as_directory =
        |file: &fs::Metadata| parent.metadata().is_ok_and(|directory| directory.uid() == file.uid());
    let metadata_to_keep = path.symlink_metadata().ok().filter(has_same_owner_as_directory);
    match write_and_rename(&draft, path, bytes, mode, metadata_to_keep.as_ref()) {
        Ok(()) => sync_directory(&parent),
        Err(Error::Write { cause, .. }) => {
            let written = overwrite_instead(path, bytes, cause);
            // The draft preserves the content in case of a crash during the overwrite. So remove the draft only now.
            let _ = fs::remove_file(&draft);
            written
        }
        Err(error) => Err(error),
    }
}

/// Writes the file `draft`, gives it the same owner as the file `model`, and renames it to `path`.
fn write_and_rename(
    draft: &Path,
    path: &Path,
    bytes: &[u8],
    mode: u32,
    model: Option<&fs::Metadata>,
) -> Result<(), Error> {
    write_owned_like(draft, bytes, mode, model)?;
    fs::rename(draft, path).map_err(|cause| write_error(path, cause))
}

/// Returns `NAME` if `draft` has the form `.NAME.draft-PID`, and otherwise `None`. [`replace_file`] uses that form for the temporary file
/// that will replace `NAME`.
pub fn drafted(draft: &str) -> Option<&str> {
    let (name, process) = draft.strip_prefix('.')?.rsplit_once(".draft-")?;
    let is_process_id = process.bytes().all(|byte| byte.is_ascii_digit());
    if is_process_id { Some(name) } else { None }
}

/// Gives a file the same owner as its directory. The node can then read the file even if a command wrote it as root. Has no effect unless
/// this process runs as root.
pub fn give_to_owner_of_parent(path: &Path) {
    if let Ok(parent) = fs::metadata(path.with_file_name(".")) {
        let _ = std::os::unix::fs::lchown(path, Some(parent.uid()), Some(parent.gid()));
    }
}

/// Pads a text with blank lines to `length`. Otherwise a kill between an overwrite and the truncation would leave the end of the old text.
fn padded(bytes: &[u8], length: usize) -> Vec<u8> {
    let mut padded = bytes.to_vec();
    if str::from_utf8(bytes).is_ok() {
        padded.resize(length.max(bytes.len()), b'\n');
    }
    padded
}

/// Overwrites a file in place after a rename has failed. Does so only if the file is a mount point or its directory is read-only.
/// Otherwise, returns the rename's error, `cause`. The file keeps its permissions.
pub(crate) fn overwrite_instead(path: &Path, bytes: &[u8], cause: io::Error) -> Result<(), Error> {
    use io::ErrorKind::{CrossesDevices, PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
    let is_rename_impossible =
        matches!(cause.kind(), ResourceBusy | CrossesDevices | ReadOnlyFilesystem | PermissionDenied);
    if !path.exists() || !is_rename_impossible {
        return Err(write_error(path, cause));
    }
    let overwrite = || {
        let file = fs::OpenOptions::new().write(true).open(path)?;
        let previous = fs::read(path)?;
        // Truncate only after the write, so that the file is never empty and keeps its disk blocks. If the write fails, the previous
        // content can then be put back even on a full disk.
        let put = |bytes: &[u8]| {
            file.write_all_at(&padded(bytes, previous.len()), 0)?;
            file.set_len(bytes.len() as u64)?;
            file.sync_all()
        };
        let result = put(bytes);
        if result.is_err() {
            let _ = put(&previous);
        }
        result
    };
    overwrite().map_err(|cause| write_error(path, cause))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_config_file_is_whole_between_its_overwrite_and_its_truncation() {
        let (old, new) = ("nickname = \"anna\" # migrated: 0123abcd\n", "nickname = \"anna\"\n");
        let between = String::from_utf8(padded(new.as_bytes(), old.len())).expect("text");
        assert_eq!((between.len(), between.trim_end()), (old.len(), new.trim_end()));

        let place = tempfile::tempdir().expect("a directory");
        let path = place.path().join("phalanx.toml");
        fs::write(&path, old).expect("written");
        overwrite_instead(&path, new.as_bytes(), io::ErrorKind::ResourceBusy.into()).expect("written");
        assert_eq!(fs::read_to_string(&path).expect("read"), new);
    }
}
