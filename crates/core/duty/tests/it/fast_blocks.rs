//! Blinded blocks: who publishes them, whom they pay, and what happens if their payloads do not come.

use std::collections::BTreeSet;

use duty::chain::block_to_propose;
use duty::{
    Content, Duty, DutyKind, EngineEvent, FetchInfo, Input, Output, Publication, Reason, Signed, Value,
};
use eth::{Address, Epoch, Fork, LocalForks, Slot};
use qbft::Kind;
use sim::world::beacon::value;
use sim::world::chain::{FEE_RECIPIENT, block_root};
use sim::world::fake::group_sign;
use sim::world::lies::Lie;
use sim::world::{Settings, World, leader, of_kind, proposing};

use crate::homes::{fast_node, homes, running};
use crate::node::{Node, Outputs, said};

pub(crate) const DUTY: Duty = Duty::new(Slot(12), DutyKind::Proposer);

/// A node whose beacon node has built a block, the blinded value of that block, and what peers sign of it.
pub(crate) fn built() -> (Node, Value, Signed) {
    let mut node = fast_node(Fork::Fulu, (12, 0));
    let key = node.chain.proposer(DUTY.slot).expect("one proposes in every fourth slot").key;
    let randao = Signed::Randao { epoch: Epoch(1) };
    node.completed(of_kind(12, DutyKind::Randao), key, &randao);
    let reveal = group_sign(&key, randao.signing_root(&node.spec));
    let (proposal, whole_block) =
        block_to_propose(node.chain.block(DUTY.slot, reveal, block_root(Slot(11), 0), FEE_RECIPIENT), true);
    let signed = Signed::BlockRoot { slot: DUTY.slot, root: proposal.block_root() };
    let blinded = value(Content::Proposer { key, proposal });
    node.step(Input::Fetched {
        duty: DUTY,
        value: blinded.clone(),
        info: FetchInfo { whole_block, ..FetchInfo::default() },
    });
    (node, blinded, signed)
}

pub(crate) fn published(outputs: &Outputs) -> Vec<bool> {
    let block = |output: &Output| match output {
        Output::Publish { what: Publication::Block(block), .. } => Some(!block.blinded()),
        _ => None,
    };
    outputs.0.iter().filter_map(block).collect()
}

#[test]
fn the_builder_publishes_its_whole_block_once_whoever_has_proposed_it() {
    for is_decided_first in [true, false] {
        let (mut node, blinded, signed) = built();
        let key = node.chain.proposer(DUTY.slot).expect("it is ours").key;
        let mut all = Outputs(Vec::new());
        for decides in [is_decided_first, !is_decided_first] {
            all.0.extend(
                if decides { node.decided(DUTY, &blinded) } else { node.completed(DUTY, key, &signed) }.0,
            );
        }
        assert_eq!(published(&all), [true], "decided first: {is_decided_first}");
    }
}

#[test]
fn signatures_of_a_bare_root_show_the_decision() {
    let (mut node, blinded, signed) = built();
    let key = node.chain.proposer(DUTY.slot).expect("it is ours").key;
    node.receive(DUTY, said(Kind::Prepare, 1, 1, Some(blinded.hash)), &[]);
    (1..3).for_each(|peer| _ = node.signed(peer, DUTY, key, signed.clone()));
    assert_eq!(node.wake_through(node.time(12, 300)).permits().len(), 1);
}

pub(crate) fn reports(world: &World, duty: Duty) -> Vec<Option<Reason>> {
    let running = world.nodes.iter().filter(|node| node.engine.is_some());
    let report = |(_, event): &(_, EngineEvent)| match event {
        EngineEvent::Over(report) if report.duty == duty => Some(report.missed),
        _ => None,
    };
    running.flat_map(|node| node.events.iter().filter_map(report)).collect()
}

#[test]
fn only_the_builder_publishes_and_no_node_reports_a_missed_block() {
    let mut world = running(Settings { forks: LocalForks::FULU, ..homes(4) }, 0);
    world.run_until_slot(4);
    let publishers =
        (0..4).filter(|node| world.nodes[*node].blocks.iter().any(|block| block.slot() == Slot(2)));
    assert_eq!(publishers.collect::<Vec<_>>(), [leader(proposing(2), 1, 4)]);
    assert_eq!(reports(&world, proposing(2)), [None; 4]);
}

fn crash_after_commit(world: &mut World, builder: usize) {
    while !world.nodes[builder].votes.contains(&(proposing(2), Kind::Commit)) {
        world.run_until(world.now.plus_ms(10));
    }
    world.crash(builder);
}

