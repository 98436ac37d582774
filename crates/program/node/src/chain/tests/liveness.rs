//! Which epochs count as quiet for the doppelganger check.

use beacon::api::Syncing;

use super::*;

/// Creates a client whose beacon node knows this many of the validators. They are active from epoch 2. One attests in epoch 2, none in
/// epoch 3, and the liveness requests for later epochs fail.
async fn knowing(validators: usize) -> ChainClient {
    let record = |index: usize| json!({ "index": index.to_string(), "balance": "1", "status": "active_ongoing", "validator": { "pubkey": KEYS[index], "activation_epoch": "2" } });
    let entry = |index: &str, is_live: bool| json!({ "index": index, "is_live": is_live });
    chain_responding(move |path| {
        let data: Vec<Value> = match path {
            "/eth/v1/beacon/states/head/validators" => (0..validators).map(record).collect(),
            "/eth/v1/validator/liveness/2" => vec![entry("0", false), entry("1", true)],
            "/eth/v1/validator/liveness/3" => vec![entry("0", false), entry("1", false)],
            _ => return starting(),
        };
        (200, json!({ "data": data }))
    })
    .await
}

/// Notes a poll in this slot. `None` is one that has failed.
pub(super) fn polled(chain: &ChainClient, slot: u64, is_syncing: Option<bool>) {
    let status = is_syncing.map(|is_syncing| Syncing {
        head_slot: Slot(slot),
        sync_distance: Slot(0),
        is_syncing,
        is_optimistic: false,
        el_offline: false,
    });
    chain.state.endpoints.lock().note_status(0, status, Slot(slot));
}

async fn liveness(chain: &ChainClient, epoch: u64) -> Option<duty::Liveness> {
    let response = chain.clone().liveness(Epoch(epoch)).await;
    let Input::Liveness { epoch: of, liveness } = response else { panic!("an answer") };
    assert_eq!(of, Epoch(epoch));
    liveness
}

async fn live(chain: &ChainClient, epoch: u64) -> Option<Vec<GroupKey>> {
    liveness(chain, epoch).await.map(|liveness| Vec::from_iter(liveness.live))
}

#[tokio::test]
async fn the_engine_learns_which_validators_are_live_and_does_not_wait_for_the_liveness_api() {
    let chain = knowing(2).await;
    polled(&chain, 0, Some(false));
    for (epoch, expected) in [(2, vec![KEYS[1]]), (3, vec![]), (4, vec![])] {
        assert_eq!(live(&chain, epoch).await, Some(expected), "{epoch}");
    }
}

#[tokio::test]
async fn a_validator_is_inactive_before_its_deposit_and_before_its_activation() {
    let chain = knowing(1).await;
    polled(&chain, 0, Some(false));
    for (epoch, expected) in [(1, &KEYS[..2]), (2, &KEYS[1..2])] {
        let inactive = liveness(&chain, epoch).await.expect("the beacon node is synced").inactive;
        assert!(inactive.iter().eq(expected), "{epoch}: {inactive:?}");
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
