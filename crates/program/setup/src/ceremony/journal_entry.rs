//! Encodes the entries of the ceremony's journal. Each entry consists of a one-letter tag, the peer's index, and a payload.

use custody::Entry;
use dkg::Input;
use eth::Epoch;
use qbft::PeerIndex;
use wire::ceremony::{Channel, Codec, IncomingMessage};
use zeroize::Zeroizing;

/// The placeholder peer index in those entries of the key ceremony's write-ahead log that concern this node rather than a peer.
const NO_PEER: PeerIndex = PeerIndex(u8::MAX);

/// An input to the key ceremony, such as a peer's message, as stored in the journal: the write-ahead log from which the ceremony resumes
/// after a restart.
#[derive(Debug)]
pub(super) enum JournalEntry {
    Joined(PeerIndex),
    Left(PeerIndex),
    Restarted,
    Reached(PeerIndex, u64),
    Frame(IncomingMessage),
    /// The peer's messages have exceeded the total number of bytes that one peer may send in a key ceremony. This entry is journaled in
    /// place of a message beyond that limit. The ceremony reacts as if the peer had sent an unreadable message.
    Excess(PeerIndex),
    GaveUp(PeerIndex, String),
    SignedUpTo(Epoch),
    Promised,
    Late(Epoch),
    Stored,
}

impl JournalEntry {
    /// Encodes the entry for the key ceremony's write-ahead log. Peer messages (`Frame`) are stored exactly as received, so that the same
    /// bytes are decoded when the log is replayed after a restart.
    pub(super) fn encode(&self) -> Entry {
        let entry = |kind: u8, peer: PeerIndex, rest: &[u8]| [&[kind, peer.0][..], rest].concat();
        Zeroizing::new(match self {
            JournalEntry::Joined(peer) => entry(b'j', *peer, &[]),
            JournalEntry::Left(peer) => entry(b'l', *peer, &[]),
            JournalEntry::Reached(peer, step) => entry(b'r', *peer, &step.to_le_bytes()),
            JournalEntry::Frame(frame) => {
                let mut bytes = Vec::with_capacity(frame.bytes.len() + 3);
                bytes.extend([b'f', frame.from.0, frame.channel.number()]);
                bytes.extend_from_slice(&frame.bytes);
                bytes
            }
            JournalEntry::Excess(peer) => entry(b'e', *peer, &[]),
            JournalEntry::GaveUp(peer, why) => entry(b'g', *peer, why.as_bytes()),
            JournalEntry::SignedUpTo(epoch) => entry(b'u', NO_PEER, &epoch.0.to_le_bytes()),
            JournalEntry::Late(epoch) => entry(b'x', NO_PEER, &epoch.0.to_le_bytes()),
            JournalEntry::Restarted => vec![b'a'],
            JournalEntry::Promised => vec![b'p'],
            JournalEntry::Stored => vec![b's'],
        })
    }

    /// Decodes one entry of the key ceremony's journal, the write-ahead log of its inputs. Returns `None` if the entry is corrupt.
    pub(super) fn decode(entry: &[u8]) -> Option<JournalEntry> {
        match entry {
            b"s" => return Some(JournalEntry::Stored),
            b"p" => return Some(JournalEntry::Promised),
            b"a" => return Some(JournalEntry::Restarted),
            _ => {}
        }
        let (&[kind, peer], rest) = entry.split_first_chunk()?;
        let peer = PeerIndex(peer);
        let number = || Some(u64::from_le_bytes(rest.try_into().ok()?));
        match kind {
            b'j' if rest.is_empty() => Some(JournalEntry::Joined(peer)),
            b'l' if rest.is_empty() => Some(JournalEntry::Left(peer)),
            b'e' if rest.is_empty() => Some(JournalEntry::Excess(peer)),
            b'r' => Some(JournalEntry::Reached(peer, number()?)),
            b'u' => Some(JournalEntry::SignedUpTo(Epoch(number()?))),
            b'x' => Some(JournalEntry::Late(Epoch(number()?))),
            b'f' => {
                let (channel, bytes) = rest.split_first()?;
                let channel = Channel::from_number(*channel)?;
                Some(JournalEntry::Frame(IncomingMessage {
                    from: peer,
                    channel,
                    bytes: bytes.to_vec(),
                    request_id: None,
                }))
            }
            b'g' => Some(JournalEntry::GaveUp(peer, String::from_utf8(rest.to_vec()).ok()?)),
            _ => None,
        }
    }

    pub(super) fn into_input(self, codec: &Codec) -> Input {
        match self {
            JournalEntry::Joined(peer) => Input::Joined(peer),
            JournalEntry::Left(peer) => Input::Left(peer),
            JournalEntry::Restarted => Input::Restarted,
            JournalEntry::Reached(peer, step) => Input::Reached { peer, step },
            JournalEntry::Frame(frame) => codec
                .input(&frame)
                .unwrap_or_else(|reject| Input::Unreadable { from: frame.from, why: reject.to_string() }),
            JournalEntry::Excess(from) => {
                Input::Unreadable { from, why: "it sent more data than a key ceremony needs".to_owned() }
            }
            JournalEntry::GaveUp(peer, why) => Input::GaveUp { peer, why },
            JournalEntry::SignedUpTo(epoch) => Input::SignedUpTo(epoch),
            JournalEntry::Promised => Input::HandoverPromised,
            JournalEntry::Late(epoch) => Input::HandoverTooLate(epoch),
            JournalEntry::Stored => Input::Stored,
        }
    }
}

#[cfg(test)]
mod tests {
    use dkg::RequestId;

    use super::*;

    #[test]
    fn entries_decode_to_what_was_encoded() {
        let peer = PeerIndex(3);
        let frame = IncomingMessage {
            from: peer,
            channel: Channel::Shares,
            bytes: vec![1, 2, 3],
            request_id: Some(RequestId(9)),
        };
        let entries = [
            JournalEntry::Joined(peer),
            JournalEntry::Left(peer),
            JournalEntry::Restarted,
            JournalEntry::Reached(peer, 4),
            JournalEntry::Frame(frame),
            JournalEntry::Excess(peer),
            JournalEntry::GaveUp(peer, "no space".to_owned()),
            JournalEntry::SignedUpTo(Epoch(5)),
            JournalEntry::Late(Epoch(6)),
            JournalEntry::Promised,
            JournalEntry::Stored,
        ];
        let texts = [
            "6a03",
            "6c03",
            "61",
            "72030400000000000000",
            "6603",
            "6503",
            "67036e6f207370616365",
            "75ff0500000000000000",
            "78ff0600000000000000",
            "70",
            "73",
        ];
        for (entry, text) in entries.iter().zip(texts) {
            let encoded = entry.encode();
            assert!(
                const_hex::encode(&encoded).starts_with(text),
                "the journal's format is frozen: {entry:?}"
            );
            let decoded = JournalEntry::decode(&encoded).expect("a valid entry");
            assert_eq!(decoded.encode(), encoded);
        }
        assert!(
            [&b""[..], b"j", b"x1", b"jxx", b"r1", b"f1"]
                .iter()
                .all(|entry| JournalEntry::decode(entry).is_none())
        );
    }
}
