//! Ceremonies without liars.

use std::collections::BTreeMap;

use bls::{Commitment, PublicKey, recover};
use dkg::{Announcement, Output, PedersenMessage, Stage};
use qbft::PeerIndex;

use sim::ceremony::Simulation;

#[test]
fn everybody_gets_the_same_lock_and_its_own_shares() {
    for (nodes, validators) in [(4, 3), (7, 1), (10, 1)] {
        check(nodes, validators, "default");
    }
}

#[test]
fn so_it_is_with_the_other_algorithm() {
    for (nodes, validators) in [(4, 3), (7, 1), (10, 1)] {
        check(nodes, validators, "pedersen");
    }
}

fn check(nodes: u8, validators: usize, algorithm: &str) {
    let mut simulation = Simulation::with(nodes, validators, algorithm);
    simulation.run();
    let made = simulation.agreed();
    let keys = made[0].lock.keys().expect("points");
    assert_eq!((made.len(), keys.len(), keys[0].shares.len()), (nodes.into(), validators, nodes.into()));
}

#[test]
fn a_threshold_of_shares_is_the_whole_key_and_no_node_knows_it() {
    let mut simulation = Simulation::new(4, 1);
    simulation.run();
    let made: Vec<_> = simulation.nodes.iter().map(|node| node.made.clone().expect("a result")).collect();
    let shares: Vec<_> = (1..=3u8)
        .map(|number| {
            let share = bls::ShareIndex::new(number + 1).expect("not zero");
            (share, made[usize::from(number)].shares[0].clone())
        })
        .collect();
    let whole = recover(&shares).expect("enough shares");
    let group = made[0].lock.keys().expect("points")[0].group;
    assert_eq!(whole.public_key(), group.0);
    assert!(made.iter().all(|made| made.shares[0] != whole));
}

#[test]
fn the_missing_are_named() {
    let mut simulation = Simulation::new(4, 1);
    simulation.in_flight.retain(|(_, input)| *input != dkg::Input::Joined(PeerIndex(2)));
    simulation.run();
    let waiting = simulation.nodes[0].ceremony.waiting();
    assert_eq!((waiting.stage, waiting.peers), (Stage::Gathering, vec![PeerIndex(2)]));
    assert!(simulation.nodes.iter().all(|node| node.made.is_none()));
}

/// As long as one dealer is honest, no group of others can choose or know the key.
#[test]
fn every_operator_has_a_part_in_a_new_key() {
    for algorithm in ["default", "pedersen"] {
        let mut simulation = Simulation::with(4, 1, algorithm);
        let mut commitments: BTreeMap<PeerIndex, Commitment> = BTreeMap::new();
        simulation.run_with(&mut |from, output| {
            let points = match &output {
                Output::Encode(Announcement::FrostCommitments(commitments)) => &commitments[0].commitment,
                Output::Pedersen { message, .. } => match &**message {
                    PedersenMessage::Deals(deals) => &deals.commitment,
                    _ => return vec![output],
                },
                _ => return vec![output],
            };
            let points = points.iter().map(|point| PublicKey::from_bytes(point).expect("a point"));
            commitments.insert(from, Commitment::new(points.collect()).expect("points"));
            vec![output]
        });
        assert_eq!(commitments.len(), 4);
        let sum = Commitment::sum(&commitments.values().collect::<Vec<_>>()).expect("a key");
        let keys = simulation.agreed()[0].lock.keys().expect("points");
        assert_eq!(keys[0].group.0, sum.constant());
    }
}
