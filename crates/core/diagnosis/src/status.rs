//! The format of `/status.json`, which a node writes and the commands read.
//!
//! The node may be of another release than the command. So every field has a default, and every enum takes names that it does not know.

mod subject;
mod topic;
mod verdict;

use std::collections::{BTreeMap, BTreeSet};

use eth::{Root, Slot, ValidatorIndex};
use serde::{Deserialize, Serialize};

pub use self::subject::Subject;
pub use self::topic::Topic;
pub(crate) use self::verdict::node_count;
pub use self::verdict::{ClusterState, Finding, Level, Margin, NodeState, NodeVerdict, Verdict};
pub use crate::step::ChangeKind;

/// A node that waits for its key shares to begin has no status yet, and serves only its title at this path.
pub const STARTING_PATH: &str = "/starting";

/// The state of a running node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeStatus {
    /// Which node it is.
    pub node: Node,
    /// Whether it can do its duties.
    pub ready: Ready,
    /// How the cluster stands, and what to do.
    pub verdict: Verdict,
    /// The present slot.
    pub slot: Slot,
    /// The present epoch.
    pub epoch: u64,
    /// The length of an epoch. Zero if an earlier release does not tell it.
    pub slots_per_epoch: u64,
    /// The length of a slot.
    pub slot_ms: u64,
    /// When the chain began, in Unix seconds.
    pub genesis_time: u64,
    /// The validators on the chain, unless a brief status was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validators: Option<Vec<Validator>>,
    /// The suggested changes of the cluster, the oldest first.
    pub changes: Vec<Change>,
    /// Why the operator should make a backup now, and how.
    pub backup_due: Option<String>,
    /// What becomes of the key shares from before a change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "former_shares")]
    pub old_shares: Option<String>,
    /// Who keeps the parcel of this node, or how far a restored one is with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<String>,
    /// The latest builder that has broken a promise, and is still trusted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub promise_broken_by: Option<String>,
    /// All nodes, in the operators' order.
    pub peers: Vec<Peer>,
    /// Missing until a peer has connected and shown what it speaks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<Protocol>,
    /// Missing in the node's first slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub beacon_nodes: Option<BeaconNodes>,
    /// The coming duties.
    pub next: Outlook,
    /// The duties of the last epochs, the latest first.
    pub duties: Vec<DutyStatus>,
}

impl NodeStatus {
    /// Whether the node is ready, and has enough peers. The first release tells only whether it is ready.
    pub fn is_working(&self) -> bool {
        self.verdict.is_working.unwrap_or(self.ready.is_ready)
    }

    /// All operators with their nicknames. Empty for the first release.
    pub fn operators(&self) -> Vec<String> {
        self.peers.iter().map_while(|peer| peer.operator.clone()).collect()
    }

    /// Whether the node runs this lock. The node of another cluster may answer at a monitoring address.
    pub fn runs_lock(&self, lock_hash: Root) -> bool {
        self.peers.iter().any(|peer| peer.is_me && peer.lock_hash == Some(lock_hash))
    }
}

/// Which node it is.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Node {
    /// Its name in the labels of metrics.
    pub name: String,
    /// Its operator's number, its nickname and that name. The first release lacks this.
    pub operator: Option<String>,
    /// Its release.
    pub version: String,
    /// The commit of its program.
    pub commit: String,
    /// The chain's name.
    pub network: String,
    /// The cluster's name, if it has one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cluster: String,
    /// Whether commands need the node's directory.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_in_fleet: bool,
    /// How many partial signatures make a signature.
    pub threshold: usize,
}

/// Whether a node can do its duties.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Ready {
    /// The number of its [`Readiness`](crate::Readiness).
    pub code: i64,
    /// Whether it can.
    pub is_ready: bool,
    /// Why not, and what to do.
    pub text: String,
}

/// A validator on the chain.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Validator {
    /// Its index.
    pub index: ValidatorIndex,
    /// Its public key.
    pub key: String,
    /// Its status, as the Beacon API names it.
    pub status: String,
    /// Its balance.
    pub balance_gwei: u64,
    /// Whether it is slashed.
    pub is_slashed: bool,
}

