//! The format of `/status.json`, which a node serves and the commands read.
//!
//! The node and the command may be from different releases, so every field has a default and every enum accepts unknown names.

mod subject;
mod topic;
mod verdict;

use std::collections::{BTreeMap, BTreeSet};

use cluster::{OperatorName, Roster};
use eth::{Root, Slot, ValidatorIndex};
use serde::{Deserialize, Serialize};

pub use self::subject::{Party, Subject};
pub use self::topic::Topic;
pub(crate) use self::verdict::node_count;
pub use self::verdict::{ClusterState, Finding, Level, Margin, NodeState, NodeVerdict, Verdict};
pub use crate::step::ChangeKind;

/// The HTTP path at which a node serves a one-line status while it waits for its key shares to become active. Such a node has no full
/// status yet.
pub const STARTING_PATH: &str = "/starting";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeStatus {
    pub node: Node,
    pub ready: Ready,
    pub verdict: Verdict,
    pub slot: Slot,
    pub epoch: u64,
    pub slots_per_epoch: u64,
    pub slot_ms: u64,
    /// The chain's genesis time, in Unix seconds.
    pub genesis_time: u64,
    /// The cluster's validators that are on the chain. `None` if the status was requested with `?brief=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validators: Option<Vec<Validator>>,
    /// The suggested cluster changes, oldest first.
    pub changes: Vec<Change>,
    /// Why the operator should make a backup now, and how.
    pub backup_due: Option<String>,
    /// A message about what happens to the old key shares after a cluster change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "former_shares")]
    pub old_shares: Option<String>,
    /// The removed validators of which this node has key shares.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub removed_validators: Vec<crate::removed::RemovedValidator>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pq_keys: Option<crate::pq_keys::PqKeys>,
    /// A message about the encrypted copy of this node's key shares that its peers store for recovery. The message normally lists those
    /// peers. After a restore from a backup, it shows the progress of fetching the copy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<String>,
    /// The name of the builder that most recently paid less than its bid promised. The chain does not enforce such promises. `None` once
    /// the cluster no longer trusts that builder's promises.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub promise_broken_by: Option<String>,
    /// All nodes, including this one, in operator order.
    pub peers: Vec<Peer>,
    /// The consensus protocol that the nodes use with each other: Charon's, or Phalanx's faster one. `None` until a peer has connected and
    /// revealed which of them it supports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<Protocol>,
    /// The health of this node's beacon nodes, and the clients that each operator runs. `None` until the node has first assessed its beacon
    /// nodes, which it does within a slot of startup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub beacon_nodes: Option<BeaconNodes>,
    pub next: Outlook,
    /// The duties of recent epochs, latest first.
    pub duties: Vec<DutyStatus>,
}

impl NodeStatus {
    pub fn roster(&self) -> Roster {
        let name = |(position, peer): (usize, &Peer)| {
            OperatorName::at(position).nickname(&peer.nickname).peer_name(&cluster::text::shown(&peer.name))
        };
        self.peers.iter().enumerate().map(name).collect()
    }

