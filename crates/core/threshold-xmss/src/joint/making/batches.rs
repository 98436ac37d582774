//! A finished batch's way from a candidate to the disk, or to a trial.

use std::collections::{BTreeMap, BTreeSet};

use eth::Root;

use super::Making;
use crate::batch::{BATCH_BYTES, Batch};
use crate::host::Host;
use crate::joint::candidates::{Candidate, PATIENCE_MS, State};
use crate::joint::members::{Accusation, Members};
use crate::joint::status::{Coin, Version};
use crate::joint::table::{DRAFT_ENTRY_BYTES, Made};
use crate::joint::trial::{Trial, Verdict, coin_opening, is_coin_of, is_trial};
use crate::manifest::Manifest;
use crate::sponge::Digest;

/// How long a stored job is left alone, although no peer claims it yet.
const RECENT_MS: u64 = 60_000;

/// The entries of the draft that one step checks.
const STEP_ENTRIES: usize = 8;

impl Making {
    /// The manifests, if this keeper has the best version of every job and awaits no trial.
    pub(crate) fn manifests(&self) -> Option<Vec<Manifest>> {
        if self.table.settled() < self.table.jobs() || self.candidates.has_unexamined_trial() {
            return None;
        }

        let manifest = |(key, (parameter, _)): (u32, &(_, _))| {
            let made = (key * self.batches..(key + 1) * self.batches).filter_map(|job| self.table.own(job));
            let bytes = made.flat_map(|made| made.version.hash.0.into_iter().chain(made.root)).collect();
            Manifest { parameter: *parameter, bytes }
        };
        Some((0..).zip(&self.keys).map(manifest).collect())
    }

    /// A draft's batches are on disk before a peer hears of it.
    pub(super) fn update_draft<H: Host>(&mut self, host: &mut H) -> Result<(), H::Error> {
        let draft = self.manifests().map(|manifests| Vec::from_iter(manifests.iter().map(Manifest::hash)));
        if draft.is_some() && draft != self.draft {
            (0..self.keys.len()).try_for_each(|key| host.sync(key))?;
            self.drafts.extend(draft.clone());
        }
        self.draft = draft;
        Ok(())
    }

    /// Takes some batches of an earlier run from the disk. Returns false once none is left.
    pub(super) fn check_draft(&mut self, host: &mut impl Host) -> bool {
        let (entries, first) = (self.unchecked.0.as_chunks::<DRAFT_ENTRY_BYTES>().0, self.unchecked.1);
        let due = Vec::from_iter(
            (first..self.table.jobs()).zip(entries.iter().skip(first as usize).copied()).take(STEP_ENTRIES),
        );

        for (job, entry) in &due {
            let (hash, coin) =
                (Root(*entry.first_chunk().expect("it fits")), *entry.last_chunk().expect("it fits"));
            let batch = self.read(*job, hash, host).filter(|batch| self.is_kept(*job, batch, hash, &coin));
            if let Some(batch) = batch {
                self.table.set_own(*job, Some(self.made(*job, &batch, hash, coin)));
            }
        }

        self.unchecked.1 += due.len() as u32;
        if due.is_empty() {
            self.unchecked.0 = Vec::new();
        }
        !due.is_empty()
    }

    /// Returns the job's batch if the disk has it with this hash.
    pub(super) fn read(&self, job: u32, hash: Root, host: &mut impl Host) -> Option<Batch> {
        let (key, number) = self.place(job);
        self.checked(job, hash, host.read_batch(key, number)?)
    }

    pub(super) fn checked(&self, job: u32, hash: Root, bytes: Vec<u8>) -> Option<Batch> {
        let (key, number) = self.place(job);
        Some(Batch { number, bytes })
            .filter(|it| it.bytes.len() == BATCH_BYTES && it.hash(&self.keys[key].0) == hash)
    }

    /// This keeper must have confirmed the batch as a member, or f + 1 operators must claim it.
    pub(super) fn add_candidate<H: Host>(
        &mut self,
        job: u32,
        batch: Batch,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let (parameter, seeds) = &self.keys[self.place(job).0];
        let version = Version { hash: batch.hash(parameter), members: Members::of_batch(&batch) };
        let state = State::Unopened(coin_opening(*parameter, &batch).terms(&batch, seeds, self.me));

        if !self.candidates.by_hash.contains_key(&version.hash) {
            self.candidates.add(Candidate { job, version, batch, since_ms: self.now_ms, state });
        }
        self.open_coin(version.hash, host)
    }

