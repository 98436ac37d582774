//! Encodes and decodes a key ceremony's broadcasts (docs/protocol/wire.md 6.3). The sender first asks each peer to sign (*endorse*) its
//! message, the *announcement*. It then sends the announcement with all the signatures, which show that everyone received the same content.
//!
//! Announcements are forwarded byte for byte as they were received.

use dkg::{EncodedAnnouncement, EndorsedAnnouncement, Input, RequestId, Topic};
use qbft::PeerIndex;

use super::{Codec, content};
use crate::charon::{any, shortened};
use crate::fields::{Field, Fields, put_bytes};
use crate::reject::Reject;

/// The protobuf field number of the content in a request to sign a key ceremony broadcast.
///
/// A broadcast takes two messages, so that all peers are sure to get the same content. First the sender asks each peer to sign the content.
/// Then it sends a final message with the content and all the signatures. In that final message, the content's field number is
/// `IN_MESSAGE`.
const IN_REQUEST: u32 = 3;
const IN_MESSAGE: u32 = 2;
/// The maximum number of operators' signatures that are read from a received broadcast. Any further ones are ignored. No key ceremony has
/// this many operators.
const MAX_SIGNATURES: usize = 256;

pub(super) fn request(topic: Topic, announcement: &[u8]) -> Vec<u8> {
    envelope(topic, IN_REQUEST, announcement)
}

/// Encodes the response to a peer that has asked this node to sign its broadcast on `topic`. The response carries this node's `signature`.
pub fn response(topic: Topic, signature: &[u8; 65]) -> Vec<u8> {
    envelope(topic, 2, signature)
}

/// Encodes the final message of a key ceremony broadcast: its content, and every operator's signature over that content. The sender has
/// collected the signatures beforehand, to prove that everyone received the same content.
pub(super) fn message(announcement: &EndorsedAnnouncement) -> Vec<u8> {
    let EndorsedAnnouncement { announcement, signatures } = announcement;
    let mut out = envelope(announcement.content.topic(), IN_MESSAGE, &announcement.wire);
    for signature in signatures {
        put_bytes(3, signature, &mut out);
    }
    out
}

/// Reads the topic of an encoded broadcast message, such as the commitments of FROST round 1. `envelope` may be a request to sign a
/// broadcast, the response to that request, or the final broadcast.
pub(super) fn topic(envelope: &[u8]) -> Result<Topic, Reject> {
    let id = only(envelope, 1)?;
    content::topic(id).ok_or_else(|| Reject::Announcement(shortened(&String::from_utf8_lossy(id))))
}

pub(super) fn endorsement(by: PeerIndex, response: &[u8]) -> Result<Input, Reject> {
    Ok(Input::Endorsement { by, topic: topic(response)?, signature: only(response, 2)?.to_vec() })
}

impl Codec {
    pub(super) fn endorse(
        &self,
        from: PeerIndex,
        request: &[u8],
        request_id: RequestId,
    ) -> Result<Input, Reject> {
        let announcement = self.sealed(from, topic(request)?, only(request, IN_REQUEST)?)?;
        Ok(Input::Endorse { from, announcement, request_id })
    }

    pub(super) fn announced(&self, from: PeerIndex, message: &[u8]) -> Result<Input, Reject> {
        let announcement = self.sealed(from, topic(message)?, only(message, IN_MESSAGE)?)?;
        let signatures = all(message, 3).take(MAX_SIGNATURES).map(|signature| signature.map(<[u8]>::to_vec));
        let signatures = signatures.collect::<Result<_, _>>()?;
        Ok(Input::Announced { from, announcement: EndorsedAnnouncement { announcement, signatures } })
    }

    fn sealed(&self, from: PeerIndex, topic: Topic, wire: &[u8]) -> Result<EncodedAnnouncement, Reject> {
        let (id, expected) = content::names(topic);
        let (type_url, value) = any::decode(wire)?;
        if type_url != expected {
            return Err(Reject::Announcement(shortened(type_url)));
        }
        let content = self.read_content(from, topic, value)?;
        let digest = self.charon_version.digest(&self.session, id, type_url, value);
        Ok(EncodedAnnouncement { content, digest, wire: wire.into() })
    }
}

fn envelope(topic: Topic, number: u32, content: &[u8]) -> Vec<u8> {
    let (id, _) = content::names(topic);
    let mut out = Vec::with_capacity(id.len() + content.len() + 32);
    put_bytes(1, id.as_bytes(), &mut out);
    put_bytes(number, content, &mut out);
    out
}

/// Reads a non-repeated protobuf field. The last occurrence wins, and a missing field reads as empty.
pub(super) fn only(message: &[u8], number: u32) -> Result<&[u8], Reject> {
    all(message, number).last().unwrap_or(Ok(&[]))
}

/// Iterates over every occurrence of the length-delimited protobuf field with this number.
fn all(message: &[u8], number: u32) -> impl Iterator<Item = Result<&[u8], Reject>> {
    Fields::of(message).filter_map(move |field| match field {
        Ok(Field::Bytes(found, bytes)) if found == number => Some(Ok(bytes)),
        Ok(_) => None,
        Err(reject) => Some(Err(reject)),
    })
}
