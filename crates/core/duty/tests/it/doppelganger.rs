//! The doppelganger check: a node whose keys were split signs nothing slashable until no other client attests with them.

use std::collections::BTreeSet;
use std::sync::Arc;

use duty::{
    Content, DoppelgangerEnd, Duty, DutyKind, EngineEvent, Input, Marker, OpenDuty, Output, PartialSet,
    Reason,
};
use eth::{Epoch, Root, Slot};
use qbft::PeerIndex;
use sim::world::beacon::{FEE_RECIPIENT, value};
use sim::world::{Settings, SplitKeys, World, attesting, proposing};

use crate::node::{Node, Outputs, data, settings, vote_of};

/// A node that started in epoch 1 and demands two quiet epochs.
fn checking() -> Node {
    let mut node = Node::started(&settings(), (9, 6_000), |config| config.doppelganger_epochs = 2);
    (1..3).for_each(|epoch| _ = node.resolve(epoch));
    node
}

/// The codes with which the node refuses to sign the slot's decided attestations. Empty if it requests a permit.
fn rejections(node: &mut Node, slot: u64) -> BTreeSet<&'static str> {
    node.at(slot, 4_000);
    node.resolve(slot / 8);
    let decided = node.decided(attesting(slot), &node.vote(slot, 0));
    let code = |event: &EngineEvent| match event {
        EngineEvent::SigningRefused { rejection, .. } => Some(rejection.code()),
        _ => None,
    };
    let codes: BTreeSet<_> = decided.events().into_iter().filter_map(code).collect();
    assert_eq!(codes.is_empty(), decided.permits().len() == 1, "{decided:?}");
    codes
}

/// Waits for the epoch's liveness request, and responds that all validators have attested, or that none has.
fn report(node: &mut Node, epoch: u64, have_attested: Option<bool>) -> Outputs {
    let is_request = |output: &Output| matches!(output, Output::CheckLiveness(of) if *of == Epoch(epoch));
    node.wake_until(node.time(100, 0), is_request).expect("the liveness is requested");
    assert_eq!(node.now, node.time(8 * epoch + 9, 0), "when the first slot of the next epoch is over");
    let all =
        || sim::world::fake::keys(settings().validators).filter(|_| have_attested == Some(true)).collect();
    node.step(Input::Liveness { epoch: Epoch(epoch), live: have_attested.map(|_| all()) })
}

fn deletes_marker(outputs: &Outputs) -> bool {
    outputs.0.iter().any(|output| matches!(output, Output::DeleteMarker(Marker::Doppelganger)))
}

#[test]
fn the_node_signs_when_two_epochs_were_quiet() {
    let mut node = checking();
    assert_eq!(rejections(&mut node, 10), ["keys_watched"].into());
    assert!(!deletes_marker(&report(&mut node, 2, Some(false))));
    assert_eq!(rejections(&mut node, 26), ["keys_watched"].into());
    assert!(node.engine.is_checking_for_doppelgangers());
    let ended = report(&mut node, 3, Some(false));
    assert!(
        deletes_marker(&ended) && ended.has(&EngineEvent::DoppelgangerCheckEnded(DoppelgangerEnd::Quiet))
    );
    assert!(!node.engine.is_checking_for_doppelgangers());
    assert_eq!(rejections(&mut node, 34), [].into());
}

#[test]
fn the_node_keeps_still_while_another_client_attests() {
    let mut node = checking();
    report(&mut node, 2, Some(false));
    let found = report(&mut node, 3, Some(true));
    let is_named = |event: &EngineEvent| {
        matches!(event, EngineEvent::DoppelgangerFound { epoch: Epoch(3), epochs: 2, .. })
    };
    assert!(found.events().into_iter().any(is_named) && !deletes_marker(&found), "{found:?}");
    assert_eq!(rejections(&mut node, 34), ["signed_elsewhere"].into());
    assert!(!deletes_marker(&report(&mut node, 4, Some(false))), "the quiet epoch before does not count");
    assert!(deletes_marker(&report(&mut node, 5, Some(false))));
    assert_eq!(rejections(&mut node, 50), [].into());
}

