//! Both sides of the Beacon API: a client for beacon nodes, and the server that validator clients use as their beacon node.
//!
//! ```text
//!   validator client                      this crate                         beacon nodes
//!   ───────────────►  server  ── duties, validators: keys replaced ────► client ──► the best ranked one,
//!                       │                                                  │        next one on failure
//!                       │  attestation data, aggregates, blocks,           │
//!                       ▼  selections, submissions                         │ submissions: all of them
//!                    Backend  (the node: consensus, ledger)  ──────────────┘
//!                       all other requests: forwarded, both bodies streamed
//! ```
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

/// Makes ring the process's TLS provider. It may be called again; [`Client::new`] calls it too.
fn install_crypto() {
    // An error only says that a provider is already installed, which is what we want.
    let _ = rustls::crypto::ring::default_provider().install_default();
}
