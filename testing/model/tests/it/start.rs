//! A node that starts with an old ledger.

use eth::{Epoch, Slot};
use model::{
    EPOCH, StartMessage as Message, StartMistake, StartProperty, StartScope, explore_start,
    may_sign_after_start,
};
use slashing::{PreviousSignatures, Signable};

fn scope(has_faults: bool, wrong_clock: i8) -> StartScope {
    StartScope { has_faults, wrong_clock, mistake: None }
}

#[test]
fn a_node_with_an_old_ledger_signs_nothing_slashable_and_is_not_silent_for_long() {
    for (has_faults, wrong_clock) in [(true, -3), (true, 3), (false, -3), (false, 3)] {
        let report = explore_start(&scope(has_faults, wrong_clock));
        assert!(report.counterexample.is_none(), "{has_faults}, {wrong_clock}: {:?}", report.counterexample);
        assert!(report.states > 1_000, "{} states", report.states);
    }
}

#[test]
fn each_wrong_rule_is_found() {
    use StartMistake::*;
    use StartProperty::*;
    for (mistake, wrong_clock, property) in [
        (NothingAhead, 0, NothingSlashable),
        (SameEpoch, 0, NothingSlashable),
        (AnySource, 0, NothingSlashable),
        (JustifiedSource, 0, NothingSlashable),
        (OwnClock, -3, NothingSlashable),
        (OwnClock, 3, NotSilenced),
        (StoredSource, 0, NoNeedlessSilence),
        (NothingStored, 0, CoveredOnDisk),
        (NothingStoredAfterWaiting, 0, NothingSlashable),
        (OneResponse, 0, NothingSlashable),
        (RestoredPeer, 0, NothingSlashable),
        (HalfTheTruth, 0, NothingSlashable),
        (NoWaitWithoutFaults, 0, NothingSlashable),
    ] {
        let has_faults = mistake != NoWaitWithoutFaults;
        let report = explore_start(&StartScope { mistake: Some(mistake), ..scope(has_faults, wrong_clock) });
        let found = report.counterexample.unwrap_or_else(|| panic!("{mistake:?} breaks nothing"));
        assert_eq!(found.0, property, "{mistake:?}: {:?}", found.1);
    }
}

/// The rule of the core is the model's.
#[test]
fn the_core_signs_after_a_start_what_the_model_does() {
    for began in 0..8 {
        let previous = PreviousSignatures::by(Slot(began.into()), EPOCH.into());
        let votes =
            (0..7).flat_map(|target| (0..=target).map(move |source| Message::Vote { source, target }));
        for message in votes.chain((0..12).map(|slot| Message::Block { slot })) {
            let what = match message {
                Message::Vote { source, target } => {
                    Signable::Attestation { source: Epoch(source.into()), target: Epoch(target.into()) }
                }
                Message::Block { slot } => Signable::Block { slot: Slot(slot.into()) },
            };
            assert_eq!(previous.allow(what), may_sign_after_start(began, message), "{began}: {message:?}");
        }
    }
}
