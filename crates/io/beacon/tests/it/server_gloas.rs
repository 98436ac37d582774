//! Tests the requests and submissions that validator clients make from Gloas on.

use axum::Router;
use axum::routing::post;
use beacon::server::{ServerConfig, Shares};
use cluster::{GroupKey, ShareKey};
use eth::{
    BuilderConfig, BuilderEntry, BuilderPreferencesEntry, Container, Fork, PayloadAttestationData,
    PayloadAttestationMessage, PayloadSignature, Proposal, SignatureBytes, SignedProposerPreferences, Slot,
    Spec, ValidatorIndex,
};
use serde_json::{Value, json};

use crate::backend::{Api, GROUP, SHARE, rejection, spec};
use crate::node::{Node, client};
use crate::samples::{proposal_of_builder, proposal_with_payload};

const REVEAL: SignatureBytes = SignatureBytes([5; 96]);
const SIGNATURE: SignatureBytes = SignatureBytes([3; 96]);
const SSZ: &str = "application/octet-stream";
const JSON: &str = "application/json";
const PAYLOADS: &str = "/eth/v1/beacon/execution_payload_envelopes";

async fn api_with(node: Router) -> (Node, Api) {
    let node = Node::start(node).await;
    let shares: Shares = [(GroupKey(GROUP), ShareKey(SHARE))].into_iter().collect();
    let spec = Spec::local(spec().preset, spec().genesis, 12_000, Fork::Gloas);
    let api = Api::start_for(client([node.url()]), ServerConfig::default(), shares, spec).await;
    (node, api)
}

async fn api() -> (Node, Api) {
    api_with(Router::new()).await
}

fn submission(api: &Api, path: &str, encoding: &str) -> reqwest::RequestBuilder {
    let request = api.http.post(api.url(path)).header("content-type", encoding);
    request.header("eth-consensus-version", "gloas")
}

async fn block(response: reqwest::Response, included: bool) -> Proposal {
    assert_eq!(response.status(), 200);
    assert_eq!(response.headers()["eth-consensus-version"], "gloas");
    let flag = if included { "true" } else { "false" };
    assert_eq!(response.headers()["eth-execution-payload-included"], flag);
    let preset = spec().preset;
    if response.headers()["content-type"] == SSZ {
        let ssz = response.bytes().await.expect("a body");
        return Proposal::from_ssz(preset, Fork::Gloas, !included, &ssz).expect("a block");
    }
    let reply: Value = response.json().await.expect("JSON");
    assert_eq!(reply["execution_payload_included"], json!(included));
    assert_eq!(reply["version"], "gloas");
    Proposal::from_json(preset, Fork::Gloas, !included, reply["data"].to_string().as_bytes())
        .expect("a block")
}

#[tokio::test]
async fn a_block_is_returned_to_get_and_post_with_its_payload_or_without() {
    let (_node, api) = api().await;
    for (slot, include, expected) in [
        (1001, "&include_payload=true", proposal_with_payload(Slot(1001))),
        (1001, "", proposal_with_payload(Slot(1001))),
        (1001, "&include_payload=false", proposal_with_payload(Slot(1001)).without_payload()),
        (1555, "&include_payload=true", proposal_with_payload(Slot(1555)).without_blobs()),
        (1555, "&include_payload=false", proposal_with_payload(Slot(1555)).without_payload()),
        (1002, "&include_payload=true", proposal_of_builder(Slot(1002))),
    ] {
        let url = api.url(&format!("/eth/v4/validator/blocks/{slot}?randao_reveal={REVEAL}{include}"));
        for accept in [SSZ, JSON] {
            let config = json!({ "min_bid": "0", "builder_boost_factor": "100", "builders": [] });
            for request in [api.http.get(&url), api.http.post(&url).json(&config)] {
                let response = request.header("accept", accept).send().await.expect("an answer");
                assert_eq!(block(response, !expected.blinded()).await, expected);
            }
        }
    }
    let old = api.get(&format!("/eth/v3/validator/blocks/1001?randao_reveal={REVEAL}")).await;
    let (status, body) = rejection(old).await;
    assert_eq!(status, 400);
    assert!(body.message.contains("/eth/v4/validator/blocks"), "{}", body.message);
}

