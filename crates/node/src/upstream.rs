//! Polls the beacon node and the execution node for the node's status and metrics.

use std::sync::Arc;
use std::time::Duration;

use beacon::client::Client;
use duty::{BeaconNodeId, Input};
use https::execution::Rpc;
use telemetry::metrics::Metrics;
use telemetry::status::{BeaconNode, Status};
use tokio::sync::mpsc;

/// The pause between requests for the execution client's version.
const BETWEEN_VERSIONS: Duration = Duration::from_secs(600);

/// Polls the state of the beacon node.
pub(crate) async fn watch_beacon(
    client: Client,
    status: Arc<Status>,
    metrics: Metrics,
    every: Duration,
    inputs: mpsc::Sender<Input>,
) {
    let mut ticks = tokio::time::interval(every);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let asked = client.noting_source();
        let beacon = match asked.syncing().await {
            Err(_) => BeaconNode::Down,
            Ok(sync) => {
                let peers = client.peer_count().await.ok().map(|count| count.connected);
                metrics.upstream.peers(peers.unwrap_or(0));
                let source = BeaconNodeId(asked.source().unwrap_or_default());
                if inputs.send(Input::HeadSlot { source, slot: sync.head_slot }).await.is_err() {
                    return;
                }
                let syncing = sync.is_syncing || sync.is_optimistic || sync.el_offline;
                BeaconNode::Up { syncing, behind: sync.sync_distance.0, peers }
            }
        };
        status.update(|state| state.beacon = beacon);
    }
}

/// Shows the version of the execution client, which may be updated while the node runs. Never returns.
pub(crate) async fn watch_execution_node(url: Option<url::Url>, metrics: Metrics) {
    let Some(node) = url.map(Rpc) else { return std::future::pending().await };
    let mut ticks = tokio::time::interval(BETWEEN_VERSIONS);
    loop {
        ticks.tick().await;
        match node.version().await {
            Ok(version) => metrics.upstream.execution_version(version),
            Err(error) => {
                tracing::debug!(topic = "app", %error, "the execution node does not tell its version")
            }
        }
    }
}
