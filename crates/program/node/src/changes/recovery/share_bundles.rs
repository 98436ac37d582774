//! Creates this node's share bundles (encrypted copies of its key shares) and sends them to its peers. Also stores the peers' bundles.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster::NodePublicKey;
use cluster::words::count;
use eth::Root;
use parking_lot::Mutex;
use qbft::PeerIndex;
use reconfiguration::LockSummary;
use reconfiguration::share_bundle::{Label, ShareBundle};
use store::share_bundles::ShareBundleStore;
use store::{lock_rotation, names};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::block_in_place;
use tokio::time::Instant;

use super::messages::{PART_BYTES, Recipient, RecoveryState, Request};
use crate::changes::context::Context;
use crate::changes::locks::Locks;
use crate::keeper::{request, share_bundle};

/// The minimum interval between writes of a peer's share bundle (the encrypted copy of its key shares). Without it, a peer could slow down
/// the disk, which the slashing protection database also uses.
const MIN_WRITE_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct ShareBundles {
    context: Arc<Context>,
    me: NodePublicKey,
    locks: Arc<Locks>,
    /// Notifies subscribers whenever this node has created a new share bundle, which is an encrypted copy of its key shares.
    pub(super) sealed: watch::Sender<()>,
    store: Mutex<ShareBundleStore>,
    /// When each share bundle (an encrypted copy of a node's key shares) was last written. Keyed by the owner's node key and the hash of
    /// the cluster lock that the shares belong to.
    written: Mutex<BTreeMap<(NodePublicKey, Root), Instant>>,
    /// For each peer, the headers of this node's share bundles (encrypted copies of its key shares) that the peer claims to store.
    receipts: Mutex<BTreeMap<PeerIndex, Vec<Label>>>,
    /// True if a peer was found to store a share bundle of this node, which is an encrypted copy of this node's key shares.
    ///
    /// A backup of this node contains a secret key that can decrypt such a bundle. When the operator discards the backup, the node must
    /// overwrite the bundle at its peers, so the node needs to know that a bundle exists. Normally the copy on its own disk shows that. A
    /// restored node has no such copy, and relies on this flag.
    peer_has_our_bundle: AtomicBool,
}

impl ShareBundles {
    pub(super) fn open(context: Arc<Context>, locks: Arc<Locks>) -> ShareBundles {
        ShareBundles {
            me: context.key.public_key(),
            locks,
            sealed: watch::Sender::default(),
            store: Mutex::new(ShareBundleStore::open(&context.config.data)),
            written: Mutex::default(),
            receipts: Mutex::default(),
            peer_has_our_bundle: AtomicBool::new(false),
            context,
        }
    }

    pub(crate) fn labels(&self) -> Vec<Label> {
        self.store.lock().all()
    }

    /// Returns true if a peer is known to store an encrypted copy of this node's key shares.
    pub(crate) fn peer_has_our_bundle(&self) -> bool {
        self.peer_has_our_bundle.load(Ordering::Relaxed)
    }

    fn label(&self, node: &NodePublicKey, lock: Root) -> Option<Label> {
        self.store.lock().labels(node).into_iter().find(|label| label.generation.lock == lock)
    }

    /// Builds the `RecoveryState` to send to `node`. It lists:
    ///
    /// - the encrypted copies of that node's key shares that we store;
    /// - the cluster locks for which we accept such copies: our current lock, and the one that we are due to switch to, if any.
    pub(super) fn recovery_state(&self, node: &NodePublicKey) -> RecoveryState {
        let locks = self.locks.summaries().iter().map(|own| own.hash).collect();
        RecoveryState { share_bundles: self.store.lock().labels(node), locks, ..RecoveryState::default() }
    }

    /// Stores the encrypted copy of its key shares that the peer `from` has sent, so that the peer can recover them later. Returns `None`
    /// if the copy is rejected or cannot be written.
    pub(super) fn store_peer_bundle(&self, from: &NodePublicKey, bundle: &ShareBundle) -> Option<()> {
        let label = bundle.label();
        let mut written_at = self.written.lock();
        // Only the bundle's owner may send it, because another node could replay an older bundle.
        if label.node != *from {
            return None;
        }
        // The bundle must belong to this node's current or next lock.
        let lock = self.locks.summaries().into_iter().find(|summary| label.is_of(summary))?;
        // Limit the rate of writes, so that a peer cannot keep the disk busy.
        let was_written_recently =
            written_at.get(&(*from, lock.hash)).is_some_and(|time| time.elapsed() < MIN_WRITE_INTERVAL);
        if was_written_recently {
            return None;
        }
        written_at.insert((*from, lock.hash), Instant::now());
        let owner = lock.position(from)?;
        let result = self.store.lock().put(owner, bundle);
        if let Err(error) = result {
            tracing::warn!(topic = "backup", %error, "Failed to save a peer's encrypted share bundle");
            return None;
        }
        Some(())
    }

