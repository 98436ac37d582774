//! The event stream for validator clients. With one beacon node, this relays that beacon node's stream.
//!
//! Several beacon nodes may disagree on the chain head. So a head event is relayed only once this node has chosen that event's block as its
//! current head. All other events come from the best-ranked beacon node. A failover is invisible to the validator client.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::uri::Uri;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use eth::{Fork, Root};
use futures::stream::{self, BoxStream, unfold};
use futures::{Stream, StreamExt};
use tokio::time::{Instant, timeout, timeout_at};

use super::request::Query;
use super::{ApiError, App, Backend};
use crate::api::HeadEvent;
use crate::client::{EventItem, Events, encode_event};
use crate::error::Problem;

/// An SSE comment is sent as a keep-alive after this long without an event, so that both sides can detect a dead connection.
const COMMENT_EVERY: Duration = Duration::from_secs(15);
/// Limits how long an event subscription waits for a beacon node to respond, as a fraction of the request timeout (1/n). After that, the
/// stream to the validator client starts anyway.
const RESPONSE_SHARE: u32 = 8;
const TOPICS_MAX: usize = 32;

/// `GET /eth/v1/events?topics=…`
///
/// Topics that the beacon node does not support are ignored. Some clients never retry after an error, so the request fails only if no topic
/// is left. If no beacon node is reachable, the stream starts anyway and its events follow later. The same applies if a beacon node does
/// not respond until its first event, which can take a long time before genesis.
pub(crate) async fn events<B: Backend>(
    State(app): State<Arc<App<B>>>,
    uri: Uri,
) -> Result<Response, ApiError> {
    let topics = topics(&uri)?;
    let is_followed =
        |topic: &String| app.client.has_several() && HeadEvent::TOPICS.contains(&topic.as_str());
    let (heads, others): (Vec<String>, Vec<String>) = topics.iter().cloned().partition(is_followed);
    let has_heads = heads.iter().any(|topic| !app.client.is_refused_by_all(topic));
    let mut events = app.client.followed_heads(heads);
    if !others.is_empty() {
        let mut passed_on = app.client.events(&others);
        if !has_heads {
            let connected = connect(&mut passed_on, app.client.endpoints().len());
            timeout(app.config.request_timeout / RESPONSE_SHARE, connected).await.unwrap_or(Ok(()))?;
        }
        events = stream::select(events, passed_on).boxed();
    } else if !has_heads {
        return Err(ApiError::new(400, "beacon_node_refused", "no beacon node supports these topics"));
    }
    let headers = [(CONTENT_TYPE, "text/event-stream"), (CACHE_CONTROL, "no-cache")];
    let peers_heads = app.backend.peers_heads().flat_map(move |head| {
        let fork = app.spec.fork_at(app.spec.epoch_of(head.slot));
        stream::iter(peers_head_frames(head, fork, &topics))
    });
    // The stream ends with the beacon node's events, so that the client connects again.
    let own = frames(events).map(Some).chain(stream::iter([None]));
    let all = stream::select(own, peers_heads.map(|frame| Some(Ok(frame))));
    Ok((headers, Body::from_stream(all.scan((), |(), frame| std::future::ready(frame)))).into_response())
}

/// Builds head events for a block that other cluster nodes have, but that this node's beacon node has not announced. The events make the
/// validator client sign the same head as the rest of the cluster.
///
/// Returns one event for each head topic in `topics`. The block's state root is unknown, so it is sent as zero. No validator client uses
/// that root.
fn peers_head_frames(head: HeadEvent, fork: Fork, topics: &[String]) -> Vec<Bytes> {
    let mut frames = Vec::new();
    if topics.iter().any(|topic| topic == "head") {
        frames.push(head_frame(head));
    }
    if topics.iter().any(|topic| topic == "head_v2") {
        frames.push(head_v2_frame(head, fork));
    }
    frames
}

fn head_frame(head: HeadEvent) -> Bytes {
    let mut data = serde_json::json!(head);
    data["state"] = serde_json::json!(Root::ZERO);
    encode_event("head", &data.to_string()).into()
}

fn head_v2_frame(head: HeadEvent, fork: Fork) -> Bytes {
    // Before Gloas a block contains its payload. From Gloas on the payload follows the block, and peers name only the block.
    let payload_status = if fork < Fork::Gloas { "full" } else { "empty" };
    let event = serde_json::json!({
        "version": fork,
        "data": {
            "slot": head.slot,
            "block": head.block,
            "state": Root::ZERO,
            "payload_status": payload_status,
            "epoch_transition": head.epoch_transition,
            "current_epoch_dependent_root": head.previous_duty_dependent_root,
            "next_epoch_dependent_root": head.current_duty_dependent_root,
            "execution_optimistic": head.execution_optimistic,
        },
    });
    encode_event("head_v2", &event.to_string()).into()
}

/// Waits for `events` to connect to a beacon node, trying each beacon node at most once. Returns an error only if all of them reject the
/// subscription with status 400 or 404.
///
/// After any other failure, such as an unreachable beacon node, this returns `Ok` without a connection. The stream keeps trying to connect
/// while it is read.
async fn connect(events: &mut Events, endpoints: usize) -> Result<(), ApiError> {
    let mut rejection = None;
    for _ in 0..endpoints {
        let Some(EventItem::Gap(failure)) = events.next().await else { return Ok(()) };
        match &failure.problem {
            Problem::Status { code: code @ (400 | 404), message, .. } => {
                let message = format!("{}: {message}", failure.endpoint);
                rejection = Some(ApiError::new(*code, "beacon_node_refused", message));
            }
            _ => {
                tracing::debug!("Event stream is waiting for a beacon node: {failure}");
                return Ok(());
            }
        }
    }
    rejection.map_or(Ok(()), Err)
}

fn topics(uri: &Uri) -> Result<Vec<String>, ApiError> {
    let topics = Query::of(uri).list("topics");
    let is_name = |topic: &String| {
        topic.len() <= 64 && topic.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    };
    if topics.is_empty() || topics.len() > TOPICS_MAX || !topics.iter().all(is_name) {
        return Err(ApiError::bad_request(
            "query parameter topics must list event types, for example topics=head",
        ));
    }
    Ok(topics)
}

fn frames(events: BoxStream<'static, EventItem>) -> impl Stream<Item = Result<Bytes, Infallible>> + Send {
    unfold(events, |mut events| async move {
        // Gaps do not put off the comment.
        let comment_at = Instant::now() + COMMENT_EVERY;
        loop {
            let frame = match timeout_at(comment_at, events.next()).await {
                Err(_) => ":\n\n".to_owned(),
                Ok(None) => return None,
                Ok(Some(EventItem::Event { name, data })) => encode_event(&name, &data),
                Ok(Some(EventItem::Connected { .. })) => continue,
                Ok(Some(EventItem::Gap(failure))) => {
                    tracing::debug!("Event stream disconnected, reconnecting: {failure}");
                    continue;
                }
            };
            return Some((Ok(Bytes::from(frame)), events));
        }
    })
}
