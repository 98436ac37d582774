//! Tests of the builder configuration that the node sends to a beacon node, and that no builder can cause a missed block (Gloas).

use axum::body::Bytes;
use axum::routing::post;
use cluster::builders::{Builder, BuilderList};
use diagnosis::attempts::{self, LostBids};
use eth::containers::minimal::gloas::BeaconBlock;
use eth::{BuilderConfig, BuilderRequestAuth, Container, SignatureBytes, SignedBuilderRequestAuth};

use super::*;
use crate::chain::gloas_block::Bids;

const SLOT: Slot = Slot(5);
const TRUSTED_GWEI: u64 = 70;
/// The index of the builder whose bid a beacon node uses if it queries no builder directly.
const PUBLIC: u64 = 9;

/// How a beacon node behaves when a block request lists a builder to query.
#[derive(Clone, Copy, Debug)]
enum Habit {
    Responds,
    Hangs,
    Fails,
    Refuses,
    TakesAnotherKey,
}

fn listed() -> Builder {
    let keys = vec![eth::PublicKeyBytes([0xab; 48])];
    Builder {
        url: "http://127.0.0.1:18550".to_owned(),
        data: b"relay".to_vec(),
        keys,
        trusted_gwei: TRUSTED_GWEI,
    }
}

fn block_with_bid(builder_index: u64, value: u64, execution_payment: u64) -> axum::response::Response {
    let mut block = BeaconBlock { slot: SLOT, ..BeaconBlock::default() };
    let bid = &mut block.body.signed_execution_payload_bid.message;
    bid.builder_index = builder_index;
    bid.value = value;
    bid.execution_payment = execution_payment;
    let headers = [
        ("content-type", "application/octet-stream"),
        ("eth-consensus-version", "gloas"),
        ("eth-execution-payload-included", "false"),
    ];
    (headers, Bytes::from(block.to_ssz())).into_response()
}

async fn produce(habit: Habit, config: BuilderConfig) -> axum::response::Response {
    let [entry] = &config.builders[..] else { return block_with_bid(PUBLIC, 1, 0) };
    assert_eq!(*entry.url, *listed().url.as_bytes());
    assert_eq!((entry.builder_pubkeys.to_vec(), entry.max_execution_payment), (listed().keys, TRUSTED_GWEI));
    match habit {
        Habit::Responds => block_with_bid(1, 50, 0),
        Habit::Hangs => std::future::pending().await,
        Habit::Fails => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        Habit::Refuses => StatusCode::BAD_REQUEST.into_response(),
        Habit::TakesAnotherKey => block_with_bid(2, 0, 1_000),
    }
}

