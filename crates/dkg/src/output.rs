//! The outputs of a ceremony.

use std::sync::Arc;

use bls::SecretKey;
use cluster::Lock;
use eth::Epoch;
use qbft::PeerIndex;

use crate::{
    Announcement, EncodedAnnouncement, EndorsedAnnouncement, Failure, PedersenMessage, Share, SignatureSet,
};

/// Identifies a request in its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId(pub u64);

/// Something to be done. Messages for a peer that is not connected may be dropped: the ceremony repeats them when it
/// reconnects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Report to all peers that this node has reached this step.
    Step(u64),
    /// Encode this node's announcement and return it as [`Input::Encoded`](crate::Input::Encoded).
    Encode(Announcement),
    /// Request a peer's endorsement of this node's announcement.
    AskEndorsement {
        /// The peer.
        of: PeerIndex,
        /// The announcement.
        announcement: EncodedAnnouncement,
    },
    /// Endorse a peer's announcement.
    Endorse {
        /// The request, from the input.
        request_id: RequestId,
        /// This node's signature of the announcement's digest.
        signature: [u8; 65],
    },
    /// Send this node's announcement with the endorsements of all operators.
    Announce {
        /// The peer.
        to: PeerIndex,
        /// The announcement.
        announcement: Arc<EndorsedAnnouncement>,
    },
    /// Send a member its shares. They are secret and for this peer alone.
    Shares {
        /// The member.
        to: PeerIndex,
        /// One for each validator.
        shares: Vec<Share>,
    },
    /// Send a message of Pedersen's algorithm, exactly as often as this output comes: Charon mistakes a repeated message for a
    /// new one.
    Pedersen {
        /// The peer.
        to: PeerIndex,
        /// The message, which is the same for all peers.
        message: Arc<PedersenMessage>,
    },
    /// Send the signatures of this node's shares.
    Signatures {
        /// The peer.
        to: PeerIndex,
        /// The signatures.
        set: Arc<SignatureSet>,
    },
    /// Request from the ledger of the old shares how far it has signed, and respond with [`Input::SignedUpTo`](crate::Input::SignedUpTo).
    AskSignedUpTo,
    /// Have the ledger of the old shares promise to sign nothing after this epoch. Respond with
    /// [`Input::HandoverPromised`](crate::Input::HandoverPromised) when the promise is on disk, or with
    /// [`Input::HandoverTooLate`](crate::Input::HandoverTooLate) if the ledger has signed later already.
    PromiseHandover(Epoch),
    /// Have the ledger withdraw the promise: there will be no new shares.
    WithdrawHandover,
    /// Write the result to disk, completely or not at all, and respond with [`Input::Stored`](crate::Input::Stored).
    Store(Box<CeremonyResult>),
    /// The ceremony is over, and all operators have their keys.
    Finished,
    /// The ceremony is over, and no operator gets keys. Report the cause to all peers.
    Failed(Failure),
}

/// What a node gets from a ceremony.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CeremonyResult {
    /// The lock: verified, and signed by all shares and all nodes.
    pub lock: Lock,
    /// The node's share of each validator, in the lock's order.
    pub shares: Vec<SecretKey>,
    /// The last epoch of the old shares that these replace. If these replace old shares and it is `None`, all nodes have to
    /// be stopped for two epochs first.
    pub last_old_epoch: Option<Epoch>,
}
