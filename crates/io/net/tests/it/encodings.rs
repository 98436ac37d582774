//! Each peer gets the encoding that it reads on its present connection.

use std::time::Duration;

use duty::{ConsensusMessage, Duty, DutyKind, PartialSet, PeerMessage, Signed};
use eth::Slot;
use fixtures::samples::{attester, attester_value, key, partials, prepare, proposal, status};
use futures::{AsyncReadExt, AsyncWriteExt};
use libp2p::core::muxing::SubstreamBox;
use net::{Class, Event, Limits, To};
use qbft::Round;
use tokio::time::{Instant, timeout};
use wire::{charon, phalanx};

use crate::cluster::{Node, TIMEOUT, connected, wait_until};
use crate::hostile::host_and_raw_peer;
use crate::hosts::{next_message, proposal_for};
use crate::raw_peer::{RawPeer, frame};

const FAST: &str = "/phalanx/consensus/2.0.0";

fn later() -> Instant {
    Instant::now() + 2 * TIMEOUT
}

fn skip() -> PeerMessage {
    PeerMessage::Skip { duty: attester(9), round: Round::FIRST.next() }
}

/// The next message on the stream, or `None` at its end.
async fn next_frame(stream: &mut SubstreamBox) -> Option<Vec<u8>> {
    let reading = async {
        let (mut length, mut byte) = (0, [0]);
        for shift in (0..).step_by(7) {
            stream.read_exact(&mut byte).await.ok()?;
            length |= usize::from(byte[0] & 0x7f) << shift;
            if byte[0] < 0x80 {
                break;
            }
        }
        let mut message = vec![0; length];
        stream.read_exact(&mut message).await.ok().map(|()| message)
    };
    timeout(TIMEOUT, reading).await.expect("a message or the end comes in time")
}

