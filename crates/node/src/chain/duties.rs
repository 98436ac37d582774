//! Fetches the validators' duties of an epoch.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use beacon::api::Dependent;
use cluster::GroupKey;
use duty::{DutyKind, EpochDuties, Input, PayloadMember, ProposerSlot, SyncMember};
use eth::{AttesterDuty, Epoch, Fork, PtcDuty, Root, Slot, SyncDuty, ValidatorIndex};

use super::ChainClient;

/// Unknown duties of an epoch cause a warning from this many slots before that epoch.
const SOON_SLOTS: u64 = 2;

impl ChainClient {
    /// Fetches the duties of an epoch. If the answer is incomplete, the engine asks for the rest in the next slot.
    pub(crate) async fn resolve(self, epoch: Epoch) -> Input {
        let Some(indices) = self.indices().await else {
            tracing::warn!(
                topic = "sched", %epoch,
                "cannot fetch the duties of the epoch yet: no beacon node has told the indices of the validators"
            );
            self.note_answer(epoch, false);
            return Input::ResolveFailed(epoch);
        };
        tokio::spawn(self.clone().subscribe_next_sync_members(epoch, indices.keys().copied().collect()));
        let duties = self.duties(epoch, indices).await;
        self.note_proposals(duties.proposers.iter().map(|proposer| proposer.slot));
        self.subscribe_proposers(&duties.proposers);
        if !duties.unknown.contains(&DutyKind::Attester) {
            self.subscribe_attesters(epoch, &duties.attesters);
        }
        self.note_answer(epoch, duties.unknown.is_empty());
        Input::Resolved(duties)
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
        self.config.status.update(|state| state.are_duties_unknown = unanswered > 1);
    }

    /// Whether the epoch runs or is about to. Earlier, a beacon node may legitimately not know all duties of the epoch, for example
    /// those of a fork that begins with it.
    fn is_soon(&self, epoch: Epoch) -> bool {
        let spec = &self.config.spec;
        let soon = spec.slot_at_ns(self.config.clock.now().0).0.saturating_add(SOON_SLOTS);
        spec.epoch_of(Slot(soon)) >= epoch
    }

    async fn duties(&self, epoch: Epoch, indices: BTreeMap<ValidatorIndex, GroupKey>) -> EpochDuties {
        let list: Vec<ValidatorIndex> = indices.keys().copied().collect();
        let client = &self.config.client;
        let (attesters, proposers, sync, payload_committee) = tokio::join!(
            client.attester_duties(epoch, &list),
            client.proposer_duties(epoch),
            client.sync_duties(epoch, &list),
            self.payload_committee(epoch, &list),
        );
        if let Ok(members) = &sync {
            self.subscribe_sync_members(epoch, members);
        }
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
        let of_epoch =
            proposers.data.into_iter().filter(|duty| self.config.spec.epoch_of(duty.slot) == epoch);
        let proposing = of_epoch.filter_map(|duty| {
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
        EpochDuties {
            epoch,
            attester_dependent_root: attesters.dependent_root,
            attesters: attesters.data.into_iter().filter_map(attesting).collect(),
            proposer_dependent_root: proposers.dependent_root,
            proposers: proposing.collect(),
            sync_members: sync.into_iter().filter_map(in_committee).collect(),
            payload_committee: payload_committee.unwrap_or_default().into_iter().filter_map(voting).collect(),
            validators: indices,
            unknown,
        }
    }

    /// The slots in which these validators make payload attestations: none before Gloas.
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
