//! Prometheus metrics for the P2P network. Those that Charon also has keep Charon's names, so that the same Grafana dashboards work for
//! both.

use std::collections::VecDeque;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use wire::charon::PeerInfo;

use crate::class::Class;
use crate::outbox::Dropped;
use crate::peer_map::PeerMap;

type SecondsByPeer<L> = Family<L, Histogram, fn() -> Histogram>;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Peer {
    pub(crate) peer: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Connection {
    pub(crate) peer: String,
    pub(crate) r#type: &'static str,
    pub(crate) protocol: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Traffic {
    pub(crate) peer: String,
    pub(crate) protocol: &'static str,
    pub(crate) transport: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct StreamKind {
    pub(crate) peer: String,
    pub(crate) direction: &'static str,
    pub(crate) protocol: &'static str,
    pub(crate) transport: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Sent {
    pub(crate) peer: String,
    pub(crate) protocol: &'static str,
    pub(crate) topic: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Loss {
    pub(crate) peer: String,
    pub(crate) topic: &'static str,
    pub(crate) reason: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct FaultKind {
    pub(crate) peer: String,
    pub(crate) topic: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Version {
    pub(crate) peer: String,
    pub(crate) version: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Release {
    pub(crate) peer: String,
    pub(crate) release: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Commit {
    pub(crate) peer: String,
    pub(crate) git_hash: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Nickname {
    pub(crate) peer: String,
    pub(crate) peer_nickname: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Client {
    pub(crate) peer: String,
    pub(crate) dv_client: String,
}

/// A snapshot of one peer's ping, clock and liveness measurements.
#[derive(Clone, Copy, Debug, Default)]
pub struct PeerReading {
    /// Whether the peer is connected and the latest ping succeeded.
    pub responds_to_pings: bool,
    /// The peer's clock minus this node's, in seconds. It is 0 while the offset is unknown.
    pub clock_offset_s: f64,
    /// The total round-trip time of all successful pings in seconds, and their count.
    pub round_trips: (f64, u64),
    /// The shortest of the last three pings. A single one may have met a busy node, and the next may be a minute away.
    pub round_trip: Option<Duration>,
    /// How many times a ping or a message has shown that the peer is alive. It grows about once a second, except in a pause.
    pub signs_of_life: u64,
    /// Whether the peer is in an announced pause between two statuses.
    pub is_pausing: bool,
}

/// The network metrics of one libp2p host, such as its connections, traffic and ping times per peer.
#[derive(Clone)]
pub(crate) struct Metrics {
    pub(crate) connections: Family<Connection, Gauge>,
    pub(crate) connections_made: Family<Peer, Counter>,
    pub(crate) addresses: Family<Peer, Gauge>,
    pub(crate) strangers: Counter,
    pub(crate) dropped_handshakes: Counter,
    pub(crate) reachability: Gauge,
    pub(crate) relay_connections: Family<Peer, Gauge>,
    pub(crate) received_bytes: Family<Traffic, Counter>,
    pub(crate) sent_bytes: Family<Traffic, Counter>,
    pub(crate) streams: Family<StreamKind, Gauge>,
    pub(crate) ping_errors: Family<Peer, Counter>,
    ping_seconds: SecondsByPeer<Peer>,
    /// Each peer's total ping time in seconds, and its number of successful pings. This duplicates `ping_seconds`, because code cannot read
    /// values back from a histogram. It is not exported to Prometheus.
    ping_totals: Family<Peer, (Counter<f64, AtomicU64>, Counter)>,
    pub(crate) ping_success: Family<Peer, Gauge>,
    /// The latest round-trip time per peer. This metric and `signs_of_life` are for internal use: they are not in the Prometheus registry,
    /// so they are not exported.
    pub(crate) signs_of_life: Family<Peer, Counter>,
    pub(crate) pause_ends: Family<Peer, parking_lot::Mutex<Option<tokio::time::Instant>>>,
    recent_pings: Family<Peer, parking_lot::Mutex<VecDeque<Duration>>>,
    pub(crate) send_seconds: SecondsByPeer<Sent>,
    pub(crate) lost: Family<Loss, Counter>,
    pub(crate) faults: Family<FaultKind, Counter>,
    pub(crate) peer_info: PeerInfoMetrics,
}

/// Metrics derived from the peer information exchange, such as versions and clock offsets.
#[derive(Clone, Default)]
pub(crate) struct PeerInfoMetrics {
    pub(crate) builder: Family<Peer, Gauge>,
    pub(crate) clock_offset: Family<Peer, Gauge<f64, AtomicU64>>,
    pub(crate) client: Family<Client, Gauge>,
    pub(crate) commit: Family<Commit, Gauge>,
    pub(crate) index: Family<Peer, Gauge>,
    pub(crate) nickname: Family<Nickname, Gauge>,
    pub(crate) release: Family<Release, Gauge>,
    pub(crate) start_time: Family<Peer, Gauge>,
    pub(crate) version: Family<Version, Gauge>,
    pub(crate) version_support: Family<Peer, Gauge>,
}

impl Metrics {
    pub(crate) fn register(registry: &mut Registry) -> Metrics {
        let metrics = Metrics {
            connections: Family::default(),
            connections_made: Family::default(),
            addresses: Family::default(),
            strangers: Counter::default(),
            dropped_handshakes: Counter::default(),
            reachability: Gauge::default(),
            relay_connections: Family::default(),
            received_bytes: Family::default(),
            sent_bytes: Family::default(),
            streams: Family::default(),
            ping_errors: Family::default(),
            ping_seconds: Family::new_with_constructor(round_trip_histogram),
            ping_totals: Family::default(),
            ping_success: Family::default(),
            signs_of_life: Family::default(),
            pause_ends: Family::default(),
            recent_pings: Family::default(),
            send_seconds: Family::new_with_constructor(send_histogram),
            lost: Family::default(),
            faults: Family::default(),
            peer_info: PeerInfoMetrics::default(),
        };
        metrics.register_host(registry);
        metrics.peer_info.register(registry);
        metrics
    }

    fn register_host(&self, to: &mut Registry) {
        let m = self.clone();
        to.register(
            "p2p_peer_connection_types",
            "Open connections by peer, type and protocol",
            m.connections,
        );
        to.register("p2p_peer_connection", "Connections established", m.connections_made);
        to.register("p2p_peer_addresses", "Known dial addresses for a peer", m.addresses);
        to.register(
            "p2p_refused_strangers",
            "Secured connections rejected because the remote node is not in the cluster",
            m.strangers,
        );
        to.register(
            "p2p_dropped_handshakes",
            "Inbound handshakes dropped to make room for newer ones",
            m.dropped_handshakes,
        );
        to.register(
            "p2p_reachability_status",
            "1 while a peer is connected from another network, 0 while that is unknown",
            m.reachability,
        );
        to.register("p2p_relay_connections", "1 while a relay is connected", m.relay_connections);
        to.register("p2p_peer_network_receive_bytes", "Message bytes received", m.received_bytes);
        to.register("p2p_peer_network_sent_bytes", "Message bytes sent", m.sent_bytes);
        to.register("p2p_peer_streams", "Open streams", m.streams);
        to.register("p2p_ping_error", "Failed pings", m.ping_errors);
        to.register("p2p_ping_latency_secs", "Ping round-trip time in seconds", m.ping_seconds);
        to.register("p2p_ping_success", "1 if the last ping succeeded, otherwise 0", m.ping_success);
        to.register(
            "p2p_send_duration_seconds",
            "Time to send a message, including opening its stream",
            m.send_seconds,
        );
        to.register("p2p_messages_lost", "Messages not sent, by reason", m.lost);
        to.register("p2p_peer_faults", "Messages from a peer that were rejected", m.faults);
    }

    /// Initialises the per-peer gauges, so that a peer shows up in the metrics even before it connects. Exports every node's peer index,
    /// and sets each other node's `ping_success` to 0.
    pub(crate) fn init_peers(&self, peer_map: &PeerMap) {
        for peer in peer_map.all() {
            let label = Peer { peer: peer_map.name(peer).to_owned() };
            self.peer_info.index.get_or_create(&label).set(i64::from(peer.0));
        }
        for peer in peer_map.others() {
            self.ping_success.get_or_create(&Peer { peer: peer_map.name(peer).to_owned() }).set(0);
        }
    }

    pub(crate) fn pinged(&self, peer: &Peer, round_trip: Duration) {
        self.ping_success.get_or_create(peer).set(1);
        self.ping_seconds.get_or_create(peer).observe(round_trip.as_secs_f64());
        let (seconds, count) = &*self.ping_totals.get_or_create(peer);
        seconds.inc_by(round_trip.as_secs_f64());
        count.inc();

        let recent = self.recent_pings.get_or_create(peer);
        let mut recent = recent.lock();
        recent.push_front(round_trip);
        recent.truncate(3);
    }

    pub(crate) fn read(&self, peer: &str) -> PeerReading {
        let peer = Peer { peer: peer.to_owned() };
        PeerReading {
            responds_to_pings: self.ping_success.get(&peer).is_some_and(|success| success.get() == 1),
            clock_offset_s: self.peer_info.clock_offset.get(&peer).map_or(0.0, |offset| offset.get()),
            round_trips: self.ping_totals.get(&peer).map_or((0.0, 0), |sums| (sums.0.get(), sums.1.get())),
            round_trip: self.recent_pings.get(&peer).and_then(|pings| pings.lock().iter().min().copied()),
            signs_of_life: self.signs_of_life.get(&peer).map_or(0, |count| count.get()),
            is_pausing: self
                .pause_ends
                .get(&peer)
                .is_some_and(|end| *end.lock() > Some(tokio::time::Instant::now())),
        }
    }

    pub(crate) fn sent(&self, peer: &str, class: Class, bytes: usize, took: Duration) {
        let peer = peer.to_owned();
        let protocol = class.id();
        let traffic = Traffic { peer: peer.clone(), protocol, transport: "tcp" };
        self.sent_bytes.get_or_create(&traffic).inc_by(bytes as u64);
        let sent = Sent { peer, protocol, topic: class.name() };
        self.send_seconds.get_or_create(&sent).observe(took.as_secs_f64());
    }

    pub(crate) fn received(&self, peer: &str, class: Class, bytes: usize) {
        let traffic = Traffic { peer: peer.to_owned(), protocol: class.id(), transport: "tcp" };
        self.received_bytes.get_or_create(&traffic).inc_by(bytes as u64);
    }

    /// Counts messages that were dropped before they were sent.
    pub(crate) fn count_lost(&self, peer: &str, class: Class, reason: &'static str, count: u64) {
        if count > 0 {
            let loss = Loss { peer: peer.to_owned(), topic: class.name(), reason };
            self.lost.get_or_create(&loss).inc_by(count);
        }
    }

    /// Counts the messages that an outbox dropped because they expired or it overflowed.
    pub(crate) fn count_dropped(&self, peer: &str, class: Class, dropped: Dropped) {
        self.count_lost(peer, class, "expired", dropped.expired);
        self.count_lost(peer, class, "overflow", dropped.overflowed);
    }

    /// Increments the gauge of open streams for this peer, protocol and direction. Dropping the returned guard decrements it.
    pub(crate) fn stream(&self, peer: &str, class: Class, direction: &'static str) -> StreamGuard {
        let kind = StreamKind { peer: peer.to_owned(), direction, protocol: class.id(), transport: "tcp" };
        let gauge = self.streams.get_or_create_owned(&kind);
        gauge.inc();
        StreamGuard(gauge)
    }
}

impl PeerInfoMetrics {
    /// Exports the version, nickname and other details in `info` as Prometheus metrics for the node `name`. `before` is that node's
    /// previous report. Its series are removed, so that an old version or nickname does not linger as a label.
    pub(crate) fn show(&self, name: &str, info: &PeerInfo, before: Option<&PeerInfo>) {
        let peer = || name.to_owned();
        let version = |info: &PeerInfo| Version { peer: peer(), version: info.version.clone() };
        let release = |info: &PeerInfo| Release { peer: peer(), release: info.release.clone() };
        let commit = |info: &PeerInfo| Commit { peer: peer(), git_hash: info.git_hash.clone() };
        let nickname = |info: &PeerInfo| Nickname { peer: peer(), peer_nickname: info.nickname.clone() };
        let client = |info: &PeerInfo| Client { peer: peer(), dv_client: info.client.clone() };
        if let Some(before) = before {
            self.version.remove(&version(before));
            self.release.remove(&release(before));
            self.commit.remove(&commit(before));
            self.nickname.remove(&nickname(before));
            self.client.remove(&client(before));
        }
        self.version.get_or_create(&version(info)).set(1);
        if !info.release.is_empty() {
            self.release.get_or_create(&release(info)).set(1);
        }
        self.commit.get_or_create(&commit(info)).set(1);
        self.nickname.get_or_create(&nickname(info)).set(1);
        self.client.get_or_create(&client(info)).set(1);
        self.builder.get_or_create(&Peer { peer: peer() }).set(i64::from(info.builder_api));
        self.start_time.get_or_create(&Peer { peer: peer() }).set(info.started_at_ns / 1_000_000_000);
    }

    fn register(&self, to: &mut Registry) {
        let m = self.clone();
        to.register(
            "app_peerinfo_builder_api_enabled",
            "1 if the peer has the builder API enabled",
            m.builder,
        );
        to.register(
            "app_peerinfo_clock_offset_seconds",
            "The peer's clock offset from this node",
            m.clock_offset,
        );
        to.register("app_peerinfo_dv_client", "The peer's client software", m.client);
        to.register("app_peerinfo_git_commit", "The peer's git commit", m.commit);
        to.register("app_peerinfo_index", "The peer's index in the cluster", m.index);
        to.register("app_peerinfo_nickname", "The peer's nickname", m.nickname);
        to.register("app_peerinfo_start_time_secs", "The peer's start time in Unix seconds", m.start_time);
        to.register("app_peerinfo_version", "The protocol version that the peer announces", m.version);
        to.register("phalanx_peer_release", "The peer's Phalanx version", m.release);
        to.register(
            "app_peerinfo_version_support",
            "1 if the peer's version is supported",
            m.version_support,
        );
    }
}

/// A guard that counts one open stream in a gauge until it is dropped.
pub(crate) struct StreamGuard(Gauge);

impl Drop for StreamGuard {
    fn drop(&mut self) {
        self.0.dec();
    }
}

/// Creates a histogram of ping round-trip times, with buckets from 1 ms to 4 s.
fn round_trip_histogram() -> Histogram {
    Histogram::new([0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.0, 4.0])
}

/// Creates a histogram of send durations, with buckets from 1 ms to the send deadline.
fn send_histogram() -> Histogram {
    Histogram::new([0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 7.0])
}
