//! Findings for past failures of a component, such as a beacon node or a signer. The node remembers each failure until that component
//! succeeds or the operator dismisses the failure.

use cluster::utc_time;
use duty::{DutyKind, Reason};
use eth::Slot;

use super::income::{LATER_FEES, WITHOUT_BUILDERS, broken_promise, of_loss};
use crate::attempts::{BuildFault, Component, Fault, FeeLoss, LostBids, Miss, Work};
use crate::beacon_nodes::next_step;
use crate::facts::{Facts, Failure};
use crate::losses::{self, Loss, RULES};
use crate::nodes::Nodes;
use crate::status::{Finding, Level, NodeState, Subject};
use crate::step::Step;
use crate::words::{capitalized, seconds};

/// Returns a problem report (`Finding`) for each past failure of a component, such as a beacon node failing to build a block. Missed block
/// proposals come first. A failure is listed until that component succeeds at the same task, or the operator runs `phalanx status
/// --dismiss`.
///
/// For display, use `shown` instead. It omits past failures of any component that also has an ongoing problem.
pub fn remembered(facts: &Facts) -> Vec<Finding> {
    if facts.have_duties_ended() {
        return Vec::new();
    }

    let mut findings: Vec<Finding> =
        facts.failures.iter().filter_map(|failure| finding(failure, facts)).collect();
    if facts.have_proposals_ended() {
        findings.retain(|finding| {
            matches!(finding.key, Subject::Loss(DutyKind::SyncMessage | DutyKind::SyncContribution))
        });
    }

    findings.sort_by_key(|finding| match finding.key {
        Subject::Loss(DutyKind::Proposer) => 0,
        Subject::Building(_) | Subject::Publishing(_) | Subject::Unsigned(_) => 1,
        Subject::Fees => 2,
        _ => 3,
    });
    findings
}

/// Returns the findings to display for past failures that have not been cleared. Omits a component's past failure while that component has
/// an ongoing problem, because the operator must fix that problem first.
pub(super) fn shown(facts: &Facts, nodes: &Nodes) -> Vec<Finding> {
    let mut findings = remembered(facts);
    findings.retain(|finding| match finding.key {
        Subject::Building(position) | Subject::Publishing(position) => {
            facts.beacon_nodes.get(position).is_none_or(|(_, condition)| next_step(*condition).is_none())
        }
        Subject::Unsigned(position) => {
            matches!(nodes.all[position].state, NodeState::Able | NodeState::Starting)
        }
        Subject::Loss(kind) => {
            !nodes.are_too_few()
                && !nodes.stands_still
                && losses::losses(facts, Slot(0)).all(|loss| loss.rule.kind != kind)
        }
        Subject::Bids => facts.nodes.iter().all(|node| !node.blocks_builders),
        _ => true,
    });
    join_lost_block_with_its_cause(&mut findings);
    findings
}

/// Merges two findings about the same block: "the block was missed" and "a local beacon node failed to build it". Only the second is shown,
/// so the operator sees one next step instead of two.
fn join_lost_block_with_its_cause(findings: &mut [Finding]) {
    // The lost block comes first.
    let Some((block, others)) = findings.split_first_mut() else { return };
    let is_of_building = matches!(
        block.action,
        Step::EndReason(
            Reason::BeaconNodeSilent | Reason::BlockLate | Reason::WrongFeeRecipient,
            DutyKind::Proposer
        )
    );
    if !is_of_building {
        return;
    }

    for other in others {
        if matches!(other.key, Subject::Building(_)) && other.failed_slot == block.failed_slot {
            other.consequence.clone_from(&block.consequence);
            block.is_symptom = true;
        }
    }
}

fn finding(failure: &Failure, facts: &Facts) -> Option<Finding> {
    let finding = match (&failure.fault, &failure.work) {
        (Fault::Missed(miss), Work::Duty(kind)) => missed(failure, miss, *kind)?,
        (Fault::Unsigned, Work::Duty(kind)) => unsigned(failure, *kind, facts)?,
        (Fault::Building(fault), _) => building(failure, *fault)?,
        (Fault::Publishing { status }, Work::Publishing(kind)) => publishing(failure, *kind, *status)?,
        (Fault::Fees(loss), _) => lost_fees(failure, loss, facts),
        (Fault::Bids(lost), _) => lost_bids(lost),
        // The findings of Gloas have those gaps.
        _ => return None,
    };
    Some(finding.remembered_from(failure.slot))
}

/// Formats a failure's slot with its UTC time, which helps to find the event in another program's log.
fn when(failure: &Failure) -> String {
    format!("slot {} ({})", failure.slot, utc_time(failure.time))
}

fn missed(failure: &Failure, miss: &Miss, kind: DutyKind) -> Option<Finding> {
    let rule = RULES.iter().find(|rule| rule.kind == kind)?;
    let mut finding = of_loss(&Loss { rule, advice: losses::of_miss(miss, kind) });
    if kind == DutyKind::Proposer {
        "The last block proposal was missed".clone_into(&mut finding.title);
        finding.consequence =
            format!("The block in {} was missed, and the next one is at risk.", when(failure));
    } else {
        finding.consequence = format!("{} The last miss was in {}.", finding.consequence, when(failure));
    }
    Some(finding)
}

