//! Each fault of a beacon node, as its clients see it.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;

use eth::{BeaconBlockHeader, Container, Epoch, Preset, Root, Slot};
use futures::FutureExt;
use mockchain::{BeaconNode, Endpoint, Fault, Scenario, TransientFault, WrongVotes};
use serde_json::{Value, json};

use crate::driver::{Driver, SLOT_NS, fulu};
use crate::events::read;

const SYNCING: &str = "eth/v1/node/syncing";

/// A chain after its first two slots, and a beacon node that gets the requests.
async fn after_two_slots() -> (Driver, Endpoint) {
    let mut driver = Driver::minimal().await;
    let endpoint = driver.switch_to_new(BeaconNode { number: 1, ..BeaconNode::default() }).await;
    driver.slot(1).await;
    driver.slot(2).await;
    (driver, endpoint)
}

async fn go_on(driver: &mut Driver, slots: impl IntoIterator<Item = u64>) {
    let requested = std::mem::replace(&mut driver.target, driver.chain.url());
    for slot in slots {
        driver.slot(slot).await;
    }
    driver.target = requested;
}

fn from(slot: u64) -> std::ops::Range<Slot> {
    Slot(slot)..Slot(u64::MAX)
}

fn right_head(driver: &Driver, slot: u64) -> Root {
    driver.chain.right_head(Slot(slot)).expect("a block")
}

async fn listen(driver: &Driver) -> reqwest::Response {
    driver.http.get(driver.url("eth/v1/events?topics=head")).send().await.expect("a stream")
}

async fn heads(events: reqwest::Response, count: usize) -> Vec<Value> {
    read(events, count).await.into_iter().map(|(_, head)| head).collect()
}

async fn header_status(driver: &Driver, root: &Value) -> u16 {
    driver.get(&format!("eth/v1/beacon/headers/{}", root.as_str().expect("a root"))).await.0
}

/// Sends a request, and returns once the beacon node has received it and another beacon node has responded to a later request.
async fn leave_pending(driver: &Driver, endpoint: &Endpoint, request: impl Future) {
    let arrived = async {
        while endpoint.take_requests().is_empty() {
            tokio::task::yield_now().await;
        }
        driver.http.get(driver.chain.url().join(SYNCING).expect("a path")).send().await.expect("an answer");
    };
    endpoint.take_requests();
    tokio::select! {
        biased;
        _ = request => panic!("it has answered"),
        () = arrived => {}
    }
}

#[tokio::test]
async fn a_later_beacon_node_has_and_announces_a_block_that_much_later() {
    let (mut driver, endpoint) = after_two_slots().await;
    endpoint.add(Fault::Later(3000));
    let events = listen(&driver).await;
    go_on(&mut driver, [3]).await;
    let (mut announced, seen_ns) = (pin!(heads(events, 1)), 3 * SLOT_NS + SLOT_NS / 100 + 3_000_000_000);
    driver.clock.set(seen_ns - 1);
    assert_eq!(driver.head().await, right_head(&driver, 2));
    assert!(announced.as_mut().now_or_never().is_none());
    driver.clock.set(seen_ns);
    assert_eq!(announced.await[0]["block"], json!(right_head(&driver, 3)));
    assert_eq!(driver.head().await, right_head(&driver, 3));
}

#[tokio::test]
async fn a_slow_beacon_node_responds_when_its_time_has_passed() {
    let (driver, endpoint) = after_two_slots().await;
    endpoint.add(Fault::Slow(600));
    let mut request = pin!(driver.get(SYNCING));
    leave_pending(&driver, &endpoint, request.as_mut()).await;
    driver.at(2, 440);
    assert_eq!(request.await.0, 200);
}

#[tokio::test]
async fn a_hung_beacon_node_returns_and_announces_nothing_until_it_is_healed() {
    let (mut driver, endpoint) = after_two_slots().await;
    let events = listen(&driver).await;
    endpoint.add(Fault::Hung);
    go_on(&mut driver, [3]).await;
    leave_pending(&driver, &endpoint, driver.get(SYNCING)).await;
    endpoint.heal();
    driver.slot(4).await;
    assert_eq!(heads(events, 1).await[0]["slot"], "4");
}

