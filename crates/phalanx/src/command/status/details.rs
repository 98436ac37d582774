//! The sections that `phalanx status --verbose` adds.

use cluster::Roster;
use cluster::words::count;
use diagnosis::status::{BeaconNodes, Change, DutyStatus, NodeStatus, OperatorClients, Outcome, Peer};

use crate::screen::columns;
use crate::terminal;

/// The duty kinds, each with its JSON name and its display name.
const KINDS: [(&str, &str); 8] = [
    ("proposer", "block"),
    ("attester", "attestation"),
    ("aggregator", "aggregate"),
    ("sync_message", "sync committee message"),
    ("sync_contribution", "contribution"),
    ("execution_payload_envelope", "payload"),
    ("payload_attestation", "payload attestation"),
    ("proposer_preferences", "proposer preference"),
];

/// The maximum number of causes listed for missed duties.
const MAX_CAUSES: usize = 6;

const OPERATORS: &str = "Operators";

/// Formats the sections of `phalanx status --verbose`, each as a heading with indented lines. Control characters such as line breaks are
/// escaped in the text that the node reports, so each entry stays on one line.
pub(super) fn paragraphs(status: &NodeStatus) -> Vec<String> {
    let name = status.node.operator.as_ref().unwrap_or(&status.node.name);
    let mut facts = vec![format!("This node is {name}, at epoch {}, slot {}", status.epoch, status.slot)];
    facts.extend(status.verdict.facts.iter().cloned());

    let beacon_nodes = &status.beacon_nodes.clone().unwrap_or_default();
    let sections: [(&str, Vec<String>); 10] = [
        ("Overview", facts),
        ("Changes", status.changes.iter().flat_map(change).collect()),
        ("Missed duties", missed(&status.duties)),
        ("Recent duties", tallies(&status.duties)),
        ("Upcoming duties", status.next.lines.clone()),
        ("Backup", status.recovery.iter().chain(&status.old_shares).cloned().collect()),
        ("Beacon nodes", beacon_nodes.own.iter().map(|own| format!("{}: {}", own.name, own.line)).collect()),
        ("Client diversity", clients(beacon_nodes, &status.roster())),
        ("Protocol", status.protocol.clone().unwrap_or_default().lines),
        // These keep the generated names, which label the metrics and the log.
        (OPERATORS, operators(&status.peers)),
    ];

    let roster = status.roster();
    let mut paragraphs = Vec::new();
    for (heading, lines) in sections.into_iter().filter(|(_, lines)| !lines.is_empty()) {
        let roster = if heading == OPERATORS { &Roster::default() } else { &roster };
        let lines =
            lines.iter().map(|line| format!("\n  {}", terminal::one_line(&roster.nicknames_first(line))));
        paragraphs.push(heading.to_owned() + &lines.collect::<String>());
    }
    paragraphs
}

fn change(change: &Change) -> Vec<String> {
    let Change { id, title, author, state, .. } = change;
    let mut lines = vec![format!("{id}  {title}, suggested by {author}: {state}")];
    if change.is_closed {
        return lines;
    }
    for (names, label) in [(&change.approved, "approved by"), (&change.missing, "waiting for")] {
        lines.extend((!names.is_empty()).then(|| format!("  {label} {}", names.join(", "))));
    }
    lines
}