    pub(super) fn open_coin<H: Host>(&mut self, hash: Root, host: &mut H) -> Result<(), H::Error> {
        let Some(Candidate { job, version, batch, state: State::Unopened(own), .. }) =
            self.candidates.by_hash.get(&hash)
        else {
            return Ok(());
        };
        let (parameter, members) = (self.keys[self.place(*job).0].0, version.members);

        let (mut coins, mut terms) = (Vec::new(), BTreeMap::new());
        for (operator, peer) in &self.peers {
            coins.extend(
                self.table.claim_of(*operator, *job).filter(|(it, _)| it == version).map(|(_, coin)| coin),
            );
            match peer.status.candidates.iter().find(|it| it.version == *version).map(|it| &it.coin) {
                Some(Coin::Open(coin)) => coins.push(*coin),
                Some(Coin::Terms(sent)) => _ = terms.insert(*operator, sent.clone()),
                None => {}
            }
        }

        let by_terms = || {
            coin_opening(parameter, batch).unmask_by_any_quorum((self.me, self.operators), batch, own, &terms)
        };
        let coin =
            coins.into_iter().find(|coin| is_coin_of(parameter, batch, coin)).or_else(|| by_terms()?.pop());

        match coin {
            Some(coin) if is_trial(&hash, &coin) => {
                let state = State::Trial { coin, received: Some(BTreeMap::new()), served: BTreeSet::new() };
                self.candidates
                    .by_hash
                    .entry(hash)
                    .and_modify(|it| (it.state, it.since_ms) = (state, self.now_ms));
            }
            Some(coin) => self.store(hash, coin, host)?,
            // Waiting for all members would let one of them spoil the coin, and repair it only when it shows no trial.
            None if terms.len() + 1 >= qbft::quorum(self.operators.into()) => {
                let blamed = members.with_witnesses(self.me, &terms);
                self.candidates.remove(&hash, self.now_ms);
                self.accuse(Accusation { accuser: self.me, members, blamed });
            }
            None => {}
        }
        Ok(())
    }

    /// A trial waits for every peer that is present.
    pub(super) fn examine_trials(&mut self) {
        let mut verdicts = Vec::new();
        for (hash, candidate) in &self.candidates.by_hash {
            if let State::Trial { received: Some(received), coin, .. } = &candidate.state {
                let has_all = self.present().all(|(peer, _)| received.contains_key(&peer));
                let is_late = self.now_ms >= candidate.since_ms + PATIENCE_MS;

                match (has_all || is_late).then(|| self.trial(candidate, *coin).examine(received)) {
                    Some(Verdict::TooFewTerms) | None => {}
                    Some(verdict) => verdicts.push((*hash, candidate.version.members, verdict)),
                }
            }
        }

        for (hash, members, verdict) in verdicts {
            if let Some(Candidate { state: State::Trial { received, .. }, .. }) =
                self.candidates.by_hash.get_mut(&hash)
            {
                *received = None;
            }
            if let Verdict::Failed(blamed) = verdict {
                self.accuse(Accusation { accuser: self.me, members, blamed });
            }
        }
    }

    pub(super) fn trial<'a>(&'a self, candidate: &'a Candidate, coin: Digest) -> Trial<'a> {
        let (parameter, seeds) = &self.keys[self.place(candidate.job).0];
        Trial {
            me: self.me,
            operators: self.operators,
            parameter: *parameter,
            seeds,
            batch: &candidate.batch,
            coin,
        }
    }

    pub(super) fn accuse(&mut self, accusation: Accusation) {
        if accusation.members.can_make(self.operators) && self.table.accusations.add(accusation) {
            self.table.review_all();
        }
    }

    /// A version replaces another only if it is the best, or if no version is supported.
    fn store<H: Host>(&mut self, hash: Root, coin: Digest, host: &mut H) -> Result<(), H::Error> {
        let Some(Candidate { job, version, batch, .. }) = self.candidates.remove(&hash, self.now_ms) else {
            return Ok(());
        };
        let is_wanted = self.table.unmade.contains(&job) || self.table.lacking.get(&job) == Some(&version);
        if !is_wanted || self.accusations().bars(version.members) {
            return Ok(());
        }

        host.write_batch(self.place(job).0, batch.number, &batch.bytes)?;
        host.write_draft(job, &[&hash.0[..], &coin].concat())?;

        self.recent.insert(job, self.now_ms + RECENT_MS);
        self.table.set_own(job, Some(self.made(job, &batch, hash, coin)));
        Ok(())
    }

    fn is_kept(&self, job: u32, batch: &Batch, hash: Root, coin: &Digest) -> bool {
        is_coin_of(self.keys[self.place(job).0].0, batch, coin) && !is_trial(&hash, coin)
    }

    fn made(&self, job: u32, batch: &Batch, hash: Root, coin: Digest) -> Made {
        let root = batch.tree(&self.keys[self.place(job).0].0).root();
        Made { version: Version { hash, members: Members::of_batch(batch) }, coin, root }
    }
}
