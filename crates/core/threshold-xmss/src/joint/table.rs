//! Which version of each job this keeper and its peers have.
//!
//! A version is *supported* if f + 1 operators claim it, since one of them is honest. All keepers take the supported one with the lowest
//! hash, and a job without one is made again.

use std::collections::{BTreeMap, BTreeSet};

use eth::Root;

use super::members::{Accusations, liars};
use super::status::{Claim, Coin, MAX_CLAIMS, Version};
use crate::sponge::Digest;

/// What the disk has about a job besides the batch: its hash and its coin.
pub const DRAFT_ENTRY_BYTES: usize = 52;

#[derive(Clone, Copy)]
pub(super) struct Made {
    pub(super) version: Version,
    pub(super) coin: Digest,
    /// The root of the batch's leaves.
    pub(super) root: Digest,
}

pub(super) struct Table {
    operators: u8,
    own: Vec<Option<Made>>,
    /// The jobs in the order in which they were stored. Peers read on from where they stopped.
    log: Vec<u32>,
    /// By peer and job.
    claims: BTreeMap<u8, Vec<Option<(Version, Digest)>>>,
    pub(super) accusations: Accusations,
    /// The jobs without a supported version.
    pub(super) unmade: BTreeSet<u32>,
    /// The best version of each job for which this keeper has none or another.
    pub(super) lacking: BTreeMap<u32, Version>,
}

impl Table {
    pub(super) fn new(operators: u8, jobs: u32, accusations: Accusations) -> Table {
        Table {
            operators,
            own: vec![None; jobs as usize],
            log: Vec::new(),
            claims: BTreeMap::new(),
            accusations,
            unmade: (0..jobs).collect(),
            lacking: BTreeMap::new(),
        }
    }

    pub(super) fn jobs(&self) -> u32 {
        self.own.len() as u32
    }

    /// The jobs of which this keeper has the best version.
    pub(super) fn settled(&self) -> u32 {
        self.jobs() - (self.unmade.len() + self.lacking.len()) as u32
    }

    pub(super) fn own(&self, job: u32) -> Option<&Made> {
        self.own.get(job as usize)?.as_ref()
    }

    pub(super) fn claim_of(&self, peer: u8, job: u32) -> Option<(Version, Digest)> {
        *self.claims.get(&peer)?.get(job as usize)?
    }

    pub(super) fn set_own(&mut self, job: u32, made: Option<Made>) {
        self.own[job as usize] = made;
        self.log.push(job);
        self.review(job);
    }

    /// A job whose batch is lost is claimed with a hash of zeros.
    pub(super) fn claims_from(&self, from: usize) -> Vec<Claim> {
        let claim = |job: &u32| {
            let lost = (Version { hash: Root::ZERO, members: Default::default() }, Digest::default());
            let (version, coin) = self.own(*job).map_or(lost, |made| (made.version, made.coin));
            Claim { job: *job, version, coin: Coin::Open(coin) }
        };
        self.log.iter().skip(from).take(MAX_CLAIMS).map(claim).collect()
    }

    pub(super) fn add_claim(&mut self, peer: u8, Claim { job, version, coin }: &Claim) {
        let claims = self.claims.entry(peer).or_insert_with(|| vec![None; self.own.len()]);
        if let (Some(place), Coin::Open(coin)) = (claims.get_mut(*job as usize), coin) {
            *place = version.members.can_make(self.operators).then_some((*version, *coin));
            self.review(*job);
        }
    }

    pub(super) fn forget(&mut self, peer: u8) {
        if self.claims.remove(&peer).is_some() {
            self.review_all();
        }
    }

    pub(super) fn review_all(&mut self) {
        (0..self.jobs()).for_each(|job| self.review(job));
    }

    fn review(&mut self, job: u32) {
        let own = self.own(job).map(|made| made.version);
        let peers = self.claims.values().filter_map(|claims| Some(claims[job as usize]?.0));
        let all = Vec::from_iter(peers.chain(own));

        let is_supported =
            |version: &&Version| all.iter().filter(|it| it == version).count() > liars(self.operators);
        let best = all.iter().filter(is_supported).filter(|it| !self.accusations.bars(it.members)).min();

        self.unmade.remove(&job);
        self.lacking.remove(&job);
        match best {
            None => _ = self.unmade.insert(job),
            Some(best) if Some(*best) != own => _ = self.lacking.insert(job, *best),
            Some(_) => {}
        }
    }
}
