//! Tests that a response older than the announced head is ignored, whether there is one beacon node or several.

use std::sync::Arc;

use duty::beacon_nodes::Role;
use duty::{
    BeaconNodeId, ClientQuery, ClientResponse, Content, Duty, DutyKind, EngineEvent, Head, Input, Output,
    PayloadMember,
};
use eth::{Epoch, Fork, PayloadAttestationData, Root, Slot};
use sim::world::beacon::{Beacon, value};
use sim::world::chain::block_root;
use sim::world::{BeaconSetup, Settings, World, attesting, head_event};

use crate::node::{Node, settings, spec};
use crate::several::{THREE, assert_right_votes, change_all, conditions, decided_ms, each_with};

const ONE: &[Role] = &[Role::Main];
const ANNOUNCED_MS: i64 = 1_000;

/// Runs until all beacon nodes have announced the slot's block, which they do not serve yet. One node is dead.
fn announced_but_not_served(roles: &[Role], slot: u64) -> World {
    let mut world = World::new(Settings { head_ms: None, ..each_with(roles) });
    world.run_until_slot(2);
    world.crash(3);
    for announced in [slot - 1, slot] {
        world.run_until(world.at(announced, ANNOUNCED_MS));
        let head = world.chain.head(Slot(announced), &Beacon::default());
        for position in 0..roles.len() {
            change_all(&mut world, position, |beacon| beacon.lacks_block = Some(Slot(slot)));
            for node in 0..3 {
                world.inject(node, Input::Head { source: BeaconNodeId(position as u8), head });
            }
        }
    }
    world
}

/// Runs through the slot, whose block all beacon nodes announce `lag_ms` before they serve it.
fn with_lag(roles: &[Role], slot: u64, lag_ms: i64) -> World {
    let mut world = announced_but_not_served(roles, slot);
    world.run_until(world.at(slot, ANNOUNCED_MS + lag_ms));
    for position in 0..roles.len() {
        change_all(&mut world, position, |beacon| beacon.lacks_block = None);
    }
    world.run_until_slot(slot + 1);
    world
}

fn requests(world: &World, slot: u64) -> usize {
    world.nodes[0].fetches.iter().filter(|(_, duty)| *duty == attesting(slot)).count()
}

#[test]
fn attestation_data_that_lags_its_event_costs_no_head_reward() {
    for roles in [ONE, THREE] {
        // Slot 8 begins an epoch, so its old data has another target too.
        for slot in [5, 8] {
            for lag_ms in [300, 1_200, 1_950] {
                let world = with_lag(roles, slot, lag_ms);
                assert_right_votes(&world, slot..slot + 1, &format!("{roles:?}, {lag_ms} ms"));
                assert_eq!(conditions(&world, 0), []);
            }
        }
    }
}

#[test]
fn data_that_stays_old_is_voted_for_when_it_is_due_after_few_requests() {
    let world = with_lag(ONE, 5, 9_000);
    assert_eq!(world.vote_in(5).map(|vote| vote.beacon_block_root), Some(block_root(Slot(4), 0)));
    assert!((3_000..3_200).contains(&decided_ms(&world, 5)));
    assert!(requests(&world, 5) <= 6, "{}", requests(&world, 5));
}

#[test]
fn old_data_is_voted_for_if_all_further_requests_fail() {
    let mut world = announced_but_not_served(ONE, 5);
    world.run_until(world.at(5, ANNOUNCED_MS + 100));
    change_all(&mut world, 0, |beacon| beacon.is_up = false);
    world.run_until_slot(6);

    assert!(requests(&world, 5) > 1);
    assert!((3_000..3_600).contains(&decided_ms(&world, 5)));
}

#[test]
fn a_fresh_response_takes_one_request_and_no_wait() {
    let world = with_lag(ONE, 5, 0);
    assert_eq!(requests(&world, 4), 1);
    assert!(decided_ms(&world, 4) < ANNOUNCED_MS + 100);
}

#[test]
fn a_block_on_the_parent_of_a_timely_head_is_requested_again() {
    for roles in [ONE, THREE] {
        let mut world = World::new(Settings { propose_every: 4, ..each_with(roles) });
        for (at, skips) in [(world.at(3, 11_000), 1), (world.at(4, 300), 0)] {
            world.run_until(at);
            (0..roles.len())
                .for_each(|position| change_all(&mut world, position, |beacon| beacon.skips = skips));
        }
        world.run_until(world.at(4, 2_900));
        let mut blocks = world.nodes.iter().flat_map(|node| &node.blocks);
        let block = blocks.find(|block| block.slot() == Slot(4)).expect("a block in time");
        assert_eq!(block.proposal().parent_root(), block_root(Slot(3), 0), "{roles:?}");
    }
}

/// A node with one beacon node, which has announced the blocks of slots 10 and 11.
fn after_two_heads(fork: Fork) -> Node {
    let mut node = Node::started(&settings(), (9, 6_000), |config| {
        config.beacon_nodes = BeaconSetup::of(ONE).rules;
        config.spec = spec(fork);
    });
    node.resolve(1);
    for slot in [10, 11] {
        node.at(slot, ANNOUNCED_MS);
        node.step(head_event(node.chain.head(Slot(slot), &Beacon::default())));
    }
    node
}

#[test]
fn the_sync_committee_gets_the_announced_head_in_place_of_an_older_one() {
    let unannounced = Root([9; 32]);
    for (local, expected) in [(block_root(Slot(10), 0), block_root(Slot(11), 0)), (unannounced, unannounced)]
    {
        let outputs = after_two_heads(Fork::Fulu).request(ClientQuery::SyncHead { slot: Slot(11), local });
        assert!(
            matches!(outputs.responses()[..], [ClientResponse::SyncHead(head)] if *head == expected),
            "{outputs:?}"
        );
    }
}

#[test]
fn a_payload_vote_for_the_block_before_the_head_is_not_proposed() {
    let mut node = after_two_heads(Fork::Gloas);
    let voting = Duty::new(Slot(11), DutyKind::PayloadAttestation);
    let mut duties = node.chain.duties(Epoch(1));
    let (&validator, &key) = duties.validators.first_key_value().expect("there are validators");
    duties.payload_committee = vec![PayloadMember { slot: voting.slot, key, validator }];
    node.step(Input::Resolved(duties));
    node.at(11, 6_000);
    let mut begins_with = |block| {
        let data = PayloadAttestationData {
            beacon_block_root: block_root(Slot(block), 0),
            slot: voting.slot,
            payload_present: true,
            blob_data_available: true,
        };
        let votes = value(Content::PayloadAttestation(Arc::new([(key, data)].into())));
        node.fetched(voting, &votes).has(&EngineEvent::Started(voting))
    };
    assert_eq!([10, 11].map(&mut begins_with), [false, true]);
}

#[test]
fn attesters_from_before_a_reorganisation_are_requested_again_until_attestations_are_due() {
    let mut node = after_two_heads(Fork::Fulu);
    node.at(12, ANNOUNCED_MS);
    let head = node.chain.head(Slot(12), &Beacon::default());
    node.step(head_event(Head { previous_dependent_root: Root([9; 32]), ..head }));
    let mut repeated_at = Vec::new();
    loop {
        node.resolve(1);
        if node
            .wake_until(node.time(12, 11_000), |output| matches!(output, Output::Resolve(Epoch(1))))
            .is_none()
        {
            break;
        }
        repeated_at.push(node.now);
    }
    assert_eq!(repeated_at, [1_250, 1_500, 2_000, 3_000, 4_000].map(|ms| node.time(12, ms)));
}
