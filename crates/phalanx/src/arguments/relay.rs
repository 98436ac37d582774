//! Flags of `phalanx relay`.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use clap::Args;

use super::Log;
use super::values::listen_address;

#[derive(Debug, Args)]
pub(crate) struct Relay {
    /// Data directory for the relay. A private key is created here if there is none
    #[arg(long, env = "PHALANX_DATA_DIR", default_value = ".charon")]
    pub(crate) data_dir: PathBuf,
    /// HTTP listen address. Serves the relay's addresses at / and its ENR at /enr
    #[arg(long, env = "PHALANX_HTTP_ADDRESS", value_parser = listen_address, default_value = "127.0.0.1:3640", help_heading = "Services")]
    pub(crate) http_address: SocketAddr,
    /// Listen address for metrics. If unset, metrics are disabled
    #[arg(long, env = "PHALANX_MONITORING_ADDRESS", value_parser = listen_address, help_heading = "Services")]
    pub(crate) monitoring_address: Option<SocketAddr>,

    /// P2P listen addresses (TCP and QUIC)
    #[arg(long, env = "PHALANX_P2P_TCP_ADDRESS", value_parser = listen_address, value_delimiter = ',', default_value = "0.0.0.0:3610", help_heading = "Nodes")]
    pub(crate) p2p_tcp_address: Vec<SocketAddr>,
    /// P2P listen addresses for QUIC, if different from the TCP addresses
    #[arg(long, env = "PHALANX_P2P_UDP_ADDRESS", value_parser = listen_address, value_delimiter = ',', help_heading = "Nodes")]
    pub(crate) p2p_udp_address: Vec<SocketAddr>,
    /// Public IP address to advertise, with the port from the first --p2p-tcp-address
    #[arg(long, env = "PHALANX_P2P_EXTERNAL_IP", value_parser = super::values::ip_address, help_heading = "Nodes")]
    pub(crate) p2p_external_ip: Option<IpAddr>,
    /// Public hostname to advertise: HOST, or HOST:PORT if the port differs
    #[arg(long, env = "PHALANX_P2P_EXTERNAL_HOSTNAME", help_heading = "Nodes")]
    pub(crate) p2p_external_hostname: Option<String>,
    /// Maximum number of connections
    #[arg(long, env = "PHALANX_P2P_MAX_CONNECTIONS", default_value_t = node::relay::RelayLimits::default().connections, help_heading = "Nodes")]
    pub(crate) p2p_max_connections: u32,
    /// Maximum number of nodes reachable through the relay at the same time
    #[arg(long, env = "PHALANX_P2P_MAX_RESERVATIONS", default_value_t = node::relay::RelayLimits::default().reservations, help_heading = "Nodes")]
    pub(crate) p2p_max_reservations: usize,

    #[command(flatten)]
    pub(crate) log: Log,
}
