//! The recovery protocol, which updates a node that missed a cluster change or was restored from an old backup (docs/protocol/recovery.md).
//! Current and past nodes of the cluster exchange:
//!
//! - proofs that a cluster lock was replaced, which consist of the operators' signed reports of the change;
//! - *share bundles*, which are encrypted copies of a node's key shares that its peers store for it.
//!
//! Connected peers use their existing connection, even if their key shares belong to different cluster locks.
//!
//! Other nodes may refuse a regular connection, because their cluster lock no longer lists this node, or does not list it yet. This node
//! reaches them through a *visit*: a short connection under a second libp2p identity, derived from its regular one.
//!
//! Proofs travel in both directions in each exchange, because sometimes only one of the two nodes can dial the other.

mod catch_up;
mod messages;
mod share_bundles;
mod visits;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::NodePublicKey;
use futures::future::join_all;
use net::joining::{Host, Query};
use net::{HostConfig, PeerConfig};
use parking_lot::Mutex;
use qbft::PeerIndex;
use reconfiguration::Evidence;
use retry::Backoff;
use tokio::sync::mpsc;
use tokio::task::block_in_place;
use tokio::time::sleep;

use self::catch_up::CatchUp;
use self::messages::{LIMITS, Recipient, RecoveryState, Request, SUBPROTOCOL};
use self::share_bundles::ShareBundles;
use super::context::Context;
use super::locks::Locks;

/// The initial backoff between queries or connection attempts to a peer. It doubles after each attempt.
///
/// The query backoff is reset when the peer reconnects, or when this node has something new to send: an encrypted copy of its key shares,
/// or proof that the cluster has moved to a newer cluster lock.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);

/// The longest interval between checks with a connected peer for a cluster change that either node has missed. Each check may also transfer
/// encrypted copies of key shares.
///
/// For a node restored from a backup, this also limits the interval between attempts to reach disconnected peers.
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// The interval between those checks while the node rests. A peer that has news sends it at once.
const RESTING_INTERVAL: Duration = Duration::from_secs(300);

const FORGED_REPLACEMENT_PROOF: &str = "Ignoring a peer's invalid proof that a cluster lock was replaced";

/// The shared state of the protocol that updates outdated nodes. Peers prove to such a node that its cluster lock was replaced, and send it
/// the encrypted copy of its newer key shares that they store for it.
pub(super) struct RecoveryProtocol {
    pub(super) context: Arc<Context>,
    pub(super) locks: Arc<Locks>,
    pub(super) share_bundles: ShareBundles,
    pub(super) catch_up: CatchUp,
    /// The nodes that have sent forged evidence that a cluster lock was replaced. This node logs a warning about such a sender, and uses
    /// this set to warn only once per sender.
    forgers: Mutex<BTreeSet<NodePublicKey>>,
}

/// Runs the recovery protocol until the task is aborted. Through it, a node that missed a cluster change learns that its cluster lock is
/// outdated.
///
/// Serves requests and queries the connected peers. Also keeps trying to reach disconnected peers and removed operators over separate
/// short-lived connections.
pub(super) async fn run(recovery: Arc<RecoveryProtocol>) {
    let (peers, node_keys) = recovery.admit_visitors();
    // The carrier lets this protocol reuse the node's connections. A node that has missed a cluster change has other key shares than its
    // peers, but must still reach them. `with_recovery_links` allows that.
    let carrier = Some(recovery.context.host.carrier().with_recovery_links());
    let subprotocol = Some(net::Subprotocol { name: SUBPROTOCOL.to_owned(), carrier });
    let config = HostConfig { peers, subprotocol, ..recovery.context.subprotocol_host(SUBPROTOCOL) };
    let (host, queries) = match Host::start_with(config, LIMITS).await {
        Ok(started) => started,
        Err(error) => {
            tracing::warn!(topic = "change", %error, "Unable to check whether this node's cluster lock has been replaced");
            return;
        }
    };
    let requesting =
        join_all(recovery.peers().map(|peer| recovery.keep_syncing(Recipient { host: &host, peer })));
    tokio::join!(
        recovery.serve(queries, node_keys),
        requesting,
        recovery.keep_visiting(),
        recovery.keep_informing_removed()
    );
}

