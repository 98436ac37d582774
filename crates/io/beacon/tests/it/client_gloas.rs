//! Requests that Gloas brings: blocks with a payload of their own, and the votes of its committee.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use axum::routing::{get, post};
use eth::{
    BuilderConfig, BuilderEntry, BuilderPreferencesEntry, Epoch, Fork, PayloadAttestationData,
    PayloadAttestationMessage, Proposal, PublicKeyBytes, Root, SignatureBytes, SignedProposerPreferences,
    Slot, Spec, ValidatorIndex,
};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::backend::spec;
use crate::node::{Node, client};
use crate::samples::{proposal_of_builder, proposal_with_payload};

const BLOCKS: &str = "/eth/v4/validator/blocks/9";
const PUBLISHED: &str = "/eth/v2/beacon/blocks";
const PAYLOADS: &str = "/eth/v1/beacon/execution_payload_envelopes";
const DATA: &str = "/eth/v1/validator/payload_attestation_data";
const REVEAL: SignatureBytes = SignatureBytes([1; 96]);
const BUILDER: &str = "https://builder.example";

fn chain_at(fork: Fork) -> Spec {
    let Spec { preset, genesis, slot_duration_ms, .. } = spec();
    Spec::local(preset, genesis, slot_duration_ms, fork)
}

fn gloas() -> Spec {
    chain_at(Fork::Gloas)
}

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(60)
}

/// Returns a config that queries no builder, and accepts bids from the network with this boost factor.
fn wanting(builder_boost_factor: u64) -> BuilderConfig {
    BuilderConfig { builder_boost_factor, ..BuilderConfig::default() }
}

/// Returns the proposal as two responses: from a beacon node that prefers SSZ, and from one that supports only JSON. Like
/// Caplin's, they also have the flag of the route's previous version.
fn responses(proposal: &Proposal) -> [axum::response::Response; 2] {
    let included = if proposal.blinded() { "false" } else { "true" };
    let headers = [
        ("content-type", "application/octet-stream"),
        ("eth-consensus-version", "gloas"),
        ("eth-execution-payload-included", included),
        ("eth-execution-payload-blinded", "false"),
        ("eth-builder-url", BUILDER),
    ];
    let data: Value = serde_json::from_slice(&proposal.to_json()).expect("JSON");
    let json = json!({ "version": "gloas", "execution_payload_included": !proposal.blinded(),
                       "execution_payload_blinded": false, "consensus_block_value": "7", "data": data });
    let json = ([("eth-builder-url", BUILDER)], axum::Json(json));
    [(headers, proposal.to_ssz().to_vec()).into_response(), json.into_response()]
}

#[tokio::test]
async fn blocks_are_read_in_both_encodings_with_and_without_their_payload() {
    for proposal in [proposal_with_payload(Slot(9)), proposal_of_builder(Slot(9))] {
        for response in responses(&proposal) {
            let response = Arc::new(Mutex::new(Some(response)));
            let once = move || {
                let response = response.lock().expect("no panic").take().expect("asked once");
                async move { response }
            };
            let node = Node::start(Router::new().route(BLOCKS, post(once))).await;
            let client = client([node.url()]);
            let produced = client.produce_block_v4(&gloas(), Slot(9), REVEAL, None, &wanting(0)).await;
            assert_eq!(produced.expect("a block").proposal, proposal);
            let query = format!("randao_reveal={REVEAL}&include_payload=true");
            assert_eq!(node.request_lines(), [format!("POST {BLOCKS}?{query}")]);
            let request = &node.requests()[0];
            let config = r#"{"min_bid":"0","builder_boost_factor":"0","builders":[]}"#;
            assert_eq!(request.body, config, "no builder is asked");
            assert_eq!(request.headers["eth-consensus-version"], "gloas");
        }
    }
}

