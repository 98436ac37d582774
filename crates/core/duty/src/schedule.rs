//! The duty schedule: which duties the cluster's validators have, and when each one starts.

mod requests;
mod resolved;
mod retries;

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{AttesterDuty, Epoch, Fork, Root, Slot, ValidatorIndex};
use qbft::Time;

use self::resolved::{PayloadCommittees, Resolved};
use self::retries::Retries;
use crate::window::Window;
use crate::{Duty, DutyKind, EpochDuties, Head, PayloadMember, ProposerSlot, SyncMember};

/// For how many recent heads to remember whether they were optimistic (not yet verified by the execution client). An optimistic head can
/// explain a missed sync committee duty, and such a miss is only reported two slots later.
const REMEMBERED_HEADS: usize = 4;

/// The duty kinds that the schedule starts automatically in their slot.
const KINDS: [DutyKind; 6] = [
    DutyKind::Proposer,
    DutyKind::Attester,
    DutyKind::SyncMessage,
    DutyKind::Aggregator,
    DutyKind::SyncContribution,
    DutyKind::PayloadAttestation,
];

#[derive(Debug, Default)]
pub(crate) struct Schedule {
    epochs: BTreeMap<Epoch, Resolved>,
    /// When each epoch's duties were last requested from the beacon node. This limits the requests to one per slot. An extra request is
    /// allowed after a failure, or if a head event shows that the duties may have changed, for example through a new dependent root.
    requested: BTreeMap<Epoch, Time>,
    retries: Retries,
    /// An epoch whose duties are to be requested without delay, because a validator client is already waiting for them.
    demanded: Option<Epoch>,
    head: Option<Head>,
    /// The latest block that arrived on time: it became this node's head, fully verified, before its slot's attestations were due.
    /// Attesters have voted for such a block, so this node normally rejects a proposal that would orphan it.
    timely: Option<Root>,
    /// Whether each recent head was optimistic when it was announced, by slot.
    optimistic: BTreeMap<Slot, bool>,
    /// The cluster's validators on the chain, as the beacon node last reported them.
    validators: BTreeMap<ValidatorIndex, GroupKey>,
    /// The latest slot in which each kind of duty was started. Duties start in ascending slot order, so nothing is signed for an earlier
    /// slot after a later one.
    begun: BTreeMap<DutyKind, Slot>,
    /// The next time at which there may be work to do: starting a duty, or fetching duties from the beacon node. This is a cache, and is
    /// cleared when the schedule changes.
    quiet_until: Option<Time>,
}

static NO_MEMBERS: BTreeMap<GroupKey, SyncMember> = BTreeMap::new();

impl Schedule {
    /// Returns the validators that attest in the slot, or `None` if they are not known yet.
    pub(crate) fn attesters(&self, window: &Window, slot: Slot) -> Option<&BTreeMap<GroupKey, AttesterDuty>> {
        static NOBODY: BTreeMap<GroupKey, AttesterDuty> = BTreeMap::new();
        let resolved = self.epochs.get(&window.spec().epoch_of(slot))?;
        if resolved.unknown.contains(&DutyKind::Attester) {
            return None;
        }
        Some(resolved.attesters.get(&slot).unwrap_or(&NOBODY))
    }

    /// Returns the validators that attest in the epoch, which are the active ones. `None` if they are not known yet.
    pub(crate) fn attesters_in(&self, epoch: Epoch) -> Option<impl ExactSizeIterator<Item = &GroupKey>> {
        let resolved = self.epochs.get(&epoch)?;
        (!resolved.unknown.contains(&DutyKind::Attester)).then(|| resolved.keys.values())
    }

    /// Returns the key of the validator with this index, if it attests in the slot.
    pub(crate) fn attester(
        &self,
        window: &Window,
        slot: Slot,
        validator: ValidatorIndex,
    ) -> Option<GroupKey> {
        self.epochs.get(&window.spec().epoch_of(slot))?.keys.get(&(slot, validator)).copied()
    }

