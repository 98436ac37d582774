//! The finished batches whose coins have not opened yet, and the trials. They live only in memory.

use std::collections::{BTreeMap, BTreeSet};

use eth::Root;

use super::status::{Claim, Coin, Version};
use crate::batch::Batch;
use crate::opening::Terms;
use crate::sponge::Digest;

/// A king begins nothing while this many wait for their coins. Twice as many of all kinds are kept.
const MAX_UNOPENED: usize = 32;
pub(super) const MAX_CANDIDATES: usize = 2 * MAX_UNOPENED;

/// A trial is examined without the operators that stay silent for this long. A candidate is dropped after twice that time.
pub(super) const PATIENCE_MS: u64 = 150_000;

/// A dropped candidate is not fetched again for this long.
const REMEMBERED_MS: u64 = 8 * PATIENCE_MS;

pub(super) struct Candidate {
    pub(super) job: u32,
    pub(super) version: Version,
    pub(super) batch: Batch,
    pub(super) since_ms: u64,
    pub(super) state: State,
}

pub(super) enum State {
    /// With this keeper's terms of the coin.
    Unopened(Terms),
    Trial {
        coin: Digest,
        /// The peers' terms, until the trial is examined.
        received: Option<BTreeMap<u8, Vec<u8>>>,
        served: BTreeSet<u8>,
    },
}

#[derive(Default)]
pub(super) struct Candidates {
    pub(super) by_hash: BTreeMap<Root, Candidate>,
    dropped: BTreeMap<Root, u64>,
}

impl Candidates {
    pub(super) fn knows(&self, hash: &Root) -> bool {
        self.by_hash.contains_key(hash) || self.dropped.contains_key(hash)
    }

    pub(super) fn has_job(&self, job: u32) -> bool {
        self.unopened().any(|candidate| candidate.job == job)
    }

    pub(super) fn are_piling_up(&self) -> bool {
        self.unopened().count() >= MAX_UNOPENED
    }

    pub(super) fn has_unexamined_trial(&self) -> bool {
        self.by_hash.values().any(|it| matches!(it.state, State::Trial { received: Some(_), .. }))
    }

    /// The oldest gives way if there are too many.
    pub(super) fn add(&mut self, candidate: Candidate) {
        let oldest = self.by_hash.values().min_by_key(|it| it.since_ms).map(|it| it.version.hash);
        if let Some(oldest) = oldest.filter(|_| self.by_hash.len() >= MAX_CANDIDATES) {
            self.remove(&oldest, candidate.since_ms);
        }
        self.by_hash.insert(candidate.version.hash, candidate);
    }

    pub(super) fn remove(&mut self, hash: &Root, now_ms: u64) -> Option<Candidate> {
        self.dropped.insert(*hash, now_ms);
        self.by_hash.remove(hash)
    }

    pub(super) fn expire(&mut self, peers: usize, now_ms: u64) {
        let is_over = |_: &Root, it: &mut Candidate| {
            now_ms >= it.since_ms + 2 * PATIENCE_MS
                || matches!(&it.state, State::Trial { received: None, served, .. } if served.len() == peers)
        };
        self.dropped.extend(self.by_hash.extract_if(.., is_over).map(|(hash, _)| (hash, now_ms)));
        self.dropped.retain(|_, then_ms| now_ms < *then_ms + REMEMBERED_MS);
    }

    pub(super) fn claims_for(&self, peer: u8) -> Vec<Claim> {
        let claim = |Candidate { job, version, state, .. }: &Candidate| {
            let coin = match state {
                State::Unopened(terms) => Coin::Terms(terms.lacked_by(peer).collect()),
                State::Trial { coin, .. } => Coin::Open(*coin),
            };
            Claim { job: *job, version: *version, coin }
        };
        self.by_hash.values().map(claim).collect()
    }

    fn unopened(&self) -> impl Iterator<Item = &Candidate> {
        self.by_hash.values().filter(|it| matches!(it.state, State::Unopened(_)))
    }
}
