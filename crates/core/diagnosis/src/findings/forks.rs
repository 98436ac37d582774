//! Findings about setups that will lose duties or fees after a fork.

use std::collections::BTreeSet;

use cluster::utc_time;
use eth::Fork;

use crate::attempts::Fault;
use crate::facts::Facts;
use crate::forks::{
    Component, ForkDate, ForkReadiness, Gap, GapKinds, Grade, announcement_missed, builders_unlisted,
    pending_test,
};
use crate::nodes::Nodes;
use crate::status::{Finding, Level, Subject};
use crate::step::Step;
use crate::words::{Advice, capitalized};

/// Reports a scheduled or active fork that this release does not support.
pub(super) fn unsupported(facts: &Facts, nodes: &Nodes) -> Option<Finding> {
    let fork = facts.forks.unsupported.as_ref()?;
    let Advice { cause, step } = fork.advice(facts.now);
    let consequence = fork.consequence(facts.now);
    if !facts.is_fork_unsupported() {
        return Some(Finding::new(Subject::Fork, Level::Poor, &capitalized(&cause), consequence, step));
    }

    let (state, consequence) = if nodes.able < facts.needed {
        ("Cluster down", "The validators are missing every duty.")
    } else {
        ("Your node is not signing", consequence)
    };
    Some(Finding::new(Subject::Fork, Level::Wrong, &format!("{state}: {cause}"), consequence, step))
}

/// Returns one finding for each problem that may cost the cluster duties or fees after a fork. Returns nothing until a fork is announced
/// or scheduled.
pub(super) fn findings(facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::from_iter(facts.forks.missed.map(missed_announcement));
    let Some(next) = facts.forks.next(facts.now) else { return findings };

    findings.extend(outdated_releases(facts));
    for gap in &facts.fork_gaps {
        let finding = match gap {
            Gap::GasScheduleUnshared(..) => off_gas_schedule(gap.advice()),
            _ => may_lose_fees(facts, gap.fork(next.fork), &gap.advice()),
        };
        let failure = facts
            .failures
            .iter()
            .find(|failure| matches!(&failure.fault, Fault::Gloas(gaps) if gaps.contains(gap)));
        findings.push(match failure {
            Some(failure) => finding.remembered_from(failure.slot),
            None => finding,
        });
    }

    findings.extend(gaps_of_peers(facts).iter().map(|advice| may_lose_fees(facts, next.fork, advice)));
    findings
        .extend(causes_in_cluster(facts).iter().map(|(fork, advice)| may_lose_fees(facts, *fork, advice)));
    findings
}

fn missed_announcement(ForkDate { fork, begins }: ForkDate) -> Finding {
    let title = format!("The beacon node has not scheduled the {} fork ({})", fork.title(), utc_time(begins));
    let Advice { cause, step } = announcement_missed(fork);
    let consequence = "This node will miss all duties after the fork.";
    Finding::new(Subject::ForkReadiness, Level::Poor, &title, consequence, step).because(&cause)
}

/// Names the connected peers whose release of Phalanx does not support a scheduled fork.
fn outdated_releases(facts: &Facts) -> impl Iterator<Item = Finding> {
    facts.forks.scheduled.iter().filter_map(|ForkDate { fork, begins }| {
        let operators = facts.operators(|node| node.unsupported_fork == Some(*fork) && node.is_connected)?;
        let name = fork.title();
        let title = format!("Not all nodes support the {name} fork ({})", utc_time(*begins));
        let consequence = format!("Such a node misses all duties under {name}.");
        let finding = Finding::new(
            Subject::ForkReadiness,
            Level::Poor,
            &title,
            &consequence,
            "ask them to upgrade Phalanx",
        );
        Some(finding.because(&format!("the Phalanx release of {operators} does not support {name}")))
    })
}

fn off_gas_schedule(Advice { cause, step }: Advice) -> Finding {
    let title = "The cluster does not follow the network's gas limit";
    let consequence = "Builders may not bid for its blocks.";
    Finding::new(Subject::GasLimit, Level::Poor, title, consequence, step).because(&cause)
}

fn may_lose_fees(facts: &Facts, fork: Fork, advice: &Advice) -> Finding {
    let name = fork.title();
    let title = match facts.forks.begins(fork).filter(|begins| facts.now < *begins) {
        Some(begins) => format!("The cluster may lose fees after the {name} fork at {}", utc_time(begins)),
        None => format!("The cluster may have been losing fees since the {name} fork"),
    };
    let consequence = format!("After the {name} fork, this can cost blocks or fees.");
    Finding::new(Subject::ForkReadiness, Level::Poor, &title, &consequence, advice.step.clone())
        .because(&advice.cause)
}

/// Returns the cluster's readiness for the scheduled forks: the worst result among this node's tests and its peers' reports.
pub(crate) fn fork_readiness(facts: &Facts) -> ForkReadiness {
    if facts.forks.scheduled.is_empty() {
        return ForkReadiness::Untested;
    }
    if !causes_in_cluster(facts).is_empty() || outdated_releases(facts).next().is_some() {
        return ForkReadiness::NotReady;
    }

    let own = GapKinds::of(&facts.fork_gaps);
    let mut worst = if facts.has_passed_fork_tests { ForkReadiness::Ready } else { ForkReadiness::Untested };
    for (component, grade) in GapKinds::all() {
        if own.has(component, grade)
            || facts.nodes.iter().any(|node| node.is_connected && node.fork_gaps.has(component, grade))
        {
            worst = worst.max(grade.into());
        }
    }
    worst
}