    /// Returns the cluster's validator that proposes in the slot, if there is one and the epoch's duties are known.
    pub(crate) fn proposer(&self, window: &Window, slot: Slot) -> Option<&ProposerSlot> {
        // Beacon nodes list a proposer for slot 0 too, but its block is the genesis.
        if slot == Slot(0) {
            return None;
        }
        let epoch = window.spec().epoch_of(slot);
        self.epochs.get(&epoch)?.proposers.get(&slot)
    }

    /// Returns the cluster's validators that are expected to sign a sync committee message in `slot`.
    ///
    /// The result is empty for slot 0. The head is then the genesis block, which most validator clients do not sign.
    pub(crate) fn sync_members(&self, window: &Window, slot: Slot) -> &BTreeMap<GroupKey, SyncMember> {
        if slot == Slot(0) { &NO_MEMBERS } else { self.sync_committee(window, slot) }
    }

    /// Returns the cluster's validators that may sign sync committee messages in `slot`. The messages go into the block of `slot + 1`, so
    /// the sync committee of that later slot applies.
    ///
    /// The committee is returned even for slot 0, because Prysm's validator client signs a message for the genesis block.
    pub(crate) fn sync_committee(&self, window: &Window, slot: Slot) -> &BTreeMap<GroupKey, SyncMember> {
        let epoch = window.spec().epoch_of(Slot(slot.0.saturating_add(1)));
        self.epochs.get(&epoch).map_or(&NO_MEMBERS, |resolved| &resolved.sync_members)
    }

    /// Returns the cluster's members of the slot's payload timeliness committee, or `None` if they are not known yet.
    pub(crate) fn payload_committee(
        &self,
        window: &Window,
        slot: Slot,
    ) -> Option<&BTreeMap<GroupKey, ValidatorIndex>> {
        static NOBODY: BTreeMap<GroupKey, ValidatorIndex> = BTreeMap::new();
        let resolved = self.epochs.get(&window.spec().epoch_of(slot))?;
        if resolved.unknown.contains(&DutyKind::PayloadAttestation) {
            return None;
        }
        Some(resolved.payload_committee.get(&slot).unwrap_or(&NOBODY))
    }

    pub(crate) fn key_of(&self, validator: ValidatorIndex) -> Option<GroupKey> {
        self.validators.get(&validator).copied()
    }

    pub(crate) fn index_of(&self, key: &GroupKey) -> Option<ValidatorIndex> {
        self.validators.iter().find(|(_, known)| *known == key).map(|(index, _)| *index)
    }

    /// Whether the beacon node has reported that any of the cluster's validators is on the chain.
    pub(crate) fn knows_validators(&self) -> bool {
        !self.validators.is_empty()
    }

    /// Whether the beacon node has reported which of the cluster's validators have `duty`. `window` is used only to find the duty's epoch.
    pub(crate) fn knows(&self, window: &Window, duty: Duty) -> bool {
        let reported = resolved_with(duty.kind);
        // The sync committee that signs in a slot is the one of the next slot.
        let slot = duty.slot.0.saturating_add(u64::from(reported == DutyKind::SyncMessage));
        let resolved = self.epochs.get(&window.spec().epoch_of(Slot(slot)));
        resolved.is_some_and(|resolved| !resolved.unknown.contains(&reported))
    }

    /// Extends `duties`, a new beacon node response, with the duties that it lacks but an earlier response listed under the same dependent
    /// root. So the schedule drops a known duty only if its dependent root changes.
    pub(crate) fn add_omitted(&self, duties: &mut EpochDuties) {
        if let Some(known) = self.epochs.get(&duties.epoch) {
            known.add_omitted(duties);
        }
    }

