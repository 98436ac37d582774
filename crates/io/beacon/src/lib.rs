//! Both sides of the Beacon API: a client for beacon nodes, and the server that validator clients use as their beacon node.
//!
//! The `server` handles a validator client's request in one of three ways:
//!
//! - Requests for duties and validators go to a beacon node through the `client`, with share keys and group keys swapped on the way.
//! - Requests for attestation data, aggregates and blocks, as well as selections and submissions, go to the `Backend`. That is the node,
//!   with its consensus and its slashing ledger.
//! - All other requests are forwarded to a beacon node. The request and response bodies are streamed.
//!
//! The `client` sends a query to the best-ranked beacon node, and to the next one on failure. It sends the node's submissions to all of
//! them.
//!
//! Never here: deciding what to sign, verifying signatures, private keys, slot timing, or duty deadlines (the [`server::Backend`] ends
//! every waiting request itself).
//!
//! Terms: an *endpoint* is one configured beacon node. A *call* is one request with its limits. A [`Problem`] is what went wrong at one
//! endpoint; an [`Error`] means that all endpoints failed. The validator client identifies a validator by its *share key*, the beacon chain
//! by its *group key*.
//!
//! Read next: `api.rs`, `client/failover.rs`, `server/routes.rs`.

#![forbid(unsafe_code)]
#![allow(clippy::disallowed_types, reason = "this crate does I/O and needs a clock")]

pub mod api;
pub mod client;
mod error;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
mod labels;
pub mod server;

pub use client::{Client, ClientConfig};
pub use error::{EndpointFailure, Error, Problem};

/// Makes AWS-LC the process's TLS provider. It may be called again; [`Client::new`] calls it too.
fn install_crypto() {
    // An error only says that a provider is already installed, which is what we want.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
}
