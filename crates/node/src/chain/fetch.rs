//! Fetches from the beacon node what this node proposes to the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use beacon::client::ProducedBlock;
use cluster::GroupKey;
use duty::{AttesterDatum, Content, Duty, Fetch, Input, Reason, WantedContribution};
use eth::{CommitteeIndex, Fork, PayloadAttestationData, Root, Slot, Spec, SyncCommitteeContribution};
use futures::future::join_all;

use super::{ChainClient, ChainConfig};

/// The pause before a beacon node is asked again what to vote on a payload.
const VOTE_PAUSE: Duration = Duration::from_millis(250);
/// How long after the votes are due a beacon node is still asked: its clock may be behind this node's.
const VOTE_GRACE_NS: i64 = 500_000_000;
const WEI_IN_GWEI: u128 = 1_000_000_000;

/// Why there is nothing to propose.
#[derive(Debug, thiserror::Error)]
enum NoValue {
    #[error(transparent)]
    Failed(#[from] beacon::Error),
    /// The answer votes for a block that the beacon node has not verified, or builds on one.
    #[error("{}", Reason::BlockOptimistic)]
    Optimistic,
    /// There is no block to vote on.
    #[error("{}", Reason::NoBlock)]
    NoBlock,
}

impl ChainClient {
    /// Fetches this node's proposal for the duty.
    pub(crate) async fn fetch(self, duty: Duty, what: Fetch) -> Input {
        let mut payload_gwei = None;
        let content = match what {
            Fetch::Attestation(duties) => self.attestation(duty.slot, duties).await,
            Fetch::Block { key, randao_reveal, from_builders } => {
                self.block(duty.slot, key, randao_reveal, from_builders).await.map(|produced| {
                    payload_gwei =
                        produced.payload_value_wei.and_then(|wei| u64::try_from(wei / WEI_IN_GWEI).ok());
                    Content::Proposer { key, proposal: Arc::new(produced.proposal) }
                })
            }
            Fetch::Aggregates { data_root, committees } => {
                self.aggregates(duty.slot, data_root, committees).await.map_err(NoValue::from)
            }
            Fetch::Contributions(wanted) => {
                self.contributions(duty.slot, wanted).await.map_err(NoValue::from)
            }
            Fetch::PayloadAttestation(members) => self.payload_attestation(duty.slot, members).await,
        };
        match content {
            Ok(content) => {
                Input::Fetched { duty, value: wire::charon::value(&self.config.spec, content), payload_gwei }
            }
            // Slots without a block are common.
            Err(NoValue::NoBlock) => Input::FetchFailed { duty },
            Err(error) => {
                tracing::warn!(
                    topic = "fetcher", %duty, %error,
                    "cannot fetch a value for the duty from a beacon node"
                );
                Input::FetchFailed { duty }
            }
        }
    }

    async fn attestation(&self, slot: Slot, duties: Vec<eth::AttesterDuty>) -> Result<Content, NoValue> {
        let announced = *self.state.head.lock();
        let head = announced.filter(|head| head.slot == slot).map(|head| head.root);
        let spec = &self.config.spec;
        let committee = (spec.fork_at(spec.epoch_of(slot)) < Fork::Gloas).then_some(CommitteeIndex(0));
        let data = self.config.client.attestation_data(slot, committee, head).await?;
        self.require_verified(data.beacon_block_root).await?;
        let set = duties.into_iter().map(|duty| (GroupKey(duty.pubkey), AttesterDatum { data, duty }));
        Ok(Content::Attester(set.collect()))
    }

    async fn block(
        &self,
        slot: Slot,
        key: GroupKey,
        randao_reveal: eth::SignatureBytes,
        from_builders: bool,
    ) -> Result<ProducedBlock, NoValue> {
        let ChainConfig { client, graffiti, builders, spec, .. } = &*self.config;
        let graffiti = graffiti.get(&key).copied();
        let fork = spec.fork_at(spec.epoch_of(slot));
        let boost = if from_builders { builders.boost_factor(fork) } else { 0 };
        let produced = match fork < Fork::Gloas {
            true => client.produce_block(spec.preset, slot, randao_reveal, graffiti, boost).await?,
            false => {
                let builders = self.builder_config(slot, boost);
                client.produce_block_v4(spec.preset, slot, randao_reveal, graffiti, &builders).await?
            }
        };
        self.config.metrics.upstream.fetched_block(produced.proposal.blinded());
        if let Some(recipient) = self.fee_recipient(&key).filter(|_| !produced.proposal.blinded()) {
            self.config.metrics.upstream.local_block(produced.proposal.fee_recipient() == recipient);
        }
        self.require_verified(produced.proposal.parent_root()).await?;
        Ok(produced)
    }

