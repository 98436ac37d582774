//! Rejects requests that no validator client would send, before they are routed.
//!
//! The API has no password, and forwarded requests reach the beacon node with this node's credentials. So web pages must not be able to use
//! it, and no path may be interpreted differently here and at the beacon node.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::header::ORIGIN;
use axum::http::{HeaderMap, Method};

use super::{ApiError, App, Backend};

/// Middleware that rejects browser requests, unsupported methods and paths that are not normalised.
pub(crate) async fn admit<B: Backend>(
    State(app): State<Arc<App<B>>>,
    request: Request,
) -> Result<Request, ApiError> {
    app.config
        .host_check
        .check(&request)
        .map_err(|error| ApiError::new(403, "web_page", error.to_string()))?;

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

/// Whether a browser sent the request on behalf of a web page. Browsers send `Origin` with every POST, and `Sec-Fetch-Site` with a GET to
/// the local machine. After DNS rebinding a GET has neither, which is what the host check is for.
fn is_from_web_page(headers: &HeaderMap) -> bool {
    headers.contains_key(ORIGIN) || headers.get("sec-fetch-site").is_some_and(|site| site != "none")
}

/// Whether the path is normalised, so that no URL library or server would rewrite it. Beacon API paths never need escapes.
fn is_normal(path: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    let is_segment = |segment: &str| !matches!(segment, "" | "." | "..") && segment.bytes().all(is_plain);
    path.strip_prefix('/').is_some_and(|rest| rest.is_empty() || rest.split('/').all(is_segment))
}
