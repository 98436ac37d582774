//! What the schedule keeps and forgets.

use std::collections::BTreeSet;

use eth::{Fork, Genesis, NewerFork, Preset, PublicKeyBytes, Spec, SubcommitteeIndex, Version};

use super::*;

const KEY: PublicKeyBytes = PublicKeyBytes([1; 48]);

fn window() -> Window {
    window_of(Fork::Fulu)
}

fn window_of(fork: Fork) -> Window {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root::ZERO,
        genesis_fork_version: Version([0; 4]),
    };
    Window::new(Spec::local(Preset::Minimal, genesis, 12_000, fork))
}

fn at(slot: u64, milliseconds: i64) -> Time {
    window().slot_start(Slot(slot)).plus_ms(milliseconds)
}

/// One validator that attests in every one of these slots and proposes in none.
fn duties(epoch: u64, root: u8, slots: &[u64]) -> EpochDuties {
    let duty = |slot: &u64| AttesterDuty { pubkey: KEY, slot: Slot(*slot), ..AttesterDuty::default() };
    EpochDuties {
        epoch: Epoch(epoch),
        attester_dependent_root: Root([root; 32]),
        attesters: slots.iter().map(duty).collect(),
        proposer_dependent_root: Root([root; 32]),
        proposers: vec![],
        sync_members: vec![],
        payload_committee: vec![],
        validators: BTreeMap::new(),
        unknown: BTreeSet::new(),
    }
}

fn head(slot: u64, previous: u8) -> Head {
    let root = |byte| Root([byte; 32]);
    Head {
        slot: Slot(slot),
        root: root(9),
        previous_dependent_root: root(previous),
        current_dependent_root: Root::ZERO,
        is_optimistic: false,
    }
}

fn attesting(slot: u64) -> Duty {
    Duty::new(Slot(slot), DutyKind::Attester)
}

fn aggregating(slot: u64) -> Duty {
    Duty::new(Slot(slot), DutyKind::Aggregator)
}

#[test]
fn an_ailing_beacon_node_names_the_right_validators_until_it_lacks_a_block_that_seeds_the_shuffling() {
    for (head_slot, stated, is_lagging) in
        [(14, Some(23), true), (15, Some(15), false), (23, Some(14), true), (23, None, true)]
    {
        let (window, mut schedule) = (window_of(Fork::Fulu), Schedule::default());
        schedule.set_head(&window, head(head_slot, 0));
        schedule.resolve(&window, at(24, 0), duties(3, 1, &[24]));
        schedule.note_unhealthy_source(&window, Epoch(3), stated.map(Slot));
        let attesters_lag = |schedule: &Schedule| {
            [25, 26].map(|slot| schedule.is_from_lagging_node(&window, attesting(slot)))
        };
        assert_eq!(attesters_lag(&schedule), [is_lagging; 2]);
        // Duties that have begun stay the wrong ones when the right ones arrive, and a later miss has its own reason.
        schedule.resolve(&window, at(25, 0), duties(3, 2, &[25]));
        assert_eq!(attesters_lag(&schedule), [is_lagging, false]);
        let lags = |kind| schedule.is_from_lagging_node(&window, Duty::new(Slot(24), kind));
        let kinds = [DutyKind::Attester, DutyKind::Proposer, DutyKind::SyncMessage, DutyKind::Exit];
        assert_eq!(kinds.map(lags), [is_lagging, is_lagging, false, false], "head in slot {head_slot}");
    }
}

#[test]
fn a_head_that_confirms_the_duties_of_an_ailing_beacon_node_ends_the_doubt() {
    for (dependent_root, is_lagging) in [(1, false), (2, true)] {
        let (window, mut schedule) = (window_of(Fork::Fulu), Schedule::default());
        schedule.resolve(&window, at(24, 0), duties(3, 1, &[26]));
        schedule.note_unhealthy_source(&window, Epoch(3), None);
        schedule.set_head(&window, head(25, dependent_root));
        assert_eq!(schedule.is_from_lagging_node(&window, attesting(26)), is_lagging);
    }
}

