//! Tracks an endpoint's health from its latest requests, and which warnings have been logged about it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::error::Problem;

/// A beacon node's health, as shown by recent requests.
///
/// The client's owner sorts the beacon nodes into two tiers, preferred and last resort, with `Client::rank`. Within a tier, healthy beacon
/// nodes are queried first. `Health` never moves a beacon node to the other tier.
#[derive(Debug, Default)]
pub(crate) struct Health {
    /// Why the endpoint's last request failed, if the endpoint was at fault.
    failure: Option<Problem>,
    /// Why the beacon node is not keeping up with the chain, according to its latest sync status: for example, it is syncing or its
    /// execution client is offline. `None` if it is not known to be behind.
    pub(crate) behind: Option<Problem>,
    /// The endpoint's latest problem and when it occurred, kept even if the endpoint has responded since.
    latest: Option<(Instant, Problem)>,
    last_response_at: Option<Instant>,
    may_have_restarted: bool,
    /// How many times the endpoint has responded again after a failure that suggests a restart, such as a broken connection or a timeout. A
    /// restarted beacon node has lost its subscriptions.
    recoveries: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum State {
    Healthy,
    Syncing,
    Failing,
    WrongNetwork,
}

impl Health {
    pub(crate) fn state(&self) -> State {
        match (&self.failure, &self.behind) {
            (Some(problem), _) if problem.is_other_chain() => State::WrongNetwork,
            (Some(_), _) => State::Failing,
            (None, Some(_)) => State::Syncing,
            (None, None) => State::Healthy,
        }
    }

    pub(crate) fn recoveries(&self) -> u64 {
        self.recoveries
    }

    /// Whether the endpoint's last request timed out.
    pub(crate) fn is_silent(&self) -> bool {
        matches!(self.failure, Some(Problem::TimedOut(_)))
    }

    pub(crate) fn has_responded_since(&self, moment: Instant) -> bool {
        self.last_response_at.is_some_and(|at| at > moment)
    }

    /// Records that a request is overdue: it has taken longer than `timeout`, but has not been cancelled. The endpoint now counts as
    /// failing, unless it has responded to another request since `started`.
    ///
    /// A request that is finally cancelled suggests that the beacon node has restarted, which makes this node resend all its subnet
    /// subscriptions. An overdue request has no such effect, because a beacon node that is only slow still has its subscriptions.
    pub(crate) fn note_overdue(&mut self, started: Instant, timeout: Duration) {
        self.latest = Some((started + timeout, Problem::TimedOut(timeout)));
        if !self.has_responded_since(started) {
            self.failure.get_or_insert(Problem::TimedOut(timeout));
        }
    }

    /// Returns why the endpoint is behind the chain, for example because it is syncing. If it is not behind, returns its latest error,
    /// provided that this is no older than `age_max`.
    pub(crate) fn problem(&self, now: Instant, age_max: Duration) -> Option<Problem> {
        let recent = self.latest.as_ref().filter(|(at, _)| now.duration_since(*at) <= age_max);
        self.behind.as_ref().or(recent.map(|(_, problem)| problem)).cloned()
    }

