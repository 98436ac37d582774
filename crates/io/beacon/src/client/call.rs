//! Describes a single request to a beacon node, with its timeout and its response size limit.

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

/// The maximum size of each kind of response, in bytes after decompression.
pub struct Limits;

impl Limits {
    /// The limit for small responses: genesis, sync status, version, peer count, attestation data, a sync contribution or a block root.
    pub const SMALL: usize = 4 << 10;
    /// The maximum response size for an aggregate attestation, in bytes. The largest aggregate has 131,072 aggregation bits, which take
    /// about 33 kB in JSON and so fit well within this limit.
    pub const AGGREGATE: usize = 64 << 10;
    /// The maximum response size for a block header, in bytes.
    pub const HEADER: usize = 16 << 10;
    /// The maximum size of the response that contains the chain's configuration, in bytes.
    pub(crate) const SPEC: usize = 256 << 10;
    /// The maximum response size for an epoch's validator duties, in bytes.
    pub const DUTIES: usize = 8 << 20;
    /// The maximum size of a response that lists validators requested by ID, in bytes.
    pub const VALIDATORS: usize = 16 << 20;
    /// The maximum size of a response that contains a block with its blobs, in bytes.
    pub const BLOCK: usize = BLOCK_BODY_MAX;
    /// The limit for an error body.
    pub const ERROR: usize = 64 << 10;
    /// The maximum size of one server-sent event, in bytes.
    pub(crate) const EVENT: usize = 256 << 10;
    /// The maximum size of one event on a stream that includes attester slashings, in bytes. Each of a slashing's two attestations may list
    /// all 131,072 attesters of a slot.
    pub(crate) const SLASHING_EVENT: usize = 4 << 20;
}

/// A request with its time and size limits.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) name: &'static str,
    pub(crate) method: Method,
    pub(crate) path: String,
    /// A fallback form of the request, for endpoints that cannot handle this one.
    pub(crate) plainer_form: Option<PlainerForm>,
    pub(crate) accept: &'static str,
    pub(crate) body: Option<(MediaType, Bytes)>,
    pub(crate) fork: Option<Fork>,
    pub(crate) headers: Vec<(&'static str, String)>,
    pub(crate) limit: usize,
    pub(crate) timeout: Duration,
    /// Whether a request that exceeds `timeout` is retried in parallel instead of being cancelled. If true, a second copy may go to the
    /// same endpoint while the original keeps running. The original is cancelled at the deadline set with `Client::until`, or after one
    /// slot if there is none.
    pub(crate) is_retried: bool,
    pub(crate) priority: Priority,
    /// The delay before a hedged request goes to the next endpoint. If `None`, it is derived from the first endpoint's usual latency.
    pub(crate) hedge_delay: Option<Duration>,
    /// Whether status 503 only means that the requested data is not available yet.
    pub(crate) may_be_early: bool,
    /// Whether to discard responses from endpoints that are not synced. Set for requests where stale data is worse than none, such as the
    /// head root that validators sign.
    pub(crate) needs_sync: bool,
    /// Whether to prefer endpoints that have this node's current head block.
    pub(crate) needs_head: bool,
}

/// An alternative way to request the same data, for beacon nodes or gateways that cannot serve the usual request. The alternative uses an
/// older API version, JSON instead of SSZ, or a full block instead of a blinded one.
#[derive(Clone, Debug)]
pub(crate) enum PlainerForm {
    /// The path and query that an older version of the Beacon API defines for the same request, for beacon nodes that reject the current
    /// form.
    OlderPath(String),
    /// Requests JSON instead of SSZ. An SSZ response depends on headers, which some gateways drop.
    JsonResponse,
    /// The URL path for requesting the full block, for endpoints that do not serve blinded blocks.
    FullBlock(String),
}

/// While an endpoint keeps rate limiting downloads of blinded blocks, every third rate-limit error makes the client try for the full block
/// instead.
///
/// A gateway may limit only the route for blinded blocks, so the full block is worth a try. But a limit usually covers all routes, and
/// trying after every error would just add load.
const RATE_LIMITS_PER_FALLBACK: u32 = 3;

impl PlainerForm {
    /// Whether sending a failed request in a different form might avoid `problem`. For example, status 406 for an SSZ request is a reason
    /// to try JSON.
    ///
    /// `self` is the request's fallback form. `was_plainer` is true if the failed attempt already used the fallback. The retry would then
    /// use the usual form, which may work again after a beacon node upgrade.
    ///
    /// `rate_limits` counts the consecutive rate-limit errors, including this one. Only every third such error is a reason to try a full
    /// block instead of a blinded one, because a rate limit usually covers both routes.
    pub(crate) fn may_avoid(&self, problem: &Problem, was_plainer: bool, rate_limits: u32) -> bool {
        match self {
            // A missing full block means an empty slot. Retrying would hide that behind the blinded route's rejection.
            PlainerForm::FullBlock(_) if was_plainer => false,
            PlainerForm::OlderPath(_) => matches!(problem, Problem::Status { code: 400 | 422, .. }),
            PlainerForm::JsonResponse => {
                matches!(problem, Problem::Malformed(_) | Problem::Status { code: 406 | 415, .. })
            }
            PlainerForm::FullBlock(_) if problem.is_rate_limit() => {
                rate_limits.is_multiple_of(RATE_LIMITS_PER_FALLBACK)
            }
            PlainerForm::FullBlock(_) => matches!(
                problem,
                Problem::Status { .. } | Problem::Malformed(_) | Problem::Broke(_) | Problem::TimedOut(_)
            ),
        }
    }

    /// Returns how long to keep using this fallback at an endpoint where it has worked, before trying the usual request again. For example,
    /// an endpoint that failed to serve a blinded block is asked for full blocks for an hour.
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

/// A fully read response with a 2xx status.
pub(crate) struct ApiResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

/// The backoff between attempts to publish a block or a payload, after an endpoint has failed to accept it.
const BACKOFF: Backoff = Backoff::between_ms(250, 500);

/// An `Accept` header that prefers SSZ and falls back to JSON, which every beacon node supports.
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

    /// Creates a submission, a POST for which only the response status matters.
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

    /// Returns the request's retry policy. `lifetime` is how long a response remains useful.
    pub(crate) fn retry_policy(&self, lifetime: Duration) -> RetryPolicy {
        RetryPolicy {
            kind: self.name,
            priority: self.priority,
            hedge_after: self.timeout,
            backoff: BACKOFF,
            lifetime,
        }
    }

    /// Whether the request is expensive for a beacon node to serve: duties, validators or a block.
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
