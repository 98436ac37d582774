//! Examines everything that a node needs, before it starts or while it runs.

mod blocks;
mod builders;
mod chain_views;
mod cluster_beacon_nodes;
mod disk;
mod gloas;
mod ledger;
mod network;
mod running;
mod signers;
mod survival;
mod upstream;
mod verdict;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use cluster::words::count;
use diagnosis::Readiness;
use diagnosis::gloas::{ForkReadiness, Gap, Grade};
use net::PeerAddress;
use signer::RemoteSignerConfig;
use store::cluster_files::{Membership, MembershipConfig};
use url::Url;

use self::running::RunningNode;
pub use self::survival::survival;

/// The part of a node's configuration that is examined.
///
/// It has no `Debug`, because addresses and headers of beacon nodes may contain secrets.
pub struct Config {
    /// The lock, the key and the slashing ledger.
    pub files: MembershipConfig,
    /// The changed fee recipients.
    pub overrides_file: PathBuf,
    /// Beacon nodes, in order of preference.
    pub beacon_node_endpoints: Vec<Url>,
    /// Beacon nodes for when those fail. They are not believed about the chain's constants and forks.
    pub fallback_beacon_node_endpoints: Vec<Url>,
    /// Beacon nodes with a rate limit.
    pub spare_beacon_node_endpoints: Vec<Url>,
    /// Headers for beacon nodes.
    pub beacon_node_headers: Vec<(String, String)>,
    /// Longest wait for one beacon node's answer.
    pub beacon_node_timeout: Duration,
    /// The directory of this node's keystores, if the node signs with its own key shares.
    pub validator_keys_dir: Option<PathBuf>,
    /// The passphrase of keystores that have no password file.
    pub validator_keys_passphrase: Option<custody::Passphrase>,
    /// Remote signers that have this node's key shares, or a part of them.
    pub remote_signers: Vec<RemoteSignerConfig>,
    /// The address of metrics and health.
    pub monitoring_address: SocketAddr,
    /// The addresses to listen on for peers; empty: outgoing connections only.
    pub p2p_tcp_addresses: Vec<SocketAddr>,
    /// The addresses to listen on for peers over QUIC.
    pub p2p_udp_addresses: Vec<SocketAddr>,
    /// Addresses of peers that replace those in the lock.
    pub p2p_peers: Vec<PeerAddress>,
    /// Whether to accept blocks from builders.
    pub builder_api: bool,
    /// The builders that this operator's settings name, beside the cluster's list.
    pub own_builders: Vec<cluster::builders::Builder>,
    /// The JSON-RPC server through which the node checks the promises of builders.
    pub execution_node: Option<Url>,
    /// What this node calls all nodes, in the lock's order; empty: names that follow from their keys.
    pub peer_names: Vec<String>,
    /// Whether a start with these settings would be confined.
    pub confinement: Confinement,
    /// This machine's uplink in Mbit/s. Nodes have no protocol to measure it.
    pub uplink_mbit: Option<u32>,
}

/// Whether a node's network code is kept from its key shares.
#[derive(Clone, Debug)]
pub enum Confinement {
    /// It is.
    Confined {
        /// Whether the node runs as root, for which the guarantee does not hold.
        is_as_root: bool,
    },
    /// It is not.
    Open {
        /// The reason.
        why: String,
        /// Whether that is the operator's choice, or ends by itself.
        is_meant: bool,
    },
    /// The node would refuse to start, with this message.
    Refused(String),
}

/// What was found out about one thing.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Finding {
    /// What was examined.
    pub subject: String,
    /// How it is.
    pub verdict: Verdict,
    /// What was seen, and if it is not good, what to do.
    pub text: String,
    /// Whether it shows a condition for Gloas to be unmet or unknown.
    #[serde(skip)]
    pub gloas_gap: Option<Grade>,
}

