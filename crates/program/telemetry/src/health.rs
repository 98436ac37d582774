//! Health checks: rules over periodic readings of the node's state, for dashboards and alerts. Names and severities match Charon's.

use std::collections::VecDeque;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::metrics::Readings;

const PERIOD: Duration = Duration::from_secs(30);
/// The number of readings over which rates and averages are computed, which covers five minutes.
const RECENT: usize = 10;
/// The number of metric snapshots that cover one hour, at one snapshot per `PERIOD`. The health checks on chain heads, such as how many
/// arrive late, look back this far.
const HOUR: usize = 120;

/// The block-related beacon node requests, which have a higher latency limit than the others.
const BLOCK_REQUESTS: [&str; 3] = ["proposal", "submit_proposal", "submit_blinded_proposal"];

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Labels {
    severity: &'static str,
    name: &'static str,
    description: &'static str,
}

/// A health check: its severity, name and description, and a function that returns true if it fails.
type Check = (&'static str, &'static str, &'static str, fn(&Window) -> bool);

const CHECKS: [Check; 14] = [
    (
        "critical",
        "beacon_node_syncing",
        "The beacon node or its execution client is syncing or offline, so no duty is done. If it lasts, see their logs.",
        |window| window.now.is_syncing,
    ),
    (
        "critical",
        "insufficient_connected_peers",
        "Too few peers are connected for a quorum. Check their addresses and the P2P relays.",
        |Window { now, .. }| now.peers.iter().filter(|peer| peer.responds_to_pings).count() + 1 < now.quorum,
    ),
    (
        "info",
        "pending_validators",
        "Some validators are not active yet. They begin when the chain activates them.",
        |window| window.now.has_pending_validators,
    ),
    (
        "warning",
        "high_registration_failures_rate",
        "No beacon node accepted the registrations with builders. See the log.",
        |window| window.now.registration_errors > window.minutes_ago.registration_errors,
    ),
    (
        "warning",
        "high_beacon_node_latency",
        "The beacon node takes more than a second for some requests: it has too much to do, or too little memory.",
        |window| window.slowest_request(|kind| !BLOCK_REQUESTS.contains(kind)) > 1.0,
    ),
    (
        "warning",
        "high_beacon_node_proposal_latency",
        "The beacon node takes more than two seconds for a block: a builder's MEV relay may be slow.",
        |window| window.slowest_request(|kind| BLOCK_REQUESTS.contains(kind)) > 2.0,
    ),
    (
        "warning",
        "high_peer_clock_offset",
        "A peer's clock differs by more than 200 ms. Check the time synchronisation of both machines.",
        |window| window.now.peers.iter().any(|peer| peer.clock_offset_s.abs() > 0.2),
    ),
    (
        "warning",
        "high_peer_ping_latency",
        "A message to a peer and back takes more than 150 ms. A direct connection is faster than one through a P2P relay.",
        |window| window.slowest_ping() > 0.15,
    ),
    (
        "warning",
        "using_fallback_beacon_nodes",
        "Another beacon node than the first answers. Check the first one.",
        |window| window.now.uses_fallback,
    ),
    (
        "warning",
        "high_consensus_rounds",
        "The cluster lost time because it needed more than one round to agree on its latest block or attestation. It happens when a \
         node restarts.",
        |window| window.now.rounds >= 2,
    ),
    (
        "warning",
        "local_block_proposal",
        "The latest block came from the beacon node, though builders are wanted. Check the connection to them.",
        |window| window.now.wants_builders && window.now.is_block_local,
    ),
    (
        "critical",
        "local_proposal_fee_recipient_mismatch",
        "The beacon node built a block that pays another fee recipient. Other nodes refuse it. Restart the beacon node, \
         or remove it.",
        |window| window.now.is_fee_recipient_wrong,
    ),
    (
        "warning",
        "high_beacon_node_sse_head_delay",
        "In the last hour more than 4 % of the heads came later than four seconds into their slots, so attestations were for \
         older blocks.",
        |window| window.share_of_hour(|at| (at.late_heads as f64, at.heads)) > 0.04,
    ),
    (
        "warning",
        "sync_message_head_disagreement",
        "In the last hour the validator clients signed different heads in more than 5 % of the sync committee's slots: \
         one of the beacon nodes lags.",
        |window| window.share_of_hour(|at| (at.differing_heads as f64, at.sync_duties)) > 0.05,
    ),
];

/// Snapshots of the node's metrics for the health checks: the latest one, and two earlier ones to compare it with.
struct Window<'a> {
    now: &'a Readings,
    minutes_ago: &'a Readings,
    hour_ago: &'a Readings,
}

impl Window<'_> {
    /// Picks the latest snapshot of the metrics, and those from about five minutes and one hour ago. If `kept` does not reach back that
    /// far, its oldest snapshot is used. `kept` must not be empty, and must be ordered newest first.
    fn of(kept: &VecDeque<Readings>) -> Window<'_> {
        let oldest_of = |count| &kept[kept.len().min(count) - 1];
        Window { now: oldest_of(1), minutes_ago: oldest_of(RECENT), hour_ago: oldest_of(HOUR) }
    }

    /// Returns the highest mean latency over the last five minutes among the request kinds that `is_meant` selects.
    fn slowest_request(&self, is_meant: impl Fn(&&'static str) -> bool) -> f64 {
        let before = |kind| self.minutes_ago.requests.get(kind).copied().unwrap_or_default();
        let meant = self.now.requests.iter().filter(|(kind, _)| is_meant(kind));
        meant.map(|(kind, now)| mean_between(before(kind), *now)).fold(0.0, f64::max)
    }

    /// Returns the highest mean round-trip time to any peer over the last five minutes.
    fn slowest_ping(&self) -> f64 {
        let peers = self.minutes_ago.peers.iter().zip(&self.now.peers);
        peers.map(|(before, now)| mean_between(before.round_trips, now.round_trips)).fold(0.0, f64::max)
    }

    fn share_of_hour(&self, part_and_all: impl Fn(&Readings) -> (f64, u64)) -> f64 {
        mean_between(part_and_all(self.hour_ago), part_and_all(self.now))
    }
}

/// The mean of the values that were added between two readings of a sum and a count; 0 if there were none.
fn mean_between((sum_before, count_before): (f64, u64), (sum, count): (f64, u64)) -> f64 {
    if count > count_before { (sum - sum_before) / (count - count_before) as f64 } else { 0.0 }
}

#[derive(Clone, Default)]
pub(crate) struct HealthChecks {
    failing: Family<Labels, Gauge>,
    failed: Family<Labels, Counter>,
}

impl HealthChecks {
    pub(crate) fn register(registry: &mut Registry) -> HealthChecks {
        let checks = HealthChecks::default();
        registry.register("app_health_checks", "1 for each health check that fails", checks.failing.clone());
        let failed = "How often each health check has failed";
        registry.register("app_health_checks_failed", failed, checks.failed.clone());
        checks
    }

    pub(crate) async fn run(self, read: impl Fn() -> Readings) {
        let mut kept = VecDeque::new();
        loop {
            tokio::time::sleep(PERIOD).await;
            kept.truncate(HOUR - 1);
            kept.push_front(read());
            self.check(&Window::of(&kept));
        }
    }

    fn check(&self, window: &Window) {
        for (severity, name, description, is_failing) in CHECKS {
            let labels = Labels { severity, name, description };
            let fails = is_failing(window);
            self.failing.get_or_create(&labels).set(i64::from(fails));
            self.failed.get_or_create(&labels).inc_by(u64::from(fails));
        }
    }
}

#[cfg(test)]
mod tests;
