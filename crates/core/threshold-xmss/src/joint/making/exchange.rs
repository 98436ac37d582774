//! A keeper's queries and responses while it makes leaves.

use eth::Root;

use super::{Making, Peer};
use crate::derive::Secret;
use crate::host::Host;
use crate::joint::candidates::{MAX_CANDIDATES, State};
use crate::joint::link::Link;
use crate::joint::members::{Accusation, liars};
use crate::joint::status::{Answer, Claim, Coin, MAX_CLAIMS, Request, Status};

/// A peer is asked for its status again after this many other queries.
const QUERIES_PER_STATUS: u8 = 3;

/// How many lacking jobs are tried when choosing what to fetch.
const MAX_TRIED: usize = 256;

impl Making {
    pub(crate) fn request(&mut self, peer: u8) -> Request {
        let count = self.asked.remove(&peer).map_or(0, |(_, count)| count);
        let other = if count < QUERIES_PER_STATUS { self.wanted_from(peer) } else { None };

        let (run, from) = self.peers.get(&peer).map_or((Root::ZERO, 0), |it| (it.status.run, it.read));
        let asked = other.map_or((Request::Status { run, from }, 0), |other| (other, count + 1));
        self.asked.insert(peer, asked);
        asked.0
    }

    pub(crate) fn respond(&mut self, peer: u8, request: Request, host: &mut impl Host) -> Option<Vec<u8>> {
        self.read_clock(host);
        match request {
            Request::Status { .. } if !self.unchecked.0.is_empty() => None,
            Request::Status { run, from } => {
                let status = self.status(peer, if run == self.run_name() { from } else { 0 });
                serde_json::to_vec(&Answer::Making(Box::new(status))).ok()
            }
            Request::Batch { job, hash } => {
                if let Some(candidate) = self.candidates.by_hash.get(&hash) {
                    return Some(candidate.batch.bytes.clone());
                }
                self.table.own(job).filter(|made| made.version.hash == hash)?;

                let batch = self.read(job, hash, host);
                if batch.is_none() {
                    self.table.set_own(job, None);
                }
                Some(batch?.bytes)
            }
            Request::Trial { hash } => {
                let State::Trial { coin, served, .. } = &mut self.candidates.by_hash.get_mut(&hash)?.state
                else {
                    return None;
                };
                served.insert(peer);

                let coin = *coin;
                Some(self.trial(&self.candidates.by_hash[&hash], coin).terms_for(peer))
            }
        }
    }

    /// Returns whether the response was news, or `None` if the peer has other seeds.
    pub(crate) fn receive<H: Host>(
        &mut self,
        peer: u8,
        request: Request,
        content: &[u8],
        host: &mut H,
    ) -> Result<Option<bool>, H::Error> {
        self.read_clock(host);
        let is_news = match request {
            Request::Status { run, from } => match serde_json::from_slice(content) {
                Ok(Answer::Making(status)) if status.seeds != self.seeds => return Ok(None),
                Ok(Answer::Making(status)) => {
                    let from = if status.run == run { from } else { 0 };
                    self.take_status(peer, *status, from, host)?
                }
                Ok(Answer::Stored(manifests)) => self.stored.insert(peer, manifests).is_none(),
                Err(_) => false,
            },
            Request::Batch { job, hash } => match self.checked(job, hash, content.to_vec()) {
                Some(batch) => self.add_candidate(job, batch, host).map(|()| true)?,
                None => false,
            },
            Request::Trial { hash } => {
                let state = self.candidates.by_hash.get_mut(&hash).map(|it| &mut it.state);
                if let Some(State::Trial { received: Some(received), .. }) = state {
                    received.insert(peer, content.to_vec());
                }
                self.examine_trials();
                true
            }
        };
        Ok(Some(is_news))
    }

    /// Returns the manifests' hashes that this keeper may store for good.
    ///
    /// A peer stores only what all have had as their draft. This keeper follows it even if its own draft has changed since.
    pub(crate) fn agreed(&self) -> Option<Vec<Root>> {
        let is_vouched = |stored: &&Vec<Root>| {
            self.drafts.contains(*stored)
                || self.stored.values().filter(|it| it == stored).count() > liars(self.operators)
        };
        let followed = self.stored.values().find(is_vouched).filter(|stored| stored.len() == self.keys.len());

        let has_own_draft = |peer: &&Peer| peer.status.draft == self.draft;
        let is_shared = self.peers.values().filter(has_own_draft).count() + 1 == usize::from(self.operators);
        followed.or(self.draft.as_ref().filter(|_| is_shared)).cloned()
    }

