//! Exits go to every beacon node. An exit that has already happened counts as success.

use axum::Router;
use axum::http::StatusCode;
use axum::routing::post;
use eth::{Epoch, SignatureBytes, SignedVoluntaryExit, ValidatorIndex, VoluntaryExit};
use serde_json::{Value, json};

use crate::node::{Node, client, unused_address};

const EXITS: &str = "/eth/v1/beacon/pool/voluntary_exits";

fn exit() -> SignedVoluntaryExit {
    let message = VoluntaryExit { epoch: Epoch(7), validator_index: ValidatorIndex(4) };
    SignedVoluntaryExit { message, signature: SignatureBytes([3; 96]) }
}

async fn refusing(status: StatusCode, message: &str) -> Node {
    let body = json!({ "code": status.as_u16(), "message": message }).to_string();
    Node::start(Router::new().route(EXITS, post(move || async move { (status, body) }))).await
}

#[tokio::test]
async fn an_exit_is_submitted_alone() {
    let node = Node::start(Router::new().route(EXITS, post(|| async {}))).await;
    client([unused_address().await, node.url()]).submit_exit(&exit()).await.expect("one took it");
    let body: Value = serde_json::from_slice(&node.requests()[0].body).expect("JSON");
    assert_eq!(body, json!(exit()));
}

#[tokio::test]
async fn an_exit_that_is_known_or_has_happened_counts_as_success() {
    for (status, message) in [
        (StatusCode::BAD_REQUEST, "VOLUNTARY_EXIT_ERROR_ALREADY_EXISTS"),
        (StatusCode::BAD_REQUEST, "VOLUNTARY_EXIT_ERROR_ALREADY_EXITED"),
        (StatusCode::BAD_REQUEST, "invalid exit: AlreadyInitiatedExit(4)"),
        (StatusCode::INTERNAL_SERVER_ERROR, "validator with index 4 has already submitted an exit"),
    ] {
        let node = refusing(status, message).await;
        client([unused_address().await, node.url()]).submit_exit(&exit()).await.expect(message);
    }
}

#[tokio::test]
async fn an_exit_that_all_endpoints_refuse_fails_with_the_reason() {
    let node = refusing(StatusCode::BAD_REQUEST, "VOLUNTARY_EXIT_ERROR_EARLY_EPOCH").await;
    let text = client([node.url()]).submit_exit(&exit()).await.expect_err("too early").to_string();
    assert!(text.contains("EARLY_EPOCH"), "{text}");
}

#[tokio::test]
async fn after_a_rejection_in_unknown_words_the_chain_decides() {
    let mut of_another = exit();
    of_another.message.validator_index = ValidatorIndex(5);
    for (pooled, listed_index, status, is_success) in [
        (of_another, "4", "active_exiting", true),
        (of_another, "4", "withdrawal_done", true),
        (exit(), "4", "active_ongoing", true),
        (of_another, "4", "active_ongoing", false),
        (of_another, "4", "pending_queued", false),
        (of_another, "5", "active_exiting", false),
    ] {
        let validator = json!({
            "pubkey": eth::PublicKeyBytes([1; 48]), "withdrawal_credentials": eth::Root::ZERO, "effective_balance": "1", "slashed": false,
            "activation_eligibility_epoch": "0", "activation_epoch": "0", "exit_epoch": "9", "withdrawable_epoch": "9",
        });
        let listed = json!({ "data": [{ "index": listed_index, "balance": "1", "status": status, "validator": validator }] });
        let pool = post(async || (StatusCode::BAD_REQUEST, "no"))
            .get(async move || axum::Json(json!({ "data": [pooled] })));
        let routes = Router::new()
            .route(EXITS, pool)
            .route("/eth/v1/beacon/states/head/validators", post(async move || axum::Json(listed)));

        let node = Node::start(routes).await;
        assert_eq!(
            client([node.url()]).submit_exit(&exit()).await.is_ok(),
            is_success,
            "{listed_index} is {status}"
        );
    }
}
