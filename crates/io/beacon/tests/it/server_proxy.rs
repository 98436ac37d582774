//! Requests forwarded to a beacon node, and the event stream.

use std::convert::Infallible;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get, post};
use beacon::ClientConfig;
use beacon::server::ServerConfig;
use bytes::Bytes;
use eth::{Fork, Preset, Root, Spec};
use futures::{StreamExt, stream};
use tokio::sync::{mpsc, watch};

use crate::backend::{Api, rejection, spec};
use crate::client_events::streaming;
use crate::node::{Node, client, client_with, config, unused_address};

const REWARDS: &str = "/eth/v1/beacon/rewards/attestations/3";

#[tokio::test]
async fn requests_and_responses_are_forwarded_without_connection_headers() {
    let echo = |request: Request| async move {
        let (head, body) = request.into_parts();
        let mut response = Response::new(body);
        *response.status_mut() = StatusCode::ACCEPTED;
        response.headers_mut().insert("content-type", head.headers["content-type"].clone());
        response.headers_mut().insert("x-seen-accept", head.headers["accept"].clone());
        response.headers_mut().insert("keep-alive", "timeout=5".parse().expect("a value"));
        response
    };
    let node = Node::start(Router::new().route(REWARDS, post(echo))).await;
    let api = Api::start(client([node.url()])).await;
    let request = api.post(&format!("{REWARDS}?a=%2F&b"), "application/json").header("accept", "x/y");
    let response = request.basic_auth("vc", Some("secret")).body("[\"1\"]").send().await.expect("an answer");
    assert_eq!(
        (response.status(), &response.headers()["x-seen-accept"]),
        (StatusCode::ACCEPTED, &"x/y".parse().expect("a value"))
    );
    assert!(!response.headers().contains_key("keep-alive"));
    assert_eq!(response.text().await.expect("a body"), "[\"1\"]");
    let query = node.requests().remove(0);
    assert_eq!(query.line, format!("POST {REWARDS}?a=%2F&b"));
    assert!(!query.headers.contains_key("authorization"), "credentials meant for us stay here");
    assert_eq!(query.headers["host"].to_str().expect("text"), node.address.to_string());
}

#[tokio::test]
async fn a_compressed_response_is_forwarded_unchanged() {
    let squeezed = || async {
        ([("content-encoding", "gzip"), ("content-type", "application/json")], "not really gzip")
    };
    let node = Node::start(Router::new().route(REWARDS, get(squeezed))).await;
    let api = Api::start(client([node.url()])).await;
    let response =
        api.http.get(api.url(REWARDS)).header("accept-encoding", "gzip").send().await.expect("an answer");
    assert_eq!(response.headers()["content-encoding"], "gzip");
}

#[tokio::test]
async fn large_bodies_are_streamed_in_both_directions() {
    let echo = |body: Body| async move { Body::from_stream(body.into_data_stream()) };
    let node = Node::start(Router::new().route(REWARDS, any(echo))).await;
    let api = Api::start(client([node.url()])).await;
    let chunks = (0..96u8).map(|byte| Ok::<_, Infallible>(Bytes::from(vec![byte; 64 << 10])));
    let request = api.http.post(api.url(REWARDS)).body(reqwest::Body::wrap_stream(stream::iter(chunks)));
    let back = request.send().await.expect("an answer").bytes().await.expect("a body");
    assert_eq!(back.len(), 96 * (64 << 10));
    assert!(back.chunks(64 << 10).zip(0..96).all(|(chunk, byte)| chunk.iter().all(|found| *found == byte)));
}

#[tokio::test]
async fn a_response_arrives_before_it_is_complete() {
    let (sender, receiver) = mpsc::channel::<Result<Bytes, Infallible>>(1);
    let receiver = std::sync::Arc::new(std::sync::Mutex::new(Some(receiver)));
    let handler = move || async move {
        let receiver = receiver.lock().expect("no panic").take().expect("asked once");
        Body::from_stream(stream::unfold(receiver, |mut receiver| async {
            receiver.recv().await.map(|item| (item, receiver))
        }))
    };
    let node = Node::start(Router::new().route("/eth/v2/debug/state", get(handler))).await;
    let api = Api::start(client([node.url()])).await;
    let response = api.get("/eth/v2/debug/state").await;
    let mut body = response.bytes_stream();
    for part in ["one", "two"] {
        sender.send(Ok(Bytes::from(part))).await.expect("someone listens");
        assert_eq!(body.next().await.expect("a part").expect("no error"), part);
    }
    drop(sender);
    assert!(body.next().await.is_none());
}

#[tokio::test]
async fn a_stalled_response_is_closed() {
    let stalling = || async {
        let begin = stream::once(async { Ok::<_, Infallible>(Bytes::from("begin")) });
        Body::from_stream(begin.chain(stream::pending()))
    };
    let node = Node::start(Router::new().route("/eth/v2/debug/state", get(stalling))).await;
    let config = ClientConfig { idle_timeout: Duration::from_millis(50), ..config([node.url()]) };
    let api = Api::start(client_with(config)).await;
    api.get("/eth/v2/debug/state").await.bytes().await.expect_err("never complete");
}