/// How something is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// As it should be.
    Good,
    /// The node works with it, but may miss duties.
    Poor,
    /// The node is starting, and does not work yet. JSON has no word for that, and scripts must not take it for a node that works.
    #[serde(rename = "wrong")]
    Starting,
    /// The node does not work with it.
    Wrong,
}

impl Finding {
    fn new(subject: impl Into<String>, verdict: Verdict, text: impl Into<String>) -> Finding {
        Finding { subject: subject.into(), verdict, text: text.into(), gloas_gap: None }
    }

    fn good(subject: impl Into<String>, text: impl Into<String>) -> Finding {
        Finding::new(subject, Verdict::Good, text)
    }

    /// A party that is not known to be ready for Gloas is never good.
    fn with_gap(self, gap: Option<Gap>) -> Finding {
        let Some(gap) = gap else { return self };
        let text = format!("{}. {}", self.text, gap.text());
        Finding { verdict: self.verdict.max(Verdict::Poor), text, gloas_gap: Some(gap.grade()), ..self }
    }

    fn of_gloas(grade: Grade, text: impl Into<String>) -> Finding {
        Finding { gloas_gap: Some(grade), ..Finding::new("Gloas", Verdict::Poor, text) }
    }

    /// A party that fails its examination has not been tested for Gloas.
    fn leaving_gloas_untested(self) -> Finding {
        Finding { gloas_gap: Some(Grade::Unknown), ..self }
    }

    fn of<T>(
        subject: &str,
        result: Result<T, impl std::fmt::Display>,
        text: impl FnOnce(T) -> String,
    ) -> Finding {
        match result {
            Ok(value) => Finding::good(subject, text(value)),
            Err(error) => Finding::new(subject, Verdict::Wrong, error.to_string()),
        }
    }
}

/// Examines the machine, the beacon nodes and builders, the node's files, what signs, the peers, and whether blocks will be in time.
pub async fn check(config: &Config) -> Vec<Finding> {
    let membership = match Membership::load(&config.files) {
        Ok(membership) => membership,
        Err(error) => return without_cluster(config, Verdict::Wrong, error.to_string()).await,
    };
    if config.files.data.node_state().has_left(membership.lock.lock_hash) {
        return vec![Finding::new("cluster files", Verdict::Wrong, store::HAS_LEFT)];
    }
    let node = RunningNode::ask(config, &membership).await;
    let node = node.as_ref();
    let mut findings = vec![clock(node)];
    findings.extend(disk::check(config.files.data.ledger()));
    let lock = &membership.lock;
    let me = membership.me;
    let validators = lock.validators.len();
    let operators = lock.definition.operators.len();
    let text = format!(
        "{}, {}; this is operator {me}",
        count(validators, "validator"),
        count(operators, "operator")
    );
    findings.push(Finding::good("cluster files", text));
    let damaged = store::damage::find_damaged_files(&config.files.data, &config.overrides_file);
    findings.extend(damaged.into_iter().map(|text| Finding::new("other files", Verdict::Poor, text)));
    let (spec, clients, upstream) = upstream::check(config, Some(lock.definition.fork_version)).await;
    findings.push(ledger::check(config, lock, spec.as_ref(), node));
    findings.push(confinement(config, node));
    findings.extend(network::proxy());
    findings.extend(upstream);
    findings.push(survival::check(config, &lock.definition));
    findings.extend(
        node.iter().flat_map(|node| &node.status.beacon_nodes).flat_map(cluster_beacon_nodes::findings),
    );
    findings.extend(builders::check(config, &clients, spec.as_ref(), node).await);
    findings.extend(gloas::check(config, spec.as_ref(), node).await);
    findings.extend(signers::check(config, &membership, spec.as_ref()).await);
    let of_node = node.map_or(ForkReadiness::Ready, |node| node.status.verdict.gloas);
    findings.push(gloas::summary(spec.as_ref(), &findings, of_node));

    // Such a node has opened no port and met no peer yet.
    if node.is_some_and(|node| node.is(Readiness::SharesPending))
        && let Some(title) = crate::monitoring::fetch_title(config.monitoring_address).await
    {
        findings.push(Finding::new("verdict", Verdict::Starting, title));
        return findings;
    }
    if node.is_some_and(|node| node.is(Readiness::BeaconNodeDown) && node.status.peers.is_empty()) {
        let text = "the node still waits for a beacon node, so its port and its peers cannot be checked yet";
        findings.push(Finding::new("verdict", Verdict::Starting, text));
        return findings;
    }
    findings.push(network::port(config, node));
    let (peers, round_trip) = network::peers(config, &membership, node).await;
    findings.extend(peers);
    let lines = blocks::Lines { nodes: operators, round_trip, uplink_mbit: config.uplink_mbit };
    findings.push(blocks::check(lines, spec.as_ref(), node));
    findings.extend(node.iter().flat_map(|node| verdict::findings(&node.status.verdict)));
    findings
}