#[test]
fn only_the_slots_in_which_wrong_duties_counted_stay_in_doubt() {
    let without_proposers = BTreeSet::from([DutyKind::Proposer]);
    for (first_root, unknown, slots) in [
        (2, BTreeSet::new(), &[25, 26, 27, 28][..]),
        (2, without_proposers, &[25, 26, 27, 28]),
        (1, BTreeSet::new(), &[]),
    ] {
        let (window, mut schedule) = (window_of(Fork::Fulu), Schedule::default());
        schedule.resolve(&window, at(24, 0), duties(3, 1, &[]));
        // The beacon node restarts in slot 26. In slot 28 it has caught up, which the node learns only from the next head.
        for (slot, reported) in
            [(26, duties(3, first_root, &[])), (28, EpochDuties { unknown, ..duties(3, 1, &[]) })]
        {
            schedule.resolve(&window, at(slot, 0), reported);
            schedule.note_unhealthy_source(&window, Epoch(3), None);
        }
        schedule.set_head(&window, head(29, 1));
        let in_doubt = (24..32).filter(|slot| schedule.is_from_lagging_node(&window, attesting(*slot)));
        assert_eq!(in_doubt.collect::<Vec<_>>(), slots);
    }
}

/// Preferences for the next epoch are signed during the whole epoch before, by the proposers it has by then.
#[test]
fn without_head_events_the_next_epoch_of_gloas_is_requested_again() {
    let (window, mut schedule) = (window_of(Fork::Gloas), Schedule::default());
    for epoch in [1, 2] {
        schedule.resolve(&window, at(8, 100), duties(epoch, 1, &[8 * epoch]));
    }
    assert_eq!(schedule.wanted(&window, at(9, 0)), []);
    assert_eq!(schedule.wanted(&window, at(10, 0)), [Epoch(1)]);
    assert_eq!(schedule.wanted(&window, at(10, 10_000)), [Epoch(2)]);
}

#[test]
fn the_request_for_the_next_epoch_keeps_away_from_proposals() {
    let cases: [(Fork, u64, &[u64], Time); 8] = [
        (Fork::Gloas, 8, &[], at(8, 10_000)),
        (Fork::Gloas, 8, &[8], at(8, 10_000)),
        (Fork::Gloas, 8, &[8, 9, 10], at(10, 10_000)),
        (Fork::Gloas, 8, &[8, 9, 10, 11, 12, 13, 14, 15], at(8, 10_000)),
        (Fork::Gloas, 14, &[], at(14, 0)),
        (Fork::Gloas, 15, &[15], at(15, 0)),
        (Fork::Fulu, 8, &[], at(14, 0)),
        (Fork::Fulu, 8, &[14], at(14, 4_000)),
    ];
    for (fork, start, proposals, expected) in cases {
        let window = window_of(fork);
        let proposers = proposals.iter().map(|slot| ProposerSlot {
            slot: Slot(*slot),
            key: GroupKey(KEY),
            validator: ValidatorIndex(3),
        });
        let mut now = at(start, 0);
        let mut schedule = Schedule::default();
        schedule.resolve(&window, now, EpochDuties { proposers: proposers.collect(), ..duties(1, 1, &[]) });

        while !schedule.wanted(&window, now).contains(&Epoch(2)) {
            now = schedule.next_event(&window, now);
        }
        assert_eq!(now, expected, "{fork} with proposals in {proposals:?}");
    }
}

#[test]
fn the_next_proposers_of_gloas_are_requested_until_just_before_their_epoch() {
    for (fork, is_repeated) in [(Fork::Gloas, true), (Fork::Fulu, false)] {
        let window = window_of(fork);
        let mut schedule = Schedule::default();
        let mut requested_ms = Vec::new();
        for ms in (0..12_000).step_by(50) {
            if schedule.wanted(&window, at(15, ms)).contains(&Epoch(2)) {
                requested_ms.push(ms);
                schedule.resolve(
                    &window,
                    at(15, ms),
                    EpochDuties { unknown: [DutyKind::Proposer].into(), ..duties(2, 1, &[]) },
                );
            }
        }
        assert_eq!(
            requested_ms.iter().any(|ms| (11_000..11_500).contains(ms)),
            is_repeated,
            "{requested_ms:?}"
        );
        assert!(requested_ms.len() <= 16, "{requested_ms:?}");
    }
}

