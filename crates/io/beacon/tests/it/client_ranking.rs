//! Tests that the caller's ranking decides which endpoints are queried, and that a hung endpoint does not delay the response.

use std::future::pending;
use std::time::Duration;

use axum::http::StatusCode;
use axum::routing::{MethodRouter, get, post};
use axum::{Json, Router};
use beacon::{Client, ClientConfig, Problem};
use eth::{Attestation, AttestationData, CommitteeIndex, Container, Epoch, Preset, SignatureBytes, Slot};
use serde_json::json;

use crate::node::{Node, client, client_with, config, ranking};

const VERSION: &str = "/eth/v1/node/version";
const AGGREGATE: &str = "/eth/v2/validator/aggregate_attestation";
const NEVER: Duration = Duration::from_secs(3_600);

async fn serving(path: &str, response: MethodRouter) -> Node {
    Node::start(Router::new().route(path, response)).await
}

async fn named(name: &str) -> Node {
    serving(VERSION, get(Json(json!({ "data": { "version": name } })))).await
}

async fn hung() -> Node {
    Node::start(Router::new().fallback(pending::<()>)).await
}

async fn soon<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(60), work).await.expect("no hung endpoint is waited for")
}

#[tokio::test]
async fn the_ranking_sets_the_order_and_only_a_demotion_counts_as_using_a_fallback() {
    let (first, second) = (named("first").await, named("second").await);
    let client = client([first.url(), second.url()]);
    client.set_watched();
    for (order, is_demoted) in [(ranking(&[1, 0], &[]), false), (ranking(&[1], &[0]), true)] {
        client.rank(order);
        assert_eq!(client.version().await.expect("an answer"), "second");
        assert_eq!(client.uses_fallback(), is_demoted);
    }
    for invalid in [ranking(&[], &[0, 1]), ranking(&[0], &[]), ranking(&[0], &[2])] {
        client.rank(invalid);
        assert_eq!(client.positions(), [1, 0]);
    }
}

#[tokio::test]
async fn a_spare_is_queried_after_a_failure_and_not_after_a_404() {
    for (status, is_requested) in [(404, false), (400, false), (401, true), (429, true), (500, true)] {
        let first = serving(VERSION, get(StatusCode::from_u16(status).expect("a status"))).await;
        let spare = named("spare").await;
        let client = client_with(ClientConfig { spares: 1, ..config([first.url(), spare.url()]) });
        assert_eq!(
            (client.version().await.is_ok(), spare.request_lines().len()),
            (is_requested, usize::from(is_requested)),
            "{status}"
        );
    }
}

#[tokio::test]
async fn an_endpoint_that_flaps_moves_back_with_each_failure_and_forward_with_each_response() {
    let synced = json!({ "data": { "head_slot": "5", "sync_distance": "0", "is_syncing": false } });
    let routes = Router::new()
        .route(VERSION, get(StatusCode::BAD_GATEWAY))
        .route("/eth/v1/node/syncing", get(Json(synced)));
    let (flapping, second) = (Node::start(routes).await, named("second").await);
    let client = client([flapping.url(), second.url()]);
    client.set_watched();
    for _ in 0..3 {
        assert_eq!(client.version().await.expect("an answer"), "second");
        assert_eq!((client.positions(), client.uses_fallback()), (vec![1, 0], false));
        client.syncing_at(0).await.expect("it answers");
        assert_eq!(client.positions(), [0, 1]);
    }
    assert!(matches!(client.problem_at(0), Some(Problem::Status { code: 502, .. })));
    assert!(!client.should_warn(0, "fees", true), "its condition will explain that");
}

#[tokio::test]
async fn a_heavy_request_is_at_two_endpoints_at_most_and_a_light_one_at_all() {
    let (first, second, third) = (hung().await, hung().await, named("third").await);
    let endpoints = config([first.url(), second.url(), third.url()]);
    let client = client_with(ClientConfig { hedge_delay: Duration::ZERO, timeout: NEVER, ..endpoints });
    let light = async {
        for _ in 0..5 {
            assert_eq!(soon(client.version()).await.expect("an answer"), "third");
        }
    };
    tokio::select! {
        biased;
        heavy = client.proposer_duties(Epoch(1)) => panic!("two endpoints hang: {heavy:?}"),
        () = light => assert!(third.request_lines().iter().all(|line| line.ends_with(VERSION)), "{:?}", third.request_lines()),
    }
}

