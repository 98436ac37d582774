//! Beacon chain types and rules: containers, forks, signature domains and the chain configuration.
//!
//! ```text
//!   primitives ── Slot, Epoch, Root, PublicKeyBytes, …        newtypes for numbers and byte strings
//!       │
//!   Fork, Preset ──► Spec ──► fork_at, due times, domain      one chain's validated configuration
//!       │                                      │
//!       │                                      └──► signing_root(object root, domain): what BLS signs
//!       │                                                             ▲
//!   small containers ── AttestationData, VoluntaryExit, …  ── root ───┤
//!       │                                                             │
//!   containers::{mainnet, minimal} ──► Proposal, Attestation, … ─ root ┘
//!       sizes by preset and fork        preset and fork hidden
//! ```
//!
//! Every container has an SSZ encoding and a root ([`Container`]), and a Beacon API JSON encoding (serde).
//!
//! **Never here:** keys and signing (`bls`), rules for what may be signed (`slashing`), endpoints (`beacon`), clocks, sockets, files.
//!
//! **Glossary.** A *root* is a hash tree root. A *domain* separates signatures by purpose, chain and fork. A *preset* is a set of sizes
//! fixed at compile time.
//!
//! **Read next:** [`spec`], [`container`], [`attestation`], [`proposal`], [`containers`].

#![warn(missing_docs, clippy::missing_errors_doc)]
#![forbid(unsafe_code)]
// The files of `containers/sized` are compiled once for each preset.
#![allow(clippy::duplicate_mod)]

pub mod aggregate;
pub mod attestation;
pub mod builders;
pub mod collection;
pub mod container;
pub mod containers;
pub mod contribution;
pub mod deposit;
pub mod domain;
pub mod duty;
pub mod error;
pub mod exit;
pub mod fork;
pub mod gas_limit;
pub mod header;
pub mod izar;
mod of_preset;
pub mod optional;
pub mod payload_attestation;
pub mod payload_envelope;
pub mod preferences;
pub mod preset;
pub mod primitives;
pub mod proposal;
pub mod randao;
pub mod registration;
pub mod selection;
pub mod spec;
pub mod ssz_list;
pub mod sync_committee;

pub use aggregate::*;
pub use attestation::*;
pub use builders::*;
pub use container::*;
pub use contribution::*;
pub use deposit::*;
pub use domain::*;
pub use duty::*;
pub use error::*;
pub use exit::*;
pub use fork::*;
pub use gas_limit::*;
pub use header::*;
pub use payload_attestation::*;
pub use payload_envelope::*;
pub use preferences::*;
pub use preset::*;
pub use primitives::*;
pub use proposal::*;
pub use randao::*;
pub use registration::*;
pub use selection::*;
pub use spec::*;
pub use ssz_list::*;
pub use sync_committee::*;
