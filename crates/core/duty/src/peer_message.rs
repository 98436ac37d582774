//! The unsigned messages of the fast protocol, Phalanx's extension of Charon's consensus protocol (docs/protocol/fast-protocol.md). The
//! sender is identified by the connection on which a message arrives. Only peers that support the extension get these messages.

use std::collections::BTreeSet;
use std::sync::Arc;

use eth::{Proposal, Root, Slot, ValidatorIndex};
use qbft::{Hash, PeerIndex, Round, Time};

use crate::beacon_nodes::BeaconReport;
use crate::{Duty, DutyKind, Value};

/// A message between two nodes that is neither a consensus vote nor a partial signature.
#[derive(Clone, Debug)]
pub enum PeerMessage {
    /// A heartbeat that says whether the sender can take part in consensus. Sent every second, and when its contents change.
    Status(PeerStatus),
    /// A report on the sender's beacon nodes. Sent once per slot, to a newly connected peer, and when their checkpoints change.
    BeaconNodes(BeaconReport),
    /// The cluster's validators that the sender knows to be slashed, except slashings that the sender's operator has acknowledged. Holds at
    /// most [`crate::MOST_REPORTED_SLASHINGS`] validators. Sent with every `Status` message unless empty.
    Slashed(BTreeSet<ValidatorIndex>),
    /// The sender asks to end the current consensus round early and move to `round`. Nodes move only once a quorum has asked, so until then
    /// the sender keeps voting in its current round.
    Skip {
        /// The duty whose current consensus round the sender wants to skip.
        duty: Duty,
        /// The round to skip to.
        round: Round,
    },
    /// Requests proposed duty data, such as a block. The sender has seen the data's hash in consensus votes, but does not have the data
    /// itself.
    ValueRequest {
        /// The duty that identifies the consensus instance.
        duty: Duty,
        /// The hash of the requested duty data, as it appears in consensus votes.
        hash: Hash,
    },
    /// The response to a `ValueRequest`: the consensus value, such as a block, with the requested hash.
    Value {
        /// The duty that identifies the consensus instance.
        duty: Duty,
        /// The duty data, such as a block, that the recipient asked for in a `ValueRequest`.
        value: Value,
    },
    /// The decided block with its payload envelope, from the node that built it (Gloas). The blobs need not be sent.
    Payload(Arc<Proposal>),
    /// Asks for the unblinded version of a signed block that has not appeared on the sender's chain, so that the sender can publish it.
    ///
    /// The node that built the block has that version, and sends it just once, to the (f + 1)th peer that asks. Fewer requests do not show
    /// that publication failed, because up to f peers may be faulty.
    BlockRequest {
        /// The block's slot.
        slot: Slot,
        /// The root of the requested block.
        root: Root,
    },
    /// The response to a `BlockRequest`: the block with its payload and blobs. This message is used only before Gloas.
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
    /// Returns the duty that this message belongs to and expires with. `None` for the periodic messages (`Status`, `BeaconNodes` and
    /// `Slashed`), since the next one replaces them.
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
    /// The sender votes in QBFT consensus on the duties of this slot and later ones. `None` while it does not vote on any duty.
    pub votes_from: Option<Slot>,
    /// The duties still in consensus for which the sender has nothing to propose as leader, for example because its beacon nodes failed or
    /// are behind. Lists only the latest [`PeerStatus::MOST_FAILED`].
    pub failed: Vec<Duty>,
    /// Whether the sender's validator client cannot sign blinded blocks. If so, a node that proposes a block to the cluster as consensus
    /// leader must not blind it.
    pub needs_full_blocks: bool,
    /// Whether the sender's network latency is too high for a round to finish within the standard QBFT timer. Slow peers that the sender
    /// does not need for a quorum are ignored.
    pub has_slow_lines: bool,
    /// Whether the sender will shut down within seconds. Older releases ignore this field, so the sender also sets this status's
    /// `votes_from` to `None`. That tells them not to count on it in consensus.
    pub is_leaving: bool,
    /// When the status was sent, by the sender's clock.
    pub sent_at: Time,
    /// The `sent_at` of the last status that the sender got from the receiver, plus the time for which the sender has held that status. The
    /// receiver subtracts this from the time of arrival to get the round-trip time.
    pub echo: Option<Time>,
}

impl PeerStatus {
    /// The maximum length of the `failed` list in a peer's status message. That list holds the duties for which the sender's beacon nodes
    /// returned no usable data.
    pub const MOST_FAILED: usize = 8;
}

/// The head block that a node has signed, or intends to sign, in its sync committee messages. Nodes exchange these so that they all sign
/// the same head.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncHead {
    /// The root of the head block that the sync committee messages sign.
    pub root: Root,
    /// The block's slot, if a beacon node has announced it.
    pub slot: Option<Slot>,
}

/// Lists the nodes that limit which protocol features the cluster can use, as seen by this node. A single connected peer that speaks only
/// Charon's protocol turns off the consensus shortcuts of Phalanx's own *fast protocol*. `old_peers` lists such peers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterProtocol {
    /// The connected peers that do not support Phalanx's own peer protocol. They speak only the protocol of Charon, Obol's distributed
    /// validator client.
    pub old_peers: Vec<PeerIndex>,
    /// The nodes whose validator clients do not sign blinded blocks, and need the block with its execution payload. This node may be among
    /// them.
    pub full_block_nodes: Vec<PeerIndex>,
}