async fn next_unsigned(node: &mut Node) -> PeerMessage {
    let message = node.wait_for(|event| match event {
        Event::Message { message, .. } => Some(message),
        Event::Fault { fault, .. } => panic!("{fault}"),
        _ => None,
    });
    message.await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_hosts_exchange_statuses_and_votes_without_values_and_count_their_bytes() {
    let mut nodes = connected(2).await;
    let (vote, said) =
        (ConsensusMessage { values: Vec::new(), ..prepare(0, 9) }, PeerMessage::Status(status()));
    nodes[0].host.send_consensus(To::All, &vote, false, later());
    let received = next_message(&mut nodes[1]).await;
    assert_eq!((&received.message, received.values.len()), (&vote.message, 0));
    nodes[0].host.send_message(To::All, &said, later());
    assert!(matches!(next_unsigned(&mut nodes[1]).await, PeerMessage::Status(seen) if seen == status()));
    let bytes = (phalanx::encode_vote(&vote, false).len() + phalanx::encode_message(&said).len()) as f64;
    assert!(nodes[1].metric("p2p_peer_network_receive_bytes_total", Class::Consensus.id()) >= bytes);
    wait_until(|| nodes[0].metric("p2p_peer_network_sent_bytes_total", Class::Consensus.id()) > bytes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_host_gets_a_report_of_beacon_nodes() {
    let mut nodes = connected(2).await;
    let report = duty::beacon_nodes::BeaconReport { quorum: Some(2), ..Default::default() };
    nodes[0].host.send_message(To::All, &PeerMessage::BeaconNodes(report.clone()), later());
    assert!(
        matches!(next_unsigned(&mut nodes[1]).await, PeerMessage::BeaconNodes(received) if received == report)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_host_gets_the_signature_of_a_block_without_the_block() {
    let mut nodes = connected(2).await;
    let mut set = PartialSet { duty: Duty::new(Slot(9), DutyKind::Proposer), ..partials(0, 9) };
    set.partials.values_mut().for_each(|partial| partial.signed = Signed::Block(proposal(9).into()));
    nodes[0].host.send_partials(To::All, &set, later());
    let received = nodes[1].wait_for(|event| match event {
        Event::Partials { set, .. } => set.partials.into_values().next(),
        _ => None,
    });
    let signed = received.await.signed;
    assert!(matches!(signed, Signed::BlockRoot { slot: Slot(9), root } if root == proposal(9).block_root()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_value_reaches_a_new_host_and_is_confirmed() {
    let mut nodes = connected(2).await;
    let sent = proposal_for(500, 9).values.remove(0);
    nodes[0].host.send_message(
        To::All,
        &PeerMessage::Value { duty: attester(9), value: sent.clone() },
        later(),
    );
    assert!(
        matches!(next_unsigned(&mut nodes[1]).await, PeerMessage::Value { value, .. } if value.bytes == sent.bytes)
    );
    let counted = || nodes[0].metric("p2p_peer_network_sent_bytes_total", Class::Consensus.id());
    wait_until(|| counted() > sent.bytes.len() as f64).await;
    assert_eq!(nodes[0].metric("p2p_messages_lost", ""), 0.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_message_holds_up_no_other_and_does_not_wait_for_the_negotiation() {
    let (node, mut peer) = host_and_raw_peer(Limits { send_deadline: TIMEOUT, ..Limits::default() }).await;
    let mut shared = peer.speak("consensus", true).await;
    // The first one does not fit into its stream's window, and is never read.
    node.host.send_consensus(To::All, &proposal_for(2_000, 8), true, later());
    let _unread = peer.offered(FAST).await;
    let second = proposal_for(500, 9);
    node.host.send_consensus(To::All, &second, true, later());
    node.host.send_message(To::All, &skip(), later());
    assert_eq!(next_frame(&mut shared).await, Some(phalanx::encode_message(&skip())));
    let (mut pending, _) = peer.offered(FAST).await;
    assert!(next_frame(&mut pending).await == Some(phalanx::encode_vote(&second, true)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_peers_get_votes_with_their_values_and_nothing_that_they_cannot_read() {
    let (node, mut peer) = host_and_raw_peer(Limits::default()).await;
    let _declined = peer.speak("consensus", false).await;
    for slot in [5, 6] {
        let bare = ConsensusMessage { values: Vec::new(), ..prepare(0, 4) };
        node.host.send_consensus(To::All, &bare, false, later());
        node.host.send_message(To::All, &skip(), later());
        node.host.send_consensus(To::All, &prepare(0, slot), false, later());

        let mut own = peer.accept(Class::Consensus.id()).await;
        assert_eq!(next_frame(&mut own).await, Some(charon::encode_consensus(&prepare(0, slot))));
        assert_eq!(next_frame(&mut own).await, None, "Charon reads one message from a stream");
        own.close().await.expect("the connection is open");
    }
    assert_eq!(node.metric("p2p_messages_lost", ""), 0.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_new_peers_get_bundles() {
    for is_phalanx in [true, false] {
        let (node, mut peer) = host_and_raw_peer(Limits::default()).await;
        let mut stream = peer.speak("partials", is_phalanx).await;
        let (set, codec) = (partials(0, 9), node.host.codec());
        node.host.send_partials(To::All, &set, later());

        if is_phalanx {
            assert_eq!(next_frame(&mut stream).await, Some(codec.encode_bundle(&set)));
        } else {
            let mut own = peer.accept(Class::Partials.id()).await;
            assert_eq!(next_frame(&mut own).await, Some(codec.encode_partials(&set)));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_that_changes_its_version_gets_the_last_votes_again_in_its_new_encoding() {
    let (mut node, mut peer) = host_and_raw_peer(Limits::default()).await;
    let (vote, expires) = (prepare(0, 9), later());
    let (fast, old) = (phalanx::encode_vote(&vote, false), charon::encode_consensus(&vote));
    node.host.send_message(To::All, &PeerMessage::Status(status()), expires);
    node.host.send_consensus(To::All, &vote, false, expires);
    let mut stream = peer.speak("consensus", true).await;
    assert_eq!(next_frame(&mut stream).await, Some(phalanx::encode_message(&PeerMessage::Status(status()))));
    assert_eq!(next_frame(&mut stream).await, Some(fast.clone()));
    // The status is never sent again.
    for (is_phalanx, expected) in [(true, &fast), (true, &fast), (false, &old)] {
        drop(peer);
        node.wait_for_disconnected(1).await;
        peer = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
        node.wait_for_connected(1).await;
        let mut shared = peer.speak("consensus", is_phalanx).await;
        let received = match is_phalanx {
            true => next_frame(&mut shared).await,
            false => next_frame(&mut peer.accept(Class::Consensus.id()).await).await,
        };
        assert_eq!(received.as_ref(), Some(expected), "{is_phalanx}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_that_misses_an_offer_gets_another_and_what_was_held_back() {
    let (node, mut peer) = host_and_raw_peer(Limits::default()).await;
    node.host.send_message(To::All, &skip(), later());
    drop(peer.offered(FAST).await);
    let mut stream = peer.speak("consensus", true).await;
    assert_eq!(next_frame(&mut stream).await, Some(phalanx::encode_message(&skip())));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broken_stream_is_replaced_and_its_messages_are_sent_again_after_a_delay() {
    let (node, mut peer) = host_and_raw_peer(Limits::default()).await;
    let (mut stream, sent) = (peer.speak("consensus", true).await, phalanx::encode_message(&skip()));
    node.host.send_message(To::All, &skip(), later());
    assert_eq!(next_frame(&mut stream).await.as_ref(), Some(&sent));
    // The backoff preserves the messages for the next session of a peer that is shutting down. The statuses sent below must not shorten it.
    let backoff_end = Instant::now() + Duration::from_millis(500);
    drop(stream);
    let statuses = async {
        let mut interval = tokio::time::interval(Duration::from_millis(50));
        loop {
            interval.tick().await;
            node.host.send_message(To::All, &PeerMessage::Status(status()), later());
        }
    };
    // Until the shared stream is back, each message has its own.
    let recovery = async {
        let (mut is_repeated, mut is_shared) = (false, false);
        while !(is_repeated && is_shared) {
            let mut stream = peer.accept(FAST).await;
            if next_frame(&mut stream).await.as_ref() == Some(&sent) {
                assert!(Instant::now() >= backoff_end, "the message is repeated within the pause");
                is_repeated = true;
            }
            is_shared |= next_frame(&mut stream).await.is_some();
        }
    };
    tokio::select! {
        () = statuses => {}
        recovered = timeout(TIMEOUT, recovery) => recovered.expect("a new stream comes in time"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn signatures_on_a_broken_stream_are_sent_again_although_no_further_message_follows() {
    let (node, mut peer) = host_and_raw_peer(Limits::default()).await;
    let mut stream = peer.speak("partials", true).await;
    let set = partials(0, 9);
    let sent = Some(node.host.codec().encode_bundle(&set));
    node.host.send_partials(To::All, &set, later());
    assert_eq!(next_frame(&mut stream).await, sent);
    drop(stream);
    let mut next_stream = peer.accept("/phalanx/partials/2.0.0").await;
    assert_eq!(next_frame(&mut next_stream).await, sent);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_false_value_is_named_and_an_unknown_type_of_message_is_not() {
    let (mut node, peer) = host_and_raw_peer(Limits::default()).await;
    let value = duty::Value { hash: attester_value(8).hash, ..attester_value(9) };
    let false_value = phalanx::encode_message(&PeerMessage::Value { duty: attester(9), value });
    peer.send(FAST, &[frame(&[99]), frame(&false_value), frame(&phalanx::encode_message(&skip()))].concat())
        .await;
    let fault = node.wait_for_fault(1).await;
    assert_eq!(fault, "consensus: the value does not match its claimed hash");
    assert!(matches!(next_unsigned(&mut node).await, PeerMessage::Skip { .. }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_first_frame_of_a_stream_may_be_large() {
    let (mut node, peer) = host_and_raw_peer(Limits::default()).await;
    // Announces 32 MiB and one byte.
    peer.send(FAST, &[0x81, 0x80, 0x80, 0x10]).await;
    assert_eq!(
        node.wait_for_fault(1).await,
        "consensus: a frame of 33554433 bytes exceeds the limit of 33554432"
    );
    // Announces 16 KiB and one byte.
    peer.send(FAST, &[&frame(&phalanx::encode_message(&skip()))[..], &[0x81, 0x80, 0x01]].concat()).await;
    assert_eq!(node.wait_for_fault(1).await, "consensus: a frame of 16385 bytes exceeds the limit of 16384");
}
