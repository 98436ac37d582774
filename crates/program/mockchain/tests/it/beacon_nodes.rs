//! Several beacon nodes of one chain: what each has seen, and what only the one that built a block has.

use eth::containers::gloas::SignedExecutionPayloadEnvelopeContents;
use eth::{Address, Container, Preset, Slot};
use futures::StreamExt;
use mockchain::{BeaconNode, BuildFault, Fault, Scenario};
use url::Url;

use crate::driver::{Driver, SLOT_NS, fulu};

async fn add(driver: &Driver, node: BeaconNode) -> Url {
    driver.chain.add_beacon_node(node).await.expect("loopback has a free port").url()
}

fn numbered(number: u8) -> BeaconNode {
    BeaconNode { number, ..BeaconNode::default() }
}

#[tokio::test]
async fn beacon_nodes_build_different_blocks_and_take_only_full_ones() {
    let mut driver = Driver::with(Preset::Minimal, 8, Scenario { payload_kib: 100, ..fulu() }).await;
    driver.at(1, 10);
    let first = driver.produce(1, 0).await;
    assert!((100 << 10..104 << 10).contains(&first.to_ssz().len()) && !first.is_payload_empty());
    driver.target = add(&driver, numbered(1)).await;
    assert_ne!(driver.produce(1, 0).await.block_root(), first.block_root());
    let blinded = driver.signed(first.blind().expect("a full block"));
    driver.refused(
        driver.post_ssz("eth/v2/beacon/blinded_blocks", blinded.to_ssz()).await,
        "no builder here knows",
    );
    assert_eq!(driver.publish_block(&driver.signed(first)).await.0, 200);
}

#[tokio::test]
async fn only_the_beacon_node_that_built_a_payload_has_it_and_takes_it_without_blobs() {
    let forks = "gloas@1".parse().expect("a schedule");
    let scenario = Scenario { forks, blobs: 1, payload_kib: 2, ..fulu() };
    let mut driver = Driver::with(Preset::Minimal, 16, scenario).await;
    let (builder, other) = (add(&driver, numbered(1)).await, add(&driver, numbered(2)).await);
    driver.at(8, 10);
    driver.target = builder.clone();
    let proposal = driver.produce(8, 0).await;
    let path = format!("eth/v1/validator/execution_payload_envelopes/8/{}", proposal.block_root());
    assert_eq!(driver.get(&path).await.0, 200);
    let whole = driver.signed_payload(&proposal);
    let bare = SignedExecutionPayloadEnvelopeContents::from_ssz(&whole.to_ssz()).expect("SSZ");
    let bare = bare.signed_execution_payload_envelope.to_ssz();

    driver.target = other.clone();
    assert_ne!(driver.produce(8, 0).await.block_root(), proposal.block_root());
    assert_eq!(driver.get(&path).await.0, 404);
    assert_eq!(driver.publish_block(&driver.signed(proposal)).await.0, 200);
    driver.refused(driver.publish_envelope("false", bare.clone()).await, "did not build");
    driver.target = builder;
    assert_eq!(driver.publish_envelope("false", bare.clone()).await.0, 200);
    driver.target = other;
    assert_eq!(driver.publish_envelope("false", bare).await.0, 400);
    assert_eq!(
        driver.chain.messages().counts().rejected,
        1,
        "a copy of a published payload is nobody's fault"
    );
    assert_eq!(driver.publish_payload(&whole).await.0, 200);
}

#[tokio::test]
async fn all_responses_of_a_beacon_node_change_when_it_sees_the_block() {
    let mut driver = Driver::minimal().await;
    let node = BeaconNode { block_at_ms: 1000, head_spread_ms: 500, ..numbered(1) };
    driver.target = add(&driver, node).await;
    let events = driver.http.get(driver.url("eth/v1/events?topics=head")).send().await.expect("a stream");
    let genesis = driver.head().await;
    driver.at(1, 10);
    let block = driver.block(1, 0).await;
    assert_eq!(driver.publish_block(&block).await.0, 200);
    let (root, seen_ns) = (block.block_root(), SLOT_NS + node.seen_ns(Slot(1), SLOT_NS / 100));
    for (now_ns, head, status) in [(seen_ns - 1, genesis, 404), (seen_ns, root, 200)] {
        driver.clock.set(now_ns);
        assert_eq!((driver.head().await, driver.vote(1).await.beacon_block_root), (head, head));
        assert_eq!(driver.get("eth/v1/beacon/headers/head").await.1["data"]["root"], head.to_string());
        for id in [root.to_string(), "1".to_owned()] {
            assert_eq!(driver.get(&format!("eth/v1/beacon/headers/{id}")).await.0, status, "{id}");
        }
    }
    let event = events.bytes_stream().next().await.expect("an event").expect("bytes");
    assert!(String::from_utf8_lossy(&event).contains(&root.to_string()));
}

#[tokio::test]
async fn a_block_is_ready_when_its_time_to_build_has_passed() {
    let mut driver = Driver::minimal().await;
    driver.target = add(&driver, BeaconNode { build_ms: 600, ..numbered(1) }).await;
    driver.at(1, 100);
    let time_passes = async {
        while driver.chain.slot(Slot(1)).built_ns.is_none() {
            tokio::task::yield_now().await;
        }
        driver.at(1, 200);
    };
    tokio::join!(driver.produce(1, 0), time_passes);
    assert_eq!(driver.chain.slot(Slot(1)).built_ns, Some(1_200_000_000));
}

#[tokio::test]
async fn a_faulty_beacon_node_builds_for_another_address_or_on_a_block_that_only_it_knows() {
    let mut driver = Driver::minimal().await;
    let (wanted, endpoint) = (Address([0xAA; 20]), driver.switch_to_new(numbered(1)).await);
    driver.prepare(driver.proposer(1), wanted).await;
    driver.at(1, 10);
    endpoint.add(Fault::Build(BuildFault::WrongFeeRecipient));
    assert_ne!(driver.produce(1, 0).await.fee_recipient(), wanted);
    endpoint.add(Fault::Build(BuildFault::UnknownParent));
    let block = driver.produce(1, 0).await;
    assert_eq!(block.fee_recipient(), wanted);
    let parent = format!("eth/v1/beacon/headers/{}", block.parent_root());
    assert_eq!(driver.get(&parent).await.1["data"]["root"], block.parent_root().to_string());
    driver.target = driver.chain.url();
    assert_eq!(driver.get(&parent).await.0, 404);
}
