//! What goes on beside the duties: the query for validators, subscriptions, and the search for what peers have published.

use axum::Json;
use axum::extract::Path;
use axum::routing::post;
use duty::{EngineEvent, OpenDuty};
use prometheus_client::encoding::text::encode;
use tokio::sync::{Notify, Semaphore};

use super::*;

const VALIDATORS: &str = "/eth/v1/beacon/states/head/validators";

fn entry(index: usize, key: GroupKey, status: &str) -> Value {
    json!({ "index": index.to_string(), "balance": "1", "status": status, "validator": { "pubkey": key } })
}

/// The cluster's validators have the indices 0 and 1.
fn listed(statuses: [&str; 2]) -> Value {
    json!({ "data": [entry(0, KEYS[0], statuses[0]), entry(1, KEYS[1], statuses[1])] })
}

/// A beacon node at which every requested validator attests in the last slot of each epoch and is in the sync committee.
fn with_duties() -> Router {
    let attesters = |Path(epoch): Path<u64>, Json(requested): Json<Vec<ValidatorIndex>>| async move {
        let slot = Slot(8 * epoch + 7);
        let duty = |validator_index| eth::AttesterDuty { validator_index, slot, ..Default::default() };
        Json(
            json!({ "dependent_root": Root([7; 32]), "data": requested.into_iter().map(duty).collect::<Vec<_>>() }),
        )
    };
    let members = |Json(requested): Json<Vec<ValidatorIndex>>| async move {
        let duty = |validator_index| eth::SyncDuty {
            validator_index,
            validator_sync_committee_indices: vec![eth::SyncCommitteePosition(3)],
            ..Default::default()
        };
        let stranger = ValidatorIndex(99);
        Json(json!({ "data": requested.into_iter().chain([stranger]).map(duty).collect::<Vec<_>>() }))
    };
    Router::new()
        .route("/eth/v1/beacon/genesis", get(Json(json!({ "data": genesis() }))))
        .route("/eth/v1/validator/duties/attester/{epoch}", post(attesters))
        .route("/eth/v1/validator/duties/sync/{epoch}", post(members))
}

/// How many validators attest in the epoch; none if its duties cannot be fetched.
async fn attesters(chain: &ChainClient, epoch: Epoch) -> Option<usize> {
    match chain.clone().resolved(epoch).await {
        Input::Resolved(duties) => Some(duties.attesters.len()),
        _ => None,
    }
}

#[tokio::test]
async fn duties_wait_for_the_list_of_validators_only_while_no_index_is_known() {
    let (responses, queries) = (Arc::new(Semaphore::new(0)), Arc::new(AtomicUsize::new(0)));
    let (allowed, counted) = (Arc::clone(&responses), Arc::clone(&queries));
    let slow = move || async move {
        let is_first = counted.fetch_add(1, Ordering::SeqCst) == 0;
        allowed.acquire().await.expect("open").forget();
        Json(listed(["active_ongoing", if is_first { "active_ongoing" } else { "active_slashed" }]))
    };
    let chain = with_short_slots(chain_at(with_duties().route(VALIDATORS, post(slow))).await);
    for _ in 0..2 {
        assert_eq!(attesters(&chain, Epoch(3)).await, None, "the engine asks again in the next slot");
    }
    responses.add_permits(1);
    until(async || !chain.known_indices().is_empty()).await;
    assert_eq!(queries.load(Ordering::SeqCst), 1, "one query outlasts the requests for duties");

    // The second query gets no response for now.
    for epoch in 3..6 {
        assert_eq!(attesters(&chain, Epoch(epoch)).await, Some(2));
    }
    responses.add_permits(1);
    until(async || chain.state.progress.is_slashed(ValidatorIndex(1))).await;
    assert_eq!(queries.load(Ordering::SeqCst), 2);
}

#[tokio::test]
async fn a_validator_without_an_index_does_not_hold_up_the_others_and_joins_them_later() {
    let (queries, deposit) = (Arc::new(AtomicUsize::new(0)), Arc::new(Notify::new()));
    let deposited = Arc::clone(&deposit);
    let list = move || async move {
        match queries.fetch_add(1, Ordering::SeqCst) {
            0 => return Ok(Json(json!({ "data": [entry(0, KEYS[0], "active_ongoing")] }))),
            1 => return Err(StatusCode::SERVICE_UNAVAILABLE),
            2 => deposited.notified().await,
            _ => {}
        }
        Ok(Json(listed(["active_ongoing"; 2])))
    };
    let chain = chain_at(with_duties().route(VALIDATORS, post(list))).await;
    for query in ["is answered", "fails", "hangs"] {
        assert_eq!(attesters(&chain, Epoch(3)).await, Some(1), "the query {query}");
    }
    deposit.notify_one();
    until(async || attesters(&chain, Epoch(3)).await == Some(2)).await;
}

