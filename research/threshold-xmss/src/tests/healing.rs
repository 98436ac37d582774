//! A fault before a handover and a fault after it do not add up. The cases that only a new key cures are here too.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster::{carry_over, hand_over};
use super::fixture::{Fixture, SMALL};
use super::joint::leaves_of;
use super::keepers::{Keepers, new_keeper, step};
use crate::bytes::{Secret, xor_into};
use crate::remask::pad_of_halves;
use crate::stored::Chunk;
use crate::{Envelope, Error, Input, Leaf, OperatorSet, Output, StoredLeaf, Subject, Tree};

const NEWCOMER: usize = 3;

/// All sums of some strings under XOR, as a basis in which no two strings have the same first bit set.
#[derive(Default)]
struct Span(BTreeMap<usize, Vec<u8>>);

impl Span {
    /// Adds a string, and returns whether it was no sum of the earlier ones.
    fn insert(&mut self, string: &[u8]) -> bool {
        let mut rest = string.to_vec();
        while let Some(byte) = rest.iter().position(|byte| *byte != 0) {
            let first_bit = 8 * byte + rest[byte].trailing_zeros() as usize;
            let Some(basis_string) = self.0.get(&first_bit) else {
                self.0.insert(first_bit, rest);
                return true;
            };
            xor_into(&mut rest, basis_string);
        }
        false
    }
}

/// The handover of one top leaf, with all that is public about it.
struct Recording {
    first: Fixture,
    second: Fixture,
    /// The leaf's stored form in both generations.
    forms: Vec<StoredLeaf>,
    traffic: Vec<Envelope>,
}

impl Recording {
    fn new(operators: usize) -> Recording {
        let first = Fixture::new(SMALL, operators, 1);
        let second = first.next(NEWCOMER, 2);
        let mut forms = first.deal(Tree::Top, 1);
        let mut traffic = Vec::new();
        let moved = carry_over(&first, &second, &forms, &mut |envelope| {
            traffic.push(envelope.clone());
            Some(envelope)
        });
        forms.extend_from_slice(&moved[&NEWCOMER]);
        Recording { first, second, forms, traffic }
    }

    /// All that the leaver ever had.
    fn leavers_keys(&self) -> Vec<Secret> {
        [self.first.lasting_keys(NEWCOMER), self.second.one_time_keys(self.second.party_of(NEWCOMER))]
            .concat()
    }

    /// Whether the leaf's masks are any sum of the stored forms and of the terms, pads and contents that these keys give.
    fn reveals_the_leaf(&self, stolen: &[Vec<Secret>]) -> bool {
        let chunk = Chunk::new(&self.first.hasher, &leaves_of(&self.forms[..1])).expect("one leaf");
        let mut known = Span::default();
        for form in &self.forms {
            known.insert(form.values());
        }
        for envelope in &self.traffic {
            known.insert(&envelope.sealed);
        }
        for key in stolen.iter().flatten() {
            known.insert(&chunk.mask_term(key));
            for recipient in 0..self.first.secrets.len() {
                known.insert(&pad_of_halves(key, &chunk, recipient));
            }
            for content in self.traffic.iter().filter_map(|envelope| self.second.open_with(key, envelope)) {
                known.insert(&content);
            }
        }
        let mut seeds = self.first.secrets[0].seeds.clone();
        seeds.extend(self.first.secrets[1].seeds.clone());
        let mut masks = vec![0; chunk.stored_bytes()];
        for seed in seeds.values() {
            xor_into(&mut masks, &chunk.mask_term(seed));
        }
        let is_unknown = known.insert(&masks);
        !is_unknown
    }
}

#[test]
fn a_former_operator_or_an_earlier_leak_is_worthless_with_one_later_break_in() {
    for operators in 4..=6 {
        let recording = Recording::new(operators);
        for victim in 0..operators {
            let later = recording.second.lasting_keys(victim);
            assert!(!recording.reveals_the_leaf(&[recording.leavers_keys(), later.clone()]));
            for earlier_victim in 0..operators {
                let earlier = recording.first.lasting_keys(earlier_victim);
                assert!(!recording.reveals_the_leaf(&[earlier, later.clone()]));
            }
        }
    }
}

