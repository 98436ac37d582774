//! Tests the properties of committees and sync committees.

use std::collections::BTreeSet;

use eth::{Fork, Genesis, Preset, Root, SubcommitteeIndex};

use super::*;
use crate::ChainConfig;

fn schedule(preset: Preset, validators: u64) -> Schedule {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root::ZERO,
        genesis_fork_version: ChainConfig::genesis_fork_version(preset),
    };
    Schedule::new(&Spec::local(preset, genesis, 6000, Fork::Fulu), validators, [7; 32], None)
}

/// How often each validator attests in an epoch. Checks that `place` agrees with the committees.
fn attestations(schedule: &Schedule, epoch: Epoch) -> BTreeMap<ValidatorIndex, usize> {
    let committees = schedule.committees(epoch);
    let first = schedule.spec.first_slot(epoch).0;
    let mut seen = BTreeMap::new();
    for slot in (first..first + schedule.spec.slots_per_epoch).map(Slot) {
        for committee in committees.indices() {
            let members = committees.members(slot, committee);
            for (position, member) in members.iter().enumerate() {
                *seen.entry(*member).or_default() += 1;
                let place = committees.place(*member).expect("a member has a place");
                assert_eq!((place.slot, place.committee), (slot, committee));
                let (position, length) = (position as u64, members.len() as u64);
                assert_eq!((place.position, place.committee_length), (position, length));
            }
        }
    }
    seen
}

#[test]
fn every_validator_attests_once_in_an_epoch() {
    for (preset, validators) in [(Preset::Minimal, 100), (Preset::Minimal, 3), (Preset::Mainnet, 9000)] {
        let schedule = schedule(preset, validators);
        for epoch in [Epoch(0), Epoch(5)] {
            let seen = attestations(&schedule, epoch);
            assert_eq!(seen.len() as u64, validators);
            assert!(seen.values().all(|times| *times == 1));
        }
    }
}

#[test]
fn epochs_are_shuffled_differently_and_always_the_same() {
    let order = |epoch| schedule(Preset::Minimal, 64).committees(Epoch(epoch)).order.clone();
    assert_eq!(order(3), order(3));
    assert_ne!(order(3), order(4));
}

#[test]
fn exited_validators_neither_attest_nor_propose() {
    let mut schedule = schedule(Preset::Minimal, 4);
    schedule.committees(Epoch(3));
    schedule.leave(ValidatorIndex(2), Epoch(3));
    assert_eq!(attestations(&schedule, Epoch(2)).len(), 4);
    assert!(!attestations(&schedule, Epoch(3)).contains_key(&ValidatorIndex(2)));
    assert_eq!(schedule.committees(Epoch(3)).place(ValidatorIndex(2)), None);
    assert!((24..100).all(|slot| schedule.proposer(Slot(slot)) != ValidatorIndex(2)));
    assert!((0..24).any(|slot| schedule.proposer(Slot(slot)) == ValidatorIndex(2)));
}

#[test]
fn a_reshuffle_changes_duties_from_its_epoch_on() {
    let mut schedule = schedule(Preset::Minimal, 64);
    let order = |schedule: &Schedule, epoch| schedule.committees(Epoch(epoch)).order.clone();
    let before: Vec<_> = (0..4).map(|epoch| order(&schedule, epoch)).collect();
    schedule.reshuffle(Epoch(2));
    let same: Vec<bool> = (0..4).map(|epoch| order(&schedule, epoch) == before[epoch as usize]).collect();
    assert_eq!(same, [true, true, false, false]);
}

#[test]
fn sync_committees_have_the_preset_s_size_and_last_a_period() {
    for (preset, size, part, epochs) in [(Preset::Minimal, 32, 8, 8), (Preset::Mainnet, 512, 128, 256)] {
        let schedule = schedule(preset, 16);
        let positions = |epoch| schedule.sync_committee(Epoch(epoch)).positions().to_vec();
        assert_eq!(positions(0).len(), size);
        assert_eq!(positions(0), positions(epochs - 1));
        assert_ne!(positions(0), positions(epochs));
        let committee = schedule.sync_committee(Epoch(0));
        let parts: Vec<_> = SyncCommittee::subcommittees().collect();
        assert_eq!(parts.len(), 4);
        let joined = parts.iter().flat_map(|part| committee.subcommittee(*part).expect("four")).copied();
        assert_eq!(joined.collect::<Vec<_>>(), committee.positions());
        assert_eq!(committee.subcommittee(SubcommitteeIndex(3)).map(<[_]>::len), Some(part));
        assert_eq!(committee.subcommittee(SubcommitteeIndex(4)), None);
        let positions: usize =
            committee.members().iter().map(|member| committee.positions_of(*member).len()).sum();
        assert_eq!(positions, size, "some have several");
    }
}

#[test]
fn the_last_slot_of_a_period_is_signed_by_the_next_committee() {
    let schedule = schedule(Preset::Minimal, 16);
    let signing = |slot| schedule.sync_committee_signing(Slot(slot)).positions().to_vec();
    assert_eq!(signing(62), signing(0));
    assert_ne!(signing(63), signing(62));
    assert_eq!(signing(63), schedule.sync_committee(Epoch(8)).positions());
}

#[test]
fn exited_validators_stay_in_earlier_sync_committees() {
    let mut schedule = schedule(Preset::Minimal, 2);
    let gone = ValidatorIndex(1);
    schedule.leave(gone, Epoch(3));
    let members = |epoch| schedule.sync_committee(Epoch(epoch)).members();
    assert!(members(7).contains(&gone));
    assert!(members(15).contains(&gone), "it was drawn at genesis");
    assert_eq!(members(16), BTreeSet::from([ValidatorIndex(0)]));
}

#[test]
fn validators_can_be_kept_to_one_subcommittee() {
    let subcommittees = |validators: u64, from: u64| -> Vec<usize> {
        let one_subcommittee_from = Some(ValidatorIndex(from));
        let schedule = Schedule { one_subcommittee_from, ..schedule(Preset::Mainnet, validators) };
        let committee = schedule.sync_committee(Epoch(0));
        let count = |validator| {
            let positions = committee.positions_of(ValidatorIndex(validator));
            positions.iter().map(|position| position.0 / 128).collect::<BTreeSet<_>>().len()
        };
        (0..validators).map(count).collect()
    };
    assert_eq!(subcommittees(6, 0), [1; 6]);
    assert_eq!(subcommittees(6, 2), [4, 4, 1, 1, 1, 1]);
    assert_eq!(subcommittees(1, 0), [4], "one validator fills all");
}
