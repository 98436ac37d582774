//! What a node shows to its operator: log, metrics, health checks, dashboard and alerts.
//!
//! - The node updates its `Metrics`, which feed the health checks.
//! - The node's diagnosis feeds the dashboard and the alerts.
//! - `monitor` serves the results over HTTP: `/metrics`, `/readyz`, `/status.json`, and the dashboard at `/`.
//! - The engine's events go to the log (`event_log`, `logging`).
//!
//! **Never here:** a request to a beacon node or a peer, a diagnosis, or anything that a decision depends on. The `diagnosis` crate
//! assesses the node's state, and this crate shows the results.
//!
//! **Read next:** [`monitor`], then [`metrics`] and [`alerts`].

#![forbid(unsafe_code)]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "an I/O crate uses the clock and threads"
)]

pub mod alerts;
pub mod dashboard;
pub mod event_log;
mod health;
pub mod logging;
pub mod metrics;
pub mod monitor;
pub mod panics;
pub mod starting;
pub mod usage;
