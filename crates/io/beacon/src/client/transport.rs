//! An endpoint's HTTP client, its errors, and size limits for bodies.

use bytes::Bytes;
use error_help::printable;
use https::{BodyError, Pool, innermost};
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};

use super::call::Limits;
use super::config::ClientConfig;
use crate::api::ErrorBody;
use crate::error::{Error, Problem};

/// The maximum length of an error message that is kept from an endpoint's response.
const MESSAGE_MAX: usize = 512;

/// The TLS configuration for the endpoints. Root certificates are loaded only if an endpoint uses https://, because a
/// minimal container may have none.
pub(crate) fn tls(config: &ClientConfig) -> Result<Option<rustls::ClientConfig>, Error> {
    let is_secure = config.endpoints.iter().any(|url| url.scheme() == "https");
    if !is_secure {
        return Ok(None);
    }
    https::client_tls().map(Some).map_err(|why| Error::Http { why })
}

pub(crate) fn http_client(
    config: &ClientConfig,
    tls: Option<rustls::ClientConfig>,
    decompress: bool,
) -> Result<Pool, Error> {
    let timeout = config.timeout;
    Pool::new(move || https::outward_client(tls.clone()).gzip(decompress).connect_timeout(timeout))
        .map_err(|error| Error::Http { why: innermost(&error) })
}

pub(crate) fn configured_headers(config: &ClientConfig) -> Result<HeaderMap, Error> {
    let mut headers = HeaderMap::new();
    for (name, value) in &config.headers {
        let parsed = (HeaderName::from_bytes(name.as_bytes()), HeaderValue::from_str(value));
        let (Ok(parsed_name), Ok(mut value)) = parsed else {
            return Err(Error::BadHeader { name: name.clone() });
        };
        value.set_sensitive(true);
        headers.append(parsed_name, value);
    }
    Ok(headers)
}

pub(crate) fn transport_problem(error: reqwest::Error) -> Problem {
    if error.is_decode() {
        return Problem::Malformed(format!("the response body cannot be decoded ({})", innermost(&error)));
    }
    if let Some(why) = https::certificate_rejection(&error) {
        return Problem::Certificate(why);
    }
    let why = https::proxy::connection_failure(&error);
    if error.is_connect() { Problem::Unreachable(why) } else { Problem::Broke(why) }
}

pub(crate) async fn status_problem(response: reqwest::Response) -> Problem {
    let code = response.status().as_u16();
    let retry_after = https::retry_after(&response);
    let body = read_capped(response, Limits::ERROR).await.unwrap_or_default();
    let failures = serde_json::from_slice::<ErrorBody>(&body).map(|body| body.failures).unwrap_or_default();
    Problem::Status { code, message: message(&body), failures, retry_after }
}

/// Extracts the message from an error response body, falling back to the whole body as text.
pub(crate) fn message(body: &[u8]) -> String {
    #[derive(serde::Deserialize)]
    struct Details {
        stacktraces: Vec<String>,
    }

    let Ok(ErrorBody { mut message, failures, .. }) = serde_json::from_slice(body) else {
        return shortened(&String::from_utf8_lossy(body));
    };

    // Nimbus gives its reason only here. Lodestar has real stack traces, and the reasons in `failures`.
    if failures.is_empty()
        && let Ok(Details { stacktraces }) = serde_json::from_slice(body)
        && !stacktraces.is_empty()
    {
        message = format!("{message} ({})", stacktraces.join("; "));
    }
    shortened(&message)
}

fn shortened(message: &str) -> String {
    printable(&message.trim().replace(char::is_whitespace, " "), MESSAGE_MAX)
}

/// Reads a whole response body of at most `limit` bytes, counted after decompression.
pub(crate) async fn read_capped(response: reqwest::Response, limit: usize) -> Result<Bytes, Problem> {
    match https::read_body(response, limit).await {
        Ok(body) => Ok(Bytes::from(body)),
        Err(BodyError::TooLarge) => Err(Problem::TooLarge { limit }),
        Err(BodyError::Broken(error)) => Err(transport_problem(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_in_the_stack_traces_is_shown_on_one_short_line() {
        let with = |traces: &str| {
            message(format!(r#"{{"code":400,"message":"Invalid","stacktraces":{traces}}}"#).as_bytes())
        };
        assert_eq!(with(r#"["too\nearly","twice"]"#), "Invalid (too early; twice)");
        assert_eq!(["[]", "null", "[1]"].map(with), ["Invalid"; 3]);
        assert_eq!(with(&format!("{:?}", ["x".repeat(9_999)])).chars().count(), MESSAGE_MAX);
    }
}