/// Examines a machine whose node has not joined a cluster yet.
pub async fn check_before_joining(config: &Config) -> Vec<Finding> {
    let text = format!(
        "there is no {} yet: `phalanx up` makes it. If this node has a cluster, name its --data-dir or --lock-file",
        config.files.data.lock().display()
    );
    without_cluster(config, Verdict::Poor, text).await
}

async fn without_cluster(config: &Config, verdict: Verdict, why: String) -> Vec<Finding> {
    let mut findings = vec![clock(None)];
    findings.extend(disk::check_nearest(config.files.data.ledger()));
    findings.push(Finding::new("cluster files", verdict, why));
    findings.extend(network::proxy());
    let (spec, _, upstream) = upstream::check(config, None).await;
    findings.extend(upstream);
    findings.extend(builders::check(config, &[], None, None).await);
    findings.push(gloas::summary(spec.as_ref(), &findings, ForkReadiness::Untested));
    findings.push(network::port(config, None));
    findings
}

/// The running node has the last word, since a service may have another filter of system calls than this command.
fn confinement(config: &Config, node: Option<&RunningNode>) -> Finding {
    let (verdict, text) = match (node.and_then(RunningNode::is_confined), &config.confinement) {
        (Some(true) | None, Confinement::Confined { is_as_root: true }) => (
            Verdict::Poor,
            "the network code is confined, but as root that guarantees nothing. Run the node as another user",
        ),
        (Some(true), _) => (Verdict::Good, "the network code cannot read the key shares"),
        (_, Confinement::Open { why, is_meant: true }) => (Verdict::Good, why.as_str()),
        (_, Confinement::Open { why, is_meant: false }) => (Verdict::Poor, why.as_str()),
        (_, Confinement::Refused(why)) => (Verdict::Wrong, why.as_str()),
        (Some(false), Confinement::Confined { .. }) => (
            Verdict::Poor,
            "the network code runs in one process with the key shares, and the start of the node's log says why. A service of \
             systemd has to allow the system calls of Landlock and seccomp",
        ),
        (None, Confinement::Confined { .. }) => {
            (Verdict::Good, "this machine can keep the network code from the key shares")
        }
    };
    Finding::new("confinement", verdict, text)
}

/// Whether the system says that its clock is synchronised, and no peers contradict it.
fn clock(node: Option<&RunningNode>) -> Finding {
    if node.is_some_and(|node| node.is(Readiness::ClockWrong)) {
        return Finding::new("clock", Verdict::Wrong, Readiness::ClockWrong.text());
    }
    let output = std::process::Command::new("timedatectl")
        .args(["show", "--property=NTPSynchronized", "--value"])
        .output();
    let said = output.ok().filter(|output| output.status.success());
    match said.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned()).as_deref() {
        Some("yes") => Finding::good("clock", "synchronised"),
        Some("no") => Finding::new(
            "clock",
            Verdict::Wrong,
            "not synchronised: switch time synchronisation on (`timedatectl set-ntp true`)",
        ),
        _ => Finding::new(
            "clock",
            Verdict::Poor,
            "the system does not tell whether its clock is synchronised: make sure that it is",
        ),
    }
}