    /// Stores the duties that the beacon node has returned for an epoch, replacing those stored earlier. If some kinds of duty are missing
    /// from the response, keeps the earlier duties of those kinds and schedules another request.
    pub(crate) fn resolve(&mut self, window: &Window, now: Time, mut duties: EpochDuties) {
        self.add_omitted(&mut duties);

        let due = window.due(Duty::new(window.slot_at(now), DutyKind::Attester));
        let are_stale = now < due && self.has_superseded_attesters(window, &duties);
        if are_stale {
            duties.unknown.insert(DutyKind::Attester);
        }
        // Maps that are built at once have full nodes, and take about half the memory of those that have grown.
        let mut by_slot: BTreeMap<Slot, Vec<(GroupKey, AttesterDuty)>> = BTreeMap::new();
        let keys = duties
            .attesters
            .iter()
            .map(|duty| ((duty.slot, duty.validator_index), GroupKey(duty.pubkey)))
            .collect();
        for duty in duties.attesters {
            by_slot.entry(duty.slot).or_default().push((GroupKey(duty.pubkey), duty));
        }
        let attesters =
            by_slot.into_iter().map(|(slot, duties)| (slot, duties.into_iter().collect())).collect();
        let member = |member: SyncMember| (member.key, member);
        let mut payload_committee = PayloadCommittees::new();
        for PayloadMember { slot, key, validator } in duties.payload_committee {
            payload_committee.entry(slot).or_default().insert(key, validator);
        }
        if duties.unknown.is_empty() {
            self.retries.end(duties.epoch);
        } else {
            let lacks_preferences = duties.unknown.contains(&DutyKind::Proposer)
                && window.spec().fork_at(duties.epoch) >= Fork::Gloas;
            self.note_lack(
                window,
                now,
                duties.epoch,
                lacks_preferences || duties.unknown.contains(&DutyKind::SyncMessage),
            );
        }
        if are_stale {
            self.retries.no_later_than(duties.epoch, due);
        }
        self.demanded.take_if(|epoch| *epoch == duties.epoch);
        self.validators = duties.validators;
        let mut resolved = Resolved {
            attester_dependent_root: duties.attester_dependent_root,
            proposer_dependent_root: duties.proposer_dependent_root,
            is_outdated: false,
            superseded_root: None,
            is_partial: !duties.unknown.is_empty(),
            lagging_since: None,
            lagged: BTreeMap::new(),
            unknown: duties.unknown,
            resolved_in: window.slot_at(now),
            attesters,
            keys,
            proposers: duties.proposers.into_iter().map(|duty| (duty.slot, duty)).collect(),
            sync_members: duties.sync_members.into_iter().map(member).collect(),
            payload_committee,
        };
        if let Some(previous) = self.epochs.remove(&duties.epoch) {
            resolved.complete_with(previous);
        }
        self.epochs.insert(duties.epoch, resolved);
        self.quiet_until = None;
    }

    /// Whether `duties`, a beacon node response, repeats attester duties from before a reorg, as a stale cache would. This is detected by
    /// their dependent root, which a head event has already replaced with another.
    fn has_superseded_attesters(&self, window: &Window, duties: &EpochDuties) -> bool {
        let root = duties.attester_dependent_root;
        let is_repeated =
            self.epochs.get(&duties.epoch).is_some_and(|known| known.superseded_root == Some(root));
        let contradicts = |head: Head| {
            window.spec().epoch_of(head.slot) == duties.epoch && head.previous_dependent_root != root
        };
        is_repeated && self.head.is_some_and(contradicts)
    }

    /// Records that a beacon node failed to return some or all of the duties for `epoch`, and schedules a quick retry if they are urgent.
    /// Duties that are not urgent wait for the next periodic request, which is made at most once a slot.
    ///
    /// The duties are urgent once `epoch` has begun. If `is_needed_ahead` is set, they are urgent one slot earlier. Set it if sync
    /// committee duties are missing. From Gloas on, also set it for proposer duties, because proposer preferences are sent in advance.
    pub(crate) fn note_lack(&mut self, window: &Window, now: Time, epoch: Epoch, is_needed_ahead: bool) {
        let slot = window.slot_at(now);
        let is_present = epoch == window.spec().epoch_of(slot);
        let is_of_next_slot = epoch == window.spec().epoch_of(Slot(slot.0.saturating_add(1)));
        let is_needed = is_present || (is_of_next_slot && is_needed_ahead);
        if is_needed && now >= window.slot_start(Slot(0)) {
            self.retries.plan(window, epoch, now);
            self.quiet_until = None;
        }
    }

