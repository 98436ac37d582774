//! Copies stored leaves to an operator who has not made them.

use std::collections::BTreeMap;

use crate::bytes::derive;
use crate::channel::{Envelope, Subject};
use crate::error::Error;
use crate::opening::agreed;
use crate::scheme::{Hasher, Leaf};
use crate::secrets::Secrets;
use crate::stored::{Chunk, StoredLeaf};

/// Takes up to [`crate::MAX_CHUNK_LEAVES`] leaves from f + 1 equal copies.
///
/// One copy would not do: its sender could put its own leaves under the root that the recipient certifies.
pub struct StockCopy {
    secrets: Secrets,
    chunk: Chunk,
    copies: BTreeMap<usize, Vec<u8>>,
}

impl StockCopy {
    /// One operator's copy of some leaves, for a peer.
    ///
    /// # Errors
    /// The recipient is no peer, or the leaves are too many, none, or of another key or generation.
    pub fn send(
        secrets: &Secrets,
        hasher: &Hasher,
        recipient: usize,
        stock: &[StoredLeaf],
    ) -> Result<Envelope, Error> {
        if !secrets.peers().contains(recipient) {
            return Err(Error::WrongOperators);
        }
        let (chunk, values) = Chunk::of_stock(secrets.generation(), hasher, stock)?;
        Ok(Envelope::seal(&secrets.channel_keys, hasher, recipient, subject(secrets, &chunk), &values))
    }

    /// Begins to wait for copies of these leaves.
    ///
    /// # Errors
    /// The leaves are too many, none, or outside the scheme.
    pub fn new(secrets: &Secrets, hasher: &Hasher, leaves: &[Leaf]) -> Result<StockCopy, Error> {
        Ok(StockCopy {
            secrets: secrets.clone(),
            chunk: Chunk::new(hasher, leaves)?,
            copies: BTreeMap::new(),
        })
    }

    /// Takes an envelope, and returns the leaves once f + 1 copies are equal. An envelope about something else has no effect.
    ///
    /// # Errors
    /// The envelope is not authentic or has the wrong length. Other copies can still arrive.
    pub fn receive(&mut self, envelope: &Envelope) -> Result<Option<Vec<StoredLeaf>>, Error> {
        if envelope.subject != subject(&self.secrets, &self.chunk) {
            return Ok(None);
        }
        let copy =
            envelope.open(&self.secrets.channel_keys, &self.chunk.hasher, self.chunk.stored_bytes())?;
        self.copies.entry(envelope.sender).or_insert(copy);
        let generation = self.secrets.generation();
        let values = agreed(&self.copies, generation.faults());
        Ok(values.map(|values| self.chunk.to_stock(generation, values)))
    }
}

fn subject(secrets: &Secrets, chunk: &Chunk) -> Subject {
    Subject::Stock { chunk: derive(&secrets.generation().id, "chunk", &[&chunk.label()]) }
}