    /// Whether the node that reported this status uses the cluster lock with hash `lock_hash`. This lets a caller detect that the
    /// monitoring address it queried belongs to another cluster's node.
    pub fn runs_lock(&self, lock_hash: Root) -> bool {
        self.peers.iter().any(|peer| peer.is_me && peer.lock_hash == Some(lock_hash))
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Node {
    pub name: String,
    /// The operator's display name, such as `operator 2 (anna, iron-horse)`: number, nickname and node name.
    pub operator: Option<String>,
    pub version: String,
    pub commit: String,
    pub network: String,
    /// The cluster's name, if it has one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cluster: String,
    /// Whether the node is one of several that are managed together with `phalanx fleet`. If so, commands for this node must specify its
    /// directory.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_in_fleet: bool,
    /// The number of partial signatures needed for a full signature.
    pub threshold: usize,
    /// Whether the networking code runs in a sandboxed process, apart from the key shares.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_confined: Option<bool>,
    /// Whether a peer has connected to the node's port from another network.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_reached_from_outside: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Ready {
    /// The numeric code of the node's [`Readiness`](crate::Readiness).
    pub code: i64,
    pub is_ready: bool,
    /// Why the node is not ready, and what to do.
    pub text: String,
}

/// The index, status and balance of one of the cluster's validators, as reported by a beacon node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Validator {
    pub index: ValidatorIndex,
    pub key: String,
    /// The validator's status, as named by the Beacon API.
    pub status: String,
    pub balance_gwei: u64,
    pub is_slashed: bool,
}

/// A suggested cluster change that is pending, in progress or recently closed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Change {
    /// The short ID of this suggested cluster change, as passed to commands such as `phalanx approve`.
    pub id: String,
    /// What the suggested change would do, such as replace an operator, in machine-readable form.
    pub kind: ChangeKind,
    pub title: String,
    /// The title without its count, such as "exit validators". Empty if the title names operators.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub action: String,
    /// The full hash of the suggested change. An operator who approves or rejects the change non-interactively identifies it by this hash.
    pub hash: String,
    /// A full description of the suggested cluster change. Once `is_closed` is true, only the addresses or builders that it names.
    pub details: Vec<String>,
    pub author: String,
    /// The progress of the suggested change, as a phrase to display after `title`.
    pub state: String,
    /// What this suggested cluster change is waiting for, such as more approvals, in machine-readable form.
    pub stage: ChangeStage,
    /// Whether restarts of the cluster's nodes are to be expected because of this change. True for a change that replaces the cluster lock,
    /// from the moment it has enough approvals. It stays true once the change is complete.
    pub restarts_nodes: bool,
    /// The first epoch of the new cluster lock, once the ceremony has fixed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub switch_epoch: Option<u64>,
    /// Whether the suggested cluster change is over: it was applied, withdrawn or declined, or it failed, expired or was superseded by
    /// another change.
    pub is_closed: bool,
    /// Whether this node's operator still has to respond, with `phalanx approve` or `phalanx decline`.
    pub waits_for_me: bool,
    pub approved: Vec<String>,
    pub declined: Vec<String>,
    /// The operators that have neither approved nor declined this suggested change.
    pub missing: Vec<String>,
    /// When the change was suggested, in Unix seconds.
    pub created_s: u64,
    /// When the suggestion expires, in Unix seconds.
    pub expires_s: u64,
}

/// The stage of a suggested cluster change, named after what the change is waiting for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeStage {
    Approvals,
    /// The operators have approved pre-signing voluntary exits. The operator who requested them has yet to save the signed exits as files,
    /// by running `phalanx suggest exit-files` again.
    Collection,
    /// The suggested change is at any other stage, such as being applied or closed. Also stands for an unknown stage.
    #[default]
    #[serde(other)]
    Other,
}

/// The status of one node in the cluster, which may be the reporting node itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Peer {
    pub name: String,
    /// The operator's display name, such as `operator 2 (anna, iron-horse)`: number, nickname and node name.
    pub operator: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub nickname: String,
    /// The version without its commit, such as `0.9.0`. That of another program has its name too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The peer's software and version, once it has reported them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    pub is_me: bool,
    pub is_connected: bool,
    /// True if this node already runs a new cluster lock, and the peer has that lock ready but still runs the previous one. The nodes
    /// restart one at a time to make this switch, and the peer is waiting for its turn.
    pub is_switching: bool,
    /// The number of duties that the peer signed, out of `expected`. Covers roughly the last three epochs.
    pub signed: usize,
    /// The number of recent duties that the peer was expected to sign, meaning those that at least one node signed.
    pub expected: usize,
    pub late: usize,
    /// A description of the peer's problem. Set if the peer is disconnected, or if it missed or was late for more than a quarter of the
    /// duties.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "trouble")]
    pub problem: Option<String>,
    /// The shortest of the last three pings, while the peer responds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ping_ms: Option<u64>,
    /// The hash of the peer's cluster lock, once it has reported one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock_hash: Option<Root>,
    /// Whether the peer reports that it is ready to sign for every validator in its own cluster lock (see `lock_hash`). `None` if it does
    /// not report this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_able: Option<bool>,
    /// Whether the peer has a backup of all its key shares for the cluster lock that it uses. `None` if it does not report this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_backup: Option<bool>,
    /// Whether the peer has reported that its software can remove validators and import existing ones.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub moves_validators: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub makes_pq_keys: bool,
    /// The peer's `--builder-api` setting, once it has reported it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub builder_api: Option<bool>,
}

