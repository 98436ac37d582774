//! The types with which a caller requests the slashing protection database's permission to sign attestations or a block.

use cluster::GroupKey;
use eth::{Epoch, Root, Slot};
use serde::{Deserialize, Serialize};

/// The two kinds of duty whose signatures can be slashed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Kind {
    /// The duty to attest in a slot.
    Attestation,
    /// The duty to propose a block in a slot.
    Block,
}

/// Identifies a slashable duty by its slot and kind. The ID names no validator: for example, all of the cluster's validators that attest in
/// one slot share one `DutyId`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct DutyId {
    /// The slot the duty belongs to.
    pub slot: Slot,
    /// Whether the duty is to attest or to propose a block.
    pub kind: Kind,
}

/// The part of a message that decides whether it is slashable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Signable {
    /// An attestation, represented by the epochs of its Casper FFG source and target.
    Attestation {
        /// Epoch of the source checkpoint.
        source: Epoch,
        /// Epoch of the target checkpoint.
        target: Epoch,
    },
    /// A block proposal.
    Block {
        /// The slot of the proposed block.
        slot: Slot,
    },
}

impl Signable {
    /// Returns the kind of duty that produces this message.
    pub fn kind(&self) -> Kind {
        match self {
            Signable::Attestation { .. } => Kind::Attestation,
            Signable::Block { .. } => Kind::Block,
        }
    }
}

/// One attestation or block that a validator wants to sign, as part of a request to the slashing protection database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Item {
    /// The validator's public key, not that of a key share. So the history stays valid when the shares are replaced.
    pub key: GroupKey,
    /// The attestation's epochs or the block's slot.
    pub what: Signable,
    /// The 32 bytes that would be signed (object root and domain).
    pub signing_root: Root,
}

/// A request for permission to sign the messages of one duty, for any number of validators. The slashing DB checks the messages, and
/// records them in a single database transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The duty that the messages belong to.
    pub duty: DutyId,
    /// The messages to sign, in any order.
    pub items: Vec<Item>,
}
