//! Slashing protection (EIP-3076): decides whether this node may sign an attestation or a block, and records the message before it is
//! signed. The slashing protection database is called the *ledger*.
//!
//! ```text
//!   Request (one slot, one kind, all validators)
//!      │ checked item by item (history.rs, EIP-3076)     check(): the same rules, nothing recorded
//!      ▼
//!   Batch ──► Store::commit: one write, one sync ──► Permit { granted, refused }
//!                 │ failed                               │
//!                 ▼                                      ▼
//!   Rejection, nothing granted, ledger closed     the node signs the granted messages,
//!   until it is reopened from disk                or hands them to its validator client
//! ```
//!
//! This crate never lets a validator sign two messages that are slashable together. That holds even if consensus, a leader, the beacon node
//! or the clock misbehaves.
//!
//! **Never here:** I/O, keys, threads or the fork choice. The caller supplies the [`Store`] and the current slot. The crate offers no way
//! to create a [`Permit`] without a record in the store.
//!
//! Glossary:
//!
//! - A *record* is an attestation or a block that was permitted or imported.
//! - A validator's *floor* is the limit below which everything new is refused. Pruning a record raises the floor, so that no new message
//!   can conflict with that record.
//! - A validator's *watermark* is the highest source epoch, target epoch and block slot that it has signed.
//! - A *handover* is the point at which a cluster's key shares expire, and new shares of the same keys take over.
//!
//! Read next: [`Request`], [`Ledger`], then the rules in `history.rs`, then [`Store`] and [`Interchange`].

#![warn(missing_docs, clippy::missing_errors_doc)]
#![forbid(unsafe_code)]

mod brake_record;
mod error;
mod handover;
mod history;
mod interchange;
mod ledger;
mod permit;
mod present;
mod previous;
mod record;
mod rejection;
mod request;
mod store;

pub use brake_record::{BrakeRecord, Evidence, EvidenceKind};
pub use error::{Error, StoreError};
pub use handover::{Handover, HandoverChange};
pub use history::{RETAINED_BLOCKS, RETAINED_VOTES};
pub use interchange::{Interchange, Metadata, SignedAttestation, SignedBlock, ValidatorHistory};
pub use ledger::{Conflict, Imported, Inherited, Ledger, Strategy};
pub use permit::Permit;
pub use present::Present;
pub use previous::PreviousSignatures;
pub use record::{AttestationEpochs, Behind, Floor, Record, Watermark};
pub use rejection::Rejection;
pub use request::{DutyId, Item, Kind, Request, Signable};
pub use store::{Batch, Contents, Fault, MemoryStore, Store};