    /// Marks the duties for `epoch` as possibly wrong if the beacon nodes were too far behind to compute them. Call this when the duties
    /// came only from unhealthy beacon nodes.
    ///
    /// The RANDAO seed for `epoch` depends on every block up to the end of `epoch - 2`. So the beacon nodes are too far behind if their
    /// head is older than that.
    ///
    /// `stated_head` is the head slot that they reported, or `None` if they reported none. A beacon node that reports no head is just
    /// starting and may have lost its blocks, so `None` counts as slot 0.
    pub(crate) fn note_unhealthy_source(&mut self, window: &Window, epoch: Epoch, stated_head: Option<Slot>) {
        let seeded_before = window.spec().first_slot(Epoch(epoch.0.saturating_sub(1)));
        let is_old = |head: Slot| head.0.saturating_add(1) < seeded_before.0;
        let lacks_blocks =
            is_old(stated_head.unwrap_or(Slot(0))) || self.head.is_some_and(|head| is_old(head.slot));
        if lacks_blocks && let Some(resolved) = self.epochs.get_mut(&epoch) {
            // The duties of the previous slot still begin.
            resolved.lagging_since.get_or_insert(Slot(resolved.resolved_in.0.saturating_sub(1)));
        }
    }

    /// Whether the beacon node was lagging when it reported which validators have this duty. Always false for sync committee duties, which
    /// are known a day ahead.
    pub(crate) fn is_from_lagging_node(&self, window: &Window, duty: Duty) -> bool {
        let is_shuffled = match resolved_with(duty.kind) {
            DutyKind::Proposer | DutyKind::PayloadAttestation => true,
            _ => matches!(duty.kind, DutyKind::Attester | DutyKind::PrepareAggregator | DutyKind::Aggregator),
        };
        let resolved = self.epochs.get(&window.spec().epoch_of(duty.slot));
        is_shuffled && resolved.is_some_and(|resolved| resolved.lags_in(duty.slot))
    }

    /// Records a new head block.
    ///
    /// If the head's dependent roots do not match the stored duties, a reorg has changed those duties. This method then marks them as
    /// outdated, so that they are requested again.
    pub(crate) fn set_head(&mut self, window: &Window, head: Head) {
        let epoch = window.spec().epoch_of(head.slot);
        // Izar draws the duties of its first epoch again, so they depend on a later block. Beacon nodes differ in which root they name.
        let is_drawn_again = window.spec().fork_epoch(Fork::Izar) == Some(epoch)
            && self
                .epochs
                .get(&epoch)
                .is_some_and(|resolved| resolved.attester_dependent_root == head.current_dependent_root);
        self.outdate_if_moved(
            epoch,
            if is_drawn_again { head.current_dependent_root } else { head.previous_dependent_root },
        );
        self.outdate_if_moved(Epoch(epoch.0 + 1), head.current_dependent_root);
        self.outdate_if_proposers_moved(epoch, &head);
        self.refetch_payload_committee(window, head.slot);
        self.head = Some(head);
        self.quiet_until = None;
        self.optimistic.retain(|slot, _| *slot < head.slot);
        self.optimistic.insert(head.slot, head.is_optimistic);
        if self.optimistic.len() > REMEMBERED_HEADS {
            self.optimistic.pop_first();
        }
    }

