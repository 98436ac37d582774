//! An invitation: a line of text with which one operator joins.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use cluster::{NodeKey, NodePublicKey};
use data_encoding::BASE32_NOPAD;
use eth::Root;
use net::{PeerAddress, RelaySource};
use qbft::PeerIndex;
use sha2::{Digest, Sha256};
use store::clock::unix_now;
use zeroize::Zeroizing;

/// How an invitation begins. The digit is the version of its format.
const PREFIX: &str = "PHALANX1";

/// Longest invitation, in characters. One with two addresses has about 200.
pub(super) const MAX_CHARACTERS: usize = 4096;

/// Addresses and relays in an invitation, at most.
const MAX_PLACES: usize = 8;

/// The number that an invitation's secret consists of.
pub(super) type Secret = [u8; 16];

/// An invitation. It is as secret as a password until its operator has joined.
///
/// It binds the terms by their hash, and the first operator's node by its key.
#[derive(Clone, PartialEq, Eq)]
pub struct Invitation {
    /// The key of the first operator's node.
    pub first: NodePublicKey,
    /// The position of the invited operator.
    pub operator: PeerIndex,
    /// When it expires, in Unix seconds.
    pub expires: u32,
    /// The hash of the terms.
    pub terms: Root,
    /// Where the first operator's node is: `host:port`, or a multiaddr.
    pub addresses: Vec<String>,
    /// Relays through which it can be reached.
    pub relays: Vec<RelaySource>,
    pub(super) secret: Secret,
}

/// Why a text is no invitation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvitationError {
    /// It begins otherwise.
    #[error("this is no invitation: one is a line that begins with {PREFIX}")]
    Prefix,
    /// The checksum is wrong.
    #[error("the invitation is damaged or incomplete: copy the whole line again")]
    Checksum,
    /// It has another structure.
    #[error("this release does not understand the invitation: all operators need the same one")]
    Structure,
}

impl Invitation {
    /// The key with which the invited node connects until the operators have agreed. It proves that the node has the
    /// invitation.
    pub fn key(&self) -> NodeKey {
        key(&self.first, self.operator, &self.secret)
    }

    /// How long it is still valid by this machine's clock.
    pub fn valid_for(&self) -> Option<Duration> {
        let left = u64::from(self.expires).checked_sub(unix_now())?;
        Some(Duration::from_secs(left)).filter(|left| !left.is_zero())
    }

    fn encode(&self) -> Zeroizing<Vec<u8>> {
        let mut bytes = Zeroizing::new(Vec::new());
        bytes.extend(self.first.to_bytes());
        bytes.push(self.operator.0);
        bytes.extend(self.expires.to_be_bytes());
        bytes.extend(self.secret);
        bytes.extend(self.terms.0);
        let relays = self.relays.iter().filter_map(relay_text);
        for places in [self.addresses.clone(), relays.collect()] {
            let places = places.iter().filter(|place| place.len() <= u8::MAX.into()).take(MAX_PLACES);
            let places: Vec<&String> = places.collect();
            bytes.push(places.len() as u8);
            for place in places {
                bytes.push(place.len() as u8);
                bytes.extend(place.as_bytes());
            }
        }
        let checksum = checksum(&bytes);
        bytes.extend(checksum);
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Invitation> {
        let mut rest = bytes;
        let invitation = Invitation {
            first: NodePublicKey::from_bytes(&array(&mut rest)?).ok()?,
            operator: PeerIndex(u8::from_be_bytes(array(&mut rest)?)),
            expires: u32::from_be_bytes(array(&mut rest)?),
            secret: array(&mut rest)?,
            terms: Root(array(&mut rest)?),
            addresses: places(&mut rest)?,
            relays: places(&mut rest)?.iter().map(|relay| relay.parse().ok()).collect::<Option<_>>()?,
        };
        let is_address =
            |address: &String| PeerAddress { peer: 0, address: address.clone() }.multiaddr().is_ok();
        let is_sound = rest.is_empty() && invitation.operator.0 != 0;
        (is_sound && invitation.addresses.iter().all(is_address)).then_some(invitation)
    }
}

/// The key of an invitation.
pub(super) fn key(first: &NodePublicKey, operator: PeerIndex, secret: &Secret) -> NodeKey {
    let hash = Sha256::new().chain_update(b"phalanx invitation").chain_update(first.to_bytes());
    let hash =
        Zeroizing::new(<[u8; 32]>::from(hash.chain_update([operator.0]).chain_update(secret).finalize()));
    NodeKey::from_bytes(&hash).expect("one hash in 2^128 is no key")
}

/// The relay as an operator writes it.
fn relay_text(relay: &RelaySource) -> Option<String> {
    match relay {
        RelaySource::Address(address) => Some(address.to_string()),
        // A user and a password are this operator's.
        RelaySource::Url(url) if url.username().is_empty() && url.password().is_none() => {
            Some(url.to_string())
        }
        RelaySource::Url(_) => None,
    }
}

fn checksum(bytes: &[u8]) -> [u8; 4] {
    let hash = Sha256::digest(bytes);
    [hash[0], hash[1], hash[2], hash[3]]
}

fn array<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (bytes, after) = rest.split_first_chunk()?;
    *rest = after;
    Some(*bytes)
}

