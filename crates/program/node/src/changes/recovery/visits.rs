//! Contacts disconnected peers and removed operators, in case one side has missed a cluster change. The nodes exchange proof that a newer
//! cluster lock exists, and peers also exchange encrypted copies of key shares.
//!
//! Each contact is a *visit*: a short connection under a separate libp2p identity, derived from the node's key. It works even if the other
//! node no longer accepts this node as a peer.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::NodePublicKey;
use futures::future::join_all;
use net::joining::Host;
use net::{HostConfig, PeerConfig};
use qbft::PeerIndex;
use retry::Backoff;
use store::learned_addresses::LearnedAddresses;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep, timeout};

use super::messages::{LIMITS, Recipient, SUBPROTOCOL};
use super::{INITIAL_BACKOFF, MAX_BACKOFF, RecoveryProtocol};
use crate::changes::context::Context;

/// The maximum backoff between attempts to reach a disconnected peer, which is usually just offline.
///
/// A node restored from a backup uses the shorter `MAX_VISIT_BACKOFF_IF_RESTORED`. Its key shares may have been replaced since the backup,
/// and it then has to fetch the new ones from a peer.
const MAX_VISIT_BACKOFF: Duration = Duration::from_secs(300);

/// The maximum backoff between attempts to reach a disconnected peer, if this node was restored from a backup.
///
/// The restored key shares may be outdated, and this node then has to fetch newer ones from a peer. So it retries sooner than the usual
/// [`MAX_VISIT_BACKOFF`].
const MAX_VISIT_BACKOFF_IF_RESTORED: Duration = MAX_BACKOFF;

/// The dial timeout for a visit: a short-lived connection to another node, to find out whether either side has an outdated cluster lock.
const DIAL_TIMEOUT: Duration = Duration::from_secs(10);

const PROOF_EXCHANGE_HOST_FAILED: &str = "Failed to exchange cluster lock updates with offline nodes";

impl RecoveryProtocol {
    /// Keeps making short connections (*visits*) to the disconnected peers. Such a peer may be online, but use an older or newer cluster
    /// lock because one side has missed a cluster change. To let that side catch up, the nodes exchange proof of the change, and the
    /// encrypted copies of key shares that they store for each other.
    ///
    /// The delay between rounds of visits doubles, up to a limit. It is reset when all peers are connected, or when a peer announces that
    /// it uses a different set of key shares than this node.
    pub(super) async fn keep_visiting(&self) {
        let Context { host, is_restored, .. } = &*self.context;
        // A restored node may need newer key shares from a peer, so it retries sooner than other nodes.
        let max_backoff = if *is_restored { MAX_VISIT_BACKOFF_IF_RESTORED } else { MAX_VISIT_BACKOFF };
        let mut other_shares = host.other_shares();
        let mut backoff = Backoff::new(INITIAL_BACKOFF, max_backoff);
        let mut due = Instant::now();
        loop {
            // A peer counts as absent only if it is disconnected both before and after this sleep.
            let connected_before = host.connected();
            sleep(INITIAL_BACKOFF).await;
            let recently_connected = &connected_before | &host.connected();
            let absent: Vec<_> = self.peers().filter(|peer| !recently_connected.contains(peer)).collect();
            let has_peer_announced_other_shares = other_shares.has_changed().unwrap_or(false);
            if absent.is_empty() || has_peer_announced_other_shares {
                other_shares.mark_unchanged();
                backoff.reset();
                due = Instant::now();
            }
            if !absent.is_empty() && Instant::now() >= due {
                self.visit_peers(&absent).await;
                due = Instant::now() + backoff.next_delay();
            }

            // A disconnection ends the node's rest.
            while absent.is_empty() && self.peers().all(|peer| host.connected().contains(&peer)) {
                store::ticks::next(INITIAL_BACKOFF).await;
            }
        }
    }

    /// Sends each node that was removed from the cluster the proof that its key shares were replaced. Never returns.
    ///
    /// A removed node might be unable to dial us, or be offline for a long time. So we keep dialling until it has received the proof or its
    /// removal is a month old.
    pub(super) async fn keep_informing_removed(&self) {
        let mut informed = BTreeSet::new();
        let mut backoff = Backoff::new(INITIAL_BACKOFF, MAX_VISIT_BACKOFF);
        loop {
            sleep(backoff.next_delay()).await;
            let removed = self.context.proofs.watch().borrow().recently_removed_nodes(self.context.epoch());
            let uninformed = &removed - &informed;
            if !uninformed.is_empty() {
                informed.extend(self.visit_removed(uninformed).await);
            }
        }
    }

