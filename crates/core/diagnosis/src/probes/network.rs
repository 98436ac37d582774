//! Findings about connectivity: whether this node can reach its peers, and whether they can reach it.

use std::net::SocketAddr;
use std::time::Duration;

use super::running_node::RunningNode;
use crate::status::{Finding, Level};

/// Above this round-trip time, the first consensus round may time out.
const SLOW: Duration = Duration::from_millis(400);

const OPEN_PORT: &str = "open the port in your firewall and router, or set a P2P relay with --p2p-relays";

/// The probe result for the node's P2P port.
pub struct Port {
    pub addresses: Vec<SocketAddr>,
    /// Why the addresses cannot be bound. Not tested while the node is running.
    pub blocker: Option<PortBlocker>,
}

/// Why a port cannot be opened.
pub enum PortBlocker {
    /// Another program is already listening on the port. Holds the socket address that could not be bound.
    InUse(String),
    /// The operating system refused to open the port, with this message.
    Refused(String),
}

/// The other nodes of the cluster, or why their addresses cannot be read.
pub type Peers = Result<Vec<Peer>, String>;

pub struct Peer {
    pub operator: String,
    pub reach: Reach,
}

pub enum Reach {
    /// The running node is connected to the peer, with this round-trip time.
    Connected(Duration),
    /// The peer's port responds at this address, with this round-trip time.
    Reachable(String, Duration),
    NoAddress,
    /// None of these host names can be resolved.
    Unresolved(Vec<String>),
    /// The peer does not respond at any of its known addresses, which are listed here.
    Silent(Vec<String>),
}

impl Port {
    /// Returns the finding for the P2P port. Only an inbound connection from a peer proves that the port is reachable.
    pub(super) fn finding(&self, node: Option<&RunningNode>) -> Finding {
        const TITLE: &str = "port";
        if node.is_some_and(|node| node.status.node.is_reached_from_outside) {
            return Finding::probed(TITLE, Level::Good, "reachable: a peer has connected from outside");
        }
        if node.is_some_and(RunningNode::has_all_peers) {
            return Finding::probed(
                TITLE,
                Level::Good,
                "no inbound connections, but none are needed: all peers are connected",
            );
        }
        if self.addresses.is_empty() {
            return Finding::probed(TITLE, Level::Poor, "not listening, so peers cannot connect directly")
                .with_step("set --p2p-tcp-address");
        }

        let addresses = self.addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let unreached = format!("no peer has connected to {addresses} from outside");
        let (seen, step) = match (node, &self.blocker) {
            (Some(node), _) if node.has_a_peer() => {
                (unreached, format!("first check whether the missing peers are running. If they are, {OPEN_PORT}"))
            }
            (Some(_), _) => (unreached, OPEN_PORT.to_owned()),
            (None, None) => (
                format!("{addresses} is available, but only a peer connection can show whether it is reachable from outside"),
                "check again while the nodes are running".to_owned(),
            ),
            (None, Some(PortBlocker::InUse(address))) => (
                format!("{address} is already in use"),
                "if this node is using it, pass its --monitoring-address. Otherwise choose a different --p2p-tcp-address"
                    .to_owned(),
            ),
            (None, Some(PortBlocker::Refused(why))) => return Finding::probed(TITLE, Level::Wrong, why),
        };
        Finding::probed(TITLE, Level::Poor, seen).with_step(step)
    }
}

pub(super) fn findings(peers: &Peers, node: Option<&RunningNode>) -> Vec<Finding> {
    let peers = match peers {
        Ok(peers) => peers,
        Err(why) => return vec![Finding::probed("peers", Level::Wrong, why)],
    };

    let mut findings = Vec::new();
    for peer in peers {
        // The node's own finding says that the peer is offline, and these probes add nothing to it.
        let is_symptom = matches!(peer.reach, Reach::NoAddress | Reach::Silent(_))
            && node.is_some_and(|node| node.reports_failure_of(&peer.operator));
        findings.push(Finding { is_symptom, ..peer.finding(node.is_some()) });
    }
    if let Some(first) = findings.first_mut() {
        first.brief = in_brief(peers, node.is_some());
    }
    findings
}

/// Summarises the peers, for example as `3 of 3 connected, 22 to 48 ms`.
fn in_brief(peers: &[Peer], node_runs: bool) -> String {
    let pings = peers.iter().filter_map(|peer| peer.round_trip(node_runs)).map(|ping| ping.as_millis());
    let state = if node_runs { "connected" } else { "reachable" };
    let counted = format!("{} of {} {state}", pings.clone().count(), peers.len());

    match pings.clone().min().zip(pings.max()) {
        Some((least, most)) if least < most => format!("{counted}, {least} to {most} ms"),
        Some((ping, _)) => format!("{counted}, {ping} ms"),
        None => counted,
    }
}

pub(super) fn longest_round_trip(peers: &Peers, node_runs: bool) -> Option<Duration> {
    peers.iter().flatten().filter_map(|peer| peer.round_trip(node_runs)).max()
}

impl Peer {
    /// Returns the round-trip time to the peer, or `None` if it is unreachable. If this node is running (`node_runs`), the peer counts as
    /// reachable only if the node is connected to it. Otherwise, it is enough that the peer's port responded to `phalanx check`.
    fn round_trip(&self, node_runs: bool) -> Option<Duration> {
        match self.reach {
            Reach::Connected(round_trip) => Some(round_trip),
            Reach::Reachable(_, round_trip) if !node_runs => Some(round_trip),
            _ => None,
        }
    }

    fn finding(&self, node_runs: bool) -> Finding {
        let (seen, step) = match &self.reach {
            Reach::Connected(round_trip) => return self.of_round_trip("connected", *round_trip),
            Reach::Reachable(address, round_trip) if !node_runs => {
                return self.of_round_trip(&format!("{address} is reachable"), *round_trip);
            }
            Reach::Reachable(address, _) => (
                format!("{address} is reachable, but this node is not connected to it"),
                "check the node's log",
            ),
            Reach::NoAddress => (
                "no known address".to_owned(),
                "set one with --p2p-peers, or let the peer connect to this node",
            ),
            Reach::Unresolved(names) => (
                format!("cannot resolve {}", names.join(", ")),
                "check the spelling, /etc/hosts and /etc/resolv.conf",
            ),
            Reach::Silent(addresses) => (
                format!("{} is unreachable: the peer is offline or behind a firewall", addresses.join(", ")),
                "the peer does not need an open port if it can connect to this node",
            ),
        };
        Finding::probed(&self.operator, Level::Poor, seen).with_step(step)
    }

    fn of_round_trip(&self, how: &str, round_trip: Duration) -> Finding {
        let seen = format!("{how}, ping {} ms", round_trip.as_millis());
        if round_trip > SLOW {
            return Finding::probed(&self.operator, Level::Poor, seen)
                .with_step("check for a saturated uplink at either end, or a distant P2P relay");
        }
        Finding::probed(&self.operator, Level::Good, seen)
    }
}
