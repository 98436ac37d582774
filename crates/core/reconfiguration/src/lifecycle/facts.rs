//! The inputs to `Lifecycle::step`, which decides when a running node switches to a new cluster lock, and when it expires, backs up or
//! deletes key shares. The inputs come from the clock, the node's data directory and its peers.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{Epoch, Root, VoluntaryExit};
use qbft::{PeerIndex, Time};
use slashing::BrakeRecord;

use crate::node_state::{NodeState, Phase};
use crate::replacement::{LockSummary, ReplacementProofs, SharesTag};
use crate::share_bundle::{Generation, Label, RecoveryKeys};

/// The inputs to one call of `Lifecycle::step`, which decides what a running node does about its cluster lock and key shares, such as
/// switching to a new lock.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// The time since the chain's genesis.
    pub now: Time,
    pub unix_s: u64,
    /// The state of the node's data directory when it was last read.
    pub disk: &'a Disk,
    /// Signed statements in which operators confirm that the cluster has moved on from one of this node's cluster locks, current or
    /// earlier, to a newer one. They tell the node whether its key shares have been replaced. Includes statements that are not yet on disk.
    pub proofs: &'a ReplacementProofs,
    /// All operators of the current lock, including this node's operator.
    pub operators: &'a BTreeMap<PeerIndex, Operator>,
    /// Whether a beacon node has reported that none of the cluster's validators is active, for example because they await activation or
    /// have exited.
    pub is_idle: bool,
    /// The known upcoming slots in which the cluster proposes a block.
    pub proposals: &'a BTreeSet<eth::Slot>,
    /// How many validators attest in each slot whose duties are known. Only needed while `disk.needs_restart` is set.
    pub attestations: &'a BTreeMap<eth::Slot, usize>,
    pub brake: &'a BrakeRecord,
    /// If a completed cluster change has removed this node's operator: the last epoch in which this node may sign before it leaves the
    /// cluster.
    pub leaves_after: Option<Epoch>,
}

/// The parts of the node's current or next cluster lock that `Lifecycle::step` needs to plan restarts and the switch to a new lock.
#[derive(Clone, Debug)]
pub struct OwnLock {
    /// The cluster lock's hash, the hash of its public key shares, and the public keys of its nodes.
    pub summary: LockSummary,
    /// Tells whether this cluster lock is older or newer than another. The newer lock is the one whose key shares start signing later. If
    /// both start in the same epoch, the newer lock is the one with more validators.
    pub generation: Generation,
    /// How many key shares it takes to sign.
    pub threshold: u64,
}

#[derive(Clone, Debug)]
pub struct Next {
    pub lock: OwnLock,
    /// The last epoch in which the current key shares may sign. The next cluster lock's shares sign from the following epoch. `None` if
    /// that lock only adds validators, so that the current shares stay valid.
    pub last_epoch: Option<Epoch>,
    /// Whether the next cluster lock has passed the verification that a node runs on its lock at startup.
    pub is_verified: bool,
}

/// An unsigned voluntary exit message, with the public key of its validator.
pub type Exit = (GroupKey, VoluntaryExit);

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
    /// True if this node has no unfinished key ceremony for a cluster change.
    ///
    /// A ceremony is unfinished while its saved messages are still on disk. The node keeps them until all operators have finished, because
    /// peers may need them again.
    pub is_ceremony_over: bool,
    /// When the operator confirmed by hand that the cluster has not replaced the key shares since the restored backup was made, in Unix
    /// seconds. `None` if there is no such confirmation.
    pub confirmed_at: Option<u64>,
    /// Whether the latest backup has all key shares of the current lock.
    pub has_backup: bool,
    /// One entry for each set of old key shares that a resharing has replaced, but that is still on disk. Each entry is the last epoch in
    /// which that set was allowed to sign, or `None` if that is unknown.
    pub old_shares: Vec<Option<Epoch>>,
    /// The public encryption keys of this node's backups. Each backup holds the matching secret key.
    ///
    /// When the node gets new key shares, it encrypts them to these keys and has its peers store the result. A backup made before the new
    /// shares existed can then still recover them.
    pub recovery_keys: RecoveryKeys,
    /// Whether the private recovery key from a restored backup is on disk.
    ///
    /// The cluster may have reshared since the backup was made. Peers then store this node's newer key shares in encrypted form, and the
    /// recovery key decrypts them. The key is deleted once the restore is complete and the node's cluster lock is known to be current.
    pub has_secret: bool,
    pub needs_restart: bool,
    /// The header of each share bundle on disk, which names the bundle's owner and cluster lock.
    ///
    /// A share bundle is an encrypted copy of one node's key shares. Nodes store their peers' bundles as well as their own, so that a peer
    /// can recover shares that are newer than its backup.
    pub share_bundles: Vec<Label>,
    /// Whether a peer stores an encrypted copy of this node's key shares (a share bundle).
    ///
    /// After a restore from backup, this is the only sign that such a copy exists, because the node no longer has it on its own disk.
    pub has_bundle_at_peer: bool,
    /// The pending voluntary exits that this node has yet to sign with its new key shares from a resharing. An exit is pending if this node
    /// has signed it with the current shares, but the partial signatures have not reached the threshold.
    ///
    /// If the resharing lowers the threshold, the node does not sign these exits again. Doing so would let fewer operators complete an exit
    /// than this operator agreed to.
    pub uncarried_exits: BTreeSet<Exit>,
    /// The stored state of the brake. `None` if one of its files cannot be read.
    pub brake: Option<BrakeRecord>,
}

