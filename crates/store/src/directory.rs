//! Writes files and directories, among them those of a new cluster: completely or not at all.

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

/// The content of [`names::KEYS_SPLIT`], for an operator who opens it.
const KEYS_SPLIT_TEXT: &str = "These keys were split. At its first start the node watches whether another client still votes with them.\n";

/// Options for writing a new cluster.
pub struct WriteOptions<'a> {
    /// The signing history of its validators.
    pub history: &'a Interchange,
    /// Whether another client may still have the whole keys.
    pub is_split: bool,
    /// How strongly keystores are encrypted.
    pub protection: Protection,
    /// The passphrase of all keystores. Without one, each gets a password file.
    pub passphrase: Option<&'a Passphrase>,
    /// Called after each node with the number of written nodes and of all nodes. Returns whether to continue.
    pub progress: &'a mut dyn FnMut(usize, usize) -> bool,
}

/// Writes `node0`, `node1`, … into a directory that must not exist, or be empty.
///
/// # Errors
/// The directory is not free or cannot be created, or a killed run left a draft ([`Error::Leftover`]); the files
/// cannot be written; or the caller stopped it ([`Error::Stopped`]).
pub fn write_cluster(directory: &Path, cluster: &NewCluster, writing: WriteOptions<'_>) -> Result<(), Error> {
    publish(directory, Leftover::Refuse, |draft| fill(draft, cluster, writing))
}

/// The content of one node's directory.
pub struct NodeFiles<'a> {
    /// The cluster lock.
    pub lock: &'a Lock,
    /// How many of its last validators are new and need deposits.
    pub new_validators: usize,
    /// The network of the cluster.
    pub network: &'a Network,
    /// The node's key.
    pub key: &'a NodeKey,
    /// The node's shares, in the lock's order.
    pub shares: &'a NodeShares,
    /// The declared signing history of its validators. Without it the node does not start until the operator imports
    /// one.
    pub history: Option<&'a Interchange>,
    /// How strongly keystores are encrypted.
    pub protection: Protection,
    /// The passphrase of all keystores. Without one, each gets a password file.
    pub passphrase: Option<&'a Passphrase>,
}

/// Writes one node's directory, which must not exist, or be empty. Replaces what a killed attempt left, so only one
/// process may write to the same place.
///
/// # Errors
/// The directory is not free or cannot be created, or the files cannot be written.
pub fn write_node(directory: &Path, node: &NodeFiles<'_>) -> Result<(), Error> {
    write_node_with(directory, node, &[])
}

/// Like [`write_node`], with more files that appear together with the others.
///
/// # Errors
/// See [`write_node`].
pub fn write_node_with(directory: &Path, node: &NodeFiles<'_>, more: &[Artefact]) -> Result<(), Error> {
    publish(directory, Leftover::Replace, |draft| {
        fill_node(draft, node)?;
        for Artefact { path, mode, bytes } in more {
            write_file(&draft.join(path), bytes, *mode)?;
        }
        sync_directory(draft).map(|()| true)
    })
}

/// Writes files, whose paths may lead through one directory, into a directory that must not exist, or be empty. `finish` adds to
/// the draft. The result is complete or absent, and only this user can read it.
///
/// # Errors
/// The directory is not free or cannot be created, or a killed run left a draft ([`Error::Leftover`]); or the files cannot be
/// written.
pub fn write_tree<'a>(
    directory: &Path,
    files: impl IntoIterator<Item = (&'a str, &'a [u8])>,
    finish: impl FnOnce(&Path) -> Result<(), Error>,
) -> Result<(), Error> {
    publish(directory, Leftover::Refuse, |draft| {
        make_private(draft)?;
        let mut directories = std::collections::BTreeSet::from([draft.to_owned()]);
        for (name, bytes) in files {
            let path = draft.join(name);
            for parent in
                path.ancestors().skip(1).take_while(|parent| directories.insert(parent.to_path_buf()))
            {
                make_private(parent)?;
            }
            write_file(&path, bytes, 0o600)?;
        }
        finish(draft)?;
        directories.iter().try_for_each(|directory| sync_directory(directory)).map(|()| true)
    })
}

