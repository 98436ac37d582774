//! Tests the node's P2P port, and dials each peer that the running node is not connected to.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use cluster::OperatorName;
use diagnosis::probes::network::{Peer, Peers, Port, PortBlocker, Reach};
use diagnosis::probes::running_node::RunningNode;
use futures::future::join_all;
use net::peers::{self, ListenError};
use qbft::PeerIndex;
use store::cluster_files::Membership;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use super::Config;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The timeout for a peer's DNS lookup. An unresponsive first name server alone costs 5 s.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(12);

pub(super) fn port(config: &Config, node_runs: bool) -> Port {
    let addresses = config.p2p_tcp_addresses.iter().chain(&config.p2p_udp_addresses).copied().collect();
    if node_runs {
        return Port { addresses, blocker: None };
    }

    let blocker = match peers::require_free(&config.p2p_tcp_addresses) {
        Ok(()) => None,
        Err(ListenError { address, cause, .. }) if cause.kind() == ErrorKind::AddrInUse => {
            Some(PortBlocker::InUse(address.to_string()))
        }
        Err(error) => Some(PortBlocker::Refused(error.to_string())),
    };
    Port { addresses, blocker }
}

pub(super) async fn peers(config: &Config, membership: &Membership, node: Option<&RunningNode>) -> Peers {
    let operators = membership.lock.operators().map_err(|error| error.to_string())?;
    let known = peers::configured((0..).map(PeerIndex).zip(&operators), &config.p2p_peers)
        .map_err(|error| error.to_string())?;
    let others = known
        .into_iter()
        .zip(peers::names(&operators, &config.peer_names))
        .filter(|(peer, _)| peer.index != membership.me);

    let probed = others.map(async |(peer, name)| {
        let reach = match node.and_then(|node| node.round_trip(&name)) {
            Some(round_trip) => Reach::Connected(round_trip),
            None => dial(&peer).await,
        };
        let operator = node
            .and_then(|node| node.operator(&name))
            .unwrap_or_else(|| OperatorName::at(peer.index.0).peer_name(&name).to_string());
        Peer { operator, reach }
    });
    Ok(join_all(probed).await)
}

async fn dial(peer: &net::PeerConfig) -> Reach {
    let addresses: Vec<String> = peer.addresses.iter().filter_map(socket).collect();
    if addresses.is_empty() {
        return Reach::NoAddress;
    }

    let mut has_resolved = false;
    for address in &addresses {
        let Ok(Ok(sockets)) = timeout(LOOKUP_TIMEOUT, lookup_host(address)).await else { continue };
        has_resolved = true;

        let sockets = sockets.collect::<Vec<_>>();
        let began = Instant::now();
        if let Ok(Ok(_)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(&sockets[..])).await {
            return Reach::Reachable(address.clone(), began.elapsed());
        }
    }
    if has_resolved { Reach::Silent(addresses) } else { Reach::Unresolved(addresses) }
}

/// Returns the `host:port` of a multiaddr such as `/ip4/…/tcp/…` or `/dns/…/tcp/…`.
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
