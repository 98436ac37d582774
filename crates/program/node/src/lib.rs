//! A Phalanx node: the duty engine and everything around it.
//!
//! ```text
//!   validator client ──HTTP──► beacon::server ──┐                    ┌──► ChainClient ──HTTP──► beacon node
//!                                               ▼                    │
//!   peers ◄──libp2p──► net::Host ──────────► Runtime ◄──► Engine     ├──► the keeper: slashing ledger, key shares
//!                                               │     (duty, pure)   │
//!   dashboards ──HTTP──► Monitor                └─ outputs ──────────┴──► KeyTable (BLS, blocking threads)
//! ```
//!
//! `Runtime` is the event loop. It feeds inputs to the `Engine`, the `duty` crate's pure state machine, and executes the engine's outputs
//! with the components on the right. `KeyTable` verifies and combines partial signatures. `Monitor` supplies the node's state to the
//! monitoring endpoint and the dashboard.
//!
//! A node normally has two processes. The *keeper* holds the key shares and the slashing ledger. Its sandboxed child runs the rest.
//!
//! **Never here:** rules about what is signed, when and why, which belong to the engine and the ledger. This crate connects the components,
//! and passes inputs and outputs between them. The one exception is `chain_watch.rs`, which decides which beacon nodes may change the fork
//! schedule. File formats (`store`), what operators are shown (`telemetry`) and work that needs no running node (`setup`) do not belong
//! here either.
//!
//! **Read next:** `run.rs` for the two processes, `start/node.rs` for a node's components, then `runtime.rs`.

#![deny(unsafe_code)]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "an I/O crate uses the clock and threads"
)]

mod address_discovery;
mod backend;
mod chain;
mod chain_watch;
mod changes;
mod client_evidence;
mod config;
mod directory_watch;
mod earnings;
mod error;
mod exit_record;
mod fees;
mod fork_readiness;
mod graffiti;
mod keeper;
mod keymanager;
mod memory;
mod peer_reports;
mod pq_signing;
pub mod process;
pub mod relay;
mod restart;
mod run;
mod runtime;
mod signing;
mod start;
mod status;
#[cfg(test)]
mod testing;
mod upstream;

pub use beacon::server::TlsFiles;
pub use config::{Config, OptionalRequests, SwitchKeyManager};
pub use error::{Error, Failure};
pub use graffiti::{graffiti_ambiguity, graffiti_mistake};
pub use keeper::child::{Child, Program};
pub use keeper::openness::{UnconfinedReason, is_confined_as_root};
pub use keeper::proposer_config::check_proposer_config;
pub use restart::RestartReason;
pub use run::{run, run_confined};
pub use start::trial::check_start;
pub use start::{check_settings, map_port};

pub use self::earnings::rebuild::{HISTORY_ROWS, write_history_rows};
