//! Tests of the rollback check: what a node records of its peers' signatures, what they report of its own, and how it acts on both.

use cluster::GroupKey;
use duty::{
    AttestationEpochs, DuplicateStatus, Duty, DutyKind, EngineEvent, Input, InstanceId, Output, PeerMemory,
    PeerWatermarks, Reason, StartState, Time, TrustReason, Watermark, WatermarkQuery, WatermarkQueryId,
    WatermarkReply, Watermarks,
};
use eth::{Epoch, Slot};
use qbft::PeerIndex;

use sim::world::chain::FEE_RECIPIENT;
use sim::world::fake::key;
use sim::world::proposing;

use crate::node::{Node, Outputs, data, settings, vote_of};

const NOTHING: Watermarks = Watermarks::new();

const DUTY: Duty = Duty::new(Slot(10), DutyKind::Attester);

fn voted(target: u64) -> Watermark {
    let vote = AttestationEpochs { source: Epoch(target - 1), target: Epoch(target) };
    Watermark { vote: Some(vote), block: None }
}

fn reply(node: &Node, seen: Option<Watermarks>, duplicate: Option<InstanceId>) -> WatermarkReply {
    WatermarkReply { at: node.now, seen, since: Some(Time(-1)), linked_since: Some(Time(-1)), duplicate }
}

fn reports(node: &mut Node, peer: u8, seen: impl Into<Watermarks>) -> Outputs {
    let reply = reply(node, Some(seen.into()), None);
    node.step(Input::WatermarkReply { from: PeerIndex(peer), reply })
}

fn raises_floors(outputs: &Outputs) -> bool {
    outputs.0.iter().any(|output| matches!(output, Output::FastForward(_)))
}

fn queried(outputs: &Outputs) -> Vec<u8> {
    let to = |output: &Output| if let Output::WatermarkQuery { to, .. } = output { Some(to.0) } else { None };
    outputs.0.iter().filter_map(to).collect()
}

fn remembering(memory: PeerMemory, at: (u64, i64)) -> Node {
    let start = StartState { peer_memory: Some(memory), ..StartState::trusting() };
    Node::started_from(&start, &settings(), at, |_| {})
}

/// A node that does not trust its ledger yet, with connections to all peers.
fn doubtful() -> Node {
    let mut node = Node::started_from(&StartState::default(), &settings(), (9, 6_000), |_| {});
    (0..3).for_each(|epoch| _ = node.resolve(epoch));
    (1..4).for_each(|peer| _ = node.step(Input::Connected(PeerIndex(peer))));
    node
}

#[test]
fn what_a_previous_process_has_seen_of_its_peers_is_remembered() {
    let seen = |target| Watermarks::from([(key(1), voted(target)), (key(200), voted(target))]);
    let stored: PeerWatermarks = [0, 1, 2, 4, 9].map(|peer| (PeerIndex(peer), seen(1))).into();
    let mut node = remembering(PeerMemory { seen: stored, ..PeerMemory::default() }, (9, 6_000));
    let ours = Watermarks::from([(key(1), voted(1))]);
    let expected = PeerWatermarks::from([1, 2].map(|peer| (PeerIndex(peer), ours.clone())));
    assert_eq!(*node.engine.peer_watermarks(), expected, "of its peers, and of its own validators");
    assert_eq!(node.engine.holdings().peer_watermarks, 2);

    // An attestation from the second peer raises its watermark. A querying peer gets its own watermarks back.
    node.at(10, 4_500);
    let duty = node.chain.attesters(Slot(10))[1];
    let vote = vote_of(data(&node.vote(10, 0)), &duty);
    node.signed(2, DUTY, GroupKey(duty.pubkey), vote);
    assert_eq!(node.engine.holdings().peer_watermarks, 3);
    let query = WatermarkQuery {
        instance: InstanceId { began: Time(1), nonce: [2; 16] },
        echo: None,
        wants_watermarks: true,
    };
    let mut reported = |from: u8| {
        let outputs =
            node.step(Input::WatermarkQuery { from: PeerIndex(from), id: WatermarkQueryId(7), query });
        outputs.0.into_iter().find_map(|output| match output {
            Output::WatermarkReply { query: WatermarkQueryId(7), reply } => reply.seen,
            _ => None,
        })
    };
    assert_eq!(reported(1), Some(ours.clone()));
    assert_eq!(reported(2), Some([(key(1), voted(1)), (GroupKey(duty.pubkey), voted(1))].into()));
    assert_eq!(reported(3), Some(Watermarks::new()));
    assert_eq!([reported(0), reported(4)], [None, None], "who is no peer is told nothing");
}

