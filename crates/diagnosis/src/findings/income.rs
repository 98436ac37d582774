//! Rewards and fees that are being lost.

use duty::DutyKind;
use eth::Slot;

use crate::facts::{EpochRewards, Facts, FeeLoss, LostBids, LostFee, Tally};
use crate::losses::{self, Loss};
use crate::nodes::Nodes;
use crate::status::{Finding, Level, NodeState, Subject};

/// The share of attestations that a healthy cluster gets onto the chain, in percent.
const HEALTHY_PERCENT: usize = 98;

/// An epoch is poor below this share of its possible rewards, in percent. Attestations for a wrong head earn 74 %.
const POOR_REWARDS_PERCENT: i128 = 80;

const WITHOUT_BUILDERS: &str = "The blocks earn no payments of builders.";

pub(super) fn missed_duties(facts: &Facts, nodes: &Nodes) -> Vec<Finding> {
    let mut findings = Vec::new();
    // Too few nodes are the whole explanation.
    if nodes.able < facts.needed || facts.wait.is_some() {
        return findings;
    }
    // A node that is in trouble itself does not see what its peers do without it.
    let is_able = nodes.all[facts.me].state == NodeState::Able;
    if is_able {
        findings.extend(losses::losses(facts, Slot(0)).map(|loss| of_loss(&loss)));
    }
    let is_symptom = !is_able || !findings.is_empty();
    findings.extend(recent_misses(facts).map(|finding| Finding { is_symptom, ..finding }));
    if findings.is_empty() {
        findings.extend(poor_rewards(facts));
    }
    findings
}

/// The finding of a kind of duty that is being lost.
pub fn of_loss(Loss { rule, advice }: &Loss) -> Finding {
    let title = format!("{} are being missed", rule.what);
    let consequence = format!("{title}, {}.", rule.cost);
    Finding::new(Subject::Loss(rule.kind), Level::Poor, &title, &consequence, &advice.step)
        .because(&advice.cause)
}

fn recent_misses(facts: &Facts) -> Option<Finding> {
    let (attestations, due_attestations) = sum(&facts.attestations);
    let (blocks, due_blocks) = sum(&facts.blocks);
    let (kind, consequence) = if blocks < due_blocks {
        (DutyKind::Proposer, "That has cost a block in the last epochs.")
    } else if 100 * attestations < HEALTHY_PERCENT * due_attestations {
        (DutyKind::Attester, "That has cost attestations in the last epochs.")
    } else {
        return None;
    };
    let latest = facts.tallies(kind).iter().find(|tally| tally.succeeded < tally.expected)?;
    let step = "If more duties are missed, run `phalanx replay --missed`, which shows each step.";
    let finding = Finding::new(Subject::Duties, Level::Poor, "Missing duties", consequence, step);
    Some(finding.because(&losses::advice(latest, kind).cause))
}

/// Attestations that are late or name a wrong head count as done, so only the chain's accounts show their loss.
fn poor_rewards(facts: &Facts) -> Option<Finding> {
    let is_poor = |rewards: &EpochRewards| {
        rewards.possible_gwei > 0
            && 100 * i128::from(rewards.earned_gwei)
                < POOR_REWARDS_PERCENT * i128::from(rewards.possible_gwei)
    };
    let [earlier, latest] = facts.rewards.last_chunk()?;
    if !is_poor(earlier) || !is_poor(latest) {
        return None;
    }
    let title = format!(
        "The chain has paid less than it could for the epochs {} and {}",
        earlier.epoch, latest.epoch
    );
    let step = "Run `phalanx report`, which names the cause of each loss.";
    Some(Finding::new(
        Subject::Rewards,
        Level::Poor,
        &title,
        "More than a fifth of their rewards are lost.",
        step,
    ))
}

pub(super) fn lost_fee(facts: &Facts) -> Option<Finding> {
    let LostFee { slot, loss, leader } = facts.lost_fee.as_ref()?;
    let cause = match loss {
        FeeLoss::Diverted => format!("The fees of the block of slot {slot} have gone to another address"),
        FeeLoss::Underpaid => {
            format!("The block of slot {slot} has paid much less than this node's own would have")
        }
        FeeLoss::Missing => format!("The block of slot {slot} has brought no transactions onto the chain"),
        FeeLoss::BrokenPromise(builder) | FeeLoss::BrokenTrust { builder, .. } => {
            format!("The builder {builder} has not paid what it promised for slot {slot}")
        }
    };
    let step = match (loss, leader) {
        (FeeLoss::BrokenPromise(_), _) => {
            "Compare with the other operators' `phalanx report`. Then run `phalanx suggest builders` \
                                           with less trust in this builder, or without it."
                .to_owned()
        }
        (FeeLoss::BrokenTrust { command, .. }, _) => {
            format!("Compare with the other operators' `phalanx report`. To end the trust, run `{command}`.")
        }
        (_, Some(leader)) => format!("Read `phalanx report`, and ask {leader} where the block came from."),
        (_, None) => "Compare with the other operators' `phalanx report`, and ask where the block came from."
            .to_owned(),
    };
    let title = match loss {
        FeeLoss::BrokenTrust { .. } => "The cluster trusts a builder that has broken a promise",
        _ => "A recent block has not paid its fees in full",
    };
    Some(
        Finding::new(Subject::Fees, Level::Poor, title, "Later blocks can lose their fees likewise.", &step)
            .because(&cause),
    )
}

/// The cluster goes on proposing its beacon nodes' own blocks, so no missed duty shows this loss.
pub(super) fn builders_off(facts: &Facts) -> Option<Finding> {
    let operators = facts.operators(|node| node.blocks_builders)?;
    let title = "The cluster takes no builders' blocks, because the nodes' settings differ";
    let step = "Have `builder-api = true` set there. To do without builders, set `builder-api = false` at all nodes.";
    Some(
        Finding::new(Subject::Bids, Level::Poor, title, WITHOUT_BUILDERS, step)
            .because(&format!("Builders are off at {operators}")),
    )
}

/// A block without the builders' bids is no missed duty, and pays what it has promised. So nothing else shows this loss.
pub(super) fn lost_bids(facts: &Facts) -> Option<Finding> {
    let (cause, step) = match facts.lost_bids.as_ref()? {
        LostBids::Unsigned(names) => (
            format!("Too few nodes had signed the requests to {}", names.join(", ")),
            "Ask each operator to run `phalanx check`. A validator client has to list the same builders as the cluster.",
        ),
        LostBids::Spoiled => (
            "The beacon node gave a usable block only without asking the builders".to_owned(),
            "Find the failing builder with `phalanx check` or in the beacon node's log, and remove it with `phalanx suggest builders`.",
        ),
    };
    let title = "This node's latest block was built without bids of its builders";
    Some(Finding::new(Subject::Bids, Level::Poor, title, WITHOUT_BUILDERS, step).because(&cause))
}

/// How many signatures succeeded, and how many were expected.
pub(crate) fn sum(tallies: &[Tally]) -> (usize, usize) {
    tallies.iter().fold((0, 0), |(done, due), tally| (done + tally.succeeded, due + tally.expected))
}
