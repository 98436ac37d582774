//! The errors of this crate. Each error message tells the operator what to do.

use std::io;
use std::path::{Path, PathBuf};

use cluster::{GroupKey, ShareKey};
use eth::{Epoch, Root};
use remedy::{About, Explain, Explanation};
use rusqlite::ErrorCode;
use slashing::StoreError;

use crate::{KeystoreFault, SignerError};

/// A ledger file, a keystore or a share key cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.explain())]
pub enum Error {
    /// There is no ledger where one was expected.
    LedgerMissing {
        /// The path at which the ledger was expected.
        path: PathBuf,
    },
    /// A file exists where a new ledger was to be created.
    LedgerExists {
        /// The file.
        path: PathBuf,
    },
    /// A new ledger cannot be created, because an earlier ledger has left its write-ahead log here. That log may hold the node's latest
    /// signatures. The message tells the operator to move the earlier ledger and its log away together.
    LedgerLogLeft {
        /// The log.
        path: PathBuf,
    },
    /// Another process has the ledger open.
    LedgerInUse {
        /// The file.
        path: PathBuf,
    },
    /// The file is not a ledger.
    NotALedger {
        /// The file.
        path: PathBuf,
        /// Why the file is not a ledger.
        what: String,
    },
    /// The ledger is damaged.
    LedgerCorrupt {
        /// The file.
        path: PathBuf,
        /// A description of the damage.
        what: String,
    },
    /// The ledger was copied or restored without its write-ahead log.
    LedgerLogMissing {
        /// The file.
        path: PathBuf,
    },
    /// The ledger has a write-ahead log, which cannot be read because the disk is mounted read-only. The message offers two remedies: shut
    /// the node down cleanly, or copy both files to a writable disk.
    LedgerNotClosed {
        /// The file.
        path: PathBuf,
    },
    /// The ledger was written by another release.
    UnknownSchema {
        /// The file.
        path: PathBuf,
        /// The file's schema version.
        found: i32,
        /// The latest schema version that this release knows.
        known: i32,
    },
    /// The ledger belongs to another network.
    WrongNetwork {
        /// The file.
        path: PathBuf,
        /// The ledger's genesis validators root.
        found: Root,
        /// The node's genesis validators root.
        expected: Root,
    },
    /// The ledger belongs to another cluster.
    ForeignLock {
        /// The file.
        path: PathBuf,
        /// The hash of the cluster lock that last used the ledger.
        recorded: Root,
    },
    /// The ledger belongs to an old cluster lock, whose key shares have an expiry epoch. The new lock's key shares need their own ledger.
    OtherShares {
        /// The file.
        path: PathBuf,
        /// The hash of the cluster lock that the ledger belongs to.
        lock: Root,
        /// The last epoch in which those key shares may sign.
        last: Epoch,
    },
    /// The ledger's disk failed.
    LedgerDisk {
        /// The file.
        path: PathBuf,
        /// SQLite's error.
        cause: rusqlite::Error,
    },
    /// A write failed while the ledger was being opened.
    LedgerWrite(#[from] StoreError),
    /// A keystore cannot be used.
    Keystore {
        /// The keystore file.
        path: PathBuf,
        /// What is wrong with the keystore.
        fault: Box<KeystoreFault>,
    },
    /// A keystore without its password.
    NoPassword {
        /// The keystore.
        keystore: PathBuf,
        /// The file in which the password was expected.
        password: PathBuf,
    },
    /// A password file that is not text.
    Password {
        /// The password file.
        path: PathBuf,
        /// The decoding error.
        why: cluster::text::NotText,
    },
    /// A password file is implausibly long.
    LongPassword {
        /// The file.
        path: PathBuf,
        /// The limit.
        max_bytes: usize,
    },
    /// Lighthouse's list of validators cannot be read.
    Definitions {
        /// The file.
        path: PathBuf,
        /// Why the file cannot be read.
        why: String,
    },
    /// A keystore is disabled in Lighthouse's `validator_definitions.yml`.
    Disabled {
        /// The keystore.
        path: PathBuf,
    },
    /// A directory has no keystores.
    NoKeystores {
        /// The directory.
        directory: PathBuf,
    },
    /// A directory is too large to be searched for keystores.
    ManyFiles {
        /// The directory.
        directory: PathBuf,
        /// The limit.
        most: usize,
    },
    /// The keystores of a directory cannot be re-encrypted.
    Conversion {
        /// The directory.
        directory: PathBuf,
        /// The reason, and what the operator can do.
        why: Explanation,
    },
    /// A keystore of another cluster.
    ForeignKeystore {
        /// The keystore.
        path: PathBuf,
    },
    /// A command needs a key share that is neither in the keystores nor at the remote signers.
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
    NothingToSign,
    /// The key shares that were found belong to several nodes, so it is unclear which node should sign.
    SeveralNodes {
        /// The keystore directories and signers that hold the shares.
        places: String,
    },
    /// The keystores lack a share that a change of the cluster needs.
    ShareLacks {
        /// The validator.
        key: GroupKey,
    },
    /// An operation needs the secret key shares, but only a remote signer has them.
    SharesAreRemote {
        /// The operation that needs the shares.
        purpose: &'static str,
    },
    /// A CLI command has failed to sign a message, for example an exit.
    NotSigned(#[from] SignerError),
    /// According to the cluster lock, this key share does not belong to this node.
    UnknownShare {
        /// The secret's public key.
        share_key: ShareKey,
    },
    /// A whole validator key instead of a share.
    WholeKey {
        /// The validator.
        key: GroupKey,
    },
    /// A remote signer's address or certificates cannot be used.
    RemoteSigner {
        /// The signer's URL, without credentials.
        signer: String,
        /// The reason, and what the operator can do.
        why: Explanation,
    },
    /// An error about the content of a file.
    InFile {
        /// The file.
        path: PathBuf,
        /// What is wrong with the file's content.
        why: Box<Error>,
    },
    /// A ceremony's journal cannot be used.
    Journal {
        /// The journal.
        path: PathBuf,
        /// Why the journal cannot be used.
        what: Explanation,
    },
    /// A file could not be read or written.
    Io {
        /// The file.
        path: PathBuf,
        /// The action that failed, as a verb.
        action: &'static str,
        /// The operating system's error.
        cause: io::Error,
    },
}

impl Explain for Error {
    fn explain(&self) -> Explanation {
        match self {
            Error::LedgerMissing { path } => {
                Explanation::new(format!("there is no slashing ledger at {}", path.display()))
                    .help(
                        "If it is elsewhere, name the lock beside it with --lock-file, or its own place \
                         with --slashing-ledger-file",
                    )
                    .help(
                        "If this node has ever signed, restore it; never start without it. A node that \
                         never signed makes one when it starts",
                    )
                    .about(About::MissingLedger(path.clone()))
            }
            Error::LedgerExists { path } => Explanation::new(format!(
                "{} exists already: a slashing ledger is never overwritten",
                path.display()
            ))
            .about_file(path),
            Error::LedgerLogLeft { path } => Explanation::new(format!(
                "{} belongs to an earlier slashing ledger, and may hold the last it signed",
                path.display()
            ))
            .help("keep both in one other place before a new ledger is made")
            .about_file(path),
            Error::LedgerInUse { path } => Explanation::new(format!(
                "the slashing ledger {} is in use by another process",
                path.display()
            ))
            .help("stop the other node first, two must never share a key share")
            .about_file(path),
            Error::NotALedger { path, what } => {
                Explanation::new(format!("{} is not a slashing ledger: {what}", path.display()))
                    .help("Put the ledger of this node in its place")
                    .about_file(path)
            }
            Error::LedgerCorrupt { path, what } => {
                Explanation::new(format!("the slashing ledger {} is damaged: {what}", path.display()))
                    .help(
                        "Do not go on with an older copy or without one: move it away, with the log beside \
                         it (-wal), leave this node stopped for at least two epochs, then create a new \
                         ledger and import this node's latest history (EIP-3076) into it",
                    )
                    .about_file(path)
            }
            Error::LedgerLogMissing { path } => Explanation::new(format!(
                "the slashing ledger {} was not closed, and its log (the same name with -wal) is \
                 missing: it lacks what was signed last",
                path.display()
            ))
            .help(
                "Put the log back beside it; a copy of a ledger is only whole when its node was \
                 stopped",
            )
            .about_file(path),
            Error::LedgerNotClosed { path } => Explanation::new(format!(
                "the slashing ledger {} was not closed, and its disk is mounted read-only",
                path.display()
            ))
            .help(
                "stop its node in order, or copy the ledger with its log (the same name with -wal) \
                 to a disk that can be written to",
            )
            .about_file(path),
            Error::UnknownSchema { path, found, known } => Explanation::new(format!(
                "the slashing ledger {} has schema version {found}, this release knows {known}",
                path.display()
            ))
            .help("use the release that wrote it")
            .about_file(path),
            Error::WrongNetwork { path, found, expected } => Explanation::new(format!(
                "the slashing ledger {} is of another network: its genesis_validators_root is \
                 {found}, this node's is {expected}",
                path.display()
            ))
            .help("Point the node at its own ledger")
            .about_file(path),
            Error::ForeignLock { path, recorded } => Explanation::new(format!(
                "the slashing ledger {} belongs to another cluster (lock {recorded}): it knows none \
                 of this lock's validators",
                path.display()
            ))
            .help("Point the node at its own ledger")
            .about_file(path),
            Error::OtherShares { path, lock, last } => Explanation::new(format!(
                "the slashing ledger {} speaks for the key shares of lock {lock}, which sign \
                 nothing after epoch {last}. The new shares have a ledger of their own",
                path.display()
            ))
            .help("run the new lock in the directory that the DKG made")
            .about_file(path),
            Error::LedgerDisk { path, cause } => {
                Explanation::new(format!("cannot use the slashing ledger {}: {cause}", path.display()))
                    .help(database_remedy(cause))
                    .about_file(path)
            }
            Error::LedgerWrite(error) => Explanation::new(error.to_string()),
            Error::Keystore { path, fault } => {
                fault.explain().within(format!("cannot use the keystore {}", path.display())).about_file(path)
            }
            Error::NoPassword { keystore, password } => {
                Explanation::new(format!("there is no password for the keystore {}", keystore.display()))
                    .help(format!(
                        "name a file with the passphrase with --validator-keys-password-file, or put the \
                         keystore's own password into {}",
                        password.display()
                    ))
                    .about_file(keystore)
            }
            Error::Password { path, why } => {
                why.explain().within(format!("cannot read the password {}", path.display())).about_file(path)
            }
            Error::LongPassword { path, max_bytes } => {
                Explanation::new(format!("{} has more than {max_bytes} bytes", path.display()))
                    .help("name a file that holds only the password")
                    .about_file(path)
            }
            Error::Definitions { path, why } => {
                Explanation::new(format!("cannot tell which keys {} disables: {why}", path.display()))
                    .help("Correct the file. Until then, no key of its directory is used")
                    .about_file(path)
            }
            Error::Disabled { path } => Explanation::new(format!(
                "{} is disabled in validator_definitions.yml, so its key may sign elsewhere",
                path.display()
            ))
            .help("Leave it disabled")
            .help("To go on without this key, move the keystore away")
            .help(
                "To use it, make sure that it signs nowhere, and copy it with its password into a \
                 directory of its own, as keystore-0.json and keystore-0.txt",
            )
            .about_file(path),
            Error::NoKeystores { directory } => {
                Explanation::new(format!("there are no keystores in {} or below it", directory.display()))
                    .help(
                        "Name this node's with --validator-keys-dir, or its remote signer with \
                         --web3signer-url",
                    )
                    .about_file(directory)
            }
            Error::ManyFiles { directory, most } => Explanation::new(format!(
                "there are more than {most} files in and below {}",
                directory.display()
            ))
            .help("name the directory of the keystores itself")
            .about_file(directory),
            Error::Conversion { directory, why } => why
                .within(format!("cannot convert the keystores in {}", directory.display()))
                .about_file(directory),
            Error::ForeignKeystore { path } => Explanation::new(format!(
                "{} contains a key that is no share of this cluster",
                path.display()
            ))
            .about_file(path),
            Error::MissingShares { key, others, places, causes } => {
                let others = if *others > 0 { format!(" and {others} others") } else { String::new() };
                let causes: String = causes.iter().map(|cause| format!(". {cause}")).collect();
                Explanation::new(format!("there is no key share of validator {key}{others} in {places}{causes}"))
                    .help("Name this node's keystores with --validator-keys-dir, or its remote signer with --web3signer-url")
            }
            Error::NothingToSign => Explanation::new("there is nothing to sign").help("name a validator"),
            Error::SeveralNodes { places } => {
                Explanation::new(format!("there are shares of several nodes in {places}"))
                    .help("name those of one with --validator-keys-dir or --web3signer-url")
            }
            Error::ShareLacks { key } => {
                Explanation::new(format!("--validator-keys-dir lacks this node's key share of {key}"))
                    .help("restore its keystore")
            }
            Error::SharesAreRemote { purpose } => Explanation::new(format!(
                "{purpose} needs the key shares themselves, and a remote signer never hands them \
                 out"
            ))
            .help(
                "Copy this node's keystores from the signer or from a backup to this machine, and \
                 name them with --validator-keys-dir",
            ),
            Error::NotSigned(error) => error.explain(),
            Error::UnknownShare { share_key } => Explanation::new(format!(
                "the key share {share_key} is none of this node's in the cluster lock"
            ))
            .help("remove it, or use its own lock"),
            Error::WholeKey { key } => {
                Explanation::new(format!("this is the whole key of validator {key}, not a share"))
                    .help("take it off this machine; it must never sign while the cluster runs")
            }
            Error::RemoteSigner { signer, why } => {
                why.within(format!("cannot use the remote signer {signer}"))
            }
            Error::InFile { path, why } => why.explain().within(path.display()).about_file(path),
            Error::Journal { path, what } => {
                what.within(format!("cannot use the DKG's journal {}", path.display())).about_file(path)
            }
            Error::Io { path, action, cause } => {
                Explanation::new(format!("cannot {action} {}: {cause}", path.display()))
                    .help(remedy(cause).unwrap_or("Check the path and the disk"))
                    .about_file(path)
            }
        }
    }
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