    /// When the head advances to `head_slot`, allows that epoch's duties to be requested again at once if its payload timeliness committees
    /// are still unknown.
    ///
    /// This matters in the first Gloas epoch. The fork's state upgrade computes those committees, so a beacon node may reject the request
    /// until it has imported a Gloas block. The normal retry, once a slot, would come too late to attest to that block's payload.
    fn refetch_payload_committee(&mut self, window: &Window, head_slot: Slot) {
        let epoch = window.spec().epoch_of(head_slot);
        let Some(resolved) = self.epochs.get(&epoch) else { return };
        let is_later = self.head.is_none_or(|previous| previous.slot < head_slot);
        if is_later && resolved.unknown.contains(&DutyKind::PayloadAttestation) {
            self.requested.remove(&epoch);
        }
    }

    /// Records whether the head block arrived on time, meaning that it was verified (not optimistic) before its slot's attestations were
    /// due. That slot's attesters vote for a timely block, so this node normally rejects a proposed block that would orphan it.
    pub(crate) fn time_head(&mut self, window: &Window, now: Time) {
        let is_timely =
            |head: &Head| !head.is_optimistic && now < window.due(Duty::new(head.slot, DutyKind::Attester));
        self.timely = self.head.filter(is_timely).map(|head| head.root).or(self.timely);
    }

    /// Whether this node's current head block was received and verified before the attestations of that block's slot were due.
    pub(crate) fn is_head_timely(&self) -> bool {
        self.head.is_some_and(|head| Some(head.root) == self.timely)
    }

    /// Whether the latest head at or before `slot` was announced as optimistic. Only recent heads are remembered, so this is false for
    /// older slots.
    pub(crate) fn was_optimistic(&self, slot: Slot) -> bool {
        self.optimistic.range(..=slot).next_back().is_some_and(|(_, is_optimistic)| *is_optimistic)
    }

    /// Marks the epoch's duties as outdated if `head` shows that a reorg has changed the proposers.
    ///
    /// A head event carries a previous and a current dependent root. The proposer duties may be based on either, depending on the fork and
    /// the beacon API version. So they count as outdated only if their dependent root matches neither.
    fn outdate_if_proposers_moved(&mut self, epoch: Epoch, head: &Head) {
        let Some(resolved) = self.epochs.get_mut(&epoch) else { return };
        let root = resolved.proposer_dependent_root;
        let roots = [head.previous_dependent_root, head.current_dependent_root];
        if !root.is_zero() && !roots.contains(&Root::ZERO) && !roots.contains(&root) {
            resolved.proposer_dependent_root = Root::ZERO;
            resolved.attester_dependent_root = Root::ZERO;
            resolved.is_outdated = true;
            self.requested.remove(&epoch);
        }
    }

    /// Marks the epoch's duties as outdated if the attesters' dependent root has changed. The old duties are kept until the new ones
    /// arrive, because some of them are still correct.
    fn outdate_if_moved(&mut self, epoch: Epoch, dependent_root: Root) {
        let Some(resolved) = self.epochs.get_mut(&epoch) else { return };
        let is_known = !resolved.attester_dependent_root.is_zero() && !dependent_root.is_zero();
        if is_known && resolved.attester_dependent_root != dependent_root {
            resolved.superseded_root = Some(resolved.attester_dependent_root);
            resolved.attester_dependent_root = Root::ZERO;
            resolved.is_outdated = true;
            self.requested.remove(&epoch);
        } else if is_known {
            // The head shows that the beacon node had the right duties after all.
            resolved.lagging_since = None;
        }
    }

    /// The validators that are known to propose in `slot` or later.
    pub(crate) fn proposers_from(&self, slot: Slot) -> BTreeSet<GroupKey> {
        self.epochs
            .values()
            .flat_map(|resolved| resolved.proposers.range(slot..))
            .map(|(_, proposer)| proposer.key)
            .collect()
    }