    pub(super) fn get(&self, node: &NodePublicKey, lock: Root) -> Option<ShareBundle> {
        self.store.lock().get(node, lock)
    }

    /// Returns up to `PART_BYTES` of the cluster lock file with this hash, starting at `offset`.
    ///
    /// `node` needs the cluster lock to use its share bundle (an encrypted copy of its key shares). Returns `None` unless we store such a
    /// bundle of `node` for that lock.
    pub(super) fn lock_part(&self, node: &NodePublicKey, hash: Root, offset: u64) -> Option<Vec<u8>> {
        // A bundle also needs the earlier locks that listed its removed validators.
        let is_operator_with_bundle =
            self.locks.summaries().iter().any(|own| self.label(node, own.hash).is_some());
        if self.label(node, hash).is_none() && !is_operator_with_bundle {
            return None;
        }
        let data = &self.context.config.data;
        let is_next_lock = self.locks.next().is_some_and(|(next, _)| next.lock_hash == hash);
        let path = if hash == self.locks.present.summary.hash {
            data.lock().to_owned()
        } else if is_next_lock {
            self.context.lock_rotation().output().join(names::LOCK)
        } else {
            lock_rotation::archive_directory(data, hash).join(names::LOCK)
        };
        let mut file = File::open(path).ok()?;
        file.seek(SeekFrom::Start(offset)).ok()?;
        let mut part = Vec::new();
        file.take(PART_BYTES as u64).read_to_end(&mut part).ok()?;
        Some(part)
    }

    /// Checks whether a peer stores a share bundle (an encrypted copy of key shares) made by this node, and if so sets
    /// `peer_has_our_bundle`. Downloads the bundle to verify its signature. Does nothing if this node already knows of such a bundle.
    ///
    /// This node's backups can decrypt the bundle. So when the operator discards a backup, the node must replace the bundle with one that
    /// the discarded backup cannot decrypt. A restored node has no local copy of its bundle, and would otherwise not know that there is one
    /// to replace.
    pub(super) async fn detect_own_bundle(&self, recipient: Recipient<'_>, peer_state: &RecoveryState) {
        let knows_of_own_bundle =
            self.peer_has_our_bundle() || self.label(&self.me, self.locks.present.summary.hash).is_some();
        if knows_of_own_bundle {
            return;
        }
        let Some(label) = peer_state.share_bundles.first() else { return };
        let Some(json) = recipient.send(&Request::ShareBundle(label.generation.lock)).await else { return };
        // `parse` also verifies the bundle's signature.
        let Some(bundle) = ShareBundle::parse(&json) else { return };
        if bundle.label().node == self.me {
            self.peer_has_our_bundle.store(true, Ordering::Relaxed);
        }
    }

    /// Sends encrypted copies of this node's key shares to a peer, and records which copies the peer stores. There is one copy per cluster
    /// lock.
    ///
    /// `peer_state` is the peer's latest response. It shows which locks the peer accepts copies for, and which copies it already has.
    pub(super) async fn send_bundles(&self, recipient: Recipient<'_>, peer_state: &RecoveryState) {
        let accepted_locks =
            self.locks.summaries().into_iter().filter(|lock| peer_state.locks.contains(&lock.hash));
        let own_labels: Vec<Label> =
            accepted_locks.filter_map(|lock| self.label(&self.me, lock.hash)).collect();
        let mut stored_at_peer = Vec::new();
        for label in own_labels {
            let mut is_stored = peer_state.share_bundles.contains(&label);
            if !is_stored {
                is_stored = self.send_bundle(recipient, &label).await;
            }
            if is_stored {
                stored_at_peer.push(label);
            }
        }
        self.receipts.lock().insert(recipient.peer, stored_at_peer);
    }

    /// Asks a peer to store the encrypted copy of this node's key shares that `label` identifies. Returns true if the peer confirms that it
    /// has stored the copy.
    async fn send_bundle(&self, peer: Recipient<'_>, label: &Label) -> bool {
        let Some(bundle) = block_in_place(|| self.get(&self.me, label.generation.lock)) else { return false };
        peer.send(&Request::Keep(Box::new(bundle))).await.is_some()
    }

