//! Encodes and decodes the messages of a key ceremony.
//!
//! The codec keeps no state between messages. So a message decodes in the same way whether it has just arrived from a peer, or is read back
//! from the ceremony's journal on disk.

mod broadcast;
mod channel;
mod charon_version;
mod content;
mod pedersen;
mod proto;
mod shares;
mod signatures;

use dkg::{Announcement, EncodedAnnouncement, Input, Output, RequestId, SignedObject, Topic};
use qbft::PeerIndex;
use zeroize::Zeroizing;

use crate::charon::any;
use crate::reject::Reject;
use crate::share_map::ShareMap;

pub use broadcast::response;
pub use channel::{Channel, IncomingMessage};
pub use charon_version::CharonVersion;
pub use proto::{SyncReport, SyncResponse};

#[derive(Clone, Debug)]
pub struct Codec {
    me: PeerIndex,
    /// The participating operators, sorted by index.
    participants: Vec<PeerIndex>,
    /// For each operator in the key ceremony, the index of its key share, counted from 1.
    shares: ShareMap<PeerIndex>,
    /// The hash of the cluster definition. Some messages contain it to identify the ceremony.
    definition_hash: [u8; 32],
    /// The session id, which binds broadcasts to this ceremony.
    session: [u8; 32],
    charon_version: CharonVersion,
}

/// What a ceremony message is about. A newer message with the same peer, channel and subject replaces an older one. Messages with the
/// subject [`Subject::PerValidator`] are all kept, because each may be for a different validator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// The message carries a value that an operator broadcasts to all others in the key ceremony, or a peer's signature that endorses such
    /// a value. The `Topic` says which value it is, such as the operator's FROST commitments.
    Topic(Topic),
    /// The message carries the sender's partial signatures. The `SignedObject` says what they sign: the deposit messages for one deposit
    /// amount, the builder registrations, or the cluster lock's hash.
    Signed(SignedObject),
    Shares,
    /// A kind of message that a peer sends once for each validator. Two such messages may be for different validators. So a newer one never
    /// replaces an older one that is still waiting to be processed.
    PerValidator,
    /// The message is too malformed to tell what it is about.
    Unknown,
}

pub struct OutgoingMessage {
    pub to: PeerIndex,
    /// The message's type, which determines the libp2p protocol that it is sent on.
    pub channel: Channel,
    /// What the message is about, such as secret shares or a broadcast on one topic.
    ///
    /// If an earlier message with the same `to`, `channel` and `subject` has not been delivered yet, this one replaces it. Messages with
    /// `Subject::PerValidator` never replace each other, because they may be for different validators.
    pub subject: Subject,
    /// The encoded message. On [`Channel::Shares`] it contains secrets.
    pub bytes: Zeroizing<Vec<u8>>,
}

impl Codec {
    /// Creates a codec for the operator `me`. `participants` must be sorted by index. `session` is the definition hash when generating new
    /// keys, and the lock hash when resharing (docs/protocol/wire.md 6.3).
    pub fn new(
        me: PeerIndex,
        participants: impl IntoIterator<Item = PeerIndex>,
        (definition_hash, session): ([u8; 32], [u8; 32]),
        charon_version: CharonVersion,
    ) -> Codec {
        let participants: Vec<PeerIndex> = participants.into_iter().collect();
        let shares = ShareMap::by_number(participants.iter().copied());
        Codec { me, participants, shares, definition_hash, session, charon_version }
    }

    /// Decodes a peer's message into an input for the key ceremony's state machine.
    ///
    /// A request that is replayed from disk after a restart has no `request_id`. It gets a placeholder ID, and the response to it is
    /// dropped.
    ///
    /// # Errors
    /// The reason for rejecting the message. The sender is at fault.
    pub fn input(&self, incoming: &IncomingMessage) -> Result<Input, Reject> {
        let from = incoming.from;
        let request_id = incoming.request_id.unwrap_or(RequestId(u64::MAX));
        let message = match incoming.channel {
            Channel::Endorse => return self.endorse(from, &incoming.bytes, request_id),
            Channel::Endorsement => return broadcast::endorsement(from, &incoming.bytes),
            Channel::Announcement => return self.announced(from, &incoming.bytes),
            Channel::Shares => return self.read_shares(from, &incoming.bytes),
            Channel::Signatures => return self.read_signatures(from, &incoming.bytes),
            Channel::Deals => self.read_deals(&incoming.bytes)?,
            Channel::Responses => self.read_responses(&incoming.bytes)?,
            Channel::Justifications => self.read_justifications(&incoming.bytes)?,
            Channel::ShareKeys => self.read_share_key(&incoming.bytes)?,
        };
        Ok(Input::Pedersen { from, message })
    }

    /// Encodes a message that this node broadcasts to all participants in the key ceremony, and computes the digest that they sign to
    /// confirm its content.
    pub fn encode(&self, content: &Announcement) -> EncodedAnnouncement {
        let topic = content.topic();
        let (id, type_url) = content::names(topic);
        let value = self.write_content(content);
        let digest = self.charon_version.digest(&self.session, id, type_url, &value);
        EncodedAnnouncement { content: content.clone(), digest, wire: any::encode(type_url, &value).into() }
    }

    /// Encodes a message that the key ceremony's state machine wants to send to a peer. Returns `None` if `output` is any other action.
    pub fn outgoing(&self, output: &Output) -> Option<OutgoingMessage> {
        let (to, channel, subject, bytes) = match output {
            Output::RequestEndorsement { of, announcement } => {
                let topic = announcement.content.topic();
                let request = broadcast::request(topic, &announcement.wire);
                (*of, Channel::Endorse, Subject::Topic(topic), request.into())
            }
            Output::Announce { to, announcement } => {
                let topic = announcement.announcement.content.topic();
                let message = broadcast::message(announcement);
                (*to, Channel::Announcement, Subject::Topic(topic), message.into())
            }
            Output::Shares { to, shares } => {
                (*to, Channel::Shares, Subject::Shares, self.write_shares(*to, shares))
            }
            Output::Pedersen { to, message } => {
                let (channel, message) = self.write_step(message);
                (*to, channel, Subject::PerValidator, message.into())
            }
            Output::Signatures { to, set } => {
                (*to, Channel::Signatures, Subject::Signed(set.object), self.write_signatures(set).into())
            }
            _ => return None,
        };
        Some(OutgoingMessage { to, channel, subject, bytes })
    }

    /// Returns what an encoded key ceremony message is about, such as secret shares or a broadcast on one topic. Decodes only as much as
    /// necessary.
    ///
    /// Message queues use the result to keep only the newest message per peer, message type (`channel`) and subject. For
    /// `Subject::PerValidator` they keep all messages, because each may be for a different validator.
    pub fn subject(channel: Channel, bytes: &[u8]) -> Subject {
        match channel {
            Channel::Endorse | Channel::Endorsement | Channel::Announcement => {
                broadcast::topic(bytes).map_or(Subject::Unknown, Subject::Topic)
            }
            Channel::Shares => Subject::Shares,
            Channel::Signatures => signatures::object(bytes).map_or(Subject::Unknown, Subject::Signed),
            Channel::Deals | Channel::Responses | Channel::Justifications | Channel::ShareKeys => {
                Subject::PerValidator
            }
        }
    }
}

#[cfg(test)]
mod tests;
