//! Represents one beacon node: holds its address and health, and sends individual HTTP requests to it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use reqwest::header::{ACCEPT, CONTENT_TYPE, HeaderMap};
use tokio::time::Instant;
use url::Url;

use super::call::{ApiResponse, Call};
use super::config::{ClientConfig, redacted};
use super::gloas_routes::GloasRoutes;
use super::health::{Health, State, Warnings};
use super::latency::Latencies;
use super::transport::{
    configured_headers, http_client, read_capped, status_problem, tls, transport_problem,
};
use crate::api::CONSENSUS_VERSION;
use crate::error::{EndpointFailure, Error, Problem};

pub(crate) struct Endpoint {
    /// The endpoint's position in the configured list. Position 0 is the preferred endpoint.
    pub(crate) position: usize,
    /// The endpoint's URL. It may contain credentials, which the HTTP client sends as a header, so it must not be logged.
    url: Url,
    name: String,
    headers: HeaderMap,
    http: https::Pool,
    /// An HTTP client that does not decompress responses, so that they can be proxied to the validator client unchanged.
    raw: https::Pool,
    /// How often `http` had dropped its connections when it was last used.
    renewals: AtomicU64,
    pub(super) health: Mutex<Health>,
    pub(super) warnings: Mutex<Warnings>,
    pub(super) latencies: Mutex<Latencies>,
    /// Whether the beacon node is known to be on the cluster's chain. If false, the next request first checks the beacon node's genesis and
    /// configuration. The flag is cleared whenever that check may be outdated, for example after a broken connection.
    pub(super) verified: AtomicBool,
    pub(super) logged_topics: Mutex<BTreeSet<String>>,
    pub(super) retrier: https::retries::Retrier,
    pub(super) gloas_routes: GloasRoutes,
    /// The kinds of request for which this endpoint needed a fallback, such as an older path or JSON instead of SSZ. Each maps to the time
    /// when it switched to the fallback.
    plainer_forms: Mutex<BTreeMap<&'static str, Instant>>,
    /// For each kind of request, the number of consecutive rate-limit errors from this endpoint.
    ///
    /// A failed request may be retried at once in another form, such as a full block instead of a blinded one. That retry neither
    /// increments nor resets the count.
    rate_limits: Mutex<BTreeMap<&'static str, u32>>,
}

impl Endpoint {
    pub(crate) fn all_of(config: &ClientConfig) -> Result<Vec<Arc<Endpoint>>, Error> {
        let tls = tls(config)?;
        let headers = configured_headers(config)?;
        let build = |(position, url): (usize, &Url)| {
            let (http, raw) =
                (http_client(config, tls.clone(), true)?, http_client(config, tls.clone(), false)?);
            let mut endpoint = Endpoint::new(position, url, headers.clone(), http, raw)?;
            // Addresses may differ only in their secrets.
            if config.endpoints[..position].iter().any(|other| redacted(other) == endpoint.name) {
                endpoint.name = format!("{}#{}", endpoint.name, position + 1);
            }
            Ok(Arc::new(endpoint))
        };
        config.endpoints.iter().enumerate().map(build).collect()
    }

