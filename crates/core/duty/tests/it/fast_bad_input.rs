//! Peers that misuse the fast protocol are named, and cost no more than docs/protocol/fast-protocol.md says.

use duty::{Duty, DutyFault, DutyKind, EngineEvent, PeerMessage, Reason, To};
use eth::{Fork, LocalForks};
use qbft::{Hash, Kind, Message};
use sim::byzantine::Liar;
use sim::world::{Settings, World, attesting, index, leader, of_kind, proposing};

use crate::homes::{completed_ms, fast_node, homes, running, send};
use crate::node::said;

const LIAR: usize = 0;

/// The slots of the liar. It leads the first round of one block and one attestation in them.
const SLOTS: std::ops::Range<u64> = 2..6;

fn with_liar(liar: Liar, forks: LocalForks) -> World {
    let mut world = running(Settings { forks, sync_members: 1, ..homes(4) }, 0);
    world.make_liar(LIAR, liar);
    world.run_until_slot(SLOTS.end + 1);
    world
}

fn led_by_liar() -> Duty {
    SLOTS.map(proposing).find(|duty| leader(*duty, 1, 4) == LIAR).expect("each node leads in turn")
}

#[test]
fn false_skips_statuses_and_requests_cost_no_duty_and_no_round_of_an_attestation() {
    for liar in [Liar::Skipper, Liar::FalseStatus, Liar::RequestFlooder] {
        let world = with_liar(liar, LocalForks::HEZE);
        for slot in SLOTS {
            assert_eq!(world.decided_in(1, attesting(slot)), Some(1), "{liar:?}");
            assert!(
                world.is_on_chain(proposing(slot)) && completed_ms(&world, 1, proposing(slot)) <= 1_000,
                "{liar:?}"
            );
            assert_eq!(
                world.checks.published_assignments(of_kind(slot, DutyKind::SyncMessage)).len(),
                1,
                "{liar:?}"
            );
        }
    }
}

#[test]
fn a_peer_that_floods_requests_gets_three_copies_and_is_named_once_for_a_value() {
    let world = with_liar(Liar::RequestFlooder, LocalForks::HEZE);
    let copies = world.nodes[1].messages.iter().filter(|(to, message)| {
        *to == To::Peer(index(LIAR))
            && matches!(message, PeerMessage::Value { duty, .. } if *duty == proposing(2))
    });
    assert_eq!(copies.count(), 3);
    let named =
        EngineEvent::Fault { peer: index(LIAR), duty: proposing(2), why: DutyFault::TooManyValueRequests };
    assert_eq!(world.nodes[1].events.iter().filter(|(_, event)| *event == named).count(), 1);
}

#[test]
fn a_leader_that_withholds_its_block_is_named_and_loses_its_round() {
    let (world, duty) = (with_liar(Liar::Withholder, LocalForks::HEZE), led_by_liar());
    assert_eq!(world.builder_of(duty.slot), Some(leader(duty, 2, 4)));
    assert!(completed_ms(&world, 1, duty) <= 1_000, "{} ms", completed_ms(&world, 1, duty));
    assert_eq!(SLOTS.map(|slot| world.decided_in(1, attesting(slot))).collect::<Vec<_>>(), [Some(1); 4]);
    let is_named = |event: &EngineEvent| match event {
        EngineEvent::ValueMissing { duty: of, senders, .. } => *of == duty && *senders == [index(LIAR)],
        _ => false,
    };
    assert!((1..4).all(|node| world.when(node, is_named).is_some()));
}

#[test]
fn a_payload_that_pays_the_leader_is_not_signed_and_its_sender_is_named() {
    let (world, stolen) = (with_liar(Liar::FalsePayload, LocalForks::HEZE), led_by_liar().slot.0);
    for slot in SLOTS {
        let payload = of_kind(slot, DutyKind::Payload);
        assert!((1..4).all(|node| world.has_signed(node, payload) == (slot != stolen)), "slot {slot}");
    }
    assert!(world.faults(1).contains(&(index(LIAR), DutyFault::WrongPayload)));
    assert!(world.nodes[1].rejections.iter().any(|(_, _, reason)| *reason == Reason::LeaderDidNotPublish));
}

