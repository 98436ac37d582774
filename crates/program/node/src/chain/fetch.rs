//! Fetches a duty's unsigned data, such as attestation data or a block, from the beacon nodes. The duty engine decides whether to offer
//! that data to the cluster's consensus.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use beacon::client::{Client, ProducedBlock};
use beacon::{EndpointFailure, Problem};
use cluster::GroupKey;
use duty::chain::{
    CHECKPOINTS_TIMEOUT_MS, HeaderQuery, aggregate_worth, block_to_propose, block_to_verify,
    contribution_worth,
};
use duty::{
    AttesterDatum, BeaconNodeId, Content, Duty, DutyKind, Fetch, FetchInfo, Head, Input, WantedContribution,
};
use eth::{AttestationData, CommitteeIndex, Fork, Root, Slot, SyncCommitteeContribution};

use super::block_check::fetch_header;
use super::parts::fetch_parts;
use super::{ChainClient, ChainConfig, id};

const WEI_IN_GWEI: u128 = 1_000_000_000;

impl ChainClient {
    /// Fetches the duty's unsigned data, such as attestation data or a block, and returns the result as an input for the duty engine. If
    /// `source` is set, only that beacon node is queried.
    ///
    /// `head` is the latest announced chain head. It is used to look up a new block's parent early, and to skip the optimistic sync check
    /// for data based on an already verified head.
    pub(crate) async fn fetch(
        self,
        duty: Duty,
        what: Fetch,
        head: Option<Head>,
        source: Option<BeaconNodeId>,
    ) -> Input {
        let client = self.client_of(source).noting_source();
        let slot = duty.slot;
        let mut info = FetchInfo::default();
        let content = match what {
            Fetch::Attestation(duties) => {
                self.fetch_attestation_data(&client, slot, source).await.map(|data| {
                    let set =
                        duties.into_iter().map(|duty| (GroupKey(duty.pubkey), AttesterDatum { data, duty }));
                    Some(Content::Attester(set.collect()))
                })
            }
            Fetch::Block { key, randao_reveal, from_builders, has_old_peer, blind } => {
                let ChainConfig { builders, spec, .. } = &*self.config;
                let fork = spec.fork_at(spec.epoch_of(slot));
                let boost = if from_builders { builders.boost_factor(fork, has_old_peer) } else { 0 };
                self.remind_before_block(source.map(|source| source.0.into()), slot, &key).await;
                let production = self.fetch_block(&client, slot, key, randao_reveal, boost);
                let (produced, committed_by_parent) =
                    self.with_parents_payload(&client, slot, head.as_ref(), production).await;
                produced.map(|produced| {
                    info.committed_by_parent = committed_by_parent;
                    info.payload_gwei = gwei(produced.payload_value_wei);
                    info.consensus_gwei = gwei(produced.block_value_wei);
                    self.record_block_metrics(duty, key, &produced, &info);
                    let (proposal, whole) = block_to_propose(produced.proposal, blind);
                    info.whole_block = whole;
                    Some(Content::Proposer { key, proposal })
                })
            }
            Fetch::Aggregates { data_root, committees } => {
                self.fetch_aggregates(&client, slot, data_root, committees).await.map(Some)
            }
            Fetch::Contributions(wanted) => self.fetch_contributions(&client, slot, wanted).await.map(Some),
            Fetch::PayloadAttestation(members) => client.payload_attestation_data(slot).await.map(|data| {
                data.map(|data| {
                    Content::PayloadAttestation(Arc::new(
                        members.into_iter().map(|key| (key, data)).collect(),
                    ))
                })
            }),
        };
        match &content {
            Err(error) if has_nothing_to_aggregate(duty, error) => {
                tracing::debug!(topic = "fetcher", %duty, %error, "Beacon node has nothing to aggregate");
            }
            Err(error) => self.log_failure(duty, source, error),
            Ok(_) => {}
        }
        let Ok(Some(content)) = content else {
            return Input::FetchFailed { duty, source };
        };
        info.source = source.or(client.source().map(BeaconNodeId)).unwrap_or_default();
        if let Some(block) = block_to_verify(&content, head.as_ref()) {
            let header = fetch_header(&client, HeaderQuery::Root(block)).await;
            info.is_optimistic = header.is_some_and(|header| header.is_optimistic);
        }
        match source {
            Some(source) if info.is_optimistic => {
                let endpoint = client.endpoints().swap_remove(source.0.into());
                self.log_failure(
                    duty,
                    Some(source),
                    &EndpointFailure { endpoint, problem: Problem::Unverified },
                );
            }
            Some(_) => self.state.fetches.lock().note_served(duty),
            None => {}
        }
        Input::Fetched { duty, value: wire::charon::value(&self.config.spec, content), info }
    }

