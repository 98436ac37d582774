//! Computes the verdict: whether the validators are safe and earning, and how many more failures the cluster tolerates.

#[cfg(test)]
mod consistency;
#[cfg(test)]
mod finding_tests;
#[cfg(test)]
mod fork_tests;
#[cfg(test)]
mod idle_tests;
#[cfg(test)]
mod signing_tests;
#[cfg(test)]
mod tests;

use cluster::utc_time_of_day;
use cluster::words::{count, duration};

use crate::facts::{Facts, OpenedKeystores, Wait};
use crate::findings::{self, bottleneck, sum};
use crate::forks::{ForkLine, fork_label};
use crate::losses::is_missed;
use crate::nodes::{Nodes, in_words, is_unmet};
use crate::readiness::Readiness;
use crate::status::{ClusterState, Finding, Level, Margin, NodeState, Subject, Verdict, node_count};
use crate::validator_status::Stage;

/// Diagnoses whether the validators are safe and earning, from a snapshot of this node and its cluster (`facts`). The dashboard, the alerts
/// and all commands show this result.
pub fn diagnose(facts: &Facts) -> Verdict {
    let nodes = Nodes::assess(facts);
    let mut problems = findings::problems(facts, &nodes);
    let mut tasks = findings::tasks(facts);
    mark_repeated_steps(problems.iter_mut().chain(&mut tasks));
    let margin = Margin {
        nodes: nodes.all.len(),
        able: nodes.able,
        starting: nodes.starting,
        needed: facts.needed,
        text: margin_text(facts, &nodes),
    };
    let is_working = facts.readiness.is_ready() && !nodes.stands_still;
    let is_starting = own_wait(facts, &nodes).is_some()
        || nodes.is_connecting
        || nodes.able < facts.needed
        || (problems.is_empty() && is_after_outage(facts));
    let is_idle = facts.attestations.is_empty() || facts.active == 0;
    let (level, title) = match problems.first() {
        Some(worst) if worst.level == Level::Wrong => (Level::Wrong, worst.title.clone()),
        _ if is_starting => (Level::Poor, starting_title(facts, &nodes)),
        _ if nodes.able < nodes.all.len() => (Level::Poor, margin.text.clone()),
        Some(worst) => (worst.level, worst.title.clone()),
        None if is_idle => (Level::Poor, idle_title(facts).to_owned()),
        None => (Level::Good, "Healthy".to_owned()),
    };
    let state = if is_starting && level != Level::Wrong {
        ClusterState::Starting
    } else if !is_working {
        ClusterState::Stopped
    } else if is_idle {
        ClusterState::Idle
    } else {
        ClusterState::Working
    };
    let mut lines = lines(facts, &margin, &nodes, &problems);
    lines.retain(|line| *line != title);

    let is_earning = is_earning(facts, &nodes);
    let can_sign = nodes.all[facts.me].state == NodeState::Able && facts.readiness.is_ready();
    if is_earning == Some(true) && !can_sign && nodes.able >= facts.needed {
        lines.insert(0, "The validators are still earning: the other nodes are signing".to_owned());
    }

    let fork = ForkLine::new(&facts.forks, facts.now, findings::fork_readiness(facts));
    lines.push(format!("{}: {}", fork_label(&fork.name), fork.text));

    Verdict {
        level,
        state,
        title,
        facts: lines,
        is_working,
        is_earning,
        can_sign,
        margin,
        wait: own_wait(facts, &nodes).map(|wait| wait_text(wait, facts.now)),
        nodes: nodes.all,
        problems,
        tasks,
        fork: fork.name,
        fork_readiness: fork.readiness,
        fork_text: fork.text,
        fork_help: findings::fork_doubt(facts, fork.readiness).map(|doubt| doubt.sentences()),
    }
}

/// Whether the latest attestation was lost in an outage, so that only the next one can show that the cluster works again.
fn is_after_outage(facts: &Facts) -> bool {
    facts.active > 0
        && facts.attestations.first().is_some_and(|latest| latest.is_in_outage && latest.succeeded == 0)
}

/// Returns whether the validators are earning, or `None` if this node cannot know.
fn is_earning(facts: &Facts, nodes: &Nodes) -> Option<bool> {
    if facts.active == 0 {
        return facts.stages.are_known().then_some(false);
    }

    // This node no longer follows the duties, which only upgraded peers can do.
    if facts.is_fork_unsupported() {
        let is_certain = nodes.able < facts.needed && !nodes.may_others_have_quorum();
        return is_certain.then_some(false);
    }

    let latest = facts.attestations.first();
    if nodes.stands_still {
        let is_certain =
            !nodes.may_others_have_quorum() || latest.is_some_and(|it| !it.is_unknown && is_missed(it));
        return is_certain.then_some(false);
    }

    // One stray loss does not count.
    match latest? {
        latest if latest.is_unknown => latest.is_signed.then_some(true),
        _ => Some(facts.attestations.iter().take(2).any(|tally| tally.succeeded > 0)),
    }
}

