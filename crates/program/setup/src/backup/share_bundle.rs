//! Creates and opens *share bundles*. A bundle holds a node's current key shares in encrypted form. Each backup of the node contains a
//! recovery key that decrypts the bundle, so a node that is restored from an older backup can still get its current shares.
//! `reconfiguration::share_bundle` defines the bundle format, and decides which bundles a node accepts.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use cluster::{Lock, NodeKey, NodePublicKey};
use custody::{NodeShares, RecoverySecret, handover};
use error_help::Explanation;
use eth::{Epoch, Root};
use reconfiguration::share_bundle::{Generation, Label, MAX_BYTES, ShareBundle};
use serde::{Deserialize, Serialize};
use slashing::{Interchange, ValidatorHistory};
use store::names;
use store::recovery::{self, RecoveryKey, RecoveryKeys};

use super::content::Backup;
use super::error::Error;

const WRONG_LOCK: &str = "it belongs to a different cluster lock. The bundle's file name ends with the first characters of the matching lock hash";

const OLD_BACKUP_HAS_NO_RECOVERY_KEY: &str =
    "the backup was made by an earlier release and has no key for decrypting share bundles";

const TOO_MANY_VALIDATORS_FOR_ONE_BUNDLE: &str = "the cluster has too many validators for a share bundle";

/// The decrypted contents of a share bundle. A share bundle is an encrypted copy of a node's key shares, from which the node can recover
/// them after a restore from an older backup.
///
/// This type does not implement `Debug`, because it holds key shares.
pub struct Content {
    /// The node's key shares, one per validator, in the order in which the cluster lock lists the validators.
    pub shares: NodeShares,
    /// The network addresses of the cluster's nodes. Each map key is a node's public identity key, in hex with a `0x` prefix.
    pub addresses: BTreeMap<String, Vec<String>>,
    /// The key shares of the validators that have left the cluster, for each removal.
    pub removed: Vec<(Removal, NodeShares)>,
}

/// Describes the key shares of one removal in a bundle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removal {
    /// The hash of the last lock that listed the validators. The lock itself is too large for a bundle, and comes from a peer.
    pub lock: Root,
    pub lock_bytes: usize,
    pub last_epoch: Option<Epoch>,
    pub shares: usize,
    #[serde(flatten)]
    pub departure: store::lock_rotation::Departure,
}

/// The JSON that follows the current key shares.
#[derive(Serialize, Deserialize)]
struct Appendix {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    removed: Option<SealedRemovals>,
    #[serde(flatten)]
    addresses: BTreeMap<String, Vec<String>>,
}

#[derive(Serialize, Deserialize)]
struct SealedRemovals {
    removals: Vec<Removal>,
    /// The shares of all removals in a row. Key shares leave `custody` only encrypted.
    #[serde(with = "const_hex::serde")]
    shares: Vec<u8>,
}

impl SealedRemovals {
    fn seal(removed: Vec<(Removal, NodeShares)>, recipients: &[&str]) -> Option<SealedRemovals> {
        let (mut removals, mut all) = (Vec::new(), NodeShares::default());
        for (removal, shares) in removed {
            removals.push(removal);
            all.append(shares);
        }

        let shares = all.seal_for(recipients, b"null").filter(|_| !removals.is_empty())?;
        Some(SealedRemovals { removals, shares })
    }

    fn open(self, secret: &RecoverySecret) -> Option<Vec<(Removal, NodeShares)>> {
        let count = self.removals.iter().map(|removal| removal.shares).fold(0, usize::saturating_add);
        let (mut all, ()) = NodeShares::unseal(&self.shares, secret, count)?;
        self.removals
            .into_iter()
            .map(|removal| all.take_first(removal.shares).map(|shares| (removal, shares)))
            .collect()
    }
}

