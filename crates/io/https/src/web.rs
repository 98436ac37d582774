//! One-off HTTP requests to servers that the operator has configured, with time and size limits.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use reqwest::{Client, ClientBuilder, RequestBuilder, StatusCode};
use rustls::ClientConfig;
use url::Url;

use crate::proxy::connection_failure;
use crate::{BodyError, innermost, outward_client};

const TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for requests that make the server decrypt keystores before it responds.
const LONG_TIMEOUT: Duration = Duration::from_secs(300);

/// A function that turns a failed connection into an error message. Requests that may use an HTTP proxy pass `connection_failure`, which
/// also mentions the proxy settings as a possible cause. Other requests pass `innermost`.
type Cause = fn(&reqwest::Error) -> String;

/// Sends a GET request and returns the response body, which may have at most `max_bytes`.
///
/// # Errors
/// The request fails or the response is too long. The message gives the cause and never contains the URL.
pub async fn get(url: &Url, max_bytes: usize) -> Result<Vec<u8>, String> {
    send_request(client(url, outward_client)?.get(url.clone()), max_bytes, connection_failure).await
}

/// Fetches `path` from the server that listens on `address`. An unspecified IP address, such as `0.0.0.0`, is replaced by loopback.
///
/// # Errors
/// The request fails or the response is too long. The message gives the cause and never contains the URL.
pub async fn get_at(mut address: SocketAddr, path: &str, max_bytes: usize) -> Result<Vec<u8>, Failure> {
    if address.ip().is_unspecified() {
        address.set_ip(if address.is_ipv4() {
            Ipv4Addr::LOCALHOST.into()
        } else {
            Ipv6Addr::LOCALHOST.into()
        });
    }
    let url = Url::parse(&format!("http://{address}{path}")).map_err(|error| error.to_string())?;
    exchange(client(&url, crate::client)?.get(url), max_bytes, innermost).await
}

/// Like `get`, but sends an optional bearer token and never uses a proxy.
///
/// # Errors
/// The request fails or the response is too long. The message gives the cause and never contains the URL.
pub async fn get_as(token: Option<&str>, url: &Url, max_bytes: usize) -> Result<Vec<u8>, String> {
    send_request(with_token(client(url, crate::client)?.get(url.clone()), token), max_bytes, innermost).await
}

/// Posts JSON with an optional bearer token, and returns the response body. Meant for the keymanager API, so it never uses a proxy. The
/// timeout is five minutes, because the server may decrypt keystores before it responds.
///
/// # Errors
/// The request fails or the response is too long. The message gives the cause and never contains the URL.
pub async fn post_as(
    token: Option<&str>,
    url: &Url,
    request: &impl serde::Serialize,
    max_bytes: usize,
) -> Result<Vec<u8>, String> {
    let request = client(url, crate::client)?.post(url.clone()).timeout(LONG_TIMEOUT).json(request);
    send_request(with_token(request, token), max_bytes, innermost).await
}

fn with_token(request: RequestBuilder, token: Option<&str>) -> RequestBuilder {
    token.into_iter().fold(request, RequestBuilder::bearer_auth)
}

/// Posts JSON and returns the response body.
///
/// # Errors
/// The request fails or the response is too long. The message gives the cause and never contains the URL.
pub async fn post(url: &Url, request: &serde_json::Value, max_bytes: usize) -> Result<Vec<u8>, String> {
    send_request(client(url, outward_client)?.post(url.clone()).json(request), max_bytes, connection_failure)
        .await
}

/// Sends a POST request whose headers and body are set by `complete`. Returns the unread response, whatever its status.
///
/// # Errors
/// No response arrives. The message gives the cause and never contains the URL.
pub async fn post_with(
    url: &Url,
    complete: impl FnOnce(RequestBuilder) -> RequestBuilder,
) -> Result<reqwest::Response, String> {
    let request = complete(client(url, outward_client)?.post(url.clone()));
    request.send().await.map_err(|error| problem(&error, connection_failure))
}

/// Formats a URL for display, with its secrets redacted. The path is hidden too, because providers put access keys there.
pub fn shown(url: &Url) -> String {
    // Without `http://`, the user is taken for the scheme.
    let Some(host) = url.host_str() else { return "…".to_owned() };
    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    let rest = if url.path().trim_matches('/').is_empty() { "" } else { "/…" };
    format!("{}://{host}{port}{rest}", url.scheme())
}

/// The error for a failed HTTP request. Its message never contains the URL.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("{}", describe_status(*.0))]
    Status(StatusCode),
    /// No usable response arrived. Contains the reason.
    #[error("{0}")]
    NoResponse(String),
}

impl From<String> for Failure {
    fn from(why: String) -> Failure {
        Failure::NoResponse(why)
    }
}

fn describe_status(status: StatusCode) -> String {
    if status.is_redirection() {
        return format!("the server redirects to another URL ({status}). Use that URL instead");
    }

    let help = match status.as_u16() {
        401 | 403 => "check the credentials",
        404 => "check the path in the URL",
        429 => "the server is rate limiting requests, so try again later",
        500.. => "check the server's log",
        _ => "check the URL",
    };
    format!("the server returned {status}; {help}")
}

fn client(url: &Url, builder: fn(Option<ClientConfig>) -> ClientBuilder) -> Result<Client, String> {
    let tls = if url.scheme() == "https" { Some(crate::client_tls()?) } else { None };
    builder(tls).timeout(TIMEOUT).build().map_err(|error| innermost(&error))
}

async fn send_request(request: RequestBuilder, max_bytes: usize, cause: Cause) -> Result<Vec<u8>, String> {
    exchange(request, max_bytes, cause).await.map_err(|failure| failure.to_string())
}

async fn exchange(request: RequestBuilder, max_bytes: usize, cause: Cause) -> Result<Vec<u8>, Failure> {
    let response = request.send().await.map_err(|error| problem(&error, cause))?;
    let status = response.status();
    if !status.is_success() {
        return Err(Failure::Status(status));
    }
    crate::read_body(response, max_bytes).await.map_err(|error| match error {
        BodyError::TooLarge => format!("the response is larger than {max_bytes} bytes").into(),
        BodyError::Broken(error) => problem(&error, cause).into(),
    })
}

/// Describes a failed request for the operator. The text never contains the URL.
fn problem(error: &reqwest::Error, cause: Cause) -> String {
    if error.is_timeout() {
        return "the request timed out".to_owned();
    }
    if let Some(why) = crate::certificate_rejection(error) {
        return format!("the server's TLS certificate was rejected: {why}; {}", crate::CERTIFICATE_HELP);
    }
    cause(error)
}
