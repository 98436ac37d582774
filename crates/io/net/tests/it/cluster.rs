//! A small cluster of hosts in one process.

use std::sync::Arc;
use std::time::Duration;

use fixtures::samples::{group_key, key, spec};
use net::{Config, Event, Host, HostConfig, Limits, Multiaddr, NodeInfo, PeerConfig};
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use qbft::PeerIndex;
use tokio::sync::mpsc;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Node {
    pub(crate) host: Host,
    pub(crate) events: mpsc::Receiver<Event>,
    pub(crate) registry: Registry,
}

/// The configuration of peer `me` of `count`, without addresses of peers.
pub(crate) fn config(me: u8, count: u8) -> Config {
    let peer = |index| PeerConfig {
        index: PeerIndex(index),
        public_key: key(index).public_key(),
        addresses: Vec::new(),
        name: None,
    };
    let host = HostConfig {
        key: key(me),
        me: PeerIndex(me),
        peers: (0..count).map(peer).collect(),
        listen: vec!["/ip4/127.0.0.1/tcp/0".parse().expect("a multiaddr")],
        external: Vec::new(),
        relays: net::RelayConfig::default(),
        limits: Limits::default(),
        refused: None,
        subprotocol: None,
    };
    Config {
        host,
        lock_hash: [7; 32],
        key_shares: [7; 32],
        validators: (1..=3).map(group_key).collect(),
        spec: Arc::new(spec()),
        about: NodeInfo {
            version: "0.1.0".to_owned(),
            nickname: format!("node {me}"),
            ..NodeInfo::default()
        },
    }
}

pub(crate) fn with_host(mut config: Config, change: impl FnOnce(&mut HostConfig)) -> Config {
    change(&mut config.host);
    config
}

pub(crate) fn knowing(mut config: Config, peer: u8, addresses: &[Multiaddr]) -> Config {
    config.host.peers[usize::from(peer)].addresses = addresses.to_vec();
    config
}

pub(crate) async fn start(config: Config) -> Node {
    let mut registry = Registry::default();
    let (host, events) = Host::start(config, &mut registry).await.expect("the host starts");
    Node { host, events, registry }
}

pub(crate) async fn connected(count: u8) -> Vec<Node> {
    connected_with(count, Limits::default()).await
}

pub(crate) async fn connected_with(count: u8, limits: Limits) -> Vec<Node> {
    let mut nodes: Vec<Node> = Vec::new();
    for me in 0..count {
        let mut config = with_host(config(me, count), |host| host.limits = limits);
        for (peer, node) in (0..).zip(&nodes) {
            config = knowing(config, peer, node.host.listening());
        }
        nodes.push(start(config).await);
    }
    for node in &mut nodes {
        for _ in 1..count {
            node.wait_for(|event| matches!(event, Event::Connected(_)).then_some(())).await;
        }
    }
    nodes
}

/// Two hosts with exactly one connection, for tests that count connections.
///
/// When a dial over TCP is slow, a host also dials QUIC on that port, and a second connection comes later. So the first host has its QUIC
/// on another port.
pub(crate) async fn pair_with_one_connection() -> [Node; 2] {
    let quic = "/ip4/127.0.0.1/udp/0/quic-v1".parse().expect("a multiaddr");
    let mut first = start(with_host(config(0, 2), |host| host.listen.push(quic))).await;
    let mut second = start(knowing(config(1, 2), 0, &[first.tcp_address()])).await;
    first.wait_for_connected(1).await;
    second.wait_for_connected(0).await;
    [first, second]
}

pub(crate) async fn wait_until(mut condition: impl FnMut() -> bool) {
    let waiting = async {
        while !condition() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TIMEOUT, waiting).await.expect("the condition comes true in time");
}

impl Node {
    pub(crate) fn tcp_address(&self) -> Multiaddr {
        let tcp = self.host.listening().iter().find(|address| address.to_string().contains("/tcp/"));
        tcp.expect("the host listens on TCP").clone()
    }

    /// The first event that `wanted` accepts. Drops the others.
    pub(crate) async fn wait_for<T>(&mut self, mut wanted: impl FnMut(Event) -> Option<T>) -> T {
        let search = async {
            loop {
                let event = self.events.recv().await.expect("the host runs");
                if let Some(found) = wanted(event) {
                    return found;
                }
            }
        };
        tokio::time::timeout(TIMEOUT, search).await.expect("the event comes in time")
    }

    pub(crate) async fn wait_for_connected(&mut self, peer: u8) {
        self.wait_for(|event| matches!(event, Event::Connected(other) if other.0 == peer).then_some(()))
            .await;
    }

    pub(crate) async fn wait_for_disconnected(&mut self, peer: u8) {
        self.wait_for(|event| matches!(event, Event::Disconnected(other) if other.0 == peer).then_some(()))
            .await;
    }

    pub(crate) async fn wait_for_fault(&mut self, peer: u8) -> String {
        let fault = |event| match event {
            Event::Fault { peer: other, fault } if other.0 == peer => Some(fault.to_string()),
            _ => None,
        };
        self.wait_for(fault).await
    }

    /// The value of a metric: the sum over its series whose labels contain `label`.
    pub(crate) fn metric(&self, name: &str, label: &str) -> f64 {
        let mut text = String::new();
        encode(&mut text, &self.registry).expect("a string takes all");
        let series = text.lines().filter(|line| line.starts_with(name) && line.contains(label));
        series.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum()
    }
}
