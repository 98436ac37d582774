//! Encodes and decodes the messages of a ceremony. It has no state, because journals are decoded with it too.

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

/// Encodes and decodes the messages of one node in one ceremony.
#[derive(Clone, Debug)]
pub struct Codec {
    me: PeerIndex,
    /// The participants, by ascending index.
    participants: Vec<PeerIndex>,
    /// The share of each participant.
    shares: ShareMap<PeerIndex>,
    /// Some messages contain this hash to name the ceremony.
    definition_hash: [u8; 32],
    /// Binds broadcasts to this ceremony.
    session: [u8; 32],
    charon_version: CharonVersion,
}

/// What a message is about. A newer message of the same peer, channel and subject replaces an older one, except for
/// [`Subject::PerValidator`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// An announcement, or its endorsement.
    Topic(Topic),
    /// The signatures of the sender's shares over one object.
    Signed(SignedObject),
    /// A dealer's secret shares.
    Shares,
    /// The channel has a message for each validator. None replaces another.
    PerValidator,
    /// The subject cannot be read.
    Unknown,
}

/// An encoded message for a peer.
pub struct OutgoingMessage {
    /// The recipient.
    pub to: PeerIndex,
    /// The kind of the message.
    pub channel: Channel,
    /// What the message is about.
    pub subject: Subject,
    /// The message. It is secret on [`Channel::Shares`].
    pub bytes: Zeroizing<Vec<u8>>,
}

impl Codec {
    /// A codec for the operator `me`. The participants come by ascending index; `session` is the definition hash when
    /// keys are made, and the lock hash when only the shares are new (docs/protocol/wire.md 6.3).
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

    /// Decodes a message. A request without a request id, such as one from a journal, gets an id that no peer waits for, so its
    /// response is dropped.
    ///
    /// # Errors
    /// The reason to refuse the message. The fault is the sender's.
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

    /// Encodes this node's announcement.
    pub fn encode(&self, content: &Announcement) -> EncodedAnnouncement {
        let topic = content.topic();
        let (id, type_url) = content::names(topic);
        let value = self.write_content(content);
        let digest = self.charon_version.digest(&self.session, id, type_url, &value);
        EncodedAnnouncement { content: content.clone(), digest, wire: any::encode(type_url, &value).into() }
    }

    /// The message that an output sends to a peer, if any.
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

    /// The subject of a message. Reads only as much of it as necessary.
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
