//! Sends submissions to every endpoint, because each beacon node reaches different peers. One success is enough. In a list, each item needs
//! only one success.
//!
//! For a submission that depends on the chain head, not all successes are equal. A beacon node that lacks the head may accept a message
//! without being able to verify it. So the endpoints that have the head and are not a last resort are called *authoritative*. The result is
//! decided as follows:
//!
//! - If an authoritative endpoint succeeds, the submission succeeds.
//! - If all authoritative endpoints are unreachable, or all fail and one rejected the content, a retry would probably fail too. A success
//!   at any other endpoint is then the best possible outcome, so it counts.
//! - Otherwise the submission fails, so that the caller retries it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use eth::Fork;
use reqwest::StatusCode;
use serde::Serialize;
use tokio::sync::mpsc;

use super::Client;
use super::call::{ApiResponse, Call, json_body};
use super::endpoint::Endpoint;
use super::transport::message;
use crate::api::{IndexedFailure, MediaType, is_already_known};
use crate::error::{EndpointFailure, Error, Problem};

impl Client {
    /// Submits `call` to all endpoints in parallel. Returns at the first success; the others continue in the
    /// background.
    pub(crate) async fn submit_to_all(&self, call: Call) -> Result<(), Error> {
        self.submit_to_authoritative(call, &self.positions()).await
    }

    async fn submit_to_authoritative(&self, call: Call, authoritative: &[usize]) -> Result<(), Error> {
        let request = call.name;
        let call = Arc::new(call);
        let submit = |client: Client, endpoint: Arc<Endpoint>| {
            let call = call.clone();
            async move { client.submit_to(&endpoint, &call).await }
        };
        self.submit_each(request, authoritative, submit).await
    }

    /// Runs `submit` for all endpoints in parallel, and returns `Ok` as soon as an authoritative endpoint succeeds. `authoritative` has the
    /// positions of the endpoints whose success can be relied on, such as those that have this node's chain head.
    ///
    /// A success at another endpoint normally does not count, so that the caller retries the authoritative ones. It counts only if all
    /// authoritative endpoints have failed, and a retry would probably fail too. That means one of these cases:
    ///
    /// - At least one of them rejected the content.
    /// - Each of them is unreachable, has a bad certificate, or is on another chain. A timeout does not qualify.
    pub(crate) async fn submit_each<F>(
        &self,
        request: &'static str,
        authoritative: &[usize],
        submit: impl Fn(Client, Arc<Endpoint>) -> F,
    ) -> Result<(), Error>
    where
        F: Future<Output = Result<(), Problem>> + Send + 'static,
    {
        let started = Instant::now();
        self.inner.metrics.request(request);
        let result = self.first_success(authoritative, submit).await;
        self.inner.metrics.finished(request, started.elapsed(), result.is_err());
        result.map_err(|failures| Error::Failed { request, failures })
    }

    async fn first_success<F>(
        &self,
        authoritative: &[usize],
        submit: impl Fn(Client, Arc<Endpoint>) -> F,
    ) -> Result<(), Vec<EndpointFailure>>
    where
        F: Future<Output = Result<(), Problem>> + Send + 'static,
    {
        let (sender, mut results) = mpsc::channel(self.inner.endpoints.len());
        let after_success = self.slot_duration() + self.inner.config.submit_timeout;
        for endpoint in self.inner.endpoints.iter().cloned() {
            let sender = sender.clone();
            let submission = submit(self.clone(), endpoint.clone());
            tokio::spawn(async move {
                // The receiver is gone after the first success. A hung endpoint must not collect an epoch of open requests.
                let is_superfluous = async {
                    sender.closed().await;
                    tokio::time::sleep(after_success).await;
                };
                tokio::select! {
                    result = submission => drop(sender.send((endpoint, result)).await),
                    () = is_superfluous => {}
                }
            });
        }
        drop(sender);
        let mut failures = Vec::new();
        let mut of_others = Vec::new();
        let mut is_accepted = false;
        let mut is_refused = false;
        let mut may_recover = false;
        while let Some((endpoint, result)) = results.recv().await {
            match (authoritative.contains(&endpoint.position), result) {
                (true, Ok(())) => return Ok(()),
                (true, Err(problem)) => {
                    is_refused |= problem.is_rejection();
                    may_recover |= !problem.is_absence();
                    failures.push(endpoint.failure(problem));
                }
                (false, result) => {
                    is_accepted |= result.is_ok();
                    of_others.push(endpoint.failure(result.err().unwrap_or(Problem::AcceptedInReserve)));
                }
            }
            if is_accepted && failures.len() == authoritative.len() && (is_refused || !may_recover) {
                return Ok(());
            }
        }
        // An endpoint that lacks the block refuses sound items, so it rejects nothing by itself.
        let is_validated = failures.iter().any(|failure| refused_items(&failure.problem).is_some());
        failures.extend(
            of_others.into_iter().filter(|other| is_validated || refused_items(&other.problem).is_none()),
        );
        Err(failures)
    }

