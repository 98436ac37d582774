//! The way to the peers, and theirs to this node.

use std::net::SocketAddr;
use std::time::Duration;

use super::running_node::RunningNode;
use crate::status::{Finding, Level};

/// The round trip from which on the first round of a consensus may time out.
const SLOW: Duration = Duration::from_millis(400);

const OPEN_PORT: &str = "open the port in firewall and router, or name a P2P relay with --p2p-relays";

/// The node's port for peers.
pub struct Port {
    /// The addresses to listen on.
    pub addresses: Vec<SocketAddr>,
    /// Why they cannot be listened on. A running node's are not tried.
    pub obstacle: Option<PortObstacle>,
}

/// Why a port cannot be opened.
pub enum PortObstacle {
    /// Another program listens at this address.
    InUse(String),
    /// The system refuses it, with this message.
    Refused(String),
}

/// The other nodes. The error says why their addresses cannot be read.
pub type Peers = Result<Vec<Peer>, String>;

/// One of the other nodes.
pub struct Peer {
    /// Its operator.
    pub operator: String,
    /// How it can be reached.
    pub reach: Reach,
}

/// How a peer can be reached.
pub enum Reach {
    /// The running node is connected, with this round trip.
    Connected(Duration),
    /// Its port at this address answers, with this round trip.
    Answers(String, Duration),
    /// No address is known.
    NoAddress,
    /// None of these names can be resolved.
    Unresolved(Vec<String>),
    /// None of these addresses answers.
    Silent(Vec<String>),
}

impl Port {
    /// Only the peers' connections prove that they can reach this node.
    pub(super) fn finding(&self, node: Option<&RunningNode>) -> Finding {
        const TITLE: &str = "port";
        if node.is_some_and(|node| node.metrics.is_reached_from_outside) {
            return Finding::probed(TITLE, Level::Good, "a peer has connected from outside");
        }
        if node.is_some_and(RunningNode::has_all_peers) {
            return Finding::probed(
                TITLE,
                Level::Good,
                "no peer has connected from outside, but none needs to: all are connected",
            );
        }
        if self.addresses.is_empty() {
            return Finding::probed(TITLE, Level::Poor, "none, so no peer can connect directly")
                .with_step("set --p2p-tcp-address");
        }

        let addresses = self.addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let unreached = format!("no peer has reached {addresses} from outside");
        let (seen, step) = match (node, &self.obstacle) {
            (Some(node), _) if node.has_a_peer() => {
                (unreached, format!("ask first whether the missing peers run. If they do, {OPEN_PORT}"))
            }
            (Some(_), _) => (unreached, OPEN_PORT.to_owned()),
            (None, None) => (
                format!("{addresses} is free, but only peers can tell whether it is open from outside"),
                "check again while the nodes run".to_owned(),
            ),
            (None, Some(PortObstacle::InUse(address))) => (
                format!("{address} is in use"),
                "if that is this node, name its --monitoring-address; else choose another --p2p-tcp-address"
                    .to_owned(),
            ),
            (None, Some(PortObstacle::Refused(why))) => return Finding::probed(TITLE, Level::Wrong, why),
        };
        Finding::probed(TITLE, Level::Poor, seen).with_step(step)
    }
}

pub(super) fn findings(peers: &Peers, node_runs: bool) -> Vec<Finding> {
    match peers {
        Ok(peers) => peers.iter().map(|peer| peer.finding(node_runs)).collect(),
        Err(why) => vec![Finding::probed("peers", Level::Wrong, why)],
    }
}

/// A running node cannot count on a peer to which it is not connected.
pub(super) fn longest_round_trip(peers: &Peers, node_runs: bool) -> Option<Duration> {
    let round_trips = peers.iter().flatten().filter_map(|peer| match peer.reach {
        Reach::Connected(round_trip) => Some(round_trip),
        Reach::Answers(_, round_trip) if !node_runs => Some(round_trip),
        _ => None,
    });
    round_trips.max()
}

impl Peer {
    fn finding(&self, node_runs: bool) -> Finding {
        let (seen, step) = match &self.reach {
            Reach::Connected(round_trip) => return self.of_round_trip("connected", *round_trip),
            Reach::Answers(address, round_trip) if !node_runs => {
                return self.of_round_trip(&format!("{address} answers"), *round_trip);
            }
            Reach::Answers(address, _) => {
                (format!("{address} answers, but the node is not connected to it"), "see the node's log")
            }
            Reach::NoAddress => (
                "no address is known".to_owned(),
                "name one with --p2p-peers, or let the peer connect to this node",
            ),
            Reach::Unresolved(names) => (
                format!("{} cannot be resolved", names.join(", ")),
                "check its spelling, /etc/hosts and /etc/resolv.conf",
            ),
            Reach::Silent(addresses) => (
                format!(
                    "{} does not answer: the peer is off, or a firewall is between",
                    addresses.join(", ")
                ),
                "a peer that connects to this node needs no open port",
            ),
        };
        Finding::probed(&self.operator, Level::Poor, seen).with_step(step)
    }

    fn of_round_trip(&self, how: &str, round_trip: Duration) -> Finding {
        let seen = format!("{how}, round trip {} ms", round_trip.as_millis());
        if round_trip > SLOW {
            return Finding::probed(&self.operator, Level::Poor, seen)
                .with_step("look for a full uplink at either end, or a distant P2P relay");
        }
        Finding::probed(&self.operator, Level::Good, seen)
    }
}
