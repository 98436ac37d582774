//! The configuration of a node's beacon nodes, and the report about them that the node sends to its peers.

use eth::{AttestationData, Checkpoint, Slot};

use super::clients::Clients;
use super::condition::Condition;

/// The role that the operator has configured for a beacon node. `Main` has the highest priority, then `Fallback`, then `Spare`.
///
/// This node accepts the source and target checkpoints that the most beacon nodes report. Only the highest role with a usable beacon node
/// takes part in that vote. So fallbacks count only if no main beacon node is usable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// A primary beacon node, which takes priority over fallbacks and spares. This node attests with the source and target checkpoints that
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

/// The source and the target of an attestation.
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
    /// The beacon node's head slot.
    pub head_slot: Slot,
    /// Whether the beacon node reports that it is syncing.
    pub is_syncing: bool,
    /// Whether the beacon node's execution client is offline, or has not verified the head block.
    pub lacks_execution: bool,
}

/// The report that a node sends to its peers about its beacon nodes. It contains no addresses.
///
/// A false report can trigger a warning, such as of a chain split. It can also defeat the `two_clients` setting, which requires different
/// clients to agree on an attestation's source and target checkpoints. But it can never make the receiver accept checkpoints that the
/// receiver's own beacon nodes do not support.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BeaconReport {
    /// The sender's beacon nodes in the configured order, truncated to [`BeaconReport::MOST_ENDPOINTS`].
    pub endpoints: Vec<EndpointReport>,
    /// The current epoch's source and target checkpoints that the sender accepts, because they won the vote among its beacon nodes. `None`
    /// if the sender has not accepted any.
    pub confirmed: Option<Checkpoints>,
    /// The slot of the newest head that the sender follows.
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

    /// Whether two reports are equal in the fields that are used to detect a chain split. These are the confirmed checkpoints, and each
    /// beacon node's checkpoints and `is_trailing` flag.
    pub(super) fn has_checkpoints_of(&self, other: &BeaconReport) -> bool {
        let of = |endpoint: &EndpointReport| (endpoint.checkpoints, endpoint.is_trailing);
        self.confirmed == other.confirmed && self.endpoints.iter().map(of).eq(other.endpoints.iter().map(of))
    }
}

/// The state of one beacon node, as reported to peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndpointReport {
    /// Whether the sender's operator has configured this as a main, fallback or spare beacon node.
    pub role: Role,
    /// The consensus client that this beacon node runs, and the execution client behind it.
    pub clients: Clients,
    /// The beacon node's health, as assessed by the sender.
    pub condition: Condition,
    /// The beacon node's checkpoints for the current epoch.
    pub checkpoints: Option<Checkpoints>,
    /// True if the beacon node is behind or unhealthy, and in either case is not on a fork of its own. Its checkpoints are then ignored
    /// when looking for a chain split.
    pub is_trailing: bool,
}
