//! Builds the beacon node section of `/status.json`: this node's beacon nodes, each operator's clients, any chain split, and the harm that
//! a bug in a single consensus or execution client could do to the cluster.

use duty::DutyKind;
use duty::beacon_nodes::{BeaconReport, Condition, EndpointDetail, EndpointReport, Harm};
use qbft::PeerIndex;

use crate::attempts::{Attempts, Component, Work};
use crate::beacon_nodes as words;
use crate::facts::Isolation;
use crate::observations::Observations;
use crate::status::{self, BeaconNodes, Exposure, OperatorClients, OwnBeaconNode};

impl BeaconNodes {
    /// Builds the beacon node section of `/status.json`. Returns `None` until the duty engine has first reported on the beacon nodes'
    /// health, which it does within a slot of startup.
    pub(super) fn of(observed: &Observations, peers: &[String], me: usize) -> Option<BeaconNodes> {
        let overview = observed.beacon_overview.as_ref()?;
        let name = |node: PeerIndex| peers.get(usize::from(node.0)).cloned().unwrap_or_default();
        let operator = |(node, (name, report)): (u8, (&String, &Option<BeaconReport>))| {
            // An offline peer still has its clients, but their condition is unknown.
            let is_current = usize::from(node) == me || observed.connected.contains(&PeerIndex(node));
            let describe = |endpoint: &EndpointReport| {
                let condition = if is_current { endpoint.condition } else { Condition::Healthy };
                words::endpoint(&EndpointReport { condition, ..*endpoint })
            };
            let endpoints = report.iter().flat_map(|report| &report.endpoints);
            let main_clients = endpoints.clone().next().map(|endpoint| words::clients(endpoint.clients));
            OperatorClients { name: name.clone(), clients: endpoints.map(describe).collect(), main_clients }
        };

        // The sides stay, in case that beacon node has lost its peers by rejecting an invalid block.
        let mut split = words::split(overview, name);
        if Isolation::of(overview, &observed.peerless_beacon_nodes, me).explains_split {
            "One of this node's beacon nodes has no peers and is stuck at an old block. All others agree on source and target."
                .clone_into(&mut split[0]);
        }

        Some(BeaconNodes {
            own: observed
                .beacon_endpoints
                .iter()
                .zip(&overview.local)
                .map(|(name, detail)| own(name, detail, &observed.attempts))
                .collect(),
            operators: (0..=u8::MAX).zip(peers.iter().zip(&overview.reports)).map(operator).collect(),
            split,
            exposure: Exposure {
                harm: match overview.exposure.harm() {
                    Harm::Nothing => status::Harm::Nothing,
                    Harm::Stop => status::Harm::Stop,
                    Harm::WrongFork => status::Harm::WrongFork,
                },
                unknown: overview.exposure.unknown.iter().copied().map(name).collect(),
                lacks_second_client: overview.exposure.lacks_second_client,
                lines: words::exposure(overview, name),
            },
        })
    }

    /// Removes the claim that no single client bug can stop the cluster from the client diversity summary. Call this when some of the
    /// cluster's nodes are not working.
    ///
    /// The claim assumes that every node works. For example, a cluster of four survives a bug that stops one node, but not if another node
    /// is already down. The summary's other claim, that no bug can lock the cluster onto an invalid fork, stays.
    pub(super) fn note_failed_nodes(&mut self) {
        for line in self.exposure.lines.iter_mut().filter(|line| *line == words::NO_HARM) {
            words::NO_WRONG_FORK.clone_into(line);
        }
    }
}

