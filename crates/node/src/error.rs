//! Errors of the node, of ceremonies and of commands. Each message says what failed and what to do.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// Why a node, a ceremony or a command failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file cannot be read.
    #[error("cannot read {what} {}: {cause}. {}", path.display(), read_remedy(cause, remedy))]
    Read {
        /// The kind of file.
        what: &'static str,
        /// Its path.
        path: PathBuf,
        /// The system's error.
        cause: io::Error,
        /// What to do if the file does not exist. For other causes the remedy follows from the cause.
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
    /// A running node does not tell its state.
    #[error(
        "no node tells its state at {address}: {why}. Check that the node runs, and name its address with --monitoring-address"
    )]
    NoStatus {
        /// Its monitoring address.
        address: SocketAddr,
        /// The cause.
        why: String,
    },
    /// An execution node cannot be used.
    #[error("the execution node {url} cannot be used: {why}. Check --execution-client-rpc-endpoint")]
    ExecutionNode {
        /// The address, without secrets.
        url: String,
        /// The cause.
        why: String,
    },
    /// A file cannot be written.
    #[error(
        "cannot write {}: {cause}. {}", path.display(), signer::remedy(cause).unwrap_or("Check the path and the disk")
    )]
    Write {
        /// Its path.
        path: PathBuf,
        /// The system's error.
        cause: io::Error,
    },
    /// The TLS files of the validator API cannot be used.
    #[error("{0}")]
    Tls(#[from] beacon::server::TlsError),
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
        /// Its path.
        path: PathBuf,
        /// What is wrong with it.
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
        /// The lock file.
        lock: PathBuf,
        /// The lock's error.
        why: String,
    },
    /// The threshold is unsafe.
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
    /// A directory has no keystores.
    #[error("there are no keystores (keystore-*.json) in {}. Name this node's with --validator-keys-dir", directory.display())]
    NoKeystores {
        /// The directory.
        directory: PathBuf,
    },
    /// A flag has an invalid value.
    #[error("{flag}: {why}")]
    Setting {
        /// The flag.
        flag: &'static str,
        /// What is wrong.
        why: String,
    },
    /// No beacon node follows the chain whose constants are stored.
    #[error(
        "{cause}. If the beacon nodes are right, because a test network began anew or a false fork was stored, delete {}: \
         the next start takes the chain's constants from the built-in table, or else from --beacon-node-endpoints. \
         Never do that to accept another length of slots on the same chain", path.display()
    )]
    OtherChain {
        /// How each beacon node differs.
        cause: beacon::Error,
        /// The file of the constants.
        path: PathBuf,
    },
    /// A request to the beacon nodes failed.
    #[error("{0}")]
    Beacon(#[from] beacon::Error),
    /// There is neither a slashing ledger nor a declared signing history.
    #[error(
        "there is no slashing ledger at {}, so the node does not start. If these validators have signed before, \
         restore it, or run `phalanx slashing import` with their EIP-3076 history. If they never signed anything, \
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
    /// The only declared history cannot be marked as imported, so every new ledger would begin with it.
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
        /// The declared history.
        declaration: PathBuf,
        /// Why it cannot be marked.
        cause: io::Error,
    },
    /// The declared history is imported but cannot be marked so.
    #[error(
        "imported the signing history {} into the slashing ledger, but cannot rename it: {cause}. {}",
        path.display(), signer::remedy(cause).unwrap_or("Make its directory writable")
    )]
    Marking {
        /// The declared history.
        path: PathBuf,
        /// The system's error.
        cause: io::Error,
    },
    /// The directory cannot be created.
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
    Ledger(#[from] signer::Error),
    /// The slashing ledger cannot be read or written.
    #[error("slashing ledger {}: {cause}", path.display())]
    LedgerRules {
        /// Its path.
        path: PathBuf,
        /// What is wrong.
        cause: slashing::Error,
    },
    /// A ceremony cannot control the slashing ledger.
    #[error("the slashing ledger {} of the cluster lock {lock} cannot be used: {reason}", ledger.display())]
    LedgerControl {
        /// The ledger.
        ledger: PathBuf,
        /// Hash of the lock whose key shares sign with it.
        lock: eth::Root,
        /// The cause, and what to do.
        reason: String,
    },
    /// A validator client does not accept keystores.
    #[error("the keymanager at {address} cannot be used: {why}")]
    KeyManager {
        /// The address, without secrets.
        address: String,
        /// The cause.
        why: String,
    },
    /// The node would have no signatures of its key shares.
    #[error(
        "with --no-validator-api nothing would sign: add --validator-keys-dir or --web3signer-url, or leave the flag out"
    )]
    NothingSigns,
    /// A part of the node has ended although the node was to go on.
    #[error(
        "{part} has ended, so the node has stopped. This is a bug: please report it, and restart the node"
    )]
    PartEnded {
        /// The part, in words.
        part: &'static str,
    },
    /// The node has shut down in order and must be restarted.
    #[error("{reason}: the node must restart")]
    RestartNeeded {
        /// What has changed.
        reason: crate::RestartReason,
    },
    /// This node cannot take part in a ceremony.
    #[error("this node cannot take part in the ceremony: {why}")]
    Ceremony {
        /// The cause, and what to do.
        why: String,
    },
    /// A ceremony failed before any operator could get keys.
    #[error(
        "the ceremony failed, and no operator got keys. {why}. Solve that, then all operators run the same command \
         again"
    )]
    CeremonyFailed {
        /// The peers at fault, and the cause.
        why: String,
    },
    /// A ceremony failed after other operators may have got their keys.
    #[error(
        "the ceremony failed after the keys were made, so other operators may have a cluster lock. {why}. If an \
         operator has one, run the same command with --finished-lock-file and a copy of it. If no operator has one, \
         all delete their journals (here {journal}) and start over. Before that, operators with old key shares of \
         the cluster stop their nodes and run `phalanx slashing resume --no-new-shares`; otherwise these shares \
         expire within the hour"
    )]
    CeremonyUnsettled {
        /// The peers at fault, and the cause.
        why: String,
        /// This node's journal. Without it, its new shares are lost.
        journal: PathBuf,
    },
    /// The operators could not agree on a new cluster.
    #[error("{why}")]
    Joining {
        /// The cause, with what to do.
        why: String,
    },
    /// The operator stopped a ceremony.
    #[error("stopped. The ceremony is not over: run the same command again to resume it")]
    CeremonyStopped,
    /// An address cannot be bound.
    #[error("cannot listen on {address} for {what}: {cause}. {} with {flag}", listen_remedy(cause))]
    Listen {
        /// The service.
        what: &'static str,
        /// The flag that sets the address.
        flag: &'static str,
        /// The address.
        address: SocketAddr,
        /// The system's error.
        cause: io::Error,
    },
    /// The network between the nodes cannot start.
    #[error("the network between nodes cannot start: {0}")]
    Network(#[from] net::Error),
}

