//! Forwards requests of the validator client to a beacon node and streams both bodies.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{BoxStream, unfold};
use reqwest::header::{AUTHORIZATION, CONNECTION, CONTENT_LENGTH, EXPECT, HOST, HeaderMap, HeaderName};
use reqwest::{Method, StatusCode};
use tokio::time::timeout;

use super::Client;
use super::endpoint::{Endpoint, leaves_base_path};
use super::transport::transport_problem;
use crate::error::{EndpointFailure, Error, Problem};

/// The body of a forwarded HTTP message, streamed in chunks.
pub(crate) type ByteStream = BoxStream<'static, io::Result<Bytes>>;

pub(crate) enum ForwardBody {
    /// The complete body, which may be empty. It can be sent to a second endpoint if the first one fails.
    Whole(Bytes),
    /// A body too large to buffer. It is sent to one endpoint only.
    Stream(ByteStream),
}

pub(crate) struct Forwarded {
    pub(crate) status: StatusCode,
    /// The response headers, without the hop-by-hop ones.
    pub(crate) headers: HeaderMap,
    /// The response body, not decompressed.
    pub(crate) body: ByteStream,
}

/// The hop-by-hop headers, which apply to a single connection and must not be forwarded (RFC 9110 7.6.1).
const HOP_BY_HOP: [&str; 9] = [
    "connection",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

impl Client {
    /// Forwards a request to the healthiest endpoint. If that fails or returns a 5xx status other than 501, the next one is tried, unless
    /// the body is a stream. If all return 5xx, the first of those responses is returned. Credentials in `headers` are meant for this node,
    /// so they are replaced with the endpoint's.
    ///
    /// # Errors
    /// No endpoint responds, or the path has dot segments.
    pub(crate) async fn forward(
        &self,
        method: Method,
        path_and_query: &str,
        headers: HeaderMap,
        body: ForwardBody,
    ) -> Result<Forwarded, Error> {
        if leaves_base_path(path_and_query) {
            return Err(Error::BadPath { path: path_and_query.chars().take(128).collect() });
        }
        self.inner.metrics.request("proxy");
        let headers = end_to_end(headers);
        match body {
            ForwardBody::Whole(bytes) => self.forward_whole(method, path_and_query, headers, bytes).await,
            ForwardBody::Stream(stream) => {
                let endpoint = self.ranked().swap_remove(0);
                let body = Some(reqwest::Body::wrap_stream(stream));
                let sent = self.forward_to(&endpoint, method, path_and_query, headers, body).await;
                sent.map_err(|problem| self.not_forwarded(vec![endpoint.failure(problem)]))
            }
        }
    }

    async fn forward_whole(
        &self,
        method: Method,
        path: &str,
        headers: HeaderMap,
        bytes: Bytes,
    ) -> Result<Forwarded, Error> {
        let mut failed_response = None;
        let mut failures = Vec::new();
        for endpoint in self.ranked() {
            let send = || {
                let body = if bytes.is_empty() { None } else { Some(reqwest::Body::from(bytes.clone())) };
                self.forward_to(&endpoint, method.clone(), path, headers.clone(), body)
            };
            let sent = match send().await {
                // The beacon node may have closed the reused connection at this moment.
                Err(Problem::Broke(_)) => send().await,
                sent => sent,
            };
            match sent {
                Ok(response)
                    if response.status.is_server_error()
                        && response.status != StatusCode::NOT_IMPLEMENTED =>
                {
                    failed_response.get_or_insert(response);
                }
                Ok(response) => return Ok(response),
                Err(problem) => failures.push(endpoint.failure(problem)),
            }
        }
        failed_response.ok_or_else(|| self.not_forwarded(failures))
    }

    async fn forward_to(
        &self,
        endpoint: &Arc<Endpoint>,
        method: Method,
        path: &str,
        mut headers: HeaderMap,
        body: Option<reqwest::Body>,
    ) -> Result<Forwarded, Problem> {
        headers.extend(endpoint.headers());
        let exchange = async {
            endpoint.verify(&self.inner).await?;
            let mut request = endpoint.raw_request(method, path).headers(headers);
            if let Some(body) = body {
                request = request.body(body);
            }
            request.send().await.map_err(transport_problem)
        };
        let limit = self.inner.config.forward_timeout;
        let result = timeout(limit, exchange).await.unwrap_or(Err(Problem::TimedOut(limit)));
        self.update_health(endpoint, &result);
        let response = result?;
        Ok(Forwarded {
            status: response.status(),
            headers: connection_removed(response.headers().clone()),
            body: alive(response.bytes_stream().boxed(), self.inner.config.idle_timeout),
        })
    }

    fn not_forwarded(&self, failures: Vec<EndpointFailure>) -> Error {
        Error::Failed { request: "proxy", failures }
    }
}

/// Wraps a byte stream so that it yields an error if the next chunk does not arrive within `idle`.
fn alive(bytes: BoxStream<'static, reqwest::Result<Bytes>>, idle: Duration) -> ByteStream {
    let next = move |mut bytes: BoxStream<'static, reqwest::Result<Bytes>>| async move {
        let chunk = match timeout(idle, bytes.next()).await {
            Ok(chunk) => chunk?.map_err(io::Error::other),
            Err(_) => Err(io::ErrorKind::TimedOut.into()),
        };
        Some((chunk, bytes))
    };
    unfold(bytes, next).boxed()
}

/// Removes the request headers that must not be forwarded to the beacon node.
fn end_to_end(headers: HeaderMap) -> HeaderMap {
    let mut headers = connection_removed(headers);
    for name in [HOST, AUTHORIZATION, CONTENT_LENGTH, EXPECT] {
        headers.remove(name);
    }
    headers
}

/// Removes the hop-by-hop headers, including those listed in the `Connection` header.
fn connection_removed(mut headers: HeaderMap) -> HeaderMap {
    let named = headers.get_all(CONNECTION).iter().filter_map(|value| value.to_str().ok());
    let named: Vec<HeaderName> =
        named.flat_map(|names| names.split(',')).filter_map(|name| name.trim().parse().ok()).collect();
    for name in named {
        headers.remove(name);
    }
    for name in HOP_BY_HOP {
        headers.remove(name);
    }
    headers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_of_the_connection_are_not_forwarded() {
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("connection", "keep-alive, x-mine"),
            ("x-mine", "1"),
            ("keep-alive", "timeout=5"),
            ("transfer-encoding", "chunked"),
            ("host", "localhost:3600"),
            ("authorization", "Basic abc"),
            ("accept", "application/json"),
        ] {
            headers.insert(name, value.parse().expect("a header value"));
        }
        let left = end_to_end(headers);
        assert_eq!(left.keys().map(HeaderName::as_str).collect::<Vec<_>>(), ["accept"]);
    }
}
