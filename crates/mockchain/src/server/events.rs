//! Server-sent events.

use std::collections::BTreeSet;
use std::convert::Infallible;

use axum::extract::{RawQuery, State};
use axum::response::Sse;
use axum::response::sse;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use tokio_stream::wrappers::BroadcastStream;

use super::Api;
use super::reply::Refusal;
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
    let sse_events = stream(BroadcastStream::new(chain.events.subscribe()), topics);
    let until_the_end = sse_events.take_until(chain.ended.clone().cancelled_owned());
    Ok(Sse::new(until_the_end.boxed()).keep_alive(sse::KeepAlive::default()))
}

/// A slow client loses events, as with any beacon node.
fn stream(
    events: BroadcastStream<Event>,
    topics: BTreeSet<String>,
) -> impl Stream<Item = Result<sse::Event, Infallible>> + Send {
    events.flat_map(move |event| {
        let sse_events = event.map(|event| event.sse_events()).unwrap_or_default();
        let wanted = sse_events.into_iter().filter(|(topic, _)| topics.contains(*topic));
        let events =
            wanted.map(|(topic, data)| Ok(sse::Event::default().event(topic).data(data.to_string())));
        futures::stream::iter(events.collect::<Vec<_>>())
    })
}
