//! The unsigned messages of the fast protocol (docs/protocol/fast-protocol.md). Each is bound to the connection that delivers it, and
//! only peers that speak the protocol get them.

use std::collections::BTreeSet;
use std::sync::Arc;

use eth::{Proposal, Root, Slot, ValidatorIndex};
use qbft::{Hash, PeerIndex, Round, Time};

use crate::beacon_nodes::BeaconReport;
use crate::{Duty, DutyKind, Value};

/// A message between two nodes that is neither a consensus vote nor a partial signature.
#[derive(Clone, Debug)]
pub enum PeerMessage {
    /// The sender's state. A node sends it every second and when it changes.
    Status(PeerStatus),
    /// A report on the sender's beacon nodes. Sent once per slot, to a newly connected peer, and when their checkpoints change.
    BeaconNodes(BeaconReport),
    /// The cluster's validators that the sender knows to be slashed, except slashings that the sender's operator has acknowledged. Holds at
    /// most [`crate::MOST_REPORTED_SLASHINGS`] validators. Sent with every `Status` message unless empty.
    Slashed(BTreeSet<ValidatorIndex>),
    /// The sender wants to skip ahead to `round`. It keeps voting in its current round meanwhile.
    Skip {
        /// The duty that identifies the consensus instance.
        duty: Duty,
        /// The round to skip to.
        round: Round,
    },
    /// Requests a value that the sender knows only by its hash from votes.
    ValueRequest {
        /// The duty that identifies the consensus instance.
        duty: Duty,
        /// The value's hash.
        hash: Hash,
    },
    /// The response to a request for a value.
    Value {
        /// The duty that identifies the consensus instance.
        duty: Duty,
        /// The value.
        value: Value,
    },
    /// The decided block with its payload envelope, from the node that built it (Gloas). The blobs need not be sent.
    Payload(Arc<Proposal>),
    /// Requests the full version of a signed block that the sender's beacon nodes have not seen. The node that holds the payload may send a
    /// copy.
    BlockRequest {
        /// The block's slot.
        slot: Slot,
        /// The root of the requested block.
        root: Root,
    },
    /// The response to requests for a block: the block with its payload and blobs (before Gloas).
    WholeBlock(Arc<Proposal>),
    /// The head that the sender's sync committee members would sign, or have signed.
    SyncHead {
        /// The slot of the sync committee messages.
        slot: Slot,
        /// The head block for the sender's sync committee messages in `slot`.
        head: SyncHead,
    },
}

impl PeerMessage {
    /// Returns the duty that this message belongs to and expires with. Statuses and reports have none, since the next one replaces them.
    pub fn duty(&self) -> Option<Duty> {
        match self {
            PeerMessage::Status(_) | PeerMessage::BeaconNodes(_) | PeerMessage::Slashed(_) => None,
            PeerMessage::Skip { duty, .. }
            | PeerMessage::ValueRequest { duty, .. }
            | PeerMessage::Value { duty, .. } => Some(*duty),
            PeerMessage::Payload(block) => Some(Duty::new(block.slot(), DutyKind::Payload)),
            PeerMessage::BlockRequest { slot, .. } => Some(Duty::new(*slot, DutyKind::Proposer)),
            PeerMessage::WholeBlock(block) => Some(Duty::new(block.slot(), DutyKind::Proposer)),
            PeerMessage::SyncHead { slot, .. } => Some(Duty::new(*slot, DutyKind::SyncMessage)),
        }
    }
}

/// The status that a node regularly sends to each peer. A false status can waste consensus rounds, but cannot affect safety.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    /// The first slot in whose consensus instances the sender votes. `None` while it is not voting.
    pub votes_from: Option<Slot>,
    /// The latest undecided duties for which the sender's beacon nodes returned no usable value, at most [`PeerStatus::MOST_FAILED`].
    pub failed: Vec<Duty>,
    /// Whether the sender's validator client signs only full blocks, so leaders must not blind theirs.
    pub needs_full_blocks: bool,
    /// Whether the sender's latency is too high for a round to finish within the standard QBFT timer, even with the fastest peers that make
    /// a quorum.
    pub has_slow_lines: bool,
    /// Whether the sender will shut down within seconds. Older releases ignore this field, so the sender also sets `votes_from` to `None`,
    /// which tells them that it no longer votes.
    pub is_leaving: bool,
    /// When the status was sent, by the sender's clock.
    pub sent_at: Time,
    /// Lets the receiver measure the round-trip time, as arrival time minus `echo`. The sender takes `sent_at` from the last status that it
    /// got from the receiver, and adds the time since that status arrived.
    pub echo: Option<Time>,
}

impl PeerStatus {
    /// The maximum length of the `failed` list in a `PeerStatus`.
    pub const MOST_FAILED: usize = 8;
}

/// A head block for sync committee messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncHead {
    /// The block.
    pub root: Root,
    /// The block's slot, if a beacon node has announced it.
    pub slot: Option<Slot>,
}

/// The facts that decide which protocol the cluster uses, as seen by this node. The cluster uses Phalanx's own *fast protocol* unless a
/// connected peer speaks only Charon's protocol. `old_peers` lists such peers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterProtocol {
    /// The connected peers that speak only Charon's protocol.
    pub old_peers: Vec<PeerIndex>,
    /// The nodes whose validator clients sign only full blocks. This node may be among them.
    pub full_block_nodes: Vec<PeerIndex>,
}
