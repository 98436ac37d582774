//! The cluster's validators on the beacon chain, from the deposit to the withdrawal. No duty depends on this crate.
//!
//! - [`chain_view`] reads the validators from beacon nodes, and submits voluntary exits.
//! - [`validator_status`] forecasts activations and exits, and builds the transactions for a withdrawal address's wallet.
//! - [`deposits`] gathers the facts that decide whether a deposit is safe.
//! - [`execution`] queries an execution node about contract wallets and request fees.
//! - [`burn`] detects addresses from which funds can never be recovered.
//!
//! **Never here:** keys and signing (`custody`), cluster creation (`setup`), or the terminal (`phalanx`).
//!
//! **Read next:** [`chain_view`], then [`validator_status`].

#![forbid(unsafe_code)]
#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "an I/O crate uses the clock")]

pub mod burn;
pub mod chain_view;
mod contracts;
pub mod deposits;
mod error;
pub mod execution;
pub mod validator_status;

pub use error::Error;
