//! A validator's lifecycle on chain: its current stage, when the next one starts, and what its owner's wallet can request.
//!
//! ```text
//!   beacon node ──► Facts ──► summaries: stages and times   the node and `phalanx validators`
//!                         ├─► exit_forecast                 before an exit is signed
//!                         └─► Request::check ──► Transaction for the owner's wallet
//! ```
//!
//! Only `facts` and `queries` talk to beacon nodes. The rest is pure, and follows the consensus specifications from Electra on. No duty
//! depends on any of it.

mod exits;
mod facts;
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
pub use requests::{Action, Checked, Named, Request};
pub use stages::summaries;
pub use transaction::{Transaction, fee_to_offer};
