//! Each bounded list just below its limit, at it, beyond it, and after it was full.

use eth::{Address, Epoch, Root};
use qbft::PeerIndex;
use reconfiguration::limits::{AFTER_EXPIRY_S, NEW_VALIDATORS, PER_AUTHOR, RESPONSE_MESSAGES};
use reconfiguration::share_bundle::{RecoveryKey, RecoveryKeys};
use reconfiguration::{
    Body, Content, Id, NewValidators, Query, Rejection, Replacement, ReplacementProofs, SignedMessage,
    Suggestion,
};

use crate::replacements::{key, lock};
use crate::scene::{NOW, Scene, fees};

const REPLACEMENT: Replacement = Replacement { last_epoch: Some(Epoch(9)), id: Id(Root([7; 32])) };

fn around(limit: usize) -> [usize; 4] {
    [limit - 1, limit, limit + 1, 3 * limit]
}

fn suggestion(scene: &Scene, author: u8, number: usize, created: u64) -> SignedMessage {
    let content = fees(number as u8 + 1, &[0]);
    scene.signed(author, Body::Suggestion(Suggestion { created, expires: created + 60, content }))
}

#[test]
fn of_any_number_of_backups_the_first_and_the_latest_15_get_bundles() {
    let mut keys = RecoveryKeys::default();
    for made in 0..50_usize {
        let kept = (0..made).filter(|number| *number == 0 || number + 15 >= made);
        let expected: Vec<String> = kept.map(|number| number.to_string()).collect();
        assert_eq!(keys.recipients(Root([1; 32]), false), expected);
        keys.add(RecoveryKey { recipient: made.to_string(), lock: Root::ZERO });
    }
}

#[test]
fn a_bundle_is_for_the_backups_of_its_own_lock_only_if_it_exists_and_no_other_backup_does() {
    for (locks, without_bundle, with_bundle) in [
        (&[][..], "", ""),
        (&[1], "", "0"),
        (&[2], "0", "0"),
        (&[1, 1], "", "01"),
        (&[1, 2], "1", "1"),
        (&[2, 1], "0", "0"),
        (&[2, 1, 3], "02", "02"),
    ] {
        let mut keys = RecoveryKeys::default();
        for (number, lock) in locks.iter().enumerate() {
            keys.add(RecoveryKey { recipient: number.to_string(), lock: Root([*lock; 32]) });
        }
        let chosen = [false, true].map(|has_bundle| keys.recipients(Root([1; 32]), has_bundle).concat());
        assert_eq!(chosen, [without_bundle, with_bundle], "{locks:?}");
    }
}

#[test]
fn an_authors_room_keeps_its_first_suggestions_and_is_free_again_when_they_are_forgotten() {
    for count in around(PER_AUTHOR) {
        let mut scene = Scene::new();
        for now in [NOW, NOW + 60 + AFTER_EXPIRY_S] {
            scene.pools[0].sweep(now);
            for number in 0..count {
                let message = suggestion(&scene, 3, number, now);
                let expected = if number < PER_AUTHOR { Ok(true) } else { Err(Rejection::TooMany) };
                assert_eq!(scene.pools[0].take(message, now), expected, "{number} of {count}");
            }
            assert_eq!(scene.pools[0].entries().len(), count.min(PER_AUTHOR));
        }
    }
}

#[test]
fn what_does_not_fit_into_one_response_comes_with_the_next() {
    for count in [0, 1, RESPONSE_MESSAGES - 1, RESPONSE_MESSAGES, RESPONSE_MESSAGES + 1, 3 * PER_AUTHOR] {
        let mut scene = Scene::new();
        for number in 0..count {
            let message = suggestion(&scene, 1 + number as u8 % 3, number, NOW);
            scene.pools[1].take(message, NOW).expect("its author has room");
        }
        let first = count.min(RESPONSE_MESSAGES);
        for expected in [first, count - first, 0] {
            let response = Query::of(&scene.pools[0]).response(&scene.pools[1]);
            let response: Vec<SignedMessage> = response.into_iter().cloned().collect();
            assert_eq!(response.len(), expected, "of {count}");
            response.into_iter().for_each(|one| assert_eq!(scene.pools[0].take(one, NOW), Ok(true)));
        }
        assert_eq!(Query::of(&scene.pools[0]), Query::of(&scene.pools[1]));
    }
}

