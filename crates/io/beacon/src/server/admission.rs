//! Rejects requests that no validator client would send, before they are routed.
//!
//! The API has no password, and forwarded requests reach the beacon node with this node's credentials. So web pages must not be able to use
//! it, and no path may be interpreted differently here and at the beacon node.

use std::net::IpAddr;

use axum::extract::Request;
use axum::http::header::{HOST, ORIGIN, USER_AGENT};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Method};

use super::ApiError;

/// Middleware that rejects browser requests, unsupported methods and paths that are not normalised.
pub(crate) async fn admit(request: Request) -> Result<Request, ApiError> {
    if is_from_web_page(request.headers()) {
        let message = "the validator API does not accept browser requests; use a validator client, or another program that does not set the \
             Origin header";
        return Err(ApiError::new(403, "web_page", message));
    }
    let method = request.method();
    let path = request.uri().path();
    if ![Method::GET, Method::HEAD, Method::POST].contains(method) {
        let message = format!("unsupported method {:.16}; use GET or POST", method.as_str());
        return Err(ApiError::new(405, "bad_method", message));
    }
    if !is_normal(path) {
        return Err(ApiError::bad_request(format!(
            "the path {path:.128} is not normalised; use single slashes between segments of letters, digits and -._~"
        )));
    }
    Ok(request)
}

/// Whether a browser sent the request on behalf of a web page. Any of these signs is enough:
///
/// - An `Origin` header. Browsers send it with every POST, but not with every GET.
/// - A `Sec-Fetch-Site` header other than `none`. Browsers send it with a GET to the local machine.
/// - A `User-Agent` that starts with `Mozilla/`, and a `Host` that is neither an IP address nor `localhost`. This catches DNS rebinding,
///   where the first two headers are absent.
///
/// `Host` alone is not enough, because validator clients may use any host name, such as that of a container or a reverse proxy.
fn is_from_web_page(headers: &HeaderMap) -> bool {
    let is_browser = headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"));
    headers.contains_key(ORIGIN)
        || headers.get("sec-fetch-site").is_some_and(|site| site != "none")
        || (is_browser && !headers.get(HOST).is_some_and(|host| is_address(host.as_bytes())))
}

/// Whether the host is an IP address or `localhost`. Unlike a domain name, these cannot be used for DNS rebinding.
fn is_address(host: &[u8]) -> bool {
    Authority::try_from(host).is_ok_and(|authority| {
        let name = authority.host().trim_matches(['[', ']']);
        name.parse::<IpAddr>().is_ok() || name.eq_ignore_ascii_case("localhost")
    })
}

/// Whether the path is normalised, so that no URL library or server would rewrite it. Beacon API paths never need escapes.
fn is_normal(path: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    let is_segment = |segment: &str| !matches!(segment, "" | "." | "..") && segment.bytes().all(is_plain);
    path.strip_prefix('/').is_some_and(|rest| rest.is_empty() || rest.split('/').all(is_segment))
}
