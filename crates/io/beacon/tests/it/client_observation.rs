//! What the client downloads to check inclusion and earnings.

use axum::extract::Path;
use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use eth::{Address, Epoch, Root, Slot};
use serde_json::{Value, json};

use crate::node::{Node, client};

const BLINDED: &str = "/eth/v1/beacon/blinded_blocks";
const FULL: &str = "/eth/v2/beacon/blocks";

/// Serves blocks under `path`. Slot 6 is empty. A block that is requested by its root has different sync committee bits, so that a test can
/// distinguish a cached response from a new one.
fn blocks(path: &str, payload_field: &'static str) -> Router {
    let block = move |Path(id): Path<String>| async move {
        let (slot, bits) = id.parse().map_or((5, "0x02"), |slot| (slot, "0x01"));
        if slot == 6 {
            return Err(StatusCode::NOT_FOUND);
        }

        let body = json!({
            "attestations": [], "voluntary_exits": [], "sync_aggregate": { "sync_committee_bits": bits },
            payload_field: { "fee_recipient": Address::ZERO }, "blob_kzg_commitments": [],
        });
        let message =
            json!({ "slot": Slot(slot), "proposer_index": "1", "state_root": Root([1; 32]), "body": body });
        Ok(Json(json!({ "data": { "message": message } })))
    };
    Router::new().route(&format!("{path}/{{id}}"), get(block))
}

/// Whether slots 5, 6 and 7 have a block.
async fn read_three_slots(node: &Node) -> Vec<bool> {
    let client = client([node.url()]);
    let mut found = Vec::new();
    for slot in 5..=7 {
        found.push(client.contents_if_shown(Slot(slot)).await.expect("a response").is_some());
    }
    found
}

#[tokio::test]
async fn blocks_are_read_blinded_also_after_an_empty_slot() {
    let node =
        Node::start(blocks(BLINDED, "execution_payload_header").merge(blocks(FULL, "execution_payload")))
            .await;

    assert_eq!(read_three_slots(&node).await, [true, false, true]);
    let expected = [(BLINDED, 5), (BLINDED, 6), (FULL, 6), (BLINDED, 7)];
    assert_eq!(node.request_lines(), expected.map(|(path, slot)| format!("GET {path}/{slot}")));
}

#[tokio::test]
async fn a_beacon_node_that_refuses_blinded_blocks_is_queried_for_full_ones() {
    for code in [400, 403, 404, 500, 501] {
        let status = StatusCode::from_u16(code).expect("a status");
        let rejection = Router::new().route(&format!("{BLINDED}/{{id}}"), get(status));
        let node = Node::start(rejection.merge(blocks(FULL, "execution_payload"))).await;

        assert_eq!(read_three_slots(&node).await, [true, false, true], "{code}");
        assert_eq!(node.request_lines().last(), Some(&format!("GET {FULL}/7")));
        assert!(!node.request_lines().contains(&format!("GET {BLINDED}/7")), "{code}");
    }
}

#[tokio::test]
async fn the_full_block_is_tried_after_every_third_rate_limit_in_a_row() {
    for status in [StatusCode::TOO_MANY_REQUESTS, StatusCode::SERVICE_UNAVAILABLE] {
        let limited =
            |path| Router::new().route(&format!("{path}/{{id}}"), get((status, [("retry-after", "1")])));
        for (full_route, expected) in [
            (blocks(FULL, "execution_payload"), &[BLINDED, BLINDED, BLINDED, FULL, FULL, FULL, FULL][..]),
            (limited(FULL), &[BLINDED, BLINDED, BLINDED, FULL, BLINDED, BLINDED, BLINDED, FULL]),
        ] {
            let node = Node::start(limited(BLINDED).merge(full_route)).await;
            let client = client([node.url()]);
            for _ in 0..6 {
                _ = client.contents_if_shown(Slot(5)).await;
            }

            let expected = Vec::from_iter(expected.iter().map(|path| format!("GET {path}/5")));
            assert_eq!(node.request_lines(), expected, "{status}");
        }
    }
}

#[tokio::test]
async fn earnings_reuse_the_bits_of_a_block_but_not_for_another_block_of_its_slot() {
    // A block's state root equals its root.
    async fn header(Path(root): Path<Root>) -> Json<Value> {
        let message =
            json!({ "slot": "5", "proposer_index": "1", "parent_root": Root([0; 32]), "state_root": root });
        Json(json!({ "data": { "header": { "message": message } } }))
    }
    let headers = Router::new().route("/eth/v1/beacon/headers/{id}", get(header));
    let node = Node::start(blocks(BLINDED, "execution_payload_header").merge(headers)).await;
    let client = client([node.url()]);
    client.contents_if_shown(Slot(5)).await.expect("a response");
    let source = client.reward_sources().pop().expect("a healthy beacon node");

    let same_block = source.sync_bits(Root([1; 32])).await.expect("a response");
    let other_block = source.sync_bits(Root([2; 32])).await.expect("a response");

    assert_eq!((&same_block[..2], &other_block[..2]), (&[true, false][..], &[false, true][..]));
    assert_eq!(node.request_lines().iter().filter(|line| line.contains(BLINDED)).count(), 2);
}

#[tokio::test]
async fn the_sync_committee_is_read_once_per_epoch() {
    let committee = Json(json!({ "data": { "validators": ["4", "2"] } }));
    let node =
        Node::start(Router::new().route("/eth/v1/beacon/states/head/sync_committees", get(committee))).await;
    let client = client([node.url()]);

    for epoch in [3, 3, 4, 4] {
        assert_eq!(client.sync_committee(Epoch(epoch)).await.expect("a response").len(), 2);
    }
    assert_eq!(node.request_lines().len(), 2);
}
