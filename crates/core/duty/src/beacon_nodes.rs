//! Several beacon nodes as one judgement, at a node and across the operators (docs/protocol/beacon-nodes.md).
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
//! The engine applies all this in `engine/beacon_nodes.rs`, and chooses between the beacon nodes' values in `engine/inquire.rs`.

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

/// All that a node knows of the cluster's beacon nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overview {
    /// Its own beacon nodes, in the configured order.
    pub local: Vec<EndpointDetail>,
    /// The latest report of each node, this one included, in the operators' order. An old peer sends none.
    pub reports: Vec<Option<BeaconReport>>,
    /// The sides of a split, the one with most nodes first. Empty if there is no split.
    pub split: Vec<Side>,
    /// What a bug in one client can do.
    pub exposure: Exposure,
}
