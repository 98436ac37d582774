//! Long lists pass a proxy that limits the size of requests.

use axum::Router;
use axum::http::StatusCode;
use axum::routing::post;
use beacon::Error;
use beacon::api::ProposerPreparation;
use beacon::client::Subscription;
use bytes::Bytes;
use eth::{
    Address, Epoch, Fork, PublicKeyBytes, SignatureBytes, SignedValidatorRegistration, SingleAttestation,
    ValidatorIndex,
};
use serde_json::{Value, json};

use crate::node::{Node, client};

/// A beacon node that gets requests to this path only up to the limit.
async fn behind_proxy(path: &str, limit: usize, response: fn(Value) -> (StatusCode, Value)) -> Node {
    let route = move |body: Bytes| async move {
        if body.len() > limit {
            return (StatusCode::PAYLOAD_TOO_LARGE, "<html>413</html>".to_owned());
        }
        let (status, response) = response(serde_json::from_slice(&body).expect("JSON"));
        (status, response.to_string())
    };
    Node::start(Router::new().route(path, post(route))).await
}

fn accept(_: Value) -> (StatusCode, Value) {
    (StatusCode::OK, json!({ "data": [], "dependent_root": eth::Root::ZERO, "execution_optimistic": false }))
}

fn passed(node: &Node, limit: usize) -> Vec<Value> {
    let bodies = node.requests().into_iter().filter(|request| request.body.len() <= limit);
    let bodies = bodies.map(|request| serde_json::from_slice::<Value>(&request.body).expect("JSON"));
    bodies.flat_map(|body| body.get("ids").unwrap_or(&body).as_array().expect("a list").clone()).collect()
}

fn registrations(count: usize) -> Vec<SignedValidatorRegistration> {
    vec![
        SignedValidatorRegistration { message: Default::default(), signature: SignatureBytes([3; 96]) };
        count
    ]
}

#[tokio::test]
async fn every_kind_of_list_arrives_whole_and_once() {
    const LIMIT: usize = 1_000;
    let indices: Vec<ValidatorIndex> = (0..301).map(ValidatorIndex).collect();
    let each = || indices.iter().copied();
    for path in [
        "v1/validator/register_validator",
        "v1/validator/prepare_beacon_proposer",
        "v1/validator/sync_committee_subscriptions",
        "v2/beacon/pool/attestations",
        "v1/beacon/states/head/validators",
        "v1/validator/duties/attester/1",
        "v1/validator/duties/sync/1",
        "v1/validator/liveness/1",
    ] {
        let node = behind_proxy(&format!("/eth/{path}"), LIMIT, accept).await;
        let client = client([node.url()]);
        let is_done = match path.split('/').rev().find(|word| *word != "1").expect("a name") {
            "register_validator" => client.register_validators(&registrations(indices.len())).await.is_ok(),
            "prepare_beacon_proposer" => {
                let one =
                    |validator_index| ProposerPreparation { validator_index, fee_recipient: Address::ZERO };
                client.prepare_beacon_proposer(&each().map(one).collect::<Vec<_>>()).await[0].1.is_ok()
            }
            "sync_committee_subscriptions" => {
                let one = |validator_index| Subscription::SyncMember {
                    until_epoch: Epoch(1),
                    validator_index,
                    sync_committee_indices: Vec::new(),
                };
                client.subscribe_at(0, &each().map(one).collect::<Vec<_>>()).await.is_ok()
            }
            "attestations" => {
                let one = |attester_index| SingleAttestation { attester_index, ..Default::default() };
                client.submit_attestations(Fork::Fulu, &each().map(one).collect::<Vec<_>>()).await.is_ok()
            }
            "validators" => {
                client.validators_by_pubkey(&vec![PublicKeyBytes([1; 48]); indices.len()]).await.is_ok()
            }
            "attester" => client.attester_duties(Epoch(1), &indices).await.is_ok(),
            "sync" => client.sync_duties(Epoch(1), &indices).await.is_ok(),
            _ => client.liveness(Epoch(1), &indices).await.is_ok(),
        };
        assert_eq!((is_done, passed(&node, LIMIT).len()), (true, indices.len()), "{path}");
    }
}

#[tokio::test]
async fn no_request_exceeds_the_default_limit_of_nginx() {
    let node = behind_proxy("/eth/v1/validator/register_validator", 1 << 20, accept).await;
    client([node.url()]).register_validators(&registrations(3_000)).await.expect("all are accepted");
    assert_eq!((node.requests().len(), passed(&node, 1 << 20).len()), (3, 3_000));
}

#[tokio::test]
async fn refused_items_keep_their_positions_in_the_whole_list() {
    let refuse_odd = |body: Value| {
        let is_odd = |item: &Value| ["1", "3", "5", "7"].iter().any(|odd| item["attester_index"] == *odd);
        let odd = body.as_array().expect("a list").iter().enumerate().filter(|(_, item)| is_odd(item));
        let failures: Vec<Value> =
            odd.map(|(index, _)| json!({ "index": index, "message": "bad" })).collect();
        let status = if failures.is_empty() { StatusCode::OK } else { StatusCode::BAD_REQUEST };
        (status, json!({ "code": 400, "message": "some failed", "failures": failures }))
    };
    let node = behind_proxy("/eth/v2/beacon/pool/attestations", 2_000, refuse_odd).await;
    let one = |index| SingleAttestation { attester_index: ValidatorIndex(index), ..Default::default() };
    let result =
        client([node.url()]).submit_attestations(Fork::Fulu, &(0..11).map(one).collect::<Vec<_>>()).await;
    let Err(Error::Rejected { failures, .. }) = result else { panic!("{result:?}") };
    assert_eq!(failures.iter().map(|failure| failure.index).collect::<Vec<_>>(), [1, 3, 5, 7]);
}

#[tokio::test]
async fn a_limit_below_one_item_is_named_after_few_requests() {
    let node = behind_proxy("/eth/v1/validator/register_validator", 10, accept).await;
    let error = client([node.url()]).register_validators(&registrations(64)).await.expect_err("none passes");
    assert!(error.to_string().contains("client_max_body_size"), "{error}");
    assert_eq!(node.requests().len(), 7);
}

#[tokio::test]
async fn validators_are_requested_by_get_if_a_proxy_forbids_post() {
    let route = post(|| async { StatusCode::FORBIDDEN }).get(|| async { r#"{"data":[]}"# });
    let node = Node::start(Router::new().route("/eth/v1/beacon/states/head/validators", route)).await;
    client([node.url()]).validators_by_pubkey(&[PublicKeyBytes([1; 48])]).await.expect("an answer");
    assert!(node.request_lines()[1].starts_with("GET"), "{:?}", node.request_lines());
}
