//! Queries one beacon node for an epoch's rewards. Data from an earlier attempt is not requested again.

use std::collections::{BTreeMap, BTreeSet};

use beacon::client::RewardSource;
use earnings::{PaidBlock, Payments, Validators};
use eth::{Epoch, Root, Slot, Spec, ValidatorIndex};

use super::sync_positions::NetParticipation;
use crate::chain::pace::{Effort, Pace, Withheld};

/// The number of failed block reward requests after which the query for an epoch stops sending them. A few failures are tolerated, because
/// a beacon node may no longer have the states of the oldest blocks.
const REJECTIONS: usize = 4;

/// The reason why some reward data could not be fetched from a beacon node.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unreported {
    #[error(transparent)]
    Request(#[from] beacon::Error),
    #[error(transparent)]
    Withheld(#[from] Withheld),
    #[error("the beacon node is missing the blocks around epoch {0}")]
    Blocks(Epoch),
    #[error("a chain reorg happened while the data was being fetched")]
    Reorganised,
}

/// A cache of the last sync committee fetched: its period, and the validator at each committee position.
pub(super) type SyncCommittee = Option<(u64, Vec<ValidatorIndex>)>;

pub(super) struct RewardsQuery<'a> {
    pub(super) source: &'a RewardSource,
    pub(super) pace: &'a mut Pace,
    pub(super) spec: &'a Spec,
    pub(super) head: Slot,
}

