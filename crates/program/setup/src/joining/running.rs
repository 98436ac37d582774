//! Lets a new operator join a running cluster. The joining node sends requests to the inviting node, in one of that node's subprotocols
//! (docs/protocol/joining.md).
//!
//! ```text
//!   joining node ── Part ──► the lock, the fee recipient overrides
//!                ── Join, with its record ──► the inviter suggests adding it ──► the signed messages about that, the peers' addresses
//! ```
//!
//! The joining node trusts the invitation for the lock's hash, and checks everything else against that lock.

mod inviter;
mod messages;
mod newcomer;
mod pending;
mod rendezvous;

pub use inviter::Inviter;
pub use newcomer::{Admission, Newcomer};
pub use pending::PendingInvitation;