/// What to do about a file that cannot be read. Only if it does not exist, the operator has to name or create it.
fn read_remedy(cause: &io::Error, missing: &'static str) -> &'static str {
    match cause.kind() {
        io::ErrorKind::NotFound => missing,
        _ => signer::remedy(cause).unwrap_or("Check the path and the disk"),
    }
}

/// What to do about an address that cannot be bound. The message continues with the flag.
fn listen_remedy(cause: &io::Error) -> &'static str {
    match cause.kind() {
        io::ErrorKind::AddrNotAvailable => {
            "This machine does not have that address: name one that it has, or 0.0.0.0 for all,"
        }
        io::ErrorKind::PermissionDenied => {
            "Only privileged programs may use ports below 1024: choose a higher one"
        }
        _ => "Stop the program that uses it, or choose another address",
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

    #[test]
    fn the_remedy_for_an_address_depends_on_the_cause() {
        let listen = |kind: io::ErrorKind| {
            let address = SocketAddr::from(([127, 0, 0, 1], 80));
            Error::Listen { what: "peers", flag: "--p2p-tcp-address", address, cause: kind.into() }
                .to_string()
        };
        for (kind, part) in [
            (io::ErrorKind::AddrInUse, "Stop the program"),
            (io::ErrorKind::AddrNotAvailable, "does not have that address"),
            (io::ErrorKind::PermissionDenied, "choose a higher one"),
        ] {
            assert!(
                listen(kind).contains(part) && listen(kind).ends_with("--p2p-tcp-address"),
                "{}",
                listen(kind)
            );
        }
    }
}