/// Returns the reason and the next step if a scheduled fork's `readiness` is not fully verified.
pub(crate) fn fork_doubt(facts: &Facts, readiness: ForkReadiness) -> Option<Advice> {
    if readiness != ForkReadiness::Untested || facts.forks.scheduled.is_empty() {
        return None;
    }

    let own = facts.fork_gaps.first().map(Gap::advice).or_else(|| facts.fork_doubt.clone());
    let doubt = own.or_else(|| gaps_of_peers(facts).into_iter().next());
    Some(doubt.unwrap_or_else(|| pending_test("the node has not run its tests yet")))
}

/// Returns the problems that the operators must resolve together, each with the fork from which on it matters.
fn causes_in_cluster(facts: &Facts) -> Vec<(Fork, Advice)> {
    let unscheduled = facts.forks.scheduled.iter().filter_map(|ForkDate { fork, .. }| {
        let operators = facts.operators(|node| node.unscheduled_fork == Some(*fork) && node.is_connected)?;
        let cause =
            format!("the beacon nodes of {operators} have not scheduled {} for the same epoch", fork.title());
        Some((*fork, Advice::new(cause, "ask them to update their beacon nodes")))
    });
    unscheduled.chain(obstacles_since_gloas(facts).into_iter().map(|advice| (Fork::Gloas, advice))).collect()
}

fn obstacles_since_gloas(facts: &Facts) -> Vec<Advice> {
    let mut causes = Vec::new();
    if facts.are_builders_unlisted {
        causes.push(builders_unlisted());
    }
    if let Some(operators) = facts.operators(|node| node.has_other_builders && node.is_connected) {
        causes.push(Advice::new(
            format!("the builder list of {operators} differs from this node's, and a builder is only used if enough nodes list it"),
            Step::suggest_builders("upgrade all nodes, and replace any --builder-urls with one shared list using `phalanx suggest builders`"),
        ));
    }
    if let Some(operators) = facts.operators(|node| node.runs_charon) {
        causes.push(Advice::new(
            format!(
                "Charon, used by {operators}, cannot reach consensus with Phalanx on locally built blocks"
            ),
            "have all operators run the same software",
        ));
    }
    causes
}

/// Returns the problems that connected peers report with their fork readiness, such as a signer that is not ready or could not be tested.
/// Each comes with a next step for this node's operator.
fn gaps_of_peers(facts: &Facts) -> Vec<Advice> {
    let Some(fork) = facts.forks.next(facts.now).map(|next| next.fork.title()) else { return Vec::new() };
    let own = GapKinds::of(&facts.fork_gaps);
    let mut causes = Vec::new();
    for (component, grade) in GapKinds::all() {
        // All nodes use the same builders, and this node's own finding has the details.
        if component == Component::Builder && own.has(component, grade) {
            continue;
        }
        let Some(operators) =
            facts.operators(|node| node.is_connected && node.fork_gaps.has(component, grade))
        else {
            continue;
        };
        let name = component.name();
        let cause = match grade {
            Grade::Unmet => format!("the {name} of {operators} is not ready for {fork}"),
            Grade::Unknown => format!("could not verify that the {name} of {operators} is ready for {fork}"),
        };
        causes.push(Advice::new(cause, "ask them to run `phalanx check` and follow its advice"));
    }
    causes
}

/// Returns a label for each type of component in the cluster that is not ready for a fork or could not be tested, such as "beacon node" or
/// "untested remote signer". The alert about fork readiness is sent again whenever a new label appears in this set.
///
/// A problem on this node gets a second label, such as "own beacon node". So it counts as new even if a peer already has the same problem.
pub fn gap_names(facts: &Facts) -> BTreeSet<String> {
    let own = GapKinds::of(&facts.fork_gaps);
    let mut names = BTreeSet::new();
    for (component, grade) in GapKinds::all() {
        let name = match grade {
            Grade::Unmet => component.name().to_owned(),
            Grade::Unknown => format!("untested {}", component.name()),
        };
        if own.has(component, grade) {
            names.extend([format!("own {name}"), name]);
        } else if facts.nodes.iter().any(|node| node.is_connected && node.fork_gaps.has(component, grade)) {
            names.insert(name);
        }
    }

    // A problem with a later fork is news, whichever component has it.
    let of_peers = facts.nodes.iter().filter(|node| node.is_connected);
    let of_peers = of_peers.flat_map(|node| [node.unscheduled_fork, node.unsupported_fork]).flatten();
    let own = facts
        .fork_gaps
        .iter()
        .map(|gap| gap.fork(Fork::Gloas))
        .chain(facts.forks.missed.map(|date| date.fork));
    names.extend(own.chain(of_peers).filter(|fork| *fork > Fork::Gloas).map(|fork| fork.to_string()));
    names
}