    pub(crate) async fn poll_checkpoints(self, source: BeaconNodeId, slot: Slot) -> Input {
        let data = self.fetch_attestation_data(&self.client_of(Some(source)), slot, Some(source)).await;
        if let Err(error) = &data {
            tracing::debug!(topic = "fetcher", %slot, %error, "Failed to fetch checkpoints from beacon node");
        }
        Input::CheckpointsPolled { source, slot, data: data.ok() }
    }

    fn client_of(&self, source: Option<BeaconNodeId>) -> Client {
        match source {
            // No retries: the engine may be waiting for this beacon node before it uses another's response, so it must learn of a failure
            // promptly.
            Some(source) => self.config.client.at(source.0.into()),
            None => self.retrying_client(),
        }
    }

    /// Logs a failed request for a duty's data, normally at debug level. Once the duty's requests to all beacon nodes in use have failed,
    /// logs one warning instead, unless all beacon nodes are already known to be unhealthy.
    fn log_failure(&self, duty: Duty, source: Option<BeaconNodeId>, error: &dyn std::fmt::Display) {
        let ChainConfig { client, spec, clock, .. } = &*self.config;
        let due_ns = spec.slot_start_ns(duty.slot).saturating_add(spec.payload_attestation_due_ns());
        let end_ns = spec.slot_start_ns(Slot(duty.slot.0.saturating_add(1)));
        // Some beacon nodes refuse the data of a payload attestation until it is due. Lighthouse also does once the slot is over, which a
        // node runs into if it starts just then.
        if duty.kind == DutyKind::PayloadAttestation && !(due_ns..end_ns).contains(&clock.now().0) {
            return;
        }
        let in_use: Vec<_> =
            client.positions().into_iter().filter(|at| !client.is_idle(*at)).map(id).collect();
        let errors = self.state.fetches.lock().note_failed(duty, source, error.to_string(), &in_use);
        match errors {
            Some(error) if !self.config.client.are_all_unwell() => {
                tracing::warn!(topic = "fetcher", %duty, %error, "Failed to fetch duty data from beacon node")
            }
            _ => {
                tracing::debug!(topic = "fetcher", %duty, %error, "Duty data request failed")
            }
        }
    }

    /// Fetches the slot's attestation data. `source` is the beacon node that `client` is pinned to, if any.
    ///
    /// The timeout is longer if `source` is set and several beacon nodes are configured. The response is then one vote in a majority
    /// decision on the checkpoints, and a slow beacon node should not lose its vote.
    async fn fetch_attestation_data(
        &self,
        client: &Client,
        slot: Slot,
        source: Option<BeaconNodeId>,
    ) -> Result<AttestationData, beacon::Error> {
        let spec = &self.config.spec;
        let is_before_gloas = spec.fork_at(spec.epoch_of(slot)) < Fork::Gloas;
        let committee = if is_before_gloas { Some(CommitteeIndex(0)) } else { None };
        let timeout_ms =
            if source.is_some() && client.has_several() { CHECKPOINTS_TIMEOUT_MS.unsigned_abs() } else { 0 };
        client.attestation_data(slot, committee, Duration::from_millis(timeout_ms)).await
    }

    async fn fetch_block(
        &self,
        client: &Client,
        slot: Slot,
        key: GroupKey,
        randao_reveal: eth::Reveal,
        boost: u64,
    ) -> Result<ProducedBlock, beacon::Error> {
        let ChainConfig { graffiti, spec, .. } = &*self.config;
        let graffiti = graffiti.get(&key).copied();
        match randao_reveal {
            eth::Reveal::Signature(reveal) if spec.fork_at_slot(slot) < Fork::Gloas => {
                client.produce_block(spec.preset, slot, reveal, graffiti, boost).await
            }
            eth::Reveal::Signature(reveal) => {
                self.produce_gloas_block(client, slot, reveal, graffiti, boost).await
            }
            // No format exists yet for asking builders directly, so the bids come from the network.
            eth::Reveal::VrfProof(_) => {
                let no_reveal = || beacon::Error::Failed { request: "proposal", failures: Vec::new() };
                let proof = self.vrf_proof(key, slot).await.ok_or_else(no_reveal)?;
                let bids = eth::BuilderConfig {
                    min_bid: self.config.builders.min_bid,
                    builder_boost_factor: boost,
                    ..Default::default()
                };

                self.note_lack_of_preferences(slot);
                client.produce_block_v4(spec, slot, proof, graffiti, &bids).await
            }
        }
    }