#[tokio::test]
async fn a_block_request_names_the_fork_of_its_slot() {
    let block = eth::containers::minimal::heze::BeaconBlock { slot: Slot(9), ..Default::default() };
    let proposal = Proposal::new(Fork::Heze, &block).expect("Heze has such blocks");
    let ssz = proposal.to_ssz().to_vec();
    let headers = [
        ("content-type", "application/octet-stream"),
        ("eth-consensus-version", "heze"),
        ("eth-execution-payload-included", "false"),
    ];
    let node = Node::start(Router::new().route(BLOCKS, post(move || async move { (headers, ssz) }))).await;

    let (spec, client) = (chain_at(Fork::Heze), client([node.url()]));
    let produced = client.produce_block_v4(&spec, Slot(9), REVEAL, None, &wanting(0)).await;
    assert_eq!(produced.expect("a block").proposal, proposal);
    assert_eq!(node.requests()[0].headers["eth-consensus-version"], "heze");
}

#[tokio::test]
async fn an_older_beacon_node_is_queried_with_get() {
    let proposal = proposal_with_payload(Slot(9));
    let ssz = proposal.to_ssz().to_vec();
    let headers = [
        ("content-type", "application/octet-stream"),
        ("eth-consensus-version", "gloas"),
        ("eth-execution-payload-included", "true"),
    ];
    let node = Node::start(Router::new().route(BLOCKS, get(move || async move { (headers, ssz) }))).await;
    let client = client([node.url()]);
    let produced = client.produce_block_v4(&gloas(), Slot(9), REVEAL, None, &wanting(100)).await;
    assert_eq!(produced.expect("a block").proposal, proposal);
    let requests = node.request_lines();
    assert!(requests[0].starts_with("POST ") && requests[1].starts_with("GET "), "{requests:?}");
    assert!(requests[1].ends_with("&include_payload=true&builder_boost_factor=100"), "{requests:?}");
}

#[tokio::test]
async fn the_rejection_of_a_builders_entry_reaches_the_caller() {
    let responded = proposal_with_payload(Slot(9));
    let choosy = move |axum::Json(config): axum::Json<BuilderConfig>| {
        let [ssz, _] = responses(&responded);
        async move { if config.builders.is_empty() { Ok(ssz) } else { Err(StatusCode::BAD_REQUEST) } }
    };
    let node = Node::start(Router::new().route(BLOCKS, post(choosy))).await;
    let builders = vec![BuilderEntry::default()].try_into().expect("one");
    let config = BuilderConfig { min_bid: 3, builder_boost_factor: 90, builders };
    let produced = client([node.url()]).produce_block_v4(&gloas(), Slot(9), REVEAL, None, &config).await;
    assert!(produced.expect_err("it is refused").is_rejection());
    assert_eq!(node.requests().len(), 1);
}

#[tokio::test]
async fn a_signed_block_is_published_without_its_payload_and_names_its_builder() {
    let proposal = proposal_of_builder(Slot(9));
    let [ssz, _] = responses(&proposal);
    let ssz = Arc::new(Mutex::new(Some(ssz)));
    let once = move || {
        let response = ssz.lock().expect("no panic").take().expect("asked once");
        async move { response }
    };
    let routes = Router::new().route(BLOCKS, post(once)).route(PUBLISHED, post(|| async {}));
    let node = Node::start(routes).await;
    let client = client([node.url()]);
    let produced = client.produce_block_v4(&gloas(), Slot(9), REVEAL, None, &wanting(100)).await;
    let signed = produced.expect("a block").proposal.sign(SignatureBytes([3; 96]));
    client.submit_block(&signed, soon()).await.expect("it is taken");
    let other = proposal_with_payload(Slot(9)).sign(SignatureBytes([3; 96]));
    client.submit_block(&other, soon()).await.expect("it is taken");

    let [_, of_builder, own] = &node.requests()[..] else { panic!("{:?}", node.request_lines()) };
    assert_eq!(of_builder.headers["eth-builder-url"], BUILDER);
    assert!(!own.headers.contains_key("eth-builder-url"), "it is not the builder's block");
    for (request, block) in [(of_builder, &signed), (own, &other)] {
        assert_eq!(request.headers["eth-consensus-version"], "gloas");
        assert_eq!(request.body, block.to_ssz());
        assert!(request.body.len() < 10_000, "no blob: {} bytes", request.body.len());
    }
}

