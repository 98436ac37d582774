//! A node's directory as a value. Backups and snapshots are copies of a disk.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{Epoch, Root, ValidatorIndex};
use reconfiguration::exits::Dropped;
use reconfiguration::node_state::{Markers, NodeState};
use reconfiguration::share_bundle::{RecoveryKeys, ShareBundle};
use reconfiguration::{Id, ReplacementProofs};

use crate::ceremony::Signer;

pub(super) fn hash(lock: usize) -> Root {
    Root([lock as u8; 32])
}

/// Partial exits by their epoch. Each has the threshold that its operator knew when it signed, which only the checker reads.
pub(super) type Exits = BTreeMap<Epoch, usize>;

#[derive(Clone, Default)]
pub(super) struct NextDirectory {
    pub(super) lock: usize,
    /// The lock that it replaces. During the switch that may no longer be the disk's lock.
    pub(super) previous: usize,
    pub(super) is_recovered: bool,
    pub(super) is_switching: bool,
    pub(super) has_journal: bool,
    pub(super) exits: Exits,
    pub(super) are_exits_moved: bool,
}

/// The journal of a ceremony that has no result at this node.
#[derive(Clone, Copy)]
pub(super) struct Journal {
    /// The lock that other nodes have made in that ceremony. With a copy of it, the journal gives this node's shares.
    pub(super) lock: Option<usize>,
}

#[derive(Clone)]
pub(super) struct Disk {
    pub(super) operator: usize,
    pub(super) lock: usize,
    pub(super) signer: Signer,
    /// A lock with the shares for which the ledger was made. `None` after a switch has moved the ledger away.
    pub(super) ledger_of: Option<usize>,
    pub(super) keystores_of: usize,
    /// The lock whose shares no process has used, and the last epoch of the shares before them.
    pub(super) unused: Option<(usize, Epoch)>,
    pub(super) is_after_charon: bool,
    pub(super) journal: Option<Journal>,
    pub(super) proofs: Vec<u8>,
    pub(super) next: Option<NextDirectory>,
    /// A next lock with added validators that a switch has archived, because the key shares seemed to be replaced.
    pub(super) archived_next: Option<NextDirectory>,
    /// The previous locks whose key shares the node still keeps, each with its last epoch.
    pub(super) old_shares: BTreeMap<usize, Epoch>,
    /// The removed validators whose key shares the node keeps, each with its last epoch.
    pub(super) removed: BTreeMap<usize, Epoch>,
    /// By operator and lock. Their content has the numbers of the backups that open them, in place of an encryption.
    pub(super) share_bundles: BTreeMap<(usize, usize), ShareBundle>,
    /// A recipient is the number of a backup.
    pub(super) recovery_keys: RecoveryKeys,
    /// The number of the backup whose secret the node has.
    pub(super) secret: Option<u8>,
    /// The locks whose shares the latest backup has.
    pub(super) backed_up: BTreeSet<usize>,
    pub(super) is_restored: bool,
    pub(super) are_keys_watched: bool,
    /// The validators that `keys-watched` lists. `None` stands for all.
    pub(super) unchecked: Option<BTreeSet<GroupKey>>,
    pub(super) barred: BTreeSet<GroupKey>,
    /// The lock whose shares the operator has confirmed, and when.
    pub(super) confirmed: Option<(usize, u64)>,
    /// The epoch after which the operator leaves the cluster, according to the suggestion pool.
    pub(super) leaves_after: Option<Epoch>,
    pub(super) has_left: bool,
    pub(super) brake: duty::BrakeRecord,
    pub(super) exits: Exits,
    pub(super) dropped: BTreeSet<Dropped>,
    pub(super) past: Past,
}

