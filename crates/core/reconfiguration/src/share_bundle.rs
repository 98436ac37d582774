//! A *share bundle* is an encrypted copy of a node's new key shares (docs/protocol/recovery.md). The node's peers store the bundle. The
//! decryption key exists only in backups that the node made before it got those shares.
//!
//! A bundle also states the epoch after which its shares take over. The node signs the whole bundle, so a peer can withhold it, but cannot
//! forge it or change that epoch.

use cluster::hash::hash_bytes;
use cluster::{Lock, NodeKey, NodePublicKey};
use eth::{Epoch, Root};
use serde::{Deserialize, Serialize};

use crate::replacement::{LockSummary, ReplacementProofs};

/// The domain separator for share bundle signatures.
const DOMAIN: &[u8] = b"phalanx parcel 1";

/// The maximum size of a share bundle's JSON, which is enough for 30,000 validators.
pub const MAX_BYTES: usize = 2_000_000;

/// The maximum number of recovery keys that a node keeps. Each backup has one, to which the node encrypts its later key shares. The node
/// keeps the keys of its first backup and of its latest backups.
const MOST_KEYS: usize = 16;

/// Identifies a cluster lock and orders it relative to the cluster's other locks.
///
/// Locks are ordered first by `last_old_epoch`, the epoch after which their key shares took over, and then by `validators`. This works
/// because every new lock either has new key shares, which take over later than the previous ones did, or has more validators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Generation {
    /// The hash of the cluster lock. Each lock in the cluster's history is one generation.
    pub lock: Root,
    /// The hash of the lock's key shares ([`Lock::shares_hash`]).
    pub shares: Root,
    /// The epoch after which this lock's key shares took over from the shares that they replaced. `None` if the node had no earlier shares.
    pub last_old_epoch: Option<Epoch>,
    /// The number of validators in the lock.
    pub validators: usize,
}

impl Generation {
    /// Returns the identity of `lock` and its position in the cluster's sequence of locks. `last_old_epoch` is the last epoch in which the
    /// previous key shares could sign.
    pub fn of(lock: &Lock, last_old_epoch: Option<Epoch>) -> Generation {
        Generation {
            lock: lock.lock_hash,
            shares: lock.shares_hash(),
            last_old_epoch,
            validators: lock.validators.len(),
        }
    }

    /// Whether a node may switch from its current cluster lock, `present`, to the lock that `self` identifies. `present_expiry` is the last
    /// epoch in which the current key shares may sign, if enough operators have reported one.
    ///
    /// - If both locks have the same key shares, `self` must have more validators, and the shares must have no expiry.
    /// - Otherwise the shares of `self` must be newer, and must take over only after `present_expiry` if that is known. `self` must also
    ///   have at least as many validators.
    pub fn replaces(&self, present: &Generation, present_expiry: Option<Epoch>) -> bool {
        if self.shares == present.shares {
            // Both locks have the same key shares. Adopt `self` only if it adds validators and the shares have no last epoch.
            let do_shares_expire = present_expiry.is_some();
            return self.validators > present.validators && !do_shares_expire;
        }
        // A generation's key shares start to sign after its `last_old_epoch`. So a higher epoch means newer shares. For the first
        // generation, `last_old_epoch` is `None`.
        let are_shares_newer = self.last_old_epoch > present.last_old_epoch;
        // The key shares of `self` must start to sign only after the present shares expire. Skip this check if that expiry is unknown.
        let is_free_of_overlap = present_expiry.is_none_or(|expiry| self.last_old_epoch >= Some(expiry));
        self.validators >= present.validators && are_shares_newer && is_free_of_overlap
    }

    /// For a node restored from a backup, chooses the newest usable share bundle, an encrypted copy of newer key shares. `self` identifies
    /// the cluster lock in the backup. `offered` lists the bundles that one peer stores for the node.
    ///
    /// Returns `None` if the backup appears to be up to date: the peer has no newer bundle, and `proofs` does not show that the backup's
    /// lock was replaced.
    ///
    /// # Errors
    /// The reason why this peer's bundles cannot be used.
    pub fn choose(
        &self,
        offered: &[Label],
        proofs: &ReplacementProofs,
    ) -> Result<Option<Generation>, &'static str> {
        let generations = offered.iter().map(|label| label.generation);
        let usable = generations.filter(|generation| generation.replaces(self, proofs.last_epoch()));
        let newest = usable.max_by_key(|generation| (generation.last_old_epoch, generation.validators));
        let proven_change = proofs.replacement();
        if proven_change.is_none() {
            // A newer bundle alone proves nothing. Its key shares may come from an abandoned ceremony, in which case the cluster still
            // signs with the restored shares.
            if newest.is_some() {
                return Err("the peer has a share bundle, but no proof that the cluster has changed");
            }
            return Ok(None);
        }
        if offered.is_empty() {
            return Err("the peer has no share bundle for this node");
        }
        if newest.is_none() {
            return Err("the peer has only an outdated share bundle");
        }
        Ok(newest)
    }
}

/// The public key of a backup. Share bundles are encrypted to it, so that a node restored from that backup can decrypt them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryKey {
    /// The public key, as a recipient string of the age encryption format.
    pub recipient: String,
    /// The hash of the cluster lock in the backup that holds the matching private key.
    pub lock: Root,
}

/// The public keys to which a node encrypts the copies of its key shares that peers store, oldest first. Each matching private key is in
/// one of the node's backups.
///
/// Only `phalanx backup` adds a key. Keys never come from peers or share bundles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryKeys(Vec<RecoveryKey>);

