//! Findings that only apply to a cluster member: its cluster files, its slashing ledger and its sandbox.

use cluster::words::count;
use qbft::PeerIndex;

use super::network::Peers;
use super::running_node::RunningNode;
use super::signers::Signers;
use super::validators::Validators;
use crate::explanation::in_general;
use crate::findings::of_exposed_secrets;
use crate::forks::Gap;
use crate::readiness::Readiness;
use crate::status::{Finding, Level, Topic};

/// What `phalanx check` found out about the local node's files, signers and peers. Available only once the node has joined a cluster.
pub struct Member {
    /// This node's index in the cluster.
    pub me: PeerIndex,
    pub operators: usize,
    /// The number of operators needed for a signature.
    pub threshold: usize,
    pub validators: usize,
    /// The results of the checks that ask the beacon nodes about the cluster's validators. For example, one check finds out whether any
    /// validators are active although this node is not running.
    pub on_chain: Validators,
    /// One error message for each damaged file that does not prevent the node from starting.
    pub damaged_files: Vec<String>,
    /// One error message for each file that prevents the node from starting.
    pub blockers: Vec<String>,
    /// The files and directories with secrets that other users can read.
    pub exposed_secrets: Vec<String>,
    pub ledger: Ledger,
    /// Whether the node would run sandboxed with its current settings.
    pub confinement: Confinement,
    /// The keystores and remote signers that hold the node's key shares.
    pub signers: Signers,
    /// Why the node's execution client does not count as ready for the Gloas fork: it failed a requirement, or could not be tested. `None`
    /// if no problem was found.
    pub execution_gap: Option<Gap>,
    pub peers: Peers,
    /// The upload bandwidth in Mbit/s, if the operator specified it.
    pub uplink_mbit: Option<u32>,
    /// The node's own status and metrics, if it is running.
    pub running_node: Option<RunningNode>,
}

/// The state of the slashing protection database, and whether a node could start with it.
pub enum Ledger {
    /// The slashing protection database does not exist yet, and the node can create it when it first starts.
    ToBeCreated,
    /// The slashing protection database at this path opens successfully.
    Intact(String),
    /// A problem with the slashing protection database would keep the node from starting. Holds the error message.
    Refused(String),
}

/// Whether a node's network code is sandboxed, so that it cannot read the key shares.
#[derive(Clone, Debug)]
pub enum Confinement {
    /// The network code is sandboxed.
    Confined {
        /// Whether the node runs as root, in which case the sandbox offers no protection.
        is_as_root: bool,
    },
    /// The network code is not sandboxed.
    Open {
        why: String,
        /// True if the sandbox is off on purpose. Either the operator disabled it, or the node has turned it off until a key ceremony or a
        /// recovery of its key shares has finished.
        is_meant: bool,
    },
    /// A problem with the sandbox would keep the node from starting. Holds the error message that it would print.
    Refused(String),
}

impl Member {
    pub(super) fn findings(&self, is_network_known: bool) -> Vec<Finding> {
        let cluster = format!(
            "{}, {}; you are operator {}",
            count(self.validators, "validator"),
            count(self.operators, "operator"),
            self.me
        );

        let mut findings = vec![Finding::probed("cluster files", Level::Good, &cluster).in_brief(cluster)];
        findings.extend(self.blockers.iter().map(|why| Finding::probed("other files", Level::Wrong, why)));
        findings
            .extend(self.damaged_files.iter().map(|why| Finding::probed("other files", Level::Poor, why)));
        findings.iter_mut().for_each(|finding| finding.topic = Topic::Cluster);

        if let Some(Finding { level, cause, step, help, .. }) = of_exposed_secrets(&self.exposed_secrets) {
            findings.push(Finding {
                help,
                step,
                ..Finding::probed("permissions", level, cause).under(Topic::Keys)
            });
        }
        findings.push(self.ledger(is_network_known).under(Topic::SlashingDb));
        findings.push(self.confinement().under(Topic::Machine));
        findings
    }

    /// Returns the `phalanx check` result on redundancy. If this node has only one beacon node, it advises adding a second. Otherwise it
    /// states how many node failures the cluster tolerates, and how many beacon nodes this node has.
    pub(super) fn spares(&self, beacon_nodes: usize) -> Finding {
        const TITLE: &str = "spares";
        if beacon_nodes <= 1 {
            return Finding::probed(TITLE, Level::Good, "only one beacon node is configured").with_step(
                "add a second to --beacon-node-endpoints, so that this node keeps signing if one fails",
            );
        }

        let survival = survival(self.operators, self.threshold);
        Finding::probed(TITLE, Level::Good, format!("{survival}. This node has {beacon_nodes} beacon nodes"))
    }

