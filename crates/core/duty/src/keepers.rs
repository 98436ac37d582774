//! Signing from Izar on. The nodes' keepers sign among themselves (docs/protocol/threshold-signing.md), and the engine only tells its own
//! keeper what to sign, and publishes the result.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::izar::{PayloadAttestationMessage, SignedProposerPreferences, SingleAttestation, XmssSignature};
use eth::{Epoch, Root, XmssSignedBlock, XmssSignedPayload};
use qbft::PeerIndex;

use crate::{Duty, Reason, Signed};

/// A message for the keeper to sign. The slashing DB has recorded it, if it is a block or an attestation.
#[derive(Clone, Debug)]
pub struct KeeperRequest {
    pub key: GroupKey,
    pub signed: Signed,
    /// Whether the validator proposes soon, and so has to save leaves.
    pub has_proposal: bool,
}

/// What this node's keeper reports about one message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeeperReport {
    pub duty: Duty,
    pub key: GroupKey,
    pub signing_root: Root,
    pub news: KeeperNews,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeeperNews {
    /// This operator's keeper has voted for the message, which the keeper has authenticated. `source` is zero except for an attestation.
    Voted { operator: PeerIndex, source: Epoch },
    /// The keeper has verified the signature.
    Signed(XmssSignature),
    /// The keeper has too few free leaves for this kind of message. It may still follow its peers.
    NoLeaf,
    /// The keeper cannot use the validator's key.
    NoKey,
}

/// Messages with leanXMSS signatures, to submit to the beacon node.
#[derive(Clone, Debug)]
pub enum XmssPublication {
    Attestations(Vec<SingleAttestation>),
    Block(Box<XmssSignedBlock>),
    Payload(Box<XmssSignedPayload>),
    PayloadAttestations(Vec<PayloadAttestationMessage>),
    ProposerPreferences(Vec<SignedProposerPreferences>),
}

/// The progress of one validator's signature for one duty.
#[derive(Debug, Default)]
pub(crate) struct KeeperSigning {
    /// What this node has asked its keeper to sign, with the signing root.
    pub(crate) requested: Option<(Root, Signed)>,
    pub(crate) voters: BTreeSet<PeerIndex>,
    pub(crate) refusal: Option<Reason>,
    pub(crate) is_signed: bool,
    /// A signature that waits for the block's attestations.
    pub(crate) unpublished: Option<XmssSignature>,
    pub(crate) is_published: bool,
}

impl KeeperSigning {
    pub(crate) fn needs_request(&self, signing_root: Root) -> bool {
        self.requested.as_ref().is_none_or(|(requested, _)| *requested != signing_root)
            || (self.refusal.is_some() && !self.is_signed)
    }
}

pub(crate) type KeeperSignings = BTreeMap<GroupKey, KeeperSigning>;