#[test]
fn no_operator_learns_a_leaf_from_a_handover_even_if_it_replaces_itself() {
    for operators in 4..=6 {
        let recording = Recording::new(operators);
        let Recording { first, second, .. } = &recording;
        for operator in 0..operators {
            assert!(!recording.reveals_the_leaf(&[
                first.lasting_keys(operator),
                second.lasting_keys(operator),
                second.one_time_keys(operator),
                second.one_time_keys(second.party_of(operator)),
            ]));
        }
    }
}

#[test]
fn a_former_operator_has_the_key_with_anothers_old_secrets_or_undeleted_one_time_keys() {
    let recording = Recording::new(4);
    let Recording { first, second, .. } = &recording;
    assert!(recording.reveals_the_leaf(&[recording.leavers_keys(), first.lasting_keys(0)]));
    assert!(recording.reveals_the_leaf(&[
        recording.leavers_keys(),
        second.lasting_keys(0),
        second.one_time_keys(0)
    ]));
}

/// Two false reports could lower an honest keeper's floors below a used leaf, at any later time.
#[test]
fn a_later_break_in_gives_a_former_operator_no_second_report() {
    let recording = Recording::new(4);
    let second = &recording.second;
    let mut keeper = new_keeper(&second.secrets[1], &second.hasher);
    let mut accepted_senders = BTreeSet::new();
    for key in [recording.leavers_keys(), second.lasting_keys(0)].concat() {
        for sender in 0..5 {
            let report = Envelope::seal(
                &second.channels(sender, 1, &key),
                &second.hasher,
                1,
                Subject::Report,
                &[0; 24],
            );
            if step(&mut keeper, Input::Receive(report)) != [Output::Ignored(Error::NotAuthentic)] {
                accepted_senders.insert(sender);
            }
        }
    }
    assert_eq!(accepted_senders, [second.party_of(NEWCOMER)].into());
}

/// Three of four certify a tree, and two of them lose their ledgers in turn. Returns whether the top leaf then signs another root.
fn two_lost_ledgers_sign_a_second_root(after_each_loss: impl Fn(&mut Keepers, usize)) -> bool {
    let first = Fixture::new(SMALL, 4, 1);
    let stock = first.deal(Tree::Bottom(1), 8);
    let mut keepers = Keepers::new(&first);
    keepers.dead = OperatorSet::default().with(3);
    keepers.run(&Input::Certify(first.root(Tree::Bottom(1), &stock)));
    assert_eq!(keepers.opened(Leaf::top(1)).len(), 3);
    keepers.dead = OperatorSet::default();
    for operator in 0..2 {
        keepers.keepers[operator] = new_keeper(&keepers.fixture.secrets[operator], &first.hasher);
        after_each_loss(&mut keepers, operator);
        let index = first.duty_index(operator as u32);
        keepers.run(&Input::Sign { index, message: first.message(1) });
        assert_eq!(keepers.opened(Leaf::bottom(index)).len(), 4);
    }
    keepers.outputs.clear();
    keepers.run(&Input::Certify(first.root(Tree::Bottom(1), &stock[..7])));
    !keepers.opened(Leaf::top(1)).is_empty()
}

#[test]
fn lost_ledgers_do_not_add_up_if_each_operator_replaces_itself_after_its_loss() {
    assert!(!two_lost_ledgers_sign_a_second_root(|keepers, operator| {
        let next = keepers.fixture.next(operator, 2);
        *keepers = hand_over(keepers, &next, &mut Some);
    }));
}

#[test]
fn two_lost_ledgers_in_one_generation_open_a_leaf_twice() {
    assert!(two_lost_ledgers_sign_a_second_root(|_, _| {}));
}