/// A suggestion that waits, is being carried out, or has ended lately.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Change {
    /// The short name by which commands take it.
    pub id: String,
    /// What it changes.
    pub kind: ChangeKind,
    /// What it changes, in a few words.
    pub title: String,
    /// Its whole hash. An answer that is given without a question on the screen names the suggestion by it.
    pub hash: String,
    /// All that it changes. It is empty once the suggestion is closed.
    pub details: Vec<String>,
    /// The operator that suggested it.
    pub author: String,
    /// Where it stands, in words that can follow the title.
    pub state: String,
    /// The same for programs.
    pub stage: ChangeStage,
    /// Whether it is being carried out, and each node restarts for that.
    pub restarts_nodes: bool,
    /// Whether nothing more will happen.
    pub is_closed: bool,
    /// Whether this node's operator has to answer, with `phalanx approve` or `phalanx decline`.
    pub waits_for_me: bool,
    /// The operators that have approved.
    pub approved: Vec<String>,
    /// The operators that have not answered.
    pub missing: Vec<String>,
    /// When it expires, in Unix seconds.
    pub expires_s: u64,
}

/// What a suggestion waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeStage {
    /// Further approvals.
    Approvals,
    /// Its author, who has to collect the exit files.
    Collection,
    /// Nobody, or the node is of release 0.6.0 or earlier and does not tell.
    #[default]
    #[serde(other)]
    Other,
}

/// An operator's node, which may be this one.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Peer {
    /// Its name in the labels of metrics.
    pub name: String,
    /// Its operator's number, its nickname and that name. The first release lacks this.
    pub operator: Option<String>,
    /// Its program and version, once it has reported them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    /// Whether it is the node that reports.
    pub is_me: bool,
    /// Whether the node that reports has a connection to it.
    pub is_connected: bool,
    /// Whether it still runs the former lock, and waits for its turn to take this node's.
    pub is_switching: bool,
    /// How many duties of the last epochs it has signed.
    pub signed: usize,
    /// How many of them any node has signed.
    pub expected: usize,
    /// How many it has signed late.
    pub late: usize,
    /// Set if it is disconnected, or has missed or signed late more than a quarter of the duties.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "trouble")]
    pub problem: Option<String>,
    /// The recent round trip to it, while it is connected. `None` up to release 0.7.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ping_ms: Option<u64>,
    /// The hash of its lock, once it has reported one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock_hash: Option<Root>,
    /// Whether it can do the duties of all validators of that lock, if it tells.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_able: Option<bool>,
    /// Whether it has a backup of all its key shares of that lock, if it tells.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_backup: Option<bool>,
}

/// The protocol between the nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Protocol {
    /// Either `fast` or `charon`.
    pub name: String,
    /// The nodes that speak only Charon's protocol.
    pub old_peers: Vec<String>,
    /// The nodes whose validator clients sign only full blocks.
    pub full_block_nodes: Vec<String>,
    /// The same in sentences, with what to do.
    pub lines: Vec<String>,
}

/// The beacon nodes of the cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BeaconNodes {
    /// This node's, in the configured order.
    pub own: Vec<OwnBeaconNode>,
    /// The clients of each operator.
    pub operators: Vec<OperatorClients>,
    /// Who is on which side, in sentences. Empty if there is no split.
    pub split: Vec<String>,
    /// What a bug in one client can do.
    pub exposure: Exposure,
}

/// One of this node's beacon nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OwnBeaconNode {
    /// Its address without secrets.
    pub name: String,
    /// Whether it is a main one, a fallback or a spare.
    pub role: String,
    /// Its consensus client and its execution client.
    pub clients: String,
    /// Its condition, as the metrics name it.
    pub condition: String,
    /// The condition in words.
    pub text: String,
    /// What to do, if it is not healthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "remedy")]
    pub help: Option<String>,
    /// Missing while its head is not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slots_behind: Option<u64>,
    /// How long it takes to answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency_ms: Option<i64>,
    /// The slot for which it has last been asked for a block, if it has built a good one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub built_slot: Option<Slot>,
    /// All but the name in one line, for `status` and `check`.
    pub line: String,
}

