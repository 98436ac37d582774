//! Agreeing on what the nodes' preferences have in common.

use std::sync::Arc;

use duty::priority::{BUILDER, CommonPriorities, PROPOSALS, PeerPriorities, SignedPriorities, Topic, score};
use duty::{Content, Duty, DutyKind, EngineEvent, Fetch, Reason, Value};
use eth::Slot;
use qbft::{Kind, PeerIndex};
use sim::world::beacon::value;
use sim::world::fake::hash;
use sim::world::leader;

use crate::node::{Node, settings};

/// Duties that the nodes 0 and 1 lead in the first round.
const OWN: Duty = Duty::new(Slot(10), DutyKind::InfoSync);
const OF_A_PEER: Duty = Duty::new(Slot(11), DutyKind::InfoSync);

/// What nodes have in common that take these kinds of blocks, with a threshold of three.
fn common(duty: Duty, nodes: &[&[&str]]) -> CommonPriorities {
    let of_node = |(node, proposals): (usize, &&[&str])| PeerPriorities {
        peer_id: node.to_string(),
        duty,
        topics: vec![Topic {
            topic: PROPOSALS.to_owned(),
            priorities: proposals.iter().map(|proposal| (*proposal).to_owned()).collect(),
        }],
    };
    let preferences: Vec<PeerPriorities> = nodes.iter().enumerate().map(of_node).collect();
    let topics = score(&preferences, 3, |topic| hash(&[topic.as_bytes()])).expect("sound preferences");
    let sign = |preferences| SignedPriorities { preferences, signature: Vec::new() };
    CommonPriorities { reports: preferences.into_iter().map(sign).collect(), topics }
}

fn agreed_on(common: CommonPriorities) -> Value {
    value(Content::Priorities(Arc::new(common)))
}

const ALIKE: [&[&str]; 4] = [&["full"]; 4];

#[test]
fn the_leader_proposes_what_it_has_received() {
    assert_eq!((leader(OWN, 1, 4), leader(OF_A_PEER, 1, 4)), (0, 1));
    let mut node = Node::before(10);
    let begun = node.at(10, 500);
    assert!(begun.fetched().iter().all(|(duty, _)| duty.kind != DutyKind::InfoSync), "the node begins it");
    let own = agreed_on(common(OWN, &ALIKE));
    let said = node.fetched(OWN, &own).said(OWN);
    assert!(said.contains(&(Kind::PrePrepare, Some(own.hash))), "{said:?}");
    assert!(said.contains(&(Kind::Prepare, Some(own.hash))), "{said:?}");
}

/// Nodes may have received priorities from different peers. What matters is whether the result follows from those that the leader received.
#[test]
fn another_result_is_accepted_if_it_is_right() {
    let (own, fewer) = (common(OF_A_PEER, &ALIKE), common(OF_A_PEER, &ALIKE[..3]));
    let invented =
        CommonPriorities { topics: common(OF_A_PEER, &[[BUILDER].as_slice(); 4]).topics, ..own.clone() };
    let repeated =
        CommonPriorities { topics: [own.topics.clone(), own.topics.clone()].concat(), ..own.clone() };
    let earlier = common(OWN, &ALIKE);
    for (proposed, is_right) in [(fewer, true), (invented, false), (repeated, false), (earlier, false)] {
        let mut node = Node::before(11);
        node.at(11, 500);
        node.fetched(OF_A_PEER, &agreed_on(own.clone()));
        let proposed = agreed_on(proposed);
        let outputs = node.proposed(OF_A_PEER, 1, &proposed);
        let prepared = outputs.said(OF_A_PEER).contains(&(Kind::Prepare, Some(proposed.hash)));
        let is_refused = outputs.events().into_iter().any(|event| {
            matches!(
                event,
                EngineEvent::ValueRefused { reason: Reason::WrongPriorities, leader: PeerIndex(1), .. }
            )
        });
        assert_eq!((prepared, is_refused), (is_right, !is_right), "{outputs:?}");
    }
}

/// Rounds that ended before the peers had sent anything are not worth reporting.
#[test]
fn a_late_beginning_is_not_reported_as_timeouts() {
    let mut node = Node::before(10);
    node.at(10, 6_100);
    let begun = node.fetched(OWN, &agreed_on(common(OWN, &ALIKE[..3])));
    assert!(
        !begun.events().iter().any(|event| matches!(event, EngineEvent::RoundTimeout { .. })),
        "{begun:?}"
    );
    let later = node.at(10, 9_000);
    assert!(
        later.events().iter().any(|event| matches!(event, EngineEvent::RoundTimeout { duty: OWN, .. })),
        "{later:?}"
    );
}

/// Nodes that take no builder's block would refuse it.
#[test]
fn builders_are_queried_only_if_enough_nodes_take_their_blocks() {
    let both: &[&str] = &[BUILDER, "full"];
    for (nodes, queries_builders) in [
        (vec![both; 4], true),
        (vec![both, both, both, &["full"]], true),
        (vec![both, both, &["full"], &["full"]], false),
        // The leader takes none, and leaves out a node that does.
        (vec![both, both, &["full"]], true),
        (vec![&["full"]], true),
    ] {
        let mut node = Node::started(&settings(), (10, 6_000), |config| config.takes_builders = true);
        (0..3).for_each(|epoch| _ = node.resolve(epoch));
        node.at(11, 500);
        let common = common(OF_A_PEER, &nodes);
        let decided = node.decided(OF_A_PEER, &agreed_on(common.clone()));
        assert!(
            !decided
                .has(&EngineEvent::PrioritiesAgreed { duty: OF_A_PEER, common: Arc::new(common.clone()) })
        );
        let begun = node.fetched(OF_A_PEER, &agreed_on(common.clone()));
        assert!(begun.has(&EngineEvent::PrioritiesAgreed { duty: OF_A_PEER, common: Arc::new(common) }));
        let proposer = node.chain.proposer(Slot(12)).expect("one of ours").key;
        let reveal = duty::Signed::Randao { epoch: eth::Epoch(1) };
        node.completed(Duty::new(Slot(12), DutyKind::Randao), proposer, &reveal);
        let begun = node.at(12, 0);
        let requested = begun.fetched().into_iter().find_map(|(_, fetch)| match fetch {
            Fetch::Block { from_builders, .. } => Some(*from_builders),
            _ => None,
        });
        assert_eq!(requested, Some(queries_builders), "{nodes:?}");
    }
}
