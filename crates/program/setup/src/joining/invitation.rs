//! Encodes and parses invitations. An invitation is a line of text that lets one operator join a cluster.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use cluster::{NodeKey, NodePublicKey};
use data_encoding::BASE32_NOPAD;
use error_help::{Explain, Explanation};
use eth::Root;
use net::{PeerAddress, RelaySource};
use qbft::PeerIndex;
use sha2::{Digest, Sha256};
use store::clock::unix_now;
use zeroize::Zeroizing;

/// The prefix of every invitation. The digit is the format version.
const PREFIX: &str = "PHALANX1";

/// Maximum length of a text that is searched for an invitation. An invitation with two addresses has about 200 characters.
pub const MAX_MESSAGE_BYTES: usize = 64 << 10;

/// The size in bytes of an encoded invitation's fixed fields, which precede the addresses: the inviting node's public key, the operator
/// index, the expiry, the secret and the hash of the cluster parameters.
const FIXED_BYTES: usize = 33 + 1 + 4 + 16 + 32;

/// How many characters after the `PHALANX1` prefix are the same in all invitations from one node. They encode most of that node's public
/// key. The next characters, up to `DISTINCT_LETTERS`, include the invited operator's index.
///
/// A pasted chat message may hold several operators' invitations, and using the wrong one would abort the setup for everyone. The parser
/// rejects such a text. Comparing these two prefixes lets it notice a second invitation even if that one is cut short.
const COMMON_LETTERS: usize = 52;
const DISTINCT_LETTERS: usize = 56;

/// Maximum number of addresses, and of relays, in an invitation.
const MAX_PLACES: usize = 8;

/// The operator index, 0, that marks an invitation to a running cluster.
///
/// An invitation to a new cluster never has index 0, because operator 0 sends the invitations.
pub(super) const OF_RUNNING_CLUSTER: PeerIndex = PeerIndex(0);

pub(super) type Secret = [u8; 16];

/// An invitation for one operator to join a cluster. It is as secret as a password until that operator has joined.
///
/// It commits to the cluster parameters by their hash, and to the creator's node by its key. An invitation to a running cluster commits to
/// the cluster lock and the inviting node instead.
#[derive(Clone, PartialEq, Eq)]
pub struct Invitation {
    /// The public key of the node that issued the invitation. For a new cluster, that is the node that creates it.
    pub creator: NodePublicKey,
    /// The invited operator's index in the operator list, if the cluster is still being created. If the cluster is already running, this
    /// field holds the sentinel `OF_RUNNING_CLUSTER`.
    pub operator: PeerIndex,
    /// When the invitation expires, in Unix seconds.
    pub expires: u32,
    /// The hash of the new cluster's `ClusterParams`, such as its size and threshold. In an invitation to a running cluster, the hash of
    /// the cluster lock.
    pub params_hash: Root,
    /// The addresses of the creator's node. Each is `host:port` or a multiaddr.
    pub addresses: Vec<String>,
    /// Relays through which the creator's node can be reached.
    pub relays: Vec<RelaySource>,
    pub(super) secret: Secret,
}

/// Why a text could not be parsed as an invitation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.explain())]
pub enum InvitationError {
    /// The text does not contain the invitation prefix.
    Prefix,
    /// The text ends before the invitation does.
    Incomplete,
    /// The checksum is wrong. This also happens if a truncated invitation is followed by other text.
    Checksum,
    Several,
    /// The text is longer than [`MAX_MESSAGE_BYTES`].
    TooLong,
    /// The checksum is correct, but this release cannot decode the contents.
    Structure,
}

impl Explain for InvitationError {
    fn explain(&self) -> Explanation {
        match self {
            InvitationError::Prefix => {
                Explanation::new(format!("not an invitation: expected a line that starts with {PREFIX}"))
            }
            InvitationError::Incomplete => Explanation::new("the invitation is incomplete")
                .help("copy it again, including the end of the line"),
            InvitationError::Checksum => {
                Explanation::new("the invitation is corrupt or incomplete").help("copy the whole line again")
            }
            InvitationError::Several => Explanation::new(
                "the text contains several invitations, and each is for a different operator",
            )
            .help("paste only your own"),
            InvitationError::TooLong => {
                Explanation::new(format!("the text is longer than {} KiB", MAX_MESSAGE_BYTES >> 10))
                    .help("paste only the message that contains the invitation")
            }
            InvitationError::Structure => Explanation::new(
                "this release cannot read the invitation: all operators must run the same Phalanx release",
            ),
        }
    }
}

