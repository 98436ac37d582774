//! The validator API is no open proxy: what never reaches the beacon node, and what still does.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::backend::Api;
use crate::node::client;
use crate::server_routes::agreeable;

const QUERY: &str = "GET /eth/v1/beacon/states/head/finality_checkpoints";
const SUBMISSION: &str = "POST /eth/v1/beacon/pool/bls_to_execution_changes";
const LOCAL: &str = "host: 127.0.0.1:3600";
const BROWSER: &str = "user-agent: Mozilla/5.0";

/// Sends a request and returns the response status. The request is written by hand, because an HTTP client would normalise its path.
async fn status(api: &Api, request: &str, headers: &[&str]) -> u16 {
    let headers = headers.join("\r\n");
    let request = format!("{request} HTTP/1.1\r\n{headers}\r\nconnection: close\r\n\r\n");
    let mut stream = TcpStream::connect(api.address).await.expect("it listens");
    stream.write_all(request.as_bytes()).await.expect("it reads");
    let mut response = String::new();
    stream.read_to_string(&mut response).await.expect("it answers");
    response.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a status")
}

#[tokio::test]
async fn no_request_of_a_web_page_is_served_or_forwarded() {
    let node = agreeable().await;
    let api = Api::start(client([node.url()])).await;
    for request in [QUERY, SUBMISSION, "GET /eth/v1/node/syncing", "POST /eth/v1/validator/duties/sync/1"] {
        for headers in [
            [LOCAL, "origin: http://other.example"],
            [LOCAL, "origin: null"],
            [LOCAL, "origin: http://127.0.0.1:3600"],
            [LOCAL, "sec-fetch-site: cross-site"],
            ["host: rebound.example:3600", BROWSER],
            ["host: 127.0.0.1.rebound.example", BROWSER],
        ] {
            assert_eq!(status(&api, request, &headers).await, 403, "{request} {headers:?}");
        }
    }
    assert_eq!(node.request_lines(), [""; 0]);
}

#[tokio::test]
async fn clients_use_any_host_name_and_an_operator_may_type_the_address_into_a_browser() {
    let node = agreeable().await;
    let api = Api::start(client([node.url()])).await;
    for headers in [
        &["host: charon:3600", "user-agent: Lighthouse/v8.0.1"][..],
        &["host: phalanx.example.org", "sec-fetch-mode: cors"],
        &[LOCAL, BROWSER, "sec-fetch-site: none"],
        &["host: [::1]:3600", BROWSER],
        &["host: localhost:3600", BROWSER],
    ] {
        assert_eq!(status(&api, QUERY, headers).await, 200, "{headers:?}");
    }
    assert_eq!(node.request_lines(), [QUERY; 5]);
}

#[tokio::test]
async fn no_other_spelling_of_a_path_gets_past_the_routes() {
    let node = agreeable().await;
    let api = Api::start(client([node.url()])).await;
    for path in [
        "/eth/v1/validator\\prepare_beacon_proposer",
        "/eth/v1/%76alidator/prepare_beacon_proposer",
        "/eth/v1/validator%2Fprepare_beacon_proposer",
        "/eth/v1//validator/prepare_beacon_proposer",
        "//eth/v1/validator/prepare_beacon_proposer",
        "/eth/v1/validator;a/prepare_beacon_proposer",
        "/eth/v1/./validator/prepare_beacon_proposer",
        "/eth/v1/beacon/rewards/attestations/..",
        "/eth/v2/beacon/blocks/",
        "*",
    ] {
        for method in ["GET", "POST"] {
            assert_eq!(status(&api, &format!("{method} {path}"), &[LOCAL]).await, 400, "{method} {path}");
        }
    }
    assert_eq!(node.request_lines(), [""; 0]);
}

#[tokio::test]
async fn other_methods_and_unlisted_posts_are_not_forwarded() {
    let node = agreeable().await;
    let api = Api::start(client([node.url()])).await;
    for method in ["DELETE", "PUT", "PATCH", "OPTIONS", "TRACE"] {
        for path in ["/prysm/v1/node/trusted_peers/a", "/eth/v1/validator/prepare_beacon_proposer"] {
            assert_eq!(status(&api, &format!("{method} {path}"), &[LOCAL]).await, 405, "{method} {path}");
        }
    }
    for path in [
        "/lighthouse/add_peer",
        "/eth/v1/node/syncing",
        "/eth/v1/Validator/prepare_beacon_proposer",
        "/eth/v1/beacon/rewards/attestations",
        "/eth/v1/beacon/rewards/attestations/3/more",
    ] {
        assert_eq!(status(&api, &format!("POST {path}"), &[LOCAL]).await, 404, "{path}");
    }
    assert_eq!(node.request_lines(), [""; 0]);
}

#[tokio::test]
async fn queries_and_messages_that_no_share_signs_are_forwarded() {
    let node = agreeable().await;
    let api = Api::start(client([node.url()])).await;
    let requests = [
        "GET /eth/v1/beacon/headers?parent_root=0xAB&a=%2F",
        "HEAD /eth/v1/node/health",
        "POST /eth/v1/beacon/states/head/validator_balances",
        "POST /eth/v1/beacon/states/0xAb12/validator_identities",
        "POST /eth/v1/beacon/states/7/builders",
        "POST /eth/v1/beacon/rewards/attestations/3",
        "POST /eth/v1/beacon/rewards/sync_committee/head",
        "POST /eth/v1/beacon/pool/attester_slashings",
        "POST /eth/v2/beacon/pool/attester_slashings",
        "POST /eth/v1/beacon/pool/proposer_slashings",
        SUBMISSION,
        "POST /eth/v1/beacon/execution_payload_bids",
        "POST /nimbus/v1/timesync",
        "POST /prysm/validators/performance",
        "POST /prysm/v1/validators/performance",
    ];
    for request in requests {
        assert_eq!(status(&api, request, &[LOCAL]).await, 200, "{request}");
    }
    assert_eq!(node.request_lines(), requests);
}
