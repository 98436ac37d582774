//! The one-off alerts about a block and its fees.

use cluster::words::eth_cut;
use diagnosis::facts::Tally;
use diagnosis::findings::remembered;
use diagnosis::losses::{cause, lost_at_relay};
use diagnosis::status::{Level, Subject};
use diagnosis::words::sentence;
use diagnosis::{BlockSteps, Facts};
use duty::{DutyKind, Reason};
use earnings::{Fee, FeeOutcome, PaidDuty, Proposal, Summary};
use eth::Slot;

use super::Sources;
use crate::alerts::message::{Alert, State, inert};

/// The number of slots from a missed block's slot until the alert about it. A block that was published can look missed if the local beacon
/// node lags, and detecting that lag can take this long.
const BLOCK_DOUBT_SLOTS: u64 = 5;

/// Returns the help text for a missed block: the cause and next step of each failure in that slot. The advice to acknowledge the failures
/// with `phalanx status --dismiss` appears only once, at the end.
fn help_for_block(slot: Slot, facts: &Facts) -> Option<String> {
    let mut failures = remembered(facts);
    failures.retain(|finding| finding.failed_slot == Some(slot));
    if failures.first()?.key != Subject::Loss(DutyKind::Proposer) {
        return None;
    }

    let last = failures.pop()?;
    let earlier = failures
        .iter()
        .map(|finding| format!("{} {} ", finding.cause, sentence(&finding.action.to_string())));
    Some(earlier.chain([last.help]).collect())
}

fn block(slot: u64, is_missed: bool, details: String) -> Alert {
    let (outcome, level) = if is_missed { ("missed", Level::Poor) } else { ("proposed", Level::Good) };
    let title = format!("Block {outcome} in slot {slot}");
    Alert { key: format!("block/{slot}/{outcome}"), state: State::Event, level, title, help: details }
}

pub(super) fn lost_fee(fee: &Fee) -> Option<(u64, Alert)> {
    let (level, what) = match fee.outcome {
        FeeOutcome::Paid | FeeOutcome::Unknown => return None,
        FeeOutcome::Underpaid => (Level::Poor, "paid less than expected"),
        FeeOutcome::Missing => (Level::Poor, "paid no fees"),
        FeeOutcome::Diverted => (Level::Wrong, "did not pay the fee recipient"),
    };
    let text = Fee { leader: fee.leader.as_deref().map(inert), ..fee.clone() }.text();
    let mut alert = Alert {
        key: format!("fee/{}", fee.slot),
        state: State::Event,
        level,
        title: format!("The block in slot {} {what}", fee.slot),
        help: format!("{text} {}", fee.advice()),
    };
    if fee.is_promise_broken()
        && let Some(builder) = &fee.builder
    {
        alert.title = format!("Builder {builder} did not pay what it promised for slot {}", fee.slot);
        // An honest builder withholds its payload if the block is late, so a missing payload proves no bad faith.
        if fee.is_trust_broken() && fee.outcome == FeeOutcome::Underpaid {
            alert.level = Level::Wrong;
        }
    }
    Some((fee.time, alert))
}

pub(super) fn paid_blocks(summary: &Summary, facts: &Facts) -> Vec<(u64, Alert)> {
    let alert = |proposal: &Proposal| {
        let eth = |gwei| eth_cut(gwei, 4);
        let mut details = Vec::new();
        let loss =
            summary.losses.iter().find(|loss| loss.duty == PaidDuty::Block && loss.slot == proposal.slot);
        if proposal.is_missed {
            let in_outage =
                facts.blocks.iter().find(|block| block.slot.0 == proposal.slot && block.is_in_outage);
            let is_left_to_relay = proposal.steps.as_ref().is_some_and(BlockSteps::is_left_to_relay);
            let why = (in_outage.and_then(|tally| cause(tally, DutyKind::Proposer)))
                .or_else(|| help_for_block(Slot(proposal.slot), facts))
                .or_else(|| is_left_to_relay.then(lost_at_relay))
                .or_else(|| loss.map(|loss| sentence(earnings::reason_text(&loss.reason))));
            details.extend(why);
        }
        details.extend(
            proposal
                .consensus_gwei
                .map(|gwei| format!("Validator {} earned {} ETH.", proposal.validator, eth(gwei))),
        );
        let about = if proposal.is_execution_estimated { "an estimated " } else { "" };
        let fees = proposal.execution_gwei.filter(|_| !proposal.is_missed);
        details
            .extend(fees.map(|gwei| format!("The fee recipient should receive {about}{} ETH.", eth(gwei))));
        (proposal.time, block(proposal.slot, proposal.is_missed, details.join(" ")))
    };
    summary.proposals.iter().map(alert).collect()
}

