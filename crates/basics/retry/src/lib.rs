//! The rule for repeating a request to a signer or a beacon node (docs/protocol/retries.md).
//!
//! - A *pending* request may just be queued, so it is never cancelled. If it seems lost, it is hedged: a copy (its *companion*) is sent
//!   on another connection. A copy can supply the response, but never a failure.
//! - A *failed* request is tried afresh until its answer loses its value, after a [`Backoff`] that shrinks with the time that remains.
//! - Both kinds of repetitions draw on the budget of the [`EndpointState`] that is asked.
//!
//! A moment is the time since any fixed start.
//!
//! **Never here:** a clock, a connection, or the meaning of an answer. `https::retries` carries the rule out.

#![forbid(unsafe_code)]

mod backoff;
mod budget;
mod endpoint;
mod queue;

pub use backoff::{Backoff, with_retry_after};
pub use budget::Priority;
pub use endpoint::{EndpointState, Next, RequestId, RetryPolicy, Try};
