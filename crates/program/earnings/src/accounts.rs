//! Combines the rewards that the chain paid in an epoch with this node's own observations, to produce per-validator totals and a reason for
//! each loss.

use std::collections::{BTreeMap, BTreeSet};

use beacon::api::Validator;
use beacon::client::{AttestationReward, AttestationRewards};
use cluster::GroupKey;
use diagnosis::rewards::EpochRewards;
use duty::{Duty, DutyKind};
use eth::{Epoch, Root, Slot, Spec, ValidatorIndex};
use qbft::PeerIndex;

use super::causes::{
    HEAD_MISSED, INCLUDED_LATE, NOT_INCLUDED, NOT_OBSERVED, ORPHANED, SEVERAL, WRONG_TARGET,
};
use super::figures::{PaidDuty, Proposal, Totals};
use super::journal::{Seen, SeenDuty, ShortKey};
use super::shared_losses::{SOURCE_SLOTS, own_loss};
use super::tenures::Tenures;

/// For each kind of duty, the maximum number of lost-reward records (`Loss`) stored per epoch. A record groups the duties that lost rewards
/// for the same reason. The limit bounds the size of the earnings database even if duties fail all year.
const KEPT_LOSSES: [(PaidDuty, usize); 2] = [(PaidDuty::Attestation, 5), (PaidDuty::SyncMessage, 2)];

/// The largest plausible payload value in Gwei (100,000 ETH). Larger reported values are ignored.
pub(crate) const LARGEST_PAYLOAD: u64 = 100_000_000_000_000;

/// The rewards that the chain paid in one epoch, as far as beacon nodes have reported them. They match the balance changes during the
/// epoch: its blocks pay their proposers and the sync committee, and the transition at its end pays for the previous epoch's attestations.
#[derive(Clone, Debug, Default)]
pub struct Payments {
    pub epoch: Epoch,
    /// The root of the latest block at the end of `epoch`. It identifies the branch on which that epoch's rewards were paid, so any reorg
    /// that changes them also changes this root.
    pub anchor: Root,
    /// The canonical blocks of `epoch`, by slot, including those proposed by validators outside the cluster.
    pub blocks: BTreeMap<Slot, PaidBlock>,
    /// The proposer of each slot in the epoch, if known. Proposers outside the cluster may be missing.
    pub proposers: Option<BTreeMap<Slot, ValidatorIndex>>,
    /// The cluster's validators in the epoch's sync committee, if known.
    pub sync_members: Option<Vec<ValidatorIndex>>,
    /// The rewards for the previous epoch's attestations, if known.
    pub attestations: Option<AttestationRewards>,
    pub tenures: Tenures,
}

#[derive(Clone, Debug, Default)]
pub struct PaidBlock {
    pub root: Root,
    pub proposer: ValidatorIndex,
    /// The proposer's reward in Gwei, if known.
    pub reward: Option<i64>,
    /// The block's rewards for the cluster's sync committee members, if known.
    pub sync_rewards: Option<BTreeMap<ValidatorIndex, i64>>,
}

impl Payments {
    /// Returns true if the epoch has an empty slot and the epoch's proposer schedule is unknown, so the cluster may have missed a block.
    pub fn lacks_proposers(&self, spec: &Spec) -> bool {
        self.proposers.is_none() && (self.blocks.len() as u64) < spec.slots_per_epoch
    }

    /// Returns the epoch's slots that have no block.
    pub fn empty_slots(&self, spec: &Spec) -> impl Iterator<Item = Slot> {
        let first = spec.first_slot(self.epoch).0;
        (first..first + spec.slots_per_epoch).map(Slot).filter(|slot| !self.blocks.contains_key(slot))
    }

    /// Returns true if `slot` is in `self.epoch` and has no block.
    fn is_empty(&self, slot: Slot, spec: &Spec) -> bool {
        spec.epoch_of(slot) == self.epoch && !self.blocks.contains_key(&slot)
    }

    /// Returns the empty slots in which one of these validators was the proposer.
    pub fn missed_blocks(&self, ours: &Validators) -> Vec<(Slot, ValidatorIndex)> {
        let due = self.proposers.iter().flatten().map(|(slot, index)| (*slot, *index));
        // The chain begins with a block that nobody proposes.
        let is_ours = |index| self.is_ours(index, ours) && !self.tenures.begins_in(index, self.epoch);
        due.filter(|(slot, index)| slot.0 > 0 && is_ours(*index) && !self.blocks.contains_key(slot)).collect()
    }

