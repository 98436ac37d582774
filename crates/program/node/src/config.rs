//! The configuration of a running node.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use beacon::server::TlsFiles;
use duty::beacon_nodes::{BeaconRules, Clients, Role};
use net::{PeerAddress, RelaySource};
use signer::RemoteSignerConfig;
use store::DataDirectory;
use store::cluster_files::MembershipConfig;
use telemetry::logging::Counters;
use url::Url;

/// What an operator configures. Error messages name the flags of the command line.
///
/// It has no `Debug`, because addresses and headers of beacon nodes may contain secrets.
#[derive(Clone)]
pub struct Config {
    /// The node's directory, with the cluster lock and the slashing ledger.
    pub data: DataDirectory,
    /// The node's secp256k1 key.
    pub private_key_file: PathBuf,
    /// Beacon nodes, in order of preference.
    pub beacon_node_endpoints: Vec<Url>,
    /// Beacon nodes for when those fail. They are not believed about the chain's constants and forks.
    pub fallback_beacon_node_endpoints: Vec<Url>,
    /// Beacon nodes with a rate limit, for when no other one is healthy. They are believed no more than fallbacks.
    pub spare_beacon_node_endpoints: Vec<Url>,
    /// How many beacon nodes must have an attestation's source and target, also while others are down.
    pub beacon_node_quorum: Option<u8>,
    /// Whether two different consensus clients and two different execution clients must have them, here or at peers.
    pub two_client_rule: bool,
    /// The clients that the operator has named, in the order of [`Config::all_beacon_node_endpoints`]. The list may be shorter.
    pub beacon_node_clients: Vec<Clients>,
    /// Headers for beacon nodes.
    pub beacon_node_headers: Vec<(String, String)>,
    /// Longest wait for one beacon node's answer. Without one, the node waits until the answer is useless.
    pub beacon_node_timeout: Option<Duration>,
    /// The same for a submission other than a block.
    pub beacon_node_submit_timeout: Option<Duration>,
    /// The file with registrations that replace those in the lock.
    pub overrides_file: PathBuf,
    /// The directory of this node's keystores, if the node signs with its own key shares.
    pub validator_keys_dir: Option<PathBuf>,
    /// The passphrase of keystores that have no password file.
    pub validator_keys_passphrase: Option<custody::Passphrase>,
    /// Remote signers that have this node's key shares, or a part of them.
    pub remote_signers: Vec<RemoteSignerConfig>,
    /// For how many epochs the node watches, at its first start, whether another client attests with keys that were split; 0:
    /// not at all.
    pub doppelganger_epochs: u64,
    /// The address of the validator API; `None`: it does not listen.
    pub validator_api_address: Option<SocketAddr>,
    /// The TLS files of the validator API; `None`: plain HTTP.
    pub validator_api_tls: Option<TlsFiles>,
    /// The validator client's proposer config, if it is not at the default path.
    pub proposer_config_file: Option<PathBuf>,
    /// Whether the validator client signs only full blocks, so that no node of the cluster may blind its own.
    pub full_blocks: bool,
    /// The address of metrics and health.
    pub monitoring_address: SocketAddr,
    /// Who is told of trouble.
    pub alerts: telemetry::alerts::Config,
    /// The addresses to listen on for peers; empty: outgoing connections only.
    pub p2p_tcp_addresses: Vec<SocketAddr>,
    /// The addresses under which peers reach this node, where they differ.
    pub p2p_external: Vec<String>,
    /// The addresses to listen on for peers over QUIC.
    pub p2p_udp_addresses: Vec<SocketAddr>,
    /// Whether to ask the router to pass the port for peers on to this machine.
    pub p2p_port_mapping: bool,
    /// P2P relays through which peers meet that cannot connect directly.
    pub p2p_relays: Vec<RelaySource>,
    /// Addresses of peers that replace those in the lock.
    pub p2p_peers: Vec<PeerAddress>,
    /// Whether to accept blocks from builders. Without a setting, the node follows its peers.
    pub builder_api: Option<bool>,
    /// The weight of a builder's bid relative to the beacon node's own block, in percent, if the operator has chosen one.
    pub builder_boost_factor: Option<u64>,
    /// The builders that this operator's settings name, beside the cluster's list.
    pub own_builders: Vec<cluster::builders::Builder>,
    /// The least that a builder's bid has to pay from Gloas on, Gwei.
    pub builder_min_bid: u64,
    /// The graffiti of blocks: one for all validators, or one for each in the lock's order, comma separated.
    pub graffiti: Option<String>,
    /// What gets the keystores that it lacks, and those of a change before the switch.
    pub switch_keymanager: Option<SwitchKeyManager>,
    /// An execution node, which tells what blocks have paid. Its version is shown in the metrics.
    pub execution_node: Option<Url>,
    /// How many minutes of inputs are recorded; 0: none.
    pub record_minutes: u64,
    /// What the beacon nodes are asked beside the duties.
    pub optional_requests: OptionalRequests,
    /// This node's name among its peers.
    pub nickname: String,
    /// The name of the node's directory, if that is in a fleet.
    pub fleet_cluster: Option<String>,
    /// What this node calls all nodes, in the lock's order; empty: names that follow from their keys.
    pub peer_names: Vec<String>,
    /// Whether a ledger may begin because Charon ran in the directory until now.
    pub is_after_charon: bool,
    /// Whether the operator confirms that the ledger is the latest one.
    pub trusts_ledger: bool,
    /// Whether the network code runs in a confined process where that is possible.
    pub confines: bool,
    /// Whether the node refuses to start where that is not possible.
    pub requires_confinement: bool,
    /// Whether the wallets' signatures in the lock were verified already, with an execution node or for a custom
    /// network.
    pub wallets_verified: bool,
    /// Start even if the lock's hashes and signatures do not verify.
    pub no_verify: bool,
    /// The version that peers and dashboards see.
    pub version: String,
    /// The commit that this program was built from: 7 hex digits, or `unknown`.
    pub git_hash: String,
    /// Counts of logged warnings and errors, for the metrics.
    pub log_counters: Counters,
    /// Why lines of the operator's settings are unknown or invalid. The status shows that.
    pub ignored_settings: Vec<String>,
}

