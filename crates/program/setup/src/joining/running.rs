//! Lets a new operator join a running cluster with an invitation from an existing operator. The joining node sends requests to the inviting
//! node over a separate protocol on that node's P2P port (docs/protocol/joining.md).
//!
//! There are two requests:
//!
//! - `Part` downloads a piece of a document, such as the cluster lock or the fee recipient overrides.
//! - `Join` carries the joining node's ENR. The inviting node then suggests a cluster change that adds the new operator. It responds with
//!   this suggestion, the existing operators' signed approvals or rejections so far, and their addresses.
//!
//! The invitation contains the cluster lock's hash. The joining node trusts that hash, and checks everything else against the cluster lock.

mod inviter;
mod messages;
mod newcomer;
mod pending;
mod rendezvous;

pub use inviter::Inviter;
pub use newcomer::{Admission, Newcomer};
pub use pending::PendingInvitation;
