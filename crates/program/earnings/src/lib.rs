//! Records the validators' rewards and losses, with the cause of each loss, and builds reports from that history.
//!
//! ```text
//!   beacon node ──► Payments ──┐
//!                              ├──► Accounts ──► HistoryFile ──► Reader ──► Summary: dashboard, alerts
//!   engine ──► Journal ────────┘                                   └──────► Report: `phalanx report`
//! ```
//!
//! `Payments` are the rewards that the chain paid in one epoch. The `Journal` holds this node's observations of recent duties, which
//! explain lost rewards. `Accounts` combines both into one epoch's record. `HistoryFile` writes these records to the history database, and
//! `Reader` queries it. An *export* carries the history into a backup, or to another operator whose own history has gaps.
//!
//! **Never here:** a request to a beacon node, or anything that a duty waits for.
//!
//! **Read next:** [`Accounts`], then [`Reader`].

#![forbid(unsafe_code)]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "an I/O crate uses the clock and threads"
)]

mod accounts;
mod builders;
mod calendar;
mod causes;
mod export;
mod fee_text;
mod fees;
mod figures;
mod file;
mod first_epochs;
mod import;
mod income;
mod journal;
mod latest;
mod losses;
mod observed;
mod reader;
mod received;
mod row;
mod rows;
mod shared_losses;
mod tables;
mod tenures;
#[cfg(test)]
mod tests;
mod transaction;

pub use accounts::{Accounts, PaidBlock, Payments, Validators, attesters};
pub use builders::{BuilderTotals, by_builder};
pub use calendar::Date;
pub use causes::reason_text;
pub use export::{EXPORT_BYTES, Exported};
pub use fees::{BidPayload, Fee, FeeOutcome};
pub use figures::{
    Cause, Day, EpochEarnings, Gap, LastDay, Loss, MissedBlock, PaidDuty, Participation, Period, Proposal,
    Report, Source, Summary, Totals, ValidatorEarnings,
};
pub use file::{FileError, HistoryFile, Progress, files};
pub use first_epochs::FirstEpochs;
pub use import::{ImportError, Imported, import_history, restore_history};
pub use journal::{Journal, Seen, Signatures};
pub use latest::Latest;
pub use losses::by_cause;
pub use reader::Reader;
pub use received::{AccountChange, Execution, FeeEvidence, UnknownReason};
pub use rows::{export_rows, import_rows};
pub use tables::Csv;
pub use tenures::Tenures;
pub use transaction::transaction_hash;