#[test]
fn blocks_are_remembered_too() {
    let mut node = Node::before(12);
    node.at(12, 1_000);
    let key = node.chain.proposer(Slot(12)).expect("one of ours").key;
    let block = node.chain.block(Slot(12), Default::default(), Default::default(), FEE_RECIPIENT);
    node.signed(1, proposing(12), key, duty::Signed::Block(block.into()));
    let highest = Watermark { vote: None, block: Some(Slot(12)) };
    assert_eq!(node.engine.peer_watermarks()[&PeerIndex(1)], [(key, highest)].into());
}

#[test]
fn a_peer_cannot_have_seen_more_than_the_next_slot() {
    for (target, block, is_false) in [(2, 16, false), (3, 16, true), (2, 17, true)] {
        let mut node = Node::before(15);
        node.at(15, 1_000);
        let seen = Watermark { block: Some(Slot(block)), ..voted(target) };
        let reported = reports(&mut node, 1, [(key(1), seen)]);
        let is_blamed = reported.has(&EngineEvent::FalseWatermarks(PeerIndex(1)));
        assert_eq!(is_blamed, is_false, "target {target}, slot {block}: {reported:?}");
    }
}

#[test]
fn nothing_is_signed_before_peers_have_reported_what_they_saw() {
    let mut node = doubtful();
    assert_eq!(node.engine.holds().withholds(), Some(Reason::LedgerUnwitnessed));
    assert_eq!(
        node.engine.holds().rollback_check.map(|check| (check.response_count, check.needed)),
        Some((0, 2))
    );
    node.at(10, 4_000);
    let value = node.vote(10, 0);
    assert!(node.decided(DUTY, &value).permits().is_empty());
    let votes = node.attestations(data(&value));
    assert_eq!(node.submit(votes).received(), [Err(Reason::LedgerUnwitnessed); 2]);
    assert!(reports(&mut node, 1, NOTHING).events().is_empty(), "one of them may lie");
    let trusted = reports(&mut node, 2, [(key(1), voted(1))]);
    let peers = [1, 2].map(PeerIndex).to_vec();
    assert!(trusted.has(&EngineEvent::LedgerTrusted(TrustReason::Peers(peers.clone()))), "{trusted:?}");
    assert!(raises_floors(&trusted) && trusted.permits().is_empty(), "the ledger learns of it first");
    assert_eq!((node.engine.peers_that_responded(), node.engine.holds().rollback_check), (peers, None));
    assert_eq!(node.step(Input::FastForwarded(Ok(vec![]))).permits().len(), 1);
}

#[test]
fn a_client_is_not_blamed_for_a_permit_that_came_when_it_had_been_turned_away() {
    for (slot, reason) in [(10, Reason::ValidatorClientSilent), (11, Reason::LedgerUnwitnessed)] {
        let mut node = doubtful();
        node.at(10, 4_000);
        let value = node.vote(10, 0);
        node.decided(DUTY, &value);
        node.at(slot, 5_000);
        (1..=2).for_each(|peer| _ = reports(&mut node, peer, [(key(1), voted(1))]));
        let requested = node.step(Input::FastForwarded(Ok(vec![])));
        assert_eq!(requested.permits().len(), 1, "a client that asks again may sign");
        node.carry_out(&requested);
        assert_eq!(node.engine.has_turned_away(DUTY), reason == Reason::LedgerUnwitnessed);
        let reported = node.wake_through(node.time(21, 0)).reported(DUTY);
        assert_eq!(reported.into_values().collect::<Vec<_>>(), [Some(reason); 2]);
    }
}