    /// Returns the head block that this node last adopted from its beacon nodes' head events, or `None` before the first one.
    pub(crate) fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }

    /// Returns the duties that start now, in ascending slot order. Each duty is returned only once.
    pub(crate) fn begin(&mut self, window: &Window, now: Time) -> Vec<Duty> {
        if now < window.slot_start(Slot(0)) {
            return Vec::new();
        }
        let current = window.slot_at(now);
        let mut beginning = Vec::new();
        for slot in [Slot(current.0.saturating_sub(1)), current] {
            for kind in KINDS {
                let duty = Duty::new(slot, kind);
                if self.is_to_begin(window, duty) && self.may_begin(window, duty, now) {
                    self.begun.insert(kind, slot);
                    beginning.push(duty);
                }
            }
        }
        let registering = registration(window, current);
        if self.is_to_begin(window, registering) && now >= window.due(registering) {
            self.begun.insert(registering.kind, registering.slot);
            beginning.push(registering);
        }
        beginning
    }

    fn is_to_begin(&self, window: &Window, duty: Duty) -> bool {
        self.begun.get(&duty.kind).is_none_or(|last| *last < duty.slot) && self.is_scheduled(window, duty)
    }

    fn is_scheduled(&self, window: &Window, duty: Duty) -> bool {
        if !window.knows_fork_of(duty) {
            return false;
        }
        match duty.kind {
            DutyKind::Aggregator | DutyKind::SyncMessage | DutyKind::SyncContribution
                if !window.spec().has_bls(duty.slot) =>
            {
                false
            }
            DutyKind::Proposer => self.proposer(window, duty.slot).is_some(),
            DutyKind::Attester | DutyKind::Aggregator => {
                self.attesters(window, duty.slot).is_some_and(|on_duty| !on_duty.is_empty())
            }
            DutyKind::SyncMessage | DutyKind::SyncContribution => {
                !self.sync_members(window, duty.slot).is_empty()
            }
            DutyKind::PayloadAttestation => {
                self.payload_committee(window, duty.slot).is_some_and(|members| !members.is_empty())
            }
            // From Gloas on, proposer preferences replace builder registrations.
            DutyKind::BuilderRegistration => self.knows_validators() && !is_since_gloas(window, duty.slot),
            _ => false,
        }
    }

    /// Whether the duty may start now. Attestations and sync committee messages start before their due time, as soon as the slot's block is
    /// the head. They do not start early if a head event has shown that the known duties are outdated.
    fn may_begin(&self, window: &Window, duty: Duty, now: Time) -> bool {
        let head_is_here = self.head.is_some_and(|head| head.slot >= duty.slot);
        let is_early = signs_the_head(duty.kind) && head_is_here && !self.is_outdated(window, duty.slot);
        (is_early || now >= self.latest_begin(window, duty)) && now < window.deadline(duty)
    }

    /// Returns the time at which this node starts work on the duty at the latest. That is normally the duty's scheduled time in the slot,
    /// such as the attestation time. Attestations and sync committee messages can start sooner, when the slot's block arrives.
    ///
    /// If a reorg has made the attester duties outdated, an attestation waits for the new duties, at most until aggregates are due.
    /// Attesting in the wrong slot earns nothing, and uses up the validator's only attestation of the epoch.
    fn latest_begin(&self, window: &Window, duty: Duty) -> Time {
        if duty.kind == DutyKind::Attester && self.is_outdated(window, duty.slot) {
            return window.due(Duty::new(duty.slot, DutyKind::Aggregator));
        }
        window.due(duty)
    }

    fn is_outdated(&self, window: &Window, slot: Slot) -> bool {
        self.epochs.get(&window.spec().epoch_of(slot)).is_some_and(|resolved| resolved.is_outdated)
    }

    /// Whether the schedule has nothing to do at `now`: no duty can begin, and no duties need fetching from the beacon node.
    ///
    /// This only compares `now` with the time of the next event, as cached by the `settle` method. Any change to the schedule clears that
    /// cache, and the result is then false until `settle` runs again.
    pub(crate) fn is_quiet(&self, now: Time) -> bool {
        self.quiet_until.is_some_and(|until| now < until)
    }

    /// Caches the time of the schedule's next event, so that the caller need not check the schedule before then. An event is either the
    /// start of a duty or a request to the beacon node for duties.
    ///
    /// Call this after starting every duty that can start now.
    pub(crate) fn settle(&mut self, window: &Window, now: Time) {
        self.quiet_until = None;
        // Before genesis the schedule is never quiet, so that the first epoch's duties are requested once a slot.
        if now >= window.slot_start(Slot(0)) {
            self.quiet_until = Some(self.next_event(window, now));
        }
    }

    pub(crate) fn forget_cached_times(&mut self) {
        self.quiet_until = None;
    }

    /// Returns the next time at which a duty may start or a request for duties may be due.
    pub(crate) fn next_event(&self, window: &Window, now: Time) -> Time {
        self.quiet_until.filter(|until| now < *until).unwrap_or_else(|| self.find_next_event(window, now))
    }

    /// A consistency check for tests and the simulator. Returns whether the cached result of `next_event`, the next time at which a duty
    /// may start or duties must be fetched, matches a freshly computed one.
    pub(crate) fn knows_next_event(&self, window: &Window, now: Time) -> bool {
        self.next_event(window, now) == self.find_next_event(window, now)
    }

    fn find_next_event(&self, window: &Window, now: Time) -> Time {
        if now < window.slot_start(Slot(0)) {
            return window.slot_start(Slot(0));
        }
        let current = window.slot_at(now);
        let next_slot = window.slot_start(Slot(current.0.saturating_add(1)));
        let duties =
            KINDS.map(|kind| Duty::new(current, kind)).into_iter().chain([registration(window, current)]);
        let waiting = duties.filter(|duty| self.is_to_begin(window, *duty));
        let events = waiting
            .map(|duty| self.latest_begin(window, duty))
            .chain(self.retries.next())
            .chain(self.next_epochs_request(window, current));
        events.filter(|at| now < *at).fold(next_slot, Time::min)
    }

    pub(crate) fn len(&self) -> usize {
        self.epochs.len()
    }

    /// Drops the duties of epochs more than two before the current one.
    pub(crate) fn evict(&mut self, window: &Window, now: Time) {
        self.quiet_until = None;
        let epoch = window.spec().epoch_of(window.slot_at(now));
        let oldest = Epoch(epoch.0.saturating_sub(2));
        self.epochs.retain(|epoch, _| *epoch >= oldest);
        self.requested.retain(|epoch, _| *epoch >= oldest);
    }
}

