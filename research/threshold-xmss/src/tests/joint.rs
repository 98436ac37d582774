//! Making leaves without a dealer.

use std::collections::{BTreeMap, VecDeque};

use super::fixture::{BOTH_SCHEMES, Fixture, SMALL};
use super::keepers::reseal;
use crate::{Envelope, Error, Joint, Leaf, OperatorSet, Scheme, StockCopy, StoredLeaf, Subject, Tree};

/// The fewest chains, for tests that run many computations.
pub(super) const ONE_CHAIN: Scheme = Scheme { chains: 1, target_sum: 1, ..SMALL };

#[derive(Default)]
pub(super) struct Run {
    pub(super) results: BTreeMap<usize, Result<Vec<StoredLeaf>, Error>>,
    pub(super) sent: Vec<Envelope>,
}

pub(super) fn round_of(envelope: &Envelope) -> usize {
    let Subject::Joint { round, .. } = envelope.subject else {
        panic!("{:?} is of no joint computation", envelope.subject)
    };
    round
}

pub(super) fn leaves_of(stock: &[StoredLeaf]) -> Vec<Leaf> {
    stock.iter().map(StoredLeaf::leaf).collect()
}

/// Runs a computation on a network that delivers in order, and passes each envelope through `tamper`.
pub(super) fn run(
    fixture: &Fixture,
    participants: OperatorSet,
    leaves: &[Leaf],
    tamper: impl Fn(Envelope) -> Envelope,
) -> Run {
    let start = |operator: usize| {
        Joint::start(&fixture.secrets[operator], &fixture.hasher, participants, leaves)
            .expect("a valid request")
    };
    let mut joints: BTreeMap<usize, Joint> =
        participants.iter().map(|operator| (operator, start(operator))).collect();
    let mut queue: VecDeque<Envelope> = joints.values().flat_map(Joint::recent_envelopes).collect();
    let mut run = Run::default();
    while let Some(envelope) = queue.pop_front() {
        let recipient = envelope.recipient;
        run.sent.push(envelope.clone());
        match joints.get_mut(&recipient).expect("a participant").receive(&tamper(envelope)) {
            Ok(progress) => {
                queue.extend(progress.envelopes);
                if let Some(stock) = progress.stock {
                    run.results.insert(recipient, Ok(stock));
                }
            }
            Err(error) => {
                run.results.insert(recipient, Err(error));
            }
        }
    }
    run
}

pub(super) fn assert_equals_the_dealer(fixture: &Fixture, participants: OperatorSet) -> Run {
    let dealt = [fixture.deal(Tree::Top, 1), fixture.deal(Tree::Bottom(3), 1)].concat();
    let run = run(fixture, participants, &leaves_of(&dealt), |envelope| envelope);
    for operator in participants.iter() {
        assert_eq!(run.results[&operator].as_ref(), Ok(&dealt), "operator {operator} of {participants:?}");
    }
    run
}

#[test]
fn any_four_of_four_to_six_operators_get_the_dealers_bytes() {
    for scheme in BOTH_SCHEMES {
        for operators in 4..=6 {
            for participants in OperatorSet::all(operators).subsets(4) {
                assert_equals_the_dealer(&Fixture::new(scheme, operators, 1), participants);
            }
        }
    }
}

#[test]
fn a_leaf_of_november_takes_73_rounds_and_under_1_3_megabytes_from_each_of_four() {
    let run = assert_equals_the_dealer(&Fixture::new(Scheme::NOVEMBER_2026, 4, 1), OperatorSet::all(4));
    assert_eq!(run.sent.iter().map(round_of).max(), Some(72));
    for operator in 0..4 {
        let bytes: usize =
            run.sent.iter().filter(|envelope| envelope.sender == operator).map(Envelope::size).sum();
        assert!(bytes / 2 < 1_300_000, "operator {operator} sends {bytes} bytes for two leaves");
    }
}

#[test]
fn both_guesses_at_december_give_the_dealers_bytes_and_root() {
    for scheme in [Scheme::GUESS_WITH_ONE_LAYER, Scheme::GUESS_WITH_LONG_CHAINS] {
        let fixture = Fixture::new(scheme, 4, 1);
        let tree = Tree::Bottom(0);
        let dealt = fixture.deal(tree, 1);
        let run = run(&fixture, OperatorSet::all(4), &leaves_of(&dealt), |envelope| envelope);
        for operator in 0..4 {
            assert_eq!(run.results[&operator].as_ref(), Ok(&dealt));
        }
        assert_eq!(fixture.root(tree, &dealt).bytes(), fixture.sparse_tree(tree, &dealt).root());
    }
}