#[tokio::test]
async fn the_head_of_peers_becomes_a_head_event() {
    let node = Node::start(streaming(&["event: block\ndata: 1\n\n"], true)).await;
    let api = Api::start(client([node.url()])).await;
    let head = serde_json::json!({ "slot": "7", "block": Root([7; 32]) });
    api.backend.given.lock().expect("no panic").peers_head = serde_json::from_value(head).ok();
    let (mut body, mut text) = (api.get("/eth/v1/events?topics=head").await.bytes_stream(), String::new());
    while !text.contains("event: head") {
        text += &String::from_utf8_lossy(&body.next().await.expect("an event").expect("no error"));
    }
    let data = text.lines().find_map(|line| line.strip_prefix("data: {")).expect("its data");
    let (block, zero) = (Root([7; 32]), Root::ZERO);
    let expected = serde_json::json!({
        "slot": "7", "block": block, "state": zero, "epoch_transition": false, "execution_optimistic": false,
        "previous_duty_dependent_root": zero, "current_duty_dependent_root": zero,
    });
    assert_eq!(serde_json::from_str::<serde_json::Value>(&format!("{{{data}")).expect("JSON"), expected);
}

#[tokio::test]
async fn the_head_of_peers_becomes_a_head_v2_event_in_the_form_of_its_fork() {
    let (block, previous, current) = (Root([7; 32]), Root([1; 32]), Root([2; 32]));
    for (fork, version, payload_status) in [(Fork::Fulu, "fulu", "full"), (Fork::Gloas, "gloas", "empty")] {
        let node = Node::start(streaming(&[":\n\n"], true)).await;
        let spec = Spec::local(Preset::Minimal, spec().genesis, 12_000, fork);
        let no_shares = std::iter::empty::<(cluster::GroupKey, cluster::ShareKey)>().collect();
        let api = Api::start_for(client([node.url()]), ServerConfig::default(), no_shares, spec).await;
        let head = serde_json::json!({
            "slot": "7", "block": block, "previous_duty_dependent_root": previous, "current_duty_dependent_root": current,
        });
        api.backend.given.lock().expect("no panic").peers_head = serde_json::from_value(head).ok();
        let mut body = api.get("/eth/v1/events?topics=head_v2").await.bytes_stream();
        let mut text = String::new();
        while !text.ends_with("\n\n") {
            text += &String::from_utf8_lossy(&body.next().await.expect("an event").expect("no error"));
        }
        let data = text.strip_prefix("event: head_v2\ndata: ").expect("only the subscribed topic is sent");
        let expected = serde_json::json!({
            "version": version,
            "data": {
                "slot": "7", "block": block, "state": Root::ZERO, "payload_status": payload_status,
                "epoch_transition": false, "execution_optimistic": false,
                "current_epoch_dependent_root": previous, "next_epoch_dependent_root": current,
            },
        });
        assert_eq!(serde_json::from_str::<serde_json::Value>(data).expect("JSON"), expected);
    }
}

#[tokio::test]
async fn an_event_stream_does_not_keep_the_server_from_shutting_down() {
    let node = Node::start(streaming(&["event: head\ndata: 1\n\n"], true)).await;
    let brief = ServerConfig { drain_timeout: Duration::from_millis(10), ..ServerConfig::default() };
    let api = Api::start_with(client([node.url()]), brief).await;
    let mut body = api.get("/eth/v1/events?topics=head").await.bytes_stream();
    body.next().await.expect("an event").expect("no error");
    api.stop().await;
    while let Some(Ok(_)) = body.next().await {}
}

#[tokio::test]
async fn a_request_goes_to_the_next_node_when_the_first_one_fails() {
    let broken = Node::start(Router::new().route(REWARDS, post(|| async { StatusCode::BAD_GATEWAY }))).await;
    let sound = Node::start(Router::new().route(REWARDS, post(|| async { "ok" }))).await;
    let api = Api::start(client([unused_address().await, broken.url(), sound.url()])).await;
    let response = api.post(REWARDS, "application/json").body("[]").send().await.expect("an answer");
    assert_eq!(response.text().await.expect("a body"), "ok");
    assert_eq!(
        (broken.requests()[0].body.clone(), sound.requests()[0].body.clone()),
        ("[]".into(), "[]".into())
    );
}

#[tokio::test]
async fn an_unsupported_request_is_served_by_the_beacon_node() {
    let unsupported = || async {
        (StatusCode::NOT_IMPLEMENTED, "Only supported by distributed validator middleware clients")
    };
    let path = "/eth/v1/beacon/states/head/builders";
    let node = Node::start(Router::new().route(path, post(unsupported))).await;
    let api = Api::start(client([node.url()])).await;
    let response = api.post(path, "application/json").body("[]").send().await.expect("an answer");
    assert_eq!(response.status(), StatusCode::NOT_IMPLEMENTED);
}

