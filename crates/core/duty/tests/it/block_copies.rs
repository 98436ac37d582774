//! The copy of a blinded block that does not appear on the chain: who requests it, who gets it, and that it is published in time.

use std::sync::Arc;

use duty::chain::block_to_propose;
use duty::{Content, DutyFault, EngineEvent, Output, PeerMessage, To};
use eth::{Fork, LocalForks, Proposal, Root, SignatureBytes, Slot};
use qbft::PeerIndex;
use sim::world::beacon::{Builds, value};
use sim::world::chain::{FEE_RECIPIENT, block_root};
use sim::world::{Settings, World, head_event, leader, proposing};

use crate::fast_blocks::{DUTY, built, published, reports};
use crate::homes::{fast_node, homes, messages, running, send};
use crate::node::{Node, Outputs};

/// How many requests for blocks, and how many copies, all nodes have sent.
fn requests_and_copies(world: &World) -> (usize, usize) {
    let sent = || world.nodes.iter().flat_map(|node| &node.messages).map(|(_, message)| message);
    (
        sent().filter(|message| matches!(message, PeerMessage::BlockRequest { .. })).count(),
        sent().filter(|message| matches!(message, PeerMessage::WholeBlock(_))).count(),
    )
}

/// From Gloas on, every node has the whole block.
fn at_fulu(nodes: usize) -> Settings {
    Settings { forks: LocalForks::FULU, ..homes(nodes) }
}

#[test]
fn a_block_with_21_blobs_that_a_beacon_node_keeps_is_published_by_a_peer_before_attestations_are_due() {
    for nodes in [4, 7] {
        let (mut world, builder) = (running(at_fulu(nodes), 0), leader(proposing(2), 1, nodes));
        let beacon = &mut world.nodes[builder].beacon;
        (beacon.keeps_blocks, beacon.builds) = (true, Builds::Blobs(21));
        world.run_until(world.at(2, 1_900));
        assert!(!world.is_on_chain(proposing(2)));
        world.run_until(world.at(2, 3_100));
        assert!(world.is_on_chain(proposing(2)));
        world.run_until_slot(4);
        assert_eq!(requests_and_copies(&world), (nodes - 1, 1));
        assert_eq!(reports(&world, proposing(2)), vec![None; nodes]);
    }
}

#[test]
fn a_block_is_published_although_the_beacon_node_that_built_it_has_died() {
    let (mut world, builder) = (running(at_fulu(4), 0), leader(proposing(2), 1, 4));
    while !world.nodes[builder].votes.contains(&(proposing(2), qbft::Kind::PrePrepare)) {
        world.run_until(world.now.plus_ms(10));
    }
    world.nodes[builder].beacon.is_up = false;
    world.run_until(world.at(2, 2_500));
    assert!(world.is_on_chain(proposing(2)));
}

#[test]
fn blocks_that_appear_and_those_of_gloas_are_never_requested() {
    for forks in [LocalForks::FULU, LocalForks::HEZE] {
        let mut world = running(Settings { forks, ..homes(4) }, 0);
        world.run_until_slot(6);
        assert_eq!(requests_and_copies(&world), (0, 0));
    }
}

#[test]
fn the_builder_sends_one_copy_when_f_plus_one_peers_have_requested_its_block() {
    let (mut node, _, signed) = built();
    let mut copies = |peer, root| {
        let outputs = send(&mut node, peer, PeerMessage::BlockRequest { slot: DUTY.slot, root });
        let copy =
            |(to, message): (To, &PeerMessage)| matches!(message, PeerMessage::WholeBlock(_)).then_some(to);
        let copies: Vec<To> = messages(&outputs).into_iter().filter_map(copy).collect();
        assert_eq!(
            outputs.has(&EngineEvent::BlockCopied { duty: DUTY, to: PeerIndex(peer) }),
            !copies.is_empty()
        );
        copies
    };
    assert_eq!([copies(2, Root([9; 32])), copies(3, Root([9; 32]))], [[], []], "another block");
    assert_eq!([copies(1, signed.root()), copies(1, signed.root())], [[], []], "one peer alone");
    assert_eq!(copies(2, signed.root()), [To::Peer(PeerIndex(2))]);
    assert_eq!([copies(2, signed.root()), copies(3, signed.root())], [[], []]);
}

