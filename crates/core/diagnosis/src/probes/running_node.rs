//! The results that `phalanx check` derives from a running node's status. The command cannot query the peers directly, because
//! they would mistake it for a second node with the same key.

#[cfg(test)]
mod tests;

use std::time::Duration;

use cluster::OperatorName;
use eth::Slot;

use crate::readiness::Readiness;
use crate::status::{ClusterState, Finding, Harm, Level, NodeStatus, OwnBeaconNode, Peer, Subject, Topic};

/// What the running node reports about itself to `phalanx check`.
#[derive(Default)]
pub struct RunningNode {
    /// The node's `/status.json`, which also feeds its dashboard. Empty while the node is waiting for a beacon node.
    pub status: NodeStatus,
    /// The node's one-line status ("Starting: ...") while it waits for the first epoch in which its new key shares may sign. `None` at
    /// other times.
    ///
    /// A node waits like this after it joins a running cluster. `phalanx check` shows the line to explain the wait.
    pub starting_title: Option<String>,
}

impl RunningNode {
    /// A node that serves no status yet. It waits for its key shares if it has a `starting_title`, and otherwise for a beacon node.
    pub fn waiting(starting_title: Option<String>) -> RunningNode {
        let readiness =
            if starting_title.is_some() { Readiness::SharesPending } else { Readiness::BeaconNodeDown };
        let mut status = NodeStatus::default();
        status.ready.code = readiness as i64;
        RunningNode { status, starting_title }
    }

    /// Returns true if the node reports the given readiness state.
    pub fn is(&self, readiness: Readiness) -> bool {
        self.status.ready.code == readiness as i64
    }

    /// Returns the display name of the operator who runs the node called `name`, or `None` if the status does not list that node. The
    /// display name has the operator's number and node name, plus the nickname if the running node reports one.
    pub fn operator(&self, name: &str) -> Option<String> {
        let (position, peer) = self.status.peers.iter().enumerate().find(|(_, peer)| peer.name == name)?;
        Some(peer.operator.clone().unwrap_or_else(|| OperatorName::at(position).peer_name(name).to_string()))
    }

    /// Returns the round-trip time to a peer, if it is responding to pings.
    pub fn round_trip(&self, peer: &str) -> Option<Duration> {
        self.others().find(|other| other.name == peer)?.ping_ms.map(Duration::from_millis)
    }

    /// Returns a failure for `phalanx check` to show if the node is still waiting at startup, for a beacon node or for its key shares to
    /// become active. Such a node has not opened its port or connected to any peer yet.
    pub fn wait(&self) -> Option<Finding> {
        let seen = match &self.starting_title {
            Some(title) => title,
            None if self.is(Readiness::BeaconNodeDown) && self.status.peers.is_empty() => {
                "the node is still waiting for a beacon node, so its port and peers cannot be checked yet"
            }
            None => return None,
        };
        Some(starting(seen))
    }

    pub(super) fn has_a_peer(&self) -> bool {
        self.others().any(|peer| peer.ping_ms.is_some())
    }

    pub(super) fn has_all_peers(&self) -> bool {
        self.has_a_peer() && self.others().all(|peer| peer.ping_ms.is_some())
    }

    /// Returns the display names of the nodes that do not support Phalanx's faster consensus protocol, because they run Charon. Any
    /// such node forces the whole cluster to use Charon's protocol.
    pub(super) fn old_nodes(&self) -> Vec<String> {
        self.operators(self.status.protocol.iter().flat_map(|protocol| &protocol.old_peers))
    }

    /// Returns the display names of the operators whose nodes run with `--full-blocks`, because their validator clients cannot sign blinded
    /// blocks.
    pub(super) fn full_block_nodes(&self) -> Vec<String> {
        self.operators(self.status.protocol.iter().flat_map(|protocol| &protocol.full_block_nodes))
    }

    pub(super) fn others(&self) -> impl Iterator<Item = &Peer> {
        self.status.peers.iter().filter(|peer| !peer.is_me)
    }