/// The clients of an operator's beacon nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OperatorClients {
    /// The operator.
    pub name: String,
    /// One entry for each of its beacon nodes. Empty until it has sent a report.
    pub clients: Vec<String>,
}

/// What a bug in one client can do.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Exposure {
    /// The worst that a bug in one of the known clients can do.
    pub harm: Harm,
    /// The operators whose clients are not all known.
    pub unknown: Vec<String>,
    /// Whether the two-client rule keeps a node from attesting.
    pub lacks_second_client: bool,
    /// The same in sentences, with what to do.
    pub lines: Vec<String>,
}

/// What a bug in one client can do to the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Harm {
    /// The cluster goes on.
    Nothing,
    /// The cluster stops.
    Stop,
    /// The validators are bound to a wrong fork.
    WrongFork,
    /// A harm that only another release knows.
    #[default]
    #[serde(other)]
    Unknown,
}

/// What comes next, and for how long a restart costs nothing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Outlook {
    /// The known proposals.
    pub proposals: Vec<(Slot, ValidatorIndex)>,
    /// How many validators are in the sync committee.
    pub sync_members: usize,
    /// Full slots without a duty from the next slot on, if none is under way.
    pub quiet_slots: u64,
    /// The slot of the next known attestation. `None` up to release 0.7.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attestation: Option<Slot>,
    /// What restarting this node would do. `None` while the node is not working, and up to release 0.7.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart: Option<Restart>,
    /// All this in sentences, for the page and the terminal.
    pub lines: Vec<String>,
}

/// What the restart of one node does to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Restart {
    /// The other nodes keep signing.
    Survived,
    /// The cluster always needs this node, so there is no better time than between two duties.
    AlwaysStops,
    /// It stops the cluster, because other nodes are missing. A value from another release is read as this one.
    #[serde(other)]
    Stops,
}

/// A duty of the last epochs. Its times are in milliseconds from the start of its slot.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DutyStatus {
    /// Its slot.
    pub slot: Slot,
    /// Its kind, as [`duty::DutyKind::name`] has it.
    pub kind: String,
    /// How it stands.
    pub outcome: Outcome,
    /// When the beacon node delivered what to agree on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fetched: Option<i64>,
    /// When the cluster agreed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decided: Option<i64>,
    /// The round in which it agreed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub round: Option<u64>,
    /// When this node signed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signed: Option<i64>,
    /// When enough nodes had signed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub complete: Option<i64>,
    /// When a beacon node accepted it, or showed that peers have published it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub published: Option<i64>,
    /// How many signatures it needs.
    pub expected: usize,
    /// How many of them a beacon node has accepted.
    pub done: usize,
    /// The codes of the reasons why others were missed.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub missed: BTreeSet<String>,
    /// The nodes that have signed.
    pub signers: BTreeSet<u8>,
    /// When the first signature of each node arrived.
    pub signed_by: BTreeMap<u8, i64>,
    /// How many signatures the chain includes.
    pub included: Option<usize>,
    /// The first block with any of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub included_in: Option<Slot>,
    /// How many the chain should include by now, and does not.
    pub left_out: Option<usize>,
    /// What to do if the chain lacks what was published.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "left_out_remedy")]
    pub left_out_help: Option<String>,
    /// What explains a missed duty better than its reasons, which only name the step where it stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// Remedies by reason code.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub reasons: BTreeMap<String, String>,
    /// The name of the leader, if the duty was missed because it did not publish.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_leader: Option<String>,
    /// The same as people read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_operator: Option<String>,
}

/// How a duty stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// It is under way.
    Open,
    /// All its signatures were published.
    Done,
    /// Some were.
    Part,
    /// None was.
    Missed,
    /// This node has not published all, and could not see whether its peers did. If `complete` is set, the cluster has signed.
    Unknown,
    /// No validator is known to have this duty.
    #[default]
    #[serde(other)]
    None,
}