fn tallies(duties: &[DutyStatus]) -> Vec<String> {
    let tally = |(kind, noun): &(&str, &str)| {
        let of_kind = || duties.iter().filter(|duty| duty.kind == *kind);
        let ended = || of_kind().filter(|duty| !matches!(duty.outcome, Outcome::Open | Outcome::Unknown));
        let sum = |number: fn(&DutyStatus) -> Option<usize>| {
            ended().filter_map(number).fold(0, usize::saturating_add)
        };
        let expected = sum(|duty| Some(duty.expected));
        let done = sum(|duty| Some(duty.done));
        let included = remark(sum(|duty| duty.included).min(done), "included so far");
        let left_out = remark(sum(|duty| duty.left_out), "not included");
        let known = (expected > 0)
            .then(|| format!("{done} of {} succeeded{included}{left_out}", count(expected, noun)));

        let unknown = |is_signed: bool, what: &str| {
            let duties = of_kind()
                .filter(|duty| duty.outcome == Outcome::Unknown && duty.complete.is_some() == is_signed);
            let number = duties.map(|duty| duty.expected).fold(0, usize::saturating_add);
            (number > 0).then(|| format!("{} {what}", count(number, noun)))
        };
        [
            known,
            unknown(true, "signed by the cluster, inclusion unknown"),
            unknown(false, "with unknown outcome"),
        ]
    };
    // Of proposer preferences the node lists only the missed ones.
    KINDS.iter().filter(|(kind, _)| *kind != "proposer_preferences").flat_map(tally).flatten().collect()
}

fn operators(peers: &[Peer]) -> Vec<String> {
    let names: Vec<String> = peers.iter().map(|peer| peer.operator.clone().unwrap_or_default()).collect();
    aligned(&names, peers.iter().map(participation))
}

fn aligned(names: &[String], texts: impl Iterator<Item = String>) -> Vec<String> {
    let rows = Vec::from_iter(names.iter().cloned().zip(texts).map(<[String; 2]>::from));
    columns(&rows, &[]).lines().map(str::to_owned).collect()
}

fn participation(peer: &Peer) -> String {
    let late = remark(peer.late, "late");
    let duties = if peer.expected == 1 { "duty" } else { "duties" };
    let program = peer.program.as_ref().map(|program| format!(", {program}")).unwrap_or_default();
    format!("signed {} of {} {duties}{late}{program}", peer.signed, peer.expected)
}

/// Describes the impact that a bug in a single client could have, and lists each operator's clients.
fn clients(nodes: &BeaconNodes, roster: &Roster) -> Vec<String> {
    let of_operator = |OperatorClients { clients, .. }: &OperatorClients| {
        if clients.is_empty() { "no report".to_owned() } else { clients.join("; ") }
    };
    let names: Vec<String> =
        nodes.operators.iter().map(|operator| roster.nicknames_first(&operator.name)).collect();
    nodes
        .exposure
        .lines
        .iter()
        .cloned()
        .chain(aligned(&names, nodes.operators.iter().map(of_operator)))
        .collect()
}

/// Groups the missed duties by cause, most recent first, and formats two lines per group. The first line says how many duties were missed
/// and in which slots. The second line gives the cause.
fn missed(duties: &[DutyStatus]) -> Vec<String> {
    let mut groups: Vec<(String, Vec<&DutyStatus>)> = Vec::new();
    for (cause, duty) in duties.iter().filter_map(|duty| Some((cause(duty)?, duty))) {
        match groups.iter_mut().find(|(known, _)| *known == cause) {
            Some((_, group)) => group.push(duty),
            None => groups.push((cause, vec![duty])),
        }
    }
    let entry = |(cause, group): (String, Vec<&DutyStatus>)| {
        let lost = |duty: &&DutyStatus| {
            duty.expected.saturating_sub(duty.done.saturating_sub(duty.left_out.unwrap_or(0))).max(1)
        };
        let of_kind = |(kind, noun): &(&str, &str)| {
            let sum = group.iter().filter(|duty| duty.kind == *kind).map(lost).fold(0, usize::saturating_add);
            (sum > 0).then(|| count(sum, noun))
        };
        let (first, last) = (group[group.len() - 1].slot, group[0].slot);
        let slots = if first == last { format!("slot {first}") } else { format!("slots {first} to {last}") };
        [
            format!("{} in {slots}", Vec::from_iter(KINDS.iter().filter_map(of_kind)).join(", ")),
            format!("  {cause}"),
        ]
    };
    groups.into_iter().take(MAX_CAUSES).flat_map(entry).collect()
}

