//! Tests that subscriptions go to every beacon node, since the aggregate may be requested from any of them.

use std::time::Duration;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::post;

use crate::backend::{Api, rejection};
use crate::node::{Node, client, unused_address};

const PATHS: [&str; 2] =
    ["/eth/v1/validator/beacon_committee_subscriptions", "/eth/v1/validator/sync_committee_subscriptions"];
const BODY: &str = r#"[{"validator_index":"12","committee_index":"0","is_aggregator":true}]"#;

async fn node_responding(status: StatusCode) -> Node {
    let response = move || async move { status };
    let routes = PATHS.into_iter().fold(Router::new(), |routes, path| routes.route(path, post(response)));
    Node::start(routes).await
}

#[tokio::test]
async fn every_beacon_node_gets_the_subscriptions() {
    let nodes = [
        node_responding(StatusCode::OK).await,
        node_responding(StatusCode::BAD_GATEWAY).await,
        node_responding(StatusCode::OK).await,
    ];
    let api = Api::start(client(nodes.iter().map(Node::url))).await;
    for (reported, path) in PATHS.into_iter().enumerate() {
        let response = api.post(path, "application/json").body(BODY).send().await.expect("an answer");
        assert_eq!((response.status().as_u16(), response.content_length()), (200, Some(0)));
        // The others get them in the background.
        let all_reported = async {
            while nodes.iter().any(|node| node.request_lines().len() <= reported) {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(20), all_reported).await.expect("all were told");
        for node in &nodes {
            let request = &node.requests()[reported];
            assert_eq!(
                (request.line.as_str(), &request.body[..]),
                (format!("POST {path}").as_str(), BODY.as_bytes())
            );
            assert_eq!(request.headers["content-type"], "application/json");
        }
    }
}

#[tokio::test]
async fn only_a_rejection_by_all_beacon_nodes_is_an_error() {
    let refusing = node_responding(StatusCode::BAD_REQUEST).await;
    let api = Api::start(client([unused_address().await, refusing.url()])).await;
    let response = api.post(PATHS[0], "application/json").body(BODY).send().await.expect("an answer");
    assert_eq!(rejection(response).await.0, 400);
    let response = api.post(PATHS[0], "application/octet-stream").body(BODY).send().await.expect("an answer");
    assert_eq!(rejection(response).await.0, 415);
}
