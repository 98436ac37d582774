//! The settings for a libp2p host: its identity key, listen addresses, peers and purpose.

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

/// The settings for the libp2p host that connects a running node to the other nodes of its cluster.
pub struct Config {
    /// The node's key, address and peers. The peers are all operators in the order of the lock.
    pub host: HostConfig,
    pub lock_hash: [u8; 32],
    /// A hash that identifies the cluster's key shares. A node with a different hash belongs to another cluster, even if the operators are
    /// the same. Only the first validator's public key shares are hashed, so adding validators does not change the hash. The nodes
    /// therefore stay connected while they adopt the new cluster lock one at a time.
    pub key_shares: [u8; 32],
    /// The public keys of the cluster's validators. In a bundle of partial signatures, a validator from this list is identified by just a
    /// few bytes. Any other validator is identified by its full public key.
    pub validators: Vec<GroupKey>,
    /// The chain specification, whose forks and sizes determine the encodings.
    pub spec: Arc<Spec>,
    pub about: NodeInfo,
}

/// The settings that every libp2p host needs, whether it serves a running node or a key ceremony.
pub struct HostConfig {
    /// The node's key: its libp2p identity, which also signs its consensus messages.
    pub key: NodeKey,
    pub me: PeerIndex,
    /// All operators, ourselves included, by ascending index.
    pub peers: Vec<PeerConfig>,
    /// The configured listen addresses. The host also listens on the QUIC variants of the non-loopback TCP addresses, and on both IPv4 and
    /// IPv6 if such an address is `0.0.0.0` or `::`. Port 0 lets the system choose. If empty, the host only dials out.
    pub listen: Vec<Multiaddr>,
    pub external: Vec<Multiaddr>,
    /// The P2P relays for peers that cannot connect directly.
    pub relays: RelayConfig,
    /// Resource limits and timeouts. The defaults suit every cluster.
    pub limits: Limits,
    /// Receives the peer ID of every inbound connection that is rejected for not being one of the peers.
    pub refused: Option<mpsc::Sender<PeerId>>,
    /// If set, this host's streams carry the subprotocol's name, which keeps them apart from duty traffic. A key ceremony can thus run
    /// while the nodes perform their duties.
    ///
    /// The streams use the running node's connections if the `Subprotocol` has a `carrier`. Without a `carrier`, this host opens its own
    /// connections to the running nodes.
    ///
    /// `None` for a host whose streams need no such name, such as the node's main host.
    pub subprotocol: Option<Subprotocol>,
}

/// The software name and version that a host sends in libp2p's identify protocol.
#[derive(Clone, Copy)]
pub(crate) struct Software<'a> {
    /// This program's version, without a leading `v`.
    pub(crate) version: &'a str,
    pub(crate) purpose: Purpose,
}

/// What a libp2p host is used for, such as running a node or a key ceremony. Hosts announce this when they connect.
///
/// An operator may run several hosts with the same peer ID at once: a node, a key ceremony that changes the cluster, and the new cluster's
/// node. The purpose shows whether a connection has reached the right one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The host belongs to a running node. The value is a hash of the public key shares in the cluster lock. All nodes of a cluster have
    /// the same hash, and it changes when the keys are reshared.
    Cluster([u8; 32]),
    /// The host connects the participants of a key ceremony, in which the operators jointly generate or reshare keys.
    Ceremony,
    /// The host connects the creator of a new cluster with the invited operators, while they join that cluster.
    Joining,
    /// The libp2p host is not part of the cluster, but connects to its running nodes for one task, such as a joining operator's key
    /// ceremony. It may use only that task's protocols (its `Subprotocol`), not those for validator duties.
    Guest,
    /// The host connects briefly to running nodes, to ask whether the cluster has moved to a newer cluster lock than this node's. It can
    /// only send such queries, and cannot use the duty protocols. Its connections are logged only at debug level.
    Visit,
}

const PROTOCOL_VERSION: &str = "phalanx/1/";

impl Purpose {
    /// Returns the protocol version string for libp2p's identify message. The string tells peers what this host is used for.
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

    /// Returns true if the remote Phalanx process has a purpose that is incompatible with `self`. For example, the remote process runs a
    /// key ceremony while this one runs a node, or both run nodes but with different sets of key shares.
    ///
    /// Purposes normally have to be equal. The exceptions are `Guest` and `Visit`, the purposes of a host that contacts a cluster from
    /// outside. These two also accept any running node.
    ///
    /// The remote process announces its purpose in `protocol_version`, a field of libp2p's identify message. Other software announces no
    /// purpose, so the result is then false.
    pub(crate) fn differs_from(self, protocol_version: &str) -> bool {
        let runs_cluster = announced_shares(protocol_version).is_some();
        let is_visited = matches!(self, Purpose::Guest | Purpose::Visit) && runs_cluster;
        protocol_version.starts_with(PROTOCOL_VERSION)
            && protocol_version != self.protocol_version()
            && !is_visited
    }
}

/// The peers whose cluster lock lists different public key shares from this node's, for example after a resharing. Each node announces the
/// first 8 bytes of a hash of those shares when it connects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OtherShares {
    /// The peers whose cluster lock lists different public key shares from this node's lock. Each value is the first 8 bytes of the peer's
    /// hash of those shares. A peer is removed from this map once it connects with a matching hash.
    pub instead: BTreeMap<PeerIndex, [u8; 8]>,
    /// The peers that have been seen running two nodes side by side, as an operator may do after a resharing. One node's cluster lock lists
    /// the same public key shares as this node's lock, and the other node's lock does not. Each value is the first 8 bytes of the hash of
    /// the differing shares.
    pub beside: BTreeMap<PeerIndex, [u8; 8]>,
}

/// Extracts the 8-byte hash of the cluster's public key shares from the protocol version in a peer's libp2p identify message. A running
/// node sends `phalanx/1/cluster/` followed by that hash in hex.
///
/// Returns `None` if that prefix is missing. Malformed hex yields zeros, so the peer still counts as a running node.
pub(crate) fn announced_shares(protocol_version: &str) -> Option<[u8; 8]> {
    let digits = protocol_version.strip_prefix(PROTOCOL_VERSION)?.strip_prefix("cluster/")?;
    Some(u64::from_str_radix(digits, 16).unwrap_or(0).to_be_bytes())
}

#[derive(Clone, Debug)]
pub struct PeerConfig {
    pub index: PeerIndex,
    pub public_key: NodePublicKey,
    pub addresses: Vec<Multiaddr>,
    /// The name that the operator gave this peer. If `None`, a name is derived from its key.
    pub name: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct NodeInfo {
    /// The version of this program, without `v`.
    pub version: String,
    /// The commit that this program was built from, as 7 hex digits. Anything else is sent as `unknown`.
    pub git_hash: String,
    /// The operator's name for this node; may be empty.
    pub nickname: String,
    pub builder_api: bool,
    /// True if the operator has not set `builder_api`, so this node follows the cluster. The node then enables builders once more than half
    /// of all operators have explicitly enabled them.
    pub follows_on_builders: bool,
}
