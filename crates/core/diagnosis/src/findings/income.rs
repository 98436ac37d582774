//! Builds the warnings (`Finding`s) that tell the operator about rewards and fees that are being lost.

use cluster::words::count;
use duty::DutyKind;
use eth::Slot;

use crate::facts::{Age, BrokenTrust, Facts, Tally};
use crate::losses::{self, Loss};
use crate::nodes::Nodes;
use crate::rewards::Shortfall;
use crate::status::{Finding, Level, NodeState, Subject};
use crate::step::Step;

pub(super) const LATER_FEES: &str = "Future blocks may lose their fees in the same way.";
pub(super) const WITHOUT_BUILDERS: &str = "Blocks earn no builder payments.";

pub(super) fn missed_duties(facts: &Facts, nodes: &Nodes) -> Vec<Finding> {
    let mut findings = Vec::new();
    // Too few nodes are the whole explanation.
    if nodes.able < facts.needed || facts.wait.is_some() {
        return findings;
    }
    // A node that has a problem itself cannot see what its peers do without it.
    let is_able = nodes.all[facts.me].state == NodeState::Able;
    if is_able {
        findings.extend(losses::losses(facts, Slot(0)).map(|loss| of_loss(&loss)));
    }
    let is_symptom = !is_able || !findings.is_empty();
    findings.extend(recent_misses(facts).map(|finding| Finding { is_symptom, ..finding }));
    findings
}

/// Returns the warning to show the operator when one kind of duty keeps being missed. It gives the cost, the cause and the next step.
pub fn of_loss(Loss { rule, advice }: &Loss) -> Finding {
    let title = format!("{} are being missed", rule.what);
    let consequence = format!("{title}, {}.", rule.cost);
    Finding::new(Subject::Loss(rule.kind), Level::Poor, &title, &consequence, advice.step.clone())
        .because(&advice.cause)
}

/// Returns a warning if all recent attestations were missed.
///
/// Occasional misses are normally reported by `poor_rewards`, which uses on-chain reward data. Some beacon nodes do not provide that data.
/// Without it, this function also warns if at least 100 recent attestations were due and fewer than 98% of them succeeded.
fn recent_misses(facts: &Facts) -> Option<Finding> {
    const MANY: usize = 100;
    const HEALTHY_PERCENT: usize = 98;

    let latest =
        facts.attestations.iter().find(|tally| tally.succeeded < tally.expected && !tally.is_unknown)?;
    // The outage has had its own finding.
    if latest.is_in_outage {
        return None;
    }

    let (done, due) = sum(&facts.attestations);
    let stands_in = facts.earning.epochs == 0 && due >= MANY;
    if done > 0 && !(stands_in && 100 * done < HEALTHY_PERCENT * due) {
        return None;
    }

    let consequence = "Some attestations were missed in recent epochs.";
    let step = "If more duties are missed, run `phalanx replay --missed` to see each step.";
    let finding = Finding::new(Subject::Duties, Level::Poor, "Missed duties", consequence, step);
    Some(finding.because(&losses::advice(latest, DutyKind::Attester).cause))
}

/// Returns the finding for consistently low attestation rewards. It is based on the on-chain reward history, which is the only source that
/// reveals late attestations, wrong head votes and occasional misses.
pub(super) fn poor_rewards(facts: &Facts, nodes: &Nodes) -> Option<Finding> {
    // The accounts lag by some epochs. Until they catch up, they show a stop that has ended as if it went on.
    let has_just_started = facts.nodes[facts.me].age != Age::Settled;
    let has_recovered =
        facts.has_missed_lately && facts.attestations.first().is_some_and(|it| !losses::is_missed(it));
    let shortfall = if has_just_started || has_recovered {
        facts.earning.shortfall_after_stop
    } else {
        facts.earning.shortfall
    };
    let Shortfall { attestations, lost_percent } = shortfall?;

    // A cluster that stands still has its own finding.
    let has_stopped = !facts.attestations.is_empty() && sum(&facts.attestations).0 == 0;
    if facts.active == 0 || nodes.are_too_few() || has_stopped {
        return None;
    }

    let title = "Attestation rewards are consistently low";
    let consequence = "This will continue until the cause is fixed. With only a few validators, the improvement takes a day or two to show.";
    let cause = format!(
        "The last {} lost {lost_percent}% of their rewards, including penalties",
        count(attestations, "attestation")
    );
    Some(Finding::new(Subject::Rewards, Level::Poor, title, consequence, Step::ReadReport).because(&cause))
}

pub(super) fn broken_trust(facts: &Facts) -> Option<Finding> {
    let BrokenTrust { slot, builder, command } = facts.broken_trust.as_ref()?;
    if facts.have_proposals_ended() {
        return None;
    }

    let title = "The cluster still trusts a builder that failed to pay as promised";
    let step = format!(
        "Compare with the other operators' `phalanx report`. To stop trusting this builder, run `{command}`."
    );
    let finding = Finding::new(Subject::Fees, Level::Poor, title, LATER_FEES, Step::suggest_builders(step));
    Some(finding.because(&broken_promise(builder, *slot)))
}

pub(super) fn broken_promise(builder: &str, slot: Slot) -> String {
    format!("Builder {builder} did not pay what it promised for slot {slot}")
}

/// Returns the finding for a cluster that cannot use builders because some nodes have them disabled. No missed duty reveals this loss,
/// since the cluster keeps proposing locally built blocks.
pub(super) fn builders_off(facts: &Facts) -> Option<Finding> {
    let operators = facts.operators(|node| node.blocks_builders)?;
    let title = "The cluster is not using builders, because the nodes' settings differ";
    let step = "Ask the operators who have builders disabled to set `builder-api = true`. To run without builders, set `builder-api = \
        false` on all nodes.";
    Some(
        Finding::new(Subject::Bids, Level::Poor, title, WITHOUT_BUILDERS, step)
            .because(&format!("Builders are disabled by {operators}")),
    )
}

/// Returns a warning if most peers use builders, but this node does not because its `builder-api` is unset.
///
/// With the option unset, a node enables builders only once more than half of all operators have set `builder-api = true`. In a cluster of
/// four, two peers with that setting are most of this node's peers, but only half of the operators. This node then goes without builders,
/// which its operator might never notice.
pub(super) fn builder_setting(facts: &Facts) -> Option<Finding> {
    let own = &facts.nodes[facts.me];
    // The next peer to connect may switch them on, and `builders_off` has the same fix.
    if facts.lacks_builder_setting != Some(true) || own.age == Age::Connecting || own.blocks_builders {
        return None;
    }

    let title = "Most peers use builders, but this node does not";
    let consequence = "Blocks chosen by this node earn no builder payments.";
    let step = "Set up MEV-boost, set `builder-api = true`, and restart the node. To keep builders off, set `builder-api = false`.";
    Some(Finding::new(Subject::BuilderSetting, Level::Poor, title, consequence, step))
}

/// Returns how many of the cluster's signed messages, such as attestations, succeeded and how many were due, summed over `tallies`.
///
/// A message succeeded if it was published and is not known to be missing from the chain. Tallies whose outcome is unknown are skipped.
pub(crate) fn sum(tallies: &[Tally]) -> (usize, usize) {
    tallies
        .iter()
        .filter(|tally| !tally.is_unknown)
        .fold((0, 0), |(done, due), tally| (done + tally.succeeded, due + tally.expected))
}