impl RecoveryProtocol {
    /// Creates the state of the recovery protocol, which updates nodes that missed a cluster change. This can be slow, because it loads the
    /// share bundles (encrypted copies of nodes' key shares) from disk.
    ///
    /// Also checks for a bundle that the operator supplied with `phalanx restore --parcel`. If that is for a newer cluster lock, its key
    /// shares are decrypted and stored, so that the node can switch to that lock.
    pub(super) fn open(context: Arc<Context>) -> RecoveryProtocol {
        let locks = Arc::new(Locks::open(&context.config.data, &context.lock));
        let catch_up = CatchUp::new(Arc::clone(&context), locks.present.generation);
        catch_up.adopt_supplied_bundle();
        RecoveryProtocol {
            share_bundles: ShareBundles::open(Arc::clone(&context), Arc::clone(&locks)),
            catch_up,
            locks,
            forgers: Mutex::default(),
            context,
        }
    }

    fn peers(&self) -> impl Iterator<Item = PeerIndex> {
        self.context.peers.iter().map(|peer| peer.index).filter(|peer| *peer != self.context.me)
    }

    /// Allows current and past cluster nodes to connect as *visitors*, which can only exchange data about missed cluster changes.
    ///
    /// Two nodes with different cluster locks may reject each other's identity key, for example if one node was removed. So each node also
    /// has a visitor key, derived from its identity key. Current nodes get visitor access too, because this node may be the one that was
    /// removed.
    ///
    /// Returns the peer list with an extra entry for each visitor key, and a map from every peer index to the owner's identity key.
    fn admit_visitors(&self) -> (Vec<PeerConfig>, BTreeMap<PeerIndex, NodePublicKey>) {
        let mut peers = self.context.peers.clone();
        let mut node_keys: BTreeMap<_, _> = peers.iter().map(|peer| (peer.index, peer.public_key)).collect();
        let known_nodes = self.context.proofs.watch().borrow().nodes();
        // Visitors get the indices after those of the cluster.
        let free_indices = (0..=u8::MAX).skip(peers.len()).map(PeerIndex);
        for (index, node) in free_indices.zip(known_nodes) {
            let visitor_key = node.visitor();
            // One key must not get two indices.
            let is_listed = peers.iter().any(|peer| peer.public_key == visitor_key);
            if is_listed {
                continue;
            }
            self.context.host.carrier().admit_visitor(net::peer_id(&visitor_key));
            peers.push(PeerConfig { index, public_key: visitor_key, addresses: Vec::new(), name: None });
            node_keys.insert(index, node);
        }
        (peers, node_keys)
    }

    /// Responds to other nodes' requests, for example for a newer cluster lock or an encrypted copy of their key shares. `nodes` maps each
    /// peer index to that node's identity key.
    async fn serve(&self, mut queries: mpsc::Receiver<Query>, nodes: BTreeMap<PeerIndex, NodePublicKey>) {
        while let Some(query) = queries.recv().await {
            let Some(sender) = nodes.get(&query.from) else { continue };
            if let Some(response) = block_in_place(|| self.handle(sender, &query.bytes)) {
                query.respond(response);
            }
        }
    }

    /// Handles one JSON-encoded `Request` from the node whose identity key is `from`. Returns the encoded response, or `None` if the
    /// request is malformed or rejected.
    fn handle(&self, from: &NodePublicKey, request: &[u8]) -> Option<Vec<u8>> {
        match serde_json::from_slice(request).ok()? {
            // The peer wants to know whether `locks` were replaced. Respond with this node's replacement proofs, and in turn list the locks
            // for which this node has no proof.
            Request::State(locks) => {
                let own_proofs = self.context.proofs.watch().borrow().clone();
                let evidence = own_proofs.evidence(&locks);
                let locks_without_proof = own_proofs.locks_to_query();
                serde_json::to_vec(&RecoveryState {
                    evidence,
                    unsettled: locks_without_proof,
                    ..self.share_bundles.recovery_state(from)
                })
                .ok()
            }
            // The peer delivers proofs that locks were replaced.
            Request::Proofs(evidence) => {
                self.store_evidence(from, &evidence);
                Some(Vec::new())
            }
            // The peer wants this node to store its share bundle.
            Request::Keep(bundle) => self.share_bundles.store_peer_bundle(from, &bundle).map(|()| Vec::new()),
            Request::ShareBundle(lock) => self.share_bundles.get(from, lock).map(|bundle| bundle.to_json()),
            Request::Lock { hash, offset } => self.share_bundles.lock_part(from, hash, offset),
        }
    }

