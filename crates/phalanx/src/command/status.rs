//! `phalanx status`.

use std::process::ExitCode;

use cluster::OperatorName;
use cluster::words::count;
use serde_json::Value;

use crate::arguments::StatusOf;
use crate::command::changes::before_first_epoch;
use crate::command::cluster_files::runtime;
use crate::terminal;

/// The kinds of duties, each with its name in JSON and in words.
const KINDS: [(&str, &str); 7] = [
    ("proposer", "block"),
    ("attester", "attestation"),
    ("aggregator", "aggregate"),
    ("sync_message", "sync committee message"),
    ("sync_contribution", "contribution"),
    ("execution_payload_envelope", "payload"),
    ("payload_attestation", "payload attestation"),
];

/// The most causes of missed duties that are listed.
const MAX_CAUSES: usize = 6;

/// Prints the state of a running node. The exit code is 0 if the node can do its duties.
pub(crate) fn status(arguments: &StatusOf) -> anyhow::Result<ExitCode> {
    let status = runtime()?.block_on(telemetry::fetch_status(arguments.running.monitoring_address));
    let status = status.map_err(|error| {
        before_first_epoch(&arguments.node).map_or_else(|| error.into(), anyhow::Error::msg)
    })?;
    match arguments.json {
        true => terminal::say(&serde_json::to_string_pretty(&status)?)?,
        false => terminal::say(&page(&status))?,
    }
    // A node of an older release tells only whether it is ready.
    let is_working = status["verdict"].get("is_working").unwrap_or(&status["ready"]["is_ready"]);
    Ok(if is_working == true { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The verdict, its facts and what to do. The details follow in the order of the dashboard.
fn page(status: &Value) -> String {
    let (verdict, duties) = (&status["verdict"], list(&status["duties"]));
    let Head { title, mut facts, mut advice } = Head::of(status);
    let name = text(status["node"].get("operator").unwrap_or(&status["node"]["name"]));
    facts.push(format!("This is {name}, in epoch {} and slot {}", status["epoch"], text(&status["slot"])));
    advice.extend(list(&status["changes"]).iter().filter_map(answer));
    advice.extend(status["backup_due"].as_str().map(terminal::one_line));
    if advice.is_empty() {
        advice.push("Nothing.".to_owned());
    }
    let keys = ["recovery", "former_shares"].iter().filter_map(|key| status[key].as_str());
    let sections: [(&str, Vec<String>); 12] = [
        (&title, facts),
        ("What to do", advice),
        ("Changes", list(&status["changes"]).iter().flat_map(change).collect()),
        ("Split", texts(&status["beacon_nodes"]["split"])),
        ("Operators", operators(list(&status["peers"]), list(&verdict["nodes"]))),
        ("Missed duties", missed(duties)),
        ("Last epochs", tallies(duties)),
        ("Next", texts(&status["next"]["lines"])),
        ("Backup", keys.map(terminal::one_line).collect()),
        ("Beacon nodes", list(&status["beacon_nodes"]["own"]).iter().map(beacon_node).collect()),
        ("Clients", clients(&status["beacon_nodes"])),
        ("Protocol", texts(&status["protocol"]["lines"])),
    ];
    let sections = sections.into_iter().filter(|(_, lines)| !lines.is_empty());
    sections
        .map(|(heading, lines)| format!("{heading}\n  {}", lines.join("\n  ")))
        .collect::<Vec<_>>()
        .join("\n\n")
}

struct Head {
    title: String,
    facts: Vec<String>,
    advice: Vec<String>,
}

impl Head {
    /// A node of an older release has no facts, or no verdict at all. Its head is made from what it has.
    fn of(status: &Value) -> Head {
        let (verdict, ready) = (&status["verdict"], text(&status["ready"]["text"]));
        let Some(title) = verdict.get("title").map(text) else {
            let (title, advice) = match status["ready"]["is_ready"] == true {
                true => ("Ready", None),
                false => ("Not ready", Some(ready)),
            };
            return Head { title: title.to_owned(), facts: Vec::new(), advice: Vec::from_iter(advice) };
        };
        if let Some(facts) = verdict.get("facts") {
            return Head { title, facts: texts(facts), advice: texts(&verdict["advice"]) };
        }
        let (troubles, detail) = (list(&verdict["troubles"]), text(&verdict["detail"]));
        let mut facts = vec![text(&verdict["margin"]["text"])];
        facts.extend(troubles.iter().map(|trouble| text(&trouble["title"])));
        facts.extend(detail.splitn(2, "; ").map(str::to_owned));
        facts.retain(|fact| !fact.is_empty() && *fact != title);
        let mut advice: Vec<String> = troubles.iter().map(|trouble| text(&trouble["remedy"])).collect();
        advice.dedup();
        Head { title, facts, advice }
    }
}

fn answer(change: &Value) -> Option<String> {
    let until = cluster::utc_time(change["expires_s"].as_u64().unwrap_or(0));
    let [id, title] = ["id", "title"].map(|key| text(&change[key]));
    (change["waits_for_me"] == true).then(|| {
        format!("Answer the suggestion to {title} by {until}: `phalanx approve {id}` shows it, and asks.")
    })
}

fn change(change: &Value) -> Vec<String> {
    let [id, title, author, state] = ["id", "title", "author", "state"].map(|key| text(&change[key]));
    let mut lines = vec![format!("{id}  {title}, suggested by {author}: {state}")];
    if change["is_closed"] == true {
        return lines;
    }
    for (key, label) in [("approved", "approved by"), ("missing", "no answer from")] {
        let names: Vec<String> = list(&change[key]).iter().map(text).collect();
        lines.extend((!names.is_empty()).then(|| format!("  {label} {}", names.join(", "))));
    }
    lines
}

fn tallies(duties: &[Value]) -> Vec<String> {
    let tally = |(kind, noun): &(&str, &str)| {
        let ended = || duties.iter().filter(|duty| duty["kind"] == *kind && duty["outcome"] != "open");
        let sum = |name: &str| ended().filter_map(|duty| duty[name].as_u64()).sum::<u64>();
        // A node of an older release may count a signature twice.
        let expected = sum("expected");
        let done = sum("done").min(expected);
        let (included, left_out) =
            (remark(sum("included").min(done), "included so far"), remark(sum("left_out"), "left out"));
        (expected > 0).then(|| format!("{done} of {} done{included}{left_out}", count(expected, noun)))
    };
    KINDS.iter().filter_map(tally).collect()
}

/// `nodes` is the verdict on each of them, which a node of an older release lacks.
fn operators(peers: &[Value], nodes: &[Value]) -> Vec<String> {
    // A node of an older release has only the names of metrics.
    let name = |(position, peer): (usize, &Value)| match peer.get("operator") {
        Some(operator) => text(operator),
        None => OperatorName::at(position).peer_name(&text(&peer["name"])).to_string(),
    };
    let names: Vec<String> = peers.iter().enumerate().map(name).collect();
    let nodes = nodes.iter().chain(std::iter::repeat(&Value::Null));
    aligned(&names, peers.iter().zip(nodes).map(|(peer, node)| conduct(peer, node)))
}

/// Each name with its text, and all texts in one column.
fn aligned(names: &[String], texts: impl Iterator<Item = String>) -> Vec<String> {
    let width = names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
    names.iter().zip(texts).map(|(name, text)| format!("{name:<width$}  {text}")).collect()
}

fn conduct(peer: &Value, node: &Value) -> String {
    let trouble = node.get("text").filter(|_| node["state"] != "able").or(peer.get("trouble"));
    let trouble = match trouble {
        _ if node["state"] == "starting" => ", starting".to_owned(),
        Some(trouble) => format!(", {}", text(trouble).to_uppercase()),
        None => String::new(),
    };
    let state = match () {
        () if peer["is_me"] == true => format!("this node{trouble}"),
        () if peer["is_connected"] == true => format!("connected{trouble}"),
        () if node["state"] == "starting" => "not connected yet".to_owned(),
        () if node["state"] == "other_lock" => format!("NOT CONNECTED{trouble}"),
        () => "NOT CONNECTED".to_owned(),
    };
    let late = remark(peer["late"].as_u64().unwrap_or(0), "late");
    let duties = if peer["expected"] == 1 { "duty" } else { "duties" };
    let program = peer.get("program").map(|program| format!(", {}", text(program))).unwrap_or_default();
    format!("{state}, signed {} of {} {duties}{late}{program}", peer["signed"], peer["expected"])
}

fn beacon_node(node: &Value) -> String {
    format!("{}: {}", text(&node["name"]), text(&node["line"]))
}

/// What one client's bug can do, and each operator's clients.
fn clients(nodes: &Value) -> Vec<String> {
    let of_operator = |operator: &Value| {
        let clients: Vec<String> = list(&operator["clients"]).iter().map(text).collect();
        if clients.is_empty() { "no report".to_owned() } else { clients.join("; ") }
    };
    let operators = list(&nodes["operators"]);
    let names: Vec<String> = operators.iter().map(|operator| text(&operator["name"])).collect();
    let of_operators = aligned(&names, operators.iter().map(of_operator));
    list(&nodes["exposure"]["lines"]).iter().map(text).chain(of_operators).collect()
}

/// Two lines for each cause, the latest first: what it has cost, and what it is.
fn missed(duties: &[Value]) -> Vec<String> {
    let mut groups: Vec<(String, Vec<&Value>)> = Vec::new();
    for (cause, duty) in duties.iter().filter_map(|duty| Some((cause(duty)?, duty))) {
        match groups.iter_mut().find(|(known, _)| *known == cause) {
            Some((_, group)) => group.push(duty),
            None => groups.push((cause, vec![duty])),
        }
    }
    let entry = |(cause, group): (String, Vec<&Value>)| {
        let lost = |duty: &&Value| {
            let [expected, done, left_out] =
                ["expected", "done", "left_out"].map(|key| duty[key].as_u64().unwrap_or(0));
            expected.saturating_sub(done.saturating_sub(left_out)).max(1)
        };
        let of_kind = |(kind, noun): &(&str, &str)| {
            let sum: u64 = group.iter().filter(|duty| duty["kind"] == *kind).map(lost).sum();
            (sum > 0).then(|| count(sum, noun))
        };
        let (first, last) = (text(&group[group.len() - 1]["slot"]), text(&group[0]["slot"]));
        let slots = if first == last { format!("slot {first}") } else { format!("slots {first} to {last}") };
        [
            format!("{} in {slots}", Vec::from_iter(KINDS.iter().filter_map(of_kind)).join(", ")),
            format!("  {cause}"),
        ]
    };
    groups.into_iter().take(MAX_CAUSES).flat_map(entry).collect()
}

/// `None` unless the duty was missed.
fn cause(duty: &Value) -> Option<String> {
    let reasons = duty["reasons"].as_object().into_iter().flatten();
    let mut parts: Vec<String> =
        reasons.map(|(code, remedy)| format!("{} ({})", text(remedy), terminal::one_line(code))).collect();
    let leader = duty.get("failed_operator").or(duty.get("failed_leader"));
    parts.extend(leader.map(|name| format!("The round was led by {}.", text(name))));
    parts.extend(duty.get("left_out_remedy").map(text));
    match duty.get("cause") {
        Some(cause) => Some(text(cause)),
        None if !parts.is_empty() => Some(parts.join(" ")),
        None => (duty["outcome"] == "missed" || duty["outcome"] == "part")
            .then(|| "The reason follows when the duty expires.".to_owned()),
    }
}

fn remark(count: u64, what: &str) -> String {
    if count > 0 { format!(", {count} {what}") } else { String::new() }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn texts(value: &Value) -> Vec<String> {
    list(value).iter().map(text).collect()
}

fn text(value: &Value) -> String {
    terminal::one_line(value.as_str().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_node_without_a_verdict_has_a_head_too_and_its_text_stays_text() {
        let status = json!({
            "node": { "name": "a" }, "epoch": 1, "slot": "40", "ready": { "is_ready": false, "text": "it waits" },
            "protocol": { "lines": ["It runs at: b\n"] },
        });
        assert_eq!(
            page(&status),
            "Not ready\n  This is a, in epoch 1 and slot 40\n\nWhat to do\n  it waits\n\nProtocol\n  It runs at: b\\n"
        );
    }

    #[test]
    fn a_split_comes_first_and_the_clients_follow_the_beacon_nodes() {
        let nodes = json!({
            "own": [{ "name": "one", "line": "main, Teku + Besu, healthy" }],
            "operators": [{ "name": "a", "clients": ["Teku + Besu", "Prysm + Geth (spare)"] }, { "name": "bob", "clients": [] }],
            "split": ["They have split."],
            "exposure": { "lines": ["A bug can stop it."] },
        });
        let page = page(&json!({ "beacon_nodes": nodes }));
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
            operators(&peers, &[]),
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
            page(&status),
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
            missed(&duties),
            [
                "4 attestations, 2 sync committee messages in slots 41 to 43",
                "  Too few.",
                "1 block in slot 40",
                "  Remedy. (code) The round was led by b."
            ]
        );
    }
}
