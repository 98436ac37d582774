//! Lets a joining node, the *guest*, use a cluster peer as a relay to reach the inviting node (docs/protocol/joining.md).
//!
//! The inviting node lists reachable peers as relays in the invitation. It then asks those peers to accept connections from the guest's
//! temporary key, which is derived from the invitation.
//!
//! The inviting node repeats that request every few seconds. A relay therefore needs to store nothing on disk, and nothing is lost if the
//! relay or the inviting node restarts.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use cluster::{NodeKey, NodePublicKey};
use futures::future::join_all;
use net::joining::{Host, Query, QueryLimits};
use net::{AddressSnapshot, Carrier, HostConfig, PeerConfig, RelaySource, Subprotocol};
use qbft::PeerIndex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::messages::{GUEST, INVITER};
use crate::Error;

const SUBPROTOCOL: &str = "guests";

/// The size limits for asking a peer to relay for a joining node. The request is the joining node's compressed public key. The response is
/// one byte, which is 1 if the peer agrees.
const LIMITS: QueryLimits = QueryLimits { query_bytes: 33, response_bytes: 1 };
const ADMITTED: &[u8] = &[1];

/// How long a relay keeps accepting a joining node's connections after the latest request to do so. The inviting node repeats that request
/// every `QUERY_INTERVAL`.
const ADMITTED_FOR: Duration = Duration::from_secs(30);
const QUERY_INTERVAL: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(3);

/// The minimum time before a peer may replace its guest. A guest is an invited node whose traffic this node relays at that peer's request.
///
/// This node has only a few places for guests, and a replaced guest's place is not freed immediately. A peer that switched guests rapidly
/// could take up all the places.
const BETWEEN_GUESTS: Duration = Duration::from_secs(3);

/// Maximum number of cluster peers that an invitation to join the cluster lists as relays, through which the invited node can reach this
/// one. Each makes the invitation longer.
const MAX_RENDEZVOUS_POINTS: usize = 2;

/// Returns the configuration for a `net::Host` that talks to `peers` without opening a port. Its traffic is multiplexed over the running
/// node's connections (`carrier`), on a channel called `name`.
pub(super) fn in_subprotocol(
    carrier: &Carrier,
    key: &NodeKey,
    name: String,
    peers: impl IntoIterator<Item = (PeerIndex, NodePublicKey)>,
) -> HostConfig {
    let peer = |(index, public_key)| PeerConfig { index, public_key, addresses: Vec::new(), name: None };
    let peers: Vec<PeerConfig> = peers.into_iter().map(peer).collect();
    HostConfig {
        key: key.clone(),
        me: peers.iter().find(|peer| peer.public_key == key.public_key()).map_or(INVITER, |peer| peer.index),
        peers,
        listen: Vec::new(),
        external: Vec::new(),
        relays: net::peers::relays(&[]),
        limits: net::Limits::default(),
        refused: None,
        subprotocol: Some(Subprotocol { name, carrier: Some(carrier.clone()) }),
    }
}

/// Lets a joining node reach the node that invited it, with a cluster peer as the relay.
///
/// This type implements both the relay and the inviting side. As a relay, it admits joining nodes that a peer has invited. As the inviting
/// node, it asks its peers to act as relays.
pub(super) struct Rendezvous {
    host: Host,
    carrier: Carrier,
    key: NodeKey,
    operators: Vec<(PeerIndex, NodePublicKey)>,
}

/// A joining node for which this node acts as a relay, at the request of the cluster peer that invited it. The joining node may connect for
/// as long as `_subprotocol` is alive, so dropping this value revokes its access.
struct Guest {
    key: NodePublicKey,
    _subprotocol: Host,
    since: Instant,
    requested_at: Instant,
}

impl Rendezvous {
    pub(super) async fn open(
        carrier: &Carrier,
        key: &NodeKey,
        operators: Vec<(PeerIndex, NodePublicKey)>,
    ) -> Result<(Rendezvous, mpsc::Receiver<Query>), Error> {
        let (host, queries) =
            Host::start_with(in_subprotocol(carrier, key, SUBPROTOCOL.to_owned(), operators.clone()), LIMITS)
                .await?;
        Ok((Rendezvous { host, carrier: carrier.clone(), key: key.clone(), operators }, queries))
    }

