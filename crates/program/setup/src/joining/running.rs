//! Lets a new operator join a running cluster. The joining node sends requests to the inviting node, in one of that node's subprotocols
//! (docs/protocol/joining.md).
//!
//! There are two requests:
//!
//! - `Part` downloads a piece of a document, such as the cluster lock or the fee recipient overrides.
//! - `Join` carries the joining node's record (ENR). The inviting node then suggests adding that operator. It responds with the signed
//!   messages about that suggestion, and with the peers' addresses.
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
