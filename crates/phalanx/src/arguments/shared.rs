//! The flags that describe a node, in groups shared by all commands. `settings` fills in defaults from the node's data directory.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use custody::Passphrase;
use signer::{RemoteSignerConfig, ShareSources};
use staking::chain_view::Endpoints;
use store::DataDirectory;
use store::names;
use url::Url;

use super::Secret;
use super::values::{duration, listen_address};
use crate::passphrase;

/// The default port for peer connections.
pub(crate) const P2P_PORT: u16 = 3610;

/// Where a node's files are.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Node")]
pub(crate) struct NodeFiles {
    /// Data directory [default: .charon, or the current directory if it contains the cluster lock]
    #[arg(
        long,
        env = "PHALANX_DATA_DIR",
        value_name = "DIR",
        default_value = ".charon",
        hide_default_value = true
    )]
    pub(crate) data_dir: PathBuf,
    /// Cluster lock file. Its directory is used as the data directory [default: cluster-lock.json in the data directory]
    #[arg(long, env = "PHALANX_LOCK_FILE", value_name = "FILE", default_value = names::LOCK, hide_default_value = true)]
    pub(crate) lock_file: PathBuf,
    /// Node private key file [default: charon-enr-private-key in the data directory]
    #[arg(long, env = "PHALANX_PRIVATE_KEY_FILE", value_name = "FILE", default_value = names::PRIVATE_KEY, hide_default_value = true)]
    pub(crate) private_key_file: PathBuf,
    /// Slashing protection database [default: slashing-ledger.sqlite next to the cluster lock]
    #[arg(long, env = "PHALANX_SLASHING_LEDGER_FILE", value_name = "FILE")]
    slashing_ledger_file: Option<PathBuf>,
    /// File with fee recipient and gas limit overrides [default: builder_registrations_overrides.json next to the cluster lock]
    #[arg(long, env = "PHALANX_OVERRIDES_FILE", value_name = "FILE")]
    pub(crate) overrides_file: Option<PathBuf>,
}

impl NodeFiles {
    pub(crate) fn ledger(&self) -> PathBuf {
        self.slashing_ledger_file.clone().unwrap_or_else(|| self.lock_file.with_file_name(names::LEDGER))
    }

    pub(crate) fn data(&self) -> DataDirectory {
        DataDirectory::new(&self.lock_file, self.ledger())
    }

    pub(crate) fn overrides(&self) -> PathBuf {
        self.overrides_file.clone().unwrap_or_else(|| store::fees::beside(&self.lock_file))
    }

    pub(crate) fn lock(&self) -> anyhow::Result<cluster::Lock> {
        Ok(store::cluster_files::load_lock(&self.lock_file)?)
    }
}

/// Where a command asks the running node.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct RunningNode {
    /// Address of the node's dashboard, metrics and health checks
    #[arg(long, env = "PHALANX_MONITORING_ADDRESS", value_parser = listen_address, default_value = "127.0.0.1:3620")]
    pub(crate) monitoring_address: SocketAddr,
}

/// What signs for a node.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Signing")]
pub(crate) struct Signing {
    /// Directory containing the key share keystores. If set, `phalanx run` signs without a validator client [default: validator_keys in the
    /// data directory, except for `phalanx run`]
    #[arg(long, env = "PHALANX_VALIDATOR_KEYS_DIR", value_name = "DIR")]
    pub(crate) validator_keys_dir: Option<PathBuf>,
    /// File containing the passphrase for new keystores, and for keystores with no password file
    #[arg(long, env = "PHALANX_VALIDATOR_KEYS_PASSWORD_FILE", value_name = "FILE")]
    pub(crate) validator_keys_password_file: Option<PathBuf>,
    /// Sign with key shares held by Web3Signer or a compatible remote signer. Can be repeated
    #[arg(long, env = "PHALANX_WEB3SIGNER_URL", value_name = "URL", value_delimiter = ',')]
    web3signer_url: Vec<Secret<Url>>,
    /// Remote signer certificate or CA certificate (PEM) [default: the system's trusted CAs]
    #[arg(long, env = "PHALANX_WEB3SIGNER_CA_FILE", value_name = "FILE", requires = "web3signer_url")]
    web3signer_ca_file: Option<PathBuf>,
    /// Client certificate to present to remote signers (PEM)
    #[arg(long, env = "PHALANX_WEB3SIGNER_CERT_FILE", value_name = "FILE", requires = "web3signer_key_file")]
    web3signer_cert_file: Option<PathBuf>,
    /// Private key for the client certificate (PEM)
    #[arg(long, env = "PHALANX_WEB3SIGNER_KEY_FILE", value_name = "FILE", requires = "web3signer_cert_file")]
    web3signer_key_file: Option<PathBuf>,
}