/// Returns which of the beacon node's duty lists says who has a duty of this `kind`. The lists are named `Proposer`, `Attester`,
/// `SyncMessage` and `PayloadAttestation`.
///
/// For example, `Randao` maps to `Proposer`, because the proposer signs the RANDAO reveal.
fn resolved_with(kind: DutyKind) -> DutyKind {
    match kind {
        DutyKind::Proposer
        | DutyKind::Randao
        | DutyKind::Payload
        | DutyKind::ProposerPreferences
        | DutyKind::BuilderRequests => DutyKind::Proposer,
        DutyKind::PayloadAttestation => DutyKind::PayloadAttestation,
        DutyKind::SyncMessage | DutyKind::PrepareSyncContribution | DutyKind::SyncContribution => {
            DutyKind::SyncMessage
        }
        _ => DutyKind::Attester,
    }
}

fn is_since_gloas(window: &Window, slot: Slot) -> bool {
    window.spec().fork_at(window.spec().epoch_of(slot)) >= Fork::Gloas
}

/// Returns the builder registration duty for the slot's epoch. Registrations are sent once an epoch.
fn registration(window: &Window, slot: Slot) -> Duty {
    Duty::new(window.spec().first_slot(window.spec().epoch_of(slot)), DutyKind::BuilderRegistration)
}

fn signs_the_head(kind: DutyKind) -> bool {
    matches!(kind, DutyKind::Attester | DutyKind::SyncMessage)
}

#[cfg(test)]
mod tests;
