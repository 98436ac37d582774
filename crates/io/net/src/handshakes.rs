//! Limits the number of unauthenticated inbound connections, without letting an outsider lock out a peer.
//!
//! A new connection is never refused, because it may turn out to be a peer's. Instead, an older handshake is evicted when there are too
//! many. Unknown addresses are evicted before peers' addresses, starting with the source that has the most handshakes.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{IpAddr, Ipv6Addr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{AbortHandle, Abortable, BoxFuture};
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::{Boxed, DialOpts, ListenerId, TransportEvent};
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId, Transport, TransportError};
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use tokio::time::Instant;

use crate::gate::ip;
use crate::limits::Limits;

/// How many IP addresses this node remembers for each peer. An address is remembered once the peer has authenticated from it.
///
/// When too many handshakes are pending, those from unknown addresses are evicted before those from remembered addresses.
const PROVED_ADDRESSES: usize = 4;

/// Minimum interval between warnings about dropped handshakes.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

type Connection = (PeerId, StreamMuxerBox);

/// The origin of an inbound connection, by which pending handshakes are grouped and limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    /// An unknown IPv4 address or IPv6 /48 network. One home may own a whole /48.
    Stranger(IpAddr),
    /// An unknown sender over QUIC or a relay. Its address or identity is unverified and costs nothing to forge. So all unknown QUIC
    /// senders share one limit on pending handshakes, and all unknown relayed senders share another.
    Unproved { is_relayed: bool },
    /// A connection from a cluster peer's known IPv4 address or IPv6 /64 network. Each such address has a limit on pending handshakes,
    /// separately for QUIC and TCP. A QUIC sender's address can be forged, so with a shared limit, forged packets could evict the peer's
    /// real TCP handshake.
    PeersAddress { address: IpAddr, is_quic: bool },
    /// An inbound relayed connection from the cluster peer with this ID. The ID is only the relay's claim, because the handshake has not
    /// authenticated it yet.
    PeersCircuit(PeerId),
}

impl Source {
    fn is_stranger(self) -> bool {
        matches!(self, Source::Stranger(_) | Source::Unproved { .. })
    }
}

#[derive(Clone)]
pub(crate) struct Handshakes(Arc<Mutex<Table>>);

struct Table {
    most: usize,
    most_per_source: usize,
    peers: BTreeMap<PeerId, Addresses>,
    /// The pending handshakes, keyed by order of arrival.
    pending: BTreeMap<u64, (Source, AbortHandle)>,
    next: u64,
    dropped: Counter,
    warned_at: Option<Instant>,
}

struct Addresses {
    configured: Vec<IpAddr>,
    /// The addresses from which the peer has authenticated, most recent first.
    proved: VecDeque<IpAddr>,
}

/// A guard for a pending handshake's entry in the table. Dropping it removes the entry.
struct Place(Handshakes, u64);

impl Drop for Place {
    fn drop(&mut self) {
        self.0.0.lock().pending.remove(&self.1);
    }
}

impl Handshakes {
    /// Creates an empty handshake table. `peers` lists each peer's configured addresses.
    pub(crate) fn new<'a>(
        peers: impl Iterator<Item = (PeerId, &'a [Multiaddr])>,
        limits: &Limits,
        dropped: Counter,
    ) -> Handshakes {
        let known = |(peer, addresses): (PeerId, &[Multiaddr])| {
            (
                peer,
                Addresses {
                    configured: addresses.iter().filter_map(address_of).collect(),
                    proved: VecDeque::new(),
                },
            )
        };
        Handshakes(Arc::new(Mutex::new(Table {
            most: limits.pending_connections as usize,
            most_per_source: limits.pending_per_source,
            peers: peers.map(known).collect(),
            pending: BTreeMap::new(),
            next: 0,
            dropped,
            warned_at: None,
        })))
    }

    /// Wraps an authenticating transport, so that its inbound handshakes count towards the limits on pending handshakes, in total and per
    /// origin. When a limit is reached, an older handshake is aborted.
    pub(crate) fn limit(&self, transport: Boxed<Connection>) -> Limited {
        Limited { transport, handshakes: self.clone() }
    }