impl Signing {
    /// Returns the keystores' passphrase, if they need one. May prompt the operator.
    pub(crate) fn passphrase(&self) -> anyhow::Result<Option<Passphrase>> {
        let Some(keystores) = &self.validator_keys_dir else { return Ok(None) };
        passphrase::for_keystores(keystores, self.validator_keys_password_file.as_deref())
    }

    /// Returns one configuration for each remote signer URL.
    ///
    /// If some of the URLs use HTTPS, only those get the TLS certificate flags. If none does, passing certificate flags is a mistake. In
    /// that case every configuration gets the flags, so that opening the signer reports the mistake.
    pub(crate) fn remote_signers(&self) -> Vec<RemoteSignerConfig> {
        let client_certificate = self.web3signer_cert_file.clone().zip(self.web3signer_key_file.clone());
        let some_have_tls = self.web3signer_url.iter().any(|Secret(url)| url.scheme() == "https");
        let config = |Secret(url): &Secret<Url>| {
            let takes_certificates = url.scheme() == "https" || !some_have_tls;
            RemoteSignerConfig {
                certificate_authority: if takes_certificates {
                    self.web3signer_ca_file.clone()
                } else {
                    None
                },
                client_certificate: if takes_certificates { client_certificate.clone() } else { None },
                url: url.clone(),
            }
        };
        self.web3signer_url.iter().map(config).collect()
    }

    /// Returns the keystores and remote signers in which a command looks for the node's key shares.
    ///
    /// If the node's identity key can be loaded, its position in `lock` gives the node's share index. That index is only needed to pick
    /// this node's shares if those keystores or signers also hold other nodes' shares.
    pub(crate) fn sources(&self, node: &NodeFiles, lock: &cluster::Lock) -> anyhow::Result<ShareSources> {
        let key = store::cluster_files::load_key(&node.private_key_file).ok();
        Ok(ShareSources {
            keystores: self.validator_keys_dir.clone(),
            passphrase: self.passphrase()?,
            key_cache: Some(node.data().path(store::names::KEY_CACHE)),
            remote_signers: self.remote_signers(),
            share: key.and_then(|key| lock.share_index(&key.public_key()).ok()),
        })
    }
}

/// How a command without a node protects the keystores that it writes.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Passphrase")]
pub(crate) struct NewKeystores {
    /// File containing the passphrase for the new keystores, and for input keystores with no password file [default: a password file next
    /// to each new keystore]
    #[arg(long, env = "PHALANX_VALIDATOR_KEYS_PASSWORD_FILE", value_name = "FILE")]
    pub(crate) validator_keys_password_file: Option<PathBuf>,
    /// Prompt for a passphrase for the new keystores
    #[arg(long)]
    pub(crate) ask_passphrase: bool,
}

impl NewKeystores {
    pub(crate) fn passphrase(&self) -> anyhow::Result<Option<Passphrase>> {
        passphrase::for_new_keystores(self.validator_keys_password_file.as_deref(), self.ask_passphrase)
    }
}