    /// Deletes the share bundles, which are encrypted copies of a node's key shares, that are no longer needed. A bundle for an earlier
    /// cluster lock is deleted once the node whose shares it holds has sent one for the current lock, or has left the cluster.
    pub(crate) fn sweep(&self) {
        let mut store = self.store.lock();
        store.sweep(
            &self.locks.present.summary,
            self.locks.next().as_ref().map(|(_, next)| &next.lock.summary),
        );
    }

    /// Encrypts this node's key shares into a share bundle, and stores the bundle on disk. This can be slow.
    ///
    /// `hash` identifies the cluster lock that the shares belong to: the current lock or the next one.
    ///
    /// `recipients` are the public keys to encrypt to, which the caller chooses. Each of this node's backups has its own key pair, and
    /// contains the secret key. So a node restored from one of the chosen backups can decrypt the bundle.
    pub(crate) fn seal(
        &self,
        hash: Root,
        recipients: &[String],
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let next_with_hash = self.locks.next().filter(|(lock, _)| lock.lock_hash == hash);
        let bundle = if let Some((next_lock, next_facts)) = next_with_hash {
            // Read the next lock's keystores directly. That works because the node is not sandboxed while a next lock exists.
            share_bundle::seal(
                &self.context.config,
                &self.context.key,
                (&next_lock, next_facts.lock.generation),
                share_bundle::Shares::Next,
                recipients,
            )?
        } else {
            self.request_sealing(recipients)?
        };
        tracing::info!(
            topic = "backup",
            backups = recipients.len(),
            "Saving an encrypted copy of the current key shares, so that a node restored from an older backup can recover them"
        );
        let position = self.own_position_in(hash).ok_or("this node is not part of that cluster lock")?;
        self.store.lock().put(position, &bundle)?;
        self.sealed.send_replace(());
        Ok(())
    }

    fn own_position_in(&self, lock_hash: Root) -> Option<PeerIndex> {
        let summary = self.locks.summaries().into_iter().find(|summary| summary.hash == lock_hash)?;
        summary.position(&self.me)
    }

    /// Requests a share bundle: an encrypted copy of this node's current key shares. The request goes to the keeper, the only process that
    /// holds the key shares.
    ///
    /// The bundle is encrypted to `recipients`, the `age` public keys of the node's backups.
    fn request_sealing(
        &self,
        recipients: &[String],
    ) -> Result<ShareBundle, Box<dyn std::error::Error + Send + Sync>> {
        let request = request::Request::Seal(recipients.to_vec());
        let response = Handle::current().block_on(self.context.keeper.request(request))?;
        let request::Response::ShareBundle(json) = response else {
            return Err("the key process returned no share bundle".into());
        };
        Ok(ShareBundle::parse(json.as_bytes()).ok_or("the key process returned a corrupt share bundle")?)
    }

    /// Returns status text on whether the operator's older backups still work. They work if a peer stores a share bundle, an encrypted copy
    /// of this node's latest key shares, for the restored node to fetch. The text says how many peers do.
    ///
    /// `labels` has the headers of the bundles on this node's disk. Returns `None` if they include none with this node's own shares for the
    /// cluster lock `latest`.
    pub(crate) fn text(&self, latest: &LockSummary, labels: &[Label]) -> Option<String> {
        let label = *labels.iter().find(|label| label.node == self.me && label.is_of(latest))?;
        let receipts = self.receipts.lock();
        let peers = self
            .context
            .peers
            .iter()
            .filter(|peer| peer.public_key != self.me && latest.nodes.contains(&peer.public_key));
        let (keeping, lacking): (BTreeSet<_>, BTreeSet<_>) = peers
            .map(|peer| peer.index)
            .partition(|peer| receipts.get(peer).is_some_and(|kept| kept.contains(&label)));
        let mut text = format!(
            "Your older backups {}. They need an encrypted bundle of your latest key shares, which is stored on {} of {}.",
            if keeping.is_empty() { "may not work yet" } else { "still work" },
            keeping.len(),
            count(keeping.len() + lacking.len(), "peer")
        );
        if !lacking.is_empty() {
            let names: Vec<String> =
                lacking.into_iter().map(|peer| self.context.host.operator(peer)).collect();
            text += &not_confirmed_by(&names);
        }
        Some(text)
    }
}

/// Returns a sentence for the operator saying that these peers have not confirmed that they store an encrypted copy of this node's key
/// shares.
fn not_confirmed_by(peers: &[String]) -> String {
    format!(" Not yet confirmed by {}: a peer must be online and run Phalanx.", peers.join(", "))
}
