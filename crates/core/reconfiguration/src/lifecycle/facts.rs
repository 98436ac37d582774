//! The inputs to each lifecycle step: the node's cluster locks, its data directory, and the reports from its peers.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{Epoch, Root, ValidatorIndex, VoluntaryExit};
use qbft::{PeerIndex, Time};

use crate::node_state::NodeState;
use crate::replacement::{LockSummary, ReplacementProofs, SharesTag};
use crate::share_bundle::{Generation, Label, RecoveryKeys};

/// All inputs of one step of the node lifecycle.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// The time since the chain's genesis.
    pub now: Time,
    /// The current time in Unix seconds.
    pub unix_s: u64,
    /// The state of the node's data directory when it was last read.
    pub disk: &'a Disk,
    /// Proofs that this node's locks were replaced. Includes proofs that are not yet on disk.
    pub proofs: &'a ReplacementProofs,
    /// All operators of the current lock, including this node's operator.
    pub operators: &'a BTreeMap<PeerIndex, Operator>,
    /// Whether a beacon node has reported that none of the cluster's validators is active, for example because they await activation or
    /// have exited.
    pub is_idle: bool,
    /// The known upcoming slots in which the cluster proposes a block.
    pub proposals: &'a BTreeSet<eth::Slot>,
    /// The slashed validators that the engine knows of. The engine halts signing because of them.
    pub slashed: &'a BTreeSet<ValidatorIndex>,
    /// If a completed cluster change has removed this node's operator: the last epoch in which this node may sign before it leaves the
    /// cluster.
    pub leaves_after: Option<Epoch>,
}

/// The parts of the node's current or next cluster lock that `Lifecycle::step` needs to plan restarts and the switch to a new lock.
#[derive(Clone, Debug)]
pub struct OwnLock {
    /// The lock's hash, the hash of its key shares, and the public keys of its nodes.
    pub summary: LockSummary,
    /// The lock's position in the sequence of the cluster's locks.
    pub generation: Generation,
    /// How many key shares it takes to sign.
    pub threshold: u64,
}

/// The next cluster lock, which the node has yet to switch to.
#[derive(Clone, Debug)]
pub struct Next {
    /// The lock to switch to.
    pub lock: OwnLock,
    /// The last epoch in which the current key shares may sign before those of `lock` take over. `None` if `lock` only adds validators.
    pub last_epoch: Option<Epoch>,
    /// Whether the lock has passed the same verification that a node runs when it starts.
    pub is_verified: bool,
}

/// A validator's exit.
pub type Exit = (GroupKey, VoluntaryExit);

/// The contents of the two files of the brake, which halts signing after a slashing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredBrake {
    /// The validators whose slashing has made the node halt signing.
    pub slashed: BTreeSet<ValidatorIndex>,
    /// The validators whose slashing the operator has acknowledged.
    pub acknowledged: BTreeSet<ValidatorIndex>,
}

/// A snapshot of the node's data directory, from which `Lifecycle::step` decides on actions such as switching to a new cluster lock.
#[derive(Clone, Debug)]
pub struct Disk {
    /// What the marker files in the data directory record: where the slashing ledger came from, whether a doppelganger check is under way,
    /// and how far a cluster change has progressed.
    pub node_state: NodeState,
    /// The cluster lock to which the node will switch. `None` if there is no such lock, or if it cannot be read.
    pub next: Option<Next>,
    /// The epoch after which the slashing ledger refuses to sign, if the ledger has stored such a limit.
    pub promised: Option<Epoch>,
    /// Whether the ceremony is over for all operators. Until then, the peers may still need messages from this node.
    pub is_ceremony_over: bool,
    /// The time at which the operator confirmed that the restored key shares are valid, in Unix seconds.
    pub confirmed_at: Option<u64>,
    /// Whether the latest backup has all key shares of the current lock.
    pub has_backup: bool,
    /// One entry for each set of key shares from an earlier cluster lock that is still on disk. Each holds the last epoch in which that set
    /// was allowed to sign, or `None` if that is unknown.
    pub old_shares: Vec<Option<Epoch>>,
    /// The public recovery keys of the node's backups. The copies of its key shares that peers store (share bundles) are encrypted to these
    /// keys.
    pub recovery_keys: RecoveryKeys,
    /// Whether the node was restored from a backup and has that backup's recovery secret, which decrypts the copies of its key shares that
    /// peers store.
    pub has_secret: bool,
    /// Whether the node has to restart to enter or leave its sandbox (confinement).
    pub needs_restart: bool,
    /// The headers of the stored share bundles, which are encrypted copies of this node's or a peer's key shares.
    pub share_bundles: Vec<Label>,
    /// Whether a peer stores a share bundle for this node, which is an encrypted copy of this node's new key shares. A node restored from a
    /// backup no longer has the bundle on its own disk, and knows of it only from that peer.
    pub has_bundle_at_peer: bool,
    /// The pending exits that are signed with the current key shares, but not yet with the next lock's shares. The node signs these exits
    /// again, unless the next lock has a lower threshold, which would let fewer operators complete them.
    pub uncarried_exits: BTreeSet<Exit>,
    /// The stored state of the brake, which halts signing after a slashing. `None` if one of its files cannot be read.
    pub brake: Option<StoredBrake>,
}

/// What we know about an operator's node. Most fields are reported by that node itself, and are not verified.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Operator {
    /// Whether the operator's node is connected to the local node.
    pub is_connected: bool,
    /// The key shares that the operator's node has announced, if they differ from the local node's shares.
    pub other_shares: Option<SharesTag>,
    /// The key shares of the operator's second node, if there is one. After `phalanx edit`, an operator runs a new node beside the old
    /// node.
    pub second_shares: Option<SharesTag>,
    /// The hash of the lock that this operator's node runs. `None` until that node has reported its lock.
    pub lock: Option<Root>,
    /// The hash of the cluster lock that this operator's node is about to switch to, or zero if there is none. `None` if the node's release
    /// does not report this.
    pub next_lock: Option<Root>,
    /// Whether the operator's node reports that its key shares expire after a certain epoch. That node has either stored the epoch in its
    /// slashing ledger, or learned it from a cluster change that replaces the shares.
    pub has_promised: bool,
    /// Whether the node has a backup with all its key shares.
    pub has_backup: bool,
    /// Whether the operator's node reports that it is currently unable to perform validator duties.
    pub is_unable: bool,
    /// The latest epoch for which the node has sent partial attestations.
    pub attested_in: Option<Epoch>,
}
