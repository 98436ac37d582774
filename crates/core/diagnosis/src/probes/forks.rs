//! Produces the overall summary of fork readiness for `phalanx check`. Also reports the gaps of the execution client and the
//! validator client, because those two clients have no check module of their own.

use eth::{Fork, Spec};

use super::Probes;
use super::member::Member;
use crate::forks::{ForkDates, ForkLine, ForkReadiness, Gap, Grade};
use crate::status::{Finding, Level};
use crate::words::{Advice, capitalized, sentence};

pub(super) const SUMMARY: &str = "fork readiness";

pub(super) fn findings(member: &Member, spec: Option<&Spec>) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some(advice) = member.execution_gap.as_ref().map(Gap::advice) {
        let mut problems = member.running_node.iter().flat_map(|node| &node.status.verdict.problems);
        if !problems.any(|finding| finding.cause == sentence(&advice.cause)) {
            findings.push(Finding::of_fork(&advice));
        }
    }

    if is_client_unseen(member, spec) {
        findings.push(Finding::of_fork(&Advice::new(
            "could not verify that the validator client is ready for the fork, because its settings are only visible while the node is \
             running",
            "check again after both have been running for an epoch",
        )));
    }
    findings
}

fn is_client_unseen(member: &Member, spec: Option<&Spec>) -> bool {
    spec.and_then(|spec| spec.fork_epoch(Fork::Gloas)).is_some()
        && member.signers.all.is_empty()
        && member.running_node.is_none()
}

/// Returns one finding that says whether this operator's setup is ready for the scheduled forks.
///
/// The finding reflects the worst result among the tests that `phalanx check` ran on the beacon nodes, builders, signers and execution
/// client. If the node is running, its own assessment counts too.
pub(super) fn summary(probes: &Probes, member: Option<&Member>) -> Finding {
    let Some(spec) = &probes.beacon_nodes.spec else {
        // The beacon nodes' own findings say why.
        let seen = "Not tested, because no beacon node reported the fork schedule";
        return Finding { is_symptom: true, ..Finding::probed(SUMMARY, Level::Poor, seen) };
    };

    let ForkLine { name, begins, readiness, text } =
        ForkLine::new(&ForkDates::of(spec), probes.now, readiness(probes, member, spec));
    let level = if begins.is_some() && readiness != ForkReadiness::Ready { Level::Poor } else { Level::Good };
    let line = format!("{}: {text}", capitalized(&name));

    // The other tests have findings of their own.
    let node = member.and_then(|member| member.running_node.as_ref());
    let help = node.and_then(|node| node.status.verdict.fork_help.as_ref());
    let line = match help {
        Some(help) if readiness == ForkReadiness::Untested => format!("{line}. {help}"),
        _ => line,
    };
    Finding::probed(SUMMARY, level, &line).in_brief(line)
}

fn readiness(probes: &Probes, member: Option<&Member>, spec: &Spec) -> ForkReadiness {
    let node = member.and_then(|member| member.running_node.as_ref());
    let mut grades = probes.beacon_nodes.fork_grades();
    grades.extend(probes.builders.fork_grades(Some(spec), node));
    if let Some(member) = member {
        grades.extend(member.signers.fork_grades());
        grades.extend(member.execution_gap.as_ref().map(Gap::grade));
    }
    if member.is_none_or(|member| is_client_unseen(member, Some(spec))) {
        grades.push(Grade::Unknown);
    }

    let of_node = node.map_or(ForkReadiness::Ready, |node| node.status.verdict.fork_readiness);
    grades.into_iter().map(ForkReadiness::from).fold(of_node, Ord::max)
}
