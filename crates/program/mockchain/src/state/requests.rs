//! The requests that the owner of a withdrawal address can make: `process_withdrawal_request` and `process_consolidation_request`.
//!
//! A real chain silently ignores an invalid request. This chain returns the reason.

use cluster::FULL_DEPOSIT;
use eth::{Address, DepositData, Epoch, PublicKeyBytes, SignatureBytes, Slot, ValidatorIndex};
use serde::Serialize;

use super::super::rejection::Rejection;
use super::ChainState;
use super::stakes::{COMPOUNDING, PendingDeposit};

#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct PqRegistration {
    validator_index: ValidatorIndex,
    #[serde(with = "const_hex::serde")]
    pub(super) pq_data: [u8; 80],
    pub(super) target_index: ValidatorIndex,
    #[serde(with = "eth::quoted_u64")]
    sweep_threshold: u64,
    slot: Slot,
}

/// A partial withdrawal in the queue, as the Beacon API shows it.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct PendingWithdrawal {
    validator_index: ValidatorIndex,
    #[serde(with = "eth::quoted_u64")]
    amount: u64,
    withdrawable_epoch: Epoch,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct PendingConsolidation {
    source_index: ValidatorIndex,
    target_index: ValidatorIndex,
}

/// The queues of pending partial withdrawals and consolidations.
#[derive(Clone, Debug, Default)]
pub(crate) struct Requests {
    pub(crate) pq_registrations: Vec<PqRegistration>,
    pub(crate) withdrawals: Vec<PendingWithdrawal>,
    pub(crate) consolidations: Vec<PendingConsolidation>,
}

/// `PENDING_PARTIAL_WITHDRAWALS_LIMIT` and `PENDING_CONSOLIDATIONS_LIMIT` of the minimal preset.
const QUEUED_AT_MOST: usize = 64;

fn require(holds: bool, otherwise: &'static str) -> Result<(), Rejection> {
    if holds { Ok(()) } else { Err(Rejection::Transaction(otherwise)) }
}

impl ChainState {
    /// `process_validator_pq_registration_request`. Unlike a real chain, this one takes only active validators.
    pub(crate) fn register_pq_key(
        &mut self,
        now_ns: i64,
        from: Address,
        key: PublicKeyBytes,
        (mut pq_data, sweep_threshold): ([u8; 80], u16),
    ) -> Result<(), Rejection> {
        self.require_bls()?;
        let validator_index = self.owned(now_ns, from, key)?;
        let mut others =
            self.requests.pq_registrations.iter().filter(|other| other.validator_index != validator_index);

        let target_index = if pq_data[..32] == [0; 32] {
            let target = self.staying(now_ns, PublicKeyBytes(*pq_data.last_chunk().expect("80 bytes")))?;
            require(
                others.any(|it| it.validator_index == target && it.target_index == target),
                "the target has no key",
            )?;
            pq_data = [0; 80];
            target
        } else {
            require(others.all(|it| it.pq_data[..40] != pq_data[..40]), "another validator has this key")?;
            validator_index
        };

        let slot = self.spec.slot_at_ns(now_ns);
        let registration = PqRegistration {
            validator_index,
            pq_data,
            target_index,
            sweep_threshold: sweep_threshold.into(),
            slot,
        };
        self.requests.pq_registrations.retain(|other| other.validator_index != validator_index);
        self.requests.pq_registrations.push(registration);
        Ok(())
    }

    pub(super) fn pq_registration(&self, validator: ValidatorIndex) -> Option<&PqRegistration> {
        self.requests.pq_registrations.iter().find(|it| it.validator_index == validator)
    }

    pub(crate) fn requests(&self) -> &Requests {
        &self.requests
    }

    /// Returns the total of a validator's pending partial withdrawals, in Gwei.
    pub(super) fn requested(&self, validator: ValidatorIndex) -> u64 {
        self.requests
            .withdrawals
            .iter()
            .filter(|one| one.validator_index == validator)
            .map(|one| one.amount)
            .sum()
    }

