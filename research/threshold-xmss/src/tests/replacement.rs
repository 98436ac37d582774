//! Replacing an operator, with a fault of any party at any moment.

use fastrand::Rng;

use super::cluster::{Cluster, carry_over, death, hand_over};
use super::eavesdropper::Eavesdropper;
use super::fixture::{BOTH_SCHEMES, Fixture, HIGHEST_FLOORS, SMALL, VALIDATOR, entropy};
use super::keepers::{Keepers, new_keeper, sent, step};
use super::liar::lie;
use crate::{
    Age, Envelope, Error, Input, Keeper, Leaf, OperatorSet, Output, Rejection, Remask, Subject, Successor,
    Tree,
};

/// A leaf of each kind with a request for it: in the top tree, in tree 0, and for a duty.
fn requests(fixture: &Fixture, offset: u16) -> [(Leaf, Input); 3] {
    let tree = Tree::Bottom(offset);
    let certify = Input::Certify(fixture.root(tree, &fixture.deal(tree, 1)));
    let sign = |index| (Leaf::bottom(index), Input::Sign { index, message: fixture.message(1) });
    [(Leaf::top(offset.into()), certify), sign(offset.into()), sign(fixture.duty_index(offset.into()))]
}

fn assert_each_kind_signs(keepers: &mut Keepers, offset: u16) {
    for (leaf, request) in requests(&keepers.fixture, offset) {
        keepers.run(&request);
        assert_eq!(keepers.opened(leaf).len(), keepers.keepers.len() - keepers.dead.count(), "{leaf:?}");
    }
}

fn assert_each_kind_is_refused(keepers: &mut Keepers, offset: u16, rejection: Rejection) {
    for (_, request) in requests(&keepers.fixture, offset) {
        for keeper in &mut keepers.keepers {
            assert_eq!(step(keeper, request.clone()), [Output::Refused(rejection)]);
        }
    }
}

/// The report, or the highest floors in its place if the liar sends it.
fn inflate(next: &Fixture, liar: usize, report: Envelope) -> Envelope {
    if report.sender == liar { next.report(liar, report.recipient, HIGHEST_FLOORS) } else { report }
}

#[test]
fn old_leaves_sign_under_the_same_root_after_each_operator_is_replaced() {
    for scheme in BOTH_SCHEMES {
        for operators in 4..=6 {
            let mut cluster = Cluster::new(&Fixture::new(scheme, operators, 1), 6);
            for newcomer in 0..operators {
                let next = cluster.keepers.fixture.next(newcomer, 2);
                let old_form = cluster.stock[newcomer].clone();
                cluster.replace(&next, &mut Some);
                cluster.assert_signs_without((newcomer + 1) % operators);
                let opened = &cluster.keepers.opened(old_form.leaf())[&newcomer];
                assert_eq!(
                    opened.combine(&next.hasher, &old_form, &cluster.tree),
                    Err(Error::InvalidSignature)
                );
            }
        }
    }
}

#[test]
fn a_replacement_survives_the_death_of_any_party_after_any_envelope() {
    for operators in 4..=6 {
        let first = Fixture::new(SMALL, operators, 1);
        let second = first.next(1, 2);
        let leaver = operators;
        for party in 0..=leaver {
            // A party sends at most n - 1 envelopes about the stock, and n reports.
            for envelopes in 0..2 * operators {
                let mut cluster = Cluster::new(&first, 3);
                cluster.assert_signs_without(0);
                cluster.replace(&second, &mut death(party, envelopes));
                cluster.assert_signs_without(party);
                if party != leaver {
                    // The dead operator is the leaver of the next replacement.
                    cluster.replace(&second.next(party, 3), &mut death(leaver, 0));
                    cluster.assert_signs_without((party + 1) % operators);
                }
            }
        }
    }
}

#[test]
fn a_replacement_survives_any_party_that_lies_in_any_field() {
    let mut random = Rng::with_seed(1);
    for operators in 4..=6 {
        for liar in 0..=operators {
            for seed in 0..10 {
                let first = Fixture::new(SMALL, operators, seed);
                let second = first.next(random.usize(..operators), 2);
                let mut eavesdropper = Eavesdropper::new(&second, random.usize(..operators));
                let mut cluster = Cluster::new(&first, 2);
                cluster.assert_signs_without(random.usize(..operators));
                cluster.replace(&second, &mut |envelope| {
                    assert_eq!(eavesdropper.observe(&envelope), Ok(()));
                    if envelope.sender == liar {
                        return Some(lie(&mut random, &second, &envelope));
                    }
                    Some(envelope)
                });
                cluster.assert_signs_without(liar);
            }
        }
    }
}

