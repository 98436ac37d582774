//! Reads the cluster's validators and the chain's queues from beacon nodes. Anything that they do not report stays unknown.

use std::collections::{BTreeMap, BTreeSet};

use beacon::api::{Validator, ValidatorStatus};
use beacon::client::{Client, PendingConsolidation, PendingDeposit, PendingWithdrawal};
use cluster::funding::Observation;
use cluster::words::duration;
use cluster::{FULL_DEPOSIT, GroupKey, Lock, utc_time};
use eth::{Epoch, Hash32, Slot, Spec, ValidatorIndex};

use super::rules::{Churn, Rules, after, sum};

/// How many epochs the finalized epoch may lag behind the current one. A lag of two is normal. Beyond this limit, the validator status no
/// longer estimates when deposits will be credited or validators activated.
const FINALITY_LAG: u64 = 4;

/// The chain state that has been read so far: the cluster's validators and the chain's queues. Forecasts and request checks are based on
/// it.
#[derive(Clone, Debug)]
pub struct Facts {
    /// The current Unix time, in seconds.
    pub now: u64,
    pub validators: BTreeMap<GroupKey, Validator>,
    /// Messages that explain why some data could not be read.
    pub problems: Vec<String>,
    /// Whether the beacon node's head, when last fetched, was too old to show the latest deposits or was optimistic (not yet verified by
    /// the execution client).
    pub is_stale: bool,
    pub(super) rules: Rules,
    /// The approximate number of active validators on the chain.
    pub(super) active: Option<u64>,
    pub(super) is_finalizing: bool,
    /// The queued deposits of each validator of the lock. It is empty until the queue is read.
    pub(super) deposits: BTreeMap<GroupKey, Paid>,
    /// The total Gwei in the deposit queue for each validator in `self.validators`, or `None` until the queue has been read. The map can
    /// include validators outside this cluster, such as the source of a consolidation.
    pub(super) top_ups: Option<BTreeMap<GroupKey, u64>>,
    /// Maps the source of each pending consolidation to its target.
    pub(super) consolidations: Option<BTreeMap<ValidatorIndex, ValidatorIndex>>,
    pub(super) withdrawals: Option<Vec<PendingWithdrawal>>,
    pub(super) exiting: Option<Vec<Validator>>,
    /// The members of the current and next sync committees, each with the epoch at which its duties end.
    pub(super) sync_members: Option<BTreeMap<ValidatorIndex, Epoch>>,
}

/// One validator's deposits in the chain's queue. Omits those that the chain will discard, such as a first deposit with an invalid
/// signature.
#[derive(Clone, Debug, Default)]
pub(super) struct Paid {
    /// The validator's balance in Gwei when the chain's deposit queue was read. Comparing it with a later balance shows which deposits have
    /// been credited since, so the queue need not be read again.
    pub(super) balance: u64,
    /// The withdrawal credentials from the validator's first valid queued deposit. `None` if the validator is already on chain, or has no
    /// such deposit.
    pub(super) credentials: Option<Hash32>,
    /// The validator's deposits that were still queued when the queue was read, as `(gwei, epoch)`. The validator's balance is expected to
    /// include each deposit from its `epoch` on.
    pub(super) amounts: Vec<(u64, Epoch)>,
}

impl Facts {
    /// Creates a snapshot of the chain at `now`, in Unix seconds, that only knows `validators`. The chain's queues of pending deposits,
    /// withdrawals and consolidations have not been read yet.
    pub fn new(spec: Spec, validators: BTreeMap<GroupKey, Validator>, now: u64) -> Facts {
        Facts {
            now,
            validators,
            problems: Vec::new(),
            is_stale: false,
            rules: Rules::new(spec),
            active: None,
            is_finalizing: true,
            deposits: BTreeMap::new(),
            top_ups: None,
            consolidations: None,
            withdrawals: None,
            exiting: None,
            sync_members: None,
        }
    }

    fn slot(&self) -> Slot {
        let spec = &self.rules.spec;
        Slot(self.now.saturating_sub(spec.genesis.genesis_time).saturating_mul(1000) / spec.slot_duration_ms)
    }

    pub fn epoch(&self) -> Epoch {
        self.rules.spec.epoch_of(self.slot())
    }

    /// Formats a Unix time for display, including the time remaining if it is in the future.
    pub fn shown_time(&self, time: u64) -> String {
        match time.saturating_sub(self.now) {
            0 => utc_time(time),
            left => format!("{} (in {})", utc_time(time), duration(left)),
        }
    }

    pub(super) fn when(&self, epoch: Epoch) -> String {
        self.shown_time(self.rules.time(epoch))
    }

    /// Estimates the churn limits, which cap how much stake can enter or exit per epoch. Returns `None` if the number of active validators
    /// is unknown.
    ///
    /// The limits grow with the total active stake, which no API route reports. So this assumes 32 ETH per validator. Validators can hold
    /// more, so the limits tend to come out too low, and the estimated queue waits too long.
    pub(super) fn churn(&self) -> Option<Churn> {
        Some(self.rules.churn(self.active?.saturating_mul(FULL_DEPOSIT), self.epoch()))
    }

