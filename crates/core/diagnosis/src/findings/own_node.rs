//! Findings about problems that stop this node from signing, now or soon.

use cluster::words::count;

use crate::explanation::explain;
use crate::facts::{Blocker, Facts};
use crate::nodes::{Nodes, waits_for_peers};
use crate::readiness::Readiness;
use crate::shares::Urgency;
use crate::status::{Finding, Level, Subject};
use crate::words::capitalized;

const OUT_OF_CLUSTER: &str = "The cluster cannot rely on this node.";

pub(super) fn brake(facts: &Facts) -> Option<Finding> {
    if facts.readiness != Readiness::Brake {
        return None;
    }
    let (title, consequence) = match &facts.blocker {
        Some(Blocker::Brake(causes)) if causes.slashed.is_empty() && !causes.is_empty() => (
            "Second signer detected: this node has stopped attesting and proposing",
            "This costs a little in missed rewards, but protects the validators' stake.",
        ),
        _ => (
            "Slashing detected: this node has stopped attesting and proposing",
            "This costs a little in missed rewards, but protects the other validators' stake.",
        ),
    };
    let advice = explain(facts);
    Some(Finding::new(Subject::Brake, Level::Wrong, title, consequence, advice.step).because(&advice.cause))
}

/// Returns the problem report for slashed validators. Returns `None` if none is slashed, or if the operator has acknowledged every
/// slashing. The status still counts those validators as slashed.
pub(super) fn slashed(facts: &Facts) -> Option<Finding> {
    if facts.slashed <= facts.acknowledged {
        return None;
    }
    let title = format!("{} of {} slashed", facts.slashed, count(facts.validators, "validator"));
    let step = "Check with the other operators whether the validator keys are signing anywhere else, and stop that immediately.";
    let finding =
        Finding::new(Subject::Slashed, Level::Wrong, &title, "More validators may be slashed.", step);
    Some(Finding { is_symptom: facts.readiness == Readiness::Brake, ..finding })
}

/// Warns that this node's key shares will soon stop signing because of a cluster change, such as a resharing, and that the operator has to
/// act. Once they have stopped, the node is reported as not ready instead.
pub(super) fn shares_end(facts: &Facts) -> Option<Finding> {
    let message = facts.shares_message()?;
    let level = match message.urgency {
        Urgency::None => return None,
        Urgency::Reminder => Level::Poor,
        Urgency::Alarm => Level::Wrong,
    };
    let title = capitalized(&message.advice.cause);
    Some(Finding::new(
        Subject::SharesEnd,
        level,
        &title,
        "After that, this node will not sign.",
        message.advice.step,
    ))
}

/// Reports that this node's cluster lock may be outdated, if more than `f` peers use a different one. `f` is the number of faulty nodes
/// that the cluster tolerates, so at least one of those peers is honest.
pub(super) fn outdated_lock(facts: &Facts) -> Option<Finding> {
    let others = facts.nodes.iter().filter(|node| node.has_other_lock).count();
    if others <= qbft::faults(facts.nodes.len()) {
        return None;
    }
    let title = format!("This node's cluster lock differs from the one used by {}", count(others, "peer"));
    let consequence =
        "A node with an outdated cluster lock is missing key shares and does not receive suggested changes.";
    let step = "Ask the other operators which cluster lock is newer. If theirs is newer, switch to the copy that `phalanx edit` gave you. If you have none, stop this node and restore your latest backup. Do not delete any backups.";
    Some(Finding::new(Subject::OwnLock, Level::Wrong, &title, consequence, step))
}

pub(super) fn not_ready(facts: &Facts, nodes: &Nodes) -> Option<Finding> {
    if facts.readiness.is_ready()
        || waits_for_peers(facts.readiness, nodes.has_quorum)
        || facts.wait.is_some()
    {
        return None;
    }
    let advice = explain(facts);
    Some(
        Finding::new(Subject::NotReady, Level::Wrong, "This node is not ready", OUT_OF_CLUSTER, advice.step)
            .because(&advice.cause),
    )
}