#[test]
fn an_inflated_report_costs_no_leaf() {
    for operators in 4..=6 {
        let first = Fixture::new(SMALL, operators, 1);
        let second = first.next(3, 2);
        for liar in 0..operators {
            let mut former = Keepers::new(&first);
            assert_each_kind_signs(&mut former, 0);
            let party = second.party_of(liar);
            let mut keepers =
                hand_over(&mut former, &second, &mut |report| Some(inflate(&second, party, report)));
            assert_each_kind_signs(&mut keepers, 1);
        }
    }
}

#[test]
fn a_late_report_outvotes_an_inflated_one_even_after_a_further_replacement() {
    let first = Fixture::new(SMALL, 4, 1);
    let second = first.next(3, 2);
    let third = second.next(0, 3);
    let mut late_reports = Vec::new();
    let mut keepers = hand_over(&mut Keepers::new(&first), &second, &mut |report| {
        if report.sender == 1 {
            late_reports.push(report);
            return None;
        }
        Some(inflate(&second, 0, report))
    });
    let mut successors = hand_over(&mut keepers, &third, &mut Some);
    assert_each_kind_is_refused(&mut successors, 0, Rejection::BelowFloor);

    for late_report in late_reports {
        let operator = late_report.recipient;
        keepers.give(operator, Input::Receive(late_report));
        for report in sent(step(&mut keepers.keepers[operator], third.retirement(operator))) {
            successors.give(report.recipient, Input::Receive(report));
        }
    }
    assert_each_kind_signs(&mut successors, 0);
}

#[test]
fn a_key_that_is_made_after_a_replacement_signs() {
    let mut fixture = Fixture::new(SMALL, 4, 1).next(3, 2);
    assert_each_kind_is_refused(&mut Keepers::new(&fixture), 0, Rejection::AwaitsReports);
    fixture.hasher = fixture.secrets[0].generation().new_key(SMALL, VALIDATOR).expect("a valid table");
    assert_each_kind_signs(&mut Keepers::new(&fixture), 0);
}

#[test]
fn a_silent_leaver_and_a_second_fault_hold_up_four_operators_until_one_returns() {
    let first = Fixture::new(SMALL, 4, 1);
    let second = first.next(3, 2);
    let mut two_faults = |envelope: Envelope| {
        if [0, 4].contains(&envelope.sender) {
            return None;
        }
        Some(envelope)
    };
    assert!(!carry_over(&first, &second, &first.deal(Tree::Top, 1), &mut two_faults).contains_key(&1));
    let mut former = Keepers::new(&first);
    let mut keepers = hand_over(&mut former, &second, &mut two_faults);
    assert_each_kind_is_refused(&mut keepers, 0, Rejection::AwaitsReports);

    for report in sent(step(&mut former.keepers[0], second.retirement(0))) {
        keepers.give(report.recipient, Input::Receive(report));
    }
    assert_each_kind_signs(&mut keepers, 0);
}

#[test]
fn a_newcomer_takes_only_an_index_of_the_cluster() {
    let generation = *Fixture::new(SMALL, 4, 1).secrets[0].generation();
    assert_eq!(Successor::distribute(&entropy(2), &generation, 4).err(), Some(Error::WrongOperators));
}

#[test]
fn leaves_of_another_generation_are_not_moved() {
    let first = Fixture::new(SMALL, 4, 1);
    let second = first.next(3, 2);
    let third = second.next(3, 3);
    let stock = first.deal(Tree::Top, 1);
    for (former, next, handover) in
        [(&second, &third, &third), (&first, &third, &third), (&first, &first, &second)]
    {
        let keys = &handover.handover_keys[0];
        let started = Remask::start(&former.secrets[0], &next.secrets[0], keys, &first.hasher, &stock);
        assert_eq!(started.err(), Some(Error::WrongGeneration));
    }
}

