//! The beacon nodes in the state of a node: its own, each operator's clients, a split, and the cluster's exposure.

use duty::beacon_nodes::{BeaconReport, Condition, EndpointDetail, EndpointReport, Harm};
use qbft::PeerIndex;
use serde::Serialize;

use crate::beacon_nodes as words;
use crate::status::Status;

#[derive(Serialize)]
pub(super) struct BeaconNodes {
    /// This node's, in the configured order.
    own: Vec<Own>,
    operators: Vec<Operator>,
    /// Who is on which side, in sentences. Empty if there is no split.
    split: Vec<String>,
    exposure: Exposure,
}

#[derive(Serialize)]
struct Own {
    name: String,
    role: &'static str,
    clients: String,
    condition: &'static str,
    /// The condition in words.
    text: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    remedy: Option<&'static str>,
    /// Missing while its head is not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    slots_behind: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    latency_ms: Option<i64>,
    /// All but the name in one line, for `status` and `check`.
    line: String,
}

#[derive(Serialize)]
struct Operator {
    name: String,
    /// One entry for each of its beacon nodes. Empty until it has sent a report.
    clients: Vec<String>,
}

#[derive(Serialize)]
struct Exposure {
    /// What a bug in one of the known clients can do: nothing, stop or wrong_fork.
    harm: &'static str,
    /// The operators whose clients are not all known.
    unknown: Vec<String>,
    lacks_second_client: bool,
    /// The same in sentences, with what to do.
    lines: Vec<String>,
}

impl BeaconNodes {
    /// `None` until the engine has reviewed the beacon nodes, which it does within a slot of its start.
    pub(super) fn of(status: &Status, peers: &[String]) -> Option<BeaconNodes> {
        let (names, overview) = status.beacon_nodes();
        let overview = overview?;
        let name = |node: PeerIndex| peers.get(usize::from(node.0)).cloned().unwrap_or_default();
        let operator = |(name, report): (&String, &Option<BeaconReport>)| Operator {
            name: name.clone(),
            clients: report.iter().flat_map(|report| &report.endpoints).map(words::endpoint).collect(),
        };
        Some(BeaconNodes {
            own: names.into_iter().zip(&overview.local).map(own).collect(),
            operators: peers.iter().zip(&overview.reports).map(operator).collect(),
            split: words::split(&overview, name),
            exposure: Exposure {
                harm: match overview.exposure.harm() {
                    Harm::Nothing => "nothing",
                    Harm::Stop => "stop",
                    Harm::WrongFork => "wrong_fork",
                },
                unknown: overview.exposure.unknown.iter().copied().map(name).collect(),
                lacks_second_client: overview.exposure.lacks_second_client,
                lines: words::exposure(&overview, name),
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

fn own((name, detail): (String, &EndpointDetail)) -> Own {
    let EndpointReport { role, clients, condition, .. } = detail.report;
    let (role, clients) = (role.name(), words::clients(clients));
    let (text, remedy) = (words::condition(condition), words::remedy(condition));
    // Nobody asks an idle spare, so its last head says nothing.
    let slots_behind = detail.head_slot.filter(|_| condition != Condition::Idle).map(|_| detail.slots_behind);
    let latency_ms = detail.latency_ns.map(|latency| latency / 1_000_000);
    let notes = [
        slots_behind.filter(|slots| *slots > 1).map(|slots| format!(", {slots} slots behind")),
        latency_ms.map(|ms| format!(", answers in {ms} ms")),
        remedy.map(|remedy| format!(". {remedy}")),
    ];
    let line = format!("{role}, {clients}, {text}{}", notes.into_iter().flatten().collect::<String>());
    Own { name, role, clients, condition: condition.name(), text, remedy, slots_behind, latency_ms, line }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::beacon_nodes::tests::{in_trouble, name};

    #[test]
    fn the_state_has_the_beacon_nodes_once_they_were_reviewed() {
        let (status, overview) = (Status::new(0, duty::Time(0)), in_trouble());
        let peers = ["a", "b", "c", "d"].map(String::from);
        status.set_beacon_endpoints(vec!["one".to_owned()]);
        assert!(BeaconNodes::of(&status, &peers).is_none());
        status.set_beacon_overview(overview.clone().into());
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
