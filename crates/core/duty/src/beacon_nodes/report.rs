//! The configuration of a node's beacon nodes, and the report about them that the node sends to its peers.

use eth::{AttestationData, Checkpoint, Slot};

use super::clients::Clients;
use super::condition::Condition;

/// The role that the operator has configured for a beacon node, in order of priority.
///
/// This node compares the source and target checkpoints from its beacon nodes, and accepts those of the majority. A beacon node counts
/// towards that majority only while none with a higher-priority role is responding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// A primary beacon node. The main beacon nodes vote on which source and target checkpoints this node accepts.
    Main,
    /// A fallback beacon node. It is subscribed to and queried like a main one, but its checkpoints never override those of a main one.
    Fallback,
    /// A rate-limited beacon node, queried only while too few others are usable.
    Spare,
}

impl Role {
    /// The name in logs, metrics and JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Role::Main => "main",
            Role::Fallback => "fallback",
            Role::Spare => "spare",
        }
    }
}

/// The roles of a node's beacon nodes, and the rules that they must satisfy to confirm checkpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BeaconRules {
    /// The role of each beacon node, indexed by [`BeaconNodeId`](crate::BeaconNodeId). If empty, the engine accepts every response as is
    /// and monitors no beacon node. That mode is needed to replay recordings of the engine's inputs that list no beacon nodes.
    pub roles: Vec<Role>,
    /// How many beacon nodes must agree on the source and target checkpoints before this node accepts them. The number does not drop while
    /// beacon nodes are down. If `None`, the majority of those that respond is enough.
    pub quorum: Option<u8>,
    /// Enables the two-client rule: two different consensus clients and two different execution clients, on this node or its peers, must
    /// agree on the checkpoints.
    pub two_clients: bool,
}

impl BeaconRules {
    /// The maximum number of beacon nodes per node.
    pub const MOST: usize = 64;
}

/// The source and the target of an attestation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoints {
    /// The justified checkpoint. Once a validator has attested with this source, it can never attest with an earlier one.
    pub source: Checkpoint,
    /// The checkpoint of the attestation's epoch.
    pub target: Checkpoint,
}

impl From<&AttestationData> for Checkpoints {
    fn from(data: &AttestationData) -> Checkpoints {
        Checkpoints { source: data.source, target: data.target }
    }
}

/// A beacon node's self-reported sync status. It is trusted only when it reports a problem.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncStatus {
    /// The beacon node's head slot.
    pub head_slot: Slot,
    /// Whether the beacon node reports that it is syncing.
    pub is_syncing: bool,
    /// Whether the beacon node's execution client is offline, or has not verified the head block.
    pub lacks_execution: bool,
}

/// The report that a node sends to its peers about its beacon nodes. It contains no addresses.
///
/// A false report can raise an alarm. It can also defeat the `two_clients` setting, by claiming that a second client agrees on the
/// checkpoints. But it can never make the receiver accept checkpoints that the receiver's own beacon nodes do not support.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BeaconReport {
    /// The sender's beacon nodes in the configured order, truncated to [`BeaconReport::MOST_ENDPOINTS`].
    pub endpoints: Vec<EndpointReport>,
    /// The source and target checkpoints for the current epoch that won the vote among the sender's beacon nodes, if any did.
    pub confirmed: Option<Checkpoints>,
    /// The slot of the newest head that the sender follows.
    pub head_slot: Option<Slot>,
    /// How many of the sender's beacon nodes must agree on the checkpoints: its [`BeaconRules::quorum`] setting.
    pub quorum: Option<u8>,
    /// Whether the sender requires different clients to agree on the checkpoints: its [`BeaconRules::two_clients`] setting.
    pub two_clients: bool,
}

impl BeaconReport {
    /// The maximum number of beacon nodes in a report.
    pub const MOST_ENDPOINTS: usize = 16;

    /// Whether both reports are equivalent for detecting a chain split. They must have the same checkpoints, and must mark the same beacon
    /// nodes as merely lagging (`is_trailing`).
    pub(super) fn has_checkpoints_of(&self, other: &BeaconReport) -> bool {
        let of = |endpoint: &EndpointReport| (endpoint.checkpoints, endpoint.is_trailing);
        self.confirmed == other.confirmed && self.endpoints.iter().map(of).eq(other.endpoints.iter().map(of))
    }
}

/// The state of one beacon node, as reported to peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndpointReport {
    /// The beacon node's configured role.
    pub role: Role,
    /// The consensus and execution clients that it runs.
    pub clients: Clients,
    /// The beacon node's health, as assessed by the sender.
    pub condition: Condition,
    /// The beacon node's checkpoints for the current epoch.
    pub checkpoints: Option<Checkpoints>,
    /// True if the beacon node is merely missing the latest blocks, so differing checkpoints do not indicate a chain split.
    pub is_trailing: bool,
}
