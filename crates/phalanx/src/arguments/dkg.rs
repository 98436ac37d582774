//! The arguments of `phalanx dkg`, and those that all ceremonies share.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use net::PeerAddress;
use url::Url;

use super::values::{PathToWrite, item, listen_address};
use super::{Log, NewKeystores, Secret, Wallets};

#[derive(Debug, Args)]
pub(crate) struct Dkg {
    /// Data directory containing the private key from `phalanx create enr`. The ceremony journal is written here unless --journal-file is
    /// set
    #[arg(long, env = "PHALANX_DATA_DIR", default_value = ".charon")]
    pub(crate) data_dir: PathBuf,
    /// Cluster definition file or http(s) URL [default: cluster-definition.json in the data directory]
    #[arg(long, env = "PHALANX_DEFINITION_FILE")]
    pub(crate) definition_file: Option<Secret<String>>,
    /// Output directory. Must be new or empty
    #[arg(long, env = "PHALANX_OUTPUT_DIR", default_value = "node")]
    pub(crate) output_dir: PathToWrite,
    /// Take part even if the definition's hashes and signatures are invalid
    #[arg(long, env = "PHALANX_NO_VERIFY", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) no_verify: bool,

    #[command(flatten)]
    pub(crate) ceremony: CeremonyFlags,
    #[command(flatten)]
    pub(crate) wallets: Wallets,
    #[command(flatten)]
    pub(crate) log: Log,
    #[command(flatten)]
    pub(crate) keystores: NewKeystores,
}

/// Flags that all DKGs share.
#[derive(Clone, Debug, Args)]
pub(crate) struct CeremonyFlags {
    /// Nickname shown to the other operators, up to 32 characters
    #[arg(long, env = "PHALANX_NICKNAME", default_value = "")]
    pub(crate) nickname: String,
    /// Charon version, if some operators run Charon instead of Phalanx. All operators must use the same value
    #[arg(long, env = "PHALANX_CHARON_VERSION", value_enum, default_value_t = CharonVersion::V1_11)]
    pub(crate) charon_version: CharonVersion,
    /// Use weak keystore encryption. For testing only; not allowed on mainnet
    #[arg(long, env = "PHALANX_INSECURE_KEYS", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) insecure_keys: bool,
    /// Key ceremony journal. Must be at the same path after a restart [default: next to the node's private key]
    #[arg(long, env = "PHALANX_JOURNAL_FILE")]
    pub(crate) journal_file: Option<PathToWrite>,
    /// Another operator's finished cluster lock. Use this if your node missed the end of the key ceremony and the others have gone offline
    #[arg(long, env = "PHALANX_FINISHED_LOCK_FILE")]
    pub(crate) finished_lock_file: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) peers: PeerFlags,
    #[command(flatten)]
    pub(crate) keymanager: KeymanagerFlags,
}

/// How this node and its peers find each other in a DKG.
#[derive(Clone, Debug, Args)]
pub(crate) struct PeerFlags {
    /// P2P listen addresses (TCP and QUIC). If unset, the node only makes outgoing connections
    #[arg(long, env = "PHALANX_P2P_TCP_ADDRESS", value_parser = listen_address, value_delimiter = ',', help_heading = "Peers")]
    pub(crate) p2p_tcp_address: Vec<SocketAddr>,
    /// IP address to advertise to peers, with the port from the first --p2p-tcp-address
    #[arg(long, env = "PHALANX_P2P_EXTERNAL_IP", value_parser = super::values::ip_address, help_heading = "Peers")]
    pub(crate) p2p_external_ip: Option<IpAddr>,
    /// Hostname to advertise to peers: HOST, or HOST:PORT if the port differs
    #[arg(long, env = "PHALANX_P2P_EXTERNAL_HOSTNAME", help_heading = "Peers")]
    pub(crate) p2p_external_hostname: Option<String>,
    /// P2P relays for peers that cannot connect directly: URLs, or multiaddrs that include the relay's peer ID
    #[arg(long, env = "PHALANX_P2P_RELAYS", value_delimiter = ',', help_heading = "Peers")]
    pub(crate) p2p_relays: Vec<Secret<net::RelaySource>>,
    /// Override the peer addresses in the ENRs: INDEX=HOST:PORT, where INDEX is the operator's position in the definition, starting at 0
    #[arg(long, value_parser = item::<PeerAddress>, env = "PHALANX_P2P_PEERS", value_delimiter = ',', help_heading = "Peers")]
    pub(crate) p2p_peers: Vec<PeerAddress>,
}

/// A validator client that gets the new keystores.
#[derive(Clone, Debug, Args)]
pub(crate) struct KeymanagerFlags {
    /// Import the new keystores into a validator client through this keymanager API
    #[arg(long, env = "PHALANX_KEYMANAGER_ADDRESS", value_name = "URL", help_heading = "Validator client")]
    pub(crate) keymanager_address: Option<Secret<Url>>,
    /// Bearer token for the keymanager API, if it requires one
    #[arg(
        long,
        env = "PHALANX_KEYMANAGER_AUTH_TOKEN",
        value_name = "TOKEN",
        requires = "keymanager_address",
        help_heading = "Validator client"
    )]
    pub(crate) keymanager_auth_token: Option<Secret<String>>,
}

/// A minor version of Charon.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum CharonVersion {
    #[value(name = "v1.10")]
    V1_10,
    #[value(name = "v1.11")]
    V1_11,
}