/// A node's beacon nodes.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Beacon node")]
pub(crate) struct BeaconNodes {
    /// Beacon node URLs, in order of preference [default: as at the last start]
    #[arg(
        long,
        visible_alias = "beacon-node",
        env = "PHALANX_BEACON_NODE_ENDPOINTS",
        value_name = "URL",
        value_delimiter = ',',
        required = true
    )]
    pub(crate) beacon_node_endpoints: Vec<Secret<Url>>,
    /// Fallback beacon nodes, which only influence the attestation source and target while no main beacon node is responding
    #[arg(long, env = "PHALANX_FALLBACK_BEACON_NODE_ENDPOINTS", value_name = "URL", value_delimiter = ',')]
    pub(crate) fallback_beacon_node_endpoints: Vec<Secret<Url>>,
    /// Rate-limited beacon nodes. They receive all submissions, but are only queried while no other beacon node is healthy
    #[arg(long, env = "PHALANX_SPARE_BEACON_NODE_ENDPOINTS", value_name = "URL", value_delimiter = ',')]
    pub(crate) spare_beacon_node_endpoints: Vec<Secret<Url>>,
    /// Timeout for beacon node requests [default: a node waits until the response is no longer useful; other commands wait 30s]
    #[arg(long, env = "PHALANX_BEACON_NODE_TIMEOUT", value_name = "TIME", value_parser = duration)]
    pub(crate) beacon_node_timeout: Option<Duration>,
    /// Timeout for beacon node submissions. For a block, the node resends after this time and keeps waiting until the duty's deadline
    /// [default: until the submission is no longer useful]
    #[arg(long, env = "PHALANX_BEACON_NODE_SUBMIT_TIMEOUT", value_name = "TIME", value_parser = duration)]
    pub(crate) beacon_node_submit_timeout: Option<Duration>,
    /// Headers to send with every beacon node request: name=value, or "name: value" as in curl
    #[arg(long, env = "PHALANX_BEACON_NODE_HEADERS", value_name = "HEADER", value_delimiter = ',')]
    pub(crate) beacon_node_headers: Vec<Secret<(String, String)>>,
}

impl BeaconNodes {
    /// Returns all configured beacon nodes for use by a CLI command. Such a command has no duty deadline, so requests get a long timeout
    /// unless `--beacon-node-timeout` is set.
    pub(crate) fn endpoints(&self) -> Endpoints {
        let others = self.fallback_beacon_node_endpoints.iter().chain(&self.spare_beacon_node_endpoints);
        let urls = self.beacon_node_endpoints.iter().chain(others);
        Endpoints {
            urls: Secret::all(urls.cloned().collect()),
            headers: Secret::all(self.beacon_node_headers.clone()),
            timeout: self.beacon_node_timeout.unwrap_or(Duration::from_secs(30)),
        }
    }
}

/// Where a node listens for validator clients.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Services")]
pub(crate) struct ValidatorApi {
    /// Listen address for the validator API
    #[arg(long, env = "PHALANX_VALIDATOR_API_ADDRESS", value_name = "IP:PORT", value_parser = listen_address, default_value = "127.0.0.1:3600")]
    validator_api_address: SocketAddr,
    /// Disable the validator API. The node then signs with its own keystores or a remote signer
    #[arg(long, env = "PHALANX_NO_VALIDATOR_API", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    no_validator_api: bool,
    /// TLS certificate for the validator API (PEM). If set, the API only accepts TLS
    #[arg(long, env = "PHALANX_VC_TLS_CERT_FILE", value_name = "FILE", requires = "vc_tls_key_file")]
    vc_tls_cert_file: Option<PathBuf>,
    /// Private key for the TLS certificate (PEM)
    #[arg(long, env = "PHALANX_VC_TLS_KEY_FILE", value_name = "FILE", requires = "vc_tls_cert_file")]
    vc_tls_key_file: Option<PathBuf>,
    /// CA certificates for authenticating validator API clients (PEM). If unset, any client can connect
    #[arg(long, env = "PHALANX_VC_TLS_CLIENT_CA_FILE", value_name = "FILE", requires = "vc_tls_cert_file")]
    vc_tls_client_ca_file: Option<PathBuf>,
}

impl ValidatorApi {
    pub(crate) fn address(&self) -> Option<SocketAddr> {
        if self.no_validator_api { None } else { Some(self.validator_api_address) }
    }

    pub(crate) fn tls(&self) -> Option<node::TlsFiles> {
        let (certificate, key) = self.vc_tls_cert_file.clone().zip(self.vc_tls_key_file.clone())?;
        Some(node::TlsFiles { certificate, key, client_authority: self.vc_tls_client_ca_file.clone() })
    }

    /// Returns the URL at which a command on the same machine can reach the node's validator API.
    pub(crate) fn url(&self) -> Option<Url> {
        let mut address = self.address()?;
        if address.ip().is_unspecified() {
            address.set_ip(if address.is_ipv4() {
                Ipv4Addr::LOCALHOST.into()
            } else {
                std::net::Ipv6Addr::LOCALHOST.into()
            });
        }
        format!("{}://{address}", if self.tls().is_some() { "https" } else { "http" }).parse().ok()
    }
}

/// The flag of a command whose result is the same with or without it. The module `json` does the rest.
#[derive(Debug, Args)]
pub(crate) struct JsonFlag {
    /// Print JSON
    #[arg(long)]
    json: bool,
}
