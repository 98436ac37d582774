//! What a bug in one client can do to the cluster.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use qbft::PeerIndex;

use super::clients::{ClientCode, Layer, are_diverse};
use super::election::{Ballot, elect};
use super::report::{BeaconReport, EndpointReport, Role};

/// What happens to the cluster if a client follows an invalid fork.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Harm {
    /// The cluster goes on, on the valid chain.
    Nothing,
    /// The cluster stops attesting until the client is mended. Nothing is lost for good.
    Stop,
    /// The cluster attests to the invalid fork, and cannot return from it without being slashed.
    WrongFork,
}

/// A client whose bug would harm the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientRisk {
    /// The client's layer.
    pub layer: Layer,
    /// The client.
    pub client: ClientCode,
    /// What its bug can do.
    pub harm: Harm,
    /// The nodes that it would mislead, or for [`Harm::Stop`] also those that it would stop.
    pub nodes: Vec<PeerIndex>,
    /// The fewest of these that must depend on another client to make the harm less.
    pub advised: Vec<PeerIndex>,
    /// The known client of this layer that the cluster uses least.
    pub instead: Option<ClientCode>,
}

/// What a bug in one client can do to the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exposure {
    /// The clients that can do harm, the worst first.
    pub risks: Vec<ClientRisk>,
    /// The nodes that have not named both clients of all their main beacon nodes. Unknown clients count as different from all others, so
    /// the harm may be greater.
    pub unknown: Vec<PeerIndex>,
    /// Whether the cluster lacks the clients that the two-client rule of some node demands. That node then votes for no attestation.
    pub lacks_second_client: bool,
}

impl Exposure {
    /// The exposure of a cluster whose nodes have given these reports, in the operators' order. All beacon nodes count as answering.
    pub fn of(reports: &[Option<BeaconReport>], threshold: usize) -> Exposure {
        let endpoints = || reports.iter().flatten().flat_map(|report| &report.endpoints);
        let used = |layer| endpoints().filter_map(move |endpoint| Some((layer, endpoint.clients.of(layer)?)));
        let clients: BTreeSet<_> = used(Layer::Consensus).chain(used(Layer::Execution)).collect();
        let mut risks: Vec<ClientRisk> = clients
            .into_iter()
            .filter_map(|(layer, client)| risk(reports, threshold, layer, client))
            .collect();
        risks.sort_by_key(|risk| Reverse((risk.harm, risk.nodes.len())));
        let is_named = |endpoint: &EndpointReport| {
            endpoint.role != Role::Main
                || endpoint.clients.consensus.and(endpoint.clients.execution).is_some()
        };
        let is_known = |report: &BeaconReport| report.endpoints.iter().all(is_named);
        let unknown = nodes(reports).filter(|(_, report)| !report.is_some_and(is_known));
        Exposure {
            risks,
            unknown: unknown.map(|(node, _)| node).collect(),
            lacks_second_client: reports.iter().flatten().any(|report| report.two_clients)
                && !are_diverse(endpoints().map(|endpoint| endpoint.clients)),
        }
    }

    /// The worst that one client can do.
    pub fn harm(&self) -> Harm {
        self.risks.first().map_or(Harm::Nothing, |risk| risk.harm)
    }
}

fn nodes(reports: &[Option<BeaconReport>]) -> impl Iterator<Item = (PeerIndex, Option<&BeaconReport>)> {
    (0..=u8::MAX).map(PeerIndex).zip(reports.iter().map(Option::as_ref))
}

/// Runs each node's own rule with the client's beacon nodes on the wrong side.
fn risk(
    reports: &[Option<BeaconReport>],
    threshold: usize,
    layer: Layer,
    client: ClientCode,
) -> Option<ClientRisk> {
    let endpoints = || reports.iter().flatten().flat_map(|report| &report.endpoints);
    let is_faulty = |endpoint: &EndpointReport| endpoint.clients.of(layer) == Some(client);
    let is_rest_diverse =
        are_diverse(endpoints().filter(|endpoint| !is_faulty(endpoint)).map(|endpoint| endpoint.clients));
    let (mut misled, mut preparing, mut affected, mut unprepared) = (Vec::new(), Vec::new(), Vec::new(), 0);
    for (node, report) in nodes(reports).filter_map(|(node, report)| Some((node, report?))) {
        let ballot = |endpoint: &EndpointReport| Ballot {
            role: endpoint.role,
            lacks_execution: false,
            is_stalled: false,
            choice: Some(is_faulty(endpoint)),
        };
        let is_misled = elect(&report.endpoints.iter().map(ballot).collect::<Vec<_>>(), report.quorum);
        misled.extend((is_misled == Some(true)).then_some(node));
        preparing.extend((is_misled == Some(true) && !report.two_clients).then_some(node));
        affected.extend((is_misled != Some(false)).then_some(node));
        unprepared += usize::from(is_misled == Some(false) && report.two_clients && !is_rest_diverse);
    }
    // Above the quorum each signer checks the source itself. At the quorum it signs what the others have prepared.
    let quorum = qbft::quorum(reports.len());
    let beyond = |count: usize, needed: usize| (count + 1).saturating_sub(needed);
    let binding = beyond(preparing.len(), quorum).min(beyond(misled.len(), threshold));
    let stopping =
        (affected.len() + threshold).max(affected.len() + unprepared + quorum).saturating_sub(reports.len());
    let (harm, nodes, too_many) = match (binding, stopping) {
        (0, 0) => return None,
        (0, _) => (Harm::Stop, affected, stopping),
        _ => (Harm::WrongFork, preparing, binding),
    };
    let users = |code: &ClientCode| endpoints().filter(|used| used.clients.of(layer) == Some(*code)).count();
    let instead = ClientCode::known(layer).into_iter().filter(|code| *code != client).min_by_key(users);
    let advised = nodes[nodes.len().saturating_sub(too_many)..].to_vec();
    Some(ClientRisk { layer, client, harm, nodes, advised, instead })
}
