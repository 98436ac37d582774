//! Signing with dead and lying operators, and with two messages for one leaf.

use std::collections::BTreeSet;

use super::fixture::{BOTH_SCHEMES, Fixture, SMALL, VALIDATOR};
use super::keepers::{Keepers, new_keeper, step};
use crate::{
    Age, Error, Input, Keeper, Leaf, Ledger, OperatorSet, Output, Scheme, Subject, Tree, encode_signature,
    public_key, verify,
};

/// Certifies tree 1 and signs at its third leaf. Asserts that each honest operator gets the same valid signature, and names the liars.
fn assert_signs(fixture: &Fixture, dead: OperatorSet, liars: OperatorSet) {
    let hasher = &fixture.hasher;
    let top = fixture.deal(Tree::Top, 2);
    let bottom = fixture.deal(Tree::Bottom(1), 3);
    let top_tree = fixture.sparse_tree(Tree::Top, &top);
    let bottom_tree = fixture.sparse_tree(Tree::Bottom(1), &bottom);
    let index = fixture.duty_index(2);
    let message = fixture.message(1);

    let mut keepers = Keepers::new(fixture);
    keepers.dead = dead;
    keepers.liars = liars;
    keepers.run(&Input::Certify(fixture.root(Tree::Bottom(1), &bottom)));
    keepers.run(&Input::Sign { index, message: message.clone() });
    assert_eq!(keepers.delays, 2);

    let mut signatures = BTreeSet::new();
    for operator in
        (0..fixture.secrets.len()).filter(|operator| !dead.contains(*operator) && !liars.contains(*operator))
    {
        let certificate = keepers.opened(Leaf::top(1))[&operator]
            .combine(hasher, &top[1], &top_tree)
            .expect("a valid certificate");
        let part = keepers.opened(Leaf::bottom(index))[&operator]
            .combine(hasher, &bottom[2], &bottom_tree)
            .expect("a valid part");
        signatures.insert(encode_signature(index, &[&part, &certificate]));

        let named = keepers.outputs.iter().filter_map(|(accuser, output)| match output {
            Output::Liar { operator: liar, .. } if *accuser == operator => Some(*liar),
            _ => None,
        });
        assert_eq!(OperatorSet::new(named), Some(liars));
    }
    assert_eq!(signatures.len(), 1);
    let signature = signatures.first().expect("one signature");
    assert!(verify(*hasher.scheme(), &public_key(hasher, top_tree.root()), &message, signature));
}

#[test]
fn signing_survives_f_dead_or_lying_operators_and_names_exactly_the_liars() {
    for scheme in BOTH_SCHEMES {
        for operators in 4..=6 {
            let fixture = Fixture::new(scheme, operators, 1);
            for faulty in OperatorSet::all(operators).subsets(qbft::faults(operators)) {
                assert_signs(&fixture, faulty, OperatorSet::default());
                assert_signs(&fixture, OperatorSet::default(), faulty);
            }
        }
    }
}

#[test]
fn a_table_with_keys_of_40_bytes_and_all_its_chains_signs() {
    let scheme =
        Scheme { hash_bytes: 20, chains: 76, zero_bits: 8, target_sum: 120, ..Scheme::NOVEMBER_2026 };
    assert_signs(&Fixture::new(scheme, 4, 1), OperatorSet::default(), OperatorSet::default().with(2));
}

#[test]
fn keepers_sign_with_long_chains() {
    let fixture = Fixture::new(Scheme::GUESS_WITH_LONG_CHAINS, 4, 1);
    assert_signs(&fixture, OperatorSet::default(), OperatorSet::default().with(2));
}

#[test]
fn a_keeper_refuses_a_table_with_one_layer() {
    let fixture = Fixture::new(Scheme::GUESS_WITH_ONE_LAYER, 4, 1);
    let ledger = Ledger::new(fixture.secrets[0].generation(), &fixture.hasher, VALIDATOR);
    assert_eq!(Keeper::new(fixture.secrets[0].clone(), ledger).err(), Some(Error::OneLayer));
}

#[test]
fn nothing_is_released_below_a_quorum() {
    for operators in 4..=6 {
        let fixture = Fixture::new(SMALL, operators, 1);
        let mut keepers = Keepers::new(&fixture);
        keepers.dead = OperatorSet::all(operators - qbft::quorum(operators) + 1);
        keepers.run(&Input::Sign { index: 0, message: fixture.message(1) });
        for (_, output) in &keepers.outputs {
            if let Output::Send(envelope) = output {
                assert!(matches!(envelope.subject, Subject::Vote { .. }), "{operators} operators");
            }
        }
    }
}

#[test]
fn a_keeper_votes_only_after_its_binding_is_durable() {
    let fixture = Fixture::new(SMALL, 4, 1);
    let mut keeper = new_keeper(&fixture.secrets[0], &fixture.hasher);
    let request = Input::Sign { index: 0, message: fixture.message(1) };
    let mut out = Vec::new();
    for input in [request.clone(), request, Input::Written(0), Input::Written(2)] {
        keeper.step(Age::default(), input, &mut out);
    }
    assert!(matches!(out[..], [Output::Write { sequence: 1, .. }]));
    assert_eq!(step(&mut keeper, Input::Written(1)).len(), 3);
}

#[test]
fn a_slow_keeper_opens_from_the_messages_that_it_has_kept() {
    let fixture = Fixture::new(SMALL, 4, 1);
    let request = Input::Sign { index: 0, message: fixture.message(1) };
    let mut keepers = Keepers::new(&fixture);
    for operator in 0..3 {
        keepers.give(operator, request.clone());
    }
    keepers.deliver_all();
    assert_eq!(keepers.opened(Leaf::bottom(0)).len(), 3);
    keepers.give(3, request);
    assert_eq!(keepers.opened(Leaf::bottom(0)).len(), 4);
}

/// Whether some split of two messages among the honest keepers lets them release both. A faulty keeper votes for both.
pub(super) fn some_split_opens_twice(operators: usize, faulty: usize) -> bool {
    let fixture = Fixture::new(SMALL, operators, 1);
    let request = |byte| Input::Sign { index: 0, message: fixture.message(byte) };
    for split in 0..1u8 << (operators - faulty) {
        let mut keepers = Keepers::new(&fixture);
        for honest in faulty..operators {
            keepers.give(honest, request((split >> (honest - faulty)) & 1));
        }
        for operator in 0..faulty {
            for byte in [0, 1] {
                keepers.keepers[operator] = new_keeper(&fixture.secrets[operator], &fixture.hasher);
                keepers.give(operator, request(byte));
            }
        }
        keepers.deliver_all();
        let mut released = BTreeSet::new();
        for (operator, output) in keepers.outputs {
            if let Output::Send(envelope) = output
                && matches!(envelope.subject, Subject::Release { .. })
                && operator >= faulty
            {
                released.insert(envelope.subject);
            }
        }
        if released.len() > 1 {
            return true;
        }
    }
    false
}

#[test]
fn no_split_of_two_messages_opens_both() {
    for operators in 4..=6 {
        assert!(!some_split_opens_twice(operators, qbft::faults(operators)), "{operators} operators");
    }
}

#[test]
fn one_fault_more_opens_both_messages_among_four_and_six() {
    assert!(some_split_opens_twice(4, 2));
    assert!(some_split_opens_twice(6, 2));
}
