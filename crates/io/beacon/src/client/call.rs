//! One request to a beacon node, with its limits.

use std::time::Duration;

use bytes::Bytes;
use eth::Fork;
use reqwest::header::HeaderMap;
use reqwest::{Method, StatusCode};
use retry::{Backoff, Priority, RetryPolicy};
use serde::Serialize;

use super::config::ClientConfig;
use crate::api::{BLOCK_BODY_MAX, MediaType};
use crate::error::Problem;

/// Most bytes read of each kind of answer, after decompression.
pub struct Limits;

impl Limits {
    /// Genesis, syncing, version, peer count, attestation data, a sync contribution, a block's root.
    pub const SMALL: usize = 4 << 10;
    /// An aggregate: in the largest slot it has 131 072 bits, 33 kB of JSON.
    pub const AGGREGATE: usize = 64 << 10;
    /// A block header.
    pub const HEADER: usize = 16 << 10;
    /// The chain's configuration.
    pub(crate) const SPEC: usize = 256 << 10;
    /// Duties of an epoch.
    pub const DUTIES: usize = 8 << 20;
    /// Validators of a state, asked by id.
    pub const VALIDATORS: usize = 16 << 20;
    /// A block with its blobs.
    pub const BLOCK: usize = BLOCK_BODY_MAX;
    /// An error body.
    pub const ERROR: usize = 64 << 10;
    /// One server-sent event.
    pub(crate) const EVENT: usize = 256 << 10;
    /// One event of a stream with attester slashings. Each of their two attestations may list all 131,072 attesters of a slot.
    pub(crate) const SLASHING_EVENT: usize = 4 << 20;
}

/// A request with its time and size limits.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    /// Label of the metrics and name in errors.
    pub(crate) name: &'static str,
    pub(crate) method: Method,
    /// Path and query.
    pub(crate) path: String,
    /// Another form of the request, for endpoints at which this one does not work.
    pub(crate) plainer_form: Option<PlainerForm>,
    pub(crate) accept: &'static str,
    pub(crate) body: Option<(MediaType, Bytes)>,
    pub(crate) fork: Option<Fork>,
    /// More headers.
    pub(crate) headers: Vec<(&'static str, String)>,
    pub(crate) limit: usize,
    pub(crate) timeout: Duration,
    /// Whether the request goes on after `timeout`, until its answer is useless.
    pub(crate) is_retried: bool,
    pub(crate) priority: Priority,
    /// After this time the next endpoint is asked as well; `None`: after the time that the first one usually takes.
    pub(crate) hedge_delay: Option<Duration>,
    /// Whether status 503 only says that there is nothing to answer yet.
    pub(crate) may_be_early: bool,
    /// Whether the answer of an endpoint that is behind is worse than none.
    pub(crate) needs_sync: bool,
    /// Whether the endpoints that have the followed head are asked first.
    pub(crate) needs_head: bool,
}

/// How a request can be made plainer.
#[derive(Clone, Debug)]
pub(crate) enum PlainerForm {
    /// The path and query of an older version of the Beacon API.
    OlderPath(String),
    /// An answer in JSON. An answer in SSZ depends on headers, which some gateways drop.
    JsonResponse,
    /// The path of a full block, for endpoints that serve no blinded one.
    FullBlock(String),
}

impl PlainerForm {
    /// Whether the request's other form may avoid this problem. `was_plainer` says which form has had it.
    pub(crate) fn may_avoid(&self, problem: &Problem, was_plainer: bool) -> bool {
        match self {
            // A missing full block is an empty slot, which the refusal of the blinded route would hide.
            PlainerForm::FullBlock(_) if was_plainer => false,
            PlainerForm::OlderPath(_) => matches!(problem, Problem::Status { code: 400 | 422, .. }),
            PlainerForm::JsonResponse => {
                matches!(problem, Problem::Malformed(_) | Problem::Status { code: 406 | 415, .. })
            }
            PlainerForm::FullBlock(_) => match problem {
                Problem::Status { code, retry_after, .. } => *code != 429 && retry_after.is_none(),
                problem => {
                    matches!(problem, Problem::Malformed(_) | Problem::Broke(_) | Problem::TimedOut(_))
                }
            },
        }
    }

    /// How long this form is tried first, once it has worked in place of the usual one.
    pub(crate) fn preferred_for(&self) -> Duration {
        match self {
            // A temporary error also leads to this form, and a full block is many times as large.
            PlainerForm::FullBlock(_) => Duration::from_secs(3600),
            PlainerForm::OlderPath(_) | PlainerForm::JsonResponse => Duration::MAX,
        }
    }

    pub(crate) fn of(&self, call: &Call) -> Call {
        match self {
            PlainerForm::OlderPath(path) | PlainerForm::FullBlock(path) => {
                Call { path: path.clone(), ..call.clone() }
            }
            PlainerForm::JsonResponse => Call { accept: MediaType::Json.as_str(), ..call.clone() },
        }
    }
}

/// A complete answer with a 2xx status.
pub(crate) struct ApiResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

/// The pauses before an endpoint gets a block or a payload again. Other failed requests are repeated by their callers.
const BACKOFF: Backoff = Backoff::between_ms(250, 500);

/// Prefers SSZ; every node understands JSON.
pub(crate) const SSZ_OR_JSON: &str = "application/octet-stream;q=1,application/json;q=0.9";

impl Call {
    pub(crate) fn get(
        config: &ClientConfig,
        name: &'static str,
        path: impl Into<String>,
        limit: usize,
    ) -> Call {
        Call {
            name,
            method: Method::GET,
            path: path.into(),
            plainer_form: None,
            accept: MediaType::Json.as_str(),
            body: None,
            fork: None,
            headers: Vec::new(),
            limit,
            timeout: config.timeout,
            is_retried: config.retries_queries,
            priority: Priority::Usual,
            hedge_delay: None,
            may_be_early: false,
            needs_sync: false,
            needs_head: false,
        }
    }

    /// A query with a JSON body.
    pub(crate) fn post_json(
        config: &ClientConfig,
        name: &'static str,
        path: impl Into<String>,
        body: Bytes,
        limit: usize,
    ) -> Call {
        let call = Call::get(config, name, path, limit);
        Call { method: Method::POST, body: Some((MediaType::Json, body)), ..call }
    }

    /// A submission. Only the status of the answer matters.
    pub(crate) fn submit(
        config: &ClientConfig,
        name: &'static str,
        path: impl Into<String>,
        media: MediaType,
        body: Bytes,
    ) -> Call {
        let call = Call::get(config, name, path, Limits::ERROR);
        Call {
            method: Method::POST,
            body: Some((media, body)),
            timeout: config.submit_timeout,
            is_retried: config.retries_submissions,
            ..call
        }
    }

    /// How the request is repeated, if its answer keeps its value for so long.
    pub(crate) fn retry_policy(&self, lifetime: Duration) -> RetryPolicy {
        RetryPolicy {
            kind: self.name,
            priority: self.priority,
            hedge_after: self.timeout,
            backoff: BACKOFF,
            lifetime,
        }
    }

    /// Whether the answer takes much work: duties, validators or a block.
    pub(crate) fn is_heavy(&self) -> bool {
        self.limit >= Limits::DUTIES
    }

    pub(crate) fn with_fork(self, fork: Fork) -> Call {
        Call { fork: Some(fork), ..self }
    }
}

/// Encodes one of our own types as JSON. This cannot fail, because their maps have only text keys.
pub(crate) fn json_body(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("our own types are representable in JSON").into()
}
