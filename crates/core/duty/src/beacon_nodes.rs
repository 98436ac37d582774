//! Combines several beacon nodes into one view of the chain, within a node and across operators (docs/protocol/beacon-nodes.md).
//!
//! Each module builds on the previous ones:
//!
//! 1. `endpoint` tracks the evidence about one beacon node: its events, its sync status and its attestation data.
//! 2. `local` compares this node's beacon nodes. It takes a vote among them (`election`) to confirm the source and target checkpoints. It
//!    also decides which head to follow, each beacon node's health (`condition`), and which one to query first.
//! 3. `cluster` covers all operators' beacon nodes, using the reports that the peers exchange (`report`). It detects chain splits, and
//!    checks the *two-client rule*: two different consensus clients and two different execution clients must agree on the checkpoints.
//! 4. `exposure` assesses the harm that a bug in one client could do to the cluster.
//!
//! The engine applies all this in `engine/beacon_nodes.rs`, and chooses between the beacon nodes' values in `engine/fan_out.rs`.

mod clients;
mod cluster;
mod condition;
mod election;
mod endpoint;
mod exposure;
mod local;
mod report;

pub use self::clients::{ClientCode, Clients, Layer};
pub(crate) use self::cluster::ClusterBeaconNodes;
pub use self::cluster::Side;
pub use self::condition::Condition;
pub use self::exposure::{ClientRisk, Exposure, Harm};
pub use self::local::{EndpointDetail, Ranking};
pub(crate) use self::local::{LocalBeaconNodes, OtherTarget};
pub use self::report::{BeaconReport, BeaconRules, Checkpoints, EndpointReport, Role, SyncStatus};

/// Everything that a node knows about the cluster's beacon nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overview {
    /// This node's own beacon nodes, in the configured order.
    pub local: Vec<EndpointDetail>,
    /// What each cluster node, including this one, last reported about its beacon nodes, in operator order. `None` if a node has sent no
    /// report. Peers that speak only Charon's protocol never send one.
    pub reports: Vec<Option<BeaconReport>>,
    /// The sides of a chain split, largest first. Empty if there is no split.
    pub split: Vec<Side>,
    /// Which consensus or execution clients could, through a single bug, stop the cluster or make it attest to an invalid fork.
    pub exposure: Exposure,
}
