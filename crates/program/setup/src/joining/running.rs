//! A newcomer joins a running cluster: it asks the node that has invited it, in a subprotocol of that node (docs/protocol/joining.md).
//!
//! ```text
//!   newcomer ── Part ──► the lock, the changed fee recipients
//!            ── Join, with its record ──► the node suggests it ──► the statements about that, the peers' addresses
//! ```
//!
//! The newcomer trusts the invitation for the hash of the lock, and checks all else against that lock.

mod inviter;
mod messages;
mod newcomer;
mod pending;
mod rendezvous;

pub use inviter::Inviter;
pub use newcomer::{Admission, Newcomer};
pub use pending::PendingInvitation;