#[tokio::test]
async fn a_blocks_builder_is_remembered_although_another_endpoint_has_built_since() {
    let building = async |proposal: Proposal| {
        let response = move || std::future::ready(responses(&proposal).into_iter().next().expect("in SSZ"));
        Node::start(taking_blocks().route(BLOCKS, post(response))).await
    };
    let nodes =
        [building(proposal_of_builder(Slot(9))).await, building(proposal_with_payload(Slot(9))).await];
    let client = client(nodes.iter().map(Node::url));
    for position in [0, 1] {
        client
            .at(position)
            .produce_block_v4(&gloas(), Slot(9), REVEAL, None, &wanting(100))
            .await
            .expect("a block");
    }
    client.submit_block(&proposal_of_builder(Slot(9)).sign(REVEAL), soon()).await.expect("it is taken");
    let mut requests = nodes.iter().flat_map(Node::requests);
    let published = requests.find(|request| request.line.ends_with(PUBLISHED)).expect("one has got it");
    assert_eq!(published.headers["eth-builder-url"], BUILDER);
}

async fn after_the_block(node: &Node) -> beacon::Client {
    let client = client([node.url()]);
    let block = proposal_with_payload(Slot(9)).sign(SignatureBytes([3; 96]));
    client.submit_block(&block, soon()).await.expect("it takes blocks");
    client
}

fn taking_blocks() -> Router {
    Router::new().route(PUBLISHED, post(|| async {}))
}

#[tokio::test]
async fn a_payload_waits_for_its_block() {
    let signed = proposal_with_payload(Slot(9)).own_payload().expect("a full block").sign(REVEAL);
    let node = Node::start(taking_blocks().route(PAYLOADS, post(|| async {}))).await;
    let client = client([node.url()]);
    let waiting = tokio::spawn({
        let client = client.clone();
        async move { client.submit_payload(&signed, soon()).await }
    });
    tokio::task::yield_now().await;
    let block = proposal_with_payload(Slot(9)).sign(SignatureBytes([3; 96]));
    client.submit_block(&block, soon()).await.expect("it takes blocks");
    waiting.await.expect("no panic").expect("it is taken");
    let posted: Vec<_> = node.request_lines().into_iter().filter(|line| line.starts_with("POST")).collect();
    assert_eq!(posted, [format!("POST {PUBLISHED}"), format!("POST {PAYLOADS}")]);
}

#[tokio::test]
async fn a_payload_is_published_with_its_blobs_or_is_already_there() {
    let payload = proposal_with_payload(Slot(9)).own_payload().expect("a full block");
    let root = payload.block_root();
    let signed = payload.sign(SignatureBytes([4; 96]));
    let only_json = |headers: HeaderMap| async move {
        let is_json = headers["content-type"] == "application/json";
        if is_json { StatusCode::OK } else { StatusCode::UNSUPPORTED_MEDIA_TYPE }
    };
    let node = Node::start(taking_blocks().route(PAYLOADS, post(only_json))).await;
    after_the_block(&node).await.submit_payload(&signed, soon()).await.expect("taken in JSON");
    let [_, ssz, json] = &node.requests()[..] else { panic!("{:?}", node.request_lines()) };
    assert_eq!((&ssz.body[..], &json.body[..]), (&signed.to_ssz()[..], &signed.to_json()[..]));
    for request in [ssz, json] {
        assert_eq!(request.headers["eth-blob-data-included"], "true");
        assert_eq!(
            request.headers["eth-execution-payload-blinded"], "false",
            "older beacon nodes ask for it"
        );
        assert_eq!(request.headers["eth-consensus-version"], "gloas");
    }

    for (found, is_there) in [(root, true), (Root([7; 32]), false)] {
        let shown = json!({ "data": { "message": { "beacon_block_root": found } } });
        let routes = taking_blocks()
            .route(PAYLOADS, post(|| async { StatusCode::BAD_REQUEST }))
            .route(&format!("{PAYLOADS}/{root}"), get(|| async { axum::Json(shown) }));
        let node = Node::start(routes).await;
        let result = after_the_block(&node).await.submit_payload(&signed, Instant::now()).await;
        assert_eq!(result.is_ok(), is_there, "{result:?}");
    }
}

