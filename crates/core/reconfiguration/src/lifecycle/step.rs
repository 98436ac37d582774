//! What `Lifecycle::step` returns after reviewing a running node's cluster lock and key shares: actions for the node to execute, and a
//! status to show the operator.

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, Root, Slot};
use qbft::{PeerIndex, Time};
use slashing::BrakeRecord;

use super::assessment::{PeerLock, RestoredShares, Retention};
use super::facts::Exit;
use super::shares::SharesState;

/// The result of one call of `Lifecycle::step`, which reviews a running node's cluster lock and key shares: the actions to execute, when to
/// call it again, and a status for the operator.
#[derive(Debug, Default)]
pub struct Step {
    /// The actions that the node must execute now, such as restarting with a new cluster lock or deleting old key shares.
    pub actions: Vec<Action>,
    /// The time at which the node must call `Lifecycle::step` again, even if no input has changed.
    pub wake: Option<Time>,
    /// The status of the node's cluster lock and key shares, such as whether the shares are about to expire. It is only shown to the
    /// operator, and no decision depends on it.
    pub findings: Findings,
}

impl Step {
    /// Whether the key shares were restored from a backup, and neither the peers nor the operator confirm that the cluster still uses them.
    pub fn doubts_shares(&self) -> bool {
        self.findings.restored.as_ref().is_some_and(|verdict| *verdict != RestoredShares::Confirmed)
    }
}

/// An action that `Lifecycle::step` returns for the node to execute, such as restarting or deleting old key shares.
///
/// Most actions are returned by every call until the `Facts` show that they have succeeded, so a failed action is retried. Variants
/// documented as "not retried" are returned only once each time their cause arises.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// An action that touches the node's secrets or its slashing DB, such as deleting old key shares.
    Keys(KeyAction),
    /// Stop (`true`) or resume (`false`) the signing of attestations and blocks. Signing stops while the cluster may have replaced this
    /// node's key shares: more peers than could be faulty report that they use a set of shares unknown to this node.
    ///
    /// This action only sets a flag in the duty engine. It is sent when the value changes, and is not retried.
    SetEngineStopped(bool),
    /// Tell the duty engine which peers' attestations to ignore when it decides whether a node restored from a backup may start signing.
    ///
    /// A threshold of peers attesting with shares from the restored cluster lock normally shows that the cluster has not replaced those
    /// shares. But the listed peers may know of a resharing that is about to replace them.
    ///
    /// This action is sent once each time the set of peers changes.
    PassDoubtedPeers(BTreeSet<PeerIndex>),
    /// Tell the duty engine whether the restored key shares are confirmed as current. Sent once at each change. The engine starts in doubt.
    PassSharesConfirmed(bool),
    /// Verify the new cluster lock that a cluster change has produced, before the node switches to it. Use the same checks as at startup.
    VerifyNext,
    /// Before a planned restart, query whether the peers can sign. This action is sent once, at the start of the slot chosen for the
    /// restart, and is not retried. If the restart is postponed, it is sent again in the new slot.
    QueryPeers,
    /// Restart the node with the same cluster lock, to turn its process sandbox off or back on.
    ///
    /// Inside the sandbox, the node cannot read its key shares. So the node leaves the sandbox for a key ceremony, or to recover its shares
    /// after a restore from an outdated backup. It re-enters the sandbox afterwards.
    Restart,
    /// Delete outdated share bundles, the encrypted backups of operators' key shares that this node stores.
    ///
    /// A bundle for an earlier cluster lock is outdated once its owner has sent one for the current lock, or has left the cluster.
    SweepBundles,
    /// Add the slashed validators and the evidence in this record to the stored state of the brake.
    StoreBrake(BrakeRecord),
    /// Give the duty engine the stored state of the brake. This action is sent once each time the state changes.
    PassBrake(BrakeRecord),
}

