//! Numbers and names of duties, on which the wire, dashboards and recordings rely.

use duty::{Duty, DutyFault, DutyKind, Reason};
use eth::Slot;

#[test]
fn kinds_keep_their_numbers_and_names() {
    let kinds = [
        (1, "proposer"),
        (2, "attester"),
        (3, "signature"),
        (4, "exit"),
        (6, "builder_registration"),
        (7, "randao"),
        (8, "prepare_aggregator"),
        (9, "aggregator"),
        (10, "sync_message"),
        (11, "prepare_sync_contribution"),
        (12, "sync_contribution"),
        (13, "info_sync"),
        (14, "payload_attestation"),
        (15, "proposer_preferences"),
        (16, "execution_payload_envelope"),
        (17, "builder_preferences"),
    ];
    for (number, name) in kinds {
        let kind = DutyKind::from_number(number).expect("a known kind");
        assert_eq!((i64::from(kind.number()), kind.to_string().as_str()), (number, name));
    }
    for number in [-1, 0, 5, 18] {
        assert_eq!(DutyKind::from_number(number), None);
    }
    let duty = Duty::new(Slot(7), DutyKind::Attester);
    assert_eq!(duty.to_string(), "7/attester");
    assert_eq!(duty.leader_offset(), 9, "slot plus kind: all nodes must name the same leader");
}

#[test]
fn steps_keep_their_names() {
    let stopped = [
        (Reason::DutiesUnknown, "schedule"),
        (Reason::SelectionsMissing, "select"),
        (Reason::BeaconNodeSilent, "fetch"),
        (Reason::Undecided, "agree"),
        (Reason::LedgerRefused, "permit"),
        (Reason::ValidatorClientSilent, "sign"),
        (Reason::PartialsMissing, "exchange"),
        (Reason::PublicationFailed, "publish"),
    ];
    for (reason, name) in stopped {
        assert_eq!(reason.step().name(), name);
    }
}

#[test]
fn what_can_be_slashed_is_agreed_on_and_goes_through_the_ledger() {
    let names = |holds: fn(DutyKind) -> bool| {
        let kinds = DutyKind::ALL.into_iter().filter(|kind| holds(*kind));
        kinds.map(DutyKind::name).collect::<Vec<_>>()
    };
    assert_eq!(names(DutyKind::is_slashable), ["proposer", "attester"]);
    let agreed =
        ["proposer", "attester", "aggregator", "sync_contribution", "info_sync", "payload_attestation"];
    assert_eq!(names(DutyKind::has_consensus), agreed);
    assert_eq!(names(|kind| !kind.is_signed()), ["signature", "builder_registration", "info_sync"]);
}

#[test]
fn a_reason_is_shown_with_its_code_and_a_fault_with_what_was_done() {
    let reason = Reason::Undecided;
    assert_eq!(reason.to_string(), format!("{}: {}", reason.code(), reason.text()));
    assert_eq!(DutyFault::WrongPartial.to_string(), "sent an invalid partial signature");
}
