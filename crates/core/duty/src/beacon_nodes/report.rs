//! How a node's beacon nodes are set up, and what the node tells its peers of them.

use eth::{AttestationData, Checkpoint, Slot};

use super::clients::Clients;
use super::condition::Condition;

/// What the operator has named a beacon node for. A later role has a vote only while no beacon node of an earlier role answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// It confirms checkpoints.
    Main,
    /// It is listened to and asked like a main one, but outvotes none.
    Fallback,
    /// It has a rate limit, and is asked only while no other beacon node will do.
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

/// A node's beacon nodes, and what it demands of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BeaconRules {
    /// The role of each beacon node, by its [`BeaconNodeId`](crate::BeaconNodeId). With none the engine takes every response as it comes
    /// and watches no beacon node, which is how recordings that name none were made.
    pub roles: Vec<Role>,
    /// How many of them must have the checkpoints in any case, also while others are down.
    pub quorum: Option<u8>,
    /// Whether two different consensus clients and two different execution clients must have the checkpoints, here or at peers.
    pub two_clients: bool,
}

impl BeaconRules {
    /// The most beacon nodes of a node.
    pub const MOST: usize = 64;
}

/// The source and the target of an attestation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoints {
    /// The justified checkpoint. A validator that has voted for it can never vote with an earlier one.
    pub source: Checkpoint,
    /// The checkpoint of the attestation's epoch.
    pub target: Checkpoint,
}

impl From<&AttestationData> for Checkpoints {
    fn from(data: &AttestationData) -> Checkpoints {
        Checkpoints { source: data.source, target: data.target }
    }
}

/// What a beacon node says of itself. Only its admissions are believed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncStatus {
    /// The slot of its head.
    pub head_slot: Slot,
    /// Whether it calls itself syncing.
    pub is_syncing: bool,
    /// Whether its execution client is offline, or has not verified its head.
    pub lacks_execution: bool,
}

/// What a node tells its peers of its beacon nodes. It names no address. A false report can raise an alarm or satisfy the two-client
/// rule, and never confirms checkpoints that the receiver's own beacon nodes do not confirm.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BeaconReport {
    /// Its first beacon nodes, at most [`BeaconReport::MOST_ENDPOINTS`], in the configured order.
    pub endpoints: Vec<EndpointReport>,
    /// The checkpoints of the present epoch that its own beacon nodes confirm.
    pub confirmed: Option<Checkpoints>,
    /// The slot of the newest head that it follows.
    pub head_slot: Option<Slot>,
    /// Its [`BeaconRules::quorum`].
    pub quorum: Option<u8>,
    /// Its [`BeaconRules::two_clients`].
    pub two_clients: bool,
}

impl BeaconReport {
    /// The most beacon nodes that a report to a peer names.
    pub const MOST_ENDPOINTS: usize = 16;

    /// Whether both reports have the same checkpoints, of the same weight for a split.
    pub(super) fn has_checkpoints_of(&self, other: &BeaconReport) -> bool {
        let of = |endpoint: &EndpointReport| (endpoint.checkpoints, endpoint.is_trailing);
        self.confirmed == other.confirmed && self.endpoints.iter().map(of).eq(other.endpoints.iter().map(of))
    }
}

/// One beacon node in a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndpointReport {
    /// Its role.
    pub role: Role,
    /// Its clients.
    pub clients: Clients,
    /// Its condition.
    pub condition: Condition,
    /// Its checkpoints of the present epoch.
    pub checkpoints: Option<Checkpoints>,
    /// Whether it only lacks the latest blocks, so that other checkpoints do not show a split.
    pub is_trailing: bool,
}
