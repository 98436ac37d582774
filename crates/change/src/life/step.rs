//! What a step of a node's life returns: actions, and findings for the operator.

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
    /// When the next step is due although no fact changes.
    pub wake: Option<Time>,
    /// Whether newer key shares may exist although the chain is quiet. The doppelganger check then counts no epoch.
    pub doubts_shares: bool,
    /// What the operator is told. Nothing decides by it.
    pub findings: Findings,
}

/// What a node has to do. Unless its comment says "once", an action is due until the facts show its result, so a failure needs no report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Work on key shares, a secret or the slashing ledger.
    Keys(KeyAction),
    /// Once: tell the engine whether to withhold attestations and blocks, because peers contradict the node's key shares.
    PassContradiction(bool),
    /// Once: tell the engine whose attestations do not end the wait after a restore.
    PassDoubtedPeers(BTreeSet<PeerIndex>),
    /// Check the next lock as a start would.
    VerifyNext,
    /// Once: ask the peers whether they can sign.
    AskPeers,
    /// Stop, and start again with the same lock.
    Restart,
    /// Delete the parcels that are not [kept](crate::parcel::Label::is_kept).
    SweepParcels,
    /// Add these slashed validators to the brake's file.
    StoreBrake(BTreeSet<ValidatorIndex>),
    /// Once: give the brake's files to the engine. They release the brake when the operator has acknowledged every slashing.
    PassBrake(StoredBrake),
}

/// The actions that touch key shares, a secret or the slashing ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyAction {
    /// Once: have the ledger permit nothing after this epoch.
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
    /// Where the node's key shares stand.
    pub shares: SharesState,
    /// The lock of each other operator.
    pub locks: BTreeMap<PeerIndex, PeerLock>,
    /// The peers whose lock differs although no switch explains that.
    pub other_locks: BTreeSet<PeerIndex>,
    /// `None` unless this process has started from a restored backup.
    pub restored: Option<RestoredShares>,
    /// Whether peers have shown the shares as replaced for some seconds. At a handover the nodes do not switch at the same moment.
    pub are_shares_replaced: bool,
    /// `None` if the node has no former key shares, or does not know their age.
    pub retention: Option<Retention>,
    /// The moment that the node waits for before or after a ceremony.
    pub waiting: Option<Waiting>,
    /// Whether pending exits end with the old key shares, because the threshold falls.
    pub loses_exits: bool,
}

/// What a node waits for before or after a ceremony.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// New key shares begin after this epoch.
    Handover(Epoch),
    /// The node takes more validators in this slot.
    Turn(Slot),
    /// The node restarts in this slot, to be open or confined.
    Restart(Slot),
    /// The operator leaves the cluster after this epoch.
    Leaving(Epoch),
}
