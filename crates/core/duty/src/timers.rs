//! The timers of a duty, each with its name. `engine/timers.rs` has those of the engine, and what happens when one fires.

use qbft::Time;

use crate::Duty;
use crate::permit::PermitStatus;
use crate::state::DutyState;
use crate::window::Window;

/// A timer of one duty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timer {
    /// The timer of the wire ends the round.
    Round,
    /// The round has taken so long that this node asks to skip it.
    SkipTimeout,
    /// Peers' signatures may show a decision whose COMMITs have not come.
    Follow,
    /// The verdict on a leader's block stops waiting for the own block.
    OwnBlock,
    /// The weaker rules for values begin.
    WeakerRules,
    /// The inquiry among several beacon nodes stops waiting for one of them.
    FanOut,
    /// The beacon node is asked again for a value or about a block.
    Retry,
    /// The next peer is asked for a missing value.
    ValueRequest,
    /// The duty's own step that waits for a moment.
    Step,
    /// A ledger that could not write is asked again.
    PermitRetry,
    /// The validator client's requests have waited long enough.
    ResponseDeadline,
}

impl Timer {
    /// Those that run while the cluster agrees.
    pub(crate) const OF_AGREEMENT: [Timer; 7] = [
        Timer::Round,
        Timer::SkipTimeout,
        Timer::Follow,
        Timer::OwnBlock,
        Timer::WeakerRules,
        Timer::FanOut,
        Timer::Retry,
    ];

    const OTHERS: [Timer; 4] =
        [Timer::ValueRequest, Timer::Step, Timer::PermitRetry, Timer::ResponseDeadline];
}

/// Clears the timer if it is due, and returns whether it was.
pub(crate) fn take_if_due(timer: &mut Option<Time>, now: Time) -> bool {
    timer.take_if(|at| *at <= now).is_some()
}

impl DutyState {
    /// When the timer fires, if it runs.
    pub(crate) fn time_of(&self, timer: Timer, duty: Duty, window: &Window) -> Option<Time> {
        let agreement = self.agreement.as_deref();
        let undecided = || agreement.filter(|agreement| self.is_agreeing() && agreement.decided.is_none());
        match timer {
            Timer::Round => undecided()?.instance.deadline(),
            Timer::SkipTimeout => undecided()?.round_timeout.check_at,
            Timer::Follow => undecided()?.follow_at,
            Timer::OwnBlock => undecided()?.own.compare_at,
            Timer::WeakerRules => undecided()?.relax_at,
            Timer::FanOut => {
                let own = &undecided()?.own;
                own.fan_out.check_at.or(own.overdue_at)
            }
            Timer::Retry => undecided()?.own.retry_at,
            Timer::ValueRequest => {
                if !self.is_agreeing() && !self.lacks_decided_value() {
                    return None;
                }
                agreement?.requests.deadline()
            }
            Timer::Step => self.planned.map(|(_, at)| at),
            Timer::PermitRetry => match self.permit()? {
                PermitStatus::Unavailable { retry_at, .. } => *retry_at,
                _ => None,
            },
            Timer::ResponseDeadline if self.requests.is_empty() => None,
            Timer::ResponseDeadline => Some(window.respond_by(duty)),
        }
    }

    /// When the duty's next timer fires.
    pub(crate) fn deadline(&self, duty: Duty, window: &Window) -> Option<Time> {
        let timers = Timer::OF_AGREEMENT.into_iter().chain(Timer::OTHERS);
        timers.filter_map(|timer| self.time_of(timer, duty, window)).min()
    }
}