#[tokio::test]
async fn a_stale_beacon_node_calls_itself_synced_and_serves_everything_on_its_old_head() {
    let (mut driver, endpoint) = after_two_slots().await;
    endpoint.add_during(Fault::Stale, Slot(3)..Slot(11));
    let (events, old) = (listen(&driver).await, right_head(&driver, 2));
    go_on(&mut driver, 3..=9).await;
    driver.at(10, 10);
    let synced = json!({ "head_slot": "2", "sync_distance": "0", "is_syncing": false, "is_optimistic": false, "el_offline": false });
    assert_eq!(driver.get(SYNCING).await.1["data"], synced);
    assert_eq!((driver.head().await, driver.produce(10, 0).await.parent_root()), (old, old));
    assert_eq!(header_status(&driver, &json!(right_head(&driver, 9))).await, 404);
    driver.attest(10).await;
    assert_eq!(driver.chain.slot(Slot(10)).wrong_votes, WrongVotes { head: 2, target: 2, source: 0 });
    driver.slot(11).await;
    assert_eq!(heads(events, 1).await[0]["slot"], "11");
}

#[tokio::test]
async fn an_optimistic_beacon_node_follows_the_chain_says_so_and_serves_nothing_to_sign() {
    let (mut driver, endpoint) = after_two_slots().await;
    endpoint.add(Fault::Optimistic);
    let events = listen(&driver).await;
    go_on(&mut driver, [3]).await;
    assert_eq!(heads(events, 1).await[0]["execution_optimistic"], true);
    let (_, head) = driver.get("eth/v1/beacon/blocks/head/root").await;
    assert_eq!(head["data"]["root"], json!(right_head(&driver, 3)));
    assert_eq!(head["execution_optimistic"], true);
    assert_eq!(driver.get(SYNCING).await.1["data"]["is_optimistic"], true);
    for (path, status) in [
        ("v1/node/health", 206),
        ("v1/validator/duties/proposer/0", 200),
        ("v1/validator/attestation_data?slot=3", 503),
        ("v3/validator/blocks/3", 503),
    ] {
        assert_eq!(driver.get(&format!("eth/{path}")).await.0, status, "{path}");
    }
}

#[tokio::test]
async fn a_syncing_beacon_node_says_how_far_behind_it_is_and_serves_no_duties() {
    let (mut driver, endpoint) = after_two_slots().await;
    endpoint.add_during(Fault::Syncing, from(3));
    go_on(&mut driver, 3..=4).await;
    let syncing = &driver.get(SYNCING).await.1["data"];
    assert_eq!((&syncing["is_syncing"], &syncing["sync_distance"]), (&json!(true), &json!("2")));
    for (path, status) in [
        ("node/health", 206),
        ("validator/duties/proposer/0", 503),
        ("validator/attestation_data?slot=4", 503),
    ] {
        assert_eq!(driver.get(&format!("eth/v1/{path}")).await.0, status, "{path}");
    }
}

#[tokio::test]
async fn a_beacon_node_on_another_fork_has_blocks_that_the_chain_does_not_know() {
    let (mut driver, endpoint) = after_two_slots().await;
    endpoint.add_during(Fault::OtherFork, from(3));
    let events = listen(&driver).await;
    go_on(&mut driver, 3..=4).await;
    let (announced, own) = (heads(events, 2).await, driver.head().await);
    assert_eq!((&announced[1]["slot"], &announced[1]["block"]), (&json!("4"), &json!(own)));
    let (_, response) = driver.get(&format!("eth/v1/beacon/headers/{own}")).await;
    let header: BeaconBlockHeader =
        serde_json::from_value(response["data"]["header"]["message"].clone()).expect("a header");
    assert_eq!((header.root(), json!(header.parent_root)), (own, announced[0]["block"].clone()));
    assert_eq!(response["data"]["canonical"], true);
    assert_eq!(driver.get("eth/v2/beacon/blocks/4").await.1["data"]["message"]["slot"], "4");
    assert_eq!(driver.get(SYNCING).await.1["data"]["sync_distance"], "0");
    assert_eq!(header_status(&driver, &json!(right_head(&driver, 2))).await, 200);
    assert_eq!(header_status(&driver, &json!(right_head(&driver, 3))).await, 404);
    driver.at(5, 10);
    let block = driver.block(5, 0).await;
    assert_eq!(block.proposal().parent_root(), own);
    driver.refused(driver.publish_block(&block).await, "is not known as a block before");
    driver.target = driver.chain.url();
    assert_eq!(
        (header_status(&driver, &json!(own)).await, driver.head().await),
        (404, right_head(&driver, 4))
    );
}

