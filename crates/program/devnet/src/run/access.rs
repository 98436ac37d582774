//! The addresses at which each node reaches its beacon nodes, its relay and its peers.

use std::net::SocketAddr;

use url::Url;

use super::distance::Distance;
use super::lines::Lines;
use crate::Error;

/// The number of addresses that a node stores per peer, configured ones first.
///
/// To simulate network conditions, the devnet routes peer traffic through a proxy. It fills all of these entries with the proxy's address,
/// so that the node has no room for the peer's real address and cannot bypass the proxy.
const ADDRESSES_PER_PEER: usize = 16;

/// The addresses through which each node reaches its beacon nodes, its relay and its peers.
pub(super) struct Access {
    pub(super) beacon_nodes: Vec<String>,
    /// Each node's value for `--p2p-relays`. Empty if there is no relay.
    pub(super) relays: Vec<String>,
    pub(super) lines: Option<Lines>,
}

impl Access {
    /// Builds the beacon node and relay addresses that each devnet node is started with. `beacon_nodes` has one list of URLs per node.
    /// `distance` sets the simulated network latency and bandwidth, if any.
    pub(super) fn new(distance: &Distance, beacon_nodes: &[Vec<Url>], relay: Option<Url>) -> Access {
        let nodes = beacon_nodes.len();
        let joined = |urls: &Vec<Url>| urls.iter().map(Url::as_str).collect::<Vec<_>>().join(",");
        let beacon_nodes = beacon_nodes.iter().map(joined).collect();
        let relays = relay.map(|relay| vec![relay.to_string(); nodes]).unwrap_or_default();
        Access { beacon_nodes, relays, lines: distance.has_lines().then(|| Lines::new(distance, nodes)) }
    }

    /// If network latency or bandwidth is simulated, points each node at a local proxy that applies it, in front of the relay at `address`.
    /// The nodes get the proxy's multiaddr in place of the relay's HTTP URL. From that URL, they would learn the relay's real address and
    /// bypass the proxy.
    pub(super) fn lead_to_relay(&mut self, address: SocketAddr, identity: &str) -> Result<(), Error> {
        let Some(lines) = &self.lines else { return Ok(()) };
        for (node, relay) in self.relays.iter_mut().enumerate() {
            let line = lines.open(node, None, address)?;
            *relay = format!("/ip4/{}/tcp/{}/p2p/{identity}", line.ip(), line.port());
        }
        Ok(())
    }

    /// Returns a node's value for `--p2p-peers`. `listening` holds each node's listen address.
    pub(super) fn peers(&self, node: usize, listening: &[SocketAddr]) -> Result<String, Error> {
        let mut peers = Vec::new();
        for (peer, address) in listening.iter().enumerate().filter(|(peer, _)| *peer != node) {
            let (address, times) = match &self.lines {
                Some(lines) => (lines.open(node, Some(peer), *address)?, ADDRESSES_PER_PEER),
                None => (*address, 1),
            };
            peers.extend(std::iter::repeat_n(format!("{peer}={address}"), times));
        }
        Ok(peers.join(","))
    }
}
