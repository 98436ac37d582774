//! Statistics for the devnet's report: the nodes' resource usage and consensus durations, grouped by the executable that they run, such as
//! Phalanx or Charon.

use std::collections::BTreeMap;
use std::time::Duration;

use super::decisions::Decisions;
use super::nodes::Nodes;

/// The metric that counts the bytes a node has sent to each peer.
const SENT: &str = "p2p_peer_network_sent_bytes_total{";
/// The maximum size of a node's metrics text. Larger responses are ignored.
const METRICS_BYTES: usize = 4 << 20;

/// Statistics for one client implementation, such as Phalanx or Charon, summed over the running nodes that use it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ProgramRecord {
    /// The number of running nodes that use the program which this record describes, such as Phalanx or Charon.
    pub(crate) nodes: u32,
    /// The total CPU time of the program's nodes since the first slot. Like [`ProgramRecord::memory`], only measured on Linux.
    pub(crate) processor: Duration,
    /// The sum of each node's peak memory use, in bytes.
    pub(crate) memory: u64,
    /// The total bytes that the nodes running this program (such as Phalanx or Charon) have sent to peers, according to their metrics.
    pub(crate) sent: u64,
    /// A histogram of how long the nodes running this program (such as Phalanx or Charon) took to reach consensus on duties, according to
    /// their metrics.
    pub(crate) decisions: Decisions,
}

/// Collects the metrics and resource usage of all running nodes, grouped by program name. A node that does not respond contributes no
/// metrics.
pub(super) async fn collect(nodes: &Nodes) -> BTreeMap<String, ProgramRecord> {
    let mut programs: BTreeMap<String, ProgramRecord> = BTreeMap::new();
    let http = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(2)).build();
    let Ok(http) = http else { return programs };
    for (node, monitor) in nodes.monitors() {
        let url = monitor.join("metrics").expect("a path joins");
        let text = async { http.get(url).send().await?.text().await }.await.unwrap_or_default();
        let program = programs.entry(nodes.program(node)).or_default();
        let usage = nodes.usage(node).unwrap_or_default();
        program.nodes += 1;
        program.processor += usage.processor;
        program.memory += usage.memory;
        if text.len() <= METRICS_BYTES {
            program.decisions.add(&text);
            program.sent += sent(&text);
        }
    }
    programs
}

/// Sums the sent-bytes counters in a node's metrics over all peers and protocols.
fn sent(metrics: &str) -> u64 {
    let counters = metrics.lines().filter_map(|line| line.strip_prefix(SENT)?.split_once("} "));
    counters.filter_map(|(_, value)| value.parse::<f64>().ok()).map(|bytes| bytes as u64).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_to_all_peers_add_up() {
        let metrics = "# HELP p2p_peer_network_sent_bytes_total x\n\
            p2p_peer_network_sent_bytes_total{peer=\"a\",protocol=\"x\"} 1.5e+06\n\
            p2p_peer_network_sent_bytes_total{peer=\"b\"} 20\n\
            p2p_peer_network_receive_bytes_total{peer=\"b\"} 7\n";
        assert_eq!(sent(metrics), 1_500_020);
    }
}
