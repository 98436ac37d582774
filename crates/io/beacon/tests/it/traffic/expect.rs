//! The requirements that a response must meet for validator clients to accept it.

use bytes::Bytes;
use eth::{
    Attestation, AttestationData, Container, Fork, Preset, Proposal, PublicKeyBytes,
    SyncCommitteeContribution,
};
use futures::StreamExt;
use reqwest::header::HeaderMap;
use serde_json::{Value, json};

use super::Request;
use crate::samples::COMBINED;
use crate::script::{DEPENDENT, HEAD, Script};

pub(super) struct ReadResponse {
    status: u16,
    headers: HeaderMap,
    body: Bytes,
}

impl ReadResponse {
    pub(super) async fn read(response: reqwest::Response) -> ReadResponse {
        let (status, headers) = (response.status().as_u16(), response.headers().clone());
        ReadResponse { status, headers, body: response.bytes().await.expect("a whole body") }
    }

    fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().expect("text"))
    }

    fn is_ssz(&self) -> bool {
        self.header("content-type") == "application/octet-stream"
    }

    fn json(&self) -> Value {
        assert_eq!(self.header("content-type"), "application/json");
        serde_json::from_slice(&self.body).expect("JSON")
    }

    fn list(&self) -> Vec<Value> {
        self.json()["data"].as_array().expect("a list").clone()
    }
}

/// Checks a response, and panics if the client would not accept it.
pub(super) fn check_response(request: &Request, response: &ReadResponse, script: &Script) {
    let body = String::from_utf8_lossy(&response.body);
    assert_eq!(response.status, 200, "{body}");
    if response.is_ssz() {
        assert!(request.header("accept").contains("application/octet-stream"), "it asked for JSON");
    }
    match request.kind {
        "spec" => assert_eq!(response.json()["data"]["CONFIG_NAME"], "minimal"),
        "genesis" => names(
            &response.json()["data"],
            &["genesis_time", "genesis_validators_root", "genesis_fork_version"],
        ),
        "syncing" => syncing(&response.json()["data"]),
        "version" => assert!(response.json()["data"]["version"].is_string()),
        "head root" => {
            assert_eq!(response.json()["data"]["root"], json!(HEAD));
            assert_eq!(response.json()["execution_optimistic"], false);
        }
        "validators" => validators(request, response, script),
        "validator" => {
            let requested = request.path.rsplit('/').next().expect("a last segment").to_owned();
            assert_eq!(response.json()["data"]["validator"]["pubkey"], requested);
            names(&response.json()["data"], &["index", "status", "balance"]);
        }
        "attester duties" | "sync duties" | "proposer duties" => duties(request, response, script),
        "selections" => selections(request, response, &["validator_index", "slot"]),
        "sync selections" => {
            selections(request, response, &["validator_index", "slot", "subcommittee_index"]);
        }
        "attestation data" => attestation_data(request, response),
        "aggregate" => aggregate(request, response),
        "contribution" => contribution(request, response),
        "block" => block(request, response),
        // The response to a submission has only a status.
        _ => assert_eq!(body, ""),
    }
}

/// Reads an event stream up to its first event. The stream stays open as long as the returned value is kept.
pub(super) async fn event_stream(response: reqwest::Response) -> impl Sized {
    assert_eq!(response.status(), 200);
    assert_eq!(response.headers()["content-type"], "text/event-stream");
    let mut stream = response.bytes_stream();
    let mut text = String::new();
    while !text.ends_with("\n\n") {
        let chunk = stream.next().await.expect("it goes on").expect("no error");
        text.push_str(&String::from_utf8_lossy(&chunk));
    }
    let data = text.strip_prefix("event: head\ndata: ").expect("a head event").trim();
    let data: Value = serde_json::from_str(data).expect("JSON");
    names(&data, &["slot", "block", "previous_duty_dependent_root", "current_duty_dependent_root"]);
    stream
}

fn names(value: &Value, names: &[&str]) {
    for name in names {
        assert!(value[name].is_string(), "{name} not in {value}");
    }
}

fn syncing(data: &Value) {
    names(data, &["head_slot", "sync_distance"]);
    for name in ["is_syncing", "is_optimistic", "el_offline"] {
        assert_eq!(data[name], false, "{name}");
    }
}

/// Checks that the response has one entry per key, with exactly the key that was requested.
fn validators(request: &Request, response: &ReadResponse, script: &Script) {
    let requested = &request.json()["ids"];
    let found: Vec<Value> =
        response.list().iter().map(|entry| entry["validator"]["pubkey"].clone()).collect();
    assert_eq!(requested, &json!(found));
    for (entry, key) in response.list().iter().zip(found) {
        names(entry, &["index", "status", "balance"]);
        let known = script.validators.iter().find(|one| json!(one.share) == key).expect("one of the script");
        assert_eq!(entry["index"], json!(known.index));
    }
}