#[test]
fn duties_only_grow_while_their_dependent_root_stands() {
    let (slot, key, validator) = (Slot(9), GroupKey(KEY), ValidatorIndex(0));
    let whole = EpochDuties {
        proposers: vec![ProposerSlot { slot, key, validator }],
        sync_members: vec![SyncMember { key, validator, subcommittees: Default::default() }],
        payload_committee: vec![PayloadMember { slot, key, validator }],
        ..duties(1, 1, &[9])
    };
    let mut schedule = Schedule::default();
    schedule.resolve(&window(), at(6, 0), whole.clone());
    schedule.resolve(&window(), at(8, 0), duties(1, 1, &[]));

    for (root, expected) in [(1, whole), (2, duties(1, 2, &[]))] {
        let mut response = duties(1, root, &[]);
        schedule.add_omitted(&mut response);
        assert_eq!(response, expected);
    }
}

#[test]
fn an_epoch_is_requested_once_a_slot_until_it_is_known() {
    let (window, mut schedule) = (window(), Schedule::default());
    assert_eq!(schedule.wanted(&window, at(8, 0)), [Epoch(1)]);
    assert_eq!(schedule.wanted(&window, at(8, 1)), [], "whatever became of the question");
    assert_eq!(schedule.wanted(&window, at(9, 0)), [Epoch(1)]);
    schedule.resolve(&window, at(9, 1), duties(1, 1, &[]));
    assert_eq!(schedule.wanted(&window, at(10, 0)), []);
    schedule.set_head(&window, head(13, 1));
    assert_eq!(schedule.wanted(&window, at(14, 0)), [Epoch(2)], "the next one is asked for ahead");
    schedule.resolve(&window, at(14, 1), duties(2, 1, &[]));
    assert_eq!(schedule.wanted(&window, at(16, 0)), [Epoch(2)], "and again once it has begun");
}

#[test]
fn without_head_updates_an_epoch_is_requested_again_every_other_slot() {
    let (window, mut schedule) = (window(), Schedule::default());
    schedule.resolve(&window, at(8, 0), duties(1, 1, &[]));
    assert_eq!(schedule.wanted(&window, at(9, 0)), []);
    assert_eq!(schedule.wanted(&window, at(10, 0)), [Epoch(1)], "nobody would tell of a reorganisation");
    schedule.resolve(&window, at(10, 1), duties(1, 1, &[]));
    assert_eq!(schedule.wanted(&window, at(11, 0)), []);
    schedule.set_head(&window, head(11, 1));
    assert_eq!(schedule.wanted(&window, at(12, 0)), []);
    assert_eq!(schedule.wanted(&window, at(13, 0)), [Epoch(1)]);
}

#[test]
fn before_genesis_an_epoch_is_requested_once_a_slot_too() {
    let (window, mut schedule) = (window(), Schedule::default());
    assert_eq!(schedule.wanted(&window, at(0, -20_000)), [Epoch(0)]);
    assert_eq!(schedule.wanted(&window, at(0, -19_999)), []);
    assert_eq!(schedule.wanted(&window, at(0, -11_999)), [Epoch(0)]);
}

#[test]
fn another_dependent_root_is_another_epoch() {
    let (window, mut schedule) = (window(), Schedule::default());
    schedule.wanted(&window, at(8, 0));
    schedule.resolve(&window, at(8, 1), duties(1, 1, &[8, 12]));
    schedule.set_head(&window, head(8, 1));
    assert_eq!(schedule.wanted(&window, at(8, 2)), []);
    schedule.set_head(&window, head(8, 0));
    assert_eq!(schedule.wanted(&window, at(8, 2)), [], "a beacon node that does not tell, tells nothing");
    schedule.set_head(&window, head(8, 2));
    assert_eq!(schedule.wanted(&window, at(8, 3)), [Epoch(1)], "at once");
    schedule.set_head(&window, head(8, 2));
    assert_eq!(schedule.wanted(&window, at(8, 4)), [], "and once");
    assert!(schedule.knows(&window, attesting(12)), "the old duties stay until the new ones are here");
    schedule.resolve(&window, at(8, 5), duties(1, 2, &[13]));
    assert_eq!(schedule.attesters(&window, Slot(12)).map(BTreeMap::len), Some(0));
    assert_eq!(schedule.attesters(&window, Slot(13)).map(BTreeMap::len), Some(1));
}

