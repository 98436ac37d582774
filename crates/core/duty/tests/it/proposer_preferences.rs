//! Tests of proposer preferences for builders: they are signed ahead of the slot, and again when a reorg changes what they depend on.

use cluster::GroupKey;
use duty::{Duty, DutyKind, EngineEvent, Output, Publication, Reason, Signed, Submission};
use eth::{
    Address, Epoch, Fork, NewerFork, ProposerPreferences, Root, SignedProposerPreferences, Slot, Spec,
};
use sim::world::chain::FEE_RECIPIENT;
use sim::world::fake::group_sign;

use crate::node::{Node, Outputs, settings, spec};

const SLOT: Slot = Slot(12);
const EARLY_DUTY: Duty = Duty::new(SLOT, DutyKind::ProposerPreferences);

/// A node of a chain of Gloas an epoch before a validator of the cluster proposes.
fn before(fork: Fork) -> (Node, GroupKey, ProposerPreferences) {
    before_on(spec(fork))
}

fn before_on(spec: Spec) -> (Node, GroupKey, ProposerPreferences) {
    let mut node = Node::started(&settings(), (2, 6_000), |config| config.spec = spec);
    (0..3).for_each(|epoch| _ = node.resolve(epoch));
    let proposer = node.chain.proposer(SLOT).expect("one proposes in every fourth slot");
    let preferences = ProposerPreferences {
        dependent_root: Root([1; 32]),
        proposal_slot: SLOT,
        validator_index: proposer.validator,
        fee_recipient: FEE_RECIPIENT,
        target_gas_limit: 60_000_000,
    };
    (node, proposer.key, preferences)
}

fn hand_in(node: &mut Node, key: &GroupKey, message: ProposerPreferences) -> Outputs {
    let signature = node.partial(0, key, Signed::ProposerPreferences(message)).signature;
    let item = SignedProposerPreferences { message, signature };
    let submitted = node.submit(Submission::ProposerPreferences(vec![item]));
    let verified = node.carry_out(&submitted);
    Outputs([submitted.0, verified.0].into_iter().flatten().collect())
}

fn published(outputs: &Outputs) -> Vec<SignedProposerPreferences> {
    let preferences = |output: &Output| match output {
        Output::Publish { duty: EARLY_DUTY, what: Publication::ProposerPreferences(items), .. } => {
            Some(items.clone())
        }
        _ => None,
    };
    outputs.0.iter().filter_map(preferences).flatten().collect()
}

#[test]
fn preferences_are_signed_ahead_and_again_after_a_reorganisation() {
    let (mut node, key, first) = before(Fork::Gloas);
    let second = ProposerPreferences { dependent_root: Root([2; 32]), ..first };
    for message in [first, second] {
        let own = hand_in(&mut node, &key, message);
        assert_eq!((own.received(), own.sent().len()), (vec![Ok(())], 1));
        let complete = node.completed(EARLY_DUTY, key, &Signed::ProposerPreferences(message));
        let signature = group_sign(&key, Signed::ProposerPreferences(message).signing_root(&node.spec));
        assert_eq!(published(&complete), [SignedProposerPreferences { message, signature }]);
    }
}

#[test]
fn preferences_for_a_slot_of_an_unknown_fork_are_refused() {
    for (epoch, expected, sent) in [(1, Err(Reason::UnknownFork), 0), (2, Ok(()), 1)] {
        let newer_fork = Some(NewerFork { epoch: Epoch(epoch), name: "izar".to_owned() });
        let (mut node, key, preferences) = before_on(Spec { newer_fork, ..spec(Fork::Heze) });
        let own = hand_in(&mut node, &key, preferences);
        assert_eq!((own.received(), own.sent().len()), (vec![expected], sent));
    }
}

#[test]
fn only_the_proposer_is_accepted_and_only_with_the_clusters_fee_recipient() {
    let (mut node, key, right) = before(Fork::Gloas);
    let elsewhere = ProposerPreferences { fee_recipient: Address([9; 20]), ..right };
    assert_eq!(hand_in(&mut node, &key, elsewhere).received(), [Err(Reason::WrongFeeRecipient)]);
    let other_slot = ProposerPreferences { proposal_slot: Slot(13), ..right };
    assert_eq!(hand_in(&mut node, &key, other_slot).received(), [Err(Reason::NotOurDuty)]);
    let (mut node, key, early) = before(Fork::Fulu);
    assert_eq!(hand_in(&mut node, &key, early).received(), [Err(Reason::NotOurDuty)], "before Gloas");
}

#[test]
fn a_proposer_without_preferences_is_reported() {
    for (is_reported, missed) in [(false, Some(Reason::ValidatorClientSilent)), (true, None)] {
        let (mut node, key, preferences) = before(Fork::Gloas);
        if is_reported {
            let complete = node.completed(EARLY_DUTY, key, &Signed::ProposerPreferences(preferences));
            assert_eq!(published(&complete).len(), 1);
            node.step(duty::Input::Published {
                duty: EARLY_DUTY,
                assignments: vec![key.into()],
                accepted: true,
            });
        }
        let (begin, end) = (node.time(12, 0), node.time(15, 0));
        node.wake_through(begin);
        let over = node.wake_through(end);
        assert!(over.has(&EngineEvent::Expected { duty: EARLY_DUTY, key }));
        assert_eq!(over.reported(EARLY_DUTY), [(key, missed)].into());
    }
}

#[test]
fn preferences_of_a_past_slot_are_dropped_without_an_error() {
    let (mut node, key, preferences) = before(Fork::Gloas);
    node.wake_through(node.time(14, 0));
    let late = hand_in(&mut node, &key, preferences);
    assert_eq!((late.received(), late.sent().len()), (vec![Ok(())], 0));
}
