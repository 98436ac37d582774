//! The state machines of the rollback check, entered again and again by one process. What an earlier time has left behind must not
//! count for a later one, and peers take their time.

use duty::{
    AttestationEpochs, DuplicateStatus, DutyKind, EngineEvent, Input, InstanceId, Output, Reason, StartState,
    Time, Watermark, WatermarkQuery, WatermarkQueryId, WatermarkReply, Watermarks,
};
use eth::{Epoch, Fork};
use qbft::PeerIndex;
use sim::world::fake::keys;
use slashing::Rejection;

use crate::samples::Sample;
use crate::scene::{Responder, Scene};

const OLDER: InstanceId = InstanceId { began: Time(1), nonce: [9; 16] };
const NEWER: InstanceId = InstanceId { began: Time(i64::MAX), nonce: [9; 16] };

/// The epochs in which another process runs. Between them the node has the time to trust its ledger again.
const EPISODES: [u64; 3] = [2, 6, 10];

/// A node that has passed the check of its start, or was spared it by its operator.
fn running(trusts_ledger: bool) -> Scene {
    let mut scene =
        Scene::started_from(&StartState { trusts_ledger, ..StartState::default() }, Fork::Fulu, 10, |_| {});
    for peer in 1..4 {
        scene.step(Input::Connected(PeerIndex(peer)));
        scene.peer_reports(peer, Watermarks::new());
    }
    scene.step(sim::world::head_slot(9));
    assert_eq!(scene.node.engine.holds().withholds(), None);
    scene
}

fn go_to(scene: &mut Scene, slot: u64, ms: i64) {
    scene.jump_to(scene.node.time(slot, ms));
    scene.step(sim::world::head_slot(slot));
    scene.learn_duties();
}

/// Has these peers report the other process of this node that they see, if any.
fn report(scene: &mut Scene, peers: &[u8], duplicate: Option<InstanceId>) {
    for peer in peers {
        let reply = WatermarkReply {
            at: scene.node.now,
            seen: None,
            since: Some(Time(-1)),
            linked_since: Some(Time(-1)),
            duplicate,
        };
        scene.step(Input::WatermarkReply { from: PeerIndex(*peer), reply });
    }
}

fn votes_of(epoch: u64) -> Watermarks {
    let vote = Some(AttestationEpochs { source: Epoch(epoch - 1), target: Epoch(epoch) });
    keys(16).map(|key| (key, Watermark { vote, block: None })).collect()
}

/// The cluster decides a duty of the running slot and the client signs it. Whether the signatures leave the node.
fn signs(scene: &mut Scene, kind: DutyKind) -> bool {
    let sample = Sample::new(&scene.node, scene.node.engine.slot_at(scene.node.now).0, kind);
    scene.fulfil(&sample);
    scene.client_signs(&sample);
    scene.sent(sample.duty) > 0
}

fn requests(scene: &Scene, peer: u8) -> bool {
    let latest = scene.log.0.iter().rev().find_map(|output| match output {
        Output::WatermarkQuery { to, query } if to.0 == peer => Some(query.wants_watermarks),
        _ => None,
    });
    latest.expect("the peer is connected")
}

/// An older process runs in the first slots of the epoch. It is gone when the fourth slot's votes are due.
fn older_process_comes_and_goes(scene: &mut Scene, epoch: u64, responses_meanwhile: bool) {
    let first = epoch * 8;
    go_to(scene, first, 0);
    report(scene, &[1, 2], Some(OLDER));
    assert_eq!(scene.node.engine.holds().withholds(), Some(Reason::RunTwice), "epoch {epoch}");
    if responses_meanwhile {
        // These replies do not cover what the other process signs afterwards.
        (1..4).for_each(|peer| scene.peer_reports(peer, Watermarks::new()));
        report(scene, &[1, 2], Some(OLDER));
    }
    scene.log.0.clear();
    go_to(scene, first + 1, 4_000);
    report(scene, &[1, 2], Some(OLDER));
    assert!(!signs(scene, DutyKind::Attester) && !signs(scene, DutyKind::Proposer), "epoch {epoch}");
    go_to(scene, first + 3, 4_000);
    assert_eq!(scene.node.engine.holds().withholds(), Some(Reason::LedgerUnwitnessed), "epoch {epoch}");
    assert!((1..4).all(|peer| requests(scene, peer)), "epoch {epoch}: all peers are asked again");
}

fn flags() -> impl Iterator<Item = (bool, bool)> {
    [(false, false), (false, true), (true, false), (true, true)].into_iter()
}

#[test]
fn each_time_an_older_process_has_gone_the_node_learns_anew_what_it_has_signed() {
    for (trusts_ledger, responses_meanwhile) in flags() {
        let mut scene = running(trusts_ledger);
        for (epoch, slow) in EPISODES.into_iter().zip([3, 1, 2]) {
            older_process_comes_and_goes(&mut scene, epoch, responses_meanwhile);
            assert!(!signs(&mut scene, DutyKind::Attester), "epoch {epoch}: nobody has answered");
            // Only the slow peer has seen the other process's attestations. It replies within the one-second grace period.
            (1..4).filter(|peer| *peer != slow).for_each(|peer| scene.peer_reports(peer, Watermarks::new()));
            scene.wait(999);
            assert_eq!(scene.log.permits().len(), 0, "epoch {epoch}: the third peer is waited for");
            scene.peer_reports(slow, votes_of(epoch));
            go_to(&mut scene, epoch * 8 + 4, 4_000);
            assert!(!signs(&mut scene, DutyKind::Attester), "epoch {epoch}: the other process has voted");
            go_to(&mut scene, epoch * 8 + 8, 4_000);
            assert!(
                signs(&mut scene, DutyKind::Attester) && signs(&mut scene, DutyKind::Proposer),
                "epoch {epoch}"
            );
        }
    }
}