    fn part_for(&self, peer: u8) -> Secret {
        self.run.derive("part", &[&[peer]])
    }

    fn status(&self, peer: u8, from: usize) -> Status {
        Status {
            run: self.run_name(),
            part: self.part_for(peer),
            seeds: self.seeds,
            links: self.present().map(|(operator, peer)| (operator, peer.status.run)).collect(),
            claims: self.table.claims_from(from),
            candidates: self.candidates.claims_for(peer),
            accusations: self.accusations().by(self.me).collect(),
            draft: self.draft.clone(),
            backlog_ms: self.network.backlog_ms,
        }
    }

    /// The claims begin at the entry `from` of the peer's log.
    fn take_status<H: Host>(
        &mut self,
        peer: u8,
        mut status: Status,
        from: usize,
        host: &mut H,
    ) -> Result<bool, H::Error> {
        let known = self.peers.get(&peer).filter(|known| known.status.run == status.run);
        if from != known.map_or(0, |known| known.read) {
            return Ok(true);
        }

        let claims = std::mem::take(&mut status.claims);
        status.candidates.truncate(MAX_CANDIDATES);
        status.candidates.retain(|claim| claim.job < self.table.jobs());

        let is_same = |old: &Status| {
            (&old.links, &old.candidates, &old.draft) == (&status.links, &status.candidates, &status.draft)
        };
        let is_news = !claims.is_empty() || !known.is_some_and(|known| is_same(&known.status));

        let link = match self.peers.remove(&peer).filter(|known| known.status.run == status.run) {
            Some(known) => known.link,
            None => {
                self.attempts.leave(peer, self.now_ms);
                self.attempts.outbox.retain(|(receiver, _)| *receiver != peer);
                self.table.forget(peer);
                Link::new((self.me, &self.part_for(peer)), (peer, &status.part))
            }
        };

        for accusation in std::mem::take(&mut status.accusations) {
            self.accuse(Accusation { accuser: peer, ..accusation });
        }
        claims.iter().for_each(|claim| self.table.add_claim(peer, claim));

        let (read, is_read) = (from + claims.len(), claims.len() < MAX_CLAIMS);
        self.peers.insert(peer, Peer { link, status, heard_ms: self.now_ms, read, is_read });

        for hash in Vec::from_iter(self.candidates.by_hash.keys().copied()) {
            self.open_coin(hash, host)?;
        }
        Ok(is_news)
    }

    fn wanted_from(&self, peer: u8) -> Option<Request> {
        let (_, known) = self.present().find(|(operator, _)| *operator == peer)?;
        let is_unasked = |request: &Request| self.asked.values().all(|(asked, _)| asked != request);

        let mut trials = known
            .status
            .candidates
            .iter()
            .filter(|it| matches!(it.coin, Coin::Open(_)))
            .map(|it| it.version.hash);
        let awaits_terms = |hash: &Root| {
            let state = self.candidates.by_hash.get(hash).map(|it| &it.state);
            matches!(state, Some(State::Trial { received: Some(received), .. }) if !received.contains_key(&peer))
        };

        let is_new = |it: &&Claim| !self.candidates.knows(&it.version.hash) && self.is_vouched(it);
        let candidates = known.status.candidates.iter().filter(is_new).map(|it| (it.job, it.version));

        let lacking = self.table.lacking.iter().take(MAX_TRIED).map(|(job, version)| (*job, *version));
        let lacking = lacking.filter(|(job, version)| {
            self.table.claim_of(peer, *job).is_some_and(|(it, _)| it == *version)
                && !self.candidates.by_hash.contains_key(&version.hash)
        });

        let mut batches =
            candidates.chain(lacking).map(|(job, version)| Request::Batch { job, hash: version.hash });
        trials.find(awaits_terms).map(|hash| Request::Trial { hash }).or_else(|| batches.find(is_unasked))
    }

    /// Whether f + 1 peers claim the candidate.
    fn is_vouched(&self, Claim { job, version, .. }: &Claim) -> bool {
        let vouches = |(operator, peer): &(&u8, &Peer)| {
            peer.status.candidates.iter().any(|it| (it.job, it.version) == (*job, *version))
                || self.table.claim_of(**operator, *job).is_some_and(|(it, _)| it == *version)
        };
        self.peers.iter().filter(vouches).count() > liars(self.operators)
    }
}
