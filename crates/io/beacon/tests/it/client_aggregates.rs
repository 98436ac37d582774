//! Aggregates from beacon nodes, checked against the request, and the submission of signed ones.

use axum::Router;
use axum::http::StatusCode;
use axum::routing::{get, post};
use beacon::{Client, Error};
use eth::{
    Attestation, AttestationData, CommitteeIndex, Container, Fork, Preset, Root, SignatureBytes, Slot,
};
use serde_json::{Value, json};

use crate::node::{Node, client};
use crate::samples::{aggregate, signed_aggregates};

const GET: &str = "/eth/v2/validator/aggregate_attestation";
const SUBMIT: &str = "/eth/v2/validator/aggregate_and_proofs";

async fn node_responding(version: &str, data: &Attestation) -> Node {
    let response = json!({ "version": version, "data": data });
    Node::start(Router::new().route(GET, get(|| async { axum::Json(response) }))).await
}

async fn send_request(client: &Client) -> Result<Attestation, Error> {
    client.aggregate(Preset::Minimal, Slot(5), vote().root(), CommitteeIndex(3), |_| 0).await
}

fn vote() -> AttestationData {
    *aggregate(Slot(5), CommitteeIndex(3)).data()
}

#[tokio::test]
async fn the_requested_aggregate_is_accepted() {
    let expected = aggregate(Slot(5), CommitteeIndex(3));
    for version in ["electra", "fulu"] {
        let node = node_responding(version, &expected).await;
        assert_eq!(send_request(&client([node.url()])).await.expect("an answer"), expected);
        let root: Root = vote().root();
        assert_eq!(
            node.request_lines(),
            [format!("GET {GET}?attestation_data_root={root}&slot=5&committee_index=3")]
        );
    }
}

#[tokio::test]
async fn another_aggregate_is_refused_and_the_next_node_is_tried() {
    let of = |bits: &[bool], data| {
        Attestation::of_committee(Preset::Minimal, CommitteeIndex(3), bits, data, SignatureBytes([1; 96]))
            .expect("a committee of the preset")
    };
    let expected = aggregate(Slot(5), CommitteeIndex(3));
    for (other, word) in [
        (aggregate(Slot(6), CommitteeIndex(3)), "slot 6"),
        (aggregate(Slot(5), CommitteeIndex(2)), "committee 3"),
        (
            of(&[true], AttestationData { beacon_block_root: Root([9; 32]), ..vote() }),
            "a different attestation",
        ),
        (of(&[false, false], vote()), "without attestations"),
    ] {
        let (wrong, right) =
            (node_responding("fulu", &other).await, node_responding("fulu", &expected).await);
        assert_eq!(
            send_request(&client([wrong.url(), right.url()])).await.expect("the second one's"),
            expected
        );
        let text =
            send_request(&client([wrong.url()])).await.expect_err("there is no other endpoint").to_string();
        assert!(text.contains(word), "{text}");
    }
}

#[tokio::test]
async fn an_aggregate_of_an_unsupported_fork_is_refused() {
    for (version, word) in [("zeta", "unknown fork"), ("deneb", "deneb")] {
        let node = node_responding(version, &aggregate(Slot(5), CommitteeIndex(3))).await;
        let text = send_request(&client([node.url()])).await.expect_err("not guessed").to_string();
        assert!(text.contains(word), "{text}");
    }
}

#[tokio::test]
async fn a_response_larger_than_any_aggregate_is_not_read() {
    let long = || async { " ".repeat((64 << 10) + 1) };
    let node = Node::start(Router::new().route(GET, get(long))).await;
    let text = send_request(&client([node.url()])).await.expect_err("too large").to_string();
    assert!(text.contains("larger than 65536 bytes"), "{text}");
}

#[tokio::test]
async fn a_node_without_such_votes_stays_healthy() {
    let missing = || async { (StatusCode::NOT_FOUND, r#"{"code":404,"message":"no aggregate"}"#) };
    let (first, second) = (
        Node::start(Router::new().route(GET, get(missing))).await,
        node_responding("fulu", &aggregate(Slot(5), CommitteeIndex(3))).await,
    );
    let client = client([first.url(), second.url()]);
    for _ in 0..3 {
        send_request(&client).await.expect("the second one's");
    }
    assert_eq!(first.request_lines().len(), 3, "it stays healthy");
}

#[tokio::test]
async fn signed_aggregates_are_submitted_with_their_fork() {
    let node = Node::start(Router::new().route(SUBMIT, post(|| async {}))).await;
    let client = client([node.url()]);
    client.submit_aggregates(Fork::Fulu, &signed_aggregates(&[1, 2])).await.expect("taken");
    client.submit_aggregates(Fork::Fulu, &[]).await.expect("nothing to do");
    let requests = node.requests();
    assert_eq!(requests.len(), 1);
    assert_eq!(requests[0].headers["eth-consensus-version"], "fulu");
    let body: Value = serde_json::from_slice(&requests[0].body).expect("JSON");
    assert_eq!(body, json!(signed_aggregates(&[1, 2])));
}

#[tokio::test]
async fn known_aggregates_are_accepted_and_invalid_ones_named() {
    let refusing = |failures: Value| {
        let body = json!({ "code": 400, "message": "some failed", "failures": failures }).to_string();
        Router::new().route(SUBMIT, post(|| async { (StatusCode::BAD_REQUEST, body) }))
    };
    let known = json!([{ "index": 0, "message": "AttestationSupersetKnown(0x11)" },
                       { "index": 1, "message": "ATTESTATION_ERROR_AGGREGATOR_ALREADY_KNOWN" }]);
    let node = Node::start(refusing(known)).await;
    client([node.url()])
        .submit_aggregates(Fork::Fulu, &signed_aggregates(&[1, 2]))
        .await
        .expect("a peer was faster");
    let bad = json!([{ "index": 0, "message": "AggregatorAlreadyKnown(1)" },
                     { "index": "1", "message": "InvalidSignature" }]);
    let node = Node::start(refusing(bad)).await;
    let result = client([node.url()]).submit_aggregates(Fork::Fulu, &signed_aggregates(&[1, 2])).await;
    let Err(Error::Rejected { failures, .. }) = result else { panic!("{result:?}") };
    assert_eq!((failures.len(), failures[0].index), (1, 1));
}
