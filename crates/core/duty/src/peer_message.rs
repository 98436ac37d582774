//! The unsigned messages of the fast protocol, Phalanx's extension of Charon's consensus protocol (docs/protocol/fast-protocol.md). The
//! sender is identified by the connection on which a message arrives. Only peers that support the extension get these messages.

use std::collections::BTreeSet;
use std::sync::Arc;

use eth::{Proposal, Root, Slot, ValidatorIndex};
use qbft::{Hash, PeerIndex, Round, Time};

use crate::beacon_nodes::BeaconReport;
use crate::{Duty, DutyKind, EvidenceReport, Value};

/// The interval between statuses at the quick pace (`engine/pace.rs`).
pub(crate) const STATUS_INTERVAL_MS: i64 = 1_000;

/// A message between two nodes that is neither a consensus vote nor a partial signature.
#[derive(Clone, Debug)]
pub enum PeerMessage {
    /// A heartbeat that says whether the sender can take part in consensus. Sent every second, and when its contents change.
    Status(PeerStatus),
    /// A report on the state of the sender's beacon nodes. A node sends it to all peers once per slot, and whenever the checkpoints in the
    /// report change. A peer also gets the latest report when it connects.
    BeaconNodes(BeaconReport),
    /// The cluster's validators that the sender knows to be slashed, except slashings that the sender's operator has acknowledged. Holds at
    /// most [`crate::MOST_REPORTED_SLASHINGS`] validators. Sent with every `Status` message unless empty.
    Slashed(BTreeSet<ValidatorIndex>),
    /// The sender's evidence of a second signer. Sent with every `Status` message unless empty.
    Evidence(EvidenceReport),
    /// The sender asks to end the current consensus round early and move to `round`. Nodes move only once a quorum has asked, so until then
    /// the sender keeps voting in its current round.
    Skip {
        /// The duty whose current consensus round the sender wants to skip.
        duty: Duty,
        round: Round,
    },
    /// Requests proposed duty data, such as a block. The sender has seen the data's hash in consensus votes, but does not have the data
    /// itself.
    ValueRequest {
        duty: Duty,
        /// The hash of the requested duty data, as it appears in consensus votes.
        hash: Hash,
    },
    /// The response to a `ValueRequest`: the consensus value, such as a block, with the requested hash.
    Value {
        duty: Duty,
        /// The duty data, such as a block, that the recipient asked for in a `ValueRequest`.
        value: Value,
    },
    /// The decided block with its payload envelope (Gloas). The node that built the block sends this after consensus, so that the peers can
    /// sign the envelope. The blobs are left out when the message is encoded.
    Payload(Arc<Proposal>),
    /// Asks the node that built a blinded block for the full version. The sender has not seen the signed block on chain, and wants to
    /// publish it.
    ///
    /// Up to f peers may be faulty, so one request does not prove that publication failed. The building node waits for f + 1 requests, and
    /// then sends one copy, to the last of those requesters. No other peer gets a copy, so the block is lost if that requester fails to
    /// publish too.
    BlockRequest { slot: Slot, root: Root },
    /// The response to a `BlockRequest`: the block with its payload and blobs before Gloas, and with its signatures from Izar on.
    WholeBlock(Arc<Proposal>),
    /// Votes and releases from the peer's keeper to this node's, from Izar on. The engine does not read them.
    Keeper { duty: Duty, messages: Vec<Vec<u8>> },
    /// The head that the sender's sync committee members would sign, or have signed.
    SyncHead { slot: Slot, head: SyncHead },
}

impl PeerMessage {
    /// Returns the duty that this message belongs to and expires with. `None` for the periodic messages, since the next one replaces
    /// them.
    pub fn duty(&self) -> Option<Duty> {
        match self {
            PeerMessage::Status(_)
            | PeerMessage::BeaconNodes(_)
            | PeerMessage::Slashed(_)
            | PeerMessage::Evidence(_) => None,
            PeerMessage::Skip { duty, .. }
            | PeerMessage::Keeper { duty, .. }
            | PeerMessage::ValueRequest { duty, .. }
            | PeerMessage::Value { duty, .. } => Some(*duty),
            PeerMessage::Payload(block) => Some(Duty::new(block.slot(), DutyKind::Payload)),
            PeerMessage::BlockRequest { slot, .. } => Some(Duty::new(*slot, DutyKind::Proposer)),
            PeerMessage::WholeBlock(block) => Some(Duty::new(block.slot(), DutyKind::Proposer)),
            PeerMessage::SyncHead { slot, .. } => Some(Duty::new(*slot, DutyKind::SyncMessage)),
        }
    }
}

/// A regular message in which a node tells each peer whether it can vote in consensus and lead a round. Peers use it to avoid waiting for a
/// node that cannot.
///
/// A false status can waste consensus rounds, but cannot affect safety.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    /// The sender votes in QBFT consensus on the duties of this slot and later ones. `None` while it does not vote on any duty.
    pub votes_from: Option<Slot>,
    /// The undecided duties for which the sender would have nothing to propose if it had to lead a round. For example, its beacon nodes
    /// have failed or are behind.
    ///
    /// The list has at most [`PeerStatus::MOST_FAILED`] entries, and keeps the latest duties.
    pub failed: Vec<Duty>,
    /// Whether the sender's validator client cannot sign blinded blocks. If so, a node that proposes a block to the cluster as consensus
    /// leader must not blind it.
    pub needs_full_blocks: bool,
    /// Whether the sender's links to its peers are too slow for QBFT's standard round timer. The sender judges this by its round-trip times
    /// to the fastest peers that form a quorum with it.
    pub has_slow_lines: bool,
    /// Whether the sender will shut down within seconds. The sender then also sets this status's `votes_from` to `None`, so that
    /// its peers do not count on it in consensus.
    pub is_leaving: bool,
    /// When the status was sent, by the sender's clock.
    pub sent_at: Time,
    /// The `sent_at` of the last status that the sender got from the receiver, plus the time for which the sender has held that status. The
    /// receiver subtracts this from the time of arrival to get the round-trip time.
    pub echo: Option<Time>,
    /// The next status follows within this time. Less than a second counts as a second.
    pub next_in_ms: u16,
}

impl PeerStatus {
    /// The maximum length of the `failed` list in a peer's status message. That list holds the duties for which the sender's beacon nodes
    /// returned no usable data.
    pub const MOST_FAILED: usize = 8;

    /// Returns the time until the next status, if the sender pauses for longer than at the quick pace.
    pub fn pause(&self) -> Option<std::time::Duration> {
        let is_pausing = i64::from(self.next_in_ms) > STATUS_INTERVAL_MS;
        is_pausing.then(|| std::time::Duration::from_millis(self.next_in_ms.into()))
    }
}

/// The head block that a node has signed, or intends to sign, in its sync committee messages. Nodes exchange these so that they all sign
/// the same head.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncHead {
    pub root: Root,
    /// The block's slot, if a beacon node has announced it.
    pub slot: Option<Slot>,
}

/// The nodes that keep the cluster from using one of Phalanx's protocol features, as seen by this node.
///
/// While `old_peers` is not empty, consensus runs without Phalanx's shortcuts, such as skipping an offline leader's round. While
/// `full_block_nodes` is not empty, leaders propose full blocks instead of blinding them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterProtocol {
    /// The connected peers that do not support Phalanx's own peer protocol. They speak only the protocol of Charon.
    pub old_peers: Vec<PeerIndex>,
    /// The nodes whose validator clients do not sign blinded blocks, and need the block with its execution payload. This node may be among
    /// them.
    pub full_block_nodes: Vec<PeerIndex>,
}
