//! Tests of the assessment rules, as seen by operator 0 in a cluster of four.

use super::PeerLock::{Other, OtherShares, Same, Unknown};
use super::*;

const NOW: u64 = 1_800_000_000;

fn restored(peers: &[PeerLock], confirmed_at: Option<u64>) -> RestoredShares {
    let peers = (1..).map(PeerIndex).zip(peers.iter().copied()).collect();
    RestoredShares::assess(&peers, &BTreeSet::new(), confirmed_at, NOW)
}

#[test]
fn one_peer_that_does_not_report_the_lock_holds_a_restored_node_back_until_its_operator_confirms() {
    assert_eq!(restored(&[Same; 3], None), RestoredShares::Confirmed);
    for lock in [Unknown, Other, OtherShares] {
        assert_eq!(restored(&[Same, lock, Same], None), RestoredShares::Unconfirmed(vec![PeerIndex(2)]));
        assert_eq!(restored(&[Same, lock, Same], Some(NOW)), RestoredShares::Confirmed);
    }
}

#[test]
fn no_confirmation_outweighs_more_reports_of_other_shares_than_may_be_lies() {
    let replaced = RestoredShares::Replaced(vec![PeerIndex(1), PeerIndex(3)]);
    assert_eq!(restored(&[OtherShares, Same, OtherShares], Some(NOW)), replaced);
}

#[test]
fn a_single_operator_has_to_confirm_and_that_holds_for_a_day() {
    assert_eq!(restored(&[], Some(NOW - CONFIRMATION_S + 1)), RestoredShares::Confirmed);
    for confirmed_at in [None, Some(NOW - CONFIRMATION_S), Some(u64::MAX)] {
        assert_eq!(restored(&[], confirmed_at), RestoredShares::Unconfirmed(Vec::new()));
    }
}

const SAFE: Holder = Holder { lock: Same, has_backup: true, is_unable: false, has_attested: Some(true) };

/// Assesses the retention of old key shares whose last epoch was 10.
fn retention(last: Holder, now: u64) -> Retention {
    Retention::assess(&(0..).map(PeerIndex).zip([SAFE, SAFE, SAFE, last]).collect(), Epoch(10), Epoch(now))
}

#[test]
fn one_missing_report_keeps_the_old_shares_for_ever() {
    for (holder, lack) in [
        (Holder { lock: Unknown, ..SAFE }, Lack::Lock),
        (Holder { lock: Other, ..SAFE }, Lack::Lock),
        (Holder { lock: OtherShares, ..SAFE }, Lack::Lock),
        (Holder { has_backup: false, ..SAFE }, Lack::Backup),
        (Holder { is_unable: true, ..SAFE }, Lack::Signatures),
        (Holder { has_attested: Some(false), ..SAFE }, Lack::Signatures),
    ] {
        assert_eq!(retention(holder, u64::MAX), Retention::WaitFor([(lack, vec![PeerIndex(3)])].into()));
    }
}

#[test]
fn old_shares_go_after_256_whole_epochs_also_if_no_validator_is_active() {
    for holder in [SAFE, Holder { has_attested: None, ..SAFE }] {
        assert_eq!(retention(holder, 266), Retention::WaitUntil(Epoch(267)));
        assert_eq!(retention(holder, 267), Retention::Delete);
    }
}

#[test]
fn another_lock_is_a_problem_unless_a_switch_may_explain_it_and_no_switch_takes_for_ever() {
    for (lock, follows_peer, peer_follows, first_slot) in [
        (Same, false, Some(false), None),
        (Unknown, false, None, None),
        (Other, false, Some(false), Some(3)),
        (OtherShares, false, None, Some(3)),
        (Other, true, Some(false), Some(22 * 32 + 1)),
        (Other, false, Some(true), Some(22 * 32 + 1)),
        (Other, false, None, Some(22 * 32 + 1)),
    ] {
        let is_overdue = |slots: &u64| {
            Comparison {
                lock,
                differing_slots: *slots,
                is_our_next_lock: follows_peer,
                peer_will_switch_to_ours: peer_follows,
            }
            .is_overdue(4, 32)
        };
        assert_eq!((0..1_000).find(is_overdue), first_slot, "{lock:?} {follows_peer} {peer_follows:?}");
    }
}
