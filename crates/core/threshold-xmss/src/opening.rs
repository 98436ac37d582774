//! Opens values of one leaf, from the terms of all seeds. The audit and the signing of duties share this.

use std::collections::BTreeMap;

use zeroize::Zeroizing;

use crate::batch::{BATCH_LEAVES, Batch, MASKED_BYTES, Place};
use crate::operators::SeedName;
use crate::scheme::{CHAINS, Message, Parameter, PublicKey, STEPS, signature, wipe};
use crate::search::codeword;
use crate::seeds::{Seeds, term_key};
use crate::sponge::{DIGEST_BYTES, Digest};
use crate::tree::Tree;

/// One keeper's terms for the places of an opening.
pub(crate) struct Terms(BTreeMap<SeedName, Zeroizing<Vec<u8>>>);

impl Terms {
    pub(crate) fn all(&self) -> impl Iterator<Item = &[u8]> {
        self.0.values().map(|term| &term[..])
    }

    /// The terms that `receiver` lacks, in the order of their seeds' names.
    pub(crate) fn lacked_by(&self, receiver: u8) -> impl Iterator<Item = u8> {
        let lacked = self.0.iter().filter(move |(name, _)| !name.is_held_by(receiver));
        lacked.flat_map(|(_, term)| term.iter().copied())
    }
}

pub(crate) struct Opening {
    parameter: Parameter,
    leaf: u32,
    places: Vec<Place>,
}

impl Opening {
    pub(crate) fn at(parameter: Parameter, leaf: u32, places: Vec<Place>) -> Opening {
        Opening { parameter, leaf, places }
    }

    /// Opens the start of the search.
    pub(crate) fn start(key: PublicKey, leaf: u32) -> Opening {
        Opening::at(key.parameter(), leaf, vec![Place::START])
    }

    /// Opens the chains at the randomizer's codeword. Returns `None` if it gives none.
    pub(crate) fn codeword(
        key: PublicKey,
        leaf: u32,
        message: &Message,
        randomizer: &Digest,
    ) -> Option<Opening> {
        let digits = codeword(&key, leaf, message, randomizer)?;
        let places =
            digits.iter().enumerate().map(|(chain, digit)| Place { chain, step: usize::from(*digit) });
        Some(Opening::at(key.parameter(), leaf, places.filter(|place| place.step < STEPS).collect()))
    }

    pub(crate) fn batch(&self) -> u32 {
        self.leaf / BATCH_LEAVES
    }

    /// The length of one seed's term.
    pub(crate) fn term_bytes(&self) -> usize {
        self.places.len() * DIGEST_BYTES
    }

    /// The terms of the seeds that the operator `me` should hold. A dealer has more.
    pub(crate) fn terms(&self, batch: &Batch, seeds: &Seeds, me: u8) -> Terms {
        let term = |seed| {
            let mut whole = [0; MASKED_BYTES];
            term_key(seed, &self.parameter, batch.salt()).add_stream(self.leaf, &mut whole);

            let term =
                Zeroizing::new(Vec::from_iter(self.places.iter().flat_map(|place| place.read(&whole))));
            wipe(&mut whole);
            term
        };
        let held = seeds.masks.iter().filter(|(name, _)| name.is_held_by(me));
        Terms(held.map(|(name, seed)| (*name, term(seed))).collect())
    }

    /// Takes one term of each seed. Returns the opened values if each leads to its chain's end.
    pub(crate) fn unmask<'a>(
        &self,
        batch: &Batch,
        terms: impl Iterator<Item = &'a [u8]>,
    ) -> Option<Vec<Digest>> {
        let row = batch.row(self.leaf);
        let mut values = Vec::from_iter(self.places.iter().map(|place| place.read(row)));
        for term in terms {
            values.as_flattened_mut().iter_mut().zip(term).for_each(|(byte, mask)| *byte ^= mask);
        }

        self.are_values(batch, &values).then_some(values)
    }

    /// Whether each value leads to its chain's end.
    pub(crate) fn are_values(&self, batch: &Batch, values: &[Digest]) -> bool {
        let row = batch.row(self.leaf);
        let leads_to_end = |(&Place { chain, step }, value): (&Place, &Digest)| {
            self.parameter.end_of(self.leaf, chain, step, *value) == Place { chain, step: STEPS }.read(row)
        };
        self.places.iter().zip(values).all(leads_to_end)
    }

    /// Tries the terms of each quorum with this keeper in it. Differing copies do not show who has lied.
    pub(crate) fn unmask_by_any_quorum(
        &self,
        (me, operators): (u8, u8),
        batch: &Batch,
        own: &Terms,
        received: &BTreeMap<u8, Vec<u8>>,
    ) -> Option<Vec<Digest>> {
        let names = |peer| SeedName::between(operators, peer, me);
        let whole =
            received.iter().filter(|(peer, terms)| terms.len() == names(**peer).count() * self.term_bytes());
        let senders = Vec::from_iter(whole);

        let needed = qbft::quorum(operators.into()) - 1;
        (0..1_u16 << senders.len()).filter(|group| group.count_ones() as usize == needed).find_map(|group| {
            let members = senders.iter().enumerate().filter(|(at, _)| group >> at & 1 == 1);
            let terms =
                members.flat_map(|(_, (peer, terms))| names(**peer).zip(terms.chunks(self.term_bytes())));
            let lacking = BTreeMap::from_iter(terms);
            self.unmask(batch, own.all().chain(lacking.values().copied()))
        })
    }

    /// Takes this opening's terms off the start of each peer's bytes, and returns one copy of each.
    ///
    /// # Errors
    /// The two peers have sent different copies, or the one has sent too little.
    pub(crate) fn equal_copies<'a>(
        &self,
        (me, operators): (u8, u8),
        unread: &mut BTreeMap<u8, &'a [u8]>,
    ) -> Result<Vec<&'a [u8]>, [u8; 2]> {
        let mut lacking = BTreeMap::new();
        for (peer, terms) in unread {
            for name in SeedName::between(operators, *peer, me) {
                let copy = terms.split_off(..self.term_bytes()).ok_or([*peer; 2])?;
                let (sender, first) = *lacking.entry(name).or_insert((*peer, copy));
                if first != copy {
                    return Err([sender, *peer]);
                }
            }
        }
        Ok(lacking.into_values().map(|(_, copy)| copy).collect())
    }

    /// Assembles the signature from the values at a codeword. `upper` is the tree above the batches.
    pub(crate) fn signature(
        &self,
        batch: &Batch,
        upper: &Tree,
        randomizer: &Digest,
        opened: &[Digest],
    ) -> Vec<u8> {
        let mut values: [Digest; CHAINS] =
            std::array::from_fn(|chain| Place { chain, step: STEPS }.read(batch.row(self.leaf)));
        self.places.iter().zip(opened).for_each(|(place, value)| values[place.chain] = *value);

        let lower = batch.tree(&self.parameter);
        let path = Vec::from_iter(lower.path(self.leaf).chain(upper.path(self.leaf)));
        signature(self.leaf, randomizer, &values, &path)
    }
}
