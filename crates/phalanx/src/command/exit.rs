//! `phalanx exit sign|broadcast|list`: exits validators without a central service.

mod broadcast;
mod file;
mod list;
mod sign;

pub(crate) use broadcast::broadcast;
pub(crate) use list::list;
pub(crate) use sign::sign;

use setup::chain_view::Endpoints;

use crate::arguments::{BeaconNodes, Secret};

/// The beacon nodes of the command line.
pub(super) fn endpoints(nodes: &BeaconNodes) -> Endpoints {
    Endpoints {
        urls: Secret::all(nodes.beacon_node_endpoints.clone()),
        headers: Secret::all(nodes.beacon_node_headers.clone()),
        timeout: nodes.beacon_node_timeout,
    }
}
