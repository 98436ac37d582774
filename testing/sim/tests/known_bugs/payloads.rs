//! Duties of Gloas, where payloads travel apart from their blocks.

use std::collections::BTreeSet;

use duty::{Duty, DutyKind, EngineEvent, Signed, Submission};
use eth::{Epoch, PayloadSignature, Root, Slot};
use sim::world::beacon::SeenBlock;
use sim::world::client::{Client, ClientAction};
use sim::world::{Settings, World, of_kind};

/// The first slot of Gloas.
const FIRST: u64 = 8;

fn world() -> World {
    World::new(Settings {
        forks: "gloas@1,heze@2".parse().expect("a schedule"),
        sync_members: 0,
        ..Settings::default()
    })
}

/// A world in which all beacon nodes have seen the same of the block of slot 11.
fn seeing(seen: SeenBlock) -> (World, Duty) {
    let mut world = world();
    world.run_until_slot(11);
    world.nodes.iter_mut().for_each(|node| node.beacon.seen = seen);
    world.run_until_slot(13);
    (world, of_kind(11, DutyKind::Attester))
}

#[test]
pub(crate) fn a_vote_for_an_older_block_reports_its_payload() {
    let (world, voting) = seeing(SeenBlock::Missing);
    for node in 0..4 {
        assert_eq!(world.decided_in(node, voting), Some(1), "the block before has its payload");
    }
}

#[test]
pub(crate) fn no_vote_says_that_the_payload_of_its_own_slot_was_there() {
    let (world, voting) = seeing(SeenBlock::TooEarly);
    for node in 0..4 {
        assert!(!world.has_signed(node, voting), "the network rejects such a vote");
    }
}

#[test]
pub(crate) fn the_first_payloads_of_the_fork_get_votes() {
    let mut world = world();
    world.run_until_slot(12);
    world.assert_no_vote_missed(FIRST..10);
}

#[test]
pub(crate) fn a_reorganisation_changes_who_votes_on_payloads() {
    let mut world = world();
    // The duties of epoch 2 are known since epoch 1 began.
    world.run_until(world.at(14, 0));
    world.chain.reorganise(Epoch(2), 1);
    world.run_until_slot(24);
    world.assert_no_vote_missed(16..22);
}

#[test]
pub(crate) fn preferences_are_signed_anew_after_a_reorganisation() {
    let mut world = world();
    let preferring = of_kind(16, DutyKind::ProposerPreferences);
    world.run_until(world.at(14, 6_000));
    // The proposer stays, and only the block changes on which it depends.
    world.chain.reorganise(Epoch(3), u64::from(world.settings.validators));
    world.run_until_slot(18);
    for node in &world.nodes {
        let sets = node.sent_partials.iter().filter(|(_, set)| set.duty == preferring);
        let signed = sets.flat_map(|(_, set)| set.partials.values().map(|partial| &partial.signed));
        let roots = signed.filter_map(|signed| match signed {
            Signed::ProposerPreferences(preferences) => Some(preferences.dependent_root),
            _ => None,
        });
        assert_eq!(roots.collect::<BTreeSet<Root>>().len(), 2, "builders ignore those for the old block");
    }
}

#[test]
pub(crate) fn the_first_proposers_of_the_fork_have_preferences() {
    let mut world = world();
    world.run_until_slot(11);
    world.assert_nothing_missed(FIRST..FIRST + 1);
}

#[test]
pub(crate) fn only_the_decided_payload_is_signed() {
    let mut world = world();
    world.run_until(world.at(11, 6_000));
    world.nodes[0].client = Client::Absent;
    let (slot, root) = (Slot(12), Root([9; 32]));
    world.run_until(world.at(slot.0, 2_000));
    let proposer = world.chain.proposer(slot).expect("it is the cluster's turn");
    let signing_root = Signed::Payload { slot, root }.signing_root(&world.spec);
    let signature = world.client_signs(0, &proposer.key, signing_root);
    let other = Submission::Payload(PayloadSignature { slot, root, signature });
    world.hand_in(0, ClientAction::Payload(slot), other);
    world.run_until_slot(13);
    let signing = of_kind(slot.0, DutyKind::Payload);
    assert!(!world.has_signed(0, signing), "the cluster has decided another payload");
    assert!(world.has_signed(1, signing));
}

#[test]
pub(crate) fn votes_are_due_earlier_since_the_fork() {
    let mut world = World::new(Settings {
        forks: "gloas@1,heze@2".parse().expect("a schedule"),
        sync_members: 0,
        head_ms: None,
        ..Settings::default()
    });
    world.run_until_slot(11);
    let begun = |slot| {
        let voting = of_kind(slot, DutyKind::Attester);
        let at = world.when(0, |event| matches!(event, EngineEvent::Started(duty) if *duty == voting));
        at.map(|at| at.0 - world.at(slot, 0).0)
    };
    assert_eq!(begun(FIRST - 1), Some(4_000_000_000));
    assert_eq!(begun(FIRST), Some(3_000_000_000), "a quarter of the slot");
}