/// Builds the "Block proposed" or "Block missed" alert from this node's own record of the duty. Returns the alert with the slot's start as
/// a Unix time, or `None` if there is nothing to report yet.
///
/// A missed block is reported once its cause is known and `BLOCK_DOUBT_SLOTS` have passed, because a lagging beacon node can make a block
/// look missed.
///
/// A proposed block is normally reported by `paid_blocks`, once its reward is known. In case the reward never arrives, this function
/// reports the block after the following epoch has ended. Both alerts have the same identifier, so only one is sent.
pub(super) fn seen_block(tally: &Tally, Sources { facts, spec, slot, .. }: &Sources) -> Option<(u64, Alert)> {
    let is_missed = tally.succeeded < tally.expected;
    let details = match is_missed {
        true if tally.is_unknown || tally.reason == Some(Reason::StartedLate) => return None,
        true if slot.0 < tally.slot.0 + BLOCK_DOUBT_SLOTS => return None,
        true if tally.is_in_outage => cause(tally, DutyKind::Proposer).unwrap_or_default(),
        true => {
            let cause = cause(tally, DutyKind::Proposer)?;
            format!(
                "{} Run `phalanx replay --missed` to see each step.",
                help_for_block(tally.slot, facts).unwrap_or(cause)
            )
        }
        false if spec.epoch_of(*slot).0 < spec.epoch_of(tally.slot).0 + 2 => return None,
        false => "The beacon node did not report the reward.".to_owned(),
    };
    let time = spec.genesis.genesis_time + tally.slot.0 * spec.slot_duration_ms / 1_000;
    Some((time, block(tally.slot.0, is_missed, details)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_diverted_fee_is_an_alert_that_names_the_leader_and_a_paid_one_is_none() {
        let paid = Fee {
            slot: 7,
            outcome: FeeOutcome::Paid,
            leader: Some("operator 2".to_owned()),
            ..Fee::default()
        };
        assert!(lost_fee(&paid).is_none());
        let (_, alert) = lost_fee(&Fee { outcome: FeeOutcome::Diverted, ..paid }).expect("an alert");
        assert_eq!((&*alert.key, alert.level), ("fee/7", Level::Wrong));
        assert!(alert.help.contains("The block was chosen by operator 2."), "{}", alert.help);
    }

    #[test]
    fn a_broken_promise_is_an_alert_that_names_the_builder_and_the_fix() {
        for (outcome, paid_gwei, level) in [
            (FeeOutcome::Underpaid, 29, Level::Wrong),
            (FeeOutcome::Underpaid, 30, Level::Poor),
            (FeeOutcome::Missing, 0, Level::Poor),
        ] {
            let fee = Fee {
                slot: 7,
                outcome,
                builder: Some("relay.example".to_owned()),
                promised_gwei: Some(50),
                trusted_gwei: Some(30),
                promise_paid_gwei: Some(paid_gwei),
                ..Fee::default()
            };
            let (_, alert) = lost_fee(&fee).expect("an alert");
            assert_eq!((&*alert.key, alert.level), ("fee/7", level));
            assert_eq!(alert.title, "Builder relay.example did not pay what it promised for slot 7");
            assert!(alert.help.contains("`phalanx suggest builders` to lower your trust"), "{}", alert.help);
        }
    }
}
