//! Describes the cluster's beacon nodes for operators. The log, `status`, `check`, `replay` and the dashboard all use these texts.

use std::collections::BTreeSet;

use duty::beacon_nodes::{
    BeaconReport, Checkpoints, ClientRisk, Clients, Condition, EndpointReport, Harm, Layer, Overview, Role,
    Side,
};
use eth::Checkpoint;
use qbft::PeerIndex;

use crate::words::listed;

pub(crate) const NO_HARM: &str =
    "No single client bug can stop this cluster or lock it onto an invalid fork.";
pub(crate) const NO_WRONG_FORK: &str = "No single client bug can lock this cluster onto an invalid fork.";

pub use crate::step::SPLIT_ADVICE;
use crate::step::Step;

const SECOND_BEACON_NODE: &str = "An extra beacon node only helps if it can outvote the faulty one: a fallback never overrides a main beacon node, and with two \
     main beacon nodes the first wins a tie.";

const NEEDS_EVERY_NODE: &str = "This cluster needs every node, so the only protection is to give each node three main beacon nodes with different clients.";

/// A beacon node's clients, as in `Lighthouse + Geth`.
pub fn clients(clients: Clients) -> String {
    match (clients.consensus, clients.execution) {
        (Some(consensus), Some(execution)) => format!("{consensus} + {execution}"),
        (Some(consensus), None) => format!("{consensus} + unknown"),
        (None, Some(execution)) => format!("unknown + {execution}"),
        (None, None) => "unknown clients".to_owned(),
    }
}

pub const fn condition(condition: Condition) -> &'static str {
    match condition {
        Condition::Healthy => "healthy",
        Condition::Idle => "on standby",
        Condition::Syncing => "syncing",
        Condition::Behind => "behind the chain",
        Condition::Unreliable => "not returning attestation data",
        Condition::NoExecution => "running without a working execution client",
        Condition::OtherFork => "on a different fork",
        Condition::Down => "down",
    }
}

/// Returns the operator's next step for a beacon node in this condition, or `None` if nothing is wrong.
pub const fn next_step(condition: Condition) -> Option<Step> {
    Step::of_condition(condition)
}

/// Formats a one-line description of a beacon node, which may be this node's or a peer's. It names the consensus and execution clients. It
/// adds in brackets whether the beacon node is a fallback or a spare, and any health problem.
pub fn endpoint(endpoint: &EndpointReport) -> String {
    let role = (endpoint.role != Role::Main).then(|| endpoint.role.name());
    let problem = next_step(endpoint.condition).map(|_| condition(endpoint.condition));
    let notes: Vec<&str> = role.into_iter().chain(problem).collect();
    let clients = clients(endpoint.clients);
    if notes.is_empty() { clients } else { format!("{clients} ({})", notes.join(", ")) }
}

pub fn checkpoints(Checkpoints { source, target }: Checkpoints) -> String {
    source_and_target((source, target))
}

pub fn source_and_target((source, target): (Checkpoint, Checkpoint)) -> String {
    let short = |one: Checkpoint| format!("epoch {} (0x{})", one.epoch, const_hex::encode(&one.root.0[..4]));
    format!("source {} and target {}", short(source), short(target))
}

