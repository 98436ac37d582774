//! Which value a node follows when the signatures of its peers fit several, for every kind that is agreed on and signed.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::GroupKey;
use duty::{Content, DutyKind, Value};
use eth::Fork;
use qbft::Hash;
use sim::world::beacon::value;

use crate::samples::{SLOT, Sample, agreed_kinds};
use crate::scene::Scene;

const LIAR: u8 = 3;

fn followed_kinds() -> impl Iterator<Item = (Fork, DutyKind)> {
    agreed_kinds().filter(|(_, kind)| kind.is_signed())
}

/// The value without its first validator. None where it has only one.
fn part_of(whole: &Value) -> Option<Value> {
    fn rest<T: Clone>(set: &BTreeMap<GroupKey, T>) -> BTreeMap<GroupKey, T> {
        set.iter().skip(1).map(|(key, item)| (*key, item.clone())).collect()
    }
    Some(value(match &whole.content {
        Content::Attester(set) => Content::Attester(rest(set).into()),
        Content::Aggregator(set) => Content::Aggregator(Arc::new(rest(set))),
        Content::SyncContribution(set) => Content::SyncContribution(Arc::new(rest(set))),
        Content::PayloadAttestation(votes) => Content::PayloadAttestation(Arc::new(rest(votes))),
        Content::Proposer { .. } | Content::Priorities(_) => return None,
    }))
}

/// Returns two values that require exactly the same signatures as `value`, like a different encoding or a block with different blobs. One
/// hash sorts before the value's, and one after.
fn twins_of(value: &Value) -> [Value; 2] {
    [0, 0xff].map(|byte| {
        let mut hash = Hash([byte; 32]);
        hash.0[31] = 1;
        Value { hash, ..value.clone() }
    })
}

/// What the node decides within a quarter of a second after two peers have signed the sample.
fn follows(scene: &mut Scene, sample: &Sample) -> Option<Hash> {
    scene.peers_sign(&[1, 2], sample.duty, &sample.signed);
    scene.wait(250);
    scene.decision(sample.duty)
}

#[test]
fn no_value_that_a_liar_names_keeps_a_node_from_following_what_it_has_accepted() {
    for (fork, kind) in followed_kinds() {
        let (mut scene, sample) = Scene::when_due(fork, SLOT, kind);
        scene.with(|node| node.proposed(sample.duty, 1, sample.value()));
        for lie in twins_of(sample.value()).into_iter().chain(part_of(sample.value())) {
            scene.commits(LIAR, sample.duty, &lie);
        }
        assert_eq!(follows(&mut scene, &sample), Some(sample.value().hash), "{fork} {kind}");
    }
}

#[test]
fn a_node_that_missed_the_proposal_follows_the_value_that_more_peers_stand_for_than_may_lie() {
    for (fork, kind) in followed_kinds() {
        let (scene, whole) = Scene::when_due(fork, SLOT, kind);
        let mut cases: Vec<_> = twins_of(whole.value()).map(|twin| (whole.clone(), twin)).into();
        if let Some(part) = part_of(whole.value()) {
            cases.push((whole.with_value(&scene.node, part.clone()), whole.value().clone()));
            cases.push((whole.clone(), part));
        }
        for (decided, lie) in cases {
            let (mut scene, _) = Scene::when_due(fork, SLOT, kind);
            // It is one peer, however often it says so.
            (0..2).for_each(|_| scene.commits(LIAR, decided.duty, &lie));
            [1, 2].into_iter().for_each(|peer| scene.commits(peer, decided.duty, decided.value()));
            assert_eq!(follows(&mut scene, &decided), Some(decided.value().hash), "{fork} {kind}");
        }
    }
}

#[test]
fn of_two_values_that_one_peer_each_stands_for_neither_is_followed() {
    for (fork, kind) in followed_kinds() {
        let (mut scene, sample) = Scene::when_due(fork, SLOT, kind);
        let [twin, _] = twins_of(sample.value());
        scene.commits(LIAR, sample.duty, &twin);
        scene.commits(1, sample.duty, sample.value());
        assert_eq!(follows(&mut scene, &sample), None, "{fork} {kind}");
    }
}

/// Clients may sign for their validators one after the other.
#[test]
fn a_liar_cannot_pass_off_the_part_that_is_signed_so_far_as_the_decision() {
    for (fork, kind) in followed_kinds() {
        for supporters in [&[1][..], &[1, 2]] {
            let (mut scene, whole) = Scene::when_due(fork, SLOT, kind);
            let Some(part) = part_of(whole.value()) else { continue };
            let part = whole.with_value(&scene.node, part);
            scene.commits(LIAR, whole.duty, part.value());
            supporters.iter().for_each(|peer| scene.commits(*peer, whole.duty, whole.value()));
            assert_eq!(follows(&mut scene, &part), None, "{fork} {kind}");
            assert_eq!(follows(&mut scene, &whole), Some(whole.value().hash), "{fork} {kind}");
        }
    }
}
