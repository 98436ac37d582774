//! Groups the validators' lost rewards by cause, so that each cause is shown as one entry.

use std::collections::BTreeMap;

use cluster::words::count;
use duty::Reason;

use super::causes::reason_text;
use super::figures::{Cause, Loss, PaidDuty, Participation};

/// The reason code and text shown for all rewards lost in a cluster outage. In an outage, each kind of duty fails with a different reason,
/// such as no consensus or too few partial signatures. Using this one instead groups them into a single entry.
const TOO_FEW_NODES: (&str, &str) = ("too_few_nodes", "too many nodes were offline for the cluster to sign");
const STEPS_OF_A_STANDSTILL: [Reason; 3] =
    [Reason::Undecided, Reason::RandaoIncomplete, Reason::PartialsMissing];

/// Groups the records of lost rewards by cause. The cause with the most recent loss comes first.
pub fn by_cause(losses: &[Loss], operators: &[Participation]) -> Vec<Cause> {
    let nodes = operators.iter().filter(|operator| operator.position.is_some()).count().max(1);
    let is_of_standstill = |loss: &Loss| {
        loss.missing.len() + qbft::quorum(nodes) > nodes
            && STEPS_OF_A_STANDSTILL.iter().any(|step| step.code() == loss.reason)
    };
    let mut groups: BTreeMap<_, Vec<&Loss>> = BTreeMap::new();
    for loss in losses {
        let reason =
            if is_of_standstill(loss) { TOO_FEW_NODES } else { (&*loss.reason, reason_text(&loss.reason)) };
        groups.entry((reason, &loss.missing)).or_default().push(loss);
    }
    let cause = |(reason, why): (&str, &'static str), missing: &[String], losses: &[&Loss]| {
        let mut duties: BTreeMap<PaidDuty, u64> = BTreeMap::new();
        for loss in losses {
            let sum = duties.entry(loss.duty).or_default();
            *sum = sum.saturating_add(loss.count);
        }
        let duties: Vec<String> = duties.iter().rev().map(|(duty, sum)| count(*sum, duty.noun())).collect();
        let times = losses.iter().map(|loss| loss.time);
        Cause {
            what: duties.join(", "),
            reason: reason.to_owned(),
            why,
            missing: missing.to_vec(),
            since: times.clone().min().unwrap_or(0),
            time: times.max().unwrap_or(0),
            validator: losses[0]
                .validator
                .filter(|one| losses.iter().all(|loss| loss.validator == Some(*one))),
            lost_gwei: losses.iter().map(|loss| loss.lost_gwei).fold(0, i64::saturating_add),
        }
    };
    let mut causes: Vec<Cause> =
        groups.iter().map(|((reason, missing), losses)| cause(*reason, missing, losses)).collect();
    causes.sort_by_key(|cause| std::cmp::Reverse(cause.time));
    causes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn loss(time: u64, duty: PaidDuty, reason: Reason, missing: &str) -> Loss {
        let (reason, missing) = (reason.code().to_owned(), missing.split(' ').map(str::to_owned).collect());
        Loss { slot: time, time, duty, count: 1, validator: Some(time % 2), lost_gwei: 10, reason, missing }
    }

    fn of_four(losses: &[Loss]) -> Vec<Cause> {
        by_cause(
            losses,
            &[0, 1, 2, 3].map(|at| Participation { position: Some(at), ..Participation::default() }),
        )
    }

    #[test]
    fn duties_of_any_kind_and_epoch_are_one_entry_if_reason_and_absent_operators_are_the_same() {
        let (attestation, block) = (PaidDuty::Attestation, PaidDuty::Block);
        let losses = [(1, attestation, "a"), (2, block, "a"), (5, attestation, "a"), (7, block, "b")];
        let causes =
            of_four(&losses.map(|(time, duty, missing)| loss(time, duty, Reason::Undecided, missing)));
        assert_eq!(
            Vec::from_iter(causes.iter().map(|it| (
                &*it.what,
                it.since,
                it.time,
                it.validator,
                it.lost_gwei
            ))),
            [("1 block", 7, 7, Some(1), 10), ("1 block, 2 attestations", 1, 5, None, 30)]
        );
        assert_eq!(causes[0].reason, "undecided");
    }

    #[test]
    fn a_standstill_is_one_entry_at_whichever_step_its_duties_stopped() {
        let causes = of_four(&[
            loss(3, PaidDuty::Attestation, Reason::Undecided, "a b"),
            loss(2, PaidDuty::Block, Reason::RandaoIncomplete, "a b"),
            loss(1, PaidDuty::Block, Reason::BeaconNodeSilent, "a b"),
        ]);
        assert_eq!(
            Vec::from_iter(causes.iter().map(|it| (&*it.what, &*it.reason))),
            [("1 block, 1 attestation", "too_few_nodes"), ("1 block", "beacon_node_silent")]
        );
    }
}
