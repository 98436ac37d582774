//! Replacing an operator: new masks for the same key, and floors above all old votes.

use std::collections::BTreeMap;

use super::fixture::{BOTH_SCHEMES, Fixture, SMALL, entropy};
use super::joint::leaves_of;
use super::keepers::{Keepers, new_keeper, reseal, step};
use crate::ledger::Floors;
use crate::{
    Age, Envelope, Error, Input, Keeper, Leaf, Ledger, OperatorSet, Output, Refusal, Remask, Secrets,
    StockCopy, StoredLeaf, Subject, Tree,
};

/// What each operator of the next generation ends up with. The liar changes all that it sends.
pub(super) fn carry_over(
    former: &Fixture,
    next: &Fixture,
    newcomer: usize,
    stock: &[StoredLeaf],
    liar: Option<usize>,
) -> BTreeMap<usize, Vec<StoredLeaf>> {
    let transmit = |envelope: Envelope| {
        if Some(envelope.sender) == liar {
            return reseal(next, &envelope, |content| content.iter_mut().for_each(|byte| *byte ^= 1));
        }
        envelope
    };
    let mut remasks = BTreeMap::new();
    let mut envelopes = Vec::new();
    for operator in next.secrets[newcomer].peers().iter() {
        let (remask, sent) =
            Remask::start(&former.secrets[operator], &next.secrets[operator], &next.hasher, stock)
                .expect("a valid request");
        remasks.insert(operator, remask);
        envelopes.extend(sent);
    }
    let mut results = BTreeMap::new();
    for envelope in envelopes.into_iter().map(transmit) {
        let remask = remasks.get_mut(&envelope.recipient).expect("the newcomer is sent no term");
        if let Some(moved) = remask.receive(&envelope).expect("an authentic envelope") {
            results.insert(envelope.recipient, moved);
        }
    }
    let mut copy =
        StockCopy::new(&next.secrets[newcomer], &next.hasher, &leaves_of(stock)).expect("a valid request");
    for (operator, moved) in results.clone() {
        let envelope = StockCopy::send(&next.secrets[operator], &next.hasher, newcomer, &moved)
            .expect("a valid request");
        if let Some(copied) = copy.receive(&transmit(envelope)).expect("an authentic envelope") {
            results.insert(newcomer, copied);
        }
    }
    results
}

/// Switches the remaining keepers, and puts the newcomer in place. Their reports are not yet delivered.
fn switch(keepers: &mut Keepers, next: &Fixture, newcomer: usize) {
    keepers.fixture = next.clone();
    keepers.keepers[newcomer] = new_keeper(&next.secrets[newcomer], &next.hasher);
    for operator in next.secrets[newcomer].peers().iter() {
        keepers.give(operator, Input::Switch(next.secrets[operator].clone()));
    }
}

fn report(next: &Fixture, sender: usize, recipient: usize, floors: [u64; 3]) -> Input {
    Input::Receive(Envelope::seal(
        &next.secrets[sender].channel_keys,
        &next.hasher,
        recipient,
        Subject::Report,
        &Floors(floors).to_bytes(),
    ))
}

#[test]
fn old_leaves_sign_under_the_same_root_after_each_operator_is_replaced() {
    for scheme in BOTH_SCHEMES {
        for operators in 4..=6 {
            let mut fixture = Fixture::new(scheme, operators, 1);
            let mut stock = fixture.deal(Tree::Bottom(1), 6);
            let tree = fixture.sparse_tree(Tree::Bottom(1), &stock);
            let mut keepers = Keepers::new(&fixture);
            for newcomer in 0..operators {
                let next = fixture.next(newcomer, 2);
                let results = carry_over(&fixture, &next, newcomer, &stock, None);
                assert_eq!(results.len(), operators);
                assert!(results.values().all(|moved| *moved == results[&newcomer]));
                keepers.dead = OperatorSet::default();
                switch(&mut keepers, &next, newcomer);
                keepers.deliver_all();

                keepers.dead = OperatorSet::default().with((newcomer + 1) % operators);
                let leaf = stock[newcomer].leaf();
                keepers.run(&Input::Sign { index: leaf.index, message: fixture.message(1) });
                let opened = &keepers.opened(leaf)[&newcomer];
                assert!(opened.combine(&next.hasher, &results[&newcomer][newcomer], &tree).is_ok());
                assert_eq!(
                    opened.combine(&next.hasher, &stock[newcomer], &tree),
                    Err(Error::InvalidSignature)
                );
                stock = results[&newcomer].clone();
                fixture = next;
            }
        }
    }
}

