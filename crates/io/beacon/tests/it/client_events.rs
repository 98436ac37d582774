//! The event stream continues when an endpoint fails.

use std::convert::Infallible;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::get;
use beacon::client::{EventItem, Events};
use beacon::{ClientConfig, Problem};
use bytes::Bytes;
use futures::{StreamExt, stream};

use crate::node::{Node, client, client_with, config, ranking};

pub(crate) fn streaming(chunks: &'static [&'static str], stays_open: bool) -> Router {
    let handler = move || async move {
        let sent =
            stream::iter(chunks).map(|chunk| Ok::<_, Infallible>(Bytes::from_static(chunk.as_bytes())));
        let body = if stays_open {
            Body::from_stream(sent.chain(stream::pending()))
        } else {
            Body::from_stream(sent)
        };
        ([("content-type", "text/event-stream")], body).into_response()
    };
    Router::new().route("/eth/v1/events", get(handler))
}

async fn next(events: &mut Events) -> EventItem {
    let item = tokio::time::timeout(Duration::from_secs(20), events.next()).await;
    item.expect("something happens").expect("the stream never ends")
}

fn event(name: &str, data: &str) -> EventItem {
    EventItem::Event { name: name.to_owned(), data: data.to_owned() }
}

#[tokio::test]
async fn events_arrive_in_chunks_of_any_size() {
    let node = Node::start(streaming(
        &["event: he", "ad\nda", "ta: {}\n", "\n: comment\n\nevent: block\ndata: 1\n\n"],
        true,
    ))
    .await;
    let mut events = client([node.url()]).events(&["head", "block"]);
    assert!(matches!(next(&mut events).await, EventItem::Connected { .. }));
    assert_eq!(next(&mut events).await, event("head", "{}"));
    assert_eq!(next(&mut events).await, event("block", "1"));
    assert_eq!(node.request_lines(), ["GET /eth/v1/events?topics=head,block"]);
}

#[tokio::test]
async fn a_broken_stream_is_reported_and_continues_at_the_next_endpoint() {
    let first = Node::start(streaming(&["event: head\ndata: 1\n\n"], false)).await;
    let second = Node::start(streaming(&["event: head\ndata: 2\n\n"], true)).await;
    let mut events = client([first.url(), second.url()]).events(&["head"]);
    assert!(matches!(next(&mut events).await, EventItem::Connected { .. }));
    assert_eq!(next(&mut events).await, event("head", "1"));
    let EventItem::Gap(failure) = next(&mut events).await else { panic!("the gap is told") };
    assert!(first.url().as_str().starts_with(&failure.endpoint));
    let EventItem::Connected { endpoint, .. } = next(&mut events).await else { panic!("connected again") };
    assert!(second.url().as_str().starts_with(&endpoint));
    assert_eq!(next(&mut events).await, event("head", "2"));
}

#[tokio::test]
async fn the_only_endpoint_is_retried_after_a_delay() {
    let node = Node::start(streaming(&["event: head\ndata: 1\n\n"], false)).await;
    let mut events = client([node.url()]).events(&["head"]);
    for _ in 0..3 {
        assert!(matches!(next(&mut events).await, EventItem::Connected { .. }));
        assert_eq!(next(&mut events).await, event("head", "1"));
        assert!(matches!(next(&mut events).await, EventItem::Gap(_)));
    }
}

#[tokio::test]
async fn a_silent_stream_is_closed() {
    let node = Node::start(streaming(&[], true)).await;
    let idle_timeout = Duration::from_millis(50);
    let client = client_with(ClientConfig { idle_timeout, ..config([node.url()]) });
    let mut events = client.events(&["head"]);
    // On a busy machine a connection takes longer than the stream may be silent, and is tried again.
    while !matches!(next(&mut events).await, EventItem::Connected { .. }) {}
    let EventItem::Gap(failure) = next(&mut events).await else { panic!("the gap is told") };
    assert_eq!(failure.problem, Problem::TimedOut(idle_timeout));
}

