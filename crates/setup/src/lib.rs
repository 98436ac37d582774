//! The work of an operator before a node runs, or beside it.
//!
//! ```text
//!   joining: operators agree on a definition ──► ceremony: key shares and lock ──► keymanager: keystores to a validator client
//!   check: can the node run?   deposits: is it safe to deposit?   chain_view: validators and exits   execution: wallets
//!   backup: one encrypted file from which the node is restored
//! ```
//!
//! **Never here:** the running node (`node`), the rules of the ceremony (`dkg`), the format of the node's files (`store`), or
//! the terminal (`phalanx`).
//!
//! **Read next:** [`joining`], then [`ceremony`].

#![forbid(unsafe_code)]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "an I/O crate uses the clock and threads"
)]

pub mod backup;
pub mod burn;
pub mod ceremony;
pub mod chain_view;
pub mod check;
mod contracts;
pub mod deposits;
mod error;
pub mod execution;
#[cfg(test)]
#[path = "../../store/src/fixtures.rs"]
#[allow(dead_code, reason = "other crates use the rest")]
mod fixtures;
pub mod joining;
pub mod keymanager;
pub mod life;

pub use error::Error;
