//! The specification's containers for beacon blocks and their contents, for each fork and preset.
//!
//! - `operations`: deposits, exits and requests. They are the same in every preset.
//! - `gloas`, `heze` and `izar`: bids, payloads and execution requests. They are also the same in every preset.
//! - `block` and `envelope`: the containers around a block body and around a payload, which all forks since Gloas share.
//! - `mainnet` and `minimal`: the containers whose sizes depend on the preset. Each module defines its preset's sizes, and compiles the
//!   files in `sized/` with them: `attestation`, `sync`, `payload`, `electra`, `fulu`, `gloas`, `heze` and `izar`.
//!
//! Other crates use [`Proposal`](crate::Proposal), [`Attestation`](crate::Attestation),
//! [`SyncCommitteeContribution`](crate::SyncCommitteeContribution) and similar wrappers, which hide the preset and fork. Use the types in
//! this module only to build a block or to read its inner fields.
//!
//! To add a fork, see `docs/develop/adding-a-fork.md`.

pub mod block;
pub mod envelope;
pub mod gloas;
pub mod heze;
pub mod izar;
pub mod mainnet;
pub mod minimal;
pub mod operations;
