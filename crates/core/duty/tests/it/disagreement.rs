//! Honest beacon nodes that keep disagreeing, in every way and split. Every kind of duty ends: it is published, or where that must
//! not be, every node reports it as missed.

use duty::{DutyKind, EngineEvent};
use eth::{Fork, LocalForks};
use qbft::Kind;
use sim::world::beacon::{Beacon, SeenBlock};
use sim::world::{Settings, World};

use crate::samples::{SLOT, Sample, agreed_kinds, due_ms};
use crate::scene::Scene;

/// What the beacon nodes of one side see, and those of the other.
struct Disagreement {
    name: &'static str,
    sides: [fn(&mut Beacon); 2],
    needs_gloas: bool,
    /// The kinds that may be missed unless the first side is a quorum.
    may_miss: &'static [DutyKind],
}

const fn about(name: &'static str, other: fn(&mut Beacon), may_miss: &'static [DutyKind]) -> Disagreement {
    Disagreement { name, sides: [|_| {}, other], needs_gloas: false, may_miss }
}

const DISAGREEMENTS: [Disagreement; 8] = [
    // What is signed without an agreement needs a threshold with one head, and a vote on a payload names the own block.
    about(
        "heads",
        |beacon| beacon.head = 1,
        &[DutyKind::SyncMessage, DutyKind::SyncContribution, DutyKind::PayloadAttestation],
    ),
    about("checkpoints", |beacon| beacon.fork = 1, &[DutyKind::Attester, DutyKind::Aggregator]),
    about("how many voted", |beacon| (beacon.votes, beacon.participants) = (2, 1), &[]),
    // The rounds until a leader has one and the others no longer wait for their own can take the rest of the slot.
    about("whether there are aggregates", |beacon| beacon.aggregates = false, &[DutyKind::SyncContribution]),
    // Nodes without the payload wait for it until the votes are due, and a round that they refuse can outlast the slot.
    Disagreement {
        needs_gloas: true,
        ..about("the payload", |beacon| beacon.seen = SeenBlock::Empty, &[DutyKind::PayloadAttestation])
    },
    Disagreement {
        needs_gloas: true,
        ..about("the block", |beacon| beacon.seen = SeenBlock::Missing, &[DutyKind::PayloadAttestation])
    },
    Disagreement {
        name: "the payload of the block before",
        sides: [
            |beacon| beacon.seen = SeenBlock::Missing,
            |beacon| beacon.seen = SeenBlock::MissingAfterEmpty,
        ],
        needs_gloas: true,
        may_miss: &[],
    },
    Disagreement {
        name: "the head, and the payload of the block before",
        sides: [
            |beacon| beacon.seen = SeenBlock::Missing,
            |beacon| (beacon.seen, beacon.head) = (SeenBlock::MissingAfterEmpty, 1),
        ],
        needs_gloas: true,
        may_miss: &[DutyKind::SyncMessage, DutyKind::SyncContribution],
    },
];

/// In four slots every node leads the first round of every kind once.
const SLOTS: std::ops::Range<u64> = 1..5;