impl Invitation {
    /// The text with which every encoded invitation to join a cluster begins.
    pub const PREFIX: &str = PREFIX;

    /// Finds the invitation in the contents of a file or other input, which may be UTF-8, or UTF-16 with a byte order mark.
    ///
    /// # Errors
    /// The same as this type's [`FromStr`] implementation.
    pub fn from_bytes(bytes: &[u8]) -> Result<Invitation, InvitationError> {
        if bytes.len() > MAX_MESSAGE_BYTES {
            return Err(InvitationError::TooLong);
        }
        Invitation::find(&cluster::text::decode_lossy(bytes))
    }

    /// Searches `text` for an invitation, considering only letters and digits. The encoded length and the checksum show where the
    /// invitation ends, and that it is complete.
    fn find(text: &str) -> Result<Invitation, InvitationError> {
        // A chat or a mail program may put a name or a time before each line.
        let line_ends = text.split(['\n', '\r']).filter_map(|line| line.split_whitespace().next_back());
        let readings = [letters(text.chars()), letters(line_ends.flat_map(str::chars))];
        let begun = |reading: usize| readings[reading].split(PREFIX).skip(1);
        let read: Vec<_> = begun(0).chain(begun(1)).map(Invitation::at_start_of).collect();
        let Some(found) = read.iter().flatten().next() else {
            let longest = begun(0).zip(read).max_by_key(|(letters, _)| base32(letters).len());
            return longest.map_or(Err(InvitationError::Prefix), |(_, failed)| failed);
        };
        // A cut one counts too: it may be this operator's own, and using that of another ends the set-up for all.
        let line = Zeroizing::new(found.to_string());
        let own = &line[PREFIX.len()..];
        let is_of_another = |letters: &str| {
            letters.starts_with(&own[..COMMON_LETTERS])
                && letters.get(..DISTINCT_LETTERS).is_some_and(|distinct| !own.starts_with(distinct))
        };
        let has_several = |reading| begun(reading).any(is_of_another);
        let is_read_from = usize::from(read[..begun(0).count()].iter().all(Result::is_err));
        if read.iter().flatten().any(|other| other != found) || has_several(is_read_from) {
            return Err(InvitationError::Several);
        }
        Ok(found.clone())
    }

    /// Parses the invitation at the start of `text`, whose prefix has already been stripped.
    fn at_start_of(text: &str) -> Result<Invitation, InvitationError> {
        let letters = base32(text);
        // Only whole groups of eight letters can be decoded before the length is known.
        let padded = Zeroizing::new(format!("{letters:A<0$}", letters.len().next_multiple_of(8)));
        let bytes =
            Zeroizing::new(BASE32_NOPAD.decode(padded.as_bytes()).map_err(|_| InvitationError::Checksum)?);
        let length = encoded_length(&bytes)?;
        let letters = letters.get(..BASE32_NOPAD.encode_len(length)).ok_or(InvitationError::Incomplete)?;
        let bytes =
            Zeroizing::new(BASE32_NOPAD.decode(letters.as_bytes()).map_err(|_| InvitationError::Checksum)?);
        match bytes.split_last_chunk() {
            Some((content, sum)) if *sum == checksum(content) => {
                Invitation::decode(content).ok_or(InvitationError::Structure)
            }
            _ => Err(InvitationError::Checksum),
        }
    }

    /// Returns the temporary P2P key derived from this invitation. By connecting with this key, the invited node proves that it has the
    /// invitation. The node uses the key until the operators have agreed on the cluster definition.
    pub fn key(&self) -> NodeKey {
        key(&self.creator, self.operator, &self.secret)
    }

    /// Returns true if this invitation is to an already running cluster, and false if it is to a new cluster that is still being set up.
    pub fn is_to_running_cluster(&self) -> bool {
        self.operator == OF_RUNNING_CLUSTER
    }

    /// Returns how long the invitation remains valid by this machine's clock, or `None` if it has expired.
    pub fn valid_for(&self) -> Option<Duration> {
        let left = u64::from(self.expires).checked_sub(unix_now())?;
        Some(Duration::from_secs(left)).filter(|left| !left.is_zero())
    }

