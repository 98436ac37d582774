//! With several beacon nodes, validator clients see only the heads that the node follows.

use std::time::Duration;

use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use beacon::Client;
use eth::Root;
use futures::StreamExt;
use serde_json::{Value, json};

use crate::backend::Api;
use crate::node::{Node, client, ranking};

/// Has the endpoint announce the block whose root repeats this byte.
pub(crate) fn announce(client: &Client, position: usize, topic: &str, block: u8, data: &str) {
    let head = serde_json::from_value(json!({ "slot": "9", "block": Root([block; 32]) })).expect("a head");
    client.note_head(position, topic.to_owned(), data.to_owned(), &head);
}

#[tokio::test]
async fn only_followed_heads_are_sent_each_once_and_in_the_words_of_their_announcer() {
    let (first, second) = (Node::start(Router::new()).await, Node::start(Router::new()).await);
    let client = client([first.url(), second.url()]);
    let api = Api::start(client.clone()).await;
    let mut body = api.get("/eth/v1/events?topics=head,head_v2").await.bytes_stream();
    announce(&client, 0, "head", 1, "a phantom");
    announce(&client, 0, "head_v2", 2, "of the other");
    announce(&client, 1, "head_v2", 2, "empty");
    client.follow_head(1, Root([2; 32]), false);
    announce(&client, 1, "head", 2, "old format");
    announce(&client, 0, "head", 2, "of the other");
    announce(&client, 1, "head_v2", 2, "full");
    announce(&client, 0, "head", 3, "a fork");
    announce(&client, 1, "head_v2", 4, "next");
    client.follow_head(1, Root([4; 32]), false);
    announce(&client, 0, "head", 4, "of another");
    announce(&client, 0, "head", 4, "last");
    let mut text = String::new();
    while !text.ends_with("last\n\n") {
        let chunk = tokio::time::timeout(Duration::from_secs(60), body.next()).await.expect("events come");
        text += &String::from_utf8_lossy(&chunk.expect("it goes on").expect("no error"));
    }
    let expected = [
        ("head_v2", "empty"),
        ("head", "old format"),
        ("head_v2", "full"),
        ("head_v2", "next"),
        ("head", "of another"),
        ("head", "last"),
    ];
    assert_eq!(text, expected.map(|(topic, data)| format!("event: {topic}\ndata: {data}\n\n")).concat());
    assert_eq!(
        [first.request_lines(), second.request_lines()].concat(),
        [""; 0],
        "the client has no stream of its own"
    );
}

#[tokio::test]
async fn a_head_topic_that_every_beacon_node_has_refused_is_refused() {
    let refusing = || Node::start(Router::new().route("/eth/v1/events", get(StatusCode::BAD_REQUEST)));
    let (first, second) = (refusing().await, refusing().await);
    let client = client([first.url(), second.url()]);
    let api = Api::start(client.clone()).await;
    for (position, status) in [(0, 200), (1, 400)] {
        client.at(position).events(&["head_v2"]).next().await.expect("the rejection");
        assert_eq!(api.get("/eth/v1/events?topics=head_v2").await.status(), status);
    }
}

#[tokio::test]
async fn the_head_root_comes_from_a_beacon_node_that_has_the_followed_head() {
    const PATH: &str = "/eth/v1/beacon/blocks/head/root";
    let with_head = |byte: u8| {
        Node::start(
            Router::new().route(PATH, get(Json(json!({ "data": { "root": Root([byte; 32]) }, "of": byte })))),
        )
    };
    let (stale, fresh) = (with_head(1).await, with_head(2).await);
    let client = client([stale.url(), fresh.url()]);
    let api = Api::start(client.clone()).await;
    announce(&client, 0, "head", 1, "");
    announce(&client, 1, "head", 2, "");
    for order in [ranking(&[0, 1], &[]), ranking(&[0], &[1])] {
        client.rank(order);
        client.follow_head(1, Root([2; 32]), false);
        assert_eq!(client.head_root().await.expect("an answer"), Root([2; 32]));
        assert_eq!(api.get(PATH).await.json::<Value>().await.expect("JSON")["of"], 2);
    }
    assert_eq!(stale.request_lines(), [""; 0]);
}
