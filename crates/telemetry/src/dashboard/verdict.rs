//! Whether the validators are safe and earning, in two lines for the page and the terminal.

use beacon::api::ValidatorStatus;
use cluster::words::count;
use duty::DutyKind;
use eth::Slot;
use serde::Serialize;

use crate::history::{Known, Outcome};
use crate::status::Readiness;

/// The share of attestations that a healthy cluster gets onto the chain, in percent.
const HEALTHY_PERCENT: usize = 98;

#[derive(Serialize)]
pub(super) struct Summary {
    /// good, poor or wrong.
    level: &'static str,
    title: String,
    detail: String,
}

impl Summary {
    /// `all` is the number of the lock's validators, `explanation` the readiness in words.
    pub(super) fn of(
        known: &Known,
        all: usize,
        readiness: Readiness,
        explanation: &str,
        now: Slot,
    ) -> Summary {
        let states = known.validators.iter().map(|validator| validator.status);
        let slashed = states.clone().filter(|status| status.is_slashed()).count();
        let active = states.filter(|status| status.is_active() && !status.is_slashed()).count();
        let ((attestations, due_attestations), (blocks, due_blocks)) =
            (tally(known, DutyKind::Attester, now), tally(known, DutyKind::Proposer, now));
        let validators = count(all, "validator");
        let (level, title) = match () {
            () if slashed > 0 => ("wrong", format!("{slashed} of {validators} slashed")),
            () if !readiness.is_ready() => ("wrong", "Not ready".to_owned()),
            () if active == 0 => ("poor", "No validator is active".to_owned()),
            () if 100 * attestations < HEALTHY_PERCENT * due_attestations || blocks < due_blocks => {
                ("poor", "Missing duties".to_owned())
            }
            () if due_attestations == 0 => ("poor", "Waiting for the first attestation".to_owned()),
            () => ("good", "Safe and earning".to_owned()),
        };
        let mut detail = format!("{active} of {validators} {} active", if all == 1 { "is" } else { "are" });
        detail += &inactive(known, all);
        if due_attestations > 0 {
            detail += &format!(", {attestations} of {} done", count(due_attestations, "attestation"));
        }
        if readiness != Readiness::Ready {
            detail += &format!("; {explanation}");
        }
        Summary { level, title, detail }
    }

    /// A split is an alarm even while every duty is done, since the cluster may be on the wrong side of it.
    pub(super) fn with_split(self, is_split: bool) -> Summary {
        match is_split && self.level != "wrong" {
            true => Summary { level: "wrong", title: "The beacon nodes have split".to_owned(), ..self },
            false => self,
        }
    }
}

/// Where the validators stand that are not active, in brackets. With the active ones they add up to all.
fn inactive(known: &Known, all: usize) -> String {
    let mut stages = std::collections::BTreeMap::new();
    for validator in &known.validators {
        let stage = match validator.status {
            ValidatorStatus::ActiveOngoing | ValidatorStatus::ActiveExiting => continue,
            ValidatorStatus::PendingInitialized => "deposited but not yet queued for activation",
            ValidatorStatus::PendingQueued => "queued for activation",
            status if status.is_slashed() => "slashed",
            _ => "exited",
        };
        *stages.entry(stage).or_insert(0) += 1;
    }
    let unlisted = match known.are_validators_told {
        true => "without a processed deposit: `phalanx deposit check` tells whether one is in the queue",
        false => "not yet reported by the beacon node",
    };
    let stages = stages.into_iter().chain([(unlisted, all.saturating_sub(known.validators.len()))]);
    let stages: Vec<String> =
        stages.filter(|(_, number)| *number > 0).map(|(stage, number)| format!("{number} {stage}")).collect();
    if stages.is_empty() { String::new() } else { format!(" ({})", stages.join(", ")) }
}

/// How many signatures succeeded and how many were expected, of the duties that are not under way.
fn tally(known: &Known, kind: DutyKind, now: Slot) -> (usize, usize) {
    let ended = known
        .duties
        .iter()
        .filter(|(duty, steps)| duty.kind == kind && steps.outcome(duty.slot, now) != Outcome::Open);
    ended.fold((0, 0), |(done, due), (_, steps)| (done + steps.succeeded(), due + steps.expected))
}

#[cfg(test)]
mod tests {
    use beacon::api::Validator;

    use super::*;
    use crate::history::{Inclusion, Steps};

    #[test]
    fn a_split_is_an_alarm_that_hides_no_other_one() {
        let shown = |level, is_split| {
            let summary =
                Summary { level, title: "Title".to_owned(), detail: String::new() }.with_split(is_split);
            format!("{}: {}", summary.level, summary.title)
        };
        assert_eq!(shown("good", true), "wrong: The beacon nodes have split");
        assert_eq!([shown("good", false), shown("wrong", true)], ["good: Title", "wrong: Title"]);
    }

    #[test]
    fn the_stages_of_the_validators_add_up_to_all() {
        let validator = |(status, epoch)| Validator {
            index: eth::ValidatorIndex(0),
            pubkey: eth::PublicKeyBytes([1; 48]),
            status,
            balance: 0,
            activation_epoch: Some(eth::Epoch(epoch)),
        };
        let listed = [
            (ValidatorStatus::PendingQueued, 5),
            (ValidatorStatus::PendingQueued, 6),
            (ValidatorStatus::WithdrawalDone, 1),
        ];
        let mut known =
            Known { validators: listed.map(validator).into(), are_validators_told: true, ..Known::default() };
        known.activate(eth::Epoch(5));
        assert_eq!(
            Summary::of(&known, 5, Readiness::Ready, "", Slot(0)).detail,
            "1 of 5 validators are active (1 exited, 1 queued for activation, 2 without a processed deposit: `phalanx deposit check` \
             tells whether one is in the queue)"
        );
    }

    #[test]
    fn only_votes_that_reach_the_chain_earn() {
        let title = |readiness, done, left_out, now| {
            let validator = Validator {
                index: eth::ValidatorIndex(0),
                pubkey: eth::PublicKeyBytes([1; 48]),
                status: ValidatorStatus::ActiveOngoing,
                balance: 0,
                activation_epoch: None,
            };
            let steps = Steps {
                expected: 1,
                done,
                inclusion: Inclusion { left_out, ..Inclusion::default() },
                ..Steps::default()
            };
            let duties = [(duty::Duty::new(Slot(1), DutyKind::Attester), steps)].into();
            Summary::of(
                &Known { duties, validators: vec![validator], ..Known::default() },
                1,
                readiness,
                "",
                Slot(now),
            )
            .title
        };
        assert_eq!(title(Readiness::Ready, 1, 0, 9), "Safe and earning");
        assert_eq!(title(Readiness::Ready, 1, 1, 9), "Missing duties");
        assert_eq!(title(Readiness::Ready, 0, 0, 9), "Missing duties");
        assert_eq!(title(Readiness::Ready, 0, 0, 1), "Waiting for the first attestation");
        assert_eq!(title(Readiness::TooFewPeers, 1, 0, 9), "Not ready");
    }
}