/// What we know about an operator's node. Most fields are reported by that node itself, and are not verified.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Operator {
    pub is_connected: bool,
    /// Normally `None`. If the operator's node announces a different set of key shares from the local node's, this is a short hash that
    /// identifies the announced set. A set comprises the public shares of all operators, so all nodes of a cluster normally announce the
    /// same one.
    pub other_shares: Option<SharesTag>,
    /// If the operator runs a second node, a short hash that identifies that node's set of key shares. After a cluster change with `phalanx
    /// edit`, an operator runs two nodes: the old one signs until its shares expire, and the new one takes over with the new shares.
    pub second_shares: Option<SharesTag>,
    /// The hash of the lock that this operator's node runs. `None` until that node has reported its lock.
    pub lock: Option<Root>,
    /// The hash of the new cluster lock that this operator's node will switch to after a cluster change. An all-zero hash means that no
    /// switch is pending. `None` means unknown, because the node's release does not report this.
    pub next_lock: Option<Root>,
    /// Whether the operator's node reports that its key shares will stop signing after a known epoch, so that new shares can take over.
    /// This commitment is called a *promise*.
    ///
    /// The node reports the promise as soon as it learns of the epoch, which can be before its slashing DB has stored that epoch. So the
    /// report does not prove that the promise is enforced yet.
    pub has_promised: bool,
    pub has_backup: bool,
    /// Whether the operator's node reports that it is currently unable to perform validator duties.
    pub is_unable: bool,
    /// The latest epoch for which this operator's node has sent partial attestations.
    pub attested_in: Option<Epoch>,
}

/// Returns the hash of the peer's set of key shares, if that set conflicts with the one in this node's cluster lock.
///
/// After a resharing with `phalanx edit`, a peer may run two nodes: one with the old shares, and a second with the new shares. The second
/// node is expected if this node took part in the resharing, and is then ignored. If this node missed the resharing, the result is the hash
/// of the second node's shares.
pub(super) fn differing_shares(peer: &Operator, disk: &Disk) -> Option<SharesTag> {
    if peer.other_shares.is_some() {
        return peer.other_shares;
    }
    // Every participant in a change stores an expiry for its old shares. If the peer has one and we do not, we missed the change.
    let has_peer_stored_expiry = peer.has_promised;
    let have_we_stored_expiry = disk.promised.is_some();
    let have_we_missed_change = has_peer_stored_expiry && !have_we_stored_expiry;
    if have_we_missed_change { peer.second_shares } else { None }
}

/// Whether the data directory shows that a new cluster lock is waiting to replace the current one, but the new lock could not be read.
pub(super) fn is_next_lock_unreadable(disk: &Disk) -> bool {
    let expects_next_lock =
        matches!(disk.node_state.phase, Phase::NextLock | Phase::RecoveredLock | Phase::Switching);
    expects_next_lock && disk.next.is_none()
}

/// If a resharing has given this node new key shares that are not in use yet, returns the epoch after which they replace the current ones.
/// Returns `None` otherwise.
pub(super) fn handover_epoch(facts: &Facts<'_>) -> Option<Epoch> {
    if is_next_lock_unreadable(facts.disk) {
        // The next lock cannot be read, so take the old shares' last epoch from the operators' reports (`proofs`). If the reports give no
        // epoch, use the last epoch that the ledger has stored (`promised`).
        return facts.proofs.last_epoch().or(facts.disk.promised);
    }
    facts.disk.next.as_ref()?.last_epoch
}