#[tokio::test]
async fn a_payload_without_its_blobs_is_left_to_the_node_that_has_them() {
    let payload = proposal_with_payload(Slot(9)).without_blobs().own_payload().expect("a full block");
    let root = payload.block_root();
    let signed = payload.sign(SignatureBytes([4; 96]));
    let shown = json!({ "data": { "message": { "beacon_block_root": root } } });
    let is_there = get(|| async { axum::Json(shown) });
    let published = Node::start(taking_blocks().route(&format!("{PAYLOADS}/{root}"), is_there)).await;
    let client = after_the_block(&published).await;
    client.submit_payload(&signed, soon()).await.expect("another node published it");
    assert_eq!(published.request_lines()[1..], [format!("GET {PAYLOADS}/{root}")]);

    let built_here = Node::start(taking_blocks().route(PAYLOADS, post(|| async {}))).await;
    after_the_block(&built_here)
        .await
        .submit_payload(&signed, soon())
        .await
        .expect("it has the blobs itself");
    let requests = built_here.requests();
    let submitted = requests.last().expect("it is submitted in the end");
    assert_eq!(submitted.headers["eth-blob-data-included"], "false");
    assert_eq!(submitted.body, signed.to_ssz());
}

#[tokio::test]
async fn the_committees_duties_are_decoded() {
    let response = json!({ "dependent_root": Root([1; 32]), "execution_optimistic": false, "data": [
        { "pubkey": PublicKeyBytes([5; 48]), "validator_index": "3", "slot": "57" }] });
    let path = "/eth/v1/validator/duties/ptc/7";
    let node = Node::start(Router::new().route(path, post(|| async { axum::Json(response) }))).await;
    let client = client([node.url()]);
    let duties = client.ptc_duties(Epoch(7), &[ValidatorIndex(3), ValidatorIndex(9)]).await;
    let duties = duties.expect("an answer");
    assert_eq!((duties.dependent_root, duties.data.len()), (Root([1; 32]), 1));
    assert_eq!((duties.data[0].validator_index, duties.data[0].slot), (ValidatorIndex(3), Slot(57)));
    assert_eq!(node.requests()[0].body, r#"["3","9"]"#);
    assert_eq!(client.ptc_duties(Epoch(7), &[]).await.expect("nothing to ask").data, []);
}

#[tokio::test]
async fn the_committees_data_is_requested_in_both_ways_and_may_be_none() {
    let data = PayloadAttestationData {
        slot: Slot(9),
        beacon_block_root: Root([2; 32]),
        payload_present: true,
        blob_data_available: false,
    };
    let response = json!({ "version": "gloas", "data": data });
    let in_query = {
        let response = response.clone();
        Node::start(Router::new().route(DATA, get(|| async { axum::Json(response) }))).await
    };
    let in_path = format!("{DATA}/{{slot}}");
    let in_path = Node::start(Router::new().route(&in_path, get(|| async { axum::Json(response) }))).await;
    for node in [&in_query, &in_path] {
        let client = client([node.url()]);
        assert_eq!(client.payload_attestation_data(Slot(9)).await.expect("an answer"), Some(data));
        client.payload_attestation_data(Slot(10)).await.expect_err("data of another slot");
    }
    assert_eq!(in_query.request_lines()[0], format!("GET {DATA}?slot=9"));
    assert_eq!(in_path.request_lines()[1], format!("GET {DATA}/9"));

    let unseen = Router::new().route(DATA, get(|| async { StatusCode::NO_CONTENT }));
    let unseen = Node::start(unseen).await;
    assert_eq!(client([unseen.url()]).payload_attestation_data(Slot(9)).await.expect("an answer"), None);
    let both = client([unseen.url(), in_query.url()]);
    assert_eq!(both.payload_attestation_data(Slot(9)).await.expect("the other one saw it"), Some(data));
}

/// Lighthouse responds to every route that it lacks with status 400.
#[tokio::test]
async fn a_second_form_that_the_beacon_node_lacks_does_not_hide_why_it_rejected_the_first() {
    let rejects = |message: &'static str| {
        move || async move { (StatusCode::BAD_REQUEST, axum::Json(json!({ "code": 400, "message": message }))) }
    };
    let routes = Router::new()
        .route(DATA, get(rejects("the real reason")))
        .route("/eth/v2/validator/duties/proposer/1", get(rejects("the real reason")))
        .route("/eth/v4/validator/blocks/9", post(rejects("the real reason")).get(rejects("no such route")))
        .route(&format!("{DATA}/9"), get(rejects("no such route")))
        .route("/eth/v1/validator/duties/proposer/1", get(rejects("no such route")))
        .route("/eth/v2/validator/duties/proposer/2", get(rejects("no such route")))
        .route("/eth/v1/validator/duties/proposer/2", get(|| async { StatusCode::BAD_GATEWAY }));
    let node = Node::start(routes).await;
    let client = client([node.url()]);

    let errors = [
        client.payload_attestation_data(Slot(9)).await.expect_err("rejected"),
        client.proposer_duties(eth::Epoch(1)).await.expect_err("rejected"),
        client.produce_block_v4(&gloas(), Slot(9), REVEAL, None, &wanting(0)).await.expect_err("rejected"),
    ];
    for text in errors.map(|error| error.to_string()) {
        assert!(text.contains("the real reason") && text.contains("no such route"), "{text}");
    }

    let failure = client.proposer_duties(eth::Epoch(2)).await.expect_err("it fails").to_string();
    assert!(failure.contains("502") && !failure.contains("no such route"), "{failure}");
}

