//! Errors of the data directory. Each message says what failed and what to do.

use std::io;
use std::path::PathBuf;

/// Why a file of a node cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file cannot be read.
    #[error("cannot read {what} {}: {cause}. {}", path.display(), read_remedy(cause, remedy))]
    Read {
        /// The kind of file.
        what: &'static str,
        /// The file's path.
        path: PathBuf,
        /// The system's error.
        cause: io::Error,
        /// Advice shown if the file does not exist. For other I/O errors, the advice depends on the error kind.
        remedy: &'static str,
    },
    /// A file cannot be fetched.
    #[error(
        "cannot fetch {url}: {why}. If that cannot be solved, download the file yourself and name its path"
    )]
    Fetch {
        /// The address, without secrets.
        url: String,
        /// The cause.
        why: String,
    },
    /// A file cannot be written.
    #[error(
        "cannot write {}: {cause}. {}", path.display(), custody::remedy(cause).unwrap_or("Check the path and the disk")
    )]
    Write {
        /// The file's path.
        path: PathBuf,
        /// The system's error.
        cause: io::Error,
    },
    /// A directory must be empty and is not.
    #[error("{} exists and is not empty: existing keys are never overwritten. Name another directory", path.display())]
    NotEmpty {
        /// The directory.
        path: PathBuf,
    },
    /// A file has invalid content.
    #[error("{what} {} is not valid: {why}", path.display())]
    Invalid {
        /// The kind of file.
        what: &'static str,
        /// The file's path.
        path: PathBuf,
        /// What is wrong with the file's content.
        why: String,
    },
    /// The private key belongs to no operator of the cluster lock.
    #[error(
        "the private key {} belongs to no operator of the cluster lock {}: use the key and the lock that were made \
         together ({why})", key.display(), lock.display()
    )]
    ForeignKey {
        /// The key file.
        key: PathBuf,
        /// The path of the cluster lock.
        lock: PathBuf,
        /// Why the node's key matches no operator in the cluster lock.
        why: String,
    },
    /// The lock's threshold is below the quorum.
    #[error(
        "the lock's threshold {threshold} is below the quorum {quorum} of {operators} operators: an equivocating \
         operator could complete two conflicting signatures. Create the cluster with a threshold of {quorum}"
    )]
    UnsafeThreshold {
        /// The lock's threshold.
        threshold: usize,
        /// The lowest safe threshold.
        quorum: usize,
        /// The number of operators.
        operators: usize,
    },
    /// A flag has an invalid value.
    #[error("{flag}: {why}")]
    Setting {
        /// The flag.
        flag: &'static str,
        /// What is wrong.
        why: String,
    },
    /// There is no slashing ledger at the configured path, but there is one beside the cluster lock.
    #[error(
        "there is no slashing ledger at {}, but there is one at {}, where `phalanx restore` puts it too. If that is this node's latest \
         ledger, remove the setting --slashing-ledger-file",
        path.display(),
        usual.display()
    )]
    LedgerElsewhere {
        /// The configured path.
        path: PathBuf,
        /// The path of the ledger that exists in the usual place, beside the cluster lock.
        usual: PathBuf,
    },
    /// There is neither a slashing ledger nor a declared signing history.
    #[error(
        "there is no slashing ledger at {}, so the node does not start. If these validators have signed before, \
         restore it with `phalanx restore`, or run `phalanx slashing import` with their EIP-3076 history. If they never signed anything, \
         run `phalanx slashing init --no-signing-history`",
        path.display()
    )]
    NoLedger {
        /// The expected path.
        path: PathBuf,
    },
    /// The signing history of a validator is unknown.
    #[error(
        "the signing history of validator {key} is unknown: it is neither in the slashing ledger {} nor declared. If \
         it signed under an earlier lock of this cluster, move that lock's slashing-ledger.sqlite here. If it signed \
         elsewhere, run `phalanx slashing import` with its EIP-3076 history; earlier imports are kept. Only if it \
         never signed anything, run `phalanx slashing init --no-signing-history`",
        path.display()
    )]
    NoHistory {
        /// The ledger.
        path: PathBuf,
        /// The validator.
        key: cluster::GroupKey,
    },
    /// A signing history must be imported, but its file cannot be renamed. The rename is what marks a file as imported.
    ///
    /// Without the rename, the file would look new at every start. If the ledger were lost, the node would silently rebuild it from this
    /// outdated file. So the file is not imported at all.
    #[error(
        "the slashing ledger {} cannot begin with {}, which cannot be marked as imported ({cause}): if the ledger \
         were lost, the next one would begin with the same history. If this node has signed before, restore its \
         ledger. Otherwise run `phalanx slashing import {}` once, or, if its validators have never signed anything, \
         `phalanx slashing init --no-signing-history`; both with this node's --lock-file and --slashing-ledger-file",
        path.display(), declaration.display(), declaration.display()
    )]
    Unmarkable {
        /// The path of the ledger.
        path: PathBuf,
        /// The path of the file with the signing history.
        declaration: PathBuf,
        /// Why the file cannot be renamed to mark it as imported.
        cause: io::Error,
    },
    /// The declared signing history was imported, but its file cannot be renamed to mark it as imported.
    #[error(
        "imported the signing history {} into the slashing ledger, but cannot rename it: {cause}. {}",
        path.display(), custody::remedy(cause).unwrap_or("Make its directory writable")
    )]
    Marking {
        /// The declared history.
        path: PathBuf,
        /// The system's error.
        cause: io::Error,
    },
    /// The path is a broken symbolic link or an invalid name, so no directory can be created there.
    #[error("{:?} is a broken link or no valid directory name. Name another directory", path.display())]
    NoPlace {
        /// The directory.
        path: PathBuf,
    },
    /// The operator stopped the writing of a directory.
    #[error("stopped while writing {}. No files were left behind", path.display())]
    Stopped {
        /// The directory.
        path: PathBuf,
    },
    /// A killed run left a draft.
    #[error(
        "{} was left by a killed run, unless another run is writing there now. It may contain secret keys. Delete \
         it, then run this command again",
        path.display()
    )]
    Leftover {
        /// The draft directory.
        path: PathBuf,
    },
    /// The slashing ledger cannot be opened.
    #[error(transparent)]
    Ledger(#[from] custody::Error),
    /// An operation on the slashing ledger has failed. Either the storage has failed, or the ledger has rejected the input. For example, it
    /// rejects a signing history from another network.
    #[error("slashing ledger {}: {cause}", path.display())]
    LedgerRules {
        /// The ledger's path.
        path: PathBuf,
        /// What is wrong.
        cause: slashing::Error,
    },
    /// The slashing ledger cannot be read through the running node that uses it.
    #[error("cannot read the slashing ledger {}: {why}", ledger.display())]
    LedgerRead {
        /// The ledger.
        ledger: PathBuf,
        /// The cause, and what to do.
        why: String,
    },
    /// A ceremony cannot control the slashing ledger.
    #[error("the slashing ledger {} of the cluster lock {lock} cannot be used: {reason}", ledger.display())]
    LedgerControl {
        /// The ledger.
        ledger: PathBuf,
        /// The hash of the cluster lock to which the ledger should belong.
        lock: eth::Root,
        /// The cause, and what to do.
        reason: String,
    },
}

/// Returns advice for a file that cannot be read. If the file does not exist, the advice is the text in `missing`. Otherwise the advice
/// depends on `cause`.
fn read_remedy(cause: &io::Error, missing: &'static str) -> &'static str {
    match cause.kind() {
        io::ErrorKind::NotFound => missing,
        _ => custody::remedy(cause).unwrap_or("Check the path and the disk"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_for_a_missing_file_the_remedy_is_to_create_it() {
        let read = |kind: io::ErrorKind| {
            let remedy = "`phalanx create cluster` makes one";
            Error::Read { what: "cluster lock", path: "a".into(), cause: kind.into(), remedy }.to_string()
        };
        assert!(read(io::ErrorKind::NotFound).ends_with("makes one"));
        for kind in [io::ErrorKind::PermissionDenied, io::ErrorKind::IsADirectory, io::ErrorKind::Other] {
            assert!(!read(kind).contains("makes one"), "{kind}");
        }
        assert!(read(io::ErrorKind::PermissionDenied).contains("no permission"));
    }
}
