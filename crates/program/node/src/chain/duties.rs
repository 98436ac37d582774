//! Fetches the validators' duties of an epoch.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;

use cluster::GroupKey;
use duty::{DutyKind, EpochDuties, Input, PayloadMember, ProposerSlot, SyncMember};
use eth::{AttesterDuty, Epoch, Fork, ProposerDuty, PtcDuty, Root, Slot, SyncDuty, ValidatorIndex};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::ChainClient;
use super::open_epochs::{DutiesResponse, DutyRequests, KnownDuties};

/// A failure to fetch an epoch's duties is logged as a warning once the epoch is at most this many slots away.
const SOON_SLOTS: u64 = 2;

/// An epoch's duties are fetched with one request per kind of duty. After a response arrives, the node waits this long for the others, so
/// that the duty engine usually gets all kinds at once.
const GRACE: Duration = Duration::from_millis(250);

type Indices = BTreeMap<ValidatorIndex, GroupKey>;

#[derive(Default)]
pub(super) struct Schedule {
    open_epochs: Mutex<super::open_epochs::OpenEpochs>,
    /// The kinds of duty for which the latest response was empty.
    kinds_without_duties: Mutex<BTreeSet<DutyKind>>,
    proposals: Mutex<BTreeSet<Slot>>,
    attestations: Mutex<BTreeSet<Slot>>,
}

impl ChainClient {
    /// Returns the slots from the current one on in which the cluster proposes.
    pub(crate) fn proposals(&self) -> BTreeSet<Slot> {
        self.state.schedule.proposals.lock().clone()
    }

    /// Whether the cluster proposes or attests in the present or a later slot.
    pub(crate) fn has_urgent_duty(&self, slot: Slot) -> bool {
        let Schedule { proposals, attestations, .. } = &self.state.schedule;
        [proposals, attestations].iter().any(|slots| slots.lock().contains(&slot))
    }

    fn note_attestations(&self, slots: impl Iterator<Item = Slot>) {
        let now = self.current_slot();
        let mut attestations = self.state.schedule.attestations.lock();
        attestations.extend(slots);
        attestations.retain(|slot| *slot >= now);
    }

    pub(crate) fn note_proposals(&self, slots: impl Iterator<Item = Slot>) {
        let now = self.current_slot();
        let mut proposals = self.state.schedule.proposals.lock();
        proposals.extend(slots);
        proposals.retain(|slot| *slot >= now);
    }

