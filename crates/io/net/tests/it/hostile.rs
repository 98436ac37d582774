//! Hostile peers and broken networks: a host reports them and keeps working.

use std::time::Duration;

use fixtures::samples::{key, partials, prepare};
use futures::AsyncWriteExt;
use net::{Class, Config, Event, Limits, To};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::cluster::{
    Node, config, connected, knowing, pair_with_one_connection, start, wait_until, with_host,
};
use crate::raw_peer::{RawPeer, frame};

/// Limits with a short deadline for stalled messages.
fn hasty() -> Limits {
    Limits { receive_deadline: Duration::from_millis(300), ..Limits::default() }
}

/// Limits that detect dead connections quickly.
fn watchful() -> Limits {
    Limits {
        ping_interval: Duration::from_millis(50),
        ping_timeout: Duration::from_millis(500),
        ..Limits::default()
    }
}

/// A host, and peer 1 of its cluster as a raw connection.
pub(crate) async fn host_and_raw_peer(limits: Limits) -> (Node, RawPeer) {
    let mut node = start(with_host(config(0, 2), |host| host.limits = limits)).await;
    let peer = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
    node.wait_for_connected(1).await;
    (node, peer)
}

fn consensus_bytes(slot: u64) -> Vec<u8> {
    frame(&wire::charon::encode_consensus(&prepare(1, slot)))
}

