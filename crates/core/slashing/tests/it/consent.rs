//! Which requests are granted, and why others are refused.

use slashing::{
    AttestationEpochs, DutyId, Floor, Kind, Ledger, RETAINED_VOTES, Rejection, Request, Watermark,
};

use crate::setting::*;

#[test]
fn a_double_vote_is_refused() {
    let mut ledger = ledger_of([key(1)]);
    assert_eq!(verdict(&mut ledger, vote(key(1), 1, 2, root(1))), "granted");
    assert_eq!(verdict(&mut ledger, vote(key(1), 1, 2, root(2))), "double_vote");
    assert_eq!(verdict(&mut ledger, vote(key(1), 0, 2, root(3))), "double_vote");
}

#[test]
fn surrounding_and_surrounded_votes_are_refused() {
    let mut ledger = ledger_of([key(1)]);
    assert_eq!(verdict(&mut ledger, vote(key(1), 2, 3, root(1))), "granted");
    assert_eq!(verdict(&mut ledger, vote(key(1), 5, 9, root(2))), "granted");
    assert_eq!(verdict(&mut ledger, vote(key(1), 4, 10, root(3))), "surrounding");
    assert_eq!(verdict(&mut ledger, vote(key(1), 6, 8, root(4))), "surrounded");
}

#[test]
fn a_vote_after_a_majority_fork_must_not_surround_a_vote_on_it() {
    let mut ledger = ledger_of([key(1)]);
    assert_eq!(verdict(&mut ledger, vote(key(1), 0, 1, root(1))), "granted");
    assert_eq!(verdict(&mut ledger, vote(key(1), 1, 2, root(2))), "granted");
    assert_eq!(verdict(&mut ledger, vote(key(1), 0, 3, root(3))), "surrounding");
    assert_eq!(verdict(&mut ledger, vote(key(1), 1, 3, root(4))), "granted");
}

#[test]
fn a_second_block_for_a_slot_is_refused() {
    let mut ledger = ledger_of([key(1)]);
    assert_eq!(verdict(&mut ledger, block(key(1), 10, root(1))), "granted");
    assert_eq!(verdict(&mut ledger, block(key(1), 10, root(2))), "conflicting_block");
    assert_eq!(verdict(&mut ledger, block(key(1), 11, root(1))), "granted");
}

#[test]
fn the_same_signing_root_is_granted_again_without_another_write() {
    let mut ledger = ledger_of([key(1)]);
    let (vote, block) = (vote(key(1), 1, 2, root(1)), block(key(1), 64, root(2)));
    for _ in 0..3 {
        assert_eq!(verdict(&mut ledger, vote), "granted");
        assert_eq!(verdict(&mut ledger, block), "granted");
    }
    assert_eq!(ledger.into_store().commits(), 3, "one registration, one vote, one block");
}

#[test]
fn a_repeated_permit_has_only_what_is_on_record_and_uses_up_no_vote() {
    let mut ledger = ledger_of([key(1), key(2), key(3)]);
    let recorded = vote(key(1), 1, 2, root(1));
    assert_eq!(permit(&mut ledger, vec![recorded, vote(key(3), 1, 2, root(3))]).granted().len(), 2);
    let requested = [1, 2, 3].map(|number| vote(key(number), 1, 2, root(1)));
    let again = ledger.permit_again(request(requested.to_vec())).expect("the ledger is open");
    assert_eq!((again.granted(), again.refused()), (&[recorded][..], &[][..]));
    assert_eq!(verdict(&mut ledger, vote(key(2), 1, 2, root(2))), "granted");
}

#[test]
fn signatures_below_the_first_record_are_refused() {
    let mut ledger = ledger_of([key(1)]);
    assert_eq!(verdict(&mut ledger, vote(key(1), 5, 6, root(1))), "granted");
    assert_eq!(verdict(&mut ledger, vote(key(1), 4, 5, root(2))), "source_below_watermark");
    assert_eq!(verdict(&mut ledger, vote(key(1), 5, 5, root(2))), "target_below_watermark");
    assert_eq!(verdict(&mut ledger, block(key(1), 9, root(1))), "granted");
    assert_eq!(verdict(&mut ledger, block(key(1), 8, root(1))), "slot_below_watermark");
}

#[test]
fn invalid_requests_are_refused_and_record_nothing() {
    let mut ledger = ledger_of([key(1)]);
    assert_eq!(verdict(&mut ledger, vote(key(1), 3, 2, root(1))), "source_after_target");
    assert_eq!(verdict(&mut ledger, vote(key(1), 3, u64::MAX, root(1))), "number_out_of_range");
    assert_eq!(verdict(&mut ledger, block(key(1), 1 << 63, root(1))), "number_out_of_range");
    assert_eq!(verdict(&mut ledger, vote(key(2), 1, 2, root(1))), "unknown_validator");
    assert_eq!(ledger.watermark(&key(1)), Some(Watermark::default()));
    assert_eq!(ledger.watermark(&key(2)), None);
}

