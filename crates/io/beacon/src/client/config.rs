//! The beacon client's configuration: endpoints, the expected chain, timeouts and retries.

use std::fmt;
use std::time::Duration;

use eth::{KnownChain, Version};
use url::Url;

/// The beacon client's endpoints, timeouts and retry settings. `Debug` shows neither credentials nor header values.
#[derive(Clone)]
pub struct ClientConfig {
    /// The beacon nodes, the preferred one first. A URL may carry `user:password`.
    pub endpoints: Vec<Url>,
    /// The number of endpoints at the end of the list that are spares. A spare is a backup beacon node whose provider limits the request
    /// rate, so it is queried only when the others have failed.
    pub spares: usize,
    /// Headers sent with every request, for instance an API key.
    pub headers: Vec<(String, String)>,
    /// The genesis fork version of the cluster's network. Endpoints on other networks are rejected. If `None`, the first endpoint to
    /// respond determines the network.
    pub genesis_fork_version: Option<Version>,
    /// The expected chain configuration, if known. An endpoint is rejected if its constants or its fork schedule differ. Forks after the
    /// epoch `KnownChain::settled` may still change, so they are not compared.
    pub chain: Option<KnownChain>,
    pub timeout: Duration,
    /// The timeout for one endpoint to produce a block, which may include querying builders.
    pub block_timeout: Duration,
    /// The timeout for one beacon node to accept a submission, such as signed attestations.
    ///
    /// A request to publish a block is not cancelled at this timeout. It keeps running, and a second copy may go to the same beacon node,
    /// in case the first connection is dead. Such requests are cancelled only `submit_timeout` after the deadline that was passed to
    /// `Client::submit_block`.
    pub submit_timeout: Duration,
    /// Whether a query keeps running after `timeout` instead of being cancelled.
    ///
    /// If true, the query runs until the deadline set with `Client::until`, or for one slot if there is none. Once `timeout` has passed, a
    /// second copy may also go to the same endpoint, if the endpoint's retry quota allows.
    pub retries_queries: bool,
    /// Whether a slow submission, such as a POST of signed attestations, is retried instead of cancelled at `submit_timeout`.
    ///
    /// If true, a second copy may be sent to the same endpoint while the original keeps running. The original runs until the deadline set
    /// with `Client::until`, or for one slot if there is none.
    pub retries_submissions: bool,
    /// If an endpoint has not responded after this delay, a hedged request goes to the next one. For an endpoint that is usually fast, the
    /// delay is shorter, down to a tenth of this.
    pub hedge_delay: Duration,
    /// How long to wait for the other endpoints' aggregates or sync contributions after the first one arrives.
    pub grace: Duration,
    pub forward_timeout: Duration,
    /// An event stream or a forwarded response is considered dead after this long without data.
    pub idle_timeout: Duration,
    /// The initial backoff when no endpoint can provide an event stream. It doubles up to [`ClientConfig::backoff_max`].
    pub backoff: Duration,
    /// The maximum backoff between attempts to open an event stream.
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

/// Formats an endpoint's URL without secrets, for logs and errors. It omits the user, password and query, and also the path, because some
/// providers put access keys there.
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
