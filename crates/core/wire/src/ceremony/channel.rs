//! Ceremony messages as they are received, before decoding, and the channels that they arrive on.

use std::fmt;

use dkg::RequestId;
use qbft::PeerIndex;
use zeroize::Zeroize;

/// The kind of a ceremony message. Ceremony journals store the discriminants, so these must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Channel {
    /// A peer asks this node to sign (endorse) a message that the peer wants to broadcast. The signatures ensure that all peers receive the
    /// same content.
    Endorse = 1,
    /// A peer's signature on a message that this node wants to broadcast, sent in response to this node's `Endorse` request. The broadcast
    /// carries all peers' signatures, to prove that everyone gets the same content.
    Endorsement = 2,
    /// A peer's broadcast message, with all operators' signatures on it, which show that everyone received the same content.
    Announcement = 3,
    Shares = 4,
    /// The partial signatures that a peer made with its new key shares.
    Signatures = 5,
    /// A dealer's shares for one validator, each encrypted to its recipient.
    Deals = 6,
    /// In the Pedersen DKG, an operator's report of whether the secret share that it received from each dealer is valid. Each report covers
    /// one validator.
    Responses = 7,
    /// In the Pedersen DKG, a dealer's response to operators who reported that their share from this dealer was invalid. The dealer reveals
    /// the disputed shares to all operators, so that everyone can check them.
    Justifications = 8,
    /// Carries the public key of the sender's new key share for one validator.
    ShareKeys = 9,
}

impl Channel {
    /// Every kind of key ceremony message, in the order of the discriminants.
    pub const ALL: [Channel; 9] = [
        Channel::Endorse,
        Channel::Endorsement,
        Channel::Announcement,
        Channel::Shares,
        Channel::Signatures,
        Channel::Deals,
        Channel::Responses,
        Channel::Justifications,
        Channel::ShareKeys,
    ];

    /// Returns the number that identifies this message type in a key ceremony's journal, the file from which the ceremony resumes after a
    /// restart.
    pub fn number(self) -> u8 {
        self as u8
    }

    /// Returns the kind of key ceremony message that has this discriminant, or `None` if there is none. The ceremony's crash recovery
    /// journal stores each message's kind as this number.
    pub fn from_number(number: u8) -> Option<Channel> {
        Channel::ALL.into_iter().find(|channel| channel.number() == number)
    }
}

/// A received ceremony message that has not been decoded yet. It may contain secret shares, so `Debug` omits the bytes, and such a message
/// is zeroized on drop.
#[derive(Clone, PartialEq, Eq)]
pub struct IncomingMessage {
    /// The sender, which the connection has authenticated.
    pub from: PeerIndex,
    /// The message's type, which determines how `bytes` is decoded.
    pub channel: Channel,
    pub bytes: Vec<u8>,
    /// Identifies the request, if the peer is waiting for a response. The ID is invalid after this node restarts.
    pub request_id: Option<RequestId>,
}

impl Drop for IncomingMessage {
    fn drop(&mut self) {
        if self.channel == Channel::Shares {
            self.bytes.zeroize();
        }
    }
}

impl fmt::Debug for IncomingMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "IncomingMessage({:?} of peer {}, {} bytes)", self.channel, self.from, self.bytes.len())
    }
}
