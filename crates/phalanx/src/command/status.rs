//! `phalanx status`.

use std::process::ExitCode;

use cluster::OperatorName;
use serde_json::Value;

use crate::arguments::StatusOf;
use crate::command::changes::before_first_epoch;
use crate::command::cluster_files::runtime;
use crate::terminal;

const KINDS: [&str; 7] = [
    "proposer",
    "attester",
    "aggregator",
    "sync_message",
    "sync_contribution",
    "execution_payload_envelope",
    "payload_attestation",
];

/// Lines about missed duties, at most.
const MAX_MISSED: usize = 10;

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

/// What the dashboard shows, in its order.
fn page(status: &Value) -> String {
    let (name, slot, ready) = (
        text(status["node"].get("operator").unwrap_or(&status["node"]["name"])),
        text(&status["slot"]),
        text(&status["ready"]["text"]),
    );
    let mut lines = vec![format!("{name}, epoch {}, slot {slot}: {ready}", status["epoch"])];
    // A node of an older release has none.
    lines.extend(status.get("verdict").map(|verdict| {
        // The first line has said why the node is not ready.
        let detail = text(&verdict["detail"]);
        format!(
            "{}: {}",
            text(&verdict["title"]),
            detail.strip_suffix(&format!("; {ready}")).unwrap_or(&detail)
        )
    }));
    let (verdict, duties) = (&status["verdict"], list(&status["duties"]));
    let margin = verdict["margin"].get("text").filter(|margin| **margin != verdict["title"]);
    lines.extend(margin.map(text));
    let sections: [(&str, Vec<String>); 11] = [
        ("Trouble", list(&verdict["troubles"]).iter().map(trouble).collect()),
        ("Changes", list(&status["changes"]).iter().flat_map(change).collect()),
        (
            "Backup",
            ["recovery", "backup_due", "former_shares"]
                .iter()
                .filter_map(|key| status[key].as_str())
                .map(terminal::one_line)
                .collect(),
        ),
        ("Split", list(&status["beacon_nodes"]["split"]).iter().map(text).collect()),
        ("Last epochs", KINDS.iter().filter_map(|kind| tally(duties, kind)).collect()),
        ("Operators", operators(list(&status["peers"]), list(&verdict["nodes"]))),
        ("Protocol", list(&status["protocol"]["lines"]).iter().map(text).collect()),
        ("Beacon nodes", list(&status["beacon_nodes"]["own"]).iter().map(beacon_node).collect()),
        ("Clients", clients(&status["beacon_nodes"])),
        ("Next", list(&status["next"]["lines"]).iter().map(text).collect()),
        ("Missed duties", duties.iter().flat_map(missed).take(MAX_MISSED).collect()),
    ];
    for (heading, section) in sections.into_iter().filter(|(_, section)| !section.is_empty()) {
        lines.push(format!("\n{heading}\n  {}", section.join("\n  ")));
    }
    lines.join("\n")
}

fn trouble(trouble: &Value) -> String {
    format!("{}. {}", text(&trouble["title"]), text(&trouble["remedy"]))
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
    if change["waits_for_me"] == true {
        let until = cluster::utc_time(change["expires_s"].as_u64().unwrap_or(0));
        lines.push(format!("  It waits for you until {until}: run `phalanx approve`"));
    }
    lines
}