#[test]
fn an_epoch_without_a_response_is_not_quiet_and_a_response_without_a_request_does_not_count() {
    let mut node = checking();
    for _ in 0..2 {
        assert!(!deletes_marker(&node.step(Input::Liveness { epoch: Epoch(2), live: Some([].into()) })));
    }
    report(&mut node, 2, Some(false));
    for epoch in [2, 3].map(Epoch) {
        assert!(!deletes_marker(&node.step(Input::Liveness { epoch, live: Some([].into()) })));
    }
    report(&mut node, 3, None);
    assert!(!deletes_marker(&report(&mut node, 4, Some(false))));
    assert!(deletes_marker(&report(&mut node, 5, Some(false))));
}

#[test]
fn the_check_ends_when_more_peers_sign_than_may_be_byzantine() {
    let mut node = checking();
    let mut signs = |peer, kind| {
        let set = PartialSet { duty: Duty::new(Slot(9), kind), partials: [].into() };
        deletes_marker(&node.step(Input::Partials { from: PeerIndex(peer), set }))
    };
    assert!(!signs(1, DutyKind::Attester) && !signs(1, DutyKind::Attester), "one peer");
    assert!(!signs(2, DutyKind::Randao), "a node signs that during its own check");
    assert!(!signs(0, DutyKind::Attester) && !signs(4, DutyKind::Attester), "neither is a peer");
    assert!(signs(2, DutyKind::Attester));
    assert_eq!(rejections(&mut node, 10), [].into());
}

/// The node needs the decision to distinguish the cluster's block from one signed by the other client.
#[test]
fn a_block_that_is_not_signed_stays_open_with_its_decision() {
    let (mut node, duty) = (checking(), proposing(12));
    node.at(12, 0);
    let key = node.chain.proposer(duty.slot).expect("one proposes in every fourth slot").key;
    let open = |node: &Node| node.engine.open_duties().into_iter().find(|open| open.duty == duty);
    assert_eq!(open(&node), Some(OpenDuty { duty, keys: [key].into(), decided_block: None }));
    let proposal = Arc::new(node.chain.block(duty.slot, Default::default(), Root::ZERO, FEE_RECIPIENT));
    let decided_block = Some(proposal.block_root());
    assert!(node.decided(duty, &value(Content::Proposer { key, proposal })).permits().is_empty());
    assert_eq!(open(&node), Some(OpenDuty { duty, keys: [key].into(), decided_block }));
    node.step(Input::Published { duty, assignments: vec![key.into()], accepted: true });
    assert_eq!(open(&node), None);
}

#[test]
fn a_cluster_takes_over_from_the_previous_client_and_checks_only_once() {
    let split_keys = Some(SplitKeys { quiet_epochs: 2, other_client_until: Some(Epoch(1)) });
    let mut world = World::new(Settings { split_keys, ..Settings::default() });
    world.run_until_slot(33);
    assert!((0..4).all(|node| world.checks.releases(node) == 0));
    assert!(world.nodes[0].rejections.iter().any(|(_, _, reason)| *reason == Reason::LedgerRefused));
    world.run_until_slot(34);
    world.crash(0);
    world.start(0);
    assert!(!world.nodes[0].engine.as_ref().expect("it runs").is_checking_for_doppelgangers());
    world.run_until_slot(36);
    assert!((33..36).all(|slot| !world.checks.published_assignments(attesting(slot)).is_empty()));
}

/// The world's beacon nodes count all of these as signs of life.
#[test]
fn the_clusters_own_messages_do_not_prolong_the_check_and_no_client_is_blamed_for_them() {
    use DutyKind::{Aggregator, PayloadAttestation, SyncContribution, SyncMessage};
    let split_keys = Some(SplitKeys { quiet_epochs: 2, other_client_until: None });
    let mut world = World::new(Settings { split_keys, gloas_from: Some(0), ..Settings::default() });
    world.run_until_slot(36);
    let is_published =
        |slot, kind| !world.checks.published_assignments(Duty::new(Slot(slot), kind)).is_empty();
    for kind in [DutyKind::Attester, Aggregator, SyncMessage, SyncContribution, PayloadAttestation] {
        assert!(!(0..24).any(|slot| is_published(slot, kind)), "{kind:?} during the check");
        assert!((25..36).any(|slot| is_published(slot, kind)), "{kind:?} after it");
    }
    let mut watched = BTreeSet::new();
    for (_, event) in &world.nodes[0].events {
        let EngineEvent::Over(report) = event else { continue };
        if matches!(report.duty.kind, Aggregator | SyncMessage | SyncContribution | PayloadAttestation) {
            assert_ne!(report.missed, Some(Reason::ValidatorClientSilent), "{report:?}");
        }
        if report.rejection.as_ref().is_some_and(|rejection| rejection.code() == "keys_watched") {
            watched.insert(report.duty.kind);
        }
    }
    assert!(watched.contains(&SyncMessage) && watched.contains(&PayloadAttestation), "{watched:?}");
}

