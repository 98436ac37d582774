//! Changes of a running cluster: one operator suggests, the others approve, and the nodes do the rest
//! (docs/protocol/changes.md).
//!
//! ```text
//!   operator ── suggest, approve, decline ──► Board ◄── Question, statements ──► the boards of the peers
//!                                               │ enough approvals, and the own operator's consent
//!                                               ▼
//!                                   Action: release signatures, or begin a ceremony (`dkg`)
//! ```
//!
//! **Never here:** a clock, a file or a connection; the ceremony and the handover (`dkg`); signatures of key shares (`custody`).
//!
//! **Read next:** [`Board`], then [`Entry::state`]. [`life::Life`] is what a node does after a ceremony or a restore.

#![forbid(unsafe_code)]

pub mod builders;
pub mod exit_record;
pub mod exits;
pub mod life;
pub mod limits;
pub mod parcel;
pub mod standing;
pub mod start;
pub mod switch;

mod board;
mod content;
mod end;
mod entry;
mod exchange;
mod refusal;
mod statement;
mod words;

pub use board::{Action, Board};
pub use content::{Content, Exiting, FeeGroup, Needed, NewValidators, Newcomer};
pub use end::{End, Ends, Evidence, LockSummary, SharesTag};
pub use entry::{Entry, State};
pub use exchange::Question;
pub use refusal::Refusal;
pub use statement::{Body, Id, Kind, Statement, Suggestion};
