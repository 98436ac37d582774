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

/// A message of Pedersen's distributed key generation protocol, which is also used for resharing. Each message concerns one validator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PedersenMessage {
    Deals(Deals),
    /// The sender's report on the secret shares that it received in `Deals` messages: for each operator that dealt one, whether it was
    /// valid.
    Responses(Responses),
    Justifications(Justifications),
    /// The public key of the sender's new share of one validator. The receiver computes the same key itself, so the message confirms that
    /// both got the same result. The message does not name the validator: the receiver finds the validator by matching the key.
    ///
    /// A departing operator has no new share, and sends `None` instead. It sends one `None` per validator, in order, so its nth `None`
    /// stands for the nth validator.
    ShareKey(Option<[u8; 48]>),
}

/// The secret shares that one operator (the dealer) distributes to the others in Pedersen key generation or resharing, for one validator.
/// Each recipient combines the dealers' shares into its own key share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deals {
    /// The zero-based index of the operator that sends these shares. In a resharing, this is its position in the cluster before the change.
    pub dealer: u32,
    /// One encrypted share for each member except the dealer.
    pub deals: Vec<Deal>,
    /// The commitment to the dealer's polynomial: `threshold` compressed points.
    pub commitment: Vec<[u8; 48]>,
    /// The hash that binds the message to one ceremony and one validator.
    pub session: Digest,
    /// The sender's signature over this message's digest, made with the temporary key that it generated for this key ceremony.
    pub signature: [u8; 96],
}

/// A dealer's share for one member, encrypted to that member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deal {
    /// The zero-based index of the operator that receives this share. It is one less than that operator's key share number in the new
    /// cluster, since share numbers start at 1.
    pub member: u32,
    /// The share, encrypted with ECIES: an ephemeral public key (48 bytes), the ciphertext (32 bytes) and the authentication tag (16
    /// bytes).
    pub sealed: [u8; 96],
}

/// A member's report on whether each dealer's share was valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Responses {
    /// The zero-based position of this message's sender in the cluster that the key ceremony produces. Key share numbers start at 1, so the
    /// sender's share number is `member + 1`.
    pub member: u32,
    /// For each dealer (an operator that hands out shares), whether its share was valid.
    pub responses: Vec<Response>,
    /// The hash that binds the message to one ceremony and one validator.
    pub session: Digest,
    /// The sender's signature over the hash of this message's other fields, made with its ephemeral key for this key ceremony.
    pub signature: [u8; 96],
}

/// An operator's verdict on the secret share that it received from one dealer (an operator that hands out shares).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Response {
    /// The position of the dealer whose share was checked, from 0.
    pub dealer: u32,
    /// True if the share matches the dealer's commitment. False is a complaint against the dealer.
    pub is_right: bool,
}

/// The secret shares that their sender (the dealer) reveals to all operators, after the recipients complained that they were invalid.
/// Everyone can then check them against the dealer's commitment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Justifications {
    /// The zero-based index of the operator that handed out the disputed shares, and now reveals them. In a resharing, this is its position
    /// in the cluster before the change.
    pub dealer: u32,
    pub justifications: Vec<Justification>,
    /// The hash that binds the message to one ceremony and one validator.
    pub session: Digest,
    /// The sender's signature over the hash of this message's other fields, made with its one-time key for this key ceremony.
    pub signature: [u8; 96],
}

/// A share that a dealer reveals in response to a member's complaint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Justification {
    /// The zero-based index of the operator that complained about the share that is now being revealed. Share numbers start at 1, so that
    /// operator's share number in the new cluster is `member + 1`.
    pub member: u32,
    /// The disputed secret share that was dealt to `member`, unencrypted, as a big-endian integer.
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
    /// Returns the hash that this message's sender signs, which covers every field except `signature`. The encrypted shares are sorted by
    /// recipient index before hashing.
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
    /// Returns the hash of this message, which its sender signs. The entries of `responses` are hashed in order of their `dealer` field, so
    /// their order in the list does not matter.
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
    /// Returns the hash that this message's sender signs, which covers every field except `signature`. The entries of `justifications` are
    /// sorted by recipient index before hashing.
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