    fn admit(&self, remote: &Multiaddr, abort: AbortHandle) -> Place {
        let mut table = self.0.lock();
        let source = table.source_of(remote);
        let number = table.next;
        table.next += 1;
        if let Some((_, displaced)) = table.to_displace(source).and_then(|old| table.pending.remove(&old)) {
            displaced.abort();
            table.report_dropped(remote);
        }
        table.pending.insert(number, (source, abort));
        Place(self.clone(), number)
    }

    /// Records an address from which a peer has authenticated.
    fn note_proved_address(&self, peer: &PeerId, remote: &Multiaddr) {
        let is_relayed = remote.iter().any(|part| part == Protocol::P2pCircuit);
        if is_relayed {
            return;
        }
        let Some(address) = address_of(remote) else { return };
        if let Some(Addresses { proved, .. }) = self.0.lock().peers.get_mut(peer) {
            proved.retain(|known| *known != address);
            proved.push_front(address);
            proved.truncate(PROVED_ADDRESSES);
        }
    }
}

fn address_of(address: &Multiaddr) -> Option<IpAddr> {
    address.iter().next().and_then(ip)
}

impl Table {
    fn source_of(&self, remote: &Multiaddr) -> Source {
        let Some(address) = address_of(remote) else {
            return match remote.iter().next() {
                Some(Protocol::P2p(peer)) if self.peers.contains_key(&peer) => Source::PeersCircuit(peer),
                _ => Source::Unproved { is_relayed: true },
            };
        };
        let is_quic = remote.iter().any(|part| part == Protocol::QuicV1);
        let is_there =
            |peer: &Addresses| peer.configured.contains(&address) || peer.proved.contains(&address);
        match address {
            _ if self.peers.values().any(is_there) => Source::PeersAddress { address, is_quic },
            _ if is_quic => Source::Unproved { is_relayed: false },
            IpAddr::V4(_) => Source::Stranger(address),
            IpAddr::V6(address) => {
                Source::Stranger(Ipv6Addr::from_bits(address.to_bits() >> 80 << 80).into())
            }
        }
    }

    /// Returns the pending handshake to evict for a new one from `newcomer`, or `None` if there is room.
    fn to_displace(&self, newcomer: Source) -> Option<u64> {
        // The oldest handshake of each source, and how many it has.
        let mut sources: BTreeMap<Source, (u64, usize)> = BTreeMap::new();
        for (number, (source, _)) in &self.pending {
            sources.entry(*source).or_insert((*number, 0)).1 += 1;
        }
        if let Some((oldest, _)) = sources.get(&newcomer).filter(|(_, count)| *count >= self.most_per_source)
        {
            return Some(*oldest);
        }
        if self.pending.len() < self.most {
            return None;
        }
        let first_to_go = sources.into_iter().max_by_key(|(source, (oldest, count))| {
            (source.is_stranger(), *count, std::cmp::Reverse(*oldest))
        });
        first_to_go.map(|(_, (oldest, _))| oldest)
    }

    fn report_dropped(&mut self, latest: &Multiaddr) {
        self.dropped.inc();
        if self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            self.warned_at = Some(Instant::now());
            tracing::warn!(
                topic = "p2p", %latest,
                help = "peers can still connect. To block the other connections, allow only your peers' addresses in your firewall",
                "Too many unauthenticated connections on the P2P port, dropping the oldest"
            );
        }
    }
}

/// A transport that limits how many inbound handshakes are pending at once, by aborting older ones.
pub(crate) struct Limited {
    transport: Boxed<Connection>,
    handshakes: Handshakes,
}

