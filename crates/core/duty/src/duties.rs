//! Stores the state of all live duties, and tracks which of them have pending timers or requests.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use qbft::{Hash, PeerIndex, Time};

use crate::agreement::{Agreement, Excess};
use crate::state::{DutyState, Phase};
use crate::timers::Timer;
use crate::window::Window;
use crate::{Assignment, ClientQuery, Duty, DutyKind, RequestId, Value};

/// The maximum number of validator client requests that may be waiting for a response, for example until their duty is decided. A polling
/// client has one or two waiting per slot.
const MAX_REQUESTS: usize = 4_096;

/// The state of every duty that has not expired yet, with a cache of the next timer deadline.
#[derive(Default)]
pub(crate) struct Duties {
    all: BTreeMap<Duty, DutyState>,
    /// The duties that may still need attention, for example because they have a timer set or hold a validator client's request. Scans look
    /// only at this small set instead of at `all`.
    ///
    /// The set may contain idle duties, but never lacks a waiting one. A duty is added whenever its state is borrowed mutably, because the
    /// borrower might make the duty wait. Idle duties are pruned lazily, in `is_quiet`.
    waiting: BTreeSet<Duty>,
    /// The cached time of the earliest timer of any duty, before which nothing is due. Reset to `None` whenever a duty may have been
    /// modified, and recomputed by `is_quiet`.
    quiet_until: Option<Time>,
}

impl Duties {
    pub(crate) fn get(&self, duty: &Duty) -> Option<&DutyState> {
        self.all.get(duty)
    }

    pub(crate) fn get_mut(&mut self, duty: &Duty) -> Option<&mut DutyState> {
        let state = self.all.get_mut(duty)?;
        self.waiting.insert(*duty);
        self.quiet_until = None;
        Some(state)
    }

    pub(crate) fn state(&mut self, duty: Duty) -> &mut DutyState {
        self.waiting.insert(duty);
        self.quiet_until = None;
        self.all.entry(duty).or_insert_with(|| DutyState::new(duty))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Duty, &DutyState)> {
        self.all.iter()
    }

    /// Returns the duty's consensus state, if any.
    pub(crate) fn agreement(&self, duty: &Duty) -> Option<&Agreement> {
        self.get(duty)?.agreement.as_deref()
    }

    pub(crate) fn agreement_mut(&mut self, duty: &Duty) -> Option<&mut Agreement> {
        self.get_mut(duty)?.agreement.as_deref_mut()
    }

    /// Returns the combined signature for the duty and the validator (and sync subcommittee) in `assignment`, if it is complete.
    pub(crate) fn signature(&self, duty: Duty, assignment: &Assignment) -> Option<eth::SignatureBytes> {
        self.get(&duty)?.signatures.signature(assignment)
    }

    /// Returns the duties that match `is_meant`, searching only those that may be waiting. A duty is waiting if it is in consensus, or has
    /// a timer, a postponed slashing protection check or an unanswered validator client request.
    ///
    /// The search covers every waiting duty, but skips most idle ones for speed. So pass a predicate that no idle duty matches.
    pub(crate) fn waiting(&self, is_meant: impl Fn(&DutyState) -> bool) -> Vec<Duty> {
        self.waiting_states().filter(|(_, state)| is_meant(state)).map(|(duty, _)| duty).collect()
    }

    /// Returns the duties for which a timer of one of the kinds in `timers` has fired by `now`. `window` provides the chain's slot timing.
    pub(crate) fn due(&self, timers: &[Timer], now: Time, window: &Window) -> Vec<Duty> {
        let is_due = |(duty, state): &(Duty, &DutyState)| {
            timers.iter().any(|timer| state.time_of(*timer, *duty, window).is_some_and(|at| at <= now))
        };
        self.waiting_states().filter(is_due).map(|(duty, _)| duty).collect()
    }

    fn waiting_states(&self) -> impl Iterator<Item = (Duty, &DutyState)> {
        self.waiting.iter().filter_map(|duty| Some((*duty, self.all.get(duty)?)))
    }

    /// Holds a validator client request until the duty is decided. Returns false if too many requests are already held.
    pub(crate) fn hold(&mut self, duty: Duty, request: RequestId, query: ClientQuery) -> bool {
        let has_room = self.requests() < MAX_REQUESTS;
        if has_room {
            self.state(duty).requests.push((request, query));
        }
        has_room
    }

    /// Removes and returns the validator client requests that `hold` stored for this duty, so that the caller can respond to them.
    pub(crate) fn release(&mut self, duty: Duty) -> Vec<(RequestId, ClientQuery)> {
        self.get_mut(&duty).map(|state| std::mem::take(&mut state.requests)).unwrap_or_default()
    }

    pub(crate) fn awaited(&self) -> Vec<Duty> {
        self.waiting(|state| !state.requests.is_empty())
    }

