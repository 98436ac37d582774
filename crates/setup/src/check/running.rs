//! What only a running node knows, from its metrics. The check cannot ask the peers itself: they would take it for a second node
//! with the same key.

use std::time::Duration;

use https::web;
use net::peers;
use store::cluster_files::Membership;
use telemetry::status::Readiness;

use super::Config;

/// Longest page of metrics.
const MAX_BYTES: usize = 64 << 20;

/// The metrics page of the node that is examined.
pub(super) struct RunningNode(String);

impl RunningNode {
    /// `None` if nothing answers at the monitoring address, or another node.
    pub(super) async fn ask(config: &Config, membership: &Membership) -> Option<RunningNode> {
        let names = peers::names(&membership.lock.operators().ok()?, &config.peer_names);
        let label = format!("cluster_peer=\"{}\"", names.get(usize::from(membership.me.0))?);
        let page = web::get_at(config.monitoring_address, "/metrics", MAX_BYTES).await.ok()?;
        let page = String::from_utf8_lossy(&page);
        page.contains(&label).then(|| RunningNode(page.into_owned()))
    }

    pub(super) fn is(&self, readiness: Readiness) -> bool {
        self.has("app_monitoring_readyz", readiness as i64)
    }

    pub(super) fn is_reached_from_outside(&self) -> bool {
        self.has("p2p_reachability_status", 1)
    }

    pub(super) fn has_all_peers(&self) -> bool {
        self.has("p2p_ping_success", 1) && !self.has("p2p_ping_success", 0)
    }

    /// Whether a node of the cluster has this setting of `--builder-api`.
    pub(super) fn knows_builder_setting(&self, is_on: bool) -> bool {
        self.has("app_peerinfo_builder_api_enabled", is_on.into())
    }

    /// The mean round trip to a peer that answers pings.
    pub(super) fn round_trip(&self, peer: &str) -> Option<Duration> {
        let label = format!("peer=\"{peer}\"");
        let value = |name| Some(self.series(name).find(|(labels, _)| labels.contains(&label))?.1);
        let seconds = value("p2p_ping_latency_secs_sum")? / value("p2p_ping_latency_secs_count")?;
        let answers = value("p2p_ping_success")? > 0.0;
        Duration::try_from_secs_f64(seconds).ok().filter(|_| answers)
    }

    fn has(&self, gauge: &str, wanted: i64) -> bool {
        self.series(gauge).any(|(_, value)| value as i64 == wanted)
    }

    /// The labels and the value of each series of a metric.
    fn series(&self, name: &str) -> impl Iterator<Item = (&str, f64)> {
        self.0.lines().filter_map(move |line| {
            let (labels, value) = line.strip_prefix(name)?.rsplit_once(' ')?;
            (labels.is_empty() || labels.starts_with('{')).then_some((labels, value.parse().ok()?))
        })
    }
}
