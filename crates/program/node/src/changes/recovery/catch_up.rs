//! Brings a node up to date after a restore from an old backup. The node fetches the current cluster lock, and recovers its key shares from
//! a share bundle (an encrypted copy that its peers store).

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use cluster::Lock;
use custody::{KeystoreDirectory, Passphrase, Protection, RecoverySecret};
use eth::Root;
use parking_lot::Mutex;
use reconfiguration::share_bundle::{Generation, Label, ShareBundle};
use setup::backup::share_bundle::{Recovering, Removal};
use store::directory::NodeFiles;
use store::exits::ExitStore;
use store::lock_rotation::RemovedShares;
use store::{backups, cluster_files, names};
use tokio::task::block_in_place;

use super::messages::{PART_BYTES, Recipient, Request};
use crate::changes::addresses;
use crate::changes::context::Context;

const FETCH_FROM_SOURCE_FAILED: &str = "Failed to get newer key shares from this source";

type Failure = Box<dyn std::error::Error + Send + Sync>;

pub(crate) struct CatchUp {
    context: Arc<Context>,
    generation: Generation,
    has_caught_up: bool,
    /// The latest failure to get newer key shares from each source. The map key names the source: a peer, or a local file with an encrypted
    /// backup.
    failures: Mutex<BTreeMap<String, String>>,
}

