//! Tests when a deposit is advised, and for which amounts.

use std::collections::BTreeMap;

use cluster::funding::{Advice, Blocker, NodeState, Observation, Registered, TopUp, advise};
use cluster::{Balance, Lock, Options, Secrets, create, withdrawal_credentials};
use eth::{Address, DepositData, DepositMessage, Hash32, SignatureBytes, Slot};

use crate::sample;

const ETH: u64 = 1_000_000_000;
const ABLE: [NodeState; 4] = [NodeState::Able; 4];
const OWNER: Address = Address([0xad; 20]);
const STRANGER: Address = Address([0x66; 20]);

/// The key of the cluster's validator, so that tests can sign any deposit.
fn secret(number: u8) -> bls::SecretKey {
    bls::SecretKey::from_bytes(&[number; 32]).expect("a secret key")
}

fn lock_with(amounts: &[u64], validators: u8) -> Lock {
    let options =
        Options { deposit_amounts: amounts.iter().map(|eth| eth * ETH).collect(), ..sample::options(4) };
    let secrets = Secrets::Existing((1..=validators).map(secret).collect());
    let mut lock =
        create(&options, secrets, &mut sample::randomness(1)).expect("these options are good").lock;
    // Existing keys get no deposits.
    let amounts = lock.definition.deposits_to_sign().expect("the amounts are good");
    lock.validators[0].deposits = amounts.into_iter().map(|gwei| deposit(OWNER, gwei / ETH)).collect();
    lock
}

fn lock() -> Lock {
    lock_with(&[], 1)
}

/// A valid deposit for the first validator.
fn deposit(address: Address, eth: u64) -> DepositData {
    let pubkey = eth::PublicKeyBytes(secret(1).public_key().to_bytes());
    let withdrawal_credentials = withdrawal_credentials(address, false);
    let message = DepositMessage { pubkey, withdrawal_credentials, amount: eth * ETH };
    let root = sample::options(4).network.deposit_root(&message);
    message.sign(SignatureBytes(secret(1).sign(root.as_bytes()).to_bytes()))
}

fn unsigned(address: Address, eth: u64) -> DepositData {
    DepositData { signature: SignatureBytes([0; 96]), ..deposit(address, eth) }
}

fn waiting(address: Address, actual: u64, effective: u64) -> Option<Registered> {
    let balance = Balance { actual: actual * ETH, effective: effective * ETH };
    Some(Registered {
        withdrawal_credentials: withdrawal_credentials(address, false),
        waiting: Some(balance),
    })
}

/// A fresh view of a chain with this state of the first validator.
fn seen(validator: Option<Registered>, queue: &[DepositData]) -> Observation {
    let key = cluster::GroupKey(eth::PublicKeyBytes(secret(1).public_key().to_bytes()));
    Observation {
        head: Slot(1_000),
        present: Slot(1_000),
        is_verified: true,
        validators: validator.map(|validator| (key, validator)).into_iter().collect(),
        queue: Some(queue.to_vec()),
    }
}

fn advice(validator: Option<Registered>, queue: &[DepositData]) -> Result<Advice, Blocker> {
    advise(&lock(), &ABLE, &[seen(validator, queue)])
}

fn foreign(credentials: Hash32) -> Result<Advice, Blocker> {
    Err(Blocker::ForeignCredentials(BTreeMap::from([(lock().validators[0].group_key, credentials)])))
}

#[test]
fn a_validator_without_a_deposit_needs_the_locks_full_one() {
    let expected = Advice {
        unpaid: vec![lock().validators[0].group_key],
        amounts: vec![32 * ETH],
        deposits: vec![deposit(OWNER, 32)],
        ..Advice::default()
    };
    assert_eq!(advice(None, &[]), Ok(expected));
}

