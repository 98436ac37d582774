//! The errors of this crate. Each error message tells the operator what to do.

use std::io;
use std::path::{Path, PathBuf};

use cluster::{GroupKey, ShareKey};
use eth::{Epoch, Root};
use rusqlite::ErrorCode;
use slashing::StoreError;

use crate::{KeystoreFault, SignerError};

/// A ledger file, a keystore or a share key cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// There is no ledger where one was expected.
    #[error(
        "there is no slashing ledger at {}. If it is elsewhere, name the lock beside it with --lock-file, or its own place \
         with --slashing-ledger-file. If this node has ever signed, restore it; never start without it. A node that never \
         signed makes one when it starts", .path.display()
    )]
    LedgerMissing {
        /// The path at which the ledger was expected.
        path: PathBuf,
    },
    /// A file exists where a new ledger was to be created.
    #[error("{} exists already: a slashing ledger is never overwritten", .path.display())]
    LedgerExists {
        /// The file.
        path: PathBuf,
    },
    /// A new ledger cannot be created, because an earlier ledger has left its write-ahead log here. That log may hold the node's latest
    /// signatures. The message tells the operator to move the earlier ledger and its log away together.
    #[error(
        "{} belongs to an earlier slashing ledger, and may hold the last it signed: keep both in one other place before a \
         new ledger is made", .path.display()
    )]
    LedgerLogLeft {
        /// The log.
        path: PathBuf,
    },
    /// Another process has the ledger open.
    #[error(
        "the slashing ledger {} is in use by another process: stop the other node first, two must never share a key \
         share", .path.display()
    )]
    LedgerInUse {
        /// The file.
        path: PathBuf,
    },
    /// The file is not a ledger.
    #[error("{} is not a slashing ledger: {what}. Put the ledger of this node in its place", .path.display())]
    NotALedger {
        /// The file.
        path: PathBuf,
        /// Why the file is not a ledger.
        what: String,
    },
    /// The ledger is damaged.
    #[error(
        "the slashing ledger {} is damaged: {what}. Do not go on with an older copy or without one: move it away, with the \
         log beside it (-wal), leave this node stopped for at least two epochs, then create a new ledger and import this \
         node's latest history (EIP-3076) into it", .path.display()
    )]
    LedgerCorrupt {
        /// The file.
        path: PathBuf,
        /// A description of the damage.
        what: String,
    },
    /// The ledger was copied or restored without its write-ahead log.
    #[error(
        "the slashing ledger {} was not closed, and its log (the same name with -wal) is missing: it lacks what was signed last. Put the \
         log back beside it; a copy of a ledger is only whole when its node was stopped", .path.display()
    )]
    LedgerLogMissing {
        /// The file.
        path: PathBuf,
    },
    /// The ledger has a write-ahead log, which cannot be read because the disk is mounted read-only. The message offers two remedies: shut
    /// the node down cleanly, or copy both files to a writable disk.
    #[error(
        "the slashing ledger {} was not closed, and its disk is mounted read-only: stop its node in order, or copy the ledger \
         with its log (the same name with -wal) to a disk that can be written to", .path.display()
    )]
    LedgerNotClosed {
        /// The file.
        path: PathBuf,
    },
    /// The ledger was written by another release.
    #[error(
        "the slashing ledger {} has schema version {found}, this release knows {known}: use the release that wrote it",
        .path.display()
    )]
    UnknownSchema {
        /// The file.
        path: PathBuf,
        /// The file's schema version.
        found: i32,
        /// The latest schema version that this release knows.
        known: i32,
    },
    /// The ledger belongs to another network.
    #[error(
        "the slashing ledger {} is of another network: its genesis_validators_root is {found}, this node's is \
         {expected}. Point the node at its own ledger", .path.display()
    )]
    WrongNetwork {
        /// The file.
        path: PathBuf,
        /// The ledger's genesis validators root.
        found: Root,
        /// The node's genesis validators root.
        expected: Root,
    },
    /// The ledger belongs to another cluster.
    #[error(
        "the slashing ledger {} belongs to another cluster (lock {recorded}): it knows none of this lock's \
         validators. Point the node at its own ledger", .path.display()
    )]
    ForeignLock {
        /// The file.
        path: PathBuf,
        /// The hash of the cluster lock that last used the ledger.
        recorded: Root,
    },
    /// The ledger belongs to an old cluster lock, whose key shares have an expiry epoch. The new lock's key shares need their own ledger.
    #[error(
        "the slashing ledger {} speaks for the key shares of lock {lock}, which sign nothing after epoch {last}. The \
         new shares have a ledger of their own: run the new lock in the directory that the ceremony made", .path.display()
    )]
    OtherShares {
        /// The file.
        path: PathBuf,
        /// The hash of the cluster lock that the ledger belongs to.
        lock: Root,
        /// The last epoch in which those key shares may sign.
        last: Epoch,
    },
    /// The ledger's disk failed.
    #[error("cannot use the slashing ledger {}: {cause}. {}", .path.display(), database_remedy(.cause))]
    LedgerDisk {
        /// The file.
        path: PathBuf,
        /// SQLite's error.
        cause: rusqlite::Error,
    },
    /// A write failed while the ledger was being opened.
    #[error(transparent)]
    LedgerWrite(#[from] StoreError),
    /// A keystore cannot be used.
    #[error("cannot use the keystore {}: {fault}", .path.display())]
    Keystore {
        /// The keystore file.
        path: PathBuf,
        /// What is wrong with the keystore.
        fault: Box<KeystoreFault>,
    },
    /// A keystore without its password.
    #[error(
        "there is no password for the keystore {}: name a file with the passphrase with --validator-keys-password-file, or put \
         the keystore's own password into {}", .keystore.display(), .password.display()
    )]
    NoPassword {
        /// The keystore.
        keystore: PathBuf,
        /// The file in which the password was expected.
        password: PathBuf,
    },
    /// A password file that is not text.
    #[error("cannot read the password {}: {why}", .path.display())]
    Password {
        /// The password file.
        path: PathBuf,
        /// The decoding error.
        why: cluster::text::NotText,
    },
    /// A password file is implausibly long.
    #[error("{} has more than {max_bytes} bytes: name a file that holds only the password", .path.display())]
    LongPassword {
        /// The file.
        path: PathBuf,
        /// The limit.
        max_bytes: usize,
    },
    /// Lighthouse's list of validators cannot be read.
    #[error("cannot read the passwords in {}: {why}", .path.display())]
    Definitions {
        /// The file.
        path: PathBuf,
        /// Why the file cannot be read.
        why: String,
    },
    /// A keystore is disabled in Lighthouse's `validator_definitions.yml`.
    #[error("{} is disabled in validator_definitions.yml, so its key may sign elsewhere. Leave it disabled. To go on without this key, move the \
         keystore away. To use it, make sure that it signs nowhere, and copy it with its password into a directory of its own, as \
         keystore-0.json and keystore-0.txt", path.display())]
    Disabled {
        /// The keystore.
        path: PathBuf,
    },
    /// A directory has no keystores.
    #[error(
        "there are no keystores in {} or below it. Name this node's with --validator-keys-dir, or its remote signer with \
         --web3signer-url", .directory.display()
    )]
    NoKeystores {
        /// The directory.
        directory: PathBuf,
    },
    /// A directory is too large to be searched for keystores.
    #[error("there are more than {most} files in and below {}: name the directory of the keystores itself", .directory.display())]
    ManyFiles {
        /// The directory.
        directory: PathBuf,
        /// The limit.
        most: usize,
    },
    /// The keystores of a directory cannot be re-encrypted.
    #[error("cannot convert the keystores in {}: {why}", .directory.display())]
    Conversion {
        /// The directory.
        directory: PathBuf,
        /// The reason, and what the operator can do.
        why: &'static str,
    },
    /// A keystore of another cluster.
    #[error("{} contains a key that is no share of this cluster", .path.display())]
    ForeignKeystore {
        /// The keystore.
        path: PathBuf,
    },
    /// A command needs a key share that is neither in the keystores nor at the remote signers.
    #[error(
        "there is no key share of validator {key}{} in {places}. {}Name this node's keystores with --validator-keys-dir, or its \
         remote signer with --web3signer-url",
        if *.others > 0 { format!(" and {} others", .others) } else { String::new() },
        .causes.iter().map(|cause| format!("{cause}. ")).collect::<String>()
    )]
    MissingShares {
        /// The first validator without a key share.
        key: GroupKey,
        /// How many other validators lack a key share.
        others: usize,
        /// The keystore directories and signers that were searched.
        places: String,
        /// The first few errors that occurred during the search.
        causes: Vec<String>,
    },
    /// A command names no validator.
    #[error("there is nothing to sign: name a validator")]
    NothingToSign,
    /// The key shares that were found belong to several nodes, so it is unclear which node should sign.
    #[error(
        "there are shares of several nodes in {places}: name those of one with --validator-keys-dir or --web3signer-url"
    )]
    SeveralNodes {
        /// The keystore directories and signers that hold the shares.
        places: String,
    },
    /// The keystores lack a share that a change of the cluster needs.
    #[error("--validator-keys-dir lacks this node's key share of {key}: restore its keystore")]
    ShareLacks {
        /// The validator.
        key: GroupKey,
    },
    /// An operation needs the secret key shares, but only a remote signer has them.
    #[error(
        "{purpose} needs the key shares themselves, and a remote signer never hands them out. Copy this node's keystores from the \
         signer or from a backup to this machine, and name them with --validator-keys-dir"
    )]
    SharesAreRemote {
        /// The operation that needs the shares.
        purpose: &'static str,
    },
    /// A CLI command has failed to sign a message, for example an exit.
    #[error(transparent)]
    NotSigned(#[from] SignerError),
    /// According to the cluster lock, this key share does not belong to this node.
    #[error(
        "the key share {share_key} is none of this node's in the cluster lock: remove it, or use its own lock"
    )]
    UnknownShare {
        /// The secret's public key.
        share_key: ShareKey,
    },
    /// A whole validator key instead of a share.
    #[error(
        "this is the whole key of validator {key}, not a share: take it off this machine; it must never sign while \
         the cluster runs"
    )]
    WholeKey {
        /// The validator.
        key: GroupKey,
    },
    /// A remote signer's address or certificates cannot be used.
    #[error("cannot use the remote signer {signer}: {why}")]
    RemoteSigner {
        /// The signer's URL, without credentials.
        signer: String,
        /// The reason, and what the operator can do.
        why: String,
    },
    /// An error about the content of a file.
    #[error("{}: {why}", .path.display())]
    InFile {
        /// The file.
        path: PathBuf,
        /// What is wrong with the file's content.
        why: Box<Error>,
    },
    /// A ceremony's journal cannot be used.
    #[error("cannot use the ceremony's journal {}: {what}", .path.display())]
    Journal {
        /// The journal.
        path: PathBuf,
        /// Why the journal cannot be used.
        what: String,
    },
    /// A file could not be read or written.
    #[error("cannot {action} {}: {cause}. {}", .path.display(), remedy(.cause).unwrap_or("Check the path and the disk"))]
    Io {
        /// The file.
        path: PathBuf,
        /// The action that failed, as a verb.
        action: &'static str,
        /// The operating system's error.
        cause: io::Error,
    },
}