fn tally(duties: &[Value], kind: &str) -> Option<String> {
    let ended = || duties.iter().filter(|duty| duty["kind"] == kind && duty["outcome"] != "open");
    let sum = |name: &str| ended().filter_map(|duty| duty[name].as_u64()).sum::<u64>();
    // A node of an older release may count a signature twice.
    let expected = sum("expected");
    let done = sum("done").min(expected);
    let (included, left_out) =
        (remark(sum("included").min(done), "included so far"), remark(sum("left_out"), "left out"));
    (expected > 0).then(|| format!("{kind:<18} {done} of {expected} done{included}{left_out}"))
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
    let trouble = trouble.map(|trouble| format!(", {}", text(trouble).to_uppercase())).unwrap_or_default();
    let state = match () {
        () if peer["is_me"] == true => format!("this node{trouble}"),
        () if peer["is_connected"] == true => format!("connected{trouble}"),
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

fn missed(duty: &Value) -> impl Iterator<Item = String> {
    let reasons = duty["reasons"].as_object().into_iter().flatten();
    let reasons = reasons.map(|(code, remedy)| format!("{}: {}", terminal::one_line(code), text(remedy)));
    let leader = duty
        .get("failed_operator")
        .or(duty.get("failed_leader"))
        .map(|name| format!(", led by {}", text(name)))
        .unwrap_or_default();
    let what = format!("{} of slot {}{leader}", text(&duty["kind"]), text(&duty["slot"]));
    reasons.chain(duty.get("left_out_remedy").map(text)).map(move |why| format!("missed: {what}: {why}"))
}

fn remark(count: u64, what: &str) -> String {
    if count > 0 { format!(", {count} {what}") } else { String::new() }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> String {
    terminal::one_line(value.as_str().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_protocol_is_shown_as_text_if_the_node_reports_one() {
        let mut status =
            json!({ "node": { "name": "a" }, "epoch": 1, "slot": "40", "ready": { "text": "ok" } });
        assert_eq!(page(&status), "a, epoch 1, slot 40: ok");
        status["protocol"] = json!({ "lines": ["The cluster uses Charon's protocol.", "It runs at: b\n"] });
        assert_eq!(
            page(&status),
            "a, epoch 1, slot 40: ok\n\nProtocol\n  The cluster uses Charon's protocol.\n  It runs at: b\\n"
        );
    }

    #[test]
    fn the_verdict_does_not_repeat_the_first_line() {
        let verdict = json!({ "title": "Not ready", "detail": "1 of 1 validator is active; it waits" });
        let status = json!({ "node": { "name": "a" }, "epoch": 1, "slot": "40", "ready": { "text": "it waits" }, "verdict": verdict });
        assert_eq!(page(&status), "a, epoch 1, slot 40: it waits\nNot ready: 1 of 1 validator is active");
    }

    #[test]
    fn a_split_comes_first_and_the_clients_follow_the_beacon_nodes() {
        let nodes = json!({
            "own": [{ "name": "one", "line": "main, Teku + Besu, healthy" }],
            "operators": [{ "name": "a", "clients": ["Teku + Besu", "Prysm + Geth (spare)"] }, { "name": "bob", "clients": [] }],
            "split": ["They have split."],
            "exposure": { "lines": ["A bug can stop it."] },
        });
        let status = json!({ "node": { "name": "a" }, "epoch": 1, "slot": "40", "ready": { "text": "ok" }, "beacon_nodes": nodes });
        assert_eq!(
            page(&status),
            "a, epoch 1, slot 40: ok\n\nSplit\n  They have split.\n\nBeacon nodes\n  one: main, Teku + Besu, healthy\n\nClients\n  \
             A bug can stop it.\n  a    Teku + Besu; Prysm + Geth (spare)\n  bob  no report"
        );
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
    fn the_margin_the_troubles_and_what_waits_come_before_the_operators() {
        let change = json!({
            "id": "7f3a", "title": "an exit", "author": "a", "state": "waits for approvals", "is_closed": false,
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
            "b, epoch 1, slot 40: ok\nNot ready: why\n3 of 4 nodes\n\nTrouble\n  A is silent. Ask.\n\nChanges\n  \
             7f3a  an exit, suggested by a: waits for approvals\n    approved by a\n    no answer from b, c\n    \
             It waits for you until 1970-01-02 00:00:00 UTC: run `phalanx approve`\n\nBackup\n  Make one.\n\n\
             Operators\n  a  connected, DOES NOT ANSWER, signed 0 of 2 duties, Phalanx 0.2.0"
        );
    }

    #[test]
    fn a_leader_that_did_not_publish_is_named() {
        let duty = json!({ "kind": "proposer", "slot": "40", "failed_leader": "b", "reasons": { "code": "Remedy." } });
        assert_eq!(
            missed(&duty).collect::<Vec<_>>(),
            ["missed: proposer of slot 40, led by b: code: Remedy."]
        );
    }
}
