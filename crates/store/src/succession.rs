//! The next cluster lock of a node that changes in place: where it waits, and how it takes the place of the present one.
//!
//! ```text
//!   .phalanx.next/               from the ceremony's begin to the switch
//!     suggestion, former-lock    what is changed
//!     change-journal.sqlite      the ceremony
//!     node/                      its result, which appears whole: lock, keystores, signing history
//!     exits/                     this node's pending exits, signed with the new shares
//!     verified-lock              the next lock has passed all checks
//!     recovered                  this directory comes from a backup or a parcel, so another machine may have used its shares
//!     switching                  the switch has begun, and has to be finished before the node runs
//! ```

mod former;
mod switch;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use change::Id;
use cluster::{Lock, NodePublicKey};
use custody::KeystoreDirectory;
use eth::{Epoch, PublicKeyBytes, Root};
use serde::{Deserialize, Serialize};

pub use self::former::FormerShares;
use crate::cluster_files::MembershipConfig;
use crate::directory::{NodeFiles, replace_file, sync_directory, write_node};
use crate::exits::ExitStore;
use crate::names::SUGGESTION;
use crate::{DataDirectory, Error, cluster_files, ledger_setup, names};

/// The file with the lock that is replaced.
pub const FORMER_LOCK: &str = "former-lock.json";
/// The directory with the ceremony's result.
pub const OUTPUT: &str = "node";
const RECOVERED: &str = "recovered";
const SWITCHING: &str = "switching";

/// The files of a node that a change replaces.
#[derive(Clone, Debug)]
pub struct NodePaths {
    /// The node's directory, with the cluster lock and the slashing ledger.
    pub data: DataDirectory,
    /// The directory of the keystores.
    pub keystores: PathBuf,
}

/// What a ceremony has made.
#[derive(Clone, Debug)]
pub struct NextLock {
    /// The lock, with the signatures of all its operators.
    pub lock: Lock,
    /// The last epoch of the old shares; `None` if they stay.
    pub last_epoch: Option<Epoch>,
}

/// The place where a node's next lock waits.
#[derive(Clone, Debug)]
pub struct Succession {
    directory: PathBuf,
}

impl NodePaths {
    /// The files of a node with this directory of keystores. Where a validator client signs it has none, and they are beside the lock.
    pub fn new(data: &DataDirectory, keystores: Option<&Path>) -> NodePaths {
        let keystores = keystores.map_or_else(|| data.path(names::KEYSTORES), Path::to_owned);
        NodePaths { data: data.clone(), keystores }
    }

    /// Checks that the lock and the keystores can be replaced. A node must not promise a handover that it cannot make.
    ///
    /// # Errors
    /// One of them is read-only.
    pub fn require_replaceable(&self) -> Result<(), Error> {
        let refuse = |flag, path: &Path, cause: String| Error::Setting {
            flag,
            why: format!(
                "the node cannot replace {} ({cause}). Let it write there, or change the cluster with `phalanx edit`",
                path.display()
            ),
        };
        let lock = fs::read(self.data.lock())
            .map_err(|cause| refuse("--lock-file", self.data.lock(), cause.to_string()))?;
        // Only an attempt shows a file that is mounted by itself.
        replace_file(self.data.lock(), &lock, 0o444)
            .map_err(|error| refuse("--lock-file", self.data.lock(), error.to_string()))?;
        crate::directory::give_to_owner_of_parent(self.data.lock());
        if self.data.ledger().is_symlink() || is_mount_point(self.data.ledger()) {
            let why = format!(
                "{} is a link or is mounted by itself, so the node cannot put a new ledger in its place. Name the file in its own \
                 directory, or change the cluster with `phalanx edit`",
                self.data.ledger().display()
            );
            return Err(Error::Setting { flag: "--slashing-ledger-file", why });
        }
        let is_own_layout = |(path, key): (&Path, Option<PublicKeyBytes>)| {
            let is_named =
                path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"keystore-"));
            key.is_some() && is_named && path.parent() == Some(&self.keystores)
        };
        // New keystores at the top of the directory would hide those in a validator client's subdirectories.
        if !KeystoreDirectory::read(&self.keystores, None)?.0.declared().all(is_own_layout) {
            let why = format!(
                "{} is laid out for another program, so the node does not change it. Name the directory with the \
                 keystore-N.json files of the ceremony, or change the cluster with `phalanx edit`",
                self.keystores.display()
            );
            return Err(Error::Setting { flag: "--validator-keys-dir", why });
        }
        let trial = self.keystores.join(names::DRAFT);
        let tried = fs::write(&trial, []).and_then(|()| fs::remove_file(&trial));
        tried.map_err(|cause| refuse("--validator-keys-dir", &self.keystores, cause.to_string()))
    }
}

