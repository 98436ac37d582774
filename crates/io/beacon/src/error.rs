//! Errors from requests to beacon nodes, with advice on how to fix them.

use std::fmt;
use std::time::Duration;

use error_help::{Explain, Explanation};
use eth::{Difference, Version};

use crate::api::{IndexedFailure, is_already_known};

/// Why a request failed at all beacon nodes.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.explain())]
pub enum Error {
    NoEndpoint,
    /// An endpoint is not an HTTP URL.
    BadEndpoint {
        /// The endpoint, without credentials.
        endpoint: String,
        why: String,
    },
    /// A configured header is not valid HTTP. The value is not shown, because it may be a secret.
    BadHeader {
        name: String,
    },
    /// The HTTP client could not be built, for instance because the system has no root certificates.
    Http {
        why: String,
    },
    /// The path of a forwarded request would leave the endpoint's base path.
    BadPath {
        /// The path and query of the rejected request, truncated to 128 characters.
        path: String,
    },
    /// No endpoint returned a valid response.
    Failed {
        request: &'static str,
        /// One entry per endpoint, in the order they failed.
        failures: Vec<EndpointFailure>,
    },
    /// Some items of a submitted list were rejected by every endpoint. Each of the other items was accepted by at least one endpoint.
    Rejected {
        request: &'static str,
        /// The refused items, by their position in the submitted list.
        failures: Vec<IndexedFailure>,
    },
}

impl Explain for Error {
    fn explain(&self) -> Explanation {
        match self {
            Error::NoEndpoint => {
                Explanation::new("no beacon node is configured").help("specify at least one endpoint")
            }
            Error::BadEndpoint { endpoint, why } => {
                Explanation::new(format!("invalid beacon node endpoint {endpoint}: {why}"))
            }
            Error::BadHeader { name } => {
                Explanation::new(format!("invalid beacon node HTTP header {name:?}"))
                    .help("check its name and value for control characters")
            }
            Error::Http { why } => Explanation::new(format!("failed to create the HTTP client: {why}")).help(
                "Install the system's root certificates (ca-certificates), or use http:// beacon node URLs",
            ),
            Error::BadPath { path } => Explanation::new(format!(
                "{path:?} contains dot segments, so it will not be forwarded to a beacon node"
            )),
            Error::Failed { request, failures } => Explanation::new(format!(
                "{request}: no valid response from any beacon node: {}",
                join(failures)
            )),
            Error::Rejected { request, failures } => Explanation::new(format!(
                "{request}: beacon nodes rejected {} of the items, first: {}",
                failures.len(),
                first(failures)
            )),
        }
    }
}

/// An endpoint and the problem that a request ran into there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointFailure {
    /// The endpoint, without credentials.
    pub endpoint: String,
    pub problem: Problem,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    /// No connection could be made.
    Unreachable(String),
    Certificate(String),
    /// The connection was lost before the response was complete.
    Broke(String),
    /// No complete response arrived within this timeout.
    TimedOut(Duration),
    Status {
        code: u16,
        /// The message from the error body, shortened.
        message: String,
        /// The rejected items, if a list was submitted.
        failures: Vec<IndexedFailure>,
        /// The delay that the endpoint requests before the next attempt (`Retry-After`).
        retry_after: Option<Duration>,
    },
    /// The beacon node broadcast the block, but did not import it.
    NotImported(String),
    /// The response exceeds the size limit.
    TooLarge {
        /// The size limit in bytes.
        limit: usize,
    },
    /// The response does not conform to the Beacon API.
    Malformed(String),
    /// The response is for a fork that this version does not support.
    UnsupportedFork(String),
    /// The endpoint did not return its genesis, so its network is unknown.
    NoGenesis {
        /// The HTTP status of the response to the genesis request.
        code: u16,
        /// The message from the error body, shortened.
        message: String,
    },
    Syncing {
        distance: u64,
    },
    /// The beacon node's execution client is unreachable or syncing. The beacon node counts as synced, but its head is stalled or
    /// unverified, so validators must not sign for that head.
    NoExecution,
    /// The beacon node has the block, but its execution client has not verified it.
    Unverified,
    /// The request or event stream was cancelled, because its endpoint is no longer among those that are queried first
    /// (`Ranking::preferred`).
    Demoted,
    /// The response is valid, but the caller hopes for a better one, so other endpoints are tried first. An example is a block header that
    /// is still optimistic.
    SecondBest,
    /// This endpoint accepted a submission, but that is not enough to count the submission as sent. The endpoint lacks the chain head, or
    /// is ranked as a last resort, for example because it is syncing. So it may be unable to verify and gossip the message.
    AcceptedInReserve,
    /// The responses to the parts of one query come from different branches of the chain, because of a reorg.
    Reorganised,
    /// The beacon node has not seen a block for the slot.
    NoBlock,
    /// The endpoint is on a different network from the first endpoint or from the cluster.
    WrongNetwork {
        expected: Version,
        /// The genesis fork version that the endpoint returned, or how else its genesis differs.
        found: String,
    },
    /// The endpoint's spec constants, or its past and current forks, differ from those of the cluster's chain.
    OtherChain(Box<Difference>),
}