#[tokio::test]
async fn another_fork_gets_its_own_target_and_then_its_own_source_and_each_vote_for_them_is_counted_once() {
    let (driver, endpoint) = after_two_slots().await;
    endpoint.add_during(Fault::OtherFork, from(3));
    for (slot, target, source, other_fork) in [(3, 0, 0, 0), (8, 1, 0, 1), (24, 1, 1, 2)] {
        driver.at(slot, 340);
        let vote = driver.attestation(&driver.duties_at(slot).await[0], driver.vote(slot).await);
        assert_eq!(vote.data.source.epoch, Epoch(2 * source));
        for _ in 0..2 {
            driver.refused(driver.publish(&[vote]).await, "is not known as a head");
        }
        assert_eq!(driver.chain.slot(Slot(slot)).wrong_votes, WrongVotes { head: 1, target, source });
        assert_eq!(driver.chain.messages().counts().other_fork, other_fork);
    }
}

#[tokio::test]
async fn a_fork_from_the_start_is_the_same_at_all_its_beacon_nodes_and_goes_on_in_gloas() {
    let scenario = Scenario { forks: "gloas@1".parse().expect("a schedule"), ..fulu() };
    let mut driver = Driver::with(Preset::Minimal, 16, scenario).await;
    let mut heads = BTreeSet::new();
    for number in [1, 2] {
        let endpoint = driver.switch_to_new(BeaconNode { number, ..BeaconNode::default() }).await;
        endpoint.add_during(Fault::OtherFork, from(0));
        driver.at(1, 340);
        assert_ne!(driver.vote(1).await.target.root, right_head(&driver, 0));
        driver.at(9, 340);
        let (_, vote) = driver.get("eth/v1/validator/payload_attestation_data?slot=9").await;
        assert_eq!(vote["data"]["beacon_block_root"], json!(driver.head().await));
        heads.insert(driver.head().await);
    }
    assert_eq!((heads.len(), driver.chain.status().head), (1, Slot(0)));
}

#[tokio::test]
async fn a_phantom_head_is_announced_and_not_served() {
    let (driver, endpoint) = after_two_slots().await;
    endpoint.add(Fault::PhantomHeads);
    let events = listen(&driver).await;
    driver.at(3, 0);
    let phantom = &heads(events, 1).await[0];
    assert_eq!((&phantom["slot"], header_status(&driver, &phantom["block"]).await), (&json!("3"), 404));
    assert_eq!(driver.vote(3).await.beacon_block_root, right_head(&driver, 2));
}

#[tokio::test]
async fn a_flapping_beacon_node_ends_its_streams_and_comes_back() {
    let (driver, endpoint) = after_two_slots().await;
    driver.at(3, 0);
    endpoint.add(Fault::Flapping);
    let events = listen(&driver).await;
    for (thousandths, status) in [(374, 200), (375, 503), (749, 503)] {
        driver.at(3, thousandths);
        assert_eq!(driver.get(SYNCING).await.0, status, "{thousandths}");
    }
    assert_eq!(events.status().as_u16(), 200);
    events.bytes().await.expect("the stream ends");
    driver.at(3, 750);
    assert_eq!(driver.get(SYNCING).await.0, 200);
}

#[tokio::test]
async fn a_flood_repeats_the_head_or_invents_a_new_one_each_time() {
    let (driver, endpoint) = after_two_slots().await;
    for (fault, is_different) in [(Fault::Flooding, false), (Fault::PhantomHeads, true)] {
        endpoint.add(fault);
        let heads = heads(listen(&driver).await, 50).await;
        let blocks: BTreeSet<String> = heads.iter().map(|head| head["block"].to_string()).collect();
        assert_eq!(blocks.len(), if is_different { heads.len() } else { 1 });
    }
}

#[tokio::test]
async fn an_endless_response_or_event_goes_on_beyond_a_mebibyte_without_a_line_break() {
    let (driver, endpoint) = after_two_slots().await;
    endpoint.add(Fault::Endless);
    for path in [SYNCING, "eth/v1/events?topics=head"] {
        let mut response = driver.http.get(driver.url(path)).send().await.expect("a beginning");
        assert_eq!((response.status().as_u16(), response.content_length()), (200, None));
        let mut bytes = Vec::new();
        while bytes.len() <= 1 << 20 {
            bytes.extend(response.chunk().await.expect("bytes").expect("no end"));
        }
        assert!(!bytes.contains(&b'\n'));
    }
}

#[tokio::test]
async fn a_block_has_the_value_that_its_beacon_node_claims() {
    let (driver, endpoint) = after_two_slots().await;
    driver.at(3, 10);
    let url = driver
        .url(&format!("eth/v3/validator/blocks/3?randao_reveal={}", driver.randao(driver.proposer(3), 3)));
    let highest = "115792089237316195423570985008687907853269984665640564039457584007913129639935";
    for (fault, payload, consensus) in
        [(Fault::Value(7), "7000000000", "1000000000"), (Fault::Overstating, highest, highest)]
    {
        endpoint.add(fault);
        let response = driver.http.get(&url).send().await.expect("a block");
        assert_eq!(response.headers()["eth-execution-payload-value"], payload);
        assert_eq!(response.headers()["eth-consensus-block-value"], consensus);
        let body: Value = response.json().await.expect("JSON");
        assert_eq!([&body["execution_payload_value"], &body["consensus_block_value"]], [payload, consensus]);
    }
    driver.slot(3).await;
    assert_eq!(driver.chain.slot(Slot(3)).built_by, Some(1));
}