    /// Whether the validator's blocks and sync committee messages in this epoch are the cluster's.
    pub fn is_ours(&self, validator: ValidatorIndex, known: &Validators) -> bool {
        known.contains_key(&validator) && self.tenures.covers(validator, self.epoch)
    }

    /// Returns the validators whose attestations for the cluster this epoch pays.
    pub fn attesters(&self, known: &Validators) -> Vec<ValidatorIndex> {
        let attested = Epoch(self.epoch.0.saturating_sub(1));
        let mut due = attesters(known, self.epoch);
        due.retain(|validator| self.tenures.covers(*validator, attested));
        due
    }

    /// Returns the slot of a block whose reward serves as the estimate for the block missed in slot `missed`.
    ///
    /// This is the epoch's last block before `missed`, from any proposer. If there is no earlier block, it is the epoch's first block.
    /// Returns `None` if the epoch has no blocks.
    pub fn block_like(&self, missed: Slot) -> Option<Slot> {
        self.blocks.range(..missed).next_back().or(self.blocks.first_key_value()).map(|(slot, _)| *slot)
    }
}

pub type Validators = BTreeMap<ValidatorIndex, Validator>;

pub fn attesters(validators: &Validators, paid_in: Epoch) -> Vec<ValidatorIndex> {
    let Some(epoch) = paid_in.0.checked_sub(1).map(Epoch) else { return Vec::new() };
    let is_due = |validator: &&Validator| {
        let is_penalised = validator.status.is_slashed()
            && validator.details.withdrawable_epoch.is_some_and(|end| paid_in < end);
        validator.activation_epoch.map_or(validator.status.is_active(), |first| first <= epoch)
            && (validator.details.exit_epoch.is_none_or(|exit| epoch < exit) || is_penalised)
    };
    validators.values().filter(is_due).map(|validator| validator.index).collect()
}

/// The cluster's earnings, proposals and losses for one epoch, in the form that the history stores.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Accounts {
    pub(super) epoch: Epoch,
    pub(super) anchor: Root,
    pub(super) is_complete: bool,
    pub(super) validators: BTreeMap<ValidatorIndex, (GroupKey, Totals)>,
    pub(super) proposals: Vec<Proposal>,
    pub(super) losses: Vec<Lost>,
    pub(super) rewards: EpochRewards,
    /// The number of attestations that were included, but lost a reward that the rest of the network earned, for example through late
    /// inclusion.
    pub(super) late: i64,
}

/// A lost reward, with the reason for the loss and the operators who did not take part in the duty.
///
/// This is the internal form of a [`Loss`](super::Loss). It identifies those operators by their index in the current cluster lock, not by
/// name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lost {
    pub(super) duty: PaidDuty,
    pub(super) reason: &'static str,
    pub(super) missing: BTreeSet<PeerIndex>,
    pub(super) slot: Slot,
    pub(super) count: u64,
    pub(super) validator: Option<ValidatorIndex>,
    pub(super) gwei: i64,
}

impl Lost {
    fn absorb(&mut self, other: &Lost) {
        self.reason = if self.reason == other.reason { self.reason } else { SEVERAL };
        // No operator is named for a loss in which it was not missing.
        self.missing.retain(|operator| other.missing.contains(operator));
        self.slot = self.slot.min(other.slot);
        self.count += other.count;
        if self.validator != other.validator {
            self.validator = None;
        }
        self.gwei = self.gwei.saturating_add(other.gwei);
    }
}

impl Accounts {
    /// Computes the cluster's earnings, proposals and lost rewards for one epoch.
    ///
    /// `payments` holds the rewards that the chain paid, and `seen` holds what this node observed while performing the duties. `operators`
    /// is the cluster's size, and `threshold` its signing threshold.
    pub fn of(
        payments: &Payments,
        seen: &Seen,
        validators: &Validators,
        operators: usize,
        threshold: usize,
        spec: &Spec,
    ) -> Accounts {
        let accounts = Accounts {
            epoch: payments.epoch,
            anchor: payments.anchor,
            is_complete: !payments.lacks_proposers(spec),
            ..Accounts::default()
        };
        let mut clerk = Clerk { accounts, payments, seen, validators, operators, threshold };
        clerk.attestations(spec);
        clerk.sync_messages();
        clerk.blocks();
        for (duty, kept) in KEPT_LOSSES {
            clerk.accounts.fold_losses(duty, kept);
        }
        clerk.accounts
    }

