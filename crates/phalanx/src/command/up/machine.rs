//! Whether this machine can make keys and run a node on a chain, which is known before another operator counts on it.

use cluster::Network;
use setup::joining::BeaconNodes;

use crate::command::ceremony::require_safe_keys;

/// What ties this machine to a chain.
pub(super) struct Machine {
    pub(super) beacon_nodes: BeaconNodes,
    /// The network that an operator has named who does not set the terms.
    pub(super) network: Option<String>,
    pub(super) has_insecure_keys: bool,
}

impl Machine {
    /// Why it cannot, if so.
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
