//! Moves stored leaves from the masks of one generation to those of the next, so that a key outlives the replacement of an operator.
//!
//! Each remaining operator lacks one term of the XOR of old and new masks, and gets it from the other remaining operators. That term tells
//! it nothing beyond the old and the new stored form. The newcomer gets no term at all, but only the result, by [`crate::StockCopy`]: the
//! terms would reveal old masks to it, which together with one operator's old backup are the whole key.

use std::collections::BTreeMap;

use zeroize::Zeroizing;

use crate::bytes::{derive, xor_into};
use crate::channel::{Envelope, Subject};
use crate::error::Error;
use crate::opening::agreed;
use crate::operators::OperatorSet;
use crate::scheme::Hasher;
use crate::secrets::Secrets;
use crate::stored::{Chunk, StoredLeaf};

/// One remaining operator's part in moving up to [`crate::MAX_CHUNK_LEAVES`] leaves. It can be repeated while the old secrets exist.
pub struct Remask {
    next: Secrets,
    chunk: Chunk,
    subject: Subject,
    /// The operators who hold the term that this one lacks, in both generations.
    remaining_peers: OperatorSet,
    /// The new stored form, but for the term that this operator lacks.
    partial: Zeroizing<Vec<u8>>,
    copies: BTreeMap<usize, Vec<u8>>,
}

impl Remask {
    /// Begins with leaves under the masks of `former`. Returns one envelope for each other remaining operator.
    ///
    /// # Errors
    /// `next` is not the same operator's next generation, or the leaves are too many, none, or of another key or generation.
    pub fn start(
        former: &Secrets,
        next: &Secrets,
        hasher: &Hasher,
        stock: &[StoredLeaf],
    ) -> Result<(Remask, Vec<Envelope>), Error> {
        let newcomer = next.newcomer_after(former)?;
        let (chunk, mut partial) = Chunk::of_stock(former.generation(), hasher, stock)?;
        let subject = Subject::Remask { chunk: derive(&next.generation().id, "chunk", &[&chunk.label()]) };
        let remaining_peers = next.peers().without(newcomer);
        let mut envelopes = Vec::new();
        for (term, next_seed) in &next.seeds {
            let mut difference = chunk.mask_term(next_seed);
            xor_into(&mut difference, &chunk.mask_term(&former.seeds[term]));
            xor_into(&mut partial, &difference);
            for peer in term.iter().filter(|peer| remaining_peers.contains(*peer)) {
                envelopes.push(Envelope::seal(
                    &next.channel_keys,
                    hasher,
                    peer,
                    subject.clone(),
                    &difference,
                ));
            }
        }
        let remask = Remask {
            next: next.clone(),
            chunk,
            subject,
            remaining_peers,
            partial: partial.into(),
            copies: BTreeMap::new(),
        };
        Ok((remask, envelopes))
    }

    /// Takes an envelope, and returns the leaves under the new masks once f + 1 copies of the lacking term are equal.
    ///
    /// An envelope about something else has no effect.
    ///
    /// # Errors
    /// The envelope is not authentic or has the wrong length. Other copies can still arrive.
    pub fn receive(&mut self, envelope: &Envelope) -> Result<Option<Vec<StoredLeaf>>, Error> {
        if envelope.subject != self.subject || !self.remaining_peers.contains(envelope.sender) {
            return Ok(None);
        }
        let copy = envelope.open(&self.next.channel_keys, &self.chunk.hasher, self.chunk.stored_bytes())?;
        self.copies.entry(envelope.sender).or_insert(copy);
        let generation = self.next.generation();
        let Some(lacking) = agreed(&self.copies, generation.faults()) else { return Ok(None) };
        let mut values = self.partial.to_vec();
        xor_into(&mut values, lacking);
        Ok(Some(self.chunk.to_stock(generation, &values)))
    }
}
