//! No operator leads more blocks than it has turns, and the nodes say so if one does.

use duty::{Duty, DutyKind, EngineEvent, LeaderShare, PeerMessage};
use eth::Slot;
use qbft::{Kind, Round};
use sim::byzantine::{Context, Delivery, Program};
use sim::world::network::Packet;
use sim::world::{Settings, World, index, leader, proposing};

use crate::homes::{homes, running};

/// A Byzantine node that never votes for another leader's block, and always requests to skip to the round that it leads.
#[derive(Debug)]
struct Usurper {
    nodes: usize,
}

impl Program for Usurper {
    fn send(&mut self, context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        let leads = |duty: Duty, round: u64| leader(duty, round, self.nodes) == context.me;
        match &packet {
            Packet::Consensus(vote)
                if vote.duty.kind == DutyKind::Proposer
                    && matches!(vote.message.kind, Kind::Prepare | Kind::Commit)
                    && !leads(vote.duty, vote.message.round.number()) =>
            {
                return;
            }
            Packet::Partials(set) if set.duty.kind == DutyKind::Randao => {
                let duty = proposing(set.duty.slot.0);
                let round =
                    (1..).find(|round| leads(duty, *round)).and_then(Round::new).expect("it has a turn");
                out.push(Delivery {
                    to,
                    after_ms: 0,
                    packet: Packet::Message(PeerMessage::Skip { duty, round }),
                });
            }
            _ => {}
        }
        out.push(Delivery { to, after_ms: 0, packet });
    }
}

/// Runs three turns of each node, and counts the blocks that each has built.
fn blocks_by_builder(world: &mut World) -> Vec<usize> {
    let nodes = world.settings.nodes;
    let slots = 2..2 + 3 * nodes as u64;
    world.run_until_slot(slots.end);
    let built = |node| {
        let is_own =
            |slot: &u64| world.is_on_chain(proposing(*slot)) && world.builder_of(Slot(*slot)) == Some(node);
        slots.clone().filter(is_own).count()
    };
    (0..nodes).map(built).collect()
}

fn warnings(world: &World, node: usize) -> Vec<LeaderShare> {
    let mut leads = Vec::new();
    let mut warnings = Vec::new();
    for (_, event) in &world.nodes[node].events {
        if let EngineEvent::BlockLed { lead, .. } = event {
            leads.insert(0, *lead);
            warnings.extend(LeaderShare::if_skewed(&leads));
        }
    }
    warnings
}

/// Nodes that are 20 ms apart and take builders' blocks. The last one is so much farther from all.
fn near(nodes: usize, more_ms: i64) -> Settings {
    let far_node = Some((nodes - 1, more_ms));
    Settings { delay_ms: (10, 10), far_node, takes_builders: true, uplink_mbit: None, ..homes(nodes) }
}

#[test]
fn a_near_liar_gains_no_block_by_a_far_node_or_by_leaders_that_wait_for_bids() {
    // The quickest honest node has its block long before the others, and so is the first to become impatient.
    for (more_ms, quickest_ms, build_ms) in
        [(130, 1_000, 1_000), (0, 100, 1_200), (130, 100, 1_000), (300, 0, 0)]
    {
        let mut world = running(near(4, more_ms), 0);
        world.nodes.iter_mut().for_each(|node| node.beacon.build_ms = build_ms);
        world.nodes[0].beacon.build_ms = quickest_ms;
        world.corrupt(2, Box::new(Usurper { nodes: 4 }));
        let case = format!("{more_ms} ms farther, blocks after {quickest_ms} and {build_ms} ms");
        assert_eq!(blocks_by_builder(&mut world), [3; 4], "{case}");
        assert_eq!(warnings(&world, 0), [], "{case}");
    }
}

#[test]
fn a_liar_gains_no_block_on_slow_lines_by_requesting_its_own_round_when_a_leader_is_dead() {
    for round_trip_ms in [400, 900] {
        let delay_ms = (round_trip_ms / 2, round_trip_ms / 2);
        let mut world = running(Settings { delay_ms, ..near(7, 0) }, 1);
        world.corrupt(3, Box::new(Usurper { nodes: 7 }));
        assert_eq!(blocks_by_builder(&mut world)[3], 3, "{round_trip_ms} ms");
    }
}

#[test]
fn two_near_liars_among_seven_gain_no_block() {
    let mut world = running(near(7, 130), 0);
    world.nodes.iter_mut().for_each(|node| node.beacon.build_ms = 1_000);
    [2, 4].into_iter().for_each(|liar| world.corrupt(liar, Box::new(Usurper { nodes: 7 })));
    assert_eq!(blocks_by_builder(&mut world), [3; 7]);
}

#[test]
fn a_liar_gains_no_block_by_an_honest_node_that_is_slow_to_check_it() {
    let mut world = running(Settings { takes_builders: false, head_ms: None, ..near(4, 0) }, 0);
    // Without head events, each node queries its beacon node for a block's parent.
    world.nodes[3].beacon.delay_ms = 700;
    world.corrupt(1, Box::new(Usurper { nodes: 4 }));
    assert_eq!(blocks_by_builder(&mut world)[1], 3);
}

#[test]
fn the_nodes_warn_of_one_that_leads_in_place_of_a_slow_leader() {
    let mut world = running(near(4, 0), 0);
    world.nodes[1].beacon.build_ms = 2_000;
    assert_eq!(blocks_by_builder(&mut world), [3, 0, 6, 3]);
    for node in [0, 3] {
        let last = warnings(&world, node).pop().expect("the node warns");
        assert_eq!((last.leader, last.led - last.turns), (index(2), 3), "{last:?}");
    }
}

#[test]
fn the_turns_of_a_dead_node_are_those_of_the_next_and_cause_no_warning() {
    let mut world = running(near(4, 0), 1);
    assert_eq!(blocks_by_builder(&mut world), [6, 3, 3, 0]);
    assert_eq!(warnings(&world, 1), []);
}