    pub(crate) fn request_withdrawal(
        &mut self,
        now_ns: i64,
        from: Address,
        key: PublicKeyBytes,
        gwei: u64,
    ) -> Result<(), Rejection> {
        let (validator_index, now) = (self.owned(now_ns, from, key)?, self.epoch_at(now_ns));
        if gwei == 0 {
            self.check_may_leave(validator_index, now_ns)?;
            self.initiate_exit(validator_index, now);
            return Ok(());
        }
        self.check_age(validator_index, now)?;
        let stake = self.stakes[validator_index.0 as usize];
        let amount = gwei.min(stake.balance.saturating_sub(FULL_DEPOSIT + self.requested(validator_index)));
        require(stake.compounds(), "the validator does not compound")?;
        require(amount > 0 && stake.effective >= FULL_DEPOSIT, "the validator has nothing above 32 ETH")?;
        require(self.requests.withdrawals.len() < QUEUED_AT_MOST, "the queue is full")?;
        let withdrawable_epoch = Epoch(self.exit_epoch_after(now).0 + self.scenario.withdrawability_delay());
        self.requests.withdrawals.push(PendingWithdrawal { validator_index, amount, withdrawable_epoch });
        Ok(())
    }

    /// Handles a consolidation request. Consolidating a validator into itself switches it to compounding credentials.
    pub(crate) fn request_consolidation(
        &mut self,
        now_ns: i64,
        from: Address,
        source: PublicKeyBytes,
        target: PublicKeyBytes,
    ) -> Result<(), Rejection> {
        let (source_index, target_index) = (self.owned(now_ns, from, source)?, self.staying(now_ns, target)?);
        let stake = &mut self.stakes[target_index.0 as usize];
        if source_index == target_index {
            require(!stake.compounds(), "the validator compounds already")?;
            stake.credentials.0[0] = COMPOUNDING;
            // What it has above 32 ETH goes through the queue of deposits.
            let (amount, withdrawal_credentials) =
                (stake.balance.saturating_sub(FULL_DEPOSIT), stake.credentials);
            stake.balance -= amount;
            let data = DepositData {
                pubkey: source,
                withdrawal_credentials,
                amount,
                signature: SignatureBytes::INFINITY,
            };
            self.deposits.extend((amount > 0).then_some(PendingDeposit { data, slot: Slot(0) }));
            return Ok(());
        }
        require(stake.compounds(), "the target does not compound")?;
        require(self.requests.consolidations.len() < QUEUED_AT_MOST, "the queue is full")?;
        self.check_may_leave(source_index, now_ns)?;
        self.initiate_exit(source_index, self.epoch_at(now_ns));
        self.requests.consolidations.push(PendingConsolidation { source_index, target_index });
        Ok(())
    }

    /// Executes the pending consolidations and partial withdrawals (execution layer requests) that are due at the start of `epoch`.
    pub(super) fn grant_requests(&mut self, epoch: Epoch) {
        let mut requests = std::mem::take(&mut self.requests);
        let is_due =
            |one: &mut PendingConsolidation| self.withdrawable_epoch(one.source_index) <= Some(epoch);
        for one in requests.consolidations.extract_if(.., is_due).collect::<Vec<_>>() {
            let source = &mut self.stakes[one.source_index.0 as usize];
            let gwei = source.balance.min(source.effective);
            source.balance -= gwei;
            self.stakes[one.target_index.0 as usize].balance += gwei;
        }
        for one in requests.withdrawals.extract_if(.., |one| one.withdrawable_epoch <= epoch) {
            let stake = &mut self.stakes[one.validator_index.0 as usize];
            stake.pay_out(one.amount.min(stake.balance.saturating_sub(FULL_DEPOSIT)));
        }
        self.requests = requests;
    }

    fn staying(&self, now_ns: i64, key: PublicKeyBytes) -> Result<ValidatorIndex, Rejection> {
        let validator = self.index(&key).ok_or(Rejection::UnknownKey(key))?;
        let status = self.status(validator, self.epoch_at(now_ns));
        require(status == Some("active_ongoing"), "a validator is not active, or exits").map(|()| validator)
    }

    fn owned(&self, now_ns: i64, from: Address, key: PublicKeyBytes) -> Result<ValidatorIndex, Rejection> {
        let validator = self.staying(now_ns, key)?;
        let owner = cluster::withdrawal_address(&self.stakes[validator.0 as usize].credentials);
        require(owner == Some(from), "it does not come from the withdrawal address").map(|()| validator)
    }
}