fn restored() -> Node {
    let mut node = checking();
    node.engine = node.engine.restored(true);
    node
}

/// The peer attests in the slot, with its share of the node's lock or with another one. The outputs include those of the workers.
fn attests(node: &mut Node, peer: u8, slot: u64, has_same_shares: bool) -> Outputs {
    let duty = node.chain.attesters(Slot(slot))[0];
    let (key, signed) = (cluster::GroupKey(duty.pubkey), vote_of(data(&node.vote(slot, 0)), &duty));
    let mut partial = node.partial(peer, &key, signed.clone());
    if !has_same_shares {
        partial.signature = node.partial(0, &key, signed).signature;
    }
    let set = PartialSet::single(attesting(slot), key, partial);
    let mut outputs = node.step(Input::Partials { from: PeerIndex(peer), set });
    outputs.0.extend(node.carry_out(&outputs).0);
    outputs
}

#[test]
fn a_restored_node_signs_the_duty_that_a_threshold_of_peers_signs_with_its_shares() {
    let mut node = restored();
    node.at(10, 4_000);
    let decided = node.decided(attesting(10), &node.vote(10, 0));
    let is_rejection = |event: &EngineEvent| matches!(event, EngineEvent::SigningRefused { .. });
    assert!(decided.permits().is_empty() && !decided.events().into_iter().any(is_rejection));
    for peer in [1, 2] {
        assert!(!deletes_marker(&attests(&mut node, peer, 10, true)), "these may have expired shares too");
    }
    let ended = attests(&mut node, 3, 10, true);
    assert!(deletes_marker(&ended) && ended.permits().len() == 1, "{ended:?}");
}

#[test]
fn a_peer_that_has_promised_to_stop_does_not_end_the_wait() {
    let mut node = restored();
    node.at(10, 4_000);
    node.step(Input::DoubtedPeers([PeerIndex(2)].into()));
    for peer in 1..4 {
        assert!(!deletes_marker(&attests(&mut node, peer, 10, true)));
    }
    node.step(Input::DoubtedPeers([].into()));
    node.at(11, 4_000);
    assert!(deletes_marker(&attests(&mut node, 1, 11, true)));
}

#[test]
fn a_restored_node_never_signs_beside_new_key_shares() {
    let mut node = restored();
    node.at(10, 4_000);
    for peer in 1..4 {
        assert!(!deletes_marker(&attests(&mut node, peer, 10, false)));
        assert_eq!(attests(&mut node, peer, 10, true).verifications(), 0, "once a slot");
    }
    (2..5).for_each(|epoch| assert!(!deletes_marker(&report(&mut node, epoch, Some(true)))));
    node.at(42, 4_000);
    node.resolve(5);
    assert!(node.decided(attesting(42), &node.vote(42, 0)).permits().is_empty());
}

#[test]
fn a_node_gives_no_sign_of_life_that_it_would_take_for_another_signer() {
    for (mut node, reason) in [(restored(), Reason::LedgerUnwitnessed), (checking(), Reason::LedgerRefused)] {
        node.at(10, 4_000);
        let member = node.chain.sync_members(Epoch(1)).remove(0);
        let (slot, block, validator) = (Slot(10), Root([1; 32]), member.validator);
        let signed = duty::Signed::SyncMessage { slot, block, validator };
        let signature = node.partial(0, &member.key, signed).signature;
        let message = eth::SyncCommitteeMessage {
            slot,
            beacon_block_root: block,
            validator_index: validator,
            signature,
        };
        let outputs = node.submit(duty::Submission::SyncMessages(vec![message]));
        assert_eq!(outputs.received(), [Err(reason)]);
    }
}

#[test]
fn signatures_of_different_epochs_do_not_add_up_and_a_quiet_chain_ends_the_wait() {
    let mut node = restored();
    for (peer, slot) in [(1, 10), (2, 10), (3, 17)] {
        node.at(slot, 4_000);
        let outputs = attests(&mut node, peer, slot, true);
        assert!(outputs.verifications() == 1 && !deletes_marker(&outputs));
    }
    assert!(!deletes_marker(&report(&mut node, 2, Some(false))));
    assert!(deletes_marker(&report(&mut node, 3, Some(false))));
    assert_eq!(rejections(&mut node, 34), [].into());
}
