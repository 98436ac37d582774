//! The result of the diagnosis.

use cluster::words::count;
use eth::Slot;
use serde::{Deserialize, Serialize};

use super::subject::Subject;
use super::topic::Topic;
use crate::step::Step;
use crate::words::sentence;

/// Whether the validators are safe and earning. The first release has only a level, a title and a detail.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Verdict {
    /// How well the cluster stands.
    pub level: Level,
    /// What the cluster does.
    pub state: ClusterState,
    /// The verdict in one line.
    pub title: String,
    /// What lies behind the title, one fact in each line.
    pub facts: Vec<String>,
    /// The remedies, the most urgent first. Commands of earlier releases show these in place of the findings.
    pub advice: Vec<String>,
    /// The validators and their attestations in one line, which commands of the first releases show.
    pub detail: String,
    /// Whether this node is ready, and has enough peers to do its duties.
    pub is_working: Option<bool>,
    /// Whether the validators are earning, whatever this node contributes. `None` if the node cannot tell, and up to release 0.7.0.
    pub is_earning: Option<bool>,
    /// Whether this node can sign the next duty. `None` up to release 0.7.0.
    pub can_sign: Option<bool>,
    /// How far the cluster is from standing still.
    pub margin: Margin,
    /// All nodes, in the operators' order.
    pub nodes: Vec<NodeVerdict>,
    /// What is wrong, the costliest first.
    #[serde(rename = "troubles")]
    pub problems: Vec<Finding>,
    /// What waits for the operator although nothing is wrong, such as an approval or a backup. `None` up to release 0.5.0.
    pub tasks: Option<Vec<Finding>>,
    /// The readiness for Gloas, which the last fact has in words. A node up to release 0.6.0 does not tell, and counts as untested.
    pub gloas: crate::gloas::ForkReadiness,
    /// The fork's date with that readiness, for screens. `None` up to release 0.7.0.
    pub gloas_text: Option<String>,
    /// What this node is waiting for after its start. `None` up to release 0.7.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait: Option<String>,
}

impl Verdict {
    /// The findings whose steps the operator should take, in that order.
    pub fn to_do(&self) -> impl Iterator<Item = &Finding> {
        self.problems.iter().chain(self.tasks.iter().flatten()).filter(|finding| !finding.is_symptom)
    }

    /// As in `3 of 4 nodes online`.
    pub(crate) fn node_count(&self) -> String {
        node_count(&self.nodes)
    }

    /// Whether one of the troubles has this subject.
    pub fn has(&self, subject: Subject) -> bool {
        self.problems.iter().any(|finding| finding.key == subject)
    }

    /// Whether enough other nodes can sign, and reach each other, while the reporting node at position `me` is offline.
    pub fn can_spare(&self, me: usize) -> bool {
        let is_able = self.nodes.get(me).is_none_or(|node| node.state == NodeState::Able);
        self.margin.able.saturating_sub(is_able.into()) >= self.margin.needed && !self.has(Subject::Relaying)
    }

    /// Whether the node's key shares are going to end unless the operator acts.
    pub fn has_stop_ahead(&self) -> bool {
        self.problems.iter().any(|finding| finding.key == Subject::SharesEnd && finding.level == Level::Wrong)
    }
}

/// Counts the nodes that can sign. They are called "online" only if all the others are offline.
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

/// Something that loses money, or puts it at risk. Releases up to 0.5.0 tell only its key, level, title and remedy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Finding {
    /// What it is about.
    pub key: Subject,
    /// How much it matters.
    pub level: Level,
    /// The finding in one line.
    pub title: String,
    /// Why it has happened, as far as this node can tell.
    pub cause: String,
    /// What it costs.
    pub consequence: String,
    /// What the operator does next.
    pub step: String,
    /// The same for code.
    #[serde(skip)]
    pub action: Step,
    /// The slot of the failure, if the node remembers it until a success or a dismissal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_slot: Option<Slot>,
    /// What follows the title in an alert: the cause, unless the title names it, and the step.
    #[serde(rename = "remedy")]
    pub help: String,
    /// Whether the step of another finding also ends this one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_symptom: bool,
    /// When the node first saw it, in Unix seconds. `None` for a task, a remembered failure, and up to release 0.7.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since_s: Option<u64>,
    /// The row of `phalanx check` that shows it.
    #[serde(skip)]
    pub topic: Topic,
    /// A few words for that row if all is well. Empty if it is not worth a mention.
    #[serde(skip)]
    pub brief: String,
}

impl Finding {
    /// A finding whose title names its cause.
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

    /// The same finding, with a cause that its title does not name.
    pub(crate) fn because(mut self, cause: &str) -> Finding {
        self.cause = sentence(cause);
        self.help = format!("{} {}", self.cause, self.step);
        self
    }

    /// The same finding, with the command that ends it.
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

/// How much something matters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", from = "String")]
pub enum Level {
    /// Nothing has to be done.
    Good,
    /// A warning. A level that only another release knows counts as one too.
    #[default]
    Poor,
    /// An alarm.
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

/// What the cluster does, as far as this node can tell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClusterState {
    /// This node, or a peer that the cluster needs, waits after its start.
    Starting,
    /// It could work, and has no duty yet or any more.
    Idle,
    /// It does its duties.
    Working,
    /// This node is not ready, or the cluster stands still.
    Stopped,
    /// A state that only another release knows.
    #[default]
    #[serde(other)]
    Unknown,
}

/// How far the cluster is from standing still.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Margin {
    /// All nodes.
    pub nodes: usize,
    /// The nodes on which the cluster can count.
    pub able: usize,
    /// The nodes that will be able without anybody's doing.
    pub starting: usize,
    /// How many nodes a signature needs.
    pub needed: usize,
    /// The same in words.
    pub text: String,
}

/// The verdict on one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeVerdict {
    /// Its operator.
    pub operator: String,
    /// Whether the cluster can count on it.
    pub state: NodeState,
    /// The state in words that follow the operator's name.
    pub text: String,
}

/// Whether the cluster can count on a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// It can.
    Able,
    /// It has just started and may not sign yet, or this node has and is still connecting to it.
    Starting,
    /// This node has no connection to it.
    Disconnected,
    /// It runs another cluster lock, so it or this node lacks key shares.
    OtherLock,
    /// Its connection is open, but it answers no pings.
    Silent,
    /// It says that it cannot do its duties.
    Unable,
    /// None of its beacon nodes is healthy.
    BeaconNodeFailing,
    /// The latest attestations lack its signature. This is all that shows a connected Charon which does not work.
    NotSigning,
    /// A state that only another release knows.
    #[default]
    #[serde(other)]
    Unknown,
}
