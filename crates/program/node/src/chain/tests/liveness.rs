//! Which epochs count as quiet for the doppelganger check.

use beacon::api::Syncing;

use super::*;

/// Creates a client whose beacon node knows this many of the validators. One attests in epoch 2, none in epoch 3, and the response for
/// epoch 4 omits one.
async fn knowing(validators: usize) -> ChainClient {
    let record = |index: usize| json!({ "index": index.to_string(), "balance": "1", "status": "active_ongoing", "validator": { "pubkey": KEYS[index] } });
    let entry = |index: &str, is_live: bool| json!({ "index": index, "is_live": is_live });
    chain_responding(move |path| {
        let data: Vec<Value> = match path {
            "/eth/v1/beacon/states/head/validators" => (0..validators).map(record).collect(),
            "/eth/v1/validator/liveness/2" => vec![entry("0", false), entry("1", true)],
            "/eth/v1/validator/liveness/3" => vec![entry("0", false), entry("1", false)],
            "/eth/v1/validator/liveness/4" => vec![entry("0", false)],
            _ => return starting(),
        };
        (200, json!({ "data": data }))
    })
    .await
}

/// Notes a poll in this slot. `None` is one that has failed.
fn polled(chain: &ChainClient, slot: u64, is_syncing: Option<bool>) {
    let status = is_syncing.map(|is_syncing| Syncing {
        head_slot: Slot(slot),
        sync_distance: Slot(0),
        is_syncing,
        is_optimistic: false,
        el_offline: false,
    });
    chain.state.endpoints.lock().note_status(0, status, Slot(slot));
}

async fn live(chain: &ChainClient, epoch: u64) -> Option<Vec<GroupKey>> {
    let response = chain.clone().liveness(Epoch(epoch)).await;
    let Input::Liveness { epoch: of, live } = response else { panic!("an answer") };
    assert_eq!(of, Epoch(epoch));
    live.map(Vec::from_iter)
}

#[tokio::test]
async fn the_engine_learns_which_validators_have_attested_and_a_missing_entry_is_unknown() {
    let chain = knowing(2).await;
    polled(&chain, 0, Some(false));
    for (epoch, expected) in [(2, Some(vec![KEYS[1]])), (3, Some(vec![])), (4, None), (5, None)] {
        assert_eq!(live(&chain, epoch).await, expected, "{epoch}");
    }
}

#[tokio::test]
async fn an_epoch_is_quiet_only_if_the_beacon_node_was_synced_from_its_beginning() {
    let (synced, syncing) = (Some(false), Some(true));
    // Epoch 3 has the slots 24 to 31.
    for (polls, is_quiet) in [
        (&[][..], false),
        (&[(20, syncing)], false),
        (&[(20, syncing), (24, synced)], true),
        (&[(20, syncing), (25, synced)], false),
        (&[(20, synced), (26, syncing), (27, synced)], false),
        (&[(20, synced), (26, None), (27, synced)], true),
        (&[(20, synced), (26, None), (27, None), (28, synced)], false),
    ] {
        for validators in [0, 2] {
            let chain = knowing(validators).await;
            polls.iter().for_each(|(slot, is_syncing)| polled(&chain, *slot, *is_syncing));
            assert_eq!(live(&chain, 3).await, is_quiet.then(Vec::new), "{polls:?}");
        }
    }
}

#[tokio::test]
async fn after_a_restore_no_epoch_is_quiet_until_the_key_shares_are_confirmed() {
    let chain = knowing(2).await;
    polled(&chain, 0, Some(false));
    assert_eq!(live(&chain, 3).await, Some(vec![]), "split keys need no confirmation");
    chain.state.doubts_shares.store(true, std::sync::atomic::Ordering::SeqCst);
    assert_eq!(live(&chain, 2).await, Some(vec![KEYS[1]]));
    assert_eq!(live(&chain, 3).await, None);
    chain.state.doubts_shares.store(false, std::sync::atomic::Ordering::SeqCst);
    assert_eq!(live(&chain, 3).await, Some(vec![]));
}

#[tokio::test]
async fn a_beacon_node_that_only_loads_old_blocks_counts_as_synced() {
    let spec = local_spec(Fork::Fulu);
    for (behind, distance, is_syncing) in [(0, "0", false), (0, "1", true), (9, "0", true)] {
        let head = Slot(spec.slot_at_ns(Clock::new(0).now().0).0 - behind);
        let data = |data: Value| get(axum::Json(json!({ "data": data })));
        let routes = Router::new()
            .route("/eth/v1/beacon/genesis", data(json!(genesis())))
            .route("/eth/v1/config/spec", data(json!(spec.to_api())))
            .route(
                "/eth/v1/node/syncing",
                data(json!({ "head_slot": head, "sync_distance": distance, "is_syncing": true })),
            );
        let chain = Some(eth::KnownChain::new(spec.clone(), Epoch(0)));
        let config = ClientConfig { endpoints: vec![serve(routes).await], chain, ..ClientConfig::default() };
        let client = chain_with(Fork::Fulu, config).beacon_client();
        for status in [client.syncing_at(0).await, client.syncing().await] {
            assert_eq!(status.expect("it answers").is_syncing, is_syncing, "{behind} {distance}");
        }
    }
}

#[tokio::test]
async fn liveness_counts_as_rejected_only_while_every_synced_beacon_node_rejects_it() {
    let codes = [0, 1].map(|_| Arc::new(AtomicUsize::new(200)));
    let mut endpoints = Vec::new();
    for code in codes.clone() {
        let respond = move || {
            let status = StatusCode::from_u16(code.load(Ordering::SeqCst) as u16).expect("a status");
            async move { (status, axum::Json(json!({ "data": [] }))) }
        };
        let routes = Router::new()
            .route("/eth/v1/beacon/genesis", get(axum::Json(json!({ "data": genesis() }))))
            .route("/eth/v1/validator/liveness/{epoch}", axum::routing::post(respond));
        endpoints.push(serve(routes).await);
    }

    let chain = chain_with(Fork::Fulu, ClientConfig { endpoints, ..ClientConfig::default() });
    chain.state.indices.lock().insert(ValidatorIndex(0), KEYS[0]);
    polled(&chain, 0, Some(false));
    let synced = Syncing {
        head_slot: Slot(0),
        sync_distance: Slot(0),
        is_syncing: false,
        is_optimistic: false,
        el_offline: false,
    };
    chain.state.endpoints.lock().note_status(1, Some(synced), Slot(0));

    for (responses, is_rejected) in [
        ([400, 200], false),
        ([400, 504], false),
        ([503, 429], false),
        ([400, 404], true),
        ([503, 504], true),
        ([400, 200], false),
        ([405, 501], true),
        ([200, 400], false),
        ([500, 403], true),
    ] {
        codes.iter().zip(responses).for_each(|(code, response)| code.store(response, Ordering::SeqCst));
        chain.probe_liveness().await;

        let facts = chain.config.status.read(|state| {
            let identity = Identity::default();
            diagnosis::Facts::gather(&identity, 0, state, duty::Time(0), &chain.config.spec)
        });
        assert_eq!(
            facts.degradations.contains_key(&diagnosis::risk::Degradation::Liveness),
            is_rejected,
            "{responses:?}"
        );
    }
}
