//! Queries for the rewards that the chain has paid, and for the headers and duties needed to interpret them.
//!
//! No duty depends on these queries, and a beacon node may have to load an old state to serve one. So they go to a single healthy endpoint,
//! and a failed or slow response does not count against that endpoint. They never go to a rate-limited backup endpoint (a *spare*).

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use eth::{Checkpoint, Epoch, ProposerDuty, Root, Slot, ValidatorIndex};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::call::{ApiResponse, Call, Limits, json_body};
use super::chain::is_unknown;
use super::endpoint::Endpoint;
use super::health::State;
use super::parts::query_in_parts;
use super::ranking::first_spare;
use super::{Client, read};
use crate::api::block::{Block, root_if_valid};
use crate::error::{Error, Problem};

const TIMEOUT: Duration = Duration::from_secs(30);

/// The upper bound on any reward or penalty, in Gwei: the maximum stake of a validator.
const LARGEST_AMOUNT: i64 = 2_048_000_000_000;

/// The maximum number of validators in one request for attestation rewards. Their indices take 400 KiB.
const VALIDATORS_PER_POST: usize = 40_000;

#[derive(Clone)]
pub struct RewardSource {
    client: Client,
    endpoint: Arc<Endpoint>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct BlockPlace {
    pub slot: Slot,
    pub proposer_index: ValidatorIndex,
    pub parent_root: Root,
    #[serde(default, deserialize_with = "root_if_valid")]
    pub state_root: Option<Root>,
}

/// The reward for one attestation, in Gwei. Penalties are negative.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct AttestationReward {
    /// The reward for attesting to the correct head, if included in the next block.
    #[serde(deserialize_with = "gwei")]
    pub head: i64,
    /// The reward for attesting to the correct target.
    #[serde(deserialize_with = "gwei")]
    pub target: i64,
    /// The reward in Gwei for attesting to the correct source, if the attestation is included within five slots.
    #[serde(deserialize_with = "gwei")]
    pub source: i64,
    /// The penalty for a missed target after a period without finality. The Beacon API does not specify its sign, and older beacon nodes
    /// omit it.
    #[serde(default, deserialize_with = "gwei_or_zero")]
    pub inactivity: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AttestationRewards {
    /// The reward for a perfect attestation, by effective balance in Gwei. Prysm lists only the balances that the validators have, up to 32
    /// ETH.
    pub ideal: BTreeMap<u64, AttestationReward>,
    pub paid: BTreeMap<ValidatorIndex, AttestationReward>,
}

impl Client {
    /// Returns the beacon nodes that can currently be queried for rewards, best first.
    pub fn reward_sources(&self) -> Vec<RewardSource> {
        let spare = first_spare(&self.inner.config);
        let fit = self.ranked().into_iter().filter(|it| it.position < spare && it.state() == State::Healthy);
        fit.map(|endpoint| RewardSource { client: self.clone(), endpoint }).collect()
    }
}

impl RewardSource {
    /// Returns the beacon node's index in the configured list, `ClientConfig::endpoints`.
    pub fn position(&self) -> usize {
        self.endpoint.position
    }

    /// Fetches the header fields of the block with this ID (a slot, a root or `head`). Returns `None` if the beacon node has no such block.
    pub async fn block(&self, id: impl Display) -> Result<Option<BlockPlace>, Error> {
        #[derive(Deserialize)]
        struct Named {
            header: Signed,
        }
        #[derive(Deserialize)]
        struct Signed {
            message: BlockPlace,
        }
        let call = self.client.get("block_header", format!("/eth/v1/beacon/headers/{id}"), Limits::HEADER);
        match self.request::<Named>(call).await {
            Err(error) if is_unknown(&error) => Ok(None),
            response => response.map(|named| Some(named.header.message)),
        }
    }

    /// The epoch of the finalized checkpoint. All blocks of earlier epochs are final.
    pub async fn finalized_epoch(&self) -> Result<Epoch, Error> {
        #[derive(Deserialize)]
        struct Checkpoints {
            finalized: Checkpoint,
        }
        let path = "/eth/v1/beacon/states/head/finality_checkpoints";
        let checkpoints: Checkpoints =
            self.request(self.client.get("finality_checkpoints", path, Limits::SMALL)).await?;
        Ok(checkpoints.finalized.epoch)
    }

    pub async fn proposers(&self, epoch: Epoch) -> Result<BTreeMap<Slot, ValidatorIndex>, Error> {
        let path = format!("/eth/v1/validator/duties/proposer/{epoch}");
        let duties: Vec<ProposerDuty> =
            self.request(self.client.get("proposer_duties", path, Limits::DUTIES)).await?;
        Ok(duties.into_iter().map(|duty| (duty.slot, duty.validator_index)).collect())
    }

    pub async fn sync_committee(
        &self,
        state: impl Display,
        epoch: Epoch,
    ) -> Result<Vec<ValidatorIndex>, Error> {
        #[derive(Deserialize)]
        struct Committee {
            validators: Vec<ValidatorIndex>,
        }
        let path = format!("/eth/v1/beacon/states/{state}/sync_committees?epoch={epoch}");
        let committee: Committee =
            self.request(self.client.get("sync_committee", path, Limits::DUTIES)).await?;
        Ok(committee.validators)
    }

