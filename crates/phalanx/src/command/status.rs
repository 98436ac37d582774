//! `phalanx status`.

use std::process::ExitCode;

use anyhow::Context;
use cluster::OperatorName;
use cluster::words::count;
use diagnosis::attempts::Attempt;
use diagnosis::status::{
    BeaconNodes, Change, DutyStatus, Finding, NodeState, NodeStatus, NodeVerdict, OperatorClients, Outcome,
    Peer,
};
use remedy::Explanation;
use serde::Deserialize;
use telemetry::starting;

use crate::arguments::{NodeFiles, StatusOf};
use crate::command::changes::before_first_epoch;
use crate::environment::runtime;
use crate::terminal;

/// The kinds of duties, each with its name in JSON and in words.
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

/// The most causes of missed duties that are listed.
const MAX_CAUSES: usize = 6;

/// Prints the state of a running node. The exit code is 0 if the node can do its duties, and no stop lies ahead of it.
pub(crate) fn status(arguments: &StatusOf) -> anyhow::Result<ExitCode> {
    if let Some(slot) = arguments.dismiss {
        return dismiss(&arguments.node, eth::Slot(slot));
    }

    let address = arguments.running.monitoring_address;
    let known_cause = why_no_status(&arguments.node);
    // An intruder in the node may have written its answer.
    confinement::confine_if_supported(|_| None).context("cannot start this command's sandbox")?;
    let runtime = runtime()?;
    let json: serde_json::Value = match runtime.block_on(setup::monitoring::fetch_status(address)) {
        Ok(json) => json,
        Err(error) => match runtime.block_on(setup::monitoring::fetch_title(address)) {
            Some(title) => return waiting(&title, arguments.json),
            None => return Err(known_cause.map_or_else(|| error.into(), anyhow::Error::msg)),
        },
    };
    let status = NodeStatus::deserialize(&json)
        .map_err(|error| setup::monitoring::Error::NoStatus { address, why: error.to_string() })?;
    match arguments.json {
        true => terminal::say(&serde_json::to_string_pretty(&json)?)?,
        false => terminal::say(&page(&status))?,
    }
    Ok(if status.is_working() && !status.verdict.has_stop_ahead() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Ends the failures of a slot. The node need not run.
fn dismiss(node: &NodeFiles, slot: eth::Slot) -> anyhow::Result<ExitCode> {
    node.lock()?;
    let data = node.data();
    let attempts: Vec<Attempt> = store::attempts::read(&data)?;
    let has_failed = attempts.iter().any(|attempt| attempt.slot == slot && attempt.fault.is_some());
    anyhow::ensure!(
        has_failed || store::attempts::dismissed(&data).contains(&slot),
        Explanation::new(format!("this node remembers no failure of slot {slot}"))
            .help("Run `phalanx status`, which names the slot of each failure")
    );

    store::attempts::dismiss(&data, slot)?;
    terminal::say(&format!(
        "The failures of slot {slot} are dismissed. Only the next such duty can show that their cause is gone."
    ))?;
    Ok(ExitCode::SUCCESS)
}

/// Explains why the node has no status, if its files show that it has left its cluster or has not begun yet.
fn why_no_status(node: &NodeFiles) -> Option<String> {
    let node_state = node.data().node_state();
    if node_state.has_left_any() && node_state.has_left(node.lock().ok()?.lock_hash) {
        return Some(store::has_left().to_string());
    }
    before_first_epoch(node)
}

/// Prints the state of a node whose key shares have not begun.
fn waiting(title: &str, as_json: bool) -> anyhow::Result<ExitCode> {
    let verdict =
        serde_json::json!({ "level": "poor", "state": "starting", "title": title, "is_working": false });
    match as_json {
        true => terminal::say(&serde_json::to_string_pretty(&serde_json::json!({ "verdict": verdict }))?)?,
        false => terminal::say(&format!(
            "{}\n\nWhat to do\n  {}",
            terminal::one_line(title),
            starting::NOTHING_TO_DO
        ))?,
    }
    Ok(ExitCode::FAILURE)
}

/// The verdict, its facts and what to do. The details follow in the order of the dashboard. Whatever the node has written stays on its
/// line.
fn page(status: &NodeStatus) -> String {
    let Head { title, mut facts, mut advice } = Head::of(status);
    let name = status.node.operator.as_ref().unwrap_or(&status.node.name);
    facts.push(format!("This is {name}, in epoch {} and slot {}", status.epoch, status.slot));
    if advice.is_empty() {
        advice.push("Nothing.".to_owned());
    }
    let beacon_nodes = &status.beacon_nodes.clone().unwrap_or_default();
    let sections: [(&str, Vec<String>); 12] = [
        (&title, facts),
        ("What to do", advice),
        ("Changes", status.changes.iter().flat_map(change).collect()),
        ("Split", beacon_nodes.split.clone()),
        ("Operators", operators(&status.peers, &status.verdict.nodes)),
        ("Missed duties", missed(&status.duties)),
        ("Last epochs", tallies(&status.duties)),
        ("Next", status.next.lines.clone()),
        ("Backup", status.recovery.iter().chain(&status.former_shares).cloned().collect()),
        ("Beacon nodes", beacon_nodes.own.iter().map(|own| format!("{}: {}", own.name, own.line)).collect()),
        ("Clients", clients(beacon_nodes)),
        ("Protocol", status.protocol.clone().unwrap_or_default().lines),
    ];
    let section = |(heading, lines): &(&str, Vec<String>)| {
        let all = std::iter::once(*heading).chain(lines.iter().map(String::as_str));
        all.map(terminal::one_line).collect::<Vec<_>>().join("\n  ")
    };
    sections.iter().filter(|(_, lines)| !lines.is_empty()).map(section).collect::<Vec<_>>().join("\n\n")
}

struct Head {
    title: String,
    facts: Vec<String>,
    advice: Vec<String>,
}

impl Head {
    fn of(status: &NodeStatus) -> Head {
        let verdict = &status.verdict;
        if verdict.tasks.is_none() {
            let mut head = Head::of_earlier_release(status);
            head.advice.extend(status.changes.iter().filter_map(answer));
            head.advice.extend(status.backup_due.clone());
            return head;
        }
        let mut advice = Vec::new();
        for Finding { cause, consequence, step, .. } in verdict.to_do() {
            advice.push(format!("{cause} {consequence}"));
            advice.push(format!("  help: {step}"));
        }
        Head { title: verdict.title.clone(), facts: verdict.facts.clone(), advice }
    }

    /// A node of an earlier release has no findings, no facts, or no verdict at all. Its head is made from what it has.
    fn of_earlier_release(NodeStatus { verdict, ready, .. }: &NodeStatus) -> Head {
        let title = verdict.title.clone();
        if title.is_empty() {
            let (title, advice) =
                if ready.is_ready { ("Ready", None) } else { ("Not ready", Some(ready.text.clone())) };
            return Head { title: title.to_owned(), facts: Vec::new(), advice: Vec::from_iter(advice) };
        }
        if !verdict.facts.is_empty() {
            return Head { title, facts: verdict.facts.clone(), advice: verdict.advice.clone() };
        }
        let mut facts = vec![verdict.margin.text.clone()];
        facts.extend(verdict.troubles.iter().map(|trouble| trouble.title.clone()));
        facts.extend(verdict.detail.splitn(2, "; ").map(str::to_owned));
        facts.retain(|fact| !fact.is_empty() && *fact != title);
        let mut advice: Vec<String> = verdict.troubles.iter().map(|trouble| trouble.remedy.clone()).collect();
        advice.dedup();
        Head { title, facts, advice }
    }
}

fn answer(Change { id, title, expires_s, waits_for_me, .. }: &Change) -> Option<String> {
    let until = cluster::utc_time(*expires_s);
    waits_for_me.then(|| {
        format!("Answer the suggestion to {title} by {until}: `phalanx approve {id}` shows it, and asks.")
    })
}

fn change(change: &Change) -> Vec<String> {
    let Change { id, title, author, state, .. } = change;
    let mut lines = vec![format!("{id}  {title}, suggested by {author}: {state}")];
    if change.is_closed {
        return lines;
    }
    for (names, label) in [(&change.approved, "approved by"), (&change.missing, "no answer from")] {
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
        // A node of an older release may count a signature twice.
        let expected = sum(|duty| Some(duty.expected));
        let done = sum(|duty| Some(duty.done)).min(expected);
        let included = remark(sum(|duty| duty.included).min(done), "included so far");
        let left_out = remark(sum(|duty| duty.left_out), "left out");
        let known =
            (expected > 0).then(|| format!("{done} of {} done{included}{left_out}", count(expected, noun)));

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

/// `nodes` is the verdict on each of them, which a node of an older release lacks.
fn operators(peers: &[Peer], nodes: &[NodeVerdict]) -> Vec<String> {
    // A node of an older release has only the names of metrics.
    let name = |(position, peer): (usize, &Peer)| {
        peer.operator.clone().unwrap_or_else(|| OperatorName::at(position).peer_name(&peer.name).to_string())
    };
    let names: Vec<String> = peers.iter().enumerate().map(name).collect();
    let unknown = NodeVerdict::default();
    let nodes = nodes.iter().chain(std::iter::repeat(&unknown));
    aligned(&names, peers.iter().zip(nodes).map(|(peer, node)| conduct(peer, node)))
}

/// Each name with its text, and all texts in one column.
fn aligned(names: &[String], texts: impl Iterator<Item = String>) -> Vec<String> {
    let width = names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
    names.iter().zip(texts).map(|(name, text)| format!("{name:<width$}  {text}")).collect()
}

fn conduct(peer: &Peer, node: &NodeVerdict) -> String {
    let has_failed = node.state != NodeState::Able && !node.text.is_empty();
    let trouble = if has_failed { Some(&node.text) } else { peer.trouble.as_ref() };
    let trouble = match trouble {
        _ if node.state == NodeState::Starting => ", starting".to_owned(),
        Some(trouble) => format!(", {}", trouble.to_uppercase()),
        None => String::new(),
    };
    let state = match node.state {
        _ if peer.is_me => format!("this node{trouble}"),
        _ if peer.is_connected => format!("connected{trouble}"),
        NodeState::Starting => "not connected yet".to_owned(),
        NodeState::OtherLock => format!("NOT CONNECTED{trouble}"),
        _ => "NOT CONNECTED".to_owned(),
    };
    let late = remark(peer.late, "late");
    let duties = if peer.expected == 1 { "duty" } else { "duties" };
    let program = peer.program.as_ref().map(|program| format!(", {program}")).unwrap_or_default();
    format!("{state}, signed {} of {} {duties}{late}{program}", peer.signed, peer.expected)
}

/// What one client's bug can do, and each operator's clients.
fn clients(nodes: &BeaconNodes) -> Vec<String> {
    let of_operator = |OperatorClients { clients, .. }: &OperatorClients| {
        if clients.is_empty() { "no report".to_owned() } else { clients.join("; ") }
    };
    let names: Vec<String> = nodes.operators.iter().map(|operator| operator.name.clone()).collect();
    nodes
        .exposure
        .lines
        .iter()
        .cloned()
        .chain(aligned(&names, nodes.operators.iter().map(of_operator)))
        .collect()
}

/// Two lines for each cause, the latest first: what it has cost, and what it is.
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

/// `None` unless the duty was missed.
fn cause(duty: &DutyStatus) -> Option<String> {
    let mut parts: Vec<String> =
        duty.reasons.iter().map(|(code, remedy)| format!("{remedy} ({code})")).collect();
    let leader = duty.failed_operator.as_ref().or(duty.failed_leader.as_ref());
    parts.extend(leader.map(|name| format!("The round was led by {name}.")));
    parts.extend(duty.left_out_remedy.clone());
    match &duty.cause {
        Some(cause) => Some(cause.clone()),
        None if !parts.is_empty() => Some(parts.join(" ")),
        None => matches!(duty.outcome, Outcome::Missed | Outcome::Part)
            .then(|| "The reason follows when the duty expires.".to_owned()),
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
    fn a_node_without_a_verdict_has_a_head_too_and_its_text_stays_text() {
        let status = json!({
            "node": { "name": "a" }, "epoch": 1, "slot": "40", "ready": { "is_ready": false, "text": "it waits" },
            "protocol": { "lines": ["It runs at: b\n"] },
        });
        assert_eq!(
            page(&read(status)),
            "Not ready\n  This is a, in epoch 1 and slot 40\n\nWhat to do\n  it waits\n\nProtocol\n  It runs at: b\\n"
        );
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
                "1 of 1 attestation done",
                "2 attestations signed by the cluster, inclusion unknown",
                "1 attestation with unknown outcome",
            ]
        );
        assert!(duties.iter().all(|duty| cause(duty).is_none()));
    }

    #[test]
    fn a_split_comes_first_and_the_clients_follow_the_beacon_nodes() {
        let nodes = json!({
            "own": [{ "name": "one", "line": "main, Teku + Besu, healthy" }],
            "operators": [{ "name": "a", "clients": ["Teku + Besu", "Prysm + Geth (spare)"] }, { "name": "bob", "clients": [] }],
            "split": ["They have split."],
            "exposure": { "lines": ["A bug can stop it."] },
        });
        let page = page(&read(json!({ "beacon_nodes": nodes })));
        let end = "\n\nSplit\n  They have split.\n\nBeacon nodes\n  one: main, Teku + Besu, healthy\n\nClients\n  \
                   A bug can stop it.\n  a    Teku + Besu; Prysm + Geth (spare)\n  bob  no report";
        assert!(page.ends_with(end), "{page}");
    }

    #[test]
    fn operators_are_numbered_also_if_the_node_is_of_an_older_release() {
        let peers = [
            json!({ "name": "a", "is_me": true, "signed": 1, "expected": 1 }),
            json!({ "name": "b", "operator": "operator 1 (anna, b)", "signed": 0, "expected": 2 }),
        ];
        assert_eq!(
            operators(&read::<Vec<_>>(peers), &[]),
            [
                "operator 0 (a)        this node, signed 1 of 1 duty",
                "operator 1 (anna, b)  NOT CONNECTED, signed 0 of 2 duties"
            ]
        );
    }

    #[test]
    fn the_verdict_of_an_older_release_becomes_facts_and_all_tasks_stand_together() {
        let change = json!({
            "id": "7f3a", "title": "exit 1 validator", "author": "a", "state": "waits for approvals", "is_closed": false,
            "waits_for_me": true, "approved": ["a"], "missing": ["b", "c"], "expires_s": 86_400,
        });
        let status = json!({
            "node": { "name": "b" }, "epoch": 1, "slot": "40", "ready": { "text": "ok" },
            "verdict": {
                "title": "Not ready", "detail": "why", "margin": { "text": "3 of 4 nodes" },
                "nodes": [{ "state": "silent", "text": "does not answer" }],
                "troubles": [{ "title": "A is silent", "remedy": "Ask." }],
            },
            "peers": [{ "operator": "a", "is_connected": true, "signed": 0, "expected": 2, "program": "Phalanx 0.2.0" }],
            "changes": [change], "backup_due": "Make one.",
        });
        assert_eq!(
            page(&read(status)),
            "Not ready
  3 of 4 nodes
  A is silent
  why
  This is b, in epoch 1 and slot 40

What to do
  Ask.
  Answer the suggestion to exit 1 validator by 1970-01-02 00:00:00 UTC: `phalanx approve 7f3a` shows it, and asks.
  Make one.

Changes
  7f3a  exit 1 validator, suggested by a: waits for approvals
    approved by a
    no answer from b, c

Operators
  a  connected, DOES NOT ANSWER, signed 0 of 2 duties, Phalanx 0.2.0"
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
                "  Remedy. (code) The round was led by b."
            ]
        );
    }
}