    async fn submit_to(&self, endpoint: &Endpoint, call: &Call) -> Result<(), Problem> {
        let result = self.submit_in_parts(endpoint, call, &accepted).await;
        self.note_submission(endpoint, &result);
        let problem = result.as_ref().err().filter(|problem| !problem.is_duplicate());
        self.log_result(endpoint, call.name, problem);
        let is_doubted = result
            .as_ref()
            .is_ok_and(|response| !response.is_imported && !is_already_known(&response.message));
        match result {
            Ok(Accepted { message, .. }) if self.should_warn(endpoint.position, "import", is_doubted) => {
                let name = endpoint.name();
                tracing::warn!(
                    endpoint = name,
                    request = call.name,
                    "Beacon node broadcast the submission but did not import it: {message}"
                );
                Ok(())
            }
            Err(problem) if !problem.is_duplicate() => Err(problem),
            _ => Ok(()),
        }
    }
}

pub(crate) struct Accepted {
    /// Whether the beacon node imported the object. False for status 202, which means that it broadcast the object, but already had it or
    /// did not accept it itself.
    pub(crate) is_imported: bool,
    pub(crate) message: String,
}

pub(crate) fn accepted(response: &ApiResponse) -> Result<Accepted, Problem> {
    let is_imported = response.status != StatusCode::ACCEPTED;
    Ok(Accepted { is_imported, message: if is_imported { String::new() } else { message(&response.body) } })
}

impl Client {
    /// Submits a list to all endpoints. An item counts as accepted if any endpoint accepts it or already has it.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the items that every endpoint rejected, or [`Error::Failed`] if no endpoint could be reached.
    pub(crate) async fn submit_items<T: Serialize>(
        &self,
        name: &'static str,
        path: &'static str,
        fork: Option<Fork>,
        items: &[T],
    ) -> Result<(), Error> {
        if items.is_empty() {
            return Ok(());
        }
        let call = Call::submit(&self.inner.config, name, path, MediaType::Json, json_body(&items));
        match self.submit_to_authoritative(Call { fork, ..call }, &self.authoritative_endpoints()).await {
            Err(Error::Failed { request, failures }) => combine_failures(request, failures),
            result => result,
        }
    }
}

/// Works out which items of a submitted list, such as attestations, were rejected, given each endpoint's error.
///
/// A 4xx response that lists errors for individual items means that the endpoint has accepted the other items. So an item is rejected only
/// if every such response lists it. An "already known" error counts as acceptance. A list in a 5xx response is ignored, because it names
/// items that could not be broadcast.
///
/// # Errors
/// `Error::Rejected` if some items were rejected, or `Error::Failed` if no 4xx response listed errors for individual items.
fn combine_failures(request: &'static str, failures: Vec<EndpointFailure>) -> Result<(), Error> {
    let validated: Vec<&Vec<IndexedFailure>> =
        failures.iter().filter_map(|failure| refused_items(&failure.problem)).collect();
    if validated.is_empty() {
        return Err(Error::Failed { request, failures });
    }
    let mut rejections: BTreeMap<usize, (usize, &str)> = BTreeMap::new();
    for failure in
        validated.iter().flat_map(|items| items.iter()).filter(|item| !is_already_known(&item.message))
    {
        rejections.entry(failure.index).or_insert((0, &failure.message)).0 += 1;
    }
    let unanimous = rejections.iter().filter(|(_, (count, _))| *count >= validated.len());
    let failures: Vec<IndexedFailure> = unanimous
        .map(|(&index, &(_, message))| IndexedFailure { index, message: message.chars().take(256).collect() })
        .collect();
    if failures.is_empty() { Ok(()) } else { Err(Error::Rejected { request, failures }) }
}

fn refused_items(problem: &Problem) -> Option<&Vec<IndexedFailure>> {
    match problem {
        // With a 5xx the list names items that could not be broadcast, not invalid ones. The submission is retried.
        Problem::Status { code: 400..=499, failures, .. } if !failures.is_empty() => Some(failures),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(items: &[(usize, &str)]) -> EndpointFailure {
        responding(400, items)
    }

    fn responding(code: u16, items: &[(usize, &str)]) -> EndpointFailure {
        let failures = items
            .iter()
            .map(|&(index, message)| IndexedFailure { index, message: message.to_owned() })
            .collect();
        let problem = Problem::Status { code, message: String::new(), failures, retry_after: None };
        EndpointFailure { endpoint: "http://node".to_owned(), problem }
    }

    #[test]
    fn a_refused_list_is_shown_with_the_reason_of_its_first_item_that_is_no_duplicate() {
        let failure = endpoint(&[(0, "already seen"), (3, "wrong\nproposer")]);
        assert_eq!(
            failure.problem.to_string(),
            r#"returned HTTP 400 (item 3: "wrong\nproposer"); check its log"#
        );
    }

    #[test]
    fn an_item_is_refused_only_if_every_endpoint_refuses_it() {
        let failures = vec![endpoint(&[(0, "bad"), (1, "bad")]), endpoint(&[(1, "bad"), (2, "bad")])];
        let Err(Error::Rejected { failures, .. }) = combine_failures("submit", failures) else {
            panic!("item 1 is refused")
        };
        assert_eq!(failures.iter().map(|item| item.index).collect::<Vec<_>>(), [1]);
        let failures = vec![endpoint(&[(0, "bad")]), endpoint(&[(1, "bad")])];
        assert!(combine_failures("submit", failures).is_ok(), "one endpoint accepted each item");
        let failures = vec![endpoint(&[(0, "PriorAttestationKnown")])];
        assert!(combine_failures("submit", failures).is_ok(), "an already known item is accepted");
        let failures = vec![responding(500, &[(0, "could not broadcast")])];
        assert!(
            matches!(combine_failures("submit", failures), Err(Error::Failed { .. })),
            "no endpoint checked the items"
        );
    }
}