    fn operators<'a>(&self, names: impl Iterator<Item = &'a String>) -> Vec<String> {
        names.map(|name| self.operator(name).unwrap_or_else(|| name.clone())).collect()
    }

    fn own_beacon_nodes(&self) -> impl Iterator<Item = &OwnBeaconNode> {
        self.status.beacon_nodes.iter().flat_map(|nodes| &nodes.own)
    }

    /// Returns the slot of the most recent block request to the named beacon node. Returns `None` if there has been none, or if that
    /// request failed, even if an earlier one succeeded.
    pub(super) fn built_slot(&self, name: &str) -> Option<Slot> {
        self.own_beacon_nodes().find(|own| own.name == name)?.built_slot
    }

    pub(super) fn reports_failure_of(&self, operator: &str) -> bool {
        let verdict = &self.status.verdict;
        let position = verdict.nodes.iter().position(|node| node.operator == operator);
        position.is_some_and(|position| verdict.has(Subject::Peer(position)))
    }

    pub(super) fn remembers_failed_build(&self, name: &str) -> bool {
        let position = self.own_beacon_nodes().position(|own| own.name == name);
        position.is_some_and(|position| self.status.verdict.has(Subject::Building(position)))
    }

    /// Returns the results that `phalanx check` shows about the health and client diversity of the cluster's beacon nodes, worded as on the
    /// dashboard. Empty during the running node's first slot, before it has assessed them.
    pub(super) fn beacon_node_findings(&self) -> Vec<Finding> {
        let Some(nodes) = &self.status.beacon_nodes else { return Vec::new() };
        let mut findings = Vec::new();
        for own in &nodes.own {
            let level = if own.help.is_none() { Level::Good } else { Level::Poor };
            // The node's verdict has a finding for each unhealthy one.
            let finding = Finding::probed(format!("condition of {}", own.name), level, &own.line);
            findings.push(Finding { is_symptom: true, ..finding.under(Topic::BeaconNodes) });
        }

        // Clients that are not known are nothing good, and the exposure names their operators.
        let exposure = &nodes.exposure;
        for operator in &nodes.operators {
            if !operator.clients.is_empty() && !exposure.unknown.contains(&operator.name) {
                let title = format!("clients of {}", operator.name);
                findings.push(
                    Finding::probed(title, Level::Good, operator.clients.join("; ")).under(Topic::Diversity),
                );
            }
        }

        let is_safe =
            exposure.harm == Harm::Nothing && exposure.unknown.is_empty() && !exposure.lacks_second_client;
        let level = if is_safe { Level::Good } else { Level::Poor };
        for line in &exposure.lines {
            let finding = Finding::probed("exposure", level, line).under(Topic::Diversity);
            findings.push(finding.in_brief("no single client bug can lock the cluster onto an invalid fork"));
        }
        for line in &nodes.split {
            findings.push(Finding::probed("split", Level::Wrong, line).under(Topic::BeaconNodes));
        }
        findings
    }

    /// Converts the running node's own diagnosis into results for `phalanx check`. Its problems are warnings at most, unless the node says
    /// that it cannot do its duties.
    ///
    /// `failing` names the beacon nodes whose failure `phalanx check` has already detected itself. Results about those are marked so that
    /// the same failure is not shown twice.
    pub(super) fn verdict_findings(&self, failing: &[&str]) -> Vec<Finding> {
        let verdict = &self.status.verdict;
        let is_working = verdict.is_working;
        let worst = if is_working { Level::Poor } else { Level::Wrong };

        // The title and the margin only summarise the problems and the tasks.
        let mut findings = Vec::new();
        if verdict.state == ClusterState::Starting && verdict.level != Level::Good && !is_working {
            findings.push(starting(&verdict.title));
        } else {
            let finding = Finding::probed("verdict", verdict.level.min(worst), &verdict.title);
            findings.push(Finding { is_symptom: true, ..finding.in_brief("running") });
        }

        let margin = &verdict.margin;
        if margin.text != verdict.title {
            let is_full = margin.nodes == margin.able.saturating_add(margin.starting);
            let finding =
                Finding::probed("margin", if is_full { Level::Good } else { Level::Poor }, &margin.text);
            findings.push(Finding { is_symptom: true, ..finding.under(Topic::Cluster) });
        }

        for problem in &verdict.problems {
            let finding = Finding::probed("trouble", problem.level.min(worst), in_one_line(problem));
            // The command checks these subjects itself unless the node has reported them.
            let is_also_checked = matches!(problem.key, Subject::ProposerConfig | Subject::LidoFees);
            let key = if is_also_checked { problem.key } else { Subject::Probe };
            let is_symptom = self.is_shown_elsewhere(problem, failing);
            let cause = problem.cause.clone();
            findings.push(Finding { key, is_symptom, cause, ..finding.under(Topic::of(problem.key)) });
        }
        // The command looks at the permissions itself, and the node may not have seen a fix yet.
        for task in verdict.tasks.iter().filter(|task| task.key != Subject::Permissions) {
            let text = if task.cause.is_empty() {
                task.help.clone()
            } else {
                format!("{} {}", task.cause, task.step)
            };
            findings.push(Finding::probed("to do", Level::Poor, text).under(Topic::of(task.key)));
        }
        findings
    }

    fn is_shown_elsewhere(&self, finding: &Finding, failing: &[&str]) -> bool {
        let is_probed = |own: &OwnBeaconNode| failing.contains(&own.name.as_str());
        match finding.key {
            Subject::BeaconNode(position) => self.own_beacon_nodes().nth(position).is_some_and(is_probed),
            Subject::NotReady => {
                !failing.is_empty()
                    && (self.is(Readiness::BeaconNodeDown) || self.is(Readiness::BeaconNodeSyncing))
            }
            // Each failed peer is listed, although one step covers them all.
            Subject::Peer(_) | Subject::PeerSigning(_) => false,
            _ => finding.is_symptom,
        }
    }
}

/// Returns the `phalanx check` result for a node that is still starting, with `seen` as its message. It is a failure, so that scripts do
/// not mistake the node for a working one.
fn starting(seen: &str) -> Finding {
    Finding { key: Subject::Starting, ..Finding::probed("verdict", Level::Wrong, seen) }
}

fn in_one_line(Finding { key, title, cause, consequence, step, help, .. }: &Finding) -> String {
    // The cause of an outage lists the failed nodes, which have findings of their own.
    if !cause.is_empty() && *key != Subject::Standstill {
        format!("{cause} {consequence} {step}")
    } else if consequence.is_empty() || consequence.starts_with(title) {
        format!("{title}. {help}")
    } else {
        format!("{title}. {consequence} {help}")
    }
}
