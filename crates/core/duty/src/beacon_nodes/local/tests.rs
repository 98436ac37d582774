//! When a beacon node has a vote, step by step. An epoch has eight slots.

use eth::{Checkpoint, Fork, Genesis, Preset, Spec, Version};

use super::*;

const MAIN: BeaconNodeId = BeaconNodeId(0);
const FALLBACK: BeaconNodeId = BeaconNodeId(1);

fn with_fallback() -> LocalBeaconNodes {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root::ZERO,
        genesis_fork_version: Version([0; 4]),
    };
    let rules = BeaconRules { roles: vec![Role::Main, Role::Fallback], ..BeaconRules::default() };
    LocalBeaconNodes::new(&rules, &Window::new(Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu)))
}

fn at(slot: u64, ms: i64) -> Time {
    Time(0).plus_ms(slot as i64 * 12_000 + ms)
}

fn data(slot: u64) -> AttestationData {
    let target = Checkpoint { epoch: Epoch(slot / 8), root: Root([1; 32]) };
    AttestationData { slot: Slot(slot), target, ..AttestationData::default() }
}

fn responds(local: &mut LocalBeaconNodes, id: BeaconNodeId, slot: u64, data: Option<AttestationData>) {
    local.note_request(id, Slot(slot), at(slot, 4_000));
    local.note_vote(id, Slot(slot), data, at(slot, 4_010));
}

#[test]
fn a_slow_beacon_node_keeps_its_vote_although_its_signs_of_life_are_more_than_a_slot_apart() {
    let mut local = with_fallback();
    local.note_request(MAIN, Slot(8), at(8, 4_000));
    responds(&mut local, FALLBACK, 8, Some(data(8)));
    local.note_status(MAIN, Some(SyncStatus::default()), at(9, 300));
    assert_eq!(local.confirmed(Epoch(1), at(10, 3_000)), None, "this slot's status is still on its way");
    assert!(local.confirmed(Epoch(1), at(10, 7_000)).is_some(), "it is hung");
}

fn announces(local: &mut LocalBeaconNodes, id: BeaconNodeId, (slot, block): (u64, u8), is_optimistic: bool) {
    let (previous_dependent_root, current_dependent_root) = (Root::ZERO, Root::ZERO);
    let head = Head {
        slot: Slot(slot),
        root: Root([block; 32]),
        previous_dependent_root,
        current_dependent_root,
        is_optimistic,
    };
    local.note_head(id, head, at(slot, 2_000));
}

/// In these slots the main beacon node gives that status and no attestation data, and the fallback has a block and gives data.
fn main_refuses(local: &mut LocalBeaconNodes, slots: std::ops::Range<u64>, head_slot: u64) {
    for slot in slots {
        let status = SyncStatus { head_slot: Slot(head_slot), is_syncing: true, lacks_execution: false };
        local.note_status(MAIN, Some(status), at(slot, 300));
        announces(local, FALLBACK, (slot, slot as u8), false);
        responds(local, MAIN, slot, None);
        responds(
            local,
            FALLBACK,
            slot,
            Some(AttestationData { beacon_block_root: Root([slot as u8; 32]), ..data(slot) }),
        );
    }
}

#[test]
fn errors_hand_the_vote_to_the_fallback_after_a_slot_and_a_half_or_with_a_failed_status() {
    let mut local = with_fallback();
    main_refuses(&mut local, 8..10, 0);
    assert_eq!([9_999, 10_000].map(|ms| local.confirmed(Epoch(1), at(9, ms)).is_some()), [false, true]);
    local.note_status(MAIN, None, at(9, 5_000));
    assert!(local.confirmed(Epoch(1), at(9, 5_000)).is_some());
}

#[test]
fn a_known_vote_on_a_past_epoch_counts_whatever_happens_to_its_beacon_node() {
    let mut local = with_fallback();
    let own = AttestationData { source: Checkpoint { epoch: Epoch(0), root: Root([2; 32]) }, ..data(15) };
    responds(&mut local, MAIN, 15, Some(own));
    main_refuses(&mut local, 15..21, 0);
    assert_eq!(local.confirmed(Epoch(1), at(20, 5_000)), Some(Checkpoints::from(&own)));
}

#[test]
fn after_a_restart_a_refusing_beacon_node_insists_by_an_event_or_a_status_of_its_own_block() {
    for (has_event, head_slot, insists) in
        [(true, 10, true), (false, 10, true), (false, 9, false), (false, 2, false)]
    {
        let mut local = with_fallback();
        main_refuses(&mut local, 8..10, 2);
        if has_event {
            announces(&mut local, MAIN, (10, 110), false);
        }
        main_refuses(&mut local, 11..15, head_slot);
        assert_eq!(local.confirmed(Epoch(1), at(14, 5_000)).is_none(), insists, "{has_event}, {head_slot}");
    }
}

