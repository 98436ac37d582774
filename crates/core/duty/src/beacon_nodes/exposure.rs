//! Assesses client diversity: the harm that a bug in one consensus or execution client could do to the cluster.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use qbft::PeerIndex;

use super::clients::{ClientCode, Layer, are_diverse};
use super::election::{Ballot, elect};
use super::report::{BeaconReport, EndpointReport, Role};

/// What happens to the cluster if a bug makes one consensus or execution client implementation follow an invalid fork.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Harm {
    /// If this consensus or execution client followed an invalid fork, the cluster would keep attesting on the valid chain.
    Nothing,
    /// The cluster stops attesting until the bug in the consensus or execution client is fixed. There is no permanent damage.
    Stop,
    /// A bug makes the client follow an invalid fork, and the cluster attests to that fork. The validators cannot return to the valid chain
    /// without being slashed.
    WrongFork,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientRisk {
    pub layer: Layer,
    /// The consensus or execution client in which a bug could stop the cluster, or make it attest to an invalid fork.
    pub client: ClientCode,
    pub harm: Harm,
    /// The cluster nodes that a bug in `self.client` would affect:
    ///
    /// - If `harm` is `WrongFork`, the nodes that would vote for the invalid fork.
    /// - If `harm` is [`Harm::Stop`], the nodes that would either follow the invalid fork or stop attesting.
    pub nodes: Vec<PeerIndex>,
    /// The nodes that are advised to switch away from this client. They are a minimal set whose switch would reduce the harm that a bug in
    /// the client could do to the cluster.
    pub advised: Vec<PeerIndex>,
    /// The suggested replacement: the known client of the same layer that the cluster uses least.
    pub instead: Option<ClientCode>,
}

/// Lists the consensus and execution clients in which a single bug could stop the cluster, or make it attest to an invalid fork.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exposure {
    /// The clients whose bugs could harm the cluster, worst first.
    pub risks: Vec<ClientRisk>,
    /// The nodes that have not reported which consensus and execution clients all their primary beacon nodes use. An unknown client is
    /// assumed to differ from all others, so `risks` may understate the harm of a client bug.
    pub unknown: Vec<PeerIndex>,
    /// True if some node runs with `--two-client-rule`, but the cluster's clients are not diverse enough for it. That flag requires two
    /// different consensus clients and two different execution clients to agree on the checkpoints. Such a node therefore rejects all
    /// attestation data in consensus.
    pub lacks_second_client: bool,
}

impl Exposure {
    /// Computes how much harm a bug in each consensus or execution client could do to the cluster. `reports` holds each node's report, in
    /// operator order. Assumes that all beacon nodes are responsive.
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

    /// Returns the worst effect on the cluster's attestations that a bug in any one consensus or execution client could have.
    pub fn harm(&self) -> Harm {
        self.risks.first().map_or(Harm::Nothing, |risk| risk.harm)
    }
}

fn nodes(reports: &[Option<BeaconReport>]) -> impl Iterator<Item = (PeerIndex, Option<&BeaconReport>)> {
    (0..=u8::MAX).map(PeerIndex).zip(reports.iter().map(Option::as_ref))
}

