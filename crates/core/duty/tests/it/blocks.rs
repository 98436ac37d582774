//! Tests that a leader's block is validated against what the other nodes can see of it, and that honest differences between beacon nodes
//! are tolerated.

use duty::{Duty, EngineEvent, Output, Reason};
use eth::{LocalForks, Proposal, Slot};
use qbft::Kind;
use sim::world::beacon::{Beacon, Builds, PAYLOAD_GWEI, SeenBlock, value};
use sim::world::chain::{FEE_RECIPIENT, block_root};
use sim::world::fake::group_sign;
use sim::world::lies::Lie;
use sim::world::{Settings, World, attesting, leader, proposing};

use crate::node::{Node, said};

const SLOT: u64 = 4;

fn world(nodes: usize, is_gloas: bool, takes_builders: bool) -> World {
    let forks = if is_gloas { LocalForks::HEZE } else { LocalForks::FULU };
    let settings = Settings { nodes, forks, takes_builders, sync_members: 0, ..Settings::default() };
    let mut world = World::new(settings);
    world.run_until_slot(SLOT);
    world
}

/// Runs until that time in the slot, and returns the block that has been published by then.
fn published_by(world: &mut World, ms: i64) -> Option<Proposal> {
    world.run_until(world.at(SLOT, ms));
    let mut blocks = world.nodes.iter().flat_map(|node| &node.blocks);
    blocks.find(|block| block.slot() == Slot(SLOT)).map(|block| block.proposal().clone())
}

/// A silent leader's round ends after 1.5 s.
const AFTER_ONE_ROUND_MS: i64 = 2_200;

#[test]
fn a_block_that_can_be_seen_to_be_bad_costs_no_more_than_a_silent_leader() {
    for (lie, is_gloas, takes_builders, reason) in [
        (Lie::StaleParent, false, false, Reason::StaleParent),
        (Lie::StaleParent, true, false, Reason::StaleParent),
        (Lie::UnknownBlock, false, false, Reason::ParentUnknown),
        (Lie::MissingBlobs, false, false, Reason::BlobsMissing),
        (Lie::EmptyPayload, false, false, Reason::PaysTooLittle),
        (Lie::EmptyPayload, true, false, Reason::PaysTooLittle),
        (Lie::TinyBid, true, false, Reason::PaysTooLittle),
        (Lie::TinyBid, true, true, Reason::PaysTooLittle),
    ] {
        let mut world = world(4, is_gloas, takes_builders);
        let liar = leader(proposing(SLOT), 1, 4);
        world.checks.liars.insert(liar);
        world.nodes[liar].lie = Some(lie);
        let block = published_by(&mut world, AFTER_ONE_ROUND_MS).unwrap_or_else(|| panic!("{lie:?}"));
        assert_eq!(block.parent_root(), block_root(Slot(SLOT - 1), 0), "{lie:?}");
        assert!(block.blobs_fit() && !block.is_payload_empty() && block.bid_gwei().is_none(), "{lie:?}");
        for honest in (0..4).filter(|node| *node != liar) {
            assert_eq!(world.refused(honest, proposing(SLOT)), [reason], "{lie:?}");
        }
    }
}

#[test]
fn one_node_without_a_good_block_does_not_help_a_liar_to_the_fees() {
    let weak: [Difference; 2] =
        [|beacon| beacon.delay_ms = 1_200, |beacon| beacon.builds = Builds::EmptyPayload];
    for weaken in weak {
        let mut world = world(4, true, false);
        let liar = leader(proposing(SLOT), 1, 4);
        world.nodes[liar].beacon.builds = Builds::Bid(0);
        weaken(&mut world.nodes[leader(proposing(SLOT), 4, 4)].beacon);
        assert_eq!(published_by(&mut world, AFTER_ONE_ROUND_MS).expect("a block").bid_gwei(), None);
    }
}

/// One node is dead, so the quorum needs the one whose beacon node gets the parent late.
#[test]
fn a_node_that_is_behind_stays_in_the_round_of_a_block_that_an_honest_peer_has_accepted() {
    let mut world = world(4, false, false);
    let [dead, behind] = [2, 3].map(|round| leader(proposing(SLOT), round, 4));
    world.crash(dead);
    let beacon = &mut world.nodes[behind].beacon;
    (beacon.head, beacon.knows_parents) = (1, false);
    world.inject(
        behind,
        sim::world::head_event(world.chain.head(Slot(SLOT - 1), &world.nodes[behind].beacon)),
    );
    assert!(published_by(&mut world, 1_600).is_none());
    world.nodes[behind].beacon.knows_parents = true;
    assert!(published_by(&mut world, 2_900).is_some());
    assert_eq!(world.decided_in(behind, proposing(SLOT)), Some(1));
}