impl Succession {
    /// The place in this directory.
    pub fn of(data: &DataDirectory) -> Succession {
        Succession { directory: data.path(names::NEXT) }
    }

    /// The directory itself.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// The ceremony's journal.
    pub fn journal(&self) -> PathBuf {
        self.directory.join(names::CHANGE_JOURNAL)
    }

    /// Where the ceremony writes its result.
    pub fn output(&self) -> PathBuf {
        self.directory.join(OUTPUT)
    }

    /// Where an operator puts the new lock of another one, if its node has missed the end of the ceremony.
    pub fn finished_lock(&self) -> PathBuf {
        self.directory.join(names::FINISHED_LOCK)
    }

    /// The copies of this node's pending exits that the new shares have signed.
    pub fn exits(&self) -> ExitStore {
        ExitStore::partial(&DataDirectory::at(&self.directory))
    }

    /// The suggestion whose ceremony has begun.
    pub fn suggestion(&self) -> Option<Id> {
        fs::read_to_string(self.directory.join(SUGGESTION)).ok()?.parse().ok().map(Id)
    }

    /// Refuses work that must not happen between the begin of a ceremony and the switch.
    ///
    /// # Errors
    /// The node is carrying out a change.
    pub fn require_none(&self) -> Result<(), Error> {
        let why = |id| {
            format!(
                "this node is carrying out suggestion {id}. Wait until that has ended: `phalanx status` shows how far it is"
            )
        };
        if let Some(id) = self.suggestion() {
            return Err(Error::Setting { flag: "--data-dir", why: why(id) });
        }
        Ok(())
    }

    /// Notes that the ceremony of a suggestion begins.
    ///
    /// # Errors
    /// The files cannot be written.
    pub fn begin(&self, id: Id, lock: &Lock) -> Result<(), Error> {
        make_directory(&self.directory)?;
        replace_file(&self.directory.join(FORMER_LOCK), &lock.to_json(), 0o644)?;
        replace_file(&self.directory.join(SUGGESTION), id.0.to_string().as_bytes(), 0o644)
    }

