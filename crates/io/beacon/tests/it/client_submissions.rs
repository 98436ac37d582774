//! Tests that submissions go to every endpoint, and that their rejections of individual items are combined.

use axum::Router;
use axum::http::StatusCode;
use axum::routing::{get, post};
use beacon::Error;
use beacon::client::Subscription;
use eth::{CommitteeIndex, Epoch, Fork, SingleAttestation, Slot, SyncCommitteePosition, ValidatorIndex};
use serde_json::{Value, json};

use crate::node::{Node, client, ranking, unused_address};

const POOL: &str = "/eth/v2/beacon/pool/attestations";

fn refusing(failures: Value) -> Router {
    let body = json!({ "code": 400, "message": "some failed", "failures": failures }).to_string();
    Router::new().route(POOL, post(|| async { (StatusCode::BAD_REQUEST, body) }))
}

fn unsent(failures: Value) -> Router {
    let body = json!({ "code": 500, "message": "failed broadcast", "failures": failures }).to_string();
    Router::new().route(POOL, post(|| async { (StatusCode::INTERNAL_SERVER_ERROR, body) }))
}

fn accepting() -> Router {
    Router::new().route(POOL, post(|| async {}))
}

fn attestations() -> Vec<SingleAttestation> {
    (0..3)
        .map(|index| SingleAttestation { attester_index: ValidatorIndex(index), ..Default::default() })
        .collect()
}

#[tokio::test]
async fn a_submission_succeeds_if_one_endpoint_accepts_it() {
    let (first, second) = (Node::start(accepting()).await, Node::start(accepting()).await);
    let client = client([unused_address().await, first.url(), second.url()]);
    client.submit_attestations(Fork::Fulu, &attestations()).await.expect("one took it");
    let requests = [first.requests(), second.requests()].concat();
    assert!(!requests.is_empty());
    for request in requests {
        assert_eq!(request.headers["eth-consensus-version"], "fulu");
        let body: Value = serde_json::from_slice(&request.body).expect("JSON");
        assert_eq!(body[2]["attester_index"], "2");
    }
}

#[tokio::test]
async fn all_endpoints_are_tried_even_after_a_success() {
    let (first, second) = (Node::start(accepting()).await, Node::start(accepting()).await);
    let client = client([first.url(), second.url()]);
    client.submit_attestations(Fork::Fulu, &attestations()).await.expect("one took it");
    // The other one gets it in the background.
    let both_requested = async {
        while first.request_lines().is_empty() || second.request_lines().is_empty() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(10), both_requested).await.expect("both were asked");
}

#[tokio::test]
async fn refused_items_are_named_by_their_position() {
    let node = Node::start(refusing(json!([{ "index": 1, "message": "bad signature" }]))).await;
    let result = client([node.url()]).submit_attestations(Fork::Fulu, &attestations()).await;
    let Err(Error::Rejected { failures, .. }) = result else { panic!("{result:?}") };
    assert_eq!(
        failures.iter().map(|item| (item.index, item.message.as_str())).collect::<Vec<_>>(),
        [(1, "bad signature")]
    );
}

#[tokio::test]
async fn an_already_known_item_counts_as_accepted() {
    let known = json!([{ "index": 0, "message": "PriorAttestationKnown" }, { "index": 2, "message": "ATTESTATION_ALREADY_KNOWN" }]);
    let node = Node::start(refusing(known)).await;
    client([node.url()]).submit_attestations(Fork::Fulu, &attestations()).await.expect("a peer was faster");
}

#[tokio::test]
async fn items_that_could_not_be_broadcast_are_not_refused() {
    let node = Node::start(unsent(json!([{ "index": 1, "message": "could not broadcast" }]))).await;
    let result = client([node.url()]).submit_attestations(Fork::Fulu, &attestations()).await;
    assert!(matches!(result, Err(Error::Failed { .. })), "{result:?}");
    let node = Node::start(unsent(json!([{ "index": 1, "message": "PriorAttestationKnown" }]))).await;
    client([node.url()]).submit_attestations(Fork::Fulu, &attestations()).await.expect("a peer was faster");
}

/// Some beacon nodes return 500 for a submission that another node of the cluster sent first.
#[tokio::test]
async fn a_node_that_knows_every_refused_item_stays_healthy() {
    let named = |router: Router, name: &'static str| {
        let version = get(move || async move { json!({ "data": { "version": name } }).to_string() });
        Node::start(router.route("/eth/v1/node/version", version))
    };
    let known = unsent(json!([{ "index": 1, "message": "PriorAttestationKnown" }]));
    let first = named(known, "first").await;
    // It refuses the submission, but is healthy.
    let second = named(refusing(json!([{ "index": 1, "message": "bad signature" }])), "second").await;
    let client = client([first.url(), second.url()]);
    client.submit_attestations(Fork::Fulu, &attestations()).await.expect("a peer was faster");
    assert_eq!(client.version().await.expect("an answer"), "first");
}

#[tokio::test]
async fn subscriptions_are_sent_as_the_api_defines_and_never_as_an_empty_list() {
    let node = Node::start(Router::new().route("/eth/v1/validator/{list}", post(|| async {}))).await;
    let (client, validator_index) = (client([node.url()]), ValidatorIndex(12));
    let aggregator = Subscription::Attester {
        slot: Slot(9),
        validator_index,
        committee_index: CommitteeIndex(1),
        committees_at_slot: 4,
        is_aggregator: true,
    };
    let sync_committee_indices = vec![SyncCommitteePosition(3)];
    let member = Subscription::SyncMember { until_epoch: Epoch(8), validator_index, sync_committee_indices };
    for list in [vec![], vec![aggregator], vec![member]] {
        client.subscribe_at(0, &list).await.expect("it takes it");
    }
    let paths = ["beacon_committee_subscriptions", "sync_committee_subscriptions"];
    assert_eq!(node.request_lines(), paths.map(|list| format!("POST /eth/v1/validator/{list}")));
    let sent =
        |request: usize| serde_json::from_slice::<Value>(&node.requests()[request].body).expect("JSON");
    let expected = json!([{
        "validator_index": "12", "committee_index": "1", "committees_at_slot": "4", "slot": "9", "is_aggregator": true
    }]);
    assert_eq!(sent(0), expected);
    assert_eq!(
        sent(1),
        json!([{ "validator_index": "12", "sync_committee_indices": ["3"], "until_epoch": "8" }])
    );
}

#[tokio::test]
async fn the_reserve_ends_a_submission_only_by_accepting_it_while_no_preferred_endpoint_is_reachable() {
    let (busy, stale) = (Node::start(unsent(json!([]))).await, Node::start(accepting()).await);
    let forked = Node::start(refusing(json!([{ "index": 1, "message": "unknown head block" }]))).await;
    let submit = async |preferred, reserve: &Node| {
        let client = client([preferred, reserve.url()]);
        client.rank(ranking(&[0], &[1]));
        client.submit_attestations(Fork::Fulu, &attestations()).await
    };
    assert!(submit(busy.url(), &stale).await.expect_err("it is sent again").is_accepted_in_reserve());
    assert!(matches!(submit(busy.url(), &forked).await, Err(Error::Failed { .. })));
    submit(unused_address().await, &stale).await.expect("there is no other");
}
