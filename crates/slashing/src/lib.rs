//! Slashing protection: decides and records what this node may sign for a validator, before it signs.
//!
//! ```text
//!   Request (one slot, one kind, all validators)
//!      │ checked item by item (history.rs, EIP-3076)     check(): the same rules, nothing recorded
//!      ▼
//!   Batch ──► Store::commit: one write, one sync ──► Permit { granted, refused }
//!                 │ failed                               │
//!                 ▼                                      ▼
//!   Refusal, nothing granted, ledger closed       signer releases a partial signature,
//!   until it is reopened from disk                node releases decided data
//! ```
//!
//! Never here: disk, clock, keys, threads, the fork choice, or a way to make a [`Permit`] without a record in the store.
//! Safety depends on this crate alone: it never permits two signatures of one validator that are slashable together, whatever
//! consensus, a leader, the beacon node or the clock do.
//!
//! Words: a *record* is a vote or block that was permitted or imported; the *floor* of a validator is the limit below which
//! everything is refused, and no pruned record lies above it; the *watermark* is the highest that it has signed; a
//! *handover* ends the time of a lock's key shares: after its last epoch, new shares of the same keys sign.
//!
//! Read next: [`Request`], [`Ledger`], then the rules in `history.rs`, then [`Store`] and [`Interchange`].

#![forbid(unsafe_code)]

mod error;
mod former;
mod handover;
mod history;
mod interchange;
mod ledger;
mod permit;
mod present;
mod record;
mod refusal;
mod request;
mod store;

pub use error::{Error, StoreError};
pub use former::FormerSignatures;
pub use handover::{Handover, HandoverChange};
pub use history::{RETAINED_BLOCKS, RETAINED_VOTES};
pub use interchange::{Interchange, Metadata, SignedAttestation, SignedBlock, ValidatorHistory};
pub use ledger::{Conflict, Imported, Inherited, Ledger, Strategy};
pub use permit::Permit;
pub use present::Present;
pub use record::{Behind, Floor, Record, VoteMark, Watermark};
pub use refusal::Refusal;
pub use request::{DutyId, Item, Kind, Request, Signable};
pub use store::{Batch, Contents, Fault, MemoryStore, Store};
