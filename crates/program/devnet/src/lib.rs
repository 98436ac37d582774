//! Runs a cluster of real nodes on an embedded chain, with beacon nodes and validator clients, for `phalanx devnet` and `phalanx
//! rehearsal`.
//!
//! ```text
//!                 ┌──────────── mockchain ────────────┐      a Beacon API that validates every message
//!                 │  state: blocks, duties, messages  │
//!                 │  validation: of signatures        │
//!                 │  server: the endpoints            │
//!                 └──▲────────▲────────▲────────▲─────┘
//!                    │        │        │        │            HTTP on loopback, one beacon node each
//!                 node 0 ── node 1 ── node 2 ── node 3       child processes: `phalanx run`, optionally over simulated links
//!                    ▲        ▲        ▲        ▲            HTTP on loopback
//!                   vc 0     vc 1     vc 2     vc 3          validator clients that hold key shares only
//! ```
//!
//! **Never here:** code that a production cluster needs. The nodes run as they would on a real chain.
//!
//! **Terms.** The *message log* is the chain's record of which duties arrived when. A *kill* (`SIGKILL`) stops a node immediately, so it
//! loses anything that it has not yet passed to the operating system.
//!
//! **Read next:** [`run`], then [`vc`] and the crate `mockchain`; [`inclusion`] for real chains.

#![forbid(unsafe_code)]
// This crate may read the clock.
#![allow(clippy::disallowed_types, clippy::disallowed_methods)]

pub mod child_log;
mod error;
pub mod inclusion;
pub mod pace;
pub mod rehearsal;
mod remote_signer;
pub mod run;
pub mod vc;

/// The placeholder builder host that the devnet's proposers are configured with. Nothing ever connects to it.
pub(crate) const BUILDER: &str = "builder.example";

pub use error::Error;
pub use remote_signer::{SignerFaults, SigningServer, Tally};
