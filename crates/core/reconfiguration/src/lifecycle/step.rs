//! The results of a step of the node lifecycle: actions, and findings for the operator.

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, Root, Slot, ValidatorIndex};
use qbft::{PeerIndex, Time};

use super::assessment::{PeerLock, RestoredShares, Retention};
use super::facts::{Exit, StoredBrake};
use super::shares::SharesState;

/// The result of one lifecycle step: the actions to execute, when to run next, and findings for the operator.
#[derive(Debug, Default)]
pub struct Step {
    /// The actions that are due now.
    pub actions: Vec<Action>,
    /// The time at which the next step must run, even if no input has changed.
    pub wake: Option<Time>,
    /// Whether the key shares restored from a backup might have been replaced.
    ///
    /// The doppelganger check normally ends after enough epochs in which the validators do not attest. While this is true, such epochs do
    /// not count. Nodes with newer shares might just be offline, and would sign again when they return.
    pub doubts_shares: bool,
    /// Information for the operator. No decision depends on it.
    pub findings: Findings,
}

/// An action that `Lifecycle::step` returns for the node to execute, such as restarting or deleting old key shares.
///
/// Most actions are returned by every call until the `Facts` show that they have succeeded, so a failed action is retried. Variants
/// documented as "not retried" are returned only once each time their cause arises.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// A security-sensitive action. It touches the key shares, the slashing ledger, or the *recovery secret*, which decrypts the copies of
    /// this node's key shares that peers store.
    Keys(KeyAction),
    /// Stop (`true`) or resume (`false`) the engine's signing of attestations and blocks. Signing stops while more than f peers announce a
    /// set of key shares that is unknown to this node, because the cluster may have replaced this node's shares.
    ///
    /// This action only sets a flag in the engine. It is sent when the value changes, and is not retried.
    SetEngineStopped(bool),
    /// Tell the duty engine which peers to ignore in the doppelganger check after a restore from backup. Peers' attestations normally prove
    /// that the restored key shares are still valid, but these peers might already be signing with newer shares. This action is sent
    /// whenever the set changes, and is not retried.
    PassDoubtedPeers(BTreeSet<PeerIndex>),
    /// Verify the next cluster lock. Use the same checks as at startup.
    VerifyNext,
    /// Before a planned restart, query whether the peers can sign. This action is sent once, at the start of the slot chosen for the
    /// restart, and is not retried. If the restart is postponed, it is sent again in the new slot.
    QueryPeers,
    /// Restart the node with the same lock.
    Restart,
    /// Delete the share bundles that are not [kept](crate::share_bundle::Label::is_kept).
    SweepBundles,
    /// Add these slashed validators to the stored state of the brake, which halts signing after a slashing.
    StoreBrake(BTreeSet<ValidatorIndex>),
    /// Give the engine the stored lists of slashed validators and of acknowledged slashings. The engine halts signing until the operator
    /// has acknowledged every slashing. This action is sent when a list changes, and is not retried.
    PassBrake(StoredBrake),
}

/// The actions that touch key shares, a secret or the slashing ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyAction {
    /// Make the ledger refuse all blocks and attestations after this epoch.
    ///
    /// Sent once when the node learns of a new expiry epoch, and not retried. If the write fails, the ledger closes and permits nothing.
    /// The write is repeated when the ledger is reopened.
    Expire(Epoch),
    /// Sign these pending exits with the next lock's shares.
    CarryExits(BTreeSet<Exit>),
    /// Create a share bundle (an encrypted backup of key shares). Fields: the lock's hash, and the recovery keys to encrypt to.
    Seal(Root, Vec<String>),
    /// Delete the old key shares.
    DeleteOldShares,
    /// Delete the recovery secret that came from the restored backup. It decrypts the copies of this node's key shares that peers store. So
    /// anyone who stole the disk could otherwise obtain future key shares too.
    ForgetSecret,
    /// Restart the node with the new cluster lock that a change has produced.
    Switch,
    /// Archive the key shares, and stop the node permanently.
    Leave,
}

/// The status of the node's cluster locks and key shares, as determined by `Lifecycle::step` for display to the operator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The state of the node's key shares.
    pub shares: SharesState,
    /// For each peer, whether it runs the same cluster lock as this node, and if not, whether its key shares differ too.
    pub locks: BTreeMap<PeerIndex, PeerLock>,
    /// The peers whose lock has differed from ours for longer than a normal switch takes.
    pub other_locks: BTreeSet<PeerIndex>,
    /// Whether the restored key shares are still valid. `None` unless this process has started from a restored backup.
    pub restored: Option<RestoredShares>,
    /// Whether peers have been reporting newer key shares for at least a few seconds. The delay allows for nodes that switch at slightly
    /// different moments.
    pub are_shares_replaced: bool,
    /// Whether the old key shares may be deleted. They must be kept for a minimum time after their last epoch. `None` if that epoch is
    /// unknown, or if the node has no old shares.
    pub retention: Option<Retention>,
    /// What this node is waiting to do, if anything: switch to the next lock, restart, or leave the cluster.
    pub waiting: Option<Waiting>,
    /// Whether the pending exits are dropped at the switch to the new lock, because that lock has a lower threshold. Re-signing them with
    /// the new shares would let fewer operators complete them.
    pub loses_exits: bool,
}

/// What a node waits for before or after a ceremony.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// The node has new key shares, and is waiting to switch to them. The current shares sign up to and including this epoch, and the new
    /// ones from the next epoch.
    Handover(Epoch),
    /// The nodes take turns to restart with a lock that adds validators. This node's turn is in this slot.
    Turn(Slot),
    /// The node restarts in this slot, to leave its sandbox for a ceremony or a recovery, or to re-enter the sandbox afterwards.
    Restart(Slot),
    /// The operator leaves the cluster after this epoch.
    Leaving(Epoch),
}
