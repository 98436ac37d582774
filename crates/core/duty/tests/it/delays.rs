//! A duty whose time ran out is missed for what took the time, and not for the step that came next.

use cluster::GroupKey;
use duty::{
    Content, Duty, DutyKind, DutyReport, EngineEvent, Head, Input, Reason, Signed, Submission, Value,
};
use eth::{Epoch, Proposal, Slot};
use qbft::PeerIndex;

use sim::world::beacon::Beacon;
use sim::world::of_kind;

use crate::node::{Node, Outputs};

const DUTY: Duty = Duty::new(Slot(12), DutyKind::Proposer);

/// A node with so many connected peers whose RANDAO reveal is complete at that time of the slot; the proposer, and the block that
/// the beacon node will deliver. The proposal's deadline is at 5 s.
fn proposing(peers: u8, revealed_ms: i64) -> (Node, GroupKey, Value) {
    let mut node = Node::before(10);
    (1..=peers).for_each(|peer| _ = node.step(Input::Connected(PeerIndex(peer))));
    node.at(12, 0);
    node.at(12, revealed_ms);
    let key = node.chain.proposer(DUTY.slot).expect("one proposes in every fourth slot").key;
    let revealed = node.completed(of_kind(12, DutyKind::Randao), key, &Signed::Randao { epoch: Epoch(1) });
    let [(DUTY, what)] = revealed.fetched()[..] else { panic!("{revealed:?}") };
    let block = node.chain.value(DUTY, what, &Beacon::default()).expect("the beacon node is up");
    (node, key, block)
}

/// The cluster decides on the block now, and this node signs it. Returns what peers sign.
fn decide_and_sign(node: &mut Node, key: GroupKey, block: &Value) -> Signed {
    let Content::Proposer { proposal, .. } = &block.content else { panic!("{block:?}") };
    let decided = node.decided(DUTY, block);
    node.carry_out(&decided);
    let signed = Signed::Block(proposal.clone());
    let signature = node.partial(0, &key, signed.clone()).signature;
    let submitted = node.submit(Submission::Block(Box::new(Proposal::clone(proposal).sign(signature))));
    assert_eq!(node.carry_out(&submitted).received(), [Ok(())]);
    signed
}

fn report(outputs: &Outputs) -> Option<DutyReport> {
    outputs.events().into_iter().find_map(|event| match event {
        EngineEvent::Over(report) if report.duty == DUTY => Some(report.clone()),
        _ => None,
    })
}

#[test]
fn a_block_that_was_built_too_late_is_not_blamed_on_peers() {
    for (peers, revealed_ms, built_ms, expected) in [
        (3, 0, Some(2_499), Reason::Undecided),
        (3, 0, Some(2_500), Reason::BlockLate),
        (2, 0, Some(4_500), Reason::BlockLate),
        (1, 0, Some(4_500), Reason::Undecided),
        (0, 0, Some(5_000), Reason::BlockLate),
        (3, 4_000, Some(4_500), Reason::Undecided),
        (3, 0, None, Reason::BeaconNodeSilent),
    ] {
        let (mut node, key, block) = proposing(peers, revealed_ms);
        if let Some(built_ms) = built_ms {
            node.at(12, built_ms);
            node.fetched(DUTY, &block);
        }
        let row = format!("{peers} peers, revealed at {revealed_ms}, built at {built_ms:?}");
        assert_eq!(node.at(13, 0).reported(DUTY), [(key, Some(expected))].into(), "{row}");
    }
}

#[test]
fn signatures_that_a_late_decision_left_no_time_for_are_not_missing() {
    for (built_ms, decided_ms, expected) in [
        (100, 3_999, Reason::PartialsMissing),
        (100, 4_000, Reason::DecidedLate),
        (3_000, 3_100, Reason::PartialsMissing),
        (3_000, 4_900, Reason::BlockLate),
    ] {
        let (mut node, key, block) = proposing(3, 0);
        node.at(12, built_ms);
        node.fetched(DUTY, &block);
        node.at(12, decided_ms);
        decide_and_sign(&mut node, key, &block);
        assert_eq!(node.at(13, 0).reported(DUTY), [(key, Some(expected))].into(), "{built_ms}, {decided_ms}");
    }
}

