//! The schedule of the node's periodic tasks. While the node *rests*, they run together once a slot. Any event that may concern them wakes
//! them at once, and they then run at their own periods for a few seconds.

use std::pin::Pin;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::clock::{next_tick, next_tick_since};

/// Lets a task see what the other tasks have made of an event.
const AWAKE_FOR: Duration = Duration::from_secs(3);

/// The number of resting periods between two ticks of [`next_seldom`].
const SELDOM: u32 = 5;

/// A process runs one node.
static SCHEDULE: Schedule = Schedule::new();

pub type Tick = Pin<Box<dyn Future<Output = ()> + Send>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rest {
    pub period: Duration,
    /// A past moment from which the periods count.
    pub origin: Instant,
}

pub fn next(period: Duration) -> Tick {
    Box::pin(SCHEDULE.next(period, 1))
}

/// Like [`next`], for a task that a resting node need not run in every slot.
pub fn next_seldom(period: Duration) -> Tick {
    Box::pin(SCHEDULE.next(period, SELDOM))
}

pub fn is_resting() -> bool {
    SCHEDULE.state.lock().current_rest().is_some()
}

/// Waits for as long as the node rests, up to `limit`.
pub async fn while_resting(limit: Duration) {
    SCHEDULE.while_resting(limit).await;
}

/// Returns a tick that is due at once.
pub fn now() -> Tick {
    Box::pin(std::future::ready(()))
}

/// Ends a rest. A task with work in progress calls this each time it runs.
pub fn wake() {
    SCHEDULE.wake();
}

/// Lets the node rest, or keeps it awake.
pub fn allow_rest(rest: Option<Rest>) {
    SCHEDULE.allow_rest(rest);
}

struct Schedule {
    state: Mutex<State>,
    woken: Notify,
}

struct State {
    rest: Option<Rest>,
    awake_until: Option<Instant>,
}

impl State {
    fn current_rest(&self) -> Option<Rest> {
        self.rest.filter(|_| self.awake_until < Some(Instant::now()))
    }
}

impl Schedule {
    const fn new() -> Schedule {
        Schedule { state: Mutex::new(State { rest: None, awake_until: None }), woken: Notify::const_new() }
    }

    async fn next(&self, period: Duration, resting_periods: u32) {
        let woken = self.woken.notified();
        let rest = self.state.lock().current_rest();
        let Some(rest) = rest else { return next_tick(period).await };

        tokio::select! {
            () = woken => {}
            () = next_tick_since(rest.origin.into_std(), (rest.period * resting_periods).max(period)) => {}
        }
    }

    async fn while_resting(&self, limit: Duration) {
        let woken = self.woken.notified();
        if self.state.lock().current_rest().is_some() {
            let _ = tokio::time::timeout(limit, woken).await;
        }
    }

    fn wake(&self) {
        self.state.lock().awake_until = Some(Instant::now() + AWAKE_FOR);
        self.woken.notify_waiters();
    }

    fn allow_rest(&self, rest: Option<Rest>) {
        if rest.is_none() {
            self.wake();
        }
        self.state.lock().rest = rest;
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    const DAY: Duration = Duration::from_secs(86_400);

    #[tokio::test]
    async fn a_resting_task_runs_at_once_for_an_event_and_then_at_its_own_period() {
        let wakers: [fn(&Schedule); 2] = [Schedule::wake, |schedule| schedule.allow_rest(None)];
        for wake in wakers {
            let schedule = Schedule::new();
            schedule.allow_rest(Some(Rest { period: DAY, origin: Instant::now() }));
            let mut tick = Box::pin(schedule.next(Duration::from_millis(1), 1));
            assert!((&mut tick).now_or_never().is_none());

            wake(&schedule);

            assert!(tick.now_or_never().is_some());
            assert_eq!(schedule.state.lock().current_rest(), None);
        }
    }

    #[tokio::test]
    async fn a_task_that_waits_out_a_rest_goes_on_at_its_limit_or_once_the_node_is_awake() {
        let schedule = Schedule::new();
        assert!(schedule.while_resting(DAY).now_or_never().is_some());

        schedule.allow_rest(Some(Rest { period: DAY, origin: Instant::now() }));
        schedule.while_resting(Duration::from_millis(1)).await;

        let mut waiting = Box::pin(schedule.while_resting(DAY));
        assert!((&mut waiting).now_or_never().is_none());
        schedule.wake();
        assert!(waiting.now_or_never().is_some());
    }

    #[test]
    fn a_node_rests_only_if_it_may_and_no_event_is_recent() {
        let (past, future) = (Instant::now() - Duration::from_millis(1), Instant::now() + DAY);
        let rest = Some(Rest { period: DAY, origin: past });
        for (rest, awake_until, expected) in
            [(None, None, None), (rest, Some(past), rest), (rest, Some(future), None)]
        {
            assert_eq!(State { rest, awake_until }.current_rest(), expected);
        }
    }
}