    /// Returns the total Gwei in a validator's pending partial withdrawals, and the epoch from which all of them are withdrawable. Returns
    /// `None` if none is known.
    pub(super) fn withdrawing(&self, index: ValidatorIndex) -> Option<(u64, Epoch)> {
        let own = || self.withdrawals.iter().flatten().filter(|pending| pending.validator_index == index);
        let last = own().map(|pending| pending.withdrawable_epoch).max()?;
        Some((sum(own().map(|pending| pending.amount)), last))
    }

    /// Returns the sum of a validator's pending partial withdrawals in Gwei, and the Unix time at which the last of them becomes
    /// withdrawable. Returns `None` if no such withdrawal is known.
    pub fn partial_withdrawal(&self, index: ValidatorIndex) -> Option<(u64, u64)> {
        self.withdrawing(index).map(|(gwei, epoch)| (gwei, self.rules.time(epoch)))
    }

    fn noted<T>(&mut self, response: Result<T, beacon::Error>) -> Option<T> {
        response.map_err(|error| self.problems.push(error.to_string())).ok()
    }

    /// Returns true if the beacon node's head is verified and recent. Otherwise adds the reason to `problems`.
    pub async fn has_fresh_head(&mut self, client: &Client) -> bool {
        let Some(head) = self.noted(client.head().await) else { return false };
        self.now = self.now.max(store::clock::unix_now());
        let observed = Observation {
            head: head.slot,
            present: self.slot(),
            is_verified: !head.execution_optimistic,
            validators: BTreeMap::new(),
            queue: None,
        };
        self.is_stale = !observed.is_fresh();
        if self.is_stale {
            let unverified = if observed.is_verified { "" } else { "unverified " };
            self.problems.push(format!(
                "the beacon node's {unverified}head is at slot {}, but the current slot is {}",
                head.slot, observed.present
            ));
        }
        !self.is_stale
    }

    /// Reads the data needed to estimate how long deposits, exits and withdrawals wait in the chain's queues: the spec constants, whether
    /// the chain is finalizing, and the number of active validators.
    pub async fn read_pace(&mut self, client: &Client) {
        let epoch = self.epoch();
        let slot = self.slot();
        let (constants, committees, finalized) =
            tokio::join!(client.constants(), client.committees(epoch, slot), client.finalized_epoch_at(0));
        if let Some(constants) = self.noted(constants) {
            self.rules.learn(constants);
        }
        // Each active validator attests in one slot of the epoch, and the slots differ by at most one validator.
        if let Some(committees) = self.noted(committees) {
            let in_slot = sum(committees.iter().map(|committee| committee.validators.len() as u64));
            self.active = Some(in_slot.max(1).saturating_mul(self.rules.spec.slots_per_epoch));
        }
        self.is_finalizing = finalized.is_none_or(|finalized| after(finalized, FINALITY_LAG) >= epoch);
        if !self.is_finalizing {
            self.problems.push("the chain is not finalizing, so deposits are on hold".to_owned());
        }
    }

    /// Reads the deposit queue, which is tens of megabytes on mainnet. Returns its length on success.
    pub async fn read_deposits(&mut self, client: &Client, lock: &Lock) -> Option<usize> {
        // A deposit that leaves the queue between two requests would be in neither response, or in both.
        for _ in 0..2 {
            if !self.has_fresh_head(client).await {
                return None;
            }
            let queue = self.noted(client.pending_deposits().await)?;
            let is_waiting = |key: &GroupKey| {
                self.validators
                    .get(key)
                    .is_none_or(|known| known.status == ValidatorStatus::PendingInitialized)
            };
            let waiting = lock.validators.iter().map(|validator| validator.group_key).filter(is_waiting);
            let waiting: Vec<_> = waiting.map(|key| key.0).collect();
            let mut is_unchanged = true;
            for latest in self.noted(client.validators_in_background(&waiting).await)? {
                let balance = latest.balance;
                let before = self.validators.insert(GroupKey(latest.pubkey), latest);
                is_unchanged &= before.is_some_and(|before| before.balance == balance);
            }
            if is_unchanged {
                // Verifying the signatures of many deposits must not hold up a thread that serves duties.
                let mut facts = self.clone();
                let lock = lock.clone();
                let length = queue.len();
                let taken = tokio::task::spawn_blocking(move || {
                    facts.take_deposits(&lock, &queue);
                    facts.deposits
                });
                self.deposits = taken.await.ok()?;
                return Some(length);
            }
        }
        self.problems.push("the chain processed deposits while the queue was being read".to_owned());
        None
    }