/// Liars can keep their proposals from one node, whose timer then runs through rounds in which nobody else is.
#[test]
fn rounds_that_a_node_passes_alone_are_no_turns_of_their_leaders() {
    let duty = attesting(10);
    let mut node = Node::started(&crate::node::settings(), (9, 6_000), |config| {
        (config.peers, config.threshold) = (10, 7)
    });
    (0..3).for_each(|epoch| _ = node.resolve(epoch));
    node.at(10, 4_000);
    let own = node.vote(10, 0);
    node.fetched(duty, &own);
    node.wake_through(node.time(10, 10_100));
    let duty::Content::Attester(set) = own.content else { panic!("it is an attester's") };
    let fewer = value(duty::Content::Attester(
        set.iter().skip(1).map(|(key, datum)| (*key, datum.clone())).collect(),
    ));
    let justification = (1..8).map(|peer| said(Kind::RoundChange, peer, 7, None)).collect();
    let proposal = said(Kind::PrePrepare, leader(duty, 7, 10) as u8, 7, Some(fewer.hash));
    let outputs = node.receive(duty, qbft::Message { justification, ..proposal }, &[&fewer]);
    let is_rejection = |event: &&EngineEvent| {
        matches!(event, EngineEvent::ValueRefused { reason: Reason::OmitsValidators, .. })
    };
    assert!(outputs.events().iter().any(is_rejection), "{outputs:?}");
}

#[test]
fn a_bid_below_the_minimum_is_refused_also_where_it_beats_the_own_payload() {
    let bid = 2 * PAYLOAD_GWEI;
    for (min_bid_gwei, expected) in [(bid, Some(bid)), (bid + 1, None)] {
        let settings = Settings { takes_builders: true, min_bid_gwei, ..Settings::default() };
        let mut world = World::new(settings);
        world.nodes[leader(proposing(SLOT), 1, 4)].beacon.builds = Builds::Bid(bid);
        assert_eq!(published_by(&mut world, AFTER_ONE_ROUND_MS).expect("a block").bid_gwei(), expected);
    }
}

/// How an honest beacon node may differ from a usual one.
type Difference = fn(&mut Beacon);

const DIFFERENCES: [(&str, Difference); 8] = [
    ("one block behind", |beacon| beacon.skips = 1),
    ("three blocks behind", |beacon| beacon.skips = 3),
    ("another head", |beacon| beacon.head = 1),
    ("an empty payload", |beacon| beacon.builds = Builds::EmptyPayload),
    ("no reported value", |beacon| beacon.builds = Builds::Payload(None)),
    ("a tiny bid", |beacon| beacon.builds = Builds::Bid(1)),
    ("a high bid", |beacon| beacon.builds = Builds::Bid(9 * PAYLOAD_GWEI)),
    ("slow", |beacon| beacon.delay_ms = 600),
];

/// Every set of four beacon nodes differs in each way, before and after Gloas, with and without builders.
#[test]
#[ignore = "takes over five seconds"]
fn honest_differences_between_beacon_nodes_cost_a_block_one_round_at_most() {
    for (is_gloas, takes_builders) in [(false, false), (true, false), (true, true)] {
        for (name, differ) in DIFFERENCES {
            for differing in 1..16 {
                let mut world = world(4, is_gloas, takes_builders);
                (0..4)
                    .filter(|node| differing >> node & 1 == 1)
                    .for_each(|node| differ(&mut world.nodes[node].beacon));
                // A block that skips three would be orphaned, so each such leader costs its round.
                let is_behind = |round| world.nodes[leader(proposing(SLOT), round, 4)].beacon.skips == 3;
                let more_ms = if is_behind(1) && is_behind(2) { 1_000 } else { 0 };
                let block = published_by(&mut world, AFTER_ONE_ROUND_MS + more_ms);
                assert!(
                    block.is_some(),
                    "{name} at {differing:04b}, Gloas {is_gloas}, builders {takes_builders}"
                );
            }
        }
    }
}

/// The first two leaders differ from each other and from the rest, or a node is dead besides.
#[test]
#[ignore = "takes over five seconds"]
fn two_honest_differences_at_once_lose_no_block() {
    for nodes in [4, 7] {
        for ((first, one), (second, other)) in
            DIFFERENCES.into_iter().flat_map(|one| DIFFERENCES.map(|other| (one, other)))
        {
            let mut world = world(nodes, true, false);
            let leaders = [1, 2, 4].map(|round| leader(proposing(SLOT), round, nodes));
            one(&mut world.nodes[leaders[0]].beacon);
            other(&mut world.nodes[leaders[1]].beacon);
            world.crash(leaders[2]);
            assert!(published_by(&mut world, 4_000).is_some(), "{first} and {second} among {nodes}");
        }
    }
}

#[test]
fn a_cluster_without_builders_takes_the_bids_of_its_beacon_nodes_in_the_first_round() {
    let mut world = world(4, true, false);
    world.nodes.iter_mut().for_each(|node| node.beacon.builds = Builds::Bid(PAYLOAD_GWEI));
    assert_eq!(published_by(&mut world, 1_000).expect("a block").bid_gwei(), Some(PAYLOAD_GWEI));
}

