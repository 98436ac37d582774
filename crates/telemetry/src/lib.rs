//! What a node shows to its operator: log, metrics, readiness, health checks, dashboard and alerts.
//!
//! ```text
//!   node ──► Metrics ──► health checks ──┐
//!     ├────► Status, History ──► dashboard ──► monitor: /metrics, /readyz, /status.json, /
//!     ├────► verdict ──► dashboard, alerts
//!     └────► notices ──► logging
//! ```
//!
//! **Never here:** a request to a beacon node or a peer, or a rule about what is signed. The node writes into this crate, and no
//! duty waits for a reader.
//!
//! **Read next:** [`status`], then [`metrics`] and [`monitor`].

#![forbid(unsafe_code)]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "an I/O crate uses the clock and threads"
)]

pub mod alerts;
pub mod beacon_nodes;
pub mod changes;
pub mod dashboard;
pub mod disk;
mod error;
pub mod exits;
pub mod gloas;
mod health;
pub mod history;
pub mod logging;
mod losses;
pub mod metrics;
pub mod monitor;
pub mod node_facts;
pub mod node_status;
pub mod notices;
pub mod panics;
pub mod protocol;
pub mod starting;
pub mod status;
pub mod usage;
pub mod validator_status;
mod verdict;

pub use dashboard::fetch_status;
pub use error::Error;
pub use node_status::NodeStatus;