#[test]
fn a_kind_of_duties_that_is_not_returned_is_requested_in_each_slot_and_costs_no_other() {
    let (window, mut schedule) = (window(), Schedule::default());
    let signing = |slot| Duty::new(Slot(slot), DutyKind::SyncMessage);
    let member = SyncMember {
        key: GroupKey(KEY),
        validator: ValidatorIndex(0),
        subcommittees: [SubcommitteeIndex(0)].into(),
    };
    let without = |kind, duties| EpochDuties { unknown: [kind].into(), ..duties };
    schedule.wanted(&window, at(8, 0));
    schedule.resolve(&window, at(8, 1), without(DutyKind::SyncMessage, duties(1, 1, &[9, 10])));
    schedule.set_head(&window, head(8, 1));
    assert!(schedule.knows(&window, attesting(9)) && !schedule.knows(&window, signing(9)));
    assert_eq!(schedule.wanted(&window, at(8, 2)), []);
    assert_eq!(schedule.wanted(&window, at(9, 0)), [Epoch(1)]);
    let with_member = EpochDuties { sync_members: vec![member], ..duties(1, 1, &[]) };
    schedule.resolve(&window, at(9, 1), without(DutyKind::Attester, with_member));
    assert!(schedule.knows(&window, signing(9)));
    assert_eq!(schedule.begin(&window, at(9, 4_000)), [attesting(9), signing(9)], "what was told stays");
    assert_eq!(schedule.wanted(&window, at(10, 0)), [Epoch(1)]);
    schedule.set_head(&window, head(10, 1));
    schedule.resolve(&window, at(10, 1), duties(1, 1, &[]));
    assert_eq!(schedule.wanted(&window, at(11, 0)), [], "all is told");
    assert_eq!(
        schedule.attesters(&window, Slot(10)).map(BTreeMap::len),
        Some(1),
        "the dependent root stands"
    );
}

#[test]
fn proposers_depend_on_either_root_of_a_head() {
    let (window, mut schedule) = (window(), Schedule::default());
    let (previous, current) = (Root([1; 32]), Root([2; 32]));
    let head = |previous, current| Head {
        previous_dependent_root: previous,
        current_dependent_root: current,
        ..head(8, 1)
    };
    // The second version of the endpoint names the older of the two, the first version the younger one.
    for root in [previous, current] {
        let reported = EpochDuties { proposer_dependent_root: root, ..duties(1, 1, &[9]) };
        schedule.wanted(&window, at(8, 0));
        schedule.resolve(&window, at(8, 1), reported);
        schedule.set_head(&window, head(previous, current));
        assert_eq!(schedule.wanted(&window, at(8, 2)), []);
    }
    schedule.set_head(&window, head(previous, Root([3; 32])));
    assert_eq!(schedule.wanted(&window, at(8, 3)), [Epoch(1)], "the younger one moved");
}

#[test]
fn duties_begin_once_and_in_rising_slot_order() {
    let (window, mut schedule) = (window(), Schedule::default());
    schedule.resolve(&window, at(8, 0), duties(1, 1, &[9, 10, 11]));
    assert_eq!(schedule.begin(&window, at(9, 3_999)), []);
    assert_eq!(schedule.next_event(&window, at(9, 3_999)), at(9, 4_000));
    assert_eq!(schedule.begin(&window, at(9, 4_000)), [attesting(9)]);
    assert_eq!(schedule.begin(&window, at(9, 4_000)), []);
    assert_eq!(schedule.next_event(&window, at(9, 4_000)), at(9, 8_000));
    assert_eq!(schedule.begin(&window, at(9, 8_000)), [aggregating(9)]);
    schedule.set_head(&window, head(10, 1));
    assert_eq!(schedule.begin(&window, at(10, 500)), [attesting(10)], "the head is there");
    assert_eq!(schedule.next_event(&window, at(10, 500)), at(10, 8_000), "no head hurries aggregators");
    assert_eq!(schedule.begin(&window, at(10, 8_000)), [aggregating(10)]);
    assert_eq!(schedule.next_event(&window, at(10, 8_000)), at(11, 0));
    // A node that slept through slot 11 begins it late, and never an older one after a newer one.
    assert_eq!(schedule.begin(&window, at(12, 0)), [attesting(11), aggregating(11)]);
    schedule.resolve(&window, at(12, 0), duties(1, 2, &[9, 10, 11, 12]));
    assert_eq!(schedule.begin(&window, at(12, 4_000)), [attesting(12)]);
}