#[test]
fn a_builder_that_fails_after_its_commit_is_given_as_the_reason() {
    for (forks, kind) in [(LocalForks::FULU, DutyKind::Proposer), (LocalForks::HEZE, DutyKind::Payload)] {
        let (mut world, builder) = (running(Settings { forks, ..homes(4) }, 0), leader(proposing(2), 1, 4));
        crash_after_commit(&mut world, builder);
        world.run_until_slot(5);
        assert_eq!(reports(&world, of_kind(2, kind)), [Some(Reason::LeaderDidNotPublish); 3], "{kind:?}");
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_builder_that_is_stopped_at_any_moment_loses_neither_its_block_nor_its_payload() {
    for (forks, kind) in [(LocalForks::FULU, DutyKind::Proposer), (LocalForks::HEZE, DutyKind::Payload)] {
        for ms in (-200..1_200).step_by(100) {
            let (mut world, builder) =
                (running(Settings { forks, ..homes(4) }, 0), leader(proposing(2), 1, 4));
            world.run_until(world.at(2, ms));
            world.stop(builder);
            assert!(
                world.now <= world.at(2, 2_000),
                "{kind:?}, {ms} ms: the node does not stay for longer than the block takes"
            );
            world.run_until_slot(3);
            assert_eq!(world.checks.published_assignments(of_kind(2, kind)).len(), 1, "{kind:?}, {ms} ms");
        }
    }
}

#[test]
fn a_node_that_is_stopped_stays_at_most_four_seconds_for_a_block() {
    let mut world = running(homes(4), 0);
    (2..4).for_each(|node| world.crash(node));
    world.run_until(world.at(2, 100));
    world.stop(0);
    assert!((world.at(2, 4_100)..world.at(2, 4_200)).contains(&world.now));
}

#[test]
fn a_node_whose_beacon_node_lacks_the_block_that_its_peers_have_does_not_blame_the_builder() {
    let (mut world, builder) =
        (running(Settings { forks: LocalForks::FULU, ..homes(4) }, 0), leader(proposing(2), 1, 4));
    let stalled = (builder + 2) % 4;
    world.nodes[stalled].beacon.stalled_at = Some(Slot(1));
    // No node learns of a publication, while the other beacon nodes get a block of the slot.
    crash_after_commit(&mut world, builder);
    world.run_until_slot(5);
    let reason =
        |node| Some(if node == stalled { Reason::PublicationUnseen } else { Reason::LeaderDidNotPublish });
    let expected: Vec<_> = (0..4).filter(|node| *node != builder).map(reason).collect();
    assert_eq!(reports(&world, proposing(2)), expected);
}

#[test]
fn a_leader_whose_beacon_node_lacks_the_last_block_is_passed_over_unless_that_block_was_late() {
    for (block_ms, parent) in [(500, 5), (5_000, 4)] {
        let mut world = running(homes(4), 0);
        world.nodes.iter_mut().for_each(|node| node.beacon.block_ms = Some(block_ms));
        world.nodes[leader(proposing(6), 1, 4)].beacon.skips = 1;
        world.run_until(world.at(6, 1_000));
        let mut blocks = world.nodes.iter().flat_map(|node| &node.blocks);
        let block = blocks.find(|block| block.slot() == Slot(6)).expect("it is published within a second");
        assert_eq!(block.proposal().parent_root(), block_root(Slot(parent), 0), "{block_ms} ms");
    }
}

#[test]
fn a_node_with_the_duties_of_a_stalled_beacon_node_does_not_blame_the_leader() {
    let mut world = running(homes(4), 0);
    let beacon = &mut world.nodes[0].beacon;
    (beacon.stalled_at, beacon.shuffling) = (Some(Slot(1)), Some(1));
    world.run_until_slot(32);
    // A real beacon node knows the right duties of the epoch in which it stalls.
    let is_later = |duty: Duty| duty.kind == DutyKind::Attester && duty.slot >= Slot(8);
    let missed = world.nodes[0].events.iter().filter_map(|(_, event)| match event {
        EngineEvent::Over(report) if is_later(report.duty) => report.missed,
        _ => None,
    });
    let missed: Vec<Reason> = missed.collect();
    assert!(
        missed.contains(&Reason::DutiesUnknown) && !missed.contains(&Reason::OmitsValidators),
        "{missed:?}"
    );
}

/// A cluster up to slot 30, in which the beacon node of node 0 has stalled and names the wrong validators.
fn with_wrong_duties(forks: LocalForks, behind_ms: i64) -> World {
    let mut world = running(Settings { forks, ..homes(4) }, 0);
    let node = &mut world.nodes[0];
    (node.beacon.stalled_at, node.beacon.shuffling) = (Some(Slot(1)), Some(1));
    node.clock.ahead_ns = -behind_ms * 1_000_000;
    world.run_until_slot(30);
    world
}

#[test]
#[ignore = "takes over five seconds"]
fn a_block_is_expected_once_and_reported_for_its_true_proposer() {
    // A node whose clock is behind has all that its peers sent when it begins the proposal.
    for (forks, behind_ms) in [(LocalForks::FULU, 0), (LocalForks::HEZE, 0), (LocalForks::FULU, 3_000)] {
        let (world, duty) = (with_wrong_duties(forks, behind_ms), proposing(26));
        let proposer = world.chain.proposer(duty.slot).expect("one proposes in every slot").key;
        let (mut expected, mut outcomes) = (0, Vec::new());
        for (_, event) in &world.nodes[0].events {
            match event {
                EngineEvent::Expected { duty: of, .. } if *of == duty => expected += 1,
                EngineEvent::Over(report) if report.duty == duty => {
                    outcomes.push((report.key, report.missed))
                }
                _ => {}
            }
        }
        // The history and its alerts would take a second one that is expected for a missed block.
        assert_eq!((expected, outcomes), (1, vec![(proposer, None)]), "{behind_ms} ms behind");
    }
}

#[test]
fn what_only_a_stalled_beacon_node_has_given_to_a_validator_is_neither_done_nor_the_fault_of_peers() {
    let world = with_wrong_duties(LocalForks::HEZE, 0);
    for kind in [DutyKind::ProposerPreferences, DutyKind::PayloadAttestation] {
        let missed = world.nodes[0].events.iter().filter_map(|(_, event)| match event {
            EngineEvent::Over(report) if report.duty.kind == kind && report.duty.slot >= Slot(16) => {
                report.missed
            }
            _ => None,
        });
        assert_eq!(missed.collect::<BTreeSet<_>>(), [Reason::DutiesUnknown].into(), "{kind}");
    }
}

#[test]
fn a_blinded_block_with_another_fee_recipient_is_refused_also_where_builders_are_taken() {
    for (takes_builders, forks) in
        [(false, LocalForks::FULU), (true, LocalForks::FULU), (true, LocalForks::HEZE)]
    {
        let (mut world, duty) = (running(Settings { takes_builders, forks, ..homes(4) }, 0), proposing(2));
        let [first, second, third] = [1, 2, 3].map(|round| leader(duty, round, 4));
        world.nodes[first].lie = Some(Lie::WrongFeeRecipient);
        world.nodes[second].beacon.fee_recipient = Address([0xbb; 20]);
        world.run_until_slot(3);
        assert_eq!(world.refused(third, duty), [Reason::WrongFeeRecipient], "of the liar alone");
        assert!(!world.nodes[second].votes.contains(&(duty, Kind::PrePrepare)));
        assert_eq!((world.builder_of(duty.slot), world.is_on_chain(duty)), (Some(third), true));
    }
}

/// The peers' clients may want the envelope before they sign the block.
#[test]
fn the_envelope_leaves_even_if_no_client_signs_the_block() {
    let mut world = running(homes(4), 0);
    world.nodes.iter_mut().for_each(|node| node.client = sim::world::client::Client::SignsSomethingElse);
    world.run_until_slot(5);
    let payload = Duty::new(eth::Slot(2), duty::DutyKind::Payload);
    for (node, state) in world.nodes.iter().enumerate() {
        let reason = state.events.iter().find_map(|(_, event)| match event {
            duty::EngineEvent::Over(report) if report.duty == payload => report.missed,
            _ => None,
        });
        assert_eq!(reason, Some(duty::Reason::ValidatorClientSilent), "node {node} has the envelope");
    }
}

/// A peer that has just moved to Charon would combine the signatures, and submit a blinded block that no builder knows.
#[test]
fn signatures_of_a_block_whose_payload_is_held_are_not_for_old_peers() {
    let mut world = running(homes(4), 0);
    world.run_until_slot(3);
    let sets = world.nodes.iter().flat_map(|node| &node.sent_partials).map(|(_, set)| set);
    let of_block =
        sets.filter(|set| set.duty == sim::world::proposing(2)).flat_map(|set| set.partials.values());
    assert_eq!(
        of_block.map(|partial| partial.signed.is_for_fast_peers_only()).collect::<Vec<_>>(),
        [true; 4]
    );
}
