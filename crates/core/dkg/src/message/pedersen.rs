//! The messages of Pedersen's algorithm, and the hashes that their senders sign. Each message goes to all operators.
//!
//! A *dealer* hands out shares, and a *member* receives them. When generating new keys, every operator has both roles. On the wire, each
//! role has its own numbering, which starts at 0 (docs/protocol/wire.md 6.5).
//!
//! In a resharing, a dealer's number is its position in the old cluster. A member's number is its share number in the new cluster, minus
//! one. So when operators leave, one operator can have two different numbers.

use sha2::{Digest as _, Sha256};

use super::Digest;

/// The public keys that an operator announces: an ephemeral key for this ceremony only, and the keys of any old shares.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PedersenKeys {
    /// The operator's ephemeral public key, as a compressed point.
    pub key: [u8; 48],
    /// In a resharing, the public keys of the operator's old shares, in the validators' order. Otherwise empty.
    pub shares: Vec<[u8; 48]>,
}

/// A message of Pedersen's algorithm. Each message concerns one validator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PedersenMessage {
    /// A dealer's shares, encrypted for each member.
    Deals(Deals),
    /// Which dealers' shares a member accepts.
    Responses(Responses),
    /// The disputed shares, revealed by their dealer.
    Justifications(Justifications),
    /// The public key of the sender's new share of one validator. The message does not name the validator, so the receiver compares the key
    /// with the keys that it expects.
    ///
    /// A departing operator gets no new shares, and sends `None` once per validator instead. The receiver only counts those messages.
    ShareKey(Option<[u8; 48]>),
}

/// A dealer's shares for one validator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deals {
    /// The dealer's position in the old cluster, from 0.
    pub dealer: u32,
    /// One encrypted share for each member except the dealer.
    pub deals: Vec<Deal>,
    /// The commitment to the dealer's polynomial: `threshold` compressed points.
    pub commitment: Vec<[u8; 48]>,
    /// The hash that binds the message to one ceremony and one validator.
    pub session: Digest,
    /// The signature by the dealer's ephemeral key.
    pub signature: [u8; 96],
}

/// A dealer's share for one member, encrypted to that member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deal {
    /// The member that receives the share. The value is the member's new share number minus one.
    pub member: u32,
    /// The share, encrypted with ECIES: an ephemeral public key (48 bytes), the ciphertext (32 bytes) and the authentication tag (16
    /// bytes).
    pub sealed: [u8; 96],
}

/// A member's report on whether each dealer's share was valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Responses {
    /// The operator that reports on the shares it has received. It is identified by its share number in the new cluster, minus one.
    pub member: u32,
    /// For each dealer (an operator that hands out shares), whether its share was valid.
    pub responses: Vec<Response>,
    /// The hash that binds the message to one ceremony and one validator.
    pub session: Digest,
    /// The signature by the member's ephemeral key.
    pub signature: [u8; 96],
}

/// A member's verdict on the share that it received from one dealer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Response {
    /// The position of the dealer whose share was checked, from 0.
    pub dealer: u32,
    /// True if the share matches the dealer's commitment. False is a complaint against the dealer.
    pub is_right: bool,
}

/// The shares that a dealer reveals after complaints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Justifications {
    /// The dealer's position in the old cluster, from 0.
    pub dealer: u32,
    /// One revealed share for each complaint.
    pub justifications: Vec<Justification>,
    /// The hash that binds the message to one ceremony and one validator.
    pub session: Digest,
    /// The signature by the dealer's ephemeral key.
    pub signature: [u8; 96],
}

/// A share that a dealer reveals in response to a member's complaint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Justification {
    /// The member that complained, identified by its new share number minus one.
    pub member: u32,
    /// The share, big-endian.
    pub share: [u8; 32],
}

impl PedersenMessage {
    /// Returns the length of the message's longest list. In a valid message, no list is longer than the number of operators.
    pub(crate) fn longest_list_length(&self) -> usize {
        match self {
            PedersenMessage::Deals(deals) => deals.deals.len().max(deals.commitment.len()),
            PedersenMessage::Responses(responses) => responses.responses.len(),
            PedersenMessage::Justifications(message) => message.justifications.len(),
            PedersenMessage::ShareKey(_) => 1,
        }
    }

    /// Returns the hash that binds the message to a ceremony and a validator. A `ShareKey` message has no such hash.
    pub(crate) fn session(&self) -> Option<&Digest> {
        match self {
            PedersenMessage::Deals(deals) => Some(&deals.session),
            PedersenMessage::Responses(responses) => Some(&responses.session),
            PedersenMessage::Justifications(justifications) => Some(&justifications.session),
            PedersenMessage::ShareKey(_) => None,
        }
    }
}

impl Deals {
    /// Returns the hash that the dealer signs. The deals are hashed in the order of their members' numbers.
    pub(crate) fn digest(&self) -> Digest {
        let mut deals: Vec<&Deal> = self.deals.iter().collect();
        deals.sort_by_key(|deal| deal.member);
        let mut hash = Sha256::new().chain_update(self.dealer.to_be_bytes());
        for point in &self.commitment {
            hash.update(point);
        }
        for deal in deals {
            hash.update(deal.member.to_be_bytes());
            hash.update(deal.sealed);
        }
        hash.chain_update(self.session).finalize().into()
    }
}

impl Responses {
    /// Returns the hash that the member signs. The responses are hashed in the order of their dealers' numbers.
    pub(crate) fn digest(&self) -> Digest {
        let mut responses = self.responses.clone();
        responses.sort_by_key(|response| response.dealer);
        let mut hash = Sha256::new().chain_update(self.member.to_be_bytes());
        for response in responses {
            hash.update(response.dealer.to_be_bytes());
            hash.update([u8::from(response.is_right)]);
        }
        hash.chain_update(self.session).finalize().into()
    }
}

impl Justifications {
    /// Returns the hash that the dealer signs. The revealed shares are hashed in the order of their members' numbers.
    pub(crate) fn digest(&self) -> Digest {
        let mut justifications = self.justifications.clone();
        justifications.sort_by_key(|justification| justification.member);
        let mut hash = Sha256::new().chain_update(self.dealer.to_be_bytes());
        for justification in justifications {
            hash.update(justification.member.to_be_bytes());
            hash.update(justification.share);
        }
        hash.chain_update(self.session).finalize().into()
    }
}
