//! The exchange of preferences: between hosts, with Charon's former name of the protocol, and what is refused.

use std::sync::Arc;
use std::time::Duration;

use duty::priority::{
    BUILDER, CommonPreferences, PROPOSALS, PROTOCOLS, Preferences, PriorityError, SignedPreferences, Topic,
    VERSIONS,
};
use duty::{ConsensusMessage, Content, Duty, DutyKind, Value};
use eth::Slot;
use futures::{AsyncReadExt, AsyncWriteExt};
use net::wire::{self, Codec, Reject};
use qbft::{Kind, PeerIndex};

use crate::cluster::{TIMEOUT, config, connected, key, keys, start};
use crate::raw_peer::{RawPeer, frame};
use crate::samples::{draft, spec};

const NAME: &str = "/charon/priority/2.0.0";
const FORMER_NAME: &str = "charon/priority/2.0.0";
const SLOT: Slot = Slot(31);

fn content(value: &Value) -> &CommonPreferences {
    let Content::Preferences(common) = &value.content else { panic!("it is {value:?}") };
    common
}

fn preferences(of: u8, topics: &[(&str, &[&str])]) -> Preferences {
    let topic = |(topic, priorities): &(&str, &[&str])| Topic {
        topic: (*topic).to_owned(),
        priorities: priorities.iter().map(|priority| (*priority).to_owned()).collect(),
    };
    Preferences {
        peer_id: net::peer_id(&key(of).public_key()).to_base58(),
        duty: Duty::new(SLOT, DutyKind::InfoSync),
        topics: topics.iter().map(topic).collect(),
    }
}

fn told(by: u8, topics: &[(&str, &[&str])]) -> SignedPreferences {
    wire::sign_preferences(&key(by), preferences(by, topics))
}