#[tokio::test]
async fn the_status_learns_of_the_next_sync_committee_once_all_validators_leave() {
    let chain_with = async |statuses| {
        let chain = chain_at(with_duties().route(VALIDATORS, post(Json(listed(statuses))))).await;
        assert_eq!(attesters(&chain, Epoch(1)).await, Some(2));
        chain
    };
    let membership_end = |chain: &ChainClient| chain.config.status.read(|state| state.sync_membership_end);

    let staying = chain_with(["active_ongoing", "exited_unslashed"]).await;
    staying.clone().show_sync_membership_after_exits().await;
    assert_eq!(membership_end(&staying), None, "a cluster that goes on makes no such request");

    for statuses in [["active_exiting", "exited_unslashed"], ["withdrawal_done", "pending_initialized"]] {
        let leaving = chain_with(statuses).await;
        until(async || membership_end(&leaving).is_some()).await;
        let end = membership_end(&leaving).expect("it is known");
        assert!(end > leaving.config.spec.epoch_of(leaving.current_slot()));
    }
}

#[tokio::test]
async fn a_validator_that_a_response_omits_keeps_its_index_and_its_status() {
    let queries = AtomicUsize::new(0);
    let chain = chain_responding(move |path| match path {
        VALIDATORS if queries.fetch_add(1, Ordering::SeqCst) == 0 => {
            (200, listed(["active_ongoing", "active_slashed"]))
        }
        VALIDATORS => (200, json!({ "data": [entry(0, KEYS[0], "active_slashed")] })),
        _ => starting(),
    })
    .await;
    let is_slashed = |index| chain.state.progress.is_slashed(ValidatorIndex(index));
    until(async || chain.indices().await.is_some() && is_slashed(0)).await;
    assert!(is_slashed(1));
    assert_eq!(chain.known_indices().into_values().collect::<Vec<_>>(), KEYS);
}

#[tokio::test]
async fn validators_that_were_not_requested_are_nowhere() {
    let stranger = |index: usize| entry(index, GroupKey(PublicKeyBytes([index as u8; 48])), "active_slashed");
    let own_again = |index: usize| entry(index, KEYS[1], "active_slashed");
    let own = [entry(0, KEYS[0], "active_ongoing"), entry(1, KEYS[1], "active_ongoing")];
    let all: Vec<Value> = (10..50).map(stranger).chain(own).chain((50..60).map(own_again)).collect();
    let chain = chain_at(with_duties().route(VALIDATORS, post(Json(json!({ "data": all }))))).await;
    let mut registry = Registry::default();
    let chain =
        changed(chain, |config| config.metrics = Metrics::register(&mut registry, &Identity::default(), 0));
    let Input::Resolved(duties) = chain.clone().resolved(Epoch(3)).await else { panic!("duties are told") };
    assert_eq!((duties.validators.len(), duties.attesters.len(), duties.sync_members.len()), (2, 2, 2));
    assert!((0..60).all(|index| !chain.state.progress.is_slashed(ValidatorIndex(index))));
    let mut text = String::new();
    encode(&mut text, &registry).expect("a string takes all");
    assert_eq!(text.matches("core_scheduler_validator_status{").count(), 1);
    for line in [
        "\ncore_scheduler_validator_status{status=\"active_ongoing\"} 2\n",
        "\ncore_scheduler_validators_active 2\n",
        "\nphalanx_validators_slashed 0\n",
    ] {
        assert!(text.contains(line), "{line}");
    }
}

/// A beacon node that treats subscriptions as Prysm does, and forgets them when it restarts. Validator 1 has exited.
#[derive(Default)]
struct Subscribed {
    /// Validators, with the slot of an attester or the last epoch of a sync committee member.
    held: Mutex<BTreeSet<(u64, u64)>>,
    empty_lists: AtomicUsize,
    /// How many more requests it refuses because it is starting.
    starting: AtomicUsize,
    stops: Notify,
}

