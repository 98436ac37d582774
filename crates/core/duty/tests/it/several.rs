//! Clusters whose nodes have several beacon nodes each, and what they have voted for.

use std::ops::Range;

use duty::beacon_nodes::{Condition, Role};
use duty::{ConsensusRules, EngineEvent, Reason};
use eth::Slot;
use sim::world::beacon::Beacon;
use sim::world::{BeaconSetup, EndpointFault, Settings, World, attesting};

use crate::homes::ms_into;

pub(crate) const TWO: &[Role] = &[Role::Main; 2];
pub(crate) const THREE: &[Role] = &[Role::Main; 3];
pub(crate) const WITH_FALLBACK: &[Role] = &[Role::Main, Role::Fallback];
pub(crate) const WITH_SPARE: &[Role] = &[Role::Main, Role::Spare];

/// Four nodes with these beacon nodes each. One validator attests in each slot, and an epoch has eight.
pub(crate) fn each_with(roles: &[Role]) -> Settings {
    Settings {
        rules: ConsensusRules::FAST,
        beacon_nodes: vec![BeaconSetup::of(roles); 4],
        delay_ms: (10, 10),
        propose_every: 0,
        sync_members: 0,
        committee_length: 2_048,
        ..Settings::default()
    }
}

pub(crate) fn change_all(world: &mut World, position: usize, change: impl Fn(&mut Beacon)) {
    world.nodes.iter_mut().for_each(|node| change(node.beacon_at_mut(position)));
}

pub(crate) fn break_after(world: &mut World, slot: u64, position: usize, fault: EndpointFault) {
    world.run_until(world.at(slot, 11_000));
    (0..4).for_each(|node| assert!(world.break_endpoint(node, position, fault)));
}

/// Asserts that the attestations of these slots were published with the head, source and target of a healthy beacon node.
pub(crate) fn assert_right_votes(world: &World, slots: Range<u64>, what: &str) {
    for slot in slots {
        let right = world.chain.attestation_data(Slot(slot), &Beacon::default());
        assert_eq!(world.vote_in(slot), Some(right), "{what}, slot {slot}");
    }
}

/// How many milliseconds into the slot the first node has decided its attestation.
pub(crate) fn decided_ms(world: &World, slot: u64) -> i64 {
    let duty = attesting(slot);
    let at = world.when(0, |event| matches!(event, EngineEvent::Decided { duty: of, .. } if *of == duty));
    ms_into(world, duty, at.unwrap_or_else(|| panic!("{duty} is not decided")))
}

/// The conditions that the first node has reported of its beacon node at that position.
pub(crate) fn conditions(world: &World, position: u8) -> Vec<Condition> {
    let condition = |(_, event): &(_, EngineEvent)| match event {
        EngineEvent::BeaconNode { source, condition } if source.0 == position => Some(*condition),
        _ => None,
    };
    world.nodes[0].events.iter().filter_map(condition).collect()
}

pub(crate) fn missed(world: &World, node: usize, slot: u64) -> Option<Reason> {
    world.nodes[node].events.iter().find_map(|(_, event)| match event {
        EngineEvent::Over(report) if report.duty == attesting(slot) => report.missed,
        _ => None,
    })
}