fn codec() -> Codec {
    Codec::new(keys(4), Arc::new(spec()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_find_out_what_they_have_in_common() {
    let nodes = connected(4).await;
    let exchanges = nodes.iter().map(|node| node.host.common_preferences(SLOT, 3, TIMEOUT));
    for value in futures::future::join_all(exchanges).await {
        let value = value.expect("sound preferences");
        let common = content(&value);
        assert_eq!(common.told.len(), 4);
        assert_eq!(common.on(VERSIONS).collect::<Vec<_>>()[..2], ["v1.11", "v1.10"]);
        assert_eq!(common.on(PROTOCOLS).next(), Some("/charon/consensus/qbft/2.0.0"));
        assert_eq!(common.on(PROPOSALS).collect::<Vec<_>>(), ["full"]);
        // The others can agree on it.
        let duty = Duty::new(SLOT, DutyKind::InfoSync);
        let message = wire::sign(&key(1), PeerIndex(1), duty, draft(Kind::PrePrepare, Some(&value)));
        let sent = wire::encode_consensus(&ConsensusMessage { duty, message, values: vec![value.clone()] });
        let received = codec().consensus_message(&sent).expect("a sound message");
        assert_eq!(received.values[0].hash, value.hash);
        assert_eq!(content(&received.values[0]), common);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_does_not_answer_is_left_out() {
    let nodes = connected(2).await;
    nodes[1].host.shutdown().await;
    let value = nodes[0].host.common_preferences(SLOT, 2, Duration::from_millis(50)).await;
    let value = value.expect("its own preferences are sound");
    assert_eq!(content(&value).told.len(), 1);
    assert_eq!(content(&value).on(VERSIONS).count(), 0, "nothing has two supporters");
}

/// Up to v1.11.0-rc1 Charon knows only a name without a slash in front.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_older_charon_is_understood_and_asked_by_the_former_name() {
    let mut node = start(config(0, 2)).await;
    let mut peer = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
    node.wait_for_connected(1).await;

    let its_own = wire::encode_preferences(&told(1, &[(VERSIONS, &["v1.10"])]));
    let mut stream = peer.open(FORMER_NAME).await;
    stream.write_all(&frame(&its_own)).await.expect("the connection is open");
    stream.close().await.expect("the connection is open");
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.expect("it is answered");
    let expected = [b"\x13/multistream/1.0.0\n\x16", FORMER_NAME.as_bytes(), b"\n"].concat();
    assert_eq!(answer[..expected.len()], expected);
    let (length, message) = unsigned_varint::decode::usize(&answer[expected.len()..]).expect("a frame");
    assert_eq!(length, message.len());
    let answer =
        Codec::new(keys(2), Arc::new(spec())).preferences(message, PeerIndex(0)).expect("it is signed");
    assert_eq!(answer.preferences.duty.slot, SLOT);

    let later = Slot(63);
    let host = node.host.clone();
    let exchange = tokio::spawn(async move { host.common_preferences(later, 2, TIMEOUT).await });
    peer.refuse(NAME).await;
    let mut stream = peer.accept(FORMER_NAME).await;
    let mut asked = Vec::new();
    stream.read_to_end(&mut asked).await.expect("the stream stays whole");
    assert!(!asked.is_empty());
    let mut its_own = preferences(1, &[(VERSIONS, &["v1.10"])]);
    its_own.duty.slot = later;
    let answer = wire::encode_preferences(&wire::sign_preferences(&key(1), its_own));
    stream.write_all(&frame(&answer)).await.expect("the connection is open");
    stream.close().await.expect("the connection is open");
    let value = exchange.await.expect("it ends").expect("sound preferences");
    assert_eq!(content(&value).on(VERSIONS).collect::<Vec<_>>(), ["v1.10"]);
}

#[test]
fn preferences_that_are_unsound_or_not_the_senders_are_refused() {
    let refused = |signed: &SignedPreferences| {
        codec().preferences(&wire::encode_preferences(signed), PeerIndex(1)).expect_err("it is refused")
    };
    let sound = told(1, &[(PROPOSALS, &[BUILDER, "full"])]);
    assert_eq!(codec().preferences(&wire::encode_preferences(&sound), PeerIndex(1)), Ok(sound.clone()));
    assert_eq!(refused(&told(2, &[])), Reject::PeerIdentity);
    assert_eq!(refused(&told(9, &[])), Reject::PeerIdentity, "it is no peer");
    let forged = wire::sign_preferences(&key(2), preferences(1, &[]));
    assert_eq!(refused(&forged), Reject::Signature(PeerIndex(1)));
    assert_eq!(
        refused(&told(1, &[("a", &["x", "x"])])),
        Reject::Preferences(PriorityError::DuplicatePriority)
    );
    let names: Vec<String> = (0..1_000).map(|number| number.to_string()).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    assert_eq!(refused(&told(1, &[("a", &names)])), Reject::Preferences(PriorityError::TooManyPriorities));
    let topics: Vec<(&str, &[&str])> = names[..101].iter().map(|name| (*name, &[][..])).collect();
    assert_eq!(refused(&told(1, &topics)), Reject::Preferences(PriorityError::TooManyTopics));
    let mut other = preferences(1, &[]);
    other.duty.kind = DutyKind::Attester;
    assert_eq!(refused(&wire::sign_preferences(&key(1), other)), Reject::UnsupportedDuty(DutyKind::Attester));
    let bytes = wire::encode_preferences(&sound);
    for length in 0..bytes.len() {
        // A truncated message must not panic.
        assert!(codec().preferences(&bytes[..length], PeerIndex(1)).is_err(), "{length}");
    }
}

/// Whatever a leader claims that others told must be signed by them.
#[test]
fn a_result_with_a_forged_preference_is_refused() {
    let forged = wire::sign_preferences(&key(2), preferences(3, &[]));
    for (by, expected) in [(told(3, &[]), None), (forged, Some(Reject::Signature(PeerIndex(3))))] {
        let common = CommonPreferences { told: vec![told(1, &[]), by], topics: vec![] };
        let value = wire::value(&spec(), Content::Preferences(common.into()));
        assert_eq!(codec().value(DutyKind::InfoSync, &value.bytes).err(), expected);
    }
}

/// A peer that names one slot after the other takes no place of another peer's preferences.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flood_of_slots_costs_only_the_peer_itself() {
    let mut node = start(config(0, 3)).await;
    let address = node.host.listening()[0].clone();
    let (flooding, honest) =
        (RawPeer::connect(&key(1), &address).await, RawPeer::connect(&key(2), &address).await);
    node.wait_for_connected(1).await;
    node.wait_for_connected(2).await;
    honest.send(NAME, &frame(&wire::encode_preferences(&told(2, &[])))).await;
    for slot in 0..20 {
        let mut preferences = preferences(1, &[]);
        preferences.duty.slot = Slot(slot);
        let signed = wire::sign_preferences(&key(1), preferences);
        flooding.send(NAME, &frame(&wire::encode_preferences(&signed))).await;
    }
    let value =
        node.host.common_preferences(SLOT, 2, Duration::from_millis(50)).await.expect("sound preferences");
    let of = |peer: u8| told(peer, &[]).preferences.peer_id;
    let heard: Vec<&str> =
        content(&value).told.iter().map(|told| told.preferences.peer_id.as_str()).collect();
    assert_eq!(heard, [of(2), of(0)]);
}
