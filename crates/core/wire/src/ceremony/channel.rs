//! Received messages of a ceremony, not yet decoded.

use std::fmt;

use dkg::RequestId;
use qbft::PeerIndex;
use zeroize::Zeroize;

/// The kind of a message. Journals contain the numbers, so they must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Channel {
    /// A peer requests this node's endorsement of its announcement.
    Endorse = 1,
    /// A peer's endorsement of this node's announcement.
    Endorsement = 2,
    /// A peer's announcement with the endorsements of all operators.
    Announcement = 3,
    /// A dealer's secret shares for us.
    Shares = 4,
    /// The signatures of a peer's shares.
    Signatures = 5,
    /// A dealer's shares for one validator, sealed for each member.
    Deals = 6,
    /// A member's verdicts on the dealers' shares for one validator.
    Responses = 7,
    /// The shares that members have complained about, published.
    Justifications = 8,
    /// The key of a peer's share of one validator.
    ShareKeys = 9,
}

impl Channel {
    /// Every channel.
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

    /// Its number in journals.
    pub fn number(self) -> u8 {
        self as u8
    }

    /// The channel of that number.
    pub fn from_number(number: u8) -> Option<Channel> {
        Channel::ALL.into_iter().find(|channel| channel.number() == number)
    }
}

/// A message for the ceremony, still encoded. It may be secret: `Debug` does not show it, and dropping it wipes its
/// memory.
#[derive(Clone, PartialEq, Eq)]
pub struct IncomingMessage {
    /// The sender, which the connection has authenticated.
    pub from: PeerIndex,
    /// Its kind.
    pub channel: Channel,
    /// The message.
    pub bytes: Vec<u8>,
    /// Identifies the request, if the peer waits for an answer. Invalid after a restart.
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