#[tokio::test]
async fn attestation_data_may_take_longer_than_the_timeout_only_with_retries() {
    let timeout = Duration::from_millis(100);
    let slow = move || async move {
        tokio::time::sleep(10 * timeout).await;
        Json(json!({ "data": AttestationData::default() }))
    };
    let node = serving("/eth/v1/validator/attestation_data", get(slow)).await;
    let client = client_with(ClientConfig { timeout, ..config([node.url()]) });
    client.attestation_data_at(0, Slot(0), None).await.expect_err("it is too slow");
    client.at(0).attestation_data(Slot(0), None, NEVER).await.expect("it is waited for");
}

/// A beacon node whose aggregate has so many votes.
async fn with_votes(votes: usize) -> Node {
    let bits = [0, 1, 2, 3].map(|position| position < votes);
    let aggregate = Attestation::of_committee(
        Preset::Minimal,
        CommitteeIndex(0),
        &bits,
        AttestationData::default(),
        SignatureBytes([1; 96]),
    );
    let response = json!({ "version": "fulu", "data": aggregate.expect("a committee of the preset") });
    serving(AGGREGATE, get(Json(response))).await
}

async fn votes(client: &Client) -> usize {
    let worth = |aggregate: &Attestation| aggregate.aggregation_bits().iter().filter(|bit| **bit).count();
    let root = AttestationData::default().root();
    worth(
        &soon(client.aggregate(Preset::Minimal, Slot(0), root, CommitteeIndex(0), worth))
            .await
            .expect("an aggregate"),
    )
}

#[tokio::test]
async fn the_fullest_aggregate_of_the_preferred_endpoints_wins() {
    let nodes = [with_votes(1).await, with_votes(3).await, with_votes(2).await, with_votes(4).await];
    let client = client_with(ClientConfig { spares: 1, ..config(nodes.iter().map(Node::url)) });
    assert_eq!(votes(&client).await, 3);
    assert_eq!(nodes[3].request_lines(), [""; 0]);
}

#[tokio::test]
async fn a_hung_endpoints_aggregate_is_awaited_for_the_grace_time_and_not_at_all_if_it_lacks_the_head() {
    let (hung, good) = (hung().await, with_votes(2).await);
    let with_long_timeouts = ClientConfig { timeout: NEVER, ..config([hung.url(), good.url()]) };
    assert_eq!(
        votes(&client_with(ClientConfig { grace: Duration::from_millis(10), ..with_long_timeouts.clone() }))
            .await,
        2
    );
    let client = client_with(with_long_timeouts);
    for position in [0, 1] {
        crate::server_heads::announce(&client, position, "head", position as u8, "");
    }
    client.follow_head(1, eth::Root([1; 32]), false);
    assert_eq!(votes(&client).await, 2);
}

#[tokio::test]
async fn an_endpoint_that_is_known_to_hang_delays_neither_a_404_nor_fee_recipients() {
    let (hung, good) =
        (hung().await, serving("/eth/v1/validator/prepare_beacon_proposer", post(|| async {})).await);
    let endpoints = config([hung.url(), good.url()]);
    let client =
        client_with(ClientConfig { timeout: Duration::from_secs(2), submit_timeout: NEVER, ..endpoints });
    client.syncing_at(0).await.expect_err("it hangs");
    assert_eq!(client.block_if_shown(Slot(9)).await.expect("the other one has answered"), None);
    let responses = soon(client.prepare_beacon_proposer(&[])).await;
    assert!(matches!(responses[..], [(_, Err(Problem::TimedOut(_))), (_, Ok(()))]), "{responses:?}");
}

#[tokio::test]
async fn clients_are_named_by_the_second_version_of_the_request_or_else_by_the_first() {
    let prysm = json!({ "code": "PM", "name": "Prysm", "version": "Unknown", "commit": "Local bu" });
    let with_geth =
        json!({ "beacon_node": prysm, "execution_client": { "code": "GE", "name": "go-ethereum" } });
    let newer = async |data| serving("/eth/v2/node/version", get(Json(json!({ "data": data })))).await;
    let nodes =
        [newer(with_geth).await, newer(json!({ "beacon_node": prysm })).await, named("teku/v25").await];
    let client = client(nodes.iter().map(Node::url));
    for (position, expected) in
        [("Prysm", Some("PM"), Some("go-ethereum")), ("Prysm", Some("PM"), None), ("teku/v25", None, None)]
            .into_iter()
            .enumerate()
    {
        let names = client.clients_at(position).await.expect("an answer");
        let execution = names.execution.as_ref().map(|client| client.name.as_str());
        assert_eq!((names.consensus.name.as_str(), names.consensus.code.as_deref(), execution), expected);
    }
}