/// Some beacon nodes refuse with status 503 until the payload is there or the votes are due.
#[tokio::test]
async fn a_node_that_cannot_report_a_payload_yet_stays_healthy() {
    const VERSION: &str = "/eth/v1/node/version";
    let named =
        |name: &'static str| get(move || async move { format!(r#"{{"data":{{"version":"{name}"}}}}"#) });
    let early = get(|| async { StatusCode::SERVICE_UNAVAILABLE });
    let waiting = Node::start(Router::new().route(DATA, early).route(VERSION, named("waiting"))).await;
    let other = Node::start(Router::new().route(VERSION, named("other"))).await;
    let alone = client([waiting.url()]);
    assert_eq!(alone.payload_attestation_data(Slot(9)).await.expect("an answer"), None);
    assert_eq!(waiting.request_lines().len(), 1, "there is no other way to ask");
    let both = client([waiting.url(), other.url()]);
    assert_eq!(both.payload_attestation_data(Slot(9)).await.expect("an answer"), None);
    assert_eq!(both.version().await.expect("an answer"), "waiting", "it is still asked first");
}

#[tokio::test]
async fn votes_and_preferences_are_submitted_with_their_fork() {
    let (votes, wishes) =
        ("/eth/v1/beacon/pool/payload_attestations", "/eth/v1/validator/proposer_preferences");
    let routes = Router::new().route(votes, post(|| async {})).route(wishes, post(|| async {}));
    let node = Node::start(routes).await;
    let client = client([node.url()]);
    let vote = PayloadAttestationMessage { validator_index: ValidatorIndex(3), ..Default::default() };
    client.submit_payload_attestations(Fork::Gloas, &[vote]).await.expect("they are taken");
    let preferences = [SignedProposerPreferences::default()];
    let taken = client.submit_proposer_preferences(Fork::Gloas, &preferences).await;
    assert!(taken.iter().all(|(_, result)| result.is_ok()), "{taken:?}");
    let [voted, wished] = &node.requests()[..] else { panic!("{:?}", node.request_lines()) };
    assert_eq!(serde_json::from_slice::<Vec<PayloadAttestationMessage>>(&voted.body).expect("JSON"), [vote]);
    let read: Vec<SignedProposerPreferences> = serde_json::from_slice(&wished.body).expect("JSON");
    assert_eq!(read, preferences);
    assert!([voted, wished].iter().all(|request| request.headers["eth-consensus-version"] == "gloas"));
}

