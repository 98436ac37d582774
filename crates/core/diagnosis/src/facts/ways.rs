//! What the node's connections to its peers depend on.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};

/// The one through which this node reaches a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Way {
    /// The peer at this position.
    Peer(usize),
    /// The relay with this name.
    Relay(String),
}

/// The weak points of a node's connections.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ways {
    /// The peers that the node has reached for a while only through one relay or peer, by their positions.
    pub sole: BTreeMap<usize, Way>,
    /// Set while the node has no peer, and its home seems to have a new address.
    pub moved: Option<Move>,
}

/// A change of the home's public address that no peer knows of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Move {
    /// Where peers last saw the node.
    pub from: Ipv4Addr,
    /// Where the router or the beacon node says that it is now.
    pub to: SocketAddrV4,
}

impl Move {
    /// What the operator at this position has to do.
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