    /// Returns the number of validator client requests that are waiting for a response, for example until their duty is decided.
    pub(crate) fn requests(&self) -> usize {
        self.waiting_states().map(|(_, state)| state.requests.len()).sum()
    }

    /// Revokes the permission that slashing protection gave these validators to sign for the duty.
    pub(crate) fn revoke(&mut self, duty: Duty, keys: &BTreeSet<GroupKey>) {
        if let Some(DutyState { phase: Phase::Decided(permit), .. }) = self.all.get_mut(&duty) {
            permit.revoke(keys);
        }
    }

    /// Discards the cached results of scanning the duties for timers, so that the next scan looks at every duty again. The simulator uses
    /// this to check that the caches do not change the engine's behaviour.
    pub(crate) fn forget_cached_times(&mut self) {
        self.waiting = self.all.keys().copied().collect();
        self.quiet_until = None;
    }

    /// Returns true if no duty has a timer, such as a consensus round timeout or a retry, that is due at `now`.
    pub(crate) fn is_quiet(&mut self, now: Time, window: &Window) -> bool {
        let Duties { all, waiting, quiet_until } = self;
        let until = quiet_until.get_or_insert_with(|| {
            let mut first = Time(i64::MAX);
            waiting.retain(|duty| {
                let Some(state) = all.get(duty).filter(|state| state.is_waiting()) else { return false };
                first = state.deadline(*duty, window).map_or(first, |deadline| first.min(deadline));
                true
            });
            first
        });
        now < *until
    }

    /// Returns when the next timer of any duty fires, or the maximum time if there is none.
    pub(crate) fn deadline(&self, window: &Window) -> Time {
        self.quiet_until.unwrap_or_else(|| self.first_timer(window))
    }

    fn first_timer(&self, window: &Window) -> Time {
        let times = self.waiting_states().filter_map(|(duty, state)| state.deadline(duty, window));
        times.min().unwrap_or(Time(i64::MAX))
    }

    /// Checks an invariant: the `waiting` set contains every duty that is waiting for a timer or for slashing protection, or that holds a
    /// validator client's request. Only that set is scanned for timers and requests, so a duty that is missing from it would be overlooked.
    pub(crate) fn knows_waiting(&self) -> bool {
        self.all.iter().all(|(duty, state)| !state.is_waiting() || self.waiting.contains(duty))
    }

    /// Checks the invariant that `quiet_until`, the cached time of the next duty timer, is either unset or equal to a freshly computed one.
    /// `window` provides the slot timing for that computation.
    pub(crate) fn knows_deadline(&self, window: &Window) -> bool {
        self.quiet_until.is_none_or(|until| until == self.first_timer(window))
    }

    /// Drops expired duties. This is the only place that removes a duty's state.
    pub(crate) fn sweep(&mut self, now: Time, window: &Window) {
        self.all.retain(|duty, state| {
            if matches!(state.phase, Phase::AwaitingSelection) && now >= window.respond_by(*duty) {
                state.phase = Phase::Idle;
            }
            // Selection proofs are kept for two epochs, and attestations for one. By now no peer is sent them again. A node that has not
            // decided still needs its peers' messages, to follow them.
            match (duty.kind, &state.phase) {
                _ if now < window.respond_by(*duty) => {}
                (DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution, _) => {
                    state.signatures.keep_only_complete();
                }
                (DutyKind::Attester, Phase::Decided(_)) => state.signatures.keep_only_signers(),
                _ => {}
            }
            now < window.deadline(*duty)
        });
        self.quiet_until = None;
    }

    /// Stores the consensus values, such as blocks, that a peer sent for this duty. Fails if that would exceed a peer's memory quota.
    ///
    /// `namer` returns the peer to charge for a value: the first one that signed its hash. That need not be the sender, who may only be
    /// forwarding the value.
    pub(crate) fn keep(
        &mut self,
        duty: &Duty,
        values: Vec<Value>,
        namer: impl Fn(&Hash) -> Option<PeerIndex>,
    ) -> Result<(), Excess> {
        let is_known =
            |agreement: &Agreement| values.iter().all(|value| agreement.values.get(&value.hash).is_some());
        // Most messages carry only values that are stored already.
        if self.agreement(duty).is_none_or(is_known) {
            return Ok(());
        }
        let mut spent = BTreeMap::new();
        let agreements = self.all.values().filter_map(|state| state.agreement.as_deref());
        for (peer, bytes) in agreements.flat_map(|agreement| agreement.values.named_bytes()) {
            *spent.entry(peer).or_default() += bytes;
        }
        self.agreement_mut(duty).map_or(Ok(()), |agreement| agreement.values.keep(values, namer, spent))
    }
}

#[cfg(test)]
mod tests {
    use eth::{CommitteeIndex, Fork, Genesis, Preset, Root, Slot, Spec, Version};