#[test]
fn a_head_that_outdates_the_duties_hurries_nobody() {
    let (window, mut schedule) = (window(), Schedule::default());
    schedule.resolve(&window, at(8, 0), duties(1, 1, &[9, 10]));
    schedule.set_head(&window, head(9, 2));
    assert_eq!(schedule.begin(&window, at(9, 500)), [], "others may be on duty");
    schedule.resolve(&window, at(9, 600), duties(1, 2, &[9]));
    assert_eq!(schedule.begin(&window, at(9, 600)), [attesting(9)], "the head is there");
    schedule.set_head(&window, head(10, 3));
    schedule.resolve(&window, at(10, 100), duties(1, 3, &[10]));
    schedule.set_head(&window, head(10, 4));
    assert_eq!(schedule.begin(&window, at(10, 4_000)), [], "the new duties may still come");
    assert!(schedule.begin(&window, at(10, 8_000)).contains(&attesting(10)), "nobody answered in time");
}

#[test]
fn validators_are_found_by_slot_and_index() {
    let (window, mut schedule) = (window(), Schedule::default());
    schedule.resolve(&window, at(8, 0), duties(1, 1, &[9]));
    let found = |slot, validator| schedule.attester(&window, Slot(slot), ValidatorIndex(validator));
    assert_eq!(found(9, 0), Some(GroupKey(KEY)));
    assert_eq!((found(9, 1), found(10, 0), found(80, 0)), (None, None, None));
}

#[test]
fn sync_duties_begin_after_the_genesis_slot() {
    let (window, mut schedule) = (window(), Schedule::default());
    let validator = ValidatorIndex(0);
    let member = SyncMember { key: GroupKey(KEY), validator, subcommittees: [SubcommitteeIndex(0)].into() };
    schedule.resolve(&window, at(0, 0), EpochDuties { sync_members: vec![member], ..duties(0, 1, &[]) });
    assert_eq!(schedule.begin(&window, at(0, 11_999)), []);
    let signing = [DutyKind::SyncMessage, DutyKind::SyncContribution].map(|kind| Duty::new(Slot(1), kind));
    assert_eq!(schedule.begin(&window, at(1, 11_000)), signing);
}

#[test]
fn a_chain_with_one_slot_in_an_epoch_is_no_problem() {
    let mut spec = window().spec().clone();
    spec.slots_per_epoch = 1;
    let window = Window::new(spec);
    assert_eq!(Schedule::default().wanted(&window, Time(0)), [Epoch(0), Epoch(1)]);
}

#[test]
fn nothing_begins_in_a_fork_that_is_not_known() {
    let mut spec = window().spec().clone();
    spec.newer_fork = Some(NewerFork { epoch: Epoch(2), name: "zeta".to_owned() });
    let (window, mut schedule) = (Window::new(spec), Schedule::default());
    schedule.resolve(&window, at(15, 0), duties(1, 1, &[15]));
    schedule.resolve(&window, at(15, 0), duties(2, 1, &[16, 17]));
    let aggregating = Duty::new(Slot(15), DutyKind::Aggregator);
    assert_eq!(schedule.begin(&window, at(15, 11_000)), [attesting(15), aggregating]);
    assert_eq!(schedule.begin(&window, at(16, 11_000)), []);
    assert_eq!(schedule.begin(&window, at(17, 11_000)), []);
}

#[test]
fn what_is_over_is_forgotten() {
    let (window, mut schedule) = (window(), Schedule::default());
    (0..9).for_each(|epoch| schedule.resolve(&window, at(epoch * 8, 0), duties(epoch, 1, &[])));
    schedule.evict(&window, at(64, 0));
    assert_eq!(schedule.len(), 3, "this epoch, and those whose attestations may still be on their way");
}

#[test]
fn what_is_known_of_a_slot_depends_on_the_kind_of_duty() {
    let (window, mut schedule) = (window(), Schedule::default());
    let of = |kind, slot| Duty::new(Slot(slot), kind);
    schedule.resolve(&window, at(8, 0), duties(1, 1, &[]));
    let attests = [DutyKind::Attester, DutyKind::Aggregator, DutyKind::PrepareAggregator];
    let proposes = [DutyKind::Proposer, DutyKind::Randao];
    for kind in attests.into_iter().chain(proposes) {
        let known = [7, 8, 15, 16].map(|slot| schedule.knows(&window, of(kind, slot)));
        assert_eq!(known, [false, true, true, false], "{kind}");
    }
    let signs = [DutyKind::SyncMessage, DutyKind::SyncContribution, DutyKind::PrepareSyncContribution];
    for kind in signs {
        let known = [6, 7, 14, 15].map(|slot| schedule.knows(&window, of(kind, slot)));
        assert_eq!(known, [false, true, true, false], "{kind}: the committee of the next slot signs");
    }
    for (reported, kinds) in [
        (DutyKind::Attester, &attests[..]),
        (DutyKind::Proposer, &proposes[..]),
        (DutyKind::SyncMessage, &signs[..]),
    ] {
        let mut schedule = Schedule::default();
        schedule.resolve(&window, at(8, 0), EpochDuties { unknown: [reported].into(), ..duties(1, 1, &[]) });
        let unknown = attests.into_iter().chain(proposes).chain(signs);
        let unknown: Vec<_> = unknown.filter(|kind| !schedule.knows(&window, of(*kind, 9))).collect();
        assert_eq!(unknown, kinds, "{reported}");
    }
}

