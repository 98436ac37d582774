//! Tests of which beacon node responses are accepted, and how the engine handles wrong clocks and the end of an epoch.

use cluster::GroupKey;
use duty::beacon_nodes::Role;
use duty::{BeaconNodeId, Duty, DutyKind, EngineEvent, FetchInfo, Head, Input, Output, PartialSet, Signed};
use eth::Slot;
use qbft::PeerIndex;
use sim::world::beacon::{Beacon, SeenBlock};
use sim::world::chain::{block_root, validator_index};
use sim::world::fake::key;
use sim::world::{BeaconSetup, Settings, World, attesting, leader};

use crate::node::{Node, data};

#[test]
fn a_value_on_an_optimistic_block_is_proposed_only_if_some_beacon_node_has_verified_that_block() {
    let slot = (10..14).find(|slot| leader(attesting(*slot), 1, 4) == 0).expect("one of four");
    for verified_by_fallback in [false, true] {
        let (mut node, duty) = (Node::before(slot), attesting(slot));
        let head = node.chain.head(Slot(slot), &Beacon::default());
        node.at(slot, 2_000);
        node.step(Input::Head {
            source: BeaconNodeId(1),
            head: Head { is_optimistic: !verified_by_fallback, ..head },
        });
        node.step(Input::Head { source: BeaconNodeId(0), head: Head { is_optimistic: true, ..head } });
        let (value, info) = (node.vote(slot, 0), FetchInfo { is_optimistic: true, ..FetchInfo::default() });
        let event = EngineEvent::OwnValueOptimistic { duty, block: data(&value).beacon_block_root };
        let fetched = node.step(Input::Fetched { duty, value, info });
        assert_eq!(
            (fetched.said(duty).is_empty(), fetched.has(&event)),
            (!verified_by_fallback, !verified_by_fallback)
        );
        let is_request = |output: &Output| matches!(output, Output::Fetch { duty: of, .. } if *of == duty);
        assert!(verified_by_fallback || node.wake_until(node.time(slot, 2_300), is_request).is_some());
    }
}

#[test]
fn nothing_slashable_is_signed_while_all_beacon_nodes_respond_on_an_optimistic_head() {
    let mut world = World::new(Settings::default());
    for node in &mut world.nodes {
        (node.beacon.unverified, node.beacon.responds_while_optimistic) = (Some(0), true);
    }
    world.run_until_slot(6);
    let is_proposal =
        |(duty, kind): &(Duty, qbft::Kind)| duty.kind.is_slashable() && *kind == qbft::Kind::PrePrepare;
    assert!(world.nodes.iter().all(|node| !node.votes.iter().any(is_proposal)));
    assert!((0..4).all(|node| world.checks.releases(node) == 0));
}

#[test]
fn a_fallback_with_the_announced_head_is_preferred_to_a_beacon_node_with_another() {
    for (has_fallback, head) in [(false, 2), (true, 3)] {
        let roles = &[Role::Main, Role::Fallback][..=usize::from(has_fallback)];
        let beacon_nodes = vec![BeaconSetup::of(roles); 4];
        let mut world = World::new(Settings { beacon_nodes, ..Settings::default() });
        world.nodes.iter_mut().for_each(|node| node.beacon.seen = SeenBlock::Missing);
        world.run_until_slot(4);
        let (_, set) = world.nodes[0]
            .sent_partials
            .iter()
            .find(|(_, set)| set.duty == attesting(3))
            .expect("it attests");
        let Some(Signed::Attestation { data, .. }) =
            set.partials.values().next().map(|partial| &partial.signed)
        else {
            panic!("{set:?}")
        };
        assert_eq!(data.beacon_block_root, block_root(Slot(head), 0));
    }
}

#[test]
fn a_validator_that_is_reported_as_slashed_signs_nothing_until_the_report_is_withdrawn() {
    let mut world = World::new(Settings { validators: 16, propose_every: 0, ..Settings::default() });
    let published = |world: &World, epoch: u64| {
        (8 * epoch..8 * epoch + 8)
            .map(|slot| world.checks.published_assignments(attesting(slot)).len())
            .sum::<usize>()
    };
    world.run_until_slot(8);
    world.nodes.iter_mut().for_each(|node| node.beacon.reports_slashing = true);
    (0..4).for_each(|node| world.acknowledge_slashing(node));
    world.run_until_slot(16);
    world.nodes.iter_mut().for_each(|node| node.beacon.reports_slashing = false);
    world.run_until_slot(24);
    assert_eq!([1, 2].map(|epoch| published(&world, epoch)), [15, 16]);
}

#[test]
fn a_node_restarts_after_its_machine_has_slept_but_not_when_wall_time_is_set_wrong() {
    let mut world = World::new(Settings::default());
    let is_wrong =
        |world: &World, node: usize| world.nodes[node].engine.as_ref().expect("it runs").is_clock_wrong();
    world.run_until_slot(2);
    world.sleep(0, 24_000);
    world.run_until(world.at(4, 2_000));
    assert!(is_wrong(&world, 0) && !is_wrong(&world, 2));
    world.run_until_slot(6);
    assert!(!is_wrong(&world, 0) && world.nodes[0].clock == Default::default(), "it runs on wall time again");
    world.set_wall_time(1, 3_600_000);
    world.run_until_slot(26);
    assert!(is_wrong(&world, 1) && world.nodes[1].clock == Default::default(), "it keeps its own time");
    world.assert_nothing_missed(16..24);
}

#[test]
fn priorities_are_exchanged_once_in_the_last_slot_of_each_epoch() {
    let mut node = Node::before(10);
    let exchange = |output: &Output| match output {
        Output::ExchangePriorities { slot, timeout_ns } => Some((slot.0, *timeout_ns)),
        _ => None,
    };
    let exchanges: Vec<_> = node.wake_through(node.time(25, 0)).0.iter().filter_map(exchange).collect();
    assert_eq!(exchanges, [(15, 6_000_000_000), (23, 6_000_000_000)]);

    let mut world = World::new(Settings::default());
    world.run_until_slot(8);
    let has_agreed =
        |(_, event): &(duty::Time, EngineEvent)| matches!(event, EngineEvent::PrioritiesAgreed { .. });
    assert!(world.nodes.iter().all(|node| node.events.iter().filter(|event| has_agreed(event)).count() == 1));
}

#[test]
fn only_selection_proofs_that_the_engine_took_are_stored() {
    let mut node = Node::before(10);
    let (ours, foreign) = (key(0), key(200));
    let mut stored = |kind, keys: &[GroupKey]| {
        let signed = Signed::CommitteeSelection { slot: Slot(16), validator: validator_index(0) };
        let partials = keys.iter().map(|key| (*key, node.partial(1, key, signed.clone()))).collect();
        let set = PartialSet { duty: Duty::new(Slot(16), kind), partials };
        node.step(Input::Partials { from: PeerIndex(1), set }).0.into_iter().find_map(|output| match output {
            Output::StoreSelections { from: PeerIndex(1), set } => {
                Some(set.partials.into_keys().collect::<Vec<_>>())
            }
            _ => None,
        })
    };
    assert_eq!(stored(DutyKind::PrepareAggregator, &[foreign]), None);
    assert_eq!(stored(DutyKind::Attester, &[ours]), None);
    assert_eq!(stored(DutyKind::PrepareAggregator, &[ours, foreign]), Some(vec![ours]));
    assert_eq!(stored(DutyKind::PrepareAggregator, &[ours]), None, "it has them already");
}
