//! Decides which candidates are trials, and examines those.
//!
//! The *coin* is the third value of the first leaf's last chain, which no signature shows. It opens only after the candidate is fixed, and
//! the honest operators can open it alone. So a cheater can neither foresee a trial nor break it off.

use std::collections::BTreeMap;

use eth::Root;

use super::members::Members;
use crate::batch::{BATCH_LEAVES, Batch, MASKED_BYTES, Place, START_CHAIN};
use crate::derive::hash;
use crate::opening::Opening;
use crate::operators::SeedName;
use crate::scheme::{Parameter, STEPS};
use crate::seeds::Seeds;
use crate::sponge::Digest;

/// One in this many candidates is a trial.
const TRIAL_EVERY: u8 = if cfg!(test) { 4 } else { 32 };

/// A larger response could delay a duty. All 16 leaves fit up to five operators, five with seven, and one with ten.
const TERMS_BYTES: usize = 256 << 10;

const COIN: Place = Place { chain: START_CHAIN, step: STEPS - 1 };

pub(super) fn coin_opening(parameter: Parameter, batch: &Batch) -> Opening {
    Opening::at(parameter, batch.leaves().start, vec![COIN])
}

pub(super) fn is_coin_of(parameter: Parameter, batch: &Batch, coin: &Digest) -> bool {
    coin_opening(parameter, batch).are_values(batch, &[*coin])
}

/// Every keeper gets the same answer, whatever it has forgotten. So no batch is both opened and kept.
pub(crate) fn is_trial(batch_hash: &Root, coin: &Digest) -> bool {
    hash("trial", &[&batch_hash.0, coin]).0[0].is_multiple_of(TRIAL_EVERY)
}

pub(super) struct Trial<'a> {
    pub(super) me: u8,
    pub(super) operators: u8,
    pub(super) parameter: Parameter,
    pub(super) seeds: &'a Seeds,
    pub(super) batch: &'a Batch,
    pub(super) coin: Digest,
}

pub(super) enum Verdict {
    Passed,
    /// One of these operators is faulty.
    Failed(Members),
    TooFewTerms,
}

impl Trial<'_> {
    pub(super) fn terms_for(&self, peer: u8) -> Vec<u8> {
        let mut terms = Vec::new();
        for opening in self.openings() {
            terms.extend(opening.terms(self.batch, self.seeds, self.me).lacked_by(peer));
        }
        terms
    }

    /// Operators that were no members take part too. Otherwise a member could repair its error in the terms that it alone supplies.
    pub(super) fn examine(&self, received: &BTreeMap<u8, Vec<u8>>) -> Verdict {
        if received.len() + 1 < qbft::quorum(self.operators.into()) {
            return Verdict::TooFewTerms;
        }

        let mut unread = BTreeMap::from_iter(received.iter().map(|(peer, terms)| (*peer, &terms[..])));
        for opening in self.openings() {
            let lacking = match opening.equal_copies((self.me, self.operators), &mut unread) {
                Ok(lacking) => lacking,
                Err(senders) => return Verdict::Failed(Members::of(senders)),
            };

            let own = opening.terms(self.batch, self.seeds, self.me);
            if opening.unmask(self.batch, own.all().chain(lacking)).is_none() {
                return Verdict::Failed(Members::of_batch(self.batch).with_witnesses(self.me, received));
            }
        }
        Verdict::Passed
    }

    fn openings(&self) -> impl Iterator<Item = Opening> {
        let leaf_bytes = SeedName::between(self.operators, 0, 1).count() * MASKED_BYTES;
        let leaves = self.batch.leaves().cycle().skip(usize::from(self.coin[0]));

        let places = || (0..=START_CHAIN).flat_map(|chain| (0..STEPS).map(move |step| Place { chain, step }));
        let count = (TERMS_BYTES / leaf_bytes).clamp(1, BATCH_LEAVES as usize);
        leaves.take(count).map(move |leaf| Opening::at(self.parameter, leaf, places().collect()))
    }
}
