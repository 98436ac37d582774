//! Rewards and penalties for the messages on the canonical chain, using Altair's weights.
//!
//! The amounts match a chain with 35 million ETH at stake, on which all other validators participate. There is no inactivity leak.

use std::collections::BTreeMap;

use eth::{Epoch, Root, ValidatorIndex};

use super::super::constants::{EPOCHS_KEPT, GWEI_PER_ETH};
use super::super::tree::Block;
use super::ChainState;

/// The base reward per epoch for each ETH of effective balance, in Gwei. This is the spec's `get_base_reward_per_increment`.
const BASE_REWARD: i64 = 342;
/// The reward or penalty per sync committee position and block, in Gwei.
const POSITION_REWARD: i64 = 22_830;
/// The proposer's reward per included attester, and per included sync committee position, in Gwei.
const PROPOSER_REWARDS: (i64, i64) = (1319, 3261);

/// Which parts of a validator's attestation in an epoch were correct and timely: source, target and head.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Participation {
    /// The validator's effective balance in ETH, or 0 if it was not active.
    pub(crate) increments: u16,
    source: bool,
    target: bool,
    head: bool,
}

impl Participation {
    pub(crate) fn ideal(increments: u16) -> Participation {
        Participation { increments, source: true, target: true, head: true }
    }

    /// Returns the rewards for source, target and head in Gwei, negative for a penalty. A wrong head is not penalized.
    pub(crate) fn rewards(self) -> [i64; 3] {
        let part = |weight: i64| BASE_REWARD * i64::from(self.increments) * weight / 64;
        let sign = |is_right: bool| if is_right { 1 } else { -1 };
        [part(14) * sign(self.source), part(26) * sign(self.target), part(14) * i64::from(self.head)]
    }
}

/// Returns the proposer's rewards for a block's attestations and for its sync aggregate, in Gwei.
pub(crate) fn proposer_rewards(block: &Block) -> [i64; 2] {
    let (attester, position) = PROPOSER_REWARDS;
    [attester * block.included.len() as i64, position * block.sync_positions.len() as i64]
}

impl ChainState {
    /// Returns each validator's participation in `epoch`. Available once its rewards are paid, at the end of the following epoch.
    pub(crate) fn participation(&self, epoch: Epoch) -> Option<&[Participation]> {
        self.participation.get(&epoch).map(Vec::as_slice)
    }

    /// Returns each sync committee member's reward or penalty for a block, summed over its positions, in Gwei.
    pub(crate) fn sync_rewards(&self, block: &Block) -> BTreeMap<ValidatorIndex, i64> {
        let mut rewards = BTreeMap::new();
        if block.root == self.tree.genesis() || !self.spec.has_bls(block.header.slot) {
            return rewards;
        }
        let committee = self.schedule.sync_committee(self.spec.epoch_of(block.header.slot));
        for (position, member) in committee.positions().iter().enumerate() {
            let has_signed = block.sync_positions.binary_search(&position).is_ok();
            *rewards.entry(*member).or_default() +=
                if has_signed { POSITION_REWARD } else { -POSITION_REWARD };
        }
        rewards
    }

    /// Updates the balances for the move from `old_head` to the new head. A reorg reverts the orphaned blocks' rewards, but not
    /// end-of-epoch processing.
    pub(super) fn settle(&mut self, old_head: &Block) {
        let head = self.tree.head();
        let (root, present) = (head.root, self.spec.epoch_of(head.header.slot).0);
        self.pay_blocks(&old_head.root, &root, -1);
        for ended in
            self.spec.epoch_of(old_head.header.slot).0.max(present.saturating_sub(EPOCHS_KEPT))..present
        {
            if let Some(before) = ended.checked_sub(1) {
                self.pay_attesters(Epoch(before));
            }
            self.update_registry(Epoch(ended));
        }
        self.pay_blocks(&root, &old_head.root, 1);
    }

    /// Pays (`sign` 1) or reverts (`sign` -1) the rewards of the blocks that are on the branch of `tip` but not on that of `other`.
    fn pay_blocks(&mut self, tip: &Root, other: &Root, sign: i64) {
        let mut payments = Vec::new();
        for block in self.tree.branch(tip, Epoch(0)).take_while(|it| !self.tree.is_on_branch(&it.root, other))
        {
            payments.push((block.header.proposer_index, proposer_rewards(block).iter().sum()));
            payments.extend(self.sync_rewards(block));
        }
        for (validator, gwei) in payments {
            self.stakes[validator.0 as usize].add(sign * gwei);
        }
    }

    fn pay_attesters(&mut self, epoch: Epoch) {
        let mut all = vec![Participation::default(); self.stakes.len()];
        for block in self.tree.branch(&self.tree.head().root, epoch) {
            let is_of_epoch = |slot| self.spec.epoch_of(slot) == epoch;
            for (slot, voter) in block.included.iter().filter(|(slot, _)| is_of_epoch(*slot)) {
                all[voter.0 as usize].source |=
                    block.header.slot.0 - slot.0 <= self.spec.slots_per_epoch.isqrt();
            }
            for voter in block.target_votes.get(&epoch).into_iter().flatten() {
                all[voter.0 as usize].target = true;
            }
            if block.header.slot.0.checked_sub(1).is_some_and(|before| is_of_epoch(eth::Slot(before))) {
                block.head_votes.iter().for_each(|voter| all[voter.0 as usize].head = true);
            }
        }
        for ((index, stake), one) in (0..).map(ValidatorIndex).zip(&mut self.stakes).zip(&mut all) {
            if self.schedule.is_active(index, epoch) && !self.schedule.rests(index, epoch) {
                one.increments = (stake.effective / GWEI_PER_ETH) as u16;
                stake.add(one.rewards().iter().sum());
            }
        }
        self.participation.insert(epoch, all);
        while self.participation.len() as u64 > EPOCHS_KEPT {
            self.participation.pop_first();
        }
    }
}
