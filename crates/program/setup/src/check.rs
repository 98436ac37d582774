//! Probes everything that a node depends on, before it starts or while it runs. [`diagnosis::probes`] assesses the results.

mod beacon_nodes;
mod builders;
mod machine;
mod network;
mod signers;
mod validators;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use cluster::Lock;
use diagnosis::probes::member::{Confinement, Ledger, Member};
use diagnosis::probes::running_node::RunningNode;
use diagnosis::probes::validators::Validators;
use diagnosis::probes::{Cluster, Probes, unusable_files};
use diagnosis::status::Finding;
use eth::Spec;
use net::{PeerAddress, peers};
use signer::RemoteSignerConfig;
use store::clock::unix_now;
use store::cluster_files::{Membership, MembershipConfig};
use store::permissions::SecretFiles;
use url::Url;

use crate::fork_readiness::test_execution_client;
use crate::monitoring::{self, fetch_status, fetch_title};

/// The part of a node's configuration that `phalanx check` examines.
///
/// It does not implement `Debug`, because beacon node URLs and headers may contain secrets.
pub struct Config {
    /// The locations of the cluster lock, the node key and the slashing ledger.
    pub files: MembershipConfig,
    /// The file of fee recipient overrides.
    pub overrides_file: PathBuf,
    /// Beacon nodes, in order of preference.
    pub beacon_node_endpoints: Vec<Url>,
    /// Beacon nodes to use when the primary ones fail. A running node takes the chain's constants and fork schedule from the primary ones,
    /// never from these.
    pub fallback_beacon_node_endpoints: Vec<Url>,
    /// Rate-limited beacon nodes, used only when no other one is healthy.
    pub spare_beacon_node_endpoints: Vec<Url>,
    pub beacon_node_headers: Vec<(String, String)>,
    pub beacon_node_timeout: Duration,
    /// The directory of this node's keystores, if the node signs with its own key shares.
    pub validator_keys_dir: Option<PathBuf>,
    /// The passphrase of keystores that have no password file.
    pub validator_keys_passphrase: Option<custody::Passphrase>,
    pub remote_signers: Vec<RemoteSignerConfig>,
    /// The length of a doppelganger check in epochs, or zero for no check.
    pub doppelganger_epochs: u64,
    pub monitoring_address: SocketAddr,
    /// The addresses to listen on for peers. If empty, the node only makes outgoing connections.
    pub p2p_tcp_addresses: Vec<SocketAddr>,
    pub p2p_udp_addresses: Vec<SocketAddr>,
    /// Peer addresses that override those in the lock.
    pub p2p_peers: Vec<PeerAddress>,
    pub builder_api: bool,
    /// The builders that this operator has configured, in addition to the cluster's builder list.
    pub own_builders: Vec<cluster::builders::Builder>,
    /// The execution client's JSON-RPC endpoint, which the node uses to check the payments that builders promise.
    pub execution_node: Option<Url>,
    /// Local names for all nodes, in the lock's order. If empty, the names are derived from the nodes' keys.
    pub peer_names: Vec<String>,
    /// Whether the node would be sandboxed if it started with these settings.
    pub confinement: Confinement,
    /// This machine's upload bandwidth in Mbit/s, if the operator specified it. The check cannot measure it.
    pub uplink_mbit: Option<u32>,
}

/// Checks the machine, the beacon nodes and builders, the node's files, the signers, the peers, and whether blocks will be on time.
pub async fn check(config: &Config) -> Vec<Finding> {
    match Membership::load(&config.files) {
        Ok(membership) if config.files.data.node_state().has_left(membership.lock.lock_hash) => {
            vec![unusable_files(&store::has_left().to_string())]
        }
        Ok(membership) => probe_member(config, &membership).await.findings(),
        Err(error) => probe_without_cluster(config, Cluster::Unusable(error.to_string())).await.findings(),
    }
}

