//! What does not change while a node runs.

/// A node and its cluster.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    /// The network's name.
    pub network: String,
    /// The hash of the cluster lock.
    pub lock_hash: eth::Root,
    /// How many operators there are.
    pub operators: usize,
    /// Partial signatures that make a group signature.
    pub threshold: usize,
    /// How many validators there are.
    pub validators: usize,
    /// This node's name among its peers.
    pub peer_name: String,
    /// What this node calls itself; may be empty.
    pub nickname: String,
    /// The cluster's name in the node's fleet, or else in its lock; may be empty.
    pub cluster: String,
    /// Whether the node is in a fleet, where commands need its directory.
    pub is_in_fleet: bool,
    /// The version of this program.
    pub version: String,
    /// The commit it was built from.
    pub git_hash: String,
    /// Every peer's name, in the operators' order.
    pub peers: Vec<String>,
}
