//! Blocks are sent to all beacon nodes until their duty ends.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::{get, post};
use beacon::ClientConfig;
use beacon::api::BroadcastValidation;
use eth::{Root, SignatureBytes, SignedProposal, Slot};
use serde_json::json;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::node::{Node, client, client_with, config, ranking, unused_address};
use crate::samples::{blinded_proposal, proposal};

const PATH: &str = "/eth/v2/beacon/blocks";

fn block() -> SignedProposal {
    proposal(Slot(9)).sign(SignatureBytes([3; 96]))
}

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(60)
}

/// Returns the routes of a beacon node that sends these responses in order, and then repeats the last one.
fn node_responding(responses: Vec<(StatusCode, &'static str)>) -> Router {
    let requested = Arc::new(AtomicUsize::new(0));
    let response = move || {
        let turn = requested.fetch_add(1, Ordering::SeqCst).min(responses.len() - 1);
        let response = responses[turn];
        async move { response }
    };
    Router::new().route(PATH, post(response))
}

/// Notes when it is dropped. A handler is dropped when its client closes the connection.
struct Unfinished(Arc<AtomicBool>);

impl Drop for Unfinished {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

#[tokio::test]
async fn requests_to_a_slow_beacon_node_are_not_cancelled() {
    let (cancelled, requested_twice) = (Arc::new(AtomicBool::new(false)), Arc::new(Notify::new()));
    let turn = Arc::new(AtomicUsize::new(0));
    let handler = {
        let (cancelled, requested_twice) = (cancelled.clone(), requested_twice.clone());
        move || {
            let (cancelled, requested_twice) = (cancelled.clone(), requested_twice.clone());
            let is_first = turn.fetch_add(1, Ordering::SeqCst) == 0;
            async move {
                let unfinished = Unfinished(cancelled);
                if is_first {
                    // Longer than the timeout of other submissions.
                    requested_twice.notified().await;
                } else {
                    requested_twice.notify_one();
                    std::future::pending::<()>().await;
                }
                std::mem::forget(unfinished);
            }
        }
    };
    let node = Node::start(Router::new().route(PATH, post(handler))).await;
    let submit_timeout = Duration::from_millis(50);
    let client = client_with(ClientConfig { submit_timeout, ..config([node.url()]) });
    client.submit_block(&block(), soon()).await.expect("it took its time");
    assert_eq!(node.request_lines().len(), 2, "in case the first connection was dead");
    assert!(!cancelled.load(Ordering::SeqCst), "no request was cancelled");
}

#[tokio::test]
async fn a_slow_beacon_node_does_not_stop_retries_at_another() {
    let silent = Node::start(Router::new().route(PATH, post(std::future::pending::<()>))).await;
    let starting = (StatusCode::SERVICE_UNAVAILABLE, "");
    let second = Node::start(node_responding(vec![starting, starting, (StatusCode::OK, "")])).await;
    let client = client([silent.url(), second.url()]);
    client.submit_block(&block(), soon()).await.expect("the second one has it");
    assert_eq!(second.request_lines().iter().filter(|line| line.contains("/blocks")).count(), 3);
}

#[tokio::test]
async fn a_block_that_a_beacon_node_may_be_importing_counts_as_published_only_once_it_has_that_root() {
    let check = async |message| {
        let rejection = (StatusCode::INTERNAL_SERVER_ERROR, message);
        let (root, requested) = (block().block_root(), Arc::new(AtomicUsize::new(0)));
        let header = move || async move {
            match requested.fetch_add(1, Ordering::SeqCst) {
                0 => Err(StatusCode::NOT_FOUND),
                _ => Ok(axum::Json(json!({ "data": { "root": root } }))),
            }
        };
        let headers = format!("/eth/v1/beacon/headers/{root}");
        let node = Node::start(node_responding(vec![rejection]).route(&headers, get(header))).await;
        client([node.url()]).submit_block(&block(), Instant::now()).await.expect("a peer was first");

        let node = Node::start(node_responding(vec![rejection, (StatusCode::OK, "")])).await;
        client([node.url()]).submit_block(&block(), soon()).await.expect("the second attempt succeeds");
        assert_eq!(
            node.request_lines().iter().filter(|line| line.starts_with("POST")).count(),
            2,
            "{message}"
        );
    };
    tokio::join!(
        check(r#"{"code":500,"message":"BLOCK_ERROR_REPEAT_PROPOSAL"}"#),
        check(r#"{"code":500,"message":"payload for this slot was already delivered (race): recv 400"}"#),
        check(
            r#"{"code":500,"message":"Cannot addColumn to BlockInputColumns with duplicate column index"}"#
        ),
    );
}

#[tokio::test]
async fn status_202_is_checked_for_already_known_and_not_imported() {
    let duplicate = (StatusCode::ACCEPTED, r#"{"code":202,"message":"duplicate block"}"#);
    let node = Node::start(node_responding(vec![duplicate])).await;
    client([node.url()]).submit_block(&block(), Instant::now()).await.expect("it had it");
    assert_eq!(node.request_lines(), ["POST /eth/v2/beacon/blocks"]);

    let (root, unclear) = (block().block_root(), (StatusCode::ACCEPTED, ""));
    let headers = format!("/eth/v1/beacon/headers/{root}");
    let header =
        move |root: Root| get(move || async move { axum::Json(json!({ "data": { "root": root } })) });
    let node = Node::start(node_responding(vec![unclear]).route(&headers, header(root))).await;
    client([node.url()]).submit_block(&block(), Instant::now()).await.expect("its header is there");

    let node = Node::start(node_responding(vec![unclear])).await;
    let error = client([node.url()]).submit_block(&block(), Instant::now()).await.expect_err("not there");
    assert!(error.to_string().contains("did not import it"), "{error}");
    let node = Node::start(node_responding(vec![unclear, duplicate])).await;
    client([node.url()]).submit_block(&block(), soon()).await.expect("it has it by now");
}

#[tokio::test]
async fn retry_after_is_respected_within_the_remaining_time() {
    let busy = || async { (StatusCode::SERVICE_UNAVAILABLE, [("retry-after", "20")], "busy") };
    let node = Node::start(Router::new().route(PATH, post(busy))).await;
    let error = client([node.url()]).submit_block(&block(), Instant::now()).await.expect_err("it is busy");
    let delay = |own, left| {
        retry::with_retry_after(Duration::from_secs(own), error.retry_after(), Duration::from_secs(left))
            .as_secs()
    };
    assert_eq!((delay(1, 60), delay(1, 10), delay(7, 10), delay(25, 600)), (20, 5, 7, 25));
    let later = Node::start(
        Router::new()
            .route(PATH, post(|| async { (StatusCode::SERVICE_UNAVAILABLE, [("retry-after", "86400")]) })),
    )
    .await;
    let error = client([later.url()]).submit_block(&block(), Instant::now()).await.expect_err("it is busy");
    assert_eq!(
        retry::with_retry_after(Duration::from_secs(1), error.retry_after(), Duration::MAX).as_secs(),
        30,
        "no submission waits a day"
    );
}

#[tokio::test]
async fn the_strictest_requested_validation_is_sent_to_the_beacon_node() {
    let node = Node::start(Router::new().route(PATH, post(|| async {}))).await;
    let client = client([node.url()]);
    let submit = || async { client.submit_block(&block(), soon()).await.expect("taken") };
    submit().await;
    client.request_validation(Slot(9), Some(BroadcastValidation::Consensus));
    client.request_validation(Slot(9), Some(BroadcastValidation::Gossip));
    client.request_validation(Slot(9), None);
    submit().await;
    client.request_validation(Slot(10), None);
    submit().await;
    let plain = "POST /eth/v2/beacon/blocks";
    assert_eq!(
        node.request_lines(),
        [plain, "POST /eth/v2/beacon/blocks?broadcast_validation=consensus", plain]
    );
    let levels = ["gossip", "consensus", "consensus_and_equivocation", "consensus_and_more"];
    let levels = levels.map(|name| BroadcastValidation::of_name(name).name());
    assert_eq!(levels, ["gossip", "consensus", "consensus_and_equivocation", "consensus_and_equivocation"]);
}

#[tokio::test]
async fn a_block_that_the_reserve_has_is_sent_again_to_a_preferred_endpoint_unless_that_is_unreachable() {
    let busy =
        Node::start(node_responding(vec![(StatusCode::SERVICE_UNAVAILABLE, "busy"), (StatusCode::OK, "")]))
            .await;
    let reserve = Node::start(node_responding(vec![(StatusCode::OK, "")])).await;
    for preferred in [busy.url(), unused_address().await] {
        let (client, block) = (client([preferred, reserve.url()]), block());
        client.rank(ranking(&[0], &[1]));
        let published = client.submit_block(&block, Instant::now() + Duration::from_secs(3_600));
        tokio::time::timeout_at(soon(), published)
            .await
            .expect("the duty's end is not awaited")
            .expect("one has it");
    }
    assert_eq!(busy.request_lines().iter().filter(|line| line.ends_with(PATH)).count(), 2);
}

#[tokio::test]
async fn an_empty_202_for_a_builders_block_means_that_the_relay_has_it() {
    let block = blinded_proposal(Slot(9)).sign(SignatureBytes([3; 96]));
    for (body, is_published) in [("", true), (r#"{"code":202,"message":"it is invalid"}"#, false)] {
        let node = Node::start(
            Router::new().route("/eth/v2/beacon/blinded_blocks", post((StatusCode::ACCEPTED, body))),
        )
        .await;
        assert_eq!(client([node.url()]).submit_block(&block, Instant::now()).await.is_ok(), is_published);
    }
}

#[tokio::test]
async fn a_server_error_keeps_the_validation_if_it_is_the_usual_one_or_the_block_is_a_duplicate() {
    for (level, message, posts) in [
        (BroadcastValidation::Gossip, "no", 2),
        (BroadcastValidation::Consensus, "block is already known", 1),
    ] {
        let node = Node::start(node_responding(vec![
            (StatusCode::INTERNAL_SERVER_ERROR, message),
            (StatusCode::OK, ""),
        ]))
        .await;
        let client = client([node.url()]);
        client.request_validation(Slot(9), Some(level));
        client.submit_block(&block(), soon()).await.expect("the block is published");

        let mut requests = node.request_lines();
        requests.retain(|line| line.starts_with("POST"));
        assert_eq!(
            requests,
            vec![format!("POST /eth/v2/beacon/blocks?broadcast_validation={}", level.name()); posts]
        );
    }
}

#[tokio::test]
async fn a_strict_validation_is_dropped_if_the_beacon_node_cannot_do_it_but_not_if_the_block_fails_it() {
    let strict = "POST /eth/v2/beacon/blocks?broadcast_validation=consensus";
    for (status, second) in
        [(StatusCode::INTERNAL_SERVER_ERROR, "POST /eth/v2/beacon/blocks"), (StatusCode::BAD_REQUEST, strict)]
    {
        let node = Node::start(node_responding(vec![(status, "no"), (StatusCode::OK, "")])).await;
        let client = client([node.url()]);
        client.request_validation(Slot(9), Some(BroadcastValidation::Consensus));
        client.submit_block(&block(), soon()).await.expect("the second request succeeds");

        let mut posts = node.request_lines();
        posts.retain(|line| line.starts_with("POST"));
        assert_eq!(posts, [strict, second]);
    }
}

#[tokio::test]
async fn a_failed_request_is_reported_although_a_peer_saves_the_block_and_a_duplicate_is_not() {
    // The beacon node gets the peer's copy after this delay. Returns whether each report is a success.
    let reports = async |responses: &[(u16, &'static str)], delay_ms| {
        let root = block().block_root();
        let arrives = Instant::now() + Duration::from_millis(delay_ms);
        let header = move || async move {
            if Instant::now() < arrives {
                Err(StatusCode::NOT_FOUND)
            } else {
                Ok(axum::Json(json!({ "data": { "root": root } })))
            }
        };
        let responses =
            responses.iter().map(|(code, body)| (StatusCode::from_u16(*code).expect("a status"), *body));
        let routes = node_responding(responses.collect())
            .route(&format!("/eth/v1/beacon/headers/{root}"), get(header));
        let node = Node::start(routes).await;

        let (sender, reports) = std::sync::mpsc::channel();
        let client = client([node.url()])
            .observing_publications(move |_, result| sender.send(result.is_ok()).expect("sent"));
        client.submit_block(&block(), soon()).await.expect("it has the block in the end");
        reports.try_iter().collect::<Vec<_>>()
    };

    assert_eq!(reports(&[(413, "")], 0).await, [false]);
    assert_eq!(reports(&[(502, "")], 0).await, [false]);
    assert_eq!(reports(&[(500, "internal error")], 4_000).await, [false]);

    assert_eq!(reports(&[(503, ""), (200, "")], 60_000).await, [true]);
    assert_eq!(reports(&[(202, r#"{"code":202,"message":"duplicate block"}"#)], 0).await, [true]);
    assert!(reports(&[(400, "a duplicate in unknown words")], 0).await.is_empty());
}