#[test]
fn the_ledger_is_not_blamed_for_a_permit_that_was_withheld_too_long() {
    for (slot, reason) in [(10, Reason::LedgerUnavailable), (11, Reason::LedgerUnwitnessed)] {
        let mut node = doubtful();
        node.at(10, 4_000);
        let value = node.vote(10, 0);
        node.decided(DUTY, &value);
        node.at(slot, 5_000);
        (1..=2).for_each(|peer| _ = reports(&mut node, peer, [(key(1), voted(1))]));
        let pending = node.step(Input::FastForwarded(Ok(vec![])));
        assert_eq!(pending.permits().len(), 1);
        let reported = node.wake_through(node.time(21, 0)).reported(DUTY);
        assert_eq!(reported.into_values().collect::<Vec<_>>(), [Some(reason); 2]);
    }
}

#[test]
fn a_peer_that_cannot_report_is_neither_waited_for_nor_queried_again_until_it_reconnects() {
    let mut node = doubtful();
    for nobody in [0, 4] {
        node.step(Input::WatermarksUnsupported(PeerIndex(nobody)));
    }
    node.step(Input::WatermarksUnsupported(PeerIndex(2)));
    node.step(Input::WatermarksUnsupported(PeerIndex(3)));
    let is_query = |output: &Output| matches!(output, Output::WatermarkQuery { .. });
    let again = node.wake_until(node.time(10, 0), is_query).expect("the first has not answered");
    assert_eq!(queried(&again), [1]);
    assert!(reports(&mut node, 1, NOTHING).events().is_empty(), "the only one that can tell may lie");
    node.step(Input::Disconnected(PeerIndex(3)));
    assert_eq!(queried(&node.step(Input::Connected(PeerIndex(3)))), [3]);
}

#[test]
fn what_this_process_has_signed_is_no_alarm_when_a_late_peer_reports_it() {
    let mut node = doubtful();
    [1, 2].into_iter().for_each(|peer| _ = reports(&mut node, peer, NOTHING));
    node.at(10, 4_000);
    assert_eq!(node.engine.holds().withholds(), None);
    let value = node.vote(10, 0);
    let decided = node.decided(DUTY, &value);
    node.carry_out(&decided);
    let signed = node.submit(node.attestations(data(&value)));
    assert_eq!(node.carry_out(&signed).sent().len(), 1);
    let duty = node.chain.attesters(Slot(10))[0];
    assert!(!raises_floors(&reports(&mut node, 3, [(GroupKey(duty.pubkey), voted(1))])));

    let mut node = doubtful();
    [1, 2].into_iter().for_each(|peer| _ = reports(&mut node, peer, NOTHING));
    node.at(10, 4_000);
    assert!(
        raises_floors(&reports(&mut node, 3, [(GroupKey(duty.pubkey), voted(1))])),
        "another process was it"
    );
}

#[test]
fn a_late_peer_takes_back_only_the_permits_that_conflict_with_what_it_saw() {
    let mut node = doubtful();
    [1, 2].into_iter().for_each(|peer| _ = reports(&mut node, peer, NOTHING));
    node.at(10, 4_000);
    let value = node.vote(10, 0);
    let decided = node.decided(DUTY, &value);
    node.carry_out(&decided);
    let [first, second] = node.chain.attesters(Slot(10))[..] else { panic!("two attest") };
    let proposed = Watermark { vote: None, block: Some(Slot(4)) };
    let seen = [(GroupKey(first.pubkey), voted(1)), (GroupKey(second.pubkey), proposed)];
    assert!(raises_floors(&reports(&mut node, 3, seen)));
    let behind = node.ledger.reconcile(&seen).expect("the store works");
    assert_eq!(behind.len(), 2);
    node.step(Input::FastForwarded(Ok(behind)));
    let signed = node.submit(node.attestations(data(&value)));
    assert_eq!(node.carry_out(&signed).received(), [Err(Reason::LedgerRefused), Ok(())]);
}