/// Works out whether a bug in `client`, a consensus or execution client, could stop the cluster or make it attest to an invalid fork.
/// Returns `None` if the bug could do neither.
///
/// Assumes that all beacon nodes with this client follow an invalid fork. A cluster node follows that fork too if the buggy beacon nodes
/// win the vote among its own beacon nodes.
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
    let mut misled = Vec::new();
    let mut preparing = Vec::new();
    let mut affected = Vec::new();
    let mut unprepared = 0;
    for (node, report) in nodes(reports).filter_map(|(node, report)| Some((node, report?))) {
        let ballot = |endpoint: &EndpointReport| Ballot {
            role: endpoint.role,
            lacks_execution: false,
            is_stalled: false,
            choice: Some(is_faulty(endpoint)),
        };
        let is_misled = elect(&report.endpoints.iter().map(ballot).collect::<Vec<_>>(), report.quorum);
        if is_misled == Some(true) {
            misled.push(node);
            if !report.two_clients {
                preparing.push(node);
            }
        }
        if is_misled != Some(false) {
            affected.push(node);
        } else if report.two_clients && !is_rest_diverse {
            unprepared += 1;
        }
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

#[cfg(test)]
mod tests {
    use super::super::clients::Clients;
    use super::super::condition::Condition;
    use super::*;

    const FAULTY: [u8; 2] = *b"GE";

    /// Each word is a node, and each letter a beacon node: `G` has Geth, `?` unknown clients, and `O` clients that no other one has. Small
    /// letters are fallbacks.
    fn reports(words: &str, change: impl Fn(&mut BeaconReport)) -> Vec<Option<BeaconReport>> {
        let report = |(node, word): (u8, &str)| {
            let endpoint = |(position, letter): (u8, char)| {
                let own = ClientCode::new([node, position]).filter(|_| letter != '?');
                let execution = if letter.eq_ignore_ascii_case(&'G') { ClientCode::new(FAULTY) } else { own };
                EndpointReport {
                    role: if letter.is_lowercase() { Role::Fallback } else { Role::Main },
                    clients: Clients { consensus: own, execution },
                    condition: Condition::Healthy,
                    checkpoints: None,
                    is_trailing: false,
                }
            };
            let endpoints = (b'U'..).zip(word.chars()).map(endpoint).collect();
            let mut report = BeaconReport { endpoints, ..BeaconReport::default() };
            change(&mut report);
            (word != "old").then_some(report)
        };
        (b'A'..).zip(words.split_whitespace()).map(report).collect()
    }

    /// The harm that Geth can do, and how many operators are advised to change.
    fn of_geth(reports: &[Option<BeaconReport>], threshold: usize) -> (Harm, usize) {
        let risks = Exposure::of(reports, threshold).risks;
        let risk = risks.iter().find(|risk| risk.client.letters() == FAULTY);
        risk.map_or((Harm::Nothing, 0), |risk| (risk.harm, risk.advised.len()))
    }

    #[test]
    fn the_harm_follows_from_the_number_of_misled_nodes_and_the_advice_just_lessens_it() {
        for nodes in 3..=13 {
            for (threshold, misled) in
                (qbft::quorum(nodes)..=nodes).flat_map(|it| (0..=nodes).map(move |k| (it, k)))
            {
                let words = ["G ".repeat(misled), "O ".repeat(nodes - misled)].concat();
                let expected = match misled {
                    _ if misled >= threshold => (Harm::WrongFork, misled + 1 - threshold),
                    _ if nodes - misled < threshold => (Harm::Stop, threshold + misled - nodes),
                    _ => (Harm::Nothing, 0),
                };
                assert_eq!(
                    of_geth(&reports(&words, |_| ()), threshold),
                    expected,
                    "{words} with {threshold}"
                );
            }
        }
    }

    #[test]
    fn each_node_counts_by_its_own_rule() {
        let harm = |word: &str, quorum| {
            of_geth(&reports(&format!("{word} ").repeat(4), |it| it.quorum = quorum), 3).0
        };
        assert_eq!(["GOO", "OG", "Ogg"].map(|word| harm(word, None)), [Harm::Nothing; 3]);
        assert_eq!(["OGG", "GO", "Goo"].map(|word| harm(word, None)), [Harm::WrongFork; 3]);
        let with_quorum = ["GOO", "GO", "OG", "Goo", "GGO"].map(|word| harm(word, Some(2)));
        assert_eq!(with_quorum, [Harm::Nothing, Harm::Stop, Harm::Stop, Harm::Stop, Harm::WrongFork]);
    }

    #[test]
    fn the_two_client_rule_binds_once_more_than_f_nodes_set_it() {
        let harm = |setting: usize| {
            let mut all = reports("G G G Go", |_| ());
            all.iter_mut().flatten().take(setting).for_each(|report| report.two_clients = true);
            of_geth(&all, 3).0
        };
        assert_eq!([0, 1, 2, 4].map(harm), [Harm::WrongFork, Harm::WrongFork, Harm::Stop, Harm::Stop]);
    }

    #[test]
    fn under_the_two_client_rule_the_only_second_client_can_stop_the_cluster() {
        let exposure = |words| Exposure::of(&reports(words, |it| it.two_clients = true), 3);
        assert!(exposure("G G G G").lacks_second_client && !exposure("G G G O").lacks_second_client);
        let risks = exposure("G G G O").risks;
        let stopping = risks.iter().filter(|risk| risk.layer == Layer::Execution && risk.harm == Harm::Stop);
        assert_eq!(stopping.count(), 2, "{risks:?}");
    }

    #[test]
    fn unknown_clients_are_named_and_count_as_different() {
        let exposure = Exposure::of(&reports("G ? old G?", |_| ()), 3);
        assert_eq!((exposure.harm(), exposure.unknown), (Harm::Stop, [1, 2, 3].map(PeerIndex).into()));
        assert_eq!(Exposure::of(&reports("? ? ? ?", |_| ()), 3).harm(), Harm::Nothing);
    }
}
