//! Nodes of the fast protocol for tests: a cluster in several homes, and one engine whose peers are all ready.

use duty::{Config, ConsensusRules, Duty, EngineEvent, Input, Output, PeerMessage, PeerStatus, Time, To};
use eth::{Fork, Slot};
use qbft::PeerIndex;
use sim::world::{Settings, World};

use crate::node::{Node, Outputs, settings, spec};

pub(crate) const ROUND_TRIP_MS: i64 = 80;

/// A cluster with that round trip and uplinks of 25 Mbit/s. It proposes in every slot.
pub(crate) fn homes(nodes: usize) -> Settings {
    Settings {
        nodes,
        rules: ConsensusRules::FAST,
        delay_ms: (ROUND_TRIP_MS / 2, ROUND_TRIP_MS / 2),
        uplink_mbit: Some(25),
        propose_every: 1,
        sync_members: 0,
        ..Settings::default()
    }
}

/// A world in the middle of slot 1, when all round trips are measured. Its last so many nodes have just died.
pub(crate) fn running(settings: Settings, dead: usize) -> World {
    let mut world = World::new(settings);
    world.run_until(world.at(1, 9_000));
    (world.settings.nodes - dead..world.settings.nodes).for_each(|node| world.crash(node));
    world
}

pub(crate) fn completed_ms(world: &World, node: usize, duty: Duty) -> i64 {
    let at =
        world.when(node, |event| matches!(event, EngineEvent::Aggregated { duty: of, .. } if *of == duty));
    ms_into(world, duty, at.unwrap_or_else(|| panic!("node {node} has not completed {duty}")))
}

pub(crate) fn ms_into(world: &World, duty: Duty, at: Time) -> i64 {
    (at.0 - world.at(duty.slot.0, 0).0) / 1_000_000
}

/// Creates an engine at `moment` that has just received messages from its three peers.
pub(crate) fn fast_node(fork: Fork, moment: (u64, i64)) -> Node {
    node_at_a_distance(fork, moment, [ROUND_TRIP_MS; 3], |_| {})
}

pub(crate) fn node_at_a_distance(
    fork: Fork,
    (slot, ms): (u64, i64),
    round_trips_ms: [i64; 3],
    change: impl FnOnce(&mut Config),
) -> Node {
    let mut node = Node::started(&settings(), (slot - 1, 6_000), |config| {
        (config.rules, config.spec) = (ConsensusRules::FAST, spec(fork));
        change(config);
    });
    (0..3).for_each(|epoch| _ = node.resolve(epoch));
    node.at(slot, ms);
    for (peer, round_trip_ms) in (1..).zip(round_trips_ms) {
        node.step(Input::Connected(PeerIndex(peer)));
        is_ready(&mut node, peer, round_trip_ms);
    }
    node
}

pub(crate) fn is_ready(node: &mut Node, peer: u8, round_trip_ms: i64) -> Outputs {
    let status = ready(node, round_trip_ms);
    send(node, peer, PeerMessage::Status(status))
}

pub(crate) fn ready(node: &Node, round_trip_ms: i64) -> PeerStatus {
    PeerStatus {
        votes_from: Some(Slot(0)),
        failed: Vec::new(),
        needs_full_blocks: false,
        has_slow_lines: false,
        is_leaving: false,
        next_in_ms: 0,
        sent_at: node.now,
        echo: Some(node.now.plus_ms(-round_trip_ms)),
    }
}

pub(crate) fn send(node: &mut Node, peer: u8, message: PeerMessage) -> Outputs {
    node.step(Input::Message { from: PeerIndex(peer), message })
}

pub(crate) fn messages(outputs: &Outputs) -> Vec<(To, &PeerMessage)> {
    let sent = outputs.0.iter().filter_map(|output| match output {
        Output::SendMessage { to, message } => Some((*to, message)),
        _ => None,
    });
    sent.collect()
}