impl Error {
    /// Whether every endpoint refused the content of the submission. Retrying is useless then.
    pub fn is_rejection(&self) -> bool {
        let refuses = |failure: &EndpointFailure| match failure.problem {
            Problem::Status { code, .. } => (400..500).contains(&code) && !matches!(code, 408 | 429),
            _ => false,
        };
        match self {
            Error::Failed { failures, .. } => !failures.is_empty() && failures.iter().all(refuses),
            Error::Rejected { .. } => true,
            _ => false,
        }
    }

    /// Whether every endpoint responded that it does not have the requested data.
    pub fn is_not_found(&self) -> bool {
        let lacks = |failure: &EndpointFailure| matches!(failure.problem, Problem::Status { code: 404, .. });
        matches!(self, Error::Failed { failures, .. } if !failures.is_empty() && failures.iter().all(lacks))
    }

    /// Returns the shortest `Retry-After` delay among the failed endpoints, or `None` if any of them failed without sending that header.
    pub fn retry_after(&self) -> Option<Duration> {
        let Error::Failed { failures, .. } = self else { return None };
        failures.iter().map(|failure| failure.problem.retry_after()).min().flatten()
    }

    /// Whether any beacon node rejected the request as invalid or unsupported. That beacon node may just lack this form of the request, so
    /// another API path or HTTP method may still work.
    pub fn has_rejection(&self) -> bool {
        let refuses = |failure: &EndpointFailure| failure.problem.is_rejection();
        matches!(self, Error::Failed { failures, .. } if failures.iter().any(refuses))
    }

    /// Returns the error of a request's second form, which was tried after the rejection `first`. If it was rejected too, both reasons are
    /// kept: either may only say that the beacon node lacks that form, which Lighthouse does with the same status as a real objection.
    pub(crate) fn after(mut self, first: Error) -> Error {
        if self.has_rejection()
            && let (Error::Failed { failures, .. }, Error::Failed { failures: mut earlier, .. }) =
                (&mut self, first)
        {
            earlier.retain(|failure| failure.problem.is_rejection() && !failures.contains(failure));
            failures.splice(..0, earlier);
        }
        self
    }

    /// Whether a submission was accepted, but only by beacon nodes that may be unable to verify and gossip it. These either lack the chain
    /// head, or are ranked as a last resort, for example because they are syncing.
    ///
    /// The caller should retry, and treat this error as success only when no time is left.
    pub fn is_accepted_in_reserve(&self) -> bool {
        let has_accepted = |failure: &EndpointFailure| failure.problem == Problem::AcceptedInReserve;
        matches!(self, Error::Failed { failures, .. } if failures.iter().any(has_accepted))
    }

    /// Whether the request failed on at least one beacon node because the requested block is optimistic there. That beacon node has the
    /// block, but its execution client has not verified it.
    pub fn is_unverified(&self) -> bool {
        let is_unverified = |failure: &EndpointFailure| failure.problem == Problem::Unverified;
        matches!(self, Error::Failed { failures, .. } if failures.iter().any(is_unverified))
    }

    /// Whether all endpoints are on the wrong network, in which case waiting does not help.
    pub fn is_wrong_network(&self) -> bool {
        let is_foreign = |failure: &EndpointFailure| failure.problem.is_other_chain();
        matches!(self, Error::Failed { failures, .. } if failures.iter().all(is_foreign) && !failures.is_empty())
    }
}

impl Problem {
    /// Returns the delay before retrying the endpoint. The delay is at least `own`, the caller's backoff, even if that passes the caller's
    /// deadline.
    ///
    /// The endpoint's `Retry-After` header can lengthen the delay, but counts for at most 30 seconds. `left` is the time until the
    /// deadline. If the header would use up all of `left`, it counts as half of `left` instead.
    pub fn retry_delay(&self, own: Duration, left: Duration) -> Duration {
        retry::with_retry_after(own, self.retry_after(), left)
    }