    /// The epochs for which some duties are still being fetched or are missing.
    pub(super) fn open_epochs(&self) -> MutexGuard<'_, super::open_epochs::OpenEpochs> {
        self.state.schedule.open_epochs.lock()
    }

    /// Fetches an epoch's duties, with one request per kind of duty. Whenever requests complete, sends the duty engine all of the epoch's
    /// duties that have arrived so far. If some are missing, the engine triggers another fetch.
    pub(crate) async fn resolve(self, epoch: Epoch, inputs: mpsc::Sender<Input>) {
        let requests = self.begin_requests(epoch);
        if requests.kinds.is_empty() {
            return;
        }
        let Some(indices) = self.indices_for(&requests).await else {
            let failures = requests.kinds.iter().map(|kind| (*kind, None)).collect();
            self.end_requests(&requests, failures);
            let _ = inputs.send(Input::ResolveFailed(epoch)).await;
            return;
        };
        let validators: Vec<ValidatorIndex> = indices.keys().copied().collect();
        let mut running: FuturesUnordered<_> =
            requests.kinds.iter().map(|kind| self.request_duties(&requests, *kind, &validators)).collect();
        while let Some(first) = running.next().await {
            let mut results = vec![first];
            let grace_ends = Instant::now() + GRACE;
            while let Ok(Some(next)) = timeout_at(grace_ends, running.next()).await {
                results.push(next);
            }
            let ended: Vec<DutyKind> = results.iter().map(|(kind, _)| *kind).collect();
            let Some(known) = self.end_requests(&requests, results) else { return };
            let duties = self.duties_of(epoch, known, &indices);
            self.subscribe_duties(&duties, &ended);
            let _ = inputs.send(Input::Resolved(duties)).await;
        }
    }

    fn begin_requests(&self, epoch: Epoch) -> DutyRequests {
        let mut kinds = vec![DutyKind::Proposer, DutyKind::Attester];
        if self.config.spec.fork_at(epoch).has_bls() {
            kinds.push(DutyKind::SyncMessage);
        }
        if self.config.spec.fork_at(epoch) >= Fork::Gloas {
            kinds.push(DutyKind::PayloadAttestation);
        }
        let dependent_root = self.dependent_root(epoch);
        let requests = self.open_epochs().begin(epoch, &kinds, self.current_slot(), dependent_root);
        self.show_lacking_duties();
        requests
    }

    fn end_requests(
        &self,
        requests: &DutyRequests,
        results: Vec<(DutyKind, Option<DutiesResponse>)>,
    ) -> Option<KnownDuties> {
        let known = self.open_epochs().end(requests, results, self.current_slot());
        self.show_lacking_duties();
        known
    }

    /// Returns the dependent root of the attester duties in `epoch`, taken from the beacon node's event for the current head. `None` if the
    /// event lacks it, or if `epoch` is neither the head's epoch nor the next.
    pub(super) fn dependent_root(&self, epoch: Epoch) -> Option<Root> {
        let head = self.head()?;
        let root = match epoch.0.checked_sub(self.config.spec.epoch_of(head.slot).0)? {
            0 => head.previous_dependent_root,
            1 => head.current_dependent_root,
            _ => return None,
        };
        if root.is_zero() { None } else { Some(root) }
    }

    /// Returns the cluster's validators by validator index, for use in the duty requests `requests`. `None` if no beacon node has provided
    /// the indices yet.
    ///
    /// Each fetch of duties normally starts a refresh of the indices, which is the node's most expensive beacon node query. If `requests`
    /// repeats a fetch from the same slot, the cached indices are used without a refresh.
    async fn indices_for(&self, requests: &DutyRequests) -> Option<Indices> {
        let known = self.known_indices();
        if requests.is_repeated && !known.is_empty() {
            return Some(known);
        }
        let epoch = requests.epoch;
        let indices = self.indices().await;
        match &indices {
            Some(_) if !self.has_bls() => {}
            Some(indices) => {
                let validators = indices.keys().copied().collect();
                tokio::spawn(self.clone().subscribe_next_sync_members(epoch, validators));
                tokio::spawn(self.clone().show_sync_membership_after_exits());
            }
            None if requests.is_repeated => {}
            None => tracing::warn!(
                topic = "sched", %epoch,
                "Unable to fetch duties: still waiting for validator indices from a beacon node"
            ),
        }
        indices
    }

    /// Updates the flag that tells `phalanx status` that some of the current epoch's duties could not be fetched.
    ///
    /// A retry may soon succeed, so the flag is never set during the epoch's first slot. Nor is it set during the slot in which the node
    /// first requested these duties, which can be later, for example after a restart.
    fn show_lacking_duties(&self) {
        let spec = &self.config.spec;
        let slot = self.current_slot();
        let epoch = spec.epoch_of(slot);
        let since = self.open_epochs().lacking_since(epoch);
        let are_unknown = since.is_some_and(|since| since.max(spec.first_slot(epoch)) < slot);
        self.config.status.update(|state| state.are_duties_unknown = are_unknown);
    }

    /// Whether a beacon node should know these duties by now, because their epoch has started or is about to. The first payload committees
    /// are only chosen by the fork itself, so Lighthouse and Lodestar refuse them until Gloas has begun.
    pub(super) fn are_overdue(&self, kind: DutyKind, epoch: Epoch) -> bool {
        let (spec, now) = (&self.config.spec, self.current_slot());
        let is_soon = spec.epoch_of(Slot(now.0.saturating_add(SOON_SLOTS))) >= epoch;
        is_soon && (kind != DutyKind::PayloadAttestation || spec.fork_at(spec.epoch_of(now)) >= Fork::Gloas)
    }

    /// Requests one kind of duty, and retries until the epoch ends.
    async fn request_duties(
        &self,
        requests: &DutyRequests,
        kind: DutyKind,
        validators: &[ValidatorIndex],
    ) -> (DutyKind, Option<DutiesResponse>) {
        let spec = &self.config.spec;
        let epoch = requests.epoch;
        let end_ns = spec.slot_start_ns(spec.first_slot(Epoch(epoch.0.saturating_add(1))));
        let client = self.config.client.until(self.config.clock.instant(duty::Time(end_ns)).into());
        let send = async || match kind {
            DutyKind::Proposer => client.proposer_duties(epoch).await.map(DutiesResponse::Proposers),
            DutyKind::SyncMessage => {
                client.sync_duties(epoch, validators).await.map(DutiesResponse::SyncMembers)
            }
            DutyKind::PayloadAttestation => client
                .ptc_duties(epoch, validators)
                .await
                .map(|known| DutiesResponse::PayloadCommittee(known.data)),
            _ => client.attester_duties(epoch, validators).await.map(DutiesResponse::Attesters),
        };
        let mut response = send().await;
        if let Ok(first) = &response
            && self.note_whether_newly_empty(kind, first)
        {
            // A spurious empty list would cost a whole epoch's duties. So confirm the first empty response after startup, or after a
            // response with duties.
            response = send().await;
            if let Ok(second) = &response {
                self.note_whether_newly_empty(kind, second);
            }
        }
        match &mut response {
            Ok(DutiesResponse::SyncMembers(members)) => {
                *members = self.subscribe_sync_members(epoch, std::mem::take(members));
            }
            Ok(_) => {}
            Err(error) if self.are_overdue(kind, epoch) && !requests.is_repeated => {
                tracing::warn!(topic = "sched", %epoch, %kind, %error, "Failed to fetch duties, retrying");
            }
            Err(error) => {
                tracing::debug!(topic = "sched", %epoch, %kind, %error, "Duties request failed");
            }
        }
        (kind, response.ok())
    }

    /// Records whether `response` is empty. Returns true only for the first of consecutive empty responses for this kind of duty.
    fn note_whether_newly_empty(&self, kind: DutyKind, response: &DutiesResponse) -> bool {
        let mut without_duties = self.state.schedule.kinds_without_duties.lock();
        if response.is_empty() {
            return without_duties.insert(kind);
        }
        without_duties.remove(&kind);
        false
    }

    /// Updates the beacon nodes' subscriptions for the proposer and attester duties that have just been fetched.
    ///
    /// Each kind of duty is fetched by its own request. `ended` lists the kinds whose fetch has just finished. Kinds that are not listed,
    /// or whose fetch failed, are skipped.
    fn subscribe_duties(&self, duties: &EpochDuties, ended: &[DutyKind]) {
        let is_new = |kind| ended.contains(&kind) && !duties.unknown.contains(&kind);
        if is_new(DutyKind::Proposer) {
            self.note_proposals(duties.proposers.iter().map(|proposer| proposer.slot));
            self.expect_client_proposals(duties);
            self.subscribe_proposers(&duties.proposers);
        }
        if is_new(DutyKind::Attester) {
            self.note_attestations(duties.attesters.iter().map(|duty| duty.slot));
            self.subscribe_attesters(duties.epoch, &duties.attesters);
            self.note_committee_positions(duties);
            self.count_attesters(duties);
        }
    }

    /// Converts the beacon nodes' responses to the engine's `EpochDuties`. Each duty's validator is identified by its index, ignoring the
    /// public key that the beacon node sent with it.
    fn duties_of(&self, epoch: Epoch, known: KnownDuties, indices: &Indices) -> EpochDuties {
        let spec = &self.config.spec;
        let attesting = |mut duty: AttesterDuty| {
            duty.pubkey = indices.get(&duty.validator_index)?.0;
            Some(duty)
        };
        let proposing = |duty: ProposerDuty| {
            let key = *indices.get(&duty.validator_index)?;
            if spec.epoch_of(duty.slot) != epoch {
                return None;
            }
            Some(ProposerSlot { slot: duty.slot, key, validator: duty.validator_index })
        };
        let voting = |duty: PtcDuty| {
            let key = *indices.get(&duty.validator_index)?;
            Some(PayloadMember { slot: duty.slot, key, validator: duty.validator_index })
        };
        let in_committee = |duty: SyncDuty| {
            let key = *indices.get(&duty.validator_index)?;
            let subcommittees = duty.subcommittees(spec.preset).into_iter().collect();
            Some(SyncMember { key, validator: duty.validator_index, subcommittees })
        };
        let unknown = known.unknown.into_iter().collect();
        let mut duties =
            EpochDuties { epoch, validators: indices.clone(), unknown, ..EpochDuties::default() };
        for response in known.responses {
            match response {
                DutiesResponse::Attesters(attesters) => {
                    duties.attester_dependent_root = attesters.dependent_root;
                    duties.attesters = attesters.data.into_iter().filter_map(attesting).collect();
                }
                DutiesResponse::Proposers(proposers) => {
                    duties.proposer_dependent_root = proposers.dependent_root;
                    duties.proposers = proposers.data.into_iter().filter_map(proposing).collect();
                }
                DutiesResponse::SyncMembers(members) => {
                    duties.sync_members = members.into_iter().filter_map(in_committee).collect();
                }
                DutiesResponse::PayloadCommittee(members) => {
                    duties.payload_committee = members.into_iter().filter_map(voting).collect();
                }
            }
        }
        duties
    }
}
