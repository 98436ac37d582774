//! Lock rotation: stages a node's next cluster lock after a ceremony, and later replaces the current lock with it.
//!
//! The files are staged in one directory. The *switch* is the step that replaces the current lock.
//!
//! ```text
//!   path                       content, or what the file's presence means
//!   .phalanx.next/             exists from the start of the ceremony until the switch
//!     suggestion               the ID of the suggested change
//!     former-lock.json         the lock that the change replaces
//!     change-journal.sqlite    the ceremony's journal
//!     node/                    the ceremony's result, written atomically: lock, keystores, signing history
//!     exits/                   this node's pending exits, signed with the new shares
//!     verified-lock            the next lock has passed all checks
//!     recovered                this directory comes from a backup or a share bundle, so another machine may have used its shares
//!     switching                the switch has started, and must finish before the node runs
//! ```

mod keystore_index;
mod old_shares;
mod removed_shares;
mod switch;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use cluster::{Lock, NodePublicKey};
use custody::KeystoreDirectory;
use error_help::Explanation;
use eth::{Epoch, PublicKeyBytes, Root};
use reconfiguration::Id;
use serde::{Deserialize, Serialize};

use self::keystore_index::KeystoreIndex;
pub use self::old_shares::OldShares;
pub use self::removed_shares::{Departure, Exports, RemovedShares};
use crate::cluster_files::MembershipConfig;
use crate::directory::{NodeFiles, replace_file, sync_directory, write_node};
use crate::exits::ExitStore;
use crate::names::SUGGESTION;
use crate::{DataDirectory, Error, cluster_files, json_file, ledger_setup, names};

/// The name of the file with a copy of the lock that is being replaced.
pub const PREVIOUS_LOCK: &str = "former-lock.json";
/// The name of the subdirectory to which a key ceremony writes the node's new cluster lock, keystores and signing history. It is inside
/// `.phalanx.next`, where files are staged until the node switches to the new cluster lock.
pub const OUTPUT: &str = "node";
const RECOVERED: &str = "recovered";
const SWITCHING: &str = "switching";

#[derive(Clone, Debug)]
pub struct NodePaths {
    pub data: DataDirectory,
    pub keystores: PathBuf,
}

/// The cluster lock that a key ceremony has produced to replace the node's current one, with the last epoch in which the old key shares may
/// sign.
#[derive(Clone, Debug)]
pub struct NextLock {
    /// The new cluster lock, which describes the cluster after the change and is signed by all its operators.
    pub lock: Lock,
    /// The last epoch in which the key shares that `lock` replaces may sign. `None` if `lock` keeps the shares and only adds validators.
    pub last_epoch: Option<Epoch>,
}

/// Moves a node from its current cluster lock to the next one. All progress is stored in one directory, where the next lock is staged until
/// the node restarts and switches to it.
#[derive(Clone, Debug)]
pub struct LockRotation {
    directory: PathBuf,
}

impl NodePaths {
    /// Creates the paths for a node. `keystores` is the directory with the node's key shares. It is `None` if a validator client signs
    /// instead of the node.
    ///
    /// Even with `None`, a cluster change writes new keystores. They then go into the default directory beside the lock.
    pub fn new(data: &DataDirectory, keystores: Option<&Path>) -> NodePaths {
        let keystores = keystores.map_or_else(|| data.path(names::KEYSTORES), Path::to_owned);
        NodePaths { data: data.clone(), keystores }
    }

