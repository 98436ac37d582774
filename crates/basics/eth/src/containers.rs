//! The specification's containers for beacon blocks and their contents, for each fork and preset.
//!
//! ```text
//!   operations ── deposits, exits, requests: the same in every preset
//!   gloas ── bids, payloads and their envelopes since Gloas: the same in every preset
//!   mainnet ─┐    sizes of the preset, and
//!   minimal ─┴──► sized/*.rs, compiled once with each: attestation, sync, payload, electra, fulu,
//!                                                      gloas
//! ```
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
