//! The first block of an epoch reaches some beacon nodes before attestations are due and others after, so that their targets differ.

use duty::beacon_nodes::Role::{self, Fallback, Main};
use duty::{BeaconNodeId, ConsensusRules, Input, Reason, Value};
use eth::{Fork, Slot};
use qbft::{Kind, Message};
use sim::world::beacon::Beacon;
use sim::world::chain::{InvalidFork, block_root};
use sim::world::{BeaconSetup, Settings, attesting};

use crate::homes::{completed_ms, homes, running};
use crate::node::{Node, Outputs, data, round_changes, said, settings, spec};

/// The first slot of epoch 1. Peer 3 leads its round 1, this node round 2, and peer 1 round 3.
const FIRST: u64 = 8;

#[test]
fn a_split_ends_in_a_vote_for_the_late_block_whoever_leads_and_whoever_keeps_its_first_response() {
    let layouts: [&[Role]; 2] = [&[Main], &[Main, Main, Fallback]];
    for (roles, rules) in layouts
        .into_iter()
        .flat_map(|roles| [ConsensusRules::FAST, ConsensusRules::CHARON].map(|rules| (roles, rules)))
    {
        // Each bit is a node whose beacon nodes are late.
        for (late, dead) in [0b0011, 0b0110, 0b1100, 0b1001, 0b0101]
            .map(|late| (late, 0))
            .into_iter()
            .chain([1, 2, 4, 3, 5, 6].map(|late| (late, 1)))
        {
            let beacon_nodes = vec![BeaconSetup::of(roles); 4];
            let mut world = running(
                Settings { rules, beacon_nodes, propose_every: 0, uplink_mbit: None, ..homes(4) },
                dead,
            );
            for (number, node) in world.nodes.iter_mut().enumerate() {
                let block_ms = if late >> number & 1 == 1 { 3_400 } else { 2_700 };
                node.beacons_mut()
                    .for_each(|beacon| (beacon.block_ms, beacon.caches) = (Some(block_ms), true));
            }
            world.run_until_slot(FIRST + 2);
            let case = format!("{roles:?}, {:?}, {late:04b} late, {dead} dead", rules.protocol);
            let vote = world.vote_in(FIRST).unwrap_or_else(|| panic!("no vote: {case}"));
            assert_eq!(vote.target.root, block_root(Slot(FIRST), 0), "{case}");
            let done_ms = completed_ms(&world, 0, attesting(FIRST));
            assert!(done_ms <= 6_000 || rules != ConsensusRules::FAST, "{done_ms} ms: {case}");
        }
    }
}

/// A node with these beacon nodes, which have the block before the epoch. It is the moment at which attestations are due.
fn node_with(roles: &[Role]) -> Node {
    let mut node = Node::started(&settings(), (FIRST - 1, 6_000), |config| {
        (config.spec, config.beacon_nodes) = (spec(Fork::Fulu), BeaconSetup::of(roles).rules);
    });
    (0..3).for_each(|epoch| _ = node.resolve(epoch));
    (0..roles.len()).for_each(|position| _ = announce(&mut node, position, FIRST - 1, &Beacon::default()));
    node.at(FIRST, 4_000);
    node
}

fn announce(node: &mut Node, position: usize, slot: u64, beacon: &Beacon) -> Outputs {
    node.step(Input::Head { source: BeaconNodeId(position as u8), head: node.chain.head(Slot(slot), beacon) })
}

fn value_of(node: &Node, beacon: &Beacon) -> Value {
    let what = duty::Fetch::Attestation(node.chain.attesters(Slot(FIRST)));
    node.chain.value(attesting(FIRST), &what, beacon).expect("the beacon node is up")
}

fn lacking() -> Beacon {
    Beacon { lacks_block: Some(Slot(FIRST)), ..Beacon::default() }
}

/// Has the first `count` beacon nodes respond with the value.
fn respond(node: &mut Node, count: usize, value: &Value) {
    for source in (0..).map(BeaconNodeId).take(count) {
        let info = duty::FetchInfo { source, ..Default::default() };
        node.step(Input::Fetched { duty: attesting(FIRST), value: value.clone(), info });
    }
}