#[tokio::test]
async fn an_endless_event_is_refused() {
    let handler = || async {
        Body::from_stream(stream::repeat_with(|| Ok::<_, Infallible>(Bytes::from_static(&[b'x'; 4096]))))
    };
    let node = Node::start(Router::new().route("/eth/v1/events", get(handler))).await;
    let mut events = client([node.url()]).events(&["head"]);
    assert!(matches!(next(&mut events).await, EventItem::Connected { .. }));
    let EventItem::Gap(failure) = next(&mut events).await else { panic!("the gap is told") };
    assert!(matches!(failure.problem, Problem::TooLarge { .. }), "{failure}");
}

#[tokio::test]
async fn a_rejection_of_the_topics_names_the_endpoint_and_its_message() {
    let rejection = || async { (StatusCode::BAD_REQUEST, r#"{"code":400,"message":"unknown topic"}"#) };
    let node = Node::start(Router::new().route("/eth/v1/events", get(rejection))).await;
    let mut events = client([node.url()]).events(&["tails"]);
    let EventItem::Gap(failure) = next(&mut events).await else { panic!("refused") };
    assert!(failure.to_string().contains("unknown topic"), "{failure}");
}

#[tokio::test]
async fn the_stream_leaves_a_node_when_it_is_demoted_and_not_when_another_is_merely_first() {
    let first = Node::start(streaming(&["event: head\ndata: 1\n\n"], true)).await;
    let good = Node::start(streaming(&["event: head\ndata: 2\n\n"], true)).await;
    let client = client([first.url(), good.url()]);
    let (mut events, mut of_first) = (client.events(&["head"]), client.at(0).events(&["head"]));
    assert!(matches!(next(&mut events).await, EventItem::Connected { .. }));
    client.rank(ranking(&[1, 0], &[]));
    assert_eq!(next(&mut events).await, event("head", "1"));
    client.rank(ranking(&[1], &[0]));
    assert!(matches!(next(&mut of_first).await, EventItem::Connected { .. }));
    assert_eq!(next(&mut of_first).await, event("head", "1"), "a named endpoint is listened to at any rank");
    let EventItem::Gap(failure) = next(&mut events).await else { panic!("the gap is told") };
    assert_eq!(failure.problem, Problem::Demoted);
    let EventItem::Connected { endpoint, .. } = next(&mut events).await else { panic!("connected again") };
    assert!(good.url().as_str().starts_with(&endpoint));
    assert_eq!(next(&mut events).await, event("head", "2"));
}

#[tokio::test]
async fn the_stream_leaves_a_node_whose_constants_have_changed() {
    let genesis = eth::Genesis {
        genesis_time: 1_700_000_000,
        genesis_validators_root: eth::Root([0x42; 32]),
        genesis_fork_version: eth::Version([0, 0, 0, 1]),
    };
    let spec = move |slot_ms| eth::Spec::local(eth::Preset::Minimal, genesis, slot_ms, eth::Fork::Fulu);
    let (slot_ms, reported_ms) = tokio::sync::watch::channel(12_000);
    let report = move || {
        std::future::ready(axum::Json(serde_json::json!({ "data": spec(*reported_ms.borrow()).to_api() })))
    };
    let heads = || async {
        let heads = stream::unfold((), |()| async {
            tokio::time::sleep(Duration::from_millis(10)).await;
            Some((Ok::<_, Infallible>(Bytes::from_static(b"event: head\ndata: 1\n\n")), ()))
        });
        ([("content-type", "text/event-stream")], Body::from_stream(heads)).into_response()
    };
    let node = Node::start(
        Router::new().route("/eth/v1/events", get(heads)).route("/eth/v1/config/spec", get(report)),
    )
    .await;
    let client = client([node.url()]);
    client.follow(&spec(12_000));
    let mut events = client.events(&["head"]);
    assert!(matches!(next(&mut events).await, EventItem::Connected { .. }));
    assert_eq!(next(&mut events).await, event("head", "1"));
    slot_ms.send_replace(6_000);
    assert_eq!(client.specs().await, [Ok(spec(6_000))]);
    let gap = async {
        loop {
            if let EventItem::Gap(failure) = next(&mut events).await {
                return failure.problem;
            }
        }
    };
    let problem = tokio::time::timeout(Duration::from_secs(20), gap).await.expect("the stream ends");
    assert!(matches!(problem, Problem::OtherChain(_)), "{problem}");
}

/// A beacon node that refuses a request with any topic but these, and takes a comma-separated list for one topic.
fn knowing(topics: &'static [&'static str]) -> Router {
    let handler = move |uri: axum::http::Uri| async move {
        let requested =
            uri.query().unwrap_or_default().split('&').filter_map(|pair| pair.strip_prefix("topics="));
        if let Some(topic) = requested.into_iter().find(|topic| !topics.contains(topic)) {
            return (
                StatusCode::BAD_REQUEST,
                format!(r#"{{"code":400,"message":"Invalid topic: {topic}"}}"#),
            )
                .into_response();
        }
        let event = stream::iter(["event: head\ndata: 1\n\n"]).map(Ok::<_, Infallible>);
        Body::from_stream(event.chain(stream::pending())).into_response()
    };
    Router::new().route("/eth/v1/events", get(handler))
}

#[tokio::test]
async fn a_refused_topic_does_not_affect_the_others() {
    let node = Node::start(knowing(&["head", "block"])).await;
    let mut events = client([node.url()]).events(&["head_v2", "head", "block"]);
    assert!(matches!(next(&mut events).await, EventItem::Connected { .. }));
    assert_eq!(next(&mut events).await, event("head", "1"));
    assert_eq!(node.request_lines().last().expect("asked"), "GET /eth/v1/events?topics=head&topics=block");
}

#[tokio::test]
async fn a_refused_topic_is_requested_again_after_a_reconnect() {
    let handler = |uri: axum::http::Uri| async move {
        match uri.query() {
            Some("topics=head") => "event: head\ndata: 1\n\n".into_response(),
            _ => StatusCode::BAD_REQUEST.into_response(),
        }
    };
    let node = Node::start(Router::new().route("/eth/v1/events", get(handler))).await;
    let mut events = client([node.url()]).events(&["head_v2", "head"]);
    for _ in 0..2 {
        assert!(matches!(next(&mut events).await, EventItem::Connected { .. }));
        assert_eq!(next(&mut events).await, event("head", "1"));
        assert!(matches!(next(&mut events).await, EventItem::Gap(_)));
    }
    let whole = "GET /eth/v1/events?topics=head_v2,head";
    assert_eq!(node.request_lines().iter().filter(|line| *line == whole).count(), 2);
}

#[tokio::test]
async fn a_beacon_node_that_reads_only_the_first_parameter_sends_all_topics_that_it_knows() {
    let handler = |uri: axum::http::Uri| async move {
        let first = uri.query().unwrap_or_default().split('&').find_map(|pair| pair.strip_prefix("topics="));
        let topics: Vec<&str> = first.unwrap_or_default().split(',').collect();
        if topics.contains(&"unknown") {
            return StatusCode::BAD_REQUEST.into_response();
        }
        topics.iter().map(|topic| format!("event: {topic}\ndata: 1\n\n")).collect::<String>().into_response()
    };
    let node = Node::start(Router::new().route("/eth/v1/events", get(handler))).await;

    for topics in [&["head", "block"][..], &["head", "unknown", "block"]] {
        let mut events = client([node.url()]).events(topics);
        assert!(matches!(next(&mut events).await, EventItem::Connected { .. }));
        assert_eq!(
            [next(&mut events).await, next(&mut events).await],
            [event("head", "1"), event("block", "1")]
        );
    }
}

#[test]
fn each_version_of_the_head_event_is_read_by_its_own_fields() {
    let root = |byte| eth::Root([byte; 32]);
    let data = serde_json::json!({
        "slot": "5", "block": root(9),
        "previous_duty_dependent_root": root(1), "current_duty_dependent_root": root(2),
        "current_epoch_dependent_root": root(3), "next_epoch_dependent_root": root(4),
    });

    for (topic, data, roots) in
        [("head", data.clone(), [1, 2]), ("head_v2", serde_json::json!({ "data": data }), [3, 4])]
    {
        let head = beacon::api::HeadEvent::read(topic, &data.to_string()).expect("a head");
        assert_eq!([head.previous_duty_dependent_root, head.current_duty_dependent_root], roots.map(root));
    }
}