#[tokio::test]
async fn builders_are_named_in_the_words_of_the_definition() {
    let url = || BUILDER.as_bytes().to_vec().try_into().expect("a short address");
    let mut builder = BuilderEntry { url: url(), max_execution_payment: 4, ..BuilderEntry::default() };
    builder.auth.message.slot = Slot(9);
    builder.auth.message.data = b"builder.example".to_vec().try_into().expect("a short name");
    let auth = json!({
        "message": { "data": "0x6275696c6465722e6578616d706c65", "slot": "9" },
        "signature": SignatureBytes::ZERO,
    });
    let config = BuilderConfig {
        min_bid: 3,
        builder_boost_factor: 90,
        builders: vec![builder.clone()].try_into().expect("one"),
    };
    let expected = json!({ "min_bid": "3", "builder_boost_factor": "90", "builders": [{
        "url": BUILDER, "auth": auth, "builder_pubkeys": [], "max_execution_payment": "4", "min_bid": "0",
        "builder_boost_factor": "0",
    }] });
    assert_eq!(serde_json::to_value(&config).expect("JSON"), expected);

    const PREFERENCES: &str = "/eth/v1/validator/builder_preferences";
    const VERSION: &str = "/eth/v1/node/version";
    let named =
        |name: &'static str| get(move || async move { format!(r#"{{"data":{{"version":"{name}"}}}}"#) });
    let older = Node::start(Router::new().route(VERSION, named("older"))).await;
    let newer =
        Node::start(Router::new().route(PREFERENCES, post(|| async {})).route(VERSION, named("newer"))).await;
    let client = client([older.url(), newer.url()]);
    let (proposer_pubkey, auth_of_builder) = (PublicKeyBytes([7; 48]), builder.auth);
    let entry = BuilderPreferencesEntry {
        proposer_pubkey,
        url: url(),
        auth: auth_of_builder,
        max_execution_payment: 4,
    };
    client.submit_builder_preferences(Fork::Gloas, &[entry]).await;
    let request = &newer.requests()[0];
    let expected = json!([{ "proposer_pubkey": proposer_pubkey, "url": BUILDER, "auth": auth,
                            "max_execution_payment": "4" }]);
    assert_eq!(serde_json::from_slice::<Value>(&request.body).expect("JSON"), expected);
    assert_eq!(request.headers["eth-consensus-version"], "gloas");
    assert_eq!(client.version().await.expect("an answer"), "older", "it is still asked first");
}

#[tokio::test]
async fn a_refused_payload_that_is_being_imported_is_sent_once() {
    let payload = proposal_with_payload(Slot(9)).own_payload().expect("a full block");
    let root = payload.block_root();
    let is_imported = Arc::new(Mutex::new(false));
    let shown_the_second_time = move || async move {
        if std::mem::replace(&mut *is_imported.lock().expect("no panic"), true) {
            Ok(axum::Json(json!({ "data": { "message": { "beacon_block_root": root } } })))
        } else {
            Err(StatusCode::NOT_FOUND)
        }
    };
    let routes = taking_blocks()
        .route(PAYLOADS, post(async || (StatusCode::BAD_REQUEST, "words that no client has used")))
        .route(&format!("{PAYLOADS}/{root}"), get(shown_the_second_time));
    let node = Node::start(routes).await;

    let signed = payload.sign(SignatureBytes([4; 96]));
    after_the_block(&node).await.submit_payload(&signed, soon()).await.expect("it has it");
    assert_eq!(node.request_lines().iter().filter(|line| **line == format!("POST {PAYLOADS}")).count(), 1);
}
