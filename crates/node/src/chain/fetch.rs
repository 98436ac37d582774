//! Fetches from the beacon nodes the value that this node would propose. The engine decides whether the answer counts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use beacon::client::{Client, ProducedBlock};
use cluster::GroupKey;
use duty::chain::{HeaderQuery, block_to_propose, block_to_verify, prefers_attestation_data};
use duty::{
    AttesterDatum, BeaconNodeId, Content, Duty, DutyKind, Fetch, FetchInfo, Head, Input, WantedContribution,
};
use eth::{CommitteeIndex, Fork, Root, Slot, SyncCommitteeContribution};
use futures::future::join_all;

use super::block_check::header;
use super::{ChainClient, ChainConfig};

const WEI_IN_GWEI: u128 = 1_000_000_000;

impl ChainClient {
    /// Fetches a value for the duty. `head` is the latest head that was announced.
    pub(crate) async fn fetch(self, duty: Duty, what: Fetch, head: Option<Head>) -> Input {
        let (client, slot) = (self.config.client.noting_source(), duty.slot);
        let (mut payload_gwei, mut whole_block) = (None, None);
        let content = match what {
            Fetch::Attestation(duties) => self.attestation(&client, slot, duties, head).await.map(Some),
            Fetch::Block { key, randao_reveal, from_builders, blind } => {
                self.block(&client, slot, key, randao_reveal, from_builders).await.map(|produced| {
                    payload_gwei =
                        produced.payload_value_wei.and_then(|wei| u64::try_from(wei / WEI_IN_GWEI).ok());
                    let (proposal, whole) = block_to_propose(produced.proposal, blind);
                    whole_block = whole;
                    Some(Content::Proposer { key, proposal })
                })
            }
            Fetch::Aggregates { data_root, committees } => {
                self.aggregates(&client, slot, data_root, committees).await.map(Some)
            }
            Fetch::Contributions(wanted) => self.contributions(&client, slot, wanted).await.map(Some),
            Fetch::PayloadAttestation(members) => client.payload_attestation_data(slot).await.map(|data| {
                data.map(|data| {
                    Content::PayloadAttestation(Arc::new(
                        members.into_iter().map(|key| (key, data)).collect(),
                    ))
                })
            }),
        };
        let Some(content) = content.inspect_err(|error| self.log_failure(duty, error)).ok().flatten() else {
            return Input::FetchFailed { duty };
        };
        let is_optimistic = match block_to_verify(&content, head.as_ref()) {
            Some(block) => header(&self.config.client, HeaderQuery::Root(block))
                .await
                .is_some_and(|header| header.is_optimistic),
            None => false,
        };
        let info = FetchInfo {
            source: BeaconNodeId(client.source().unwrap_or_default()),
            payload_gwei,
            is_optimistic,
            whole_block,
        };
        Input::Fetched { duty, value: wire::charon::value(&self.config.spec, content), info }
    }

    fn log_failure(&self, duty: Duty, error: &beacon::Error) {
        let ChainConfig { spec, clock, .. } = &*self.config;
        let due_ns = spec.slot_start_ns(duty.slot).saturating_add(spec.payload_attestation_due_ns());
        // Some beacon nodes refuse the data of a payload attestation until it is due.
        if duty.kind != DutyKind::PayloadAttestation || clock.now().0 >= due_ns {
            tracing::warn!(topic = "fetcher", %duty, %error, "cannot fetch a value for the duty from a beacon node");
        }
    }

    async fn attestation(
        &self,
        client: &Client,
        slot: Slot,
        duties: Vec<eth::AttesterDuty>,
        head: Option<Head>,
    ) -> Result<Content, beacon::Error> {
        let spec = &self.config.spec;
        let committee = (spec.fork_at(spec.epoch_of(slot)) < Fork::Gloas).then_some(CommitteeIndex(0));
        let data = client
            .attestation_data(slot, committee, |data| prefers_attestation_data(data, head.as_ref()))
            .await?;
        let set = duties.into_iter().map(|duty| (GroupKey(duty.pubkey), AttesterDatum { data, duty }));
        Ok(Content::Attester(set.collect()))
    }

    async fn block(
        &self,
        client: &Client,
        slot: Slot,
        key: GroupKey,
        randao_reveal: eth::SignatureBytes,
        from_builders: bool,
    ) -> Result<ProducedBlock, beacon::Error> {
        let ChainConfig { graffiti, builders, spec, .. } = &*self.config;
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
        Ok(produced)
    }

    /// Fetches an aggregate for each committee. If some are missing, the duty continues with the others.
    async fn aggregates(
        &self,
        client: &Client,
        slot: Slot,
        data_root: Root,
        committees: BTreeMap<CommitteeIndex, Vec<GroupKey>>,
    ) -> Result<Content, beacon::Error> {
        let preset = self.config.spec.preset;
        let asked = committees.into_iter().map(|(committee, keys)| async move {
            (keys, client.aggregate(preset, slot, data_root, committee).await)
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
        client: &Client,
        slot: Slot,
        wanted: Vec<WantedContribution>,
    ) -> Result<Content, beacon::Error> {
        let preset = self.config.spec.preset;
        let places: BTreeSet<_> = wanted.iter().map(|one| (one.subcommittee, one.block)).collect();
        let asked = places.into_iter().map(|(subcommittee, block)| async move {
            let answer = client.contribution(preset, slot, subcommittee, block).await;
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
