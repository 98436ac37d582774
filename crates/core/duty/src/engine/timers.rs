//! The engine's timers: when it must be woken next, and the order in which it runs the work that is due.

use qbft::Time;

use super::Engine;
use crate::state::PlannedStep;
use crate::timers::{Timer, take_if_due};
use crate::{Duty, Output};

/// An engine-wide timer, as opposed to one that belongs to a single duty.
#[derive(Clone, Copy, Debug)]
pub(super) enum EngineTimer {
    /// Fires when a slot or a duty starts.
    Schedule,
    /// Fires when the check for an outdated slashing DB has work to do. The timer drives the regular queries that ask peers what they have
    /// seen this node sign. It also wakes the check to see whether signing may start, in case some peers never reply.
    RollbackCheck,
    /// Fires when this node's status should be sent to its peers.
    Status,
    /// Fires when the beacon nodes' health should be reviewed.
    Review,
    /// Fires when the next per-duty [`Timer`] expires, whichever duty it belongs to.
    Duties,
    /// Fires when the beacon nodes' checkpoints should be polled.
    PollCheckpoints,
    /// Fires when a request for selection proofs times out.
    Selections,
}

impl EngineTimer {
    const ALL: [EngineTimer; 7] = [
        EngineTimer::Schedule,
        EngineTimer::RollbackCheck,
        EngineTimer::Status,
        EngineTimer::Review,
        EngineTimer::Duties,
        EngineTimer::PollCheckpoints,
        EngineTimer::Selections,
    ];
}

impl Engine {
    fn time_of(&self, timer: EngineTimer) -> Option<Time> {
        let now = self.now;
        match timer {
            EngineTimer::Schedule => Some(self.schedule.next_event(&self.window, now)),
            EngineTimer::RollbackCheck => Some(self.guards.rollback.deadline(now, &self.window)),
            EngineTimer::Status => self.status_due_at(),
            EngineTimer::Review => self.beacon.review_at(now, &self.window),
            EngineTimer::Duties => Some(self.duties.deadline(&self.window)),
            EngineTimer::PollCheckpoints => self.beacon.poll_at(now, &self.window),
            EngineTimer::Selections => self.selections.deadline(),
        }
    }

    pub(super) fn has_fired(&self, timer: EngineTimer) -> bool {
        self.time_of(timer).is_some_and(|at| at <= self.now)
    }

    /// When to call [`step`](Engine::step) with [`Input::Tick`](crate::Input::Tick) if no other input comes first. Every step can change
    /// this time. An earlier tick does no harm.
    ///
    /// The time counts from the last step, so it may be past. Counting from the caller's clock would skip whatever fell due in between,
    /// such as the start of a slot with a block.
    pub fn deadline(&self) -> Time {
        EngineTimer::ALL.into_iter().filter_map(|timer| self.time_of(timer)).fold(Time(i64::MAX), Time::min)
    }

    pub(super) fn run_due_work(&mut self, out: &mut Vec<Output>) {
        let now = self.now;
        if !self.schedule.is_quiet(now) {
            out.extend(self.schedule.wanted(&self.window, now).into_iter().map(Output::Resolve));
            for duty in self.schedule.begin(&self.window, now) {
                self.begin_duty(duty, out);
            }
            self.schedule.settle(&self.window, now);
        }
        self.advance_rollback_check(out);
        self.advance_gap_check(out);
        self.advance_search(out);
        self.advance_doppelganger_check(out);
        self.broadcast_status_if_due(out);
        // The review can make timers due. The checkpoint poll runs after them, so that it skips the beacon nodes that they query.
        self.review_beacon_nodes_if_due(out);
        if !self.duties.is_quiet(now, &self.window) {
            self.fire_timers_of_duties(out);
        }
        self.request_checkpoints_if_due(out);
        self.expire_selections(out);
        let slot = self.window.slot_at(now);
        if slot != self.swept {
            self.swept = slot;
            self.sweep(out);
            self.exchange_priorities_if_due(slot, out);
        }
    }

    fn fire_timers_of_duties(&mut self, out: &mut Vec<Output>) {
        type Handler = fn(&mut Engine, Duty, &mut Vec<Output>);
        const HANDLERS: [(&[Timer], Handler); 5] = [
            (&Timer::OF_AGREEMENT, Engine::advance_agreement),
            (&[Timer::ValueRequest], Engine::request_values),
            (&[Timer::Step], Engine::take_planned_step),
            // The ledger's disk may have space by now.
            (&[Timer::PermitRetry], Engine::request_permit),
            (&[Timer::ResponseDeadline], Engine::expire_requests),
        ];
        for (timers, handle) in HANDLERS {
            for duty in self.duties.due(timers, self.now, &self.window) {
                handle(self, duty, out);
            }
        }
    }

    /// Runs whichever of the duty's consensus timers are due. Handling one timer can reschedule the others, so each deadline is checked
    /// just before its handler runs.
    fn advance_agreement(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let now = self.now;
        // The tick fires both the QBFT timer and the timeout after which this node requests to skip the round.
        self.step_consensus(duty, qbft::Input::Tick, out);
        self.follow_peers_if_due(duty, out);
        let agreement = self.agreement(duty);
        let must_compare = take_if_due(&mut agreement.own.compare_at, now);
        let must_relax = take_if_due(&mut agreement.relax_at, now);
        if must_compare || must_relax {
            self.validate_open_values(duty, out);
        }
        if take_if_due(&mut self.agreement(duty).own.fan_out.check_at, now) {
            self.advance_fan_out(duty, out);
        }
        if take_if_due(&mut self.agreement(duty).own.overdue_at, now)
            && !self.fall_back_on_incomplete_value(duty, out)
        {
            self.note_overdue_request(duty, out);
        }
        self.retry_beacon_requests_if_due(duty, out);
    }

    fn take_planned_step(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let Some((step, _)) = self.duties.state(duty).planned.take() else { return };
        match step {
            PlannedStep::FetchPayloadVote if self.permit_status(duty).is_some() => {}
            PlannedStep::FetchPayloadVote => out.extend(self.fetch_request(duty)),
            PlannedStep::ChooseSyncHead => {
                self.pass_on_peers_head(duty, out);
                self.choose_sync_head(duty, out);
            }
            PlannedStep::SendEnvelope => self.send_payload(duty, out),
            PlannedStep::RequestBlock => self.request_block(duty, out),
            PlannedStep::CombineProofs => self.combine_with(self.config.threshold, duty, out),
        }
    }
}
