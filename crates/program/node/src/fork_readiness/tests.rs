//! Runs the Gloas readiness tests against a mock server that responds correctly, incorrectly or with nonsense.

use axum::Router;
use axum::http::{StatusCode, Uri};
use cluster::builders::{Builder, BuilderList};
use diagnosis::forks::Grade;
use eth::{BuilderConfig, Fork, PublicKeyBytes, SignatureBytes, Slot};
use parking_lot::Mutex;
use serde_json::json;

use super::*;
use crate::chain::tests::{chain_of, genesis, local_spec};

const KEY: PublicKeyBytes = PublicKeyBytes([5; 48]);

/// One server that is the beacon node, the trusted builder and the execution client.
struct Scene {
    chain: ChainClient,
    url: Url,
    /// The response to all requests except those for the chain's configuration.
    response: Arc<Mutex<(StatusCode, String)>>,
}

impl Scene {
    async fn scheduling(fork: Fork) -> Scene {
        let response = Arc::new(Mutex::new((StatusCode::OK, String::new())));
        let shared = Arc::clone(&response);
        let respond = move |uri: Uri| {
            std::future::ready(match uri.path() {
                "/eth/v1/beacon/genesis" => (StatusCode::OK, json!({ "data": genesis() }).to_string()),
                "/eth/v1/config/spec" => {
                    (StatusCode::OK, json!({ "data": local_spec(fork).to_api() }).to_string())
                }
                _ => shared.lock().clone(),
            })
        };
        let chain = chain_of(Fork::Gloas, Router::new().fallback(respond)).await;
        let url: Url = chain.config.client.endpoints()[0].parse().expect("a URL");
        let builder =
            Builder { url: url.to_string(), data: b"relay".to_vec(), keys: vec![KEY], trusted_gwei: 1 };
        chain.config.builders.list.send_modify(|list| list.builders = vec![builder]);
        Scene { chain, url, response }
    }

    fn respond(&self, status: u16, body: &str) {
        *self.response.lock() = (StatusCode::from_u16(status).expect("a status"), body.to_owned());
    }

    async fn beacon_node(&self) -> Option<Gap> {
        test_beacon_node(&self.chain.config.client, 0, &self.chain.config.spec).await
    }
}

fn grade(gaps: impl IntoIterator<Item = Gap>) -> Option<Grade> {
    let gap = gaps.into_iter().next()?;
    assert!(!gap.text().contains("nonsense"), "a party's own words reach no alert: {gap:?}");
    Some(gap.grade())
}

#[tokio::test]
async fn a_beacon_node_needs_the_fork_and_its_routes() {
    let outdated = Scene::scheduling(Fork::Fulu).await.beacon_node().await.expect("a gap");
    assert!(outdated.text().contains("has not scheduled Gloas"), "{outdated:?}");
    let scene = Scene::scheduling(Fork::Gloas).await;
    for (status, body, expected) in [
        (200, "", None),
        (404, "nonsense", Some(Grade::Unmet)),
        (400, "", Some(Grade::Unknown)),
        (500, "nonsense", Some(Grade::Unknown)),
        (200, "nonsense", Some(Grade::Unknown)),
    ] {
        scene.respond(status, body);
        assert_eq!(grade(scene.beacon_node().await), expected, "{status} {body}");
    }
}

#[tokio::test]
async fn a_beacon_node_needs_every_fork_ahead() {
    let scene = Scene::scheduling(Fork::Gloas).await;
    let heze = eth::Epoch(u64::MAX - 1);
    let spec = eth::LocalForks::HEZE.with(Fork::Heze, heze).apply(local_spec(Fork::Gloas));

    let gap = test_beacon_node(&scene.chain.config.client, 0, &spec).await;
    assert!(matches!(gap, Some(Gap::BeaconNodeLacksFork(_, Fork::Heze, epoch)) if epoch == heze), "{gap:?}");
}

#[tokio::test]
async fn accepted_preferences_prove_a_beacon_node_that_rejects_the_probe_until_the_route_is_gone() {
    let scene = Scene::scheduling(Fork::Gloas).await;
    let preferences = [eth::SignedProposerPreferences::default()];
    let responses = scene.chain.config.client.submit_proposer_preferences(Fork::Gloas, &preferences).await;
    assert!(matches!(responses[..], [(_, Ok(()))]), "{responses:?}");

    for (status, expected) in
        [(400, None), (500, None), (404, Some(Grade::Unmet)), (400, Some(Grade::Unknown))]
    {
        scene.respond(status, "");
        assert_eq!(grade(scene.beacon_node().await), expected, "{status}");
    }
}

