//! Makes leaves without a dealer. docs/protocol/joint-keys.md has the protocol.
//!
//! ```text
//! an attempt ─► a candidate ─► its coin opens ─┬─► a batch of the key
//!                                              └─► a trial: opened in full, and discarded
//! ```
//!
//! A *job* is one batch of one key. Any keeper can begin an attempt at a job as its *king*, with a quorum of *members*.

mod attempt;
mod attempts;
mod candidates;
mod keccak;
mod kept;
mod link;
mod making;
mod members;
mod multiplier;
mod speed;
mod status;
mod table;
mod trial;

#[cfg(test)]
pub(crate) use self::{
    attempt::{Attempt, Invitation, Message, Step, salt},
    link::link_key,
    multiplier::stream_key,
    trial::is_trial,
};
pub(crate) use kept::Kept;
pub use link::MAX_LINK_BYTES;
pub(crate) use making::Making;
pub use making::{MakingProgress, Network};
pub(crate) use members::Members;
pub(crate) use status::{Answer, Request};
pub use table::DRAFT_ENTRY_BYTES;