#[test]
fn for_a_cluster_without_validators_an_epoch_is_requested_every_eight_slots() {
    let mut spec = window().spec().clone();
    spec.slots_per_epoch = 32;
    let (window, mut schedule) = (Window::new(spec), Schedule::default());
    let mut requested = |validators: BTreeMap<ValidatorIndex, GroupKey>| {
        schedule.resolve(
            &window,
            at(1, 0),
            EpochDuties { validators, attester_dependent_root: Root::ZERO, ..duties(0, 1, &[]) },
        );
        let mut requested = vec![];
        for slot in 2..12 {
            schedule.set_head(&window, head(slot, 0));
            if !schedule.wanted(&window, at(slot, 0)).is_empty() {
                requested.push(slot);
            }
        }
        schedule.requested.clear();
        requested
    };
    assert_eq!(requested(BTreeMap::new()), [9, 10, 11], "nobody answers");
    assert_eq!(
        requested([(ValidatorIndex(0), GroupKey(KEY))].into()),
        Vec::from_iter(2..12),
        "somebody is there"
    );
}

#[test]
fn nothing_begins_before_genesis_though_its_block_is_the_head() {
    let (window, mut schedule) = (window(), Schedule::default());
    schedule.resolve(&window, at(0, -6_000), duties(0, 1, &[0]));
    schedule.set_head(&window, head(0, 1));
    assert_eq!(schedule.begin(&window, at(0, -1)), []);
    assert_eq!(schedule.next_event(&window, at(0, -1)), at(0, 0));
    assert_eq!(schedule.begin(&window, at(0, 0)), [attesting(0)]);
}

#[test]
fn what_is_over_does_not_begin() {
    let (window, proposing) = (window(), Duty::new(Slot(9), DutyKind::Proposer));
    let proposer = crate::ProposerSlot { slot: Slot(9), key: GroupKey(KEY), validator: ValidatorIndex(0) };
    let end = window.deadline(proposing);
    for (now, begins) in [(Time(end.0 - 1), vec![proposing]), (end, vec![])] {
        let mut schedule = Schedule::default();
        schedule.resolve(&window, at(8, 0), EpochDuties { proposers: vec![proposer], ..duties(1, 1, &[]) });
        assert_eq!(schedule.begin(&window, now), begins);
    }
}

#[test]
fn the_next_event_lies_ahead() {
    let (window, mut schedule) = (window(), Schedule::default());
    schedule.resolve(&window, at(8, 0), duties(1, 1, &[9]));
    // The vote has not begun, but it is due: nothing more is to be waited for until aggregates are.
    assert_eq!(schedule.next_event(&window, at(9, 4_000)), at(9, 8_000));
    schedule.begin(&window, at(9, 100));
    schedule.settle(&window, at(9, 100));
    assert!(schedule.is_quiet(at(9, 3_999)) && !schedule.is_quiet(at(9, 4_000)));
    assert!(!schedule.is_quiet(at(9, 5_000)), "who wakes late has more to do, not less");
    for (now, next) in [(200, (9, 4_000)), (4_000, (9, 8_000)), (5_000, (9, 8_000)), (8_000, (10, 0))] {
        assert_eq!(schedule.next_event(&window, at(9, now)), at(next.0, next.1), "{now}");
    }
}

