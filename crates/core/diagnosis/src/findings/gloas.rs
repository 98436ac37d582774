//! Findings about setups that work today, but will lose money after the Gloas fork.

use std::collections::BTreeSet;

use cluster::utc_time;

use crate::attempts::Fault;
use crate::facts::Facts;
use crate::gloas::{
    Component, ForkReadiness, Gap, GapKinds, Grade, announcement_missed, builders_unlisted, pending_test,
};
use crate::status::{Finding, Level, Subject};
use crate::step::Step;
use crate::words::Advice;

/// Returns one finding for each problem that may cost the cluster duties or fees after the Gloas fork. Returns nothing until the fork is
/// announced or scheduled.
pub(super) fn findings(facts: &Facts) -> Vec<Finding> {
    if let Some(announced) = facts.gloas_announced {
        let title = format!("The beacon node has not scheduled the Gloas fork ({})", utc_time(announced));
        let Advice { cause, step } = announcement_missed();
        let consequence = "This node will miss all duties after the fork.";
        return vec![Finding::new(Subject::Gloas, Level::Poor, &title, consequence, step).because(&cause)];
    }

    let Some(begins) = facts.gloas_begins else { return Vec::new() };
    let title = if facts.now < begins {
        format!("The cluster may lose fees after the Gloas fork at {}", utc_time(begins))
    } else {
        "The cluster may have been losing fees since the Gloas fork".to_owned()
    };
    let consequence = "After the Gloas fork, this can cost blocks or fees.";
    let finding = |advice: &Advice| {
        Finding::new(Subject::Gloas, Level::Poor, &title, consequence, advice.step.clone())
            .because(&advice.cause)
    };
    let mut findings = Vec::new();
    for gap in &facts.gloas_gaps {
        let failure = facts
            .failures
            .iter()
            .find(|failure| matches!(&failure.fault, Fault::Gloas(gaps) if gaps.contains(gap)));
        findings.push(match failure {
            Some(failure) => finding(&gap.advice()).remembered_from(failure.slot),
            None => finding(&gap.advice()),
        });
    }
    findings.extend(gaps_of_peers(facts).iter().chain(&causes_in_cluster(facts)).map(finding));
    findings
}

/// Returns the cluster's readiness for Gloas: the worst result among this node's tests and its peers' reports.
pub(crate) fn fork_readiness(facts: &Facts) -> ForkReadiness {
    if facts.gloas_announced.is_some() {
        return ForkReadiness::NotReady;
    }
    if facts.gloas_begins.is_none() {
        return ForkReadiness::Untested;
    }
    if !causes_in_cluster(facts).is_empty() {
        return ForkReadiness::NotReady;
    }

    let own = GapKinds::of(&facts.gloas_gaps);
    let mut worst = if facts.has_passed_gloas_tests { ForkReadiness::Ready } else { ForkReadiness::Untested };
    for (component, grade) in GapKinds::all() {
        if own.has(component, grade)
            || facts.nodes.iter().any(|node| node.is_connected && node.gloas_gaps.has(component, grade))
        {
            worst = worst.max(grade.into());
        }
    }
    worst
}

/// Returns the reason and the next step if a scheduled fork's `readiness` is not fully verified.
pub(crate) fn fork_doubt(facts: &Facts, readiness: ForkReadiness) -> Option<Advice> {
    if readiness != ForkReadiness::Untested || facts.gloas_begins.is_none() {
        return None;
    }

    let own = facts.gloas_gaps.first().map(Gap::advice).or_else(|| facts.gloas_doubt.clone());
    let doubt = own.or_else(|| gaps_of_peers(facts).into_iter().next());
    Some(doubt.unwrap_or_else(|| pending_test("the node has not run its tests yet")))
}

/// Returns the cluster-wide obstacles to proposing blocks after the Gloas fork, each with a fix. Examples are nodes with different fork
/// epochs or builder lists. The operators must resolve these together.
fn causes_in_cluster(facts: &Facts) -> Vec<Advice> {
    let mut causes = Vec::new();
    if let Some(operators) = facts.operators(|node| node.lacks_gloas && node.is_connected) {
        causes.push(Advice::new(
            format!("the beacon nodes of {operators} have not scheduled Gloas for the same epoch"),
            "ask them to update their beacon nodes",
        ));
    }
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

/// Returns the problems that connected peers report with their Gloas readiness, such as a signer that is not ready or could not be tested.
/// Each comes with a next step for this node's operator.
fn gaps_of_peers(facts: &Facts) -> Vec<Advice> {
    let own = GapKinds::of(&facts.gloas_gaps);
    let mut causes = Vec::new();
    for (component, grade) in GapKinds::all() {
        // All nodes use the same builders, and this node's own finding has the details.
        if component == Component::Builder && own.has(component, grade) {
            continue;
        }
        let Some(operators) =
            facts.operators(|node| node.is_connected && node.gloas_gaps.has(component, grade))
        else {
            continue;
        };
        let name = component.name();
        let cause = match grade {
            Grade::Unmet => format!("the {name} of {operators} is not ready for Gloas"),
            Grade::Unknown => format!("could not verify that the {name} of {operators} is ready for Gloas"),
        };
        causes.push(Advice::new(cause, "ask them to run `phalanx check` and follow its advice"));
    }
    causes
}

/// Returns a label for each type of component in the cluster that is not ready for Gloas or could not be tested, such as "beacon node" or
/// "untested remote signer". The alert about Gloas readiness is sent again whenever a new label appears in this set.
///
/// A problem on this node gets a second label, such as "own beacon node". So it counts as new even if a peer already has the same problem.
pub fn gap_names(facts: &Facts) -> BTreeSet<String> {
    let own = GapKinds::of(&facts.gloas_gaps);
    let mut names = BTreeSet::new();
    for (component, grade) in GapKinds::all() {
        let name = match grade {
            Grade::Unmet => component.name().to_owned(),
            Grade::Unknown => format!("untested {}", component.name()),
        };
        if own.has(component, grade) {
            names.extend([format!("own {name}"), name]);
        } else if facts.nodes.iter().any(|node| node.is_connected && node.gloas_gaps.has(component, grade)) {
            names.insert(name);
        }
    }
    names
}
