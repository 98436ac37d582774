//! How long duties take under the fast protocol, and how many bytes. The time is simulated, so the bounds are exact.

use duty::{ClientQuery, ConsensusRules, Duty, DutyKind, EngineEvent, SkipCause};
use eth::{LocalForks, Slot};
use sim::world::beacon::Builds;
use sim::world::client::ClientAction;
use sim::world::lies::Lie;
use sim::world::{Settings, World, attesting, leader, of_kind, proposing};

use crate::homes::{ROUND_TRIP_MS, completed_ms, homes, ms_into, running};

/// The longest that a simulated beacon node (40 ms), the ledger (twice 5), the client (30) and the workers (twice 5) take together.
const HANDLING_MS: i64 = 90;

const BUILD_MS: i64 = 300;

/// The time of a blinded block for six peers on the uplink.
const UPLOAD_MS: i64 = 5;

/// Nodes, and how many of them are dead.
const CLUSTERS: [(usize, usize); 4] = [(4, 0), (4, 1), (7, 0), (7, 2)];

#[test]
fn an_attestation_takes_three_delays_after_a_quorum_has_the_head_whoever_leads() {
    for (nodes, dead) in CLUSTERS {
        let mut world = running(Settings { propose_every: 0, ..homes(nodes) }, dead);
        let head_ms = |node: usize| 1_000 + 400 * node as i64;
        (0..nodes).for_each(|node| world.nodes[node].beacon.block_ms = Some(head_ms(node)));
        let quorum = qbft::quorum(nodes);
        for slot in 2..2 + nodes as u64 {
            world.run_until_slot(slot);
            let query = ClientQuery::AttestationData { slot: Slot(slot), committee: Default::default() };
            (0..nodes).for_each(|node| world.put(node, ClientAction::Attestation(Slot(slot)), query.clone()));
            world.run_until(world.at(slot, 5_000));
            for node in 0..quorum {
                let took_ms = completed_ms(&world, node, attesting(slot)) - head_ms(quorum - 1);
                assert!(
                    took_ms <= 3 * ROUND_TRIP_MS / 2 + HANDLING_MS,
                    "{took_ms} ms in slot {slot}, {dead} of {nodes} dead"
                );
                assert_eq!(world.decided_in(node, attesting(slot)), Some(1));
            }
        }
    }
}

fn building(settings: Settings, dead: usize, builds: Builds) -> World {
    let mut world = running(settings, dead);
    world.nodes.iter_mut().for_each(|node| (node.beacon.builds, node.beacon.build_ms) = (builds, BUILD_MS));
    world
}

/// The milliseconds from when the decided block could be built at the earliest until the node that built it publishes it.
fn block_ms(world: &World, duty: Duty) -> i64 {
    assert!(world.is_on_chain(duty), "{duty}");
    let builder = world.builder_of(duty.slot).expect("the block is blinded");
    let (requested, _) =
        world.nodes[builder].fetches.iter().find(|(_, of)| *of == duty).expect("it was built");
    completed_ms(world, builder, duty) - ms_into(world, duty, *requested) - BUILD_MS
}

#[test]
#[ignore = "takes over five seconds"]
fn a_block_with_21_blobs_takes_two_round_trips_whoever_leads() {
    for ((nodes, dead), forks) in
        CLUSTERS.into_iter().flat_map(|cluster| [(cluster, LocalForks::FULU), (cluster, LocalForks::HEZE)])
    {
        let mut world = building(Settings { forks, ..homes(nodes) }, dead, Builds::Blobs(21));
        let slots = 2..2 + nodes as u64;
        world.run_until(world.at(slots.end - 1, 6_000));
        for slot in slots {
            let took_ms = block_ms(&world, proposing(slot));
            let context = format!("slot {slot}, {dead} of {nodes} dead, {forks}");
            assert!(took_ms <= 2 * ROUND_TRIP_MS + HANDLING_MS + UPLOAD_MS, "{took_ms} ms in {context}");
            assert_eq!(
                world.is_on_chain(of_kind(slot, DutyKind::Payload)),
                forks != LocalForks::FULU,
                "{context}"
            );
        }
    }
}

