//! The amounts that decide a request add up over none, one and several items, and the chain's queues end at their limits.

use beacon::api::ValidatorStatus as Status;
use beacon::client::PendingWithdrawal;
use eth::{Epoch, ValidatorIndex};

use super::{Action, ETH, Scene, at, others};

/// Whole ETH.
const AMOUNTS: [&[u64]; 4] = [&[], &[2], &[1, 2], &[3, 1, 2]];

fn withdrawal(index: u64, whole_eth: u64, epoch: u64) -> PendingWithdrawal {
    let (validator_index, withdrawable_epoch) = (ValidatorIndex(index), Epoch(epoch));
    PendingWithdrawal { validator_index, amount: whole_eth * ETH, withdrawable_epoch }
}

#[test]
fn all_waiting_withdrawals_of_a_validator_and_no_others_lessen_what_it_can_give() {
    let mut scene = Scene::active();
    for amounts in AMOUNTS {
        let own = amounts.iter().map(|whole_eth| withdrawal(0, *whole_eth, 1_200 + whole_eth));
        scene.facts.withdrawals = Some(own.chain([withdrawal(7, 5, 1_300)]).collect());
        let waiting = amounts.iter().sum::<u64>();
        let expected = amounts.iter().max().map(|most| (waiting * ETH, Epoch(1_200 + most)));
        assert_eq!(scene.facts.withdrawing(ValidatorIndex(0)), expected);
        let free = 8 - waiting;
        assert!(scene.request(Action::Withdraw(free * ETH), &[0], None).is_ok(), "{amounts:?}");
        scene.refuses(Action::Withdraw(free * ETH + 1), &[0], &format!("at most {free} ETH"));
        assert_eq!(scene.request(Action::Exit, &[0], None).is_ok(), amounts.is_empty());
    }
}

#[test]
fn all_queued_deposits_of_a_validator_and_no_others_count_for_what_a_top_up_pays_back() {
    let mut scene = Scene::active();
    for amounts in AMOUNTS {
        let own = amounts.iter().map(|whole_eth| scene.ours(*whole_eth, 7_000));
        let queue: Vec<_> = others(2, 5).into_iter().chain(own).collect();
        scene.queue(&queue);
        let room = 2_048 - 40 - amounts.iter().sum::<u64>();
        let notes = |whole_eth: u64| {
            scene.request(Action::TopUp(whole_eth * ETH), &[0], None).expect("it is allowed").notes.concat()
        };
        assert!(!notes(room).contains("paid back"), "{amounts:?}");
        assert!(notes(room + 1).contains("so 1 ETH will be paid back"), "{amounts:?}");
    }
}

#[test]
fn all_sources_and_all_earlier_consolidations_into_a_target_count_for_its_2048_eth() {
    let mut scene = Scene::active();
    scene.register(8, Status::ActiveOngoing, 100);
    // Validator 50 is not known and counts with 32 ETH. Validator 60 goes into another target.
    for (earlier, coming) in [(&[][..], 0), (&[8], 100), (&[50], 32), (&[8, 50, 51], 164)] {
        let pending = earlier.iter().map(|source| (*source, 0)).chain([(60, 9)]);
        scene.facts.consolidations =
            Some(pending.map(|(source, into)| (ValidatorIndex(source), ValidatorIndex(into))).collect());
        for sources in [&[7][..], &[7, 1], &[7, 1, 2]] {
            let fitting = 2_048 - coming - 32 * sources.len() as u64;
            scene.validator(0).details.effective_balance = Some(fitting * ETH);
            assert!(
                scene.request(Action::Consolidate(at(0)), sources, None).is_ok(),
                "{earlier:?} {sources:?}"
            );
            scene.validator(0).details.effective_balance = Some((fitting + 1) * ETH);
            scene.refuses(Action::Consolidate(at(0)), sources, "would reach 2049 ETH");
        }
    }
}

#[test]
fn requests_are_made_only_if_all_of_them_fit_into_the_chains_queue() {
    let mut scene = Scene::active();
    scene.register(1, Status::ActiveOngoing, 40);
    scene.credentials(1, cluster::withdrawal_credentials(scene.owner, true));
    // Both queues of the minimal preset have 64 places.
    for waiting in [62, 63, 64, 65, 200, 0] {
        let strangers = || 100..100 + waiting;
        scene.facts.withdrawals = Some(strangers().map(|index| withdrawal(index, 1, 1_200)).collect());
        scene.facts.consolidations =
            Some(strangers().map(|index| (ValidatorIndex(index), ValidatorIndex(9))).collect());
        for (action, named) in [(Action::Withdraw(ETH), [0, 1]), (Action::Consolidate(at(0)), [7, 2])] {
            for count in [1, 2] {
                let is_full =
                    scene.request(action, &named[..count], None).err().map(|why| why.contains("is full"));
                assert_eq!(is_full, (waiting + count as u64 > 64).then_some(true), "{waiting} and {count}");
            }
        }
    }
}