impl Content {
    /// Encrypts these key shares and peer addresses into a `ShareBundle`, and signs it with the node's identity key. `recipients` are the
    /// public recovery keys to encrypt to. Their secret keys are in the node's backups.
    ///
    /// # Errors
    /// No recovery key is valid, or the cluster has too many validators for one bundle.
    pub fn seal(
        self,
        lock: &Lock,
        generation: Generation,
        recipients: &[&str],
        key: &NodeKey,
    ) -> Result<ShareBundle, Error> {
        // The peers' addresses are encrypted together with the shares.
        let appendix =
            Appendix { removed: SealedRemovals::seal(self.removed, recipients), addresses: self.addresses };
        let appendix = serde_json::to_vec(&appendix).expect("texts always make JSON");
        let content = self
            .shares
            .seal_for(recipients, &appendix)
            .ok_or(Error::ShareBundle("the recovery keys are corrupt".into()))?;
        let label = Label {
            generation,
            node: key.public_key(),
            lock_bytes: lock.to_json().len(),
            recipients: reconfiguration::share_bundle::recipients_hash(recipients),
        };
        let bundle = ShareBundle::sign(label, content, key);
        if bundle.to_json().len() > MAX_BYTES {
            Err(Error::ShareBundle(TOO_MANY_VALIDATORS_FOR_ONE_BUNDLE.into()))
        } else {
            Ok(bundle)
        }
    }
}

/// What a restored node needs to check and decrypt a share bundle, mainly the cluster lock and the decryption key from its backup.
///
/// The cluster may have replaced the node's key shares since the backup was made. A share bundle is an encrypted copy of those newer
/// shares.
pub struct Recovering<'a> {
    /// The cluster lock that was restored from the backup. The cluster may have replaced this lock since.
    pub lock: &'a Lock,
    /// The position of the restored cluster lock in the cluster's history, used to tell whether another lock is newer. Each resharing or
    /// addition of validators creates a new lock, called a *generation*.
    pub generation: Generation,
    /// The last epoch in which the restored key shares may sign, if the cluster has replaced them since the backup. `None` until the node
    /// has received proof of that replacement, which states the epoch.
    pub last_epoch: Option<Epoch>,
    pub node: NodePublicKey,
    /// The private key, stored in the node's backup, that decrypts share bundles (encrypted copies of the node's newer key shares).
    pub secret: &'a RecoverySecret,
}