    fn ledger(&self, is_network_known: bool) -> Finding {
        const TITLE: &str = "slashing ledger";
        for state in [Readiness::LedgerClosed, Readiness::SharesExpired] {
            if self.running_node.as_ref().is_some_and(|node| node.is(state)) {
                return Finding::probed(TITLE, Level::Wrong, in_general(state).text());
            }
        }

        let seen = match &self.ledger {
            Ledger::Refused(why) => return Finding::probed(TITLE, Level::Wrong, why),
            Ledger::ToBeCreated => {
                "will be created from the declared signing history at first start".to_owned()
            }
            Ledger::Intact(path) if is_network_known => {
                format!("{path} is intact and matches this cluster and network")
            }
            Ledger::Intact(path) => {
                format!(
                    "{path} is intact and matches this cluster; the network cannot be verified until a beacon node responds"
                )
            }
        };
        let is_new = matches!(self.ledger, Ledger::ToBeCreated);
        Finding::probed(TITLE, Level::Good, seen).in_brief(if is_new {
            "will be created at first start"
        } else {
            "intact"
        })
    }

    /// Reports whether the node's networking code is sandboxed.
    ///
    /// If the node is running, its reported sandbox status takes precedence over the test that `phalanx check` runs itself. A node that
    /// runs as a service may have a different system call filter than the `phalanx check` process.
    fn confinement(&self) -> Finding {
        let is_confined = self.running_node.as_ref().and_then(|node| node.status.node.is_confined);
        let (level, text) = match (is_confined, &self.confinement) {
            (Some(true) | None, Confinement::Confined { is_as_root: true }) => (
                Level::Poor,
                "networking code is sandboxed, but the sandbox offers no protection when running as root. Run the node as another user",
            ),
            (Some(true), _) => (Level::Good, "networking code is sandboxed and cannot read the key shares"),
            (_, Confinement::Open { why, is_meant: true }) => (Level::Good, why.as_str()),
            (_, Confinement::Open { why, is_meant: false }) => (Level::Poor, why.as_str()),
            (_, Confinement::Refused(why)) => (Level::Wrong, why.as_str()),
            (Some(false), Confinement::Confined { .. }) => (
                Level::Poor,
                "networking code is running unsandboxed, in the same process as the key shares. The startup log shows why. A systemd \
                 service must allow the Landlock and seccomp system calls",
            ),
            (None, Confinement::Confined { .. }) => (
                Level::Good,
                "this machine can sandbox the networking code so that it cannot read the key shares",
            ),
        };
        let is_off = is_confined != Some(true) && matches!(self.confinement, Confinement::Open { .. });
        Finding::probed("confinement", level, text).in_brief(if is_off {
            "sandbox off"
        } else {
            "sandbox on"
        })
    }
}

/// Returns a message that tells the operator how many failed nodes the cluster tolerates, and recommends a second beacon node.
///
/// A cluster node never signs based on its peers' data alone. So losing its only beacon node is as bad as going offline.
pub fn survival(nodes: usize, threshold: usize) -> String {
    format!(
        "{}. A node counts as offline if its only beacon node is down or out of sync. A second beacon node keeps it signing, so the \
         cluster tolerates more failures",
        crate::tolerance::tolerance(nodes, threshold)
    )
}

/// Returns the `phalanx check` result for an operator who keeps pre-signed voluntary exits (exit files) for the cluster's validators.
/// `lacking` is the number of pending or active validators that have no such file yet, excluding any that are exiting or slashed.
pub fn exit_files(lacking: usize) -> Finding {
    const TITLE: &str = "exit files";
    let finding = if lacking == 0 {
        let seen = "collected for every validator that has an index";
        Finding::probed(TITLE, Level::Good, seen).in_brief(seen)
    } else {
        Finding::probed(TITLE, Level::Poor, format!("not yet collected for {}", count(lacking, "validator")))
            .with_step("run `phalanx suggest exit-files` again")
    };
    finding.under(Topic::ExitFiles)
}