/// What has happened to a disk. Only the checker reads it, so it does not depend on what the product has stored.
#[derive(Clone, Default)]
pub(super) struct Past {
    /// Distinguishes the disks of one operator, counting from zero.
    pub(super) number: usize,
    /// The locks whose shares have ended in a ceremony in which the node took part.
    pub(super) witnessed: BTreeSet<usize>,
    /// The changes that the operator has declared void.
    pub(super) voided: BTreeSet<Id>,
    /// Whether the operator has dropped all exits, and has signed none since.
    pub(super) stays: bool,
    /// The slashings that have held the brake while the disk worked.
    pub(super) braked: BTreeSet<ValidatorIndex>,
    /// The key shares with which a process has run.
    pub(super) used: BTreeSet<Root>,
    /// The validators of all locks with which a process has run.
    pub(super) validators: BTreeSet<usize>,
    /// Whether the ledger began after Charon or comes from a backup, and the node has not yet caught up with its peers.
    pub(super) lacks_signatures: bool,
    /// Whether the disk is a snapshot that was put back without `phalanx restore`.
    pub(super) is_snapshot: bool,
}

impl Disk {
    pub(super) fn new(operator: usize, lock: usize, signer: Signer) -> Disk {
        Disk {
            operator,
            lock,
            signer,
            ledger_of: Some(lock),
            keystores_of: lock,
            unused: None,
            is_after_charon: false,
            journal: None,
            proofs: Vec::new(),
            next: None,
            archived_next: None,
            old_shares: BTreeMap::new(),
            removed: BTreeMap::new(),
            share_bundles: BTreeMap::new(),
            recovery_keys: RecoveryKeys::default(),
            secret: None,
            backed_up: BTreeSet::new(),
            is_restored: false,
            are_keys_watched: false,
            unchecked: None,
            barred: BTreeSet::new(),
            confirmed: None,
            leaves_after: None,
            has_left: false,
            brake: duty::BrakeRecord::default(),
            exits: Exits::new(),
            dropped: BTreeSet::new(),
            past: Past::default(),
        }
    }

    pub(super) fn own_locks(&self) -> impl Iterator<Item = usize> + use<> {
        [self.lock].into_iter().chain(self.next.as_ref().map(|next| next.lock))
    }

    /// The same, and the lock whose shares are only in the journal.
    pub(super) fn held_locks(&self) -> impl Iterator<Item = usize> + use<> {
        self.own_locks().chain(self.journal.and_then(|journal| journal.lock))
    }

    pub(super) fn is_switching(&self) -> bool {
        self.next.as_ref().is_some_and(|next| next.is_switching)
    }

    pub(super) fn node_state(&self) -> NodeState {
        NodeState::of(Markers {
            left: self.has_left.then(|| hash(self.lock)),
            unused: self.unused.map(|(lock, last)| (hash(lock), last)),
            is_restored: self.is_restored,
            is_after_charon: self.is_after_charon,
            has_begun_change: self.journal.is_some() || self.next.is_some(),
            are_keys_watched: self.are_keys_watched,
            has_next_lock: self.next.is_some(),
            is_recovered: self.next.as_ref().is_some_and(|next| next.is_recovered),
            is_switching: self.is_switching(),
        })
    }

    /// What a restore makes of the backup with this number, if that is made now.
    pub(super) fn copy(&self, number: u8) -> Disk {
        Disk {
            next: self.next.clone().map(|next| NextDirectory {
                is_recovered: true,
                has_journal: false,
                ..next
            }),
            archived_next: None,
            old_shares: BTreeMap::new(),
            share_bundles: BTreeMap::new(),
            secret: Some(number),
            is_restored: true,
            are_keys_watched: true,
            unchecked: None,
            barred: BTreeSet::new(),
            confirmed: None,
            leaves_after: None,
            unused: None,
            journal: None,
            past: Past { lacks_signatures: true, is_snapshot: false, ..self.past.clone() },
            ..self.clone()
        }
    }

    pub(super) fn store_proofs(&mut self, proofs: &ReplacementProofs) {
        self.proofs = proofs.to_json();
    }
}
