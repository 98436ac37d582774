//! A node that missed the end of a ceremony completes it with the lock of another operator.

use dkg::{Cause, Seed, SignedObject, Stage, Topic};
use qbft::PeerIndex;

use sim::ceremony::Simulation;

fn finished() -> Simulation {
    let mut simulation = Simulation::new(4, 2);
    simulation.run();
    simulation
}

#[test]
fn a_complete_lock_and_the_own_part_of_the_ceremony_give_the_shares() {
    let simulation = finished();
    let lock = &simulation.agreed()[0].lock;
    for node in &simulation.nodes {
        let made = node.made.as_ref().expect("a result");
        assert_eq!(node.ceremony.shares_of(lock), Some(made.shares.clone()));
    }
}

#[test]
fn a_lock_that_this_ceremony_did_not_make_gives_no_shares() {
    let simulation = finished();
    let node = &simulation.nodes[1];
    let lock = simulation.agreed()[0].lock.clone();
    let mut exchanged = lock.clone();
    exchanged.validators.swap(0, 1);
    let mut shorter = lock.clone();
    shorter.validators.pop();
    let mut of_another_share = lock.clone();
    of_another_share.validators[0].shares.swap(1, 2);
    let mut of_another_key = lock.clone();
    of_another_key.validators[0].group_key = lock.validators[1].group_key;
    for other in [exchanged, shorter, of_another_share, of_another_key] {
        assert_eq!(node.ceremony.shares_of(&other), None);
    }
    let fresh = dkg::Ceremony::new(node.plan.clone(), Seed::new([9; 32]));
    assert_eq!(fresh.shares_of(&lock), None, "it has made no keys yet");
}

#[test]
fn there_is_no_lock_before_every_node_has_signed_it() {
    let mut simulation = Simulation::new(4, 1);
    let watched = PeerIndex(1);
    while let Some((to, input)) = simulation.in_flight.pop_front() {
        simulation.deliver(to, input, &mut |_, output| vec![output]);
        let ceremony = &simulation.node(watched).ceremony;
        assert_eq!(ceremony.lock().is_some(), ceremony.waiting().stage >= Stage::Storing);
    }
    let lock = simulation.agreed()[0].lock.clone();
    assert_eq!(simulation.node(watched).ceremony.lock(), Some(&lock));
}

#[test]
fn a_failure_names_what_was_announced_or_signed() {
    let announced = Cause::NotEndorsed(Topic::SignedUpTo).to_string();
    assert!(announced.contains("last signed epoch"), "{announced}");
    let signed = Cause::Signatures(SignedObject::LockHash).to_string();
    assert!(signed.contains("signatures on the cluster lock"), "{signed}");
}
