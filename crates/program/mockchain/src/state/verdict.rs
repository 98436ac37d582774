//! Counts the performed and missed duties of the user's validators in the local test cluster of `phalanx rehearsal`. These are the
//! validators deposited after genesis.

use std::collections::BTreeMap;

use cluster::Balance;
use eth::{Slot, ValidatorIndex};

use super::super::constants::OTHERS;
use super::super::verdict::{Departure, Duty, Miss, Verdict};
use super::ChainState;

impl ChainState {
    /// Adds the performed and missed duties of the slots before `end` to `self.verdict`. Skips slots that were already counted.
    ///
    /// `self.verdict` is the report that `phalanx rehearsal` gives its user. It leaves out the validators that the mock chain runs itself.
    pub(crate) fn count_duties_until(&mut self, end: Slot) {
        for slot in (self.verdict.counted_until_slot..end.0).map(Slot) {
            let (proposer, block) =
                (self.schedule.proposer(slot), self.tree.canonical(slot).map(|it| it.root));
            let proposed =
                self.messages.proposal(slot).filter(|proposed| Some(proposed.root) == block).copied();
            let mut duties = vec![(Duty::Block, proposer, proposed.is_some())];
            let has_attested = |member| self.messages.attestation(slot, member).is_some();
            duties.extend(
                self.attesters(slot).into_iter().map(|one| (Duty::Attestation, one, has_attested(one))),
            );
            let has_signed = |member| self.messages.sync_message(slot, member).is_some();
            let members = self.sync_committee_due(slot).members();
            duties.extend(members.into_iter().map(|one| (Duty::SyncMessage, one, has_signed(one))));
            // The aggregators of large committees are known only when their messages come.
            let aggregates =
                self.aggregates_of(slot).into_iter().map(|it| (it.aggregator, it.aggregated.is_some()));
            let contributions =
                self.contributions_of(slot).into_iter().map(|it| (it.aggregator, it.contributed.is_some()));
            let both = aggregates.chain(contributions);
            duties.extend(
                both.filter_map(|(aggregator, is_done)| Some((Duty::Aggregate, aggregator?, is_done))),
            );

            let epoch = self.spec.epoch_of(slot).0;
            for (duty, validator, is_done) in duties.into_iter().filter(|(_, one, _)| one.0 >= OTHERS) {
                self.verdict.count(epoch, Miss { slot: slot.0, validator: validator.0, duty }, is_done);
            }
            if let Some(proposed) = proposed.filter(|_| proposer.0 >= OTHERS) {
                self.verdict.pay(proposed.fee_recipient, slot.0);
            }
            self.verdict.counted_until_slot = slot.0 + 1;
        }
    }

    /// Returns the duty tallies together with the validators' current state.
    pub(crate) fn verdict(&self, now_ns: i64) -> Verdict {
        let epoch = self.epoch_at(now_ns);
        let mut verdict = Verdict {
            epoch: epoch.0,
            finalized_epoch: self.tree.head().finality.finalized.epoch.0,
            slashable: self.messages.counts().slashable,
            refused: self.messages.rejections().map(str::to_owned).collect(),
            exits: self.schedule.leavers().filter_map(|leaver| self.departure(leaver)).collect(),
            ..self.verdict.clone()
        };
        let mut queued = BTreeMap::<_, Vec<u64>>::new();
        self.deposits.iter().for_each(|one| queued.entry(one.data.pubkey).or_default().push(one.data.amount));
        let mut count = |status: &str, stage: &str| {
            *verdict.validators.entry(status.to_owned()).or_default() += 1;
            *verdict.stages.entry(stage.to_owned()).or_default() += 1;
        };
        for (index, (key, _)) in (0..).map(ValidatorIndex).zip(&self.validators).skip(OTHERS as usize) {
            let amounts = queued.remove(key).unwrap_or_default();
            if let Some((status, stake)) = self.status(index, epoch).zip(self.stake(index)) {
                count(
                    status,
                    stage(status, Balance { actual: stake.balance, effective: stake.effective }, &amounts),
                );
            }
        }
        for (first, later) in queued.values().filter_map(|amounts| amounts.split_first()) {
            count("deposited", stage("deposited", Balance::of_first_deposit(*first), later));
        }
        verdict
    }

    fn departure(&self, validator: ValidatorIndex) -> Option<Departure> {
        let stake = self.stake(validator)?;
        Some(Departure {
            validator: validator.0,
            exit_epoch: self.schedule.exit_epoch(validator)?.0,
            withdrawal_address: cluster::withdrawal_address(&stake.credentials),
            withdrawn_gwei: stake.withdrawn,
        })
    }
}

/// Returns the lifecycle stage that `phalanx validators` shows for a validator, such as `queued` or `active`, given its Beacon API status,
/// its balance, and the amounts of its queued deposits.
fn stage(status: &str, balance: Balance, queued: &[u64]) -> &'static str {
    match status {
        "pending_initialized" if balance.activates_with(&[]) => "activating",
        "deposited" | "pending_initialized" if balance.activates_with(queued) => "queued",
        "deposited" | "pending_initialized" => "underpaid",
        "pending_queued" => "activating",
        "active_ongoing" => "active",
        "active_exiting" => "exiting",
        "withdrawal_done" => "withdrawn",
        _ => "exited",
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::constants::GWEI_PER_ETH;
    use super::*;

    #[test]
    fn a_validator_is_underpaid_until_enough_for_its_activation_is_queued() {
        let one = Balance::of_first_deposit(GWEI_PER_ETH);
        for status in ["deposited", "pending_initialized"] {
            assert_eq!(stage(status, one, &[8 * GWEI_PER_ETH]), "underpaid");
            assert_eq!(stage(status, one, &[31 * GWEI_PER_ETH]), "queued");
        }
    }
}
