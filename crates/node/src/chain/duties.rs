//! Fetches the validators' duties of an epoch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::PoisonError;
use std::sync::atomic::Ordering;

use beacon::api::{Dependent, Validator};
use cluster::GroupKey;
use duty::{DutyKind, EpochDuties, Input, PayloadMember, ProposerSlot, SyncMember};
use eth::{AttesterDuty, Epoch, Fork, PtcDuty, Root, Slot, SyncDuty, ValidatorIndex};

use super::ChainClient;

/// Slots before an epoch from which on duties of it that are unknown deserve a warning.
const SOON_SLOTS: u64 = 2;

impl ChainClient {
    /// Fetches the duties of an epoch. If the answer is incomplete, the engine asks for the rest in the next slot.
    pub(crate) async fn resolve(self, epoch: Epoch) -> Input {
        let (told, is_whole) = match self.duties(epoch).await {
            Ok(duties) => {
                self.note_proposals(duties.proposers.iter().map(|proposer| proposer.slot));
                let is_whole = duties.unknown.is_empty();
                (Input::Resolved(duties), is_whole)
            }
            Err(error) => {
                tracing::warn!(topic = "sched", %epoch, %error, "cannot fetch the duties of the epoch yet");
                (Input::ResolveFailed(epoch), false)
            }
        };
        self.note_answer(epoch, is_whole);
        told
    }

    /// Subscribes the committees of these validators, so that the beacon nodes have votes to aggregate.
    pub(crate) async fn subscribe(&self, aggregators: &[AttesterDuty]) {
        if let Err(error) = self.config.client.subscribe_attesters(aggregators, true).await {
            tracing::warn!(
                topic = "sched", %error,
                "no beacon node accepts the subscriptions to committees: aggregates may be missed"
            );
        }
    }

    /// Tells the beacon nodes where validators will vote. Only votes that nobody aggregates suffer if they do not take it.
    pub(crate) async fn announce_attesters(&self, duties: &[AttesterDuty]) {
        if let Err(error) = self.config.client.subscribe_attesters(duties, false).await {
            tracing::debug!(topic = "sched", %error, "no beacon node accepts the subscriptions to committees");
        }
    }

    /// Tells the beacon nodes which sync committee members there are, until an epoch.
    pub(crate) async fn announce_sync_members(&self, members: &[SyncDuty], until_epoch: Epoch) {
        if let Err(error) = self.config.client.subscribe_sync_members(members, until_epoch).await {
            tracing::debug!(topic = "sched", %error, "no beacon node accepts the subscriptions to sync committees");
        }
    }

    /// Reports missing duties of the current epoch only after two incomplete answers: the next slot's request may
    /// succeed.
    fn note_answer(&self, epoch: Epoch, is_whole: bool) {
        let spec = &self.config.spec;
        if epoch != spec.epoch_of(spec.slot_at_ns(self.config.clock.now().0)) {
            return;
        }
        let unanswered = match is_whole {
            true => 0,
            false => self.state.incomplete_answers.load(Ordering::Relaxed).saturating_add(1),
        };
        self.state.incomplete_answers.store(unanswered, Ordering::Relaxed);
        self.config.status.set_duties_unknown(unanswered > 1);
    }

    /// Whether the epoch runs or is about to. Before, some beacon nodes rightly do not know all of its duties: those of a fork
    /// that begins with it, for one.
    fn is_soon(&self, epoch: Epoch) -> bool {
        let spec = &self.config.spec;
        let soon = spec.slot_at_ns(self.config.clock.now().0).0.saturating_add(SOON_SLOTS);
        spec.epoch_of(Slot(soon)) >= epoch
    }

