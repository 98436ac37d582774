//! The requests that a node can send to its keeper, the process that holds the key shares, and their responses. A sandboxed node's requests
//! to open files are not defined here, and use a separate socket.
//!
//! Both ends run the same executable, so the format need not be compatible between releases.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::{GroupKey, Lock, NodeKey};
use serde::{Deserialize, Serialize};

use super::proposer_config::{NodeFacts, Outcome};
use crate::RestartReason;
use crate::error::Failure;

/// A request from the node to its keeper, the process that holds the key shares and the slashing protection database.
///
/// No request returns a secret, or approves a cluster change or an exit in the operator's name.
///
/// Key shares can have an expiry epoch, after which they stop signing. A request can set the expiry or bring it forward, but cannot
/// postpone or remove it.
///
/// A resharing sets an expiry too, and removes it again if the resharing aborts before this node has signed the new cluster lock. Those two
/// operations are not available as requests.
#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    /// Query or update the slashing protection database, or sign with the key shares.
    Custody(custody::request::Request),
    /// Read the keystores, and check that the slashing protection database can be opened. Allowed only once.
    ///
    /// `PreloadedFiles` passes along the cluster lock and the identity key, so that they need not be read again. It arrives empty if the
    /// request goes to a separate process, because the identity key is secret and is never serialised.
    Prepare(#[serde(skip)] PreloadedFiles),
    /// Notifies the process that holds the key shares that the node is ready to start: it has read its files and bound its ports.
    Prepared,
    /// Asks the keeper, the process that holds the key shares, to start decrypting the keystores now instead of at the `Open` request. This
    /// only speeds up the start, so the node need not send this request.
    DecryptAhead,
    /// Open the slashing protection database, and choose the safety checks to run before signing. Allowed only once each time the node
    /// runs.
    ///
    /// - `chain`: the beacon chain's constants and fork schedule, as JSON.
    /// - `has_new_shares`: this is the first start since the node received new key shares. The node then begins no doppelganger check.
    /// - `is_unused`: in addition, the first slot in which the new shares may sign has not ended, so they cannot have signed anything. The
    ///   node may then skip asking its peers whether the database is out of date.
    Open { chain: String, has_new_shares: bool, is_unused: bool },
    /// Long-poll for the validators whose key shares are decrypted. The field is the decryption progress that the node last saw. The
    /// response comes as soon as the progress differs from that, or immediately if the field is `None`.
    Shares(Option<Decryption>),
    /// Decrypt the keystores of these validators next, in this order.
    DecryptFirst(Vec<GroupKey>),
    /// Save the beacon chain's constants and fork schedule, given as JSON, to `chain.json` in the data directory.
    StoreChain(String),
    /// Update `proposer-config.json`, which configures the validator client. If Charon or the operator wrote or edited that file, leave it
    /// unchanged and only compare it with the cluster's settings.
    UpdateProposerConfig(NodeFacts),
    /// Return the paths of secret files that other users of this machine can read, such as the identity key or keystore passwords. For a
    /// key share's file, the result names its directory.
    ExposedSecrets,
    /// Return a copy of the current key shares, encrypted to these `age` recipients. Each backup of the node contains its own `age`
    /// identity, so the recipients determine which backups can decrypt the copy.
    Seal(Vec<String>),
    /// Delete the key shares of previous cluster locks. Fails unless they expired more than `KEPT_EPOCHS` epochs ago and a backup holds the
    /// current shares.
    #[serde(rename = "DeleteFormer")]
    DeleteOldShares,
    /// Return the removed validators of which the node has key shares. The shares of those that have returned become old shares.
    RemovedValidators,
    /// Drive the making and the repair of post-quantum keys. Only what the operator has approved is made.
    PqKeys(custody::pq_keys::Call),
    /// Returns the complete post-quantum keys, without waiting for their seeds to be decrypted.
    OwnPqKeys,
    /// Signs with those keys, from Izar on.
    PqSign(custody::pq_keys::SignCall),
    /// Record that this operator has left the cluster, and archive the node's key shares so that they are no longer used.
    Leave,
    /// Return the CPU time and log counters of the process that holds the key shares, for the node's metrics.
    Usage,
    /// Respond only once the operator has asked to stop the node.
    ///
    /// The operator's signals go to the keeper, the parent process that holds the key shares. So the sandboxed child process sends this
    /// request at startup, and shuts down when the response arrives.
    AwaitStop,
    /// Respond once a file of the node has been created, replaced or deleted since the previous response.
    AwaitFileChange,
    /// Wait until the ledger's thread has ended.
    AwaitClosed,
    /// Close the slashing protection database for the rest of this run, so that the operator can move its file as soon as the node has
    /// stopped.
    Close,
    /// Reports that the node's process is about to exit, and why.
    End(Ended),
}

/// The cluster lock and the identity key, which the node passes to the handler of `Request::Prepare` so that it need not read them from
/// disk again.
///
/// `None` if that handler runs in a separate process, because the identity key is secret and is never sent over a socket.
#[derive(Default)]
pub(crate) struct PreloadedFiles(pub(crate) Option<(Arc<Lock>, NodeKey)>);

#[derive(Serialize, Deserialize)]
pub(crate) enum Response {
    Done,
    /// The result of a signing or slashing protection request ([`Request::Custody`]). `None` if the slashing protection database has
    /// already been closed.
    Custody(Option<custody::request::Response>),
    StartState(duty::StartState),
    ProposerConfig(Outcome),
    ExposedSecrets(Vec<String>),
    PqKeys(custody::pq_keys::Reply),
    OwnPqKeys(Vec<custody::pq_keys::OwnKey>),
    PqSign(custody::pq_keys::SignReply),
    /// Each with its last epoch in the cluster.
    RemovedValidators(BTreeMap<GroupKey, Option<eth::Epoch>>),
    /// The response to `Request::AwaitFileChange`. False if the keeper cannot watch the files, and has not waited.
    IsWatching(bool),
    Shares(Decryption, BTreeSet<GroupKey>),
    /// The response to `Request::Seal`: an encrypted copy of the node's key shares, as JSON.
    ///
    /// The peers store this copy. A node restored from an older backup downloads the copy from a peer, and decrypts it with a secret key
    /// from that backup.
    #[serde(rename = "Parcel")]
    ShareBundle(String),
    /// Metrics of the process that holds the key shares: its CPU time, and the number of warnings and errors per log topic since the
    /// previous request.
    Usage {
        processor: Duration,
        logged: BTreeMap<String, [u64; 2]>,
    },
}

/// The progress of keystore decryption, as reported to the node by the process that holds the key shares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Decryption {
    /// A counter that wakes the node when more key shares can be used for signing. The decryption thread increments it, and the node
    /// long-polls for changes with `Request::Shares`. Only the change matters, not the value.
    pub(crate) uses: u64,
    /// A counter that the decryption thread increments each time it logs its progress.
    ///
    /// The node takes each increment as its cue for work that is too slow to do after every decrypted share, such as requesting selection
    /// proofs from the newly usable shares.
    pub(crate) reports: u64,
    /// The result of the decryption: true if at least one keystore has opened. `None` until decryption has finished.
    pub(crate) are_open: Option<bool>,
}

/// Why the node's sandboxed child process is exiting. The child reports this to its parent, the keeper, which returns the same outcome from
/// `run`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Ended {
    Stopped,
    Restart(RestartReason),
    Failed(Failure),
}