fn has_skipped(world: &World, duty: Duty, why: SkipCause) -> bool {
    let fits = |event: &EngineEvent| matches!(event, EngineEvent::SkipRequested { duty: of, cause, .. } if (*of, *cause) == (duty, why));
    (0..world.nodes.len()).any(|node| world.when(node, fits).is_some())
}

#[test]
fn a_leader_that_fails_unnoticed_or_is_refused_costs_at_most_half_a_second() {
    let failures = [(Lie::Silence, SkipCause::TimedOut), (Lie::WrongFeeRecipient, SkipCause::ValueRefused)];
    for (nodes, (lie, cause)) in [4, 7].into_iter().flat_map(|nodes| failures.map(|failure| (nodes, failure)))
    {
        let (mut world, duty) = (building(homes(nodes), 0, Builds::Blobs(1)), proposing(2));
        world.nodes[leader(duty, 1, nodes)].lie = Some(lie);
        world.run_until_slot(3);
        let more_ms = block_ms(&world, duty) - 2 * ROUND_TRIP_MS - HANDLING_MS;
        assert!(more_ms <= 500, "{more_ms} ms more with {lie:?} among {nodes}");
        assert_eq!(world.builder_of(duty.slot), Some(leader(duty, 2, nodes)));
        assert!(has_skipped(&world, duty, cause), "{lie:?}");
    }
}

#[test]
fn three_rounds_fit_in_a_second_at_50_ms() {
    let (mut world, duty) =
        (building(Settings { delay_ms: (25, 25), ..homes(7) }, 0, Builds::Blobs(1)), proposing(2));
    [1, 2].into_iter().for_each(|round| world.nodes[leader(duty, round, 7)].lie = Some(Lie::Silence));
    world.run_until_slot(3);
    assert_eq!(world.decided_in(0, duty), Some(3));
    assert!(block_ms(&world, duty) <= 1_000, "{} ms", block_ms(&world, duty));
}

#[test]
fn split_views_cost_an_attestation_one_round_and_no_timeout() {
    let (mut world, duty) = (running(homes(4), 0), attesting(2));
    (0..4).for_each(|node| {
        (world.nodes[node].beacon.head, world.nodes[node].beacon.block_ms) = (node as u8 % 2, Some(1_000))
    });
    world.run_until_slot(3);
    assert!(has_skipped(&world, duty, SkipCause::ViewsDiffer));
    for node in 0..4 {
        let decided =
            world.when(node, |event| matches!(event, EngineEvent::Decided { duty: of, .. } if *of == duty));
        let took_ms = ms_into(&world, duty, decided.expect("it is decided")) - 1_000;
        assert!(took_ms <= 3 * ROUND_TRIP_MS + HANDLING_MS, "{took_ms} ms");
        assert_eq!(world.decided_in(node, duty), Some(2));
    }
    assert_eq!(world.checks.published_assignments(duty).len(), 1);
}

#[test]
fn blocks_around_the_due_time_cost_no_attestation_even_in_the_first_slot_of_an_epoch() {
    for (nodes, dead) in CLUSTERS {
        let mut world = running(Settings { propose_every: 0, uplink_mbit: None, ..homes(nodes) }, dead);
        (0..nodes).for_each(|node| world.nodes[node].beacon.block_ms = Some([3_900, 4_300][node % 2]));
        world.run_until_slot(10);
        for slot in 2..10 {
            let done_ms = completed_ms(&world, 0, attesting(slot));
            assert!(done_ms <= 5_000, "{done_ms} ms into slot {slot}, {dead} of {nodes} dead");
        }
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_slot_of_31_attestations_takes_an_eighth_of_the_bytes() {
    for nodes in [4, 7] {
        let [old, new] = [ConsensusRules::CHARON, ConsensusRules::FAST].map(|rules| {
            let forks = LocalForks::FULU;
            let mut world =
                running(Settings { rules, forks, validators: 248, propose_every: 0, ..homes(nodes) }, 0);
            let sent = |world: &World| (0..nodes).map(|node| world.bytes_sent(node)).sum::<u64>();
            world.run_until_slot(2);
            let before = sent(&world);
            world.run_until(world.at(2, 7_900));
            assert_eq!(world.checks.published_assignments(attesting(2)).len(), 31);
            sent(&world) - before
        });
        assert!(8 * new <= old, "{new} bytes instead of {old} among {nodes}");
    }
}
