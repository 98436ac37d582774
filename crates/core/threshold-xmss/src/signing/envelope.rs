//! The two messages between keepers. They are authentic but not secret.
//!
//! ```text
//! step (1) ‖ key (40) ‖ slot (8) ‖ kind (1) ‖ source (8) ‖ signing root (32) ‖ position (4) ‖ terms ‖ tag (32)
//! ```

use eth::Root;
use subtle::ConstantTimeEq as _;

use super::key::SigningKey;
use super::subject::{Kind, Subject};
use super::voter::Vote;
use crate::scheme::PublicKey;

/// A release among ten operators has 56 terms of up to 80 values.
pub const MAX_MESSAGE_BYTES: usize = 88 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// With the terms of the search's start.
    Vote = 1,
    /// With the terms at the codeword.
    Release = 2,
}

pub(crate) struct Envelope<'a> {
    pub(crate) step: Step,
    pub(crate) vote: Vote,
    pub(crate) terms: &'a [u8],
}

impl<'a> Envelope<'a> {
    pub(crate) fn seal(&self, key: &SigningKey, receiver: u8) -> Option<Vec<u8>> {
        let Vote { key: public_key, subject, position } = self.vote;
        let mut bytes = [
            &[self.step as u8][..],
            &public_key.0,
            &subject.slot.to_be_bytes(),
            &[subject.kind as u8],
            &subject.source.to_be_bytes(),
            &subject.signing_root.0,
            &position.to_be_bytes(),
            self.terms,
        ]
        .concat();

        bytes.extend(key.tag([key.me, receiver], &bytes)?);
        Some(bytes)
    }

    /// Returns the message if `sender` has sealed it for this keeper.
    pub(crate) fn open<'k>(
        bytes: &'a [u8],
        sender: u8,
        key_of: impl FnOnce(&PublicKey) -> Option<&'k SigningKey>,
    ) -> Option<Envelope<'a>> {
        let (body, tag) = bytes.split_last_chunk::<32>().filter(|_| bytes.len() <= MAX_MESSAGE_BYTES)?;
        let rest = &mut &*body;

        let [step] = take(rest)?;
        let step = [Step::Vote, Step::Release].into_iter().find(|known| *known as u8 == step)?;
        let public_key = PublicKey(take(rest)?);
        let subject = Subject {
            slot: u64::from_be_bytes(take(rest)?),
            kind: *Kind::ALL.get(usize::from(u8::from_be_bytes(take(rest)?)))?,
            source: u64::from_be_bytes(take(rest)?),
            signing_root: Root(take(rest)?),
        };
        let vote = Vote { key: public_key, subject, position: u32::from_be_bytes(take(rest)?) };

        let key = key_of(&public_key)?;
        bool::from(key.tag([sender, key.me], body)?.ct_eq(tag)).then_some(Envelope {
            step,
            vote,
            terms: rest,
        })
    }
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}
