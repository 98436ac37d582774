//! How the beacon nodes are to be asked.

use std::fmt;
use std::time::Duration;

use eth::{KnownChain, Version};
use url::Url;

/// The configuration of the client. `Debug` shows neither credentials nor header values.
#[derive(Clone)]
pub struct ClientConfig {
    /// The beacon nodes, the preferred one first. A URL may carry `user:password`.
    pub endpoints: Vec<Url>,
    /// How many of the last endpoints are spares. These have a rate limit, and are asked only when the others have failed.
    pub spares: usize,
    /// Headers sent with every request, for instance an API key.
    pub headers: Vec<(String, String)>,
    /// Genesis fork version of the cluster's network. Endpoints of other networks are refused. `None`: the first
    /// endpoint that answers determines the network.
    pub genesis_fork_version: Option<Version>,
    /// What is known of the chain. Endpoints with other constants or other settled forks are refused.
    pub chain: Option<KnownChain>,
    /// The time that one endpoint has for a query.
    pub timeout: Duration,
    /// The time that one endpoint has to produce a block, which may include asking builders.
    pub block_timeout: Duration,
    /// The time that one endpoint has to accept a submission. For a block the wait lasts until its duty ends, and this
    /// much longer. If an endpoint does not answer within this time, it gets the block a second time.
    pub submit_timeout: Duration,
    /// Whether a query goes on after its timeout, until its answer is useless. Otherwise the timeout cancels the query.
    pub retries_queries: bool,
    /// The same for a submission.
    pub retries_submissions: bool,
    /// If an endpoint has not answered after this time, the next one is asked as well. For an endpoint that is usually quick the
    /// time is shorter, down to a tenth.
    pub hedge_delay: Duration,
    /// How long after the first aggregate or contribution those of other endpoints are waited for.
    pub grace: Duration,
    /// Longest wait for the head of a forwarded request's answer.
    pub forward_timeout: Duration,
    /// An event stream or a forwarded answer counts as dead after this time without a byte.
    pub idle_timeout: Duration,
    /// First pause when no endpoint offers an event stream. It doubles up to [`ClientConfig::backoff_max`].
    pub backoff: Duration,
    /// Longest such pause.
    pub backoff_max: Duration,
}

impl Default for ClientConfig {
    fn default() -> Self {
        ClientConfig {
            endpoints: Vec::new(),
            spares: 0,
            headers: Vec::new(),
            genesis_fork_version: None,
            chain: None,
            timeout: Duration::from_secs(2),
            block_timeout: Duration::from_secs(4),
            submit_timeout: Duration::from_secs(2),
            retries_queries: false,
            retries_submissions: false,
            hedge_delay: Duration::from_millis(500),
            grace: Duration::from_millis(100),
            forward_timeout: Duration::from_secs(10),
            idle_timeout: Duration::from_secs(60),
            backoff: Duration::from_millis(250),
            backoff_max: Duration::from_secs(8),
        }
    }
}

impl fmt::Debug for ClientConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientConfig")
            .field("endpoints", &self.endpoints.iter().map(redacted).collect::<Vec<_>>())
            .field("headers", &self.headers.iter().map(|(name, _)| name).collect::<Vec<_>>())
            .field("timeout", &self.timeout)
            .field("submit_timeout", &self.submit_timeout)
            .finish_non_exhaustive()
    }
}

/// The endpoint without secrets, for logs and errors: no user, password or query, and no path, because some providers
/// put access keys there.
pub(crate) fn redacted(url: &Url) -> String {
    if !url.origin().is_tuple() {
        // `host:5052` and `user:password@host` are read as a scheme and a path.
        return match url.path().parse::<u16>() {
            Ok(port) => format!("{}:{port}", url.scheme()),
            Err(_) => "without http://".to_owned(),
        };
    }
    let origin = url.origin().ascii_serialization();
    if url.path().trim_matches('/').is_empty() { origin } else { format!("{origin}/…") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_shows_no_secret() {
        let config = ClientConfig {
            endpoints: vec![
                "https://user:hunter2@example.org:5052/key-abc?token=def".parse().expect("a URL"),
            ],
            headers: vec![("X-Api-Key".to_owned(), "s3cret".to_owned())],
            ..ClientConfig::default()
        };
        let shown = format!("{config:?}");
        assert!(shown.contains("https://example.org:5052/…") && shown.contains("X-Api-Key"), "{shown}");
        for secret in ["user", "hunter2", "key-abc", "def\"", "s3cret"] {
            assert!(!shown.contains(secret), "{secret} in {shown}");
        }
    }
}
