//! The rule for repeating a request to a signer or a beacon node (docs/protocol/repetitions.md).
//!
//! - An *unanswered* request may still be in a queue. It stays open, and gets at most one *companion* at a time: the same request on
//!   another connection. A companion can supply an answer, but never a failure.
//! - A *failed* request is tried afresh until its answer loses its value, after [`Pauses`] that shrink with the time that remains.
//! - Both kinds of repetitions draw on the budget of the [`Party`] that is asked.
//!
//! A moment is the time since any fixed start.
//!
//! **Never here:** a clock, a connection, or the meaning of an answer. `https::pursuit` carries the rule out.

#![forbid(unsafe_code)]

mod budget;
mod party;
mod pauses;
mod queue;

pub use budget::Priority;
pub use party::{Next, Party, RequestId, Terms, Try};
pub use pauses::{Pauses, with_retry_after};
