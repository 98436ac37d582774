//! Which checkpoints a node with several beacon nodes votes for.

use duty::Reason;
use duty::beacon_nodes::{ClientCode, Clients, Layer, Role};
use eth::Slot;
use qbft::Kind;
use sim::world::{EndpointFault, Settings, World, attesting};

use crate::several::{
    THREE, TWO, WITH_FALLBACK, WITH_SPARE, assert_right_votes, break_after, change_all, decided_ms,
    each_with, missed,
};

/// A world in which the beacon node at that position of every node follows an invalid fork from slot 4 on.
fn forked(settings: Settings, misled: usize) -> World {
    let mut world = World::new(settings);
    world.chain.fork_at(Slot(4));
    change_all(&mut world, misled, |beacon| beacon.is_misled = true);
    world
}

/// The valid chain has a single block after the fork, in slot 5.
fn thin_out(world: &mut World) {
    world.chain.empty_slots = (4..40).filter(|slot| *slot != 5).map(Slot).collect();
}

#[test]
fn sync_committee_members_do_not_take_over_a_head_from_the_other_side_of_a_split() {
    let mut world = World::new(Settings { sync_members: 3, ..each_with(&[Role::Main]) });
    world.chain.fork_at(Slot(4));
    thin_out(&mut world);
    (0..2).for_each(|node| world.nodes[node].beacon.is_misled = true);
    world.run_until_slot(12);
    assert_eq!(world.nodes[2].memory.heads[&Slot(11)], sim::world::chain::block_root(Slot(5), 0));
}

