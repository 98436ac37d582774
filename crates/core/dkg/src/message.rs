//! The messages between operators. The connection identifies the sender, so the messages do not name it.

mod pedersen;

use std::fmt;
use std::sync::Arc;

use bls::Proof;
use cluster::GroupKey;
use eth::Epoch;
use zeroize::Zeroizing;

pub use pedersen::{
    Deal, Deals, Justification, Justifications, PedersenKeys, PedersenMessage, Response, Responses,
};

/// The hash of a broadcast message, which every operator signs to confirm that all have seen the same content. It covers the key ceremony's
/// session hash, the kind of message and its encoded content.
pub type Digest = [u8; 32];

/// The placeholder that a leaving operator announces instead of its signature of the lock (docs/protocol/wire.md 6.7).
pub const LEAVING: [u8; 4] = [0xde, 0xad, 0xbe, 0xef];

/// The kind of a message that an operator broadcasts during a key ceremony (an `Announcement`). Each operator broadcasts at most one
/// message of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// FROST round 1: the dealer's commitments.
    FrostCommitments,
    /// FROST round 2: the public keys that the operator computed.
    FrostKeys,
    /// The operator's signature of the new cluster lock's hash, made with its node's identity key.
    NodeSignature,
    /// The operator's ephemeral public key for the Pedersen DKG protocol. Peers use it to encrypt shares for that operator, and to verify
    /// the operator's messages.
    PedersenKeys,
    /// In a resharing, an operator's report of the last epoch in which its old key shares may have signed. It is never sent to nodes that
    /// run Charon, which does not support it.
    SignedUpTo,
}

/// A message that an operator broadcasts. Every peer must receive the same content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Announcement {
    FrostCommitments(Vec<FrostCommitment>),
    FrostKeys(Vec<FrostKey>),
    /// The node's signature of the new cluster lock's hash: 65 bytes, `R ‖ S ‖ V`. An operator that leaves the cluster sends the fixed
    /// placeholder [`LEAVING`] instead.
    NodeSignature(Vec<u8>),
    PedersenKeys(PedersenKeys),
    /// In a resharing, the operator's report that it has not signed in any epoch after `epoch` with the key shares being replaced.
    SignedUpTo {
        /// The latest epoch in which the sender may have signed so far with its current key shares, which the resharing replaces. From all
        /// these reports, the operators compute the last epoch in which those shares may sign.
        epoch: Epoch,
        /// A hash of the sender's peer index and the one-time public keys that all operators generated for this key ceremony. So nobody can
        /// replay this message in another operator's name, or in a later key ceremony.
        session: Digest,
    },
}

impl Announcement {
    /// Returns which kind of broadcast message this is, without its content.
    pub fn topic(&self) -> Topic {
        match self {
            Announcement::FrostCommitments(_) => Topic::FrostCommitments,
            Announcement::FrostKeys(_) => Topic::FrostKeys,
            Announcement::NodeSignature(_) => Topic::NodeSignature,
            Announcement::PedersenKeys(_) => Topic::PedersenKeys,
            Announcement::SignedUpTo { .. } => Topic::SignedUpTo,
        }
    }
}

/// A dealer's commitment for one validator, with a proof that the dealer knows the committed secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FrostCommitment {
    /// The validator's position among the new validators, from 0.
    pub validator: u32,
    /// The proof that the dealer knows the secret key of the first point in `commitment`.
    pub proof: Proof,
    /// The commitment to the dealer's polynomial: `threshold` compressed points.
    pub commitment: Vec<[u8; 48]>,
}

/// The public keys that one operator derived for one validator in FROST key generation: the validator's key, and the key of that operator's
/// own share. Peers compare them with their own results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrostKey {
    /// The validator's position among the new validators, from 0.
    pub validator: u32,
    pub group: [u8; 48],
    pub share: [u8; 48],
}

/// A key ceremony broadcast message, together with its serialised bytes and the hash that operators sign for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedAnnouncement {
    /// The message (announcement) that an operator broadcasts to all others, in decoded form.
    pub content: Announcement,
    /// The hash of this broadcast message. Every operator signs it, which shows that all of them saw the same content.
    pub digest: Digest,
    /// The serialised form of `content`, as sent to peers. This crate does not interpret these bytes.
    pub wire: Arc<[u8]>,
}

/// A message that one operator broadcasts during a key ceremony, countersigned by all operators to show that they saw the same content. The
/// signatures are ordered by operator index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndorsedAnnouncement {
    /// The message being broadcast, such as an operator's commitments or public keys, together with its hash. Every operator signed that
    /// hash to show that all of them saw the same content.
    pub announcement: EncodedAnnouncement,
    /// The operators' 65-byte signatures of `announcement.digest`, ordered by operator index.
    pub signatures: Vec<Vec<u8>>,
}

/// A dealer's share for one member and one validator. `Debug` does not print the secret.
#[derive(Clone, PartialEq, Eq)]
pub struct Share {
    /// The validator's position among the validators that this ceremony creates, from 0.
    pub validator: u32,
    /// The secret share, big-endian. It is the value of the dealer's polynomial at the recipient's share index.
    pub secret: Zeroizing<[u8; 32]>,
}

impl fmt::Debug for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Share of validator {}", self.validator)
    }
}

/// The kinds of message that are signed with the key shares during a ceremony.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SignedObject {
    /// The new validators' deposit messages for one amount. The number is an index into the cluster's list of deposit amounts, which is
    /// sorted smallest first.
    Deposits(u8),
    Registrations,
    LockHash,
}

/// One operator's partial signatures of the deposits, the builder registrations or the cluster lock hash. There is one signature per
/// validator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignatureSet {
    pub object: SignedObject,
    /// The compressed signatures, sorted by validator public key.
    pub signatures: Vec<(GroupKey, [u8; 96])>,
}
