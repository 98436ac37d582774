//! Subprotocols on the connections of running hosts, and their guests.

use std::collections::BTreeSet;

use fixtures::samples::{key, partials};
use futures::{AsyncReadExt, AsyncWriteExt};
use libp2p::core::muxing::SubstreamBox;
use net::joining::{Host, Query, QueryLimits};
use net::{Class, Event, HostConfig, PeerConfig, Subprotocol, To};
use qbft::PeerIndex;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use crate::cluster::{
    Node, TIMEOUT, config, connected, knowing, pair_with_one_connection, start, wait_until, with_host,
};
use crate::raw_peer::{RawPeer, frame};

const SUBPROTOCOLS: &str = "/phalanx/lane/1";
const LIMITS: QueryLimits = QueryLimits { query_bytes: 100, response_bytes: 200 };
const GUEST: u8 = 50;

/// A subprotocol of the peers with these keys, numbered in this order.
fn subprotocol(name: &str, me: u8, keys: &[u8], carrier: Option<&Node>) -> HostConfig {
    let peer = |(index, number): (u8, &u8)| PeerConfig {
        index: PeerIndex(index),
        public_key: key(*number).public_key(),
        addresses: Vec::new(),
        name: None,
    };
    let peers: Vec<PeerConfig> = (0..).zip(keys).map(peer).collect();
    let subprotocol =
        Some(Subprotocol { name: name.to_owned(), carrier: carrier.map(|node| node.host.carrier()) });
    let mine = peers.iter().find(|peer| peer.public_key == key(me).public_key()).expect("it takes part");
    HostConfig { key: key(me), me: mine.index, peers, subprotocol, ..config(0, 1).host }
}

async fn open(config: HostConfig) -> (Host, mpsc::Receiver<Query>) {
    Host::start_with(config, LIMITS).await.expect("the lane opens")
}

/// Starts a host that responds to each query with the sender's index, followed by the query's bytes.
async fn echo(config: HostConfig) -> Host {
    let (host, mut queries) = open(config).await;
    tokio::spawn(async move {
        while let Some(query) = queries.recv().await {
            let response = [&[query.from.0], &query.bytes[..]].concat();
            query.respond(response);
        }
    });
    host
}

async fn respond(host: &Host, peer: u8) -> Vec<u8> {
    let requesting = async {
        loop {
            wait_until(|| host.connected().contains(&PeerIndex(peer))).await;
            if let Ok(response) = host.query(PeerIndex(peer), b"?").await {
                return response.to_vec();
            }
        }
    };
    timeout(TIMEOUT, requesting).await.expect("the peer answers in time")
}

async fn line(stream: &mut SubstreamBox) -> String {
    let mut line = vec![0; byte(stream).await.into()];
    stream.read_exact(&mut line).await.expect("the line is whole");
    String::from_utf8(line).expect("it is text")
}

async fn byte(stream: &mut SubstreamBox) -> u8 {
    let mut byte = [0];
    timeout(TIMEOUT, stream.read_exact(&mut byte)).await.expect("in time").expect("the host answers");
    byte[0]
}

/// Opens a subprotocol stream with this header. Returns the stream and the host's response byte.
async fn enter(peer: &RawPeer, header: &[u8]) -> (SubstreamBox, u8) {
    let mut stream = peer.open(SUBPROTOCOLS).await;
    stream.write_all(header).await.expect("the connection is open");
    stream.flush().await.expect("the connection is open");
    line(&mut stream).await;
    assert_eq!(line(&mut stream).await.trim_end(), SUBPROTOCOLS);
    let response = byte(&mut stream).await;
    (stream, response)
}

