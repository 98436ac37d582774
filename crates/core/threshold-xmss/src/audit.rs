//! Tests a finished stock, by signing the proof of possession at leaves that nobody could foresee.
//!
//! All operators take part, and all copies of each term must be equal. Otherwise a cheater could repair its own spoiled leaves during the
//! audit, and be needed for every signature afterwards.

use std::collections::BTreeMap;

use eth::Root;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::batch::{BATCH_LEAVES, Batch, MASKED_BYTES, Place};
use crate::derive::hash;
use crate::operators::SeedName;
use crate::record::{Failure, Passed};
use crate::scheme::{CHAINS, Message, PublicKey, STEPS, signature};
use crate::search::{codeword, search};
use crate::seeds::{Seeds, term_key};
use crate::shuffle::{COIN_LEAF, leaf_at};
use crate::sponge::{DIGEST_BYTES, Digest};
use crate::tree::Tree;

/// The audit signs at the positions below this one, and nothing else ever does. Each signature costs a search, so unit tests make fewer.
pub(crate) const AUDITED: usize = if cfg!(test) { 2 } else { 256 };

/// The signatures whose terms travel together.
const GROUP: usize = if cfg!(test) { 1 } else { 8 };

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Round {
    /// Opens the start of the coin's leaf, which seeds the shuffle.
    Coin,
    /// Opens the start of the search at each audited position.
    Votes,
    /// Opens the codewords of this group of positions.
    Release(u8),
}

/// The values that a round opens in one leaf.
pub(crate) struct Opening {
    pub(crate) leaf: u32,
    places: Vec<Place>,
}

impl Opening {
    pub(crate) fn batch(&self) -> u32 {
        self.leaf / BATCH_LEAVES
    }
}

/// One keeper's audit of one key. A restart repeats it, which opens the same values again.
pub(crate) struct Audit {
    me: u8,
    operators: u8,
    leaves: u32,
    key: PublicKey,
    message: Message,
    shuffle: Option<Root>,
    starts: Vec<Digest>,
    randomizers: Vec<Digest>,
    /// The signatures that have verified, and the first of them.
    verified: usize,
    proof: Vec<u8>,
    /// The peers' terms for the awaited round.
    inbox: BTreeMap<u8, Zeroizing<Vec<u8>>>,
}

impl Audit {
    pub(crate) fn new(
        me: u8,
        operators: u8,
        leaves: u32,
        key: PublicKey,
        message: Message,
        passed: Option<&Passed>,
    ) -> Audit {
        Audit {
            me,
            operators,
            leaves,
            key,
            message,
            shuffle: passed.map(|passed| passed.shuffle),
            starts: Vec::new(),
            randomizers: passed.map_or(Vec::new(), |passed| passed.randomizers.as_chunks().0.to_vec()),
            verified: if passed.is_some() { AUDITED } else { 0 },
            proof: Vec::new(),
            inbox: BTreeMap::new(),
        }
    }

    /// The round for which this keeper needs every peer's terms.
    pub(crate) fn awaited(&self) -> Option<Round> {
        match self.shuffle {
            None => Some(Round::Coin),
            Some(_) if self.verified == AUDITED => None,
            Some(_) if self.starts.is_empty() => Some(Round::Votes),
            Some(_) => {
                (self.randomizers.len() == AUDITED).then_some(Round::Release((self.verified / GROUP) as u8))
            }
        }
    }

    pub(crate) fn awaits(&self, peer: u8) -> Option<Round> {
        self.awaited().filter(|_| !self.inbox.contains_key(&peer))
    }

    /// Returns whether the terms were awaited.
    pub(crate) fn receive(&mut self, peer: u8, round: Round, terms: Zeroizing<Vec<u8>>) -> bool {
        self.awaits(peer) == Some(round) && self.inbox.insert(peer, terms).is_none()
    }

    /// The awaited round, once every peer's terms have come.
    pub(crate) fn ripe(&self) -> Option<Round> {
        self.awaited().filter(|_| self.inbox.len() + 1 == usize::from(self.operators))
    }

    /// Searches one more codeword. Returns false if none is due.
    pub(crate) fn search_next(&mut self) -> bool {
        let position = self.randomizers.len();
        let (Some(start), Some(leaf)) = (self.starts.get(position), self.leaf_at(position)) else {
            return false;
        };
        self.randomizers.push(search(&self.key, leaf, &self.message, *start));
        true
    }

    /// Returns what a round opens, or `None` if this keeper has not reached it. So it releases nothing before it has everybody's votes.
    pub(crate) fn openings(&self, round: Round) -> Option<Vec<Opening>> {
        let start = |leaf| Opening { leaf, places: vec![Place::START] };
        let at_codeword = |position: usize| {
            let leaf = self.leaf_at(position)?;
            let digits = codeword(&self.key, leaf, &self.message, self.randomizers.get(position)?)?;
            let places =
                digits.iter().enumerate().map(|(chain, digit)| Place { chain, step: usize::from(*digit) });
            Some(Opening { leaf, places: places.filter(|place| place.step < STEPS).collect() })
        };

        match round {
            Round::Coin => Some(vec![start(COIN_LEAF)]),
            Round::Votes => (0..AUDITED).map(|position| self.leaf_at(position).map(start)).collect(),
            Round::Release(group) => {
                (0..GROUP).map(|at| at_codeword(usize::from(group) * GROUP + at)).collect()
            }
        }
    }

