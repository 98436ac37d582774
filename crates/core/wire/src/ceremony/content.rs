//! Encodes and decodes the content of announcements, the messages that an operator broadcasts during a ceremony (docs/protocol/wire.md 6.4,
//! 6.5, 6.7).

use bls::Proof;
use dkg::{Announcement, FrostCommitment, FrostKey, Topic};
use eth::Epoch;
use prost::Message as _;
use qbft::PeerIndex;

use super::{Codec, proto};
use crate::charon::MAX_ENTRIES;
use crate::fields::{Field, Fields, put_bytes};
use crate::reject::Reject;
use crate::share_map::BindFault;

/// The wire names of each kind of key ceremony broadcast: the ID in its envelope, and the protobuf type URL of its content. The last entry
/// is specific to Phalanx.
const TOPICS: [(Topic, &str, &str); 5] = [
    (
        Topic::FrostCommitments,
        "/charon/dkg/frost/2.0.0/round1/cast",
        "type.googleapis.com/dkg.dkgpb.v1.FrostRound1Casts",
    ),
    (
        Topic::FrostKeys,
        "/charon/dkg/frost/2.0.0/round2/cast",
        "type.googleapis.com/dkg.dkgpb.v1.FrostRound2Casts",
    ),
    (Topic::NodeSignature, "/charon/dkg/node_sig", "type.googleapis.com/dkg.dkgpb.v1.MsgNodeSig"),
    (
        Topic::PedersenKeys,
        "/charon/dkg/pedersen/1.0.0/node_pubkeys",
        "type.googleapis.com/dkg.dkgpb.v1.NodePubKeyMessage",
    ),
    (Topic::SignedUpTo, "/phalanx/dkg/signed_up_to", "type.googleapis.com/phalanx.wire.SignedUpTo"),
];

/// The maximum size in bytes of one entry in a key ceremony message's list, such as one validator's commitments. Allows for 256 curve
/// points of 50 encoded bytes each, one per possible key share, plus 256 bytes for other fields. Larger entries are rejected without
/// decoding.
const MAX_ENTRY: usize = 256 * 50 + 256;

pub(super) fn names(topic: Topic) -> (&'static str, &'static str) {
    let found = TOPICS.iter().find(|(known, ..)| *known == topic);
    found.map(|(_, id, type_url)| (*id, *type_url)).expect("every topic is in the table")
}

pub(super) fn topic(id: &[u8]) -> Option<Topic> {
    TOPICS.iter().find(|(_, known, _)| known.as_bytes() == id).map(|(topic, ..)| *topic)
}

impl Codec {
    pub(super) fn write_content(&self, content: &Announcement) -> Vec<u8> {
        let parties = |validator| Some(self.parties(validator, None));
        match content {
            Announcement::FrostCommitments(openings) => {
                write_entries(openings.iter().map(|opening| proto::FrostOpening {
                    parties: parties(opening.validator),
                    response: opening.proof.response.to_vec(),
                    challenge: opening.proof.challenge.to_vec(),
                    commitment: opening.commitment.iter().map(|point| point.to_vec()).collect(),
                }))
            }
            Announcement::FrostKeys(keys) => write_entries(keys.iter().map(|keys| proto::FrostKeys {
                parties: parties(keys.validator),
                group: keys.group.to_vec(),
                share: keys.share.to_vec(),
            })),
            Announcement::NodeSignature(signature) => {
                let peer_index = self.position(self.me).expect("we take part");
                proto::NodeSignature { signature: signature.clone(), peer_index }.encode_to_vec()
            }
            Announcement::PedersenKeys(keys) => self.write_ceremony_keys(keys),
            Announcement::SignedUpTo { epoch, session } => {
                proto::SignedUpTo { epoch: epoch.0, session: session.to_vec() }.encode_to_vec()
            }
        }
    }

    pub(super) fn read_content(
        &self,
        from: PeerIndex,
        topic: Topic,
        message: &[u8],
    ) -> Result<Announcement, Reject> {
        match topic {
            Topic::FrostCommitments => {
                let openings = entries(message)?.map(|entry| self.read_opening(from, entry?));
                Ok(Announcement::FrostCommitments(openings.collect::<Result<_, _>>()?))
            }
            Topic::FrostKeys => {
                let keys = entries(message)?.map(|entry| self.read_keys(from, entry?));
                Ok(Announcement::FrostKeys(keys.collect::<Result<_, _>>()?))
            }
            Topic::NodeSignature => {
                let proto::NodeSignature { signature, peer_index } = proto::NodeSignature::decode(message)?;
                expect(peer_index, self.position(from).ok_or(BindFault::UnknownPeer)?)?;
                Ok(Announcement::NodeSignature(signature))
            }
            Topic::PedersenKeys => Ok(Announcement::PedersenKeys(self.read_ceremony_keys(message)?)),
            Topic::SignedUpTo => {
                let proto::SignedUpTo { epoch, session } = proto::SignedUpTo::decode(message)?;
                Ok(Announcement::SignedUpTo { epoch: Epoch(epoch), session: sized(&session, "session")? })
            }
        }
    }