const GRANT_ACCESS_OR_SWITCH_USER: &str = "The user that runs this has no permission: change the owner or the mode of the file and of the \
    directories above it, or run this as the user that has it";

/// Returns advice for the operator about a file error, if there is specific advice for that kind of error.
pub fn remedy(cause: &io::Error) -> Option<&'static str> {
    Some(match cause.kind() {
        io::ErrorKind::PermissionDenied => GRANT_ACCESS_OR_SWITCH_USER,
        io::ErrorKind::IsADirectory => "This is a directory: name the file in it",
        io::ErrorKind::NotADirectory => "A part of the path is no directory: correct the path",
        io::ErrorKind::ReadOnlyFilesystem => {
            "The disk is mounted read-only: mount it writable, or name another place"
        }
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "Make room on the disk",
        _ => return None,
    })
}

/// Returns advice for the operator when SQLite cannot use its file.
pub(crate) fn database_remedy(cause: &rusqlite::Error) -> &'static str {
    match cause.sqlite_error_code() {
        Some(ErrorCode::DiskFull) => "Make room on the disk",
        Some(ErrorCode::CannotOpen | ErrorCode::ReadOnly | ErrorCode::PermissionDenied) => {
            "The user that runs this has to be allowed to write the file and its directory"
        }
        _ => "Check the disk's space, health and permissions",
    }
}

impl Error {
    pub(crate) fn io(path: &Path, action: &'static str, cause: io::Error) -> Error {
        Error::Io { path: path.to_owned(), action, cause }
    }
}