fn building(failure: &Failure, fault: BuildFault) -> Option<Finding> {
    let Component::BeaconNode(name) = &failure.component else { return None };
    let (what, step) = match fault {
        BuildFault::NoBlock => ("failed to build a block in time".to_owned(), Step::RepairBuilding),
        BuildFault::Slow(ms) => (format!("took {} to build a block", seconds(ms)), Step::SpeedUpBuilding),
        BuildFault::Empty => ("built a block with no transactions".to_owned(), Step::FillTransactionPool),
        BuildFault::FeeRecipient => {
            ("built a block with the wrong fee recipient".to_owned(), Step::CorrectFeeRecipient)
        }
    };
    let consequence = match fault {
        BuildFault::Empty => "An empty block earns no fees.",
        _ => "The next block will be missed unless another beacon node in the cluster builds it.",
    };

    let title = format!("Beacon node {name} {what}");
    let finding = Finding::new(Subject::Building(failure.position?), Level::Poor, &title, consequence, step);
    Some(finding.because(&format!("In {}, beacon node {name} {what}", when(failure))))
}

fn publishing(failure: &Failure, kind: DutyKind, status: Option<u16>) -> Option<Finding> {
    let Component::BeaconNode(name) = &failure.component else { return None };
    let what = if kind == DutyKind::Payload { "payload" } else { "block" };
    let response = status.map_or_else(|| "no response".to_owned(), |code| format!("HTTP {code}"));
    let step = match status {
        Some(413) => "Raise the request size limit of its proxy to 16 MiB (nginx: client_max_body_size).",
        Some(401 | 403) => "Check that its proxy or provider allows publishing with these credentials.",
        _ => "Look for the error in the logs of that beacon node and any proxy in front of it.",
    };

    let title = format!("Beacon node {name} failed to publish a {what}");
    let consequence = format!(
        "The next {what} will be missed unless another beacon node in the cluster publishes it in time."
    );
    let finding =
        Finding::new(Subject::Publishing(failure.position?), Level::Poor, &title, &consequence, step);
    Some(finding.because(&format!("{title} in {}: {response}", when(failure))))
}

fn unsigned(failure: &Failure, kind: DutyKind, facts: &Facts) -> Option<Finding> {
    let (position, who, step) = match &failure.component {
        Component::Signer(name) => (facts.me, name.clone(), Step::ReadSignerLog),
        Component::ValidatorClient => (facts.me, "the validator client".to_owned(), Step::ReadSignerLog),
        Component::Peer(_) => {
            let operator = facts.operator(failure.position?);
            (failure.position?, operator.clone(), Step::FixPeerSigning(operator))
        }
        _ => return None,
    };
    let what = match kind {
        DutyKind::Proposer => "block",
        DutyKind::Payload => "payload",
        DutyKind::SyncMessage => "sync committee messages",
        _ => "payload attestations",
    };

    let title = capitalized(&format!("{who} did not sign the latest {what}"));
    let consequence = "The cluster has less fault tolerance for that duty.";
    let finding = Finding::new(Subject::Unsigned(position), Level::Poor, &title, consequence, step);
    Some(finding.because(&format!("{title}, in {}", when(failure))))
}

fn lost_fees(&Failure { slot, position, .. }: &Failure, loss: &FeeLoss, facts: &Facts) -> Finding {
    let cause = match loss {
        FeeLoss::Diverted => format!("The fees for the block in slot {slot} went to a different address"),
        FeeLoss::Underpaid => {
            format!("The block in slot {slot} paid much less than a locally built block would have")
        }
        FeeLoss::Missing => format!("The block in slot {slot} added no transactions to the chain"),
        FeeLoss::BrokenPromise(builder) => broken_promise(builder, slot),
    };
    let step = match (loss, position) {
        (FeeLoss::BrokenPromise(_), _) => Step::suggest_builders(
            "Compare with the other operators' `phalanx report`. Then run `phalanx suggest builders` to lower this builder's trust \
             limit or remove it.",
        ),
        (_, Some(leader)) => {
            format!("Run `phalanx report`, and ask {} where the block came from.", facts.operator(leader))
                .into()
        }
        (_, None) => {
            "Compare with the other operators' `phalanx report`, and ask where the block came from.".into()
        }
    };
    Finding::new(Subject::Fees, Level::Poor, "A block paid less in fees than expected", LATER_FEES, step)
        .because(&cause)
}

/// Returns the warning that this node's last block was built without builder bids, and so may have earned less. Nothing else reveals this
/// loss, because the proposal succeeded and the fee recipient received the block's stated value.
fn lost_bids(lost: &LostBids) -> Finding {
    let (cause, step) = match lost {
        LostBids::Unsigned(names) => (
            format!("Too few nodes signed the builder requests to {}", names.join(", ")),
            "Ask each operator to run `phalanx check`. Every validator client must list the same builders as the cluster.".into(),
        ),
        LostBids::Spoiled => (
            "The beacon node only returned a usable block when asked to ignore builders".to_owned(),
            Step::suggest_builders(
                "Find the failing builder with `phalanx check` or in the beacon node's log, and remove it with `phalanx suggest builders`.",
            ),
        ),
    };
    let title = "This node's last block was built without builder bids";
    Finding::new(Subject::Bids, Level::Poor, title, WITHOUT_BUILDERS, step).because(&cause)
}