#[test]
fn of_any_number_of_locks_a_node_queries_the_latest_32_that_are_not_settled() {
    for count in around(32) {
        let locks = || (1..=count as u8).map(|number| lock(number, number));
        let [mut requester, first, second] = [3, 0, 1].map(|operator| {
            let mut proofs = ReplacementProofs::open(lock(1, 1), key(operator), b"");
            for present in locks() {
                proofs.begin(present);
                assert!(operator == 3 || proofs.report(REPLACEMENT));
            }
            proofs
        });
        let latest_first: Vec<Root> = locks().rev().map(|lock| lock.hash).collect();
        assert_eq!(first.reports(&latest_first).len(), count.min(32));
        for expected in latest_first.chunks(32) {
            assert_eq!(requester.unsettled(), expected, "of {count}");
            [&first, &second]
                .iter()
                .for_each(|peer| assert_eq!(requester.take(&peer.reports(expected)), Ok(true)));
            assert_eq!(requester.last_epoch(), REPLACEMENT.last_epoch);
        }
        assert_eq!(requester.unsettled(), []);
    }
}

#[test]
fn a_report_beyond_the_512_of_one_message_counts_only_with_the_next_message() {
    let [first, second] = [0, 1].map(|operator| {
        let body = Body::Changed { id: REPLACEMENT.id, last_epoch: REPLACEMENT.last_epoch };
        SignedMessage::sign(Root([1; 32]), PeerIndex(operator), body, &key(operator))
    });
    for count in around(512) {
        let mut proofs = ReplacementProofs::open(lock(1, 1), key(3), b"");
        assert_eq!(proofs.take(std::slice::from_ref(&first)), Ok(true));
        let mut reports = vec![first.clone(); count - 1];
        reports.push(second.clone());
        assert_eq!((proofs.take(&reports), proofs.replacement().is_some()), (Ok(count <= 512), count <= 512));
        assert_eq!(
            (proofs.take(&reports[count - 1..]), proofs.replacement()),
            (Ok(count > 512), Some(REPLACEMENT))
        );
    }
}

#[test]
fn the_new_validators_of_all_groups_count_together_and_each_gets_the_addresses_of_its_group() {
    let (scene, most) = (Scene::new(), NEW_VALIDATORS as u32);
    for (counts, is_possible) in [
        (&[][..], false),
        (&[1], true),
        (&[2, 1, 3], true),
        (&[2, 0, 3], false),
        (&[most - 2, 1], true),
        (&[1, most - 2, 1], true),
        (&[1, most - 1, 1], false),
        (&[most, most], false),
        (&[u32::MAX, 2], false),
    ] {
        let group = |(count, byte): (&u32, u8)| NewValidators {
            count: *count,
            fee_recipient: Address([byte; 20]),
            withdrawal: Address([byte + 100; 20]),
        };
        let groups: Vec<NewValidators> = counts.iter().zip(1..).map(group).collect();
        let definition = Content::Validators(groups.clone()).new_definition(&scene.lock).ok().flatten();
        assert_eq!(definition.is_some(), is_possible, "{counts:?}");
        let Some(definition) = definition else { continue };
        let of_each = groups.iter().flat_map(|group| (0..group.count).map(move |_| group));
        for (position, group) in (scene.lock.validators.len()..).zip(of_each) {
            let addresses = definition.addresses_of(position).expect("it has this validator");
            assert_eq!(
                (addresses.fee_recipient.address(), addresses.withdrawal.address()),
                (Some(group.fee_recipient), Some(group.withdrawal))
            );
        }
    }
}