#[tokio::test]
async fn a_builder_that_spoils_the_request_is_left_out_of_a_second_one() {
    for (habit, expected_gwei) in [
        (Habit::Responds, 50),
        (Habit::Hangs, 1),
        (Habit::Fails, 1),
        (Habit::Refuses, 1),
        (Habit::TakesAnotherKey, 1),
    ] {
        let routes = Router::new()
            .route(
                "/eth/v1/beacon/genesis",
                axum::routing::get(async || axum::Json(json!({ "data": genesis() }))),
            )
            .route("/eth/v4/validator/blocks/5", post(move |axum::Json(config)| produce(habit, config)));
        let chain = chain_of(Fork::Gloas, routes).await;
        chain.config.builders.list.send_replace(BuilderList { timestamp: 1, builders: vec![listed()] });
        let message = BuilderRequestAuth { data: listed().data.try_into().expect("it is short"), slot: SLOT };
        let signed = SignedBuilderRequestAuth { message, signature: SignatureBytes::ZERO };
        chain.config.builder_requests.add(&[signed], SLOT);

        let status = Arc::clone(&chain.config.status);
        let what = Fetch::Block {
            key: KEYS[0],
            randao_reveal: SignatureBytes::ZERO.into(),
            from_builders: true,
            has_old_peer: false,
            blind: false,
        };
        let proposing = Duty { slot: SLOT, kind: DutyKind::Proposer };
        let Input::Fetched { value, .. } = chain.fetch(proposing, what, None, None).await else {
            panic!("{habit:?}")
        };
        let duty::Content::Proposer { proposal, .. } = &value.content else { panic!("{value:?}") };
        assert_eq!(proposal.bid_gwei(), Some(expected_gwei), "{habit:?}");
        let expected_loss = if expected_gwei == 1 { Some(LostBids::Spoiled) } else { None };
        let is_reported = async {
            while status.read(lost_bids) != expected_loss {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        assert!(tokio::time::timeout(Duration::from_secs(60), is_reported).await.is_ok(), "{habit:?}");
    }
}

#[tokio::test]
async fn a_builder_whose_request_too_few_have_signed_is_named_in_the_status() {
    let routes = Router::new()
        .route(
            "/eth/v1/beacon/genesis",
            axum::routing::get(async || axum::Json(json!({ "data": genesis() }))),
        )
        .route("/eth/v4/validator/blocks/5", post(|axum::Json(config)| produce(Habit::Responds, config)));
    let chain = chain_of(Fork::Gloas, routes).await;
    chain.config.builders.list.send_replace(BuilderList { timestamp: 1, builders: vec![listed()] });
    let block = chain.produce_gloas_block(&chain.config.client, SLOT, SignatureBytes::ZERO, None, 100).await;
    assert_eq!(block.expect("a block").proposal.bid_gwei(), Some(1));
    let lost = chain.config.status.read(lost_bids);
    assert_eq!(lost, Some(LostBids::Unsigned(vec!["relay".to_owned()])));
}

#[tokio::test]
async fn a_beacon_node_that_uses_the_builders_whole_second_keeps_its_bid() {
    let routes = Router::new()
        .route("/eth/v1/beacon/genesis", get(async || axum::Json(json!({ "data": genesis() }))))
        .route("/eth/v4/validator/blocks/5", post(async || block_with_bid(PUBLIC, 1, 0)));
    let chain = chain_of(Fork::Gloas, routes).await;
    let block = chain.produce_gloas_block(&chain.config.client, SLOT, SignatureBytes::ZERO, None, 100).await;
    let block = block.expect("a block");
    let (second_has_come, after_second) = tokio::sync::oneshot::channel();
    let with_builders = async {
        after_second.await.expect("the second request is made");
        Ok(block.clone())
    };
    let without_builders = async {
        second_has_come.send(()).expect("the first request waits");
        Ok(block.clone())
    };
    let chosen = chain.produce_with_fallback(SLOT, with_builders, without_builders).await;
    assert_eq!(chosen.expect("a block").1, Bids::Considered);
}

#[tokio::test]
async fn the_wait_for_bids_outlasts_nimbus_unless_the_request_is_late_or_the_last_one_hung() {
    let chain = chain_of(Fork::Gloas, Router::new()).await;
    let chain = changed(chain, |config| Arc::make_mut(&mut config.spec).slot_duration_ms = 12_000);
    let start = duty::Time(chain.config.spec.slot_start_ns(SLOT));
    let timeout_ms = |ms| chain.bids_timeout(SLOT, start.plus_ms(ms)).as_millis();
    assert_eq!([0, 200, 500, 800, 5_000].map(timeout_ms), [1_800, 1_800, 1_500, 1_200, 1_200]);

    chain.clone().noting_hang(until(async || timeout_ms(0) == 1_200)).await;
    chain.clone().noting_hang(async {}).await;
    assert_eq!(timeout_ms(0), 1_800);
}

fn signed_request(builder: &Builder, slot: Slot) -> SignedBuilderRequestAuth {
    let message = BuilderRequestAuth { data: builder.data.clone().try_into().expect("it is short"), slot };
    SignedBuilderRequestAuth { message, signature: SignatureBytes::ZERO }
}

#[tokio::test]
async fn a_block_waits_for_a_late_request_to_a_builder_unless_the_last_one_never_came() {
    let chain = chain_of(Fork::Gloas, Router::new()).await;
    chain.config.builders.list.send_replace(BuilderList { timestamp: 1, builders: vec![listed()] });
    let [first, second, third] = [100, 101, 102].map(|ahead| Slot(chain.current_slot().0 + ahead));
    let sign = |slot| chain.submit_builder_requests(Fork::Gloas, &[], &[signed_request(&listed(), slot)]);

    chain.await_builder_requests(first).await;
    assert!(futures::poll!(std::pin::pin!(chain.await_builder_requests(second))).is_ready());

    sign(second);
    let mut waiting = std::pin::pin!(chain.await_builder_requests(third));
    assert!(futures::poll!(waiting.as_mut()).is_pending());
    sign(third);
    assert!(futures::poll!(waiting).is_ready());
}

#[tokio::test]
async fn a_trusted_builder_gets_no_limit_and_a_refusal_is_reported_without_secrets() {
    let refusing = Builder {
        url: "http://me:secret@127.0.0.1:1".to_owned(),
        data: b"other".to_vec(),
        trusted_gwei: 0,
        ..listed()
    };
    let (sent, mut limits) = mpsc::channel(8);
    let refuse = async move |axum::Json(entries): axum::Json<Vec<eth::BuilderPreferencesEntry>>| {
        sent.send(Vec::from_iter(entries.iter().map(|entry| entry.max_execution_payment)))
            .await
            .expect("the test waits");
        let failure = json!({ "index": entries.len() - 1, "message": "http://me:secret@127.0.0.1 is not allowed to use secret" });
        (
            StatusCode::BAD_REQUEST,
            axum::Json(json!({ "code": 400, "message": "failed", "failures": [failure] })),
        )
    };
    let routes = Router::new()
        .route("/eth/v1/beacon/genesis", get(async || axum::Json(json!({ "data": genesis() }))))
        .route("/eth/v1/validator/builder_preferences", post(refuse));
    let chain = with_short_slots(chain_of(Fork::Gloas, routes).await);
    let builders = vec![listed(), refusing];
    let slot = Slot(chain.current_slot().0 + 1_000_000);
    let requests: Vec<_> = builders.iter().map(|builder| signed_request(builder, slot)).collect();
    chain.config.builders.list.send_replace(BuilderList { timestamp: 1, builders });

    chain.submit_builder_requests(Fork::Gloas, &[KEYS[0].into(); 2], &requests);
    assert_eq!(limits.recv().await, Some(vec![u64::MAX, 0]));
    assert_eq!(limits.recv().await, Some(vec![0]), "only the refused one is repeated");

    let gaps = || chain.config.status.read(diagnosis::Observations::fork_gaps);
    until(async || !gaps().is_empty()).await;
    let [diagnosis::forks::Gap::BuilderRefusesPreferences(name, _, reason)] = &gaps()[..] else {
        panic!("{:?}", gaps())
    };
    assert_eq!((name.as_str(), reason.as_str()), ("other", "… is not allowed to use …"));
}

#[tokio::test]
async fn a_late_response_shows_lost_bids_only_if_it_is_another_block() {
    let routes = Router::new()
        .route("/eth/v1/beacon/genesis", get(async || axum::Json(json!({ "data": genesis() }))))
        .route("/eth/v4/validator/blocks/5", post(async || block_with_bid(PUBLIC, 1, 0)));
    let chain = chain_of(Fork::Gloas, routes).await;
    let block = chain.produce_gloas_block(&chain.config.client, SLOT, SignatureBytes::ZERO, None, 100).await;
    let block = block.expect("a block");

    for (slot, taken, expected) in
        [(Slot(6), Root::ZERO, Some(LostBids::Spoiled)), (Slot(7), block.proposal.block_root(), None)]
    {
        chain.clone().compare_late_block(slot, taken, async { Ok(block.clone()) }).await;
        assert_eq!(chain.config.status.read(lost_bids), expected);
    }
}

#[tokio::test]
async fn the_engine_learns_of_the_heads_payload_while_the_block_is_still_being_built() {
    let hash = eth::Hash32([4; 32]);
    let mut parent = BeaconBlock::default();
    parent.body.signed_execution_payload_bid.message.block_hash = hash;
    let parent = json!({ "version": "gloas", "data": { "message": parent } });
    let routes = Router::new()
        .route("/eth/v1/beacon/genesis", get(async || axum::Json(json!({ "data": genesis() }))))
        .route("/eth/v2/beacon/blocks/{root}", get(async move || axum::Json(parent)));
    let (inputs, mut reported) = mpsc::channel(1);
    let chain = chain_of(Fork::Gloas, routes).await.reporting_to(inputs);
    let head = Head {
        slot: Slot(4),
        root: Root([3; 32]),
        previous_dependent_root: Root::ZERO,
        current_dependent_root: Root::ZERO,
        is_optimistic: false,
    };
    chain.note_payload(0, head.root, false);
    chain.note_payload(1, head.root, true);
    tokio::spawn(async move {
        chain.with_parents_payload(&chain.config.client, SLOT, Some(&head), std::future::pending()).await
    });
    let input = tokio::time::timeout(Duration::from_secs(60), reported.recv()).await;
    let Ok(Some(Input::HeadPayload { payload, .. })) = input else { panic!("{input:?}") };
    assert_eq!(payload, duty::HeadPayload { block: head.root, hash, is_present: Some(true) });
}

fn lost_bids(observed: &diagnosis::Observations) -> Option<LostBids> {
    observed.attempts.failures().find_map(|attempt| match &attempt.fault {
        Some(attempts::Fault::Bids(lost)) => Some(lost.clone()),
        _ => None,
    })
}