fn whole_block(node: &Node, parent: Slot) -> Proposal {
    node.chain.block(DUTY.slot, SignatureBytes::ZERO, block_root(parent, 0), FEE_RECIPIENT)
}

/// A node that has completed the signature of another node's block at that time of the slot, and the whole block.
fn signed_at(ms: i64) -> (Node, Arc<Proposal>) {
    let (_, blinded, signed) = built();
    let Content::Proposer { key, proposal } = &blinded.content else { panic!("{blinded:?}") };
    let mut node = fast_node(Fork::Fulu, (DUTY.slot.0, ms));
    let whole = node.chain.block(
        DUTY.slot,
        proposal.randao_reveal().signature().expect("a BLS reveal"),
        proposal.parent_root(),
        FEE_RECIPIENT,
    );
    let (proposal, whole) = block_to_propose(whole, true);
    node.decided(DUTY, &value(Content::Proposer { key: *key, proposal }));
    assert_eq!(published(&node.completed(DUTY, *key, &signed)), [false; 0]);
    (node, whole.expect("the block is self-built"))
}

fn is_request(output: &Output) -> bool {
    matches!(output, Output::SendMessage { to: To::All, message: PeerMessage::BlockRequest { .. } })
}

fn has_requested(outputs: &Outputs) -> bool {
    outputs.0.iter().any(is_request)
}

#[test]
fn a_block_is_requested_a_second_after_its_signature_and_not_in_the_first_two_of_its_slot() {
    for (signed_ms, requested_ms) in [(300, 2_000), (1_500, 2_500)] {
        let (mut node, _) = signed_at(signed_ms);
        assert!(node.wake_until(node.time(12, 5_000), is_request).is_some());
        assert_eq!(node.now, node.time(12, requested_ms));
        assert!(!has_requested(&node.wake_through(node.time(12, 5_000))), "only once");
    }
}

#[test]
fn a_block_that_a_beacon_node_has_announced_is_not_requested() {
    let (mut node, whole) = signed_at(300);
    let head = duty::Head { root: whole.block_root(), ..node.chain.head(DUTY.slot, &Default::default()) };
    node.step(head_event(head));
    assert!(!has_requested(&node.wake_through(node.time(12, 5_000))));
}

#[test]
fn only_the_requested_block_is_published_and_only_once() {
    let (mut node, whole) = signed_at(300);
    let copy = || PeerMessage::WholeBlock(Arc::clone(&whole));
    assert_eq!(published(&send(&mut node, 1, copy())), [false; 0], "before the request");
    assert!(has_requested(&node.wake_through(node.time(12, 2_100))));
    let other = PeerMessage::WholeBlock(whole_block(&node, Slot(10)).into());
    let outputs = send(&mut node, 2, other);
    assert!(outputs.has(&EngineEvent::Fault {
        peer: PeerIndex(2),
        duty: DUTY,
        why: DutyFault::WrongPayload
    }));
    assert_eq!(published(&outputs), [false; 0]);
    assert_eq!(published(&send(&mut node, 1, copy())), [true]);
    assert_eq!(published(&send(&mut node, 3, copy())), [false; 0]);
}

#[test]
fn a_node_whose_beacon_node_is_behind_does_not_request_the_block() {
    let (mut world, builder) = (running(at_fulu(4), 0), leader(proposing(6), 1, 4));
    world.nodes[builder].beacon.keeps_blocks = true;
    let stalled = (builder + 2) % 4;
    world.nodes[stalled].beacon.stalled_at = Some(Slot(1));
    world.run_until_slot(7);
    let requests = |node: &usize| {
        let sent = world.nodes[*node].messages.iter().map(|(_, message)| message);
        sent.filter(|message| matches!(message, PeerMessage::BlockRequest { .. }))
            .any(|request| request.duty() == Some(proposing(6)))
    };
    let expected: Vec<usize> = (0..4).filter(|node| ![builder, stalled].contains(node)).collect();
    assert_eq!((0..4).filter(requests).collect::<Vec<_>>(), expected);
    assert!(world.is_on_chain(proposing(6)));
}