#[test]
fn handover_keys_serve_only_their_own_party() {
    let first = Fixture::new(SMALL, 4, 1);
    let second = first.next(3, 2);
    for (party, keys) in second.handover_keys.iter().enumerate() {
        let sends_halves =
            |secrets| Remask::send_halves(secrets, keys, &first.hasher, &[Leaf::top(0)]).is_ok();
        for operator in 0..4 {
            assert_eq!(sends_halves(&first.secrets[operator]), operator == 3 && party == 4);
            assert_eq!(sends_halves(&second.secrets[operator]), operator == 3 && party == 3);
            let mut keeper = new_keeper(&first.secrets[operator], &first.hasher);
            let is_ignored =
                step(&mut keeper, Input::Retire(keys.clone())) == [Output::Ignored(Error::WrongOperators)];
            assert_eq!(is_ignored, party != second.party_of(operator));
        }
    }
}

#[test]
fn no_keeper_votes_again_at_a_leaf_of_a_former_generation_even_for_the_same_message() {
    let mut keepers = Keepers::new(&Fixture::new(SMALL, 4, 1));
    keepers.dead = OperatorSet::default().with(0);
    assert_each_kind_signs(&mut keepers, 1);
    for newcomer in [3, 2, 1] {
        let next = keepers.fixture.next(newcomer, 2);
        keepers = hand_over(&mut keepers, &next, &mut Some);
        assert_each_kind_is_refused(&mut keepers, 1, Rejection::BelowFloor);
    }
}

#[test]
fn retired_keepers_finish_their_signatures_and_begin_no_other() {
    let first = Fixture::new(SMALL, 4, 1);
    let mut keepers = Keepers::new(&first);
    for operator in 0..4 {
        keepers.give(operator, Input::Sign { index: 0, message: first.message(1) });
    }
    hand_over(&mut keepers, &first.next(3, 2), &mut Some);
    keepers.deliver_all();
    assert_eq!(keepers.opened(Leaf::bottom(0)).len(), 4);
    assert_each_kind_is_refused(&mut keepers, 1, Rejection::Retired);
}

#[test]
fn a_keeper_reports_only_after_its_retirement_is_durable_and_has_one_successor() {
    let first = Fixture::new(SMALL, 4, 1);
    let second = first.next(3, 2);
    let mut keeper = new_keeper(&first.secrets[0], &first.hasher);
    let mut out = Vec::new();
    keeper.step(Age::default(), second.retirement(0), &mut out);
    keeper.step(Age::default(), second.retirement(0), &mut out);
    let [Output::Write { sequence, ledger }] = &out[..] else {
        panic!("only a write is due, but got {out:?}")
    };
    let reports = step(&mut keeper, Input::Written(*sequence));
    assert_eq!(reports.len(), 4);

    let mut restarted = Keeper::new(first.secrets[0].clone(), ledger.clone()).expect("the same generation");
    let rival = first.next(3, 9);
    assert_eq!(step(&mut restarted, rival.retirement(0)), [Output::Ignored(Error::WrongGeneration)]);
    assert_eq!(step(&mut restarted, second.retirement(0)), reports);
    assert_eq!(Keeper::new(second.secrets[0].clone(), ledger.clone()).err(), Some(Error::WrongGeneration));
}

#[test]
fn impossible_reports_repeated_ones_and_those_of_the_newcomer_do_not_count() {
    let next = Fixture::new(SMALL, 5, 1).next(4, 2);
    let mut keeper = new_keeper(&next.secrets[0], &next.hasher);
    let mut receive = |report| step(&mut keeper, Input::Receive(report));
    for floors in [[5, 0, 0], [0, 5, 0], [0, 0, 4 * 256 + 1]] {
        assert_eq!(
            receive(next.report(0, 0, floors)),
            [Output::Ignored(Error::ImpossibleReport { sender: 0 })]
        );
    }
    for key in [next.lasting_keys(4), next.one_time_keys(4)].concat() {
        let report = Envelope::seal(&next.channels(4, 0, &key), &next.hasher, 0, Subject::Report, &[0; 24]);
        assert_eq!(receive(report), [Output::Ignored(Error::NotAuthentic)]);
    }
    for sender in [1, 2, 3, 1] {
        assert_eq!(receive(next.report(sender, 0, [1, 0, 0])), []);
    }
    let out = receive(next.report(5, 0, [2, 0, 0]));
    let [Output::Write { ledger, .. }] = &out[..] else { panic!("a write is due, but got {out:?}") };
    assert!(!ledger.owns(Leaf::top(1)));
    assert!(ledger.owns(Leaf::top(2)));
}
