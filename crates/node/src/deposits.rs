//! Which of a cluster's deposits the chain has seen. Since Electra a deposit waits in a queue before its validator exists.

use std::collections::{BTreeMap, BTreeSet};

use beacon::api::{Validator, ValidatorStatus};
use beacon::client::PendingDeposit;
use cluster::{FULL_DEPOSIT, GroupKey, Lock};
use eth::PublicKeyBytes;

use crate::Error;
use crate::chain_view::{self, Endpoints};

/// How old the head of a beacon node may be. A few slots may be empty.
const MAX_SLOTS_BEHIND: u64 = 32;

/// The validators of a cluster whose stake is not on the chain in full.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Deposits {
    /// Those without any deposit.
    pub unpaid: BTreeSet<GroupKey>,
    /// Those with too little to be activated, with their balance and queued deposits in Gwei.
    pub partial: BTreeMap<GroupKey, u64>,
    /// How many have enough with what is queued.
    pub queued: usize,
    /// Why the queue is unknown, if it is. Then any validator may have more than is said here.
    pub queue_error: Option<String>,
}

impl Deposits {
    /// Asks the beacon nodes. `None` while they are syncing: they would not know recent deposits.
    ///
    /// # Errors
    /// No beacon node of the lock's network tells the validators.
    pub async fn fetch(endpoints: Endpoints, lock: &Lock) -> Result<Option<Deposits>, Error> {
        let client = chain_view::client(endpoints, lock)?;
        let sync = client.syncing().await?;
        if sync.is_syncing || sync.el_offline || sync.sync_distance.0 > MAX_SLOTS_BEHIND {
            return Ok(None);
        }
        let keys: Vec<_> = lock.validators.iter().map(|validator| validator.group_key.0).collect();
        // The queue has tens of megabytes, and most starts do not need it.
        if Deposits::count(&keys, &client.validators_by_pubkey(&keys).await?, &[]) == Deposits::default() {
            return Ok(Some(Deposits::default()));
        }
        // In this order, a deposit that leaves the queue meanwhile is not overlooked.
        let queue = client.pending_deposits().await;
        let validators = client.validators_by_pubkey(&keys).await?;
        let counted = Deposits::count(&keys, &validators, queue.as_deref().unwrap_or_default());
        Ok(Some(Deposits { queue_error: queue.err().map(|error| error.to_string()), ..counted }))
    }

    fn count(keys: &[PublicKeyBytes], validators: &[Validator], queue: &[PendingDeposit]) -> Deposits {
        let mut paid: BTreeMap<PublicKeyBytes, u64> = keys.iter().map(|key| (*key, 0)).collect();
        for validator in validators {
            if validator.status != ValidatorStatus::PendingInitialized || validator.balance >= FULL_DEPOSIT {
                paid.remove(&validator.pubkey);
            }
            paid.entry(validator.pubkey).and_modify(|gwei| *gwei = validator.balance);
        }
        for deposit in queue {
            paid.entry(deposit.pubkey).and_modify(|gwei| *gwei = gwei.saturating_add(deposit.amount));
        }
        let paid = paid.iter().map(|(key, gwei)| (GroupKey(*key), *gwei));
        Deposits {
            unpaid: paid.clone().filter(|(_, gwei)| *gwei == 0).map(|(key, _)| key).collect(),
            partial: paid.clone().filter(|(_, gwei)| (1..FULL_DEPOSIT).contains(gwei)).collect(),
            queued: paid.filter(|(_, gwei)| *gwei >= FULL_DEPOSIT).count(),
            queue_error: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn balances_and_queued_deposits_add_up_and_an_exited_validator_needs_none() {
        const ETH: u64 = 1_000_000_000;
        let keys = [0, 1, 2, 3, 4].map(|byte| PublicKeyBytes([byte; 48]));
        let known = |key: usize, status, balance| Validator {
            index: eth::ValidatorIndex(key as u64),
            pubkey: keys[key],
            status,
            balance,
            activation_epoch: None,
        };
        let validators = [
            known(0, ValidatorStatus::WithdrawalDone, 0),
            known(1, ValidatorStatus::PendingInitialized, ETH),
            known(2, ValidatorStatus::PendingInitialized, ETH),
        ];
        let queue = [1, 4].map(|key| PendingDeposit { pubkey: keys[key], amount: 31 * ETH });
        let (unpaid, partial) = ([GroupKey(keys[3])].into(), [(GroupKey(keys[2]), ETH)].into());
        assert_eq!(
            Deposits::count(&keys[..4], &validators, &queue),
            Deposits { unpaid, partial, queued: 1, queue_error: None }
        );
    }
}