#[test]
fn the_late_block_is_a_target_only_once_the_beacon_nodes_that_decide_have_verified_it() {
    // Each case has the roles, the beacon nodes that announce the block, and whether it is then accepted.
    let cases: [(&[Role], &[usize], bool); 7] = [
        (&[Main], &[], false),
        (&[Main], &[0], true),
        (&[Main, Main], &[1], false),
        (&[Main, Main], &[0], true),
        (&[Main, Fallback, Fallback], &[1, 2], false),
        (&[Main; 3], &[0], false),
        (&[Main; 3], &[1, 2], true),
    ];
    for ((roles, announcing, is_accepted), is_optimistic) in
        cases.into_iter().flat_map(|case| [(case, false), (case, true)])
    {
        let mut node = node_with(roles);
        // The block may be invalid: only the execution clients of those that announce it say that it is not.
        node.chain.invalid_fork = Some(InvalidFork { from: Slot(FIRST), justifies: false });
        let beacon = Beacon { is_misled: true, ..Beacon::default() };
        let (old, new) = (value_of(&node, &lacking()), value_of(&node, &beacon));
        respond(&mut node, roles.len(), &old);
        let mut all = node.proposed(attesting(FIRST), 1, &new);
        let beacon = Beacon { unverified: is_optimistic.then_some(0), ..beacon };
        announcing.iter().for_each(|position| all.0.extend(announce(&mut node, *position, FIRST, &beacon).0));
        let has_accepted = all.consulted().iter().any(|(_, hash, _)| *hash == new.hash);
        assert_eq!(has_accepted, is_accepted && !is_optimistic, "{roles:?} {announcing:?} {is_optimistic}");
    }
}

#[test]
fn the_previous_target_is_prepared_only_after_a_quorum_and_only_if_it_was_the_own_head() {
    let other_branch = Beacon { head: 1, ..lacking() };
    for (beacon, supporters, is_accepted) in
        [(lacking(), 3, true), (lacking(), 0, false), (other_branch, 3, false)]
    {
        let (mut node, duty) = (node_with(&[Main]), attesting(FIRST));
        let (mut old, new) = (value_of(&node, &beacon), value_of(&node, &Beacon::default()));
        if let duty::Content::Attester(set) = &old.content {
            let mut set = std::collections::BTreeMap::clone(set);
            set.values_mut().for_each(|datum| datum.data.source = data(&new).source);
            old = sim::world::beacon::value(duty::Content::Attester(set.into()));
        }
        announce(&mut node, 0, FIRST, &Beacon::default());
        respond(&mut node, 1, &new);
        let prepares = (1..=supporters).map(|peer| said(Kind::Prepare, peer, 1, Some(old.hash)));
        let mut justification = round_changes(3);
        if supporters > 0 {
            (justification[0].prepared_round, justification[0].prepared_value) = (1, Some(old.hash));
        }
        justification.extend(prepares);
        let proposed = node.receive(
            duty,
            Message { justification, ..said(Kind::PrePrepare, 1, 3, Some(old.hash)) },
            &[&old],
        );
        let is_refused = |event: &&duty::EngineEvent| {
            matches!(event, duty::EngineEvent::ValueRefused { reason: Reason::CheckpointsDiffer, .. })
        };
        assert_eq!(proposed.events().iter().any(is_refused), !is_accepted, "{supporters} {proposed:?}");
        assert_eq!(proposed.consulted().len(), usize::from(is_accepted));
    }
}

#[test]
fn the_previous_target_is_proposed_after_half_a_slot_if_no_node_has_a_better_one() {
    let settings = Settings {
        forks: eth::LocalForks::FULU,
        rules: ConsensusRules::CHARON,
        propose_every: 0,
        uplink_mbit: None,
        ..homes(4)
    };
    let mut world = running(settings, 1);
    world.nodes.iter_mut().for_each(|node| (node.beacon.block_ms, node.beacon.caches) = (Some(4_400), true));
    world.run_until_slot(FIRST + 1);
    assert_eq!(world.vote_in(FIRST).map(|vote| vote.target.root), Some(block_root(Slot(FIRST - 1), 0)));
    assert_eq!(world.decided_in(0, attesting(FIRST)), Some(7), "it is the first round that begins after 6 s");
}