impl RewardsQuery<'_> {
    /// Returns the root of the last block at or before the end of `epoch`.
    ///
    /// The root is read from the `parent_root` of the first block after the epoch. Searching backwards would be unreliable, because a slot
    /// that returns no block may be either empty or unknown to the beacon node.
    pub(super) async fn anchor(&mut self, epoch: Epoch) -> Result<Root, Unreported> {
        let next = self.spec.first_slot(Epoch(epoch.0 + 1)).0;
        for slot in (next..=self.head.0).take(64) {
            if let Some(block) = self.request(Effort::Lookup, self.source.block(slot)).await? {
                return Ok(block.parent_root);
            }
        }
        Err(Unreported::Blocks(epoch))
    }

    /// Fetches the block, sync committee and attestation rewards that `payments` still lacks for its epoch. Returns `Ok(None)` if no
    /// request failed.
    ///
    /// A failed request for rewards, proposers or the sync committee only leaves a gap in `payments`. The result is then `Ok(Some(_))` with
    /// the first such failure. Returns `Err` if the epoch's blocks cannot be determined, or if a reorg changes them during the call.
    pub(super) async fn complete(
        &mut self,
        payments: &mut Payments,
        validators: &Validators,
        committee: &mut SyncCommittee,
    ) -> Result<Option<Unreported>, Unreported> {
        let epoch = payments.epoch;
        let source = self.source;
        let anchor = self.anchor(epoch).await?;
        if anchor != payments.anchor {
            let blocks = self.blocks(epoch, anchor).await?;
            let (proposers, tenures) = (payments.proposers.take(), std::mem::take(&mut payments.tenures));
            *payments = Payments { epoch, anchor, blocks, proposers, tenures, ..Payments::default() };
        }
        let mut rejections = Vec::new();
        // Some beacon nodes never return the proposers of a past epoch. That leaves a gap, but must not block the reward queries.
        let mut of_proposers = Vec::new();
        if payments.lacks_proposers(self.spec) {
            let response = self.request(Effort::State(epoch), source.proposers(epoch)).await;
            let mut proposers = reported(response, &mut of_proposers).unwrap_or_default();
            proposers.retain(|slot, _| self.spec.epoch_of(*slot) == epoch);
            payments.proposers = if proposers.is_empty() { None } else { Some(proposers) };
        }
        let committee = reported(self.sync_committee(epoch, committee).await, &mut rejections);
        if let Some(all) = committee
            && payments.sync_members.is_none()
        {
            let members: BTreeSet<_> =
                all.iter().copied().filter(|it| payments.is_ours(*it, validators)).collect();
            payments.sync_members = Some(members.into_iter().collect());
        }
        let committee = committee.unwrap_or_default();
        let mut position_gwei = None;
        // Beacon nodes keep only the states of their last blocks at hand, so the oldest come first.
        let missed = payments.missed_blocks(validators);
        let samples: BTreeSet<Slot> =
            missed.iter().filter_map(|(slot, _)| payments.block_like(*slot)).collect();
        let members = payments.sync_members.as_deref().unwrap_or_default();
        for (slot, block) in &mut payments.blocks {
            let is_wanted = validators.contains_key(&block.proposer) || samples.contains(slot);
            if is_wanted && block.reward.is_none() && rejections.len() < REJECTIONS {
                block.reward = reported(
                    self.request(Effort::State(epoch), source.block_reward(block.root)).await,
                    &mut rejections,
                );
            }
        }
        // One state is enough for these, and that of the newest block is kept longest.
        for block in payments.blocks.values_mut().rev() {
            if !members.is_empty() && block.sync_rewards.is_none() && rejections.len() < REJECTIONS {
                let rewards = self.sync_rewards((epoch, block), members, committee, &mut position_gwei).await;
                block.sync_rewards = reported(rewards, &mut rejections);
            }
        }
        if payments.attestations.is_none() {
            let attested = Epoch(epoch.0.saturating_sub(1));
            let attesters = payments.attesters(validators);
            let rewards =
                self.request(Effort::State(epoch), source.attestation_rewards(attested, &attesters)).await;
            // This is the only response that is not tied to a block root, so check for a reorg.
            if rewards.is_ok() && self.anchor(epoch).await? != anchor {
                return Err(Unreported::Reorganised);
            }
            payments.attestations = reported(rewards, &mut rejections);
        }
        Ok(rejections.into_iter().chain(of_proposers).next())
    }

    /// Returns each member's sync committee reward for one block.
    ///
    /// `position_gwei` caches the reward per committee position, which is the same throughout an epoch. While it is `None`, the rewards are
    /// requested from the beacon node, and the cache is filled from the response if possible. After that, rewards are computed from the
    /// block's participation bits, which avoids an expensive state request.
    async fn sync_rewards(
        &mut self,
        (epoch, block): (Epoch, &PaidBlock),
        members: &[ValidatorIndex],
        committee: &[ValidatorIndex],
        position_gwei: &mut Option<i64>,
    ) -> Result<BTreeMap<ValidatorIndex, i64>, Unreported> {
        let bits = self.request(Effort::Block, self.source.sync_bits(block.root)).await.ok();
        let positions = bits.and_then(|bits| NetParticipation::of(members, committee, &bits));
        if let Some((positions, gwei)) = positions.as_ref().zip(*position_gwei) {
            return Ok(positions.rewards(gwei));
        }
        let reported =
            self.request(Effort::State(epoch), self.source.sync_rewards(block.root, members)).await?;
        *position_gwei = position_gwei
            .or(positions.and_then(|positions| positions.position_gwei(&reported, block.proposer)));
        Ok(reported)
    }

    async fn request<T>(
        &mut self,
        effort: Effort,
        request: impl Future<Output = Result<T, beacon::Error>>,
    ) -> Result<T, Unreported> {
        let source = self.source;
        let probe = Box::pin(async { source.block("head").await.is_ok() });
        Ok(self.pace.request_with_probe(effort, Box::pin(request), probe).await??)
    }

    /// Fetches the epoch's blocks by following parent roots back from `anchor`, its last block.
    async fn blocks(&mut self, epoch: Epoch, anchor: Root) -> Result<BTreeMap<Slot, PaidBlock>, Unreported> {
        // The chain begins with a block that nobody proposes.
        let first = self.spec.first_slot(epoch).max(Slot(1));
        let mut blocks = BTreeMap::new();
        let mut root = anchor;
        let mut after = self.spec.first_slot(Epoch(epoch.0 + 1));
        while after > first {
            let block = self.request(Effort::Lookup, self.source.block(root)).await?;
            let block = block.filter(|block| block.slot < after).ok_or(Unreported::Blocks(epoch))?;
            if block.slot >= first {
                blocks.insert(
                    block.slot,
                    PaidBlock { root, proposer: block.proposer_index, ..PaidBlock::default() },
                );
            }
            root = block.parent_root;
            after = block.slot;
        }
        Ok(blocks)
    }

    async fn sync_committee<'c>(
        &mut self,
        epoch: Epoch,
        known: &'c mut SyncCommittee,
    ) -> Result<&'c [ValidatorIndex], Unreported> {
        let period_of = |epoch: Epoch| epoch.0 / self.spec.epochs_per_sync_committee_period;
        if !self.spec.fork_at(epoch).has_bls() {
            return Ok(&[]);
        }

        let period = period_of(epoch);
        let members = match known.take_if(|(known, _)| *known == period) {
            Some((_, members)) => members,
            None => {
                // A state knows no committee before its own.
                let is_current = period == period_of(self.spec.epoch_of(self.head));
                let last = self.spec.first_slot(Epoch(epoch.0 + 1)).0 - 1;
                let state = if is_current { "head".to_owned() } else { last.to_string() };
                self.request(Effort::State(epoch), self.source.sync_committee(state, epoch)).await?
            }
        };
        Ok(&known.insert((period, members)).1)
    }
}

fn reported<T>(response: Result<T, Unreported>, rejections: &mut Vec<Unreported>) -> Option<T> {
    response.map_err(|error| rejections.push(error)).ok()
}
