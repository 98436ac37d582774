//! Fetches the data to sign for a duty that needs several beacon node requests, such as one aggregate per committee.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;

/// The timeout for retrying one of the several requests that fetch a duty's data. A failed request is retried once, immediately.
///
/// The successful responses are held back until the retry ends, so a long timeout would delay the whole duty.
const SECOND_TRY: Duration = Duration::from_millis(500);

/// Fetches a duty's data that needs several requests, such as one aggregate per committee. Requests all parts concurrently, and returns
/// those that succeed.
///
/// A part that fails while others succeed is retried once here, because the duty engine retries only if the whole fetch fails. The cluster
/// signs the data that its consensus leader fetched, so it misses the duties for any part that the leader lacks.
///
/// # Errors
/// All parts failed.
pub(super) async fn fetch_parts<P, T, E, F>(parts: Vec<P>, send: impl Fn(P) -> F) -> Result<BTreeMap<P, T>, E>
where
    P: Copy + Ord,
    F: Future<Output = Result<T, E>>,
{
    let mut fetched = BTreeMap::new();
    let mut failed = Vec::new();
    let mut last_error = None;
    let responses = join_all(parts.clone().into_iter().map(&send)).await;
    for (part, response) in parts.into_iter().zip(responses) {
        match response {
            Ok(value) => {
                fetched.insert(part, value);
            }
            Err(error) => {
                failed.push(part);
                last_error = Some(error);
            }
        }
    }
    if fetched.is_empty()
        && let Some(error) = last_error
    {
        return Err(error);
    }
    let second_tries: Vec<_> =
        failed.iter().map(|part| tokio::time::timeout(SECOND_TRY, send(*part))).collect();
    for (part, response) in failed.into_iter().zip(join_all(second_tries).await) {
        if let Ok(Ok(value)) = response {
            fetched.insert(part, value);
        }
    }
    Ok(fetched)
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    /// Returns the parts that have come, and the number of requests.
    async fn fetch(parts: &[&'static str]) -> (Result<Vec<&'static str>, ()>, usize) {
        let requested = RefCell::new(Vec::new());
        let send = |part| {
            let is_repeated = requested.borrow().contains(&part);
            requested.borrow_mut().push(part);
            async move {
                match (part, is_repeated) {
                    ("healthy", _) | ("refused once", true) => Ok(()),
                    ("refused and then lost", true) => std::future::pending().await,
                    _ => Err(()),
                }
            }
        };
        let fetched = fetch_parts(parts.to_vec(), send).await;
        (fetched.map(|parts| parts.into_keys().collect()), requested.into_inner().len())
    }

    #[tokio::test]
    async fn one_rejection_loses_no_part_and_a_lasting_fault_only_its_own() {
        assert_eq!(fetch(&["healthy"]).await, (Ok(vec!["healthy"]), 1));
        let mixed = fetch(&["healthy", "refused once", "missing", "refused and then lost"]).await;
        assert_eq!(mixed, (Ok(vec!["healthy", "refused once"]), 7));
        assert_eq!(fetch(&["refused once", "missing"]).await, (Err(()), 2));
    }
}
