//! Sends HTTP requests to a remote signer, with limits on concurrency and response size.

use std::path::Path;
use std::time::{Duration, SystemTime};

use custody::{Error, SignerError};
use https::{Pool, innermost};
use parking_lot::RwLock;
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::{Client, RequestBuilder, Response, StatusCode};
use tokio::sync::Semaphore;
use url::Url;

use super::{RemoteSignerConfig, trust};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long idle connections are kept for reuse. Web3Signer closes them after 30 s.
const IDLE_TIMEOUT: Duration = Duration::from_secs(25);
/// A signer's error message is truncated to this many characters.
const MESSAGE_MAX: usize = 256;
const JSON: &str = "application/json";

/// The HTTP clients and concurrency limits for one remote signer.
#[derive(Debug)]
pub(super) struct Connection {
    /// The signer's name in errors: its address without credentials.
    pub(super) signer: String,
    config: RemoteSignerConfig,
    http: RwLock<Clients>,
    /// The modification times of the certificate files from which `http` was built.
    files_changed: RwLock<Changes>,
    places: Semaphore,
    /// Limits concurrent retries, which bypass the connection pool to get a fresh connection. It is separate from `places`, the semaphore
    /// for pooled requests, so that stuck pooled requests cannot block retries.
    places_for_new: Semaphore,
}

/// Whether a request may reuse a pooled connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reuse {
    /// Reuse a connection that an earlier request left open, if there is one.
    Kept,
    /// Always open a new connection.
    Never,
}

#[derive(Debug)]
struct Clients {
    with_pool: Pool,
    without_pool: Pool,
}

type Changes = Vec<Option<SystemTime>>;

#[derive(Debug)]
pub(super) struct HttpResponse {
    pub(super) status: StatusCode,
    /// The body, truncated if it exceeds the size limit.
    body: Vec<u8>,
    max_bytes: usize,
    retry_after: Option<std::time::Duration>,
}

impl Connection {
    pub(super) fn new(config: &RemoteSignerConfig) -> Result<Connection, Error> {
        let signer = shown(&config.url);
        let files_changed = RwLock::new(changes(config));
        let http =
            build_clients(config).map_err(|why| Error::RemoteSigner { signer: signer.clone(), why })?;
        let config = config.clone();
        let http = RwLock::new(http);
        Ok(Connection {
            signer,
            config,
            http,
            files_changed,
            places: Semaphore::new(super::CONNECTIONS),
            places_for_new: Semaphore::new(super::AT_ONCE),
        })
    }

    /// Reloads the certificates if their files have changed. If the new files are unusable, the old certificates stay in use.
    pub(super) fn renew_certificates(&self) {
        let found = changes(&self.config);
        let mut known = self.files_changed.write();
        if *known == found {
            return;
        }
        *known = found;
        let signer = &self.signer;
        match build_clients(&self.config) {
            Ok(clients) => {
                *self.http.write() = clients;
                tracing::info!(topic = "sign", signer, "Reloaded remote signer certificates");
            }
            Err(why) => {
                tracing::warn!(topic = "sign", signer, %why, "Failed to reload remote signer certificates, keeping the old ones")
            }
        }
    }

    fn http(&self, reuse: Reuse) -> Client {
        match reuse {
            Reuse::Kept => self.http.read().with_pool.client(),
            Reuse::Never => self.http.read().without_pool.client(),
        }
    }

    /// Sends a GET request to a path below `/api/v1/eth2/`.
    pub(super) async fn get(&self, path: &str, max_bytes: usize) -> Result<HttpResponse, SignerError> {
        self.send(self.http(Reuse::Kept).get(self.address(path)), max_bytes, Reuse::Kept).await
    }

    /// Sends JSON to a path below `/api/v1/eth2/`.
    pub(super) async fn post(
        &self,
        path: &str,
        json: Vec<u8>,
        max_bytes: usize,
        reuse: Reuse,
    ) -> Result<HttpResponse, SignerError> {
        let request = self.http(reuse).post(self.address(path)).header(CONTENT_TYPE, JSON).body(json);
        self.send(request, max_bytes, reuse).await
    }