/// Examines a machine whose node has not joined a cluster yet.
pub async fn check_before_joining(config: &Config) -> Vec<Finding> {
    let lock = config.files.data.lock().display().to_string();
    probe_without_cluster(config, Cluster::NotJoined(lock)).await.findings()
}

async fn probe_without_cluster(config: &Config, cluster: Cluster) -> Probes {
    let machine = machine::probe_before_joining(config.files.data.ledger());
    let (beacon_nodes, _) = beacon_nodes::probe(config, None).await;
    let builders = builders::probe(config, None, &[], None).await;
    Probes { now: unix_now(), machine, beacon_nodes, builders, port: network::port(config, false), cluster }
}

async fn probe_member(config: &Config, membership: &Membership) -> Probes {
    let Membership { lock, me, .. } = membership;
    let data = &config.files.data;
    let running_node = query_running_node(config, membership).await;
    let machine = machine::probe(data.ledger());
    let port = network::port(config, running_node.is_some());

    let (beacon_nodes, clients) = beacon_nodes::probe(config, Some(lock.definition.fork_version)).await;
    let spec = beacon_nodes.spec.as_ref();
    let builders = builders::probe(config, Some(&lock.definition), &clients, spec).await;
    let execution_gap = match spec {
        Some(spec) => {
            let list = store::builders::read(data, &lock.definition);
            test_execution_client(config.execution_node.as_ref(), &list, spec).await
        }
        None => None,
    };
    let on_chain = match spec {
        Some(spec) => validators::probe(config, lock, &clients, spec, running_node.is_some()).await,
        None => Validators::default(),
    };

    let peers = if running_node.as_ref().is_some_and(|node| node.wait().is_some()) {
        Ok(Vec::new())
    } else {
        network::peers(config, membership, running_node.as_ref()).await
    };
    let operators = lock.definition.operators.len();
    let secrets = SecretFiles::find(
        data,
        &config.files.private_key_file,
        config.validator_keys_dir.as_deref(),
        config.validator_keys_passphrase.as_ref(),
    );
    let member = Member {
        me: *me,
        operators,
        threshold: usize::try_from(lock.definition.threshold).unwrap_or(operators),
        validators: lock.validators.len(),
        on_chain,
        blockers: store::damage::find_blockers(data),
        damaged_files: store::damage::find_damaged_files(data, &config.overrides_file),
        exposed_secrets: secrets.exposed(),
        ledger: try_ledger(config, lock, spec),
        confinement: config.confinement.clone(),
        signers: signers::probe(config, membership, spec).await,
        execution_gap,
        peers,
        uplink_mbit: config.uplink_mbit,
        running_node,
    };
    Probes {
        now: unix_now(),
        machine,
        beacon_nodes,
        builders,
        port,
        cluster: Cluster::Joined(Box::new(member)),
    }
}

/// Fetches the running node's status. Returns `None` if nothing responds at the monitoring address, or if another node does.
async fn query_running_node(config: &Config, membership: &Membership) -> Option<RunningNode> {
    let address = config.monitoring_address;
    let names = peers::names(&membership.lock.operators().ok()?, &config.peer_names);
    let own_name = names.get(usize::from(membership.me.0))?;

    match fetch_status::<diagnosis::NodeStatus>(address).await {
        Ok(status) if status.node.name == *own_name => Some(RunningNode { status, starting_title: None }),
        Err(monitoring::Error::Waiting { .. }) if monitoring::is_called(address, own_name).await => {
            Some(RunningNode::waiting(fetch_title(address).await))
        }
        _ => None,
    }
}

fn try_ledger(config: &Config, lock: &Lock, spec: Option<&Spec>) -> Ledger {
    let network = spec.map(|spec| spec.genesis.genesis_validators_root);
    if let Err(error) = store::ledger_setup::try_ledger(&config.files.data, lock, network) {
        return Ledger::Refused(error.to_string());
    }

    let path = config.files.data.ledger();
    if path.exists() { Ledger::Intact(path.display().to_string()) } else { Ledger::ToBeCreated }
}
