//! Validator clients get the data of all their duties, and a missing client costs the others nothing.

use duty::{ClientQuery, Reason};
use eth::{CommitteeIndex, Slot};
use sim::world::client::{Client, ClientAction};
use sim::world::{Settings, World, leader, proposing};

#[test]
pub(crate) fn each_committee_of_a_slot_gets_its_own_aggregate() {
    let settings = Settings { validators: 24, committee_length: 16, sync_members: 0, ..Settings::default() };
    let mut world = World::new(settings);
    world.run_until_slot(12);
    world.assert_nothing_missed(8..10);
}

#[test]
pub(crate) fn each_sync_committee_position_of_a_validator_contributes() {
    let mut world = World::new(Settings { propose_every: 0, ..Settings::default() });
    world.run_until_slot(12);
    world.assert_nothing_missed(8..10);
}

#[test]
pub(crate) fn an_exited_sync_committee_member_costs_the_others_nothing() {
    let mut world = World::new(Settings { propose_every: 0, ..Settings::default() });
    world.chain.exited.insert(0);
    (0..4).for_each(|node| world.crash(node));
    (0..4).for_each(|node| world.start(node));
    world.run_until_slot(12);
    world.assert_nothing_missed(8..10);
}

#[test]
pub(crate) fn a_request_without_a_duty_is_refused_at_once() {
    let mut world = World::new(Settings { validators: 1, sync_members: 0, ..Settings::default() });
    let slot = Slot(12);
    world.run_until(world.at(slot.0, 4_000));
    assert!(world.chain.attesters(slot).is_empty());
    let committee = CommitteeIndex(0);
    world.put(0, ClientAction::Attestation(slot), ClientQuery::AttestationData { slot, committee });
    let reported = (world.now, ClientAction::Attestation(slot), Reason::NotOurDuty);
    assert_eq!(world.nodes[0].rejections.last(), Some(&reported), "the client does not wait");
}

#[test]
pub(crate) fn a_validator_attests_from_the_epoch_in_which_it_is_activated() {
    let mut world = World::new(Settings { propose_every: 0, sync_members: 0, ..Settings::default() });
    world.chain.exited.insert(5);
    // The duties of epoch 2 are fetched in advance, when the validator has none.
    world.run_until_slot(16);
    world.chain.exited.remove(&5);
    world.run_until_slot(26);
    world.assert_no_vote_missed(16..24);
}

#[test]
pub(crate) fn a_node_without_its_client_still_proposes() {
    let mut world = World::new(Settings { sync_members: 0, ..Settings::default() });
    let block = proposing(8);
    world.nodes[leader(block, 1, 4)].client = Client::Absent;
    world.run_until_slot(10);
    for node in 0..4 {
        assert_eq!(world.decided_in(node, block), Some(1), "the peers' RANDAO reveals are enough");
    }
}