    async fn send(
        &self,
        request: RequestBuilder,
        max_bytes: usize,
        reuse: Reuse,
    ) -> Result<HttpResponse, SignerError> {
        let places = if reuse == Reuse::Kept { &self.places } else { &self.places_for_new };
        let _place = places.acquire().await;
        https::dns::await_first_lookup(&self.config.url).await;

        let request = request.header(ACCEPT, JSON);
        let again = request.try_clone();
        let mut response = request.send().await;
        // A signer may close a pooled connection just as it is reused. Requesting the same signature again is harmless.
        if let (Err(error), Some(again)) = (&response, again)
            && !error.is_connect()
        {
            response = again.send().await;
        }
        // The retry then uses renewed certificates. Under TLS 1.3, a rejected client certificate may look like any broken connection.
        let response = response.inspect_err(|_| self.renew_certificates());
        let response = response.map_err(|error| self.problem(&error))?;

        let status = response.status();
        let retry_after = https::retry_after(&response);
        let body = read_body(response, max_bytes).await.map_err(|error| self.problem(&error))?;
        Ok(HttpResponse { status, body, max_bytes, retry_after })
    }

    fn address(&self, path: &str) -> Url {
        let mut url = self.config.url.clone();
        url.set_path(&format!("{}/api/v1/eth2/{path}", url.path().trim_end_matches('/')));
        url
    }

    fn problem(&self, error: &reqwest::Error) -> SignerError {
        let signer = self.signer.clone();
        match trust::rejection(error) {
            Some(why) => SignerError::Certificate { signer, why },
            None if error.is_timeout() => {
                SignerError::Unreachable { signer, why: "connection timed out".to_owned() }
            }
            None => SignerError::Unreachable { signer, why: innermost(error) },
        }
    }
}

impl HttpResponse {
    pub(super) fn body(&self) -> Result<&[u8], String> {
        let is_whole = self.body.len() <= self.max_bytes;
        if is_whole {
            Ok(&self.body)
        } else {
            Err(format!("the response is larger than {} bytes", self.max_bytes))
        }
    }

    pub(super) fn message(&self) -> String {
        let line = String::from_utf8_lossy(&self.body).trim().replace(char::is_whitespace, " ");
        let message = error_help::printable(&line, MESSAGE_MAX);
        if message.is_empty() { "no reason given".to_owned() } else { message }
    }

    pub(super) fn failure(&self, signer: String) -> SignerError {
        SignerError::Failed {
            signer,
            status: self.status.as_u16(),
            message: self.message(),
            retry_after: self.retry_after,
        }
    }

    pub(super) fn lacks_fork(&self, signer: String, fork: eth::Fork) -> SignerError {
        SignerError::LacksFork { signer, fork, status: self.status.as_u16(), message: self.message() }
    }
}

fn build_clients(config: &RemoteSignerConfig) -> Result<Clients, error_help::Explanation> {
    let has_certificates = files(config).next().is_some();
    let tls = match config.url.scheme() {
        "https" => Some(trust::client_tls(config)?),
        "http" if has_certificates => return Err("certificates require an https:// URL".into()),
        "http" => None,
        _ => return Err("the URL must start with http:// or https://".into()),
    };
    let client = |kept_connections| {
        let tls = tls.clone();
        let builder = move || {
            https::client(tls.clone())
                .connect_timeout(CONNECT_TIMEOUT)
                .pool_idle_timeout(IDLE_TIMEOUT)
                .pool_max_idle_per_host(kept_connections)
        };
        Pool::new(builder).map_err(|error| innermost(&error))
    };
    Ok(Clients { with_pool: client(super::CONNECTIONS)?, without_pool: client(0)? })
}

fn files(config: &RemoteSignerConfig) -> impl Iterator<Item = &Path> {
    let shown = config.client_certificate.iter().flat_map(|(certificate, key)| [certificate, key]);
    config.certificate_authority.iter().chain(shown).map(AsRef::as_ref)
}

fn changes(config: &RemoteSignerConfig) -> Changes {
    files(config).map(|path| path.metadata().and_then(|file| file.modified()).ok()).collect()
}

/// Formats the URL for display. Omits the user, password and query, and also the path, which may contain an access key.
pub(super) fn shown(url: &Url) -> String {
    let origin = url.origin().ascii_serialization();
    if url.path().trim_matches('/').is_empty() { origin } else { format!("{origin}/…") }
}

/// Reads the response body, stopping early once it exceeds `max_bytes`.
async fn read_body(mut response: Response, max_bytes: usize) -> Result<Vec<u8>, reqwest::Error> {
    let mut body = Vec::new();
    while body.len() <= max_bytes
        && let Some(chunk) = response.chunk().await?
    {
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}
