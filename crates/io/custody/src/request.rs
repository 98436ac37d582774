//! The request and response types of [`Custody`](crate::Custody), which holds a node's key shares and its ledger. They are plain data, so
//! they can be sent to another process.

use std::collections::BTreeSet;

use bls::Signature;
use cluster::{GroupKey, Signed};
use eth::{AttestationData, BeaconBlockHeader, Container as _, DomainType, Epoch, Root, Spec};
use serde::{Deserialize, Serialize};
use slashing::{Behind, DutyId, Handover, Kind, Permit, Rejection, Signable, Watermark};

use crate::order::Message;

/// A request to the component that holds the node's key shares and slashing protection database. Each variant is documented at the
/// [`CustodyHandle`](crate::CustodyHandle) method of the same name.
#[derive(Debug, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the methods of `CustodyHandle` document the variants")]
pub enum Request {
    Check(slashing::Request),
    Permit(slashing::Request),
    PermitToSign(slashing::Request),
    Sign(Vec<(ReducedMessage, Vec<GroupKey>)>),
    SetSlashed(BTreeSet<GroupKey>),
    Expire(Epoch),
    FastForward(Vec<(GroupKey, Watermark)>),
    PromisedHandover,
    Compact,
}

/// The response to a [`Request`], from the component that holds the node's key shares and slashing protection database. The methods of
/// `CustodyHandle` document the variants.
#[derive(Debug, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the methods of `CustodyHandle` document the variants")]
pub enum Response {
    Checked(Vec<Result<(), Rejection>>),
    Permit(Result<Permit, Rejection>),
    PermitToSign(Result<Grants, Rejection>),
    Signed(Vec<Signatures>),
    Behind(Result<Vec<Behind>, Rejection>),
    Handover(Option<Handover>),
    Done,
}

/// The blocks and attestations that the ledger allows to be signed, and the validators that it refused, each with the reason.
pub(crate) type Grants = (Vec<slashing::Item>, Vec<(GroupKey, Rejection)>);

/// A message to sign, reduced to the few fields that determine its signing root. The holder of the key shares computes that root itself,
/// and never has to parse a block.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum ReducedMessage {
    /// An attestation's data. It is small enough to pass to the signer whole, unlike a block.
    Attestation(AttestationData),
    /// A block's header. The slot and the block root both follow from the header, so a caller cannot state a false slot.
    Block(BeaconBlockHeader),
    /// A message that is neither an attestation nor a block, given by domain type, epoch and root. It is refused if a signature with that
    /// domain type could lose stake or move funds.
    Other(DomainType, Epoch, Root),
}

/// The result of signing one message (a [`ReducedMessage`]) with the key shares of one or more validators.
#[derive(Debug, Serialize, Deserialize)]
pub struct Signatures {
    /// The BLS hash-to-curve point of the message's signing root, or `None` if no key share signed. Hashing to the curve is slow, so the
    /// point is returned for reuse when the partial signatures are combined.
    pub hashed: Option<Point>,
    /// For each requested validator, its partial signature as a BLS curve point, or the reason why it did not sign.
    pub each: Vec<Result<Point, Denial>>,
}

/// The reason why a validator's key share did not sign a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Denial {
    /// The node has not loaded this validator's key share.
    NoShare,
    /// A `Request::Sign` asked for a message that must not be signed:
    ///
    /// - A block or an attestation that the slashing protection database has not approved and recorded.
    /// - An exit, a builder registration or a deposit. These need the operator's approval, which `Request::Sign` does not carry.
    /// - A withdrawal credential change.
    NotPermitted,
}

/// A BLS G2 point: either a signature, or a message hashed to the curve. The process that holds the key shares sends it to the node
/// uncompressed, because decompressing a busy slot's points would take milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct Point(pub Signature);

impl Serialize for Point {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&const_hex::encode(self.0.to_uncompressed()))
    }
}

impl<'de> Deserialize<'de> for Point {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Point, D::Error> {
        let bytes = const_hex::decode_to_array(<&str>::deserialize(deserializer)?).ok();
        let point = bytes.and_then(|bytes| Signature::from_trusted(&bytes));
        point.map(Point).ok_or_else(|| serde::de::Error::custom("not a valid curve point"))
    }
}

impl ReducedMessage {
    /// Extracts the fields that determine the message's signing root, so that the process that holds the key shares can compute the root
    /// without parsing a block. Returns `None` for a builder registration or a deposit, which a running node never signs.
    pub fn of(message: &Message, spec: &Spec) -> Option<ReducedMessage> {
        let other = |signed: &Signed| {
            let (purpose, epoch) = signed.purpose(spec);
            ReducedMessage::Other(purpose, epoch, signed.object_root(spec))
        };
        match message {
            Message::Duty(Signed::Attestation { data, .. }) => Some(ReducedMessage::Attestation(*data)),
            Message::Duty(Signed::Block(proposal)) => Some(ReducedMessage::Block(*proposal.header())),
            Message::Duty(signed) => Some(other(signed)),
            Message::Payload(payload) => {
                Some(other(&Signed::Payload { slot: payload.slot(), root: payload.root() }))
            }
            Message::Registration(_) | Message::Deposit(..) => None,
        }
    }

    /// Returns the signing root: the 32 bytes that are signed.
    pub fn signing_root(&self, spec: &Spec) -> Root {
        let (purpose, epoch, root) = match *self {
            ReducedMessage::Attestation(data) => (DomainType::BeaconAttester, data.target.epoch, data.root()),
            ReducedMessage::Block(header) => {
                (DomainType::BeaconProposer, spec.epoch_of(header.slot), header.root())
            }
            ReducedMessage::Other(purpose, epoch, root) => (purpose, epoch, root),
        };
        eth::signing_root(root, spec.domain(purpose, epoch))
    }

    /// For a block or an attestation, returns its duty and its slot or epochs. The slashing protection database must have recorded these
    /// before the message may be signed. Returns `None` for other messages.
    pub(crate) fn ledger_entry(&self) -> Option<(DutyId, Signable)> {
        match *self {
            ReducedMessage::Attestation(AttestationData { slot, source, target, .. }) => Some((
                DutyId { slot, kind: Kind::Attestation },
                Signable::Attestation { source: source.epoch, target: target.epoch },
            )),
            ReducedMessage::Block(BeaconBlockHeader { slot, .. }) => {
                Some((DutyId { slot, kind: Kind::Block }, Signable::Block { slot }))
            }
            ReducedMessage::Other(..) => None,
        }
    }

    /// Whether the message may be signed without further checks, because its signature cannot put stake or fees at risk.
    ///
    /// False for blocks and attestations, which the slashing protection database must record first. Also false for exits, deposits, builder
    /// registrations and withdrawal credential changes. True for all other messages.
    ///
    /// The match lists every domain, so that a new domain forces a decision here.
    pub(crate) fn is_harmless(&self) -> bool {
        use DomainType::*;
        let ReducedMessage::Other(purpose, ..) = self else { return false };
        match purpose {
            BeaconProposer | BeaconAttester | Deposit | VoluntaryExit | BlsToExecutionChange
            | ApplicationBuilder => false,
            Randao
            | SelectionProof
            | AggregateAndProof
            | SyncCommittee
            | SyncCommitteeSelectionProof
            | ContributionAndProof
            | BeaconBuilder
            | PtcAttester
            | ProposerPreferences
            | BuilderRequestAuth => true,
        }
    }
}
