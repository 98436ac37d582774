//! The programs that ran the nodes: what they used, and how long consensus took at their nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use super::decisions::Decisions;
use super::nodes::Nodes;

/// The bytes that a node has sent to each peer.
const SENT: &str = "p2p_peer_network_sent_bytes_total{";
/// Bytes of a node's metrics at most.
const METRICS_BYTES: usize = 4 << 20;

/// A program with all its nodes that run.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ProgramRecord {
    /// Its nodes that run.
    pub(crate) nodes: u32,
    /// The processor time of all its nodes since the first slot; with [`ProgramRecord::memory`] only on Linux.
    pub(crate) processor: Duration,
    /// The sum of the most memory that each of its nodes had, bytes.
    pub(crate) memory: u64,
    /// The bytes that all its nodes have sent to peers, by their metrics.
    pub(crate) sent: u64,
    /// Durations of consensus at its nodes.
    pub(crate) decisions: Decisions,
}

/// Reads the metrics and the usage of all running nodes, by the name of their program. Ignores nodes that do not answer.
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

/// The sum over all peers and protocols.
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
