//! What the nodes asked of each of their beacon nodes, and whose blocks they took.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Map, Value, json};

/// The use of all beacon nodes in the slots of a run. `Display` prints lines of the report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Load {
    /// The slots in which requests were counted.
    pub(super) slots: u64,
    /// By node and endpoint.
    pub(super) endpoints: Vec<Vec<EndpointLoad>>,
}

/// The use of one beacon node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct EndpointLoad {
    /// By method and route.
    pub(super) requests: BTreeMap<String, u64>,
    /// The published blocks that it built.
    pub(super) blocks: u64,
}

impl Load {
    /// A list for each node, with an entry for each of its beacon nodes.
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

    /// To two decimal places.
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
