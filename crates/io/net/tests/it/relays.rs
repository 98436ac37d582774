//! Hosts that cannot connect directly and meet through relays.

mod false_relay;

use std::time::Duration;

use fixtures::samples::{key, prepare};
use net::{Config, Event, HostConfig, Limits, RelayHost, RelayHostConfig, RelayLimits, To};
use prometheus_client::registry::Registry;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::false_relay::FalseRelay;
use crate::ceremony;
use crate::cluster::{Node, config, knowing, start, wait_until, with_host};

/// The keys of relays, unlike those of the nodes.
const RELAY: u8 = 100;

/// A node keeps one stream to a peer for consensus messages, and one for partial signatures.
const SHARED_STREAMS: f64 = 2.0;

async fn relay() -> RelayHost {
    relay_with(RELAY, "/ip4/127.0.0.1/tcp/0", RelayLimits::default()).await
}

async fn relay_with(number: u8, listen: &str, limits: RelayLimits) -> RelayHost {
    let config = RelayHostConfig {
        key: key(number),
        listen: vec![listen.parse().expect("a multiaddr")],
        external: Vec::new(),
        limits,
        version: "0.1.0".to_owned(),
    };
    RelayHost::start(config, &mut Registry::default()).await.expect("the relay starts")
}

/// Uses these relays, and listens nowhere.
fn hidden(host: &mut HostConfig, relays: &[String]) {
    host.listen.clear();
    host.relays.sources = relays.iter().map(|relay| relay.parse().expect("a relay")).collect();
}

fn addresses(relay: &RelayHost) -> Vec<String> {
    relay.addresses().borrow().iter().map(ToString::to_string).collect()
}

async fn start_hidden(count: u8, relays: &[String]) -> Vec<Node> {
    let mut nodes = Vec::new();
    for me in 0..count {
        nodes.push(start(with_host(config(me, count), |host| hidden(host, relays))).await);
    }
    nodes
}

async fn wait_for_all(nodes: &mut [Node]) {
    let count = nodes.len();
    for node in nodes {
        wait_until(|| node.host.connected().len() == count - 1).await;
    }
}

