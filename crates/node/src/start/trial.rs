//! A start on trial: it takes the steps of a real one until that needs a beacon node, writes nothing, and works beside a running node.

use std::net::SocketAddr;

use beacon::client::{Client, ClientConfig};
use beacon::server::Tls;
use net::peers;
use prometheus_client::registry::Registry;
use store::chain_file::ChainFile;
use tokio_util::sync::CancellationToken;

use super::{Keystores, Setup, settings};
use crate::{Config, Error, graffiti};

/// Tries the start of a node. Returns why it would drop keystores that it needs.
///
/// # Errors
/// Those of [`crate::run`] before it asks a beacon node, except for a port that is taken.
pub async fn check_start(config: &Config) -> Result<Vec<String>, Error> {
    check_settings(config)?;
    let any_port = |address: &SocketAddr| SocketAddr::new(address.ip(), 0);
    let config = Config {
        validator_api_address: config.validator_api_address.as_ref().map(any_port),
        monitoring_address: any_port(&config.monitoring_address),
        p2p_tcp_addresses: config.p2p_tcp_addresses.iter().map(any_port).collect(),
        ..config.clone()
    };
    let shutdown = CancellationToken::new();
    let _ends_all_parts = shutdown.clone().drop_guard();
    let Setup { membership, keystores, .. } = Setup::prepare(&config, true, &shutdown).await?;
    if let Some(known) =
        ChainFile::beside(&config.ledger_file).known(membership.lock.definition.fork_version)?
    {
        settings::remote_signers(&config, &membership, &known.spec)?;
    }
    Ok(keystores.map(Keystores::try_all).unwrap_or_default())
}

/// Checks what does not depend on the cluster.
///
/// # Errors
/// No node would start with these settings.
pub fn check_settings(config: &Config) -> Result<(), Error> {
    config
        .graffiti
        .iter()
        .flat_map(|text| text.split(','))
        .try_for_each(|part| graffiti::bytes(part).map(drop))?;
    peers::external(&config.p2p_external)?;
    config.validator_api_tls.clone().map(Tls::load).transpose()?;
    let endpoints = [
        config.beacon_node_endpoints.as_slice(),
        &config.fallback_beacon_node_endpoints,
        &config.spare_beacon_node_endpoints,
    ]
    .concat();
    let client =
        ClientConfig { endpoints, headers: config.beacon_node_headers.clone(), ..ClientConfig::default() };
    Client::new(client, &mut Registry::default())?;
    let others = || config.validator_api_address.iter().chain(&config.p2p_tcp_addresses);
    let all: Vec<&SocketAddr> =
        others().chain([&config.monitoring_address]).filter(|address| address.port() != 0).collect();
    let overlap = |one: &SocketAddr, other: &SocketAddr| {
        let has_all =
            one.is_ipv4() == other.is_ipv4() && (one.ip().is_unspecified() || other.ip().is_unspecified());
        one.port() == other.port() && (one.ip() == other.ip() || has_all)
    };
    match (0..all.len()).find(|at| all[..*at].iter().any(|earlier| overlap(earlier, all[*at]))) {
        Some(at) => Err(Error::Setting {
            flag: "--validator-api-address, --monitoring-address, --p2p-tcp-address",
            why: format!("two of them have the port {}", all[at].port()),
        }),
        None => Ok(()),
    }
}