    /// Notes that this directory comes from a backup. The lost machine may have switched and signed, so the first start with the next
    /// lock is that of a restored node.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn mark_recovered(&self) -> Result<(), Error> {
        replace_file(&self.directory.join(RECOVERED), &[], 0o644)
    }

    /// Writes a lock and the shares of a parcel as a recovered result, completely or not at all. `addresses` is the next content of
    /// [`names::PEER_ADDRESSES`].
    ///
    /// # Errors
    /// A change is under way, or the files cannot be written.
    pub fn recover(
        &self,
        present: &Lock,
        next: &NodeFiles<'_>,
        addresses: Option<&[u8]>,
    ) -> Result<(), Error> {
        self.require_none()?;
        let draft = Succession { directory: self.directory.with_extension("recovering") };
        remove_directory(&draft.directory)?;
        // No suggestion has this hash, so the node reports no change.
        draft.begin(Id(next.lock.lock_hash), present)?;
        draft.mark_recovered()?;
        if let Some(json) = addresses {
            replace_file(&draft.directory.join(names::PEER_ADDRESSES), json, 0o644)?;
        }
        write_node(&draft.output(), next)?;
        rename_if_there(&draft.directory, &self.directory)?;
        sync_parent(&self.directory)
    }

    /// Whether it is [marked so](Succession::mark_recovered).
    pub(crate) fn is_recovered(&self) -> bool {
        self.directory.join(RECOVERED).exists()
    }

    /// Deletes everything, after a ceremony that has made no lock or after the switch.
    ///
    /// # Errors
    /// The directory cannot be deleted.
    pub fn remove(&self) -> Result<(), Error> {
        // A half deleted directory would be neither a change nor none.
        let rest = self.directory.with_extension("removed");
        remove_directory(&rest)?;
        rename_if_there(&self.directory, &rest)?;
        sync_parent(&rest)?;
        remove_directory(&rest)
    }

    /// Deletes what a kill has left of a removal. A journal in it would keep key shares beyond their time.
    pub fn clear_leftovers(&self) {
        // The next start tries again.
        let _ = fs::remove_dir_all(self.directory.with_extension("removed"));
    }

    /// Ends a ceremony that cannot end by itself, and returns where its files are kept. If the operator is mistaken and the lock
    /// exists after all, the journal is the only copy of this node's new shares.
    ///
    /// # Errors
    /// The directory cannot be moved.
    pub fn abandon(&self, id: Id) -> Result<PathBuf, Error> {
        let archive = self.directory.with_file_name(names::FORMER_LOCKS);
        make_directory(&archive)?;
        let kept = (1_u32..)
            .map(|number| archive.join(format!("abandoned-{id}-{number}")))
            .find(|path| !path.exists());
        let kept = kept.expect("a directory has fewer files than there are numbers");
        rename_if_there(&self.directory, &kept)?;
        sync_parent(&kept).and_then(|()| sync_parent(&self.directory)).map(|()| kept)
    }

    /// The ceremony's result, if it is there.
    ///
    /// # Errors
    /// It is damaged.
    pub fn next_lock(&self) -> Result<Option<NextLock>, Error> {
        let output = self.output();
        if !ledger_setup::exists(&output.join(names::LOCK))? {
            return Ok(None);
        }
        let lock = cluster_files::load_lock(&output.join(names::LOCK))?;
        Ok(Some(NextLock { lock, last_epoch: last_old_epoch(&output.join(names::SIGNING_HISTORY))? }))
    }

    /// The ceremony's result, if it is there and the node's start would accept it. The first call takes seconds for thousands of validators.
    ///
    /// # Errors
    /// It is damaged, or a start would refuse it.
    pub fn verified_next_lock(&self, config: &MembershipConfig) -> Result<Option<NextLock>, Error> {
        let Some(next) = self.next_lock()? else { return Ok(None) };
        cluster_files::verify_ahead(config, (&next.lock, &self.output().join(names::LOCK)), &self.directory)?;
        Ok(Some(next))
    }

    /// Whether the switch is due or half done.
    pub(crate) fn is_switching(&self) -> bool {
        self.directory.join(SWITCHING).exists()
    }
}

/// Puts away the key shares of an operator that has left the cluster, and notes that for every later start. Its node cannot learn when
/// the new shares are safe, so only the operator deletes them.
///
/// # Errors
/// The note cannot be written, or the keystores cannot be moved.
pub fn leave(paths: &NodePaths, lock: &Lock, node: &NodePublicKey) -> Result<(), Error> {
    replace_file(&paths.data.path(names::LEFT), lock.lock_hash.to_string().as_bytes(), 0o644)?;
    if !paths.keystores.exists() {
        return Ok(());
    }
    former::keep(&paths.keystores, &own_shares(lock, node), &archive(&paths.data, lock)?, None)
}

/// The hash of the lock of a cluster that the node with this directory has left.
pub(crate) fn left_lock(data: &DataDirectory) -> Option<Root> {
    fs::read_to_string(data.path(names::LEFT)).ok()?.parse().ok()
}

/// The last epoch of the old shares, as the signing history that a ceremony has written contains it; `None` if the shares stay.
///
/// # Errors
/// The file cannot be read.
pub fn last_old_epoch(history: &Path) -> Result<Option<Epoch>, Error> {
    let history = ledger_setup::read_history(history)?;
    let votes = history.data.iter().flat_map(|validator| &validator.signed_attestations);
    Ok(votes.map(|vote| vote.target_epoch).max())
}

/// The note that no process has run with the node's new shares yet, and when they begin.
#[derive(Clone, Debug)]
pub struct FirstEpoch(PathBuf);

#[derive(Serialize, Deserialize)]
struct FirstEpochContent {
    lock_hash: Root,
    last_old_epoch: Epoch,
}

impl FirstEpoch {
    /// The note in this directory.
    pub fn of(data: &DataDirectory) -> FirstEpoch {
        FirstEpoch(data.path(names::FIRST_EPOCH))
    }

