//! When a failure begins and ends, and how it is stored.

use super::*;

const BLOCK: Work = Work::Duty(DutyKind::Proposer);

fn fail(attempts: &mut Attempts, work: Work, slot: u64) {
    attempts.note(Component::ValidatorClient, work, Slot(slot), Some(Fault::Unsigned));
}

fn failed_slots(attempts: &Attempts) -> Vec<u64> {
    attempts.failures().map(|attempt| attempt.slot.0).collect()
}

#[test]
fn only_a_later_success_of_the_same_component_at_the_same_work_ends_a_failure() {
    let mut attempts = Attempts::default();
    fail(&mut attempts, BLOCK, 5);
    attempts.note(Component::ValidatorClient, BLOCK, Slot(4), None);
    attempts.note(Component::Cluster, BLOCK, Slot(6), None);
    attempts.note(Component::ValidatorClient, Work::Duty(DutyKind::Payload), Slot(6), None);
    assert_eq!(failed_slots(&attempts), [5]);

    attempts.note(Component::ValidatorClient, BLOCK, Slot(7), None);
    fail(&mut attempts, BLOCK, 5);
    assert_eq!(attempts.failures().count(), 0);
}

#[test]
fn a_dismissal_holds_for_one_failure() {
    let mut attempts = Attempts::default();
    fail(&mut attempts, BLOCK, 5);
    attempts.dismiss(|attempt| attempt.slot == Slot(5));
    fail(&mut attempts, BLOCK, 5);
    assert_eq!((attempts.failures().count(), attempts.repaired_slot()), (0, Some(Slot(5))));

    fail(&mut attempts, BLOCK, 9);
    assert_eq!((failed_slots(&attempts), attempts.repaired_slot()), (vec![9], None));
}

#[test]
fn aggregates_count_from_the_third_loss_in_a_row_however_far_apart() {
    let mut attempts = Attempts::default();
    for slot in [1_000, 1_000, 2_000] {
        fail(&mut attempts, Work::Duty(DutyKind::Aggregator), slot);
    }
    assert_eq!(attempts.failures().count(), 0);

    fail(&mut attempts, Work::Duty(DutyKind::Aggregator), 3_000);
    assert_eq!(failed_slots(&attempts), [3_000]);
}

#[test]
fn removed_components_make_room_and_displace_no_failure() {
    let mut attempts = Attempts::default();
    fail(&mut attempts, BLOCK, 1);
    for number in 0..MOST_ATTEMPTS + 10 {
        attempts.note(Component::Peer(number.to_string()), BLOCK, Slot(2), None);
    }
    assert_eq!((attempts.all().len(), failed_slots(&attempts)), (MOST_ATTEMPTS, vec![1]));
}

#[test]
fn the_stored_attempts_of_0_7_0_open_whole_except_those_of_the_future() {
    let sample: serde_json::Value = serde_json::from_str(include_str!("attempts-0.7.0.json")).expect("JSON");
    let stored = Vec::<Attempt>::deserialize(&sample).expect("attempts");
    // A signer's refusal now names its fork.
    let written = serde_json::to_string(&stored).expect("JSON").replace(r#"],"gloas"]"#, "]]");
    assert_eq!(serde_json::from_str::<serde_json::Value>(&written).expect("JSON"), sample);

    assert_eq!(failed_slots(&Attempts::restore(stored.clone(), Slot(9))), [1, 2, 3, 4, 5, 6, 7]);
    assert_eq!(failed_slots(&Attempts::restore(stored, Slot(2))), [1, 2]);
}

#[test]
fn a_failed_publication_keeps_its_stored_format() {
    let sample = serde_json::json!([{
        "party": { "beacon_node": "a" }, "work": { "publishing": "proposer" }, "slot": "8",
        "fault": { "publishing": { "status": 413 } }, "failures_before": 0, "is_dismissed": false,
    }]);
    let mut attempts = Attempts::default();
    let fault = Fault::Publishing { status: Some(413) };
    attempts.note(
        Component::BeaconNode("a".to_owned()),
        Work::Publishing(DutyKind::Proposer),
        Slot(8),
        Some(fault),
    );

    assert_eq!(serde_json::to_value(attempts.all()).expect("JSON"), sample);
    assert_eq!(Vec::<Attempt>::deserialize(&sample).expect("attempts"), attempts.all());
}
