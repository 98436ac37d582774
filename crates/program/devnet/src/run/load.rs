//! Beacon node load statistics for the report: how many requests each beacon node received, and how many published blocks it built.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Map, Value, json};

/// The load on all beacon nodes during a run. `Display` prints it as lines of the report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Load {
    pub(super) slots: u64,
    /// The request and block counts of each mock beacon node. `endpoints[i][j]` is for the `j`th beacon node of cluster node `i`.
    pub(super) endpoints: Vec<Vec<EndpointLoad>>,
}

/// The load on one mock beacon node: how many requests it received, and how many of the cluster's published blocks came from it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct EndpointLoad {
    /// Request counts, keyed by HTTP method and route.
    pub(super) requests: BTreeMap<String, u64>,
    pub(super) blocks: u64,
}

impl Load {
    /// Returns each beacon node's requests per slot, and the number of published blocks that it built, as JSON. There is one array per
    /// cluster node, with one entry per beacon node.
    pub(super) fn to_json(&self) -> Value {
        let describe = |endpoint: &EndpointLoad| {
            let routes =
                endpoint.requests.iter().map(|(route, count)| (route.clone(), json!(self.per_slot(*count))));
            json!({
                "requests_per_slot": self.per_slot(endpoint.requests.values().sum()),
                "by_route": routes.collect::<Map<_, _>>(),
                "blocks": endpoint.blocks,
            })
        };
        self.endpoints.iter().map(|of_node| of_node.iter().map(describe).collect::<Value>()).collect()
    }

    /// Converts a total into an average per slot, rounded to two decimal places.
    fn per_slot(&self, count: u64) -> f64 {
        (count as f64 * 100.0 / self.slots.max(1) as f64).round() / 100.0
    }

    fn list(&self, figure: impl Fn(&EndpointLoad) -> String) -> String {
        let of_node =
            |endpoints: &Vec<EndpointLoad>| endpoints.iter().map(&figure).collect::<Vec<_>>().join("/");
        self.endpoints.iter().map(of_node).collect::<Vec<_>>().join(", ")
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let requests =
            self.list(|endpoint| format!("{:.1}", self.per_slot(endpoint.requests.values().sum())));
        writeln!(f, "requests           {requests} per slot, by node and beacon node")?;
        if self.endpoints.iter().any(|of_node| of_node.len() > 1) {
            let blocks = self.list(|endpoint| endpoint.blocks.to_string());
            writeln!(f, "blocks built       {blocks}, by node and beacon node")?;
        }
        Ok(())
    }
}