#[tokio::test]
async fn aggregates_and_contributions_are_as_full_as_their_beacon_node_and_valid() {
    let (driver, endpoint) = after_two_slots().await;
    driver.sync(2).await;
    let (data, head) = (driver.vote(2).await, driver.head().await);
    for (percent, voters, positions) in [(100, 2, 8), (50, 1, 4)] {
        endpoint.add(Fault::Fullness(percent));
        let bits = driver.aggregate(data, 0).await.aggregation_bits();
        assert_eq!(bits.into_iter().filter(|bit| *bit).count(), voters);
        assert_eq!(driver.contribution(2, 0, head).await.participants().len(), positions);
    }
    let aggregator = driver.duties_at(2).await[0].validator_index;
    let signed = driver.signed_aggregate(aggregator, driver.aggregate(data, 0).await);
    assert_eq!(driver.publish_aggregates(&[signed]).await.0, 200);
    endpoint.add(Fault::Stale);
    assert_eq!(
        (driver.gather_votes(2, data.root(), 0).await.0, driver.gather(2, 0, head).await.0),
        (404, 404)
    );
}

#[tokio::test]
async fn a_beacon_node_names_its_clients_in_both_forms_and_counts_its_requests() {
    let mut driver = Driver::minimal().await;
    let with = |clients: &str| BeaconNode { clients: clients.parse().ok(), ..BeaconNode::default() };
    let version = concat!("v", env!("CARGO_PKG_VERSION"));
    let client =
        |code, name| json!({ "code": code, "name": name, "version": version, "commit": "0x00000000" });
    driver.switch_to_new(with("prysm")).await;
    assert_eq!(
        driver.get("eth/v2/node/version").await.1,
        json!({ "data": { "beacon_node": client("PM", "Prysm") } })
    );
    let endpoint = driver.switch_to_new(with("lighthouse+geth")).await;
    let both =
        json!({ "beacon_node": client("LH", "Lighthouse"), "execution_client": client("GE", "go-ethereum") });
    assert_eq!(driver.get("eth/v2/node/version").await.1["data"], both);
    endpoint.add(Fault::V1Only);
    assert_eq!(driver.get("eth/v2/node/version").await.0, 404);
    let first = json!({ "version": format!("Lighthouse/{version} (phalanx-devnet)") });
    assert_eq!(driver.get("eth/v1/node/version").await.1["data"], first);
    driver.head().await;
    driver.get("nothing").await;
    let requests = [
        ("GET /eth/v1/beacon/blocks/{id}/root", 1),
        ("GET /eth/v1/node/version", 1),
        ("GET /eth/v2/node/version", 2),
        ("GET unknown", 1),
    ];
    assert_eq!(
        endpoint.take_requests(),
        BTreeMap::from(requests.map(|(route, count)| (route.to_owned(), count)))
    );
    assert!(endpoint.take_requests().is_empty());
}

#[tokio::test]
async fn a_transient_fault_spoils_only_the_first_request_of_a_route() {
    const PROPOSERS: &str = "eth/v1/validator/duties/proposer/0";
    for fault in [
        TransientFault::Lost,
        TransientFault::Late,
        TransientFault::Refused,
        TransientFault::CutOff,
        TransientFault::Empty,
    ] {
        let (driver, endpoint) = after_two_slots().await;
        let healthy = driver.get(PROPOSERS).await;
        endpoint.take_requests();
        endpoint.add(Fault::TransientFault(fault));
        let first =
            async { driver.http.get(driver.url(PROPOSERS)).send().await?.error_for_status()?.text().await };
        match fault {
            TransientFault::Lost | TransientFault::Late => leave_pending(&driver, &endpoint, first).await,
            TransientFault::Refused => assert!(first.await.is_err_and(|error| error.is_status())),
            TransientFault::CutOff => assert!(first.await.is_err_and(|error| !error.is_status())),
            TransientFault::Empty => {
                assert!(first.await.is_ok_and(|response| response.contains(r#""data":[]"#)))
            }
        }
        assert_eq!(driver.get(PROPOSERS).await, healthy, "{fault:?}");
    }
}
