//! The result of the diagnosis: the verdict on the cluster, its findings, and the state of each node.

use cluster::words::count;
use eth::Slot;
use serde::{Deserialize, Serialize};

use super::subject::Subject;
use super::topic::Topic;
use crate::step::Step;
use crate::words::sentence;

/// The overall diagnosis: whether the validators are safe and earning.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Verdict {
    pub level: Level,
    pub state: ClusterState,
    pub title: String,
    /// The supporting details for the headline in `title`, such as the validators' states and recent attestations. Each entry is one line
    /// of text.
    pub facts: Vec<String>,
    /// Whether this node is ready, and has enough peers to do its duties.
    pub is_working: bool,
    /// Whether the cluster's validators are earning. This can be true even if this node is not signing. `None` if the node does not know.
    pub is_earning: Option<bool>,
    /// Whether this node can sign the next duty.
    pub can_sign: bool,
    /// How many more node failures the cluster can tolerate.
    pub margin: Margin,
    /// The state of every node, in operator order.
    pub nodes: Vec<NodeVerdict>,
    /// The current problems, costliest first.
    #[serde(rename = "troubles")]
    pub problems: Vec<Finding>,
    /// Things that the operator has to do although nothing is wrong, such as approving a cluster change or making a backup.
    pub tasks: Vec<Finding>,
    /// The next fork's name in lower case, or the active fork's if none is ahead.
    pub fork: String,
    /// The readiness for that fork. The last entry of `Verdict::facts` says the same as text.
    #[serde(rename = "gloas")]
    pub fork_readiness: crate::forks::ForkReadiness,
    /// The fork's date and readiness, formatted for display.
    #[serde(rename = "gloas_text")]
    pub fork_text: String,
    /// Why the readiness for a scheduled fork is not fully verified, and what to do.
    #[serde(rename = "gloas_help", skip_serializing_if = "Option::is_none")]
    pub fork_help: Option<String>,
    /// What the node is waiting for during startup, or `None` if it is not waiting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait: Option<String>,
}

impl Verdict {
    /// Returns the findings that the operator should act on, in order of priority.
    pub fn to_do(&self) -> impl Iterator<Item = &Finding> {
        self.problems.iter().chain(&self.tasks).filter(|finding| !finding.is_symptom)
    }

    /// Summarises the node states, for example as `3 of 4 nodes online`.
    pub(crate) fn node_count(&self) -> String {
        node_count(&self.nodes)
    }

    /// Returns true if any entry in `self.problems` is about `subject`, such as a particular peer or the disk.
    pub fn has(&self, subject: Subject) -> bool {
        self.problems.iter().any(|finding| finding.key == subject)
    }

    /// Whether the chain has reached a fork that the node's release does not support.
    pub fn is_fork_unsupported(&self) -> bool {
        self.problems.iter().any(|finding| finding.key == Subject::Fork && finding.level == Level::Wrong)
    }

    /// Whether the cluster can do without the node that produced this verdict, whose peer index is `me`. True if enough other nodes can
    /// sign, and reach each other, while that node is offline.
    pub fn can_spare(&self, me: usize) -> bool {
        let is_able = self.nodes.get(me).is_none_or(|node| node.state == NodeState::Able);
        self.margin.able.saturating_sub(is_able.into()) >= self.margin.needed && !self.has(Subject::Relaying)
    }

    /// Whether this node's key shares are going to expire, and the node will stop signing unless its operator fixes a problem. For example,
    /// the cluster has reshared its keys, and the operator must copy in the new cluster lock.
    ///
    /// False if the node is meant to stop: its operator is leaving the cluster, or has run `phalanx edit` and will start a new node in its
    /// place.
    pub fn has_stop_ahead(&self) -> bool {
        self.problems.iter().any(|finding| finding.key == Subject::SharesEnd && finding.level == Level::Wrong)
    }
}

/// Formats how many nodes can sign, such as "3 of 4 nodes online". The text says "working" instead of "online" if some node is reachable
/// but cannot sign.
pub(crate) fn node_count(nodes: &[NodeVerdict]) -> String {
    use NodeState::{Able, Disconnected, Silent, Starting};

    let counted = |states: &[NodeState]| nodes.iter().filter(|node| states.contains(&node.state)).count();
    let state = if counted(&[Able, Disconnected, Silent]) == nodes.len() { "online" } else { "working" };
    let text = format!("{} of {} {state}", counted(&[Able]), count(nodes.len(), "node"));

    match counted(&[Starting]) {
        0 => text,
        starting => format!("{text}, {starting} starting"),
    }
}