impl RecoveryKeys {
    /// Whether the list is empty, so that the node knows of no backup to which it could encrypt its key shares.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds the recovery key of a new backup. If there are too many keys, drops the second oldest. The oldest key is kept, so that the
    /// first backup stays usable.
    pub fn add(&mut self, key: RecoveryKey) {
        self.0.push(key);
        if self.0.len() > MOST_KEYS {
            self.0.remove(1);
        }
    }

    /// Returns the public keys to which the share bundle for `lock` is encrypted, one per backup.
    ///
    /// Backups of `lock` itself are normally left out. They already hold these shares, protected by the keystores' passphrase. A thief who
    /// stole such a backup could otherwise decrypt the bundle, and so bypass the passphrase.
    ///
    /// The exception is when a bundle already exists (`has_bundle`), and this list has only backups of `lock`. The existing bundle was
    /// encrypted to older backups that have since been discarded. Anyone who finds one of those could still decrypt the bundle, so it must
    /// be overwritten. The backups of `lock` are the only recipients left for that.
    pub fn recipients(&self, lock: Root, has_bundle: bool) -> Vec<&str> {
        let has_backup_of_other_lock = self.0.iter().any(|key| key.lock != lock);
        let must_overwrite_old_bundle = has_bundle && !has_backup_of_other_lock;
        self.0
            .iter()
            .filter(|key| must_overwrite_old_bundle || key.lock != lock)
            .map(|key| key.recipient.as_str())
            .collect()
    }

    /// Serializes the recovery keys as JSON, for storing on disk.
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("texts always make JSON")
    }
}

/// Hashes the public keys to which a share bundle, a copy of a node's key shares, is encrypted. The bundle's unencrypted header (`Label`)
/// holds this hash, so the node can tell when the recipients have changed.
pub fn recipients_hash(recipients: &[&str]) -> Root {
    Root(hash_bytes(recipients.join(" ").as_bytes()))
}

/// The unencrypted header of a share bundle, the encrypted copy of a node's key shares that its peers store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Label {
    /// Identifies the cluster lock that the bundle's key shares belong to, and orders it relative to the cluster's other locks.
    pub generation: Generation,
    /// The node whose key shares the bundle contains.
    pub node: NodePublicKey,
    /// The size of the lock's file. A node that fetches the lock from a peer downloads at most twice this many bytes.
    pub lock_bytes: usize,
    /// A hash of the recovery keys that can decrypt the bundle.
    pub recipients: Root,
}

impl Label {
    /// Whether to keep the share bundle with this label, an encrypted copy of the key shares of the node `self.node`. `present` and `next`
    /// are the storing node's current and next locks. `all` lists the bundles that it stores.
    ///
    /// A bundle for a previous lock might be the only backup of its owner's key shares. So it is kept until the owner sends a bundle for
    /// the current lock, or leaves the cluster.
    pub fn is_kept(&self, all: &[Label], present: &LockSummary, next: Option<&LockSummary>) -> bool {
        let is_replaced = all.iter().any(|other| other.node == self.node && other.is_of(present));
        let is_senders_only_backup = present.nodes.contains(&self.node) && !is_replaced;
        let is_for_present_or_next_lock = self.is_of(present) || next.is_some_and(|next| self.is_of(next));
        is_for_present_or_next_lock || is_senders_only_backup
    }

    /// Whether the share bundle belongs to `lock`, and to one of that lock's operators.
    pub fn is_of(&self, lock: &LockSummary) -> bool {
        self.generation.lock == lock.hash && lock.nodes.contains(&self.node)
    }
}

/// An encrypted copy of a node's key shares, signed by that node. Its JSON is the same on the wire and on disk.
///
/// Deserializing verifies the signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Unverified")]
pub struct ShareBundle(Unverified);

/// The fields of a share bundle whose signature may not have been verified yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Unverified {
    label: Label,
    #[serde(with = "const_hex::serde")]
    content: Vec<u8>,
    #[serde(with = "const_hex::serde")]
    signature: Vec<u8>,
}

impl TryFrom<Unverified> for ShareBundle {
    type Error = &'static str;

    fn try_from(read: Unverified) -> Result<ShareBundle, &'static str> {
        let is_signed = read.label.node.verify(&digest(&read.label, &read.content), &read.signature);
        if !is_signed {
            return Err("its signature is invalid");
        }
        Ok(ShareBundle(read))
    }
}

impl ShareBundle {
    /// Creates a bundle by signing the label and the encrypted shares. `key` must belong to `label.node`.
    pub fn sign(label: Label, content: Vec<u8>, key: &NodeKey) -> ShareBundle {
        ShareBundle(Unverified { signature: key.sign(&digest(&label, &content)).to_vec(), label, content })
    }

    /// Parses a share bundle and verifies its signature. Returns `None` for a corrupt bundle or other data. Still accepts a bundle if an
    /// editor or a mail program has changed its text encoding.
    pub fn parse(json: &[u8]) -> Option<ShareBundle> {
        cluster::text::from_json(json).ok()
    }

    /// Serializes the bundle as JSON.
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a share bundle always makes JSON")
    }

    /// Returns the bundle's unencrypted header.
    pub fn label(&self) -> Label {
        self.0.label
    }

    /// Returns the encrypted shares.
    pub fn content(&self) -> &[u8] {
        &self.0.content
    }
}

fn digest(label: &Label, content: &[u8]) -> [u8; 32] {
    let label = serde_json::to_vec(label).expect("a label always makes JSON");
    hash_bytes(&[DOMAIN, &label, content].concat())
}
