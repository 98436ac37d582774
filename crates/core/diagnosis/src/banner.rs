//! The top of `phalanx status` and of the dashboard: one headline, and each problem once.
//!
//! The banner is derived from `/status.json` alone, so a command builds the same one as the node.

#[cfg(test)]
mod tests;

use cluster::words::count;
use serde::Serialize;

use crate::readiness::Readiness;
use crate::status::{ClusterState, Finding, Level, NodeStatus, Subject, Verdict};
use crate::words::sentence;

/// The status summary: a headline that says whether the validators are earning, and a list of problems.
#[derive(Clone, Debug, Serialize)]
pub struct Banner {
    pub headline: String,
    /// The problems to show under the headline, worst first.
    pub problems: Vec<Problem>,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct Problem {
    /// A machine-readable identifier for the kind of problem, such as a full disk or an offline peer.
    pub key: Subject,
    pub severity: Severity,
    /// What is wrong, as a sentence. Empty if the headline already says so.
    pub cause: String,
    /// What the problem costs, as a sentence. May be empty.
    pub consequence: String,
    /// When the problem started, in Unix seconds.
    pub since_s: Option<u64>,
    /// The operator's next step. Empty if there is none, or if an earlier problem already shows the same step.
    pub help: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Duties are being missed, or the stake is at risk.
    Fail,
    #[default]
    Warn,
    /// The node is starting, and needs no help.
    Wait,
    /// Nothing is broken, but the operator has something to do.
    Todo,
}

impl Banner {
    /// Builds the headline and problem list shown at the top of `phalanx status` and the dashboard.
    pub fn of(status: &NodeStatus) -> Banner {
        let mut banner = Banner::of_findings(status);

        let roster = status.roster();
        banner.headline = roster.nicknames_first(&banner.headline);
        for Problem { cause, consequence, help, .. } in &mut banner.problems {
            for text in [cause, consequence, help] {
                *text = roster.nicknames_first(text);
            }
        }
        banner
    }

    fn of_findings(status: &NodeStatus) -> Banner {
        let verdict = &status.verdict;
        let headline = headline(status);

        let mut problems = Vec::new();
        for finding in &verdict.problems {
            let mut problem = Problem::of(finding);
            if finding.is_symptom {
                if !is_part_of_outage(finding, verdict) {
                    continue;
                }
                problem.consequence.clear();
                problem.help.clear();
            }

            // The cause of an outage lists the failed nodes, which get entries of their own.
            if finding.key == Subject::Standstill || finding.cause == sentence(&headline) {
                problem.cause.clear();
            }
            // The headline says what it means that this node is not ready.
            if finding.key == Subject::NotReady {
                problem.consequence.clear();
            }
            problems.push(problem);
        }

        if let Some(wait) = &verdict.wait {
            problems.push(Problem { severity: Severity::Wait, cause: sentence(wait), ..Problem::default() });
        }
        for task in verdict.tasks.iter().filter(|task| !task.is_symptom) {
            problems.push(Problem { severity: Severity::Todo, ..Problem::of(task) });
        }
        Banner { headline, problems }
    }
}

impl Problem {
    fn of(finding: &Finding) -> Problem {
        Problem {
            key: finding.key,
            severity: if finding.level == Level::Wrong { Severity::Fail } else { Severity::Warn },
            cause: finding.cause.clone(),
            consequence: finding.consequence.clone(),
            since_s: finding.since_s,
            help: finding.step.clone(),
        }
    }
}

/// Returns true if the cluster is down, and the diagnosed problem `finding` is one of the causes, such as an offline peer.
fn is_part_of_outage(finding: &Finding, verdict: &Verdict) -> bool {
    verdict.has(Subject::Standstill)
        && match finding.key {
            Subject::BeaconNode(_) | Subject::Risk(_) | Subject::Degradation(_) => {
                !verdict.has(Subject::NotReady)
            }
            Subject::Peer(_) | Subject::PeerSigning(_) | Subject::NotReady | Subject::TwoClientRule => true,
            _ => false,
        }
}

fn headline(status: &NodeStatus) -> String {
    let verdict = &status.verdict;
    let margin = &verdict.margin;
    let earning = if verdict.is_earning == Some(true) { " The validators are still earning." } else { "" };

    match verdict.problems.first() {
        Some(worst) if worst.key == Subject::NotReady => own_failure(status),
        Some(worst) if worst.level == Level::Wrong => worst.title.clone(),
        _ if verdict.state == ClusterState::Starting => verdict.title.clone(),
        _ if margin.able < margin.nodes => format!("Degraded: {}.{earning}", verdict.node_count()),
        Some(_) => format!("Needs attention: {}.{earning}", verdict.node_count()),
        None => format!("{}: {}", verdict.title, margin.text),
    }
}

fn own_failure(NodeStatus { verdict, ready, .. }: &NodeStatus) -> String {
    // In these states a node may still sign some of its duties.
    let partial =
        [Readiness::KeysMissing, Readiness::DutiesUnknown, Readiness::ClockWrong, Readiness::BeaconNodeAlone];
    let is_partial = partial.iter().any(|readiness| *readiness as i64 == ready.code);
    let own = if is_partial { "Your node is not ready" } else { "Your node is not signing" };

    let others = verdict.margin.able;
    if verdict.is_earning == Some(true) && others >= verdict.margin.needed {
        format!("{own}. The other {} are keeping the validators online.", count(others, "node"))
    } else {
        own.to_owned()
    }
}
