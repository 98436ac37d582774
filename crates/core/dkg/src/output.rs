//! The actions that the ceremony's state machine requests from its caller.

use std::sync::Arc;

use bls::SecretKey;
use cluster::Lock;
use eth::Epoch;
use qbft::PeerIndex;

use crate::{
    Announcement, EncodedAnnouncement, EndorsedAnnouncement, Failure, PedersenMessage, Share, SignatureSet,
};

/// The ID of a request. The response repeats this ID, so that it can be matched with the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId(pub u64);

/// An action for the ceremony's caller. The caller may drop messages for a disconnected peer, because the ceremony resends them when the
/// peer reconnects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Report to all peers that this node has reached this step.
    Step(u64),
    /// Serialize a message that this node wants to broadcast, and pass the bytes back to the ceremony as
    /// [`Input::Encoded`](crate::Input::Encoded).
    Encode(Announcement),
    /// Ask a peer to sign (endorse) a message that this node wants to broadcast. Peers accept a broadcast only if every operator has signed
    /// it.
    RequestEndorsement {
        /// The peer that is asked to sign this node's broadcast message.
        of: PeerIndex,
        /// The announcement to be endorsed.
        announcement: EncodedAnnouncement,
    },
    /// Send a peer this node's signature (endorsement) of the message that the peer wants to broadcast.
    Endorse {
        /// The ID of the peer's request for this signature, copied from `Input::Endorse`.
        request_id: RequestId,
        /// This node's signature of the announcement's digest.
        signature: [u8; 65],
    },
    /// Send this node's broadcast message to one peer, once every operator has signed it.
    Announce {
        /// The peer to send the announcement to.
        to: PeerIndex,
        /// This node's broadcast message, with every operator's signature.
        announcement: Arc<EndorsedAnnouncement>,
    },
    /// Send a member its secret shares. No other peer may see these shares.
    Shares {
        /// The recipient.
        to: PeerIndex,
        /// One share for each validator.
        shares: Vec<Share>,
    },
    /// Send a message of Pedersen's algorithm. Charon would treat a duplicate as a new message. So the caller must not send the message
    /// again.
    Pedersen {
        /// The peer to send the message to.
        to: PeerIndex,
        /// The message, which is the same for all peers.
        message: Arc<PedersenMessage>,
    },
    /// Send the partial signatures from this node's key shares to a peer.
    Signatures {
        /// The peer to send the signatures to.
        to: PeerIndex,
        /// This node's partial signatures, one for each validator.
        set: Arc<SignatureSet>,
    },
    /// Query the ledger for the last epoch in which the old key shares signed. Respond with
    /// [`Input::SignedUpTo`](crate::Input::SignedUpTo).
    RequestSignedUpTo,
    /// Store this epoch in the ledger as the last epoch in which the old key shares may sign. Respond with
    /// [`Input::HandoverPromised`](crate::Input::HandoverPromised) when the record is on disk. Respond with
    /// [`Input::HandoverTooLate`](crate::Input::HandoverTooLate) if the shares have already signed after this epoch.
    PromiseHandover(Epoch),
    /// Undo `PromiseHandover`, so that the ledger lets the old key shares keep signing. The ceremony has failed, and there will be no new
    /// shares.
    WithdrawHandover,
    /// Write the result to disk atomically, and respond with [`Input::Stored`](crate::Input::Stored).
    Store(Box<CeremonyResult>),
    /// The ceremony is over, and all operators have their keys.
    Finished,
    /// The ceremony is over, and no operator gets keys. Report the cause to all peers.
    Failed(Failure),
}

/// A node's result from a successful ceremony: the new cluster lock and its own key shares.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CeremonyResult {
    /// The lock: verified, and signed by all shares and all nodes.
    pub lock: Lock,
    /// The node's share of each validator, in the lock's order.
    pub shares: Vec<SecretKey>,
    /// The last epoch in which the replaced shares may sign. There is no such epoch if Charon nodes take part in the resharing. In that
    /// case, all nodes must be stopped for two epochs before the new shares are used.
    pub last_old_epoch: Option<Epoch>,
}
