//! Determines each validator's lifecycle stage, and when it will reach the next one.

use beacon::api::{Validator, ValidatorStatus};
use cluster::{Balance, GroupKey, Lock};
use diagnosis::validator_status::{CredentialKind, NextStage, Stage, ValidatorSummary};
use eth::{Address, Epoch};

use super::facts::Facts;
use super::rules::{after, sum};

/// Returns a status summary for each validator, in the lock's order. `fee_recipient` returns a validator's current fee recipient.
pub fn summaries(
    lock: &Lock,
    facts: &Facts,
    fee_recipient: impl Fn(&GroupKey) -> Address,
) -> Vec<ValidatorSummary> {
    let summary = |(position, validator): (usize, &cluster::Validator)| {
        let key = validator.group_key;
        let known = facts.validators.get(&key);
        let queued = still_queued(facts, &key);
        let (stage, next) = match known {
            Some(known) => on_chain(facts, known, queued),
            None => match queued {
                None => (Stage::Unknown, None),
                Some([]) => (Stage::Unpaid, None),
                Some([(first, credited), later @ ..]) => {
                    with_deposits(facts, Balance::of_first_deposit(*first), *credited, later)
                }
            },
        };
        let in_lock = || {
            let address = lock.definition.addresses_of(position)?.withdrawal.address()?;
            Some(cluster::withdrawal_credentials(address, lock.definition.compounding))
        };
        let credentials = match known {
            Some(known) => known.details.withdrawal_credentials,
            None => facts.deposits.get(&key).and_then(|paid| paid.credentials).or_else(in_lock),
        };
        let is_leaving = matches!(stage, Stage::Exiting | Stage::Exited);
        let target = known.and_then(|known| facts.consolidations.as_ref()?.get(&known.index).copied());
        ValidatorSummary {
            key,
            index: known.map(|known| known.index),
            stage,
            next,
            balance: known.map_or(0, |known| known.balance),
            queued: sum(queued.unwrap_or_default().iter().map(|(amount, _)| *amount)),
            withdrawal_address: credentials.as_ref().and_then(cluster::withdrawal_address),
            credentials: credentials.as_ref().map_or(CredentialKind::Bls, CredentialKind::of),
            consolidates_into: if is_leaving { target } else { None },
            fee_recipient: fee_recipient(&key),
        }
    };
    lock.validators.iter().enumerate().map(summary).collect()
}

/// Returns the validator's pending deposits, each as its amount in Gwei and the epoch in which it should be processed.
///
/// The chain may have processed some deposits since `facts` last read the queue. So any rise in the validator's balance since that read is
/// put down to deposits. For example, if the balance has risen by 32 ETH and the first deposit is 32 ETH, that deposit is left out.
///
/// Returns `None` if the queue has not been read. Also returns `None` if the balance has risen by more than the sum of the deposits,
/// because the data is then outdated.
pub(super) fn still_queued<'a>(facts: &'a Facts, key: &GroupKey) -> Option<&'a [(u64, Epoch)]> {
    let paid = facts.deposits.get(key)?;
    let balance = facts.validators.get(key).map_or(0, |known| known.balance);
    let mut credited = balance.saturating_sub(paid.balance);
    let mut rest = &paid.amounts[..];
    while let Some(((amount, _), later)) = rest.split_first().filter(|((amount, _), _)| *amount <= credited) {
        credited -= amount;
        rest = later;
    }
    if credited == 0 || !rest.is_empty() { Some(rest) } else { None }
}

type Standing = (Stage, Option<NextStage>);

fn estimated(facts: &Facts, stage: Stage, epoch: Option<Epoch>) -> Option<NextStage> {
    // What is overdue is expected soon, not in the past.
    let time = epoch.map(|epoch| facts.rules.time(epoch.max(after(facts.epoch(), 1))));
    Some(NextStage { stage, time, is_fixed: false })
}

fn fixed(facts: &Facts, stage: Stage, epoch: Option<Epoch>) -> Option<NextStage> {
    Some(NextStage { stage, time: epoch.map(|epoch| facts.rules.time(epoch)), is_fixed: epoch.is_some() })
}

