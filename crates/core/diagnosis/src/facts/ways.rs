//! Types for two weak points in this node's peer connections: a peer that is reachable through only one intermediary, and a change of this
//! node's public IP address.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};

/// The cluster peer or P2P relay that forwards this node's traffic to a peer that it cannot reach directly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Way {
    Peer(usize),
    /// Traffic is forwarded by the P2P relay with this name.
    Relay(String),
}

/// Connectivity problems between this node and its peers. There are two kinds:
///
/// - A peer is reachable by only one route (way), through a P2P relay or another peer.
/// - This node has no peers, and its public IP address seems to have changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ways {
    /// The peers that this node can reach through only one relay or other peer, each with that intermediary. The key is the peer's index in
    /// the cluster. A peer is listed only after 12 seconds in that state, which allows time to find another route.
    pub sole: BTreeMap<usize, Way>,
    /// Set while the node has no peers and its public IP address seems to have changed.
    pub moved: Option<Move>,
}

/// A change of this node's public IP address. The peers know only the old address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Move {
    /// The node's old public address, at which its peers last saw it.
    pub from: Ipv4Addr,
    /// The node's new public IP address and P2P port. The IP address comes from the router's port mapping, or otherwise from the ENR of the
    /// node's beacon node.
    pub to: SocketAddrV4,
}

impl Move {
    /// Returns help text that tells the operator how to reconnect to peers after this change of IP address. `me` is this node's index in
    /// the cluster.
    pub fn help(self, me: usize) -> String {
        let Move { from, to } = self;
        format!(
            "Peers last saw this node at {from}, but its public address now appears to be {}. If so, ask the other operators to add \
             {me}={to} to their --p2p-peers and restart. To avoid this in future, set a host name with --p2p-external-hostname or use \
             a P2P relay.",
            to.ip()
        )
    }
}