#[tokio::test]
async fn a_beacon_node_that_rejects_an_empty_list_but_not_an_unknown_route_is_ready_before_the_fork() {
    let respond = |uri: Uri| {
        std::future::ready(match uri.path() {
            "/eth/v1/beacon/genesis" => (StatusCode::OK, json!({ "data": genesis() }).to_string()),
            "/eth/v1/config/spec" => {
                (StatusCode::OK, json!({ "data": local_spec(Fork::Gloas).to_api() }).to_string())
            }
            "/eth/v1/validator/proposer_preferences" => {
                (StatusCode::BAD_REQUEST, "No data submitted".to_owned())
            }
            _ => (StatusCode::NOT_FOUND, String::new()),
        })
    };
    let chain = chain_of(Fork::Gloas, Router::new().fallback(respond)).await;
    assert_eq!(test_beacon_node(&chain.config.client, 0, &chain.config.spec).await, None);
}

#[tokio::test]
async fn a_route_that_a_duty_has_missed_is_tested_until_it_is_there() {
    let scene = Scene::scheduling(Fork::Gloas).await;
    let config = &scene.chain.config;
    scene.respond(405, "");
    let builders = BuilderConfig::default();
    let block = config.client.produce_block_v4(&config.spec, Slot(1), SignatureBytes::ZERO, None, &builders);
    block.await.expect_err("the route is missing");
    assert!(scene.beacon_node().await.expect("a gap").text().contains("/eth/v4/validator/blocks"));
    scene.respond(400, "");
    assert!(scene.beacon_node().await.expect("a rejection proves nothing").is_inconclusive());
    scene.respond(200, "");
    assert_eq!(scene.beacon_node().await, None);
}

#[tokio::test]
async fn a_builder_needs_a_registered_key_and_has_to_respond() {
    let scene = Scene::scheduling(Fork::Gloas).await;
    let listing = |status, key| {
        json!({ "data": [{ "index": "0", "status": status, "builder": { "pubkey": key } }] }).to_string()
    };
    for (status, body, of_keys, of_responses) in [
        (200, listing("active", KEY), None, None),
        (200, listing("exited", KEY), Some(Grade::Unmet), None),
        (200, listing("active", PublicKeyBytes([6; 48])), Some(Grade::Unmet), None),
        (200, listing("nonsense", KEY), Some(Grade::Unknown), None),
        (500, "nonsense".to_owned(), Some(Grade::Unknown), Some(Grade::Unknown)),
        (400, String::new(), None, Some(Grade::Unknown)),
        (404, String::new(), None, Some(Grade::Unknown)),
    ] {
        scene.respond(status, &body);
        assert_eq!(grade(builders::test_keys(&scene.chain).await), of_keys, "{status} {body}");
        assert_eq!(
            grade(builders::test_responses(&scene.chain, &Default::default()).await),
            of_responses,
            "{status} {body}"
        );
    }
}

#[tokio::test]
async fn trust_needs_an_execution_client_that_reports_balances() {
    let scene = Scene::scheduling(Fork::Gloas).await;
    let spec = scene.chain.spec();
    let list = scene.chain.config.builders.list();
    assert_eq!(test_execution_client(None, &BuilderList::default(), &spec).await, None);
    assert_eq!(grade(test_execution_client(None, &list, &spec).await), Some(Grade::Unmet));
    for (body, expected) in [
        (r#"{"result":"0x0"}"#, None),
        (r#"{"error":{"code":-32601,"message":"nonsense"}}"#, Some(Grade::Unmet)),
        (r#"{"result":"nonsense"}"#, Some(Grade::Unknown)),
        ("nonsense", Some(Grade::Unknown)),
    ] {
        scene.respond(200, body);
        assert_eq!(grade(test_execution_client(Some(&scene.url), &list, &spec).await), expected, "{body}");
    }
}

#[tokio::test]
async fn a_registration_shows_a_clients_fee_recipient_but_not_its_gas_limit_under_gloas() {
    let chain = Scene::scheduling(Fork::Gloas).await.chain;
    let (key, right) = chain.config.fee_recipients.iter().next().expect("a validator");
    let wrong = eth::Address([0xee; 20]);
    for (fee_recipient, expected) in
        [(wrong, vec![Gap::ClientFeeRecipient(wrong, *right)]), (*right, Vec::new())]
    {
        let sent = eth::ValidatorRegistration { fee_recipient, gas_limit: 1, timestamp: 1, pubkey: key.0 };
        chain.note_client_settings(beacon::server::ClientSettings::Registrations(Some(vec![sent])));
        assert_eq!(chain.client_evidence().gaps(chain.current_slot(), 8), expected);
    }
}
