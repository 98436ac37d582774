//! Every derivation, beside the vectors of `model/derivations.py`. A wrong derivation can give the key away, and still sign correctly.

use std::collections::BTreeSet;

use sha3::{Digest, Sha3_256};

use super::cluster::{carry_over, hand_over};
use super::fixture::{Fixture, VALIDATOR};
use super::joint::{leaves_of, run};
use super::keepers::Keepers;
use crate::bytes::Secret;
use crate::probe::record_pads;
use crate::{Envelope, Input, OperatorSet, Scheme, Secrets, StockCopy, Subject, Successor, Tree};

/// Lines in the format of the model.
#[derive(Default)]
struct Vectors(BTreeSet<String>);

impl Vectors {
    fn add(&mut self, name: &str, value: &[u8]) {
        self.0.insert(format!("{name}: {}", const_hex::encode(Sha3_256::digest(value))));
    }

    fn add_keys<'a>(&mut self, name: &str, keys: impl Iterator<Item = &'a Secret>) {
        let bytes: Vec<u8> = keys.flat_map(|key| **key).collect();
        self.add(name, &bytes);
    }

    fn add_secrets(&mut self, name: &str, fixture: &Fixture) {
        for (operator, secrets) in fixture.secrets.iter().enumerate() {
            self.add(&format!("{name} generation"), &secrets.generation().id);
            self.add_keys(&format!("{name} seeds of {operator}"), secrets.seeds.values());
            self.add_keys(&format!("{name} channel keys of {operator}"), secrets.channel_keys.keys.values());
        }
    }

    /// Adds the envelopes that operator 0 gets.
    fn add_traffic(&mut self, traffic: &[Envelope]) {
        for envelope in traffic.iter().filter(|envelope| envelope.recipient == 0) {
            let kind = match envelope.subject {
                Subject::Vote { .. } => "vote",
                Subject::Release { .. } => "release",
                Subject::Joint { .. } => "joint",
                Subject::Stock { .. } => "stock",
                Subject::Remask { .. } => "remask",
                Subject::Report => "report",
            };
            let bytes = [&envelope.tag[..], &envelope.sealed].concat();
            self.add(&format!("{kind} from {} to 0", envelope.sender), &bytes);
        }
    }
}

#[test]
fn every_derivation_equals_that_of_the_model() {
    let secrets = Secrets::distribute(&[1; 32], 4).expect("a supported size");
    let hasher = secrets[0].generation().new_key(Scheme::WIDE_FOR_TESTS, VALIDATOR).expect("a valid table");
    let first = Fixture { secrets, hasher, handover_keys: Vec::new() };
    let mut ours = Vectors::default();
    ours.add_secrets("first", &first);

    let stock = first.deal(Tree::Bottom(1), 1);
    ours.add("public parameter", first.hasher.parameter());
    ours.add("stored form", stock[0].values());
    ours.add("root", first.root(Tree::Bottom(1), &stock).bytes());
    ours.add_traffic(&[
        StockCopy::send(&first.secrets[1], &first.hasher, 0, &stock).expect("a valid request")
    ]);

    let pads =
        record_pads(|| drop(run(&first, OperatorSet::all(4), &leaves_of(&stock), |envelope| envelope)));
    ours.add("pads", &Vec::from_iter(pads).concat());

    let mut keepers = Keepers::new(&first);
    keepers.run(&Input::Sign { index: first.duty_index(0), message: first.message(9) });
    ours.add_traffic(&keepers.traffic());

    let Successor { secrets, handover_keys } =
        Successor::distribute(&[2; 32], first.secrets[0].generation(), 3).expect("an operator's index");
    let second = Fixture { secrets, handover_keys, hasher: first.hasher.clone() };
    ours.add_secrets("second", &second);
    for party in 0..5 {
        ours.add_keys(&format!("one-time keys of {party}"), second.one_time_keys(party).iter());
    }
    let mut record = |envelope: Envelope| {
        ours.add_traffic(std::slice::from_ref(&envelope));
        Some(envelope)
    };
    let moved = carry_over(&first, &second, &stock, &mut record);
    hand_over(&mut keepers, &second, &mut record);
    ours.add("moved stored form", moved[&3][0].values());

    let model: BTreeSet<String> =
        include_str!("../../model/vectors.txt").lines().map(str::to_owned).collect();
    let differences: Vec<&String> = ours.0.symmetric_difference(&model).collect();
    assert!(differences.is_empty(), "only one side has these lines: {differences:#?}");
}
