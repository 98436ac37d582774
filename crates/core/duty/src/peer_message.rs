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
    /// The sender's beacon nodes. A node sends this once a slot, to a peer that connects, and when their checkpoints change.
    BeaconNodes(BeaconReport),
    /// Validators of the cluster that the sender knows to be slashed, and that its operator has not acknowledged. A node sends this with
    /// each status while there are any, and names at most [`crate::MOST_REPORTED_SLASHINGS`].
    Slashed(BTreeSet<ValidatorIndex>),
    /// The sender would rather be in this round. It goes on voting in its current round.
    Skip {
        /// The instance.
        duty: Duty,
        /// The round.
        round: Round,
    },
    /// The sender needs the value that votes have named.
    ValueRequest {
        /// The instance.
        duty: Duty,
        /// The value's hash.
        hash: Hash,
    },
    /// The response to a request for a value.
    Value {
        /// The instance.
        duty: Duty,
        /// The value.
        value: Value,
    },
    /// The decided block with its payload envelope, from the node that built it (Gloas). The blobs need not be sent.
    Payload(Arc<Proposal>),
    /// The block is signed, and the sender's beacon nodes have not seen it. The node that holds its payload may send a copy.
    BlockRequest {
        /// The block's slot.
        slot: Slot,
        /// The block.
        root: Root,
    },
    /// The response to requests for a block: the block with its payload and blobs (before Gloas).
    WholeBlock(Arc<Proposal>),
    /// The head that the sender's sync committee members would sign, or have signed.
    SyncHead {
        /// The slot of their messages.
        slot: Slot,
        /// The head.
        head: SyncHead,
    },
}

impl PeerMessage {
    /// The duty at whose end the message becomes useless. A status or a report has none; the next one replaces it.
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

/// What a node tells a peer of itself. A false status can cost rounds, and never safety.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    /// The first slot in whose instances the node votes. `None` while it votes in none.
    pub votes_from: Option<Slot>,
    /// The latest undecided duties for which its beacon nodes gave no usable value, at most [`PeerStatus::MOST_FAILED`].
    pub failed: Vec<Duty>,
    /// Whether its validator client signs only full blocks, so that leaders must not blind theirs.
    pub needs_full_blocks: bool,
    /// Whether its nearest quorum is too far for the rounds of the wire's timer.
    pub has_slow_lines: bool,
    /// Whether it stops within seconds. It names no slot in `votes_from` then, which is all that older releases read.
    pub is_leaving: bool,
    /// When it was sent, by the sender's clock.
    pub sent_at: Time,
    /// `sent_at` of the receiver's latest status, plus the time for which the sender has had that status. The receiver's clock is
    /// one round trip ahead of this when the message arrives.
    pub echo: Option<Time>,
}

impl PeerStatus {
    /// The most duties that a status names as failed.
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

/// Which protocol the cluster uses, as far as this node can tell. It is the fast one while no peer is old.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterProtocol {
    /// The connected peers that speak only Charon's protocol.
    pub old_peers: Vec<PeerIndex>,
    /// The nodes whose validator clients sign only full blocks. This node may be among them.
    pub full_block_nodes: Vec<PeerIndex>,
}
