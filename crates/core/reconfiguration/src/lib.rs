//! Handles changes to the fees, validators, key shares or operators of a running cluster. One operator suggests a change, the others
//! approve it, and the nodes apply it (docs/protocol/changes.md).
//!
//! The crate also decides what a node does at startup, after a change and after a restore. That code uses three terms:
//!
//! - The *ledger* is the slashing protection database.
//! - The *brake* halts signing after a slashing, or on evidence of a second signer.
//! - A *share bundle* is an encrypted backup of a node's key shares, which the node's peers store.
//!
//! ```text
//!   operator ── suggest, approve, decline ──► SuggestionPool ◄── Query, signed messages ──► the peers' pools
//!                                               │ enough operators approve, including this node's
//!                                               ▼
//!                                   Action: release signatures, or start a ceremony (`dkg`)
//! ```
//!
//! **Never here:** a clock, a file or a connection. The ceremony is in `dkg`, and signing with key shares is in `custody`.
//!
//! **Read next:** [`SuggestionPool`], then [`Entry::state`]. [`lifecycle::Lifecycle`] is what a node does after a ceremony or a restore.

#![forbid(unsafe_code)]

pub mod builders;
pub mod exit_record;
pub mod exits;
pub mod import;
pub mod lifecycle;
pub mod limits;
pub mod node_state;
pub mod removed;
pub mod share_bundle;
pub mod start;
pub mod switch;

mod backup_need;
mod content;
mod entry;
mod exchange;
mod in_effect;
mod message;
mod pool;
mod rejection;
mod replacement;
mod words;

pub use backup_need::BackupNeed;
pub use content::{Content, Exiting, FeeGroup, Needed, NewValidators, Newcomer};
pub use entry::{Entry, State};
pub use exchange::Query;
pub use in_effect::InEffect;
pub use message::{Body, Id, Kind, SignedMessage, Suggestion};
pub use pool::{Action, SuggestionPool};
pub use rejection::Rejection;
pub use replacement::{Evidence, LockSummary, Replacement, ReplacementProofs, SharesTag};