    /// Records a request's problem, or its success if `problem` is `None`.
    ///
    /// Returns true if the problem suggests that the beacon node at this address may have been replaced, as after a broken connection. Its
    /// network must then be verified again. Returns false for a node that is only slow or busy, where verifying again would add load.
    pub(crate) fn note(&mut self, problem: Option<&Problem>, now: Instant) -> bool {
        let Some(problem) = problem.filter(|problem| !problem.is_behind()) else {
            self.failure = None;
            self.last_response_at = Some(now);
            self.behind = problem.cloned().or(self.behind.take());
            self.recoveries += u64::from(std::mem::take(&mut self.may_have_restarted));
            return false;
        };
        let may_be_another = match problem {
            // That is how a syncing beacon node refuses duties.
            Problem::Status { code: 503, .. } if self.behind.is_some() => return false,
            Problem::Status { code: 404, .. } | Problem::SecondBest | Problem::NoBlock => return false,
            Problem::Unreachable(_) | Problem::Broke(_) => true,
            // A proxy sends these when its beacon node is down.
            Problem::Status { code, .. } => (502..=504).contains(code),
            other => other.is_other_chain(),
        };
        self.latest = Some((now, problem.clone()));
        // A request that started before the latest response says nothing about the endpoint's current state.
        if matches!(problem, Problem::TimedOut(limit) if self.last_response_at.is_some_and(|at| now.duration_since(at) < *limit))
        {
            return false;
        }
        if problem.is_endpoints_fault() {
            self.failure = Some(problem.clone());
        }
        self.may_have_restarted |=
            may_be_another || matches!(problem, Problem::TimedOut(_) | Problem::NoGenesis { .. });
        may_be_another
    }
}

/// Tracks the warnings that have been logged about an endpoint, so that they are not repeated.
#[derive(Debug, Default)]
pub(crate) struct Warnings {
    /// The states of this beacon node, such as syncing or failing, for which a warning has already been logged.
    pub(crate) states: BTreeSet<State>,
    /// Whether the code that monitors the endpoints has logged this one as unhealthy. While set, the endpoint's failures cause no further
    /// warnings.
    pub(crate) is_unwell: bool,
    /// The kinds of request that keep failing, each with the time of its first failure, or `None` once a warning has been logged.
    failing: BTreeMap<&'static str, Option<Instant>>,
}

impl Warnings {
    /// Records a failed request, and returns whether to log a warning. A warning is due when this kind of request has been failing for
    /// `timeout`, and not again until such a request has succeeded. There is none while the whole endpoint is already reported as unhealthy
    /// (`is_unwell`).
    pub(crate) fn fail(&mut self, request: &'static str, now: Instant, timeout: Duration) -> bool {
        let since = self.failing.entry(request).or_insert(Some(now));
        since.take_if(|since| !self.is_unwell && now.duration_since(*since) >= timeout).is_some()
    }

    pub(crate) fn succeed(&mut self, request: &'static str) {
        self.failing.remove(request);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(code: u16) -> Problem {
        Problem::Status { code, message: String::new(), failures: Vec::new(), retry_after: None }
    }

    #[test]
    fn a_syncing_endpoint_that_refuses_duties_and_accepts_submissions_stays_syncing() {
        let (mut health, now) = (Health::default(), Instant::now());
        for problem in [Some(Problem::Syncing { distance: 9 }), Some(status(503)), None, Some(status(503))] {
            assert!(!health.note(problem.as_ref(), now), "its network is not checked again");
            assert_eq!(health.state(), State::Syncing);
        }
        assert_eq!(health.recoveries(), 0, "it is not subscribed again");
        assert_eq!(health.problem(now, Duration::ZERO), Some(Problem::Syncing { distance: 9 }));
    }

    #[test]
    fn only_a_failure_that_can_be_a_restart_counts_as_a_recovery_and_old_problems_are_forgotten() {
        let (mut health, now, minute) = (Health::default(), Instant::now(), Duration::from_secs(60));
        for (code, state, recoveries) in
            [(404, State::Healthy, 0), (500, State::Failing, 0), (502, State::Failing, 1)]
        {
            health.note(Some(&status(code)), now);
            assert_eq!(health.state(), state);
            health.note(None, now);
            assert_eq!((health.state(), health.recoveries()), (State::Healthy, recoveries));
        }
        assert_eq!(
            [1, 2].map(|minutes| health.problem(now + minutes * minute, minute)),
            [Some(status(502)), None]
        );
    }

    #[test]
    fn a_kind_of_request_that_keeps_failing_causes_one_warning_and_none_at_an_unwell_endpoint() {
        let (mut warnings, start) = (Warnings::default(), Instant::now());
        let fails = |warnings: &mut Warnings, seconds| {
            warnings.fail("fees", start + Duration::from_secs(seconds), Duration::from_secs(36))
        };
        assert_eq!([0, 24, 36, 48].map(|at| fails(&mut warnings, at)), [false, false, true, false]);
        warnings.succeed("fees");
        warnings.is_unwell = true;
        assert_eq!([60, 600].map(|at| fails(&mut warnings, at)), [false, false]);
        warnings.is_unwell = false;
        assert!(fails(&mut warnings, 612), "nothing else explains the failure any more");
    }

    #[test]
    fn a_timeout_counts_only_if_the_endpoint_has_not_responded_since_the_request_began() {
        let (mut health, start, limit) = (Health::default(), Instant::now(), Duration::from_secs(30));
        health.note(None, start);
        for (seconds, is_silent) in [(29, false), (31, true)] {
            health.note(Some(&Problem::TimedOut(limit)), start + Duration::from_secs(seconds));
            assert_eq!((health.is_silent(), health.may_have_restarted), (is_silent, is_silent));
        }
    }
}
