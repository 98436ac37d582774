//! The errors of this crate. Each error message includes advice for the operator.

use std::io;
use std::path::{Path, PathBuf};

use cluster::{GroupKey, ShareKey};
use error_help::{About, Explain, Explanation};
use eth::{Epoch, Root};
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
        /// The path of the existing file.
        path: PathBuf,
    },
    /// A new slashing DB cannot be created, because an earlier one left its write-ahead log here. That log may hold the node's latest
    /// signatures, so the operator should move the earlier DB and its log away together.
    LedgerLogLeft {
        /// The path of the leftover write-ahead log.
        path: PathBuf,
    },
    /// Another process has the ledger open.
    LedgerInUse {
        /// The path of the slashing protection database.
        path: PathBuf,
    },
    /// The file is not a Phalanx slashing protection database (a ledger).
    NotALedger {
        /// The path of the file that was expected to be a slashing protection database.
        path: PathBuf,
        /// Why the file is not a ledger.
        what: String,
    },
    /// The slashing protection database is damaged.
    LedgerCorrupt {
        /// The ledger's path.
        path: PathBuf,
        /// A description of the damage.
        what: String,
    },
    /// The ledger was copied or restored without its write-ahead log.
    LedgerLogMissing {
        /// The path of the slashing protection database.
        path: PathBuf,
    },
    /// The ledger has a write-ahead log, which cannot be read because the disk is mounted read-only. The message offers two fixes: shut the
    /// node down cleanly, or copy both files to a writable disk.
    LedgerNotClosed {
        /// The ledger's path.
        path: PathBuf,
    },
    /// The ledger was written by another release.
    UnknownSchema {
        /// The path of the slashing protection database.
        path: PathBuf,
        /// The file's schema version.
        found: i32,
        /// The latest schema version that this release knows.
        known: i32,
    },
    /// The slashing protection database belongs to another Ethereum network.
    WrongNetwork {
        /// The path of the slashing protection database.
        path: PathBuf,
        /// The ledger's genesis validators root.
        found: Root,
        /// The node's genesis validators root.
        expected: Root,
    },
    /// The slashing protection database belongs to another cluster: none of its validators is in this node's cluster lock.
    ForeignLock {
        /// The path of the slashing protection database.
        path: PathBuf,
        /// The hash of the cluster lock that the slashing protection database was last used with.
        recorded: Root,
    },
    /// The slashing protection database belongs to key shares that a resharing has replaced. It stores their expiry epoch, and refuses all
    /// signing after it. That would block the new key shares too, so they need their own database.
    OtherShares {
        /// The path of the slashing protection database that belongs to the old key shares.
        path: PathBuf,
        /// The hash of the old cluster lock, from before the resharing. The slashing protection database was last used with that lock.
        lock: Root,
        /// The epoch after which the old key shares expire. The database refuses to sign in any later epoch.
        last: Epoch,
    },
    /// SQLite could not read or write the slashing protection database, for example because of an I/O error or a full disk.
    LedgerDisk {
        /// The path of the slashing protection database.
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
    /// A keystore's password is missing.
    NoPassword {
        /// The keystore.
        keystore: PathBuf,
        /// The file in which the password was expected.
        password: PathBuf,
    },
    /// A password file is not valid text.
    Password {
        /// The password file.
        path: PathBuf,
        /// Why the password file's bytes could not be decoded as text.
        why: cluster::text::NotText,
    },
    /// A password file is implausibly long.
    LongPassword {
        /// The password file's path.
        path: PathBuf,
        /// The maximum size of a password file, in bytes.
        max_bytes: usize,
    },
    /// Lighthouse's list of validators cannot be read.
    Definitions {
        /// The path of the validator definitions file.
        path: PathBuf,
        /// Why the file cannot be read.
        why: String,
    },
    /// A keystore is disabled in Lighthouse's `validator_definitions.yml`.
    Disabled {
        /// The path of the keystore file that Lighthouse lists as disabled.
        path: PathBuf,
    },
    /// A path is Prysm's wallet, which is not in the EIP-2335 format.
    PrysmWallet {
        /// The wallet's directory or file.
        path: PathBuf,
    },
    /// A directory has no keystores.
    NoKeystores {
        /// The directory in which no keystores were found.
        directory: PathBuf,
    },
    /// A directory is too large to be searched for keystores.
    ManyFiles {
        /// The directory that has too many files to search for keystores.
        directory: PathBuf,
        /// The maximum number of files to search.
        most: usize,
    },
    /// The keystores of a directory cannot be re-encrypted.
    Conversion {
        /// The directory whose keystores cannot be re-encrypted.
        directory: PathBuf,
        /// The reason, and what the operator can do.
        why: Explanation,
    },
    /// A keystore belongs to another cluster.
    ForeignKeystore {
        /// The path of the keystore whose key is not one of this cluster's key shares.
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
        /// The first few errors that occurred while searching the keystores and remote signers for the key shares.
        causes: Vec<String>,
    },
    /// A signing command selected no validators.
    NothingToSign,
    /// The key shares that were found belong to several nodes, so it is unclear which node should sign.
    SeveralNodes {
        /// The keystore directories and signers that hold the shares.
        places: String,
    },
    /// A key share that a cluster change needs is missing from the keystores.
    ShareLacks {
        /// The validator whose key share is missing.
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
        /// The public key of the key share that does not belong to this node.
        share_key: ShareKey,
    },
    /// A secret is a validator's whole key instead of a key share.
    WholeKey {
        /// The public key of the validator whose whole secret key was supplied instead of a key share.
        key: GroupKey,
    },
    /// A remote signer's address or certificates cannot be used.
    RemoteSigner {
        /// The signer's URL, without credentials.
        signer: String,
        /// The reason, and what the operator can do.
        why: Explanation,
    },
    /// Wraps an error about a file's content, and adds the file's path to it.
    InFile {
        /// The file's path.
        path: PathBuf,
        /// What is wrong with the file's content.
        why: Box<Error>,
    },
    /// A key ceremony's journal, the file from which the ceremony resumes after a restart, cannot be used.
    Journal {
        /// The path of the key ceremony's journal, the file from which the ceremony resumes after a crash.
        path: PathBuf,
        /// Why the key ceremony's journal (its crash recovery file) cannot be used.
        what: Explanation,
    },
    /// A file could not be read or written.
    Io {
        /// The file's path.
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
                Explanation::new(format!("no slashing protection database found at {}", path.display()))
                    .help(
                        "If the database is somewhere else, pass its path with --slashing-ledger-file, or pass the cluster lock in the \
                         same directory with --lock-file",
                    )
                    .help(
                        "If this node has ever signed, restore the database; never start without it. A node that has never signed \
                         creates one on startup",
                    )
                    .about(About::MissingLedger(path.clone()))
            }
            Error::LedgerExists { path } => Explanation::new(format!(
                "{} already exists, and a slashing DB is never overwritten",
                path.display()
            ))
            .about_file(path),
            Error::LedgerLogLeft { path } => Explanation::new(format!(
                "{} belongs to an earlier slashing DB and may contain its most recent signatures",
                path.display()
            ))
            .help("move both files to the same new location before creating a new slashing DB")
            .about_file(path),
            Error::LedgerInUse { path } => Explanation::new(format!(
                "the slashing DB {} is in use by another process",
                path.display()
            ))
            .help("stop the other node first; two nodes must never use the same key share")
            .about_file(path),
            Error::NotALedger { path, what } => {
                Explanation::new(format!("{} is not a slashing protection database: {what}", path.display()))
                    .help("Replace it with this node's slashing DB")
                    .about_file(path)
            }
            Error::LedgerCorrupt { path, what } => {
                Explanation::new(format!("the slashing DB {} is corrupt: {what}", path.display()))
                    .help(
                        "Do not continue with an older copy or without a slashing DB. Move the corrupt database and its -wal file to \
                         another directory, keep this node stopped for at least two epochs, then create a new database and import this \
                         node's latest EIP-3076 history",
                    )
                    .about_file(path)
            }
            Error::LedgerLogMissing { path } => Explanation::new(format!(
                "the slashing DB {} was not closed cleanly and its -wal file is missing, so the most recent signatures are not in it",
                path.display()
            ))
            .help(
                "Put the -wal file back next to it; a copy of a slashing DB is only complete if the node was stopped first",
            )
            .about_file(path),
            Error::LedgerNotClosed { path } => Explanation::new(format!(
                "the slashing DB {} was not closed cleanly, and its disk is mounted read-only",
                path.display()
            ))
            .help(
                "cleanly shut down the node that uses this database, or copy the database and its -wal file to a writable disk",
            )
            .about_file(path),
            Error::UnknownSchema { path, found, known } => Explanation::new(format!(
                "the slashing DB {} has schema version {found}, but this release supports version {known}",
                path.display()
            ))
            .help("use the release that wrote it")
            .about_file(path),
            Error::WrongNetwork { path, found, expected } => Explanation::new(format!(
                "the slashing DB {} is for a different network: its genesis_validators_root is {found}, but this node's is {expected}",
                path.display()
            ))
            .help("Point the node at its own slashing DB")
            .about_file(path),
            Error::ForeignLock { path, recorded } => Explanation::new(format!(
                "the slashing DB {} belongs to a different cluster (lock {recorded}): it contains none of this cluster's validators",
                path.display()
            ))
            .help("Point the node at its own slashing DB")
            .about_file(path),
            Error::OtherShares { path, lock, last } => Explanation::new(format!(
                "the slashing DB {} belongs to the key shares of cluster lock {lock}, which expire after epoch {last}. The new key \
                 shares have their own slashing DB",
                path.display()
            ))
            .help("run the new cluster lock from the directory that the key ceremony created")
            .about_file(path),
            Error::LedgerDisk { path, cause } => {
                Explanation::new(format!("cannot use the slashing DB {}: {cause}", path.display()))
                    .help(database_help(cause))
                    .about_file(path)
            }
            Error::LedgerWrite(error) => Explanation::new(error.to_string()),
            Error::Keystore { path, fault } => {
                fault.explain().within(format!("cannot use the keystore {}", path.display())).about_file(path)
            }
            Error::NoPassword { keystore, password } => {
                Explanation::new(format!("no password found for the keystore {}", keystore.display()))
                    .help(format!(
                        "pass a passphrase file with --validator-keys-password-file, or put the keystore's password in {}",
                        password.display()
                    ))
                    .about_file(keystore)
            }
            Error::Password { path, why } => {
                why.explain().within(format!("cannot read the password file {}", path.display())).about_file(path)
            }
            Error::LongPassword { path, max_bytes } => {
                Explanation::new(format!("{} is larger than {max_bytes} bytes", path.display()))
                    .help("use a file that contains only the password")
                    .about_file(path)
            }
            Error::Definitions { path, why } => {
                Explanation::new(format!("cannot determine which keys {} disables: {why}", path.display()))
                    .help("Fix the file. No key in its directory will be used until then")
                    .about_file(path)
            }
            Error::PrysmWallet { path } => {
                Explanation::new(format!("{} is Prysm's own wallet, not a directory of keystores", path.display())).help(
                    "Export the keys with Prysm's `validator accounts backup --wallet-dir WALLET --backup-dir .`, and unzip backup.zip \
                     into a new directory",
                )
            }
            Error::Disabled { path } => Explanation::new(format!(
                "{} is disabled in validator_definitions.yml, so its key may be in use elsewhere",
                path.display()
            ))
            .help("Leave it disabled")
            .help("To continue without this key, move the keystore out of the directory")
            .help(
                "To use it, make sure that it is not signing anywhere else, then copy it and its password into a separate directory as \
                 keystore-0.json and keystore-0.txt",
            )
            .about_file(path),
            Error::NoKeystores { directory } => {
                Explanation::new(format!("no keystores found in {} or its subdirectories", directory.display()))
                    .help(
                        "Pass this node's keystores with --validator-keys-dir, or its remote signer with --web3signer-url",
                    )
                    .about_file(directory)
            }
            Error::ManyFiles { directory, most } => Explanation::new(format!(
                "more than {most} files found in {} and its subdirectories",
                directory.display()
            ))
            .help("pass the keystore directory itself")
            .about_file(directory),
            Error::Conversion { directory, why } => why
                .within(format!("cannot convert the keystores in {}", directory.display()))
                .about_file(directory),
            Error::ForeignKeystore { path } => Explanation::new(format!(
                "{} contains a key that is not a key share of this cluster",
                path.display()
            ))
            .about_file(path),
            Error::MissingShares { key, others, places, causes } => {
                let others = if *others > 0 { format!(" and {others} others") } else { String::new() };
                let causes: String = causes.iter().map(|cause| format!(". {cause}")).collect();
                Explanation::new(format!("no key share for validator {key}{others} found in {places}{causes}"))
                    .help("Pass this node's keystores with --validator-keys-dir, or its remote signer with --web3signer-url")
            }
            Error::NothingToSign => Explanation::new("nothing to sign").help("specify a validator"),
            Error::SeveralNodes { places } => {
                Explanation::new(format!("found key shares of several nodes in {places}"))
                    .help("pass only one node's key shares with --validator-keys-dir or --web3signer-url")
            }
            Error::ShareLacks { key } => {
                Explanation::new(format!("this node's key share for {key} is missing from --validator-keys-dir"))
                    .help("restore its keystore")
            }
            Error::SharesAreRemote { purpose } => Explanation::new(format!(
                "{purpose} needs direct access to the key shares, which a remote signer never provides"
            ))
            .help(
                "Copy this node's keystores from the signer or from a backup to this machine, and pass them with --validator-keys-dir",
            ),
            Error::NotSigned(error) => error.explain(),
            Error::UnknownShare { share_key } => Explanation::new(format!(
                "key share {share_key} does not belong to this node in the cluster lock"
            ))
            .help("remove it, or use the cluster lock that it belongs to"),
            Error::WholeKey { key } => {
                Explanation::new(format!("this is the full key of validator {key}, not a key share"))
                    .help("remove it from this machine; it must never sign while the cluster is running")
            }
            Error::RemoteSigner { signer, why } => {
                why.within(format!("cannot use the remote signer {signer}"))
            }
            Error::InFile { path, why } => why.explain().within(path.display()).about_file(path),
            Error::Journal { path, what } => {
                what.within(format!("cannot use the key ceremony journal {}", path.display())).about_file(path)
            }
            Error::Io { path, action, cause } => {
                Explanation::new(format!("cannot {action} {}: {cause}", path.display()))
                    .help(help(cause).unwrap_or("Check the path and the disk"))
                    .about_file(path)
            }
        }
    }
}