fn own(name: &str, detail: &EndpointDetail, attempts: &Attempts) -> OwnBeaconNode {
    let EndpointReport { role, clients, condition, .. } = detail.report;
    let role = role.name().to_owned();
    let clients = words::clients(clients);
    let build = attempts.latest(&Component::BeaconNode(name.to_owned()), &Work::Duty(DutyKind::Proposer));

    let mut text = words::condition(condition).to_owned();
    let mut help = words::next_step(condition).map(|step| step.to_string());
    if let Some(failed) = build.filter(|attempt| attempt.is_failure())
        && help.is_none()
    {
        text = "responding, but failed to build its last block".to_owned();
        help = Some(format!("The failure was in slot {}.", failed.slot));
    }

    // These figures are from the last response, so they expire when the responses stop.
    let is_head_known = detail.head_slot.is_some() && !matches!(condition, Condition::Idle | Condition::Down);
    let gives_data = matches!(condition, Condition::Healthy | Condition::Behind | Condition::OtherFork);
    let slots_behind = if is_head_known { Some(detail.slots_behind) } else { None };
    let latency_ms = detail.latency_ns.filter(|_| gives_data).map(|latency| latency / 1_000_000);
    let notes = [
        slots_behind.filter(|slots| *slots > 1).map(|slots| format!(", {slots} slots behind")),
        latency_ms.map(|ms| format!(", latency {ms} ms")),
        help.as_ref().map(|help| format!(". {help}")),
    ];
    let line = format!("{role}, {clients}, {text}{}", notes.into_iter().flatten().collect::<String>());

    OwnBeaconNode {
        name: name.to_owned(),
        built_slot: build.filter(|attempt| attempt.fault.is_none()).map(|attempt| attempt.slot),
        role,
        clients,
        condition: condition.name().to_owned(),
        text,
        help,
        slots_behind,
        latency_ms,
        line,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::attempts::{BuildFault, Fault};
    use crate::samples::{degraded, name};

    #[test]
    fn a_beacon_node_that_has_built_no_block_is_not_called_healthy() {
        let mut detail = degraded().local[0];
        detail.report.condition = Condition::Healthy;
        let mut attempts = Attempts::default();
        let (component, work) = (Component::BeaconNode("one".to_owned()), Work::Duty(DutyKind::Proposer));
        attempts.note(component, work, eth::Slot(7), Some(Fault::Building(BuildFault::NoBlock)));

        let row = own("one", &detail, &attempts);
        assert_eq!(
            (&*row.condition, &*row.text),
            ("healthy", "responding, but failed to build its last block")
        );

        attempts.dismiss(|_| true);
        assert_eq!(own("one", &detail, &attempts).text, "healthy");
    }

    #[test]
    fn figures_expire_when_their_source_goes_quiet() {
        let mut overview = degraded();
        for (condition, expected) in [(Condition::Down, (None, None)), (Condition::Syncing, (Some(10), None))]
        {
            overview.local[0].report.condition = condition;
            let row = own("one", &overview.local[0], &Attempts::default());
            assert_eq!((row.slots_behind, row.latency_ms), expected);
        }

        let mut observed = Observations::new(0, duty::Time(0));
        observed.beacon_overview = Some(overview.into());
        let of_first_node = |observed: &Observations| {
            BeaconNodes::of(observed, &["a".to_owned()], 1).expect("reviewed").operators.remove(0).clients
        };
        assert_eq!(of_first_node(&observed), ["Lighthouse + Geth"]);
        observed.connected.insert(PeerIndex(0));
        assert_eq!(of_first_node(&observed), ["Lighthouse + Geth (behind the chain)"]);
    }

    #[test]
    fn the_state_has_the_beacon_nodes_once_they_were_reviewed() {
        let (mut status, overview) = (Observations::new(0, duty::Time(0)), degraded());
        let peers = ["a", "b", "c", "d"].map(String::from);
        status.beacon_endpoints = vec!["one".to_owned()];
        assert!(BeaconNodes::of(&status, &peers, 0).is_none());
        status.beacon_overview = Some(overview.clone().into());
        let help = "Check its execution client and peer count, even if it reports being synced.";
        let operator = |name, main: &str, note| json!({ "name": name, "clients": [format!("{main}{note}")], "main_clients": main });
        assert_eq!(
            serde_json::to_value(BeaconNodes::of(&status, &peers, 0)).expect("JSON"),
            json!({
                "own": [{
                    "name": "one", "role": "main", "clients": "Lighthouse + Geth", "condition": "behind", "text": "behind the chain",
                    "remedy": help, "slots_behind": 10, "latency_ms": 12,
                    "line": format!("main, Lighthouse + Geth, behind the chain, 10 slots behind, latency 12 ms. {help}"),
                }],
                "operators": [
                    operator("a", "Lighthouse + Geth", " (behind the chain)"),
                    operator("b", "Lighthouse + Nethermind", ""),
                    operator("c", "Lighthouse + Besu", ""),
                    operator("d", "Teku + Reth", ""),
                ],
                "split": words::split(&overview, name),
                "exposure": {
                    "harm": "wrong_fork", "unknown": [], "lacks_second_client": false, "lines": words::exposure(&overview, name),
                },
            })
        );
    }
}
