//! A request that outlasts its timeout goes on until its deadline, and a form that does not work is replaced.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use axum::routing::get;
use beacon::{Client, ClientConfig};
use eth::{Preset, SignatureBytes, Slot};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::node::{Node, client, client_with, config};
use crate::samples::proposal;

const VERSION: &str = "/eth/v1/node/version";
const RESPONSE: &str = r#"{"data":{"version":"late"}}"#;

/// A client whose requests are overdue at once, and of use for an hour.
fn retrying(endpoints: ClientConfig) -> Client {
    let config = ClientConfig { timeout: Duration::from_millis(20), retries_queries: true, ..endpoints };
    client_with(config).until(Instant::now() + Duration::from_secs(3_600))
}

async fn silent() -> Node {
    Node::start(Router::new().route(VERSION, get(pending::<()>))).await
}

#[tokio::test]
async fn the_first_request_still_counts_when_its_company_is_turned_away() {
    let (requests, has_company) = (Arc::new(AtomicUsize::new(0)), Arc::new(Notify::new()));
    let response = move || async move {
        if requests.fetch_add(1, Ordering::SeqCst) > 0 {
            has_company.notify_one();
            return StatusCode::TOO_MANY_REQUESTS.into_response();
        }
        has_company.notified().await;
        RESPONSE.into_response()
    };
    let node = Node::start(Router::new().route(VERSION, get(response))).await;
    let with_long_timeouts =
        ClientConfig { timeout: Duration::from_secs(1), retries_queries: true, ..config([node.url()]) };
    let client = client_with(with_long_timeouts).until(Instant::now() + Duration::from_secs(3_600));
    // The network is checked first, so that both requests for the version go out.
    client.syncing().await.expect_err("it has no such route");
    assert_eq!(client.version().await.expect("an answer"), "late");
}

#[tokio::test]
async fn the_spare_is_queried_while_the_preferred_endpoint_is_overdue() {
    let hung = silent().await;
    let spare = Node::start(Router::new().route(VERSION, get(RESPONSE))).await;
    let client = retrying(ClientConfig { spares: 1, ..config([hung.url(), spare.url()]) });
    assert_eq!(client.version().await.expect("an answer"), "late");
}

#[tokio::test]
async fn an_endpoint_that_never_responds_gets_two_requests_until_the_deadline() {
    let hung = silent().await;
    let client = retrying(config([hung.url()])).until(Instant::now() + Duration::from_millis(600));
    let error = client.version().await.expect_err("the deadline ends the request");
    assert!(error.to_string().contains("did not respond within"), "{error}");
    assert!(hung.request_lines().len() <= 2, "{:?}", hung.request_lines());
}

#[tokio::test]
async fn a_timeout_that_the_operator_has_set_cancels_the_request() {
    let hung = silent().await;
    let client = client_with(ClientConfig { timeout: Duration::from_millis(20), ..config([hung.url()]) });
    let error =
        client.until(Instant::now() + Duration::from_secs(3_600)).version().await.expect_err("cancelled");
    assert!(error.to_string().contains("did not respond within 20ms"), "{error}");
}

#[tokio::test]
async fn a_block_whose_headers_are_dropped_is_requested_in_json_from_then_on() {
    let block = proposal(Slot(9));
    let data = String::from_utf8(block.to_json()).expect("JSON is text");
    let json =
        format!(r#"{{"version":"{}","execution_payload_blinded":false,"data":{data}}}"#, block.fork().name());
    let ssz = block.to_ssz().to_vec();
    let response = move |headers: HeaderMap| async move {
        if headers["accept"] == "application/json" {
            return ([("content-type", "application/json")], json).into_response();
        }
        ([("content-type", "application/octet-stream")], ssz).into_response()
    };
    let node = Node::start(Router::new().route("/eth/v3/validator/blocks/9", get(response))).await;
    let client = client([node.url()]);
    for requests in [2, 3] {
        let produced = client.produce_block(Preset::Minimal, Slot(9), SignatureBytes([1; 96]), None, 0).await;
        assert_eq!(produced.expect("a block").proposal.block_root(), block.block_root());
        assert_eq!(node.request_lines().len(), requests);
    }
}
