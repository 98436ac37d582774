//! Caches the beacon node responses that validator clients poll for. Concurrent requests share a single query to the beacon node.

use std::future::Future;
use std::time::{Duration, Instant};

use prometheus_client::metrics::counter::Counter;
use tokio::sync::Mutex;

use super::ApiError;

/// A beacon node response that is cached for a limited time.
pub(crate) struct Cached<T> {
    age_max: Duration,
    stale_on_failure: bool,
    usage: CacheUsage,
    last: Mutex<Option<Last<T>>>,
}

#[derive(Clone, Default)]
pub(crate) struct CacheUsage {
    pub(crate) hits: Counter,
    pub(crate) misses: Counter,
}

struct Last<T> {
    at: Instant,
    response: Result<T, ApiError>,
}

impl<T: Clone> Cached<T> {
    pub(crate) fn new(age_max: Duration) -> Cached<T> {
        Cached { age_max, stale_on_failure: false, usage: CacheUsage::default(), last: Mutex::default() }
    }

    pub(crate) fn counted(self, usage: CacheUsage) -> Cached<T> {
        Cached { usage, ..self }
    }

    /// Creates a cache that keeps a response for `age_max`, and keeps serving it after that for as long as refreshing it fails.
    pub(crate) fn stale_on_failure(age_max: Duration) -> Cached<T> {
        Cached { stale_on_failure: true, ..Cached::new(age_max) }
    }

    /// Returns the cached response, or fetches a new one with `send`. A failure is shared with the requests that are already waiting, but
    /// not with later ones.
    pub(crate) async fn get_or<F>(&self, send: impl FnOnce() -> F) -> Result<T, ApiError>
    where
        F: Future<Output = Result<T, ApiError>>,
    {
        let requested = Instant::now();
        let mut last = self.last.lock().await;
        if let Some(Last { at, response }) = &*last
            && (*at >= requested || response.is_ok() && at.elapsed() < self.age_max)
        {
            self.usage.hits.inc();
            return response.clone();
        }
        self.usage.misses.inc();
        let response = match (send().await, &*last) {
            (Err(error), Some(Last { response: Ok(before), .. })) if self.stale_on_failure => {
                tracing::warn!("Validator API is serving a cached beacon node response: {error}");
                Ok(before.clone())
            }
            (response, _) => response,
        };
        *last = Some(Last { at: Instant::now(), response: response.clone() });
        response
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    const LONG: Duration = Duration::from_secs(3600);

    fn failure() -> ApiError {
        ApiError::new(502, "beacon_node", "out of reach")
    }

    #[tokio::test]
    async fn simultaneous_requests_get_the_same_response_or_failure() {
        let cached: Cached<u32> = Cached::new(Duration::ZERO);
        let requested = Cell::new(0);
        let send = |response: Result<u32, ApiError>| {
            let requested = &requested;
            cached.get_or(move || async move {
                requested.set(requested.get() + 1);
                tokio::task::yield_now().await;
                response
            })
        };
        let (first, second, third) = tokio::join!(send(Err(failure())), send(Ok(2)), send(Ok(3)));
        assert_eq!(
            (first, second, third, requested.get()),
            (Err(failure()), Err(failure()), Err(failure()), 1)
        );
        assert_eq!(send(Ok(4)).await, Ok(4), "later requests do not get an old failure");
    }

    #[tokio::test]
    async fn a_response_is_cached_for_its_time_and_on_request_through_failures() {
        let usage = CacheUsage::default();
        let cached = Cached::new(LONG).counted(usage.clone());
        assert_eq!(cached.get_or(|| async { Ok(1) }).await, Ok(1));
        assert_eq!(cached.get_or(|| async { Ok(2) }).await, Ok(1));
        assert_eq!((usage.hits.get(), usage.misses.get()), (1, 1));

        let brief = Cached::new(Duration::ZERO);
        assert_eq!(brief.get_or(|| async { Ok(1) }).await, Ok(1));
        assert_eq!(brief.get_or(|| async { Err(failure()) }).await, Err(failure()));

        let stale = Cached::stale_on_failure(Duration::ZERO);
        assert_eq!(stale.get_or(|| async { Err(failure()) }).await, Err(failure()), "nothing is cached yet");
        assert_eq!(stale.get_or(|| async { Ok(1) }).await, Ok(1));
        assert_eq!(stale.get_or(|| async { Err(failure()) }).await, Ok(1));
        assert_eq!(stale.get_or(|| async { Ok(2) }).await, Ok(2));
    }
}