    /// Estimates when each queued deposit for a validator in `lock` will be credited, and stores the result in `self.deposits`.
    ///
    /// The estimate simulates the spec's `process_pending_deposits` on the whole queue, and assumes that the chain finalizes on time.
    pub(super) fn take_deposits(&mut self, lock: &Lock, queue: &[PendingDeposit]) {
        let per_epoch = self.churn().map_or(u64::MAX, |churn| churn.deposits);
        let most = self.rules.number("MAX_PENDING_DEPOSITS_PER_EPOCH");
        let mut ours: BTreeMap<GroupKey, (&cluster::Validator, Paid)> = BTreeMap::new();
        for validator in &lock.validators {
            let balance = self.validators.get(&validator.group_key).map_or(0, |known| known.balance);
            ours.insert(validator.group_key, (validator, Paid { balance, ..Paid::default() }));
        }
        // The epoch at whose end the next deposit is looked at, the churn that is left then, and the deposits before it.
        let mut epoch = self.epoch();
        let mut room = per_epoch;
        let mut taken = 0;
        for PendingDeposit { data, slot } in queue {
            let finalized = after(Epoch(slot.0.div_ceil(self.rules.spec.slots_per_epoch)), 1);
            if finalized > epoch || taken == most {
                epoch = finalized.max(after(epoch, 1));
                room = per_epoch;
                taken = 0;
            }
            if data.amount > room {
                let more = (data.amount - room).div_ceil(per_epoch);
                epoch = after(epoch, more);
                room = room.saturating_add(more.saturating_mul(per_epoch));
                taken = 0;
            }
            room -= data.amount;
            taken += 1;

            let key = GroupKey(data.pubkey);
            let Some((validator, paid)) = ours.get_mut(&key) else { continue };
            if paid.amounts.is_empty() && !self.validators.contains_key(&key) {
                // Only a first deposit needs a valid signature. Those of the lock were verified when it was made.
                let is_valid = validator.deposits.contains(data)
                    || cluster::is_deposit_signed(data, lock.definition.fork_version);
                if !is_valid {
                    continue;
                }
                paid.credentials = Some(data.withdrawal_credentials);
            }
            paid.amounts.push((data.amount, after(epoch, 1)));
        }
        self.deposits = ours.into_iter().map(|(key, (_, paid))| (key, paid)).collect();
    }

    pub async fn read_consolidations(&mut self, client: &Client) {
        let pair = |pending: PendingConsolidation| (pending.source_index, pending.target_index);
        if let Some(pending) = self.noted(client.pending_consolidations().await) {
            self.consolidations = Some(pending.into_iter().map(pair).collect());
        }
    }

    pub async fn read_withdrawals(&mut self, client: &Client) {
        self.withdrawals = self.noted(client.pending_withdrawals().await);
    }

    pub async fn read_sync_committees(&mut self, client: &Client) {
        let period = self.rules.spec.epochs_per_sync_committee_period;
        let next = after(Epoch(self.epoch().0 / period * period), period);
        let (present, coming) =
            tokio::join!(client.sync_committee(self.epoch()), client.sync_committee(next));
        let (Some(present), Some(coming)) = (self.noted(present), self.noted(coming)) else { return };
        let present = present.into_iter().map(|index| (index, next));
        let coming = coming.into_iter().map(|index| (index, after(next, period)));
        self.sync_members = Some(present.chain(coming).collect());
    }

    /// Reads the pending top-ups: deposits for validators that are already on chain. All of them count, because the chain checks a
    /// deposit's signature only for a new validator.
    pub(super) async fn read_top_ups(&mut self, client: &Client) {
        if let Some(queue) = self.noted(client.pending_deposits().await) {
            self.take_top_ups(&queue);
        }
    }

    pub(super) fn take_top_ups(&mut self, queue: &[PendingDeposit]) {
        let mut top_ups = BTreeMap::<GroupKey, u64>::new();
        for PendingDeposit { data, .. } in queue {
            let key = GroupKey(data.pubkey);
            if self.validators.contains_key(&key) {
                let total = top_ups.entry(key).or_default();
                *total = total.saturating_add(data.amount);
            }
        }
        self.top_ups = Some(top_ups);
    }

    /// Fetches the chain data needed to estimate when validators will exit and be paid out. This includes the exit queue, the sync
    /// committees, and the pending withdrawals, consolidations and top-ups.
    ///
    /// If a request fails, its error is added to `problems`, and the other requests are still sent.
    pub async fn read_for_exits(&mut self, client: &Client) {
        self.read_pace(client).await;
        self.read_withdrawals(client).await;
        self.read_consolidations(client).await;
        self.read_sync_committees(client).await;
        self.read_top_ups(client).await;
        let is_exiting = |validator: &Validator| validator.status == ValidatorStatus::ActiveExiting;
        let listed = self.noted(client.exiting_validators().await);
        self.exiting = listed.map(|listed| listed.into_iter().filter(is_exiting).collect());
    }
}

/// Formats validator indices for a message, such as "validators 1, 2". Truncates a long list.
pub(super) fn named(indices: impl IntoIterator<Item = ValidatorIndex>) -> String {
    const SHOWN: usize = 5;
    let all: BTreeSet<ValidatorIndex> = indices.into_iter().collect();
    let shown: Vec<String> = all.iter().take(SHOWN).map(ValidatorIndex::to_string).collect();
    match all.len() {
        1 => format!("validator {}", shown[0]),
        count if count <= SHOWN => format!("validators {}", shown.join(", ")),
        count => format!("validators {} and {} more", shown.join(", "), count - SHOWN),
    }
}
