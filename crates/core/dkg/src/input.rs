//! The inputs of a ceremony.

use eth::Epoch;
use qbft::PeerIndex;

use crate::{
    EncodedAnnouncement, EndorsedAnnouncement, PedersenMessage, RequestId, Share, SignatureSet, Topic,
};

/// An event for the ceremony's state machine. The same inputs in the same order lead to the same state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// A peer has connected or reconnected. Earlier messages to this peer may have been lost.
    Joined(PeerIndex),
    /// A peer has disconnected.
    Left(PeerIndex),
    /// This node was killed and has restarted: no peer is connected, and some peers may be waiting for this node.
    Restarted,
    /// A peer has reached a step.
    Reached {
        /// The peer.
        peer: PeerIndex,
        /// The number of the peer's [`Stage`](crate::Stage).
        step: u64,
    },
    /// This node's announcement, encoded: the response to [`Output::Encode`](crate::Output::Encode).
    Encoded(EncodedAnnouncement),
    /// A peer requests an endorsement of its announcement.
    Endorse {
        /// The peer.
        from: PeerIndex,
        /// The peer's announcement.
        announcement: EncodedAnnouncement,
        /// Identifies the request in the response.
        request_id: RequestId,
    },
    /// A peer has endorsed this node's announcement.
    Endorsement {
        /// The peer.
        by: PeerIndex,
        /// The topic of the announcement.
        topic: Topic,
        /// The peer's signature of the digest.
        signature: Vec<u8>,
    },
    /// A peer's announcement with the endorsements of all operators.
    Announced {
        /// The peer.
        from: PeerIndex,
        /// The peer's announcement.
        announcement: EndorsedAnnouncement,
    },
    /// A dealer's shares for this node.
    Shares {
        /// The dealer.
        from: PeerIndex,
        /// One share for each validator.
        shares: Vec<Share>,
    },
    /// A message of Pedersen's algorithm.
    Pedersen {
        /// The peer.
        from: PeerIndex,
        /// The message, which is the same for all peers.
        message: PedersenMessage,
    },
    /// The signatures of a peer's shares.
    Signatures {
        /// The peer.
        from: PeerIndex,
        /// The signatures.
        set: SignatureSet,
    },
    /// A peer sent a message that cannot be decoded.
    Unreadable {
        /// The peer.
        from: PeerIndex,
        /// The decoding error.
        why: String,
    },
    /// A peer has ended the ceremony.
    GaveUp {
        /// The peer.
        peer: PeerIndex,
        /// The reason that the peer gave.
        why: String,
    },
    /// The response to [`Output::RequestSignedUpTo`](crate::Output::RequestSignedUpTo). The value is the higher of two epochs: the current epoch,
    /// and the latest epoch in the old shares' ledger.
    SignedUpTo(Epoch),
    /// The ledger has durably stored the last epoch in which the old key shares may sign. This input answers
    /// [`Output::PromiseHandover`](crate::Output::PromiseHandover).
    HandoverPromised,
    /// The ledger refuses the agreed last epoch of the old shares, because they have already signed in a later epoch. The field is that
    /// later epoch.
    HandoverTooLate(Epoch),
    /// The result is on disk.
    Stored,
}