    /// Returns true if no data was missing for the epoch that this struct covers: all of the cluster's rewards are known, and so is whether
    /// it missed any blocks.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Returns the epoch's attestation count, with the possible and the lost rewards. The `diagnosis` crate uses them to assess the
    /// cluster's health.
    pub fn rewards(&self) -> EpochRewards {
        EpochRewards { epoch: self.epoch, ..self.rewards }
    }

    /// Reduces the records of lost rewards for this kind of duty to at most `kept`. The `kept - 1` largest losses stay as they are. All
    /// others are merged into one record, so the total is unchanged.
    fn fold_losses(&mut self, duty: PaidDuty, kept: usize) {
        let mut losses: Vec<Lost> = self.losses.extract_if(.., |loss| loss.duty == duty).collect();
        losses.sort_by_key(|loss| std::cmp::Reverse(loss.gwei));
        for loss in losses.split_off(kept.min(losses.len())) {
            losses[kept - 1].absorb(&loss);
        }
        self.losses.append(&mut losses);
    }
}

struct Clerk<'a> {
    accounts: Accounts,
    payments: &'a Payments,
    seen: &'a Seen,
    validators: &'a Validators,
    operators: usize,
    threshold: usize,
}

/// The result of one validator's duty, ready to be added to the epoch's earnings and losses (`Accounts`).
struct Entry<'a> {
    duty: PaidDuty,
    validator: &'a Validator,
    slot: Slot,
    seen: Option<&'a SeenDuty>,
    /// The reason code to record if the duty lost rewards and this node's own observations do not explain why. It describes what the chain
    /// shows, such as late inclusion.
    symptom: &'static str,
    totals: Totals,
}

