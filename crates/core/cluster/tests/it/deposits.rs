//! The deposits in a lock: validator, withdrawal address and signature.

use cluster::{DepositProblem, Error, Lock};
use eth::DepositData;

use crate::sample;

#[test]
fn deposits_of_a_new_cluster_are_good() {
    assert_eq!(sample::cluster(4, 2).lock.check_deposits(), Ok(()));
}

#[test]
fn the_error_names_the_fault_of_a_deposit() {
    type Change = fn(&mut Lock, &mut DepositData);
    let cases: [(Change, DepositProblem); 4] = [
        (|_, deposit| deposit.amount += 1, DepositProblem::Signature),
        (|_, deposit| deposit.signature.0[5] ^= 1, DepositProblem::Signature),
        (|_, deposit| deposit.withdrawal_credentials.0[31] ^= 1, DepositProblem::Withdrawal),
        (|lock, deposit| deposit.pubkey = lock.validators[0].group_key.0, DepositProblem::OtherValidator),
    ];
    for (change, problem) in cases {
        let mut lock = sample::cluster(4, 2).lock;
        let mut deposit = lock.validators[1].deposits[1];
        change(&mut lock, &mut deposit);
        lock.validators[1].deposits[1] = deposit;
        assert_eq!(lock.check_deposits(), Err(Error::Deposit { validator: 1, problem }));
    }
}

#[test]
fn an_empty_deposit_entry_is_accepted() {
    let mut lock = sample::cluster(4, 1).lock;
    lock.validators[0].deposits = vec![DepositData::default()];
    assert_eq!(lock.check_deposits(), Ok(()));
}