/// How much a node asks its beacon nodes of what no duty needs: earnings, the chain's queues, and what blocks include.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionalRequests {
    /// Nothing.
    Off,
    /// What needs no old state, while the answers are quick.
    Recent,
    /// Also what needs an old state, and also if an answer takes a slot.
    All,
}

/// The keymanager API of a validator client or a remote signer. It has no `Debug`, because the address may hold a password.
#[derive(Clone)]
pub struct SwitchKeyManager {
    /// Its address.
    pub address: Url,
    /// The file with its bearer token, if it asks for one.
    pub token_file: Option<PathBuf>,
}

impl Config {
    /// Whether the node accepts blocks from builders, by its setting or else by what it has stored of its peers' settings.
    pub fn takes_builders(&self) -> bool {
        self.builder_api.unwrap_or_else(|| store::builders::read_learned_setting(&self.data))
    }

    /// The path of the validator client's proposer config.
    pub(crate) fn proposer_config_path(&self) -> PathBuf {
        self.proposer_config_file.clone().unwrap_or_else(|| self.data.path(store::names::PROPOSER_CONFIG))
    }

    /// Whether only an external validator client can sign for this node.
    pub(crate) fn relies_on_validator_client(&self) -> bool {
        self.validator_api_address.is_some()
            && self.validator_keys_dir.is_none()
            && self.remote_signers.is_empty()
    }

    /// The main beacon nodes, then the fallbacks, then the spares.
    pub fn all_beacon_node_endpoints(&self) -> Vec<Url> {
        self.beacon_nodes_by_role().into_iter().flat_map(|(_, urls)| urls).cloned().collect()
    }

    /// The roles of these beacon nodes, and what the operator demands of them.
    pub fn beacon_rules(&self) -> BeaconRules {
        let roles = self.beacon_nodes_by_role().into_iter().flat_map(|(role, urls)| vec![role; urls.len()]);
        BeaconRules {
            roles: roles.collect(),
            quorum: self.beacon_node_quorum,
            two_clients: self.two_client_rule,
        }
    }

    fn beacon_nodes_by_role(&self) -> [(Role, &[Url]); 3] {
        [
            (Role::Main, &self.beacon_node_endpoints),
            (Role::Fallback, &self.fallback_beacon_node_endpoints),
            (Role::Spare, &self.spare_beacon_node_endpoints),
        ]
    }

    /// The files that a change of the cluster replaces.
    pub fn replaced_paths(&self) -> store::lock_rotation::NodePaths {
        store::lock_rotation::NodePaths::new(&self.data, self.validator_keys_dir.as_deref())
    }

    /// What is needed to read the lock and the key.
    pub fn membership(&self) -> MembershipConfig {
        MembershipConfig {
            private_key_file: self.private_key_file.clone(),
            data: self.data.clone(),
            wallets_verified: self.wallets_verified,
            no_verify: self.no_verify,
        }
    }
}
