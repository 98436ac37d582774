//! Clusters of old and new nodes, and nodes that change their release.

use duty::{ClusterProtocol, ConsensusRules, EngineEvent, PeerMessage};
use eth::{LocalForks, Slot};
use qbft::PeerIndex;
use sim::world::beacon::Builds;
use sim::world::{Settings, World, leader, proposing};

use crate::homes::{completed_ms, homes, running};

fn quick(change: impl FnOnce(&mut Settings)) -> Settings {
    let mut settings = Settings { uplink_mbit: None, sync_members: 1, ..homes(4) };
    change(&mut settings);
    settings
}

/// The moments are those of the RANDAO reveal, each step of the block, the attestation, the aggregate, and the last before a block.
#[test]
#[ignore = "takes over five seconds"]
fn a_rolling_upgrade_and_downgrade_miss_no_duty() {
    let moments = [0, 100, 200, 280, 360, 2_100, 2_200, 4_000, 8_050, 10_500, 11_900];
    for (turn, at_ms) in moments.into_iter().enumerate() {
        let forks = if turn.is_multiple_of(2) { LocalForks::HEZE } else { LocalForks::FULU };
        let mut world =
            World::new(quick(|settings| (settings.old_nodes, settings.forks) = (vec![0, 1, 2, 3], forks)));
        for step in 0..8 {
            world.run_until(world.at(1 + 2 * step, at_ms));
            // The first downgrade, in slot 9, is not of the node that holds the payload.
            world.change_release((leader(proposing(9), 2, 4) + step as usize) % 4);
        }
        world.run_until_slot(18);
        world.assert_no_vote_missed(1..17);
        let blinded: Vec<u64> = (1..17).filter(|slot| world.builder_of(Slot(*slot)).is_some()).collect();
        assert!(blinded.contains(&8) || blinded.contains(&9), "at {at_ms} ms: {blinded:?}");
        assert!(blinded.iter().all(|slot| (7..=10).contains(slot)), "at {at_ms} ms: {blinded:?}");
    }
}

#[test]
fn beside_an_old_node_no_block_is_blinded_and_no_round_is_skipped() {
    let mut world = running(quick(|settings| settings.old_nodes = vec![0]), 1);
    world.run_until_slot(7);
    world.assert_no_vote_missed(2..6);
    assert!((2..6).all(|slot| world.builder_of(Slot(slot)).is_none()));
    let sent = world.nodes.iter().flat_map(|node| &node.messages);
    assert_eq!(sent.filter(|(_, message)| matches!(message, PeerMessage::Skip { .. })).count(), 0);
}

#[test]
fn a_client_that_needs_full_blocks_gets_them_no_later_than_under_the_old_rules() {
    for blobs in [3, 6] {
        let [old, new] = [ConsensusRules::CHARON, ConsensusRules::FAST].map(|rules| {
            let mut world = running(Settings { rules, full_block_nodes: vec![0], ..homes(4) }, 0);
            world.nodes.iter_mut().for_each(|node| node.beacon.builds = Builds::Blobs(blobs));
            world.run_until(world.at(2, 6_000));
            assert!(world.has_signed(0, proposing(2)) && world.builder_of(Slot(2)).is_none());
            assert_eq!(world.decided_in(0, proposing(2)), Some(1), "{blobs} blobs");
            completed_ms(&world, 0, proposing(2))
        });
        assert!(new < old, "{new} ms instead of {old} with {blobs} blobs");
    }
}

#[test]
fn a_node_reports_who_keeps_the_cluster_on_the_old_protocol_once_for_each_change() {
    let mut world =
        running(quick(|settings| (settings.old_nodes, settings.full_block_nodes) = (vec![2], vec![1])), 0);
    for slot in [3, 5] {
        world.run_until_slot(slot);
        world.change_release(2);
    }
    world.run_until_slot(7);
    let reports = world.nodes[0].events.iter().filter_map(|(_, event)| match event {
        EngineEvent::Protocol(protocol) => Some(protocol.clone()),
        _ => None,
    });
    let with = |old_peers| ClusterProtocol { old_peers, full_block_nodes: vec![PeerIndex(1)] };
    assert_eq!(reports.collect::<Vec<_>>(), [vec![PeerIndex(2)], vec![], vec![PeerIndex(2)]].map(with));
}