#[test]
fn balances_and_queued_deposits_add_up_and_an_exited_validator_needs_none() {
    let queued = Ok(Advice { queued: 1, ..Advice::default() });
    assert_eq!(advice(waiting(OWNER, 1, 1), &[deposit(OWNER, 31)]), queued);
    assert_eq!(advice(None, &[deposit(OWNER, 1), deposit(OWNER, 31)]), queued);
    assert_eq!(advice(waiting(OWNER, 32, 32), &[]), Ok(Advice::default()));
    let exited = Registered { withdrawal_credentials: withdrawal_credentials(OWNER, false), waiting: None };
    assert_eq!(advice(Some(exited), &[]), Ok(Advice::default()));
}

#[test]
fn what_is_paid_is_the_balance_and_every_queued_deposit_of_the_validator() {
    let of_another = DepositData { pubkey: eth::PublicKeyBytes([9; 48]), ..deposit(OWNER, 7) };
    for later in [&[][..], &[2], &[2, 2], &[5, 1, 3]] {
        let queue: Vec<_> = later.iter().map(|eth| deposit(OWNER, *eth)).chain([of_another]).collect();
        let paid = 4 + later.iter().sum::<u64>();
        let with_the_first = [&[deposit(OWNER, 4)], &queue[..]].concat();
        for reported in [advice(waiting(OWNER, 4, 4), &queue), advice(None, &with_the_first)] {
            let top_up = reported.expect("advice").top_ups[0];
            assert_eq!((top_up.paid, top_up.missing), (paid * ETH, (32 - paid) * ETH), "{later:?}");
        }
    }
}

#[test]
fn nothing_is_requested_when_a_stake_goes_to_a_stranger() {
    let strangers = foreign(withdrawal_credentials(STRANGER, false));
    assert_eq!(advice(waiting(STRANGER, 1, 1), &[]), strangers);
    assert_eq!(advice(waiting(STRANGER, 1, 1), &[deposit(OWNER, 32)]), strangers);
    assert_eq!(advice(None, &[deposit(STRANGER, 1), deposit(OWNER, 32)]), strangers);
    let of_two = advise(&lock_with(&[], 2), &ABLE, &[seen(waiting(STRANGER, 1, 1), &[])]);
    assert_eq!(of_two, strangers, "whoever could sign for one key can sign for the other");
}

#[test]
fn credentials_are_the_owners_if_they_are_of_a_kind_with_an_address() {
    for kind in 0..=3 {
        let mut credentials = withdrawal_credentials(OWNER, false);
        credentials.0[0] = kind;
        let expected = if matches!(kind, 1 | 2) { Ok(Advice::default()) } else { foreign(credentials) };
        assert_eq!(
            advice(Some(Registered { withdrawal_credentials: credentials, waiting: None }), &[]),
            expected
        );
    }
}

#[test]
fn the_first_valid_deposit_decides_and_later_ones_count_unchecked() {
    let key = lock().validators[0].group_key;
    for address in [OWNER, STRANGER] {
        let reported = advice(None, &[unsigned(address, 32)]).expect("the chain will drop it");
        assert_eq!((reported.unpaid, reported.dropped, reported.queued), (vec![key], vec![key], 0));
    }
    let reported =
        advice(None, &[unsigned(STRANGER, 31), deposit(OWNER, 1)]).expect("the valid one is the owner's");
    assert_eq!(reported.top_ups, [TopUp { key, paid: ETH, missing: 31 * ETH, is_registered: false }]);
    let queued = Ok(Advice { queued: 1, ..Advice::default() });
    assert_eq!(advice(None, &[deposit(OWNER, 1), unsigned(STRANGER, 31)]), queued);
    assert_eq!(advice(waiting(OWNER, 1, 1), &[unsigned(STRANGER, 31)]), queued);
}

#[test]
fn one_more_does_not_activate_a_validator_with_thirty_one() {
    let missing =
        |validator, queue: &[DepositData]| advice(validator, queue).expect("advice").top_ups[0].missing / ETH;
    assert_eq!(missing(waiting(OWNER, 31, 31), &[]), 2);
    assert_eq!(missing(waiting(OWNER, 32, 31), &[]), 1);
    assert_eq!(missing(waiting(OWNER, 31, 31), &[deposit(OWNER, 1)]), 1);
    assert_eq!(missing(None, &[deposit(OWNER, 31), deposit(OWNER, 1)]), 1);
    assert_eq!(missing(waiting(OWNER, 31, 30), &[]), 1);
    assert_eq!(missing(waiting(OWNER, 30, 30), &[]), 2);
}