impl Clerk<'_> {
    fn attestations(&mut self, spec: &Spec) {
        let payments = self.payments;
        let seen = self.seen;
        let validators = self.validators;
        let epoch = Epoch(payments.epoch.0.saturating_sub(1));
        let duties = seen
            .duties
            .iter()
            .filter(|(duty, _)| duty.kind == DutyKind::Attester && spec.epoch_of(duty.slot) == epoch);
        let duties: BTreeMap<ShortKey, (Slot, &SeenDuty)> = duties
            .flat_map(|(duty, seen)| seen.ended.iter().map(move |key| (*key, (duty.slot, &**seen))))
            .collect();
        // From Izar on, a validator outside the core attests rarely, and is paid many times the listed amount when it does.
        let may_rest = !spec.fork_at(epoch).has_bls();
        let unlisted = AttestationRewards::default();
        let rates = payments
            .attestations
            .as_ref()
            .map(|rewards| Rates::of(if may_rest { &unlisted } else { rewards }, validators));
        for index in payments.attesters(validators) {
            let paid = payments.attestations.as_ref().and_then(|rewards| rewards.paid.get(&index));
            let has_duty = || duties.contains_key(&ShortKey::of(&GroupKey(validators[&index].pubkey)));
            if may_rest
                && rates.is_some()
                && !has_duty()
                && paid.is_none_or(|paid| *paid == AttestationReward::default())
            {
                continue;
            }

            let (Some(paid), Some(rates)) = (paid, &rates) else {
                self.accounts.is_complete = false;
                continue;
            };
            let validator = &validators[&index];
            let ideal = rates.ideal(paid, balance(validator));
            // While the chain does not finalize, a correct attestation gets nothing, and only the others get a penalty.
            let has_source = paid.source >= 0;
            let has_target = paid.target >= 0;
            if !has_source && !has_target && payments.tenures.begins_in(index, epoch) {
                continue;
            }

            let totals = Totals {
                earned_gwei: paid.head + paid.target + paid.source - paid.inactivity.abs(),
                possible_gwei: ideal.head + ideal.target + ideal.source,
                attestations: 1,
                included: i64::from(has_source || has_target),
                heads_due: i64::from(ideal.head > 0),
                correct_heads: i64::from(paid.head > 0),
                ..Totals::default()
            };
            let symptom = match (has_source, has_target) {
                (false, false) => NOT_INCLUDED,
                (false, true) => INCLUDED_LATE,
                (true, false) => WRONG_TARGET,
                (true, true) => HEAD_MISSED,
            };
            let (slot, seen) = duties.get(&ShortKey::of(&GroupKey(validator.pubkey))).copied().unzip();
            // A slashed validator has its own finding, and no repair ends its penalties.
            if !validator.status.is_slashed() {
                let empty_slots = slot.map_or(0, |slot| self.empty_slots_after(slot, spec));
                let rewards = &mut self.accounts.rewards;
                rewards.attestations += 1;
                rewards.possible_gwei += totals.possible_gwei;
                let lost_gwei = own_loss(paid, &ideal, empty_slots);
                rewards.lost_gwei += lost_gwei;
                self.accounts.late += i64::from(totals.included > 0 && lost_gwei > 0);
            }

            let slot = slot.unwrap_or(spec.first_slot(epoch));
            self.enter(Entry { duty: PaidDuty::Attestation, validator, slot, seen, symptom, totals });
        }
    }

    fn empty_slots_after(&self, slot: Slot, spec: &Spec) -> u64 {
        let later = (1..=SOURCE_SLOTS).map(|distance| Slot(slot.0 + distance));
        later
            .take_while(|slot| self.seen.empty_slots.contains(slot) || self.payments.is_empty(*slot, spec))
            .count() as u64
    }

    fn sync_messages(&mut self) {
        let payments = self.payments;
        let seen = self.seen;
        let validators = self.validators;
        self.accounts.is_complete &= payments.sync_members.is_some();
        for (slot, block) in &payments.blocks {
            // A block includes the messages of the slot before.
            let slot = Slot(slot.0.saturating_sub(1));
            let seen = seen.duties.get(&Duty::new(slot, DutyKind::SyncMessage)).map(|seen| &**seen);
            for index in payments.sync_members.iter().flatten() {
                let paid = block.sync_rewards.as_ref().and_then(|rewards| rewards.get(index));
                let (Some(&gwei), Some(validator)) = (paid, validators.get(index)) else {
                    self.accounts.is_complete = false;
                    continue;
                };
                if gwei < 0 && payments.tenures.begins_in(*index, payments.epoch) {
                    continue;
                }

                // The penalty is as large as the reward.
                let totals = Totals {
                    earned_gwei: gwei,
                    possible_gwei: gwei.abs(),
                    sync_gwei: gwei,
                    ..Totals::default()
                };
                self.enter(Entry {
                    duty: PaidDuty::SyncMessage,
                    validator,
                    slot,
                    seen,
                    symptom: NOT_INCLUDED,
                    totals,
                });
            }
        }
    }

    fn blocks(&mut self) {
        let payments = self.payments;
        let seen = self.seen;
        let validators = self.validators;
        let proposed = payments.blocks.iter().map(|(slot, block)| (*slot, block.proposer));
        for (slot, index) in proposed.chain(payments.missed_blocks(validators)) {
            let Some(validator) = validators.get(&index).filter(|_| payments.is_ours(index, validators))
            else {
                continue;
            };
            let seen = seen.duties.get(&Duty::new(slot, DutyKind::Proposer)).map(|seen| &**seen);
            let mut proposal = Proposal { slot: slot.0, validator: index.0, ..Proposal::default() };
            let mut totals = Totals::default();
            if let Some(block) = payments.blocks.get(&slot) {
                self.accounts.is_complete &= block.reward.is_some();
                let gwei = block.reward.unwrap_or(0);
                totals =
                    Totals { earned_gwei: gwei, possible_gwei: gwei, block_gwei: gwei, blocks: 1, ..totals };
                proposal.consensus_gwei = block.reward;
                if let Some((gwei, is_estimated)) = seen.and_then(execution_reward) {
                    proposal.execution_gwei = Some(gwei);
                    proposal.is_execution_estimated = is_estimated;
                    if is_estimated {
                        totals.execution_estimated_gwei = gwei;
                    } else {
                        totals.execution_reported_gwei = gwei;
                    }
                }
            } else {
                let like = payments.block_like(slot).and_then(|slot| payments.blocks[&slot].reward);
                totals.possible_gwei = like.unwrap_or(0);
                totals.missed_blocks = 1;
                proposal.is_missed = true;
            }
            self.accounts.proposals.push(proposal);
            self.enter(Entry { duty: PaidDuty::Block, validator, slot, seen, symptom: ORPHANED, totals });
        }
    }

    fn enter(&mut self, Entry { duty, validator, slot, seen, symptom, totals }: Entry<'_>) {
        let key = GroupKey(validator.pubkey);
        self.accounts.validators.entry(validator.index).or_insert((key, Totals::default())).1.add(totals);
        let gwei = totals.possible_gwei - totals.earned_gwei;
        if gwei <= 0 && totals.missed_blocks == 0 {
            return;
        }
        // What the chain has included was published, whatever this node saw of it.
        let is_absent = matches!(symptom, NOT_INCLUDED | ORPHANED);
        let (reason, absent) = match seen.and_then(|seen| seen.missed.get(&key)) {
            Some(miss) if is_absent => (miss.reason.code(), miss.absent.as_ref()),
            None if is_absent && seen.is_none_or(|seen| !seen.ended.contains(&ShortKey::of(&key))) => {
                (NOT_OBSERVED, None)
            }
            _ => (symptom, None),
        };
        // If the duty was done although this node saw too few others for it, then this node was the one that was cut off.
        let present = seen
            .and_then(|seen| seen.present.as_ref())
            .filter(|present| is_absent || present.len() >= self.threshold);
        let is_missing = |operator: &PeerIndex| match absent {
            Some(absent) => absent.contains(operator),
            None => present.is_some_and(|present| !present.contains(operator)),
        };
        let missing = (0..=u8::MAX).take(self.operators).map(PeerIndex).filter(is_missing).collect();
        let loss = Lost { duty, reason, missing, slot, count: 1, validator: Some(validator.index), gwei };
        let is_alike = |other: &&mut Lost| {
            duty != PaidDuty::Block
                && (other.duty, other.reason, &other.missing) == (duty, reason, &loss.missing)
        };
        match self.accounts.losses.iter_mut().find(is_alike) {
            Some(other) => other.absorb(&loss),
            None => self.accounts.losses.push(loss),
        }
    }
}

