//! `phalanx relay`: runs a libp2p relay for nodes that cannot reach each other directly.

use std::process::ExitCode;

use node::relay::{RelayLimits, RelayOptions};
use store::names;
use tokio_util::sync::CancellationToken;

use crate::arguments::Relay;
use crate::command::enr::create_key;
use crate::command::run::external_addresses;
use crate::environment::{runtime, start_log};
use crate::signals::StopSignals;

/// Runs a relay until it is stopped.
pub(crate) fn run(arguments: Relay) -> anyhow::Result<ExitCode> {
    start_log(&arguments.log)?;
    super::version::log();
    let path = arguments.data_dir.join(names::PRIVATE_KEY);
    let key =
        if path.exists() { store::cluster_files::load_key(&path)? } else { create_key(&arguments.data_dir)? };
    let ip = arguments.p2p_external_ip;
    let host = arguments.p2p_external_hostname;
    let options = RelayOptions {
        key,
        p2p_external: external_addresses(&arguments.p2p_tcp_address, ip, host),
        p2p_tcp_addresses: arguments.p2p_tcp_address,
        p2p_udp_addresses: arguments.p2p_udp_address,
        http_address: arguments.http_address,
        monitoring_address: arguments.monitoring_address,
        limits: RelayLimits {
            connections: arguments.p2p_max_connections,
            reservations: arguments.p2p_max_reservations,
            ..RelayLimits::default()
        },
    };
    let shutdown = CancellationToken::new();
    runtime()?.block_on(async {
        tokio::spawn(StopSignals::listen()?.cancel(shutdown.clone()));
        node::relay::run(options, shutdown).await.map_err(anyhow::Error::from)
    })?;
    Ok(ExitCode::SUCCESS)
}