fn check(disagreement: &Disagreement, is_gloas: bool, sides: [usize; 4]) {
    let what = format!("{}, Gloas: {is_gloas}, sides {sides:?}", disagreement.name);
    let forks = if is_gloas { LocalForks::HEZE } else { LocalForks::FULU };
    let mut world =
        World::new(Settings { propose_every: 1, committee_length: 31, forks, ..Settings::default() });
    (0..4).for_each(|node| disagreement.sides[sides[node]](&mut world.nodes[node].beacon));
    // A duty is reported in the slot after its end. Votes and their aggregates are over only after an epoch.
    let slots = if disagreement.may_miss.contains(&DutyKind::Attester) { 8 } else { 1 };
    world.run_until(world.at(SLOTS.end + slots, 1));
    world.assert_nobody_waits();
    let is_a_quorum_healthy = sides.iter().filter(|side| **side == 0).count() >= 3;
    for (duty, assignment) in world.expected(SLOTS) {
        if world.checks.is_published(duty, assignment) {
            continue;
        }
        // Without a block there is nothing to vote on.
        let has_no_block = world.nodes.iter().all(|node| node.beacon.seen != SeenBlock::Full);
        if duty.kind == DutyKind::PayloadAttestation && has_no_block {
            continue;
        }
        assert!(
            disagreement.may_miss.contains(&duty.kind) && !is_a_quorum_healthy,
            "{what}: {duty} is missed"
        );
        let is_reported = |event: &EngineEvent| match event {
            EngineEvent::Over(report) => {
                (report.duty, report.key) == (duty, assignment.key) && report.missed.is_some()
            }
            _ => false,
        };
        // A node without a block expects no vote on its payload, unless a peer has begun one.
        let must_report = |node: &usize| {
            duty.kind != DutyKind::PayloadAttestation || world.nodes[*node].beacon.seen == SeenBlock::Full
        };
        for node in (0..4).filter(must_report) {
            assert!(world.when(node, is_reported).is_some(), "{what}: node {node} does not report {duty}");
        }
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn every_kind_of_duty_ends_while_beacon_nodes_keep_disagreeing() {
    for disagreement in &DISAGREEMENTS {
        for is_gloas in [false, true].into_iter().filter(|is_gloas| *is_gloas || !disagreement.needs_gloas) {
            for sides in [[0, 0, 0, 1], [0, 0, 1, 1], [0, 1, 0, 1], [0, 1, 1, 1]] {
                check(disagreement, is_gloas, sides);
            }
        }
    }
}

/// A payload gets five eighths of the slot to arrive. The network takes payload attestations only in their own slot.
#[test]
fn votes_on_a_payload_that_never_comes_are_published_within_their_slot() {
    for dead in [None, Some(1)] {
        let mut world = World::new(Settings::default());
        world.nodes.iter_mut().for_each(|node| node.beacon.seen = SeenBlock::Empty);
        dead.into_iter().for_each(|node| world.crash(node));
        for slot in SLOTS {
            let votes = world.expected(slot..slot + 1).into_iter();
            let votes: Vec<_> = votes.filter(|(duty, _)| duty.kind == DutyKind::PayloadAttestation).collect();
            for (ms, is_published) in [(7_500, false), (12_000, true)] {
                world.run_until(world.at(slot, ms));
                let published: Vec<bool> = votes
                    .iter()
                    .map(|(duty, assignment)| world.checks.is_published(*duty, *assignment))
                    .collect();
                assert_eq!(published, [is_published], "slot {slot} after {ms} ms, dead: {dead:?}");
            }
        }
    }
}

/// What the leader's beacon node and the own one can see, such that the leader's value is refused at first and yet does no harm.
fn harmless_differences(fork: Fork, kind: DutyKind) -> Vec<[Beacon; 2]> {
    let seeing = |seen| Beacon { seen, ..Beacon::default() };
    let both_ways = |one, other| vec![[seeing(one), seeing(other)], [seeing(other), seeing(one)]];
    match kind {
        DutyKind::Attester => {
            let unknown_head = [
                Beacon { head: 1, ..Beacon::default() },
                Beacon { knows_parents: false, ..Beacon::default() },
            ];
            let of_gloas = both_ways(SeenBlock::Missing, SeenBlock::MissingAfterEmpty);
            of_gloas.into_iter().filter(|_| fork >= Fork::Gloas).chain([unknown_head]).collect()
        }
        DutyKind::Aggregator | DutyKind::SyncContribution => vec![
            [Beacon { votes: 2, participants: 1, ..Beacon::default() }, Beacon::default()],
            [Beacon::default(), Beacon { aggregates: false, ..Beacon::default() }],
        ],
        DutyKind::PayloadAttestation => both_ways(SeenBlock::Full, SeenBlock::Empty),
        DutyKind::Proposer | DutyKind::InfoSync => Vec::new(),
        kind => panic!("in what may beacon nodes differ about {kind}?"),
    }
}

/// Meanwhile the local beacon node is polled repeatedly, and returns the same value each time.
#[test]
fn a_node_gives_way_on_a_harmless_difference_once_an_honest_leader_has_had_its_round() {
    for (fork, kind) in agreed_kinds() {
        for [leaders, own] in harmless_differences(fork, kind) {
            let what = format!("{fork} {kind}: {leaders:?} against {own:?}");
            let mut scene = Scene::before(fork, SLOT);
            scene.beacon = own;
            scene.jump_to(scene.node.time(SLOT, due_ms(fork, kind)));
            let sample = Sample::seen_by(&scene.node, SLOT, kind, &leaders);
            scene.prepare_for(&sample);
            scene.with(|node| node.proposed(sample.duty, 1, sample.value()));
            scene.wait(4_500);
            assert!(!scene.said(sample.duty, Kind::Prepare).contains(&sample.value().hash), "{what}");
            scene.with(|node| node.proposed(sample.duty, 6, sample.value()));
            assert!(scene.said(sample.duty, Kind::Prepare).contains(&sample.value().hash), "{what}");
        }
    }
}