/// With the root they depend on, and the keys the client knows.
fn duties(request: &Request, response: &ReadResponse, script: &Script) {
    let whole = response.json();
    assert_eq!(whole["execution_optimistic"], false);
    if request.kind != "sync duties" {
        assert_eq!(whole["dependent_root"], json!(DEPENDENT));
    }
    let place: &[&str] = match request.kind {
        "attester duties" => &[
            "committee_index",
            "committee_length",
            "committees_at_slot",
            "validator_committee_index",
            "slot",
        ],
        "proposer duties" => &["slot"],
        _ => &[],
    };
    for duty in response.list() {
        names(&duty, place);
        let known = script.validators.iter().find(|one| json!(one.index) == duty["validator_index"]);
        assert_eq!(duty["pubkey"], json!(known.expect("one of the script").share));
    }
    if request.kind == "proposer duties" {
        assert_eq!(response.list().len(), script.validators.len().min(8));
    } else {
        let of: Vec<Value> = response.list().iter().map(|duty| duty["validator_index"].clone()).collect();
        assert_eq!(request.json(), json!(of), "one for each that was asked for");
    }
}

/// Every entry comes back, with the validator's own proof.
fn selections(request: &Request, response: &ReadResponse, entry: &[&str]) {
    let of = |list: &Value| -> Vec<Vec<Value>> {
        let items = list.as_array().expect("a list").iter();
        items.map(|item| entry.iter().map(|name| item[name].clone()).collect()).collect()
    };
    assert_eq!(of(&json!(response.list())), of(&request.json()));
    assert!(response.list().iter().all(|item| item["selection_proof"] == json!(COMBINED)));
}

fn attestation_data(request: &Request, response: &ReadResponse) {
    let data = if response.is_ssz() {
        AttestationData::from_ssz(&response.body).expect("attestation data")
    } else {
        serde_json::from_value(response.json()["data"].clone()).expect("attestation data")
    };
    assert_eq!(data.slot.to_string(), request.parameter("slot"));
    assert_eq!(data.index.to_string(), request.parameter("committee_index"));
}

/// The fork is in a header, and in JSON also in the envelope.
fn aggregate(request: &Request, response: &ReadResponse) {
    assert_eq!(response.header("eth-consensus-version"), "fulu");
    let aggregate = if response.is_ssz() {
        Attestation::from_ssz(Preset::Minimal, &response.body)
    } else {
        assert_eq!(response.json()["version"], "fulu");
        Attestation::from_json(Preset::Minimal, response.json()["data"].to_string().as_bytes())
    };
    let aggregate = aggregate.expect("an aggregate of Electra");
    assert_eq!(aggregate.data().slot.to_string(), request.parameter("slot"));
}

fn contribution(request: &Request, response: &ReadResponse) {
    let contribution = if response.is_ssz() {
        SyncCommitteeContribution::from_ssz(Preset::Minimal, &response.body)
    } else {
        let data = response.json()["data"].to_string();
        SyncCommitteeContribution::from_json(Preset::Minimal, data.as_bytes())
    };
    let contribution = contribution.expect("a contribution");
    assert_eq!(contribution.slot().to_string(), request.parameter("slot"));
    assert_eq!(contribution.subcommittee_index().to_string(), request.parameter("subcommittee_index"));
    assert_eq!(contribution.beacon_block_root().to_string(), request.parameter("beacon_block_root"));
}

/// SSZ has no envelope, so headers have its fields.
fn block(request: &Request, response: &ReadResponse) {
    assert_eq!(response.header("eth-consensus-version"), "fulu");
    assert_eq!(response.header("eth-execution-payload-blinded"), "false");
    for name in ["eth-execution-payload-value", "eth-consensus-block-value"] {
        assert!(response.header(name).parse::<u128>().is_ok(), "{name}: {}", response.header(name));
    }
    assert!(response.is_ssz(), "recorded clients prefer SSZ");
    let block = Proposal::from_ssz(Preset::Minimal, Fork::Fulu, false, &response.body).expect("a block");
    assert_eq!(Some(block.slot().to_string().as_str()), request.path.rsplit('/').next());
}

pub(super) fn keys(request: &Request) -> Vec<PublicKeyBytes> {
    let ids = match request.kind {
        "validators" => request.json()["ids"].as_array().expect("a list").clone(),
        "validator" => vec![json!(request.path.rsplit('/').next())],
        _ => Vec::new(),
    };
    ids.into_iter().map(|id| serde_json::from_value(id).expect("a key")).collect()
}