    fn new(
        position: usize,
        url: &Url,
        headers: HeaderMap,
        http: https::Pool,
        raw: https::Pool,
    ) -> Result<Endpoint, Error> {
        let name = redacted(url);
        let refuse = |why: &str| Error::BadEndpoint { endpoint: name.clone(), why: why.to_owned() };
        if !matches!(url.scheme(), "http" | "https") || url.host_str().is_none() {
            return Err(refuse("the URL must start with http:// or https:// and include a host"));
        }
        if url.query().is_some() || url.fragment().is_some() {
            return Err(refuse(
                "the URL must not have a query or fragment; send API keys in a header instead",
            ));
        }
        Ok(Endpoint {
            position,
            url: url.clone(),
            name,
            headers,
            http,
            raw,
            renewals: AtomicU64::new(0),
            health: Mutex::default(),
            warnings: Mutex::default(),
            latencies: Mutex::default(),
            verified: AtomicBool::new(false),
            logged_topics: Mutex::default(),
            retrier: Default::default(),
            gloas_routes: GloasRoutes::default(),
            plainer_forms: Mutex::default(),
            rate_limits: Mutex::default(),
        })
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn state(&self) -> State {
        self.health.lock().state()
    }

    pub(crate) fn recoveries(&self) -> u64 {
        self.health.lock().recoveries()
    }

    /// Whether the endpoint's last request timed out. The client does not wait for such an endpoint once another one has responded.
    pub(crate) fn is_silent(&self) -> bool {
        self.health.lock().is_silent()
    }

    /// Makes the next request verify the endpoint's network again, because a different beacon node may now be at this address.
    pub(crate) fn forget_network(&self) {
        self.verified.store(false, Ordering::Release);
    }

    /// Forgets the endpoint's network if its name has moved to another address.
    pub(crate) fn notice_new_address(&self) {
        let renewals = self.http.renewals();
        if self.renewals.swap(renewals, Ordering::Relaxed) != renewals {
            self.forget_network();
        }
    }

    /// Returns a number that changes when an open event stream may lead to a previous address.
    pub(crate) fn stream_renewals(&self) -> u64 {
        self.raw.renewals()
    }

    pub(crate) fn failure(&self, problem: Problem) -> EndpointFailure {
        EndpointFailure { endpoint: self.name.clone(), problem }
    }

    /// Whether this kind of request should use its fallback on this endpoint, such as an older path or JSON instead of SSZ. True for the
    /// duration `within` after the endpoint switched to the fallback.
    pub(crate) fn takes_plainer_form(&self, request: &'static str, within: Duration) -> bool {
        self.plainer_forms.lock().get(request).is_some_and(|since| since.elapsed() < within)
    }

    /// Records whether this endpoint accepted the usual form of `request` or needed its fallback, so that later requests try the working
    /// form first. `is_plainer` is true for the fallback, such as an older path or JSON instead of SSZ.
    pub(crate) fn note_form(&self, request: &'static str, is_plainer: bool) {
        let mut plainer_forms = self.plainer_forms.lock();
        if is_plainer {
            plainer_forms.insert(request, Instant::now());
        } else {
            plainer_forms.remove(request);
        }
    }

    /// Records whether this kind of request was rate limited, and returns how often in a row that has now happened.
    pub(crate) fn count_rate_limits(&self, request: &'static str, is_limited: bool) -> u32 {
        let mut rate_limits = self.rate_limits.lock();
        let count = rate_limits.entry(request).or_default();
        *count = if is_limited { count.wrapping_add(1) } else { 0 };
        *count
    }

    /// Waits for the first DNS lookup of the endpoint's host. Does nothing if a proxy is in use, because the proxy resolves names itself.
    pub(crate) async fn await_first_lookup(&self) {
        if !https::proxy::is_enabled() {
            Box::pin(https::dns::await_first_lookup(&self.url)).await;
        }
    }

    /// Sends a request and reads the response, up to the call's size limit. The caller must apply the timeout.
    ///
    /// Retries once if the connection breaks, because a beacon node may close a reused connection at any time. All requests may safely
    /// arrive twice.
    pub(crate) async fn send(&self, call: &Call) -> Result<ApiResponse, Problem> {
        match self.send_once(call).await {
            Err(Problem::Broke(_)) => self.send_once(call).await,
            result => result,
        }
    }

    async fn send_once(&self, call: &Call) -> Result<ApiResponse, Problem> {
        #[cfg(feature = "fuzzing")]
        if let Some(reply) = crate::fuzzing::response(call) {
            return reply;
        }
        let mut request = self.http.client().request(call.method.clone(), self.address(&call.path));
        request = request.headers(self.headers.clone()).header(ACCEPT, call.accept);
        if let Some((media, body)) = &call.body {
            request = request.header(CONTENT_TYPE, media.as_str()).body(body.clone());
        }
        if let Some(fork) = call.fork {
            request = request.header(CONSENSUS_VERSION, fork.name());
        }
        for (name, value) in &call.headers {
            request = request.header(*name, value);
        }
        let response = request.send().await.map_err(transport_problem)?;
        self.gloas_routes.note(call, response.status());
        if !response.status().is_success() {
            return Err(match status_problem(response).await {
                Problem::Status { code: 503, .. } if call.may_be_early => Problem::NoBlock,
                problem => problem,
            });
        }
        let status = response.status();
        let headers = response.headers().clone();
        Ok(ApiResponse { status, headers, body: read_capped(response, call.limit).await? })
    }

    /// Builds a request whose response is not decompressed, so that it can be forwarded as is.
    pub(crate) fn raw_request(&self, method: reqwest::Method, path: &str) -> reqwest::RequestBuilder {
        self.raw.client().request(method, self.address(path))
    }

    pub(crate) fn headers(&self) -> HeaderMap {
        self.headers.clone()
    }

    /// Builds a request URL by appending `path` to the endpoint's base URL. The caller must have checked that `path` cannot escape the base
    /// path.
    fn address(&self, path: &str) -> Url {
        assert!(!leaves_base_path(path), "paths are checked before they come here");
        let (path, query) = path.split_once('?').map_or((path, None), |(path, query)| (path, Some(query)));
        let mut url = self.url.clone();
        url.set_path(&format!("{}{}", self.url.path().trim_end_matches('/'), path));
        url.set_query(query);
        url
    }
}

/// Whether a request path, with or without a query, could escape the endpoint's base path, for example through `..`.
pub(crate) fn leaves_base_path(path: &str) -> bool {
    let path = path.split('?').next().unwrap_or_default();
    let plain = path.to_ascii_lowercase().replace("%2e", ".");
    !path.starts_with('/') || plain.split(['/', '\\']).any(|segment| matches!(segment, "." | ".."))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(url: &str) -> Endpoint {
        crate::install_crypto();
        let config = ClientConfig { endpoints: vec![url.parse().expect("a URL")], ..ClientConfig::default() };
        let mut all = Endpoint::all_of(&config).expect("a usable URL");
        Arc::into_inner(all.remove(0)).expect("the only owner")
    }

    #[test]
    fn paths_stay_below_the_configured_url() {
        let node = endpoint("http://host:5052/key/");
        let url = node.address("/eth/v1/node/syncing?a=../b");
        assert_eq!(url.as_str(), "http://host:5052/key/eth/v1/node/syncing?a=../b");
        let url = node.address("//evil.example/x");
        assert_eq!(url.host_str(), Some("host"), "no authority, just an empty segment");
        for path in ["/../admin", "/eth/%2e%2E/admin", "/eth/..\\admin", "eth", ""] {
            assert!(leaves_base_path(path), "{path}");
        }
    }

    fn names(urls: &[&str]) -> Result<Vec<String>, String> {
        crate::install_crypto();
        let endpoints = urls.iter().map(|url| url.parse().expect("a URL")).collect();
        let all = Endpoint::all_of(&ClientConfig { endpoints, ..ClientConfig::default() });
        Ok(all.map_err(|error| error.to_string())?.iter().map(|endpoint| endpoint.name.clone()).collect())
    }

    #[test]
    fn endpoints_that_differ_only_in_their_paths_have_different_names() {
        assert_eq!(
            names(&["http://host/a", "http://host/b"]).expect("usable"),
            ["http://host/…", "http://host/…#2"]
        );
    }

    #[test]
    fn an_address_without_http_is_refused_as_such_and_shows_no_credentials() {
        for (url, shown) in
            [("localhost:5052", "localhost:5052"), ("me:hunter2@host:5052", "without http://")]
        {
            let why = "the URL must start with http:// or https:// and include a host";
            assert_eq!(names(&[url]), Err(format!("invalid beacon node endpoint {shown}: {why}")));
        }
    }
}
