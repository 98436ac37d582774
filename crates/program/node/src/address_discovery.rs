//! Persists learned network addresses across restarts, and reports connectivity risks to the operator: a peer that depends on a single
//! relay, or a changed public address.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use cluster::NodePublicKey;
use diagnosis::facts::Move;
use net::{AddressSnapshot, Host, Mapping, PeerConfig, Way};
use qbft::PeerIndex;
use store::learned_addresses::LearnedAddresses;
use tokio::time::Instant;

use crate::Config;
use crate::status::Status;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The minimum interval between writes of the learned addresses, since a peer can announce new addresses at will.
const BETWEEN_WRITES: Duration = Duration::from_secs(10);

/// How long a peer must be reachable through only one relay before this is reported. That is enough time for hole punching, or for finding
/// a second relay, if either is possible.
const SETTLING: Duration = Duration::from_secs(12);

/// How often a node without peers looks up its own public address. The first lookup comes one interval after it loses its peers.
const QUERY_INTERVAL: Duration = Duration::from_secs(8);

pub(crate) struct AddressDiscovery {
    pub(crate) host: Host,
    pub(crate) me: PeerIndex,
    pub(crate) peers: Vec<PeerConfig>,
    pub(crate) known_nodes: Vec<NodePublicKey>,
    pub(crate) config: Config,
    pub(crate) status: Arc<Status>,
}

/// Tracks the peers that are reachable only through a single relay, which may be another cluster node. Maps each such peer to that relay,
/// and to the time when it became the only route.
#[derive(Default)]
struct SoleWays(BTreeMap<PeerIndex, (Way, Instant)>);

impl SoleWays {
    /// Finds the peers that depend on a single relay, and returns each one's peer index with that relay.
    ///
    /// Each call notes how the peers are connected according to `snapshot`. A peer is returned only once the same relay has been its only
    /// connection for the duration `SETTLING`.
    fn look(&mut self, snapshot: &AddressSnapshot, now: Instant) -> BTreeMap<usize, Way> {
        let sole = snapshot.peers.iter().filter_map(|(peer, known)| {
            let way = known.ways.first().filter(|way| known.ways.len() == 1 && **way != Way::Direct)?;
            let since = self.0.get(peer).filter(|(before, _)| before == way).map_or(now, |(_, since)| *since);
            Some((*peer, (way.clone(), since)))
        });
        self.0 = sole.collect();
        let lasting = self.0.iter().filter(|(_, (_, since))| now >= *since + SETTLING);
        lasting.map(|(peer, (way, _))| (peer.0.into(), way.clone())).collect()
    }
}

fn indirect((position, way): (usize, Way)) -> Option<(usize, diagnosis::facts::Way)> {
    match way {
        Way::Direct => None,
        Way::Peer(peer) => Some((position, diagnosis::facts::Way::Peer(peer.0.into()))),
        Way::Relay(name) => Some((position, diagnosis::facts::Way::Relay(name))),
    }
}

impl AddressDiscovery {
    /// Restores the saved peer addresses, then keeps them and the connectivity status up to date until the task is aborted.
    pub(crate) async fn keep(self) {
        let carrier = self.host.carrier();
        let data = &self.config.data;
        let mut stored = tokio::task::block_in_place(|| LearnedAddresses::read(data));
        for peer in &self.peers {
            let Some(known) = stored.peers.get(&peer.public_key.to_string()) else { continue };
            carrier
                .recall(peer.index, known.iter().filter_map(|address| address.parse().ok()).collect())
                .await;
        }
        let mut learned = stored.clone();
        let mut next_write = Instant::now();
        let mut sole_ways = SoleWays::default();
        let mut last_word = Instant::now();
        loop {
            store::ticks::next(POLL_INTERVAL).await;
            let Some(snapshot) = carrier.address_snapshot().await else { continue };
            learned = self.updated(&learned, &snapshot);
            if learned != stored && Instant::now() >= next_write {
                next_write = Instant::now() + BETWEEN_WRITES;
                match tokio::task::block_in_place(|| learned.write(data)) {
                    Ok(()) => stored = learned.clone(),
                    Err(error) => {
                        tracing::debug!(topic = "p2p", %error, "Failed to save learned peer addresses")
                    }
                }
            }
            let sole = sole_ways.look(&snapshot, Instant::now());
            self.host.set_sole_relays(
                sole.values().filter_map(|way| if let Way::Peer(peer) = way { Some(*peer) } else { None }),
            );
            self.status.update(|state| state.ways.sole = sole.into_iter().filter_map(indirect).collect());
            let has_peer = snapshot.peers.values().any(|peer| !peer.ways.is_empty());
            if has_peer || last_word.elapsed() >= QUERY_INTERVAL {
                self.show(if has_peer { None } else { self.moved(learned.own, &snapshot).await });
                last_word = Instant::now();
            }
        }
    }