async fn exchange(nodes: &mut [Node], slot: u64) {
    let soon = Instant::now() + Duration::from_secs(20);
    for (from, node) in (0..).zip(nodes.iter()) {
        node.host.send_consensus(To::All, &prepare(from, slot), true, soon);
    }
    let count = nodes.len();
    for node in nodes {
        let mut from = std::collections::BTreeSet::new();
        while from.len() < count - 1 {
            let sender = |event| match event {
                Event::Consensus { from, message } if message.duty.slot.0 == slot => Some(from),
                _ => None,
            };
            from.insert(node.wait_for(sender).await);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_listen_nowhere_meet_through_a_relay() {
    let relay = relay().await;
    let mut nodes = start_hidden(3, &addresses(&relay)).await;
    wait_for_all(&mut nodes).await;
    exchange(&mut nodes, 100).await;
    assert!(nodes[0].metric("p2p_peer_connection_types", "type=\"relay\"") >= 2.0);
    assert_eq!(nodes[0].metric("p2p_relay_connections", ""), 1.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_reachable_node_is_enough_for_a_cluster() {
    let open = start(config(0, 4)).await;
    let address = open.host.listening().to_vec();
    let mut nodes = vec![open];
    for me in 1..4 {
        nodes.push(start(with_host(knowing(config(me, 4), 0, &address), |host| host.listen.clear())).await);
    }
    wait_for_all(&mut nodes).await;
    exchange(&mut nodes, 100).await;
    assert!(nodes[1].metric("p2p_peer_connection_types", "type=\"relay\"") >= 2.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_reachable_operator_is_enough_for_a_ceremony() {
    let open = ceremony::start(ceremony::config(0, 3)).await;
    let address = open.host.listening().to_vec();
    let mut operators = vec![open];
    for me in 1..3 {
        let hidden = |host: &mut HostConfig| {
            host.listen.clear();
            host.peers[0].addresses = address.clone();
        };
        operators.push(ceremony::start(ceremony::with_host(ceremony::config(me, 3), hidden)).await);
    }
    for operator in &mut operators {
        for _ in 1..3 {
            let joined = |event| matches!(event, net::ceremony::Event::Joined(_)).then_some(());
            operator.wait_for(joined).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_circuit_gives_way_to_a_direct_connection() {
    let relay = relay().await;
    let limits = Limits { circuit_overlap: Duration::from_millis(100), ..Limits::default() };
    let relays = addresses(&relay);
    let mut nodes = Vec::new();
    for me in 0..2 {
        let change = |host: &mut HostConfig| {
            let listen = host.listen.clone();
            hidden(host, &relays);
            host.limits = limits;
            // The first node can be reached, but the other one does not know where.
            host.listen = if me == 0 { listen } else { Vec::new() };
        };
        nodes.push(start(with_host(config(me, 2), change)).await);
    }
    wait_for_all(&mut nodes).await;
    for node in &nodes {
        let open = |way: &str| node.metric("p2p_peer_connection_types", &format!("type=\"{way}\""));
        wait_until(|| open("direct") >= 1.0 && open("relay") == 0.0).await;
    }
    exchange(&mut nodes, 100).await;
    // A stream that outlived the circuit would keep one of the peer's slots for ever.
    for node in &nodes {
        wait_until(|| node.metric("p2p_peer_streams", "direction=\"inbound\"") == SHARED_STREAMS).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_slow_and_false_relays_do_not_hide_a_good_one() {
    let (good, other) =
        (relay().await, relay_with(RELAY + 1, "/ip4/127.0.0.1/tcp/0", RelayLimits::default()).await);
    let id = |relay: &RelayHost| addresses(relay)[0].rsplit('/').next().expect("an identity").to_owned();
    let silent = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let silent_port = silent.local_addr().expect("it is bound").port();
    let impostor = addresses(&other)[0].replace(&id(&other), &id(&good));
    // Its port is taken, but nobody listens there.
    let closed = TcpSocket::new_v4().expect("a socket");
    closed.bind("127.0.0.1:0".parse().expect("an address")).expect("a free port");
    let closed_port = closed.local_addr().expect("it is bound").port();
    let dead = format!("/ip4/127.0.0.1/tcp/{closed_port}/p2p/{}", id(&other));
    let slow = format!("/ip4/127.0.0.1/tcp/{}/p2p/{}", silent_port, id(&other));
    let relays = [dead, slow, impostor, addresses(&good).remove(0)];
    let mut nodes = start_hidden(2, &relays).await;
    wait_for_all(&mut nodes).await;
    exchange(&mut nodes, 100).await;
}

/// One relay has every reservation end at once, so that the node renews it again and again. The other one promises a
/// reservation without an end, which no clock can hold.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_relay_cannot_keep_a_node_busy_with_renewals() {
    let good = relay().await;
    let (mut hasty, mut endless) = (FalseRelay::listen(RELAY + 1).await, FalseRelay::listen(RELAY + 2).await);
    let relays = [hasty.address(), endless.address(), addresses(&good).remove(0)];
    let first = start(with_host(config(0, 2), |host| hidden(host, &relays))).await;
    endless.accept().await;
    endless.reserve_until(u64::MAX).await;
    hasty.accept().await;
    hasty.reserve_until(false_relay::soon()).await;
    hasty.reserve_until(false_relay::soon()).await;
    hasty.wait_until_closed().await;
    let second = start(with_host(config(1, 2), |host| hidden(host, &relays[2..]))).await;
    let mut nodes = [first, second];
    wait_for_all(&mut nodes).await;
    exchange(&mut nodes, 100).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_relay_that_returns_is_used_again() {
    let relay = relay().await;
    let address = addresses(&relay).remove(0);
    let listen = address.split("/p2p/").next().expect("the place").to_owned();
    let mut nodes = start_hidden(2, &[address]).await;
    wait_for_all(&mut nodes).await;
    relay.shutdown().await;
    for node in &nodes {
        wait_until(|| node.host.connected().is_empty()).await;
    }
    let _relay = relay_with(RELAY, &listen, RelayLimits::default()).await;
    wait_for_all(&mut nodes).await;
    exchange(&mut nodes, 100).await;
}

/// Starts a server that responds to every request with `text`, followed by an infinite stream of zeros if `endless` is set.
async fn web_server(text: String, endless: bool) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut request = [0; 1024];
            // The client may give up at any time.
            let _ = client.read(&mut request).await;
            let _ = client.write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n").await;
            let _ = client.write_all(text.as_bytes()).await;
            while endless && client.write_all(&[b' '; 4096]).await.is_ok() {}
        }
    });
    format!("http://{address}/")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relays_report_their_addresses_over_http() {
    let relay = relay().await;
    let list = serde_json::to_string(&addresses(&relay)).expect("JSON");
    let relays = [web_server(list.clone(), true).await, web_server(list, false).await];
    let mut nodes = start_hidden(2, &relays).await;
    wait_for_all(&mut nodes).await;
    assert_eq!(nodes[0].metric("p2p_relay_connections", ""), 1.0, "an endless answer does not count");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strangers_are_refused_behind_a_relay_too() {
    let relay = relay().await;
    let relays = addresses(&relay);
    let node = start(with_host(config(0, 2), |host| hidden(host, &relays))).await;
    let stranger: Config = config(5, 6);
    let _stranger = start(with_host(stranger, |host| hidden(host, &relays))).await;
    wait_until(|| node.metric("p2p_refused_strangers", "") >= 1.0).await;
    assert!(node.host.connected().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "waits for the pauses between dials"]
async fn a_cluster_survives_the_limits_of_a_relay() {
    let limits = RelayLimits { circuit_bytes: 40_000, requests_per_minute: 6000, ..RelayLimits::default() };
    let relay = relay_with(RELAY, "/ip4/127.0.0.1/tcp/0", limits).await;
    let mut nodes = start_hidden(2, &addresses(&relay)).await;
    wait_for_all(&mut nodes).await;
    for slot in 100.. {
        exchange(&mut nodes, slot).await;
        if nodes[0].metric("p2p_peer_connection_total", "") >= 3.0 {
            break;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn circuits_are_replaced_before_the_relay_ends_them() {
    let limits = RelayLimits { circuit_time: Duration::from_secs(2), ..RelayLimits::default() };
    let relay = relay_with(RELAY, "/ip4/127.0.0.1/tcp/0", limits).await;
    let (relays, mut nodes) = (addresses(&relay), Vec::new());
    let pings = Duration::from_millis(50);
    let limits =
        Limits { circuit_renewal: Duration::from_millis(500), ping_interval: pings, ..Limits::default() };
    for me in 0..2 {
        let change = |host: &mut HostConfig| {
            hidden(host, &relays);
            host.limits = limits;
        };
        nodes.push(start(with_host(config(me, 2), change)).await);
    }
    wait_for_all(&mut nodes).await;
    let made = || nodes[0].metric("p2p_peer_connection_total", "");
    // The first circuit has ended when there have been six.
    wait_until(|| {
        assert!(nodes.iter().all(|node| !node.host.connected().is_empty()), "there is always a connection");
        made() >= 6.0
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_address_has_a_limit_of_connections_to_a_relay() {
    let limits = RelayLimits { connections_per_address: 1, ..RelayLimits::default() };
    let mut registry = Registry::default();
    let config = RelayHostConfig {
        key: key(RELAY),
        listen: vec!["/ip4/127.0.0.1/tcp/0".parse().expect("a multiaddr")],
        external: Vec::new(),
        limits,
        version: "0.1.0".to_owned(),
    };
    let relay = RelayHost::start(config, &mut registry).await.expect("the relay starts");
    let _nodes = start_hidden(2, &addresses(&relay)).await;
    let refused = || {
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).expect("a string takes all");
        text.contains("relay_refused_total{what=\"connection\"}")
            && text.contains("relay_p2p_active_connections 1")
    };
    wait_until(refused).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hosts_connect_over_quic() {
    let quic = |host: &mut HostConfig| {
        host.listen = vec!["/ip4/127.0.0.1/udp/0/quic-v1".parse().expect("a multiaddr")];
    };
    let first = start(with_host(config(0, 2), quic)).await;
    let address = first.host.listening().to_vec();
    let second = start(with_host(knowing(config(1, 2), 0, &address), quic)).await;
    let mut nodes = [first, second];
    wait_for_all(&mut nodes).await;
    exchange(&mut nodes, 100).await;
    assert!(nodes[1].metric("p2p_peer_connection_types", "protocol=\"quic\"") >= 1.0);
    let taken = with_host(config(1, 2), |host| host.listen = address);
    let error = net::Host::start(taken, &mut Registry::default()).await.err().expect("the port is taken");
    assert!(error.to_string().contains("the port is in use"), "{error}");
}

/// Passes connections on to a relay until it is frozen. Then they stay open and carry nothing, as when its machine loses power.
async fn line_to(relay: &RelayHost, frozen: CancellationToken) -> String {
    let address = relay.addresses().borrow()[0].clone();
    let (ip, port) = net::ipv4_and_port(&address).expect("a relay on loopback");
    let listener = tokio::net::TcpListener::bind((ip, 0)).await.expect("a port");
    let own_port = listener.local_addr().expect("bound").port();
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            let (mut far, frozen) =
                (tokio::net::TcpStream::connect((ip, port)).await.expect("it listens"), frozen.clone());
            tokio::spawn(async move {
                if frozen
                    .run_until_cancelled(tokio::io::copy_bidirectional(&mut near, &mut far))
                    .await
                    .is_none()
                {
                    std::future::pending::<()>().await;
                }
            });
        }
    });
    address.to_string().replace(&format!("/tcp/{port}/"), &format!("/tcp/{own_port}/"))
}

/// No connection is closed in this test, so only the spare circuit can carry the messages. One of the two relays is the chosen one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes over five seconds"]
async fn a_relayed_pair_goes_on_through_its_second_relay_when_one_falls_silent() {
    for silent in 0..2 {
        let relays =
            [relay().await, relay_with(RELAY + 1, "/ip4/127.0.0.1/tcp/0", RelayLimits::default()).await];
        let frozen = [CancellationToken::new(), CancellationToken::new()];
        let lines =
            [line_to(&relays[0], frozen[0].clone()).await, line_to(&relays[1], frozen[1].clone()).await];
        let mut nodes = Vec::new();
        for me in 0..2 {
            let change = |host: &mut HostConfig| {
                hidden(host, &lines);
                host.limits.ping_failures = u32::MAX;
            };
            nodes.push(start(with_host(config(me, 2), change)).await);
        }
        for node in &nodes {
            let ways = async || {
                node.host
                    .carrier()
                    .address_snapshot()
                    .await
                    .expect("it runs")
                    .peers
                    .into_values()
                    .map(|peer| peer.ways.len())
                    .sum::<usize>()
            };
            let spare = async {
                while ways().await < 2 {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            };
            tokio::time::timeout(crate::cluster::TIMEOUT, spare).await.expect("both relays are used");
        }
        exchange(&mut nodes, 100).await;
        frozen[silent].cancel();
        // The engine repeats its messages in a new session, and this loop stands in for it.
        let mut retries = tokio::time::interval(Duration::from_millis(500));
        let sender = nodes[0].host.clone();
        let repeat = async {
            loop {
                sender.send_consensus(
                    To::All,
                    &prepare(0, 101),
                    true,
                    retries.tick().await + Duration::from_secs(5),
                );
            }
        };
        let is_new = |event| {
            matches!(event, Event::Consensus { message, .. } if message.duty.slot.0 == 101).then_some(())
        };
        tokio::select! {
            () = nodes[1].wait_for(is_new) => {}
            () = repeat => {}
        }
    }
}