impl Recovering<'_> {
    /// Decrypts `bundle`, an encrypted copy of key shares, with the key from the backup that this node was restored from. First checks in
    /// the bundle's header that the shares belong to this node and are newer than the backup.
    ///
    /// Use [`Recovering::open`] to also check the shares against their cluster lock.
    ///
    /// # Errors
    /// [`Error::ShareBundle`]: the bundle belongs to another node, is outdated, or was not encrypted for this backup.
    pub fn decrypt(&self, bundle: &ShareBundle) -> Result<Content, Error> {
        let Label { generation, node, .. } = bundle.label();
        if node != self.node {
            // Bundle files are named by operator number, so the error can say which file to fetch.
            return Err(Error::ShareBundle(
                "it belongs to another operator. Use the file with your operator number in the current cluster"
                    .into(),
            ));
        }
        // The label must name a cluster lock that is newer than the restored lock.
        if !generation.replaces(&self.generation, self.last_epoch) {
            return Err(Error::ShareBundle("it is outdated, or not newer than the backup".into()));
        }
        let opened = NodeShares::unseal(bundle.content(), self.secret, generation.validators);
        let content = |(shares, Appendix { removed, addresses })| {
            let removed = removed.map_or(Some(Vec::new()), |sealed| sealed.open(self.secret))?;
            Some(Content { shares, addresses, removed })
        };
        opened.and_then(content).ok_or(Error::ShareBundle(
            Explanation::new("it was not encrypted for this backup")
                .help("Restore your first or your latest backup"),
        ))
    }

    /// Decrypts `bundle`, an encrypted copy of this node's key shares, and checks the shares against their cluster lock, `new_lock`.
    ///
    /// # Errors
    ///
    /// - [`Recovering::decrypt`] fails.
    /// - `new_lock` is invalid, or the bundle was created for another lock.
    /// - The validators in `new_lock` differ from those in the backup's lock, `self.lock`, in a way that no change explains.
    /// - The bundle does not hold exactly the key shares that `new_lock` lists for this node.
    pub fn open(&self, bundle: &ShareBundle, new_lock: &Lock) -> Result<Content, Error> {
        let content = self.decrypt(bundle)?;
        let generation = bundle.label().generation;
        // Check that the bundle was created for `new_lock`.
        let generation_of_new_lock = Generation::of(new_lock, generation.last_old_epoch);
        if generation_of_new_lock != generation {
            return Err(Error::ShareBundle(WRONG_LOCK.into()));
        }
        new_lock
            .verify_all_but_wallets()
            .map_err(|_| Error::ShareBundle("its cluster lock is corrupt".into()))?;
        if !continues_validators(self.lock, new_lock) {
            return Err(Error::ShareBundle("it belongs to a cluster with different validators".into()));
        }
        let position = new_lock.share_index(&self.node).ok().map(|share| usize::from(share.number()) - 1);
        // Gives `None` if the lock does not list this node. The comparison below then fails.
        let own_share_of = |validator: &cluster::Validator| {
            position.and_then(|index| validator.shares.get(index)).map(|share| share.0)
        };
        let shares_in_lock = new_lock.validators.iter().map(own_share_of);
        let shares_in_bundle = content.shares.public_keys().map(Some);
        if !shares_in_lock.eq(shares_in_bundle) {
            return Err(Error::ShareBundle(
                "its key shares do not match those listed for this node in the cluster lock".into(),
            ));
        }
        Ok(content)
    }

    /// Returns the slashing protection history to import before the restored node switches to the cluster lock `new_lock`. `bundle` is the
    /// encrypted copy of the node's key shares for `new_lock`.
    ///
    /// - If the shares were replaced since the backup, and `bundle` states the old shares' last epoch, the history forbids signing up to
    ///   and including that epoch. This applies to every validator in `new_lock`.
    /// - Otherwise, as when `new_lock` merely adds validators, the history only states that the added validators have never signed.
    ///
    /// The history does not cover what the node signed between the backup and the restore. The node asks its peers about those signatures
    /// before it signs again.
    pub fn history(&self, bundle: &ShareBundle, new_lock: &Lock, slots_per_epoch: u64) -> Interchange {
        let generation = bundle.label().generation;
        let keys = new_lock.validators.iter().map(|validator| validator.group_key);
        let shares_hash_in_bundle = generation.shares;
        let shares_hash_in_backup = self.generation.shares;
        let has_new_shares = shares_hash_in_bundle != shares_hash_in_backup;
        if has_new_shares && let Some(last) = generation.last_old_epoch {
            // The new shares must sign only after the last epoch of the old shares.
            return handover::initial_history(keys, last, slots_per_epoch);
        }
        // The ledger already has the history of the existing validators. Only the added validators need an entry, which says that they have
        // never signed.
        let added = keys.skip(self.lock.validators.len());
        let empty_histories = added.map(|key| ValidatorHistory {
            pubkey: key.0,
            signed_blocks: Vec::new(),
            signed_attestations: Vec::new(),
        });
        // A zero genesis validators root means that the history names no network.
        Interchange::new(Root::ZERO, empty_histories.collect())
    }
}

/// Whether changes can have led from the validators of `before` to those of `after`. Without a removal, they can only append validators.
fn continues_validators(before: &Lock, after: &Lock) -> bool {
    match after.definition.removals().cmp(&before.definition.removals()) {
        Ordering::Less => false,
        Ordering::Equal => {
            let mut pairs = before.validators.iter().zip(&after.validators);
            before.validators.len() <= after.validators.len()
                && pairs.all(|(old, new)| old.group_key == new.group_key)
        }
        Ordering::Greater => before.definition.original_uuid() == after.definition.original_uuid(),
    }
}

impl Backup {
    /// Creates a recovery key, with which a node restored from this backup can decrypt copies of its newer key shares. The secret key is
    /// stored only in the backup. The public key is added to the node's `keys`.
    pub fn add_recovery_key(&mut self, keys: &mut RecoveryKeys) {
        let (recipient, secret) = RecoverySecret::new_recovery_key();
        keys.add(RecoveryKey { recipient, lock: self.manifest.lock_hash });
        self.files.insert(names::RECOVERY_KEYS.to_owned(), keys.to_json().into());
        self.files.insert(names::RECOVERY_SECRET.to_owned(), secret);
    }

