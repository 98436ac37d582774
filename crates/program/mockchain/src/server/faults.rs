//! Middleware that counts each request, and applies the faults that affect all routes.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{MatchedPath, Request, State};
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures::StreamExt;
use serde_json::{Value, json};

use super::reply::{ErrorReply, optimistic, text};
use super::{Api, Served};
use crate::constants::BODY_BYTES;
use crate::fault::{TransientFault, View};

/// Path fragments of the `validator` routes that return data for a validator to sign. The mock beacon node rejects requests to these routes
/// while it is syncing or optimistic.
const SIGNED: [&str; 4] =
    ["attestation_data", "aggregate_attestation", "sync_committee_contribution", "/blocks/"];
/// Path fragments of the POST routes that only query data. All other POST routes submit something.
const POSTED_QUERIES: [&str; 5] = ["/duties/", "/states/", "/liveness/", "/rewards/", "/validator/blocks/"];
/// The chunk that an endless response sends every millisecond. Spaces are a valid prefix of both a JSON document and an event stream line.
static ENDLESS_CHUNK: [u8; 64 << 10] = [b' '; 64 << 10];

pub(super) async fn apply(State(chain): Api, request: Request, next: Next) -> Response {
    let route = request.extensions().get::<MatchedPath>().map_or("unknown", MatchedPath::as_str).to_owned();
    chain.endpoint.count(format!("{} {route}", request.method()));
    let (behaviour, requested_ns) = (chain.node().behaviour, chain.now_ns());
    if behaviour.is_hung {
        return never_respond(&chain, request).await;
    }
    if let Some(fault) = behaviour.transient_fault
        && chain.endpoint.take_transient_fault(&route)
    {
        return respond_with_fault(fault, &chain, request, next).await;
    }
    if let View::Forked(from) = behaviour.view {
        chain.state().grow_other_fork(from, chain.endpoint.slot());
    }
    let is_signed = route.contains("/validator/") && SIGNED.iter().any(|part| route.contains(part));
    let mut response = if chain.endpoint.is_down() {
        ErrorReply::unavailable("the beacon node is down").into_response()
    } else if behaviour.refuses_once && chain.endpoint.is_first_in_slot(&route) {
        ErrorReply::unavailable("the beacon node is busy").into_response()
    } else if behaviour.is_syncing && (is_signed || route.contains("/duties/")) {
        ErrorReply::unavailable("the beacon node is syncing").into_response()
    } else if behaviour.is_optimistic && is_signed {
        ErrorReply::unavailable("the head is optimistic").into_response()
    } else {
        next.run(request).await
    };
    if behaviour.is_endless {
        response = with_body(response, endless(&chain));
    } else if behaviour.is_optimistic
        && text(response.headers(), CONTENT_TYPE.as_str()) == Some("application/json")
    {
        let json = to_bytes(std::mem::take(response.body_mut()), usize::MAX).await.unwrap_or_default();
        response = with_body(response, optimistic(&String::from_utf8_lossy(&json)).into());
    }
    if behaviour.slow_ms > 0 {
        let due = chain.clock.until(requested_ns + i64::from(behaviour.slow_ms) * 1_000_000);
        chain.ended.run_until_cancelled(due).await;
    }
    response
}

async fn never_respond(chain: &Served, request: Request) -> Response {
    // Read the body first. Only then can the server detect that the client has given up.
    drop(to_bytes(request.into_body(), BODY_BYTES).await);
    chain.ended.cancelled().await;
    ErrorReply::unavailable("the chain has ended").into_response()
}

async fn respond_with_fault(fault: TransientFault, chain: &Served, request: Request, next: Next) -> Response {
    match fault {
        TransientFault::Lost => never_respond(chain, request).await,
        TransientFault::Late => {
            let due_ns = chain.now_ns() + chain.state().spec().slot_duration_ns() / 4;
            let response = next.run(request).await;
            chain.ended.run_until_cancelled(chain.clock.until(due_ns)).await;
            response
        }
        TransientFault::Refused => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        TransientFault::CutOff => {
            let chunks = [Ok("{\"data\":"), Err(std::io::Error::from(std::io::ErrorKind::ConnectionReset))];
            Body::from_stream(futures::stream::iter(chunks)).into_response()
        }
        TransientFault::Empty => respond_without_content(request, next).await,
    }
}

async fn respond_without_content(request: Request, next: Next) -> Response {
    let is_posted_query = POSTED_QUERIES.iter().any(|part| request.uri().path().contains(part));
    if request.method() == Method::POST && !is_posted_query {
        return StatusCode::OK.into_response();
    }
    let mut response = next.run(request).await;
    if text(response.headers(), CONTENT_TYPE.as_str()) == Some("application/json") {
        let bytes = to_bytes(std::mem::take(response.body_mut()), usize::MAX).await.unwrap_or_default();
        let mut reply: Value = serde_json::from_slice(&bytes).unwrap_or_default();
        if reply["data"].is_array() {
            reply["data"] = json!([]);
            return with_body(response, reply.to_string().into());
        }
    }
    with_body(response, Body::empty())
}

fn with_body(mut response: Response, body: Body) -> Response {
    response.headers_mut().remove(CONTENT_LENGTH);
    response.map(|_| body)
}

fn endless(chain: &Served) -> Body {
    let chunks = futures::stream::repeat(()).then(|()| async {
        tokio::time::sleep(Duration::from_millis(1)).await;
        Ok::<_, Infallible>(Bytes::from_static(&ENDLESS_CHUNK))
    });
    Body::from_stream(chunks.take_until(chain.ended.clone().cancelled_owned()))
}
