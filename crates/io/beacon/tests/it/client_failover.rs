//! Tests which endpoint is queried, and what happens when it fails.

use std::future::pending;
use std::time::Duration;

use axum::Router;
use axum::http::StatusCode;
use axum::response::{Html, Redirect};
use axum::routing::get;
use beacon::{ClientConfig, Error, Problem};
use eth::{CommitteeIndex, Root, Slot, Version};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::node::{Node, client, client_with, config, unused_address};

const VERSION: &str = "/eth/v1/node/version";

async fn named(name: &'static str) -> Node {
    let response = format!(r#"{{"data":{{"version":"{name}"}}}}"#);
    Node::start(Router::new().route(VERSION, get(|| async { response }))).await
}

async fn failing(status: StatusCode) -> Node {
    Node::start(Router::new().route(VERSION, get(move || async move { status }))).await
}

/// The number of requests of the test, without health checks.
fn queries(node: &Node) -> usize {
    node.request_lines().iter().filter(|line| line.ends_with(VERSION)).count()
}

async fn silent() -> Node {
    Node::start(Router::new().route(VERSION, get(pending::<()>))).await
}

#[tokio::test]
async fn a_healthy_first_endpoint_is_the_only_one_queried() {
    let (first, second) = (named("first").await, named("second").await);
    let client = client([first.url(), second.url()]);
    for _ in 0..3 {
        assert_eq!(client.version().await.expect("an answer"), "first");
    }
    assert_eq!(second.request_lines(), [""; 0]);
}

#[tokio::test]
async fn after_a_refused_connection_the_next_endpoint_is_tried() {
    let second = named("second").await;
    let client = client([unused_address().await, second.url()]);
    assert_eq!(client.version().await.expect("an answer"), "second");
}

#[tokio::test]
async fn an_endpoint_that_failed_is_tried_last() {
    let (first, second) = (failing(StatusCode::INTERNAL_SERVER_ERROR).await, named("second").await);
    let client = client([first.url(), second.url()]);
    for _ in 0..3 {
        assert_eq!(client.version().await.expect("an answer"), "second");
    }
    assert_eq!(queries(&first), 1);
}

#[tokio::test]
async fn a_slow_endpoint_is_hedged_and_does_not_count_as_failing() {
    let (first, second) = (silent().await, named("second").await);
    let hedge_delay = Duration::from_millis(50);
    let timeout = Duration::from_secs(3_600);
    let client = client_with(ClientConfig { hedge_delay, timeout, ..config([first.url(), second.url()]) });
    for _ in 0..3 {
        assert_eq!(client.version().await.expect("an answer"), "second");
    }
    assert_eq!((client.positions(), client.uses_fallback()), (vec![0, 1], false));
}

#[tokio::test]
async fn a_slow_response_wins_when_the_others_fail() {
    let (first, second) = (named("first").await, failing(StatusCode::BAD_GATEWAY).await);
    let client =
        client_with(ClientConfig { hedge_delay: Duration::ZERO, ..config([first.url(), second.url()]) });
    assert_eq!(client.version().await.expect("an answer"), "first");
}

#[tokio::test]
async fn when_all_fail_each_is_named_with_its_problem_and_a_fix() {
    let (dead, ill, slow) =
        (unused_address().await, failing(StatusCode::SERVICE_UNAVAILABLE).await, silent().await);
    let limits = config([dead.clone(), ill.url(), slow.url()]);
    let client = client_with(ClientConfig { timeout: Duration::from_millis(200), ..limits });
    let error = client.version().await.expect_err("no endpoint gives a valid answer");
    let text = error.to_string();
    for endpoint in [dead, ill.url(), slow.url()] {
        assert!(text.contains(endpoint.as_str().trim_end_matches('/')), "{text}");
    }
    assert!(
        text.contains("returned HTTP 503; check its log") && text.contains("check that it is running"),
        "{text}"
    );
    assert!(text.contains("did not respond within 200ms"), "{text}");
}

#[tokio::test]
async fn after_an_invalid_response_the_next_endpoint_is_tried() {
    let elsewhere = Redirect::permanent("http://127.0.0.1:1/");
    let strange = [
        Router::new().route(VERSION, get(|| async { Html("<html>It works!</html>") })),
        Router::new().route(VERSION, get(|| async { r#"{"data":{"version":7}}"# })),
        Router::new().route(VERSION, get(|| async { r#"{"data":"# })),
        Router::new()
            .route(VERSION, get(|| async { ([("content-type", "application/octet-stream")], "{}") })),
        Router::new().route(VERSION, get(|| async { elsewhere })),
        Router::new(),
    ];
    for routes in strange {
        let (first, second) = (Node::start(routes).await, named("second").await);
        let client = client([first.url(), second.url()]);
        assert_eq!(client.version().await.expect("an answer"), "second");
        assert_eq!(queries(&first), 1, "it was asked");
    }
}

#[tokio::test]
async fn the_error_for_an_html_page_names_its_content_type() {
    let page = Node::start(Router::new().route(VERSION, get(|| async { Html("<html>") }))).await;
    let text = client([page.url()]).version().await.expect_err("a web page").to_string();
    assert!(
        text.contains("text/html") && text.contains("check that the URL points to a beacon node"),
        "{text}"
    );
}

async fn voting(slot: u64, head: Root) -> Node {
    let text = format!(
        r#"{{"data":{{"slot":"{slot}","index":"0","beacon_block_root":"{head}","source":{{"epoch":"0","root":"{head}"}},"target":{{"epoch":"1","root":"{head}"}}}}}}"#
    );
    Node::start(Router::new().route("/eth/v1/validator/attestation_data", get(|| async { text }))).await
}

#[tokio::test]
async fn attestation_data_of_another_slot_is_refused() {
    let (stale, fresh) = (voting(8, Root([8; 32])).await, voting(9, Root([9; 32])).await);
    let client = client([stale.url(), fresh.url()]);
    let data = client
        .attestation_data(Slot(9), Some(CommitteeIndex(3)), Duration::ZERO)
        .await
        .expect("the second one is right");
    assert_eq!(data.beacon_block_root, Root([9; 32]));
    assert_eq!(fresh.request_lines(), ["GET /eth/v1/validator/attestation_data?slot=9&committee_index=3"]);
}

#[tokio::test]
async fn an_endpoint_of_another_network_is_refused_and_named() {
    let foreign = Node::start_on_network(
        Router::new().route(VERSION, get(|| async { r#"{"data":{"version":"foreign"}}"# })),
        "0x90000069",
    )
    .await;
    let home = named("home").await;
    let ours = Some(Version([0, 0, 0, 1]));
    let both = config([foreign.url(), home.url()]);
    let client = client_with(ClientConfig { genesis_fork_version: ours, ..both });
    assert_eq!(client.version().await.expect("the other one"), "home");
    assert_eq!(foreign.request_lines(), [""; 0], "it is asked for its genesis only");

    let only = config([foreign.url()]);
    let client = client_with(ClientConfig { genesis_fork_version: ours, ..only });
    let error = client.version().await.expect_err("no endpoint of our network");
    let Error::Failed { failures, .. } = &error else { panic!("{error}") };
    assert!(matches!(failures[0].problem, Problem::WrongNetwork { .. }), "{error}");
    let text = error.to_string();
    assert!(
        text.contains("0x90000069") && text.contains("0x00000001") && text.contains("cluster's network"),
        "{text}"
    );
}

#[tokio::test]
async fn without_a_configured_network_the_first_response_sets_it() {
    let home = named("home").await;
    let foreign = Node::start_on_network(Router::new(), "0x90000069").await;
    let client = client([home.url(), foreign.url()]);
    assert_eq!(client.genesis().await.expect("the first one's").genesis_fork_version, Version([0, 0, 0, 1]));
    client
        .submit_attestations(eth::Fork::Fulu, &[eth::SingleAttestation::default()])
        .await
        .expect_err("unused_address takes them");
    assert_eq!(foreign.request_lines(), [""; 0], "nothing is submitted to another network");
}

#[tokio::test]
async fn a_synced_node_is_preferred_to_a_syncing_one() {
    let status = |name: &'static str, problem: &str| {
        let text = format!(r#"{{"data":{{"head_slot":"5","sync_distance":"64",{problem}}}}}"#);
        Router::new()
            .route("/eth/v1/node/syncing", get(|| async { text }))
            .route(VERSION, get(move || async move { format!(r#"{{"data":{{"version":"{name}"}}}}"#) }))
    };
    let ready = Node::start(status("ready", r#""is_syncing":false"#)).await;
    // A beacon node without a synced execution client counts as synced, but validators must not sign for its head.
    for (syncing, problem) in [
        (true, r#""is_syncing":true"#),
        (false, r#""is_syncing":false,"el_offline":true"#),
        (false, r#""is_syncing":false,"is_optimistic":true"#),
    ] {
        let behind = Node::start(status("behind", problem)).await;
        let client = client([behind.url(), ready.url()]);
        assert!(!client.syncing().await.expect("one is ready").is_syncing);
        assert_eq!(client.version().await.expect("an answer"), "ready", "questions go to the one in sync");

        let alone = crate::node::client([behind.url()]);
        assert_eq!(alone.syncing().await.expect("it answers").is_syncing, syncing, "better than no answer");
    }
}

/// Starts a syncing beacon node that responds immediately.
async fn behind() -> Node {
    let syncing = r#"{"data":{"head_slot":"5","sync_distance":"64","is_syncing":true}}"#;
    let version = r#"{"data":{"version":"behind"}}"#;
    let routes = Router::new().route("/eth/v1/node/syncing", get(move || async move { syncing }));
    Node::start(routes.route(VERSION, get(move || async move { version }))).await
}

#[tokio::test]
async fn a_slow_node_is_preferred_to_one_that_is_behind() {
    let slow = || async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        r#"{"data":{"version":"slow"}}"#
    };
    let (behind, slow) = (behind().await, Node::start(Router::new().route(VERSION, get(slow))).await);
    let hedge_delay = Duration::from_millis(20);
    let client = client_with(ClientConfig { hedge_delay, ..config([behind.url(), slow.url()]) });
    client.syncing().await.expect("an answer");
    for _ in 0..2 {
        assert_eq!(client.version().await.expect("an answer"), "slow");
    }
}

#[tokio::test]
async fn accepted_submissions_do_not_make_an_endpoint_healthy() {
    let submissions = "/eth/v1/validator/prepare_beacon_proposer";
    let routes = Router::new().route(submissions, axum::routing::post(|| async {}));
    let error = StatusCode::INTERNAL_SERVER_ERROR;
    let ill = Node::start(routes.route(VERSION, get(move || async move { error }))).await;
    let second = named("second").await;
    let client = client([ill.url(), second.url()]);
    for _ in 0..3 {
        assert_eq!(client.version().await.expect("an answer"), "second");
        assert_eq!(client.prepare_beacon_proposer(&[]).await[0].1, Ok(()));
    }
    assert_eq!(queries(&ill), 1, "it is asked last");
}

#[tokio::test]
async fn an_unknown_block_is_not_an_error() {
    let empty = Node::start(Router::new()).await;
    let root = Root([7; 32]);
    assert_eq!(
        client([empty.url()])
            .block_header(root, |header| !header.execution_optimistic)
            .await
            .expect("404 is an answer"),
        None
    );
    let client = client([empty.url(), unused_address().await]);
    client
        .block_header(root, |header| !header.execution_optimistic)
        .await
        .expect_err("the unreachable endpoint may know it");
}

/// A beacon node that has the block, verified or not.
async fn with_block(root: Root, is_optimistic: bool) -> Node {
    let header = serde_json::json!({
        "execution_optimistic": is_optimistic,
        "data": { "root": root, "header": { "message": { "slot": "9", "parent_root": Root([6; 32]) } } },
    });
    let path = format!("/eth/v1/beacon/headers/{root}");
    Node::start(Router::new().route(&path, get(move || async move { axum::Json(header) }))).await
}

#[tokio::test]
async fn a_block_is_verified_if_one_endpoint_has_verified_it() {
    let root = Root([7; 32]);
    let (behind, empty) = (with_block(root, true).await, Node::start(Router::new()).await);
    let alone = client([behind.url(), empty.url()]);
    let found = alone
        .block_header(root, |header| !header.execution_optimistic)
        .await
        .expect("an answer")
        .expect("it is known");
    assert!(found.execution_optimistic && found.slot == Slot(9));
    let verified = with_block(root, false).await;
    let both = client([behind.url(), verified.url()]);
    let found = both
        .block_header(root, |header| !header.execution_optimistic)
        .await
        .expect("an answer")
        .expect("it is known");
    assert!(!found.execution_optimistic);
}

#[tokio::test]
async fn the_head_root_is_that_of_an_endpoint_that_has_verified_its_head() {
    let with_head = |byte: u8, is_optimistic: bool| {
        let response = serde_json::json!({ "execution_optimistic": is_optimistic, "data": { "root": Root([byte; 32]) } });
        Node::start(Router::new().route("/eth/v1/beacon/blocks/head/root", get(axum::Json(response))))
    };
    let (optimistic, verified) = (with_head(1, true).await, with_head(2, false).await);
    assert!(client([optimistic.url()]).head_root().await.expect_err("it is optimistic").is_unverified());
    assert_eq!(
        client([optimistic.url(), verified.url()]).head_root().await.expect("an answer"),
        Root([2; 32])
    );
}

#[tokio::test]
async fn the_head_root_of_a_syncing_fallback_is_not_taken() {
    for is_syncing in [true, false] {
        let head = serde_json::json!({ "data": { "root": Root([2; 32]) } });
        let status = serde_json::json!({ "data": { "head_slot": "5", "sync_distance": "64", "is_syncing": is_syncing } });
        let routes = Router::new()
            .route("/eth/v1/beacon/blocks/head/root", get(axum::Json(head)))
            .route("/eth/v1/node/syncing", get(axum::Json(status)));
        let fallback = Node::start(routes).await;
        let client = client([unused_address().await, fallback.url()]);
        for _ in 0..2 {
            assert_eq!(client.head_root().await.ok(), (!is_syncing).then_some(Root([2; 32])));
        }
    }
}

#[tokio::test]
async fn credentials_are_sent_in_a_header_and_never_logged() {
    let node = named("home").await;
    let mut url = node.url();
    url.set_username("user").expect("an http URL");
    url.set_password(Some("hunter 2")).expect("an http URL");
    let headers = vec![("X-Api-Key".to_owned(), "abc".to_owned())];
    let client = client_with(ClientConfig { headers, ..config([url.clone()]) });
    client.version().await.expect("an answer");
    let requests = node.requests();
    assert_eq!(requests[0].headers["authorization"], "Basic dXNlcjpodW50ZXIgMg==");
    assert_eq!(requests[0].headers["x-api-key"], "abc");
    let error = client.head_root().await.expect_err("no such route").to_string();
    assert!(!error.contains("user:") && !error.contains("hunter"), "{error}");
    assert!(!format!("{client:?}").contains("hunter"));
}

#[tokio::test]
async fn a_request_on_a_closed_connection_is_retried() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("a bound socket")).parse().expect("a URL");
    tokio::spawn(async move {
        for connection in 0..=u64::MAX {
            let (mut stream, _) = listener.accept().await.expect("a connection");
            let mut request = vec![0; 4096];
            let read = stream.read(&mut request).await.expect("a request");
            // Every other connection is closed as soon as it is used.
            if connection % 2 == 1 {
                let body = response_to(&String::from_utf8_lossy(&request[..read]));
                let head =
                    format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n", body.len());
                stream.write_all(format!("{head}{body}").as_bytes()).await.expect("someone reads");
            }
        }
    });
    assert_eq!(client([url]).version().await.expect("an answer at the second try"), "patched");
}

fn response_to(request: &str) -> String {
    if request.starts_with("GET /eth/v1/beacon/genesis") {
        let root = Root([1; 32]);
        format!(
            r#"{{"data":{{"genesis_time":"1","genesis_validators_root":"{root}","genesis_fork_version":"0x00000001"}}}}"#
        )
    } else {
        r#"{"data":{"version":"patched"}}"#.to_owned()
    }
}
