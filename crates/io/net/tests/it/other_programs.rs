//! Peers that run another program, and what only Phalanx nodes exchange.

use std::time::Duration;

use duty::{Duty, DutyKind, PartialSet, Signed};
use eth::{Root, Slot};
use fixtures::samples::{key, partials};
use futures::{AsyncReadExt, AsyncWriteExt};
use net::{Class, Event, To};
use tokio::time::Instant;

use crate::cluster::{Node, TIMEOUT, config, connected, start, wait_until, with_host};
use crate::raw_peer::{RawPeer, frame};

/// Peer information that names no program, as Charon's does: two empty times, and the commit.
const INFORMATION: &[u8] = b"\x1a\x00\x22\x07unknown\x2a\x00";

fn payloads(from: u8) -> PartialSet {
    let mut set = PartialSet { duty: Duty::new(Slot(9), DutyKind::Payload), ..partials(from, 9) };
    for partial in set.partials.values_mut() {
        partial.signed = Signed::Payload { slot: Slot(9), root: Root([1; 32]) };
    }
    set
}

/// The duty of the next partial signatures. No peer is blamed until then.
async fn next_partials(node: &mut Node) -> DutyKind {
    let kind = |event| match event {
        Event::Partials { set, .. } => Some(set.duty.kind),
        Event::Fault { fault, .. } => panic!("{fault}"),
        _ => None,
    };
    node.wait_for(kind).await
}

async fn until_reported(node: &mut Node) {
    node.wait_for(|event| matches!(event, Event::PeerInfo { .. }).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn phalanx_nodes_exchange_signatures_of_payloads() {
    let mut nodes = connected(2).await;
    for node in &mut nodes {
        node.host.refresh_peer_info();
        until_reported(node).await;
    }
    nodes[0].host.send_partials(To::All, &payloads(0), Instant::now() + TIMEOUT);
    assert_eq!(next_partials(&mut nodes[1]).await, DutyKind::Payload);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes over five seconds"]
async fn another_program_gets_no_signatures_of_payloads_and_is_not_blamed_for_its_own() {
    let mut node = start(with_host(config(0, 2), |host| host.limits.parallel_sends = 1)).await;
    let mut peer = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
    let mut requested = peer.accept(Class::PeerInfo.id()).await;
    requested.write_all(&frame(INFORMATION)).await.expect("the connection is open");
    requested.close().await.expect("the connection is open");
    until_reported(&mut node).await;

    for set in [payloads(0), partials(0, 9)] {
        node.host.send_partials(To::All, &set, Instant::now() + TIMEOUT);
    }
    let mut first = Vec::new();
    peer.accept(Class::Partials.id()).await.read_to_end(&mut first).await.expect("the stream stays whole");
    assert_eq!(first, frame(&node.host.codec().encode_partials(&partials(0, 9))));

    let in_another_form = PartialSet { duty: payloads(1).duty, ..partials(1, 9) };
    for set in [in_another_form, partials(1, 9)] {
        peer.send(Class::Partials.id(), &frame(&node.host.codec().encode_partials(&set))).await;
    }
    assert_eq!(next_partials(&mut node).await, DutyKind::Attester);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_that_refuses_its_protocols_while_it_starts_gets_the_signatures_afterwards() {
    let node = start(config(0, 2)).await;
    let mut peer = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
    let _declined_offer = peer.speak("partials", false).await;
    node.host.send_partials(To::All, &partials(0, 9), Instant::now() + TIMEOUT);
    // After other failures, a message has only three attempts.
    for _ in 0..4 {
        peer.refuse(Class::Partials.id()).await;
    }

    let mut received = Vec::new();
    let mut stream = peer.accept(Class::Partials.id()).await;
    stream.read_to_end(&mut received).await.expect("the stream stays whole");
    assert_eq!(received, frame(&node.host.codec().encode_partials(&partials(0, 9))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_signatures_are_given_up_when_they_expire() {
    // This peer refuses pings too, for which the node would end the connection at about the same time.
    let node = start(with_host(config(0, 2), |host| host.limits.ping_failures = u32::MAX)).await;
    let mut peer = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
    let _declined_offer = peer.speak("partials", false).await;
    let expires = Instant::now() + Duration::from_secs(2);
    node.host.send_partials(To::All, &partials(0, 9), expires);

    tokio::select! {
        () = peer.refuse_all() => panic!("the connection has ended"),
        () = wait_until(|| node.metric("p2p_messages_lost", "") > 0.0) => {}
    }
    assert!(Instant::now() >= expires, "the signatures are given up before they expire");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_registrations_of_ten_thousand_validators_arrive() {
    assert_eq!(Class::Registrations.id(), "/phalanx/registrations/1.0.0");
    let mut nodes = connected(2).await;
    let mut missing = 10_001;
    let sent = vec![eth::SignedValidatorRegistration::default(); missing];
    nodes[0].host.send_registrations(To::All, &sent, Instant::now() + TIMEOUT);
    while missing > 0 {
        let count = |event| match event {
            Event::Registrations { registrations, .. } => Some(registrations.len()),
            _ => None,
        };
        missing -= nodes[1].wait_for(count).await;
    }
}