#[tokio::test]
async fn without_a_reachable_node_the_error_says_so() {
    let dead = unused_address().await;
    let api = Api::start(client([dead.clone()])).await;
    for path in
        [REWARDS, "/eth/v1/node/syncing", "/eth/v1/config/spec", "/eth/v1/validator/duties/proposer/1"]
    {
        let (status, body) = rejection(api.get(path).await).await;
        assert_eq!(status, 502);
        assert!(body.message.contains(dead.as_str().trim_end_matches('/')), "{}", body.message);
    }
}

#[tokio::test]
async fn a_path_that_leaves_the_endpoints_base_path_is_not_forwarded() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let node = Node::start(Router::new()).await;
    let mut url = node.url();
    url.set_path("/key");
    let api = Api::start(client([url])).await;
    let mut stream = tokio::net::TcpStream::connect(api.address).await.expect("it listens");
    let request = b"GET /../admin HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n";
    stream.write_all(request).await.expect("it reads");
    let mut response = String::new();
    stream.read_to_string(&mut response).await.expect("it answers");
    assert!(response.starts_with("HTTP/1.1 400"), "{response}");
    assert!(node.request_lines().iter().all(|line| !line.contains("admin")), "{:?}", node.request_lines());
}

#[tokio::test]
async fn the_event_stream_continues_at_another_node() {
    let first = Node::start(streaming(&["event: block\ndata: {\"slot\":\"1\"}\n\n"], false)).await;
    let second = Node::start(streaming(&["event: block\ndata: {\"slot\":\"2\"}\n\n"], true)).await;
    let api = Api::start(client([first.url(), second.url()])).await;
    let response = api.get("/eth/v1/events?topics=head&topics=block").await;
    assert_eq!(response.headers()["content-type"], "text/event-stream");
    let mut text = String::new();
    let mut body = response.bytes_stream();
    while !text.contains("\"2\"") {
        let chunk = tokio::time::timeout(Duration::from_secs(20), body.next()).await.expect("events come");
        text.push_str(&String::from_utf8_lossy(&chunk.expect("it goes on").expect("no error")));
    }
    assert_eq!(text, "event: block\ndata: {\"slot\":\"1\"}\n\nevent: block\ndata: {\"slot\":\"2\"}\n\n");
    assert_eq!(second.request_lines(), ["GET /eth/v1/events?topics=block"]);
}

#[tokio::test]
async fn the_event_stream_starts_without_a_reachable_node() {
    let api = Api::start(client([unused_address().await])).await;
    let response = api.get("/eth/v1/events?topics=head").await;
    assert_eq!(response.status(), StatusCode::OK, "some clients give up for good on an error");
}

#[tokio::test]
async fn the_event_stream_starts_before_a_node_that_responds_with_its_first_event_only() {
    let (release, held) = watch::channel(false);
    let late = move || {
        let mut held = held.clone();
        async move {
            held.wait_for(|released| *released).await.expect("the test goes on");
            ([("content-type", "text/event-stream")], "event: head\ndata: {}\n\n")
        }
    };
    let node = Node::start(Router::new().route("/eth/v1/events", get(late))).await;
    let config = ServerConfig { request_timeout: Duration::from_secs(1), ..ServerConfig::default() };
    let api = Api::start_with(client([node.url()]), config).await;
    let response = api.get("/eth/v1/events?topics=head").await;
    assert_eq!(response.status(), StatusCode::OK);
    release.send(true).expect("the node waits");
    let event = response.bytes_stream().next().await.expect("an event").expect("no error");
    assert_eq!(event, "event: head\ndata: {}\n\n");
}

#[tokio::test]
async fn an_unknown_topic_does_not_affect_the_others() {
    let handler = |uri: axum::http::Uri| async move {
        match uri.query() {
            Some("topics=head") => {
                ([("content-type", "text/event-stream")], "event: head\ndata: {}\n\n").into_response()
            }
            _ => StatusCode::BAD_REQUEST.into_response(),
        }
    };
    let node = Node::start(Router::new().route("/eth/v1/events", get(handler))).await;
    let api = Api::start(client([node.url()])).await;
    let response = api.get("/eth/v1/events?topics=head,execution_payload_available").await;
    assert_eq!(response.status(), StatusCode::OK);
    let event = response.bytes_stream().next().await.expect("an event").expect("no error");
    assert_eq!(event, "event: head\ndata: {}\n\n");
}

#[tokio::test]
async fn a_request_with_only_unknown_topics_is_refused() {
    let refuse =
        || async { (StatusCode::BAD_REQUEST, r#"{"code":400,"message":"no such topic"}"#).into_response() };
    let node = Node::start(Router::new().route("/eth/v1/events", get(refuse))).await;
    let api = Api::start(client([node.url()])).await;
    let (status, body) = rejection(api.get("/eth/v1/events?topics=tails").await).await;
    assert_eq!(status, 400);
    assert!(body.message.contains("no such topic"), "{}", body.message);
    for path in ["/eth/v1/events", "/eth/v1/events?topics=a%0Ab"] {
        assert_eq!(rejection(api.get(path).await).await.0, 400);
    }
}
