//! Identifies missing proposer preferences as the root cause of a missed block under Gloas.
//!
//! A beacon node learns the fee recipient from these preferences. Without them, it builds a block that does not pay the cluster's fee
//! recipient, even though no setting is wrong.

use duty::{Duty, DutyKind, EngineEvent, Reason};
use eth::Slot;

/// Corrects the reason that `event` gives for a missed block. If `lacks_preferences` is true for the block's slot, `WrongFeeRecipient`
/// becomes `NoPreferences`, because the missing proposer preferences are the real cause.
pub fn without_preferences(mut event: EngineEvent, lacks_preferences: impl Fn(Slot) -> bool) -> EngineEvent {
    let cause = |duty: Duty, reason: Reason| {
        let is_of_block = matches!(duty.kind, DutyKind::Proposer | DutyKind::Payload);
        if is_of_block && reason == Reason::WrongFeeRecipient && lacks_preferences(duty.slot) {
            Reason::NoPreferences
        } else {
            reason
        }
    };
    match &mut event {
        EngineEvent::Over(report) => report.missed = report.missed.map(|reason| cause(report.duty, reason)),
        EngineEvent::Closed(tally) => {
            tally.missed = tally.missed.iter().map(|reason| cause(tally.duty, *reason)).collect()
        }
        EngineEvent::ValueRefused { duty, reason, .. } => *reason = cause(*duty, *reason),
        _ => {}
    }
    event
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_block_without_preferences_is_not_blamed_on_its_fee_recipient() {
        for (slot, kind, reason, expected) in [
            (5, DutyKind::Proposer, Reason::WrongFeeRecipient, Reason::NoPreferences),
            (6, DutyKind::Proposer, Reason::WrongFeeRecipient, Reason::WrongFeeRecipient),
            (5, DutyKind::Proposer, Reason::Undecided, Reason::Undecided),
            (5, DutyKind::ProposerPreferences, Reason::WrongFeeRecipient, Reason::WrongFeeRecipient),
        ] {
            let duty = Duty::new(Slot(slot), kind);
            let closed = |reason| {
                EngineEvent::Closed(duty::Tally {
                    duty,
                    expected: 1,
                    done: 0,
                    missed: [reason].into(),
                    partials: Vec::new(),
                })
            };
            assert_eq!(without_preferences(closed(reason), |slot| slot == Slot(5)), closed(expected));
        }
    }
}
