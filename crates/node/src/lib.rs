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
//! parts, and carries inputs and outputs between them. Nor the format of a file (`store`), what is shown to operators
//! (`telemetry`), or work that needs no running node (`setup`).
//!
//! **Read next:** `start/node.rs` for what a node consists of, then `runtime.rs`.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "an I/O crate uses the clock and threads"
)]

mod backend;
mod chain;
mod chain_watch;
mod config;
mod error;
mod fees;
#[cfg(test)]
#[path = "../../store/src/fixtures.rs"]
mod fixtures;
mod graffiti;
mod memory;
pub mod process;
pub mod relay;
mod restart;
mod runtime;
mod signing;
mod start;
#[cfg(test)]
mod testing;
mod upstream;

pub use beacon::server::TlsFiles;
pub use config::Config;
pub use error::Error;
pub use restart::RestartReason;
pub use start::run;
