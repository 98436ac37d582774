//! Blocks are produced and submitted in both encodings, full and blinded, with all the blobs a block may have.

use std::time::Duration;

use axum::Router;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::{get, post};
use beacon::ClientConfig;
use eth::{Graffiti, Preset, Root, SignatureBytes, Slot};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::node::{Node, client, client_with, config};
use crate::samples::{blinded_proposal, proposal, proposal_with_blobs};

/// The end of a duty that lasts longer than any test.
fn soon() -> Instant {
    Instant::now() + Duration::from_secs(60)
}

#[tokio::test]
async fn a_block_is_sent_as_ssz_or_as_json_if_ssz_is_refused() {
    for (proposal, path) in [
        (proposal(Slot(9)), "/eth/v2/beacon/blocks"),
        (proposal_with_blobs(Slot(9), 3), "/eth/v2/beacon/blocks"),
        (blinded_proposal(Slot(9)), "/eth/v2/beacon/blinded_blocks"),
    ] {
        let only_json = |headers: axum::http::HeaderMap| async move {
            if headers["content-type"] == "application/json" {
                StatusCode::OK.into_response()
            } else {
                StatusCode::UNSUPPORTED_MEDIA_TYPE.into_response()
            }
        };
        let node = Node::start(Router::new().route(path, post(only_json))).await;
        let signed = proposal.sign(SignatureBytes([3; 96]));
        client([node.url()]).submit_block(&signed, soon()).await.expect("taken in JSON");
        let requests = node.requests();
        assert_eq!(
            requests
                .iter()
                .map(|request| request.headers["content-type"].to_str().expect("text"))
                .collect::<Vec<_>>(),
            ["application/octet-stream", "application/json"]
        );
        assert!(requests.iter().all(|request| request.headers["eth-consensus-version"] == "fulu"));
        assert_eq!(requests[0].body, signed.to_ssz());
        assert_eq!(requests[1].body, signed.to_json());
    }
}

#[tokio::test]
async fn a_block_is_requested_in_ssz_and_uncompressed() {
    let node = Node::start(Router::new()).await;
    let client = client([node.url()]);
    client
        .produce_block(Preset::Minimal, Slot(9), SignatureBytes::ZERO, None, 0)
        .await
        .expect_err("no such route");
    let headers = &node.requests()[0].headers;
    assert_eq!(headers["accept"], "application/octet-stream;q=1,application/json;q=0.9");
    assert_eq!(headers.get_all("accept-encoding").iter().collect::<Vec<_>>(), ["identity"]);
}

