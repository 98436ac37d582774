//! What only a running node knows. The check cannot ask the peers itself: they would take it for a second node with the same key.

use std::time::Duration;

use cluster::OperatorName;
use diagnosis::{NodeStatus, Readiness};
use net::peers;
use store::cluster_files::Membership;

use super::Config;
use crate::monitoring::metrics::NodeFacts;

/// The node that is examined.
pub(super) struct RunningNode {
    facts: NodeFacts,
    /// The data of the node's dashboard. It is empty while the node waits for a beacon node.
    pub(super) status: NodeStatus,
}

impl RunningNode {
    /// Returns `None` if nothing answers at the monitoring address, or another node.
    pub(super) async fn ask(config: &Config, membership: &Membership) -> Option<RunningNode> {
        let names = peers::names(&membership.lock.operators().ok()?, &config.peer_names);
        let name = names.get(usize::from(membership.me.0))?;
        let facts = NodeFacts::fetch(config.monitoring_address, name).await?;
        let status = crate::monitoring::fetch_status(config.monitoring_address).await.unwrap_or_default();
        Some(RunningNode { facts, status })
    }

    /// The operator of the node with this name, if the status has that node. An earlier release tells no nicknames.
    pub(super) fn operator(&self, name: &str) -> Option<String> {
        let (position, peer) = self.status.peers.iter().enumerate().find(|(_, peer)| peer.name == name)?;
        let numbered = || OperatorName::at(position).peer_name(name).to_string();
        Some(peer.operator.clone().unwrap_or_else(numbered))
    }

    pub(super) fn is(&self, readiness: Readiness) -> bool {
        self.facts.has_readiness(readiness)
    }

    pub(super) fn is_reached_from_outside(&self) -> bool {
        self.facts.is_reached_from_outside
    }

    /// `None` for an earlier release.
    pub(super) fn is_confined(&self) -> Option<bool> {
        self.facts.is_confined
    }

    pub(super) fn has_a_peer(&self) -> bool {
        self.facts.pings.values().any(|pings| pings.is_answering)
    }

    pub(super) fn has_all_peers(&self) -> bool {
        self.has_a_peer() && self.facts.pings.values().all(|pings| pings.is_answering)
    }

    /// Whether a node of the cluster has this setting of `--builder-api`.
    pub(super) fn knows_builder_setting(&self, is_on: bool) -> bool {
        self.facts.builder_settings.contains(&is_on)
    }

    /// The mean round trip to a peer that answers pings.
    pub(super) fn round_trip(&self, peer: &str) -> Option<Duration> {
        self.facts.pings.get(peer).filter(|pings| pings.is_answering)?.round_trip
    }

    /// The nodes that keep the cluster on Charon's protocol.
    pub(super) fn old_nodes(&self) -> Vec<String> {
        match &self.facts.old_peers {
            Some(names) => self.operators(names),
            None => vec!["this node".to_owned()],
        }
    }

    /// The nodes whose validator clients sign only full blocks.
    pub(super) fn full_block_nodes(&self) -> Vec<String> {
        self.operators(&self.facts.full_block_nodes)
    }

    fn operators(&self, names: &[String]) -> Vec<String> {
        names.iter().map(|name| self.operator(name).unwrap_or_else(|| name.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_operators_who_keep_the_cluster_from_the_fast_protocol_are_named() {
        let mut facts = NodeFacts::default();
        facts.old_peers = Some(vec!["eve".to_owned()]);
        facts.full_block_nodes = vec!["bob".to_owned()];
        let peers = vec![
            serde_json::json!({ "name": "bob" }),
            serde_json::json!({ "name": "eve", "operator": "operator 1 (north, eve)" }),
        ];
        let status = serde_json::from_value(serde_json::json!({ "peers": peers })).expect("a status");
        let node = RunningNode { facts, status };
        assert_eq!(node.old_nodes(), ["operator 1 (north, eve)"]);
        assert_eq!(node.full_block_nodes(), ["operator 0 (bob)"]);
        assert_eq!(RunningNode { facts: NodeFacts::default(), ..node }.old_nodes(), ["this node"]);
    }
}
