//! The configuration of a running node.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use beacon::server::{HostCheck, TlsFiles};
use duty::beacon_nodes::{BeaconRules, Clients, Role};
use net::{PeerAddress, RelaySource};
use signer::RemoteSignerConfig;
use store::DataDirectory;
use store::cluster_files::MembershipConfig;
use telemetry::logging::Counters;
use url::Url;

/// The operator's configuration of a node. Error messages refer to the corresponding command-line flags.
///
/// Does not implement `Debug`, because beacon node URLs and headers may contain secrets.
#[derive(Clone)]
pub struct Config {
    pub data: DataDirectory,
    /// The file that holds the node's secp256k1 identity key.
    pub private_key_file: PathBuf,
    /// Beacon nodes, in order of preference.
    pub beacon_node_endpoints: Vec<Url>,
    /// Beacon nodes to use when the main ones fail. They are not trusted for the chain's constants and fork schedule.
    pub fallback_beacon_node_endpoints: Vec<Url>,
    /// Beacon nodes of last resort, for providers that limit the request rate. The node queries a spare only while too few of its main and
    /// fallback beacon nodes are healthy. Submissions always go to the spares too.
    ///
    /// Like fallbacks, spares are not trusted for the chain's constants and fork schedule.
    pub spare_beacon_node_endpoints: Vec<Url>,
    /// How many of this node's beacon nodes must agree on an attestation's source and target before it accepts them. The number is not
    /// lowered when some beacon nodes are down. `None` sets no minimum.
    pub beacon_node_quorum: Option<u8>,
    /// If true, the node accepts an attestation's source and target only if two different consensus clients and two different execution
    /// clients agree on them. Peers report their own beacon nodes' clients and checkpoints, and those count too.
    pub two_client_rule: bool,
    /// The consensus and execution client software of each beacon node as declared by the operator, in the order of
    /// [`Config::all_beacon_node_endpoints`]. May have fewer entries than there are endpoints.
    pub beacon_node_clients: Vec<Clients>,
    pub beacon_node_headers: Vec<(String, String)>,
    /// The timeout for a request to one beacon node. If `None`, the node waits until the response is no longer useful.
    pub beacon_node_timeout: Option<Duration>,
    /// The timeout for submitting anything other than a block to a beacon node. If `None`, the node waits until the submission is no longer
    /// useful.
    pub beacon_node_submit_timeout: Option<Duration>,
    /// The file of validator registrations that override those in the cluster lock.
    pub overrides_file: PathBuf,
    /// The directory of this node's keystores, if the node signs with its own key shares.
    pub validator_keys_dir: Option<PathBuf>,
    /// The passphrase of keystores that have no password file.
    pub validator_keys_passphrase: Option<custody::Passphrase>,
    pub remote_signers: Vec<RemoteSignerConfig>,
    /// The length in epochs of the doppelganger check. If the key shares were split from existing validator keys, the node watches on its
    /// first start for another client that still attests with the original keys. 0 disables the check.
    pub doppelganger_epochs: u64,
    /// The listen address of the validator API, or `None` to disable it.
    pub validator_api_address: Option<SocketAddr>,
    /// The TLS files for the validator API, or `None` for plain HTTP.
    pub validator_api_tls: Option<TlsFiles>,
    /// The path of the file that gives an external validator client its fee recipients, gas limits and builders. `None` means
    /// `vc-config/proposer-config.json` in the data directory.
    pub proposer_config_file: Option<PathBuf>,
    /// Set this if the node's validator client can only sign full blocks. To keep messages small, the cluster normally agrees on a blinded
    /// block even if it was built locally. While a node with this setting is connected, all nodes send locally built blocks in full.
    pub full_blocks: bool,
    pub monitoring_address: SocketAddr,
    /// Whether every HTTP request must name a local host. `None` leaves that to the listen address.
    pub local_hosts_only: Option<bool>,
    pub alerts: telemetry::alerts::Config,
    /// The TCP listen addresses for peers. If empty, the node only makes outgoing connections.
    pub p2p_tcp_addresses: Vec<SocketAddr>,
    /// The external addresses at which peers reach this node, if they differ from the listen addresses.
    pub p2p_external: Vec<String>,
    pub p2p_udp_addresses: Vec<SocketAddr>,
    /// Whether to request that the router forward the P2P port to this machine.
    pub p2p_port_mapping: bool,
    /// P2P relays for peers that cannot connect directly.
    pub p2p_relays: Vec<RelaySource>,
    /// Peer addresses that override those in the cluster lock.
    pub p2p_peers: Vec<PeerAddress>,
    /// Whether to accept blocks from builders. If `None`, the node follows its peers' setting.
    pub builder_api: Option<bool>,
    /// The weight of a builder's bid relative to the beacon node's own block, in percent, if the operator has chosen one.
    pub builder_boost_factor: Option<u64>,
    /// The builders from this operator's own settings, in addition to the cluster's builder list.
    pub own_builders: Vec<cluster::builders::Builder>,
    /// The minimum builder bid in Gwei, from Gloas onwards.
    pub builder_min_bid: u64,
    /// The block graffiti, in one of the forms that `graffiti.rs` reads.
    pub graffiti: Option<String>,
    /// The keymanager API of the validator client or remote signer. The node uploads to this API any of the node's keystores that are
    /// missing there. Before the cluster switches to new key shares, the node also uploads the new keystores.
    pub switch_keymanager: Option<SwitchKeyManager>,
    /// An execution node, used to check what blocks have paid. Its version is shown in the metrics.
    pub execution_node: Option<Url>,
    /// How many minutes of duty traces to keep for `phalanx replay`. A trace records every event that the node's duty logic processes. 0
    /// disables recording.
    pub record_minutes: u64,
    /// Which beacon node requests to send besides those that duties need, for example to fetch rewards. The choices are none, only those
    /// that need no historical beacon state, or all.
    pub optional_requests: OptionalRequests,
    /// The most that the node uploads while it makes post-quantum keys without a dealer, in Mbit/s.
    pub pq_upload_mbit: u32,
    pub nickname: String,
    /// The name that identifies this node's cluster when the operator manages nodes in several clusters with `phalanx fleet`. It is the
    /// name of the node's data directory. `None` for a standalone node.
    pub fleet_cluster: Option<String>,
    /// The names that this node uses for the cluster's nodes, in lock order. If empty, names are derived from the node keys.
    pub peer_names: Vec<String>,
    /// Whether the operator has confirmed that Charon ran in this data directory and has stopped. Charon keeps no slashing protection
    /// database, so a missing one is then expected and the node may create it. Ignored if Phalanx has already run here, because its
    /// database should then exist.
    pub is_after_charon: bool,
    /// Whether to skip the startup check that asks the peers if the ledger is an outdated copy. The operator sets this with
    /// `--trust-ledger`, to confirm that the database is up to date.
    ///
    /// Ignored if the data directory records that the database came from `phalanx restore`, or was created in a migration from Charon. Such
    /// a database may be missing signatures, so the check still runs.
    pub trusts_ledger: bool,
    /// Whether to run the network code in a sandboxed process, where the system supports it.
    pub confines: bool,
    /// Whether the node refuses to start if the sandbox is unavailable.
    pub requires_confinement: bool,
    /// Whether the caller has already verified the wallet signatures in the cluster lock, so that the node skips that check at startup. The
    /// caller does so when an execution node or a custom network is configured, because the check then needs those settings.
    pub wallets_verified: bool,
    /// Start even if the lock's hashes and signatures do not verify.
    pub no_verify: bool,
    pub version: String,
    /// The commit that this program was built from: 7 hex digits, or `unknown`.
    pub git_hash: String,
    /// Counts of logged warnings and errors, for the metrics.
    pub log_counters: Counters,
    /// One message for each unknown or invalid line in the operator's settings. Shown in the status.
    pub ignored_settings: Vec<String>,
}

