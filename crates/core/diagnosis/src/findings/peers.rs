//! Findings about failing peers, and about a cluster that has too few working nodes to sign.

use super::beacon_nodes::{block_search, two_client_rule, unhealthy};
use super::own_node::not_ready;
use super::risks::unusable_signer;
use crate::facts::Facts;
use crate::nodes::{Nodes, in_words};
use crate::status::{ChangeKind, Finding, Level, NodeState, Subject, node_count};
use crate::step::Step;
use crate::words::sentence;

pub(super) fn standstill(facts: &Facts, nodes: &Nodes) -> Option<Finding> {
    if !nodes.are_too_few() {
        return None;
    }
    let is_alone = nodes.reached == 1 && nodes.all.len() > 1;
    let down = format!("Cluster down: {}, {} needed", node_count(&nodes.all), facts.needed);
    let (title, consequence) = if !nodes.stands_still {
        ("The cluster may stop at any moment", "The validators would then miss every duty.")
    } else if is_alone {
        (
            "Either this node is disconnected or the cluster is down",
            "The validators may be missing every duty.",
        )
    } else {
        (
            down.as_str(),
            "The validators are missing every duty, and losing about as much as they would normally earn.",
        )
    };
    let consequence =
        if facts.has_no_duties() { "No validator is active, so nothing is being lost." } else { consequence };

    let own = own_failure(facts, nodes);
    let step = if let Some(moved) = facts.ways.moved {
        moved.help(facts.me).into()
    } else if let Some(own) = &own {
        own.action.clone()
    } else if is_alone {
        Step::CheckOwnNetwork
    } else {
        Step::CallOperators
    };
    let causes: Vec<String> =
        own.into_iter().chain(failed(facts, nodes)).map(|finding| finding.cause).collect();
    // The failed nodes have their own findings and alerts, so the help text does not repeat them.
    let finding = Finding::new(Subject::Standstill, Level::Wrong, title, consequence, step);
    Some(Finding { cause: sentence(&causes.join(" ")), ..finding })
}

/// Returns the local cause of a cluster halt, if any, which this operator can fix without contacting the others.
fn own_failure(facts: &Facts, nodes: &Nodes) -> Option<Finding> {
    match nodes.all[facts.me].state {
        NodeState::Unable | NodeState::BeaconNodeFailing => {
            not_ready(facts, nodes).or_else(|| unhealthy(facts).next()).or_else(|| unusable_signer(facts))
        }
        _ if facts.nodes[facts.me].lacks_second_client => two_client_rule(facts),
        _ => block_search(facts, nodes),
    }
}

pub(super) fn failed(facts: &Facts, nodes: &Nodes) -> Vec<Finding> {
    let consequence = if nodes.are_too_few() {
        "The cluster cannot sign without that node."
    } else if nodes.able < facts.needed {
        "The cluster cannot sign until that node is back, or enough others have finished starting."
    } else if nodes.able == facts.needed {
        "One more failure will stop the cluster."
    } else {
        "The cluster has less fault tolerance."
    };
    // A standstill's own step is to call these operators, unless this node has failed too.
    let is_symptom = nodes.are_too_few() && own_failure(facts, nodes).is_none();
    let mut findings = Vec::new();
    for (position, node) in nodes.all.iter().enumerate().filter(|(position, _)| *position != facts.me) {
        let operator = &node.operator;
        let step = match node.state {
            NodeState::Able | NodeState::Starting | NodeState::Unknown => continue,
            NodeState::Disconnected if facts.changes.iter().any(|change| change.restarts_nodes) => {
                Step::from(format!(
                    "Wait a minute, because each node restarts to apply the change. Then ask {operator} to check that their node is \
                     running."
                ))
            }
            NodeState::Disconnected | NodeState::Silent => Step::StartPeer(operator.clone()),
            NodeState::OtherLock => Step::Suggest(
                ChangeKind::ReplaceOperator,
                format!(
                    "Contact {operator}. Whoever has the older cluster lock must stop their node, and then restore their latest backup \
                     or be replaced with `phalanx suggest replace-operator`."
                ),
            ),
            NodeState::Unable | NodeState::BeaconNodeFailing => Step::CheckPeerStatus(operator.clone()),
            NodeState::NotSigning => Step::FixPeerSigning(operator.clone()),
        };
        let key = if node.state == NodeState::NotSigning {
            Subject::PeerSigning(position)
        } else {
            Subject::Peer(position)
        };
        findings.push(Finding {
            is_symptom,
            ..Finding::new(key, Level::Poor, &in_words(node), consequence, step)
        });
    }
    findings
}
