//! Encrypts the attempts' messages between two keepers.
//!
//! ```text
//! ceremony (32) ‖ counter (8) ‖ AES-256-GCM of: attempt (32) ‖ step (1) ‖ salt (32) ‖ body
//! ```
//!
//! The keys come from one *part* of each keeper. Parts travel in sessions, and never reach a disk.

use aws_lc_rs::aead::{Aad, LessSafeKey, Nonce};
use eth::Root;

use super::attempt::{Message, Step};
use super::keccak::{STATE_BYTES, Wiped};
use crate::derive::Secret;

const CLEAR_BYTES: usize = 32 + 8;
const HEADER_BYTES: usize = 32 + 1 + 32;
const TAG_BYTES: usize = 16;

pub const MAX_LINK_BYTES: usize = CLEAR_BYTES + HEADER_BYTES + STATE_BYTES + TAG_BYTES;

pub(crate) fn link_key(senders_part: &Secret, receivers_part: &Secret, ends: [u8; 2]) -> Secret {
    senders_part.derive("link", &[&receivers_part.0, &ends])
}

pub(super) struct Link {
    sending: LessSafeKey,
    receiving: LessSafeKey,
    sent: u64,
    received: u64,
}

impl Link {
    pub(super) fn new((me, own): (u8, &Secret), (peer, theirs): (u8, &Secret)) -> Link {
        Link {
            sending: link_key(own, theirs, [me, peer]).cipher(),
            receiving: link_key(theirs, own, [peer, me]).cipher(),
            sent: 0,
            received: 0,
        }
    }

    pub(super) fn seal(&mut self, ceremony: Root, message: &Message) -> Vec<u8> {
        self.sent += 1;
        let Message { attempt, step, salt, body } = message;
        let mut bytes =
            [&ceremony.0[..], &self.sent.to_be_bytes(), &attempt.0, &[step.0], salt, body, &[0; TAG_BYTES]]
                .concat();

        let (content, place) = bytes[CLEAR_BYTES..].split_at_mut(HEADER_BYTES + body.len());
        let tag = self.sending.seal_in_place_separate_tag(nonce(self.sent), Aad::empty(), content);
        place.copy_from_slice(tag.expect("it is short enough").as_ref());
        bytes
    }

    /// Returns a new and authentic message, and whether others before it were lost.
    pub(super) fn open(&mut self, bytes: &[u8]) -> Option<(Message, bool)> {
        let (clear, sealed) =
            bytes.split_first_chunk::<CLEAR_BYTES>().filter(|_| bytes.len() <= MAX_LINK_BYTES)?;
        let counter =
            Some(u64::from_be_bytes(*clear.last_chunk()?)).filter(|counter| *counter > self.received)?;

        let mut content = Wiped(sealed.to_vec());
        let length = self.receiving.open_in_place(nonce(counter), Aad::empty(), &mut content).ok()?.len();
        content.0.truncate(length);

        let header = *content.first_chunk::<HEADER_BYTES>()?;
        content.0.drain(..HEADER_BYTES);
        let (attempt, salt) = (Root(*header.first_chunk()?), *header.last_chunk()?);

        let has_lost = counter - std::mem::replace(&mut self.received, counter) > 1;
        Some((Message { attempt, step: Step(header[32]), salt, body: content }, has_lost))
    }
}

fn nonce(counter: u64) -> Nonce {
    let mut nonce = [0; 12];
    nonce[4..].copy_from_slice(&counter.to_be_bytes());
    Nonce::assume_unique_for_key(nonce)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_takes_each_message_once_and_only_from_its_peer() {
        let (a, b) = ((0, &Secret([1; 32])), (1, &Secret([2; 32])));
        let (mut sender, mut receiver) = (Link::new(a, b), Link::new(b, a));

        let message =
            Message { attempt: Root([3; 32]), step: Step(4), salt: [5; 32], body: Wiped(vec![6; 7]) };
        let [first, second, third] = [(); 3].map(|()| sender.seal(Root::ZERO, &message));
        assert!(sender.open(&first).is_none(), "reflected");
        assert!(receiver.open(&first[..first.len() - 1]).is_none(), "cut");

        let (opened, has_lost) = receiver.open(&first).expect("authentic");
        assert_eq!((opened.attempt, opened.step, opened.salt), (message.attempt, message.step, message.salt));
        assert_eq!((&*opened.body, has_lost), (&*message.body, false));

        assert!(receiver.open(&third).is_some_and(|(_, has_lost)| has_lost));
        assert!([first, second, third].iter().all(|bytes| receiver.open(bytes).is_none()), "replayed");
    }
}