async fn expect_consensus(node: &mut Node, slot: u64) {
    let received = node.wait_for(|event| match event {
        Event::Consensus { message, .. } => Some(message.duty.slot.0),
        _ => None,
    });
    assert_eq!(received.await, slot);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unknown_peer_is_refused_and_counted() {
    let node = start(config(0, 2)).await;
    let mut stranger = RawPeer::connect(&key(77), &node.host.listening()[0]).await;
    stranger.wait_until_closed().await;
    assert_eq!(node.metric("p2p_refused_strangers_total", ""), 1.0);
    assert!(node.host.connected().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_oversized_frame_is_refused_unread() {
    let (mut node, peer) = host_and_raw_peer(Limits::default()).await;
    // Announces 32 MiB and one byte, but sends nothing.
    peer.send(Class::Consensus.id(), &[0x81, 0x80, 0x80, 0x10]).await;
    let fault = node.wait_for_fault(1).await;
    assert_eq!(fault, "consensus: a frame of 33554433 bytes exceeds the limit of 33554432");
    peer.send(Class::Consensus.id(), &consensus_bytes(5)).await;
    expect_consensus(&mut node, 5).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn garbage_is_reported_and_the_connection_stays_open() {
    let (mut node, peer) = host_and_raw_peer(Limits::default()).await;
    peer.send(Class::Consensus.id(), &frame(&[0xff; 40])).await;
    assert!(node.wait_for_fault(1).await.starts_with("consensus: invalid protobuf"));
    peer.send(Class::Partials.id(), &frame(b"garbage")).await;
    assert!(node.wait_for_fault(1).await.starts_with("parsigex: invalid protobuf"));
    peer.send(Class::Partials.id(), &[9, 1, 2]).await;
    assert_eq!(node.wait_for_fault(1).await, "parsigex: the stream ended in the middle of a frame");
    peer.send(Class::Consensus.id(), &consensus_bytes(6)).await;
    expect_consensus(&mut node, 6).await;
    assert_eq!(node.metric("p2p_peer_faults_total", "consensus"), 1.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_incomplete_message_is_dropped_after_the_deadline() {
    let (mut node, peer) = host_and_raw_peer(hasty()).await;
    let mut stream = peer.open(Class::Consensus.id()).await;
    stream.write_all(&[100, 1, 2, 3]).await.expect("the connection is open");
    stream.flush().await.expect("the connection is open");
    let fault = node.wait_for_fault(1).await;
    assert_eq!(fault, "consensus: the message did not arrive within the receive deadline");
    assert_eq!(node.metric("p2p_peer_streams", "inbound"), 0.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shared_stream_outlives_bad_messages_but_not_a_large_one() {
    const SHARED: &str = "/phalanx/consensus/2.0.0";
    let vote = |slot| frame(&wire::phalanx::encode_vote(&prepare(1, slot), true));
    let (mut node, peer) = host_and_raw_peer(hasty()).await;

    let mut stream = peer.open(SHARED).await;
    stream.write_all(&[vote(5), frame(&[0x01; 40]), vote(6)].concat()).await.expect("the connection is open");
    stream.flush().await.expect("the connection is open");
    expect_consensus(&mut node, 5).await;
    assert!(node.wait_for_fault(1).await.starts_with("consensus: "));
    expect_consensus(&mut node, 6).await;

    // The second frame announces 16 KiB and one byte.
    peer.send(SHARED, &[&vote(7)[..], &[0x81, 0x80, 0x01]].concat()).await;
    expect_consensus(&mut node, 7).await;
    let fault = node.wait_for_fault(1).await;
    assert_eq!(fault, "consensus: a frame of 16385 bytes exceeds the limit of 16384");

    // The first stream has been silent for longer than a message may take.
    stream.write_all(&vote(8)).await.expect("the connection is open");
    stream.flush().await.expect("the connection is open");
    expect_consensus(&mut node, 8).await;
}

/// A peer that fills its slots with idle streams does not harm others, and its own messages pass after the deadline.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_streams_take_only_the_peers_own_slots() {
    let limits = Limits { streams_per_peer: 4, ..hasty() };
    let mut node = start(with_host(config(0, 3), |host| host.limits = limits)).await;
    let idle = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
    let mut streams = Vec::new();
    for _ in 0..20 {
        streams.push(idle.open(Class::Consensus.id()).await);
    }
    let busy = RawPeer::connect(&key(2), &node.host.listening()[0]).await;
    busy.send(Class::Consensus.id(), &frame(&wire::charon::encode_consensus(&prepare(2, 9)))).await;
    expect_consensus(&mut node, 9).await;
    // Once the idle streams' deadlines have passed, the peer itself gets through again.
    let message = consensus_bytes(10);
    let mut own = std::pin::pin!(expect_consensus(&mut node, 10));
    loop {
        tokio::select! {
            () = &mut own => break,
            () = idle.send(Class::Consensus.id(), &message) => {}
        }
    }
    drop(streams);
}

/// Unread messages of a flooding peer do not delay another peer's message.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flood_fills_only_its_own_queue() {
    let limits = Limits { inbox_messages: 4, ..Limits::default() };
    let mut node = start(with_host(config(0, 3), |host| host.limits = limits)).await;
    let flooder = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
    let quiet = RawPeer::connect(&key(2), &node.host.listening()[0]).await;
    for slot in 0..100 {
        let mut stream = flooder.open(Class::Consensus.id()).await;
        stream.write_all(&consensus_bytes(1000 + slot)).await.expect("the connection is open");
        stream.close().await.expect("the connection is open");
    }
    // Returns when the host has read the message, although the test has not read any event yet.
    quiet.send(Class::Consensus.id(), &frame(&wire::charon::encode_consensus(&prepare(2, 1)))).await;
    let mut before = 0;
    let own = node.wait_for(|event| match event {
        Event::Consensus { from, .. } if from.0 == 1 => {
            before += 1;
            None
        }
        Event::Consensus { from, .. } => Some(from.0),
        _ => None,
    });
    assert_eq!(own.await, 2);
    assert!(before < 60, "{before} messages of the flood came first");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_of_another_peers_share_are_refused() {
    let (mut node, peer) = host_and_raw_peer(Limits::default()).await;
    let codec =
        wire::charon::Codec::new(fixtures::samples::keys(2), std::sync::Arc::new(fixtures::samples::spec()));
    let mut set = partials(1, 100);
    let foreign = partials(0, 100).partials.remove(&fixtures::samples::group_key(2)).expect("in the sample");
    set.partials.insert(fixtures::samples::group_key(2), foreign);
    peer.send(Class::Partials.id(), &frame(&codec.encode_partials(&set))).await;
    assert!(node.wait_for_fault(1).await.ends_with("share 1 is not the sender's"));
    let kept = node.wait_for(|event| match event {
        Event::Partials { set, .. } => Some(set.partials.into_keys().collect::<Vec<_>>()),
        _ => None,
    });
    assert_eq!(kept.await, [1, 3].map(fixtures::samples::group_key));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_oldest_spare_of_too_many_connections_is_closed() {
    // A raw peer ignores pings. No timer may close or replace a connection in place of the limit.
    let never = Duration::from_secs(3600);
    let timers =
        Limits { same_session: never, ping_timeout: never, ping_lateness: never, ..Limits::default() };
    let (mut node, chosen) = host_and_raw_peer(Limits { connections_per_peer: 2, ..timers }).await;
    let mut spare = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
    wait_until(|| node.metric("p2p_peer_connection_types", "direct") == 2.0).await;

    let newest = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
    spare.wait_until_closed().await;

    for (connection, slot) in [(&chosen, 3), (&newest, 4)] {
        connection.send(Class::Consensus.id(), &consensus_bytes(slot)).await;
        expect_consensus(&mut node, slot).await;
    }
}

/// A machine that lost power reconnects while its old connection still looks alive.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_connection_next_to_an_old_one_is_reported_as_a_reconnection() {
    let limits = Limits { same_session: Duration::ZERO, ..Limits::default() };
    let (mut node, _before) = host_and_raw_peer(limits).await;
    let _after = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
    node.wait_for_disconnected(1).await;
    node.wait_for_connected(1).await;
    assert_eq!(node.metric("p2p_peer_connection_types", "direct"), 2.0);
}

/// An operator may change the cluster while its node runs, or prepare a node for the new lock: two programs with one
/// key.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_program_of_the_same_operator_gets_no_messages() {
    let mut nodes = pair_with_one_connection().await;
    let made = |node: &Node| node.metric("p2p_peer_connection_total", "");
    let open = |node: &Node| node.metric("p2p_peer_connection_types", "direct");
    let before = (made(&nodes[0]), open(&nodes[0]));
    let new_lock = with_host(Config { key_shares: [8; 32], ..config(1, 2) }, |host| host.listen = Vec::new());
    let _other = start(knowing(new_lock, 0, nodes[0].host.listening())).await;
    wait_until(|| made(&nodes[0]) > before.0 && open(&nodes[0]) == before.1).await;
    nodes[0].host.send_consensus(To::All, &prepare(0, 5), true, Instant::now() + Duration::from_secs(20));
    expect_consensus(&mut nodes[1], 5).await;
}

/// A link drops everything while both ends believe to be connected. Pings detect it, and a new dial replaces it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_connection_is_detected_and_replaced() {
    let first = start(with_host(config(0, 2), |host| host.limits = watchful())).await;
    let (proxy, swallow) = swallowing_proxy(&first).await;
    // It does not listen, or the first host would dial it directly instead of through the proxy.
    let outgoing_only = with_host(config(1, 2), |host| {
        host.limits = watchful();
        host.listen = Vec::new();
    });
    let mut second = start(knowing(outgoing_only, 0, &[proxy])).await;
    second.wait_for_connected(0).await;
    second.wait_for(|event| matches!(event, Event::PeerInfo { .. }).then_some(())).await;
    swallow.send_modify(|generation| *generation += 1);
    second.wait_for_disconnected(0).await;
    second.wait_for_connected(0).await;
    second.host.send_consensus(To::All, &prepare(1, 4), true, Instant::now() + Duration::from_secs(20));
    let mut first = first;
    expect_consensus(&mut first, 4).await;
    assert!(second.metric("p2p_ping_error_total", "") >= 1.0);
}

/// Forwards connections to `node`. Each change of the number makes all existing connections drop their data.
async fn swallowing_proxy(node: &Node) -> (net::Multiaddr, watch::Sender<u32>) {
    let target = node.host.listening()[0].to_string();
    let port = target.rsplit('/').next().expect("the last part is the port").to_owned();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = net::tcp_address(listener.local_addr().expect("it listens"));
    let (swallow, generation) = watch::channel(0);
    tokio::spawn(async move {
        let mut kept = Vec::new();
        while let Ok((mut inbound, _)) = listener.accept().await {
            let mut outbound =
                TcpStream::connect(format!("127.0.0.1:{port}")).await.expect("the host listens");
            let mut generation = generation.clone();
            generation.mark_unchanged();
            kept.push(tokio::spawn(async move {
                tokio::select! {
                    _ = copy_bidirectional(&mut inbound, &mut outbound) => {}
                    // The sockets stay open, but are not read any more.
                    _ = generation.changed() => std::future::pending().await,
                }
            }));
        }
    });
    (address, swallow)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_may_deliver_a_message_signed_by_another() {
    let mut nodes = connected(3).await;
    nodes[1].host.send_consensus(To::All, &prepare(2, 8), true, Instant::now() + Duration::from_secs(20));
    let (from, source) = nodes[0]
        .wait_for(|event| match event {
            Event::Consensus { from, message } => Some((from, message.message.source)),
            _ => None,
        })
        .await;
    assert_eq!((from.0, source.0), (1, 2));
}
