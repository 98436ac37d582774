//! Combines several beacon nodes into one view of the chain, within a node and across operators (docs/protocol/beacon-nodes.md).
//!
//! ```text
//!   events, sync status, attestation data ──► endpoint: the evidence on one beacon node
//!                                                 │
//!                                              local ──► election ──► confirmed source and target
//!                                                 ├────► the followed head, each one's condition, the ranking
//!                                                 ▼
//!   peers ◄──────────── report ─────────────► cluster ──► a split, the two-client rule ──► exposure: what one client's bug can do
//! ```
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
    /// The latest report from each node, including this one, in operator order. A Charon-only peer sends none.
    pub reports: Vec<Option<BeaconReport>>,
    /// The sides of a chain split, largest first. Empty if there is no split.
    pub split: Vec<Side>,
    /// The cluster's exposure to a bug in a single consensus or execution client.
    pub exposure: Exposure,
}