#[test]
#[ignore = "takes over five seconds"]
fn a_fallback_never_outvotes_a_slow_main_beacon_node() {
    for delay_ms in [700, 5_000, 20_000] {
        let mut world = forked(each_with(WITH_FALLBACK), 1);
        change_all(&mut world, 0, |beacon| beacon.delay_ms = delay_ms);
        world.run_until_slot(21);
        assert_eq!(world.invalid_permits(), [], "{delay_ms} ms");
        assert_right_votes(&world, 10..18, &format!("{delay_ms} ms"));
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_dead_hung_or_syncing_main_beacon_node_is_replaced() {
    for fault in [EndpointFault::Down, EndpointFault::Hung, EndpointFault::Syncing, EndpointFault::Optimistic]
    {
        for (roles, slot) in
            [(WITH_FALLBACK, 3), (WITH_FALLBACK, 7), (WITH_SPARE, 3), (WITH_SPARE, 7), (TWO, 7)]
        {
            if (fault, roles) == (EndpointFault::Syncing, WITH_SPARE) {
                continue;
            }
            let mut world = World::new(each_with(roles));
            break_after(&mut world, slot, 0, fault);
            world.run_until_slot(17);
            let what = format!("{fault:?} after slot {slot} of {roles:?}");
            assert_right_votes(&world, 1..17, &what);
            assert!(decided_ms(&world, 16) < 2_500, "{what}: the next epoch does not wait for it");
        }
    }
}

/// The spare was not listened to when that block came, so the main beacon node may be the one on the valid fork.
#[test]
#[ignore = "takes over five seconds"]
fn a_spare_replaces_a_main_beacon_node_that_stops_at_a_new_block_and_refuses_when_that_is_two_epochs_old() {
    let mut world = World::new(each_with(WITH_SPARE));
    break_after(&mut world, 3, 0, EndpointFault::Syncing);
    world.run_until_slot(23);
    assert_eq!((8..18).find_map(|slot| world.vote_in(slot)), None);
    assert_right_votes(&world, 20..23, "with the spare");
}

#[test]
fn a_first_beacon_node_that_has_lost_its_execution_client_costs_nothing() {
    for slot in [2, 6] {
        let mut world = World::new(each_with(TWO));
        break_after(&mut world, slot, 0, EndpointFault::Stale);
        world.run_until_slot(18);
        assert_right_votes(&world, 1..18, &format!("stale after slot {slot}"));
    }
}

#[test]
fn a_first_beacon_node_with_one_block_of_its_own_keeps_the_tie() {
    for roles in [TWO, &[Role::Main, Role::Main, Role::Fallback]] {
        let mut world = forked(each_with(roles), 1);
        thin_out(&mut world);
        world.run_until_slot(19);
        assert_eq!(world.invalid_permits(), []);
        assert_right_votes(&world, 6..19, &format!("{roles:?}"));
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_node_takes_back_what_it_has_accepted_while_its_main_beacon_node_was_down() {
    let mut world = forked(each_with(WITH_FALLBACK), 1);
    // With a block of its own, the main beacon node would keep its vote.
    world.chain.fork_at(Slot(8));
    (2..4).for_each(|node| world.nodes[node].beacon.is_misled = true);
    world.run_until(world.at(7, 11_000));
    world.nodes[0].beacon.is_up = false;
    world.partition(&[&[0, 1, 2]]);
    world.run_until(world.at(8, 11_000));
    assert!(world.nodes[0].votes.contains(&(attesting(8), Kind::Prepare)));
    world.nodes[0].beacon.is_up = true;
    world.run_until_slot(10);
    world.heal();
    world.run_until_slot(17);
    assert_eq!(world.invalid_permits(), []);
}

/// Clients that stay on a chain with few blocks call themselves syncing.
#[test]
#[ignore = "takes over five seconds"]
fn beacon_nodes_with_a_block_of_their_own_keep_their_votes_while_they_refuse_attestation_data() {
    for (roles, from_slot) in
        [TWO, THREE, WITH_FALLBACK].into_iter().flat_map(|roles| [(roles, 7), (roles, 11)])
    {
        let misled = roles.len() - 1;
        let mut world = forked(each_with(roles), misled);
        thin_out(&mut world);
        world.run_until_slot(from_slot);
        (0..misled).for_each(|valid| change_all(&mut world, valid, |beacon| beacon.is_syncing = true));
        world.run_until_slot(18);
        assert_eq!(world.invalid_permits(), [], "{roles:?} from slot {from_slot}");
    }
}

#[test]
fn a_majority_on_a_chain_with_few_blocks_is_followed_and_built_on() {
    for misled in [0, 2] {
        let mut world = forked(Settings { propose_every: 12, ..each_with(THREE) }, misled);
        thin_out(&mut world);
        world.run_until_slot(14);
        assert_right_votes(&world, 6..14, "on the sparse chain");
        let blocks = world.nodes.iter().flat_map(|node| &node.blocks);
        let parents: Vec<_> = blocks.map(|block| block.proposal().parent_root()).collect();
        assert_eq!(parents, [sim::world::chain::block_root(Slot(5), 0); 4]);
        assert_eq!(world.nodes[0].endpoints.followed.last().map(|(_, _, head)| head.slot), Some(Slot(5)));
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_fixed_quorum_holds_while_the_other_beacon_nodes_are_down() {
    for (quorum, down) in [(None, 2), (Some(2), 1), (Some(2), 2)] {
        let mut settings = each_with(THREE);
        settings.beacon_nodes.iter_mut().for_each(|setup| setup.rules.quorum = quorum);
        let mut world = World::new(settings);
        (0..down).for_each(|position| break_after(&mut world, 6, position, EndpointFault::Down));
        world.run_until_slot(18);
        if quorum.is_some() && down == 2 {
            assert_eq!((8..18).find_map(|slot| world.vote_in(slot)), None);
            assert_eq!(missed(&world, 0, 8), Some(Reason::CheckpointsUnconfirmed));
        } else {
            assert_right_votes(&world, 1..18, &format!("{down} down"));
        }
    }
}

/// Single beacon nodes under the two-client rule. All but the last have the first consensus client and the first execution client.
fn under_the_two_client_rule(last: (usize, usize)) -> World {
    let mut settings = each_with(&[Role::Main]);
    for (node, setup) in settings.beacon_nodes.iter_mut().enumerate() {
        let (consensus, execution) = if node == 3 { last } else { (0, 0) };
        setup.rules.two_clients = true;
        setup.clients = vec![Clients {
            consensus: Some(ClientCode::known(Layer::Consensus)[consensus]),
            execution: Some(ClientCode::known(Layer::Execution)[execution]),
        }];
    }
    World::new(settings)
}

#[test]
#[ignore = "takes over five seconds"]
fn the_two_client_rule_needs_a_second_client_of_each_layer_at_some_node() {
    for (last, votes) in [((1, 1), true), ((0, 1), false), ((1, 0), false)] {
        let mut world = under_the_two_client_rule(last);
        world.run_until_slot(10);
        assert_eq!(
            (1..10).filter_map(|slot| world.vote_in(slot)).count(),
            if votes { 9 } else { 0 },
            "{last:?}"
        );
        assert!(!votes || decided_ms(&world, 8) < 2_500, "an epoch begins with one more message");
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn the_two_client_rule_keeps_a_quorum_of_one_client_off_its_fork() {
    let mut world = under_the_two_client_rule((1, 1));
    world.chain.fork_at(Slot(4));
    (0..3).for_each(|node| world.nodes[node].beacon.is_misled = true);
    world.run_until_slot(18);
    assert_eq!(world.invalid_permits(), []);
    assert_eq!(missed(&world, 0, 8), Some(Reason::CheckpointsUnconfirmed));
}

fn unanimous() -> World {
    World::new(Settings { threshold: Some(4), ..each_with(&[Role::Main]) })
}

#[test]
fn with_a_threshold_above_the_quorum_a_node_does_not_sign_a_source_that_its_beacon_node_contradicts() {
    for delay_ms in [20, 3_000] {
        let mut world = unanimous();
        world.chain.fork_at(Slot(4));
        (0..3).for_each(|node| world.nodes[node].beacon.is_misled = true);
        world.nodes[3].beacon.delay_ms = delay_ms;
        // Beacon nodes that fail afterwards have not changed their mind.
        world.run_until_slot(18);
        world.nodes[3].beacon.is_up = delay_ms > 20;
        world.run_until_slot(26);
        assert!(world.has_signed(0, attesting(16)) && world.decided_in(3, attesting(16)).is_some());
        assert!((16..26).all(|slot| !world.has_signed(3, attesting(slot))));
        assert_eq!(missed(&world, 3, 16), Some(Reason::SourceContradicted));
    }
}

#[test]
fn with_a_threshold_above_the_quorum_a_node_waits_for_its_slow_beacon_node_once_in_an_epoch() {
    let mut world = unanimous();
    world.nodes[3].beacon.delay_ms = 5_000;
    for (slot, waits) in [(8, true), (9, false)] {
        world.run_until(world.at(slot, 6_000));
        assert!(world.decided_in(3, attesting(slot)).is_some());
        assert_eq!(world.has_signed(3, attesting(slot)), !waits, "slot {slot}");
    }
    assert_right_votes(&world, 1..10, "slow");
}

#[test]
fn with_a_threshold_above_the_quorum_a_node_signs_while_its_beacon_node_is_down() {
    let mut world = unanimous();
    world.run_until(world.at(7, 11_000));
    world.nodes[3].beacon.is_up = false;
    world.run_until_slot(12);
    assert_right_votes(&world, 1..12, "down");
}