/// Changes one bit of `target`, and asserts that its recipient stops in that round and suspects the sender.
pub(super) fn assert_wrong_bit_aborts(
    fixture: &Fixture,
    participants: OperatorSet,
    leaves: &[Leaf],
    target: &Envelope,
    bit: usize,
) {
    let lie = reseal(fixture, target, |content| content[bit / 8] ^= 1 << (bit % 8));
    let run = run(
        fixture,
        participants,
        leaves,
        |envelope| if envelope == *target { lie.clone() } else { envelope },
    );
    let Err(Error::Mismatch { round, suspects }) = run.results[&target.recipient] else {
        panic!("bit {bit} of round {} passes", round_of(target));
    };
    assert_eq!(round, round_of(target));
    assert!(suspects.contains(target.sender));
    let sent_by_recipient = run.sent.iter().filter(|envelope| envelope.sender == target.recipient);
    assert_eq!(sent_by_recipient.map(round_of).max(), Some(round));
}

#[test]
fn one_wrong_bit_of_a_value_or_a_hash_aborts_in_the_same_round() {
    for (operators, rounds) in [(4, &[0, 1, 23, 24, 71, 72][..]), (6, &[1])] {
        let fixture = Fixture::new(ONE_CHAIN, operators, 1);
        let participants = OperatorSet::all(4);
        let leaves = [Leaf::top(0)];
        let honest = run(&fixture, participants, &leaves, |envelope| envelope).sent;
        let targets = honest
            .iter()
            .filter(|envelope| rounds.contains(&round_of(envelope)) && !envelope.sealed.is_empty());
        for target in targets {
            for bit in [0, 8 * target.sealed.len() - 1] {
                assert_wrong_bit_aborts(&fixture, participants, &leaves, target, bit);
            }
        }
    }
}

#[test]
fn a_liar_stops_a_refill_without_being_named_and_five_operators_go_on_without_it() {
    let fixture = Fixture::new(ONE_CHAIN, 5, 1);
    let lie_to_one_peer = |envelope: Envelope| {
        if envelope.sender == 0 && envelope.recipient == 3 {
            return reseal(&fixture, &envelope, |content| content.fill(0));
        }
        envelope
    };
    let results = run(&fixture, OperatorSet::all(4), &[Leaf::top(0)], lie_to_one_peer).results;
    assert_eq!(results.len(), 1, "the other participants only see operator 3 fall silent");
    let Err(Error::Mismatch { suspects, .. }) = results[&3] else { panic!("the lie passes") };
    assert!(suspects.contains(0));
    assert_eq!(suspects.count(), 2);
    assert_equals_the_dealer(&fixture, OperatorSet::all(5).without(0));
}

#[test]
fn a_forged_envelope_does_not_end_a_computation_but_a_malformed_one_does() {
    let fixture = Fixture::new(ONE_CHAIN, 4, 1);
    let start = |operator: usize| {
        Joint::start(&fixture.secrets[operator], &fixture.hasher, OperatorSet::all(4), &[Leaf::top(0)])
            .expect("a valid request")
    };
    let from = |operator| start(operator).recent_envelopes().remove(0);
    let mut joint = start(0);
    assert_eq!(joint.receive(&Envelope { tag: [0; 32], ..from(1) }).err(), Some(Error::NotAuthentic));
    assert!(joint.receive(&from(1)).is_ok());
    let too_long = reseal(&fixture, &from(2), |content| content.push(0));
    for envelope in [too_long, from(2), from(3)] {
        assert_eq!(joint.receive(&envelope).err(), Some(Error::Malformed { sender: 2 }));
    }
}

#[test]
fn other_sets_of_participants_and_leaves_are_refused() {
    let start = |operators, participants: &[usize], leaves: &[Leaf]| {
        let fixture = Fixture::new(SMALL, operators, 1);
        let participants = OperatorSet::new(participants.iter().copied()).expect("few operators");
        Joint::start(&fixture.secrets[0], &fixture.hasher, participants, leaves).err()
    };
    let sets: [(usize, &[usize]); 4] =
        [(4, &[0, 1, 2]), (4, &[0, 1, 2, 4]), (5, &[0, 1, 2, 3, 4]), (5, &[1, 2, 3, 4])];
    for (operators, participants) in sets {
        assert_eq!(start(operators, participants, &[Leaf::top(0)]), Some(Error::WrongOperators));
    }
    for leaves in [&[][..], &[Leaf::top(0); 33], &[Leaf::top(256)]] {
        assert_eq!(start(4, &[0, 1, 2, 3], leaves), Some(Error::WrongLeaves));
    }
}

#[test]
fn an_outsider_takes_leaves_only_from_two_equal_copies() {
    let fixture = Fixture::new(SMALL, 5, 1);
    let stock = fixture.deal(Tree::Bottom(1), 3);
    let copy = |sender: usize| {
        StockCopy::send(&fixture.secrets[sender], &fixture.hasher, 4, &stock).expect("a valid request")
    };
    let lie = reseal(&fixture, &copy(0), |values| values[0] ^= 1);
    let mut outsider =
        StockCopy::new(&fixture.secrets[4], &fixture.hasher, &leaves_of(&stock)).expect("a valid request");
    for envelope in [lie.clone(), lie, copy(1), copy(1)] {
        assert_eq!(outsider.receive(&envelope), Ok(None));
    }
    assert_eq!(outsider.receive(&copy(2)), Ok(Some(stock)));
}
