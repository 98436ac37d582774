//! The specification's containers for beacon blocks and their contents, for each fork and preset.
//!
//! - `operations`: deposits, exits and requests. They are the same in every preset.
//! - `gloas`: bids, payloads and their envelopes, from Gloas on. They are also the same in every preset.
//! - `mainnet` and `minimal`: the containers whose sizes depend on the preset. Each module defines its preset's sizes, and compiles the
//!   files in `sized/` with them: `attestation`, `sync`, `payload`, `electra`, `fulu` and `gloas`.
//!
//! Other crates use [`Proposal`](crate::Proposal), [`Attestation`](crate::Attestation),
//! [`SyncCommitteeContribution`](crate::SyncCommitteeContribution) and similar wrappers, which hide the preset and fork. Use the types in
//! this module only to build a block or to read its inner fields.
//!
//! To add a fork, see `docs/develop/adding-a-fork.md`.

pub mod gloas;
pub mod mainnet;
pub mod minimal;
pub mod operations;