/// Which optional requests the node may send to its beacon nodes. A request is optional if no duty needs it. Examples are requests for
/// rewards, for the waiting time in the deposit queue, and for whether a published message was included on chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionalRequests {
    /// Send only the beacon node requests that duties need. Skip optional ones, such as for rewards and inclusion checks.
    Off,
    /// Send optional requests, such as for rewards, unless they need a historical beacon state. Pause them for a while after a slow
    /// response.
    Recent,
    /// Also send those optional requests (ones that no duty needs) that require a historical beacon state, such as for old rewards.
    ///
    /// To protect duties, optional requests pause for 2 to 64 epochs if a request from slot N is answered only after slot N + 1.
    All,
}

/// The keymanager API of a validator client or a remote signer. The node imports keystores through it, including those of new key shares
/// before the cluster switches to them.
///
/// This type has no `Debug`, because the address may hold a password.
#[derive(Clone)]
pub struct SwitchKeyManager {
    pub address: Url,
    /// The file with the API's bearer token, if it requires one.
    pub token_file: Option<PathBuf>,
}

impl Config {
    /// Whether the node looks for a second signer after two epochs without an attestation.
    pub(crate) fn checks_gaps(&self) -> bool {
        self.doppelganger_epochs > 0
    }

    /// Returns true if the node accepts blocks from builders. This is the operator's `builder_api` setting or, if that is unset, the
    /// majority choice of the cluster's operators as last saved on disk.
    pub fn takes_builders(&self) -> bool {
        self.builder_api.unwrap_or_else(|| store::builders::read_learned_setting(&self.data))
    }

