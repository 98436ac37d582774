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
    /// Report to all peers that this node has reached this step of the key ceremony. Steps are counted from 0.
    Step(u64),
    /// Serialize a message that this node wants to broadcast, and pass the bytes back to the ceremony as
    /// [`Input::Encoded`](crate::Input::Encoded).
    Encode(Announcement),
    /// Ask a peer to sign (endorse) a message that this node wants to broadcast. Peers accept a broadcast only if every operator has signed
    /// it.
    RequestEndorsement {
        /// The peer to ask for a signature. Every operator must sign a broadcast, so that the sender cannot give peers different versions
        /// of it.
        of: PeerIndex,
        /// The message that this node wants to broadcast, and that the peer is asked to sign.
        announcement: EncodedAnnouncement,
    },
    /// Send a peer this node's signature (endorsement) of the message that the peer wants to broadcast.
    Endorse {
        /// Identifies the peer's request that this node sign its broadcast message. Copied from the `Input::Endorse` that delivered the
        /// request.
        request_id: RequestId,
        /// This node's signature over the digest of the message that the peer wants to broadcast.
        signature: [u8; 65],
    },
    /// Send one peer its copy of a message that this node is broadcasting. Emitted for each peer once all operators have signed the
    /// message, which proves that everyone gets the same version.
    Announce {
        to: PeerIndex,
        /// The key ceremony message to deliver, such as this node's commitments. It carries every operator's signature, as proof that all
        /// peers get the same version.
        announcement: Arc<EndorsedAnnouncement>,
    },
    /// Send an operator of the new cluster the secret shares that this node has dealt to it. No other peer may see these shares.
    Shares {
        to: PeerIndex,
        shares: Vec<Share>,
    },
    /// Send a message of the Pedersen DKG protocol to a peer.
    ///
    /// The caller must not resend it on its own. The peer may run Charon, which would treat a duplicate as a new message.
    Pedersen {
        to: PeerIndex,
        message: Arc<PedersenMessage>,
    },
    /// Send the partial signatures from this node's key shares to a peer.
    Signatures {
        to: PeerIndex,
        /// This node's partial signatures, one for each validator. They sign the deposits, the builder registrations or the cluster lock
        /// hash.
        set: Arc<SignatureSet>,
    },
    /// Query the slashing protection database for the last epoch in which this node signed with the key shares that are being replaced.
    /// Respond with [`Input::SignedUpTo`](crate::Input::SignedUpTo).
    RequestSignedUpTo,
    /// In a resharing, store this epoch in the slashing protection database as the last in which the old key shares may sign before the new
    /// ones take over. Respond with [`Input::HandoverPromised`](crate::Input::HandoverPromised) when the record is on disk. Respond with
    /// [`Input::HandoverTooLate`](crate::Input::HandoverTooLate) if the shares have already signed after this epoch.
    PromiseHandover(Epoch),
    /// Remove the last signing epoch that `PromiseHandover` stored for the old key shares in the slashing protection database. The
    /// resharing has failed and there will be no new shares, so the old ones must be able to keep signing.
    WithdrawHandover,
    /// Write the new cluster lock and this node's key shares to disk atomically, and respond with [`Input::Stored`](crate::Input::Stored).
    Store(Box<CeremonyResult>),
    Finished,
    /// The ceremony is over, and no operator gets keys. Report the cause to all peers.
    Failed(Failure),
}

/// A node's result from a successful ceremony: the new cluster lock and its own key shares.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CeremonyResult {
    /// The new cluster lock, already verified. Its hash is signed with every validator key share, and with every node's identity key.
    pub lock: Lock,
    /// This node's key share for each validator, in the order in which the cluster lock lists the validators.
    pub shares: Vec<SecretKey>,
    /// In a resharing, the last epoch in which the replaced key shares may sign. `None` for any other key ceremony.
    ///
    /// Also `None` if nodes may run Charon, which cannot agree on such an epoch. All nodes must then be stopped for two epochs before the
    /// new shares are used, so that old and new shares never sign in the same epoch.
    pub last_old_epoch: Option<Epoch>,
}