/// The specification's steps, for each way in which epochs can end between the deposits.
fn always_activates(first: u64, later: &[u64]) -> bool {
    (0..1_u32 << later.len()).all(|epoch_ends| {
        let (mut balance, mut effective) = (first, (first - first % ETH).min(32 * ETH));
        for step in 0..=later.len() {
            let ends_epoch = step == later.len() || epoch_ends >> step & 1 == 1;
            if ends_epoch && (balance + ETH / 4 < effective || effective + ETH / 4 * 5 < balance) {
                effective = (balance - balance % ETH).min(32 * ETH);
            }
            balance += later.get(step).unwrap_or(&0);
        }
        effective >= 32 * ETH
    })
}

#[test]
fn what_counts_as_enough_activates_in_whichever_epochs_it_is_credited() {
    let amounts =
        [4, 5, 6, 8, 60, 64, 112, 116, 119, 120, 121, 124, 125, 127, 128].map(|quarters| quarters * ETH / 4);
    let amounts = [&amounts[..], &[ETH / 4 * 5 + 1]].concat();
    let mut orders: Vec<Vec<u64>> = vec![Vec::new()];
    for _ in 0..4 {
        orders = orders
            .iter()
            .flat_map(|order| amounts.iter().map(move |more| [order, &[*more][..]].concat()))
            .collect();
        for order in &orders {
            let (balance, later) = (Balance::of_first_deposit(order[0]), &order[1..]);
            assert_eq!(balance.activates_with(later), always_activates(order[0], later), "{order:?}");
            let missing = balance.missing_after(later);
            let with = |more: u64| always_activates(order[0], &[later, &[more]].concat());
            assert!(with(missing) && (missing == ETH || !with(missing - ETH)), "{order:?} and {missing}");
        }
    }
}

#[test]
fn split_amounts_are_requested_in_an_order_that_activates() {
    let cases: [(&[u64], &[u64]); 6] = [
        (&[31, 1], &[1, 31]),
        (&[16, 16], &[16, 16]),
        (&[30, 1, 1], &[1, 1, 30]),
        (&[8, 32], &[32]),
        (&[16, 16, 16], &[16, 16]),
        (&[1; 32], &[1; 33]),
    ];
    for (given, expected) in cases {
        let reported = advise(&lock_with(given, 1), &ABLE, &[seen(None, &[])]).expect("advice");
        assert_eq!(reported.amounts.iter().map(|gwei| gwei / ETH).collect::<Vec<_>>(), expected);
        assert!(
            reported
                .amounts
                .iter()
                .all(|gwei| reported.deposits.iter().any(|deposit| deposit.amount == *gwei))
        );
    }
}

#[test]
fn only_a_verified_head_that_is_fresh_by_the_clock_gives_advice() {
    let lock = lock();
    for (head, is_verified, is_fresh) in [
        (980, true, false),
        (997, true, false),
        (998, true, true),
        (1_001, true, true),
        (1_002, true, false),
        (1_000, false, false),
    ] {
        let reported =
            advise(&lock, &ABLE, &[Observation { head: Slot(head), is_verified, ..seen(None, &[]) }]);
        assert_eq!(reported.err(), (!is_fresh).then_some(Blocker::NoFreshHead), "{head}");
    }
    assert_eq!(advise(&lock, &ABLE, &[]), Err(Blocker::NoFreshHead));
}

