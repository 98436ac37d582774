//! The results of a step of the node lifecycle: actions, and findings for the operator.

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, Root, Slot, ValidatorIndex};
use qbft::{PeerIndex, Time};

use super::facts::{Exit, StoredBrake};
use super::judgements::{PeerLock, RestoredShares, Retention};
use super::shares::SharesState;

/// The result of a step.
#[derive(Debug, Default)]
pub struct Step {
    /// What is due now.
    pub actions: Vec<Action>,
    /// When the next step is due even if no input changes.
    pub wake: Option<Time>,
    /// Whether the restored key shares may have been replaced. While this is true, the doppelganger check counts no epoch as quiet.
    pub doubts_shares: bool,
    /// Information for the operator. No decision depends on it.
    pub findings: Findings,
}

/// What a node has to do. Each step returns an action again until the facts show its result, so a failed action is retried. The exceptions
/// say that they are not repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Work on key shares, a secret or the slashing ledger.
    Keys(KeyAction),
    /// Tell the engine to stop (`true`) or to resume (`false`) signing attestations and blocks. The engine stops while more than f peers
    /// announce unknown key shares. This action is not repeated.
    PassContradiction(bool),
    /// Give the engine of a restored node the peers that may know of newer key shares. The engine does not take attestations of these peers
    /// as evidence that the restored shares are valid. This action is not repeated.
    PassDoubtedPeers(BTreeSet<PeerIndex>),
    /// Verify the next lock with the checks that the node runs at its start.
    VerifyNext,
    /// Ask the peers whether they can sign. This action is not repeated.
    AskPeers,
    /// Stop, and start again with the same lock.
    Restart,
    /// Delete the parcels that are not [kept](crate::parcel::Label::is_kept).
    SweepParcels,
    /// Add these slashed validators to the brake's file.
    StoreBrake(BTreeSet<ValidatorIndex>),
    /// Give the engine the stored lists of slashed and of acknowledged validators. The engine halts signing until the operator has
    /// acknowledged every slashed validator. This action is not repeated.
    PassBrake(StoredBrake),
}

/// The actions that touch key shares, a secret or the slashing ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyAction {
    /// Make the ledger refuse everything after this epoch. This action is not repeated.
    Expire(Epoch),
    /// Sign these pending exits with the next lock's shares.
    CarryExits(BTreeSet<Exit>),
    /// Seal the shares of the lock with this hash for these recovery keys.
    Seal(Root, Vec<String>),
    /// Delete the former key shares.
    DeleteFormer,
    /// Delete the recovery secret. A stolen disk must not open later parcels.
    ForgetSecret,
    /// Stop, and start with the next lock.
    Switch,
    /// Put the key shares away, and stop for good.
    Leave,
}

/// What a step has found out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The state of the node's key shares.
    pub shares: SharesState,
    /// The lock of each other operator.
    pub locks: BTreeMap<PeerIndex, PeerLock>,
    /// The peers whose lock differs although no switch explains that.
    pub other_locks: BTreeSet<PeerIndex>,
    /// Whether the restored key shares are still valid. `None` unless this process has started from a restored backup.
    pub restored: Option<RestoredShares>,
    /// Whether peers have reported newer key shares for some seconds. The delay allows for nodes that switch at slightly different moments.
    pub are_shares_replaced: bool,
    /// Whether the former key shares may be deleted. `None` if the node has none, or does not know their age.
    pub retention: Option<Retention>,
    /// The upcoming switch, restart or departure of this node, if there is one.
    pub waiting: Option<Waiting>,
    /// Whether pending exits will be lost with the old key shares, because the new threshold is lower.
    pub loses_exits: bool,
}

/// What a node waits for before or after a ceremony.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// New key shares begin after this epoch.
    Handover(Epoch),
    /// The node restarts in this slot, to switch to a lock that adds validators.
    Turn(Slot),
    /// The node restarts in this slot, to enter or leave its sandbox.
    Restart(Slot),
    /// The operator leaves the cluster after this epoch.
    Leaving(Epoch),
}