    fn encode(&self) -> Zeroizing<Vec<u8>> {
        let mut bytes = Zeroizing::new(Vec::new());
        bytes.extend(self.creator.to_bytes());
        bytes.push(self.operator.0);
        bytes.extend(self.expires.to_be_bytes());
        bytes.extend(self.secret);
        bytes.extend(self.params_hash.0);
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
            creator: NodePublicKey::from_bytes(&array(&mut rest)?).ok()?,
            operator: PeerIndex(u8::from_be_bytes(array(&mut rest)?)),
            expires: u32::from_be_bytes(array(&mut rest)?),
            secret: array(&mut rest)?,
            params_hash: Root(array(&mut rest)?),
            addresses: places(&mut rest)?,
            relays: places(&mut rest)?.iter().map(|relay| relay.parse().ok()).collect::<Option<_>>()?,
        };
        let is_address =
            |address: &String| PeerAddress { peer: 0, address: address.clone() }.multiaddr().is_ok();
        if rest.is_empty() && invitation.addresses.iter().all(is_address) { Some(invitation) } else { None }
    }
}

/// Derives the temporary identity key with which an invited node connects, from the invitation's secret.
pub(super) fn key(creator: &NodePublicKey, operator: PeerIndex, secret: &Secret) -> NodeKey {
    let hash = Sha256::new().chain_update(b"phalanx invitation").chain_update(creator.to_bytes());
    let hash =
        Zeroizing::new(<[u8; 32]>::from(hash.chain_update([operator.0]).chain_update(secret).finalize()));
    NodeKey::from_bytes(&hash).expect("one hash in 2^128 is no key")
}

/// Formats a relay as an operator would type it. Returns `None` for a URL with credentials.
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

/// Keeps only the ASCII letters and digits, converted to upper case.
fn letters(text: impl Iterator<Item = char>) -> Zeroizing<String> {
    Zeroizing::new(
        text.filter(char::is_ascii_alphanumeric).map(|letter| letter.to_ascii_uppercase()).collect(),
    )
}

/// Returns the longest prefix of `letters` that is in the base32 alphabet.
fn base32(letters: &str) -> &str {
    letters.split(['0', '1', '8', '9']).next().unwrap_or_default()
}

/// Returns the length of the invitation at the start of `bytes`, including its checksum.
fn encoded_length(bytes: &[u8]) -> Result<usize, InvitationError> {
    let number = |at: usize| bytes.get(at).map(|byte| usize::from(*byte)).ok_or(InvitationError::Incomplete);
    let list_end = |at: usize| match number(at)? {
        count @ ..=MAX_PLACES => (0..count).try_fold(at + 1, |at, _| Ok(at + 1 + number(at)?)),
        _ => Err(InvitationError::Checksum),
    };
    Ok(list_end(list_end(FIXED_BYTES)?)? + 4)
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
    if usize::from(count) > MAX_PLACES {
        return None;
    }
    (0..count).map(place).collect()
}

