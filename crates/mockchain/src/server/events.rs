//! Server-sent events.

use std::collections::BTreeSet;
use std::convert::Infallible;

use axum::extract::{RawQuery, State};
use axum::response::Sse;
use axum::response::sse;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use tokio_stream::wrappers::BroadcastStream;

use super::reply::Refusal;
use super::{Api, Served};
use crate::event::Event;

type Events = Sse<sse::KeepAliveStream<BoxStream<'static, Result<sse::Event, Infallible>>>>;

/// The query has topics as a list or one by one.
pub(super) async fn events(State(chain): Api, RawQuery(query): RawQuery) -> Result<Events, Refusal> {
    let query = query.unwrap_or_default();
    let pairs = url::form_urlencoded::parse(query.as_bytes()).filter(|(name, _)| name == "topics");
    let topics: BTreeSet<String> =
        pairs.flat_map(|(_, topics)| topics.split(',').map(str::to_owned).collect::<Vec<_>>()).collect();
    if topics.is_empty() {
        return Err(Refusal::bad_request("topics are missing"));
    }
    if let Some(unknown) = topics.iter().find(|topic| !Event::is_topic(topic)) {
        return Err(Refusal::bad_request(format!("unknown topic {unknown}")));
    }
    let sse_events = stream(chain.clone(), topics);
    let until_the_end = sse_events.take_until(chain.ended.clone().cancelled_owned());
    Ok(Sse::new(until_the_end.boxed()).keep_alive(sse::KeepAlive::default()))
}

/// The events about a block come when the beacon node sees the block. A slow client loses events, as with any beacon node.
fn stream(
    chain: Served,
    topics: BTreeSet<String>,
) -> impl Stream<Item = Result<sse::Event, Infallible>> + Send {
    let timed = BroadcastStream::new(chain.events.subscribe()).then(move |event| {
        let event = event.ok();
        let mut wanted = event.as_ref().map(Event::sse_events).unwrap_or_default();
        wanted.retain(|(topic, _)| topics.contains(*topic));
        let block = event.as_ref().and_then(Event::block).filter(|_| !wanted.is_empty());
        let (seen_ns, clock) =
            (block.and_then(|block| chain.state().seen_ns(&chain.node, &block)), chain.clock.clone());
        async move {
            if let Some(seen_ns) = seen_ns.filter(|seen_ns| *seen_ns > clock.now_ns()) {
                clock.until(seen_ns).await;
            }
            futures::stream::iter(wanted)
        }
    });
    timed.flatten().map(|(topic, data)| Ok(sse::Event::default().event(topic).data(data.to_string())))
}
