//! Visits the nodes that are not connected to this node: absent peers, and operators that the cluster has removed.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::NodePublicKey;
use futures::future::join_all;
use net::joining::Host;
use net::{HostConfig, PeerConfig};
use qbft::PeerIndex;
use store::learned_addresses::LearnedAddresses;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep, timeout};

use super::messages::{Asked, LIMITS, SUBPROTOCOL};
use super::{FIRST_PAUSE, LONGEST_PAUSE, RecoveryProtocol};
use crate::changes::context::Context;

/// The longest pause between two visits by a node that was not restored. It is long because an absent node is usually just switched off.
const LONGEST_VISIT_PAUSE: Duration = Duration::from_secs(300);

/// How long a visit waits for its connections.
const DIAL_PATIENCE: Duration = Duration::from_secs(10);

impl RecoveryProtocol {
    /// Visits the disconnected peers at growing intervals. The interval is reset when a peer announces other key shares.
    pub(super) async fn keep_visiting(&self) {
        let Context { host, is_restored, .. } = &*self.context;
        let longest_pause = if *is_restored { LONGEST_PAUSE } else { LONGEST_VISIT_PAUSE };
        let mut other_shares = host.other_shares();
        let mut pause = FIRST_PAUSE;
        let mut due = Instant::now();
        loop {
            let before = host.connected();
            sleep(FIRST_PAUSE).await;
            let present = &before | &host.connected();
            let absent: Vec<_> = self.peers().filter(|peer| !present.contains(peer)).collect();
            if absent.is_empty() || other_shares.has_changed().unwrap_or(false) {
                other_shares.mark_unchanged();
                pause = FIRST_PAUSE;
                due = Instant::now();
            }
            if !absent.is_empty() && Instant::now() >= due {
                self.visit_peers(&absent).await;
                due = Instant::now() + pause;
                pause = longest_pause.min(2 * pause);
            }
        }
    }

    /// Visits each removed operator's node until that node has the proof that its key shares have ended. The removed node may be unable to
    /// dial any operator that it knows, so it cannot ask for the proof. There is no time limit, because its machine may return at any time.
    pub(super) async fn keep_informing_removed(&self) {
        let mut informed = BTreeSet::new();
        let mut pause = FIRST_PAUSE;
        loop {
            sleep(pause).await;
            pause = LONGEST_VISIT_PAUSE.min(2 * pause);
            let uninformed = &self.context.ends.watch().borrow().removed_nodes() - &informed;
            if !uninformed.is_empty() {
                informed.extend(self.visit_removed(uninformed).await);
            }
        }
    }

    /// Connects to the absent peers as a visitor, and exchanges news with each peer that can be reached.
    async fn visit_peers(&self, absent: &[PeerIndex]) {
        let mut visited = Vec::new();
        for peer in self.context.peers.iter().filter(|peer| absent.contains(&peer.index)) {
            let known = self.context.host.carrier().addresses_of(peer.index).await;
            let addresses = known.iter().flat_map(|address| address.parse()).collect();
            visited.push(PeerConfig { addresses, ..peer.clone() });
        }
        let Some(host) = self.start_visit(visited).await else { return };
        let visit = async |peer: &PeerIndex| {
            if let Some(asked) = reach(&host, *peer).await {
                self.exchange_news(asked).await;
            }
        };
        join_all(absent.iter().map(visit)).await;
        host.shutdown().await;
    }

    /// Visits the nodes of removed operators, and sends them the proofs that they lack. Returns the nodes that already had all proofs.
    async fn visit_removed(&self, nodes: BTreeSet<NodePublicKey>) -> Vec<NodePublicKey> {
        let learned = block_in_place(|| LearnedAddresses::read(&self.context.config.data));
        let free_indices = (0..=u8::MAX).map(PeerIndex).filter(|index| *index != self.context.me);
        let mut visited = Vec::new();
        for (index, public_key) in free_indices.zip(nodes) {
            let known = learned.peers.get(&public_key.to_string()).into_iter().flatten();
            let addresses = known.flat_map(|address| address.parse()).collect();
            visited.push(PeerConfig { index, public_key, addresses, name: None });
        }
        let Some(host) = self.start_visit(visited.clone()).await else { return Vec::new() };
        let inform = async |node: &PeerConfig| {
            let news = self.exchange_ends(reach(&host, node.index).await?, &node.public_key).await?;
            let has_lacked_proof = self.context.ends.watch().borrow().proofs_for(&news.unsettled).is_some();
            // A node that was only just sent a proof does not count yet. The next visit shows whether the proof has arrived.
            if has_lacked_proof { None } else { Some(node.public_key) }
        };
        let informed = join_all(visited.iter().map(inform)).await;
        host.shutdown().await;
        informed.into_iter().flatten().collect()
    }

    /// Starts a temporary host that dials the `visited` nodes under this node's visitor identity.
    async fn start_visit(&self, visited: Vec<PeerConfig>) -> Option<Host> {
        let context = &self.context;
        let key = context.key.visitor();
        let me =
            PeerConfig { index: context.me, public_key: key.public_key(), addresses: Vec::new(), name: None };
        let config = HostConfig {
            key,
            peers: [me].into_iter().chain(visited).collect(),
            relays: net::peers::relays(&context.config.p2p_relays),
            subprotocol: Some(net::Subprotocol { name: SUBPROTOCOL.to_owned(), carrier: None }),
            ..context.subprotocol_host(SUBPROTOCOL)
        };
        match Host::visit(config, LIMITS).await {
            Ok(host) => Some(host),
            Err(error) => {
                tracing::warn!(topic = "change", %error, "cannot exchange the ends of locks with absent nodes");
                None
            }
        }
    }
}

/// Waits up to `DIAL_PATIENCE` for a connection to the peer.
async fn reach(host: &Host, peer: PeerIndex) -> Option<Asked<'_>> {
    timeout(DIAL_PATIENCE, host.session(peer, None)).await.ok()?;
    Some(Asked { host, peer })
}