impl Subscribed {
    fn take(&self, list: &[Value]) -> StatusCode {
        let number =
            |value: &Value| value.as_str().and_then(|text| text.parse::<u64>().ok()).expect("a number");
        let is_exited_member =
            |each: &Value| each["validator_index"] == "1" && each.get("until_epoch").is_some();
        if self.starting.try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1)).is_ok() {
            return StatusCode::SERVICE_UNAVAILABLE;
        }
        self.empty_lists.fetch_add(usize::from(list.is_empty()), Ordering::SeqCst);
        if list.iter().any(is_exited_member) {
            return StatusCode::BAD_REQUEST;
        }
        let held = |each: &Value| {
            (number(&each["validator_index"]), number(each.get("slot").unwrap_or(&each["until_epoch"])))
        };
        self.held.lock().extend(list.iter().map(held));
        StatusCode::OK
    }

    async fn holds(&self, expected: &[(u64, u64)]) {
        let expected: BTreeSet<_> = expected.iter().copied().collect();
        until(async || *self.held.lock() == expected).await;
    }
}

#[tokio::test]
async fn a_beacon_node_is_subscribed_early_and_again_after_rejections_and_a_restart() {
    let node = Arc::new(Subscribed::default());
    let (taking, streaming) = (Arc::clone(&node), Arc::clone(&node));
    let take = move |Json(list): Json<Vec<Value>>| async move { taking.take(&list) };
    let events = move || async move {
        let end = async move {
            streaming.stops.notified().await;
            streaming.held.lock().clear();
            Ok::<_, std::io::Error>(": the end\n\n")
        };
        axum::body::Body::from_stream(futures::stream::once(end))
    };
    let routes = with_duties()
        .route(VALIDATORS, post(Json(listed(["active_ongoing", "exited_unslashed"]))))
        .route("/eth/v1/events", get(events))
        .route("/eth/v1/validator/beacon_committee_subscriptions", post(take.clone()))
        .route("/eth/v1/validator/sync_committee_subscriptions", post(take));
    let chain = with_short_slots(chain_at(routes).await);
    let (inputs, _heads) = mpsc::channel(8);
    let watching = tokio::spawn(chain.clone().watch(inputs));
    // The first epoch of a period that stays ahead while the test runs.
    let period = (chain.current_slot().0 / 64 + 1_000) * 8;
    let last_slot = |epoch: u64| 8 * epoch + 7;

    node.starting.store(5, Ordering::SeqCst);
    until(async || attesters(&chain, Epoch(period - 5)).await.is_some()).await;
    let mut expected = vec![(0, last_slot(period - 5)), (1, last_slot(period - 5)), (0, period)];
    node.holds(&expected).await;

    attesters(&chain, Epoch(period - 4)).await;
    expected.extend([(0, last_slot(period - 4)), (1, last_slot(period - 4)), (0, period + 8)]);
    node.holds(&expected).await;

    node.held.lock().insert((0, 0));
    node.stops.notify_one();
    node.holds(&expected).await;
    assert_eq!(node.empty_lists.load(Ordering::SeqCst), 0);
    watching.abort();
}

/// Validator 0 proposes block 6, which has the vote and the sync committee message of validator 1 for slot 5.
fn block_6() -> Value {
    json!({ "data": { "message": { "slot": "6", "proposer_index": "0", "body": {
        "attestations": [{
            "data": eth::AttestationData { slot: Slot(5), ..Default::default() }, "signature": eth::SignatureBytes::default(),
            "committee_bits": "0x01", "aggregation_bits": "0x06",
        }],
        "voluntary_exits": [], "sync_aggregate": { "sync_committee_bits": "0x02" },
        "execution_payload": { "fee_recipient": Address::ZERO }, "blob_kzg_commitments": [],
    } } } })
}

const ROOT_6: Root = Root([6; 32]);

fn header_6() -> Value {
    header(6, 0)
}

/// A block's root repeats its slot.
fn header(slot: u8, parent: u8) -> Value {
    let message = json!({ "slot": Slot(slot.into()), "parent_root": Root([parent; 32]) });
    json!({ "data": { "root": Root([slot; 32]), "header": { "message": message } } })
}