/// The consensus protocol that the cluster's nodes use with each other, and the nodes that slow the cluster down.
///
/// A node slows the cluster down if it speaks only Charon's protocol, or if its validator client cannot sign blinded blocks. In either
/// case, the nodes must send each other much more data per block.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Protocol {
    /// `fast` for Phalanx's own consensus protocol, or `charon` for the slower one that is compatible with Charon.
    pub name: String,
    /// The nodes that support only Charon's consensus protocol, and not Phalanx's faster one.
    pub old_peers: Vec<String>,
    /// The nodes that need unblinded blocks, because their validator clients cannot sign blinded ones.
    pub full_block_nodes: Vec<String>,
    /// A human-readable description of the node-to-node protocol in use (fast or Charon's), with advice.
    pub lines: Vec<String>,
}

/// The status section on beacon nodes: the health of this node's own, the cluster's client diversity, and any chain split.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BeaconNodes {
    /// This node's beacon nodes, in the configured order.
    pub own: Vec<OwnBeaconNode>,
    pub operators: Vec<OperatorClients>,
    /// Sentences that describe which nodes are on each side of a chain split. Empty if there is no split.
    pub split: Vec<String>,
    /// The worst harm that a bug in a single consensus or execution client could do to the cluster, with advice for the operator.
    pub exposure: Exposure,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OwnBeaconNode {
    /// The beacon node's URL, with secrets removed.
    pub name: String,
    /// The beacon node's role: main, fallback or spare.
    pub role: String,
    pub clients: String,
    /// The beacon node's health, under the same name as in the metrics: `healthy`, `idle`, `syncing`, `behind`, `unreliable`,
    /// `no_execution`, `other_fork` or `down`.
    pub condition: String,
    /// A human-readable description of the beacon node's health (the `condition` field).
    pub text: String,
    /// What to do, if the beacon node is unhealthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "remedy")]
    pub help: Option<String>,
    /// How many slots the beacon node is behind. `None` while its head is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slots_behind: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency_ms: Option<i64>,
    /// The slot of the most recent block request to this beacon node. `None` if that request failed, even if an earlier one succeeded, or
    /// if there has been none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub built_slot: Option<Slot>,
    /// A one-line summary of the beacon node without its name, for `phalanx status` and `phalanx check`.
    pub line: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OperatorClients {
    pub name: String,
    /// One description for each of the operator's beacon nodes, such as `Lighthouse + Geth` or `Lighthouse + Geth (fallback, syncing)`. The
    /// brackets appear if the beacon node is a backup (a fallback or a spare), or has a problem. Empty until the operator's node has
    /// reported its beacon nodes.
    pub clients: Vec<String>,
    /// The clients of the first beacon node, without its role or condition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub main_clients: Option<String>,
}

/// The cluster's exposure to a bug in a single consensus or execution client.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Exposure {
    /// The worst effect that a bug in a single consensus or execution client could have on the cluster. Considers only the clients that the
    /// operators' nodes have reported.
    pub harm: Harm,
    /// The operators whose nodes have not reported all the consensus and execution clients that they use. If there are any, the `harm`
    /// field of this struct may understate the effect of a client bug.
    pub unknown: Vec<String>,
    /// True if a node cannot attest because it runs with `--two-client-rule`, and the cluster lacks a second consensus or execution client
    /// implementation. That flag requires two different consensus clients and two different execution clients to agree on the attestation
    /// checkpoints.
    pub lacks_second_client: bool,
    /// A human-readable description of what a bug in a single consensus or execution client could do to the cluster, with advice.
    pub lines: Vec<String>,
}

/// What a bug in a single consensus or execution client can do to the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Harm {
    /// No harm: the cluster keeps working even if any one consensus or execution client has a bug.
    Nothing,
    /// A bug in a single consensus or execution client can stop the cluster.
    Stop,
    /// A bug in a single consensus or execution client can make the cluster attest to an invalid fork. The validators could then not return
    /// to the valid chain without being slashed.
    WrongFork,
    /// The status came from another Phalanx release, and names a kind of harm that this release does not recognise.
    #[default]
    #[serde(other)]
    Unknown,
}