    /// Checks that the node will be able to replace its cluster lock, slashing protection database and keystores after a cluster change.
    /// Call this before a key ceremony makes the old key shares expire.
    ///
    /// The check writes files. It replaces the cluster lock with an identical copy, and creates a trial file among the keystores.
    ///
    /// # Errors
    /// One of these files cannot be replaced, or the keystore directory does not have Phalanx's layout: top-level `keystore-*` files that
    /// state their public keys.
    pub fn require_replaceable(&self) -> Result<(), Error> {
        let refuse = |flag, path: &Path, cause: String| Error::Setting {
            flag,
            why: Explanation::new(format!("the node cannot replace {} ({cause})", path.display()))
                .help("Give the node write access there, or change the cluster with `phalanx edit`"),
        };
        let lock = fs::read(self.data.lock())
            .map_err(|cause| refuse("--lock-file", self.data.lock(), cause.to_string()))?;
        // Test that the lock file can be replaced, by rewriting it with the same content.
        replace_file(self.data.lock(), &lock, 0o444)
            .map_err(|error| refuse("--lock-file", self.data.lock(), error.to_string()))?;
        crate::directory::give_to_owner_of_parent(self.data.lock());
        // A switch moves the ledger away and creates a new one. That fails for a symlink or a mount point. The operator has to give the
        // file's real path, or mount the whole directory.
        if self.data.ledger().is_symlink() || is_mount_point(self.data.ledger()) {
            return Err(self.ledger_is_symlink_or_mount_point());
        }
        // A switch writes the new keystores at the top level of the keystore directory. The loader would then ignore any keystores in
        // subdirectories. So the directory must already have Phalanx's own layout: each keystore is at the top level, is named
        // `keystore-*`, and states its public key.
        let has_phalanx_layout = |(path, public_key): (&Path, Option<PublicKeyBytes>)| {
            let has_usual_name =
                path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"keystore-"));
            let is_at_top = path.parent() == Some(&self.keystores);
            public_key.is_some() && has_usual_name && is_at_top
        };
        let (keystores, _) = KeystoreDirectory::read(&self.keystores, None)?;
        if !keystores.declared().all(has_phalanx_layout) {
            let why = Explanation::new(format!(
                "{} uses another program's directory layout, so the node will not modify it",
                self.keystores.display()
            ))
            .help(
                "Use the directory with the keystore-N.json files from the key ceremony, or change the cluster with `phalanx edit`",
            );
            return Err(Error::Setting { flag: "--validator-keys-dir", why });
        }
        let trial = self.keystores.join(names::DRAFT);
        let tried = fs::write(&trial, []).and_then(|()| fs::remove_file(&trial));
        tried.map_err(|cause| refuse("--validator-keys-dir", &self.keystores, cause.to_string()))
    }

    fn ledger_is_symlink_or_mount_point(&self) -> Error {
        let why = Explanation::new(format!(
            "{} is a symlink or a single-file mount, so the node cannot replace it with a new slashing DB",
            self.data.ledger().display()
        ))
        .help("Use the file's real path in a regular directory, or change the cluster with `phalanx edit`");
        Error::Setting { flag: "--slashing-ledger-file", why }
    }
}

impl LockRotation {
    /// Returns a handle to the directory in `data` where a new cluster lock is staged until it replaces the current one. Nothing is read or
    /// created.
    pub fn of(data: &DataDirectory) -> LockRotation {
        LockRotation { directory: data.path(names::NEXT) }
    }

    /// Returns the directory where a new cluster lock is staged until it replaces the current one.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the path of the SQLite journal for the key ceremony that creates the new cluster lock. The journal records the ceremony's
    /// inputs.
    pub fn journal(&self) -> PathBuf {
        self.directory.join(names::CHANGE_JOURNAL)
    }

    pub fn output(&self) -> PathBuf {
        self.directory.join(OUTPUT)
    }

    /// Returns the path for a manual copy of the new cluster lock. The operator copies the lock there if this node has missed the end of
    /// the ceremony.
    pub fn finished_lock(&self) -> PathBuf {
        self.directory.join(names::FINISHED_LOCK)
    }

    /// Returns the store for partial signatures of voluntary exits made with the new key shares. Signatures from old and new shares cannot
    /// be combined, so the node signs its pending exits again when a cluster change replaces the shares.
    pub fn exits(&self) -> ExitStore {
        ExitStore::partial(&DataDirectory::at(&self.directory))
    }

