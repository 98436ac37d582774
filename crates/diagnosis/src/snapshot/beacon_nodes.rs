//! The beacon nodes in the state of a node: its own, each operator's clients, a split, and the cluster's exposure.

use duty::DutyKind;
use duty::beacon_nodes::{BeaconReport, Condition, EndpointDetail, EndpointReport, Harm};
use qbft::PeerIndex;

use crate::attempts::{Attempts, Party, Work};
use crate::beacon_nodes as words;
use crate::observations::Observations;
use crate::status::{self, BeaconNodes, Exposure, OperatorClients, OwnBeaconNode};

impl BeaconNodes {
    /// `None` until the engine has reviewed the beacon nodes, which it does within a slot of its start.
    pub(super) fn of(observed: &Observations, peers: &[String]) -> Option<BeaconNodes> {
        let overview = observed.beacon_overview.as_ref()?;
        let name = |node: PeerIndex| peers.get(usize::from(node.0)).cloned().unwrap_or_default();
        let operator = |(name, report): (&String, &Option<BeaconReport>)| OperatorClients {
            name: name.clone(),
            clients: report.iter().flat_map(|report| &report.endpoints).map(words::endpoint).collect(),
        };
        Some(BeaconNodes {
            own: observed
                .beacon_endpoints
                .iter()
                .zip(&overview.local)
                .map(|(name, detail)| own(name, detail, &observed.attempts))
                .collect(),
            operators: peers.iter().zip(&overview.reports).map(operator).collect(),
            split: words::split(overview, name),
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

    /// Takes back the promise that no bug can stop the cluster. It holds only while all nodes work.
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
    let build = attempts.latest(&Party::BeaconNode(name.to_owned()), &Work::Duty(DutyKind::Proposer));

    let mut text = words::condition(condition).to_owned();
    let mut remedy = words::remedy(condition).map(|step| step.to_string());
    if let Some(failed) = build.filter(|attempt| attempt.is_failure())
        && remedy.is_none()
    {
        text = "answering, but has failed at its latest block".to_owned();
        remedy = Some(format!("That was in slot {}.", failed.slot));
    }

    // Nobody asks an idle spare, so its last head says nothing.
    let is_head_known = detail.head_slot.is_some() && condition != Condition::Idle;
    let slots_behind = if is_head_known { Some(detail.slots_behind) } else { None };
    let latency_ms = detail.latency_ns.map(|latency| latency / 1_000_000);
    let notes = [
        slots_behind.filter(|slots| *slots > 1).map(|slots| format!(", {slots} slots behind")),
        latency_ms.map(|ms| format!(", answers in {ms} ms")),
        remedy.as_ref().map(|remedy| format!(". {remedy}")),
    ];
    let line = format!("{role}, {clients}, {text}{}", notes.into_iter().flatten().collect::<String>());

    OwnBeaconNode {
        name: name.to_owned(),
        built_slot: build.filter(|attempt| attempt.fault.is_none()).map(|attempt| attempt.slot),
        role,
        clients,
        condition: condition.name().to_owned(),
        text,
        remedy,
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
    use crate::samples::{in_trouble, name};

    #[test]
    fn a_beacon_node_that_has_built_no_block_is_not_called_healthy() {
        let mut detail = in_trouble().local[0];
        detail.report.condition = Condition::Healthy;
        let mut attempts = Attempts::default();
        let (party, work) = (Party::BeaconNode("one".to_owned()), Work::Duty(DutyKind::Proposer));
        attempts.note(party, work, eth::Slot(7), Some(Fault::Building(BuildFault::NoBlock)));

        let row = own("one", &detail, &attempts);
        assert_eq!(
            (&*row.condition, &*row.text),
            ("healthy", "answering, but has failed at its latest block")
        );

        attempts.dismiss(|_| true);
        assert_eq!(own("one", &detail, &attempts).text, "healthy");
    }

    #[test]
    fn the_state_has_the_beacon_nodes_once_they_were_reviewed() {
        let (mut status, overview) = (Observations::new(0, duty::Time(0)), in_trouble());
        let peers = ["a", "b", "c", "d"].map(String::from);
        status.beacon_endpoints = vec!["one".to_owned()];
        assert!(BeaconNodes::of(&status, &peers).is_none());
        status.beacon_overview = Some(overview.clone().into());
        let remedy = "Check its execution client and its peers, even if it calls itself synced.";
        let operator = |name, clients| json!({ "name": name, "clients": [clients] });
        assert_eq!(
            serde_json::to_value(BeaconNodes::of(&status, &peers)).expect("JSON"),
            json!({
                "own": [{
                    "name": "one", "role": "main", "clients": "Lighthouse + Geth", "condition": "behind", "text": "behind the chain",
                    "remedy": remedy, "slots_behind": 10, "latency_ms": 12,
                    "line": format!("main, Lighthouse + Geth, behind the chain, 10 slots behind, answers in 12 ms. {remedy}"),
                }],
                "operators": [
                    operator("a", "Lighthouse + Geth (behind the chain)"),
                    operator("b", "Lighthouse + Nethermind"),
                    operator("c", "Lighthouse + Besu"),
                    operator("d", "Teku + Reth"),
                ],
                "split": words::split(&overview, name),
                "exposure": {
                    "harm": "wrong_fork", "unknown": [], "lacks_second_client": false, "lines": words::exposure(&overview, name),
                },
            })
        );
    }
}
