//! Decides when to retry or hedge a request to a signer or a beacon node (docs/protocol/retries.md).
//!
//! - A *pending* request may just be queued, so it is never cancelled. If it seems lost, it is hedged: a copy is sent on another
//!   connection. A hedge can supply the response, but its failure never fails the request.
//! - A *failed* request is retried until its response is no longer useful, after a [`Backoff`] that shrinks as the deadline approaches.
//! - Retries and hedges both draw on the budget in the endpoint's [`EndpointState`].
//!
//! Times are durations since an arbitrary fixed start.
//!
//! **Never here:** a clock, a connection, or the meaning of a response. `https::retries` executes these decisions.

#![warn(missing_docs, clippy::missing_errors_doc)]
#![forbid(unsafe_code)]

mod backoff;
mod budget;
mod endpoint;
mod queue;

pub use backoff::{Backoff, with_retry_after};
pub use budget::Priority;
pub use endpoint::{EndpointState, Next, RequestId, RetryPolicy, Try};