    /// Returns the ID of the cluster change that this node is applying, or `None` if there is none. The ID is recorded when the change's
    /// key ceremony, such as a resharing, starts.
    pub fn suggestion(&self) -> Option<Id> {
        fs::read_to_string(self.directory.join(SUGGESTION)).ok()?.parse().ok().map(Id)
    }

    /// Checks that this node is not in the middle of a cluster change that replaces its cluster lock.
    ///
    /// # Errors
    /// A key ceremony has begun, and the node has not yet switched to the resulting cluster lock.
    pub fn require_no_change_under_way(&self) -> Result<(), Error> {
        let Some(id) = self.suggestion() else { return Ok(()) };
        let why = Explanation::new(format!("this node is applying suggestion {id}"))
            .help("Wait for it to finish: `phalanx status` shows the progress");
        Err(Error::Setting { flag: "--data-dir", why })
    }

    /// Records on disk that a key ceremony is starting. `id` identifies the change to the cluster that the ceremony carries out, such as
    /// adding an operator. `lock` is the cluster lock that it will replace.
    ///
    /// # Errors
    /// The files cannot be written.
    pub fn begin(&self, id: Id, lock: &Lock) -> Result<(), Error> {
        make_directory(&self.directory)?;
        replace_file(&self.directory.join(PREVIOUS_LOCK), &lock.to_json(), 0o644)?;
        replace_file(&self.directory.join(SUGGESTION), id.0.to_string().as_bytes(), 0o644)
    }