    /// Checks `bundle`, an encrypted copy of key shares that are newer than this backup, against their cluster lock `new_lock`. Then adds
    /// both to the files that will be restored. The restored node switches to them when it starts, without having to fetch them from a
    /// peer.
    ///
    /// # Errors
    /// The backup is damaged or has no key for decrypting such bundles, or [`Recovering::open`] rejects the bundle.
    pub fn add_bundle(&mut self, bundle: &ShareBundle, new_lock: &Lock) -> Result<(), Error> {
        let (lock, node) = self.membership()?;
        let secret_file = self
            .file(names::RECOVERY_SECRET)
            .ok_or(Error::ShareBundle(OLD_BACKUP_HAS_NO_RECOVERY_KEY.into()))?;
        // The bundle must be newer than the key shares in the backup. The file `SHARES_BEGIN` says when those shares began to sign.
        let generation =
            recovery::parse_generation(self.file(names::SHARES_BEGIN).unwrap_or_default(), &lock);
        let secret = RecoverySecret::parse(secret_file);
        let recovering = Recovering { lock: &lock, generation, last_epoch: None, node, secret: &secret };
        // Open the bundle only to check it. The restored node decrypts it again.
        recovering.open(bundle, new_lock)?;
        // The `BROUGHT_*` files hold what the operator has supplied by hand.
        self.files.insert(names::SUPPLIED_SHARE_BUNDLE.to_owned(), bundle.to_json().into());
        self.files.insert(names::BROUGHT_LOCK.to_owned(), new_lock.to_json().into());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shares_of_removed_validators_travel_in_the_appendix() {
        let (recipient, secret) = RecoverySecret::new_recovery_key();
        let shares = |node: usize| NodeShares::from(fixtures::cluster().nodes[node].shares.clone());
        let count = fixtures::cluster().nodes[0].shares.len();
        let removal = |byte| Removal {
            lock: Root([byte; 32]),
            lock_bytes: 9,
            last_epoch: Some(Epoch(7)),
            shares: count,
            departure: Default::default(),
        };

        let sealed =
            SealedRemovals::seal(vec![(removal(1), shares(0)), (removal(2), shares(1))], &[&recipient]);
        let json =
            serde_json::to_string(&Appendix { removed: sealed, addresses: BTreeMap::new() }).expect("JSON");
        let first = format!(
            r#"{{"lock":"0x{}","lock_bytes":9,"last_epoch":"7","shares":{count},"removals":0,"validators":[]}}"#,
            "01".repeat(32)
        );
        assert!(json.starts_with(&format!(r#"{{"removed":{{"removals":[{first},"#)), "{json}");

        let Appendix { removed, .. } = serde_json::from_str(&json).expect("an appendix");
        let opened = removed.and_then(|sealed| sealed.open(&RecoverySecret::parse(&secret)));
        assert!(opened == Some(vec![(removal(1), shares(0)), (removal(2), shares(1))]));

        let earlier: Appendix = serde_json::from_str(r#"{"0x02":["a:1"]}"#).expect("the format of 0.9.0");
        assert_eq!((earlier.removed.is_none(), earlier.addresses.len()), (true, 1));
    }

    #[test]
    fn a_bundles_lock_may_lack_validators_only_after_a_removal_in_the_same_cluster() {
        let before = fixtures::cluster().lock;
        let mut shortened = before.clone();
        shortened.validators.pop();
        assert!(continues_validators(&shortened, &before) && !continues_validators(&before, &shortened));

        let mut after = before.clone();
        after.validators.remove(0);
        assert!(!continues_validators(&before, &after));

        after.definition.remove_validators(&[0].into());
        assert!(continues_validators(&before, &after) && !continues_validators(&after, &before));

        after.definition.uuid.insert(0, 'x');
        assert!(!continues_validators(&before, &after));
    }
}
