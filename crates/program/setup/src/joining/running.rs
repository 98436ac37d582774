//! Lets a new operator join a running cluster. The joining node sends requests to the inviting node, over a side channel of that node's P2P
//! network (docs/protocol/joining.md).
//!
//! There are two requests:
//!
//! - `Part` downloads a piece of a document, such as the cluster lock or the fee recipient overrides.
//! - `Join` carries the joining node's record (ENR). The inviting node then asks the existing operators to approve adding the new one. It
//!   responds with that suggested change, the signed approvals or rejections so far, and the peers' addresses.
//!
//! The joining node trusts the invitation for the cluster lock's hash, and checks everything else against that cluster lock.

mod inviter;
mod messages;
mod newcomer;
mod pending;
mod rendezvous;

pub use inviter::Inviter;
pub use newcomer::{Admission, Newcomer};
pub use pending::PendingInvitation;