    /// Records that the pending cluster lock and its key shares come from a backup, or from an encrypted copy that a peer kept. The node's
    /// previous machine may already have signed with these shares. So the first start with that lock waits for the same safety checks as
    /// after a restore, including the doppelganger check.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn mark_recovered(&self) -> Result<(), Error> {
        replace_file(&self.directory.join(RECOVERED), &[], 0o644)
    }

    /// Atomically stores a recovered cluster lock and its key shares (`next`), so that the node can later switch to them. `present` is the
    /// current lock. At the switch, `addresses` replaces the file [`names::PEER_ADDRESSES`].
    ///
    /// Peers keep an encrypted copy of a node's key shares, in case the node is restored from an older backup. Use this function for shares
    /// from such a copy.
    ///
    /// The operator's previous machine may have signed with these shares, which the local slashing DB would not show. So the first start
    /// with `next` waits for the same safety checks as after a restore.
    ///
    /// # Errors
    /// A cluster change is in progress, or the files cannot be written.
    pub fn recover(
        &self,
        present: &Lock,
        next: &NodeFiles<'_>,
        addresses: Option<&[u8]>,
    ) -> Result<(), Error> {
        self.require_no_change_under_way()?;
        // Write all files into a draft directory first. A single rename then puts them in place.
        let draft = LockRotation { directory: self.directory.with_extension("recovering") };
        remove_directory(&draft.directory)?;
        // `begin` needs a suggestion ID, which a recovered lock lacks. Pass the lock hash instead. That hash equals no real suggestion ID,
        // so no suggestion is wrongly reported as done.
        draft.begin(Id(next.lock.lock_hash), present)?;
        draft.mark_recovered()?;
        if let Some(json) = addresses {
            replace_file(&draft.directory.join(names::PEER_ADDRESSES), json, 0o644)?;
        }
        write_node(&draft.output(), next)?;
        rename_if_there(&draft.directory, &self.directory)?;
        sync_parent(&self.directory)
    }

    /// Whether the pending cluster lock and its key shares come from a backup or a peer's encrypted copy, instead of a key ceremony on this
    /// machine (see [`LockRotation::mark_recovered`]).
    pub(crate) fn is_recovered(&self) -> bool {
        self.directory.join(RECOVERED).exists()
    }

    /// Deletes the directory in which a new cluster lock is staged. Call this once the node has switched to that lock, or if the key
    /// ceremony has failed to produce one.
    ///
    /// # Errors
    /// The directory cannot be deleted.
    pub fn remove(&self) -> Result<(), Error> {
        // The directory is renamed before it is deleted, so that a crash cannot leave half of a change behind.
        let renamed = self.directory.with_extension("removed");
        remove_directory(&renamed)?;
        rename_if_there(&self.directory, &renamed)?;
        sync_parent(&renamed)?;
        remove_directory(&renamed)
    }

    /// Finishes deleting the staging directory of an earlier cluster change, in case a crash interrupted the deletion. That directory might
    /// still hold a ceremony's journal with key shares.
    pub fn clear_leftovers(&self) {
        // If this fails, the next start tries again.
        let _ = fs::remove_dir_all(self.directory.with_extension("removed"));
    }

    /// Abandons a stuck ceremony by archiving its directory, and returns the archive's path.
    ///
    /// The files are kept because other operators may have finished the ceremony after all. In that case, the ceremony's journal file has
    /// the only copy of this node's new key shares.
    ///
    /// # Errors
    /// The directory cannot be moved.
    pub fn abandon(&self, id: Id) -> Result<PathBuf, Error> {
        let archive = self.directory.with_file_name(names::PREVIOUS_LOCKS);
        make_directory(&archive)?;
        let mut numbered_paths = (1_u32..).map(|number| archive.join(format!("abandoned-{id}-{number}")));
        let first_free_path = numbered_paths.find(|path| !path.exists());
        let destination = first_free_path.expect("a directory has fewer files than there are numbers");
        rename_if_there(&self.directory, &destination)?;
        sync_parent(&destination)?;
        sync_parent(&self.directory)?;
        Ok(destination)
    }

    /// Restores an archived cluster lock that was meant to replace `present`, the current lock, so that the node will switch to it after
    /// all. Takes the first such lock that it finds, and returns whether one was restored.
    ///
    /// The node archives a pending lock if peers report that a resharing has made that lock obsolete. Call this if the operator confirms
    /// that those reports were false. The archive may hold this node's only copy of the key shares for validators that the lock adds.
    ///
    /// # Errors
    /// The archived lock cannot be read or moved.
    pub fn bring_back_archived_lock(&self, data: &DataDirectory, present: &Lock) -> Result<bool, Error> {
        if self.directory.exists() {
            return Ok(false);
        }
        for (_, directory) in crate::replacement_proofs::abandoned(data) {
            let archived = LockRotation { directory };
            // An abandoned ceremony has made no lock.
            if archived.next_lock()?.is_none() {
                continue;
            }
            let replaced = cluster_files::load_lock(&archived.directory.join(PREVIOUS_LOCK))?;
            if replaced.lock_hash == present.lock_hash {
                rename_if_there(&archived.directory, &self.directory)?;
                sync_parent(&self.directory)?;
                sync_parent(&archived.directory)?;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reads the new cluster lock that is waiting to replace the current one, without verifying it. Returns `None` if there is none.
    ///
    /// # Errors
    ///
    /// The lock or the signing history file next to it cannot be read. That file gives the last epoch in which the old key shares may sign.
    pub fn next_lock(&self) -> Result<Option<NextLock>, Error> {
        let output = self.output();
        if !ledger_setup::exists(&output.join(names::LOCK))? {
            return Ok(None);
        }
        let lock = cluster_files::load_lock(&output.join(names::LOCK))?;
        let last_epoch = last_old_epoch(&output.join(names::SIGNING_HISTORY))?;
        Ok(Some(NextLock { lock, last_epoch }))
    }

    /// Reads the new cluster lock that is waiting to replace the current one, and verifies its hashes and signatures. Returns `None` if
    /// there is none.
    ///
    /// The verification takes seconds for thousands of validators, so a success is cached on disk and later calls are fast.
    ///
    /// # Errors
    /// The lock is damaged, or fails a check.
    pub fn verified_next_lock(&self, config: &MembershipConfig) -> Result<Option<NextLock>, Error> {
        let Some(next) = self.next_lock()? else { return Ok(None) };
        cluster_files::verify_ahead(config, &next.lock, &self.output().join(names::LOCK), &self.directory)?;
        Ok(Some(next))
    }

    /// Whether the node has begun to switch to a new cluster lock, and has not finished.
    pub(crate) fn is_switching(&self) -> bool {
        self.directory.join(SWITCHING).exists()
    }
}

/// Marks the node as having left the cluster, and archives its key shares.
///
/// A node normally deletes its archived shares once the cluster's new shares work and are backed up. A node that has left never learns
/// whether the new shares work, so its operator has to delete the archived ones.
///
/// # Errors
/// The marker file `left-cluster` cannot be written, or the keystores cannot be moved.
pub fn leave(paths: &NodePaths, lock: &Lock, node: &NodePublicKey) -> Result<(), Error> {
    replace_file(&paths.data.path(names::LEFT), lock.lock_hash.to_string().as_bytes(), 0o644)?;
    old_shares::discard_key_cache(&paths.data);
    if !paths.keystores.exists() {
        return Ok(());
    }
    let shares = own_shares(lock, node);
    let archive_directory = archive(&paths.data, lock)?;
    // Pass no last epoch, so that the archive is never deleted automatically.
    let last_epoch = None;
    old_shares::archive_keystores(
        &KeystoreIndex::read(&paths.keystores)?,
        &shares,
        &archive_directory,
        last_epoch,
    )
}

/// Returns the last epoch in which the old key shares may sign after a key ceremony has made new ones. Returns `None` if the ceremony only
/// adds validators, and so replaces no shares.
///
/// `history` is the path of the EIP-3076 file that the ceremony wrote for the new shares. The epoch is the target of a placeholder
/// attestation in that file, which keeps the new shares from attesting until after that epoch.
///
/// # Errors
/// The file cannot be read.
pub fn last_old_epoch(history: &Path) -> Result<Option<Epoch>, Error> {
    let history = ledger_setup::read_history(history)?;
    // A ceremony that makes new key shares writes a placeholder attestation. The target of that attestation is the last epoch of the old
    // shares. A ceremony that only adds validators writes no attestation.
    let votes = history.data.iter().flat_map(|validator| &validator.signed_attestations);
    Ok(votes.map(|vote| vote.target_epoch).max())
}

/// A marker file which shows that the node has not yet signed anything with the key shares from a resharing. The file also records the last
/// epoch of the old key shares.
///
/// The slashing protection database cannot be missing signatures by shares that have never signed, so the node can skip its startup check
/// for an outdated database. The node deletes the file before its first signature with the new shares.
#[derive(Clone, Debug)]
pub struct UnusedSharesMarker(PathBuf);

#[derive(Serialize, Deserialize)]
struct FirstEpochContent {
    lock_hash: Root,
    last_old_epoch: Epoch,
}

impl UnusedSharesMarker {
    /// Returns a handle to the file in `data` that marks new key shares as never used for signing. Nothing is read yet.
    pub fn of(data: &DataDirectory) -> UnusedSharesMarker {
        UnusedSharesMarker(data.path(names::FIRST_EPOCH))
    }

    /// Records that the key shares of the cluster lock `lock_hash` have never signed, and may sign after `last_old_epoch`. The node can
    /// then start with them without waiting for its peers to confirm its slashing protection database.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, lock_hash: Root, last_old_epoch: Epoch) -> Result<(), Error> {
        json_file::write(&self.0, &FirstEpochContent { lock_hash, last_old_epoch }, 0o644)
    }

    /// Reads the file which shows that the key shares from a resharing have never signed. Returns the hash of their cluster lock, and the
    /// epoch after which they may sign. Returns `None` if the file is missing or damaged.
    pub(crate) fn read(&self) -> Option<(Root, Epoch)> {
        let content: FirstEpochContent = json_file::read_if_intact(&self.0, 1_024)?;
        Some((content.lock_hash, content.last_old_epoch))
    }

    /// Durably deletes the file which shows that the node's new key shares have never signed. Call this before they sign anything, because
    /// the file lets a starting node skip its check for an outdated slashing protection database.
    ///
    /// # Errors
    /// The marker cannot be deleted.
    pub fn remove(&self) -> Result<(), Error> {
        crate::directory::remove_durably(&self.0)
    }
}

pub fn archive_directory(data: &DataDirectory, lock_hash: Root) -> PathBuf {
    data.path(names::PREVIOUS_LOCKS).join(Id(lock_hash).to_string())
}

fn archive(data: &DataDirectory, previous: &Lock) -> Result<PathBuf, Error> {
    let archive = archive_directory(data, previous.lock_hash);
    make_directory(&archive)?;
    replace_file(&archive.join(names::LOCK), &previous.to_json(), 0o444)?;
    Ok(archive)
}

/// Whether the path is a mount point. In a container, even a single file can be one. Always false except on Linux.
fn is_mount_point(path: &Path) -> bool {
    let (Ok(path), Ok(mounts)) = (path.canonicalize(), fs::read_to_string("/proc/self/mountinfo")) else {
        return false;
    };
    // `mountinfo` escapes backslashes and spaces in octal, and has the mount point in its fifth field.
    let escaped = path.to_string_lossy().replace('\\', "\\134").replace(' ', "\\040");
    mounts.lines().any(|mount| mount.split(' ').nth(4) == Some(&escaped))
}

/// Returns the public key shares that `lock` lists for `node`. The set is empty if the node is not one of the lock's operators.
pub fn own_shares(lock: &Lock, node: &NodePublicKey) -> BTreeSet<PublicKeyBytes> {
    let Ok(share) = lock.share_index(node) else { return BTreeSet::new() };
    let position = usize::from(share.number()) - 1;
    lock.validators.iter().filter_map(|validator| Some(validator.shares.get(position)?.0)).collect()
}

/// Moves a file if it exists. If the target is on another file system, the file is copied, and the original stays.
fn move_or_copy(from: &Path, to: &Path) -> Result<(), Error> {
    match fs::rename(from, to) {
        Err(cause) if cause.kind() == io::ErrorKind::CrossesDevices => match fs::read(from) {
            Ok(bytes) => replace_file(to, &zeroize::Zeroizing::new(bytes), 0o400),
            Err(cause) => ignore_not_found(from, Err(cause)),
        },
        renamed => ignore_not_found(to, renamed),
    }
}

fn rename_if_there(from: &Path, to: &Path) -> Result<(), Error> {
    ignore_not_found(from, fs::rename(from, to))
}

fn remove_file(path: &Path) -> Result<(), Error> {
    ignore_not_found(path, fs::remove_file(path))
}

fn remove_directory(path: &Path) -> Result<(), Error> {
    ignore_not_found(path, fs::remove_dir_all(path))
}

fn make_directory(path: &Path) -> Result<(), Error> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(|cause| failed(path, cause))?;
    sync_parent(path)
}

fn sync_parent(path: &Path) -> Result<(), Error> {
    sync_directory(&path.with_file_name("."))
}

/// Converts the result of a file operation, treating a missing file as success.
fn ignore_not_found(path: &Path, result: io::Result<()>) -> Result<(), Error> {
    match result {
        Err(cause) if cause.kind() != io::ErrorKind::NotFound => Err(failed(path, cause)),
        _ => Ok(()),
    }
}

fn failed(path: &Path, cause: io::Error) -> Error {
    Error::Write { path: path.to_owned(), cause }
}

#[cfg(test)]
mod tests;