#[test]
fn each_time_no_peer_reports_the_node_signs_only_above_what_the_older_process_can_have_signed() {
    for (trusts_ledger, responses_meanwhile) in flags() {
        let mut scene = running(trusts_ledger);
        for epoch in EPISODES {
            older_process_comes_and_goes(&mut scene, epoch, responses_meanwhile);
            // The other process may have signed up to the slot after the one in which it was found to be gone.
            for slot in epoch * 8 + 3..epoch * 8 + 10 {
                go_to(&mut scene, slot, 4_000);
                let signed = (signs(&mut scene, DutyKind::Proposer), signs(&mut scene, DutyKind::Attester));
                assert_eq!(signed, (slot > epoch * 8 + 4, slot >= epoch * 8 + 8), "slot {slot}");
            }
            go_to(&mut scene, epoch * 8 + 24, 0);
            assert_eq!(
                scene.node.engine.holds().rollback_check,
                None,
                "epoch {epoch}: two epochs have passed"
            );
        }
    }
}

#[test]
fn each_time_the_floors_cannot_be_written_nothing_is_permitted_until_they_are() {
    let mut scene = running(false);
    for epoch in EPISODES {
        older_process_comes_and_goes(&mut scene, epoch, false);
        scene.hold_back(Responder::Ledger);
        (1..4).for_each(|peer| scene.peer_reports(peer, votes_of(epoch)));
        let block = Sample::new(&scene.node, epoch * 8 + 4, DutyKind::Proposer);
        go_to(&mut scene, epoch * 8 + 4, 0);
        scene.fulfil(&block);
        for _ in 0..2 {
            let writes = scene.waiting.0.extract_if(.., |output| matches!(output, Output::FastForward(_)));
            assert_eq!(writes.count(), 1, "epoch {epoch}: one write at a time");
            scene.step(Input::FastForwarded(Err(Rejection::LedgerClosed)));
            scene.wait(500);
            assert_eq!(scene.permits(block.duty), 0, "epoch {epoch}");
        }
        scene.release(Responder::Ledger);
        assert_eq!(scene.permits(block.duty), 1, "epoch {epoch}");
        go_to(&mut scene, epoch * 8 + 5, 4_000);
        assert!(!signs(&mut scene, DutyKind::Attester), "epoch {epoch}: the floors are on disk");
    }
}

#[test]
fn each_time_a_newer_process_appears_the_node_goes_on_and_learns_what_that_has_signed() {
    let mut scene = running(false);
    for epoch in EPISODES {
        go_to(&mut scene, epoch * 8, 4_000);
        assert!(signs(&mut scene, DutyKind::Attester), "epoch {epoch}");
        report(&mut scene, &[1, 2], Some(NEWER));
        scene.wait(6_000);
        assert!((1..4).all(|peer| requests(&scene, peer)), "epoch {epoch}");
        assert_eq!(scene.node.engine.holds().withholds(), None, "epoch {epoch}");
        (1..4).for_each(|peer| scene.peer_reports(peer, votes_of(epoch)));
        go_to(&mut scene, epoch * 8 + 2, 4_000);
        assert!(!signs(&mut scene, DutyKind::Attester), "epoch {epoch}: the other process has voted");
        assert!(signs(&mut scene, DutyKind::Proposer), "epoch {epoch}");
    }
}

#[test]
fn the_reports_of_single_peers_at_different_times_do_not_add_up() {
    let mut scene = running(false);
    for (epoch, peer) in EPISODES.into_iter().zip(1..) {
        go_to(&mut scene, epoch * 8, 4_000);
        scene.log.0.clear();
        report(&mut scene, &[peer, peer], Some(OLDER));
        let (status, peers) = (DuplicateStatus::Unconfirmed, vec![PeerIndex(peer)]);
        assert!(
            scene.log.has(&EngineEvent::RunsTwice { status, peers, other: Some(OLDER) }),
            "epoch {epoch}"
        );
        assert!(signs(&mut scene, DutyKind::Attester), "epoch {epoch}");
    }
}

#[test]
fn a_peer_that_runs_twice_again_is_reported_again_and_one_that_restarts_never() {
    let mut scene = running(false);
    let process = |number: u8| InstanceId { began: Time(number.into()), nonce: [number; 16] };
    // Each process queries twice a slot and echoes the last reply's timestamp. Returns whether any reply reports a duplicate, and how often
    // that was logged.
    let run = |scene: &mut Scene, processes: &[u8]| {
        let mut echo = None;
        scene.log.0.clear();
        for _ in 0..4 {
            scene.wait(6_000);
            for number in processes {
                let query = WatermarkQuery { instance: process(*number), echo, wants_watermarks: false };
                scene.step(Input::WatermarkQuery { from: PeerIndex(2), id: WatermarkQueryId(1), query });
            }
            echo = Some(scene.node.now);
        }
        let is_reported = |output: &Output| matches!(output, Output::WatermarkReply { reply, .. } if reply.duplicate.is_some());
        let is_logged = |output: &Output| matches!(output, Output::Event(EngineEvent::PeerRunsTwice { .. }));
        (scene.outputs().any(is_reported), scene.outputs().filter(|output| is_logged(output)).count())
    };
    for first in [1, 11, 21] {
        for restarted in first..first + 5 {
            assert_eq!(run(&mut scene, &[restarted]), (false, 0), "process {restarted}");
        }
        assert_eq!(run(&mut scene, &[first + 4, first + 5]), (true, 1), "process {first}");
        scene.wait(36_000);
        assert!(scene.log.has(&EngineEvent::PeerRunsOnce(PeerIndex(2))), "process {first}");
    }
}
