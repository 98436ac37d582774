//! Strangers that occupy the port, and a peer that sends all that it can and lets nothing be read.

use std::time::Duration;

use fixtures::samples::{key, prepare};
use futures::stream::FuturesUnordered;
use futures::{AsyncReadExt, AsyncWriteExt, StreamExt};
use libp2p::core::muxing::SubstreamBox;
use net::{Class, Event, Limits, Multiaddr};
use tokio::net::TcpSocket;

use crate::cluster::{TIMEOUT, config, start, wait_until, with_host};
use crate::raw_peer::{RawPeer, frame};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_at_an_unknown_address_connects_while_silent_strangers_have_all_places() {
    // No handshake ends by its time, so only dropping one can make room.
    let dial_deadline = Duration::from_secs(3_600);
    let limits = Limits { pending_connections: 8, pending_per_source: 4, dial_deadline, ..Limits::default() };
    let mut node = start(with_host(config(0, 2), |host| host.limits = limits)).await;
    let address = node.host.listening()[0].clone();
    let port = address.to_string().rsplit('/').next().and_then(|port| port.parse().ok()).expect("a port");
    let mut silent = Vec::new();
    for number in 0..24 {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind(([127, 0, 0, 2 + number / 6], 0).into()).expect("an address of this machine");
        silent.push(socket.connect(([127, 0, 0, 1], port).into()).await.expect("the host listens"));
    }
    wait_until(|| node.metric("p2p_dropped_handshakes_total", "") == 16.0).await;
    let _peer = RawPeer::connect(&key(1), &address).await;
    node.wait_for_connected(1).await;
    assert_eq!(node.metric("p2p_dropped_handshakes_total", ""), 17.0);
}

/// Extends the timeouts in `limits`, so that no stalled message or missed ping times out during a test.
fn with_long_timeouts(limits: Limits) -> Limits {
    let hour = Duration::from_secs(3_600);
    Limits { receive_deadline: hour, ping_timeout: hour, ..limits }
}

/// Announces a message of so many MiB on a new stream, and sends so many KiB of it. The host may reset the stream meanwhile.
async fn begin_message(peer: &RawPeer, mib: usize, kib: usize) -> SubstreamBox {
    let mut stream = peer.open(Class::Consensus.id()).await;
    _ = stream.write_all(unsigned_varint::encode::usize(mib << 20, &mut Default::default())).await;
    for _ in 0..kib / 16 {
        _ = stream.write_all(&[7; 16 << 10]).await;
    }
    _ = stream.flush().await;
    stream
}

/// Uses up the budget for frames with two messages that never end, and then fills the first window of 120 streams on each of four
/// connections. Returns the connections with their streams.
async fn flood(address: &Multiaddr) -> Vec<(RawPeer, Vec<SubstreamBox>)> {
    let mut connections = Vec::new();
    for number in 0..4 {
        let (peer, mut streams) = (RawPeer::connect(&key(1), address).await, Vec::new());
        let messages: &[usize] = if number == 0 { &[32, 16] } else { &[] };
        for mib in messages {
            streams.push(begin_message(&peer, *mib, (mib << 10) - 16).await);
        }
        for _ in 0..if number == 0 { 0 } else { 120 } {
            streams.push(begin_message(&peer, 32, 240).await);
        }
        connections.push((peer, streams));
    }
    connections
}

/// Waits until the host has reset so many of the streams.
async fn until_reset(connections: &mut [(RawPeer, Vec<SubstreamBox>)], count: usize) {
    let streams = connections.iter_mut().flat_map(|(_, streams)| streams);
    let ends: FuturesUnordered<_> =
        streams.map(|stream| async move { stream.read_to_end(&mut Vec::new()).await }).collect();
    tokio::time::timeout(TIMEOUT, ends.take(count).count()).await.expect("they are reset in time");
}

/// Of 360 streams with 240 KiB each, fewer than 70 fit into 16 MiB.
const BEYOND_THE_QUOTA: usize = 290;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes over five seconds"]
async fn a_peer_that_exceeds_its_unread_bytes_loses_those_streams_and_harms_no_other() {
    let mut node =
        start(with_host(config(0, 3), |host| host.limits = with_long_timeouts(Limits::default()))).await;
    let address = node.host.listening()[0].clone();
    let mut connections = flood(&address).await;
    until_reset(&mut connections, BEYOND_THE_QUOTA).await;
    assert_eq!(node.metric("p2p_peer_connection_types", "direct"), 4.0);
    let other = RawPeer::connect(&key(2), &address).await;
    other.send(Class::Consensus.id(), &frame(&wire::charon::encode_consensus(&prepare(2, 5)))).await;
    node.wait_for(|event| matches!(event, Event::Consensus { .. }).then_some(())).await;
}

/// The most memory that this process has had, in MiB.
fn peak_mib() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").expect("this is Linux");
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("it has a peak");
    line.trim().trim_end_matches(" kB").parse::<usize>().expect("a number") >> 10
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "by hand: it measures the whole process, and so has to run alone"]
#[expect(clippy::print_stdout, reason = "the figure is what it is run for")]
async fn by_hand_a_flooding_peer_takes_little_more_memory_than_its_budget() {
    let node =
        start(with_host(config(0, 2), |host| host.limits = with_long_timeouts(Limits::default()))).await;
    let address = node.host.listening()[0].clone();
    RawPeer::connect(&key(1), &address).await.send(Class::Consensus.id(), &frame(b"garbage")).await;
    let before = peak_mib();
    until_reset(&mut flood(&address).await, BEYOND_THE_QUOTA).await;
    let grown = peak_mib() - before;
    println!("the process, with the flooding peer in it, has grown by {grown} MiB");
    assert!((60..80).contains(&grown), "{grown} MiB");
}