fn places(rest: &mut &[u8]) -> Option<Vec<String>> {
    let [count] = array(rest)?;
    let place = |_| {
        let [length] = array(rest)?;
        let (text, after) = rest.split_at_checked(length.into())?;
        *rest = after;
        String::from_utf8(text.to_vec()).ok()
    };
    (usize::from(count) <= MAX_PLACES).then(|| (0..count).map(place).collect())?
}

/// The line. All its characters are letters and digits in capitals, for which a QR code needs the least space.
impl fmt::Display for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", BASE32_NOPAD.encode(&self.encode()))
    }
}

impl fmt::Debug for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Invitation(operator {}, secret)", self.operator)
    }
}

impl FromStr for Invitation {
    type Err = InvitationError;

    /// Reads the line, however a mail program has broken it.
    fn from_str(text: &str) -> Result<Invitation, InvitationError> {
        let line: String =
            text.chars().take(MAX_CHARACTERS).filter(|letter| !letter.is_whitespace()).collect();
        let line = Zeroizing::new(line.to_ascii_uppercase());
        let encoded = line.strip_prefix(PREFIX).ok_or(InvitationError::Prefix)?;
        let bytes = BASE32_NOPAD.decode(encoded.as_bytes()).map_err(|_| InvitationError::Checksum)?;
        let bytes = Zeroizing::new(bytes);
        let (content, sum) = bytes.split_last_chunk().ok_or(InvitationError::Checksum)?;
        if *sum != checksum(content) {
            return Err(InvitationError::Checksum);
        }
        Invitation::decode(content).ok_or(InvitationError::Structure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn invitation() -> Invitation {
        Invitation {
            first: NodeKey::from_bytes(&[1; 32]).expect("a key").public_key(),
            operator: PeerIndex(2),
            expires: 1_800_000_000,
            terms: Root([3; 32]),
            addresses: vec!["192.0.2.1:3610".to_owned(), "node.example.org:3610".to_owned()],
            relays: vec!["https://relay.example.org/".parse().expect("a relay")],
            secret: [4; 16],
        }
    }

    #[test]
    fn it_reads_back_however_it_was_broken() {
        let line = invitation().to_string();
        assert!(line.len() < 300, "{}", line.len());
        assert!(line.chars().all(|letter| letter.is_ascii_uppercase() || letter.is_ascii_digit()));
        let broken = format!(" {}\r\n  {}\n", &line[..70].to_lowercase(), &line[70..]);
        assert_eq!(line.parse(), Ok(invitation()));
        assert_eq!(broken.parse(), Ok(invitation()));
    }

    #[test]
    fn every_changed_letter_is_noticed() {
        let line = invitation().to_string();
        for at in PREFIX.len()..line.len() {
            let mut changed = line.clone().into_bytes();
            changed[at] = if changed[at] == b'A' { b'B' } else { b'A' };
            let changed = String::from_utf8(changed).expect("text");
            assert_eq!(changed.parse::<Invitation>(), Err(InvitationError::Checksum), "{at}");
        }
        assert_eq!(line[..line.len() - 8].parse::<Invitation>(), Err(InvitationError::Checksum));
        assert_eq!("enr:abc".parse::<Invitation>(), Err(InvitationError::Prefix));
    }

    #[test]
    fn each_invitation_has_its_own_key() {
        let one = invitation();
        let others = [
            Invitation { operator: PeerIndex(3), ..one.clone() },
            Invitation { secret: [5; 16], ..one.clone() },
            Invitation { first: one.key().public_key(), ..one.clone() },
        ];
        for other in others {
            assert_ne!(one.key().public_key(), other.key().public_key());
        }
    }
}
