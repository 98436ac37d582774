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
    /// The node's directory, with its private key from `phalanx create enr`. The DKG writes its journal there,
    /// unless --journal-file is given
    #[arg(long, env = "PHALANX_DATA_DIR", default_value = ".charon")]
    pub(crate) data_dir: PathBuf,
    /// The cluster definition: a file, or an http(s) address [default: cluster-definition.json in the data directory]
    #[arg(long, env = "PHALANX_DEFINITION_FILE")]
    pub(crate) definition_file: Option<Secret<String>>,
    /// The directory for the result. It must not exist, or be empty
    #[arg(long, env = "PHALANX_OUTPUT_DIR", default_value = "node")]
    pub(crate) output_dir: PathToWrite,
    /// Take part even if the definition's hashes and signatures do not verify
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
    /// This node's name among its peers, 32 characters at most
    #[arg(long, env = "PHALANX_NICKNAME", default_value = "")]
    pub(crate) nickname: String,
    /// The version of Charon, if some operators run Charon instead of Phalanx. All operators must use the same value
    #[arg(long, env = "PHALANX_CHARON_VERSION", value_enum, default_value_t = CharonVersion::V1_11)]
    pub(crate) charon_version: CharonVersion,
    /// Encrypt the keystores weakly. For tests; refused on mainnet
    #[arg(long, env = "PHALANX_INSECURE_KEYS", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) insecure_keys: bool,
    /// The journal of the DKG. After a restart the node must find it at the same path [default: next to the
    /// node's private key]
    #[arg(long, env = "PHALANX_JOURNAL_FILE")]
    pub(crate) journal_file: Option<PathToWrite>,
    /// The cluster lock of another operator, for a node that missed the end of the DKG when the others are gone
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
    /// The addresses to listen on for peers, over TCP and QUIC; without it the node only makes outgoing connections
    #[arg(long, env = "PHALANX_P2P_TCP_ADDRESS", value_parser = listen_address, value_delimiter = ',', help_heading = "Peers")]
    pub(crate) p2p_tcp_address: Vec<SocketAddr>,
    /// This node's IP address for peers; with the port of the first --p2p-tcp-address
    #[arg(long, env = "PHALANX_P2P_EXTERNAL_IP", value_parser = super::values::ip_address, help_heading = "Peers")]
    pub(crate) p2p_external_ip: Option<IpAddr>,
    /// This node's host name for peers, with the port if it differs: HOST or HOST:PORT
    #[arg(long, env = "PHALANX_P2P_EXTERNAL_HOSTNAME", help_heading = "Peers")]
    pub(crate) p2p_external_hostname: Option<String>,
    /// P2P relays through which peers meet that cannot connect directly: URLs, or multiaddrs with the relay's identity
    #[arg(long, env = "PHALANX_P2P_RELAYS", value_delimiter = ',', help_heading = "Peers")]
    pub(crate) p2p_relays: Vec<Secret<net::RelaySource>>,
    /// Addresses of peers that replace those in their records: INDEX=HOST:PORT, the index as in the definition, from
    /// 0
    #[arg(long, value_parser = item::<PeerAddress>, env = "PHALANX_P2P_PEERS", value_delimiter = ',', help_heading = "Peers")]
    pub(crate) p2p_peers: Vec<PeerAddress>,
}

/// A validator client that gets the new keystores.
#[derive(Clone, Debug, Args)]
pub(crate) struct KeymanagerFlags {
    /// Import the new keystores into the validator client with this keymanager API
    #[arg(long, env = "PHALANX_KEYMANAGER_ADDRESS", value_name = "URL", help_heading = "Validator client")]
    pub(crate) keymanager_address: Option<Secret<Url>>,
    /// The bearer token of the keymanager API, if it asks for one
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
