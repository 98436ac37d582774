//! Hostile operators: a ceremony's host reports them and keeps working.

use dkg::Output;
use fixtures::samples::key;
use futures::{AsyncReadExt, AsyncWriteExt};
use net::ceremony::Event;
use qbft::PeerIndex;
use wire::ceremony::Channel;

use super::{Operator, config, start};
use crate::raw_peer::{RawPeer, frame, key_pair};

const SYNC: &str = "/charon/dkg/sync/1.0.0/";
const SHARES: &str = "/charon/dkg/frost/2.0.0/round1/p2p";
const LIAR: PeerIndex = PeerIndex(1);

fn report(step: u8, definition_hash: [u8; 32]) -> Vec<u8> {
    let signature = key_pair(&key(1)).sign(&definition_hash).expect("it signs everything");
    let length = u8::try_from(signature.len()).expect("it is short");
    let message = [&[0x12, length], signature.as_slice(), b"\x22\x07v1.11.3\x28", &[step]].concat();
    [&(message.len() as u64).to_le_bytes(), message.as_slice()].concat()
}

/// A host, and operator 1 as a raw connection.
async fn host_and_raw_peer() -> (Operator, RawPeer) {
    let operator = start(config(0, 2)).await;
    let peer = RawPeer::connect(&key(1), &operator.host.listening()[0]).await;
    (operator, peer)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_messages_only_close_their_stream() {
    let (mut operator, peer) = host_and_raw_peer().await;
    for nonsense in [&[0xff; 64][..], &[0; 64], &[1, 0, 0, 0, 0, 0, 0, 0, 0xff], b"GET / HTTP/1.1\r\n"] {
        peer.send(SYNC, nonsense).await;
    }
    let mut reports = peer.open(SYNC).await;
    reports.write_all(&report(1, [7; 32])).await.expect("the connection is open");
    reports.flush().await.expect("the connection is open");
    operator.expect(Event::Reached { peer: LIAR, step: 1 }).await;
    // Too large, cut short, and unreadable.
    peer.send(SHARES, &[0xff, 0xff, 0xff, 0x7f, 1]).await;
    peer.send(SHARES, &[9, 1, 2]).await;
    peer.send(SHARES, &frame(&[0xff; 20])).await;
    let frame = operator.wait_for(|event| match event {
        Event::Message(frame) => Some(frame),
        _ => None,
    });
    let frame = frame.await;
    assert_eq!((frame.from, frame.channel, frame.bytes.len()), (LIAR, Channel::Shares, 20));
    assert!(operator.host.codec().input(&frame).is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_wait_until_their_sender_has_joined_this_ceremony() {
    let (mut operator, peer) = host_and_raw_peer().await;
    let mut early = peer.open(SHARES).await;
    early.write_all(&frame(&[1])).await.expect("the connection is open");
    early.close().await.expect("the connection is open");
    let mut reports = peer.open(SYNC).await;
    reports.write_all(&report(0, [8; 32])).await.expect("the connection is open");
    reports.flush().await.expect("the connection is open");
    let refused = |event| match event {
        Event::Message(_) => panic!("it came too early"),
        Event::Refused { why, .. } => Some(why),
        _ => None,
    };
    assert!(operator.wait_for(refused).await.contains("definition"));
    reports.write_all(&report(0, [7; 32])).await.expect("the connection is open");
    reports.flush().await.expect("the connection is open");
    operator.wait_for(|event| matches!(event, Event::Message(_)).then_some(())).await;
}

/// Charon aborts a ceremony if the first step is above 1, or if a step is skipped.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn steps_are_reported_one_after_another() {
    let (operator, mut peer) = host_and_raw_peer().await;
    operator.host.send(&Output::Step(4));
    let mut stream = peer.accept(SYNC).await;
    let mut steps = Vec::new();
    while steps.last() != Some(&4) {
        let mut length = [0; 8];
        stream.read_exact(&mut length).await.expect("the connection is open");
        let mut message = vec![0; u64::from_le_bytes(length) as usize];
        stream.read_exact(&mut message).await.expect("the connection is open");
        let version = message.windows(7).position(|part| part == b"\x22\x05v1.11").expect("a version");
        // A step of 0 is omitted. It is reported until the host has reached a later one.
        steps.push(if message[version + 7] == 0x28 { message[version + 8] } else { 0 });
        let response = [2, 0, 0, 0, 0, 0, 0, 0, 0x0a, 0];
        stream.write_all(&response).await.expect("the connection is open");
        stream.flush().await.expect("the connection is open");
    }
    steps.dedup();
    assert!(steps == [1, 2, 3, 4] || steps == [0, 1, 2, 3, 4], "{steps:?}");
}
