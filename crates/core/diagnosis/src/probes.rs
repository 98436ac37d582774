//! Holds the raw results of the tests (probes) that `phalanx check` runs, and turns them into messages for the operator (`Finding`s). The
//! `setup` crate runs the tests.
//!
//! Unlike a running node's diagnosis, these messages also cover what is healthy. In each `Finding`, the `title` field names what was
//! tested, and the `help` field holds the full text.

pub mod beacon_nodes;
mod blocks;
pub mod builders;
pub mod chain_views;
mod finding;
mod forks;
pub mod machine;
pub mod member;
pub mod network;
pub mod running_node;
pub mod signers;
#[cfg(test)]
mod tests;
pub mod validators;

use std::collections::BTreeSet;

use eth::{Slot, Spec};

use self::beacon_nodes::BeaconNodes;
use self::builders::Builders;
use self::machine::Machine;
use self::member::Member;
use self::network::Port;
use self::running_node::RunningNode;
use crate::status::{Finding, Level, Topic};
use crate::words::sentence;

pub struct Probes {
    /// When the probes ran, in Unix seconds.
    pub now: u64,
    /// The probe results for the host machine: clock synchronisation, the disk that holds the slashing protection database, and any proxy
    /// set in the environment.
    pub machine: Machine,
    pub beacon_nodes: BeaconNodes,
    pub builders: Builders,
    /// The result of testing whether this node can bind its P2P port on the local machine.
    pub port: Port,
    /// Whether the node has joined a cluster. If it has, this also holds the results of checking its cluster files, slashing protection
    /// database, signers and peers.
    pub cluster: Cluster,
}

/// The node's cluster membership, according to the files in its data directory.
pub enum Cluster {
    /// The node has not joined a cluster yet. Holds the path where its cluster lock is expected.
    NotJoined(String),
    /// The cluster files cannot be used. Holds the reason.
    Unusable(String),
    Joined(Box<Member>),
}

impl Probes {
    /// Returns the results for `phalanx check` to show: one for each thing that was tested, such as the clock or a beacon node, whether it
    /// passed or not.
    pub fn findings(&self) -> Vec<Finding> {
        let mut findings = match &self.cluster {
            Cluster::Joined(member) => self.of_member(member),
            Cluster::Unusable(why) => self.without_cluster(unusable_files(why)),
            Cluster::NotJoined(lock) => {
                let step = "run `phalanx up` to create it. If this node is already in a cluster, pass its --data-dir or --lock-file";
                let files =
                    Finding::probed("cluster files", Level::Poor, format!("{lock} does not exist yet"));
                self.without_cluster(files.with_step(step))
            }
        };
        mark_fork_duplicates(&mut findings);
        findings
    }

    fn without_cluster(&self, files: Finding) -> Vec<Finding> {
        let mut findings = Vec::from_iter(under(Topic::Machine, self.machine.findings(None)));
        findings.push(files.under(Topic::Cluster));
        findings.extend(under(Topic::BeaconNodes, self.beacon_nodes.findings(self.now, None)));
        findings
            .extend(under(Topic::Builders, self.builders.findings(self.beacon_nodes.spec.as_ref(), None)));
        findings.push(forks::summary(self, None).under(Topic::Forks));
        findings.push(self.port.finding(None).under(Topic::Peers));
        findings
    }

    fn of_member(&self, member: &Member) -> Vec<Finding> {
        let node = member.running_node.as_ref();
        let spec = self.beacon_nodes.spec.as_ref();

        let mut findings = Vec::from_iter(under(Topic::Machine, self.machine.findings(node)));
        findings.extend(member.findings(spec.is_some()));
        findings.extend(member.on_chain.findings());
        findings.extend(under(Topic::BeaconNodes, self.beacon_nodes.findings(self.now, node)));
        findings.push(member.spares(self.beacon_nodes.endpoints.len()).under(Topic::BeaconNodes));
        findings.extend(node.iter().flat_map(|node| node.beacon_node_findings()));
        findings.extend(under(Topic::Builders, self.builders.findings(spec, node)));
        findings.extend(forks::findings(member, spec));
        findings.extend(under(Topic::Keys, member.signers.findings(member.validators)));
        findings.push(forks::summary(self, Some(member)).under(Topic::Forks));

        // Such a node has opened no port and met no peer yet.
        if let Some(waiting) = node.and_then(RunningNode::wait) {
            findings.push(waiting);
            return findings;
        }

        findings.push(self.port.finding(node).under(Topic::Peers));
        findings.extend(under(Topic::Peers, network::findings(&member.peers, node)));
        findings.push(blocks::finding(member, spec, self.now).under(Topic::Peers));
        findings.extend(node.iter().flat_map(|node| node.verdict_findings(&self.beacon_nodes.failing())));

        let roster = node.map(|node| node.status.roster()).unwrap_or_default();
        for finding in &mut findings {
            finding.help = roster.nicknames_first(&finding.help);
            finding.step = roster.nicknames_first(&finding.step);
        }
        findings
    }
}

/// Hides redundant findings about fork readiness, so that `phalanx check` lists each problem once. A finding is hidden by setting its
/// `is_symptom` flag.
///
/// - If both the command's own checks and the running node report a problem, only the node's finding stays visible.
/// - If any individual problem is listed, the one-line summary of fork readiness is hidden.
fn mark_fork_duplicates(findings: &mut [Finding]) {
    let (summaries, gaps): (Vec<_>, Vec<_>) =
        findings.iter_mut().filter(|it| it.topic == Topic::Forks).partition(|it| it.title == forks::SUMMARY);
    for summary in summaries {
        summary.is_symptom |= !gaps.is_empty();
    }

    // The node's finding comes last, and also has the consequence.
    let mut causes = BTreeSet::new();
    for gap in gaps.into_iter().rev() {
        gap.is_symptom = !causes.insert(sentence(&gap.cause));
    }
}

/// Sets the topic of each finding to `topic`. `phalanx check` prints one row per topic, such as "Keys" or "Peers". Findings about fork
/// readiness are left unchanged, because they have their own row.
fn under(topic: Topic, findings: Vec<Finding>) -> impl Iterator<Item = Finding> {
    findings.into_iter().map(move |it| if it.topic == Topic::Forks { it } else { it.under(topic) })
}

/// Returns the failure that `phalanx check` shows if the cluster files prevent the node from starting. `why` is the error message.
pub fn unusable_files(why: &str) -> Finding {
    Finding::probed("cluster files", Level::Wrong, why).under(Topic::Cluster)
}

/// The slot at a Unix time.
fn slot_at(now: u64, spec: &Spec) -> Slot {
    Slot(now.saturating_sub(spec.genesis.genesis_time).saturating_mul(1_000) / spec.slot_duration_ms.max(1))
}
