//! Reads details about a running node that its `/status.json` does not include, such as ping results and whether its port is reachable. CLI
//! commands use them.
//!
//! After an upgrade, a command talks to a 0.8.0 node until that node restarts. That release reports these details only in its
//! Prometheus metrics. So this file parses the metrics, and no other code needs to know their format.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use diagnosis::probes::running_node::{NodeMetrics, Pings};
use https::web;

/// Maximum size of the metrics page.
const MAX_BYTES: usize = 64 << 20;

/// Fetches the metrics of the node at this monitoring address. Returns `None` if nothing responds, or if the node is not called `name`.
pub(crate) async fn fetch(address: SocketAddr, name: &str) -> Option<NodeMetrics> {
    let page = web::get_at(address, "/metrics", MAX_BYTES).await.ok()?;
    let page = String::from_utf8_lossy(&page);
    if !page.contains(&format!("cluster_peer=\"{name}\"")) {
        return None;
    }
    Some(read(&page))
}

fn read(page: &str) -> NodeMetrics {
    let value = |metric| series(page, metric).next().map(|series| series.value);
    let knows_fast_protocol = value("phalanx_fast_protocol").is_some();
    let builder_settings = series(page, "app_peerinfo_builder_api_enabled");
    NodeMetrics {
        readiness: value("app_monitoring_readyz").map(|number| number as i64),
        is_reached_from_outside: value("p2p_reachability_status") == Some(1.0),
        is_confined: value("phalanx_confined").map(|flag| flag > 0.0),
        pings: pings(page),
        builder_settings: builder_settings.map(|series| series.value > 0.0).collect(),
        old_peers: if knows_fast_protocol {
            Some(flagged_peers(page, "phalanx_peer_old_protocol"))
        } else {
            None
        },
        full_block_nodes: flagged_peers(page, "phalanx_peer_needs_full_blocks"),
    }
}

/// One sample of a metric, parsed from a line of the Prometheus text format.
struct Series<'a> {
    /// The value of the label `peer`, if the line has that label.
    peer: Option<&'a str>,
    value: f64,
}

fn series<'a>(page: &'a str, metric: &'a str) -> impl Iterator<Item = Series<'a>> {
    page.lines().filter_map(move |line| {
        let (labels, value) = line.strip_prefix(metric)?.rsplit_once(' ')?;
        // The metric's name may be the beginning of a longer name.
        if !labels.is_empty() && !labels.starts_with('{') {
            return None;
        }
        let mut labels = labels.split(['{', ',', '}']);
        let peer = labels.find_map(|label| label.strip_prefix("peer=\"")?.strip_suffix('"'));
        Some(Series { peer, value: value.parse().ok()? })
    })
}

fn values_by_peer<'a>(page: &'a str, metric: &'a str) -> BTreeMap<&'a str, f64> {
    series(page, metric).filter_map(|series| Some((series.peer?, series.value))).collect()
}

/// Returns the names of the peers for which the metric `gauge` is greater than zero in `page`, the text of a node's Prometheus metrics.
fn flagged_peers(page: &str, gauge: &str) -> Vec<String> {
    let flagged = series(page, gauge).filter(|series| series.value > 0.0);
    flagged.filter_map(|series| series.peer).map(str::to_owned).collect()
}

fn pings(page: &str) -> BTreeMap<String, Pings> {
    let sums = values_by_peer(page, "p2p_ping_latency_secs_sum");
    let counts = values_by_peer(page, "p2p_ping_latency_secs_count");
    let round_trip = |peer: &str| Duration::try_from_secs_f64(sums.get(peer)? / counts.get(peer)?).ok();
    let mut pings = BTreeMap::new();
    for (peer, success) in values_by_peer(page, "p2p_ping_success") {
        pings.insert(peer.to_owned(), Pings { is_responding: success > 0.0, round_trip: round_trip(peer) });
    }
    pings
}

#[cfg(test)]
mod tests {
    use diagnosis::Readiness;

    use super::*;

    #[test]
    fn each_fact_comes_from_its_metric() {
        let page = r#"app_monitoring_readyz{cluster_peer="ann"} 2
p2p_reachability_status{cluster_peer="ann"} 1
phalanx_confined{cluster_peer="ann"} 0
p2p_ping_success{cluster_peer="ann",peer="bob"} 1
p2p_ping_success{cluster_peer="ann",peer="eve"} 0
p2p_ping_latency_secs_sum{cluster_peer="ann",peer="bob"} 1.0
p2p_ping_latency_secs_count{cluster_peer="ann",peer="bob"} 4
app_peerinfo_builder_api_enabled{cluster_peer="ann",peer="bob"} 1
phalanx_fast_protocol{cluster_peer="ann"} 0
phalanx_peer_old_protocol{cluster_peer="ann",peer="bob"} 0
phalanx_peer_old_protocol{cluster_peer="ann",peer="eve"} 1
phalanx_peer_needs_full_blocks{peer="bob",cluster_peer="ann"} 1
"#;
        let bob = Pings { is_responding: true, round_trip: Some(Duration::from_millis(250)) };
        let eve = Pings { is_responding: false, round_trip: None };
        let expected = NodeMetrics {
            readiness: Some(Readiness::BeaconNodeDown as i64),
            is_reached_from_outside: true,
            is_confined: Some(false),
            pings: [("bob".to_owned(), bob), ("eve".to_owned(), eve)].into(),
            builder_settings: vec![true],
            old_peers: Some(vec!["eve".to_owned()]),
            full_block_nodes: vec!["bob".to_owned()],
        };
        assert_eq!(read(page), expected);
    }

    #[test]
    fn the_metrics_that_the_first_release_lacks_are_unknown() {
        let facts = read("app_monitoring_readyz 1\nphalanx_confined_later 1\n");
        assert_eq!(facts.readiness, Some(Readiness::Ready as i64));
        assert_eq!((facts.is_confined, facts.old_peers), (None, None));
    }
}