/// Writes all nodes. Returns `false` if the caller stopped it.
fn fill(draft: &Path, cluster: &NewCluster, writing: WriteOptions<'_>) -> Result<bool, Error> {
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
    sync_directory(draft).map(|()| true)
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

/// Writes a new file with these permissions and waits until it is on disk. Removes the file if that fails.
///
/// # Errors
/// The file exists, and is never overwritten; or the disk fails.
pub fn write_file(path: &Path, bytes: &[u8], mode: u32) -> Result<(), Error> {
    write_owned_like(path, bytes, mode, None)
}

fn write_owned_like(path: &Path, bytes: &[u8], mode: u32, model: Option<&fs::Metadata>) -> Result<(), Error> {
    let opened = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    let mut file = opened.map_err(|cause| write_error(path, cause))?;
    let mut write = || {
        file.write_all(bytes)?;
        file.set_permissions(fs::Permissions::from_mode(mode))?;
        if let Some(model) = model {
            // Only root can give a file away, and for other users it stays their own.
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

/// Waits until the directory entries are on disk.
pub(crate) fn sync_directory(directory: &Path) -> Result<(), Error> {
    fs::File::open(directory)
        .and_then(|opened| opened.sync_all())
        .map_err(|cause| write_error(directory, cause))
}

fn write_error(path: &Path, cause: io::Error) -> Error {
    Error::Write { path: path.to_owned(), cause }
}

/// Declares that all validators have never signed: an EIP-3076 file without a network and validators.
pub fn empty_history() -> Interchange {
    Interchange::new(eth::Root::ZERO, Vec::new())
}

/// Whether this is [`empty_history`].
pub fn is_empty_history(history: &Interchange) -> bool {
    history.metadata.genesis_validators_root.is_zero() && history.data.is_empty()
}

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
    passphrase: Option<&Passphrase>,
    is_stopped: &AtomicBool,
) -> Result<(), Error> {
    publish(directory, Leftover::Refuse, |draft| {
        make_private(draft)?;
        for Artefact { path, mode, bytes } in files {
            write_file(&draft.join(path), bytes, *mode)?;
        }
        let is_complete =
            custody::write_directory_unless(draft, keys, Protection::Pbkdf2, passphrase, is_stopped)?;
        sync_directory(draft).map(|()| is_complete)
    })
}

/// Replaces a file. After a crash it has its old content or the new one, unless no rename can replace it: a file that is mounted by
/// itself, or a writable one in a read-only directory, is overwritten in place. A file of the directory's owner keeps that owner.
///
/// # Errors
/// The path names no file, or neither the file nor its directory can be written.
pub fn replace_file(path: &Path, bytes: &[u8], mode: u32) -> Result<(), Error> {
    let Some((parent, name)) = split(path) else {
        return Err(write_error(path, io::ErrorKind::InvalidFilename.into()));
    };
    let draft = parent.join(format!("{}-{}", draft_name(&name), std::process::id()));
    // A killed run may have left it. In a container every run has the same process id.
    let _ = fs::remove_file(&draft);
    // In a shared directory anybody could have put a file of this name, in order to get the new content.
    let is_of_directorys_owner =
        |file: &fs::Metadata| parent.metadata().is_ok_and(|it| it.uid() == file.uid());
    let replaced = path.symlink_metadata().ok().filter(is_of_directorys_owner);
    let renamed = match write_owned_like(&draft, bytes, mode, replaced.as_ref()) {
        Err(Error::Write { cause, .. }) => Err(cause),
        Err(error) => return Err(error),
        Ok(()) => fs::rename(&draft, path),
    };
    let Err(cause) = renamed else { return sync_directory(&parent) };
    let written = overwrite_instead(path, bytes, cause);
    // Until here the draft has kept the content for the case of a crash. If its removal fails, the next run tries again.
    let _ = fs::remove_file(&draft);
    written
}

/// The name of the file that [`replace_file`] writes through a draft of this name.
pub fn drafted(draft: &str) -> Option<&str> {
    let (name, process) = draft.strip_prefix('.')?.rsplit_once(".draft-")?;
    let is_process_id = process.bytes().all(|byte| byte.is_ascii_digit());
    if is_process_id { Some(name) } else { None }
}

/// Lets the node read what a command has written as root. For any other user nothing changes.
pub fn give_to_owner_of_parent(path: &Path) {
    if let Ok(parent) = fs::metadata(path.with_file_name(".")) {
        let _ = std::os::unix::fs::lchown(path, Some(parent.uid()), Some(parent.gid()));
    }
}

/// Writes a file in place if the cause of a failed replacement is a mount or a closed directory. The file keeps its permissions.
pub(crate) fn overwrite_instead(path: &Path, bytes: &[u8], cause: io::Error) -> Result<(), Error> {
    use io::ErrorKind::{CrossesDevices, PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
    if !path.exists()
        || !matches!(cause.kind(), ResourceBusy | CrossesDevices | ReadOnlyFilesystem | PermissionDenied)
    {
        return Err(write_error(path, cause));
    }
    let overwrite = || {
        let file = fs::OpenOptions::new().write(true).open(path)?;
        let former = fs::read(path)?;
        // The file is never empty in between, and a full disk leaves room for what it held.
        let put = |bytes: &[u8]| {
            file.write_all_at(bytes, 0)?;
            file.set_len(bytes.len() as u64)?;
            file.sync_all()
        };
        put(bytes).inspect_err(|_| drop(put(&former)))
    };
    overwrite().map_err(|cause| write_error(path, cause))
}