    /// Appends the terms that `receiver` lacks for one opening.
    pub(crate) fn write_terms(
        &self,
        receiver: u8,
        opening: &Opening,
        batch: &Batch,
        seeds: &Seeds,
        terms: &mut Vec<u8>,
    ) {
        for name in SeedName::between(self.operators, self.me, receiver) {
            terms.extend(self.term(name, opening, batch, seeds).iter());
        }
    }

    /// Completes the ripe round. `openings` are its own, each with its checked batch.
    pub(crate) fn open(
        &mut self,
        openings: &[(Opening, Batch)],
        seeds: &Seeds,
        upper: &Tree,
    ) -> Result<(), Failure> {
        let (round, inbox) = (self.ripe(), std::mem::take(&mut self.inbox));
        let mut unread = BTreeMap::from_iter(inbox.iter().map(|(peer, terms)| (*peer, &terms[..])));

        for (opening, batch) in openings {
            let values = self.unmask(opening, batch, seeds, &mut unread)?;
            match round {
                Some(Round::Coin) => self.shuffle = Some(hash("shuffle", &[&values[0]])),
                Some(Round::Votes) => self.starts.push(values[0]),
                _ => self.verify(opening, batch, &values, upper)?,
            }
        }
        if unread.values().all(|rest| rest.is_empty()) { Ok(()) } else { Err(Failure::UnequalTerms) }
    }

    pub(crate) fn passed(&self) -> Option<Passed> {
        let shuffle = self.shuffle.filter(|_| self.verified == AUDITED)?;
        Some(Passed {
            shuffle,
            proof: self.proof.clone(),
            randomizers: self.randomizers.as_flattened().to_vec(),
        })
    }

    /// Returns the values at an opening's places, after checking that each leads to its chain's end.
    fn unmask(
        &self,
        opening: &Opening,
        batch: &Batch,
        seeds: &Seeds,
        unread: &mut BTreeMap<u8, &[u8]>,
    ) -> Result<Vec<Digest>, Failure> {
        let row = batch.row(opening.leaf);
        let mut values = Vec::from_iter(opening.places.iter().map(|place| place.read(row)));
        let mut add = |term: &[u8]| {
            values.as_flattened_mut().iter_mut().zip(term).for_each(|(byte, mask)| *byte ^= mask)
        };

        let mut lacking = BTreeMap::new();
        for (peer, terms) in unread {
            for name in SeedName::between(self.operators, *peer, self.me) {
                let copy =
                    terms.split_off(..opening.places.len() * DIGEST_BYTES).ok_or(Failure::UnequalTerms)?;
                if *lacking.entry(name).or_insert(copy) != copy {
                    return Err(Failure::UnequalTerms);
                }
            }
        }

        lacking.into_values().for_each(&mut add);
        for name in SeedName::all(self.operators).filter(|name| name.is_held_by(self.me)) {
            add(&self.term(name, opening, batch, seeds));
        }

        let leads_to_end = |(&Place { chain, step }, value): (&Place, &Digest)| {
            self.key.parameter().end_of(opening.leaf, chain, step, *value)
                == Place { chain, step: STEPS }.read(row)
        };
        if opening.places.iter().zip(&values).all(leads_to_end) {
            Ok(values)
        } else {
            Err(Failure::SpoiledLeaf)
        }
    }

    fn verify(
        &mut self,
        opening: &Opening,
        batch: &Batch,
        opened: &[Digest],
        upper: &Tree,
    ) -> Result<(), Failure> {
        let leaf = opening.leaf;
        let mut values: [Digest; CHAINS] =
            std::array::from_fn(|chain| Place { chain, step: STEPS }.read(batch.row(leaf)));
        opening.places.iter().zip(opened).for_each(|(place, value)| values[place.chain] = *value);

        let path = Vec::from_iter(batch.tree(&self.key.parameter()).path(leaf).chain(upper.path(leaf)));
        let signature = signature(leaf, &self.randomizers[self.verified], &values, &path);
        if !self.key.accepts(&self.message, &signature) {
            return Err(Failure::SpoiledLeaf);
        }

        if self.verified == 0 {
            self.proof = signature;
        }
        self.verified += 1;
        Ok(())
    }

    fn term(&self, name: SeedName, opening: &Opening, batch: &Batch, seeds: &Seeds) -> Zeroizing<Vec<u8>> {
        let mut whole = [0; MASKED_BYTES];
        term_key(&seeds.masks[&name], &self.key.parameter(), batch.salt())
            .add_stream(opening.leaf, &mut whole);

        let term = Zeroizing::new(Vec::from_iter(opening.places.iter().flat_map(|place| place.read(&whole))));
        crate::scheme::wipe(&mut whole);
        term
    }

    fn leaf_at(&self, position: usize) -> Option<u32> {
        self.shuffle
            .as_ref()
            .filter(|_| position < AUDITED)
            .map(|seed| leaf_at(position as u32, self.leaves, seed))
    }
}