#[test]
fn a_peer_that_poses_as_old_to_some_is_named_by_these_and_delays_a_split_slot_by_at_most_five_seconds() {
    for liar in [Liar::OldImpostor, Liar::OnlyLeader] {
        let mut world = running(Settings { propose_every: 0, ..homes(4) }, 0);
        world.make_liar(LIAR, liar);
        (0..4).for_each(|node| world.nodes[node].beacon.block_ms = Some([3_900, 4_300][node / 2]));
        world.run_until_slot(SLOTS.end + 1);
        for slot in SLOTS {
            let done_ms = completed_ms(&world, 1, attesting(slot));
            assert!(
                done_ms <= 4_300 + if liar == Liar::OldImpostor { 5_000 } else { 1_000 },
                "{liar:?}: {done_ms} ms into slot {slot}"
            );
        }
        let names_liar = |event: &EngineEvent| matches!(event, EngineEvent::Protocol(protocol) if protocol.old_peers == [index(LIAR)]);
        let is_named = [1, 2].map(|node| world.when(node, names_liar).is_some());
        assert_eq!(is_named, [liar == Liar::OldImpostor, false]);
    }
}

#[test]
fn a_value_that_was_not_requested_is_not_kept() {
    let (mut node, duty) = (fast_node(Fork::Fulu, (10, 4_000)), attesting(10));
    let value = node.vote(10, 1);
    assert!(send(&mut node, 1, PeerMessage::Value { duty, value }).0.is_empty());
    assert_eq!(node.engine.holdings().values, 0);
}

#[test]
fn messages_for_distant_duties_create_no_state() {
    let mut node = fast_node(Fork::Fulu, (10, 4_000));
    let before = node.engine.holdings();
    for slot in [0, 12, u64::MAX] {
        assert!(
            send(&mut node, 1, PeerMessage::Skip { duty: attesting(slot), round: qbft::Round::FIRST.next() })
                .0
                .is_empty()
        );
    }
    assert_eq!(node.engine.holdings(), before);
}

/// Old peers would not get this node's next proposal or proof if that vote were in its justification.
#[test]
fn a_vote_with_a_missing_value_in_a_field_that_it_does_not_use_does_not_count() {
    let (mut node, duty) = (fast_node(Fork::Fulu, (10, 4_000)), attesting(10));
    let own = node.vote(10, 0);
    node.fetched(duty, &own);
    let commit = |peer| said(Kind::Commit, peer, 1, Some(own.hash));
    let stray = Message { prepared_value: Some(Hash([6; 32])), ..commit(3) };
    let permits =
        [commit(1), commit(2), stray, commit(3)].map(|vote| node.receive(duty, vote, &[]).permits().len());
    assert_eq!(permits, [0, 0, 0, 1]);
}

/// A leader that an old peer has given such a vote puts it into its justification, and other nodes do not have the stray value.
#[test]
fn another_peers_stray_hash_in_a_justification_does_not_spoil_an_honest_message() {
    let (mut node, duty) = (fast_node(Fork::Fulu, (10, 4_000)), attesting(10));
    let (own, other) = (node.vote(10, 0), node.vote(10, 1));
    node.fetched(duty, &own);
    let commit = |peer| said(Kind::Commit, peer, 1, Some(own.hash));
    let stray = Message { prepared_value: Some(other.hash), ..commit(3) };
    let decided = |peer| Message {
        justification: vec![commit(1), commit(2), stray.clone()],
        ..said(Kind::Decided, peer, 1, Some(own.hash))
    };
    assert!(
        node.receive(duty, decided(3), &[&other]).permits().is_empty(),
        "its signer is not heard, even with the value"
    );
    let (mut node, duty) = (fast_node(Fork::Fulu, (10, 4_000)), attesting(10));
    node.fetched(duty, &own);
    assert_eq!(node.receive(duty, decided(1), &[]).permits().len(), 1);
}
