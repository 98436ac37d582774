//! A low-level HTTP client for the node's validator API. Its headers and encodings match a recording of Lodestar.

use std::time::Duration;

use bytes::Bytes;
use eth::{DecodeError, Root};
use reqwest::{RequestBuilder, Response};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;
use url::Url;

/// The `Accept` header that Lodestar sends: SSZ preferred, JSON accepted.
const SSZ_PREFERRED: &str = "application/octet-stream;q=1,application/json;q=0.9";
const CONSENSUS_VERSION: &str = "eth-consensus-version";
const CHUNK_BYTES: usize = 16 << 10;
const MAX_RESPONSE_BYTES: usize = 16 << 20;

/// Why a validator client's request or duty failed.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The node did not respond.
    #[error("{0}")]
    Transport(#[from] reqwest::Error),
    #[error("status {status}: {message}")]
    Refused { status: u16, message: String },
    #[error("unusable response: {0}")]
    InvalidResponse(String),
    /// The validator client itself refused or was unable to perform the operation.
    #[error("the validator client declined: {0}")]
    Own(String),
}

#[derive(Clone, Debug)]
pub(super) struct Api {
    base: Url,
    http: reqwest::Client,
    timeout: Duration,
}

impl Api {
    /// Creates a client with a provisional `timeout`. Once the slot duration is known, `with_timeout` changes the timeout to one slot.
    pub(super) fn new(base: Url, timeout: Duration) -> Api {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let http = reqwest::Client::builder()
            .no_proxy()
            .user_agent(concat!("phalanx-devnet/", env!("CARGO_PKG_VERSION")))
            .build()
            .expect("a client without certificates of its own");
        Api { base, http, timeout }
    }

    pub(super) fn with_timeout(self, timeout: Duration) -> Api {
        Api { timeout, ..self }
    }

    /// Sends a GET request and returns the `data` field of the JSON response.
    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        data(
            &read_response(self.request(self.http.get(self.url(path))).header("accept", SSZ_PREFERRED))
                .await?
                .1,
        )
    }

    /// Sends a GET request and returns the raw response, which may be SSZ or JSON.
    pub(super) async fn get_any(&self, path: &str) -> Result<(Form, Bytes), Failure> {
        read_response(self.request(self.http.get(self.url(path))).header("accept", SSZ_PREFERRED)).await
    }

    pub(super) async fn get_container<T>(
        &self,
        path: &str,
        from_ssz: impl FnOnce(&[u8]) -> Result<T, DecodeError>,
        from_json: impl FnOnce(&[u8]) -> Result<T, DecodeError>,
    ) -> Result<T, Failure> {
        let (form, body) = self.get_any(path).await?;
        container(&form, &body, from_ssz, from_json)
    }

    /// Sends a GET request and returns the duties in the JSON response, with their dependent root.
    pub(super) async fn get_duties<T: DeserializeOwned>(&self, path: &str) -> Result<Dependent<T>, Failure> {
        whole(
            &read_response(self.request(self.http.get(self.url(path))).header("accept", SSZ_PREFERRED))
                .await?
                .1,
        )
    }

    /// Posts JSON and returns the raw response, which may be SSZ or JSON.
    pub(super) async fn post_for_any(
        &self,
        path: &str,
        fork: &str,
        body: &impl Serialize,
    ) -> Result<(Form, Bytes), Failure> {
        let request = self.request(self.http.post(self.url(path))).header("accept", SSZ_PREFERRED);
        read_response(with_body(request.header(CONSENSUS_VERSION, fork), "application/json", json(body)?))
            .await
    }

    /// Posts a signed execution payload envelope as SSZ, without its blobs.
    pub(super) async fn submit_payload(&self, fork: &str, ssz: Vec<u8>) -> Result<(), Failure> {
        let path = "eth/v1/beacon/execution_payload_envelopes?broadcast_validation=gossip";
        let request = self.announce(path, Some(fork)).header("eth-blob-data-included", "false");
        read_response(with_body(request, "application/octet-stream", ssz)).await.map(drop)
    }

    pub(super) async fn post_for_data<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, Failure> {
        data(&self.post(path, body).await?)
    }

    pub(super) async fn post_for_duties<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<Dependent<T>, Failure> {
        whole(&self.post(path, body).await?)
    }

    async fn post(&self, path: &str, body: &impl Serialize) -> Result<Bytes, Failure> {
        let request = self.request(self.http.post(self.url(path))).header("accept", SSZ_PREFERRED);
        Ok(read_response(with_body(request, "application/json", json(body)?)).await?.1)
    }

    pub(super) async fn submit_json(
        &self,
        path: &str,
        fork: Option<&str>,
        body: &impl Serialize,
    ) -> Result<(), Failure> {
        let request = self.announce(path, fork);
        read_response(with_body(request, "application/json", json(body)?)).await.map(drop)
    }

    pub(super) async fn submit_ssz(
        &self,
        path: &str,
        fork: Option<&str>,
        body: Vec<u8>,
    ) -> Result<(), Failure> {
        let request = self.announce(path, fork);
        read_response(with_body(request, "application/octet-stream", body)).await.map(drop)
    }

    pub(super) async fn stream(&self, path: &str) -> Result<Response, Failure> {
        let request = self.http.get(self.url(path)).header("accept", "text/event-stream");
        Ok(request.header("cache-control", "no-cache").send().await?.error_for_status()?)
    }

    fn announce(&self, path: &str, fork: Option<&str>) -> RequestBuilder {
        let request = self.request(self.http.post(self.url(path))).header("accept", "*/*");
        match fork {
            Some(fork) => request.header(CONSENSUS_VERSION, fork),
            None => request,
        }
    }

    fn request(&self, request: RequestBuilder) -> RequestBuilder {
        request.timeout(self.timeout)
    }

    fn url(&self, path: &str) -> Url {
        self.base.join(path).expect("paths of the Beacon API join")
    }
}

