//! Blocks and what is in them.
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
//! [`SyncCommitteeContribution`](crate::SyncCommitteeContribution) and the like, which hide preset and fork. Use these
//! types only to build a block or to read its inner fields.
//!
//! Adding a fork: `docs/develop/adding-a-fork.md`.

pub mod gloas;
pub mod mainnet;
pub mod minimal;
pub mod operations;
