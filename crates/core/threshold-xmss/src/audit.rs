//! Tests a finished stock, by signing the proof of possession at leaves that nobody could foresee.
//!
//! All operators take part, and all copies of each term must be equal. Otherwise a cheater could repair its own spoiled leaves during the
//! audit, and be needed for every signature afterwards.

use std::collections::BTreeMap;

use eth::Root;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::batch::Batch;
use crate::derive::hash;
use crate::opening::Opening;
use crate::plan::{Plan, Size};
use crate::record::{Failure, Passed};
use crate::scheme::{Message, PublicKey};
use crate::search::search;
use crate::seeds::Seeds;
use crate::shuffle::{COIN_LEAF, leaf_at};
use crate::sponge::Digest;
use crate::tree::Tree;

/// The audit signs at the positions below this one, and nothing else ever does. Each signature costs a search, so tests make fewer.
pub(crate) fn audited(size: Size) -> usize {
    match size {
        _ if cfg!(test) => 2,
        Size::TestNetwork => 16,
        _ => crate::calendar::FIRST_POSITION as usize,
    }
}

/// The signatures whose terms travel together. A response then has about 0.2 MB up to seven operators, and 0.5 MB with ten.
fn group_size(operators: u8) -> usize {
    match operators {
        _ if cfg!(test) => 1,
        ..=5 => 64,
        6 | 7 => 16,
        _ => 8,
    }
}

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

/// One keeper's audit of one key. A restart repeats it, which opens the same values again.
pub(crate) struct Audit {
    me: u8,
    operators: u8,
    leaves: u32,
    audited: usize,
    group: usize,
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
        plan: &Plan,
        key: PublicKey,
        message: Message,
        passed: Option<&Passed>,
    ) -> Audit {
        let audited = audited(plan.size);
        Audit {
            me,
            operators,
            leaves: plan.leaves,
            audited,
            group: group_size(operators).min(audited),
            key,
            message,
            shuffle: passed.map(|passed| passed.shuffle),
            starts: Vec::new(),
            randomizers: passed.map_or(Vec::new(), |passed| passed.randomizers.as_chunks().0.to_vec()),
            verified: if passed.is_some() { audited } else { 0 },
            proof: Vec::new(),
            inbox: BTreeMap::new(),
        }
    }

    /// The round for which this keeper needs every peer's terms.
    pub(crate) fn awaited(&self) -> Option<Round> {
        match self.shuffle {
            None => Some(Round::Coin),
            Some(_) if self.verified == self.audited => None,
            Some(_) if self.starts.is_empty() => Some(Round::Votes),
            Some(_) => (self.randomizers.len() == self.audited)
                .then_some(Round::Release((self.verified / self.group) as u8)),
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
        let start = |leaf| Opening::start(self.key, leaf);
        let at_codeword = |position: usize| {
            Opening::codeword(
                self.key,
                self.leaf_at(position)?,
                &self.message,
                self.randomizers.get(position)?,
            )
        };

        match round {
            Round::Coin => Some(vec![start(COIN_LEAF)]),
            Round::Votes => (0..self.audited).map(|position| self.leaf_at(position).map(start)).collect(),
            Round::Release(group) => {
                (0..self.group).map(|at| at_codeword(usize::from(group) * self.group + at)).collect()
            }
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
        let shuffle = self.shuffle.filter(|_| self.verified == self.audited)?;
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
        let lacking =
            opening.equal_copies((self.me, self.operators), unread).map_err(|_| Failure::UnequalTerms)?;
        let own = opening.terms(batch, seeds, self.me);
        opening.unmask(batch, own.all().chain(lacking)).ok_or(Failure::SpoiledLeaf)
    }

    fn verify(
        &mut self,
        opening: &Opening,
        batch: &Batch,
        opened: &[Digest],
        upper: &Tree,
    ) -> Result<(), Failure> {
        let signature = opening.signature(batch, upper, &self.randomizers[self.verified], opened);
        if !self.key.accepts(&self.message, &signature) {
            return Err(Failure::SpoiledLeaf);
        }

        if self.verified == 0 {
            self.proof = signature;
        }
        self.verified += 1;
        Ok(())
    }

    fn leaf_at(&self, position: usize) -> Option<u32> {
        self.shuffle
            .as_ref()
            .filter(|_| position < self.audited)
            .map(|seed| leaf_at(position as u32, self.leaves, seed))
    }
}