const GRANT_ACCESS_OR_SWITCH_USER: &str = "The current user does not have permission: change the owner or mode of the file and its parent directories, or run the command as \
     a user with access";

/// Returns advice for the operator about a file error, if there is specific advice for that kind of error.
pub fn help(cause: &io::Error) -> Option<&'static str> {
    Some(match cause.kind() {
        io::ErrorKind::PermissionDenied => GRANT_ACCESS_OR_SWITCH_USER,
        io::ErrorKind::IsADirectory => "This is a directory: pass the path of the file inside it",
        io::ErrorKind::NotADirectory => "Part of the path is not a directory: check the path",
        io::ErrorKind::ReadOnlyFilesystem => {
            "The disk is mounted read-only: remount it as writable, or choose another location"
        }
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "Free up disk space",
        _ => return None,
    })
}

/// Returns advice for the operator when SQLite cannot use its file.
pub(crate) fn database_help(cause: &rusqlite::Error) -> &'static str {
    match cause.sqlite_error_code() {
        Some(ErrorCode::DiskFull) => "Free up disk space",
        Some(ErrorCode::CannotOpen | ErrorCode::ReadOnly | ErrorCode::PermissionDenied) => {
            "The current user needs write access to the file and its directory"
        }
        _ => "Check the disk's free space, health and permissions",
    }
}

impl Error {
    pub(crate) fn io(path: &Path, action: &'static str, cause: io::Error) -> Error {
        Error::Io { path: path.to_owned(), action, cause }
    }
}