#[tokio::test]
async fn a_signed_block_comes_without_its_payload() {
    let (_node, api) = api().await;
    let signed = proposal_with_payload(Slot(1001)).sign(SIGNATURE);
    for (encoding, body) in [(SSZ, signed.to_ssz()), (JSON, signed.to_json())] {
        let request = submission(&api, "/eth/v2/beacon/blocks", encoding).body(body);
        assert_eq!(request.send().await.expect("an answer").status(), 200);
        assert_eq!(api.backend.given.lock().expect("no panic").blocks.pop(), Some(signed.clone()));
    }
}

#[tokio::test]
async fn a_payload_is_fetched_and_handed_in_with_and_without_its_blobs() {
    let (_node, api) = api().await;
    let payload = proposal_with_payload(Slot(1001)).own_payload().expect("a full block");
    let path = format!("/eth/v1/validator/execution_payload_envelopes/1001/{}", payload.block_root());
    let response: Value = api.get(&path).await.json().await.expect("JSON");
    assert_eq!(response, json!({ "version": "gloas", "data": payload.envelope() }));
    let ssz = api.http.get(api.url(&path)).header("accept", SSZ).send().await.expect("an answer");
    assert_eq!(ssz.bytes().await.expect("a body"), payload.envelope().to_ssz());
    let path = format!("/eth/v1/validator/execution_payload_envelopes/1003/{}", payload.block_root());
    assert_eq!(rejection(api.get(&path).await).await.0, 404, "of another slot");

    let alone = payload.envelope().sign(SIGNATURE);
    let expected = PayloadSignature { slot: Slot(1001), root: payload.root(), signature: SIGNATURE };
    let signed = payload.sign(SIGNATURE);
    let (included, blinded) = ("eth-blob-data-included", "eth-execution-payload-blinded");
    for (header, encoding, body) in [
        (Some((included, "true")), SSZ, signed.to_ssz()),
        (Some((included, "true")), JSON, signed.to_json()),
        (Some((included, "false")), SSZ, alone.to_ssz()),
        (Some((blinded, "false")), SSZ, signed.to_ssz()),
        (Some((blinded, "false")), JSON, signed.to_json()),
        (None, JSON, serde_json::to_vec(&alone).expect("JSON")),
    ] {
        let mut request = submission(&api, PAYLOADS, encoding).body(body);
        if let Some((name, value)) = header {
            request = request.header(name, value);
        }
        assert_eq!(request.send().await.expect("an answer").status(), 200, "{encoding} {header:?}");
        assert_eq!(api.backend.given.lock().expect("no panic").payloads.pop(), Some(expected));
    }
    let (status, body) =
        rejection(submission(&api, PAYLOADS, JSON).body("{}").send().await.expect("an answer")).await;
    assert_eq!(status, 400);
    assert!(body.message.contains("malformed payload"), "{}", body.message);
    let request = submission(&api, PAYLOADS, JSON).header(blinded, "true").body("{}");
    let (status, body) = rejection(request.send().await.expect("an answer")).await;
    assert_eq!(status, 400);
    assert!(body.message.contains("request each block with its payload"), "{}", body.message);
}