    /// Keeps exchanging recovery data with one peer. Never returns. The nodes exchange:
    ///
    /// - proofs that a cluster change has replaced a cluster lock;
    /// - encrypted copies of this node's key shares, which the peer stores for this node.
    ///
    /// An exchange starts when the peer connects, when this node gets a new proof, and when this node encrypts a new copy. Otherwise the
    /// exchange repeats at growing intervals.
    async fn keep_syncing(&self, recipient: Recipient<'_>) {
        let mut proofs = self.context.proofs.watch();
        let mut own_bundles = self.share_bundles.sealed.subscribe();
        let mut backoff = Backoff::new(INITIAL_BACKOFF, MAX_BACKOFF);
        loop {
            // This waits until the peer is connected.
            let connection = recipient.host.session(recipient.peer, None).await;
            self.exchange_state(recipient).await;
            // Sleep at least `INITIAL_BACKOFF`. After that, a new connection, proof or share bundle cuts the backoff short.
            sleep(INITIAL_BACKOFF).await;
            let delay = backoff.next_delay();
            let remaining_backoff = async {
                sleep(delay - INITIAL_BACKOFF).await;
                if delay == MAX_BACKOFF {
                    store::ticks::while_resting(RESTING_INTERVAL - delay).await;
                }
            };
            let reconnected = recipient.host.session(recipient.peer, Some(connection));
            tokio::select! {
                _ = reconnected => backoff.reset(),
                _ = proofs.changed() => backoff.reset(),
                _ = own_bundles.changed() => backoff.reset(),
                () = remaining_backoff => {}
            }
        }
    }

    /// Runs one round of the recovery protocol with a peer:
    ///
    /// 1. Each node sends the other any missing proofs that a cluster lock is outdated.
    /// 2. If this node was restored from an old backup, it downloads the encrypted copy of its newer key shares that the peer stores.
    /// 3. This node uploads any encrypted copy of its own key shares that the peer should store and does not have yet.
    async fn exchange_state(&self, recipient: Recipient<'_>) {
        let node = self.context.peers[usize::from(recipient.peer.0)].public_key;
        let Some(response) = self.exchange_proofs(recipient, &node).await else { return };
        self.catch_up.adopt_offered_bundle(recipient, &response.share_bundles).await;
        self.share_bundles.detect_own_bundle(recipient, &response).await;
        self.share_bundles.send_bundles(recipient, &response).await;
    }

    /// Exchanges with a peer the operators' signed reports which prove that a cluster change has replaced a cluster lock. First requests
    /// the reports that this node is missing, then sends those that the peer is missing.
    ///
    /// Returns the peer's response to the first request, or `None` if there was no valid response.
    async fn exchange_proofs(&self, peer: Recipient<'_>, node: &NodePublicKey) -> Option<RecoveryState> {
        let locks_without_proof = self.context.proofs.watch().borrow().locks_to_query();
        let request_for_proofs = Request::State(locks_without_proof);
        let json = peer.send(&request_for_proofs).await?;
        let response: RecoveryState = serde_json::from_slice(&json).ok()?;
        block_in_place(|| self.store_evidence(node, &response.evidence));
        let wanted_by_peer = &response.unsettled;
        let requested_proofs = self.context.proofs.watch().borrow().proofs_for(wanted_by_peer);
        if let Some(proofs) = requested_proofs {
            // `Request::Proofs` delivers the proofs. A failure can be ignored. If the peer still lacks the proofs, the next exchange sends
            // them again.
            peer.send(&Request::Proofs(proofs)).await;
        }
        Some(response)
    }

    /// Verifies and stores `evidence`, the signed reports in which operators state that a cluster change has replaced a cluster lock. Logs
    /// a warning the first time that the peer `from` sends a forged report.
    fn store_evidence(&self, from: &NodePublicKey, evidence: &Evidence) {
        if evidence.reports.is_empty() {
            return;
        }
        // `add_evidence` verifies the reports. A report that fails the check counts as forged.
        let outcome = self.context.proofs.add_evidence(evidence);
        if outcome.is_ok() {
            return;
        }
        let is_first_forgery = self.forgers.lock().insert(*from);
        if is_first_forgery {
            let sender = self.context.peers.iter().find(|member| member.public_key == *from);
            let sender_name = match sender {
                Some(member) => self.context.host.operator(member.index),
                None => from.to_string(),
            };
            tracing::warn!(topic = "change", peer = sender_name, "{FORGED_REPLACEMENT_PROOF}");
        }
    }
}
