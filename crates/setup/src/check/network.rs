//! The way to the peers, and theirs to this node.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use cluster::OperatorName;
use futures::future::join_all;
use net::peers::{self, ListenError};
use qbft::PeerIndex;
use store::cluster_files::Membership;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use super::running::RunningNode;
use super::{Config, Finding, Verdict};

/// Longest wait for a peer's port.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The round trip from which on the first round of a consensus may time out.
const SLOW: Duration = Duration::from_millis(400);

/// Whether peers can connect to this node. Only their connections prove it.
pub(super) fn port(config: &Config, node: Option<&RunningNode>) -> Finding {
    let addresses = config.p2p_tcp_addresses.iter().chain(&config.p2p_udp_addresses);
    let addresses = addresses.map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let poor = |text: String| Finding::new("port", Verdict::Poor, text);
    match node {
        Some(node) if node.is_reached_from_outside() => {
            Finding::good("port", "a peer has connected from outside")
        }
        Some(node) if node.has_all_peers() => {
            Finding::good("port", "no peer has connected from outside, but none needs to: all are connected")
        }
        _ if addresses.is_empty() => {
            poor("none, so no peer can connect directly: set --p2p-tcp-address".to_owned())
        }
        Some(node) if node.has_a_peer() => poor(format!(
            "no peer has reached {addresses} from outside. Ask first whether the missing peers run. If they do, open the port in \
             firewall and router, or name a relay with --p2p-relays"
        )),
        Some(_) => poor(format!(
            "no peer has reached {addresses} from outside: open the port in firewall and router, or name a relay with --p2p-relays"
        )),
        None => match peers::require_free(&config.p2p_tcp_addresses) {
            Ok(()) => poor(format!(
                "{addresses} is free, but only peers can tell whether it is open from outside: check again while the nodes run"
            )),
            Err(ListenError { address, cause, .. }) if cause.kind() == ErrorKind::AddrInUse => poor(format!(
                "{address} is in use. If that is this node, name its --monitoring-address; else choose another --p2p-tcp-address"
            )),
            Err(error) => Finding::new("port", Verdict::Wrong, error.to_string()),
        },
    }
}

/// Whether the proxy that the environment names is used.
pub(super) fn proxy() -> Option<Finding> {
    let verdict = if https::proxy::is_enabled() { Verdict::Good } else { Verdict::Poor };
    Some(Finding::new("proxy", verdict, https::proxy::describe()?))
}

/// The round trip to each of the other nodes: as the running node measures it, or to the peer's port. Also returns the longest.
pub(super) async fn peers(
    config: &Config,
    membership: &Membership,
    node: Option<&RunningNode>,
) -> (Vec<Finding>, Option<Duration>) {
    let operators = match membership.lock.operators() {
        Ok(operators) => operators,
        Err(error) => return (vec![Finding::new("peers", Verdict::Wrong, error.to_string())], None),
    };
    let known = match peers::configured((0..).map(PeerIndex).zip(&operators), &config.p2p_peers) {
        Ok(known) => known,
        Err(error) => return (vec![Finding::new("peers", Verdict::Wrong, error.to_string())], None),
    };
    let others = known
        .into_iter()
        .zip(peers::names(&operators, &config.peer_names))
        .filter(|(peer, _)| peer.index != membership.me);
    let examined = others.map(async |(peer, name)| {
        let (verdict, text, round_trip) = match node.and_then(|node| node.round_trip(&name)) {
            Some(took) => judge("connected", took),
            None => dial(&peer, node.is_some()).await,
        };
        let numbered = || OperatorName::at(peer.index.0).peer_name(&name).to_string();
        let operator = node.and_then(|node| node.operator(&name)).unwrap_or_else(numbered);
        (Finding::new(operator, verdict, text), round_trip)
    });
    let (findings, round_trips): (Vec<_>, Vec<_>) = join_all(examined).await.into_iter().unzip();
    (findings, round_trips.into_iter().flatten().max())
}

async fn dial(peer: &net::PeerConfig, node_runs: bool) -> (Verdict, String, Option<Duration>) {
    let addresses: Vec<String> = peer.addresses.iter().filter_map(socket).collect();
    if addresses.is_empty() {
        let text = "no address is known: name one with --p2p-peers, or let the peer connect to this node";
        return (Verdict::Poor, text.to_owned(), None);
    }
    let mut unresolved = Vec::new();
    for address in &addresses {
        let Ok(Ok(sockets)) = timeout(CONNECT_TIMEOUT, lookup_host(address)).await else {
            unresolved.push(address.as_str());
            continue;
        };
        let sockets = sockets.collect::<Vec<_>>();
        let began = Instant::now();
        if let Ok(Ok(_)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(&sockets[..])).await {
            return if node_runs {
                (
                    Verdict::Poor,
                    format!("{address} answers, but the node is not connected to it: see the node's log"),
                    None,
                )
            } else {
                judge(&format!("{address} answers"), began.elapsed())
            };
        }
    }
    if unresolved.len() == addresses.len() {
        let names = unresolved.join(", ");
        let text = format!("{names} cannot be resolved: check its spelling, /etc/hosts and /etc/resolv.conf");
        return (Verdict::Poor, text, None);
    }
    let text = format!(
        "{} does not answer: the peer is off, or a firewall is between. A peer that connects to this node needs no open port",
        addresses.join(", ")
    );
    (Verdict::Poor, text, None)
}

fn judge(how: &str, round_trip: Duration) -> (Verdict, String, Option<Duration>) {
    let text = format!("{how}, round trip {} ms", round_trip.as_millis());
    if round_trip > SLOW {
        (
            Verdict::Poor,
            format!("{text}: look for a full uplink at either end, or a distant relay"),
            Some(round_trip),
        )
    } else {
        (Verdict::Good, text, Some(round_trip))
    }
}

/// Host and port of `/ip4/…/tcp/…` or `/dns/…/tcp/…`.
fn socket(address: &net::Multiaddr) -> Option<String> {
    let text = address.to_string();
    let mut parts = text.split('/').skip(1);
    let kind = parts.next()?;
    let host = parts.next()?;
    let transport = parts.next()?;
    let port = parts.next()?;
    if transport != "tcp" {
        return None;
    }
    Some(if kind == "ip6" { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_of_peers_are_read_from_their_addresses() {
        let socket = |text: &str| socket(&text.parse().expect("an address"));
        assert_eq!(socket("/ip4/192.0.2.1/tcp/3610").as_deref(), Some("192.0.2.1:3610"));
        assert_eq!(socket("/ip6/::1/tcp/3610").as_deref(), Some("[::1]:3610"));
        assert_eq!(socket("/dns/node.example.org/tcp/3610").as_deref(), Some("node.example.org:3610"));
        assert_eq!(socket("/ip4/192.0.2.1/udp/3630/quic-v1"), None);
    }
}
