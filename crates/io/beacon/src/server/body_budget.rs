//! Limits the total memory that request bodies use across all connections.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

use axum::BoxError;
use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};

/// Tracks and limits the bytes held for the bodies of all requests that are still in progress.
pub(crate) struct BodyBudget {
    held: AtomicUsize,
    max: usize,
}

/// The bytes held for one request. They are released when it is dropped.
pub(crate) struct Reservation {
    budget: Arc<BodyBudget>,
    bytes: AtomicUsize,
}

/// A request body whose bytes are counted, as they arrive, against the server's memory limit for all request bodies.
pub(crate) struct CountedBody {
    body: Incoming,
    reservation: Arc<Reservation>,
}

/// The error for a request whose body would exceed the shared memory budget.
#[derive(Debug, thiserror::Error)]
#[error("too many concurrent large requests; try again")]
pub(crate) struct BudgetExceeded;

impl BodyBudget {
    pub(crate) fn new(max: usize) -> Arc<BodyBudget> {
        Arc::new(BodyBudget { held: AtomicUsize::new(0), max })
    }

    /// Creates the counter that charges one request's body against this memory budget. It starts at zero bytes, and releases its bytes when
    /// dropped.
    pub(crate) fn reservation(self: &Arc<Self>) -> Arc<Reservation> {
        Arc::new(Reservation { budget: self.clone(), bytes: AtomicUsize::new(0) })
    }
}

impl Reservation {
    pub(crate) fn count(self: &Arc<Self>, body: Incoming) -> CountedBody {
        CountedBody { body, reservation: self.clone() }
    }

    fn add(&self, bytes: usize) -> Result<(), BudgetExceeded> {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        let before = self.budget.held.fetch_add(bytes, Ordering::Relaxed);
        if before + bytes > self.budget.max { Err(BudgetExceeded) } else { Ok(()) }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget.held.fetch_sub(self.bytes.load(Ordering::Relaxed), Ordering::Relaxed);
    }
}

impl Body for CountedBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        Poll::Ready(frame.map(|frame| {
            let frame = frame?;
            self.reservation.add(frame.data_ref().map_or(0, Bytes::len))?;
            Ok(frame)
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