#[test]
fn an_item_of_another_duty_is_refused() {
    let mut ledger = ledger_of([key(1)]);
    let duty = DutyId { slot: eth::Slot(64), kind: Kind::Block };
    let items = vec![vote(key(1), 1, 2, root(1)), block(key(1), 65, root(1)), block(key(1), 64, root(1))];
    let permit = ledger.permit(Request { duty, items }).expect("the store works");
    assert_eq!(permit.granted(), [block(key(1), 64, root(1))]);
    assert_eq!(permit.refused(), vec![(key(1), Rejection::DutyMismatch); 2]);
}

#[test]
fn a_request_is_one_commit_and_a_refused_item_drops_no_other() {
    let mut ledger = ledger_of((0..100).map(key));
    assert_eq!(verdict(&mut ledger, vote(key(50), 0, 9, root(9))), "granted");
    let items: Vec<_> = (0..100).map(|number| vote(key(number), 1, 2, root(1))).collect();
    let permit = permit(&mut ledger, items);
    assert_eq!(permit.granted().len(), 99);
    assert_eq!(permit.refused().len(), 1);
    assert_eq!(permit.refused()[0].1.code(), "surrounded");
    assert_eq!(ledger.into_store().commits(), 3, "registration, first vote, all hundred");
}

#[test]
fn items_of_a_request_are_checked_against_each_other() {
    let mut ledger = ledger_of([key(1)]);
    let (first, again, other) =
        (vote(key(1), 1, 2, root(1)), vote(key(1), 1, 2, root(1)), vote(key(1), 1, 2, root(2)));
    let permit = permit(&mut ledger, vec![first, again, other]);
    assert_eq!(permit.granted(), [first, again]);
    assert_eq!(permit.refused()[0].1.code(), "double_vote");
}

#[test]
fn check_decides_like_permit_and_records_nothing() {
    let mut ledger = ledger_of([key(1), key(2)]);
    assert_eq!(verdict(&mut ledger, vote(key(1), 1, 2, root(1))), "granted");
    let query = request(vec![vote(key(1), 1, 2, root(2)), vote(key(2), 1, 2, root(2))]);
    for _ in 0..2 {
        let verdicts = ledger.check(&query);
        assert_eq!(verdicts[0].as_ref().map_err(Rejection::code), Err("double_vote"));
        assert_eq!(verdicts[1], Ok(()));
    }
    assert_eq!(ledger.watermark(&key(2)), Some(Watermark::default()));
}

#[test]
fn pruned_votes_stay_protected_by_the_floor() {
    let mut ledger = ledger_of([key(1)]);
    let last = RETAINED_VOTES as u64 + 10;
    for target in 1..=last {
        assert_eq!(verdict(&mut ledger, vote(key(1), target - 1, target, root(1))), "granted");
    }
    let floor = ledger.floor(&key(1)).and_then(|floor| floor.vote).expect("votes were pruned");
    assert_eq!((floor.source.0, floor.target.0), (9, 10));
    for target in 1..=10 {
        let again = verdict(&mut ledger, vote(key(1), target - 1, target, root(2)));
        assert!(["source_below_watermark", "target_below_watermark"].contains(&again), "{again}");
    }
    assert_eq!(verdict(&mut ledger, vote(key(1), 10, 11, root(1))), "granted", "still held exactly");
}

#[test]
fn a_raised_floor_refuses_possibly_lost_signatures() {
    let mut ledger = ledger_of([key(1)]);
    let vote_mark = AttestationEpochs { source: eth::Epoch(10), target: eth::Epoch(11) };
    let mark = Watermark { vote: Some(vote_mark), block: Some(eth::Slot(400)) };
    ledger.raise(&[(key(1), mark)]).expect("the store works");
    assert_eq!(verdict(&mut ledger, vote(key(1), 10, 11, root(1))), "target_below_watermark");
    assert_eq!(verdict(&mut ledger, vote(key(1), 9, 12, root(1))), "source_below_watermark");
    assert_eq!(verdict(&mut ledger, block(key(1), 400, root(1))), "slot_below_watermark");
    assert_eq!(verdict(&mut ledger, vote(key(1), 10, 12, root(1))), "granted");
    ledger.raise(&[(key(1), Watermark::default())]).expect("the store works");
    let mut reopened = Ledger::open(ledger.into_store()).expect("loads");
    assert_eq!(verdict(&mut reopened, vote(key(1), 10, 11, root(1))), "target_below_watermark");
    let unknown = reopened.raise(&[(key(2), mark)]);
    assert!(matches!(unknown, Err(slashing::Error::Refused(Rejection::UnknownValidator))), "{unknown:?}");
}

