//! The inputs to `Lifecycle::step`, which decides what a running node does about its cluster lock and key shares. They come from the clock,
//! the node's data directory and its peers.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{Epoch, Root, ValidatorIndex, VoluntaryExit};
use qbft::{PeerIndex, Time};

use crate::node_state::NodeState;
use crate::replacement::{LockSummary, ReplacementProofs, SharesTag};
use crate::share_bundle::{Generation, Label, RecoveryKeys};

/// The inputs to one call of `Lifecycle::step`, which decides what a running node does about its cluster lock and key shares, such as
/// switching to a new lock.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// The time since the chain's genesis.
    pub now: Time,
    /// The current time in Unix seconds.
    pub unix_s: u64,
    /// The state of the node's data directory when it was last read.
    pub disk: &'a Disk,
    /// The operators' signed reports that this node's current or earlier cluster locks were replaced by newer ones. Includes reports that
    /// are not yet on disk.
    pub proofs: &'a ReplacementProofs,
    /// All operators of the current lock, including this node's operator.
    pub operators: &'a BTreeMap<PeerIndex, Operator>,
    /// Whether a beacon node has reported that none of the cluster's validators is active, for example because they await activation or
    /// have exited.
    pub is_idle: bool,
    /// The known upcoming slots in which the cluster proposes a block.
    pub proposals: &'a BTreeSet<eth::Slot>,
    /// The cluster's validators that the duty engine knows to be slashed. A slashing halts signing for all of the cluster's validators.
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
    /// The cluster lock that will replace the one that the node is running.
    pub lock: OwnLock,
    /// The last epoch in which the current key shares may sign. The next cluster lock's shares sign from the following epoch. `None` if
    /// that lock only adds validators, so that the current shares stay valid.
    pub last_epoch: Option<Epoch>,
    /// Whether the next cluster lock has passed the verification that a node runs on its lock at startup.
    pub is_verified: bool,
}

/// A validator's exit.
pub type Exit = (GroupKey, VoluntaryExit);

/// The stored state of the brake, which halts signing after a slashing: the contents of `brake.json` and `brake-acknowledged.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredBrake {
    /// The validators whose slashing has made the node halt signing.
    pub slashed: BTreeSet<ValidatorIndex>,
    /// The slashed validators that no longer halt this node's signing, because the operator has acknowledged their slashing.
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
    /// The last epoch in which the slashing DB lets the current key shares sign, because new shares take over afterwards. `None` if it
    /// stores no such limit.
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
    /// The public encryption keys of this node's backups. Each backup holds the matching secret key. The node encrypts its later key shares
    /// to these keys and has its peers store the result, so that an older backup can still recover those shares.
    pub recovery_keys: RecoveryKeys,
    /// Whether the node was restored from a backup and still has that backup's decryption key. The key decrypts the copies of this node's
    /// key shares that peers store.
    pub has_secret: bool,
    /// Whether the node has to restart to enter or leave its sandbox (confinement).
    pub needs_restart: bool,
    /// One unencrypted header for each share bundle on disk. A share bundle is an encrypted copy of one node's key shares, either this
    /// node's or a peer's.
    pub share_bundles: Vec<Label>,
    /// Whether a peer stores a share bundle for this node, which is an encrypted copy of this node's new key shares. A node restored from a
    /// backup no longer has the bundle on its own disk, and knows of it only from that peer.
    pub has_bundle_at_peer: bool,
    /// The voluntary exits that this node has signed with its current key shares, but not yet with those of the next cluster lock. They
    /// still lack enough partial signatures.
    ///
    /// The node signs them again with the new shares. It does not if the next lock has a lower threshold, because fewer operators could
    /// then complete the exits.
    pub uncarried_exits: BTreeSet<Exit>,
    /// The stored state of the brake, which halts signing after a slashing. `None` if one of its files cannot be read.
    pub brake: Option<StoredBrake>,
}

/// What we know about an operator's node. Most fields are reported by that node itself, and are not verified.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Operator {
    /// Whether the operator's node is connected to the local node.
    pub is_connected: bool,
    /// A short hash that identifies the key shares that the operator's node says it uses. Set only if it differs from the local node's
    /// hash.
    pub other_shares: Option<SharesTag>,
    /// If the operator runs a second node, a short hash that identifies that node's key shares. After changing the cluster with `phalanx
    /// edit`, an operator runs a new node beside the old one.
    pub second_shares: Option<SharesTag>,
    /// The hash of the lock that this operator's node runs. `None` until that node has reported its lock.
    pub lock: Option<Root>,
    /// The hash of the new cluster lock that this operator's node will switch to after a cluster change. An all-zero hash means that no
    /// switch is pending. `None` means unknown, because the node's release does not report this.
    pub next_lock: Option<Root>,
    /// Whether the operator's node reports that it will stop signing with its key shares after a certain epoch (its *promise*), because new
    /// shares will replace them.
    ///
    /// The node may only have learned that epoch from a cluster change, so this does not show that its slashing DB enforces the limit yet.
    pub has_promised: bool,
    /// Whether the node has a backup with all its key shares.
    pub has_backup: bool,
    /// Whether the operator's node reports that it is currently unable to perform validator duties.
    pub is_unable: bool,
    /// The latest epoch for which the node has sent partial attestations.
    pub attested_in: Option<Epoch>,
}
