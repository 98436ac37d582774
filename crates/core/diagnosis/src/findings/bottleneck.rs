//! Detects a single point of failure in connectivity. This is a node or relay that forwards traffic for others. If it failed, enough nodes
//! would be left to sign, but they could not reach each other.

use crate::facts::{Facts, Way};
use crate::nodes::Nodes;
use crate::status::{Finding, Level, NodeState, Subject};

pub(crate) fn finding(facts: &Facts, nodes: &Nodes) -> Option<Finding> {
    let able: Vec<usize> =
        (0..nodes.all.len()).filter(|at| nodes.all[*at].state == NodeState::Able).collect();
    let (key, title, who) = if carries_quorum(facts, &able) {
        (
            Subject::Relaying,
            "The other nodes can only reach each other through this node".to_owned(),
            "Ask another operator to",
        )
    } else {
        let name = match facts.ways.sole.values().find(|way| is_only_way_to_quorum(way, facts, &able))? {
            Way::Peer(position) => facts.operator(*position),
            Way::Relay(name) => format!("relay {name}"),
        };
        (Subject::Relayed, format!("This node can only reach a quorum through {name}"), "For redundancy,")
    };
    let step = format!(
        "{who} forward the P2P port on the router. Adding another relay to everyone's --p2p-relays also helps."
    );
    Some(Finding::new(key, Level::Poor, &title, "A single failure could stop the cluster.", step))
}

/// Returns true if this node is a single point of failure because it forwards its peers' traffic. Without it, enough nodes could still
/// sign, but too few of them could reach each other.
///
/// `able` holds the peer indices of the nodes that can currently sign.
fn carries_quorum(facts: &Facts, able: &[usize]) -> bool {
    let others: Vec<usize> = able.iter().copied().filter(|position| *position != facts.me).collect();
    let keeps_quorum =
        |position: &&usize| others.len() >= facts.needed + facts.nodes[**position].reached_through_me;
    others.len() >= facts.needed && others.iter().filter(keeps_quorum).count() < facts.needed
}

/// Whether this node depends on `way`, a peer or relay that forwards its traffic, to reach a quorum. True if losing `way` would leave
/// enough working nodes in the cluster, but too few that this node can reach. `able` holds the indices of the working nodes.
fn is_only_way_to_quorum(way: &Way, facts: &Facts, able: &[usize]) -> bool {
    let left = able.iter().filter(|position| *way != Way::Peer(**position));
    let reachable = left.clone().filter(|position| facts.ways.sole.get(position) != Some(way));
    left.count() >= facts.needed && reachable.count() < facts.needed
}