#[test]
fn only_a_ledger_that_is_behind_is_fast_forwarded() {
    let mark = |source, target, slot| Watermark {
        vote: Some(AttestationEpochs { source: eth::Epoch(source), target: eth::Epoch(target) }),
        block: Some(eth::Slot(slot)),
    };
    let mut ledger = ledger_of([key(1), key(2)]);
    assert_eq!(verdict(&mut ledger, vote(key(1), 4, 5, root(1))), "granted");
    assert_eq!(verdict(&mut ledger, block(key(1), 170, root(1))), "granted");
    let known = [(key(1), mark(4, 5, 170)), (key(2), Watermark::default()), (key(3), mark(9, 9, 9))];
    assert_eq!(ledger.fast_forward(&known).expect("the store works"), []);
    assert_eq!(ledger.floor(&key(1)), Some(mark(4, 5, 170).into()), "as the records alone have it");
    assert_eq!(ledger.fast_forward(&[]).expect("the store works"), []);

    let behind = ledger.fast_forward(&[(key(1), mark(3, 6, 160)), known[1]]).expect("the store works");
    let expected = slashing::Behind { key: key(1), ledger: mark(4, 5, 170), seen: mark(3, 6, 160) };
    assert_eq!(behind, [expected]);
    let mut reopened = Ledger::open(ledger.into_store()).expect("loads");
    assert_eq!(reopened.floor(&key(1)), Some(mark(4, 6, 170).into()));
    assert_eq!(verdict(&mut reopened, vote(key(1), 5, 6, root(2))), "target_below_watermark");
    assert_eq!(verdict(&mut reopened, vote(key(1), 5, 7, root(2))), "granted");
}

#[test]
fn possible_signatures_of_another_process_are_never_permitted_again() {
    let mark = |source, target, slot: Option<u64>| Watermark {
        vote: Some(AttestationEpochs { source: eth::Epoch(source), target: eth::Epoch(target) }),
        block: slot.map(eth::Slot),
    };
    let mut before = ledger_of([key(1)]);
    assert_eq!(verdict(&mut before, vote(key(1), 3, 4, root(1))), "granted");
    // The copy of another process: since then that one has signed a vote with target 5.
    let mut ledger = Ledger::open(before.into_store()).expect("loads");
    assert_eq!(verdict(&mut ledger, vote(key(1), 3, 4, root(1))), "granted", "a restart repeats");
    assert_eq!(verdict(&mut ledger, vote(key(1), 4, 5, root(2))), "granted");
    assert_eq!(ledger.reconcile(&[(key(1), mark(3, 4, None))]).expect("the store works"), []);

    let behind = ledger.reconcile(&[(key(1), mark(4, 5, None))]).expect("the store works");
    let expected = slashing::Behind { key: key(1), ledger: mark(3, 4, None), seen: mark(4, 5, None) };
    assert_eq!(behind, [expected], "equal heights, but another signature");
    assert_eq!(ledger.reconcile(&[(key(1), mark(4, 5, None))]).expect("the store works"), [], "said once");
    let mut reopened = Ledger::open(ledger.into_store()).expect("loads");
    assert_eq!(verdict(&mut reopened, vote(key(1), 4, 5, root(2))), "double_vote");
    assert_eq!(verdict(&mut reopened, vote(key(1), 3, 4, root(1))), "granted", "known before");
    assert_eq!(verdict(&mut reopened, vote(key(1), 5, 6, root(2))), "granted");
}

#[test]
fn a_raised_floor_covers_all_records() {
    let mut ledger = ledger_of([key(1)]);
    assert_eq!(verdict(&mut ledger, vote(key(1), 4, 5, root(1))), "granted");
    assert_eq!(verdict(&mut ledger, vote(key(1), 10, 12, root(1))), "granted");
    ledger.raise(&[(key(1), Watermark::default())]).expect("the store works");
    assert_eq!(ledger.floor(&key(1)), ledger.watermark(&key(1)).map(Floor::from));
    assert_eq!(verdict(&mut ledger, vote(key(1), 9, 13, root(2))), "surrounding");
    assert_eq!(verdict(&mut ledger, vote(key(1), 8, 9, root(2))), "source_below_watermark");
    assert_eq!(verdict(&mut ledger, vote(key(1), 10, 12, root(1))), "granted", "repetitions are harmless");
}

#[test]
fn every_rejection_has_its_own_code() {
    let mut codes = Rejection::CODES.to_vec();
    codes.sort_unstable();
    codes.dedup();
    assert_eq!(codes.len(), Rejection::CODES.len());
}
