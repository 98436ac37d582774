//! Health checks: rules over the node's own metrics, for dashboards and alerts. Names and severities are Charon's.

mod scrapes;

use std::sync::Arc;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

pub use self::scrapes::Scrape;
use self::scrapes::Scrapes;
use crate::metrics::Identity;

/// How often the checks are made.
const PERIOD: Duration = Duration::from_secs(30);

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Labels {
    severity: &'static str,
    name: &'static str,
    description: &'static str,
}

/// A rule: its labels, and whether it is broken.
type Check = (&'static str, &'static str, &'static str, fn(&Scrapes, &Identity) -> bool);

const CHECKS: [Check; 14] = [
    (
        "critical",
        "beacon_node_syncing",
        "The beacon node or its execution client is syncing or offline, so no duty is done. If it lasts, see their logs.",
        |scrapes, _| scrapes.latest("app_monitoring_readyz", "").any(|code| code == 3.0),
    ),
    (
        "critical",
        "insufficient_connected_peers",
        "Too few peers are connected for a quorum. Check their addresses and the relays.",
        |scrapes, cluster| {
            let connected = scrapes.latest("p2p_ping_success", "").filter(|success| *success == 1.0).count();
            connected + 1 < qbft::quorum(cluster.operators)
        },
    ),
    (
        "info",
        "pending_validators",
        "Some validators are not active yet. They begin when the chain activates them.",
        |scrapes, _| {
            scrapes.latest("core_scheduler_validator_status", "status=\"pending").any(|status| status == 1.0)
        },
    ),
    (
        "warning",
        "high_registration_failures_rate",
        "No beacon node accepted the registrations with builders. See the log.",
        |scrapes, _| scrapes.increase("core_scheduler_submit_registration_errors_total", "") > 0.0,
    ),
    (
        "warning",
        "high_beacon_node_latency",
        "The beacon node takes more than a second for some requests: it has too much to do, or too little memory.",
        |scrapes, _| scrapes.slowest("app_eth2_latency_seconds", |labels| !is_of_blocks(labels)) > 1.0,
    ),
    (
        "warning",
        "high_beacon_node_proposal_latency",
        "The beacon node takes more than two seconds for a block: a builder's relay may be slow.",
        |scrapes, _| scrapes.slowest("app_eth2_latency_seconds", is_of_blocks) > 2.0,
    ),
    (
        "warning",
        "high_peer_clock_offset",
        "A peer's clock differs by more than 200 ms. Check the time synchronisation of both machines.",
        |scrapes, _| scrapes.latest("app_peerinfo_clock_offset_seconds", "").any(|offset| offset.abs() > 0.2),
    ),
    (
        "warning",
        "high_peer_ping_latency",
        "A message to a peer and back takes more than 150 ms. A direct connection is faster than one through a relay.",
        |scrapes, _| scrapes.slowest("p2p_ping_latency_secs", |_| true) > 0.15,
    ),
    (
        "warning",
        "using_fallback_beacon_nodes",
        "Another beacon node than the first answers. Check the first one.",
        |scrapes, _| scrapes.latest("app_eth2_using_fallback", "").any(|fallback| fallback > 0.0),
    ),
    (
        "warning",
        "high_consensus_rounds",
        "The cluster needed more than one round to agree on its latest block or attestation. It happens when a node restarts.",
        |scrapes, _| {
            let rounds = |duty| scrapes.latest("core_consensus_decided_rounds", duty);
            rounds("duty=\"proposer\"").chain(rounds("duty=\"attester\"")).any(|rounds| rounds >= 2.0)
        },
    ),
    (
        "warning",
        "local_block_proposal",
        "The latest block came from the beacon node, though builders are wanted. Check the connection to them.",
        |scrapes, cluster| {
            let own = format!(",peer=\"{}\"", cluster.peer_name);
            let wants_builders =
                scrapes.latest("app_peerinfo_builder_api_enabled", &own).any(|wants| wants == 1.0);
            wants_builders && scrapes.latest("core_fetcher_proposal_blinded", "").any(|kind| kind == 2.0)
        },
    ),
    (
        "critical",
        "local_proposal_fee_recipient_mismatch",
        "The beacon node built a block that pays another fee recipient. Other nodes refuse it. Restart the beacon node, \
         or remove it.",
        |scrapes, _| {
            scrapes.latest("core_fetcher_proposal_local_mismatch_fee_recipient", "").any(|kind| kind == 2.0)
        },
    ),
    (
        "warning",
        "high_beacon_node_sse_head_delay",
        "In the last hour more than 4 % of the heads came later than four seconds into their slots, so votes were for \
         older blocks.",
        |scrapes, _| scrapes.late_heads() > 0.04,
    ),
    (
        "warning",
        "sync_message_head_disagreement",
        "In the last hour the validator clients signed different heads in more than 5 % of the sync committee's slots: \
         one of the beacon nodes lags.",
        |scrapes, _| scrapes.differing_heads() > 0.05,
    ),
];

/// Whether a series is about the requests that may take longer.
fn is_of_blocks(labels: &str) -> bool {
    ["proposal", "submit_proposal", "submit_blinded_proposal"]
        .iter()
        .any(|endpoint| labels.contains(&format!("endpoint=\"{endpoint}\"")))
}

/// The outcomes of the checks.
#[derive(Clone, Default)]
pub(crate) struct HealthChecks {
    failing: Family<Labels, Gauge>,
    failed: Family<Labels, Counter>,
}

impl HealthChecks {
    /// Adds the outcomes to the metrics.
    pub(crate) fn register(registry: &mut Registry) -> HealthChecks {
        let checks = HealthChecks::default();
        registry.register("app_health_checks", "1 for each health check that fails", checks.failing.clone());
        let failed = "How often each health check has failed";
        registry.register("app_health_checks_failed", failed, checks.failed.clone());
        checks
    }

    /// Makes the checks regularly, with the metrics as the endpoint shows them.
    pub(crate) async fn run(self, identity: Arc<Identity>, metrics: impl Fn() -> Option<String>) {
        let mut scrapes = Scrapes::default();
        loop {
            tokio::time::sleep(PERIOD).await;
            if let Some(text) = metrics() {
                scrapes.add(Scrape::read(&text));
                self.check(&scrapes, &identity);
            }
        }
    }

    fn check(&self, scrapes: &Scrapes, identity: &Identity) {
        for (severity, name, description, is_failing) in CHECKS {
            let (labels, fails) = (Labels { severity, name, description }, is_failing(scrapes, identity));
            self.failing.get_or_create(&labels).set(i64::from(fails));
            self.failed.get_or_create(&labels).inc_by(u64::from(fails));
        }
    }
}

#[cfg(test)]
mod tests;
