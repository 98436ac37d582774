//! The addresses at which each node reaches its beacon nodes, its relay and its peers.

use std::net::SocketAddr;

use url::Url;

use super::distance::Distance;
use super::lines::Lines;
use crate::Error;

/// The number of addresses that a node stores per peer, configured ones first. Filling all of them with the simulated link's address keeps
/// the node from learning the peer's announced address, which would bypass the link.
const ADDRESSES_PER_PEER: usize = 16;

/// The addresses through which each node reaches its beacon nodes, its relay and its peers.
pub(super) struct Access {
    /// Each node's value for `--beacon-node-endpoints`.
    pub(super) beacon_nodes: Vec<String>,
    /// Each node's value for `--p2p-relays`. Empty if there is no relay.
    pub(super) relays: Vec<String>,
    pub(super) lines: Option<Lines>,
}

impl Access {
    /// Builds the addresses for a cluster. `beacon_nodes` has one list of URLs per node.
    pub(super) fn new(distance: &Distance, beacon_nodes: &[Vec<Url>], relay: Option<Url>) -> Access {
        let nodes = beacon_nodes.len();
        let joined = |urls: &Vec<Url>| urls.iter().map(Url::as_str).collect::<Vec<_>>().join(",");
        let beacon_nodes = beacon_nodes.iter().map(joined).collect();
        let relays = relay.map(|relay| vec![relay.to_string(); nodes]).unwrap_or_default();
        Access { beacon_nodes, relays, lines: distance.has_lines().then(|| Lines::new(distance, nodes)) }
    }

    /// If network links are simulated, gives each node a relay address that leads through a simulated link. The relay's URL cannot be used
    /// for this, because the nodes would get the relay's real address from it and bypass the simulation.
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