#[tokio::test]
async fn a_slow_response_does_not_show_that_the_second_version_of_the_request_is_missing() {
    let first = get(Json(json!({ "data": { "version": "teku/v25" } })));
    let node = Node::start(Router::new().route(VERSION, first).fallback(pending::<()>)).await;
    let client = client_with(ClientConfig { timeout: Duration::from_secs(2), ..config([node.url()]) });
    client.clients_at(0).await.expect_err("the answer is still unknown");
}

#[tokio::test]
async fn a_contradicted_endpoint_gets_only_the_queries_that_name_it() {
    let (failing, forked) =
        (Node::start(Router::new().fallback(StatusCode::BAD_GATEWAY)).await, named("forked").await);
    let client = client([failing.url(), forked.url()]);
    client.rank(beacon::client::Ranking { contradicted: vec![1], ..ranking(&[0], &[1]) });
    client.head_root().await.expect_err("the preferred one fails");
    let api = crate::backend::Api::start(client.clone()).await;
    assert_eq!(api.get("/eth/v1/beacon/states/head/finality_checkpoints").await.status(), 502);
    assert_eq!(forked.request_lines(), [""; 0]);
    assert_eq!(client.at(1).version().await.expect("an answer"), "forked");
    assert_eq!(client.positions(), [0, 1], "it still gets fee recipients");
}

#[tokio::test]
async fn duties_come_from_an_endpoint_with_the_head_also_if_it_announces_that_during_the_request() {
    let duties = json!({ "dependent_root": eth::Root::ZERO, "execution_optimistic": false, "data": [] });
    let with_duties = || serving("/eth/v2/validator/duties/proposer/1", get(Json(duties.clone())));
    let (stale, hung, late) = (with_duties().await, hung().await, with_duties().await);
    let endpoints = config([stale.url(), hung.url(), late.url()]);
    let client =
        client_with(ClientConfig { hedge_delay: Duration::from_millis(10), timeout: NEVER, ..endpoints });
    crate::server_heads::announce(&client, 1, "head", 1, "");
    client.follow_head(1, eth::Root([1; 32]), false);
    let announce = async {
        while hung.request_lines().is_empty() {
            tokio::task::yield_now().await;
        }
        crate::server_heads::announce(&client, 2, "head", 1, "");
    };
    soon(async { tokio::join!(client.proposer_duties(Epoch(1)), announce) }).await.0.expect("duties");
    assert_eq!((stale.request_lines().len(), late.request_lines().len()), (0, 1));
}

#[tokio::test]
async fn the_heads_header_is_requested_first_from_an_endpoint_with_the_followed_head() {
    let (stale, fresh) = (hung().await, hung().await);
    let endpoints = config([stale.url(), fresh.url()]);
    let client = client_with(ClientConfig { hedge_delay: NEVER, timeout: NEVER, ..endpoints });
    crate::server_heads::announce(&client, 1, "head", 1, "");
    client.follow_head(1, eth::Root([1; 32]), false);
    let requested = async {
        while stale.request_lines().is_empty() && fresh.request_lines().is_empty() {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! { _ = client.head() => {}, () = requested => {} }
    assert_eq!((stale.request_lines().len(), fresh.request_lines().len()), (0, 1));
}

#[tokio::test]
async fn the_chain_of_a_spare_is_checked_again_when_it_is_called() {
    let (main, spare) = (named("main").await, named("spare").await);
    let client = client_with(ClientConfig { spares: 1, ..config([main.url(), spare.url()]) });
    client.at(1).version().await.expect("an answer");
    client.rank(beacon::client::Ranking { needs_spares: true, ..ranking(&[1], &[0]) });
    client.version().await.expect("an answer");
    assert_eq!(spare.checks(), 2);
}

#[tokio::test]
async fn attestation_data_is_requested_with_a_committee_only_while_the_endpoint_demands_one() {
    let (demand, demands) = tokio::sync::watch::channel(true);
    let response = move |uri: axum::http::Uri| async move {
        let is_valid = uri.to_string().ends_with("&committee_index=0") == *demands.borrow();
        is_valid.then(|| Json(json!({ "data": AttestationData::default() }))).ok_or(StatusCode::BAD_REQUEST)
    };
    let node = serving("/eth/v1/validator/attestation_data", get(response)).await;
    let client = client([node.url()]);
    for (is_demanded, requests_so_far) in [(true, 2), (true, 3), (false, 5), (false, 6)] {
        demand.send_replace(is_demanded);
        client.attestation_data_at(0, Slot(0), None).await.expect("one of the forms is answered");
        assert_eq!(node.request_lines().len(), requests_so_far);
    }
}
