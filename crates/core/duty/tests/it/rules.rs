//! Other rules of consensus than Charon's: votes without their values, shorter rounds, another order of leaders.

use duty::{ConsensusRules, Duty, DutyFault, EngineEvent, Input, Output, Reason, Value};
use qbft::{Hash, Kind, LeaderOrder, PeerIndex};
use sim::world::{Settings, World, attesting, leader};

use crate::node::{Node, Outputs, said, settings};

/// Its first round is led by peer 1.
const SLOT: u64 = 10;

fn when_due(rules: ConsensusRules) -> (Node, Duty, Value) {
    let mut node = Node::started(&settings(), (SLOT - 1, 6_000), |config| config.rules = rules);
    node.resolve(1);
    node.at(SLOT, 4_000);
    let value = node.vote(SLOT, 0);
    (node, attesting(SLOT), value)
}

/// All peers send a COMMIT without the value.
fn committed(node: &mut Node, duty: Duty, hash: Hash) -> Outputs {
    Outputs(
        (1..4).flat_map(|peer| node.receive(duty, said(Kind::Commit, peer, 1, Some(hash)), &[]).0).collect(),
    )
}

#[test]
fn a_decision_waits_for_its_value_and_names_the_peers_that_voted_for_it() {
    let (mut node, duty, value) = when_due(ConsensusRules::FAST);
    let senders = [1, 2, 3].map(PeerIndex).to_vec();
    senders.iter().for_each(|peer| _ = node.step(Input::Connected(*peer)));
    assert!(committed(&mut node, duty, value.hash).permits().is_empty());
    let searched = node.wake_through(node.time(SLOT, 6_000));
    assert!(searched.has(&EngineEvent::ValueMissing { duty, value: value.hash, senders }), "{searched:?}");
    let other = node.vote(SLOT, 1);
    assert!(
        node.proposed(duty, 1, &other).permits().is_empty()
            && node.fetched(duty, &other).permits().is_empty()
    );
    assert_eq!(node.proposed(duty, 1, &value).permits().len(), 1);
    assert!(node.proposed(duty, 1, &value).permits().is_empty(), "it is requested once");
}

#[test]
fn the_value_of_the_local_beacon_node_serves_if_it_has_the_decided_hash() {
    let (mut node, duty, value) = when_due(ConsensusRules::FAST);
    committed(&mut node, duty, value.hash);
    assert_eq!(node.fetched(duty, &value).permits().len(), 1, "after the decision");
    let (mut node, duty, value) = when_due(ConsensusRules::FAST);
    node.fetched(duty, &value);
    assert_eq!(committed(&mut node, duty, value.hash).permits().len(), 1, "before the decision");
}

#[test]
fn a_duty_whose_value_never_arrives_is_missed() {
    let (mut node, duty, value) = when_due(ConsensusRules::FAST);
    committed(&mut node, duty, value.hash);
    let over = node.wake_through(node.time(SLOT + 10, 0));
    assert_eq!(over.reported(duty).into_values().collect::<Vec<_>>(), [Some(Reason::Undecided); 2]);
}

#[test]
fn a_proposal_is_validated_only_when_its_value_has_arrived() {
    let (mut node, duty, value) = when_due(ConsensusRules::FAST);
    let proposed = node.receive(duty, said(Kind::PrePrepare, 1, 1, Some(value.hash)), &[]);
    assert!(proposed.consulted().is_empty() && proposed.said(duty).is_empty(), "{proposed:?}");
    let fetched = node.fetched(duty, &value);
    assert_eq!(node.carry_out(&fetched).said(duty), [(Kind::Prepare, Some(value.hash))]);
}

#[test]
fn by_charons_rules_a_vote_without_its_value_does_not_count() {
    let (mut node, duty, value) = when_due(ConsensusRules::CHARON);
    assert!(committed(&mut node, duty, value.hash).0.is_empty());
}

#[test]
fn a_peer_cannot_name_missing_values_without_end() {
    let (mut node, duty, _) = when_due(ConsensusRules::FAST);
    let fault = EngineEvent::Fault { peer: PeerIndex(2), duty, why: DutyFault::TooManyValues };
    let mut is_refused = |round: u8| {
        node.receive(duty, said(Kind::Prepare, 2, round.into(), Some(Hash([round; 32]))), &[]).has(&fault)
    };
    assert_eq!((1..20).find(|round| is_refused(*round)), Some(9), "two for each peer of the cluster");
}

#[test]
fn rounds_and_leaders_follow_the_rules() {
    let rules = ConsensusRules {
        round_ms: 300,
        leaders: LeaderOrder::Rotating { offset: 2 },
        ..ConsensusRules::CHARON
    };
    let (mut node, duty, _) = when_due(rules);
    let timed_out = |output: &Output| match output {
        Output::Event(EngineEvent::RoundTimeout { duty: of, leader, .. }) if *of == duty => {
            Some(usize::from(leader.0))
        }
        _ => None,
    };
    let outputs =
        node.wake_until(node.time(SLOT + 1, 0), |output| timed_out(output).is_some()).expect("a round ends");
    assert_eq!(node.now, node.time(SLOT, 4_000 + 300), "attestations are due after 33.33 % of the slot");
    assert_eq!(outputs.0.iter().find_map(timed_out), Some((leader(duty, 1, 4) + 2) % 4));
}

/// With four nodes the rules for values weaken after two rounds and two seconds.
#[test]
fn shorter_rounds_do_not_weaken_the_rules_for_values_sooner() {
    for (round_ms, round, is_accepted) in
        [(1_000, 2, false), (1_000, 4, true), (300, 7, false), (300, 9, true)]
    {
        let (mut node, duty, own) = when_due(ConsensusRules { round_ms, ..ConsensusRules::CHARON });
        node.fetched(duty, &own);
        let duty::Content::Attester(set) = &own.content else { panic!("attestations") };
        let one = set.iter().take(1).map(|(key, datum)| (*key, datum.clone()));
        let omitting = sim::world::beacon::value(duty::Content::Attester(one.collect()));
        // An honest peer has accepted the value.
        (1..4).for_each(|peer| {
            _ = node.receive(
                duty,
                said(Kind::Prepare, peer, 20 + u64::from(peer), Some(omitting.hash)),
                &[&omitting],
            )
        });
        let consulted = node.proposed(duty, round, &omitting).consulted().len();
        assert_eq!(consulted == 1, is_accepted, "round {round} of {round_ms} ms");
    }
}

#[test]
fn a_cluster_does_its_duties_by_other_rules_with_a_node_dead() {
    let rules = ConsensusRules {
        round_ms: 300,
        leaders: LeaderOrder::Rotating { offset: 1 },
        ..ConsensusRules::FAST
    };
    let mut world = World::new(Settings { rules, ..Settings::default() });
    world.crash(3);
    world.run_until_slot(18);
    world.assert_nothing_missed(8..16);
}