#[tokio::test]
async fn the_committees_duties_have_share_keys() {
    let response = json!({ "dependent_root": "0x00", "execution_optimistic": false, "data": [
        { "pubkey": GROUP, "validator_index": "2", "slot": "1001" }] });
    let path = "/eth/v1/validator/duties/ptc/125";
    let (node, api) = api_with(Router::new().route(path, post(|| async { axum::Json(response) }))).await;
    let request = api.http.post(api.url(path)).json(&["2"]);
    let duties: Value = request.send().await.expect("an answer").json().await.expect("JSON");
    assert_eq!(duties["data"][0]["pubkey"], json!(SHARE));
    assert_eq!(node.requests()[0].body, r#"["2"]"#);
}

#[tokio::test]
async fn what_the_committee_votes_on_is_requested_by_query_and_path_and_may_be_nothing() {
    let (_node, api) = api().await;
    let data = PayloadAttestationData { slot: Slot(1002), payload_present: true, ..Default::default() };
    let path = "/eth/v1/validator/payload_attestation_data";
    for of_slot in [|slot| format!("?slot={slot}"), |slot| format!("/{slot}")] as [fn(u64) -> String; 2] {
        let response: Value = api.get(&format!("{path}{}", of_slot(1002))).await.json().await.expect("JSON");
        assert_eq!(response, json!({ "version": "gloas", "data": data }));
        let nothing = api.get(&format!("{path}{}", of_slot(1001))).await;
        assert_eq!((nothing.status().as_u16(), nothing.bytes().await.expect("no body").len()), (204, 0));
    }
}

#[tokio::test]
async fn votes_and_preferences_are_taken_item_by_item_in_both_encodings() {
    let (_node, api) = api().await;
    let votes = [2, 3].map(|index| PayloadAttestationMessage {
        validator_index: ValidatorIndex(index),
        signature: SIGNATURE,
        ..Default::default()
    });
    let mut preferences = [SignedProposerPreferences::default(); 2];
    preferences[1].message.validator_index = ValidatorIndex(3);
    let votes_ssz = votes.iter().flat_map(Container::to_ssz).collect::<Vec<u8>>();
    let preferences_ssz = preferences.iter().flat_map(Container::to_ssz).collect::<Vec<u8>>();
    for (path, json, ssz) in [
        ("/eth/v1/beacon/pool/payload_attestations", serde_json::to_vec(&votes).expect("JSON"), votes_ssz),
        (
            "/eth/v1/validator/proposer_preferences",
            serde_json::to_vec(&preferences).expect("JSON"),
            preferences_ssz,
        ),
    ] {
        for (encoding, body) in [(JSON, json), (SSZ, ssz)] {
            let response = submission(&api, path, encoding).body(body).send().await.expect("an answer");
            let (status, body) = rejection(response).await;
            assert_eq!(
                (status, body.failures.len(), body.failures[0].index),
                (400, 1, 1),
                "{path} {encoding}"
            );
        }
    }
    let given = api.backend.given.lock().expect("no panic");
    assert_eq!(given.payload_votes, [votes, votes].concat());
    assert_eq!(given.preferences, [preferences, preferences].concat());
}

#[tokio::test]
async fn what_a_validator_signs_for_builders_is_taken_from_both_requests_in_both_encodings() {
    let (_node, api) = api().await;
    let preferences = [1002, 1003].map(|slot| {
        let mut entry = BuilderPreferencesEntry::default();
        entry.auth.message.slot = Slot(slot);
        entry
    });
    let ssz = {
        // A list of items whose sizes vary begins with their offsets.
        let items = preferences.each_ref().map(Container::to_ssz);
        let offsets = [8, 8 + u32::try_from(items[0].len()).expect("small")].map(u32::to_le_bytes);
        [&offsets.concat()[..], &items[0], &items[1]].concat()
    };
    let path = "/eth/v1/validator/builder_preferences";
    for (encoding, body) in [(JSON, serde_json::to_vec(&preferences).expect("JSON")), (SSZ, ssz)] {
        let response = submission(&api, path, encoding).body(body).send().await.expect("an answer");
        let (status, body) = rejection(response).await;
        assert_eq!((status, body.failures.len(), body.failures[0].index), (400, 1, 1), "{encoding}");
        let given = std::mem::take(&mut api.backend.given.lock().expect("no panic").builder_requests);
        assert_eq!(given, preferences.each_ref().map(|entry| entry.auth.clone()));
    }

    let [first, _] = preferences;
    let entry = BuilderEntry { auth: first.auth.clone(), ..BuilderEntry::default() };
    let config = BuilderConfig { builders: vec![entry].try_into().expect("one"), ..BuilderConfig::default() };
    let path = format!("/eth/v4/validator/blocks/1002?randao_reveal={REVEAL}");
    let broken = (b"{".to_vec(), 0);
    for (encoding, (body, requests)) in
        [(JSON, (serde_json::to_vec(&config).expect("JSON"), 1)), (SSZ, (config.to_ssz(), 1)), (JSON, broken)]
    {
        let response = submission(&api, &path, encoding).body(body).send().await.expect("an answer");
        assert_eq!(response.status(), 200, "a block does without builders");
        let given = std::mem::take(&mut api.backend.given.lock().expect("no panic").builder_requests);
        assert_eq!(given, vec![first.auth.clone(); requests], "{encoding}");
    }
}
