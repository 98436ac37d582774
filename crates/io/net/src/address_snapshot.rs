//! A snapshot of what a host knows about its own addresses and those of its peers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use libp2p::Multiaddr;
use qbft::PeerIndex;

use crate::mapping::Mapping;

/// A snapshot of a host's public address, its port mapping and its peers' addresses.
#[derive(Clone, Debug, Default)]
pub struct AddressSnapshot {
    /// The public IPv4 address at which most peers and relays see this node.
    pub seen_at: Option<Ipv4Addr>,
    /// The result of the port mapping request to the router.
    pub mapping: Mapping,
    /// The addresses of every other node in the cluster.
    pub peers: BTreeMap<PeerIndex, PeerAddresses>,
}

/// One peer's known addresses, and the routes over which it is connected.
#[derive(Clone, Debug, Default)]
pub struct PeerAddresses {
    /// The peer's announced and observed addresses, excluding loopback.
    pub learned: Vec<Multiaddr>,
    /// The routes (direct or relayed) of the connections to the peer that have no overdue ping.
    pub ways: BTreeSet<Way>,
    /// An address at which this node has dialled the peer, if the peer offers libp2p's circuit relay service. A node outside the cluster
    /// can try it too, but may not be able to reach it.
    pub rendezvous_point: Option<RendezvousPoint>,
}

/// An address at which this node has successfully dialled a peer that acts as a relay.
#[derive(Clone, Debug)]
pub struct RendezvousPoint {
    /// The address, with the peer's identity.
    pub address: Multiaddr,
    /// True if `address` is known to be reachable without hole punching. The only proof is a successful TCP dial from a newly allocated
    /// local port, rather than from this node's listen port.
    pub is_open: bool,
    /// True if the address is a host name or a public IP address.
    pub is_public: bool,
}

/// The route that a connection to a peer takes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Way {
    /// A direct connection.
    Direct,
    /// Relayed through another node of the cluster.
    Peer(PeerIndex),
    /// Relayed through an external relay, identified by its name in logs and metrics.
    Relay(String),
}