    /// Detects whether this node's public IP differs from `seen_at`, the one at which peers last saw it. The current IP comes from the
    /// router's port mapping, or else from the beacon node. Returns `None` if the IP is unchanged or either one is unknown.
    async fn moved(&self, seen_at: Option<Ipv4Addr>, snapshot: &AddressSnapshot) -> Option<Move> {
        let from = seen_at?;
        let port = self.config.p2p_tcp_addresses.first()?.port();
        let to = match snapshot.mapping {
            Mapping::Open { ip, tcp, .. } => SocketAddrV4::new(ip, tcp),
            _ => SocketAddrV4::new(
                setup::joining::public_ip(self.config.beacon_node_endpoints.first()).await?,
                port,
            ),
        };
        if from == *to.ip() { None } else { Some(Move { from, to }) }
    }

    fn show(&self, moved: Option<Move>) {
        let before = self.status.update(|state| std::mem::replace(&mut state.ways.moved, moved));
        if moved != before
            && let Some(moved) = moved
        {
            tracing::warn!(topic = "p2p", help = %moved.help(self.me.0.into()), "No peers reachable");
        }
    }

    fn updated(&self, before: &LearnedAddresses, snapshot: &AddressSnapshot) -> LearnedAddresses {
        let of_peer = |peer: &PeerConfig| {
            let mut addresses: Vec<String> =
                snapshot.peers.get(&peer.index)?.learned.iter().map(ToString::to_string).collect();
            // Peers announce them in any order.
            addresses.sort();
            if addresses.is_empty() { None } else { Some((peer.public_key.to_string(), addresses)) }
        };
        // Keep a removed operator's addresses, because its node may still have to be notified of the removal.
        let is_removed = |node: &&NodePublicKey| self.peers.iter().all(|peer| peer.public_key != **node);
        let removed = self.known_nodes.iter().filter(is_removed).map(ToString::to_string);
        let kept = removed.filter_map(|node| Some((node.clone(), before.peers.get(&node)?.clone())));
        LearnedAddresses {
            own: snapshot.seen_at.or(before.own),
            peers: self.peers.iter().filter_map(of_peer).chain(kept).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sole_way_counts_once_it_has_lasted_and_ends_with_a_second_one() {
        let (mut sole, start, rendezvous_point) =
            (SoleWays::default(), Instant::now(), Way::Peer(PeerIndex(0)));
        let mut look = |seconds, ways: &[Way]| {
            let peer = net::PeerAddresses { ways: ways.iter().cloned().collect(), ..Default::default() };
            let snapshot =
                AddressSnapshot { peers: [(PeerIndex(2), peer)].into(), ..AddressSnapshot::default() };
            sole.look(&snapshot, start + Duration::from_secs(seconds)).remove(&2)
        };
        let one = std::slice::from_ref(&rendezvous_point);
        assert_eq!(
            [look(0, one), look(11, one), look(12, one)],
            [None, None, Some(rendezvous_point.clone())]
        );
        assert_eq!(
            [look(13, &[rendezvous_point.clone(), Way::Relay(String::new())]), look(14, one)],
            [None, None]
        );
        assert_eq!([look(15, &[Way::Direct]), look(60, &[Way::Direct])], [None, None]);
    }
}
