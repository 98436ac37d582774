//! The requests that a node can send to its keeper, the process that holds the key shares, and their responses. Requests to open files use
//! a separate socket, served by the sandbox's file broker.
//!
//! Both ends run the same executable, so the format need not be compatible between releases.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::{GroupKey, Lock, NodeKey};
use serde::{Deserialize, Serialize};

use super::proposer_config::{NodeFacts, Outcome};
use super::startup_checks::StartupChecks;
use crate::RestartReason;
use crate::error::Failure;

/// A request from the node to its keeper, the process that holds the key shares and the slashing protection database.
///
/// No request returns a secret, or approves a change or an exit in the operator's name.
///
/// Key shares can have an expiry epoch, after which they stop signing. A request can make them expire sooner, but cannot postpone or remove
/// the expiry. Only a key ceremony can promise an expiry epoch to the peers, or withdraw that promise.
#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    /// Query or update the ledger, or sign.
    Custody(custody::request::Request),
    /// Read the keystores, and check that the slashing protection database can be opened. Allowed only once.
    ///
    /// The field passes on the cluster lock and the identity key that the node has already read. The key is secret, so the field is never
    /// serialized, and only reaches a receiver in the same process.
    Prepare(#[serde(skip)] PreloadedFiles),
    /// Reports that the node has bound its ports.
    Prepared,
    /// Begin decrypting the keystores early, to make the start faster. This request is optional.
    DecryptAhead,
    /// Open the slashing protection database. Allowed only once.
    ///
    /// `chain` is the chain's constants and fork schedule, in the format of `chain.json`. `has_new_shares` is true on the first start with
    /// new key shares. `is_unused` is true if, in addition, nothing can have been signed with those shares yet.
    Open { chain: String, has_new_shares: bool, is_unused: bool },
    /// Long-poll for the validators whose key shares are decrypted. The field is the decryption progress that the node last saw. The
    /// response comes as soon as the progress differs from that, or immediately if the field is `None`.
    Shares(Option<Decryption>),
    /// Decrypt the keystores of these validators next, in this order.
    DecryptFirst(Vec<GroupKey>),
    /// Store this content of `chain.json`.
    StoreChain(String),
    /// Bring the validator client's proposer config up to date. If someone else wrote or edited the file, only check it against the
    /// cluster's settings.
    UpdateProposerConfig(NodeFacts),
    /// Return the paths of the secrets that other users can read.
    ExposedSecrets,
    /// Encrypt the current key shares into a share bundle for these recovery keys.
    Seal(Vec<String>),
    /// Delete the old key shares.
    #[serde(rename = "DeleteFormer")]
    DeleteOldShares,
    /// The cluster continues without this operator, so take the key shares out of use.
    Leave,
    /// Return the CPU time and log counters of the process that holds the key shares, for the node's metrics.
    Usage,
    /// Wait until the operator stops the node.
    AwaitStop,
    /// Wait until the ledger's thread has ended.
    AwaitClosed,
    /// Close the slashing protection database for the rest of this run, so that the operator can move its file as soon as the node has
    /// stopped.
    Close,
    /// Reports that the node's process is about to exit, and why.
    End(Ended),
}

/// The cluster lock and the identity key that the node has already read, so that the receiver of `Request::Prepare` need not read them
/// again.
///
/// The identity key is secret and is never serialized. So a sandboxed node, whose requests go over a socket, passes `None`.
#[derive(Default)]
pub(crate) struct PreloadedFiles(pub(crate) Option<(Arc<Lock>, NodeKey)>);

#[derive(Serialize, Deserialize)]
pub(crate) enum Response {
    Done,
    /// The response to [`Request::Custody`], or `None` if the ledger is closed.
    Custody(Option<custody::request::Response>),
    StartupChecks(StartupChecks),
    ProposerConfig(Outcome),
    ExposedSecrets(Vec<String>),
    Shares(Decryption, BTreeSet<GroupKey>),
    /// The node's key shares, encrypted for its backups, as JSON.
    #[serde(rename = "Parcel")]
    ShareBundle(String),
    /// The keeper's CPU time, and the number of warnings and errors per log topic since the previous request.
    Usage {
        processor: Duration,
        logged: BTreeMap<String, [u64; 2]>,
    },
}

/// The progress of keystore decryption, as reported to the node by the process that holds the key shares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Decryption {
    /// Incremented when more key shares become ready for use. Any change wakes the node; the value itself means nothing.
    pub(crate) uses: u64,
    /// How many log lines about the decryption progress have been written so far.
    pub(crate) reports: u64,
    /// The result of the decryption: true if at least one keystore has opened. `None` until decryption has finished.
    pub(crate) are_open: Option<bool>,
}

/// How a node's run ended. The node reports this to its keeper, the process that holds the key shares.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Ended {
    Stopped,
    Restart(RestartReason),
    Failed(Failure),
}
