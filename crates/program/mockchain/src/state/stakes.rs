//! A validator's lifecycle on the chain: the deposit queue, activation, its balance, and the withdrawal after its exit.
//!
//! The steps and their order follow `process_epoch` since Electra. There is no churn limit, and rewards are not swept.

use std::collections::BTreeSet;

use bls::PublicKey;
use cluster::FULL_DEPOSIT;
use eth::{Container, DepositData, DomainType, Epoch, Hash32, Slot, ValidatorIndex, signing_root};
use serde::Serialize;

use super::super::constants::{GWEI_PER_ETH, VALIDATORS_AT_MOST};
use super::super::rejection::Rejection;
use super::ChainState;
use super::message::Claim;

/// The first byte of the withdrawal credentials of a validator that compounds.
pub(super) const COMPOUNDING: u8 = 0x02;
/// `MAX_EFFECTIVE_BALANCE_ELECTRA`, for validators that compound.
const COMPOUNDING_MAXIMUM: u64 = 2048 * GWEI_PER_ETH;

/// A validator's balances, withdrawal credentials, activation eligibility and slashing status. Its key and its activation and exit epochs
/// are stored elsewhere. Amounts are in Gwei.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stake {
    pub(crate) credentials: Hash32,
    pub(crate) balance: u64,
    pub(crate) effective: u64,
    pub(crate) eligible: Option<Epoch>,
    /// The total paid out to the validator's withdrawal address, in Gwei.
    pub(crate) withdrawn: u64,
    pub(crate) slashed_in: Option<Slot>,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct PendingDeposit {
    #[serde(flatten)]
    pub(crate) data: DepositData,
    pub(super) slot: Slot,
}

impl Stake {
    pub(super) fn at_genesis(credentials: Hash32) -> Stake {
        let (balance, effective) = (FULL_DEPOSIT, FULL_DEPOSIT);
        Stake { credentials, balance, effective, eligible: Some(Epoch(0)), withdrawn: 0, slashed_in: None }
    }

    pub(super) fn add(&mut self, gwei: i64) {
        self.balance = self.balance.saturating_add_signed(gwei);
    }

    pub(crate) fn compounds(&self) -> bool {
        self.credentials.0[0] == COMPOUNDING
    }

    pub(super) fn pay_out(&mut self, gwei: u64) {
        (self.balance, self.withdrawn) = (self.balance - gwei, self.withdrawn + gwei);
    }

    /// Updates the effective balance if the balance is more than 0.25 ETH below it or 1.25 ETH above it
    /// (`process_effective_balance_updates`).
    fn update_effective(&mut self) {
        let quarter = GWEI_PER_ETH / 4;
        if self.balance.saturating_add(quarter) < self.effective
            || self.effective + 5 * quarter < self.balance
        {
            self.effective = self.whole_balance();
        }
    }

    fn whole_balance(&self) -> u64 {
        let maximum = if self.compounds() { COMPOUNDING_MAXIMUM } else { FULL_DEPOSIT };
        (self.balance - self.balance % GWEI_PER_ETH).min(maximum)
    }
}

impl ChainState {
    pub(crate) fn stake(&self, validator: ValidatorIndex) -> Option<&Stake> {
        self.stakes.get(usize::try_from(validator.0).ok()?)
    }

    pub(crate) fn pending_deposits(&self) -> &[PendingDeposit] {
        &self.deposits
    }

    /// The first epoch in which the stake of a leaving validator is paid out.
    pub(crate) fn withdrawable_epoch(&self, validator: ValidatorIndex) -> Option<Epoch> {
        let exit = self.schedule.exit_epoch(validator)?;
        Some(Epoch(exit.0.saturating_add(self.scenario.withdrawability_delay())))
    }

