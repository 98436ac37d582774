//! A *share bundle* is an encrypted copy of a node's new key shares, stored by its peers (docs/protocol/recovery.md). It lets the node
//! recover those shares from a backup that was made before they existed. Only the node's backups hold the decryption key.
//!
//! A bundle also states the epoch after which the new shares sign in place of the old ones. The node signs the whole bundle, so a peer can
//! withhold it, but cannot forge it or change that epoch.

use cluster::hash::hash_bytes;
use cluster::{Lock, NodeKey, NodePublicKey};
use eth::{Epoch, Root};
use serde::{Deserialize, Serialize};

use crate::replacement::{LockSummary, ReplacementProofs};

/// The domain separator for a node's signature on a share bundle, the encrypted copy of its key shares that peers store.
const DOMAIN: &[u8] = b"phalanx parcel 1";

/// The maximum size of a share bundle's JSON, which is enough for 30,000 validators.
pub const MAX_BYTES: usize = 2_000_000;

/// The maximum number of backup public keys that a node keeps. Each backup has its own key pair. The node encrypts new key shares to the
/// public keys, so that it can recover them with an older backup.
///
/// At the limit, the node keeps the keys of its first backup and of its latest backups.
const MOST_KEYS: usize = 16;

/// Identifies a cluster lock, with the data needed to tell whether it is newer than another lock of the same cluster.
///
/// Every new lock either replaces the key shares or adds validators. So the newer lock is the one whose shares start signing later (a
/// higher `last_old_epoch`). If that is equal, it is the one with more validators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Generation {
    /// The hash of the cluster lock. A *generation* is one lock in a cluster's history, since each change of its operators, key shares or
    /// validators creates a new lock.
    pub lock: Root,
    /// Identifies the set of key shares that this cluster lock uses ([`Lock::shares_hash`]). It changes with a resharing, but not when
    /// validators are added.
    pub shares: Root,
    /// The epoch after which this lock's key shares took over from the shares that they replaced. `None` if the node had no earlier shares.
    pub last_old_epoch: Option<Epoch>,
    /// The number of validators in the cluster lock. Of two locks with the same key shares, the one with more validators is newer.
    pub validators: usize,
}

impl Generation {
    /// Extracts the hashes and validator count of `lock`, so that it can be compared with older and newer cluster locks. `last_old_epoch`
    /// is the last epoch in which the previous key shares could sign, or `None` if there were none.
    pub fn of(lock: &Lock, last_old_epoch: Option<Epoch>) -> Generation {
        Generation {
            lock: lock.lock_hash,
            shares: lock.shares_hash(),
            last_old_epoch,
            validators: lock.validators.len(),
        }
    }

    /// Whether the cluster lock that `self` identifies may replace the node's current lock, `present`. `present_expiry` is the last epoch
    /// in which the current key shares may sign, if the operators have proven one.
    ///
    /// - With the same key shares, `self` must add validators, and `present_expiry` must be `None`.
    /// - With different key shares, `self` must have at least as many validators. Its shares must start signing later than the current ones
    ///   did, and after `present_expiry` if that is set.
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

    /// Chooses which newer key shares a node should recover after a restore from backup. `self` identifies the cluster lock in the backup.
    /// `offered` describes the encrypted copies of this node's shares (share bundles) that one peer stores. The newest usable copy wins.
    ///
    /// Returns `None` if the backup appears to be up to date: the peer has no newer copy, and `proofs` does not show that the backup's
    /// cluster lock was replaced.
    ///
    /// # Errors
    /// The reason why this peer's copies cannot be used.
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
    /// Whether the node knows no backup's public encryption key. It then cannot encrypt copies of its key shares for its peers to store.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a new backup's public encryption key, to which the node will encrypt its later key shares. If there are then more than
    /// `MOST_KEYS` keys, drops the second oldest. The oldest is kept, so that the first backup stays usable.
    pub fn add(&mut self, key: RecoveryKey) {
        self.0.push(key);
        if self.0.len() > MOST_KEYS {
            self.0.remove(1);
        }
    }

    /// Returns the public keys with which to encrypt this node's key shares, so that peers can store a copy. `lock` is the hash of the
    /// shares' cluster lock. Each matching private key is in one of the node's backups.
    ///
    /// Backups made under `lock` are left out. They already hold these shares, protected by a passphrase, and a thief could bypass it by
    /// decrypting the peers' copy.
    ///
    /// The exception is when the operator has discarded all other backups, and a copy already exists (`has_bundle`). That copy must be
    /// encrypted again with the remaining keys, so that a discarded backup can no longer decrypt it.
    pub fn recipients(&self, lock: Root, has_bundle: bool) -> Vec<&str> {
        let has_backup_of_other_lock = self.0.iter().any(|key| key.lock != lock);
        let must_overwrite_old_bundle = has_bundle && !has_backup_of_other_lock;
        self.0
            .iter()
            .filter(|key| must_overwrite_old_bundle || key.lock != lock)
            .map(|key| key.recipient.as_str())
            .collect()
    }

    /// Serialises the public keys of the node's backups as JSON, for storing on disk.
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
    /// A hash of the public keys to which the key shares are encrypted. Each key belongs to one of the node's backups.
    pub recipients: Root,
}

impl Label {
    /// Whether a node should keep storing the encrypted copy of key shares that this header describes. `present` and `next` are the storing
    /// node's current and upcoming cluster locks. `all` has the headers of all the copies that it stores.
    ///
    /// A copy for either lock is kept. A copy for an earlier lock might be the only backup of its owner's shares. So it is kept until the
    /// owner sends a copy for the current lock, or leaves the cluster.
    pub fn is_kept(&self, all: &[Label], present: &LockSummary, next: Option<&LockSummary>) -> bool {
        let is_replaced = all.iter().any(|other| other.node == self.node && other.is_of(present));
        let is_senders_only_backup = present.nodes.contains(&self.node) && !is_replaced;
        let is_for_present_or_next_lock = self.is_of(present) || next.is_some_and(|next| self.is_of(next));
        is_for_present_or_next_lock || is_senders_only_backup
    }

    /// Whether the encrypted key shares under this header are for the cluster lock `lock`, and belong to a node listed in that lock.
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
    /// Signs `content`, a node's encrypted key shares, together with their unencrypted header `label`. `key` must belong to `label.node`.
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
