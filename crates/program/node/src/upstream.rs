//! Polls the execution client's version, which Phalanx reports in its metrics.

use std::time::Duration;

use https::execution::Rpc;
use telemetry::metrics::Metrics;

const BETWEEN_VERSIONS: Duration = Duration::from_secs(600);

/// Polls the execution client's version for the metrics, since it may be upgraded while the node runs. Never returns.
pub(crate) async fn watch_execution_node(url: Option<url::Url>, metrics: Metrics) {
    let Some(node) = url.map(Rpc) else { return std::future::pending().await };
    let mut ticks = tokio::time::interval(BETWEEN_VERSIONS);
    loop {
        ticks.tick().await;
        match node.version().await {
            Ok(version) => metrics.upstream.execution_version(version),
            Err(error) => {
                tracing::debug!(topic = "app", %error, "Failed to fetch the execution client version")
            }
        }
    }
}