/// Returns the execution reward of the cluster's block in Gwei, and whether that figure is an estimate. Returns `None` if this node has no
/// plausible figure.
///
/// The figure is an estimate in two cases:
///
/// - The cluster chose a candidate block that this node did not fetch, so its value is unknown here. The value of this node's best
///   candidate for the slot is used instead.
/// - The builder's bid promises an extra payment that the protocol does not enforce. The figure leaves that payment out, so the real reward
///   may be higher.
fn execution_reward(seen: &SeenDuty) -> Option<(i64, bool)> {
    let mut offers = seen.offers.clone();
    offers.extend(seen.promises.iter().map(|(hash, bid)| (*hash, bid.value_gwei)));
    let has_promise = seen.decided.is_some_and(|hash| seen.promises.contains_key(&hash));

    let own = seen.decided.and_then(|hash| offers.get(&hash));
    let gwei = own.or(offers.values().max()).filter(|gwei| **gwei <= LARGEST_PAYLOAD)?;
    Some((i64::try_from(*gwei).ok()?, own.is_none() || has_promise))
}

fn balance(validator: &Validator) -> u64 {
    validator.details.effective_balance.unwrap_or(32_000_000_000)
}

/// The rewards for a perfect attestation in an epoch, by effective balance.
struct Rates<'a> {
    listed: &'a BTreeMap<u64, AttestationReward>,
    /// One effective balance and its ideal reward. Rewards are proportional to the effective balance, so this pair gives the ideal reward
    /// for any balance that has no entry in the `listed` field.
    sample: Option<(u64, AttestationReward)>,
}

impl Rates<'_> {
    fn of<'a>(rewards: &'a AttestationRewards, validators: &Validators) -> Rates<'a> {
        let listed = rewards.ideal.last_key_value().map(|(balance, reward)| (*balance, *reward));
        let perfect = || {
            let mut perfect = rewards.paid.iter().filter(|(_, paid)| paid.head > 0);
            perfect.find_map(|(index, paid)| Some((balance(validators.get(index)?), *paid)))
        };
        Rates {
            listed: &rewards.ideal,
            sample: listed.or_else(perfect).filter(|(balance, _)| *balance >= 1_000_000_000),
        }
    }

    /// Returns the attestation reward that the validator would have earned with a correct and timely head, target and source.
    ///
    /// `paid` is the actual reward. A component that the validator did earn is copied from `paid`. A missed component is estimated,
    /// normally from the ideal reward for `balance`.
    fn ideal(&self, paid: &AttestationReward, balance: u64) -> AttestationReward {
        let part = |of: fn(&AttestationReward) -> i64, penalty: i64| match (
            self.listed.get(&balance),
            self.sample,
        ) {
            _ if of(paid) > 0 => of(paid),
            (Some(listed), _) => of(listed).max(0),
            (None, Some((whole, sample))) => {
                let scaled = i128::from(of(&sample).max(0)) * i128::from(balance) / i128::from(whole);
                i32::try_from(scaled).map_or(0, i64::from)
            }
            // If nearly all validators attest, a reward is as large as the penalty, and that for the head like that for the source.
            (None, None) => penalty.abs(),
        };
        AttestationReward {
            head: part(|reward| reward.head, paid.source),
            target: part(|reward| reward.target, paid.target),
            source: part(|reward| reward.source, paid.source),
            inactivity: 0,
        }
    }
}