/// Returns why a duty was missed, or `None` if it was not.
fn cause(duty: &DutyStatus) -> Option<String> {
    let mut parts: Vec<String> = duty.reasons.iter().map(|(code, help)| format!("{help} ({code})")).collect();
    let leader = duty.failed_operator.as_ref().or(duty.failed_leader.as_ref());
    parts.extend(leader.map(|name| format!("The consensus round was led by {name}.")));
    parts.extend(duty.left_out_help.clone());
    match &duty.cause {
        Some(cause) => Some(cause.clone()),
        None if !parts.is_empty() => Some(parts.join(" ")),
        None => matches!(duty.outcome, Outcome::Missed | Outcome::Part)
            .then(|| "The reason will be known once the duty expires.".to_owned()),
    }
}

fn remark(count: usize, what: &str) -> String {
    if count > 0 { format!(", {count} {what}") } else { String::new() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read<T: serde::de::DeserializeOwned>(json: impl serde::Serialize) -> T {
        serde_json::from_value(json!(json)).expect("a part of a status")
    }

    #[test]
    fn duties_with_an_unknown_outcome_are_not_shown_as_missed() {
        let duties: Vec<DutyStatus> = read(json!([
            { "kind": "attester", "outcome": "unknown", "expected": 2, "complete": 4_100 },
            { "kind": "attester", "outcome": "unknown", "expected": 1 },
            { "kind": "attester", "outcome": "done", "expected": 1, "done": 1 },
        ]));
        assert_eq!(
            tallies(&duties),
            [
                "1 of 1 attestation succeeded",
                "2 attestations signed by the cluster, inclusion unknown",
                "1 attestation with unknown outcome",
            ]
        );
        assert!(duties.iter().all(|duty| cause(duty).is_none()));
    }

    #[test]
    fn the_clients_follow_the_beacon_nodes_and_text_stays_on_its_line() {
        let nodes = json!({
            "own": [{ "name": "one", "line": "main, Teku + Besu, healthy\n" }],
            "operators": [{ "name": "a", "clients": ["Teku + Besu", "Prysm + Geth (spare)"] }, { "name": "bob", "clients": [] }],
            "exposure": { "lines": ["A bug can stop it."] },
        });
        assert_eq!(
            paragraphs(&read(json!({ "beacon_nodes": nodes })))[1..],
            [
                "Beacon nodes\n  one: main, Teku + Besu, healthy\\n",
                "Client diversity\n  A bug can stop it.\n  a    Teku + Besu; Prysm + Geth (spare)\n  bob  no report"
            ]
        );
    }

    #[test]
    fn the_operators_signatures_are_aligned() {
        let peers = [
            json!({ "operator": "operator 0 (a)", "is_me": true, "signed": 1, "expected": 1 }),
            json!({ "name": "b", "nickname": "anna", "operator": "operator 1 (anna, b)", "signed": 0, "expected": 2 }),
        ];
        assert_eq!(
            operators(&read::<Vec<_>>(peers)),
            ["operator 0 (a)        signed 1 of 1 duty", "operator 1 (anna, b)  signed 0 of 2 duties"]
        );
    }

    #[test]
    fn missed_duties_with_one_cause_are_one_entry() {
        let in_outage = |kind: &str, slot: &str| json!({ "kind": kind, "slot": slot, "expected": 2, "done": 0, "cause": "Too few.", "reasons": { kind: "Step." } });
        let duties = [
            json!({ "kind": "attester", "slot": "44", "outcome": "done", "expected": 1, "done": 1 }),
            in_outage("attester", "43"),
            in_outage("sync_message", "42"),
            in_outage("attester", "41"),
            json!({ "kind": "proposer", "slot": "40", "expected": 1, "failed_leader": "b", "reasons": { "code": "Remedy." } }),
        ];
        assert_eq!(
            missed(&read::<Vec<_>>(duties)),
            [
                "4 attestations, 2 sync committee messages in slots 41 to 43",
                "  Too few.",
                "1 block in slot 40",
                "  Remedy. (code) The consensus round was led by b."
            ]
        );
    }
}
