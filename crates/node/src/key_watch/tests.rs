//! The watch against a beacon node that saw votes, on a chain whose epochs take 80 ms.

use std::time::{SystemTime, UNIX_EPOCH};

use axum::extract::Path as PathParameter;
use axum::routing::{get, post};
use axum::{Json, Router};
use beacon::client::ClientConfig;
use duty::{Duty, Time};
use eth::{Fork, Genesis, Preset, PublicKeyBytes, Root, Version};
use prometheus_client::registry::Registry;
use serde_json::{Value, json};
use store::names;

use super::*;
use crate::testing::{in_memory, vote};

const KEY: GroupKey = GroupKey(PublicKeyBytes([1; 48]));

fn genesis() -> Genesis {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs();
    Genesis {
        genesis_time: now,
        genesis_validators_root: Root([7; 32]),
        genesis_fork_version: Version([0, 0, 0, 1]),
    }
}

/// A beacon node that saw votes until an epoch.
async fn beacon_node(genesis: Genesis, voted_until: u64) -> Client {
    let validators = || async {
        let record = json!({
            "pubkey": KEY, "withdrawal_credentials": Root::ZERO, "effective_balance": "32000000000", "slashed": false,
            "activation_eligibility_epoch": "0", "activation_epoch": "0", "exit_epoch": "9", "withdrawable_epoch": "9",
        });
        let entry = json!({ "index": "3", "balance": "1", "status": "active_ongoing", "validator": record });
        Json(json!({ "data": [entry] }))
    };
    let liveness = move |PathParameter(epoch): PathParameter<u64>, Json(_): Json<Value>| async move {
        Json(json!({ "data": [{ "index": "3", "is_live": epoch < voted_until }] }))
    };
    let router = Router::new()
        .route("/eth/v1/beacon/genesis", get(move || async move { Json(json!({ "data": genesis })) }))
        .route("/eth/v1/beacon/states/head/validators", post(validators))
        .route("/eth/v1/validator/liveness/{epoch}", post(liveness));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    tokio::spawn(axum::serve(listener, router).into_future());
    let endpoints = vec![url.parse().expect("a URL")];
    Client::new(ClientConfig { endpoints, ..ClientConfig::default() }, &mut Registry::default())
        .expect("a client")
}

struct World {
    ledger: LedgerHandle,
    status: Arc<Status>,
    marker: PathBuf,
    signing_peers: SigningPeers,
    _place: tempfile::TempDir,
}

async fn watching(voted_until: u64, epochs: u64) -> World {
    let (genesis, place) = (genesis(), tempfile::tempdir().expect("a directory"));
    let marker = place.path().join(names::KEYS_WATCHED);
    fs::write(&marker, "").expect("written");
    let (ledger, status) = (in_memory(&[KEY]), Arc::new(Status::new(0, Time(0))));
    let parts = KeyWatchParts {
        client: beacon_node(genesis, voted_until).await,
        ledger: ledger.clone(),
        status: Arc::clone(&status),
        clock: Clock::new(genesis.genesis_time),
        spec: Arc::new(Spec::local(Preset::Minimal, genesis, 10, Fork::Fulu)),
        validators: vec![KEY],
        epochs,
        peers: 2,
    };
    let signing_peers = start(parts, marker.clone()).await;
    World { ledger, status, marker, signing_peers, _place: place }
}

/// Waits until the ledger answers so.
async fn until(world: &World, answer: Result<(), &'static str>) {
    while vote(&world.ledger, KEY, 1).await != answer {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn the_node_signs_when_two_epochs_were_quiet() {
    let world = watching(0, 2).await;
    assert_eq!(vote(&world.ledger, KEY, 1).await, Err("keys_watched"));
    until(&world, Ok(())).await;
    while world.marker.exists() {
        tokio::task::yield_now().await;
    }
    let spec = Spec::local(Preset::Minimal, genesis(), 12_000, Fork::Fulu);
    assert_ne!(world.status.readiness(Time(0), &spec), telemetry::status::Readiness::KeysWatched);
}

#[tokio::test]
async fn the_node_keeps_still_while_another_client_votes() {
    // Epochs are counted from genesis, which was up to a second ago.
    let world = watching(25, 2).await;
    until(&world, Err("signed_elsewhere")).await;
    assert!(world.marker.exists());
    until(&world, Ok(())).await;
}

#[tokio::test]
async fn the_watch_ends_when_more_peers_sign_than_may_lie() {
    let world = watching(u64::MAX, 2).await;
    let signed = |kind| PartialSet { duty: Duty::new(Slot(1), kind), partials: BTreeMap::new() };
    for (peer, kind) in [(0, DutyKind::Attester), (0, DutyKind::Attester), (1, DutyKind::Randao)] {
        world.signing_peers.signed(PeerIndex(peer), &signed(kind));
    }
    assert!(!*world.signing_peers.are_enough.borrow(), "one peer, and one that signed no attestation");
    world.signing_peers.signed(PeerIndex(1), &signed(DutyKind::Attester));
    until(&world, Ok(())).await;
}

/// A history with a vote for this target, if any.
fn history(target: Option<u64>) -> Interchange {
    let votes: Vec<Value> = target
        .iter()
        .map(|epoch| json!({ "source_epoch": "0", "target_epoch": epoch.to_string() }))
        .collect();
    let metadata = json!({ "interchange_format_version": "5", "genesis_validators_root": Root([7; 32]) });
    let data = json!([{ "pubkey": KEY, "signed_blocks": [], "signed_attestations": votes }]);
    let text = json!({ "metadata": metadata, "data": data }).to_string();
    Interchange::parse(text.as_bytes()).expect("a history")
}

#[test]
fn only_the_first_start_with_keys_that_signed_before_begins_a_watch() {
    let place = tempfile::tempdir().expect("a directory");
    let (ledger, declaration) = (place.path().join("ledger"), place.path().join("history.json"));
    let begins = |target| {
        fs::write(&declaration, history(target).to_json()).expect("written");
        begin(&ledger, &declaration, Epoch(9)).expect("readable").is_some()
    };
    assert!(!begins(None), "keys that never signed");
    assert!(!begins(Some(20)), "the old shares of a changed cluster sign until then");
    assert!(begins(Some(8)));
    fs::write(&ledger, "").expect("written");
    assert!(begins(Some(8)), "the watch was not over");
    skip(&ledger);
    assert!(!begins(Some(8)), "a later start");
}

#[test]
fn split_keys_are_watched_whatever_their_history_says() {
    for target in [None, Some(9), Some(20)] {
        let place = tempfile::tempdir().expect("a directory");
        let (ledger, declaration) = (place.path().join("ledger"), place.path().join("history.json"));
        fs::write(&declaration, history(target).to_json()).expect("written");
        fs::write(place.path().join(names::KEYS_SPLIT), "").expect("written");
        let begins = || begin(&ledger, &declaration, Epoch(9)).expect("readable").is_some();
        assert!(begins(), "{target:?}");
        fs::write(&ledger, "").expect("written");
        skip(&ledger);
        assert!(!begins(), "a later start");
    }
}
