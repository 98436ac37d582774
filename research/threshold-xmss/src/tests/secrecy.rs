//! The pads of the joint computation. No result shows whether they are there.

use std::collections::BTreeSet;

use super::fixture::{Fixture, VALIDATOR, entropy};
use super::joint::{ONE_CHAIN, assert_equals_the_dealer, run};
use crate::bytes::expand;
use crate::joint::plan::{Plan, Transfer};
use crate::joint::shares::Shares;
use crate::probe::{Bug, record_pads, with_bug};
use crate::stored::Chunk;
use crate::{Leaf, OperatorSet, Scheme, Secrets};

fn first_participants(operators: usize) -> OperatorSet {
    OperatorSet::all(3 * qbft::faults(operators) + 1)
}

/// What a participant sends in one layer of AND gates. The gates' inputs are fixed, so only a pad can depend on a seed.
fn sent_values(plan: &Plan, secrets: &Secrets, round: usize) -> Vec<(Transfer, Vec<u8>)> {
    let mut shares = Shares::new(plan, secrets, [0; 32]);
    for (side, factor) in [("left", &mut shares.factors.left), ("right", &mut shares.factors.right)] {
        for (term, bytes) in factor {
            *bytes = expand(&entropy(0), side, &[&term.to_bytes()], bytes.len()).into();
        }
    }
    shares.add_cross_products(plan, round)
}

/// Whether about half the bits change in each value that a coalition of f gets from outside, if the seed that it lacks changes.
fn received_values_depend_on_the_lacking_seed(operators: usize) -> bool {
    let fixture = Fixture::new(ONE_CHAIN, operators, 1);
    let participants = first_participants(operators);
    let plan = Plan::new(Chunk::new(&fixture.hasher, &[Leaf::top(0)]).expect("one leaf"), participants);
    let mut changed_bits = Vec::new();
    for coalition in &plan.terms {
        let outsiders = participants.minus(*coalition);
        for sender in outsiders.iter() {
            let mut changed = fixture.secrets[sender].clone();
            changed.seeds.insert(*coalition, entropy(9).into());
            // After four rounds every sender and every term has had its turn.
            for round in 0..4 {
                let before = sent_values(&plan, &fixture.secrets[sender], round);
                let after = sent_values(&plan, &changed, round);
                for ((transfer, one), (_, other)) in before.iter().zip(&after) {
                    if outsiders.includes(transfer.knowers) && !outsiders.includes(transfer.recipients) {
                        changed_bits.push(
                            one.iter().zip(other).map(|(one, other)| (one ^ other).count_ones()).sum::<u32>(),
                        );
                    }
                }
            }
        }
    }
    assert!(!changed_bits.is_empty());
    changed_bits.iter().all(|bits| (650..950).contains(bits))
}

#[test]
fn all_that_f_operators_receive_depends_on_the_seed_that_they_lack() {
    for operators in [4, 5, 6] {
        assert!(received_values_depend_on_the_lacking_seed(operators), "{operators} operators");
    }
}

#[test]
fn missing_pads_leave_the_results_correct_and_are_caught() {
    for operators in [4, 5, 6] {
        with_bug(Bug::MissingPads, || {
            assert_equals_the_dealer(&Fixture::new(ONE_CHAIN, operators, 1), first_participants(operators));
            assert!(!received_values_depend_on_the_lacking_seed(operators), "{operators} operators");
        });
    }
}

#[test]
fn no_pad_repeats_within_or_between_computations() {
    // Each of 72 rounds has a pad for each of the six groups.
    for operators in 4..=6 {
        let fixture = Fixture::new(ONE_CHAIN, operators, 1);
        let with_key = |scheme, validator| {
            let hasher = fixture.secrets[0].generation().new_key(scheme, validator).expect("a valid table");
            Fixture { hasher, ..fixture.clone() }
        };
        let participants = first_participants(operators);
        let mut computations = vec![
            (with_key(ONE_CHAIN, 1), participants, vec![Leaf::top(0)]),
            (with_key(Scheme { height: 9, ..ONE_CHAIN }, VALIDATOR), participants, vec![Leaf::top(0)]),
            (fixture.clone(), participants, vec![Leaf::bottom(0)]),
            (fixture.clone(), participants, vec![Leaf::top(0), Leaf::top(1)]),
            (fixture.clone(), participants, vec![Leaf::top(1), Leaf::top(0)]),
        ];
        for participants in OperatorSet::all(operators).subsets(participants.count()) {
            computations.push((fixture.clone(), participants, vec![Leaf::top(0)]));
        }
        let mut all_pads = BTreeSet::new();
        for (fixture, participants, leaves) in &computations {
            all_pads.extend(record_pads(|| drop(run(fixture, *participants, leaves, |envelope| envelope))));
        }
        assert_eq!(all_pads.len(), computations.len() * 72 * 6, "{operators} operators");
    }
}
