//! What a host knows of its own whereabouts and of those of its peers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use libp2p::Multiaddr;
use qbft::PeerIndex;

use crate::mapping::Mapping;

/// The state of a host's addresses at one moment.
#[derive(Clone, Debug, Default)]
pub struct AddressSnapshot {
    /// The public IPv4 address at which most peers and relays see this node.
    pub seen_at: Option<Ipv4Addr>,
    /// What the router has made of the request to open the port.
    pub mapping: Mapping,
    /// Each other node of the cluster.
    pub peers: BTreeMap<PeerIndex, PeerAddresses>,
}

/// What a host knows of one peer's whereabouts.
#[derive(Clone, Debug, Default)]
pub struct PeerAddresses {
    /// The addresses that the peer has announced or was seen at, without those of loopback.
    pub learned: Vec<Multiaddr>,
    /// The ways on which it answers in time.
    pub ways: BTreeSet<Way>,
    /// Where a stranger might reach it, if it relays.
    pub rendezvous_point: Option<RendezvousPoint>,
}

/// An address at which this node has reached a peer that relays.
#[derive(Clone, Debug)]
pub struct RendezvousPoint {
    /// The address, with the peer's identity.
    pub address: Multiaddr,
    /// Whether the connection needed no hole in a router. Only a dial over TCP from a new port shows that.
    pub is_open: bool,
    /// Whether the address is a host name or a public one.
    pub is_public: bool,
}

/// A way to a peer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Way {
    /// A connection of its own.
    Direct,
    /// Through another node of the cluster.
    Peer(PeerIndex),
    /// Through the relay with this name in the log and the metrics.
    Relay(String),
}
