//! The configuration of a node's beacon nodes, and the report about them that the node sends to its peers.

use eth::{AttestationData, Checkpoint, Slot};

use super::clients::Clients;
use super::condition::Condition;

/// The role that the operator has configured for a beacon node. `Main` has the highest priority, then `Fallback`, then `Spare`.
///
/// Phalanx attests with the source and target checkpoints that most of its main beacon nodes report. If no main beacon node is usable, it
/// counts the fallbacks instead, and failing those, the spares. Fallbacks are queried all the time, and spares only when needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// A beacon node for normal use, which takes priority over the backups. Phalanx attests with the source and target checkpoints that
    /// most of its main beacon nodes report.
    Main,
    /// A fallback beacon node. It is subscribed to and queried like a main one. But it has a say in which source and target checkpoints
    /// this node attests to only if no main beacon node is usable.
    Fallback,
    /// A beacon node whose provider limits requests. It is queried only while too few others are usable.
    Spare,
}

impl Role {
    /// Returns `main`, `fallback` or `spare`, as the beacon node's role appears in logs, metrics and JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Role::Main => "main",
            Role::Fallback => "fallback",
            Role::Spare => "spare",
        }
    }
}

/// Configures the priority of each of a node's beacon nodes, and how much agreement the node requires before it accepts an attestation's
/// source and target checkpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BeaconRules {
    /// Whether each beacon node is a main, fallback or spare one, indexed by [`BeaconNodeId`](crate::BeaconNodeId).
    ///
    /// The list is empty when replaying a duty trace (a recording of the duty engine's inputs) that names no beacon nodes. The duty engine
    /// then accepts every beacon node response as is, and does no health monitoring.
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoints {
    /// The justified checkpoint. Once a validator has attested with this source, it cannot use an earlier source for a later target,
    /// because that would be a slashable surround vote.
    pub source: Checkpoint,
    /// The target checkpoint in an attestation's data: the epoch being attested in, and the block at its start.
    pub target: Checkpoint,
}

impl From<&AttestationData> for Checkpoints {
    fn from(data: &AttestationData) -> Checkpoints {
        Checkpoints { source: data.source, target: data.target }
    }
}

/// A beacon node's self-reported sync status. A reported problem is believed, but a claim to be synced is not taken as proof of health.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncStatus {
    pub head_slot: Slot,
    pub is_syncing: bool,
    /// Whether the beacon node's execution client is offline, or has not verified the head block.
    pub lacks_execution: bool,
}

/// The report that a node sends to its peers about its beacon nodes: their clients, health and checkpoints. It contains no addresses.
///
/// A false report can trigger a warning, such as of a chain split. It can also fake the agreement of a second client, which the receiver's
/// `two_clients` setting requires. But it can never make the receiver accept checkpoints that the receiver's own beacon nodes do not
/// support.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BeaconReport {
    /// The sender's beacon nodes in the configured order, truncated to [`BeaconReport::MOST_ENDPOINTS`].
    pub endpoints: Vec<EndpointReport>,
    /// The current epoch's source and target checkpoints that the sender accepts, because they won the vote among its beacon nodes. `None`
    /// if the sender has not accepted any.
    pub confirmed: Option<Checkpoints>,
    /// The highest head slot among the sender's beacon nodes. A beacon node that is on another fork is left out. An unreliable one is left
    /// out only while another of the sender's beacon nodes is healthy.
    pub head_slot: Option<Slot>,
    /// How many of the sender's beacon nodes must agree on the checkpoints: its [`BeaconRules::quorum`] setting.
    pub quorum: Option<u8>,
    /// Whether the sender requires two different consensus clients and two different execution clients to agree on an attestation's source
    /// and target: its [`BeaconRules::two_clients`] setting.
    pub two_clients: bool,
}

impl BeaconReport {
    /// The maximum number of beacon nodes that a node lists in its `BeaconReport` to its peers.
    pub const MOST_ENDPOINTS: usize = 16;

    /// Whether two reports are equal in the fields that are used to detect a chain split:
    ///
    /// - The checkpoints that the report's sender has accepted (`confirmed`).
    /// - For each beacon node, its checkpoints, and whether to ignore them because it is lagging or unhealthy (`is_trailing`).
    pub(super) fn has_checkpoints_of(&self, other: &BeaconReport) -> bool {
        let of = |endpoint: &EndpointReport| (endpoint.checkpoints, endpoint.is_trailing);
        self.confirmed == other.confirmed && self.endpoints.iter().map(of).eq(other.endpoints.iter().map(of))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndpointReport {
    /// Whether the sender's operator has configured this as a main, fallback or spare beacon node.
    pub role: Role,
    /// The consensus client that this beacon node runs, and the execution client behind it.
    pub clients: Clients,
    /// The beacon node's health, as assessed by the cluster node that uses it and sends this report.
    pub condition: Condition,
    pub checkpoints: Option<Checkpoints>,
    /// True if this beacon node's checkpoints may just be out of date, and so are no evidence of a chain split. That is the case if the
    /// beacon node is unhealthy, or lags behind its operator's other beacon nodes.
    ///
    /// A fork overrides both conditions. The field is false if this beacon node has a recent block that another of the operator's beacon
    /// nodes has skipped.
    pub is_trailing: bool,
}
