//! The timers of a single duty. The engine's own timers, and the handlers for when a timer fires, are in `engine/timers.rs`.

use qbft::Time;

use crate::Duty;
use crate::permit::PermitStatus;
use crate::state::DutyState;
use crate::window::Window;

/// The kinds of timer that the engine can set for a duty: round timeouts, retries and other deadlines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timer {
    /// The protocol's round timer, which ends the current consensus round.
    Round,
    /// Fires when the current consensus round has taken so long that this node asks its peers to move on to the next round, without waiting
    /// for the `Round` timer.
    SkipTimeout,
    /// Fires to check whether the peers' partial signatures show which block or other data consensus decided on. This lets the node catch
    /// up if it missed the QBFT COMMIT messages that carry the decision.
    Follow,
    /// Fires when this node stops waiting for its own beacon node to build a block. The node wanted that block as a reference, for example
    /// to check that the consensus leader's block pays enough. It now validates the leader's block without a reference.
    OwnBlock,
    /// Fires when consensus has stayed undecided for so long after the duty was due that validation may be relaxed. This node may then
    /// accept a proposal that differs from its own beacon node's view, such as an attestation to an unknown head.
    WeakerRules,
    /// Fires when a request that was sent to several beacon nodes should stop waiting for a slow one, and proceed with the responses so
    /// far.
    FanOut,
    /// Fires to retry requests to the beacon node. One such request fetches the duty's data. Another checks a block that a peer's proposal
    /// depends on, if that block was unknown or optimistic before.
    Retry,
    /// Fires to ask the next peer for a block or other data that this node knows only by the hash in a consensus message.
    ValueRequest,
    /// Fires to run the action that the duty has scheduled for later (its `PlannedStep`), such as polling for payload attestation data
    /// again or requesting a copy of the decided block.
    Step,
    /// Fires to ask the slashing ledger again for permission to sign, after the ledger's disk write failed.
    PermitRetry,
    /// Fires when the validator client's pending requests time out.
    ResponseDeadline,
}

impl Timer {
    /// The timers that only run while consensus is in progress.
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
    /// Returns when the timer fires, or `None` if it is not running.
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

    pub(crate) fn deadline(&self, duty: Duty, window: &Window) -> Option<Time> {
        let timers = Timer::OF_AGREEMENT.into_iter().chain(Timer::OTHERS);
        timers.filter_map(|timer| self.time_of(timer, duty, window)).min()
    }
}