#[test]
fn members_of_a_payload_committee_vote_once_they_are_known_and_stay_known() {
    let (window, mut schedule) = (window_of(Fork::Gloas), Schedule::default());
    let voting = Duty::new(Slot(9), DutyKind::PayloadAttestation);
    let unreported = || EpochDuties { unknown: [DutyKind::PayloadAttestation].into(), ..duties(1, 1, &[]) };
    let member = PayloadMember { slot: Slot(9), key: GroupKey(KEY), validator: ValidatorIndex(3) };
    schedule.resolve(&window, at(8, 0), unreported());
    assert!(schedule.knows(&window, attesting(9)) && !schedule.knows(&window, voting));
    assert_eq!(schedule.payload_committee(&window, Slot(9)), None);
    schedule.resolve(&window, at(8, 1), EpochDuties { payload_committee: vec![member], ..duties(1, 1, &[]) });
    schedule.resolve(&window, at(8, 2), unreported());
    assert!(schedule.knows(&window, voting));
    let members = BTreeMap::from([(GroupKey(KEY), ValidatorIndex(3))]);
    assert_eq!(schedule.payload_committee(&window, Slot(9)), Some(&members));
    assert_eq!(schedule.payload_committee(&window, Slot(10)), Some(&BTreeMap::new()));
    assert_eq!(schedule.begin(&window, at(9, 9_000)), [voting]);
    assert_eq!(schedule.begin(&window, at(10, 9_000)), [], "nobody is in that committee");
}

#[test]
fn a_payload_committee_that_was_refused_at_the_fork_is_requested_again_with_the_first_block() {
    let refused = || EpochDuties { unknown: [DutyKind::PayloadAttestation].into(), ..duties(1, 1, &[]) };
    // The first block of Gloas is in the fork's first slot, or after an empty slot.
    for slot in [8, 9] {
        let (window, mut schedule) = (window_of(Fork::Gloas), Schedule::default());
        let requests = |schedule: &mut Schedule, now| schedule.wanted(&window, now).contains(&Epoch(1));
        schedule.set_head(&window, head(7, 0));
        schedule.resolve(&window, at(7, 0), refused());
        assert!(requests(&mut schedule, at(slot, 0)));
        schedule.resolve(&window, at(slot, 20), refused());
        assert!(!requests(&mut schedule, at(slot, 200)), "the pause after a refusal is not over");

        schedule.set_head(&window, head(slot, 1));
        assert!(requests(&mut schedule, at(slot, 1_000)));
        schedule.set_head(&window, head(slot, 1));
        assert!(!requests(&mut schedule, at(slot, 1_010)), "a block causes one request");

        let member = PayloadMember { slot: Slot(slot), key: GroupKey(KEY), validator: ValidatorIndex(3) };
        let reported = EpochDuties { payload_committee: vec![member], ..duties(1, 1, &[]) };
        schedule.resolve(&window, at(slot, 1_020), reported);
        let voting = Duty::new(Slot(slot), DutyKind::PayloadAttestation);
        assert_eq!(schedule.begin(&window, window.due(voting)), [voting]);
        schedule.set_head(&window, head(slot + 1, 1));
        assert!(!requests(&mut schedule, at(slot + 1, 1_000)), "the committee is known");
    }
}

#[test]
fn builders_get_registrations_until_gloas_and_from_a_cluster_that_is_on_the_chain() {
    let ours = BTreeMap::from([(ValidatorIndex(3), GroupKey(KEY))]);
    for (fork, validators, is_registered) in
        [(Fork::Fulu, ours.clone(), true), (Fork::Fulu, BTreeMap::new(), false), (Fork::Gloas, ours, false)]
    {
        let (window, mut schedule) = (window_of(fork), Schedule::default());
        schedule.resolve(&window, at(8, 0), EpochDuties { validators, ..duties(1, 1, &[]) });
        let registering = Duty::new(Slot(8), DutyKind::BuilderRegistration);
        assert_eq!(schedule.begin(&window, at(8, 9_000)).contains(&registering), is_registered, "{fork:?}");
    }
}

#[test]
fn the_younger_root_of_a_head_decides_who_attests_in_the_next_epoch() {
    let (window, mut schedule) = (window(), Schedule::default());
    schedule.resolve(&window, at(14, 0), duties(1, 1, &[]));
    schedule.resolve(&window, at(14, 0), duties(2, 2, &[]));
    let head = |current| Head { current_dependent_root: Root([current; 32]), ..head(14, 1) };
    schedule.set_head(&window, head(2));
    assert_eq!(schedule.wanted(&window, at(14, 1)), []);
    schedule.set_head(&window, head(3));
    assert_eq!(schedule.wanted(&window, at(14, 2)), [Epoch(2)]);
}