impl Transport for Limited {
    type Output = Connection;
    type Error = io::Error;
    type ListenerUpgrade = BoxFuture<'static, io::Result<Connection>>;
    type Dial = BoxFuture<'static, io::Result<Connection>>;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        self.transport.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.transport.remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<Self::Dial, TransportError<io::Error>> {
        let dial = self.transport.dial(address.clone(), options)?;
        let handshakes = self.handshakes.clone();
        Ok(async move { dial.await.inspect(|(peer, _)| handshakes.note_proved_address(peer, &address)) }
            .boxed())
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        let event = ready!(Pin::new(&mut self.transport).poll(cx));
        let remote = match &event {
            TransportEvent::Incoming { send_back_addr, .. } => send_back_addr.clone(),
            _ => Multiaddr::empty(),
        };
        Poll::Ready(event.map_upgrade(|handshake| {
            let (abort, registration) = AbortHandle::new_pair();
            let place = self.handshakes.admit(&remote, abort);
            let handshake = async move {
                let ended = Abortable::new(handshake, registration).await;
                let connection =
                    ended.map_err(|_| io::Error::other("dropped to make room for a newer handshake"))??;
                place.0.note_proved_address(&connection.0, &remote);
                drop(place);
                Ok(connection)
            };
            handshake.boxed()
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets connections arrive from these addresses at a host with four places, and three for one source. Its peer is configured at
    /// 10.0.0.1 and has proved itself at 2001:db8:1:1::1. Returns the positions of those that are dropped.
    fn dropped(remotes: &[&str]) -> Vec<usize> {
        let peer = PeerId::random();
        let parse = |text: &str| -> Multiaddr {
            let text = match text {
                "peer" => format!("/p2p/{peer}"),
                "relayed" => format!("/p2p/{}", PeerId::random()),
                _ if text.contains(':') => format!("/ip6/{text}/tcp/1"),
                _ => text
                    .strip_prefix("quic ")
                    .map_or(format!("/ip4/{text}/tcp/1"), |ip| format!("/ip4/{ip}/udp/1/quic-v1")),
            };
            text.parse().expect("a multiaddr")
        };
        let limits = Limits { pending_connections: 4, pending_per_source: 3, ..Limits::default() };
        let configured = [parse("10.0.0.1")];
        let handshakes = Handshakes::new([(peer, &configured[..])].into_iter(), &limits, Counter::default());
        handshakes.note_proved_address(&peer, &parse("2001:db8:1:1::1"));
        handshakes.note_proved_address(&PeerId::random(), &parse("10.9.9.9"));
        let admit = |remote: &&str| {
            let abort = AbortHandle::new_pair().0;
            (handshakes.admit(&parse(remote), abort.clone()), abort)
        };
        let places: Vec<(Place, AbortHandle)> = remotes.iter().map(admit).collect();
        let dropped = (0..remotes.len()).filter(|position| places[*position].1.is_aborted()).collect();
        drop(places);
        assert!(handshakes.0.lock().pending.is_empty(), "each handshake frees its place");
        dropped
    }

    #[test]
    fn the_oldest_handshake_of_the_largest_source_makes_room() {
        assert_eq!(dropped(&["1.1.1.1", "2.2.2.2", "2.2.2.2", "3.3.3.3"]), [0; 0]);
        assert_eq!(dropped(&["1.1.1.1", "2.2.2.2", "2.2.2.2", "3.3.3.3", "4.4.4.4"]), [1]);
        assert_eq!(dropped(&["1.1.1.1", "2.2.2.2", "3.3.3.3", "4.4.4.4", "5.5.5.5"]), [0]);
        assert_eq!(dropped(&["2.2.2.2"; 5]), [0, 1]);
    }

    #[test]
    fn no_number_of_strangers_displaces_a_handshake_from_a_peers_address_or_circuit() {
        let strangers: Vec<String> = (1..100).map(|number| format!("1.1.1.{number}")).collect();
        let first = ["10.0.0.1", "2001:db8:1:1::2", "peer", "10.9.9.9"];
        let remotes: Vec<&str> = first.into_iter().chain(strangers.iter().map(String::as_str)).collect();
        assert_eq!(dropped(&remotes), (3..remotes.len() - 1).collect::<Vec<_>>());
    }

    #[test]
    fn a_homes_ipv6_networks_and_all_senders_that_are_only_claimed_count_as_one_source() {
        let home = ["2001:db8:2:1::1", "2001:db8:2:2::1", "2001:db8:2:3::1", "2001:db8:2:4::1"];
        for flood in [home, ["quic 1.1.1.1", "quic 2.2.2.2", "quic 3.3.3.3", "quic 4.4.4.4"], ["relayed"; 4]]
        {
            assert_eq!(dropped(&[&["5.5.5.5"], &flood[..]].concat()), [1], "{flood:?}");
        }
        assert_eq!(
            dropped(&["10.0.0.1", "quic 10.0.0.1", "quic 10.0.0.1", "quic 10.0.0.1", "quic 10.0.0.1"]),
            [1]
        );
    }
}