#[test]
fn a_liar_causes_no_wrong_stored_form_and_stops_only_a_cluster_of_four() {
    for (operators, finishers) in [(4, 1), (5, 5), (6, 6)] {
        let fixture = Fixture::new(SMALL, operators, 1);
        let next = fixture.next(3, 2);
        let stock = fixture.deal(Tree::Top, 2);
        let right = carry_over(&fixture, &next, 3, &stock, None).remove(&3).expect("the newcomer's copy");
        let results = carry_over(&fixture, &next, 3, &stock, Some(0));
        assert!(results.values().all(|moved| *moved == right));
        assert_eq!(results.len(), finishers);
    }
}

#[test]
fn only_four_to_six_operators_can_replace_one() {
    for (operators, newcomer) in [(3, 0), (7, 0), (4, 4)] {
        let generation = *Fixture::new(SMALL, operators, 1).secrets[0].generation();
        assert_eq!(
            Secrets::distribute_next(&entropy(2), &generation, newcomer).err(),
            Some(Error::WrongOperators)
        );
    }
}

#[test]
fn leaves_of_another_generation_are_not_moved() {
    let first = Fixture::new(SMALL, 4, 1);
    let second = first.next(3, 2);
    let third = second.next(3, 3);
    let stock = first.deal(Tree::Top, 1);
    for (former, next) in [(&second, &third), (&first, &third), (&first, &first)] {
        assert_eq!(
            Remask::start(&former.secrets[0], &next.secrets[0], &first.hasher, &stock).err(),
            Some(Error::WrongGeneration)
        );
    }
}

#[test]
fn no_keeper_votes_again_at_a_leaf_of_a_former_generation_even_for_the_same_message() {
    let fixture = Fixture::new(SMALL, 4, 1);
    let requests = [
        Input::Certify(fixture.root(Tree::Bottom(1), &fixture.deal(Tree::Bottom(1), 1))),
        Input::Sign { index: 0, message: fixture.message(1) },
        Input::Sign { index: fixture.duty_index(5), message: fixture.message(1) },
    ];
    let mut keepers = Keepers::new(&fixture);
    keepers.dead = OperatorSet::default().with(0);
    requests.iter().for_each(|request| keepers.run(request));
    keepers.dead = OperatorSet::default();
    assert_eq!(keepers.opened(Leaf::top(1)).len(), 3);

    for newcomer in [3, 2, 1] {
        let next = keepers.fixture.next(newcomer, 2);
        switch(&mut keepers, &next, newcomer);
        for keeper in &mut keepers.keepers {
            assert_eq!(step(keeper, requests[0].clone()), [Output::Refused(Refusal::AwaitsReports)]);
        }
        keepers.deliver_all();
        for keeper in &mut keepers.keepers {
            for request in &requests {
                assert_eq!(step(keeper, request.clone()), [Output::Refused(Refusal::BelowFloor)]);
            }
        }
    }
}

#[test]
fn a_keeper_reports_only_after_its_switch_is_durable_and_has_one_successor() {
    let fixture = Fixture::new(SMALL, 4, 1);
    let mut keeper = new_keeper(&fixture.secrets[0], &fixture.hasher);
    let mut out = Vec::new();
    keeper.step(Age::default(), Input::Switch(fixture.next(3, 2).secrets.remove(0)), &mut out);
    keeper.step(Age::default(), Input::RepeatReport, &mut out);
    let [Output::Write { sequence, ledger }] = &out[..] else {
        panic!("only a write is due, but got {out:?}")
    };
    assert_eq!(step(&mut keeper, Input::Written(*sequence)).len(), 3);

    let rival = fixture.next(3, 9).secrets.remove(0);
    assert_eq!(step(&mut keeper, Input::Switch(rival)), [Output::Ignored(Error::WrongGeneration)]);
    assert_eq!(Keeper::new(fixture.secrets[0].clone(), ledger.clone()).err(), Some(Error::WrongGeneration));
}

#[test]
fn reports_of_the_newcomer_and_reports_that_would_end_the_key_do_not_count() {
    let next = Fixture::new(SMALL, 5, 1).next(4, 2);
    let ledger = Ledger::new(next.secrets[0].generation(), &next.hasher);
    let mut keeper = Keeper::new(next.secrets[0].clone(), ledger).expect("the same generation");
    for (sender, floors) in [(4, [0, 0, 0]), (1, [5, 0, 0]), (1, [0, 5, 0]), (1, [0, 0, 4 * 256 + 1])] {
        assert_eq!(
            step(&mut keeper, report(&next, sender, 0, floors)),
            [Output::Ignored(Error::ImpossibleReport { sender })]
        );
    }
    // This keeper has lost its own report, so three peers are fewer than a quorum, however often they report.
    for sender in [1, 2, 3, 1] {
        assert_eq!(step(&mut keeper, report(&next, sender, 0, [4, 4, 4 * 256])), []);
    }
}
