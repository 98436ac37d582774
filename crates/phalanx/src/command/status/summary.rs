//! The default screen of `phalanx status`: the headline, the problems, a few key figures and the operators.

use std::collections::BTreeMap;

use cluster::words::{count, duration, eth_cut};
use diagnosis::banner::{Banner, Problem, Severity};
use diagnosis::forks::fork_label;
use diagnosis::status::{ClusterState, NodeState, NodeStatus, Outcome, Peer, Restart};
use diagnosis::validator_status::{NextStage, Stage};
use earnings::LastDay;
use eth::Slot;
use serde::Deserialize;

use crate::screen::{Grade, columns};
use crate::terminal::one_line;

/// The stake and earnings figures that the node adds to `/status.json` for its dashboard. Nodes of early releases report neither.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Figures {
    stake: Option<Stake>,
    earnings: Option<Earnings>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Stake {
    validators: usize,
    stages: BTreeMap<Stage, usize>,
    next: Option<NextStage>,
    balance_gwei: i64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Earnings {
    until: Option<u64>,
    last_day: LastDay,
}

/// Formats the paragraphs of the status screen. Strings reported by the node are flattened to one line each, so that they cannot break the
/// layout.
pub(super) fn paragraphs(status: &NodeStatus, figures: &Figures, dashboard: &str) -> Vec<String> {
    let Banner { headline, problems } = Banner::of(status);
    let problems: Vec<String> = problems.iter().map(|it| problem(it, now(status))).collect();
    let split = status.beacon_nodes.iter().flat_map(|nodes| &nodes.split).map(|line| one_line(line));

    let fork = fork_label(&status.verdict.fork);
    let mut rows = key_figures(status, figures);
    rows.push((&fork, status.verdict.fork_text.clone()));
    rows.extend(status.verdict.fork_help.clone().map(|help| ("", help)));
    rows.retain(|(_, text)| !text.is_empty());
    rows.push(("Dashboard", dashboard.to_owned()));
    let rows = rows.iter().map(|(label, text)| format!("{:<13} {}", one_line(label), one_line(text)));

    let mut paragraphs = vec![
        one_line(&headline),
        problems.join("\n"),
        split.collect::<Vec<_>>().join("\n"),
        rows.collect::<Vec<_>>().join("\n"),
        operators(status),
    ];
    paragraphs.retain(|paragraph| !paragraph.is_empty());
    paragraphs
}

/// Returns the start of the node's current slot, in Unix seconds. Use this instead of the local clock, because the node may run on another
/// machine with a different time.
fn now(status: &NodeStatus) -> u64 {
    time_of(status.slot, status)
}

fn time_of(slot: Slot, status: &NodeStatus) -> u64 {
    status.genesis_time.saturating_add(slot.0.saturating_mul(status.slot_ms) / 1_000)
}

fn problem(Problem { severity, cause, consequence, since_s, help, .. }: &Problem, now: u64) -> String {
    let mut sentences: Vec<String> =
        [cause, consequence].into_iter().filter(|it| !it.is_empty()).cloned().collect();
    if let (Some(first), Some(since)) = (sentences.first_mut(), since_s) {
        *first = format!("{} ({}).", first.trim_end_matches('.'), since_text(*since, now));
    }

    let grade = match severity {
        Severity::Fail => Grade::Fail,
        Severity::Warn => Grade::Warn,
        Severity::Wait => Grade::Wait,
        Severity::Todo => Grade::Todo,
    };
    let mut text = format!("{grade}  {}", one_line(&sentences.join(" ")));
    if !help.is_empty() {
        text.push_str(&format!("\n      help: {}", one_line(help)));
    }
    text
}

/// Formats a start time, as in `since 12:24 UTC, 12 minutes ago`.
fn since_text(since: u64, now: u64) -> String {
    match now.saturating_sub(since) {
        ..60 => format!("since {}", time_text(since, now)),
        age => format!("since {}, {} ago", time_text(since, now), duration(age - age % 60)),
    }
}

/// Formats a time in UTC, omitting the date if it is within the last 24 hours.
fn time_text(time: u64, now: u64) -> String {
    if now.saturating_sub(time) < 86_400 {
        cluster::utc_minute_of_day(time)
    } else {
        cluster::utc_minute(time)
    }
}

fn key_figures(status: &NodeStatus, figures: &Figures) -> Vec<(&'static str, String)> {
    let verdict = &status.verdict;
    let mut rows =
        Vec::from_iter(figures.stake.as_ref().map(|stake| ("Validators", validators(stake, status))));

    // The node no longer follows the duties, so its figures would be those from before the fork.
    if verdict.is_fork_unsupported() {
        return rows;
    }

    // The day's figures lag by two epochs, so they would hide an outage that has just begun.
    let last_day = figures.earnings.as_ref().and_then(|earnings| last_day(earnings, status));
    let mut recent = Vec::new();
    let (done, due) = recent_duties(status, "attester");
    if due > 0 && (last_day.is_none() || done < due) {
        recent.push(format!("{done} of {}", count(due, "attestation")));
    }
    let (done, due) = recent_duties(status, "proposer");
    if done < due {
        recent.push(format!("{done} of {}", count(due, "block")));
    }
    // An idle cluster's last duties can be months old.
    if verdict.state != ClusterState::Idle {
        rows.push(("Last epochs", recent.join(", ")));
    }
    rows.extend(last_day.map(|text| ("Last 24 h", text)));
    rows.extend(figures.earnings.as_ref().and_then(|earnings| missed_blocks(&earnings.last_day, status)));

    if verdict.state != ClusterState::Idle || status.next.attestation.is_some() {
        rows.push(("Next duty", next_duties(status)));
    }
    rows.extend(restart(status).map(|text| ("Restart", text)));

    rows.extend(status.pq_keys.as_ref().map(|keys| ("Izar keys", keys.text.clone())));

    let open = status.changes.iter().filter(|change| !change.is_closed).count();
    let switch = status
        .changes
        .iter()
        .find_map(|change| Some((&change.title, change.switch_epoch.filter(|_| !change.is_closed)?)));
    if let Some((title, epoch)) = switch {
        rows.push(("Changes", format!("{title}: takes effect in epoch {epoch}")));
    } else if open > 0 {
        rows.push(("Changes", format!("{open} pending, see `phalanx changes`")));
    }
    rows
}

fn validators(stake: &Stake, status: &NodeStatus) -> String {
    if stake.stages.is_empty() {
        return format!("{}, waiting for a beacon node to report their state", stake.validators);
    }

    let mut stages = Vec::from_iter(&stake.stages);
    stages.sort_by_key(|(stage, _)| **stage != Stage::Active);
    let mut parts: Vec<String> =
        stages.iter().map(|(stage, number)| format!("{number} {}", stage.label())).collect();
    if stake.balance_gwei > 0 {
        let unit = if ["gnosis", "chiado"].contains(&status.node.network.as_str()) { "mGNO" } else { "ETH" };
        parts.push(format!("{} {unit}", eth_cut(stake.balance_gwei, 4)));
    }

    let next = stake.next.map(|next| format!(" (next: {})", next.text(now(status))));
    parts.join(", ") + &next.unwrap_or_default()
}

fn last_day(Earnings { until, last_day: day }: &Earnings, status: &NodeStatus) -> Option<String> {
    let sum =
        |column: usize| day.attestations.iter().flatten().map(|it| it[column]).fold(0, i64::saturating_add);
    let (due, included) = (sum(0), sum(1));
    if due == 0 {
        return None;
    }

    let mut text = format!("{included} of {}", count(due, "attestation"));
    if day.possible_gwei > 0 {
        text += &format!(", reward efficiency {}", percent(day.earned_gwei.into(), day.possible_gwei.into()));
    }
    match day.attestations.iter().filter(|epoch| epoch.is_none()).count() {
        0 => {}
        unknown => text += &format!(", no data for {}", count(unknown, "epoch")),
    }
    if let Some(until) = until.filter(|_| status.verdict.state == ClusterState::Stopped) {
        text += &format!(" (as of {})", time_text(until, now(status)));
    }
    Some(text)
}

fn missed_blocks(day: &LastDay, status: &NodeStatus) -> Option<(&'static str, String)> {
    let slot = *day.missed_blocks.first()?;
    let time = time_text(time_of(Slot(slot), status), now(status));

    let which = match day.missed_blocks.len() {
        1 => String::new(),
        blocks => format!("{blocks} in the last 24 h, the latest in "),
    };
    Some((
        "Missed block",
        format!("{which}slot {slot} at {time}, see `phalanx replay --duty {slot}/proposer`"),
    ))
}

/// Formats `part / all` as a percentage, rounded down so that only a perfect result shows as `100%`.
fn percent(part: i128, all: i128) -> String {
    format!("{}%", (part * 1_000).div_euclid(all.max(1)) as f64 / 10.0)
}

/// Returns how many recent duties of this kind succeeded, and how many have a known outcome.
fn recent_duties(status: &NodeStatus, kind: &str) -> (usize, usize) {
    let (mut done, mut due) = (0_usize, 0_usize);
    for duty in status.duties.iter().filter(|duty| duty.kind == kind) {
        if matches!(duty.outcome, Outcome::Done | Outcome::Part | Outcome::Missed) {
            let succeeded = duty.done.min(duty.expected).saturating_sub(duty.left_out.unwrap_or(0));
            (done, due) = (done.saturating_add(succeeded), due.saturating_add(duty.expected));
        }
    }
    (done, due)
}

fn next_duties(status: &NodeStatus) -> String {
    let next = &status.next;
    let until = |slot: Slot| slots_text(slot.0.saturating_sub(status.slot.0), status);

    let mut parts = Vec::from_iter(next.attestation.map(|slot| format!("attestation in {}", until(slot))));
    parts.push(match next.proposals[..] {
        [] => "no upcoming proposals".to_owned(),
        [(slot, _)] => format!("proposal in {} (slot {slot})", until(slot)),
        [(slot, _), ..] => {
            format!("{} proposals, the first in {} (slot {slot})", next.proposals.len(), until(slot))
        }
    });
    if next.sync_members > 0 {
        parts.push(format!("{} in the sync committee", count(next.sync_members, "validator")));
    }
    parts.join(", ")
}

fn slots_text(slots: u64, status: &NodeStatus) -> String {
    duration(slots.saturating_mul(status.slot_ms) / 1_000)
}

fn restart(status: &NodeStatus) -> Option<String> {
    let next = &status.next;
    let restart = next.restart?;

    let quiet = slots_text(next.quiet_slots, status);
    Some(match (restart, next.quiet_slots) {
        _ if next.is_idle => "safe: no validator has duties".to_owned(),
        (Restart::Stops, _) => "do not restart: the cluster would stop".to_owned(),
        (Restart::AlwaysStops, 0) => "stops the cluster, and may miss a duty right now".to_owned(),
        (Restart::AlwaysStops, _) => format!("stops the cluster, but no duty is due for {quiet}"),
        (Restart::Survived, 0) => "may miss a duty right now".to_owned(),
        (Restart::Survived, _) => format!("safe for the next {quiet}"),
    })
}

fn operators(status: &NodeStatus) -> String {
    if status.peers.is_empty() {
        return String::new();
    }

    let mut rows =
        vec![["#", "OPERATOR", "STATUS", "SIGNED", "PING", "CLIENTS", "VERSION"].map(String::from)];
    for (position, (peer, name)) in status.peers.iter().zip(status.roster().all()).enumerate() {
        let name = name.short();
        let state = status.verdict.nodes.get(position).map(|node| node.state);
        let clients = status
            .beacon_nodes
            .as_ref()
            .and_then(|nodes| nodes.operators.get(position)?.main_clients.as_deref());
        let has_signed = peer.expected > 0 && (peer.is_me || peer.is_connected);

        rows.push([
            position.to_string(),
            if peer.is_me { format!("{name} (you)") } else { name.to_owned() },
            state_text(peer, state).to_owned(),
            if has_signed { percent(peer.signed as i128, peer.expected as i128) } else { "-".to_owned() },
            peer.ping_ms.map_or("-".to_owned(), |ms| format!("{ms} ms")),
            clients.unwrap_or("-").to_owned(),
            peer.version.as_deref().or(peer.program.as_deref()).unwrap_or("-").to_owned(),
        ]);
    }
    columns(&rows, &[3, 4])
}

/// Returns the label for `peer` in the STATUS column. `state` is the peer's health, as reported by the node that `phalanx status` queried.
/// It is `None` if that node runs an early release, which does not report the health of each node.
fn state_text(peer: &Peer, state: Option<NodeState>) -> &'static str {
    match state {
        Some(NodeState::Starting) => "starting",
        Some(NodeState::OtherLock) => "WRONG LOCK",
        _ if !peer.is_me && !peer.is_connected => "OFFLINE",
        Some(NodeState::Silent) => "NOT RESPONDING",
        Some(NodeState::Unable | NodeState::NotSigning) => "NOT SIGNING",
        Some(NodeState::BeaconNodeFailing) => "BEACON NODE FAILING",
        _ if peer.problem.is_some() && peer.late > peer.signed / 4 => "online, slow",
        _ => "online",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn screen(status: serde_json::Value) -> String {
        let figures = Figures::deserialize(&status).expect("figures");
        paragraphs(&serde_json::from_value(status).expect("a status"), &figures, "URL").join("\n\n")
    }

    #[test]
    fn a_nodes_text_stays_on_its_line() {
        let problem = json!({ "cause": "it\nwaits" });
        let screen = screen(
            json!({ "verdict": { "troubles": [problem] }, "peers": [{ "name": "a\nb", "is_me": true }] }),
        );
        assert!(screen.contains("it\\nwaits") && screen.contains("a\\nb (you)"), "{screen}");
    }

    #[test]
    fn a_block_missed_in_the_last_day_and_a_doubt_about_the_fork_have_their_rows() {
        let screen = |missed: &[u64]| {
            let verdict =
                json!({ "fork": "heze", "gloas_text": "not verified", "gloas_help": "Why. What to do." });
            screen(
                json!({ "slot": "3000", "slot_ms": 12_000, "verdict": verdict, "earnings": { "last_day": { "missed_blocks": missed } } }),
            )
        };

        assert!(screen(&[]).contains("\nHeze fork     not verified\n              Why. What to do.\n"));
        assert!(!screen(&[]).contains("Missed block"));
        assert!(
            screen(&[600])
                .contains("Missed block  slot 600 at 02:00 UTC, see `phalanx replay --duty 600/proposer`\n")
        );
        assert!(screen(&[600, 7]).contains("Missed block  2 in the last 24 h, the latest in slot 600 at"));
    }

    #[test]
    fn a_start_time_gets_its_age_after_a_minute_and_its_date_after_a_day() {
        assert_eq!(
            [0, 3_659, 3_660, 3_719, 4_330, 90_000].map(|now| since_text(3_600, now)),
            [
                "since 01:00 UTC",
                "since 01:00 UTC",
                "since 01:00 UTC, 1 minute ago",
                "since 01:00 UTC, 1 minute ago",
                "since 01:00 UTC, 12 minutes ago",
                "since 1970-01-01 01:00 UTC, 1 day ago"
            ]
        );
    }

    #[test]
    fn only_a_perfect_result_is_a_hundred_percent() {
        assert_eq!([9_999, 10_000, -500].map(|part| percent(part, 10_000)), ["99.9%", "100%", "-5%"]);
    }
}
