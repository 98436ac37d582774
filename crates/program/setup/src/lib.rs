//! Sets up a distributed validator: operators join a cluster, run the distributed key generation, check their nodes and create backups.
//!
//! ```text
//!   joining: operators agree on a definition ──► ceremony: key shares and lock ──► keymanager: keystores to a validator client
//!   check: can the node run?
//!   backup: one encrypted file from which the node is restored
//! ```
//!
//! **Never here:** the running node (`node`), the rules of the ceremony (`dkg`), the format of the node's files (`store`), validators on
//! the chain (`staking`), or the terminal (`phalanx`).
//!
//! **Read next:** [`joining`], then [`ceremony`].

#![forbid(unsafe_code)]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "an I/O crate uses the clock and threads"
)]

pub mod backup;
pub mod ceremony;
pub mod check;
mod error;
pub mod fork_readiness;
pub mod joining;
pub mod keymanager;
pub mod monitoring;
pub mod suggestion;

pub use error::Error;
