//! Records the results of beacon node requests, and decides which failures to log as warnings.
//!
//! In a running Phalanx node, a separate monitor logs every change in a beacon node's health. To avoid duplicates, `Client` then warns only
//! if a healthy beacon node keeps rejecting one kind of submission. Without that monitor, `Client` warns once about each kind of problem.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use super::Client;
use super::endpoint::Endpoint;
use super::health::State;
use crate::error::Problem;

/// How many slots an endpoint must keep failing before this client logs a warning. The endpoint monitor normally logs it as unhealthy
/// sooner, and the delay avoids a duplicate warning.
const REPORTED_WITHIN_SLOTS: u32 = 3;

/// For how many slots after an endpoint's last error `Client::problem_at` still returns that error, even if the endpoint has recovered.
const RECENT_SLOTS: u32 = 4;

impl Client {
    /// Tells this client that the caller monitors the endpoints from now on, so the client stops logging changes in their health. The
    /// caller must poll them with [`Client::syncing_at`], and log those changes itself.
    pub fn set_watched(&self) {
        self.inner.is_watched.store(true, Ordering::Relaxed);
        self.show_use_of_first();
    }

    pub(super) fn is_watched(&self) -> bool {
        self.inner.is_watched.load(Ordering::Relaxed)
    }

    /// Marks the endpoint at `position` as unhealthy, or clears the mark. This client logs no warnings for a marked endpoint's failures,
    /// because the caller has already logged that it is unhealthy.
    pub fn set_unwell(&self, position: usize, is_unwell: bool) {
        self.inner.endpoints[position].warnings.lock().is_unwell = is_unwell;
    }

    /// Whether all endpoints, except idle spares, have been marked as unhealthy with `set_unwell`. This reflects only those marks, which
    /// the node's health monitor sets, and not the results of recent requests.
    pub fn are_all_unwell(&self) -> bool {
        let mut in_use = self.inner.endpoints.iter().filter(|endpoint| !self.is_idle(endpoint.position));
        in_use.all(|endpoint| endpoint.warnings.lock().is_unwell)
    }

    /// Returns what is wrong with the endpoint at index `position` in the configured list, if anything.
    ///
    /// If the endpoint is behind the chain, for example because it is syncing, this returns that problem. Otherwise it returns the
    /// endpoint's latest error from the last `RECENT_SLOTS` slots.
    pub fn problem_at(&self, position: usize) -> Option<Problem> {
        let age_max = RECENT_SLOTS * self.slot_duration();
        self.inner.endpoints[position].health.lock().problem(Instant::now(), age_max)
    }

    /// Records whether a kind of request failed at an endpoint, and returns whether to log a warning. There is at most one warning until
    /// the next success.
    ///
    /// If there are several endpoints and a health monitor polls them, the warning comes only after a few slots of failures. The monitor
    /// normally reports the endpoint sooner, so the delay avoids a duplicate warning.
    pub fn should_warn(&self, position: usize, request: &'static str, has_failed: bool) -> bool {
        let timeout = if self.is_watched() && self.has_several() {
            REPORTED_WITHIN_SLOTS * self.slot_duration()
        } else {
            Duration::ZERO
        };
        let mut warnings = self.inner.endpoints[position].warnings.lock();
        if !has_failed {
            warnings.succeed(request);
            return false;
        }
        warnings.fail(request, Instant::now(), timeout)
    }

    /// Records the result of a submission or an event stream at `endpoint`. `problem` is `None` on success. A failure is logged as a
    /// warning if `should_warn` allows it, and otherwise at debug level.
    pub(super) fn log_result(&self, endpoint: &Endpoint, request: &'static str, problem: Option<&Problem>) {
        match (self.should_warn(endpoint.position, request, problem.is_some()), problem) {
            (true, Some(problem)) => {
                tracing::warn!(endpoint = endpoint.name(), request, "Beacon node {problem}")
            }
            (false, Some(problem)) => {
                tracing::debug!(endpoint = endpoint.name(), request, "Beacon node {problem}")
            }
            (_, None) => {}
        }
    }

    pub(crate) fn update_health<T>(&self, endpoint: &Endpoint, result: &Result<T, Problem>) {
        let problem = result.as_ref().err();
        let (before, may_be_another, state) = {
            let mut health = endpoint.health.lock();
            (health.state(), health.note(problem, Instant::now()), health.state())
        };
        if may_be_another {
            endpoint.forget_network();
        }
        // The caller assesses the endpoints once per slot, so it does not do so before genesis.
        let has_begun = || self.inner.genesis.read().is_none_or(|genesis| genesis.genesis_time <= now_s());
        if state == before || (self.is_watched() && has_begun()) {
            return;
        }
        self.show_use_of_first();
        if let Some(problem) = problem
            && endpoint.warnings.lock().states.insert(state)
        {
            tracing::warn!(endpoint = endpoint.name(), "Beacon node {problem}");
        }
    }

    /// Updates the endpoint's health from the result of a submission. Success does not make it healthy: it may still be
    /// slow or behind.
    pub(crate) fn note_submission<T>(&self, endpoint: &Endpoint, result: &Result<T, Problem>) {
        if result.is_err() && endpoint.state() == State::Healthy {
            self.update_health(endpoint, result);
        }
    }

    /// Records a finished request in the metrics.
    ///
    /// The error metric is meant for requests that no endpoint can serve. So a failed request is not recorded if this client is restricted
    /// to one endpoint (`Client::at`) and another endpoint is healthy. Its latency is not recorded either.
    pub(super) fn count_finished(&self, request: &'static str, started: Instant, has_failed: bool) {
        let works = |position: usize| {
            self.only.is_some_and(|only| only != position)
                && !self.is_idle(position)
                && self.inner.endpoints[position].state() == State::Healthy
        };
        if !(has_failed && (0..self.inner.endpoints.len()).any(works)) {
            self.inner.metrics.finished(request, started.elapsed(), has_failed);
        }
    }
}

pub(super) fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

#[cfg(test)]
mod tests {
    use eth::{Genesis, Root, Version};

    use super::*;
    use crate::ClientConfig;

    #[test]
    fn the_client_itself_warns_of_a_watched_endpoint_only_before_genesis() {
        for (genesis_time, warns) in [(0, false), (u64::MAX, true)] {
            let config = ClientConfig {
                endpoints: vec!["http://host".parse().expect("a URL")],
                ..ClientConfig::default()
            };
            let client =
                Client::new(config, &mut prometheus_client::registry::Registry::default()).expect("a client");
            let genesis = Genesis {
                genesis_time,
                genesis_validators_root: Root::ZERO,
                genesis_fork_version: Version([0; 4]),
            };
            *client.inner.genesis.write() = Some(genesis);
            client.set_watched();
            let endpoint = &client.inner.endpoints[0];
            client.update_health::<()>(endpoint, &Err(Problem::TimedOut(Duration::ZERO)));
            assert_eq!(endpoint.warnings.lock().states.contains(&State::Failing), warns);
        }
    }
}