/// A node that has begun the block of slot 12, and an empty block of that slot's leader.
fn before_an_empty_block() -> (Node, Duty, duty::Value) {
    let (mut node, duty) = (Node::before(12), proposing(12));
    let key = node.chain.proposer(duty.slot).expect("one of ours").key;
    let reveal = duty::Signed::Randao { epoch: eth::Epoch(1) };
    node.step(sim::world::head_event(node.chain.head(Slot(11), &Beacon::default())));
    node.completed(Duty::new(duty.slot, duty::DutyKind::Randao), key, &reveal);
    node.at(12, 0);
    let (reveal, parent) = (group_sign(&key, reveal.signing_root(&node.spec)), block_root(Slot(11), 0));
    let block = node.chain.built(duty.slot, reveal, parent, (FEE_RECIPIENT, Builds::EmptyPayload));
    (node, duty, value(duty::Content::Proposer { key, proposal: block.into() }))
}

#[test]
fn a_leaders_block_waits_two_seconds_for_the_own_one() {
    let (mut node, duty, empty) = before_an_empty_block();
    assert!(node.proposed(duty, 2, &empty).consulted().is_empty());
    node.wake_until(node.time(12, 3_000), |output| matches!(output, Output::Consult { .. }))
        .expect("it is accepted");
    assert_eq!(node.now, node.time(12, 2_000));
}

#[test]
fn the_prepares_of_more_peers_than_can_lie_end_the_wait_in_the_same_step() {
    let (mut node, duty, empty) = before_an_empty_block();
    node.proposed(duty, 2, &empty);
    let mut prepared = |peer| {
        node.receive(duty, said(Kind::Prepare, peer, 2, Some(empty.hash)), &[&empty]).consulted().len()
    };
    let first = leader(duty, 2, 4) as u8;
    assert_eq!([first, first, 9, 1].map(&mut prepared), [0, 0, 0, 1]);
}

#[test]
fn an_announced_head_that_may_be_outdated_is_queried() {
    for (head, is_requested) in [(10, false), (9, true)] {
        let (mut node, duty, empty) = before_an_empty_block();
        let duty::Content::Proposer { key, proposal } = empty.content else { panic!("it is a block") };
        let head = node.chain.head(Slot(head), &Beacon::default());
        node.step(sim::world::head_event(head));
        let block = node.chain.block(
            duty.slot,
            proposal.randao_reveal().signature().expect("a BLS reveal"),
            head.root,
            FEE_RECIPIENT,
        );
        let outputs = node.proposed(duty, 2, &value(duty::Content::Proposer { key, proposal: block.into() }));
        assert_eq!(
            (outputs.checked_blocks().len(), outputs.consulted().len()),
            if is_requested { (1, 0) } else { (0, 1) }
        );
    }
}

#[test]
fn a_block_that_all_beacon_nodes_build_wrongly_is_missed_for_that_reason() {
    let mut world = world(4, false, false);
    world.nodes.iter_mut().for_each(|node| node.beacon.fee_recipient = eth::Address([9; 20]));
    world.run_until_slot(SLOT + 3);
    let is_reported = |event: &EngineEvent| matches!(event, EngineEvent::Over(report) if report.duty == proposing(SLOT) && report.missed == Some(Reason::WrongFeeRecipient));
    assert!((0..4).all(|node| world.when(node, is_reported).is_some()));
}

/// After a round with a proposal the timer skips as many rounds as have passed, so liars that lead rounds 1, 3 and 7 follow
/// each other.
#[test]
fn three_liars_among_ten_do_not_get_the_weaker_rules_by_skipped_rounds() {
    let duty = attesting(SLOT);
    let mut world = World::new(Settings { nodes: 10, most_liars: 3, validators: 16, ..Settings::default() });
    world.run_until_slot(SLOT);
    for liar in [1, 3, 7].map(|round| leader(duty, round, 10)) {
        world.checks.liars.insert(liar);
        world.nodes[liar].lie = Some(Lie::OmitsValidators);
    }
    world.run_until_slot(SLOT + 2);
    assert_eq!(world.decided_in(leader(duty, 15, 10), duty), Some(15));
    let mut expected = world.expected(SLOT..SLOT + 1).into_iter().filter(|(of, _)| *of == duty);
    assert!(expected.all(|(duty, assignment)| world.checks.is_published(duty, assignment)));
}

/// Half of the beacon nodes have the payload of the voted block, and each half refuses the other's vote at first. Rounds 1, 3
/// and 7 are too few turns among ten, but the PREPAREs show that the difference is an honest one.
#[test]
#[ignore = "takes over five seconds"]
fn an_honest_split_is_settled_in_the_first_round_after_as_many_as_there_can_be_liars() {
    for (nodes, round) in [(4, 3), (7, 7), (10, 7), (13, 7)] {
        let mut world = world(nodes, true, false);
        for (number, node) in world.nodes.iter_mut().enumerate() {
            node.beacon.seen = [SeenBlock::Missing, SeenBlock::MissingAfterEmpty][number % 2];
        }
        world.run_until_slot(SLOT + 1);
        assert_eq!(world.decided_in(0, attesting(SLOT)), Some(round), "{nodes} nodes");
    }
}
