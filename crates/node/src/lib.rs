//! One Phalanx node: the duty engine with everything around it.
//!
//! ```text
//!   validator client ──HTTP──► beacon::server ──┐                    ┌──► ChainClient ──HTTP──► beacon node
//!                                               ▼                    │
//!   peers ◄──libp2p──► net::Host ──────────► Runtime ◄──► Engine     ├──► LedgerHandle ──► slashing ledger
//!                                               │     (duty, pure)   │
//!   dashboards ──HTTP──► Monitor                └─ outputs ──────────┴──► KeyTable (BLS, blocking threads)
//! ```
//!
//! **Never here:** a decision. The engine and the slashing ledger decide what is signed, when and why. This crate connects the
//! parts, and carries inputs and outputs between them.
//!
//! **Read next:** `start/node.rs` for what a node consists of, then `runtime.rs`.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "an I/O crate uses the clock and threads"
)]

mod backend;
pub mod ceremony;
mod chain;
pub mod chain_file;
pub mod chain_view;
mod chain_watch;
pub mod check;
pub mod clock;
pub mod cluster_files;
mod config;
mod cores;
mod dashboard;
pub mod deposits;
pub mod directory;
pub mod epoch_clock;
mod error;
pub mod execution;
mod exits;
mod fee_changes;
pub mod fee_recipients;
mod former_recipients;
mod graffiti;
pub mod handover;
mod health;
pub mod joining;
mod key_watch;
pub mod keymanager;
pub mod ledger;
pub mod ledger_control;
pub mod ledger_setup;
pub mod logging;
mod memory;
mod metrics;
mod monitor;
mod notices;
mod open_files;
pub mod panics;
mod peer_watermarks;
mod peers;
mod preferences;
pub mod process;
#[cfg(test)]
mod read_back;
pub mod record;
pub mod relay;
mod restart;
mod runtime;
mod selection_store;
mod signers;
mod signing;
mod start;
pub mod status;
pub mod usage;
mod web;
pub mod worker;

pub use beacon::server::TlsFiles;
pub use config::{Config, PeerAddress};
pub use dashboard::fetch_status;
pub use error::Error;
pub use net::{RelaySource, RelaySourceError};
pub use restart::RestartReason;
pub use signer::RemoteSignerConfig;
pub use start::run;
pub use web::shown as shown_url;
