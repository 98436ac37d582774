//! Forwards queries and an allowlist of submissions to a beacon node, streaming the request and response bodies.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use axum::body::{Body, BodyDataStream};
use axum::extract::{Request, State};
use axum::http::Method;
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::timeout;

use super::request::broke_off;
use super::{ApiError, App, Backend};
use crate::client::ForwardBody;

/// A body up to this size is buffered, so that it can be sent to a second beacon node if the first one fails.
const KEPT_MAX: usize = 1 << 20;

/// The paths to which a POST is forwarded; `*` stands for one segment. Any other POST might change the beacon node's settings,
/// or bypass the cluster.
const FORWARDED_POSTS: [&str; 13] = [
    // Queries of the Beacon API that have a body.
    "/eth/v1/beacon/states/*/validator_balances",
    "/eth/v1/beacon/states/*/validator_identities",
    "/eth/v1/beacon/states/*/builders",
    "/eth/v1/beacon/rewards/attestations/*",
    "/eth/v1/beacon/rewards/sync_committee/*",
    // Messages that no key share signs, and whose signatures the beacon node verifies.
    "/eth/v1/beacon/pool/attester_slashings",
    "/eth/v2/beacon/pool/attester_slashings",
    "/eth/v1/beacon/pool/proposer_slashings",
    "/eth/v1/beacon/pool/bls_to_execution_changes",
    "/eth/v1/beacon/execution_payload_bids",
    // Queries that validator clients send to beacon nodes of their own make.
    "/nimbus/v1/timesync",
    "/prysm/validators/performance",
    "/prysm/v1/validators/performance",
];

/// The fallback handler, which forwards requests that match no route to a beacon node. A POST is forwarded only if its path is on the
/// allowlist.
pub(crate) async fn proxy<B: Backend>(
    State(app): State<Arc<App<B>>>,
    request: Request,
) -> Result<Response, ApiError> {
    let started = Instant::now();
    let (head, body) = request.into_parts();
    if head.method == Method::POST && !is_forwarded_post(head.uri.path()) {
        // Validator clients take 404 for a route that the beacon node lacks, and do without it.
        return Err(ApiError::not_found(format!(
            "POST requests to {:.128} are not forwarded; send them directly to the beacon node",
            head.uri.path()
        )));
    }
    let wait = app.config.body_timeout;
    let late = |_| ApiError::new(408, "slow_body", format!("the body did not arrive within {wait:?}"));
    let body = timeout(wait, buffer_body(body)).await.map_err(late)??;
    let path = head.uri.path_and_query().map_or("/", |path| path.as_str());
    let reply = app.client.forward(head.method, path, head.headers, body).await?;
    app.metrics.proxied(head.uri.path(), started.elapsed());
    let mut response = Response::new(Body::from_stream(reply.body));
    *response.status_mut() = reply.status;
    *response.headers_mut() = reply.headers;
    Ok(response)
}

fn is_forwarded_post(path: &str) -> bool {
    FORWARDED_POSTS.iter().any(|pattern| {
        let mut segments = path.split('/');
        let fits = |expected| segments.next().is_some_and(|segment| expected == "*" || expected == segment);
        pattern.split('/').all(fits) && segments.next().is_none()
    })
}

/// Buffers a request body of up to `KEPT_MAX` bytes, so that it can be resent if the first beacon node fails. A larger one is streamed.
async fn buffer_body(body: Body) -> Result<ForwardBody, ApiError> {
    let mut rest = body.into_data_stream();
    let mut kept = BytesMut::new();
    while kept.len() <= KEPT_MAX {
        match rest.next().await {
            None => return Ok(ForwardBody::Whole(kept.freeze())),
            Some(Ok(chunk)) => kept.extend_from_slice(&chunk),
            Some(Err(error)) => return Err(broke_off(error)),
        }
    }
    Ok(ForwardBody::Stream(resumed(kept.freeze(), rest)))
}

fn resumed(kept: Bytes, rest: BodyDataStream) -> stream::BoxStream<'static, io::Result<Bytes>> {
    stream::once(async { Ok(kept) }).chain(rest.map_err(io::Error::other)).boxed()
}
