//! Queries the operator's beacon nodes before a cluster exists, to learn their chain and this machine's public IP address.

use std::net::Ipv4Addr;
use std::time::Duration;

use beacon::client::{Client, ClientConfig};
use cluster::{Enr, Network};
use eth::Version;
use futures::future::join_all;
use https::web;
use prometheus_client::registry::Registry;
use serde_json::Value;
use tokio::time::timeout;
use url::Url;

use crate::Error;
use staking::chain_view::Endpoints;

/// The timeout for a beacon node request. Setup proceeds even without a response.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a beacon node's identity response.
const MAX_BYTES: usize = 64 << 10;

/// What the operator's beacon nodes reported before cluster setup. Any part may be missing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BeaconNodes {
    chains: Vec<(String, Version)>,
    /// Problems that the operator must fix before the node can perform duties.
    pub warnings: Vec<String>,
    /// The public IP address at which the first beacon node's peers see it.
    pub public_ip: Option<Ipv4Addr>,
}

impl BeaconNodes {
    /// Asks each configured beacon node for its genesis and sync status.
    ///
    /// Also guesses this machine's public IP address, by taking the address in the first beacon node's ENR.
    ///
    /// # Errors
    /// An address or a header is invalid.
    pub async fn query(endpoints: &Endpoints) -> Result<BeaconNodes, Error> {
        let client = |url: &Url| {
            let headers = endpoints.headers.clone();
            let timeout = TIMEOUT;
            let config =
                ClientConfig { endpoints: vec![url.clone()], headers, timeout, ..ClientConfig::default() };
            Client::new(config, &mut Registry::default())
        };
        let clients = endpoints.urls.iter().map(client).collect::<Result<Vec<_>, _>>()?;
        let send = clients.iter().map(|client| async { tokio::join!(client.genesis(), client.syncing()) });
        let (responses, public_ip) = tokio::join!(join_all(send), public_ip(endpoints.urls.first()));
        let mut reported = BeaconNodes { public_ip, ..BeaconNodes::default() };
        for (name, (genesis, syncing)) in endpoints.urls.iter().map(web::shown).zip(responses) {
            if let Ok(syncing) = syncing
                && syncing.is_syncing
            {
                let behind = cluster::words::count(syncing.sync_distance.0, "slot");
                reported.warnings.push(format!(
                    "the beacon node {name} is syncing ({behind} behind). You can generate the keys now, but duties will not start \
                     until it is synced"
                ));
            }
            match genesis {
                Ok(genesis) => reported.chains.push((name, genesis.genesis_fork_version)),
                Err(error) => {
                    reported.warnings.push(format!("could not check the beacon node's network: {error}"))
                }
            }
        }
        Ok(reported)
    }

    /// Returns an error message if any beacon node is on a different chain than `network`. The new validator keys would be useless with
    /// that beacon node.
    pub fn objection(&self, network: &Network) -> Option<String> {
        let (name, other) =
            self.chains.iter().find(|(_, version)| *version != network.genesis_fork_version)?;
        let other = Network::from_fork_version(*other)
            .map_or_else(|| other.to_string(), |other| other.name.into_owned());
        Some(format!(
            "the cluster is on {}, but the beacon node is on {other} ({name}): use a different beacon node, or create a cluster with \
             that --network",
            cluster::text::shown(&network.name)
        ))
    }
}

/// Returns the public IP address in the beacon node's ENR, as a guess at this machine's address. Returns `None` if this machine uses a VPN,
/// because the ENR may reveal the address that the VPN is meant to hide.
///
/// The request omits any custom HTTP headers configured for the beacon node. A beacon node that requires them gives `None`, which is
/// acceptable because it is rarely on this machine.
pub async fn public_ip(beacon_node: Option<&Url>) -> Option<Ipv4Addr> {
    // The beacon node may run outside this machine's VPN, and then knows the very address that the VPN hides.
    if net::is_tunnelled() {
        return None;
    }
    let mut url = beacon_node?.clone();
    url.path_segments_mut().ok()?.pop_if_empty().extend(["eth", "v1", "node", "identity"]);
    let response = timeout(TIMEOUT, web::get(&url, MAX_BYTES)).await.ok()?.ok()?;
    let identity: Value = serde_json::from_slice(&response).ok()?;
    identity["data"]["enr"].as_str()?.parse::<Enr>().ok()?.ip.filter(|ip| net::is_public_ip((*ip).into()))
}
