//! A validator's lifecycle on chain: its current stage, when the next one starts, and what its owner's wallet can request.
//!
//! `Facts` holds the chain state that was read from a beacon node. Three functions use it:
//!
//! - `summaries` returns each validator's stage and times, for the node and for `phalanx validators`.
//! - `exit_forecast` returns what an operator should know before signing an exit.
//! - `Request::check` checks an operation, such as a top-up or a withdrawal, before it becomes a `Transaction` for the owner's wallet.
//!
//! Only `facts` and `queries` talk to beacon nodes. The rest is pure, and follows the consensus specifications from Electra on. No duty
//! depends on any of it.

mod exits;
mod facts;
mod pq_registration;
mod queries;
mod requests;
mod rules;
mod stages;
#[cfg(test)]
mod tests;
mod top_ups;
mod transaction;

pub use exits::{exit_forecast, sync_committee_warning};
pub use facts::Facts;
pub use pq_registration::{PqAction, PqRequest};
pub use requests::{Action, Checked, Named, Request};
pub use stages::summaries;
pub use transaction::{Transaction, fee_to_offer};