    pub(crate) fn proposer_config_path(&self) -> PathBuf {
        self.proposer_config_file.clone().unwrap_or_else(|| self.data.path(store::names::PROPOSER_CONFIG))
    }

    /// Whether this node depends on an external validator client for signing. True if it serves the validator API, and has neither a
    /// keystore directory nor a remote signer to sign with itself.
    pub(crate) fn relies_on_validator_client(&self) -> bool {
        self.validator_api_address.is_some()
            && self.validator_keys_dir.is_none()
            && self.remote_signers.is_empty()
    }

    pub(crate) fn monitoring_host_check(&self) -> HostCheck {
        self.host_check(self.monitoring_address)
    }

    pub(crate) fn validator_api_host_check(&self) -> HostCheck {
        self.validator_api_address.map(|address| self.host_check(address)).unwrap_or_default()
    }

    /// An operator who has opened an address to other machines may reach it by any name.
    fn host_check(&self, address: SocketAddr) -> HostCheck {
        let is_loopback = address.ip().to_canonical().is_loopback();
        if self.local_hosts_only.unwrap_or(is_loopback) { HostCheck::AllClients } else { HostCheck::Browsers }
    }

    /// Returns all beacon node URLs: the main ones, then the fallbacks, then the spares. Spares are rate-limited, and used only when no
    /// other beacon node is healthy.
    pub fn all_beacon_node_endpoints(&self) -> Vec<Url> {
        self.beacon_nodes_by_role().into_iter().flat_map(|(_, urls)| urls).cloned().collect()
    }

    /// Returns the rules by which this node chooses an attestation's source and target from its beacon nodes' responses:
    ///
    /// - The role of each beacon node: main, fallback or spare. Fallbacks and spares normally have a say only if no main beacon node is
    ///   usable.
    /// - How many beacon nodes must agree.
    /// - Whether two different client implementations must agree.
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

    pub fn replaced_paths(&self) -> store::lock_rotation::NodePaths {
        store::lock_rotation::NodePaths::new(&self.data, self.validator_keys_dir.as_deref())
    }

    /// Returns the settings needed to load the cluster lock and the node's identity key.
    pub fn membership(&self) -> MembershipConfig {
        MembershipConfig {
            private_key_file: self.private_key_file.clone(),
            data: self.data.clone(),
            wallets_verified: self.wallets_verified,
            no_verify: self.no_verify,
        }
    }
}