    /// Whether the item at `index` of a submitted list may not have been accepted.
    pub fn concerns(&self, index: usize) -> bool {
        match self {
            Problem::Status { failures, .. } if !failures.is_empty() => self.refusal_of(index).is_some(),
            _ => true,
        }
    }

    /// Returns the beacon node's reason if it has refused the content of the item at `index` of a submitted list. A duplicate is no refusal.
    pub fn refusal_of(&self, index: usize) -> Option<&str> {
        let message = match self {
            Problem::Status { code: 400, message, failures, .. } if failures.is_empty() => message,
            Problem::Status { failures, .. } => {
                &failures.iter().find(|failure| failure.index == index)?.message
            }
            _ => return None,
        };
        Some(message.as_str()).filter(|message| !is_already_known(message))
    }

    pub(crate) fn retry_after(&self) -> Option<Duration> {
        if let Problem::Status { retry_after, .. } = self { *retry_after } else { None }
    }

    pub(crate) fn is_rate_limit(&self) -> bool {
        matches!(self, Problem::Status { code: 429, .. }) || self.retry_after().is_some()
    }

    pub(crate) fn is_other_chain(&self) -> bool {
        matches!(self, Problem::WrongNetwork { .. } | Problem::OtherChain(_))
    }

    /// Whether the endpoint is effectively absent: it is unreachable, has a bad certificate, or follows a different chain.
    pub(crate) fn is_absence(&self) -> bool {
        self.is_other_chain() || matches!(self, Problem::Unreachable(_) | Problem::Certificate(_))
    }

    /// Whether the endpoint rejected the content of the request. Another path or encoding may work.
    pub(crate) fn is_rejection(&self) -> bool {
        matches!(self, Problem::Status { code: 400..=499 | 501, .. })
            && !matches!(self, Problem::Status { code: 401 | 403 | 408 | 429, .. })
    }

    /// Whether the beacon node responds, but is not keeping up with the chain: it is syncing, or its execution client is offline.
    pub(crate) fn is_behind(&self) -> bool {
        matches!(self, Problem::Syncing { .. } | Problem::NoExecution)
    }

    /// Whether the beacon node already has the submission, from another node of the cluster or an earlier request. This
    /// counts as success.
    pub(crate) fn is_duplicate(&self) -> bool {
        match self {
            Problem::Status { message, failures, .. } if failures.is_empty() => is_already_known(message),
            Problem::Status { failures, .. } => {
                failures.iter().all(|failure| is_already_known(&failure.message))
            }
            _ => false,
        }
    }

    /// Whether this problem may just mean that the beacon node already has the submission. Some beacon nodes respond to a duplicate with
    /// status 400, 409 or 500 and an arbitrary message. Only looking at the chain can confirm a duplicate.
    pub(crate) fn may_be_duplicate(&self) -> bool {
        matches!(self, Problem::Status { code: 400 | 409 | 500, .. } | Problem::NotImported(_))
    }

    /// Whether the problem shows that the endpoint is unhealthy, so that others should be tried first for a while. A 4xx status other than
    /// 429 concerns the request, not the endpoint.
    pub(crate) fn is_endpoints_fault(&self) -> bool {
        match self {
            // Some beacon nodes return 500 for a duplicate.
            Problem::Status { .. } if self.is_duplicate() => false,
            Problem::Status { code, .. } => *code >= 500 && *code != 501 || *code == 429,
            Problem::UnsupportedFork(_)
            | Problem::Unverified
            | Problem::Demoted
            | Problem::SecondBest
            | Problem::AcceptedInReserve
            | Problem::NoBlock
            | Problem::NotImported(_) => false,
            _ => true,
        }
    }

    /// Whether the endpoint failed a request that a working one would serve. Not having the requested data does not count.
    pub(crate) fn is_own_fault(&self) -> bool {
        self.is_endpoints_fault()
            || matches!(self, Problem::Unverified | Problem::Status { code: 401 | 403, .. })
    }