/// Returns the current and the next lifecycle stage, such as active or exiting, of a validator that is on chain. `queued` lists its pending
/// deposits, if they are known.
///
/// The beacon node's status may be from the previous epoch, so the activation and exit epochs are also considered.
fn on_chain(facts: &Facts, validator: &Validator, queued: Option<&[(u64, Epoch)]>) -> Standing {
    use ValidatorStatus as Status;
    let now = facts.epoch();
    let details = validator.details;
    let has_come = |epoch: Option<Epoch>| epoch.is_some_and(|epoch| epoch <= now);
    let activation = validator.activation_epoch.filter(|epoch| *epoch != eth::FAR_FUTURE_EPOCH);
    let withdrawal = || estimated(facts, Stage::Withdrawn, paid_out_by(facts, validator));
    // The chain activates a validator when its epoch of eligibility is finalized, at the end of the one after.
    let activating = |eligible: Epoch| {
        let epoch = facts.rules.in_effect(after(eligible, 1).max(now));
        let expected = if facts.is_finalizing { Some(epoch) } else { None };
        (Stage::Activating, estimated(facts, Stage::Active, expected))
    };
    match validator.status {
        Status::WithdrawalDone => (Stage::Withdrawn, None),
        // The stake is gone, and the balance is what its sync committee has earned since.
        Status::WithdrawalPossible if details.effective_balance == Some(0) => (Stage::Withdrawn, None),
        Status::ActiveSlashed | Status::ExitedSlashed => (Stage::Slashed, withdrawal()),
        Status::ExitedUnslashed | Status::WithdrawalPossible => (Stage::Exited, withdrawal()),
        Status::ActiveExiting if has_come(details.exit_epoch) => (Stage::Exited, withdrawal()),
        Status::ActiveExiting => (Stage::Exiting, fixed(facts, Stage::Exited, details.exit_epoch)),
        Status::ActiveOngoing => (Stage::Active, None),
        Status::PendingQueued if has_come(activation) => (Stage::Active, None),
        Status::PendingQueued if activation.is_some() => {
            (Stage::Activating, fixed(facts, Stage::Active, activation))
        }
        Status::PendingQueued => activating(details.eligibility_epoch.unwrap_or(now)),
        Status::PendingInitialized => match queued {
            _ if balance_of(validator).activates_with(&[]) => activating(after(now, 1)),
            Some(queued) => with_deposits(facts, balance_of(validator), now, queued),
            None => (Stage::Unknown, None),
        },
    }
}

pub(super) fn balance_of(validator: &Validator) -> Balance {
    let first = Balance::of_first_deposit(validator.balance);
    Balance { effective: validator.details.effective_balance.unwrap_or(first.effective), ..first }
}

/// Determines whether a pending validator's deposits are enough to activate it, and estimates when. `balance` is its balance as of epoch
/// `since`. `later` lists its queued deposits, each with the epoch in which it will be credited.
fn with_deposits(facts: &Facts, balance: Balance, since: Epoch, later: &[(u64, Epoch)]) -> Standing {
    let amounts: Vec<u64> = later.iter().map(|(amount, _)| *amount).collect();
    // Each deposit has at least 1 ETH, so this bounds the work for a validator that somebody floods with them.
    let enough = (0..=amounts.len().min(64)).find(|count| balance.activates_with(&amounts[..*count]));
    let Some(count) = enough else { return (Stage::Underpaid, None) };
    let epoch = later[..count].last().map_or(since, |(_, credited)| *credited);
    let is_known = facts.is_finalizing && facts.active.is_some();
    let expected = if is_known { Some(epoch) } else { None };
    (Stage::Queued, estimated(facts, Stage::Activating, expected))
}

/// Returns the epoch by which an exited validator's stake will have been paid out: at most one sweep after it becomes withdrawable.
fn paid_out_by(facts: &Facts, validator: &Validator) -> Option<Epoch> {
    let withdrawable = validator.details.withdrawable_epoch?;
    let is_source = facts.consolidations.as_ref().is_some_and(|all| all.contains_key(&validator.index));
    if is_source && !validator.status.is_slashed() {
        return Some(withdrawable);
    }
    cluster::withdrawal_address(&validator.details.withdrawal_credentials?)?;
    Some(after(withdrawable, facts.rules.sweep_epochs(facts.active?)))
}
