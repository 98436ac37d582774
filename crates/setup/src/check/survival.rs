//! How many failed nodes a cluster survives, and what a second beacon node adds.

use cluster::Definition;
use cluster::words::count;

use super::{Config, Finding};

/// The sentences for an operator. A stale beacon node stops its node, which never signs on its peers' word.
pub fn survival(definition: &Definition) -> String {
    let nodes = definition.operators.len();
    let threshold = usize::try_from(definition.threshold).unwrap_or(nodes);
    let survived = match nodes.saturating_sub(threshold) {
        0 => "no failed node".to_owned(),
        spare => count(spare, "failed node"),
    };
    format!(
        "This cluster of {} survives {survived}. A node whose only beacon node is stale or down counts as failed. A node with a second \
         beacon node goes on, so the cluster then survives more faults",
        count(nodes, "node")
    )
}

pub(super) fn check(config: &Config, definition: &Definition) -> Finding {
    let beacon_nodes = config.beacon_node_endpoints.len()
        + config.fallback_beacon_node_endpoints.len()
        + config.spare_beacon_node_endpoints.len();
    let own = match beacon_nodes {
        0 | 1 => "This node has no second one: add one to --beacon-node-endpoints".to_owned(),
        _ => format!("This node has {beacon_nodes}"),
    };
    Finding::good("spares", format!("{}. {own}", survival(definition)))
}