    use super::*;
    use crate::permit::PermitStatus;
    use crate::{Combination, Partial, Signed};

    const SLOT_NS: i64 = 12_000_000_000;

    fn window() -> Window {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0; 4]),
        };
        Window::new(Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu))
    }

    fn duty(slot: u64) -> Duty {
        Duty::new(Slot(slot), DutyKind::Attester)
    }

    fn hold(duties: &mut Duties, slot: u64, id: u64) -> bool {
        let query = ClientQuery::AttestationData { slot: Slot(slot), committee: CommitteeIndex(0) };
        duties.hold(duty(slot), RequestId(id), query)
    }

    #[test]
    fn each_request_leaves_once() {
        let (mut duties, window) = (Duties::default(), window());
        for id in 0..3 {
            assert!(hold(&mut duties, id / 2, id));
        }
        assert_eq!((duties.requests(), duties.deadline(&window)), (3, Time(2 * SLOT_NS)));
        assert!(duties.is_quiet(Time(2 * SLOT_NS - 1), &window));
        assert!(!duties.is_quiet(Time(2 * SLOT_NS), &window));
        let mut released = |duty| duties.release(duty).into_iter().map(|(id, _)| id).collect::<Vec<_>>();
        assert_eq!(released(duty(0)), [RequestId(0), RequestId(1)]);
        assert_eq!(released(duty(0)), []);
        assert_eq!((duties.requests(), duties.deadline(&window)), (1, Time(3 * SLOT_NS)));
        assert_eq!(duties.awaited(), [duty(1)]);
    }

    #[test]
    fn a_duty_is_kept_until_its_deadline_and_awaits_selections_while_a_client_may_wait() {
        let (mut duties, window) = (Duties::default(), window());
        let aggregating = Duty::new(Slot(2), DutyKind::Aggregator);
        duties.state(aggregating).phase = Phase::AwaitingSelection;
        let mut awaits = |now: i64| {
            duties.sweep(Time(now), &window);
            duties.get(&aggregating).map(|state| matches!(state.phase, Phase::AwaitingSelection))
        };
        assert_eq!(awaits(4 * SLOT_NS - 1), Some(true));
        assert_eq!(awaits(4 * SLOT_NS), Some(false));
        let end = window.deadline(aggregating).0;
        assert_eq!((awaits(end - 1), awaits(end)), (Some(false), None));
    }

    #[test]
    fn partial_signatures_of_an_attestation_stay_while_they_may_be_sent_again_or_followed() {
        let (mut duties, window) = (Duties::default(), window());
        let (key, share) =
            (GroupKey(eth::PublicKeyBytes([1; 48])), bls::ShareIndex::new(1).expect("not zero"));
        let signature = eth::SignatureBytes([2; 96]);
        let signed =
            Signed::Attestation { data: Default::default(), validator: None, committee: CommitteeIndex(0) };
        for slot in 0..3 {
            let signatures = &mut duties.state(duty(slot)).signatures;
            signatures.add(key, Root::ZERO, Partial { share, signed: signed.clone(), signature });
            let (assignment, _) = signatures.ready(1).remove(0);
            signatures.combined(assignment, Combination { signature: Some(signature), culprits: Vec::new() });
            signatures.publish(&assignment);
        }
        for slot in 1..3 {
            duties.state(duty(slot)).phase = Phase::Decided(PermitStatus::NotRequested);
        }
        duties.sweep(Time(3 * SLOT_NS), &window);
        let kept = [0, 1, 2].map(|slot| duties.state(duty(slot)).signatures.len());
        assert_eq!(kept, [1, 0, 1], "undecided, over, and of the previous slot");
    }

    #[test]
    fn no_timer_outlives_its_duty() {
        for swept_in in 0..16 {
            let (mut duties, window) = (Duties::default(), window());
            assert!(hold(&mut duties, 0, 0) && hold(&mut duties, 3, 1) && duties.is_quiet(Time(0), &window));
            duties.sweep(Time(swept_in * SLOT_NS), &window);
            let first = [0, 3].into_iter().find(|slot| duties.get(&duty(*slot)).is_some());
            let expected = first.map_or(Time(i64::MAX), |slot| window.respond_by(duty(slot)));
            assert_eq!(duties.deadline(&window), expected, "swept in slot {swept_in}");
        }
    }

    #[test]
    fn a_request_beyond_the_limit_is_not_held() {
        let mut duties = Duties::default();
        assert!((0..MAX_REQUESTS as u64).all(|id| hold(&mut duties, 0, id)));
        assert!(!hold(&mut duties, 1, 0));
        assert_eq!(duties.requests(), MAX_REQUESTS);
        duties.release(duty(0));
        assert!(hold(&mut duties, 1, 0), "there is room again");
    }
}