async fn partials_arrive(node: &mut Node) {
    node.wait_for(|event| matches!(event, Event::Partials { .. }).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_subprotocol_opens_and_reopens_on_the_connection_that_is_there() {
    let nodes = pair_with_one_connection().await;
    let (requester, _queries) = open(subprotocol("changes", 0, &[1, 0], Some(&nodes[0]))).await;
    assert_eq!(requester.connected(), [PeerIndex(0)].into(), "the lane has its own indices");
    let _other = echo(subprotocol("other", 1, &[1, 0], Some(&nodes[1]))).await;
    for _ in 0..3 {
        assert!(requester.query(PeerIndex(0), b"?").await.is_err(), "the peer has no such lane");
        let responding = echo(subprotocol("changes", 1, &[1, 0], Some(&nodes[1]))).await;
        assert_eq!(requester.query(PeerIndex(0), b"?").await.as_deref(), Ok(&b"\x01?"[..]));
        assert!(requester.query(PeerIndex(0), &[0; 101]).await.is_err(), "the question is too large");
        drop(responding);
    }
    assert_eq!(nodes[0].metric("p2p_peer_connection_total", ""), 1.0);
    assert!(nodes.iter().all(|node| node.metric("p2p_peer_faults", "") == 0.0));
    let address = nodes[0].tcp_address().to_string();
    let mut known = nodes[1].host.carrier().addresses_of(PeerIndex(0)).await;
    // The peer announces its QUIC address, which may not have arrived yet.
    known.retain(|address| !address.ends_with("/quic-v1"));
    assert_eq!(known, [address]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_without_subprotocols_ignores_a_query_and_is_not_blamed() {
    let node = start(config(0, 2)).await;
    let mut peer = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
    let (requester, _queries) = open(subprotocol("changes", 0, &[0, 1], Some(&node))).await;
    wait_until(|| !requester.connected().is_empty()).await;
    let (response, ()) = tokio::join!(requester.query(PeerIndex(1), b"?"), peer.refuse(SUBPROTOCOLS));
    assert!(response.is_err());
    assert_eq!(node.metric("p2p_peer_faults", ""), 0.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_guest_can_open_only_its_subprotocols_and_leaves_with_the_last() {
    let node = start(config(0, 2)).await;
    let first = echo(subprotocol("a", 0, &[0, GUEST], Some(&node))).await;
    let second = echo(subprotocol("b", 0, &[0, GUEST], Some(&node))).await;
    let _closed_to_it = echo(subprotocol("c", 0, &[0, 1], Some(&node))).await;
    let mut guest = RawPeer::connect(&key(GUEST), &node.host.listening()[0]).await;

    for protocol in
        [Class::Consensus.id(), Class::Partials.id(), Class::Watermarks.id(), Class::PeerInfo.id()]
    {
        let mut stream = guest.open(protocol).await;
        line(&mut stream).await;
        assert_eq!(line(&mut stream).await, "na\n", "{protocol}");
    }
    assert_eq!(enter(&guest, b"\x01c\x12/phalanx/joining/1").await.1, 1);
    assert_eq!(enter(&guest, b"\x01a\x16/charon/parsigex/2.0.0").await.1, 1);
    let (mut stream, accepted) = enter(&guest, b"\x01a\x12/phalanx/joining/1").await;
    stream.write_all(&frame(b"?")).await.expect("the stream is open");
    stream.close().await.expect("the stream is open");
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.expect("the stream stays whole");
    assert_eq!((accepted, response), (0, frame(b"\x01?")));
    assert_eq!(node.host.connected(), BTreeSet::new());
    assert_eq!(node.metric("p2p_peer_connection", ""), 0.0);

    first.shutdown().await;
    assert_eq!(enter(&guest, b"\x01b\x12/phalanx/joining/1").await.1, 0);
    second.shutdown().await;
    guest.wait_until_closed().await;
    RawPeer::connect(&key(GUEST), &node.host.listening()[0]).await.wait_until_closed().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes over five seconds"]
async fn a_node_without_a_port_dials_its_guest_each_time_the_subprotocol_opens() {
    let node = start(with_host(config(0, 2), |host| host.listen.clear())).await;
    let listen = vec!["/ip4/127.0.0.1/udp/0/quic-v1".parse().expect("a multiaddr")];
    let guest = echo(HostConfig { listen, ..subprotocol("invitation/0f", GUEST, &[0, GUEST], None) }).await;
    for _ in 0..2 {
        let mut config = subprotocol("invitation/0f", 0, &[0, GUEST], Some(&node));
        config.peers[1].addresses = guest.listening().to_vec();
        let inviting = echo(config).await;
        assert_eq!(respond(&inviting, 1).await, b"\x00?");
        assert_eq!(respond(&guest, 0).await, b"\x01?");
        inviting.shutdown().await;
        wait_until(|| guest.connected().is_empty()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stuck_subprotocols_refuse_further_streams_and_leave_duties_theirs() {
    let mut node = start(with_host(config(0, 2), |host| host.limits.streams_per_peer = 2)).await;
    let peer = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
    let (mut subprotocols, mut stuck, mut accepted) = (Vec::new(), Vec::new(), Vec::new());
    for name in ["a", "b", "c"] {
        subprotocols.push(open(subprotocol(name, 0, &[0, 1], Some(&node))).await);
        let header = [b"\x01", name.as_bytes(), b"\x12/phalanx/joining/1"].concat();
        let streams = futures::future::join_all((0..60).map(|_| enter(&peer, &header))).await;
        assert!(streams.iter().all(|(_, response)| [0, 2].contains(response)));
        accepted.push(streams.iter().filter(|(_, response)| *response == 0).count());
        stuck.push(streams);
    }
    assert_eq!(accepted, [48, 48, 8]);
    peer.send(Class::Partials.id(), &frame(&node.host.codec().encode_partials(&partials(1, 9)))).await;
    partials_arrive(&mut node).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subprotocols_beyond_the_limits_are_refused() {
    let node = start(config(0, 2)).await;
    let rejection = async |config| Host::start(config).await.err().expect("it is refused").to_string();
    let of_peers = |name: &str| subprotocol(name, 0, &[0, 1], Some(&node));
    for name in ["", "Upper", "a b", &"a".repeat(81)] {
        assert!(rejection(of_peers(name)).await.contains("its name"), "{name}");
    }
    assert!(rejection(subprotocol("a", 1, &[0, 1], Some(&node))).await.contains("node key"));
    let crowd: Vec<u8> = (0..35).collect();
    assert!(rejection(subprotocol("a", 0, &crowd, Some(&node))).await.contains("too many peers"));
    let mut subprotocols = vec![open(subprotocol("0", 0, &crowd[..34], Some(&node))).await];
    assert!(rejection(of_peers("0")).await.contains("already open"));
    for number in 1..32 {
        subprotocols.push(open(of_peers(&number.to_string())).await);
    }
    assert!(rejection(of_peers("32")).await.contains("too many are open"));
    node.host.shutdown().await;
    assert!(rejection(of_peers("32")).await.contains("has stopped"));
}

/// Only node 0 has an open port, and it restarts last.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_restart_with_new_shares_find_the_last_one_at_once() {
    let old = start(config(0, 3)).await;
    let address = old.host.listening().to_vec();
    let with_new_shares = |me, listen| {
        let mut config = with_host(knowing(config(me, 3), 0, &address), |host| host.listen = listen);
        // Without the eager start, the old node's address would be avoided for a minute.
        config.host.limits.eager_start = TIMEOUT;
        net::Config { key_shares: [8; 32], ..config }
    };
    let mut early =
        [start(with_new_shares(1, Vec::new())).await, start(with_new_shares(2, Vec::new())).await];
    for node in &early {
        wait_until(|| node.host.other_shares().borrow().instead.keys().eq([&PeerIndex(0)])).await;
    }
    wait_until(|| old.host.other_shares().borrow().instead.len() == 2).await;

    old.host.shutdown().await;
    let last = start(with_new_shares(0, address.clone())).await;
    let restarted = Instant::now();
    wait_until(|| early.iter().chain([&last]).all(|node| node.host.connected().len() == 2)).await;
    assert!(restarted.elapsed() < TIMEOUT / 4);
    assert!(early.iter().all(|node| node.host.other_shares().borrow().instead.is_empty()));
    early[0].host.send_partials(To::All, &partials(1, 9), Instant::now() + TIMEOUT);
    partials_arrive(&mut early[1]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_visitor_is_served_beside_the_running_peer_with_its_node_key() {
    let (mut nodes, visitor) = (connected(2).await, key(1).public_key().visitor());
    nodes[0].host.carrier().admit_visitor(net::peer_id(&visitor));
    let [served, mut visiting] = [(0, Some(&nodes[0])), (GUEST, None)].map(|(me, carrier)| {
        let mut config = subprotocol("line/1", me, &[0, 1, GUEST], carrier);
        config.peers[2].public_key = visitor;
        config
    });
    let _served = echo(served).await;
    visiting.key = key(1).visitor();
    visiting.peers[0].addresses = nodes[0].host.listening().to_vec();
    let visit = Host::visit(visiting, LIMITS).await.expect("it starts");
    assert_eq!(respond(&visit, 0).await, [2, b'?']);
    assert_eq!(nodes[0].host.connected(), [PeerIndex(1)].into());
    nodes[0].host.send_partials(To::All, &partials(0, 9), Instant::now() + TIMEOUT);
    partials_arrive(&mut nodes[1]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_with_other_shares_query_each_other_in_one_subprotocol_although_only_one_can_dial() {
    let open_home = start(config(0, 2)).await;
    let hidden = knowing(config(1, 2), 0, open_home.host.listening());
    let hidden = with_host(hidden, |host| host.listen = Vec::new());
    let nodes = [open_home, start(net::Config { key_shares: [8; 32], ..hidden }).await];
    wait_until(|| nodes[0].host.other_shares().borrow().instead.get(&PeerIndex(1)) == Some(&[8; 8])).await;
    wait_until(|| !nodes[1].host.other_shares().borrow().instead.is_empty()).await;

    let (mut recovery_link, mut ordinary) = (Vec::new(), Vec::new());
    for (me, node) in (0..).zip(&nodes) {
        let mut config = subprotocol("line/1", me, &[0, 1], None);
        config.subprotocol = Some(Subprotocol {
            name: "line/1".to_owned(),
            carrier: Some(node.host.carrier().with_recovery_links()),
        });
        recovery_link.push(echo(config).await);
        ordinary.push(echo(subprotocol("changes/1", me, &[0, 1], Some(node))).await);
    }
    assert_eq!(respond(&recovery_link[0], 1).await, [0, b'?']);
    assert_eq!(respond(&recovery_link[1], 0).await, [1, b'?']);
    assert_eq!(recovery_link[0].connected(), [PeerIndex(1)].into());
    assert!(ordinary.iter().all(|subprotocol| subprotocol.connected().is_empty()));
    assert!(nodes.iter().all(|node| node.host.connected().is_empty()));
}
