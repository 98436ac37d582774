//! The Beacon API's stream of server-sent events.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::ready;
use std::time::Duration;

use axum::extract::{RawQuery, State};
use axum::response::Sse;
use axum::response::sse;
use eth::{Root, Slot};
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use tokio_stream::wrappers::BroadcastStream;

use super::reply::{ErrorReply, optimistic};
use super::{Api, Served};
use crate::event::Event;
use crate::fault::View;

/// The interval between keep-alive comments on an event stream.
const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// The number of events in each burst from a flooding beacon node, and the interval between bursts.
const FLOOD: (usize, Duration) = (10, Duration::from_millis(10));

type Events = Sse<BoxStream<'static, Result<sse::Event, Infallible>>>;

/// Opens an event stream. The query gives the topics as a comma-separated list or as repeated parameters.
pub(super) async fn events(State(chain): Api, RawQuery(query): RawQuery) -> Result<Events, ErrorReply> {
    let query = query.unwrap_or_default();
    let pairs = url::form_urlencoded::parse(query.as_bytes()).filter(|(name, _)| name == "topics");
    let topics: BTreeSet<String> =
        pairs.flat_map(|(_, topics)| topics.split(',').map(str::to_owned).collect::<Vec<_>>()).collect();
    if topics.is_empty() {
        return Err(ErrorReply::bad_request("topics are missing"));
    }
    if let Some(unknown) = topics.iter().find(|topic| !Event::is_topic(topic)) {
        return Err(ErrorReply::bad_request(format!("unknown topic {unknown}")));
    }
    let served = chain.clone();
    let sources = [
        of_chain(chain.clone(), topics.clone()).boxed(),
        of_slots(chain.clone()).boxed(),
        flood(chain.clone()).boxed(),
    ];
    let events = stream::select_all(sources).flat_map(|event| stream::iter(event.sse_events()));
    let events = events.filter(move |(topic, _)| ready(topics.contains(*topic))).map(move |(topic, data)| {
        let (data, is_optimistic) = (data.to_string(), served.node().behaviour.is_optimistic);
        sse::Event::default().event(topic).data(if is_optimistic { optimistic(&data) } else { data })
    });
    let comments = stream::repeat(()).then(|()| tokio::time::sleep(KEEP_ALIVE));
    let all = stream::select(events, comments.map(|()| sse::Event::default().comment("")));
    let endpoint = chain.endpoint.clone();
    let sent = all.filter(move |_| ready(!endpoint.node().behaviour.is_hung));
    let end = async move {
        // The client of an endless beacon node has to connect again to get its endless line.
        let broken =
            chain.endpoint.until(|endpoint| endpoint.is_down() || endpoint.node().behaviour.is_endless);
        chain.ended.run_until_cancelled(broken).await;
    };
    Ok(Sse::new(sent.map(Ok).take_until(end).boxed()))
}

/// Streams the chain's events. Events about a block are delayed until this beacon node sees the block. A slow client loses events, as with
/// any beacon node.
fn of_chain(chain: Served, topics: BTreeSet<String>) -> impl Stream<Item = Event> + Send {
    // An event that nobody wants must not hold up those behind it.
    let is_wanted = move |event: &Event| event.sse_events().iter().any(|(topic, _)| topics.contains(*topic));
    BroadcastStream::new(chain.events.subscribe()).filter_map(move |event| {
        let (chain, event) = (chain.clone(), event.ok().filter(&is_wanted));
        async move {
            let (event, node) = (event?, chain.node());
            let Some(block) = event.block() else {
                return (node.behaviour.view == View::Current).then_some(event);
            };
            let is_followed = chain.state().follows(&node, &block);
            if is_followed {
                until_seen(&chain, block).await;
            }
            is_followed.then_some(event)
        }
    })
}

/// Streams the extra events that a faulty beacon node emits in each slot. A node on a separate fork announces that fork's new block. A node
/// with `has_phantom_heads` announces a head block that does not exist.
fn of_slots(chain: Served) -> impl Stream<Item = Event> + Send {
    let slots = stream::iter(chain.endpoint.slot().0 + 1..).map(Slot);
    let of_slot = move |slot| {
        let chain = chain.clone();
        async move {
            let start_ns = chain.state().spec().slot_start_ns(slot);
            chain.clock.until(start_ns).await;
            let (behaviour, mut events) = (chain.endpoint.node_in(slot).behaviour, Vec::new());
            if let View::Forked(from) = behaviour.view {
                let grown = chain.state().grow_other_fork(from, slot).cloned();
                if let Some(block) = grown {
                    until_seen(&chain, block.root).await;
                    events
                        .extend([Event::Block { slot, block: block.root }, chain.state().head_event(&block)]);
                }
            }
            if behaviour.has_phantom_heads {
                events.push(phantom(head(&chain), slot));
            }
            stream::iter(events)
        }
    };
    slots.then(of_slot).flatten()
}

fn flood(chain: Served) -> impl Stream<Item = Event> + Send {
    let burst = |chain: Served| async move {
        chain.endpoint.until(|endpoint| endpoint.node().behaviour.is_flooding).await;
        tokio::time::sleep(FLOOD.1).await;
        let (is_phantom, slot) = (chain.node().behaviour.has_phantom_heads, chain.endpoint.slot());
        let heads = stream::repeat(head(&chain)).take(FLOOD.0);
        heads.map(move |head| if is_phantom { phantom(head, slot) } else { head })
    };
    stream::repeat(chain).then(burst).flatten()
}

async fn until_seen(chain: &Served, block: Root) {
    let seen_ns = chain.state().seen_ns(&chain.node(), &block);
    if let Some(seen_ns) = seen_ns.filter(|seen_ns| *seen_ns > chain.now_ns()) {
        chain.clock.until(seen_ns).await;
    }
}

fn head(chain: &Served) -> Event {
    let state = chain.state();
    state.head_event(state.head_at(&chain.node(), chain.now_ns()))
}

/// Alters a head event so that it refers to a nonexistent block in slot `of`.
fn phantom(mut head: Event, of: Slot) -> Event {
    if let Event::Head { slot, block, .. } = &mut head {
        *slot = of;
        getrandom::fill(&mut block.0).expect("the operating system has random numbers");
    }
    head
}
