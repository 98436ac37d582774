//! Encodes and decodes the messages of Pedersen's DKG algorithm (docs/protocol/wire.md 6.5).
//!
//! Each message is about one validator. No list in a message may be longer than the number of operators, which is checked before anything
//! is decoded.

use dkg::{Deal, Deals, Justification, Justifications, PedersenKeys, PedersenMessage, Response, Responses};
use prost::Message as _;

use super::broadcast::only;
use super::content::{entries, sized};
use super::{Channel, Codec, proto};
use crate::fields::{Field, Fields, put_bytes};
use crate::reject::Reject;

/// The bytes allowed per operator in a received Pedersen DKG message. The size limit is `operators * ROOM + REST`, where `REST` covers the
/// fixed part. An honest message needs `operators * 160 + 150` bytes.
const ROOM: usize = 192;
const REST: usize = 256;

/// The protobuf field numbers under which a Pedersen DKG message can hold a list. Before a message is decoded, these fields are counted, to
/// reject a list that is longer than the number of operators.
const LISTS: [u32; 2] = [2, 3];

impl Codec {
    /// Encodes the public keys that an operator announces for a Pedersen DKG. One is an ephemeral key for this ceremony. In a resharing,
    /// the public keys of the operator's existing key shares follow. If the operator has no shares, that field is omitted.
    pub(super) fn write_ceremony_keys(&self, keys: &PedersenKeys) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes(1, &self.definition_hash, &mut out);
        put_bytes(2, &keys.key, &mut out);
        let mut shares = Vec::new();
        for share in &keys.shares {
            put_bytes(1, share, &mut shares);
        }
        if !shares.is_empty() {
            put_bytes(3, &shares, &mut out);
        }
        out
    }

    pub(super) fn read_ceremony_keys(&self, message: &[u8]) -> Result<PedersenKeys, Reject> {
        self.require_ours(message)?;
        let shares = entries(only(message, 3)?)?.map(|share| sized(share?, "key"));
        Ok(PedersenKeys { key: sized(only(message, 2)?, "key")?, shares: shares.collect::<Result<_, _>>()? })
    }

    /// Encodes a message of the Pedersen DKG. Also returns its `Channel`, the message type that determines which libp2p protocol it is sent
    /// on.
    pub(super) fn write_step(&self, message: &PedersenMessage) -> (Channel, Vec<u8>) {
        match message {
            PedersenMessage::Deals(deals) => (Channel::Deals, write_deals(deals)),
            PedersenMessage::Responses(responses) => (Channel::Responses, write_responses(responses)),
            PedersenMessage::Justifications(shown) => (Channel::Justifications, write_justifications(shown)),
            PedersenMessage::ShareKey(key) => {
                let mut out = Vec::new();
                put_bytes(1, &self.definition_hash, &mut out);
                if let Some(key) = key {
                    put_bytes(2, key, &mut out);
                }
                (Channel::ShareKeys, out)
            }
        }
    }

    pub(super) fn read_deals(&self, message: &[u8]) -> Result<PedersenMessage, Reject> {
        let read = self.decode::<proto::PedersenDeals>(message)?;
        let deal = |deal: &proto::PedersenDeal| {
            Ok(Deal { member: deal.member, sealed: sized(&deal.sealed, "sealed share")? })
        };
        let points = read.commitment.iter().map(|point| sized(point, "commitment"));
        Ok(PedersenMessage::Deals(Deals {
            dealer: read.dealer,
            deals: read.deals.iter().map(deal).collect::<Result<_, Reject>>()?,
            commitment: points.collect::<Result<_, _>>()?,
            session: sized(&read.session, "session")?,
            signature: sized(&read.signature, "signature")?,
        }))
    }

    pub(super) fn read_responses(&self, message: &[u8]) -> Result<PedersenMessage, Reject> {
        let read = self.decode::<proto::PedersenResponses>(message)?;
        let response = |response: &proto::PedersenResponse| Response {
            dealer: response.dealer,
            is_right: response.is_right,
        };
        Ok(PedersenMessage::Responses(Responses {
            member: read.member,
            responses: read.responses.iter().map(response).collect(),
            session: sized(&read.session, "session")?,
            signature: sized(&read.signature, "signature")?,
        }))
    }

    pub(super) fn read_justifications(&self, message: &[u8]) -> Result<PedersenMessage, Reject> {
        let read = self.decode::<proto::PedersenJustifications>(message)?;
        let justification = |shown: &proto::PedersenJustification| {
            Ok(Justification { member: shown.member, share: sized(&shown.share, "share")? })
        };
        Ok(PedersenMessage::Justifications(Justifications {
            dealer: read.dealer,
            justifications: read.justifications.iter().map(justification).collect::<Result<_, Reject>>()?,
            session: sized(&read.session, "session")?,
            signature: sized(&read.signature, "signature")?,
        }))
    }

    /// Decodes the public key of a peer's new key share. An operator who is leaving the cluster gets no share and sends an empty key, which
    /// decodes to `ShareKey(None)`.
    pub(super) fn read_share_key(&self, message: &[u8]) -> Result<PedersenMessage, Reject> {
        if message.len() > REST {
            return Err(Reject::Malformed("length"));
        }
        self.require_ours(message)?;
        let key = only(message, 2)?;
        let key = if key.is_empty() { None } else { Some(sized(key, "key")?) };
        Ok(PedersenMessage::ShareKey(key))
    }

    /// Rejects a message whose definition hash belongs to a different ceremony.
    fn require_ours(&self, message: &[u8]) -> Result<(), Reject> {
        if only(message, 1)? == self.definition_hash { Ok(()) } else { Err(Reject::OtherCeremony) }
    }

    fn decode<M: prost::Message + Default>(&self, message: &[u8]) -> Result<M, Reject> {
        let operators = self.participants.len();
        if message.len() > operators * ROOM + REST {
            return Err(Reject::Malformed("length"));
        }
        let is_of = |number| move |field: &Result<_, _>| matches!(field, Ok(Field::Bytes(found, _)) if *found == number);
        if LISTS.into_iter().any(|list| Fields::of(message).filter(is_of(list)).count() > operators) {
            return Err(Reject::TooManyEntries { limit: operators });
        }
        Ok(M::decode(message)?)
    }
}

fn write_deals(deals: &Deals) -> Vec<u8> {
    let deal = |deal: &Deal| proto::PedersenDeal { member: deal.member, sealed: deal.sealed.to_vec() };
    let message = proto::PedersenDeals {
        dealer: deals.dealer,
        deals: deals.deals.iter().map(deal).collect(),
        commitment: deals.commitment.iter().map(|point| point.to_vec()).collect(),
        session: deals.session.to_vec(),
        signature: deals.signature.to_vec(),
    };
    message.encode_to_vec()
}

fn write_responses(responses: &Responses) -> Vec<u8> {
    let response = |response: &Response| proto::PedersenResponse {
        dealer: response.dealer,
        is_right: response.is_right,
    };
    let message = proto::PedersenResponses {
        member: responses.member,
        responses: responses.responses.iter().map(response).collect(),
        session: responses.session.to_vec(),
        signature: responses.signature.to_vec(),
    };
    message.encode_to_vec()
}

fn write_justifications(shown: &Justifications) -> Vec<u8> {
    let justification = |shown: &Justification| proto::PedersenJustification {
        member: shown.member,
        share: shown.share.to_vec(),
    };
    let message = proto::PedersenJustifications {
        dealer: shown.dealer,
        justifications: shown.justifications.iter().map(justification).collect(),
        session: shown.session.to_vec(),
        signature: shown.signature.to_vec(),
    };
    message.encode_to_vec()
}
