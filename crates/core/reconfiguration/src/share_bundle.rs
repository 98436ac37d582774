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

/// The maximum number of backups whose public keys a node remembers. Beyond that, it keeps the keys of its first backup and of its latest
/// ones.
///
/// After a resharing, the node encrypts its new key shares to these keys and stores the result with its peers. Each backup contains its own
/// private key, so even an old backup can recover the new shares.
const MOST_KEYS: usize = 16;

/// Identifies a cluster lock, and gives its place in the cluster's sequence of locks.
///
/// Every new lock either replaces the key shares or adds validators. A removal or an import counts as replacing the shares. So of two
/// locks, the newer one is the lock whose key shares started signing later. If both started in the same epoch, the newer lock is the one
/// with more validators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Generation {
    /// The hash of the cluster lock. A *generation* is one lock in a cluster's history, since each change of its operators, key shares or
    /// validators creates a new lock.
    pub lock: Root,
    /// Identifies the set of key shares that this cluster lock uses ([`Lock::shares_hash`]). It changes with a resharing, but not when
    /// validators are added.
    pub shares: Root,
    /// The last epoch in which the previous key shares could sign. This cluster lock's shares sign from the following epoch. `None` if the
    /// node had no earlier shares.
    pub last_old_epoch: Option<Epoch>,
    /// The number of validators in the cluster lock. Adding validators is the only change that creates a new lock but keeps the key shares.
    /// So of two locks with the same shares, the one with more validators is newer.
    pub validators: usize,
}

impl Generation {
    /// Summarises `lock` by its hash, the hash of its public key shares, and its validator count, so that it can be ordered among the
    /// cluster's other locks.
    ///
    /// `last_old_epoch` is the last epoch in which the previous key shares could sign, or `None` if there were none. A later epoch means a
    /// newer lock.
    pub fn of(lock: &Lock, last_old_epoch: Option<Epoch>) -> Generation {
        Generation {
            lock: lock.lock_hash,
            shares: lock.shares_hash(),
            last_old_epoch,
            validators: lock.validators.len(),
        }
    }

    /// Whether a node that runs the cluster lock `present` may move to the lock `self`.
    ///
    /// The node may already have proof that the cluster has moved on to new key shares. In that case, `present_expiry` is the last epoch in
    /// which the shares of `present` may sign.
    ///
    /// - If both locks have the same shares, `self` is newer only if it adds validators. `present_expiry` must also be `None`, because
    ///   otherwise `self` is outdated too.
    /// - If the shares differ, the shares of `self` must start signing later than those of `present` did, and after `present_expiry`.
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
        are_shares_newer && is_free_of_overlap
    }

    /// Chooses which encrypted copy of its key shares a restored node should fetch from a peer. `self` describes the backup's cluster lock,
    /// and `offered` describes the peer's copies.
    ///
    /// Returns the newest of the copies that are newer than the backup, as decided by `Generation::replaces`.
    ///
    /// A newer copy does not prove that the backup is outdated. The copy may come from an abandoned key ceremony, while the cluster still
    /// signs with the backup's shares. So a copy is chosen only if `proofs` shows that the backup's lock was replaced.
    ///
    /// Returns `None` if there is neither a newer copy nor such a proof.
    ///
    /// # Errors
    /// The peer has a newer copy but there is no proof, or there is a proof but the peer has no newer copy.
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
    /// The hash of the cluster lock that the node was using when it made this key's backup.
    pub lock: Root,
}

/// The public encryption keys of a node's backups, oldest first. Each backup holds the matching private key.
///
/// A backup made before a resharing lacks the new key shares. So the node encrypts its new shares to these keys, and its peers store the
/// encrypted copy. A node restored from that backup can fetch the copy and decrypt it.
///
/// Only `phalanx backup` adds a key. Keys are never taken from a peer, or from an encrypted copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryKeys(Vec<RecoveryKey>);

impl RecoveryKeys {
    /// Whether the list has no keys. Each backup has an encryption key, and the node needs at least one to encrypt a copy of its key shares
    /// for its peers to store.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds the public key of a new backup. The node will encrypt future key shares to it, so that the backup can recover them from peers.
    ///
    /// If there are then more than `MOST_KEYS` keys, drops the second oldest, so that the operator's very first backup keeps working.
    pub fn add(&mut self, key: RecoveryKey) {
        self.0.push(key);
        if self.0.len() > MOST_KEYS {
            self.0.remove(1);
        }
    }

    /// Returns the public keys of the backups that may decrypt the copy of this node's key shares that peers store. `lock` is the hash of
    /// the shares' cluster lock.
    ///
    /// A backup made under `lock` is normally left out, because it already contains the shares. Its keystores may have their own
    /// passphrase, which the peers' copy would let the backup's holder bypass.
    ///
    /// That risk is accepted if no other backup is left and the peers already store a copy (`has_bundle`). This happens after `phalanx
    /// backup --only-this` revokes the earlier backups. The revoked backups can still decrypt the existing copy, so a new copy must
    /// overwrite it.
    pub fn recipients(&self, lock: Root, has_bundle: bool) -> Vec<&str> {
        let has_backup_of_other_lock = self.0.iter().any(|key| key.lock != lock);
        let must_overwrite_old_bundle = has_bundle && !has_backup_of_other_lock;
        self.0
            .iter()
            .filter(|key| must_overwrite_old_bundle || key.lock != lock)
            .map(|key| key.recipient.as_str())
            .collect()
    }

    /// Serialises the recovery public keys as JSON, for storing on disk. Each backup of the node creates one key pair, and the private key
    /// goes into that backup.
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("texts always make JSON")
    }
}

/// Hashes a list of public encryption keys.
///
/// A node's peers store an encrypted copy of its key shares, labelled with the hash of the keys that it was encrypted to. The node compares
/// hashes to notice that its list of encryption keys has changed.
pub fn recipients_hash(recipients: &[&str]) -> Root {
    Root(hash_bytes(recipients.join(" ").as_bytes()))
}

/// The unencrypted header of a share bundle, the encrypted copy of a node's key shares that its peers store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Label {
    /// Identifies the cluster lock that the encrypted key shares belong to, and orders it relative to the cluster's other locks.
    pub generation: Generation,
    pub node: NodePublicKey,
    /// The size of the cluster lock's file, in bytes. A node that fetches the lock from a peer accepts up to twice this size, because the
    /// peer's copy may be formatted differently.
    pub lock_bytes: usize,
    /// A hash of the public keys to which the key shares are encrypted. Each backup of the shares' owner contains a private key, so the
    /// hash identifies the backups that can decrypt the shares.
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

    /// Whether the encrypted key shares that this label describes are for the cluster lock `lock`, and belong to one of that lock's nodes.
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

/// The fields of a `ShareBundle`, a node's signed and encrypted copy of its key shares. The signature may not have been verified yet.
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

    /// Returns the JSON in which this encrypted copy of the key shares is sent to peers and stored on disk.
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a share bundle always makes JSON")
    }

    /// Returns the unencrypted header (the `Label`), which says whose key shares these are and which cluster lock they belong to.
    pub fn label(&self) -> Label {
        self.0.label
    }

    pub fn content(&self) -> &[u8] {
        &self.0.content
    }
}

fn digest(label: &Label, content: &[u8]) -> [u8; 32] {
    let label = serde_json::to_vec(label).expect("a label always makes JSON");
    hash_bytes(&[DOMAIN, &label, content].concat())
}
