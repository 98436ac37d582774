//! Determines what delayed a missed duty. The result only affects the reported reason.

use eth::Slot;
use qbft::{PeerIndex, Time};

use super::{Engine, share_of};
use crate::missed::{Delays, MissCause};
use crate::state::Times;
use crate::{Assignment, Duty, DutyKind, PartialSet, Reason};

/// Signing and exchanging partial signatures take about 1/`SIGNING_PART` of a slot. If an earlier step, such as consensus, left less time
/// than that before the duty's deadline, that step is blamed for the missed duty.
const SIGNING_PART: i64 = 12;

impl Engine {
    /// Records the time at which this node asks the slashing DB for permission to sign the duty.
    ///
    /// The request may have been held back until after the duty's slot, for example by a doppelganger check. The validator client has
    /// stopped waiting by then, so the duty will be missed. In that case, this also stores why the request was held back, to report as the
    /// cause of the miss.
    pub(super) fn note_permit_requested(&mut self, duty: Duty) {
        let state = self.duties.state(duty);
        if self.window.slot_at(self.now) > duty.slot {
            state.withheld_too_long = state.turned_away();
        }
        self.note_time(duty, |times| &mut times.permit_requested);
    }

    /// Whether this node withheld the duty's data from the validator client. That happens if the value that the cluster decided is invalid
    /// for the duty, or if signing was paused, as after a slashing.
    ///
    /// Few validator clients ask for the data a second time. So if this is true, do not blame the client for a missing signature.
    pub fn has_turned_away(&self, duty: Duty) -> bool {
        self.duties.get(&duty).is_some_and(|state| state.turned_away().is_some())
    }

    /// Returns what delayed the duty. `assignment` selects one validator's signature within the duty. If it is given, the result also
    /// covers causes that affect only that signature, such as late partial signatures.
    pub(super) fn delays(&self, duty: Duty, assignment: Option<&Assignment>) -> Delays {
        let Some(state) = self.duties.get(&duty) else { return Delays::default() };
        let sign_from = self.window.deadline(duty).0.saturating_sub(self.window.slot_ns() / SIGNING_PART);
        let is_of_sync_committee =
            matches!(duty.kind, DutyKind::SyncMessage | DutyKind::PrepareSyncContribution);
        let late_shares = |assignment: &Assignment| {
            let in_time = state.signatures.shares(assignment);
            state.late_peers(*assignment).filter(|peer| !in_time.contains(&share_of(*peer))).count()
        };
        let lacks_block_of_peers = duty.kind == DutyKind::Proposer
            && self.beacon.cluster.peers_head_slot(self.config.me) == Some(duty.slot)
            && self.schedule.head().is_none_or(|head| head.slot < duty.slot);
        // Validator clients aggregate only what they have attested to.
        let awaited = match duty.kind {
            DutyKind::Aggregator => self.duties.get(&Duty::new(duty.slot, DutyKind::Attester)),
            _ => Some(state),
        };
        let turned_away = awaited.and_then(|state| state.turned_away()).map(|reason| match assignment {
            Some(assignment) if reason == Reason::LedgerRefused => self.refusal_of_check(&assignment.key),
            _ => MissCause::from(reason),
        });
        let is_off_duty = |assignment: &Assignment| {
            let attesters = self.schedule.attesters(&self.window, duty.slot);
            attesters.is_some_and(|attesters| !attesters.contains_key(&assignment.key))
        };
        let names_another = |assignment: &Assignment| {
            self.schedule
                .proposer(&self.window, duty.slot)
                .is_none_or(|proposer| proposer.key != assignment.key)
        };
        Delays {
            block_late: duty.kind == DutyKind::Proposer && self.is_block_late(duty, state.times),
            decided_late: state.times.decided.is_some_and(|at| at.0 >= sign_from),
            permit_late: self.is_permit_late(duty, state.times),
            head_optimistic: is_of_sync_committee && self.schedule.was_optimistic(duty.slot),
            beacon_nodes_ail: self.beacon.local.are_all_unhealthy() || lacks_block_of_peers,
            duties_in_doubt: match duty.kind {
                DutyKind::Attester => state.is_decided_while_unhealthy || assignment.is_some_and(is_off_duty),
                DutyKind::Proposer => assignment.is_some_and(names_another),
                _ => false,
            },
            late_shares: assignment.map_or(0, late_shares),
            turned_away: turned_away.or_else(|| self.doppelganger_miss_cause(duty, &assignment?.key)),
        }
    }

    /// Whether to blame a missed proposal on the local beacon node building the block too slowly. True if building took at least half of
    /// the time from the start of the slot to the duty's expiry.
    ///
    /// While too few peers are connected for a quorum, the missing peers are blamed instead, unless the block arrived only after the duty
    /// had expired.
    fn is_block_late(&self, duty: Duty, times: Times) -> bool {
        let Some(fetched) = times.fetched else { return false };
        let due = self.window.due(duty);
        let deadline = self.window.deadline(duty);
        // The block is requested only when the RANDAO reveal is complete.
        let reveal = self.duties.get(&Duty::new(duty.slot, DutyKind::Randao));
        let requested_at = reveal.and_then(|state| state.times.complete).map_or(due, |at| at.max(due));
        let has_quorum = self.connected.len() + 1 >= qbft::quorum(self.config.peers);
        fetched.0 - requested_at.0 >= (deadline.0 - due.0) / 2 && (has_quorum || fetched >= deadline)
    }

    /// Whether the slashing DB was so slow to allow signing that it is to blame for a missed duty.
    ///
    /// Signing needs about a twelfth of a slot (`SIGNING_PART`), and must finish by the end of the duty's slot at the latest. The DB is to
    /// blame if it took at least a twelfth of a slot to respond, and left too little time for signing.
    fn is_permit_late(&self, duty: Duty, times: Times) -> bool {
        let signing_ns = self.window.slot_ns() / SIGNING_PART;
        let gives_up =
            self.window.respond_by(duty).min(self.window.slot_start(Slot(duty.slot.0.saturating_add(1))));
        times.permit_requested.zip(times.permitted).is_some_and(|(requested_at, permitted)| {
            permitted.0 - requested_at.0 >= signing_ns && permitted.0 >= gives_up.0 - signing_ns
        })
    }

    /// Records the current time as the end of one of the duty's steps, unless a time is already recorded.
    pub(super) fn note_time(&mut self, duty: Duty, step: impl FnOnce(&mut Times) -> &mut Option<Time>) {
        if let Some(state) = self.duties.get_mut(&duty) {
            step(&mut state.times).get_or_insert(self.now);
        }
    }

    /// Records that a peer's partial signatures arrived after the duty's deadline. If the duty's `DutyReport` has not been emitted yet, it
    /// will then not list the peer as absent.
    pub(super) fn note_late_partials(&mut self, from: PeerIndex, set: &PartialSet) {
        if self.now >= self.window.deadline(set.duty)
            && let Some(state) = self.duties.get_mut(&set.duty)
        {
            for (key, partial) in &set.partials {
                state.note_late_partial(partial.signed.assignment(*key), from);
            }
        }
    }
}
