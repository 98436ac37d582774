//! Describes the relays, peers and public address on which this node's peer connections depend.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};

/// The intermediary through which this node reaches a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Way {
    /// Traffic is forwarded by the peer with this index in the cluster.
    Peer(usize),
    /// Traffic is forwarded by the P2P relay with this name.
    Relay(String),
}

/// Weak points in this node's peer connections: peers that it can reach only through a single relay or other peer, and a change of its
/// public IP address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ways {
    /// Maps a peer's position to the only relay or peer through which this node reaches it. A peer is listed once that has been the case
    /// for some time.
    pub sole: BTreeMap<usize, Way>,
    /// Set while the node has no peers and its public IP address seems to have changed.
    pub moved: Option<Move>,
}

/// A change of this node's public IP address. The peers know only the old address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Move {
    /// Where peers last saw the node.
    pub from: Ipv4Addr,
    /// The node's new public address, as reported by the router or by the node's beacon node.
    pub to: SocketAddrV4,
}

impl Move {
    /// Returns the help text for this node's operator, whose position is `me`.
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