    /// Handles the peers' requests to let a joining node (a guest) connect to this node and use it as a relay. Each peer may have at most
    /// one guest at a time.
    pub(super) async fn serve(&self, mut queries: mpsc::Receiver<Query>) -> Infallible {
        let mut guests = BTreeMap::<PeerIndex, Guest>::new();
        loop {
            let until_expiry_check = if guests.is_empty() { Duration::MAX } else { QUERY_INTERVAL };
            let query = timeout(until_expiry_check, queries.recv()).await;
            guests.retain(|_, guest| guest.requested_at.elapsed() < ADMITTED_FOR);
            match query {
                Ok(Some(query)) => {
                    let is_admitted = self.admit(&query, &mut guests).await.is_some();
                    query.respond(vec![is_admitted.into()]);
                }
                // The node's network has stopped.
                Ok(None) => std::future::pending().await,
                Err(_) => {}
            }
        }
    }

    async fn admit(&self, query: &Query, guests: &mut BTreeMap<PeerIndex, Guest>) -> Option<()> {
        let key = NodePublicKey::from_bytes(query.bytes[..].try_into().ok()?).ok()?;
        let now = Instant::now();
        match guests.get_mut(&query.from) {
            Some(guest) if guest.key == key => {
                guest.requested_at = now;
                return Some(());
            }
            Some(guest) if guest.since.elapsed() < BETWEEN_GUESTS => return None,
            _ => drop(guests.remove(&query.from)),
        }
        // Nothing reads the guest's requests, so it can only be relayed.
        let subprotocol = in_subprotocol(
            &self.carrier,
            &self.key,
            format!("guest/{}", query.from),
            [(INVITER, self.key.public_key()), (GUEST, key)],
        );
        let (_subprotocol, _) = Host::start_with(subprotocol, LIMITS).await.ok()?;
        guests.insert(query.from, Guest { key, _subprotocol, since: now, requested_at: now });
        Some(())
    }

    /// Asks cluster peers to relay connections from an invited node, whose public key is `guest`. Returns the addresses of peers that
    /// agree, to be listed in the invitation.
    ///
    /// Peers with a private network address are asked only if `takes_private` is set. Set it if the invited node has no other way to reach
    /// this node.
    pub(super) async fn find(
        &self,
        guest: &NodePublicKey,
        snapshot: &AddressSnapshot,
        takes_private: bool,
    ) -> Vec<RelaySource> {
        let rendezvous =
            snapshot.peers.iter().filter_map(|(peer, known)| Some((*peer, known.rendezvous_point.as_ref()?)));
        let requested =
            rendezvous.filter(|(_, rendezvous_point)| rendezvous_point.is_public || takes_private).map(
                async |(peer, rendezvous_point)| {
                    if self.request(peer, guest).await { Some(rendezvous_point) } else { None }
                },
            );
        let mut rendezvous: Vec<_> = join_all(requested).await.into_iter().flatten().collect();
        if rendezvous.iter().any(|rendezvous_point| rendezvous_point.is_open) {
            rendezvous.retain(|rendezvous_point| rendezvous_point.is_open);
        }
        rendezvous
            .into_iter()
            .take(MAX_RENDEZVOUS_POINTS)
            .map(|rendezvous_point| RelaySource::Address(rendezvous_point.address.clone()))
            .collect()
    }

    /// Keeps asking cluster peers to accept connections from `guest`, the joining node, because each request is valid only for a short
    /// time.
    ///
    /// Cluster peers can act as relays for the guest. Only those in `relays`, the invitation's relay list, are asked, because the guest
    /// knows no others.
    pub(super) async fn hold_open(&self, guest: &NodePublicKey, relays: &[RelaySource]) -> Infallible {
        loop {
            let named =
                self.operators.iter().filter(|(_, key)| relays.iter().any(|relay| relay.is_node(key)));
            join_all(named.map(|(peer, _)| self.request(*peer, guest))).await;
            sleep(QUERY_INTERVAL).await;
        }
    }

    /// Asks `peer` to accept connections from `guest`, a joining node, and returns true if it agrees. Returns false for Charon, which does
    /// not support this request.
    async fn request(&self, peer: PeerIndex, guest: &NodePublicKey) -> bool {
        matches!(timeout(TIMEOUT, self.host.query(peer, &guest.to_bytes())).await, Ok(Ok(response)) if response == ADMITTED)
    }
}