/// The security-sensitive actions that `Lifecycle::step` can ask the node to execute. They touch the key shares, the slashing DB, or the
/// secret key that decrypts backups of the key shares.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyAction {
    /// Make the slashing DB refuse all blocks and attestations after the given epoch.
    ///
    /// This action is not retried, because the DB's own thread handles a failed write. That thread reopens the file and writes the epoch
    /// again, and the DB refuses all signing in the meantime.
    Expire(Epoch),
    /// Sign these exits again, with the new key shares from a resharing. The node has signed them with its old shares, but they still lack
    /// enough partial signatures.
    CarryExits(BTreeSet<Exit>),
    /// Create a share bundle: an encrypted copy of this node's key shares, for its peers to store.
    ///
    /// The `Root` is the hash of the cluster lock that the shares belong to. The strings are the public keys to encrypt to. Each matching
    /// secret key is in one of this node's backups, so a node restored from such a backup can decrypt the bundle.
    Seal(Root, Vec<String>),
    DeleteOldShares,
    /// Delete the secret recovery key that a restore from backup put on this machine, now that the restore is complete.
    ///
    /// After each resharing, the node encrypts its new key shares to the recovery keys of its backups, and has its peers store the result.
    /// So a thief who found this key on disk could decrypt the node's future shares too.
    ForgetSecret,
    /// Restart the node with the new cluster lock that results from a cluster change, such as adding validators or replacing an operator.
    Switch,
    /// Archive the key shares, and stop the node permanently.
    Leave,
}

/// The status of the node's cluster locks and key shares, as determined by `Lifecycle::step` for display to the operator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Whether the node's key shares are valid, about to expire or already replaced.
    pub shares: SharesState,
    /// For each peer, whether it runs the same cluster lock as this node, and if not, whether its key shares differ too.
    pub locks: BTreeMap<PeerIndex, PeerLock>,
    /// The peers whose cluster lock has differed from this node's for too long. A short mismatch is normal after a cluster change, because
    /// the nodes restart with the new cluster lock at different times.
    pub other_locks: BTreeSet<PeerIndex>,
    /// Whether the restored key shares are still valid. `None` unless this process has started from a restored backup.
    pub restored: Option<RestoredShares>,
    /// Whether peers have been reporting newer key shares for at least a few seconds. The delay allows for nodes that switch at slightly
    /// different moments.
    pub are_shares_replaced: bool,
    /// Whether the key shares that a resharing has replaced may be deleted now, and if not, what the deletion is waiting for.
    ///
    /// `None` if the node has no such shares. Also `None` if it is unknown when they stopped signing, because their minimum retention time
    /// counts from then.
    pub retention: Option<Retention>,
    /// What this node is waiting to do, if anything: switch to the new cluster lock after a cluster change, restart, or leave the cluster.
    pub waiting: Option<Waiting>,
    /// Whether this node's pending voluntary exits will be dropped at the switch to new key shares. A pending exit is one that this node
    /// has signed, but that still awaits other operators' partial signatures.
    ///
    /// Such exits are normally signed again with the new shares. That is not done if the new threshold is lower, because fewer operators
    /// could then complete the exit than this operator agreed to.
    pub loses_exits: bool,
}

/// A scheduled step that the node is waiting to take, usually for a cluster change: switching to a new cluster lock, restarting, or leaving
/// the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// The node has new key shares, and is waiting to switch to them. The current shares sign up to and including this epoch, and the new
    /// ones from the next epoch.
    Handover(Epoch),
    /// Validators have been added to the cluster, and the nodes take turns to restart with the new cluster lock. This node restarts in the
    /// given slot.
    Turn(Slot),
    /// The node is waiting for the given slot, in which it restarts to turn its sandbox off or back on.
    ///
    /// The sandbox keeps the networking code from reading the key shares. It must be off for a key ceremony, or to fetch newer shares from
    /// peers after a restore from an outdated backup.
    Restart(Slot),
    /// The operator leaves the cluster after this epoch.
    Leaving(Epoch),
}