#[test]
fn a_disk_that_stalls_is_not_blamed_on_the_validator_client() {
    for (written_ms, expected) in [
        (3_999, Reason::ValidatorClientSilent),
        (4_000, Reason::LedgerUnavailable),
        (6_000, Reason::LedgerUnavailable),
    ] {
        let (mut node, key, block) = proposing(3, 0);
        let decided = node.decided(DUTY, &block);
        node.at(12, written_ms);
        node.carry_out(&decided);
        assert_eq!(node.at(13, 0).reported(DUTY), [(key, Some(expected))].into(), "{written_ms}");
    }
}

#[test]
fn peers_whose_signatures_come_after_the_deadline_are_not_absent() {
    for (in_time, late, expected, absent) in [
        (&[1][..], &[2][..], Reason::PartialsLate, &[3][..]),
        (&[], &[1, 2, 3], Reason::PartialsLate, &[]),
        (&[1], &[1], Reason::PartialsMissing, &[2, 3]),
        (&[], &[2, 2], Reason::PartialsMissing, &[1, 3]),
    ] {
        let (mut node, key, block) = proposing(3, 0);
        let signed = decide_and_sign(&mut node, key, &block);
        in_time.iter().for_each(|peer| _ = node.signed(*peer, DUTY, key, signed.clone()));
        node.at(12, 5_000);
        for peer in late {
            assert!(node.signed(*peer, DUTY, key, signed.clone()).combined().is_empty(), "the duty is over");
        }
        let report = report(&node.at(13, 0)).expect("the duty is reported");
        assert_eq!(report.missed, Some(expected), "{in_time:?}, {late:?}");
        assert_eq!(report.absent.iter().map(|peer| peer.0).collect::<Vec<_>>(), absent);
    }
}

#[test]
fn a_block_that_is_found_on_the_chain_after_its_deadline_is_not_missed() {
    let (mut node, key, _) = proposing(0, 0);
    node.at(12, 10_000);
    let found = node.step(Input::Published { duty: DUTY, assignments: vec![key.into()], accepted: true });
    assert_eq!(found.reported(DUTY), [(key, None)].into());
    assert!(report(&node.at(13, 0)).is_none());
}

#[test]
fn the_sync_committee_misses_its_slots_with_an_optimistic_head_for_that() {
    let mut node = Node::before(10);
    let mut reasons = Vec::new();
    // Slot 12 has no block, so the optimistic one of slot 11 stays the head.
    for (slot, is_optimistic) in
        [(10, Some(false)), (11, Some(true)), (12, None), (13, Some(false)), (14, None), (15, None)]
    {
        let reported = node.at(slot, 0).reported(of_kind(slot - 2, DutyKind::SyncMessage));
        reasons.extend(reported.into_values().next().flatten().filter(|_| slot >= 12));
        if let Some(is_optimistic) = is_optimistic {
            node.step(sim::world::head_event(Head {
                is_optimistic,
                ..node.chain.head(Slot(slot), &Beacon::default())
            }));
        }
        node.at(slot, 4_000);
    }
    let (silent, optimistic) = (Reason::ValidatorClientSilent, Reason::HeadOptimistic);
    assert_eq!(reasons, [silent, optimistic, optimistic, silent]);
}

#[test]
fn if_nobody_has_signed_only_disconnected_peers_are_to_blame() {
    let peers = |numbers: &[u8]| numbers.iter().copied().map(qbft::PeerIndex).collect::<Vec<_>>();
    let mut report = duty::DutyReport {
        duty: sim::world::proposing(9),
        key: sim::world::fake::key(0),
        missed: Some(Reason::Undecided),
        rejection: None,
        participants: Vec::new(),
        absent: peers(&[0, 1, 2, 3]),
    };
    assert_eq!(report.to_blame(|peer| peer.0 < 2), peers(&[2, 3]));

    (report.participants, report.absent) =
        (vec![bls::ShareIndex::new(1).expect("not zero")], peers(&[1, 2, 3]));
    assert_eq!(report.to_blame(|peer| peer.0 < 2), peers(&[1, 2, 3]));
}
