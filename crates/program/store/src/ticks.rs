//! The schedule of the node's periodic tasks. While the node *rests*, they run together once a slot. Any event that may concern them wakes
//! them at once, and they then run at their own periods for a few seconds.

use std::pin::Pin;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::clock::next_tick;

/// Lets a task see what the other tasks have made of an event.
const AWAKE_FOR: Duration = Duration::from_secs(3);

/// A process runs one node.
static SCHEDULE: Schedule = Schedule::new();

/// The wait for a task's next run.
pub type Tick = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Waits for the next run of a task with this period.
pub fn next(period: Duration) -> Tick {
    Box::pin(SCHEDULE.next(period))
}

/// Returns a tick that is due at once.
pub fn now() -> Tick {
    Box::pin(std::future::ready(()))
}

/// Ends a rest. A task with work in progress calls this each time it runs.
pub fn wake() {
    SCHEDULE.wake();
}

/// Lets the node rest with this period between ticks, or keeps it awake.
pub fn allow_rest(period: Option<Duration>) {
    SCHEDULE.allow_rest(period);
}

struct Schedule {
    state: Mutex<State>,
    woken: Notify,
}

struct State {
    rest_period: Option<Duration>,
    awake_until: Option<Instant>,
}

impl State {
    fn current_rest_period(&self) -> Option<Duration> {
        self.rest_period.filter(|_| self.awake_until < Some(Instant::now()))
    }
}

impl Schedule {
    const fn new() -> Schedule {
        Schedule {
            state: Mutex::new(State { rest_period: None, awake_until: None }),
            woken: Notify::const_new(),
        }
    }

    async fn next(&self, period: Duration) {
        let woken = self.woken.notified();
        let rest_period = self.state.lock().current_rest_period();
        let Some(rest_period) = rest_period else { return next_tick(period).await };

        tokio::select! {
            () = woken => {}
            () = next_tick(rest_period.max(period)) => {}
        }
    }

    fn wake(&self) {
        self.state.lock().awake_until = Some(Instant::now() + AWAKE_FOR);
        self.woken.notify_waiters();
    }

    fn allow_rest(&self, period: Option<Duration>) {
        if period.is_none() {
            self.wake();
        }
        self.state.lock().rest_period = period;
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
            schedule.allow_rest(Some(DAY));
            let mut tick = Box::pin(schedule.next(Duration::from_millis(1)));
            assert!((&mut tick).now_or_never().is_none());

            wake(&schedule);

            assert!(tick.now_or_never().is_some());
            assert_eq!(schedule.state.lock().current_rest_period(), None);
        }
    }

    #[test]
    fn a_node_rests_only_if_it_may_and_no_event_is_recent() {
        let (past, future) = (Instant::now() - Duration::from_millis(1), Instant::now() + DAY);
        for (rest_period, awake_until, expected) in
            [(None, None, None), (Some(DAY), Some(past), Some(DAY)), (Some(DAY), Some(future), None)]
        {
            assert_eq!(State { rest_period, awake_until }.current_rest_period(), expected);
        }
    }
}