    /// Fetches these validators' attestation rewards for an epoch. They are available once the following epoch has ended.
    pub async fn attestation_rewards(
        &self,
        epoch: Epoch,
        validators: &[ValidatorIndex],
    ) -> Result<AttestationRewards, Error> {
        #[derive(Deserialize)]
        struct Rewards {
            ideal_rewards: Vec<Ideal>,
            total_rewards: Vec<Paid>,
        }
        #[derive(Deserialize)]
        struct Ideal {
            #[serde(with = "eth::quoted_u64")]
            effective_balance: u64,
            #[serde(flatten)]
            reward: AttestationReward,
        }
        #[derive(Deserialize)]
        struct Paid {
            validator_index: ValidatorIndex,
            #[serde(flatten)]
            reward: AttestationReward,
        }
        let mut all = AttestationRewards::default();
        // An empty list would query all validators on the chain.
        if validators.is_empty() {
            return Ok(all);
        }
        let path = format!("/eth/v1/beacon/rewards/attestations/{epoch}");
        let send = |part| self.request::<Rewards>(self.post("attestation_rewards", &path, part));
        for part in query_in_parts(validators, VALIDATORS_PER_POST, send).await? {
            all.ideal.extend(part.ideal_rewards.into_iter().map(|it| (it.effective_balance, it.reward)));
            all.paid.extend(part.total_rewards.into_iter().map(|it| (it.validator_index, it.reward)));
        }
        Ok(all)
    }

    /// Fetches the proposer's consensus-layer reward for a block, in Gwei.
    pub async fn block_reward(&self, block: Root) -> Result<i64, Error> {
        #[derive(Deserialize)]
        struct Reward {
            #[serde(deserialize_with = "gwei")]
            total: i64,
        }
        let call =
            self.client.get("block_rewards", format!("/eth/v1/beacon/rewards/blocks/{block}"), Limits::SMALL);
        self.request::<Reward>(call).await.map(|reward| reward.total)
    }

    /// Fetches a block's sync committee participation bits, one per committee position. The beacon node needs no state for this.
    pub async fn sync_bits(&self, block: Root) -> Result<Vec<bool>, Error> {
        let cache = &self.client.inner.sync_cache;
        let may_be_cached = cache.lock().has_blocks();
        if may_be_cached
            && let Some(BlockPlace { slot, state_root: Some(state_root), .. }) = self.block(block).await?
            && let Some(bits) = cache.lock().bits(slot, state_root)
        {
            return Ok(bits);
        }

        self.request::<Block>(self.client.blinded_block_call(block)).await.map(|block| block.sync_bits())
    }

    /// Fetches these sync committee members' rewards for a block, in Gwei. `members` must not be empty.
    pub async fn sync_rewards(
        &self,
        block: Root,
        members: &[ValidatorIndex],
    ) -> Result<BTreeMap<ValidatorIndex, i64>, Error> {
        #[derive(Deserialize)]
        struct Paid {
            validator_index: ValidatorIndex,
            #[serde(deserialize_with = "gwei")]
            reward: i64,
        }
        let path = format!("/eth/v1/beacon/rewards/sync_committee/{block}");
        let mut sums = BTreeMap::new();
        // Nimbus lists a validator once for each of its committee positions.
        for paid in self.request::<Vec<Paid>>(self.post("sync_committee_rewards", &path, members)).await? {
            let sum: &mut i64 = sums.entry(paid.validator_index).or_default();
            *sum = (*sum + paid.reward).clamp(-LARGEST_AMOUNT, LARGEST_AMOUNT);
        }
        Ok(sums)
    }

    fn post(&self, name: &'static str, path: &str, validators: &[ValidatorIndex]) -> Call {
        Call::post_json(&self.client.inner.config, name, path, json_body(&validators), Limits::VALIDATORS)
    }

    async fn request<T: DeserializeOwned>(&self, call: Call) -> Result<T, Error> {
        #[derive(Deserialize)]
        struct Envelope<T> {
            execution_optimistic: Option<bool>,
            data: T,
        }
        let verified = |response: &ApiResponse| match read::json::<Envelope<T>>(response)? {
            Envelope { execution_optimistic: Some(true), .. } => Err(Problem::Unverified),
            Envelope { data, .. } => Ok(data),
        };
        let call = Call { timeout: TIMEOUT, is_retried: false, ..call };
        let response = self.client.exchange(&self.endpoint, &call, &verified).await;
        response.map_err(|problem| Error::Failed {
            request: call.name,
            failures: vec![self.endpoint.failure(problem)],
        })
    }
}

/// Deserializes a signed amount of Gwei, with or without quotes.
fn gwei<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
    let value = Value::deserialize(deserializer)?;
    let amount = value.as_i64().or_else(|| value.as_str()?.parse().ok());
    let amount = amount.filter(|amount| (-LARGEST_AMOUNT..=LARGEST_AMOUNT).contains(amount));
    amount.ok_or_else(|| {
        D::Error::custom("invalid reward: expected a whole number of Gwei, no more than 2048 ETH")
    })
}

fn gwei_or_zero<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
    Option::<Value>::deserialize(deserializer)?.map_or(Ok(0), gwei).map_err(D::Error::custom)
}