#[tokio::test]
async fn a_block_that_the_beacon_node_already_has_counts_as_published() {
    let signed = proposal_with_blobs(Slot(9), 3).sign(SignatureBytes([3; 96]));
    let rejection =
        || async { (StatusCode::INTERNAL_SERVER_ERROR, r#"{"message":"duplicate column index"}"#) };
    let refusing = || Router::new().route("/eth/v2/beacon/blocks", post(rejection));
    let header = |root: Root| {
        let message = json!({ "slot": "9", "proposer_index": "1", "parent_root": Root([0; 32]),
            "state_root": Root([0; 32]), "body_root": Root([0; 32]) });
        let header = json!({ "message": message, "signature": SignatureBytes([0; 96]) });
        let entry = json!({ "data": { "root": root, "canonical": true, "header": header } });
        let path = format!("/eth/v1/beacon/headers/{}", signed.block_root());
        refusing().route(&path, get(move || async move { axum::Json(entry) }))
    };

    let version =
        |name: &'static str| get(move || async move { json!({ "data": { "version": name } }).to_string() });
    let routes = header(signed.block_root()).route("/eth/v1/node/version", version("has it"));
    let has_it = Node::start(routes).await;
    // It refuses the block, but is healthy.
    let invalid = Router::new().route("/eth/v2/beacon/blocks", post(|| async { StatusCode::BAD_REQUEST }));
    let other = Node::start(invalid.route("/eth/v1/node/version", version("other"))).await;
    let both = client([has_it.url(), other.url()]);
    both.submit_block(&signed, soon()).await.expect("it is there");
    assert_eq!(both.version().await.expect("an answer"), "has it", "it stays healthy");

    for router in [refusing(), header(Root([7; 32]))] {
        let has_it_not = Node::start(router).await;
        let now = Instant::now();
        let error = client([has_it_not.url()]).submit_block(&signed, now).await.expect_err("it is not there");
        assert!(error.to_string().contains("duplicate column index"), "{error}");
    }
}

#[tokio::test]
async fn a_produced_block_is_decoded_from_both_encodings() {
    for (proposal, blinded) in [
        (proposal(Slot(9)), "false"),
        (proposal_with_blobs(Slot(9), 3), "false"),
        (blinded_proposal(Slot(9)), "true"),
    ] {
        let ssz = (
            [
                ("content-type", "application/octet-stream"),
                ("eth-consensus-version", "fulu"),
                ("eth-execution-payload-blinded", blinded),
                ("eth-execution-payload-value", "12345"),
            ],
            proposal.to_ssz().to_vec(),
        );
        let data: Value = serde_json::from_slice(&proposal.to_json()).expect("JSON");
        let json = json!({ "version": "fulu", "execution_payload_blinded": blinded == "true",
                           "execution_payload_value": "12345", "consensus_block_value": "7", "data": data });
        let path = "/eth/v3/validator/blocks/{slot}";
        let in_ssz = Node::start(Router::new().route(path, get(|| async { ssz }))).await;
        let in_json = Node::start(Router::new().route(path, get(|| async { axum::Json(json) }))).await;
        for node in [in_ssz, in_json] {
            let client = client([node.url()]);
            let reveal = SignatureBytes([1; 96]);
            let produced =
                client.produce_block(Preset::Minimal, Slot(9), reveal, None, 0).await.expect("a block");
            assert_eq!(produced.proposal.block_root(), proposal.block_root());
            assert_eq!(produced.proposal.to_ssz(), proposal.to_ssz());
            assert_eq!(produced.payload_value_wei, Some(12345));
            let requested = node.request_lines().remove(0);
            assert_eq!(
                requested,
                format!("GET /eth/v3/validator/blocks/9?randao_reveal={reveal}&builder_boost_factor=0")
            );
            client
                .produce_block(Preset::Minimal, Slot(10), reveal, None, 0)
                .await
                .expect_err("a block of another slot is refused");
        }
    }
}

#[tokio::test]
async fn an_ssz_block_without_its_headers_is_refused() {
    let ssz = ([("content-type", "application/octet-stream")], proposal(Slot(9)).to_ssz().to_vec());
    let node = Node::start(Router::new().route("/eth/v3/validator/blocks/9", get(|| async { ssz }))).await;
    let result =
        client([node.url()]).produce_block(Preset::Minimal, Slot(9), SignatureBytes([1; 96]), None, 0).await;
    let text = result.expect_err("its fork is unknown").to_string();
    assert!(text.contains("eth-consensus-version"), "{text}");
}

#[tokio::test]
async fn builders_are_boosted_and_graffiti_set_as_the_caller_says() {
    let node = Node::start(Router::new()).await;
    let (reveal, graffiti) = (SignatureBytes([1; 96]), Graffiti([7; 32]));
    let client = client([node.url()]);
    for boost in [0, 100, u64::MAX] {
        let requested = client.produce_block(Preset::Minimal, Slot(9), reveal, Some(graffiti), boost);
        requested.await.expect_err("no such route");
    }
    let line = |boost: u64| {
        format!(
            "GET /eth/v3/validator/blocks/9?randao_reveal={reveal}&graffiti={graffiti}&builder_boost_factor={boost}"
        )
    };
    assert_eq!(node.request_lines(), [0, 100, u64::MAX].map(line));
}

#[tokio::test]
async fn a_block_of_an_unsupported_fork_is_refused() {
    for (fork, word) in
        [("deneb", "fork deneb is not supported by this version"), ("zeta", "unknown fork"), ("foo", "foo")]
    {
        let data: Value = serde_json::from_slice(&proposal(Slot(9)).to_json()).expect("JSON");
        let json = json!({ "version": fork, "execution_payload_blinded": false, "data": data });
        let ssz = (
            [
                ("content-type", "application/octet-stream"),
                ("eth-consensus-version", fork),
                ("eth-execution-payload-blinded", "false"),
            ],
            proposal(Slot(9)).to_ssz().to_vec(),
        );
        let path = "/eth/v3/validator/blocks/9";
        let in_ssz = Node::start(Router::new().route(path, get(|| async { ssz }))).await;
        let in_json = Node::start(Router::new().route(path, get(|| async { axum::Json(json) }))).await;
        for node in [in_ssz, in_json] {
            let client = client([node.url()]);
            let produced = client.produce_block(Preset::Minimal, Slot(9), SignatureBytes([1; 96]), None, 0);
            let text = produced.await.expect_err("not guessed").to_string();
            assert!(text.contains(fork) && text.contains(word), "{text}");
            assert!(text.ends_with("; upgrade Phalanx"), "{text}");
        }
    }
}

/// The most blobs that Fulu was designed for, in the encoding that all beacon nodes prefer for blocks.
#[tokio::test]
async fn a_block_with_seventy_two_blobs_is_read_and_published() {
    let proposal = proposal_with_blobs(Slot(9), 72);
    let headers = [
        ("content-type", "application/octet-stream"),
        ("eth-consensus-version", "fulu"),
        ("eth-execution-payload-blinded", "false"),
    ];
    let ssz = proposal.to_ssz().to_vec();
    let routes = Router::new()
        .route("/eth/v3/validator/blocks/9", get(move || async move { (headers, ssz) }))
        .route("/eth/v2/beacon/blocks", post(|| async {}));
    let node = Node::start(routes).await;
    let with_long_timeouts = Duration::from_secs(60);
    let limits = ClientConfig {
        block_timeout: with_long_timeouts,
        submit_timeout: with_long_timeouts,
        ..config([node.url()])
    };
    let client = client_with(limits);
    let produced = client.produce_block(Preset::Minimal, Slot(9), SignatureBytes([1; 96]), None, 0);
    let produced = produced.await.expect("it is read").proposal;
    assert!(produced == proposal, "the same block");
    let signed = produced.sign(SignatureBytes([3; 96]));
    client.submit_block(&signed, soon()).await.expect("it is taken");
    assert!(node.requests()[1].body == signed.to_ssz(), "the same block");
}
