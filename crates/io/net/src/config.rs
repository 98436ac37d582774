//! The configuration of a host.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::{GroupKey, NodeKey, NodePublicKey};
use eth::Spec;
use libp2p::{Multiaddr, PeerId};
use qbft::PeerIndex;
use tokio::sync::mpsc;

use crate::limits::Limits;
use crate::relay::RelayConfig;
use crate::subprotocol::Subprotocol;

/// The configuration of a running cluster's host.
pub struct Config {
    /// The node's key, address and peers. The peers are all operators in the order of the lock.
    pub host: HostConfig,
    /// The cluster's lock hash, shown to peers.
    pub lock_hash: [u8; 32],
    /// A hash of the key shares. A node with other shares belongs to another cluster, even of the same operators. Added
    /// validators do not change it, because the nodes take a new lock one after another.
    pub key_shares: [u8; 32],
    /// The cluster's validators. Bundles of partial signatures name these by a few bytes, and any others by their whole keys.
    pub validators: Vec<GroupKey>,
    /// The chain, whose forks and sizes decide encodings.
    pub spec: Arc<Spec>,
    /// What this node reports about itself in its peer information.
    pub about: NodeInfo,
}

/// What the hosts of a running cluster and of a key ceremony have in common.
pub struct HostConfig {
    /// The node's key: its libp2p identity, which also signs its consensus messages.
    pub key: NodeKey,
    /// Our own index among the peers.
    pub me: PeerIndex,
    /// All operators, ourselves included, by ascending index.
    pub peers: Vec<PeerConfig>,
    /// Where to listen, beside the extras of `listeners.rs`; port 0 lets the system choose. Empty: outgoing connections only.
    pub listen: Vec<Multiaddr>,
    /// The public addresses of this node, which it announces to peers.
    pub external: Vec<Multiaddr>,
    /// P2P relays through which peers meet that cannot connect directly.
    pub relays: RelayConfig,
    /// Limits; the default suits every cluster.
    pub limits: Limits,
    /// Gets the identity of whoever connects and is refused, because it is none of the peers.
    pub refused: Option<mpsc::Sender<PeerId>>,
    /// The subprotocol in which the host talks to its peers. `None` for the host of a cluster, and for those that need no running node.
    pub subprotocol: Option<Subprotocol>,
}

/// The software name and version that a host sends in libp2p's identify protocol.
#[derive(Clone, Copy)]
pub(crate) struct Software<'a> {
    /// Of this program, without `v`.
    pub(crate) version: &'a str,
    pub(crate) purpose: Purpose,
}

/// What a host is for. An operator may run several hosts with one key at the same time: a node, a ceremony that changes
/// its cluster, and the node of the changed cluster. Each must find the matching host of the peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// To run the cluster of these key shares.
    Cluster([u8; 32]),
    /// To make keys.
    Ceremony,
    /// To set up a cluster.
    Joining,
    /// To talk to running nodes in a subprotocol.
    Guest,
    /// The same for a node that asks whether its lock has ended. Its connections are no news for the log.
    Visit,
}

/// The prefix of the protocol version that Phalanx sends in identify.
const PROTOCOL_VERSION: &str = "phalanx/1/";

impl Purpose {
    /// The protocol version that announces the purpose to peers.
    pub(crate) fn protocol_version(self) -> String {
        match self {
            Purpose::Cluster(key_shares) => {
                let hash = key_shares[..8].iter().map(|byte| format!("{byte:02x}"));
                format!("{PROTOCOL_VERSION}cluster/{}", hash.collect::<String>())
            }
            Purpose::Ceremony => format!("{PROTOCOL_VERSION}ceremony"),
            Purpose::Joining => format!("{PROTOCOL_VERSION}joining"),
            Purpose::Guest | Purpose::Visit => format!("{PROTOCOL_VERSION}guest"),
        }
    }

    /// Whether the peer's host has another purpose. Other software does not announce one.
    pub(crate) fn differs_from(self, protocol_version: &str) -> bool {
        let runs_cluster = announced_shares(protocol_version).is_some();
        let is_visited = matches!(self, Purpose::Guest | Purpose::Visit) && runs_cluster;
        protocol_version.starts_with(PROTOCOL_VERSION)
            && protocol_version != self.protocol_version()
            && !is_visited
    }
}

/// The other key shares that peers have announced, each by the first bytes of their hash.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OtherShares {
    /// Those of the peers that have not connected with this node's shares since.
    pub instead: BTreeMap<PeerIndex, [u8; 8]>,
    /// Those of the peers that have run a second node beside the connected one, as after `phalanx edit`.
    pub beside: BTreeMap<PeerIndex, [u8; 8]>,
}

/// The key shares that the protocol version of a running node announces. Malformed ones count as zeros.
pub(crate) fn announced_shares(protocol_version: &str) -> Option<[u8; 8]> {
    let digits = protocol_version.strip_prefix(PROTOCOL_VERSION)?.strip_prefix("cluster/")?;
    Some(u64::from_str_radix(digits, 16).unwrap_or(0).to_be_bytes())
}

/// One operator of the cluster.
#[derive(Clone, Debug)]
pub struct PeerConfig {
    /// Its position.
    pub index: PeerIndex,
    /// Its key.
    pub public_key: NodePublicKey,
    /// Its addresses: from the configuration, or from its ENR.
    pub addresses: Vec<Multiaddr>,
    /// What the operator calls it; `None`: a name that follows from its key.
    pub name: Option<String>,
}

/// The information about this node that it sends to peers.
#[derive(Clone, Debug, Default)]
pub struct NodeInfo {
    /// The version of this program, without `v`.
    pub version: String,
    /// The commit it was built from: 7 hex digits. Anything else is sent as `unknown`.
    pub git_hash: String,
    /// The operator's name for this node; may be empty.
    pub nickname: String,
    /// Whether blocks from builders are wanted.
    pub builder_api: bool,
    /// Whether the node has `builder_api` from its peers, and not from its operator.
    pub follows_on_builders: bool,
}