#[test]
fn a_node_that_cannot_have_signed_before_queries_nobody() {
    let withholds = |ms, peers| {
        let node = Node::started_from(&StartState::default(), &settings(), (0, ms), |config| {
            (config.peers, config.threshold) = (peers, qbft::quorum(peers));
        });
        node.engine.holds().withholds()
    };
    assert_eq!(withholds(-1, 4), None, "the chain has not begun");
    assert_eq!(withholds(0, 4), Some(Reason::LedgerUnwitnessed));
    assert_eq!(withholds(1, 1), None, "there is nobody else");
}

/// Delivers a query from one of the peer's processes, which echoes the timestamp of the last reply.
fn requests(node: &mut Node, peer: u8, number: u8, echo: Option<Time>) -> Outputs {
    let instance = InstanceId { began: Time(number.into()), nonce: [number; 16] };
    let query = WatermarkQuery { instance, echo, wants_watermarks: false };
    node.step(Input::WatermarkQuery { from: PeerIndex(peer), id: WatermarkQueryId(1), query })
}

#[test]
fn a_peer_that_runs_twice_is_reported_once_and_so_is_its_end() {
    let mut node = Node::before(10);
    let is_reported = |outputs: &Outputs| {
        let events = outputs.events();
        let twice =
            |event: &&&EngineEvent| matches!(event, EngineEvent::PeerRunsTwice { peer: PeerIndex(2), .. });
        let once = |event: &&&EngineEvent| matches!(event, EngineEvent::PeerRunsOnce(PeerIndex(2)));
        (events.iter().filter(twice).count(), events.iter().filter(once).count())
    };
    let mut reported = vec![];
    let mut echoes = [None, None];
    for turn in 0..6 {
        for process in [0, 1] {
            node.now = node.time(10, turn * 1_000 + process * 100);
            let number = process as u8 + 1;
            reported.push(is_reported(&requests(&mut node, 2, number, echoes[process as usize])));
            echoes[process as usize] = Some(node.now);
        }
    }
    assert_eq!(reported.iter().filter(|reported| **reported == (1, 0)).count(), 1, "{reported:?}");
    assert!(reported.iter().all(|reported| reported.1 == 0), "{reported:?}");
    let ends: Vec<_> = (11..15).map(|slot| is_reported(&node.at(slot, 0))).collect();
    assert_eq!(ends.iter().filter(|reported| **reported == (0, 1)).count(), 1, "{ends:?}");
}

#[test]
fn a_node_that_runs_twice_names_who_says_so_and_the_other_process() {
    let mut node = Node::before(10);
    let older = InstanceId { began: Time(1), nonce: [9; 16] };
    let mut reported = |peer: u8| {
        let reply = reply(&node, None, Some(older));
        node.step(Input::WatermarkReply { from: PeerIndex(peer), reply })
    };
    let runs_twice = |status, peers: &[u8]| EngineEvent::RunsTwice {
        status,
        peers: peers.iter().copied().map(PeerIndex).collect(),
        other: Some(older),
    };
    assert!(reported(0).events().is_empty() && reported(4).events().is_empty(), "they are no peers");
    assert!(reported(1).has(&runs_twice(DuplicateStatus::Unconfirmed, &[1])));
    assert!(reported(3).has(&runs_twice(DuplicateStatus::Newer, &[1, 3])));
    assert_eq!(node.engine.holds().withholds(), Some(Reason::RunTwice));
    node.at(10, 4_000);
    let value = node.vote(10, 0);
    let decided = node.decided(DUTY, &value);
    assert!(decided.permits().is_empty(), "the older process signs: {decided:?}");
}

