//! The events that drive the ceremony's state machine.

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
    Left(PeerIndex),
    /// This node was killed and has restarted: no peer is connected, and some peers may be waiting for this node.
    Restarted,
    Reached {
        peer: PeerIndex,
        /// The zero-based position of the peer's [`Stage`](crate::Stage) among this ceremony's stages, as returned by `Plan::step`.
        step: u64,
    },
    /// The serialised form of a message that this node wants to broadcast. This is the response to
    /// [`Output::Encode`](crate::Output::Encode).
    Encoded(EncodedAnnouncement),
    /// A peer asks this node to sign (endorse) a message that the peer wants to broadcast.
    Endorse {
        /// The peer that wants to broadcast the message, and is asking for this node's signature of it.
        from: PeerIndex,
        /// The message that the peer wants to broadcast, such as its commitments or public keys.
        announcement: EncodedAnnouncement,
        /// Identifies the peer's request that this node sign its broadcast message. `Output::Endorse` returns this ID together with this
        /// node's signature.
        request_id: RequestId,
    },
    /// A peer has signed (endorsed) a message that this node wants to broadcast. A broadcast needs every operator's signature, so that its
    /// sender cannot give peers different versions.
    Endorsement {
        by: PeerIndex,
        /// Identifies which of this node's broadcast messages the peer signed. A node broadcasts at most one message per topic.
        topic: Topic,
        /// The peer's signature over the hash of the message that this node wants to broadcast.
        signature: Vec<u8>,
    },
    /// A peer has broadcast a message, such as its commitments or public keys. The peer first collected every operator's signature
    /// (endorsement) of the message, which shows that all of them saw the same content.
    Announced {
        from: PeerIndex,
        /// The message that the peer broadcast, with every operator's signature.
        announcement: EndorsedAnnouncement,
    },
    /// A peer sent the secret shares that it generated for this node in FROST key generation. This node adds up all operators' shares to
    /// get its key shares.
    Shares {
        from: PeerIndex,
        shares: Vec<Share>,
    },
    /// A peer sent a message of the Pedersen DKG protocol.
    Pedersen {
        from: PeerIndex,
        /// The message. Its sender broadcasts the same content to every peer.
        message: PedersenMessage,
    },
    /// A peer sent the partial signatures from its key shares.
    Signatures {
        from: PeerIndex,
        set: SignatureSet,
    },
    /// A peer sent a message that cannot be decoded.
    Unreadable {
        from: PeerIndex,
        why: String,
    },
    GaveUp {
        peer: PeerIndex,
        why: String,
    },
    /// In a resharing, an upper bound on the epochs in which this node has signed with the key shares being replaced. It is the current
    /// epoch, or the latest epoch in their slashing protection database if that is higher.
    ///
    /// This is the response to [`Output::RequestSignedUpTo`](crate::Output::RequestSignedUpTo).
    SignedUpTo(Epoch),
    /// The response to [`Output::PromiseHandover`](crate::Output::PromiseHandover), in a resharing. It confirms that the slashing
    /// protection database has stored the old key shares' last epoch on disk, and will refuse to let them sign in any later epoch.
    HandoverPromised,
    /// In a resharing, the operators agreed on a last epoch in which the old key shares may sign, but this node's slashing protection
    /// database shows that its shares have already signed in a later one. The field is that later epoch.
    HandoverTooLate(Epoch),
    /// The caller has written the ceremony's result to disk.
    Stored,
}