/// Marks each problem that advises the same fix as an earlier problem of another kind, by setting `is_symptom`. Marked problems are left
/// out of the operator's to-do list.
///
/// Pass the most serious problems first, so that each fix is shown once, with the worst problem that it resolves.
fn mark_repeated_steps<'a>(findings: impl Iterator<Item = &'a mut Finding>) {
    let mut earlier: Vec<&Finding> = Vec::new();
    for finding in findings {
        // Two findings of one kind, such as two beacon nodes that are down, each need their step.
        finding.is_symptom |=
            earlier.iter().any(|other| other.step == finding.step && other.key.name() != finding.key.name());
        earlier.push(finding);
    }
}

fn own_wait(facts: &Facts, nodes: &Nodes) -> Option<Wait> {
    if nodes.all[facts.me].state == NodeState::Starting { facts.wait } else { None }
}

fn margin_text(facts: &Facts, nodes: &Nodes) -> String {
    if facts.readiness == Readiness::SharesExpired {
        return "Cluster state unknown: this node's key shares have expired".to_owned();
    }
    if nodes.is_connecting {
        return format!(
            "Connected to {} of {} so far",
            nodes.reached - 1,
            count(nodes.all.len() - 1, "peer")
        );
    }

    let failure = if nodes.able < nodes.all.len() { "more failure" } else { "failure" };
    let tolerance = match nodes.able.checked_sub(facts.needed) {
        _ if bottleneck::finding(facts, nodes).is_some() => {
            "but one failure could stop the cluster".to_owned()
        }
        Some(0) if nodes.starting == 0 => format!("one {failure} will stop the cluster"),
        Some(spare) if nodes.starting == 0 => format!("tolerates {}", count(spare, failure)),
        _ => format!("{} needed", facts.needed),
    };
    format!("{}, {tolerance}", node_count(&nodes.all))
}

fn starting_title(facts: &Facts, nodes: &Nodes) -> String {
    match own_wait(facts, nodes) {
        Some(Wait::Ledger(Some(time))) => format!("Starting: attesting from {}", utc_time_of_day(time)),
        Some(Wait::Keystores(OpenedKeystores { ready, all })) => {
            format!("Starting: {ready} of {} decrypted", count(all, "keystore"))
        }
        Some(Wait::NewShares) => "Starting: fetching new key shares from a peer".to_owned(),
        _ if nodes.is_connecting => "Starting: connecting to peers".to_owned(),
        Some(_) => "Starting: not attesting yet".to_owned(),
        None if nodes.able >= facts.needed => "Starting: waiting for the next attestation".to_owned(),
        None => "Starting: waiting for restarted nodes".to_owned(),
    }
}

fn idle_title(facts: &Facts) -> &'static str {
    if facts.active > 0 {
        "Waiting for the first attestation"
    } else if facts.stages.has([Stage::Queued, Stage::Activating]) {
        "Awaiting activation"
    } else if facts.stages.has([Stage::Unpaid, Stage::Underpaid]) {
        "Awaiting deposit"
    } else if facts.stages.are_all(&[Stage::Withdrawn]) {
        "Validators exited and stake withdrawn"
    } else if facts.stages.are_all(&[Stage::Exited, Stage::Withdrawn]) {
        "Validators exited, awaiting withdrawal"
    } else {
        "No active validators"
    }
}

fn wait_text(wait: Wait, now: u64) -> String {
    let text = match wait {
        Wait::Ledger(_) => "Verifying the slashing protection database with peers",
        Wait::OtherClient => {
            "Doppelganger check: making sure that no other client is still attesting with the split keys"
        }
        Wait::Keystores(_) => {
            "Each validator starts signing as soon as its keystore is decrypted. Validators with upcoming duties go first"
        }
        Wait::RestoredShares => "Restored from a backup: checking that the key shares have not expired",
        Wait::NewShares => {
            "The cluster has changed since this node's backup. Catching up takes a few minutes at most"
        }
    };
    match wait {
        Wait::Ledger(Some(end)) => format!("{text} ({} left)", duration(end.saturating_sub(now))),
        _ => text.to_owned(),
    }
}

/// Returns the detail lines shown under the cluster's status headline. They give the failure tolerance, the nodes that are starting, the
/// titles of `problems`, the validators' states, and how many recent attestations and blocks succeeded.
fn lines(facts: &Facts, margin: &Margin, nodes: &Nodes, problems: &[Finding]) -> Vec<String> {
    let mut lines = vec![margin.text.clone()];
    lines.extend(own_wait(facts, nodes).map(|wait| wait_text(wait, facts.now)));
    for (position, node) in nodes.all.iter().enumerate() {
        if node.state == NodeState::Starting && position != facts.me && !is_unmet(facts, position) {
            lines.push(in_words(node));
        }
    }
    // The lines on stages and attestations already report slashings and missed duties.
    let others = problems.iter().filter(|finding| !matches!(finding.key, Subject::Slashed | Subject::Duties));
    lines.extend(others.map(|finding| finding.title.clone()));
    lines.dedup();
    lines.extend(facts.stages.lines(facts.now));
    if facts.is_fork_unsupported() {
        return lines;
    }
    for (tallies, noun) in [(&facts.attestations, "attestation"), (&facts.blocks, "block")] {
        let (done, due) = sum(tallies);
        if due > 0 {
            lines.push(format!("{done} of {} succeeded in recent epochs", count(due, noun)));
        }
    }
    lines
}