    /// Writes it for the shares of this lock.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, lock_hash: Root, last_old_epoch: Epoch) -> Result<(), Error> {
        let json = serde_json::to_vec(&FirstEpochContent { lock_hash, last_old_epoch });
        replace_file(&self.0, &json.expect("numbers always make JSON"), 0o644)
    }

    /// The hash of the lock, and the last epoch of the old shares.
    pub(crate) fn read(&self) -> Option<(Root, Epoch)> {
        let json = cluster_files::read("note", &self.0, "", 1_024).ok()?;
        let content: FirstEpochContent = serde_json::from_slice(&json).ok()?;
        Some((content.lock_hash, content.last_old_epoch))
    }

    /// Deletes it for good, before the shares sign anything.
    ///
    /// # Errors
    /// It cannot be deleted.
    pub fn remove(&self) -> Result<(), Error> {
        remove_file(&self.0)?;
        sync_parent(&self.0)
    }
}

/// The directory that keeps this former lock of the node with this directory.
pub fn former_directory(data: &DataDirectory, lock_hash: Root) -> PathBuf {
    data.path(names::FORMER_LOCKS).join(Id(lock_hash).to_string())
}

/// Makes the directory that keeps a former lock and its ledger, and returns it.
fn archive(data: &DataDirectory, former: &Lock) -> Result<PathBuf, Error> {
    let archive = former_directory(data, former.lock_hash);
    make_directory(&archive)?;
    replace_file(&archive.join(names::LOCK), &former.to_json(), 0o444)?;
    Ok(archive)
}

/// Only Linux tells it, and only there are files mounted into containers.
fn is_mount_point(path: &Path) -> bool {
    let (Ok(path), Ok(mounts)) = (path.canonicalize(), fs::read_to_string("/proc/self/mountinfo")) else {
        return false;
    };
    let escaped = path.to_string_lossy().replace('\\', "\\134").replace(' ', "\\040");
    mounts.lines().any(|mount| mount.split(' ').nth(4) == Some(&escaped))
}

/// The public keys of a node's shares of a lock. A node that is no operator has none.
pub fn own_shares(lock: &Lock, node: &NodePublicKey) -> BTreeSet<PublicKeyBytes> {
    let Ok(share) = lock.share_index(node) else { return BTreeSet::new() };
    let position = usize::from(share.number()) - 1;
    lock.validators.iter().filter_map(|validator| Some(validator.shares.get(position)?.0)).collect()
}

/// The keystores of these shares. The directory may hold other files, of a validator client or of another cluster.
fn keystores_of(directory: &Path, shares: &BTreeSet<PublicKeyBytes>) -> Result<Vec<PathBuf>, Error> {
    let (found, _) = KeystoreDirectory::read(directory, None)?;
    let wanted = found.declared().filter(|(_, key)| key.is_some_and(|key| shares.contains(&key)));
    Ok(wanted.map(|(path, _)| path.to_owned()).collect())
}

/// Moves a file, if it is there, or copies it to another file system.
fn bring(from: &Path, to: &Path) -> Result<(), Error> {
    match fs::rename(from, to) {
        Err(cause) if cause.kind() == io::ErrorKind::CrossesDevices => match fs::read(from) {
            Ok(bytes) => replace_file(to, &zeroize::Zeroizing::new(bytes), 0o400),
            Err(cause) => unless_missing(from, Err(cause)),
        },
        renamed => unless_missing(to, renamed),
    }
}

fn rename_if_there(from: &Path, to: &Path) -> Result<(), Error> {
    unless_missing(from, fs::rename(from, to))
}

fn remove_file(path: &Path) -> Result<(), Error> {
    unless_missing(path, fs::remove_file(path))
}

fn remove_directory(path: &Path) -> Result<(), Error> {
    unless_missing(path, fs::remove_dir_all(path))
}

fn make_directory(path: &Path) -> Result<(), Error> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(|cause| failed(path, cause))?;
    sync_parent(path)
}

fn sync_parent(path: &Path) -> Result<(), Error> {
    sync_directory(&path.with_file_name("."))
}

fn unless_missing(path: &Path, result: io::Result<()>) -> Result<(), Error> {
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