    /// Connects briefly to each disconnected peer, in case one side has missed a cluster change. The nodes exchange operators' signed
    /// reports that a newer cluster lock exists, and encrypted copies of key shares.
    ///
    /// A peer with a different lock might reject this node's usual libp2p identity, so these connections use a second identity, derived by
    /// `NodeKey::visitor`.
    async fn visit_peers(&self, absent: &[PeerIndex]) {
        let mut visited = Vec::new();
        for peer in self.context.peers.iter().filter(|peer| absent.contains(&peer.index)) {
            let known = self.context.host.carrier().addresses_of(peer.index).await;
            let addresses = known.iter().flat_map(|address| address.parse()).collect();
            visited.push(PeerConfig { addresses, ..peer.clone() });
        }
        let Some(host) = self.start_visit(visited).await else { return };
        let visit = async |peer: &PeerIndex| {
            if let Some(recipient) = reach(&host, *peer).await {
                self.exchange_state(recipient).await;
            }
        };
        join_all(absent.iter().map(visit)).await;
        host.shutdown().await;
    }

    /// Connects briefly to the nodes of removed operators, to prove to them that the cluster has moved to a newer cluster lock. The proof
    /// consists of operators' signed reports. Each node gets only the reports that it is missing.
    ///
    /// Returns the nodes that need not be contacted again, because they responded and were missing nothing that we have.
    async fn visit_removed(&self, nodes: BTreeSet<NodePublicKey>) -> Vec<NodePublicKey> {
        let learned = block_in_place(|| LearnedAddresses::read(&self.context.config.data));
        // Removed nodes have no position in the cluster, but the temporary network host for this visit needs an index for each node. That
        // host knows no other peers, so the removed nodes can use any index except ours.
        let free_indices = (0..=u8::MAX).map(PeerIndex).filter(|index| *index != self.context.me);
        let mut to_visit = Vec::new();
        for (index, public_key) in free_indices.zip(nodes) {
            let known = learned.peers.get(&public_key.to_string()).into_iter().flatten();
            let addresses = known.flat_map(|address| address.parse()).collect();
            to_visit.push(PeerConfig { index, public_key, addresses, name: None });
        }
        let Some(host) = self.start_visit(to_visit.clone()).await else { return Vec::new() };
        let inform = async |node: &PeerConfig| {
            let connection = reach(&host, node.index).await?;
            let response = self.exchange_proofs(connection, &node.public_key).await?;
            // If we hold proofs that the node wants, `exchange_proofs` has just sent them. Visit the node again to check that they arrived.
            let wanted_by_node = &response.unsettled;
            let needs_another_visit =
                self.context.proofs.watch().borrow().proofs_for(wanted_by_node).is_some();
            if needs_another_visit { None } else { Some(node.public_key) }
        };
        let informed = join_all(to_visit.iter().map(inform)).await;
        host.shutdown().await;
        informed.into_iter().flatten().collect()
    }

    /// Starts a temporary libp2p host that dials the given nodes, so that each side can learn whether its cluster lock is outdated. Logs a
    /// warning and returns `None` if the host cannot start.
    ///
    /// A node rejects regular connections from nodes that its cluster lock does not list, such as a removed node. So this host uses a
    /// separate *visitor* identity, derived from this node's key. Nodes accept the visitor identities of both current and past operators,
    /// but only for the recovery protocol.
    async fn start_visit(&self, visited: Vec<PeerConfig>) -> Option<Host> {
        let context = &self.context;
        let key = context.key.visitor();
        let me =
            PeerConfig { index: context.me, public_key: key.public_key(), addresses: Vec::new(), name: None };
        let config = HostConfig {
            key,
            peers: [me].into_iter().chain(visited).collect(),
            relays: net::peers::relays(&context.config.p2p_relays),
            // By default, this host would share the node's existing connections. `carrier: None` makes it open its own.
            subprotocol: Some(net::Subprotocol { name: SUBPROTOCOL.to_owned(), carrier: None }),
            ..context.subprotocol_host(SUBPROTOCOL)
        };
        match Host::visit(config, LIMITS).await {
            Ok(host) => Some(host),
            Err(error) => {
                tracing::warn!(topic = "change", %error, "{PROOF_EXCHANGE_HOST_FAILED}");
                None
            }
        }
    }
}

/// Waits up to `DIAL_TIMEOUT` for a connection to the peer.
async fn reach(host: &Host, peer: PeerIndex) -> Option<Recipient<'_>> {
    timeout(DIAL_TIMEOUT, host.session(peer, None)).await.ok()?;
    Some(Recipient { host, peer })
}
