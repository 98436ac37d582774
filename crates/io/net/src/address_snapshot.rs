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
    pub mapping: Mapping,
    pub peers: BTreeMap<PeerIndex, PeerAddresses>,
}

#[derive(Clone, Debug, Default)]
pub struct PeerAddresses {
    /// The peer's announced and observed addresses, excluding loopback.
    pub learned: Vec<Multiaddr>,
    /// The routes (direct or relayed) of the working connections to the peer. A connection is left out while the peer is late in responding
    /// to a ping on it.
    pub ways: BTreeSet<Way>,
    /// An address at which this peer can serve as a libp2p circuit relay, so that a node outside the cluster can connect through it. `None`
    /// unless the peer offers relaying and this node has dialled it successfully. An outside node may still be unable to reach the address.
    pub rendezvous_point: Option<RendezvousPoint>,
}

/// The address of a cluster peer that acts as a libp2p circuit relay. An outsider, such as an invited operator, can reach this node through
/// that peer. This node has dialled the address successfully.
#[derive(Clone, Debug)]
pub struct RendezvousPoint {
    /// The relaying peer's multiaddr, ending in `/p2p/` and its peer ID.
    pub address: Multiaddr,
    /// True if `address` is known to be reachable without hole punching, because this node connected to it over TCP from a newly allocated
    /// local port. A connection from this node's listen port does not prove that, because hole punching may have opened the peer's NAT for
    /// just that port.
    pub is_open: bool,
    /// True if the relaying peer's `address` has a public IP address. A host name is assumed to be public, without being resolved.
    pub is_public: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Way {
    /// Straight to the peer, without a relay.
    Direct,
    Peer(PeerIndex),
    /// Relayed through an external relay, identified by its name in logs and metrics.
    Relay(String),
}