/// A problem that loses money or puts it at risk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Finding {
    pub key: Subject,
    pub level: Level,
    pub title: String,
    /// Why the problem occurred, as far as this node knows.
    pub cause: String,
    /// The problem's effect, such as missed duties or lost rewards.
    pub consequence: String,
    pub step: String,
    /// What the operator should do next, as an enum that code can match on. The text in the `step` field is generated from this value.
    #[serde(skip)]
    pub action: Step,
    /// The slot of the failure, if this finding is about a past failure. The node keeps such a finding until a later attempt succeeds or
    /// the operator dismisses it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_slot: Option<Slot>,
    /// The text that follows the title in an alert: the cause, then what the operator should do. The cause is omitted if the title already
    /// names it.
    #[serde(rename = "remedy")]
    pub help: String,
    /// True if the fix advised by another finding also resolves this one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_symptom: bool,
    /// When the node first saw the problem, in Unix seconds. Set only for ongoing problems. So it is `None` for a pending operator action
    /// such as an approval, and for a past failure, whose time is in `failed_slot`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since_s: Option<u64>,
    #[serde(skip)]
    pub topic: Topic,
    /// A short summary of a passed check, such as `3 of 3 connected`. `phalanx check` prints it under the heading `topic`, unless that
    /// heading has a warning or failure to show. Empty if there is nothing worth mentioning.
    #[serde(skip)]
    pub brief: String,
}

impl Finding {
    /// Creates a finding (one diagnosed problem) with the one-line summary `title`. The `cause` field repeats that summary, unless the
    /// caller sets a separate cause with `because`.
    pub(crate) fn new(
        key: Subject,
        level: Level,
        title: &str,
        consequence: &str,
        step: impl Into<Step>,
    ) -> Finding {
        let action = step.into();
        let step = sentence(&action.to_string());
        Finding {
            key,
            level,
            title: title.to_owned(),
            cause: sentence(title),
            consequence: consequence.to_owned(),
            help: step.clone(),
            step,
            action,
            topic: Topic::of(key),
            ..Finding::default()
        }
    }

    /// Sets the finding's `cause`, and puts it at the start of the `help` text. Call this only if the title does not already state the
    /// cause, because an alert shows both the title and `help`.
    pub(crate) fn because(mut self, cause: &str) -> Finding {
        self.cause = sentence(cause);
        self.help = format!("{} {}", self.cause, self.step);
        self
    }

    /// Marks this problem report as being about a past failure in `slot`. Also tells the operator, in `step` and `help`, to clear the
    /// report with `phalanx status --dismiss` once the cause is fixed.
    pub(crate) fn remembered_from(mut self, slot: Slot) -> Finding {
        self.failed_slot = Some(slot);
        self.replace_step(format!(
            "{} Once this is fixed, run `phalanx status --dismiss {slot}`.",
            self.step
        ));
        self
    }

    pub(crate) fn replace_step(&mut self, step: String) {
        self.help = self.help.replace(&self.step, &step);
        self.step = step;
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", from = "String")]
pub enum Level {
    /// No action is needed.
    Good,
    /// The middle severity, which `phalanx check` shows as `WARN`. Also the fallback when deserialising a severity name that this Phalanx
    /// release does not know.
    #[default]
    Poor,
    /// A failure, the most severe level. `phalanx check` shows it as `FAIL` and exits with an error.
    Wrong,
}

impl From<String> for Level {
    fn from(name: String) -> Level {
        match name.as_str() {
            "good" => Level::Good,
            "wrong" => Level::Wrong,
            _ => Level::Poor,
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClusterState {
    /// This node, or a peer without which there is no quorum, has just started and cannot sign yet. For example, it may still be connecting
    /// or running its startup safety checks.
    Starting,
    /// The cluster could work, but has no duties yet, or none any more.
    Idle,
    Working,
    /// Either this node is unable to sign, or too few nodes are working for the cluster to sign. In the first case, the other nodes may
    /// still be performing the duties.
    Stopped,
    /// A state from another release that this one does not recognise.
    #[default]
    #[serde(other)]
    Unknown,
}

/// How many nodes are able to sign and how many are needed. The difference is the number of further failures that the cluster can tolerate.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Margin {
    pub nodes: usize,
    pub able: usize,
    /// The number of nodes that have just started and cannot sign yet, but will without intervention. They are not counted in `able`.
    pub starting: usize,
    /// The number of nodes needed for a signature.
    pub needed: usize,
    /// A human-readable summary of how many more node failures the cluster can tolerate.
    pub text: String,
}

/// Whether one of the cluster's nodes can sign, and if not, why.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeVerdict {
    pub operator: String,
    pub state: NodeState,
    /// The node's state as a phrase that follows the operator's name.
    pub text: String,
}

/// Whether the cluster can rely on a node, and if not, why.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    Able,
    /// The node is briefly unavailable because it is starting or shutting down. A peer also has this state if the local node has only just
    /// started and has not connected to that peer yet.
    Starting,
    /// The node that produced this status has no connection to the peer.
    Disconnected,
    /// The peer and the local node use different cluster locks, the files that list the cluster's operators and public keys. So one of the
    /// two nodes does not have the cluster's current key shares.
    OtherLock,
    /// The connection to the node is open, but it does not respond to pings.
    Silent,
    /// The node reports that it cannot do its duties.
    Unable,
    BeaconNodeFailing,
    /// The peer has not signed the last several attestations. A peer that runs Charon does not report its own health, so missing signatures
    /// are the only sign that it is connected but not working.
    NotSigning,
    /// A state from another release that this one does not recognise.
    #[default]
    #[serde(other)]
    Unknown,
}