/// Describes the cluster's client diversity risks, worst first: what a bug in one client could do, who should change what, and what is
/// unknown.
pub fn exposure(overview: &Overview, name: impl Fn(PeerIndex) -> String) -> Vec<String> {
    let Overview { exposure, reports, .. } = overview;
    let names = |nodes: &[PeerIndex]| listed(nodes.iter().map(|node| name(*node)));
    let mut lines = Vec::new();
    if exposure.lacks_second_client {
        let has_rule = |node: &PeerIndex| report_of(overview, *node).is_some_and(|report| report.two_clients);
        let nodes: Vec<PeerIndex> =
            (0..=u8::MAX).take(reports.len()).map(PeerIndex).filter(has_rule).collect();
        lines.push(format!(
            "The two-client rule is blocking all attestations for {}, because the cluster is not known to have two consensus clients \
             and two execution clients. Add a beacon node with different clients, or remove --two-client-rule.",
            names(&nodes)
        ));
    }
    let mut is_change_advised = false;
    for risk in &exposure.risks {
        let (layer, client) = (layer_name(risk.layer), risk.client);
        let such_as = risk.instead.map(|client| format!(", such as {client}")).unwrap_or_default();
        // If all who depend on the client would have to change, the harm would only move to the next client.
        let advice = match (risk.advised == risk.nodes, layer_without_second_client(risk, reports)) {
            (true, Some(lacking)) => format!(
                "The two-client rule would then have no second {} client, so one operator should add one{}.",
                layer_name(lacking),
                if lacking == risk.layer { such_as.as_str() } else { "" }
            ),
            (true, None) => NEEDS_EVERY_NODE.to_owned(),
            (false, _) => {
                is_change_advised = true;
                format!(
                    "To prevent that, {} should switch to a different {layer} client{such_as}.",
                    names(&risk.advised)
                )
            }
        };
        let harm = match (risk.harm, names(&risk.nodes)) {
            (Harm::WrongFork, nodes) => {
                format!("lock this cluster onto an invalid fork, because it would mislead {nodes}")
            }
            (_, nodes) if nodes.is_empty() => "stop this cluster".to_owned(),
            (_, nodes) => format!("stop this cluster, because it would affect {nodes}"),
        };
        lines.push(format!("A bug in the {layer} client {client} could {harm}. {advice}"));
    }
    lines.extend(is_change_advised.then(|| SECOND_BEACON_NODE.to_owned()));
    let conclusion = match (exposure.harm(), exposure.unknown.is_empty()) {
        (Harm::Nothing, true) => Some(NO_HARM),
        (Harm::Nothing, false) => Some("Client diversity cannot be assessed yet."),
        (Harm::Stop, true) => Some(NO_WRONG_FORK),
        (Harm::Stop, false) => Some(
            "Cannot yet assess whether a single client bug could lock this cluster onto an invalid fork.",
        ),
        (Harm::WrongFork, _) => None,
    };
    lines.extend(conclusion.map(str::to_owned));
    let (unnamed, silent): (Vec<PeerIndex>, Vec<PeerIndex>) =
        exposure.unknown.iter().partition(|node| report_of(overview, **node).is_some());
    if !unnamed.is_empty() {
        lines.push(format!(
            "Could not detect all clients used by {}. They can declare them with --beacon-node-clients.",
            names(&unnamed)
        ));
    }
    if !silent.is_empty() {
        lines.push(format!(
            "No beacon node report received from {} yet. This takes a moment after a restart.",
            names(&silent)
        ));
    }
    lines
}

/// Returns the layer (consensus or execution) that would be left with fewer than two different clients if the client named in `risk`
/// failed. Clients are counted across the beacon nodes of the whole cluster.
///
/// This matters for the optional two-client rule, under which a node attests only if two different consensus clients and two different
/// execution clients agree. Returns `None` if no node has enabled the rule, or if both layers would keep two clients.
fn layer_without_second_client(risk: &ClientRisk, reports: &[Option<BeaconReport>]) -> Option<Layer> {
    let all = reports.iter().flatten().flat_map(|report| &report.endpoints).map(|endpoint| endpoint.clients);
    let spared = all.filter(|clients| clients.of(risk.layer) != Some(risk.client));
    let lacks = |layer: &Layer| {
        spared.clone().filter_map(|clients| clients.of(*layer)).collect::<BTreeSet<_>>().len() < 2
    };
    let has_rule = reports.iter().flatten().any(|report| report.two_clients);
    [risk.layer, Layer::Consensus, Layer::Execution].into_iter().find(lacks).filter(|_| has_rule)
}

/// Describes which nodes are on each side of a chain split. Empty if there is no split.
pub fn split(overview: &Overview, name: impl Fn(PeerIndex) -> String) -> Vec<String> {
    if overview.split.is_empty() {
        return Vec::new();
    }
    let side = |(side, number): (&Side, usize)| {
        let mut endpoints = Vec::from_iter(side.endpoints.iter().map(|(node, id)| {
            let endpoint =
                report_of(overview, *node).and_then(|report| report.endpoints.get(usize::from(id.0)));
            format!("{} ({})", name(*node), clients(endpoint.map(|one| one.clients).unwrap_or_default()))
        }));
        endpoints.dedup();
        let endpoints = listed(endpoints.into_iter());
        let seen = match endpoints.is_empty() {
            true => ", reported by beacon nodes that are behind or failing, so this side may just be missing the latest blocks"
                .to_owned(),
            false => format!(", reported by the beacon nodes of {endpoints}"),
        };
        let nodes = listed(side.nodes.iter().map(|node| name(*node)));
        let nodes = if nodes.is_empty() { "no operator" } else { &nodes };
        format!("Side {number} has {}{seen}. Followed by: {nodes}.", checkpoints(side.checkpoints))
    };
    let mut lines = vec![
        "Chain split detected: the cluster's beacon nodes disagree on the source and target checkpoints."
            .to_owned(),
    ];
    lines.extend(overview.split.iter().zip(1..).map(side));
    lines.push(SPLIT_ADVICE.to_owned());
    lines
}

const fn layer_name(layer: Layer) -> &'static str {
    match layer {
        Layer::Consensus => "consensus",
        Layer::Execution => "execution",
    }
}

fn report_of(overview: &Overview, node: PeerIndex) -> Option<&BeaconReport> {
    overview.reports.get(usize::from(node.0))?.as_ref()
}

#[cfg(test)]
mod tests;