    pub(crate) fn status(&self, validator: ValidatorIndex, epoch: Epoch) -> Option<&'static str> {
        let stake = self.stake(validator)?;
        let has_begun = |first: Option<Epoch>| first.is_some_and(|first| first <= epoch);
        let exit = self.schedule.exit_epoch(validator);
        Some(match () {
            () if stake.eligible.is_none() => "pending_initialized",
            () if !has_begun(self.schedule.activation_epoch(validator)) => "pending_queued",
            () if exit.is_none() => "active_ongoing",
            () if !has_begun(exit) && stake.slashed_in.is_some() => "active_slashed",
            () if !has_begun(exit) => "active_exiting",
            () if !has_begun(self.withdrawable_epoch(validator)) && stake.slashed_in.is_some() => {
                "exited_slashed"
            }
            () if !has_begun(self.withdrawable_epoch(validator)) => "exited_unslashed",
            () if stake.balance > 0 => "withdrawal_possible",
            () => "withdrawal_done",
        })
    }

    /// Returns what is needed to verify a deposit's signature: the signature, the validator's public key and the signing root. `None` if
    /// the public key is invalid.
    pub(crate) fn deposit_claim(&self, deposit: &DepositData) -> Option<Claim> {
        let key = PublicKey::from_bytes(deposit.pubkey.as_bytes()).ok()?;
        let root = signing_root(deposit.message().root(), self.spec.domain(DomainType::Deposit, Epoch(0)));
        Some(Claim { keys: vec![key], root, signature: deposit.signature })
    }

    /// Queues all deposits or none. Each is paired with whether its signature is valid, which matters only for a key's first deposit.
    /// Returns the number of top-ups.
    pub(crate) fn deposit(
        &mut self,
        now_ns: i64,
        deposits: &[(DepositData, bool)],
    ) -> Result<usize, Rejection> {
        self.require_bls()?;
        if self.validators.len() + self.deposits.len() + deposits.len() > VALIDATORS_AT_MOST {
            return Err(Rejection::TooManyDeposits(VALIDATORS_AT_MOST));
        }
        let mut queued: BTreeSet<_> = self.deposits.iter().map(|one| one.data.pubkey).collect();
        let mut top_ups = 0;
        for (deposit, is_signed) in deposits {
            if !(GWEI_PER_ETH..=COMPOUNDING_MAXIMUM).contains(&deposit.amount) {
                return Err(Rejection::DepositAmount(deposit.pubkey));
            }
            let is_first = self.index(&deposit.pubkey).is_none() && queued.insert(deposit.pubkey);
            if is_first && !is_signed {
                return Err(Rejection::DepositSignature(deposit.pubkey));
            }
            top_ups += usize::from(!is_first);
        }
        let slot = self.slot_at(now_ns);
        self.deposits.extend(deposits.iter().map(|(data, _)| PendingDeposit { data: *data, slot }));
        Ok(top_ups)
    }

    /// Runs the end-of-epoch registry updates once the head has moved past the epoch `ended`.
    pub(super) fn update_registry(&mut self, ended: Epoch) {
        let head = self.tree.head();
        let (finalized, present) = (head.finality.finalized.epoch, self.spec.epoch_of(head.header.slot));
        // Counted from the head, because after epochs without blocks the duties up to there are known already.
        let activation = Epoch(present.0 + self.scenario.exit_lookahead_epochs);
        for (index, stake) in (0..).map(ValidatorIndex).zip(&mut self.stakes) {
            match stake.eligible {
                None if stake.effective >= FULL_DEPOSIT => stake.eligible = Some(Epoch(ended.0 + 1)),
                Some(since) if since <= finalized && self.schedule.activation_epoch(index).is_none() => {
                    self.schedule.activate(index, activation);
                    self.tree.enter(activation);
                }
                _ => {}
            }
        }
        let is_final = |deposit: &&PendingDeposit| deposit.slot <= self.spec.first_slot(finalized);
        let count = self.deposits.iter().take_while(is_final).count();
        for deposit in self.deposits.drain(..count).collect::<Vec<_>>() {
            self.credit(deposit.data);
        }
        self.grant_requests(Epoch(ended.0 + 1));
        self.stakes.iter_mut().for_each(Stake::update_effective);
        self.withdraw(Epoch(ended.0 + 1));
    }

    fn credit(&mut self, deposit: DepositData) {
        if let Some(known) = self.index(&deposit.pubkey) {
            self.stakes[known.0 as usize].balance += deposit.amount;
            return;
        }
        // The old contract's deposits are refunded.
        if self.has_crossed_izar() {
            return;
        }

        let key = PublicKey::from_bytes(deposit.pubkey.as_bytes()).expect("it has verified a signature");
        let (credentials, balance) = (deposit.withdrawal_credentials, deposit.amount);
        let stake =
            Stake { credentials, balance, effective: 0, eligible: None, withdrawn: 0, slashed_in: None };
        self.stakes.push(Stake { effective: stake.whole_balance(), ..stake });
        self.indices.insert(deposit.pubkey, self.schedule.register());
        self.validators.push((deposit.pubkey, key));
    }

    /// Pays out every exited validator that is withdrawable and has a withdrawal address. Runs with the first block of each epoch.
    fn withdraw(&mut self, epoch: Epoch) {
        let is_due =
            |leaver: &ValidatorIndex| self.withdrawable_epoch(*leaver).is_some_and(|due| due <= epoch);
        for leaver in self.schedule.leavers().filter(is_due).collect::<Vec<_>>() {
            let stake = &mut self.stakes[leaver.0 as usize];
            if cluster::withdrawal_address(&stake.credentials).is_some() {
                stake.pay_out(stake.balance);
            }
        }
    }
}
