//! A node's `/status.json` as commands read it. The node may be of another release than the command, so every field has a default, an
//! `Option` marks what a reader must be able to miss, and names of states are text.

use std::collections::BTreeMap;

use eth::{Root, Slot};
use serde::Deserialize;

/// Declares structs whose fields are public and may be missing. The fields have the names and meanings of the JSON.
macro_rules! lenient {
    ($($(#[$about:meta])* $name:ident { $($field:ident: $type:ty),* $(,)? })*) => {$(
        $(#[$about])*
        #[derive(Clone, Debug, Default, Deserialize)]
        #[serde(default)]
        #[allow(missing_docs, reason = "the structs that the node writes describe the fields")]
        pub struct $name { $(pub $field: $type),* }
    )*};
}

lenient! {
    /// The state of a running node.
    NodeStatus {
        node: Identity,
        ready: Ready,
        verdict: Verdict,
        slot: Slot,
        epoch: u64,
        changes: Vec<Change>,
        backup_due: Option<String>,
        former_shares: Option<String>,
        recovery: Option<String>,
        peers: Vec<Peer>,
        protocol: Lines,
        beacon_nodes: BeaconNodes,
        next: Lines,
        duties: Vec<Duty>,
    }

    /// Which node it is.
    Identity { name: String, operator: Option<String> }

    /// Whether it can do its duties.
    Ready { is_ready: bool, text: String }

    /// Sentences about one subject.
    Lines { lines: Vec<String> }

    /// How the cluster stands. Release 0.1.0 has only a level, a title and a detail, and 0.2.0 has no facts.
    Verdict {
        level: String,
        state: String,
        title: Option<String>,
        facts: Option<Vec<String>>,
        advice: Vec<String>,
        detail: String,
        is_working: Option<bool>,
        margin: Margin,
        nodes: Vec<NodeVerdict>,
        troubles: Vec<Trouble>,
    }

    /// How far the cluster is from standing still.
    Margin { nodes: u64, able: u64, starting: u64, text: String }

    /// Whether the cluster can count on one node.
    NodeVerdict { state: String, text: Option<String> }

    /// Something that is wrong now.
    Trouble { key: String, level: String, title: String, remedy: String }

    /// A suggested change of the cluster.
    Change {
        id: String,
        title: String,
        author: String,
        state: String,
        is_closed: bool,
        waits_for_me: bool,
        approved: Vec<String>,
        missing: Vec<String>,
        expires_s: u64,
    }

    /// An operator's node, which may be this one.
    Peer {
        name: String,
        operator: Option<String>,
        program: Option<String>,
        is_me: bool,
        is_connected: bool,
        signed: u64,
        expected: u64,
        late: u64,
        trouble: Option<String>,
        lock_hash: Option<Root>,
    }

    /// The beacon nodes of the cluster.
    BeaconNodes { own: Vec<OwnBeaconNode>, operators: Vec<OperatorClients>, split: Vec<String>, exposure: Exposure }

    /// One of this node's beacon nodes.
    OwnBeaconNode { name: String, line: String, remedy: Option<String> }

    /// The clients of each of an operator's beacon nodes.
    OperatorClients { name: String, clients: Vec<String> }

    /// What a bug in one client can do.
    Exposure { harm: String, unknown: Vec<String>, lacks_second_client: bool, lines: Vec<String> }

    /// A duty of the last epochs.
    Duty {
        kind: String,
        slot: Slot,
        outcome: String,
        expected: u64,
        done: u64,
        included: Option<u64>,
        left_out: Option<u64>,
        cause: Option<String>,
        reasons: BTreeMap<String, String>,
        failed_operator: Option<String>,
        failed_leader: Option<String>,
        left_out_remedy: Option<String>,
    }
}