    fn advice(&self) -> &'static str {
        match self {
            Problem::Unreachable(_) => "check that it is running and that the URL is correct",
            Problem::Certificate(_) => https::CERTIFICATE_HELP,
            Problem::Broke(_) => "check its log, and any proxies or firewalls in between",
            Problem::TimedOut(_) => "check its load and the network, or increase the timeout",
            Problem::NotImported(_) => "check its log",
            Problem::NoGenesis { code: 404, .. } => {
                "wait until it has loaded the genesis state, and check that the URL points to a beacon node"
            }
            Problem::Status { code, .. } | Problem::NoGenesis { code, .. } => match code {
                401 => "check the credentials in its URL or headers",
                403 => {
                    "check the credentials in its URL or headers, and that it allows this host name (Teku: --rest-api-host-allowlist)"
                }
                300..=399 => "use the URL that it redirects to",
                413 => "increase the request size limit on its proxy (nginx: client_max_body_size)",
                429 => "increase its rate limit",
                _ => "check its log",
            },
            Problem::TooLarge { .. } | Problem::Malformed(_) => "check that the URL points to a beacon node",
            Problem::UnsupportedFork(_) => "upgrade Phalanx",
            Problem::Reorganised => "the request will be retried",
            Problem::AcceptedInReserve => "check the preferred beacon nodes",
            Problem::Syncing { .. } | Problem::Demoted | Problem::SecondBest | Problem::NoBlock => {
                "wait until it has caught up"
            }
            Problem::NoExecution | Problem::Unverified => "check its execution client",
            Problem::WrongNetwork { .. } => "use a beacon node on the cluster's network",
            Problem::OtherChain(_) => "update it, or use a beacon node on the cluster's network",
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::Unreachable(why) => write!(f, "is unreachable ({why})"),
            Problem::Certificate(why) => write!(f, "has an invalid or untrusted TLS certificate: {why}"),
            Problem::NotImported(why) if why.is_empty() => {
                write!(f, "broadcast the block, but did not import it")
            }
            Problem::NotImported(why) => {
                write!(f, "broadcast the block, but did not import it: {why}")
            }
            Problem::Broke(why) => write!(f, "dropped the connection ({why})"),
            Problem::TimedOut(after) => write!(f, "did not respond within {after:?}"),
            Problem::Status { code, message, failures, .. } => {
                write!(f, "returned HTTP {code}")?;
                if !message.is_empty() {
                    write!(f, ": {message}")?;
                }
                // The message about a list seldom says why its items were refused.
                if let Some(item) = failures.iter().find(|item| !is_already_known(&item.message)) {
                    let reason: String = item.message.chars().take(256).collect();
                    write!(f, " (item {}: {reason:?})", item.index)?;
                }
                Ok(())
            }
            Problem::TooLarge { limit } => write!(f, "sent a response larger than {limit} bytes"),
            Problem::Malformed(why) => write!(f, "sent a response that violates the Beacon API: {why}"),
            Problem::UnsupportedFork(why) => write!(f, "returned an unsupported fork: {why}"),
            Problem::NoGenesis { code, message } => {
                write!(f, "did not return its genesis ({})", format!("{code} {message}").trim())
            }
            Problem::NoExecution => write!(f, "has an execution client that is offline or not synced"),
            Problem::Unverified => write!(f, "has not verified the block"),
            Problem::Syncing { distance } => {
                write!(f, "is syncing, {} behind", cluster::words::count(*distance, "slot"))
            }
            Problem::Demoted => write!(f, "is less healthy than another beacon node"),
            Problem::SecondBest => {
                write!(f, "sent a usable response, but another beacon node may have a better one")
            }
            Problem::AcceptedInReserve => {
                write!(f, "accepted the submission, but is only a standby or is missing the head block")
            }
            Problem::Reorganised => write!(f, "had a chain reorg while duties were being fetched"),
            Problem::NoBlock => write!(f, "has not seen a block for the slot"),
            Problem::WrongNetwork { expected, found } => {
                write!(
                    f,
                    "is on a different network: expected genesis fork version {expected}, found {found}"
                )
            }
            Problem::OtherChain(difference) => write!(f, "is not being used because its {difference}"),
        }?;
        write!(f, "; {}", self.advice())
    }
}

impl fmt::Display for EndpointFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.endpoint, self.problem)
    }
}

fn join(failures: &[EndpointFailure]) -> String {
    failures.iter().map(EndpointFailure::to_string).collect::<Vec<_>>().join(" | ")
}

fn first(failures: &[IndexedFailure]) -> String {
    failures.first().map(|failure| format!("[{}] {}", failure.index, failure.message)).unwrap_or_default()
}