    /// Updates two metrics for a fetched block: whether the block came from a builder, and whether a locally built block pays the expected
    /// fee recipient.
    ///
    /// Several beacon nodes may each return a block for the duty. The metrics describe the block with the highest total reward, so this
    /// does nothing if an earlier block paid at least as much.
    fn record_block_metrics(&self, duty: Duty, key: GroupKey, produced: &ProducedBlock, info: &FetchInfo) {
        let pays_gwei = info.payload_gwei.unwrap_or(0).saturating_add(info.consensus_gwei.unwrap_or(0));
        if !self.state.fetches.lock().note_block_value(duty, pays_gwei) {
            return;
        }
        self.config.metrics.upstream.fetched_block(produced.proposal.blinded());
        if let Some(recipient) = self.fee_recipient(&key)
            && !produced.proposal.blinded()
        {
            self.config.metrics.upstream.local_block(produced.proposal.fee_recipient() == recipient);
        }
    }

    /// Fetches an aggregate for each committee. If some are missing, the duty continues with the others.
    async fn fetch_aggregates(
        &self,
        client: &Client,
        slot: Slot,
        data_root: Root,
        committees: BTreeMap<CommitteeIndex, Vec<GroupKey>>,
    ) -> Result<Content, beacon::Error> {
        let preset = self.config.spec.preset;
        let send = |committee| client.aggregate(preset, slot, data_root, committee, aggregate_worth);
        let wanted = committees.keys().copied().collect();
        let mut set = BTreeMap::new();
        for (committee, aggregate) in fetch_parts(wanted, send).await? {
            set.extend(committees[&committee].iter().map(|key| (*key, aggregate.clone())));
        }
        Ok(Content::Aggregator(Arc::new(set)))
    }

    /// Fetches the sync committee contributions that the cluster's aggregators need in `slot`, and returns them grouped by aggregator.
    ///
    /// Aggregators that need the same subcommittee and block root share one request. A contribution that cannot be fetched is left out. The
    /// call fails only if all requests fail.
    async fn fetch_contributions(
        &self,
        client: &Client,
        slot: Slot,
        wanted: Vec<WantedContribution>,
    ) -> Result<Content, beacon::Error> {
        let preset = self.config.spec.preset;
        let places: BTreeSet<_> = wanted.iter().map(|one| (one.subcommittee, one.block)).collect();
        let send = |(subcommittee, block)| {
            client.contribution(preset, slot, subcommittee, block, contribution_worth)
        };
        let contributions = fetch_parts(Vec::from_iter(places), send).await?;
        let mut set: BTreeMap<GroupKey, Vec<SyncCommitteeContribution>> = BTreeMap::new();
        for one in wanted {
            if let Some(contribution) = contributions.get(&(one.subcommittee, one.block)) {
                set.entry(one.key).or_default().push(contribution.clone());
            }
        }
        for of_validator in set.values_mut() {
            of_validator.sort_by_key(SyncCommitteeContribution::subcommittee_index);
        }
        Ok(Content::SyncContribution(Arc::new(set)))
    }
}

/// Whether the beacon nodes only have no aggregate or contribution, which happens to healthy ones. On its permanent subnets Lighthouse
/// aggregates no attestation that came by gossip, and ignores this node's copy if a peer's came first. A peer's aggregate is then signed
/// instead, and a duty that is missed gets its own warning.
fn has_nothing_to_aggregate(duty: Duty, error: &beacon::Error) -> bool {
    matches!(duty.kind, DutyKind::Aggregator | DutyKind::SyncContribution) && error.is_not_found()
}

/// Converts wei to Gwei. Returns `None` if the value is implausibly large.
fn gwei(wei: Option<u128>) -> Option<u64> {
    u64::try_from(wei? / WEI_IN_GWEI).ok()
}