#[test]
fn no_beacon_node_alone_gets_a_payment_requested() {
    let lock = lock();
    let (empty, paid) = (seen(None, &[]), seen(None, &[deposit(OWNER, 32)]));
    let without_queue = |observed: Observation| Observation { queue: None, ..observed };
    let cases = [
        (paid.clone(), Err(Blocker::Disagreement)),
        (without_queue(seen(waiting(OWNER, 1, 1), &[])), Err(Blocker::Disagreement)),
        (without_queue(seen(waiting(STRANGER, 1, 1), &[])), foreign(withdrawal_credentials(STRANGER, false))),
        (without_queue(empty.clone()), advice(None, &[])),
    ];
    for (other, expected) in cases {
        assert_eq!(advise(&lock, &ABLE, &[empty.clone(), other.clone()]), expected);
        assert_eq!(advise(&lock, &ABLE, &[other, empty.clone()]), expected);
    }
    let behind = Observation { head: Slot(980), ..empty.clone() };
    assert_eq!(advise(&lock, &ABLE, &[behind, paid]).map(|reported| reported.queued), Ok(1));
    assert_eq!(advise(&lock, &ABLE, &[without_queue(empty)]), Err(Blocker::UnknownQueue));
    assert_eq!(
        advise(&lock, &ABLE, &[without_queue(seen(waiting(OWNER, 32, 32), &[]))]),
        Ok(Advice::default())
    );
}

#[test]
fn a_payment_needs_enough_nodes_that_run_the_lock_and_are_able() {
    let mut lock = lock();
    for missing in [NodeState::Absent, NodeState::OtherLock, NodeState::Unable] {
        let (three, two) =
            ([ABLE[0], ABLE[0], NodeState::Unreported, missing], [ABLE[0], ABLE[0], missing, missing]);
        for needs_money in [seen(None, &[]), seen(waiting(OWNER, 1, 1), &[])] {
            assert!(advise(&lock, &three, std::slice::from_ref(&needs_money)).is_ok());
            assert_eq!(advise(&lock, &two, &[needs_money]), Err(Blocker::TooFewNodes));
        }
        assert_eq!(advise(&lock, &two, &[seen(waiting(OWNER, 32, 32), &[])]), Ok(Advice::default()));
    }
    let able = |count: usize| [vec![NodeState::Able; count], vec![NodeState::Absent; 4 - count]].concat();
    for (threshold, count) in [(4, 3), (2, 2)] {
        lock.definition.threshold = threshold;
        assert_eq!(advise(&lock, &able(count), &[seen(None, &[])]), Err(Blocker::TooFewNodes));
    }
}

#[test]
fn a_deposit_of_the_lock_is_verified_before_it_is_requested() {
    for wrong in [unsigned(OWNER, 32), deposit(STRANGER, 32), deposit(OWNER, 31)] {
        let mut lock = lock();
        lock.validators[0].deposits = vec![wrong];
        let needed = Advice {
            unpaid: vec![lock.validators[0].group_key],
            amounts: vec![32 * ETH],
            ..Advice::default()
        };
        assert_eq!(advise(&lock, &ABLE, &[seen(None, &[])]), Err(Blocker::NoDeposit(Box::new(needed))));
        assert_eq!(advise(&lock, &[NodeState::Absent; 4], &[seen(None, &[])]), Err(Blocker::TooFewNodes));
    }
}

#[test]
fn other_credentials_of_a_funded_split_key_are_named_and_hold_up_no_other_validator() {
    let mut lock = lock_with(&[], 2);
    let (new, split) = (lock.validators[0].group_key, lock.validators[1].group_key);
    let mut bls_credentials = withdrawal_credentials(OWNER, false);
    bls_credentials.0[0] = 0;
    for credentials in [bls_credentials, withdrawal_credentials(STRANGER, false)] {
        let chain = |waiting: Option<Balance>| {
            let validator = Registered { withdrawal_credentials: credentials, waiting };
            [Observation { validators: BTreeMap::from([(split, validator)]), ..seen(None, &[]) }]
        };
        let named = BTreeMap::from([(split, credentials)]);
        let blocker = Err(Blocker::ForeignCredentials(named.clone()));
        lock.validators[1].deposits.clear();
        let reported = advise(&lock, &ABLE, &chain(None)).expect("the split key needs no payment");
        assert_eq!((reported.unpaid, reported.other_credentials), (vec![new], named));
        assert_eq!(advise(&lock, &ABLE, &chain(Some(Balance::of_first_deposit(ETH)))), blocker);
        lock.validators[1].deposits.push(deposit(OWNER, 32));
        assert_eq!(advise(&lock, &ABLE, &chain(None)), blocker);
    }
}
