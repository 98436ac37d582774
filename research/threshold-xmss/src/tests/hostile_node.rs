//! What an intruder in the network process can offer to a keeper, and what a faulty peer can send.

use super::fixture::{Fixture, SMALL};
use super::keepers::{Keepers, new_keeper, reseal, step};
use crate::{Envelope, Error, Input, Leaf, OperatorSet, Output, Rejection, Subject, Tree};

/// The vote of `sender` for operator 0, at leaf 0.
fn vote(fixture: &Fixture, sender: usize) -> Envelope {
    let mut keeper = new_keeper(&fixture.secrets[sender], &fixture.hasher);
    let outputs = step(&mut keeper, Input::Sign { index: 0, message: fixture.message(1) });
    let vote = outputs.into_iter().find_map(|output| match output {
        Output::Send(envelope) if envelope.recipient == 0 => Some(envelope),
        _ => None,
    });
    vote.expect("a vote for each peer")
}

fn receive(fixture: &Fixture, envelope: Envelope) -> Vec<Output> {
    step(&mut new_keeper(&fixture.secrets[0], &fixture.hasher), Input::Receive(envelope))
}

#[test]
fn a_vote_with_any_field_changed_is_ignored() {
    for operators in [4, 5, 6] {
        let fixture = Fixture::new(SMALL, operators, 1);
        let vote = vote(&fixture, 1);
        assert_eq!(receive(&fixture, vote.clone()), []);
        let with_subject = |subject| Envelope { subject, ..vote.clone() };
        let forgeries = [
            Envelope { sender: 2, ..vote.clone() },
            Envelope { sender: 0, ..vote.clone() },
            Envelope { sender: 257, ..vote.clone() },
            Envelope { recipient: 256, ..vote.clone() },
            Envelope { tag: [0; 32], ..vote.clone() },
            Envelope { sealed: vec![0; vote.sealed.len()], ..vote.clone() },
            Envelope { sealed: Vec::new(), ..vote.clone() },
            with_subject(Subject::Vote { leaf: Leaf::bottom(1), message: fixture.message(1) }),
            with_subject(Subject::Vote { leaf: Leaf::top(0), message: fixture.message(1) }),
            with_subject(Subject::Vote { leaf: Leaf::bottom(0), message: fixture.message(2) }),
            with_subject(Subject::Vote { leaf: Leaf::bottom(0), message: vec![1; 1000] }),
            with_subject(Subject::Release { leaf: Leaf::bottom(0), message: fixture.message(1) }),
        ];
        for forgery in forgeries {
            assert_eq!(receive(&fixture, forgery), [Output::Ignored(Error::NotAuthentic)]);
        }
    }
}

#[test]
fn a_vote_counts_for_no_other_key_generation_or_direction() {
    let fixture = Fixture::new(SMALL, 4, 1);
    let other_hasher = fixture.secrets[0].generation().new_key(SMALL, 1).expect("a valid table");
    let other_key = Fixture { hasher: other_hasher, ..fixture.clone() };
    let other_seeds = Fixture { hasher: fixture.hasher.clone(), ..Fixture::new(SMALL, 4, 2) };
    let ignored = [Output::Ignored(Error::NotAuthentic)];
    assert_eq!(receive(&other_key, vote(&fixture, 1)), ignored);
    assert_eq!(receive(&other_seeds, vote(&fixture, 1)), ignored);
    assert_eq!(receive(&fixture.next(3, 2), vote(&fixture, 1)), ignored);

    let reflected = Envelope { sender: 0, recipient: 1, ..vote(&fixture, 1) };
    assert_eq!(
        step(&mut new_keeper(&fixture.secrets[1], &fixture.hasher), Input::Receive(reflected)),
        ignored
    );
}

#[test]
fn a_repeated_vote_counts_once() {
    let fixture = Fixture::new(SMALL, 5, 1);
    let mut keeper = new_keeper(&fixture.secrets[0], &fixture.hasher);
    step(&mut keeper, Input::Sign { index: 0, message: fixture.message(1) });
    for sender in [1, 2, 1, 2] {
        assert_eq!(step(&mut keeper, Input::Receive(vote(&fixture, sender))), []);
    }
    assert_eq!(step(&mut keeper, Input::Receive(vote(&fixture, 3))).len(), 4);
}

#[test]
fn an_authentic_vote_of_the_wrong_length_names_its_sender() {
    let fixture = Fixture::new(SMALL, 4, 1);
    let short = reseal(&fixture, &vote(&fixture, 2), |terms| terms.truncate(1));
    assert_eq!(receive(&fixture, short), [Output::Ignored(Error::Malformed { sender: 2 })]);
}

#[test]
fn liars_do_not_change_the_randomizer() {
    for operators in [4, 5, 6] {
        let fixture = Fixture::new(SMALL, operators, 1);
        let randomizer = |liars| {
            let mut keepers = Keepers::new(&fixture);
            keepers.liars = liars;
            keepers.run(&Input::Sign { index: 0, message: fixture.message(1) });
            keepers.opened(Leaf::bottom(0))[&(operators - 1)].randomizer.clone()
        };
        assert_eq!(randomizer(OperatorSet::all(qbft::faults(operators))), randomizer(OperatorSet::default()));
    }
}

#[test]
fn a_top_leaf_signs_only_one_root_of_its_own_tree() {
    let fixture = Fixture::new(SMALL, 4, 1);
    let other = Fixture::new(SMALL, 4, 2);
    let certify =
        |fixture: &Fixture, tree, leaves| Input::Certify(fixture.root(tree, &fixture.deal(tree, leaves)));
    let mut keeper = new_keeper(&fixture.secrets[0], &fixture.hasher);
    assert_eq!(
        step(&mut keeper, certify(&other, Tree::Bottom(1), 2)),
        [Output::Refused(Rejection::Malformed)]
    );
    assert_eq!(step(&mut keeper, certify(&fixture, Tree::Top, 2)), [Output::Refused(Rejection::Malformed)]);
    assert!(matches!(step(&mut keeper, certify(&fixture, Tree::Bottom(1), 2))[0], Output::Write { .. }));
    assert_eq!(step(&mut keeper, certify(&fixture, Tree::Bottom(1), 3)), [Output::Refused(Rejection::Bound)]);
}

#[test]
fn votes_for_a_chosen_root_make_no_keeper_vote() {
    for operators in [4, 5, 6] {
        let fixture = Fixture::new(SMALL, operators, 1);
        let mut keeper = new_keeper(&fixture.secrets[0], &fixture.hasher);
        let subject = Subject::Vote { leaf: Leaf::top(1), message: vec![9; 16] };
        for peer in &fixture.secrets[1..] {
            let vote = Envelope::seal(
                &peer.channel_keys,
                &fixture.hasher,
                0,
                subject.clone(),
                &vec![0; 16 * peer.seeds.len()],
            );
            assert_eq!(step(&mut keeper, Input::Receive(vote)), []);
        }
    }
}
