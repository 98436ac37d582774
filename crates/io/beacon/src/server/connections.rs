//! Limits the open connections of an HTTP server. When a new one comes and the limit is reached, the connection that
//! was idle longest is closed, so that forgotten or hostile connections do not keep a validator client out.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use axum::body::Body;
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// Never close a connection that was idle for less than this: a request may be in flight.
const IDLE_MIN: Duration = Duration::from_secs(1);
/// While the server is at its connection limit and a new connection is waiting, how often it looks for an idle connection to close.
const EVICTION_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) struct ConnectionLimiter {
    slots: Arc<Semaphore>,
    open: Mutex<OpenConnections>,
}

#[derive(Default)]
struct OpenConnections {
    accepted: u64,
    by_number: BTreeMap<u64, Arc<Connection>>,
}

/// Tracks whether an open HTTP connection is idle, and signals when it must close to make room for a new one.
pub(crate) struct Connection {
    state: Mutex<State>,
    evicted: CancellationToken,
}

struct State {
    /// The number of requests on this connection whose responses have not been written yet.
    requests: usize,
    idle_since: Instant,
}

/// Counts a connection towards the limit until it is dropped.
pub(crate) struct ConnectionSlot {
    pub(crate) connection: Arc<Connection>,
    limiter: Arc<ConnectionLimiter>,
    number: u64,
    _permit: OwnedSemaphorePermit,
}

/// Marks its connection as busy until it is dropped.
pub(crate) struct ActiveRequest(Arc<Connection>);

impl ConnectionLimiter {
    pub(crate) fn new(connections_max: usize) -> Arc<ConnectionLimiter> {
        let slots = Arc::new(Semaphore::new(connections_max));
        Arc::new(ConnectionLimiter { slots, open: Mutex::default() })
    }

    /// Waits for a slot for a new connection, and closes idle connections until there is one.
    pub(crate) async fn acquire(self: &Arc<Self>) -> ConnectionSlot {
        let mut permit = self.slots.clone().try_acquire_owned().ok();
        while permit.is_none() {
            self.evict_longest_idle();
            let freed = timeout(EVICTION_INTERVAL, self.slots.clone().acquire_owned()).await;
            permit = freed.ok().map(|permit| permit.expect("the semaphore is never closed"));
        }
        let state = State { requests: 0, idle_since: Instant::now() };
        let connection = Arc::new(Connection { state: Mutex::new(state), evicted: CancellationToken::new() });
        let mut open = self.open.lock();
        open.accepted += 1;
        let number = open.accepted;
        open.by_number.insert(number, connection.clone());
        let _permit = permit.expect("the loop ends with a permit");
        ConnectionSlot { connection, limiter: self.clone(), number, _permit }
    }

    fn evict_longest_idle(&self) {
        let open = self.open.lock();
        let idle =
            open.by_number.values().filter_map(|connection| Some((connection.idle_since()?, connection)));
        let longest = idle.min_by_key(|(since, _)| *since);
        if let Some((_, connection)) = longest.filter(|(since, _)| since.elapsed() >= IDLE_MIN) {
            tracing::debug!("HTTP connection limit reached, closing the longest idle connection");
            connection.evicted.cancel();
        }
    }
}

impl Connection {
    /// Marks the connection as busy until the guard is dropped.
    pub(crate) fn begin_request(self: &Arc<Self>) -> ActiveRequest {
        self.state.lock().requests += 1;
        ActiveRequest(self.clone())
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.idle_since().is_some()
    }

    /// Waits until the server decides to close this connection to make room for a new one.
    pub(crate) async fn evicted(&self) {
        self.evicted.cancelled().await;
    }

    fn idle_since(&self) -> Option<Instant> {
        let state = self.state.lock();
        if state.requests == 0 { Some(state.idle_since) } else { None }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.limiter.open.lock().by_number.remove(&self.number);
    }
}

impl ActiveRequest {
    /// Wraps a response body so that the connection stays busy until the body is written.
    pub(crate) fn until_written(self, body: Body) -> Body {
        Body::new(ResponseBody { body, _request: self })
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.requests -= 1;
        state.idle_since = Instant::now();
    }
}

struct ResponseBody {
    body: Body,
    _request: ActiveRequest,
}

impl hyper::body::Body for ResponseBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As if it had been idle for so many seconds.
    fn idle_for(slot: &ConnectionSlot, seconds: u64) {
        let long_ago = Instant::now().checked_sub(Duration::from_secs(seconds)).expect("the clock runs");
        slot.connection.state.lock().idle_since = long_ago;
    }

    #[tokio::test]
    async fn the_longest_idle_connection_is_closed_and_a_busy_one_is_not() {
        let limiter = ConnectionLimiter::new(3);
        let [oldest, older, newest] =
            [limiter.acquire().await, limiter.acquire().await, limiter.acquire().await];
        idle_for(&oldest, 30);
        idle_for(&older, 20);
        let request = oldest.connection.begin_request();
        limiter.evict_longest_idle();
        let evicted = [&oldest, &older, &newest].map(|slot| slot.connection.evicted.is_cancelled());
        assert_eq!(evicted, [false, true, false]);
        drop(request);
        assert!(oldest.connection.is_idle());
        drop(older);
        limiter.evict_longest_idle();
        assert!(!oldest.connection.evicted.is_cancelled(), "it was busy until now");
        assert!(!newest.connection.evicted.is_cancelled(), "it has just been accepted");
        idle_for(&newest, 2);
        limiter.evict_longest_idle();
        assert!(newest.connection.evicted.is_cancelled());
    }

    #[tokio::test]
    async fn a_dropped_slot_is_free_again() {
        let limiter = ConnectionLimiter::new(1);
        drop(limiter.acquire().await);
        let _slot = limiter.acquire().await;
        assert_eq!(limiter.open.lock().by_number.len(), 1);
    }
}
