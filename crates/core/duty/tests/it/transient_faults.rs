//! Tests that with one of four nodes down, a single transient fault in another node's beacon node costs no duty and no head reward.

use duty::ConsensusRules;
use eth::{LocalForks, Slot};
use sim::world::beacon::{Beacon, BeaconRequest, TransientFault};
use sim::world::chain::block_root;
use sim::world::{Settings, World, leader, proposing};

/// The first slot of an epoch. The cluster proposes its block.
const SLOT: u64 = 8;

/// Why the simulator runs no cell of this row.
fn left_out(request: BeaconRequest) -> Option<&'static str> {
    match request {
        BeaconRequest::Liveness => {
            Some("only a node that signs nothing yet asks, and doubt must prolong its wait")
        }
        BeaconRequest::BlockSearch => Some("only a node with a gap asks, and `gaps.rs` tests the failure"),
        BeaconRequest::Register | BeaconRequest::Subscribe | BeaconRequest::PublishBuilderRequests => {
            Some("the engine waits for no answer, and every node sends the same")
        }
        BeaconRequest::PublishExit => {
            Some("an exit has no deadline, and the node repeats it outside the engine")
        }
        _ => None,
    }
}

/// Runs one case, in which the leader of the block's round `dead` is down, and the leader of round `faulty` hits the transient fault.
/// Returns what was lost, or `None` if that node never made the request.
fn losses(
    request: BeaconRequest,
    fault: TransientFault,
    is_gloas: bool,
    [dead, faulty]: [u64; 2],
) -> Option<Vec<String>> {
    let mut world = World::new(Settings {
        rules: ConsensusRules::FAST,
        forks: if is_gloas { LocalForks::HEZE } else { LocalForks::FULU },
        committee_length: 8,
        // Checkpoints are requested by themselves only in a slot without attesters, and headers only of blocks without events.
        validators: if request == BeaconRequest::Checkpoints { 3 } else { 8 },
        head_ms: if request == BeaconRequest::Header { None } else { Some(2_000) },
        ..Settings::default()
    });
    let [dead, faulty] = [dead, faulty].map(|round| leader(proposing(SLOT), round as _, 4));
    world.run_until_slot(2);
    world.crash(dead);
    let is_ahead = matches!(request, BeaconRequest::Checkpoints | BeaconRequest::PublishPreferences);
    world.run_until(world.at(if is_ahead { 2 } else { SLOT - 1 }, 11_900));
    let beacon = &mut world.nodes[faulty].beacon;
    beacon.next_transient_fault = Some((request, fault));
    if request == BeaconRequest::Header {
        beacon.build_ms = 600;
    }

    let mut lost = Vec::new();
    world.run_until(world.at(SLOT, if is_gloas { 3_000 } else { 4_000 }));
    let mut blocks = world.nodes.iter().flat_map(|node| &node.blocks);
    let parent = blocks.find(|block| block.slot() == Slot(SLOT)).map(|block| block.proposal().parent_root());
    if parent != Some(block_root(Slot(SLOT - 1), 0)) {
        lost.push("a timely block on the head".to_owned());
    }
    for slot in SLOT..SLOT + 2 {
        world.run_until(world.at(slot, 11_900));
        let expected = world.expected(slot..slot + 1);
        let missed =
            expected.into_iter().filter(|(duty, assignment)| !world.checks.is_published(*duty, *assignment));
        lost.extend(missed.map(|(duty, _)| duty.to_string()));
        let right = world.chain.attestation_data(Slot(slot), &Beacon::default());
        if world.vote_in(slot).is_some_and(|vote| vote != right) {
            lost.push(format!("the head of slot {slot}"));
        }
    }
    if world.nodes[faulty].beacon.next_transient_fault.is_some() { None } else { Some(lost) }
}

fn assert_costs_nothing(fault: TransientFault) {
    let mut failures = Vec::new();
    for &request in BeaconRequest::ALL.iter().filter(|request| left_out(**request).is_none()) {
        let mut runs = 0;
        for is_gloas in [false, true] {
            for rounds in [[2, 1], [1, 2], [1, 3]] {
                let Some(lost) = losses(request, fault, is_gloas, rounds) else { continue };
                runs += 1;
                if !lost.is_empty() {
                    failures.push(format!("{request:?}, Gloas {is_gloas}, {rounds:?}: {lost:?}"));
                }
            }
        }
        assert!(runs > 0, "{request:?} was never requested");
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "takes over five seconds"]
fn a_lost_request_costs_no_duty() {
    assert_costs_nothing(TransientFault::NoResponse);
}

#[test]
#[ignore = "takes over five seconds"]
fn a_late_response_costs_no_duty() {
    assert_costs_nothing(TransientFault::Late);
}

#[test]
#[ignore = "takes over five seconds"]
fn a_rejection_costs_no_duty() {
    assert_costs_nothing(TransientFault::Refused);
}

#[test]
#[ignore = "takes over five seconds"]
fn a_broken_connection_costs_no_duty() {
    assert_costs_nothing(TransientFault::CutOff);
}

#[test]
#[ignore = "takes over five seconds"]
fn an_empty_response_costs_no_duty() {
    assert_costs_nothing(TransientFault::Empty);
}

#[test]
#[ignore = "takes over five seconds"]
fn a_response_that_is_one_slot_old_costs_no_duty() {
    assert_costs_nothing(TransientFault::OneSlotOld);
}