#[test]
fn peers_are_queried_every_second_until_the_ledger_is_trusted_and_then_twice_a_slot() {
    let is_query = |output: &Output| matches!(output, Output::WatermarkQuery { .. });
    let mut trusting = Node::before(10);
    trusting.step(Input::Connected(PeerIndex(1)));
    for (mut node, delay_ms) in [(doubtful(), 1_000), (trusting, 6_000)] {
        let end = node.time(13, 0);
        let mut next = || {
            node.wake_until(end, is_query).expect("it asks again");
            node.now
        };
        let first = next();
        assert_eq!(next(), first.plus_ms(delay_ms));
    }
}

/// Peers send again what a node missed in a break of a slot.
#[test]
fn a_node_that_was_away_for_a_slot_at_most_has_received_everything() {
    for (break_ms, is_bridged) in [(12_000, true), (12_001, false)] {
        let (began, since) = (Node::before(10).now, Time(5));
        let memory = PeerMemory { since, until: began.plus_ms(-break_ms), ..PeerMemory::default() };
        let mut node = remembering(memory, (9, 6_000));
        let reported = requests(&mut node, 1, 1, None).0.into_iter().find_map(|output| match output {
            Output::WatermarkReply { reply, .. } => reply.since,
            _ => None,
        });
        assert_eq!(reported, Some(if is_bridged { since } else { began }));
    }
}

fn linked_since(node: &mut Node, peer: u8, (slot, ms): (u64, i64)) -> Option<Time> {
    node.now = node.time(slot, ms);
    requests(node, peer, 1, None).0.into_iter().find_map(|output| match output {
        Output::WatermarkReply { reply, .. } => reply.linked_since,
        _ => None,
    })
}

#[test]
fn a_link_begins_anew_when_a_peer_was_silent_for_more_than_a_slot_and_a_half() {
    let mut node = Node::before(10);
    let (first, again) = (node.time(10, 0), node.time(13, 1));
    assert_eq!(linked_since(&mut node, 1, (10, 0)), Some(first));
    assert_eq!(linked_since(&mut node, 3, (10, 0)), Some(first));
    assert_eq!(linked_since(&mut node, 1, (11, 6_000)), Some(first));
    assert_eq!(linked_since(&mut node, 2, (12, 0)), Some(node.time(12, 0)), "each peer has its own");
    assert_eq!(linked_since(&mut node, 1, (13, 1)), Some(again));

    // Only links that were whole outlast a restart, and only a short one.
    let memory = node.engine.memory();
    assert_eq!(memory.linked.keys().map(|peer| peer.0).collect::<Vec<_>>(), [1, 2]);
    for (start, is_kept) in [((14, 1), true), ((14, 2), false)] {
        let mut next = remembering(memory.clone(), start);
        let (since, now) = (linked_since(&mut next, 1, (15, 0)), next.now);
        assert_eq!(since, Some(if is_kept { again } else { now }));
    }
}

#[test]
fn only_enough_reports_of_a_second_process_let_one_peer_claim_what_came_after_the_start() {
    for (reporters, believed) in [(0, 1), (1, 1), (2, 3)] {
        let mut node = doubtful();
        [1, 2].into_iter().for_each(|peer| _ = reports(&mut node, peer, NOTHING));
        node.at(25, 0);
        let newer = InstanceId { began: node.now, nonce: [9; 16] };
        for peer in 1..=reporters {
            node.step(Input::WatermarkReply {
                from: PeerIndex(peer),
                reply: reply(&node, None, Some(newer)),
            });
        }
        let floors =
            reports(&mut node, 3, [(key(1), voted(3))]).0.into_iter().find_map(|output| match output {
                Output::FastForward(floors) => Some(floors),
                _ => None,
            });
        let vote = AttestationEpochs { source: Epoch(0), target: Epoch(believed) };
        assert_eq!(floors, Some(vec![(key(1), Watermark { vote: Some(vote), block: None })]), "{reporters}");
    }
}
