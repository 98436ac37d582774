//! Tests the priority exchange: between hosts, under Charon's old protocol name, and during a flood.

use std::sync::Arc;
use std::time::Duration;

use duty::priority::{CommonPriorities, PROPOSALS, PROTOCOLS, VERSIONS};
use duty::{ConsensusMessage, Content, Duty, DutyKind, Value};
use eth::Slot;
use fixtures::samples::{PRIORITY_SLOT, draft, key, keys, priorities_of, signed_priorities, spec};
use futures::{AsyncReadExt, AsyncWriteExt};
use qbft::{Kind, PeerIndex};
use wire::charon::{self, Codec};

use crate::cluster::{TIMEOUT, config, connected, start};
use crate::raw_peer::{RawPeer, frame};

const NAME: &str = "/charon/priority/2.0.0";
const LEGACY_NAME: &str = "charon/priority/2.0.0";

fn content(value: &Value) -> &CommonPriorities {
    let Content::Priorities(common) = &value.content else { panic!("it is {value:?}") };
    common
}

fn codec() -> Codec {
    Codec::new(keys(4), Arc::new(spec()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_find_out_what_they_have_in_common() {
    let nodes = connected(4).await;
    let exchanges = nodes.iter().map(|node| node.host.common_priorities(PRIORITY_SLOT, 3, TIMEOUT));
    for value in futures::future::join_all(exchanges).await {
        let value = value.expect("sound preferences");
        let common = content(&value);
        assert_eq!(common.reports.len(), 4);
        assert_eq!(common.on(VERSIONS).collect::<Vec<_>>()[..2], ["v1.11", "v1.10"]);
        assert_eq!(common.on(PROTOCOLS).next(), Some("/charon/consensus/qbft/2.0.0"));
        assert_eq!(common.on(PROPOSALS).collect::<Vec<_>>(), ["full"]);
        // The others can agree on it.
        let duty = Duty::new(PRIORITY_SLOT, DutyKind::InfoSync);
        let message = charon::sign(&key(1), PeerIndex(1), duty, draft(Kind::PrePrepare, Some(&value)));
        let sent = charon::encode_consensus(&ConsensusMessage { duty, message, values: vec![value.clone()] });
        let received = codec().consensus_message(&sent).expect("a sound message");
        assert_eq!(received.values[0].hash, value.hash);
        assert_eq!(content(&received.values[0]), common);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_does_not_respond_is_left_out() {
    let nodes = connected(2).await;
    nodes[1].host.shutdown().await;
    let value = nodes[0].host.common_priorities(PRIORITY_SLOT, 2, Duration::from_millis(50)).await;
    let value = value.expect("its own preferences are sound");
    assert_eq!(content(&value).reports.len(), 1);
    assert_eq!(content(&value).on(VERSIONS).count(), 0, "nothing has two supporters");
}

/// Up to v1.11.0-rc1 Charon knows only a name without a slash in front.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_older_charon_is_understood_and_queried_by_the_legacy_name() {
    let mut node = start(config(0, 2)).await;
    let mut peer = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
    node.wait_for_connected(1).await;

    let its_own = charon::encode_priorities(&signed_priorities(1, &[(VERSIONS, &["v1.10"])]));
    let mut stream = peer.open(LEGACY_NAME).await;
    stream.write_all(&frame(&its_own)).await.expect("the connection is open");
    stream.close().await.expect("the connection is open");
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.expect("it is answered");
    let expected = [b"\x13/multistream/1.0.0\n\x16", LEGACY_NAME.as_bytes(), b"\n"].concat();
    assert_eq!(response[..expected.len()], expected);
    let (length, message) = unsigned_varint::decode::usize(&response[expected.len()..]).expect("a frame");
    assert_eq!(length, message.len());
    let response =
        Codec::new(keys(2), Arc::new(spec())).priorities(message, PeerIndex(0)).expect("it is signed");
    assert_eq!(response.preferences.duty.slot, PRIORITY_SLOT);

    let later = Slot(63);
    let host = node.host.clone();
    let exchange = tokio::spawn(async move { host.common_priorities(later, 2, TIMEOUT).await });
    peer.refuse(NAME).await;
    let mut stream = peer.accept(LEGACY_NAME).await;
    let mut requested = Vec::new();
    stream.read_to_end(&mut requested).await.expect("the stream stays whole");
    assert!(!requested.is_empty());
    let mut its_own = priorities_of(1, &[(VERSIONS, &["v1.10"])]);
    its_own.duty.slot = later;
    let response = charon::encode_priorities(&charon::sign_priorities(&key(1), its_own));
    stream.write_all(&frame(&response)).await.expect("the connection is open");
    stream.close().await.expect("the connection is open");
    let value = exchange.await.expect("it ends").expect("sound preferences");
    assert_eq!(content(&value).on(VERSIONS).collect::<Vec<_>>(), ["v1.10"]);
}

#[test]
fn the_identity_in_priorities_is_that_of_libp2p() {
    for key in keys(32) {
        assert_eq!(charon::peer_id(&key), net::peer_id(&key).to_base58());
    }
}

/// A peer that names one slot after the other takes no place of another peer's priorities.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flood_of_slots_costs_only_the_peer_itself() {
    let mut node = start(config(0, 3)).await;
    let address = node.host.listening()[0].clone();
    let (flooding, honest) =
        (RawPeer::connect(&key(1), &address).await, RawPeer::connect(&key(2), &address).await);
    node.wait_for_connected(1).await;
    node.wait_for_connected(2).await;
    honest.send(NAME, &frame(&charon::encode_priorities(&signed_priorities(2, &[])))).await;
    for slot in 0..20 {
        let mut preferences = priorities_of(1, &[]);
        preferences.duty.slot = Slot(slot);
        let signed = charon::sign_priorities(&key(1), preferences);
        flooding.send(NAME, &frame(&charon::encode_priorities(&signed))).await;
    }
    let value = node
        .host
        .common_priorities(PRIORITY_SLOT, 2, Duration::from_millis(50))
        .await
        .expect("sound preferences");
    let of = |peer: u8| signed_priorities(peer, &[]).preferences.peer_id;
    let received: Vec<&str> =
        content(&value).reports.iter().map(|reported| reported.preferences.peer_id.as_str()).collect();
    assert_eq!(received, [of(2), of(0)]);
}
