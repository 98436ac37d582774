//! Metrics for the engine's assessment of the beacon nodes. Each beacon node is labelled with its zero-based position in the configuration.

use std::sync::atomic::AtomicU64;

use duty::beacon_nodes::{ClientCode, Condition, Harm, Layer, Overview};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfEndpoint {
    position: usize,
    role: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfCondition {
    position: usize,
    role: &'static str,
    condition: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfClients {
    peer: String,
    position: usize,
    consensus: String,
    execution: String,
}

#[derive(Clone, Default)]
pub(super) struct BeaconNodeMetrics {
    condition: Family<OfCondition, Gauge>,
    slots_behind: Family<OfEndpoint, Gauge>,
    latency: Family<OfEndpoint, Gauge<f64, AtomicU64>>,
    clients: Family<OfClients, Gauge>,
    split: Gauge,
    exposure: Gauge,
    unknown: Gauge,
    lacks_second_client: Gauge,
}

impl BeaconNodeMetrics {
    pub(super) fn register(registry: &mut Registry) -> BeaconNodeMetrics {
        let metrics = BeaconNodeMetrics::default();
        let help = "1 for each beacon node's current condition, 0 for the other conditions";
        registry.register("phalanx_beacon_node_condition", help, metrics.condition.clone());
        let help = "Slots by which a beacon node's head trails the best head seen by this node or its peers";
        registry.register("phalanx_beacon_node_slots_behind", help, metrics.slots_behind.clone());
        let help = "Beacon node response time for attestation data, in seconds";
        registry.register("phalanx_beacon_node_latency_seconds", help, metrics.latency.clone());
        let help = "1 for the clients behind each operator's beacon nodes";
        registry.register("phalanx_beacon_node_clients", help, metrics.clients.clone());
        let help = "1 while the cluster's beacon nodes disagree on source and target";
        registry.register("phalanx_beacon_nodes_split", help, metrics.split.clone());
        let help = "Worst effect of a bug in one known client on the cluster: 0 none, 1 downtime, 2 stuck on a wrong fork";
        registry.register("phalanx_client_exposure", help, metrics.exposure.clone());
        let help = "Operators whose clients are not all known";
        registry.register("phalanx_clients_unknown", help, metrics.unknown.clone());
        let help = "1 while the cluster's client diversity does not satisfy a node's two-client rule";
        registry.register("phalanx_second_client_missing", help, metrics.lacks_second_client.clone());
        metrics
    }

    pub(super) fn show(&self, overview: &Overview, peers: &[String]) {
        for (position, detail) in overview.local.iter().enumerate() {
            let role = detail.report.role.name();
            for condition in Condition::ALL {
                let label = OfCondition { position, role, condition: condition.name() };
                self.condition.get_or_create(&label).set((condition == detail.report.condition).into());
            }
            let label = OfEndpoint { position, role };
            self.slots_behind
                .get_or_create(&label)
                .set(i64::try_from(detail.slots_behind).unwrap_or(i64::MAX));
            if let Some(latency_ns) = detail.latency_ns {
                self.latency.get_or_create(&label).set(latency_ns as f64 / 1e9);
            }
        }
        self.clients.clear();
        for (peer, report) in peers.iter().zip(&overview.reports) {
            for (position, endpoint) in report.iter().flat_map(|report| &report.endpoints).enumerate() {
                let [consensus, execution] = [Layer::Consensus, Layer::Execution]
                    .map(|layer| label_of(layer, endpoint.clients.of(layer)));
                self.clients
                    .get_or_create(&OfClients { peer: peer.clone(), position, consensus, execution })
                    .set(1);
            }
        }
        self.split.set((!overview.split.is_empty()).into());
        self.exposure.set(match overview.exposure.harm() {
            Harm::Nothing => 0,
            Harm::Stop => 1,
            Harm::WrongFork => 2,
        });
        self.unknown.set(overview.exposure.unknown.len() as i64);
        self.lacks_second_client.set(overview.exposure.lacks_second_client.into());
    }
}

/// Returns the metric label for a client. Only known clients get their own label, so that a peer cannot create arbitrary series.
fn label_of(layer: Layer, client: Option<ClientCode>) -> String {
    match client {
        Some(client) if ClientCode::known(layer).contains(&client) => client.to_string().to_lowercase(),
        Some(_) => "other".to_owned(),
        None => "unknown".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use diagnosis::samples::{cluster, degraded};

    use super::*;

    #[test]
    fn the_metrics_follow_the_latest_review_and_have_no_label_that_a_peer_has_invented() {
        let mut registry = Registry::default();
        let metrics = BeaconNodeMetrics::register(&mut registry);
        let has = |overview: &Overview, expected: &[&str]| {
            metrics.show(overview, &["a", "b", "c", "d"].map(String::from));
            let mut page = String::new();
            prometheus_client::encoding::text::encode(&mut page, &registry).expect("text");
            expected
                .iter()
                .for_each(|series| assert!(page.lines().any(|line| line == *series), "{series}: {page}"));
            page
        };
        has(
            &degraded(),
            &[
                r#"phalanx_beacon_node_condition{position="0",role="main",condition="behind"} 1"#,
                r#"phalanx_beacon_node_condition{position="0",role="main",condition="healthy"} 0"#,
                r#"phalanx_beacon_node_slots_behind{position="0",role="main"} 10"#,
                r#"phalanx_beacon_node_latency_seconds{position="0",role="main"} 0.0125"#,
                r#"phalanx_beacon_node_clients{peer="d",position="0",consensus="teku",execution="reth"} 1"#,
                "phalanx_beacon_nodes_split 1",
                "phalanx_client_exposure 2",
            ],
        );
        let page = has(
            &cluster(&["ZZXX", "", "", ""], true),
            &[
                r#"phalanx_beacon_node_clients{peer="a",position="0",consensus="other",execution="unknown"} 1"#,
                "phalanx_beacon_nodes_split 0",
                "phalanx_clients_unknown 4",
                "phalanx_second_client_missing 1",
            ],
        );
        assert!(!page.contains("teku"), "{page}");
    }
}