#[tokio::test]
async fn a_block_of_peers_counts_unless_another_was_decided_and_is_reported_if_it_is_orphaned() {
    for (decided, counts) in [(None, true), (Some(ROOT_6), true), (Some(Root([1; 32])), false)] {
        let headers = AtomicUsize::new(0);
        let chain = chain_responding(move |path| match path {
            VALIDATORS => (200, listed(["active_ongoing"; 2])),
            "/eth/v2/beacon/blocks/6" => (200, block_6()),
            "/eth/v1/beacon/headers/6" if headers.fetch_add(1, Ordering::SeqCst) == 0 => (200, header_6()),
            // The head of slot 7 builds on the block of slot 5.
            "/eth/v1/beacon/headers/head" => (200, header(7, 5)),
            path if path.ends_with(&Root([5; 32]).to_string()) => (200, header(5, 4)),
            _ => (404, json!({})),
        });
        let chain = with_short_slots(chain.await);
        until(async || chain.indices().await.is_some()).await;
        let (spec, slot) = (chain.spec(), Slot(6));
        let (duty, key) = (Duty::new(slot, DutyKind::Proposer), KEYS[0]);
        let status = chain.status();
        status.update(|state| {
            state.note_event(&EngineEvent::Expected { duty, key }, qbft::PeerIndex(0), duty::Time(0), &spec)
        });
        let open = [OpenDuty { duty, keys: [key].into(), decided_block: decided }];
        assert_eq!(
            chain.find_done_duties(slot, &open).await.expect("the block is there").len(),
            usize::from(counts)
        );
        until(async || chain.watched_blocks().is_empty()).await;
        let mut left_out = None;
        status.update(|state| {
            state.history.note_inclusion(duty, |inclusion| left_out = Some(inclusion.left_out))
        });
        assert_eq!(left_out, Some(usize::from(counts)), "{decided:?}");
    }
}

#[tokio::test]
async fn open_duties_that_a_block_shows_are_done() {
    let reads = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&reads);
    let chain = chain_responding(move |path| match path {
        VALIDATORS => (200, listed(["active_ongoing"; 2])),
        "/eth/v2/beacon/blocks/6" => {
            counted.fetch_add(1, Ordering::SeqCst);
            (200, block_6())
        }
        "/eth/v1/beacon/headers/6" => (200, header_6()),
        "/eth/v1/beacon/states/head/committees" => {
            (200, json!({ "data": [{ "index": "0", "slot": "5", "validators": ["0", "1"] }] }))
        }
        "/eth/v1/beacon/states/head/sync_committees" => {
            (200, json!({ "data": { "validators": ["0", "1"] } }))
        }
        _ => starting(),
    })
    .await;
    chain.indices().await.expect("they are told");
    let of = |slot, kind| Duty::new(Slot(slot), kind);
    let (proposing, signing) = (of(6, DutyKind::Proposer), of(5, DutyKind::SyncMessage));
    let duties = [DUTY, signing, proposing, of(4, DutyKind::Attester), of(4, DutyKind::SyncMessage)];
    let open = duties.map(|duty| OpenDuty { duty, keys: KEYS.into(), decided_block: None });
    let done = chain.find_done_duties(Slot(6), &open).await.expect("the block is there");
    let assignment = |validator: usize| vec![Assignment::from(KEYS[validator])];
    assert_eq!(done, [(DUTY, assignment(1)), (signing, assignment(1)), (proposing, assignment(0))]);
    assert_eq!(chain.find_done_duties(Slot(6), &[]).await.expect("nothing is asked"), []);
    assert_eq!(reads.load(Ordering::SeqCst), 1, "no block is read while nothing is open");
}

#[tokio::test]
async fn an_announced_slashing_reaches_the_engine_without_the_epochs_query_and_an_old_one_does_not() {
    let statuses = Arc::new(parking_lot::Mutex::new(["exited_slashed", "active_exiting"]));
    let reported = Arc::clone(&statuses);
    let chain = chain_responding(move |path| match path {
        VALIDATORS => (200, listed(*reported.lock())),
        _ => starting(),
    })
    .await;
    until(async || chain.indices().await.is_some_and(|known| known.len() == 2)).await;
    let (watcher, (sender, mut inputs)) = (chain.clone(), tokio::sync::mpsc::channel(1));
    tokio::spawn(async move { watcher.watch_slashings(&sender).await });
    statuses.lock()[1] = "exited_slashed";
    let event = json!({ "signed_header_1": { "message": { "proposer_index": "1" } } });
    chain.note_slashing_event("proposer_slashing", &event.to_string()).expect("an event");
    assert!(
        matches!(inputs.recv().await, Some(Input::Slashed(slashed)) if slashed == [ValidatorIndex(1)].into())
    );
}