    fn read_opening(&self, from: PeerIndex, entry: &[u8]) -> Result<FrostCommitment, Reject> {
        let entry = proto::FrostOpening::decode(entry)?;
        let validator = self.validator(from, entry.parties, None)?;
        let proof = Proof {
            challenge: sized(&entry.challenge, "proof")?,
            response: sized(&entry.response, "proof")?,
        };
        let points = entry.commitment.iter().map(|point| sized(point, "commitment"));
        Ok(FrostCommitment { validator, proof, commitment: points.collect::<Result<_, _>>()? })
    }

    fn read_keys(&self, from: PeerIndex, entry: &[u8]) -> Result<FrostKey, Reject> {
        let entry = proto::FrostKeys::decode(entry)?;
        let validator = self.validator(from, entry.parties, None)?;
        Ok(FrostKey { validator, group: sized(&entry.group, "key")?, share: sized(&entry.share, "key")? })
    }

    /// Returns an operator's position among the ceremony's participants. It is lower than the operator's index if earlier operators are not
    /// taking part.
    fn position(&self, peer: PeerIndex) -> Option<u32> {
        (0..).zip(&self.participants).find(|(_, other)| **other == peer).map(|(position, _)| position)
    }

    /// Builds the validator, sender and recipient fields of one validator's entry in an outgoing FROST DKG message. If `to` is `None`, the
    /// entry is addressed to everyone.
    pub(super) fn parties(&self, validator: u32, to: Option<PeerIndex>) -> proto::FrostParties {
        proto::FrostParties { validator, source: share_number(self.me), target: to.map_or(0, share_number) }
    }

    /// Checks the address fields (`parties`) of one validator's entry in a received FROST DKG message, and returns that validator's
    /// position in the key ceremony.
    ///
    /// The sender must be `from`, and the recipient must be `to`. If `to` is `None`, the entry must be addressed to everyone.
    pub(super) fn validator(
        &self,
        from: PeerIndex,
        parties: Option<proto::FrostParties>,
        to: Option<PeerIndex>,
    ) -> Result<u32, Reject> {
        let parties = parties.ok_or(Reject::Missing("key"))?;
        self.shares.bind_sender(from, i64::from(parties.source))?;
        expect(parties.target, to.map_or(0, share_number))?;
        Ok(parties.validator)
    }
}

/// Returns the number that identifies an operator's key share in key ceremony messages: its operator index plus one.
///
/// A ceremony that removes operators leaves gaps in these numbers, such as 1, 2, 4. The resulting cluster lock numbers the same shares 1,
/// 2, 3, so its share index may differ from this number (docs/protocol/wire.md 1.1, 6.8).
pub(super) fn share_number(peer: PeerIndex) -> u32 {
    u32::from(peer.0) + 1
}

pub(super) fn expect(found: u32, expected: u32) -> Result<(), Reject> {
    if found == expected { Ok(()) } else { Err(Reject::Addressee { found, expected }) }
}

/// Converts `bytes` to a fixed-size array. If the length is wrong, the error names the field `what`.
pub(super) fn sized<const N: usize>(bytes: &[u8], what: &'static str) -> Result<[u8; N], Reject> {
    bytes.try_into().map_err(|_| Reject::Malformed(what))
}

fn write_entries(entries: impl Iterator<Item = impl prost::Message>) -> Vec<u8> {
    let mut out = Vec::new();
    for entry in entries {
        put_bytes(1, &entry.encode_to_vec(), &mut out);
    }
    out
}

/// Iterates over the repeated protobuf field 1 of a key ceremony message, without decoding the entries. Rejects a message with more than
/// `MAX_ENTRIES` fields, and an entry larger than `MAX_ENTRY` bytes.
pub(super) fn entries(message: &[u8]) -> Result<impl Iterator<Item = Result<&[u8], Reject>>, Reject> {
    if Fields::of(message).count() > MAX_ENTRIES {
        return Err(Reject::TooManyEntries { limit: MAX_ENTRIES });
    }
    Ok(Fields::of(message).filter_map(|field| match field {
        Ok(Field::Bytes(1, entry)) if entry.len() > MAX_ENTRY => Some(Err(Reject::Malformed("entry"))),
        Ok(Field::Bytes(1, entry)) => Some(Ok(entry)),
        Ok(_) => None,
        Err(reject) => Some(Err(reject)),
    }))
}