/// The upcoming duties, and how long the node can be offline for a restart without missing one.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Outlook {
    pub proposals: Vec<(Slot, ValidatorIndex)>,
    pub sync_members: usize,
    /// The number of full slots without a duty, starting at the next slot. Zero while a duty is in progress.
    pub quiet_slots: u64,
    /// The slot of the next attestation. `None` if none is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attestation: Option<Slot>,
    /// Whether the cluster would keep signing while this node restarts. `None` if the node already cannot do its duties.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart: Option<Restart>,
    /// Whether no validator has duties or is about to get any, so that a restart costs nothing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_idle: bool,
    /// A human-readable description of the upcoming duties and of when a restart is safe, for the dashboard and the terminal.
    pub lines: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Restart {
    /// This node can be restarted now without stopping the cluster, because enough other nodes can sign.
    Survived,
    /// All nodes are working, but the cluster cannot sign without this one, for example because the threshold equals the number of nodes.
    /// The cluster stops until the node is back, so the operator should restart it between two duties.
    AlwaysStops,
    /// Restarting this node now would stop the cluster, because too many other nodes are offline or not signing.
    ///
    /// Also the fallback when deserializing a variant name that this Phalanx release does not know.
    #[serde(other)]
    Stops,
}

/// The status of a recent duty. Times are in milliseconds from the start of the duty's slot.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DutyStatus {
    pub slot: Slot,
    /// The duty's kind, as returned by [`duty::DutyKind::name`].
    pub kind: String,
    /// The duty's outcome so far.
    pub outcome: Outcome,
    /// When the beacon node returned the data for the cluster to agree on, in milliseconds from the start of the duty's slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fetched: Option<i64>,
    /// When the cluster reached consensus on the data to sign, in milliseconds from the start of the duty's slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decided: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub round: Option<u64>,
    /// When this node produced its first partial signature for the duty, in milliseconds from the start of the duty's slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signed: Option<i64>,
    /// When this node first combined a threshold of partial signatures into a full signature, in milliseconds from the start of the duty's
    /// slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub complete: Option<i64>,
    /// When a beacon node accepted the signed message, or showed that peers had published it. In milliseconds from the start of the duty's
    /// slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub published: Option<i64>,
    /// How many signed messages, such as attestations, the duty requires: one per validator, or one for each of a validator's sync
    /// subcommittees.
    pub expected: usize,
    /// How many of the duty's signed messages, such as attestations, a beacon node has accepted.
    pub done: usize,
    /// The reasons why some or all of the duty's messages were missed, as machine-readable codes such as `decided_late`. The `reasons`
    /// field maps each code to its help text.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub missed: BTreeSet<String>,
    /// The peer indices of the nodes that have sent a partial signature for this duty.
    pub signers: BTreeSet<u8>,
    /// When each node's first partial signature arrived, in milliseconds from the start of the duty's slot. Keyed by operator index.
    pub signed_by: BTreeMap<u8, i64>,
    /// How many of the duty's signed messages, such as attestations, have been found in blocks.
    pub included: Option<usize>,
    /// The slot of the first block that includes any of the duty's signatures.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub included_in: Option<Slot>,
    /// How many of the duty's published messages, such as attestations, should be in a block by now but are not.
    pub left_out: Option<usize>,
    /// Help text for the operator, for when the duty's messages were published but not included in a block.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "left_out_remedy")]
    pub left_out_help: Option<String>,
    /// The root cause of a missed duty, if known. The reason codes only name the step at which the duty stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub reasons: BTreeMap<String, String>,
    /// The consensus leader's node name, if the duty was missed because the leader did not publish the decided block or send its payload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_leader: Option<String>,
    /// The display name of the operator whose node led consensus, and then failed to publish the block or send the block's execution
    /// payload. `failed_leader` identifies the same node, but by its node name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_operator: Option<String>,
}

/// The outcome of a duty so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    Open,
    Done,
    /// Only some of the duty's signed messages were published, such as the attestations of two validators out of three.
    Part,
    Missed,
    /// This node did not publish all of the duty's signed messages, such as attestations, and could not see whether its peers published the
    /// rest. If `DutyStatus::complete` is set, a threshold of nodes did sign, and only the publication is unknown.
    Unknown,
    /// No validator is known to have this duty.
    #[default]
    #[serde(other)]
    None,
}
