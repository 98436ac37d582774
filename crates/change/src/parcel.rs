//! Parcels: a node's key shares of a new lock, encrypted for its older backups and kept by its peers (docs/protocol/recovery.md).
//!
//! The node signs all of a parcel, so a peer can withhold one, but cannot forge one or change its epoch.

use cluster::hash::hash_bytes;
use cluster::{Lock, NodeKey, NodePublicKey};
use eth::{Epoch, Root};
use serde::{Deserialize, Serialize};

use crate::end::{Ends, LockSummary};

/// Keeps the signature of a parcel apart from all else that a node's key signs.
const DOMAIN: &[u8] = b"phalanx parcel 1";

/// The longest parcel as JSON. It has room for 30,000 validators.
pub const MAX_BYTES: usize = 2_000_000;

/// For how many backups a node seals its parcels: the first one, and the latest.
const MOST_KEYS: usize = 16;

/// The place of a lock in the life of its cluster. Each change brings either later shares or more validators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Generation {
    /// The lock's hash.
    pub lock: Root,
    /// [`Lock::shares_hash`].
    pub shares: Root,
    /// The epoch after which these shares have begun. `None` for the first ones that the node has had.
    pub last_old_epoch: Option<Epoch>,
    /// The number of its validators.
    pub validators: usize,
}

impl Generation {
    /// That of a lock whose shares have begun after this epoch.
    pub fn of(lock: &Lock, last_old_epoch: Option<Epoch>) -> Generation {
        Generation {
            lock: lock.lock_hash,
            shares: lock.shares_hash(),
            last_old_epoch,
            validators: lock.validators.len(),
        }
    }

    /// Whether a node with the `present` lock may go over to this one. `last_epoch` is the proven end of its present shares.
    pub fn replaces(&self, present: &Generation, last_epoch: Option<Epoch>) -> bool {
        if self.shares == present.shares {
            // More validators with the same shares are of no use once those shares have an end.
            return self.validators > present.validators && last_epoch.is_none();
        }
        // New shares have to begin later than the present ones, and not before those have ended.
        self.validators >= present.validators
            && self.last_old_epoch > present.last_old_epoch
            && self.last_old_epoch >= last_epoch
    }

    /// The newest lock among the parcels that a peer offers to a restored node with this lock. `None` if that node lacks nothing.
    ///
    /// # Errors
    /// Why the peer gives the node no key shares.
    pub fn choose(&self, offered: &[Label], ends: &Ends) -> Result<Option<Generation>, &'static str> {
        let newer = offered
            .iter()
            .map(|label| label.generation)
            .filter(|offered| offered.replaces(self, ends.last_epoch()));
        match (newer.max_by_key(|newer| (newer.last_old_epoch, newer.validators)), ends.end()) {
            // The cluster may have given that change up, and sign on with the shares of the backup.
            (Some(_), None) => Err("it has a parcel, but no proof that the cluster has changed"),
            (None, Some(_)) if offered.is_empty() => Err("it has no parcel of this node"),
            (None, Some(_)) => Err("it has only an outdated parcel"),
            (newest, _) => Ok(newest),
        }
    }
}

/// The public key of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryKey {
    /// A recipient of age.
    pub recipient: String,
    /// The hash of the lock in that backup.
    pub lock: Root,
}

/// The keys of a node's backups, the oldest first. Only `phalanx backup` adds one: they never come from peers or parcels.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryKeys(Vec<RecoveryKey>);

impl RecoveryKeys {
    /// Whether no backup has one.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds the key of a new backup.
    pub fn add(&mut self, key: RecoveryKey) {
        self.0.push(key);
        if self.0.len() > MOST_KEYS {
            self.0.remove(1);
        }
    }

    /// Whom a parcel of this lock is for: the backups of other locks. If there are none any more, a parcel that exists, here or at a
    /// peer, is sealed for the others, so that it replaces the one at the peers. None is made without need, because a parcel opens without
    /// the passphrase of the keystores.
    pub fn recipients(&self, lock: Root, has_parcel: bool) -> Vec<&str> {
        let takes_all = has_parcel && self.0.iter().all(|key| key.lock == lock);
        self.0.iter().filter(|key| takes_all || key.lock != lock).map(|key| key.recipient.as_str()).collect()
    }

    /// The content of their file.
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("texts always make JSON")
    }
}

/// What a label says about these recovery keys.
pub fn recipients_hash(recipients: &[&str]) -> Root {
    Root(hash_bytes(recipients.join(" ").as_bytes()))
}

/// What a parcel says about itself in the clear.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Label {
    /// Its lock.
    pub generation: Generation,
    /// The node whose shares it has.
    pub node: NodePublicKey,
    /// The size of the lock's file, which limits what a peer can make the node download.
    pub lock_bytes: usize,
    /// A hash of the recovery keys that open it.
    pub recipients: Root,
}

impl Label {
    /// Whether a node with these locks keeps this parcel among `all` that it has.
    ///
    /// A parcel of a former lock stays until its operator has given one of the present lock. If the new shares were lost before that,
    /// the former ones may be the only way to the keys.
    pub fn is_kept(&self, all: &[Label], present: &LockSummary, next: Option<&LockSummary>) -> bool {
        let is_replaced = all.iter().any(|other| other.node == self.node && other.is_of(present));
        self.is_of(present)
            || next.is_some_and(|next| self.is_of(next))
            || (present.nodes.contains(&self.node) && !is_replaced)
    }

    /// Whether it is of this lock, and of one of its operators.
    pub fn is_of(&self, lock: &LockSummary) -> bool {
        self.generation.lock == lock.hash && lock.nodes.contains(&self.node)
    }
}

/// A parcel with a valid signature of the node on its label. Its JSON is the same on the wire and on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Unverified")]
pub struct Parcel(Unverified);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Unverified {
    label: Label,
    #[serde(with = "const_hex::serde")]
    content: Vec<u8>,
    #[serde(with = "const_hex::serde")]
    signature: Vec<u8>,
}

impl TryFrom<Unverified> for Parcel {
    type Error = &'static str;

    fn try_from(read: Unverified) -> Result<Parcel, &'static str> {
        let is_signed = read.label.node.verify(&digest(&read.label, &read.content), &read.signature);
        if !is_signed {
            return Err("its signature does not fit");
        }
        Ok(Parcel(read))
    }
}

impl Parcel {
    /// Signs encrypted shares with the key of the label's node.
    pub fn sign(label: Label, content: Vec<u8>, key: &NodeKey) -> Parcel {
        Parcel(Unverified { signature: key.sign(&digest(&label, &content)).to_vec(), label, content })
    }

    /// `None` if this is no parcel, or a damaged one. It may have gone through an editor or a mail program.
    pub fn parse(json: &[u8]) -> Option<Parcel> {
        cluster::text::from_json(json).ok()
    }

    /// Its encoding.
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a parcel always makes JSON")
    }

    /// What it says about itself.
    pub fn label(&self) -> Label {
        self.0.label
    }

    /// The encrypted shares.
    pub fn content(&self) -> &[u8] {
        &self.0.content
    }
}

fn digest(label: &Label, content: &[u8]) -> [u8; 32] {
    let label = serde_json::to_vec(label).expect("a label always makes JSON");
    hash_bytes(&[DOMAIN, &label, content].concat())
}