#[test]
fn a_beacon_node_stops_insisting_when_it_joins_the_other_chain_or_its_block_is_two_epochs_old() {
    for joins in [true, false] {
        let mut local = with_fallback();
        announces(&mut local, MAIN, (8, 108), false);
        main_refuses(&mut local, 9..13, 8);
        assert_eq!(local.confirmed(Epoch(1), at(12, 5_000)), None);
        let slot = if joins { 12 } else { 25 };
        main_refuses(&mut local, 13..slot + 1, 8);
        if joins {
            announces(&mut local, MAIN, (12, 12), true);
        }
        assert!(local.confirmed(Epoch(slot / 8), at(slot, 5_000)).is_some(), "{joins}");
    }
}

#[test]
fn one_optimistic_status_does_not_put_the_main_beacon_node_behind_the_fallback() {
    let mut local = with_fallback();
    local.note_status(MAIN, Some(SyncStatus { lacks_execution: true, ..SyncStatus::default() }), at(8, 300));
    responds(&mut local, FALLBACK, 8, Some(data(8)));
    local.review(None, at(8, 9_000));
    assert_eq!(local.confirmed(Epoch(1), at(8, 9_000)), None);
}

#[test]
fn a_beacon_node_lacks_execution_only_if_it_stays_optimistic_but_its_data_is_in_doubt_at_once() {
    let status = |lacks_execution| Some(SyncStatus { lacks_execution, ..SyncStatus::default() });
    for (stays_optimistic, expected) in [(false, Condition::Healthy), (true, Condition::NoExecution)] {
        let mut local = with_fallback();
        for slot in 1..6 {
            local.note_status(MAIN, status(stays_optimistic), at(slot, 300));
            responds(&mut local, MAIN, slot, Some(data(slot)));
            local.note_status(MAIN, status(true), at(slot, 6_300));
            local.review(None, at(slot, 9_000));
        }

        let main = local.get(MAIN).expect("it is configured");
        assert_eq!(main.steady.condition, expected);
        assert!(main.may_lack_verdict_on(Root([9; 32])));
    }
}

#[test]
fn an_optimistic_event_puts_attestation_data_in_doubt_until_the_next_good_status() {
    let mut local = with_fallback();
    announces(&mut local, MAIN, (7, 7), false);
    announces(&mut local, MAIN, (8, 8), true);
    assert_eq!(
        [7, 8, 9].map(|block| local.may_lack_verdict_on(MAIN, Root([block; 32]))),
        [false, true, true]
    );
    local.note_status(MAIN, Some(SyncStatus::default()), at(9, 300));
    assert!(!local.may_lack_verdict_on(MAIN, Root([8; 32])));
}

#[test]
fn data_of_another_slot_or_with_a_source_in_its_own_epoch_is_no_vote() {
    let right = data(15);
    for wrong in [
        data(14),
        AttestationData { target: data(16).target, ..right },
        AttestationData { source: right.target, ..right },
    ] {
        let mut local = with_fallback();
        responds(&mut local, MAIN, 15, Some(wrong));
        assert_eq!(local.report(at(15, 5_000)).endpoints[0].checkpoints, None, "{wrong:?}");
    }
}

#[test]
fn an_optimistic_head_is_followed_once_no_beacon_node_is_left_to_verify_it() {
    let mut local = with_fallback();
    [MAIN, FALLBACK].into_iter().for_each(|id| announces(&mut local, id, (7, 7), false));
    let followed_after = |id| {
        announces(&mut local, id, (8, 8), true);
        local.followed.map(|(_, head)| head.slot.0)
    };
    assert_eq!([MAIN, FALLBACK].map(followed_after), [Some(7), Some(8)]);
}

#[test]
fn the_errors_of_one_slot_do_not_end_the_wait_for_a_slow_response_in_the_next() {
    let mut local = with_fallback();
    responds(&mut local, MAIN, 7, None);
    local.note_request(MAIN, Slot(8), at(8, 4_000));
    responds(&mut local, FALLBACK, 8, Some(data(8)));
    assert_eq!(local.confirmed(Epoch(1), at(8, 11_000)), None);
}

#[test]
fn a_beacon_node_that_announces_a_phantom_before_each_real_block_is_not_followed() {
    let mut local = with_fallback();
    let mut first_followed = Vec::new();
    for slot in 1..9 {
        announces(&mut local, MAIN, (slot, 100 + slot as u8), false);
        first_followed.extend(local.followed.map(|(_, head)| head.root.0[0]));
        for id in [MAIN, FALLBACK] {
            announces(&mut local, id, (slot, slot as u8), false);
            let served = AttestationData { beacon_block_root: Root([slot as u8; 32]), ..data(slot) };
            responds(&mut local, id, slot, Some(served));
        }
        local.review(None, at(slot, 9_000));
    }
    assert_eq!(first_followed, [101, 1, 2, 3, 4, 5, 6, 7], "only its first phantom is followed");
    assert_eq!(local.ranking().preferred, [FALLBACK]);
}

#[test]
fn the_head_that_a_beacon_node_has_stated_is_forgotten_when_it_goes_down() {
    let mut local = with_fallback();
    local.note_status(MAIN, Some(SyncStatus { head_slot: Slot(9), ..SyncStatus::default() }), at(9, 0));
    assert_eq!(local.stated_head_slot(), Some(Slot(9)));
    local.note_status(MAIN, None, at(10, 0));
    assert_eq!(local.stated_head_slot(), None);
}
