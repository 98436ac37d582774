//! Counts each request, and applies the faults that concern all routes alike.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{MatchedPath, Request, State};
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures::StreamExt;

use super::reply::{Refusal, optimistic, text};
use super::{Api, Served};
use crate::constants::BODY_BYTES;
use crate::fault::View;

/// Parts of the routes under `validator` whose answers a validator signs.
const SIGNED: [&str; 4] =
    ["attestation_data", "aggregate_attestation", "sync_committee_contribution", "/blocks/"];
/// What an endless answer sends in each millisecond. Spaces are the beginning of both JSON and a line.
static ENDLESS_CHUNK: [u8; 64 << 10] = [b' '; 64 << 10];

pub(super) async fn apply(State(chain): Api, request: Request, next: Next) -> Response {
    let route = request.extensions().get::<MatchedPath>().map_or("unknown", MatchedPath::as_str).to_owned();
    chain.endpoint.count(format!("{} {route}", request.method()));
    let (behaviour, asked_ns) = (chain.node().behaviour, chain.now_ns());
    if behaviour.is_hung {
        // Only after the body does the server notice that the client has given up.
        drop(to_bytes(request.into_body(), BODY_BYTES).await);
        chain.ended.cancelled().await;
        return Refusal::unavailable("the chain has ended").into_response();
    }
    if let View::Forked(from) = behaviour.view {
        chain.state().grow_other_fork(from, chain.endpoint.slot());
    }
    let is_signed = route.contains("/validator/") && SIGNED.iter().any(|part| route.contains(part));
    let mut response = if chain.endpoint.is_down() {
        Refusal::unavailable("the beacon node is down").into_response()
    } else if behaviour.refuses_once && chain.endpoint.is_first_in_slot(&route) {
        Refusal::unavailable("the beacon node is busy").into_response()
    } else if behaviour.is_syncing && (is_signed || route.contains("/duties/")) {
        Refusal::unavailable("the beacon node is syncing").into_response()
    } else if behaviour.is_optimistic && is_signed {
        Refusal::unavailable("the head is optimistic").into_response()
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
        let due = chain.clock.until(asked_ns + i64::from(behaviour.slow_ms) * 1_000_000);
        chain.ended.run_until_cancelled(due).await;
    }
    response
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
