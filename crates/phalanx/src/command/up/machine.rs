//! Checks whether this machine can generate keys and run a node on a chain, before other operators come to rely on it.

use cluster::Network;
use setup::joining::BeaconNodes;

use crate::command::ceremony::require_safe_keys;

/// This machine's settings that can conflict with the cluster's choice of Ethereum network. For example, the beacon nodes may be on another
/// network, or `--insecure-keys` may be set for a mainnet cluster.
pub(super) struct Machine {
    pub(super) beacon_nodes: BeaconNodes,
    /// The `--network` given by an invited operator. It must match the network that the cluster's creator chose.
    pub(super) network: Option<String>,
    pub(super) has_insecure_keys: bool,
}

impl Machine {
    /// Returns the reason why this machine cannot be used on `network`, if there is one.
    pub(super) fn objection(&self, network: &Network) -> Option<String> {
        if let Some(named) = self.network.as_ref().filter(|named| !named.eq_ignore_ascii_case(&network.name))
        {
            return Some(format!(
                "the cluster is on {}, but --network is {named}: fix the flag, or ask the cluster's creator to start over",
                network.name
            ));
        }
        let weak_keys =
            || require_safe_keys(self.has_insecure_keys, network).err().map(|why| why.to_string());
        self.beacon_nodes.objection(network).or_else(weak_keys)
    }
}