impl CatchUp {
    pub(super) fn new(context: Arc<Context>, generation: Generation) -> CatchUp {
        let data = &context.config.data;
        CatchUp {
            generation,
            has_caught_up: backups::has_caught_up(data, context.lock.lock_hash),
            failures: Mutex::default(),
            context,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.context.config.data.path(name)
    }

    /// Returns true if this node would accept a share bundle (an encrypted copy of its key shares) with newer shares. Two conditions must
    /// hold:
    ///
    /// - The node has the decryption key, which comes from a restored backup.
    /// - The node is not already moving to a new cluster lock, so no directory for such a lock exists.
    pub(super) fn wants_bundle(&self) -> bool {
        self.path(names::RECOVERY_SECRET).exists() && !self.context.lock_rotation().directory().exists()
    }

    /// Returns true if this node's cluster lock is provably outdated: enough operators have signed a statement that a cluster change
    /// replaced it.
    fn is_lock_replaced(&self) -> bool {
        self.context.proofs.watch().borrow().replacement().is_some()
    }

    /// Returns true if this node may switch to the cluster lock named in `label`, the header of an encrypted copy of key shares.
    ///
    /// - With the same key shares, that lock must add validators. The shares must have no known expiry.
    /// - With different shares, that lock must have at least as many validators. Its shares must start signing later than the current
    ///   shares did, and after their expiry if that is known.
    ///
    /// An expiry is known if enough operators have signed reports that state the current shares' last epoch.
    fn is_newer(&self, label: &Label) -> bool {
        // If the peers have proven a last epoch for our shares, the bundle's shares must start after it.
        let proven_last_epoch = self.context.proofs.watch().borrow().last_epoch();
        label.generation.replaces(&self.generation, proven_last_epoch)
    }

    /// Calls `work` with everything needed to decrypt the key shares that this node received after its backup was made. This includes the
    /// secret recovery key, which came with the restored backup and is read from disk here.
    fn with_secret<T>(&self, work: impl FnOnce(&Recovering<'_>) -> Result<T, Failure>) -> Result<T, Failure> {
        let context = &self.context;
        let secret = RecoverySecret::read(&self.path(names::RECOVERY_SECRET))?;
        let last_epoch = context.proofs.watch().borrow().last_epoch();
        let node = context.key.public_key();
        work(&Recovering {
            lock: &context.lock,
            generation: self.generation,
            last_epoch,
            node,
            secret: &secret,
        })
    }

    /// Decrypts the share bundle (an encrypted copy of this node's key shares) that the operator passed to `restore --parcel`, and stores
    /// the shares to replace the outdated ones. Does nothing unless they belong to a later cluster lock than the node's current one.
    pub(super) fn adopt_supplied_bundle(&self) {
        let Ok(bundle) = store::share_bundles::read(&self.path(names::SUPPLIED_SHARE_BUNDLE)) else { return };
        if !self.is_newer(&bundle.label()) {
            return;
        }
        let adopt_with_lock =
            || self.adopt(&bundle, &cluster_files::load_lock(&self.path(names::BROUGHT_LOCK))?, &[]);
        if let Err(error) = adopt_with_lock() {
            self.note_failure("the file passed to `restore --parcel`".to_owned(), &error);
        }
    }

    /// Downloads the newest of the encrypted copies of this node's key shares that a peer has `offered`. Stores the decrypted shares and
    /// their cluster lock for the node to switch to.
    ///
    /// Even that copy may be outdated if the cluster has changed again. The node still switches to it, and fetches a newer one afterwards.
    pub(super) async fn adopt_offered_bundle(&self, recipient: Recipient<'_>, offered: &[Label]) {
        if !self.wants_bundle() {
            return;
        }
        let chosen = self.generation.choose(offered, &self.context.proofs.watch().borrow());
        let outcome = match chosen {
            Ok(None) => return,
            Ok(Some(newest)) => self.fetch(recipient, newest).await,
            Err(why) => Err(why.into()),
        };
        if let Err(error) = outcome {
            self.note_failure(self.context.host.operator(recipient.peer), &error);
        }
    }

    /// Downloads from `peer` the cluster lock that `generation` identifies, and the encrypted copy of this node's key shares for that lock.
    /// Stores the lock and the decrypted shares for the node to switch to.
    async fn fetch(&self, peer: Recipient<'_>, generation: Generation) -> Result<(), Failure> {
        let lock_hash = generation.lock;
        let json = peer
            .send(&Request::ShareBundle(lock_hash))
            .await
            .ok_or("the peer is withholding the share bundle, or its copy is corrupt")?;
        let bundle = ShareBundle::parse(&json).ok_or("the peer sent a corrupt share bundle")?;
        // The lock can be large, so it is downloaded only if the bundle can be decrypted.
        let removals = block_in_place(|| self.lacking_removals(&bundle))?;
        let lock_json = download_lock(peer, lock_hash, bundle.label().lock_bytes).await?;

        let mut earlier_locks = Vec::new();
        for removal in removals {
            let json = download_lock(peer, removal.lock, removal.lock_bytes).await.unwrap_or_default();
            earlier_locks.extend(block_in_place(|| {
                Lock::parse(&json).ok().filter(|lock| lock.verify_all_but_wallets().is_ok())
            }));
        }

        block_in_place(|| {
            let lock = Lock::parse(&lock_json).map_err(|_| "the peer sent a corrupt cluster lock")?;
            self.adopt(&bundle, &lock, &earlier_locks)
        })
    }

    /// Decrypts the bundle, and returns the removals in it whose key shares this node lacks.
    fn lacking_removals(&self, bundle: &ShareBundle) -> Result<Vec<Removal>, Failure> {
        let content = self.with_secret(|opener| Ok(opener.decrypt(bundle)?))?;
        Ok(content
            .removed
            .into_iter()
            .map(|(removal, _)| removal)
            .filter(|removal| self.lacks(removal))
            .collect())
    }

    /// The shares of a removal from the restored lock itself are among the node's keystores, and the switch keeps them.
    fn lacks(&self, removal: &Removal) -> bool {
        let Context { config, lock, .. } = &*self.context;
        removal.lock != lock.lock_hash && !RemovedShares::of(&config.data, removal.lock).directory.exists()
    }

    /// Decrypts the key shares in `bundle`, and stores them on disk with `next`, the cluster lock that they belong to. This is how a node
    /// that was restored from an outdated backup catches up with its cluster.
    ///
    /// The node restarts with `next` as soon as the decrypted shares may sign. It then runs the same slashing safety checks as after any
    /// restore.
    ///
    /// `earlier_locks` are the last ones that listed the bundle's removed validators.
    fn adopt(&self, bundle: &ShareBundle, next: &Lock, earlier_locks: &[Lock]) -> Result<(), Failure> {
        // A bundle from another peer may have been adopted in the meantime.
        if !self.wants_bundle() {
            return Ok(());
        }
        let Context { config, lock: present, key, spec, .. } = &*self.context;
        let (content, history) = self.with_secret(|recovering| {
            let content = recovering.open(bundle, next)?;
            Ok((content, recovering.history(bundle, next, spec.slots_per_epoch)))
        })?;
        let files = NodeFiles {
            lock: next,
            // This field matters only for deposit files, and a recovery writes none.
            new_validators: 0,
            network: &setup::ceremony::network_of_chain(
                present.definition.fork_version,
                spec.genesis.genesis_time,
            ),
            key,
            shares: &content.shares,
            history: Some(&history),
            // All keystores are encrypted with the same derived key, so the node can decrypt them quickly when it starts.
            protection: Protection::Pbkdf2,
            passphrase: self.prepare_directory_and_choose_passphrase()?,
        };
        for (removal, shares) in content.removed.iter().filter(|(removal, _)| self.lacks(removal)) {
            let lock = earlier_locks.iter().find(|lock| lock.lock_hash == removal.lock);
            let removed = RemovedShares::of(&config.data, removal.lock);
            removed.recover((lock, removal.last_epoch), &removal.departure, shares, files.passphrase)?;

            if let Err(error) = removed.lock() {
                tracing::warn!(topic = "backup", %error, "Recovered the key shares of removed validators without their cluster lock");
            }
        }

        let addresses = addresses::next_file(config, present, &next.operators()?, content.addresses);
        self.context.lock_rotation().recover(present, &files, addresses.as_deref())?;
        tracing::info!(
            topic = "backup",
            "Cluster changed since the backup, recovered the current key shares from an encrypted share bundle"
        );
        // A change that only added validators has kept the existing key shares, so their pending exits stay valid.
        let has_new_shares = next.shares_hash() != self.generation.shares;
        let has_pending_exits = || !ExitStore::partial(&config.data).load().is_empty();
        if has_new_shares && has_pending_exits() {
            tracing::warn!(
                topic = "exit",
                help = "check them with `phalanx exit list`",
                "Pending exits from the backup may not carry over"
            );
        }
        Ok(())
    }

    /// Creates the keystore directory if it is missing, and checks that its keystores can be replaced when the node switches to the next
    /// lock.
    ///
    /// Returns the passphrase for the new keystores: the configured one, or `None` if all current keystores use password files.
    fn prepare_directory_and_choose_passphrase(&self) -> Result<Option<&Passphrase>, Failure> {
        let paths = self.context.config.replaced_paths();
        let passphrase = self.context.config.validator_keys_passphrase.as_ref();
        std::fs::create_dir_all(&paths.keystores)?;
        paths.require_replaceable()?;
        let (present_keystores, _) = KeystoreDirectory::read(&paths.keystores, passphrase)?;
        // Check that the configured passphrase decrypts a present keystore.
        if !present_keystores.accepts_passphrase() {
            return Err(
                "the new keystores need the same passphrase as the current ones, so start the node with that passphrase".into(),
            );
        }
        let (count_with_password_file, count_without_password_file) = present_keystores.own_passwords();
        let has_only_password_files = count_with_password_file > 0 && count_without_password_file == 0;
        Ok(if has_only_password_files { None } else { passphrase })
    }

    /// Remembers why this node could not recover its current key shares from the encrypted copy at `source`, a peer or a file. Logs the
    /// reason if it differs from the previous one.
    fn note_failure(&self, source: String, error: &Failure) {
        let why = error.to_string();
        let previous = self.failures.lock().insert(source.clone(), why.clone());
        if previous.as_ref() != Some(&why) {
            tracing::warn!(topic = "backup", source, why, "{FETCH_FROM_SOURCE_FAILED}");
        }
    }

    /// Returns the status text for a node restored from an old backup: either it still needs newer key shares, or it has caught up. Returns
    /// `None` if neither applies.
    ///
    /// The peers store an encrypted copy of the newer shares. While this node lacks that copy, the text explains how to fetch it manually.
    pub(crate) fn text(&self) -> Option<String> {
        let failures: Vec<String> =
            self.failures.lock().iter().map(|(source, why)| format!(" From {source}: {why}.")).collect();
        let seems_outdated = self.is_lock_replaced() || !failures.is_empty();
        if self.wants_bundle() && seems_outdated {
            // Advise the user to get two files from another operator: that operator's cluster lock, and this node's share bundle.
            return Some(format!(
                "This node is asking its peers for the key shares of a newer cluster lock.{} If none arrive, ask another operator for \
                 their cluster lock and for your encrypted share bundle from their `parcels` directory, then run `phalanx restore` \
                 again with --parcel and --lock-file.",
                failures.concat()
            ));
        }
        if !self.has_caught_up {
            return None;
        }
        Some(
            "This node has caught up after being restored from a backup of an earlier cluster lock."
                .to_owned(),
        )
    }
}

/// Downloads a cluster lock file in chunks, by sending requests to the peer `recipient`. It is the lock for the key shares that this node
/// is recovering, whose bundle gives its hash and size.
async fn download_lock(recipient: Recipient<'_>, hash: Root, bytes: usize) -> Result<Vec<u8>, Failure> {
    // The peer's copy of the lock may be formatted differently, so accept up to twice the size given in the bundle's label.
    let max_bytes = bytes.saturating_mul(2);
    let mut json = Vec::new();
    while json.len() < max_bytes {
        let request = Request::Lock { hash, offset: json.len() as u64 };
        let part = recipient
            .send(&request)
            .await
            .ok_or("the peer did not send the cluster lock for the share bundle")?;
        json.extend(&part);
        let is_last_part = part.len() < PART_BYTES;
        if is_last_part {
            break;
        }
    }
    Ok(json)
}