#[derive(Clone, Debug, serde::Deserialize)]
pub(super) struct Dependent<T> {
    pub(super) dependent_root: Root,
    pub(super) data: T,
}

/// What a response's headers say about its body: whether it is SSZ, which fork it belongs to, and whether it is a block without its
/// execution payload.
#[derive(Clone, Debug)]
pub(super) struct Form {
    pub(super) is_ssz: bool,
    pub(super) fork: Option<String>,
    pub(super) is_blinded: bool,
}

/// Attaches a body using chunked encoding with no `Content-Length`, as Lodestar does.
fn with_body(request: RequestBuilder, content_type: &str, body: Vec<u8>) -> RequestBuilder {
    let chunks: Vec<Result<Bytes, std::io::Error>> =
        body.chunks(CHUNK_BYTES).map(|chunk| Ok(Bytes::copy_from_slice(chunk))).collect();
    let body = reqwest::Body::wrap_stream(futures::stream::iter(chunks));
    request.header("content-type", content_type).body(body)
}

async fn read_response(request: RequestBuilder) -> Result<(Form, Bytes), Failure> {
    let mut response = request.send().await?;
    let status = response.status();
    let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
    let is_included = header("eth-execution-payload-included");
    let form = Form {
        is_ssz: header("content-type").is_some_and(|kind| kind.starts_with("application/octet-stream")),
        fork: header(CONSENSUS_VERSION).map(str::to_owned),
        is_blinded: header("eth-execution-payload-blinded") == Some("true") || is_included == Some("false"),
    };
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > MAX_RESPONSE_BYTES {
            return Err(Failure::InvalidResponse(format!("it is longer than {MAX_RESPONSE_BYTES} bytes")));
        }
        body.extend_from_slice(&chunk);
    }
    if status.is_success() {
        return Ok((form, body.into()));
    }
    let message = serde_json::from_slice::<Value>(&body).ok().map(|reply| reply["message"].to_string());
    let message = message.unwrap_or_else(|| String::from_utf8_lossy(&body).chars().take(200).collect());
    Err(Failure::Refused { status: status.as_u16(), message })
}

pub(super) fn container<T>(
    form: &Form,
    body: &[u8],
    from_ssz: impl FnOnce(&[u8]) -> Result<T, DecodeError>,
    from_json: impl FnOnce(&[u8]) -> Result<T, DecodeError>,
) -> Result<T, Failure> {
    let container = if form.is_ssz { from_ssz(body) } else { from_json(raw_data(body)?) };
    container.map_err(|why| Failure::InvalidResponse(why.to_string()))
}

/// Returns the unparsed `data` field of a JSON response.
fn raw_data(body: &[u8]) -> Result<&[u8], Failure> {
    #[derive(serde::Deserialize)]
    struct Data<'a> {
        #[serde(borrow)]
        data: &'a RawValue,
    }
    let response: Data<'_> =
        serde_json::from_slice(body).map_err(|why| Failure::InvalidResponse(why.to_string()))?;
    Ok(response.data.get().as_bytes())
}

fn data<T: DeserializeOwned>(body: &[u8]) -> Result<T, Failure> {
    #[derive(serde::Deserialize)]
    struct Data<T> {
        data: T,
    }
    whole(body).map(|response: Data<T>| response.data)
}

fn whole<T: DeserializeOwned>(body: &[u8]) -> Result<T, Failure> {
    serde_json::from_slice(body).map_err(|why| Failure::InvalidResponse(why.to_string()))
}

fn json(body: &impl Serialize) -> Result<Vec<u8>, Failure> {
    serde_json::to_vec(body).map_err(|why| Failure::InvalidResponse(why.to_string()))
}
