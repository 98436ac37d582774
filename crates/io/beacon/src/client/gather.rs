//! Collects the responses of several endpoints, without waiting longer than necessary for the slow ones.

use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::time::{Instant, timeout_at};

/// Runs the requests concurrently, and returns their responses in request order. After each response, `remaining_wait` may return how much longer
/// to wait for the rest. Requests that have not finished by the earliest such deadline are dropped, and yield `None`.
pub(super) async fn gather<T>(
    requests: Vec<impl Future<Output = T>>,
    remaining_wait: impl Fn(&[Option<T>]) -> Option<Duration>,
) -> Vec<Option<T>> {
    let mut responses = Vec::new();
    let mut running = FuturesUnordered::new();
    for (place, request) in requests.into_iter().enumerate() {
        responses.push(None);
        running.push(request.map(move |response| (place, response)));
    }
    let mut end: Option<Instant> = None;
    loop {
        let next = match end {
            Some(end) if end <= Instant::now() => None,
            Some(end) => timeout_at(end, running.next()).await.ok().flatten(),
            None => running.next().await,
        };
        let Some((place, response)) = next else { return responses };
        responses[place] = Some(response);
        end = end.into_iter().chain(remaining_wait(&responses).map(|more| Instant::now() + more)).min();
    }
}