    async fn duties(&self, epoch: Epoch) -> Result<EpochDuties, beacon::Error> {
        let indices = self.refresh_indices().await?;
        let list: Vec<ValidatorIndex> = indices.keys().copied().collect();
        let client = &self.config.client;
        let (attesters, proposers, sync, payload_committee) = tokio::join!(
            client.attester_duties(epoch, &list),
            client.proposer_duties(epoch),
            client.sync_duties(epoch, &list),
            self.payload_committee(epoch, &list),
        );
        let mut missing = BTreeMap::new();
        let attesters = or_missing(DutyKind::Attester, attesters, &mut missing).unwrap_or_else(no_duties);
        let proposers = or_missing(DutyKind::Proposer, proposers, &mut missing).unwrap_or_else(no_duties);
        let sync = or_missing(DutyKind::SyncMessage, sync, &mut missing).unwrap_or_default();
        let payload_committee = or_missing(DutyKind::PayloadAttestation, payload_committee, &mut missing);
        let unknown = missing.keys().copied().collect();
        let is_soon = self.is_soon(epoch);
        for (kind, error) in missing {
            if is_soon {
                tracing::warn!(topic = "sched", %epoch, %kind, %error, "cannot fetch these duties of the epoch yet");
            } else {
                tracing::debug!(topic = "sched", %epoch, %kind, %error, "cannot fetch these duties of the next epoch yet");
            }
        }
        // The index decides which validator a duty is for, whatever key the beacon node writes next to it.
        let attesting = |mut duty: AttesterDuty| {
            duty.pubkey = indices.get(&duty.validator_index)?.0;
            Some(duty)
        };
        let proposing = proposers.data.into_iter().filter_map(|duty| {
            let key = *indices.get(&duty.validator_index)?;
            Some(ProposerSlot { slot: duty.slot, key, validator: duty.validator_index })
        });
        let voting = |duty: PtcDuty| {
            let key = *indices.get(&duty.validator_index)?;
            Some(PayloadMember { slot: duty.slot, key, validator: duty.validator_index })
        };
        let preset = self.config.spec.preset;
        let in_committee = |duty: SyncDuty| {
            let key = *indices.get(&duty.validator_index)?;
            let subcommittees = duty.subcommittees(preset).into_iter().collect();
            Some(SyncMember { key, validator: duty.validator_index, subcommittees })
        };
        Ok(EpochDuties {
            epoch,
            attester_dependent_root: attesters.dependent_root,
            attesters: attesters.data.into_iter().filter_map(attesting).collect(),
            proposer_dependent_root: proposers.dependent_root,
            proposers: proposing.collect(),
            sync_members: sync.into_iter().filter_map(in_committee).collect(),
            payload_committee: payload_committee.unwrap_or_default().into_iter().filter_map(voting).collect(),
            validators: indices,
            unknown,
        })
    }

    /// The slots in which these validators vote on payloads: none before Gloas.
    async fn payload_committee(
        &self,
        epoch: Epoch,
        validators: &[ValidatorIndex],
    ) -> Result<Vec<PtcDuty>, beacon::Error> {
        if self.config.spec.fork_at(epoch) < Fork::Gloas {
            return Ok(Vec::new());
        }
        Ok(self.config.client.ptc_duties(epoch, validators).await?.data)
    }

    /// Fetches which validators of the cluster are on the chain, and sends their fee recipients to the beacon nodes.
    async fn refresh_indices(&self) -> Result<BTreeMap<ValidatorIndex, GroupKey>, beacon::Error> {
        let keys: Vec<_> = self.config.fee_recipients.keys().map(|key| key.0).collect();
        let validators = self.config.client.validators_by_pubkey(&keys).await?;
        let active = validators.iter().filter(|validator| validator.status.is_active()).count();
        self.config.metrics.active(active);
        if active == 0 {
            // Its validator client has no duties to ask for, so its silence is no problem.
            self.config.status.heard_validator_client(self.config.clock.now());
        }
        self.config.metrics.upstream.validators(&validators);
        self.config.status.history.set_validators(&validators);
        self.stop_slashed(&validators).await;
        let known = validators.into_iter().map(|validator| (validator.index, GroupKey(validator.pubkey)));
        let indices: BTreeMap<_, _> =
            known.filter(|(_, key)| self.config.fee_recipients.contains_key(key)).collect();
        *self.state.indices.lock().unwrap_or_else(PoisonError::into_inner) = indices.clone();
        let chain = self.clone();
        tokio::spawn(async move {
            if let Ok(version) = chain.config.client.version().await {
                chain.config.metrics.upstream.version(version);
            }
            chain.tell_fee_recipients().await;
        });
        Ok(indices)
    }
}

impl ChainClient {
    /// Stops the duties of validators that are slashed on the chain.
    async fn stop_slashed(&self, validators: &[Validator]) {
        let slashed = validators.iter().filter(|validator| validator.status.is_slashed());
        self.config.status.set_slashed(slashed.clone().map(|validator| validator.index));
        let slashed: BTreeSet<GroupKey> = slashed.map(|validator| GroupKey(validator.pubkey)).collect();
        self.config.ledger.set_slashed(slashed.clone()).await;
        self.config.metrics.slashed(slashed.len());
        if slashed.is_empty() {
            return;
        }
        let named: Vec<String> = slashed.iter().take(3).map(GroupKey::to_string).collect();
        tracing::error!(
            topic = "ledger",
            validators = slashed.len(),
            first = named.join(" "),
            "validators of this cluster are slashed on the chain, and this node does no duty for them any more. Find out what else \
             signed with their keys before you go on with the others"
        );
    }
}

/// The answer, if there is one. Otherwise the error is recorded for this kind of duty.
fn or_missing<T>(
    kind: DutyKind,
    answer: Result<T, beacon::Error>,
    missing: &mut BTreeMap<DutyKind, beacon::Error>,
) -> Option<T> {
    answer.map_err(|error| missing.insert(kind, error)).ok()
}

fn no_duties<T>() -> Dependent<Vec<T>> {
    Dependent { dependent_root: Root::ZERO, execution_optimistic: false, data: Vec::new() }
}
