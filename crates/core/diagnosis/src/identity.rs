//! The description of a node and its cluster, which does not change while the node runs.

/// The fixed properties of a running node and its cluster, such as names, sizes and version.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    pub network: String,
    pub lock_hash: eth::Root,
    pub operators: usize,
    /// The number of partial signatures needed for a group signature.
    pub threshold: usize,
    pub validators: usize,
    /// This node's generated name, such as `iron-horse`. Unlike the nickname, it is derived from the node's peer ID.
    pub peer_name: String,
    /// This node's self-chosen nickname; may be empty.
    pub nickname: String,
    /// The cluster's display name, which may be empty. It is normally the name in the cluster lock. For a node that is managed with
    /// `phalanx fleet`, it is the name of the node's data directory.
    pub cluster: String,
    /// True if the node is part of a fleet: one operator's nodes in several clusters. Commands must then specify this node's directory.
    pub is_in_fleet: bool,
    pub version: String,
    pub git_hash: String,
    /// Every peer's name, in the operators' order.
    pub peers: Vec<String>,
}
