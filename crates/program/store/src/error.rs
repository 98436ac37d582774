//! Errors of the data directory. Each message says what failed and what to do.

use std::io;
use std::path::PathBuf;

use error_help::{About, Explain, Explanation};

/// An error while reading, writing or validating a node's files.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.explain())]
pub enum Error {
    /// A file cannot be read.
    Read {
        what: &'static str,
        path: PathBuf,
        cause: io::Error,
        /// Advice shown if the file does not exist. For other I/O errors, the advice depends on the error kind.
        help: &'static str,
    },
    /// A cluster file, such as a cluster definition, cannot be downloaded from the given URL.
    Fetch {
        /// The address, without secrets.
        url: String,
        why: String,
    },
    /// A file cannot be written.
    Write {
        path: PathBuf,
        cause: io::Error,
    },
    /// A directory must be empty and is not.
    NotEmpty {
        /// The directory that was expected to be empty.
        path: PathBuf,
    },
    Invalid {
        what: &'static str,
        path: PathBuf,
        why: Explanation,
    },
    /// The private key belongs to no operator of the cluster lock.
    ForeignKey {
        /// The path of the node's private key file, whose key matches no operator in the cluster lock.
        key: PathBuf,
        lock: PathBuf,
        /// Why the node's key matches no operator in the cluster lock.
        why: String,
    },
    /// The cluster lock's signing threshold is below two thirds of the operators, rounded up. A malicious operator could then make the
    /// cluster sign two conflicting messages.
    UnsafeThreshold {
        /// The signing threshold in the cluster lock. It is unsafe because it is lower than `quorum`, the number of operators needed for
        /// consensus.
        threshold: usize,
        /// The lowest safe threshold.
        quorum: usize,
        operators: usize,
    },
    Setting {
        /// The name of the command-line flag with the invalid value, such as `--lock-file`.
        flag: &'static str,
        why: Explanation,
    },
    /// There is no slashing ledger at the configured path, but there is one beside the cluster lock.
    LedgerElsewhere {
        /// The configured path of the slashing ledger, where no ledger exists.
        path: PathBuf,
        /// The path of the ledger that exists in the usual place, beside the cluster lock.
        usual: PathBuf,
    },
    /// There is no slashing protection database, and no `signing-history.json` (EIP-3076) from which to create one.
    NoLedger {
        path: PathBuf,
    },
    NoHistory {
        path: PathBuf,
        key: cluster::GroupKey,
    },
    /// A signing history file was not imported, because it cannot be renamed to mark it as imported.
    ///
    /// An unmarked file would still await import after the node had signed more. If the slashing protection database were then lost, the
    /// node would silently rebuild it from the file, without those later signatures.
    Unmarkable {
        /// The path of the slashing protection database that the refused import was meant for.
        path: PathBuf,
        /// The path of the EIP-3076 file that was not imported. An import must rename its file to mark it as done, and this file cannot be
        /// renamed.
        declaration: PathBuf,
        /// Why the file cannot be renamed to mark it as imported.
        cause: io::Error,
    },
    /// A signing history file (EIP-3076) was imported into the slashing protection database, but cannot be renamed to mark it as imported.
    Marking {
        /// The path of the EIP-3076 signing history file that was imported, but could not be renamed afterwards.
        path: PathBuf,
        /// The I/O error from renaming the signing history file to mark it as imported.
        cause: io::Error,
    },
    /// The path is a broken symbolic link or an invalid name, so no directory can be created there.
    NoPlace {
        path: PathBuf,
    },
    /// The operator interrupted the command while it was writing a directory.
    Stopped {
        /// The output directory that was being written when the command was interrupted.
        path: PathBuf,
    },
    /// A killed process left a temporary draft directory behind. It may contain secret keys.
    Leftover {
        /// The temporary directory in which the killed process was staging its output.
        path: PathBuf,
    },
    /// The slashing ledger cannot be opened.
    Ledger(#[from] custody::Error),
    /// An operation on the slashing ledger has failed. Either the storage has failed, or the ledger has rejected the input. For example, it
    /// rejects a signing history from another network.
    LedgerRules {
        /// The path of the slashing protection database on which the operation failed.
        path: PathBuf,
        /// The slashing protection database's error: a storage failure, or why it rejected the input.
        cause: slashing::Error,
    },
    /// A command failed to read the slashing protection database through the running node. A running node locks the database file, so other
    /// processes have to request the contents from that node.
    LedgerRead {
        ledger: PathBuf,
        why: Explanation,
    },
    /// A key ceremony that changes the cluster failed to read or set the expiry of the old key shares in the slashing protection database,
    /// for example because the node is not responding. The expiry is the last epoch in which those shares may sign.
    LedgerControl {
        ledger: PathBuf,
        /// The hash of the cluster lock whose key shares the key ceremony is replacing. The slashing protection database must belong to
        /// this lock.
        lock: eth::Root,
        /// Why the expiry of the old key shares could not be read or set, and what the operator should do.
        reason: Explanation,
    },
}

impl Explain for Error {
    fn explain(&self) -> Explanation {
        match self {
            Error::Read { what, path, cause, help } => {
                Explanation::new(format!("cannot read {what} {}: {cause}", path.display()))
                    .help(read_help(cause, help))
                    .about_file(path)
            }
            Error::Fetch { url, why } => Explanation::new(format!("failed to fetch {url}: {why}"))
                .help("If the problem persists, download the file yourself and pass its path"),
            Error::Write { path, cause } => {
                Explanation::new(format!("cannot write {}: {cause}", path.display()))
                    .help(custody::help(cause).unwrap_or("Check the path and the disk"))
                    .about_file(path)
            }
            Error::NotEmpty { path } => Explanation::new(format!(
                "{} exists and is not empty: existing keys are never overwritten",
                path.display()
            ))
            .help("Choose a different directory")
            .about_file(path),
            Error::Invalid { what, path, why } => {
                why.within(format!("{what} {} is invalid", path.display())).about_file(path)
            }
            Error::ForeignKey { key, lock, why } => Explanation::new(format!(
                "the private key {} does not belong to any operator in the cluster lock {} ({why})",
                key.display(),
                lock.display()
            ))
            .help("use the private key and cluster lock that were created together")
            .about_file(key),
            Error::UnsafeThreshold { threshold, quorum, operators } => Explanation::new(format!(
                "the cluster lock's threshold of {threshold} is below the safe minimum of {quorum} for {operators} operators, so a \
                 malicious operator could make the cluster sign two conflicting messages"
            ))
            .help(format!("Create the cluster with a threshold of {quorum}")),
            Error::Setting { flag, why } => why.within(flag),
            Error::LedgerElsewhere { path, usual } => Explanation::new(format!(
                "no slashing protection database found at {}, but there is one at {}, which is where `phalanx restore` puts it",
                path.display(),
                usual.display()
            ))
            .help("If that is this node's latest slashing DB, remove the --slashing-ledger-file setting")
            .about(About::MissingLedger(path.clone())),
            Error::NoLedger { path } => Explanation::new(format!(
                "no slashing protection database found at {}, so the node will not start",
                path.display()
            ))
            .help(
                "If these validators have signed before, restore the database with `phalanx restore`, or import their EIP-3076 history \
                 with `phalanx slashing import`",
            )
            .help("If they have never signed anything, run `phalanx slashing init --no-signing-history`")
            .about(About::MissingLedger(path.clone())),
            Error::NoHistory { path, key } => Explanation::new(format!(
                "the signing history of validator {key} is unknown: it is not in the slashing DB {} and has not been imported or \
                 declared empty",
                path.display()
            ))
            .help(
                "If it signed under an earlier cluster lock, move that lock's slashing-ledger.sqlite here",
            )
            .help(
                "If it signed elsewhere, import its EIP-3076 history with `phalanx slashing import`; earlier imports are kept",
            )
            .help("Only if it has never signed anything, run `phalanx slashing init --no-signing-history`")
            .about_file(path),
            Error::Unmarkable { path, declaration, cause } => Explanation::new(format!(
                "will not create the slashing DB {} from {}, because that file cannot be marked as imported ({cause}): if the database \
                 were lost, a new one would start from the same outdated history",
                path.display(),
                declaration.display()
            ))
            .help("If this node has signed before, restore its slashing DB")
            .help(format!(
                "Otherwise run `phalanx slashing import {}` once, or `phalanx slashing init --no-signing-history` if its validators \
                 have never signed anything. Pass this node's --lock-file and --slashing-ledger-file to either command",
                declaration.display()
            ))
            .about_file(path),
            Error::Marking { path, cause } => Explanation::new(format!(
                "imported the signing history {} into the slashing DB, but failed to rename the file: {cause}",
                path.display()
            ))
            .help(custody::help(cause).unwrap_or("Make its directory writable"))
            .about_file(path),
            Error::NoPlace { path } => {
                Explanation::new(format!("{:?} is a broken symlink or an invalid directory name", path.display()))
                    .help("Choose a different directory")
                    .about_file(path)
            }
            Error::Stopped { path } => Explanation::new(format!(
                "interrupted while writing {}. No files were left behind",
                path.display()
            ))
            .about_file(path),
            Error::Leftover { path } => Explanation::new(format!(
                "{} was left behind by an interrupted run, or another run is writing to it now. It may contain secret keys",
                path.display()
            ))
            .help("Delete it, then run this command again")
            .about_file(path),
            Error::Ledger(error) => error.explain(),
            Error::LedgerRules { path, cause } => {
                Explanation::new(format!("slashing DB {}: {cause}", path.display())).about_file(path)
            }
            Error::LedgerRead { ledger, why } => {
                why.within(format!("cannot read the slashing DB {}", ledger.display())).about_file(ledger)
            }
            Error::LedgerControl { ledger, lock, reason } => reason
                .within(format!(
                    "cannot use the slashing DB {} of cluster lock {lock}",
                    ledger.display()
                ))
                .about_file(ledger),
        }
    }
}

/// Returns advice for a file that cannot be read. If the file does not exist, the advice is the text in `missing`. Otherwise the advice
/// depends on `cause`.
fn read_help(cause: &io::Error, missing: &'static str) -> &'static str {
    match cause.kind() {
        io::ErrorKind::NotFound => missing,
        _ => custody::help(cause).unwrap_or("Check the path and the disk"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_for_a_missing_file_the_fix_is_to_create_it() {
        let read = |kind: io::ErrorKind| {
            let help = "`phalanx create cluster` makes one";
            Error::Read { what: "cluster lock", path: "a".into(), cause: kind.into(), help }.to_string()
        };
        assert!(read(io::ErrorKind::NotFound).ends_with("makes one"));
        for kind in [io::ErrorKind::PermissionDenied, io::ErrorKind::IsADirectory, io::ErrorKind::Other] {
            assert!(!read(kind).contains("makes one"), "{kind}");
        }
        assert!(read(io::ErrorKind::PermissionDenied).contains("does not have permission"));
    }
}