/// Formats the invitation as one line of upper-case letters and digits, which is the most compact form for a QR code.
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

    /// Finds the single invitation in a pasted text. Tolerates labels, greetings, chat markup, quoting, line wrapping, invisible characters
    /// and lower case.
    fn from_str(text: &str) -> Result<Invitation, InvitationError> {
        Invitation::from_bytes(text.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn invitation() -> Invitation {
        Invitation {
            creator: NodeKey::from_bytes(&[1; 32]).expect("a key").public_key(),
            operator: PeerIndex(2),
            expires: 1_800_000_000,
            params_hash: Root([3; 32]),
            addresses: vec!["192.0.2.1:3610".to_owned(), "node.example.org:3610".to_owned()],
            relays: vec!["https://relay.example.org/".parse().expect("a relay")],
            secret: [4; 16],
        }
    }

    #[test]
    fn it_is_one_short_line_of_capitals_and_digits() {
        let line = invitation().to_string();
        assert!(line.len() < 300, "{}", line.len());
        assert!(line.chars().all(|letter| letter.is_ascii_uppercase() || letter.is_ascii_digit()));
        assert_eq!(line.parse(), Ok(invitation()));
    }

    const BEFORE: [&str; 7] = [
        "",
        "Operator 2:\n",
        "Operator 2: ",
        "`",
        "```text\r\n",
        "Grüße! Install Phalanx 1.0, then: \u{201c}",
        "> **",
    ];
    const BREAKS: [&str; 10] =
        ["\n", "\r\n", "\r", "\n> ", "\r\n>> ", "=\n", " ", "\u{200b}", "\u{ad}", "\u{2066}\u{a0}"];
    const AFTER: [&str; 6] =
        ["", "\n", "`", "\n```\n", ". See you on Monday", "\n\n-- \nAnna, +1 555 0189, Phalanx 1.0"];
    const ENCODINGS: [fn(&str) -> Vec<u8>; 5] = [
        |text| text.into(),
        |text| ["\u{feff}", text].concat().into(),
        |text| [b"Gr\xfc\xdfe\n", text.as_bytes()].concat(),
        |text| ["\u{feff}", text].concat().encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |text| ["\u{feff}", text].concat().encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ];

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn it_is_found_however_it_arrives_and_never_when_it_is_cut(
            (secret, host) in (any::<Secret>(), "[a-z]{1,40}"),
            (before, after) in (select(&BEFORE[..]), select(&AFTER[..])),
            (width, line_break, is_small) in (1..120_usize, select(&BREAKS[..]), any::<bool>()),
            (encoding, lost) in (0..ENCODINGS.len(), 4..150_usize),
        ) {
            let sent = Invitation { secret, addresses: vec![format!("{host}:3610")], ..invitation() };
            let arrived = |line: &str| {
                let line = if is_small { line.to_lowercase() } else { line.to_owned() };
                let parts: Vec<_> = line.as_bytes().chunks(width).map(String::from_utf8_lossy).collect();
                Invitation::from_bytes(&ENCODINGS[encoding](&format!("{before}{}{after}", parts.join(line_break))))
            };
            let line = sent.to_string();
            prop_assert_eq!(arrived(&line), Ok(sent));
            let why = arrived(&line[..line.len() - lost]).expect_err("it is cut").to_string();
            prop_assert!(why.contains("incomplete"), "{}", why);
        }
    }

    #[test]
    fn a_name_before_each_line_is_left_out() {
        let line = invitation().to_string();
        for mark in ["Anna> ", "&gt; ", "[12:01] anna: "] {
            for at in [60, 70] {
                let quoted =
                    format!("{mark}Hello\n{mark}{}\n{mark}{}\n{mark}See you", &line[..at], &line[at..]);
                assert_eq!(quoted.parse(), Ok(invitation()), "{quoted}");
            }
        }
    }

    #[test]
    fn every_changed_letter_and_every_cut_is_noticed() {
        let line = invitation().to_string();
        for at in PREFIX.len()..line.len() {
            let mut changed = line.clone().into_bytes();
            changed[at] = if changed[at] == b'A' { b'B' } else { b'A' };
            let changed = Invitation::from_bytes(&changed);
            assert!(matches!(changed, Err(InvitationError::Checksum | InvitationError::Incomplete)), "{at}");
            assert_eq!(line[..at].parse::<Invitation>(), Err(InvitationError::Incomplete), "{at}");
        }
        assert_eq!("enr:abc".parse::<Invitation>(), Err(InvitationError::Prefix));
    }

    #[test]
    fn a_text_may_repeat_its_invitation_but_have_no_other_and_is_bounded() {
        let (own, other) = (invitation(), Invitation { operator: PeerIndex(3), ..invitation() }.to_string());
        assert_eq!(format!("{own}\n> {own}").parse(), Ok(invitation()));
        assert_eq!(format!("{}\n{own}", &own.to_string()[..100]).parse(), Ok(invitation()));
        for other in [&other[..], &other[..100]] {
            let both = format!("Operator 2:\n{own}\nOperator 3:\n{other}");
            assert_eq!(both.parse::<Invitation>(), Err(InvitationError::Several));
        }
        let long = format!("{own}{}", " ".repeat(MAX_MESSAGE_BYTES));
        assert_eq!(long.parse::<Invitation>(), Err(InvitationError::TooLong));
        assert_eq!(long[..MAX_MESSAGE_BYTES].parse(), Ok(invitation()));
    }

    #[test]
    fn each_invitation_has_its_own_key() {
        let one = invitation();
        let others = [
            Invitation { operator: PeerIndex(3), ..one.clone() },
            Invitation { secret: [5; 16], ..one.clone() },
            Invitation { creator: one.key().public_key(), ..one.clone() },
        ];
        for other in others {
            assert_ne!(one.key().public_key(), other.key().public_key());
        }
    }
}
