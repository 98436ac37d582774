//! The addresses at which each node reaches its beacon nodes, its relay and its peers.

use std::net::SocketAddr;

use url::Url;

use super::distance::Distance;
use super::lines::Lines;
use crate::Error;

/// A node keeps this many addresses of a peer, and the configured ones come first. With a line's address in every place, it does not
/// learn the address that the peer announces, which would lead around the line.
const ADDRESSES_PER_PEER: usize = 16;

/// How the nodes reach others.
pub(super) struct Access {
    /// By node, in the form of `--beacon-node-endpoints`.
    pub(super) beacon_nodes: Vec<String>,
    /// By node, in the form of `--p2p-relays`; empty without a relay.
    pub(super) relays: Vec<String>,
    pub(super) lines: Option<Lines>,
}

impl Access {
    /// There is a node for each list of beacon nodes.
    pub(super) fn new(distance: &Distance, beacon_nodes: &[Vec<Url>], relay: Option<Url>) -> Access {
        let nodes = beacon_nodes.len();
        let joined = |urls: &Vec<Url>| urls.iter().map(Url::as_str).collect::<Vec<_>>().join(",");
        let beacon_nodes = beacon_nodes.iter().map(joined).collect();
        let relays = relay.map(|relay| vec![relay.to_string(); nodes]).unwrap_or_default();
        Access { beacon_nodes, relays, lines: distance.has_lines().then(|| Lines::new(distance, nodes)) }
    }

    /// Leads each node to the relay over a line, if there are lines. The relay's URL would name its direct address.
    pub(super) fn lead_to_relay(&mut self, address: SocketAddr, identity: &str) -> Result<(), Error> {
        let Some(lines) = &self.lines else { return Ok(()) };
        for (node, relay) in self.relays.iter_mut().enumerate() {
            let line = lines.open(node, None, address)?;
            *relay = format!("/ip4/{}/tcp/{}/p2p/{identity}", line.ip(), line.port());
        }
        Ok(())
    }

    /// The addresses at which a node reaches the others, in the form of `--p2p-peers`. `listening` is where each node listens.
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