    /// Refuses a block that the beacon node has not verified. It should answer 503 by itself, but not every one does,
    /// and as leader this node would spread the value. An unknown block is accepted here.
    async fn require_verified(&self, block: Root) -> Result<(), NoValue> {
        let announced = *self.state.head.lock();
        if announced.is_some_and(|head| head.root == block && !head.is_optimistic) {
            return Ok(());
        }
        match self.config.client.block_header(block).await {
            Ok(Some(found)) if found.execution_optimistic => Err(NoValue::Optimistic),
            _ => Ok(()),
        }
    }

    /// What these validators vote on the payload of the slot's block. A block counts if it comes before the votes are due.
    async fn payload_attestation(&self, slot: Slot, members: Vec<GroupKey>) -> Result<Content, NoValue> {
        let spec = &self.config.spec;
        loop {
            let in_slot_ns = self.config.clock.now().0.saturating_sub(spec.slot_start_ns(slot));
            let late_ns = in_slot_ns.saturating_sub(spec.payload_attestation_due_ns());
            match self.config.client.payload_attestation_data(slot).await {
                Ok(Some(vote)) if is_final(&vote, in_slot_ns, spec) => {
                    let votes = members.into_iter().map(|key| (key, vote)).collect();
                    return Ok(Content::PayloadAttestation(Arc::new(votes)));
                }
                Ok(_) if late_ns >= VOTE_GRACE_NS => return Err(NoValue::NoBlock),
                Err(error) if late_ns >= VOTE_GRACE_NS => return Err(error.into()),
                _ => tokio::time::sleep(VOTE_PAUSE).await,
            }
        }
    }

    /// Fetches an aggregate for each committee. If some are missing, the duty continues with the others.
    async fn aggregates(
        &self,
        slot: Slot,
        data_root: Root,
        committees: BTreeMap<CommitteeIndex, Vec<GroupKey>>,
    ) -> Result<Content, beacon::Error> {
        let preset = self.config.spec.preset;
        let asked = committees.into_iter().map(|(committee, keys)| async move {
            (keys, self.config.client.aggregate(preset, slot, data_root, committee).await)
        });
        let (mut set, mut failure) = (BTreeMap::new(), None);
        for (keys, answer) in join_all(asked).await {
            match answer {
                Ok(aggregate) => set.extend(keys.into_iter().map(|key| (key, aggregate.clone()))),
                Err(error) => failure = Some(error),
            }
        }
        or_failure(set, failure, |set| Content::Aggregator(Arc::new(set)))
    }

    /// Fetches the wanted contributions, each pair of subcommittee and block once.
    async fn contributions(
        &self,
        slot: Slot,
        wanted: Vec<WantedContribution>,
    ) -> Result<Content, beacon::Error> {
        let preset = self.config.spec.preset;
        let places: BTreeSet<_> = wanted.iter().map(|one| (one.subcommittee, one.block)).collect();
        let asked = places.into_iter().map(|(subcommittee, block)| async move {
            let answer = self.config.client.contribution(preset, slot, subcommittee, block).await;
            ((subcommittee, block), answer)
        });
        let (mut contributions, mut failure) = (BTreeMap::new(), None);
        for (place, answer) in join_all(asked).await {
            match answer {
                Ok(contribution) => drop(contributions.insert(place, contribution)),
                Err(error) => failure = Some(error),
            }
        }
        let mut set: BTreeMap<GroupKey, Vec<SyncCommitteeContribution>> = BTreeMap::new();
        for one in wanted {
            if let Some(contribution) = contributions.get(&(one.subcommittee, one.block)) {
                set.entry(one.key).or_default().push(contribution.clone());
            }
        }
        set.values_mut().for_each(|one| one.sort_by_key(SyncCommitteeContribution::subcommittee_index));
        or_failure(set, failure, |set| Content::SyncContribution(Arc::new(set)))
    }
}

/// Whether to propose this vote. A payload or blobs that are missing get half of the time until the votes are due; the cluster
/// needs the other half to agree and sign.
pub(super) fn is_final(vote: &PayloadAttestationData, in_slot_ns: i64, spec: &Spec) -> bool {
    let is_all_there = vote.payload_present && vote.blob_data_available;
    is_all_there || in_slot_ns >= spec.payload_due_ns().midpoint(spec.payload_attestation_due_ns())
}

/// What was fetched, or the error if that is nothing.
fn or_failure<T>(
    set: BTreeMap<GroupKey, T>,
    failure: Option<beacon::Error>,
    content: impl FnOnce(BTreeMap<GroupKey, T>) -> Content,
) -> Result<Content, beacon::Error> {
    match failure {
        Some(failure) if set.is_empty() => Err(failure),
        _ => Ok(content(set)),
    }
}
