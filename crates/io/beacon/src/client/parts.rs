//! Sends long lists in several parts, because a proxy in front of a beacon node may limit the request size.
//!
//! A part that is rejected as too large is halved, and the rest of the list uses the smaller size.

use serde_json::value::RawValue;

use super::Client;
use super::call::{ApiResponse, Call, json_body};
use super::endpoint::Endpoint;
use crate::api::{IndexedFailure, MediaType};
use crate::error::{Error, Problem};

/// A request body with a JSON list larger than this many bytes is always split into several requests. Waiting for a "too large" error would
/// not work, because some proxies just close the connection. The value is half of nginx's default limit.
const PART_BYTES: usize = 512 << 10;

impl Client {
    /// Sends a submission to one endpoint, splitting it into several requests if its body is a JSON list that is too large. The indices of
    /// rejected items refer to the whole list.
    pub(super) async fn submit_in_parts<T>(
        &self,
        endpoint: &Endpoint,
        call: &Call,
        read: &(impl Fn(&ApiResponse) -> Result<T, Problem> + Send + Sync),
    ) -> Result<T, Problem> {
        let json = call.body.as_ref().filter(|(media, _)| *media == MediaType::Json);
        let json: &[u8] = json.map_or(&[], |(_, body)| body);
        let list = || serde_json::from_slice::<Vec<&RawValue>>(json).ok().filter(|items| items.len() > 1);
        let oversized_list = if json.len() > PART_BYTES { list() } else { None };
        let items = match oversized_list {
            Some(items) => items,
            None => match self.exchange(endpoint, call, read).await {
                Err(problem) if is_too_large(&problem) => list().ok_or(problem)?,
                result => return result,
            },
        };
        let mut size = items.len().div_ceil(json.len().div_ceil(PART_BYTES).max(2));
        let mut start = 0;
        let mut outcome = None;
        loop {
            let part = &items[start..items.len().min(start + size)];
            let call = Call { body: Some((MediaType::Json, json_body(&part))), ..call.clone() };
            let result = match self.exchange(endpoint, &call, read).await {
                Err(problem) if is_too_large(&problem) && part.len() > 1 => {
                    size = part.len().div_ceil(2);
                    continue;
                }
                // The other parts would fare no better.
                Err(problem) if is_too_large(&problem) || !matches!(problem, Problem::Status { .. }) => {
                    return Err(problem);
                }
                result => result,
            };
            let joined = join_results(outcome, result, start);
            start += part.len();
            if start == items.len() {
                return joined;
            }
            outcome = Some(joined);
        }
    }
}

/// Merges the results of a list that was sent in several requests. `earlier` is the result so far, and `next` is the result of the request
/// that begins at list index `start`.
///
/// If both list rejected items, the lists are joined. Otherwise returns the worse result. From best to worst: success, duplicate, rejected
/// items, rejected request, any other error.
fn join_results<T>(
    earlier: Option<Result<T, Problem>>,
    mut next: Result<T, Problem>,
    start: usize,
) -> Result<T, Problem> {
    if let Some(items) = refused_items(&mut next) {
        for item in items {
            item.index = item.index.saturating_add(start);
        }
    }
    let Some(mut earlier) = earlier else { return next };
    if let (Some(all), Some(more)) = (refused_items(&mut earlier), refused_items(&mut next)) {
        all.append(more);
        return earlier;
    }
    let severity = |result: &Result<T, Problem>| match result {
        Ok(_) => 0,
        Err(problem) if problem.is_duplicate() => 1,
        Err(Problem::Status { code: 400..=499, failures, .. }) if !failures.is_empty() => 2,
        // Other errors outrank a rejection, because the caller does not retry a rejection.
        Err(problem) if problem.is_rejection() => 3,
        Err(_) => 4,
    };
    if severity(&next) > severity(&earlier) { next } else { earlier }
}

/// Returns the items that a beacon node rejected, if it accepted the rest of the list.
fn refused_items<T>(result: &mut Result<T, Problem>) -> Option<&mut Vec<IndexedFailure>> {
    match result {
        Err(Problem::Status { code: 400..=499, failures, .. }) if !failures.is_empty() => Some(failures),
        _ => None,
    }
}

/// Runs a query over `items`, with at most `size` items per request, and returns all responses. If `items` is empty, one request is still
/// sent, with an empty list.
pub(super) async fn query_in_parts<'a, T, R, F: Future<Output = Result<R, Error>>>(
    mut items: &'a [T],
    mut size: usize,
    send: impl Fn(&'a [T]) -> F,
) -> Result<Vec<R>, Error> {
    let mut responses = Vec::new();
    while responses.is_empty() || !items.is_empty() {
        let (part, rest) = items.split_at(size.min(items.len()));
        match send(part).await {
            Err(Error::Failed { failures, .. })
                if part.len() > 1 && failures.iter().any(|failure| is_too_large(&failure.problem)) =>
            {
                size = part.len().div_ceil(2);
            }
            response => {
                responses.push(response?);
                items = rest;
            }
        }
    }
    Ok(responses)
}

/// Whether the request's body, URI or headers were too large (RFC 9110 15.5.14 and 15.5.15, RFC 6585 5).
fn is_too_large(problem: &Problem) -> bool {
    matches!(problem, Problem::Status { code: 413 | 414 | 431, .. })
}
