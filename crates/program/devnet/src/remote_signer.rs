//! A mock remote signer that implements the standard remote signing API, for clusters on the embedded chain.
//!
//! It behaves like Web3Signer but is stricter: it rejects anything that the API specification does not allow.

mod protection;
mod request;
mod tls;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, State};
use axum::http::header::ACCEPT;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::serve::ListenerExt;
use axum::{Json, Router};
use bls::SecretKey;
use eth::{PublicKeyBytes, Root, SignatureBytes, Spec};
use parking_lot::{Mutex, MutexGuard};
use serde_json::json;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use url::Url;

use self::protection::Protection;
use self::request::Request;

/// The maximum request size, in bytes. Under Gloas, a request can contain a whole execution payload.
const REQUEST_MAX: usize = 32 << 20;

/// A running mock remote signer. It stops when dropped.
#[derive(Debug)]
pub struct SigningServer {
    shared: Arc<Shared>,
    url: Url,
    server: JoinHandle<()>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SignerFaults {
    /// A delay before each signature.
    pub delay: Duration,
    /// Sign a different root than the one requested.
    pub wrong_signatures: bool,
    /// Behave as if all keys were lost, as after a restart with a different configuration.
    pub no_keys: bool,
    /// Behave like a signer that does not know the newer request type `AGGREGATE_AND_PROOF_V2`, and reject it. That type is not in the
    /// remote signing API specification.
    pub only_older_types: bool,
}

/// Counts of signed and rejected requests for one request type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub signed: u64,
    pub refused: u64,
}

#[derive(Debug)]
struct Shared {
    spec: Spec,
    keys: BTreeMap<PublicKeyBytes, SecretKey>,
    state: Mutex<Changing>,
}

#[derive(Debug)]
struct Changing {
    faults: SignerFaults,
    protection: Protection,
    tallies: BTreeMap<&'static str, Tally>,
}

/// The HTTP status and message for a rejected request.
#[derive(Debug)]
struct Rejection {
    status: StatusCode,
    why: String,
}

impl SigningServer {
    /// Starts serving on `listener`, with TLS if configured. The signer signs with `keys` for the chain described by `spec`.
    ///
    /// # Errors
    /// The listener's local address cannot be read.
    pub fn start(
        listener: TcpListener,
        tls: Option<rustls::ServerConfig>,
        keys: impl IntoIterator<Item = SecretKey>,
        spec: Spec,
    ) -> std::io::Result<SigningServer> {
        let address = listener.local_addr()?;
        let keyed = |key: SecretKey| (PublicKeyBytes(key.public_key().to_bytes()), key);
        let keys: BTreeMap<_, _> = keys.into_iter().map(keyed).collect();
        let protection = Protection::new(spec.genesis.genesis_validators_root, keys.keys().copied());
        let state = Changing { faults: SignerFaults::default(), protection, tallies: BTreeMap::new() };
        let shared = Arc::new(Shared { spec, keys, state: Mutex::new(state) });
        let url = url(address, tls.is_some());
        let routes = routes(Arc::clone(&shared));
        let server = tokio::spawn(async move {
            // Serving ends only with the task.
            let _ = match tls {
                Some(tls) => axum::serve(tls::accept(listener, address, tls), routes).await,
                None => axum::serve(listener.tap_io(|stream| drop(stream.set_nodelay(true))), routes).await,
            };
        });
        Ok(SigningServer { shared, url, server })
    }

    pub fn url(&self) -> Url {
        self.url.clone()
    }

    pub fn set_faults(&self, faults: SignerFaults) {
        self.shared.state().faults = faults;
    }

    /// Returns the request counts so far, keyed by the API's type name. Requests that cannot be parsed are counted under `UNKNOWN`.
    pub fn tallies(&self) -> BTreeMap<&'static str, Tally> {
        self.shared.state().tallies.clone()
    }
}

impl Drop for SigningServer {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, Changing> {
        self.state.lock()
    }

    /// Signs a parsed request. Like Web3Signer, it looks up the key first and checks slashing protection second.
    fn sign(&self, identifier: &str, request: &Request) -> Result<SignatureBytes, Rejection> {
        let faults = self.state().faults;
        if faults.only_older_types && request.kind == "AGGREGATE_AND_PROOF_V2" {
            return Err(Rejection::bad_request("unknown type AGGREGATE_AND_PROOF_V2"));
        }
        let public = identifier
            .parse()
            .map_err(|_| Rejection::bad_request("the identifier is not a BLS public key"))?;
        let secret = self.keys.get(&public).filter(|_| !faults.no_keys);
        let secret = secret
            .ok_or(Rejection { status: StatusCode::NOT_FOUND, why: format!("there is no key {public}") })?;
        if let Some(what) = request.slashable {
            let verdict = self.state().protection.permit(public, what, request.signing_root);
            verdict.map_err(|why| Rejection { status: StatusCode::PRECONDITION_FAILED, why })?;
        }
        let root = if faults.wrong_signatures { Root::ZERO } else { request.signing_root };
        Ok(SignatureBytes(secret.sign(root.as_bytes()).to_bytes()))
    }

    fn count(&self, kind: &'static str, is_signed: bool) {
        let mut state = self.state();
        let tally = state.tallies.entry(kind).or_default();
        if is_signed { tally.signed += 1 } else { tally.refused += 1 }
    }
}

impl Rejection {
    fn bad_request(why: impl Into<String>) -> Rejection {
        Rejection { status: StatusCode::BAD_REQUEST, why: why.into() }
    }
}

impl IntoResponse for Rejection {
    fn into_response(self) -> Response {
        (self.status, self.why).into_response()
    }
}

fn routes(shared: Arc<Shared>) -> Router {
    Router::new()
        .route("/upcheck", get(async || "OK"))
        .route("/api/v1/eth2/publicKeys", get(public_keys))
        .route("/api/v1/eth2/sign/{identifier}", post(sign))
        .layer(DefaultBodyLimit::max(REQUEST_MAX))
        .with_state(shared)
}

async fn public_keys(State(shared): State<Arc<Shared>>) -> Json<Vec<PublicKeyBytes>> {
    let has_none = shared.state().faults.no_keys;
    Json(if has_none { Vec::new() } else { shared.keys.keys().copied().collect() })
}

async fn sign(
    State(shared): State<Arc<Shared>>,
    Path(identifier): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Rejection> {
    let delay = shared.state().faults.delay;
    tokio::time::sleep(delay).await;
    let signed = tokio::task::spawn_blocking(move || {
        let request = Request::read(&body, &shared.spec);
        let kind = request.as_ref().map_or_else(|(kind, _)| *kind, |request| request.kind);
        let signed = request
            .map_err(|(_, why)| Rejection::bad_request(why))
            .and_then(|request| shared.sign(&identifier, &request));
        // Nodes name the point at infinity to learn whether a type is known, and want no signature.
        if identifier != format!("0xc0{}", "00".repeat(47)) {
            shared.count(kind, signed.is_ok());
        }
        signed
    });
    let signature = signed.await.expect("signing does not panic")?;
    // Clients that do not accept JSON get plain text.
    let accepted = headers.get(ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let is_json = accepted.contains("application/json") || accepted.contains("*/*");
    Ok(if is_json {
        Json(json!({ "signature": signature })).into_response()
    } else {
        signature.to_string().into_response()
    })
}

fn url(address: SocketAddr, is_secure: bool) -> Url {
    let scheme = if is_secure { "https" } else { "http" };
    Url::parse(&format!("{scheme}://{address}/")).expect("an address makes a URL")
}
