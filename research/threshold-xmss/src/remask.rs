//! Moves stored leaves from the masks of one generation to those of the next, so that a key outlives the replacement of an operator.
//!
//! Each remaining operator lacks one term of the XOR of old and new masks. That term tells it nothing beyond the old and the new stored
//! form. It gets one copy from each other remaining operator, and one copy in two halves: the old term from the leaver and the new term
//! from the newcomer, both under the same pad. So even four operators have three copies, and outvote one fault.
//!
//! The newcomer gets no term at all, but only the result, by [`crate::StockCopy`]. The terms would reveal old masks to it, which together
//! with one operator's old backup are the whole key.

use std::collections::BTreeMap;

use zeroize::{Zeroize, Zeroizing};

use crate::bytes::{Secret, derive, expand, xor_into};
use crate::channel::{Envelope, Subject};
use crate::error::Error;
use crate::handover::HandoverKeys;
use crate::opening::agreed;
use crate::scheme::{Hasher, Leaf};
use crate::secrets::Secrets;
use crate::stored::{Chunk, StoredLeaf};

/// One remaining operator's part in moving up to [`crate::MAX_CHUNK_LEAVES`] leaves. It can be repeated while the old secrets exist.
pub struct Remask {
    keys: HandoverKeys,
    chunk: Chunk,
    subject: Subject,
    /// The new stored form, but for the term that this operator lacks.
    partial: Zeroizing<Vec<u8>>,
    /// What the leaver and the newcomer have sent.
    halves: BTreeMap<usize, Vec<u8>>,
    /// The whole copies of the lacking term. The sum of the halves has the newcomer's index.
    copies: BTreeMap<usize, Vec<u8>>,
}

impl Remask {
    /// Begins with leaves under the masks of `former`. Returns one envelope for each other remaining operator.
    ///
    /// # Errors
    /// The secrets and the keys are not those of one remaining operator, or the leaves are too many, none, or of another key or generation.
    pub fn start(
        former: &Secrets,
        next: &Secrets,
        keys: &HandoverKeys,
        hasher: &Hasher,
        stock: &[StoredLeaf],
    ) -> Result<(Remask, Vec<Envelope>), Error> {
        keys.check_former(former)?;
        keys.check_next(next)?;
        let (chunk, mut partial) = Chunk::of_stock(former.generation(), hasher, stock)?;
        let subject = subject(keys, &chunk);
        let mut envelopes = Vec::new();
        for (term, next_seed) in &next.seeds {
            let mut difference = chunk.mask_term(next_seed);
            xor_into(&mut difference, &chunk.mask_term(&former.seeds[term]));
            xor_into(&mut partial, &difference);
            for peer in term.without(keys.newcomer).iter() {
                envelopes.push(Envelope::seal(&keys.remask_keys, hasher, peer, subject.clone(), &difference));
            }
        }
        let remask = Remask {
            keys: keys.clone(),
            chunk,
            subject,
            partial: partial.into(),
            halves: BTreeMap::new(),
            copies: BTreeMap::new(),
        };
        Ok((remask, envelopes))
    }

    /// The whole part of the leaver or the newcomer: one envelope for each remaining operator.
    ///
    /// # Errors
    /// The secrets and the keys are neither the leaver's nor the newcomer's, or the leaves are too many, none, or outside the scheme.
    pub fn send_halves(
        secrets: &Secrets,
        keys: &HandoverKeys,
        hasher: &Hasher,
        leaves: &[Leaf],
    ) -> Result<Vec<Envelope>, Error> {
        let partner = if keys.party() == keys.leaver() {
            keys.check_former(secrets)?;
            keys.newcomer
        } else if keys.party() == keys.newcomer {
            keys.check_next(secrets)?;
            keys.leaver()
        } else {
            return Err(Error::WrongOperators);
        };
        let chunk = Chunk::new(hasher, leaves)?;
        let mut envelopes = Vec::new();
        for (term, seed) in &secrets.seeds {
            for peer in term.iter() {
                let mut half = chunk.mask_term(seed);
                xor_into(&mut half, &pad_of_halves(&keys.remask_keys.keys[&partner], &chunk, peer));
                envelopes.push(Envelope::seal(&keys.remask_keys, hasher, peer, subject(keys, &chunk), &half));
            }
        }
        Ok(envelopes)
    }

    /// Takes an envelope, and returns the leaves under the new masks once f + 1 copies of the lacking term are equal.
    ///
    /// An envelope about something else has no effect.
    ///
    /// # Errors
    /// The envelope is not authentic or has the wrong length. Other copies can still arrive.
    pub fn receive(&mut self, envelope: &Envelope) -> Result<Option<Vec<StoredLeaf>>, Error> {
        if envelope.subject != self.subject {
            return Ok(None);
        }
        let content = envelope.open(&self.keys.remask_keys, &self.chunk.hasher, self.chunk.stored_bytes())?;
        if envelope.sender == self.keys.leaver() || envelope.sender == self.keys.newcomer {
            self.add_half(envelope.sender, content);
        } else {
            self.copies.entry(envelope.sender).or_insert(content);
        }
        let Some(lacking) = agreed(&self.copies, self.keys.next.faults()) else { return Ok(None) };
        let mut values = self.partial.to_vec();
        xor_into(&mut values, lacking);
        Ok(Some(self.chunk.to_stock(&self.keys.next, &values)))
    }

    fn add_half(&mut self, sender: usize, half: Vec<u8>) {
        if self.halves.contains_key(&sender) {
            return;
        }
        if let Some(other_half) = self.halves.values().next() {
            let mut copy = half.clone();
            xor_into(&mut copy, other_half);
            self.copies.insert(self.keys.newcomer, copy);
        }
        self.halves.insert(sender, half);
    }
}

/// The lacking term links the two generations: with it, the leaver's seeds and this operator's new seeds are the whole key.
impl Drop for Remask {
    fn drop(&mut self) {
        for content in self.halves.values_mut().chain(self.copies.values_mut()) {
            content.as_mut_slice().zeroize();
        }
    }
}

/// A half without this pad would give its recipient the term that it lacks, and so the leaves' secrets.
pub(crate) fn pad_of_halves(key: &Secret, chunk: &Chunk, recipient: usize) -> Zeroizing<Vec<u8>> {
    expand(key, "pad of halves", &[&chunk.label(), &[recipient as u8]], chunk.stored_bytes()).into()
}

fn subject(keys: &HandoverKeys, chunk: &Chunk) -> Subject {
    Subject::Remask { chunk: derive(&keys.next.id, "chunk", &[&chunk.label()]) }
}
