//! Chooses the position for each message, so that keepers agree without a shared counter. It has no cryptography.
//!
//! A keeper votes at the newest free position, and wherever f + 1 peers vote for the same subject. If a quorum has voted but no signature
//! comes, it takes the next free position.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::rules::{DatesFile, Rules};
use super::subject::{Kind, Subject};
use crate::scheme::PublicKey;

const MAX_VOTES: usize = 4;

/// How many of a peer's votes for one key are remembered. A key on a test network signs 32 times an epoch.
const MAX_HEARD: usize = 96;

/// How many positions of a key are remembered as lost to other subjects.
const MAX_LOST: usize = 256;

/// The time by two clocks.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    /// By the wall clock, which the rules use.
    pub slot: u64,
    /// Monotonic, for retries.
    pub ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Vote {
    pub key: PublicKey,
    pub subject: Subject,
    pub position: u32,
}

/// A message that this keeper has been allowed to sign.
#[derive(Clone, Default)]
struct Ballot {
    own: BTreeSet<u32>,
    retry_ms: Option<u64>,
    is_signed: bool,
}

#[derive(Clone, Default)]
struct Peers {
    /// By peer, the oldest first.
    votes: BTreeMap<u8, VecDeque<(Subject, u32)>>,
    /// Positions at which so many peers have voted that no other subject can get a quorum.
    lost: BTreeSet<u32>,
}

/// Each method returns the votes that this keeper has to send.
#[derive(Clone)]
pub struct Voter {
    pub rules: Rules,
    pub(super) operators: usize,
    slots_per_epoch: u64,
    ballots: BTreeMap<(PublicKey, Subject), Ballot>,
    peers: BTreeMap<PublicKey, Peers>,
}

impl Voter {
    pub fn new(rules: Rules, operators: usize, slots_per_epoch: u64) -> Voter {
        Voter { rules, operators, slots_per_epoch, ballots: BTreeMap::new(), peers: BTreeMap::new() }
    }

    /// Begins to sign a message that the slashing check has allowed. `has_proposal` says that the validator proposes soon.
    pub fn want(
        &mut self,
        now: Moment,
        key: PublicKey,
        subject: Subject,
        has_proposal: bool,
        file: &mut impl DatesFile,
    ) -> Vec<Vote> {
        self.rules.tick(now.slot);
        if !self.is_timely(&subject, now) {
            return Vec::new();
        }
        self.ballots.entry((key, subject)).or_default();

        let mut votes = self.follow(key, subject, file);
        if !self.has_voted(&key, &subject) {
            votes.extend(self.vote_at_newest(
                now,
                key,
                subject,
                subject.kind.needed_positions(has_proposal),
                file,
            ));
        }
        self.plan_retry(now, key, subject);
        votes
    }

    /// Counts a peer's authentic vote.
    pub fn hear(&mut self, now: Moment, peer: u8, vote: Vote, file: &mut impl DatesFile) -> Vec<Vote> {
        self.rules.tick(now.slot);
        let Vote { key, subject, position } = vote;
        if !self.is_timely(&subject, now) || self.has_heard(peer, &vote) {
            return Vec::new();
        }

        let heard = self.peers.entry(key).or_default().votes.entry(peer).or_default();
        heard.push_back((subject, position));
        if heard.len() > MAX_HEARD {
            heard.pop_front();
        }

        if self.voters(&vote).count() > self.operators - qbft::quorum(self.operators) {
            let lost = &mut self.peers.entry(key).or_default().lost;
            lost.insert(position);
            if lost.len() > MAX_LOST {
                lost.pop_first();
            }
        }

        let votes = self.follow(key, subject, file);
        self.plan_retry(now, key, subject);
        votes
    }

    /// Call this in every slot, and at [`Voter::next_retry_ms`].
    pub fn tick(&mut self, now: Moment, file: &mut impl DatesFile) -> Vec<Vote> {
        self.rules.tick(now.slot);

        let oldest = self.oldest_slot(now);
        self.ballots.retain(|(_, subject), _| subject.slot >= oldest);
        for heard in self.peers.values_mut().flat_map(|peers| peers.votes.values_mut()) {
            heard.retain(|(subject, _)| subject.slot >= oldest);
        }

        let mut due = Vec::new();
        for (name, ballot) in &mut self.ballots {
            due.extend(ballot.retry_ms.take_if(|at| *at <= now.ms).map(|_| *name));
        }

        let mut votes = Vec::new();
        for (key, subject) in due {
            if let Some(vote) = self.vote_at_newest(now, key, subject, 1, file) {
                votes.push(vote);
                self.plan_retry(now, key, subject);
            }
        }
        votes
    }

    pub fn next_retry_ms(&self) -> Option<u64> {
        self.ballots.values().filter_map(|ballot| ballot.retry_ms).min()
    }

    /// Whether a quorum has cast this vote, and this keeper is part of it. Only then may it release the leaf.
    pub fn may_release(&self, vote: &Vote) -> bool {
        self.ballots.get(&(vote.key, vote.subject)).is_some_and(|ballot| ballot.own.contains(&vote.position))
            && self.voters(vote).count() + 1 >= qbft::quorum(self.operators)
    }

    pub fn note_signed(&mut self, key: PublicKey, subject: Subject) {
        if let Some(ballot) = self.ballots.get_mut(&(key, subject)) {
            (ballot.is_signed, ballot.retry_ms) = (true, None);
        }
    }

    pub fn is_signed(&self, key: &PublicKey, subject: &Subject) -> bool {
        self.ballots.get(&(*key, *subject)).is_some_and(|ballot| ballot.is_signed)
    }

    /// Whether this keeper has been allowed to sign the subject, and has no signature yet.
    pub fn awaits(&self, key: &PublicKey, subject: &Subject) -> bool {
        self.ballots.get(&(*key, *subject)).is_some_and(|ballot| !ballot.is_signed)
    }

    pub fn has_voted(&self, key: &PublicKey, subject: &Subject) -> bool {
        self.ballots.get(&(*key, *subject)).is_some_and(|ballot| !ballot.own.is_empty())
    }

    pub fn has_heard(&self, peer: u8, vote: &Vote) -> bool {
        let heard = self.peers.get(&vote.key).and_then(|peers| peers.votes.get(&peer));
        heard.is_some_and(|heard| heard.contains(&(vote.subject, vote.position)))
    }

    /// An attestation is of use for an epoch, and preferences are signed up to two epochs ahead.
    pub(super) fn is_timely(&self, subject: &Subject, now: Moment) -> bool {
        (self.oldest_slot(now)..=now.slot.saturating_add(2 * self.slots_per_epoch + 1))
            .contains(&subject.slot)
    }

    fn oldest_slot(&self, now: Moment) -> u64 {
        now.slot.saturating_sub(self.slots_per_epoch + 1)
    }

    fn heard(&self, key: &PublicKey, subject: Subject) -> impl Iterator<Item = (u8, u32)> {
        let by_peer = self.peers.get(key).into_iter().flat_map(|peers| &peers.votes);
        by_peer.flat_map(move |(peer, heard)| {
            heard.iter().filter(move |it| it.0 == subject).map(|it| (*peer, it.1))
        })
    }

    fn voters(&self, vote: &Vote) -> impl Iterator<Item = u8> {
        self.heard(&vote.key, vote.subject)
            .filter(|(_, position)| *position == vote.position)
            .map(|(peer, _)| peer)
    }

    fn follow(&mut self, key: PublicKey, subject: Subject, file: &mut impl DatesFile) -> Vec<Vote> {
        let positions = BTreeSet::from_iter(self.heard(&key, subject).map(|(_, position)| position));
        let mut votes = Vec::from_iter(positions.into_iter().map(|position| Vote { key, subject, position }));

        votes.retain(|vote| {
            self.voters(vote).count() > qbft::faults(self.operators) && self.cast(*vote, file)
        });
        votes
    }

    fn vote_at_newest(
        &mut self,
        now: Moment,
        key: PublicKey,
        subject: Subject,
        needed: usize,
        file: &mut impl DatesFile,
    ) -> Option<Vote> {
        let slot = if subject.kind == Kind::Preferences { now.slot } else { subject.slot };
        let is_lost =
            |position: &u32| self.peers.get(&key).is_some_and(|peers| peers.lost.contains(position));

        let free = self.rules.free(&key, slot / self.slots_per_epoch).filter(|position| !is_lost(position));
        let free = Vec::from_iter(free.take(needed));

        let vote = Vote { key, subject, position: *free.first().filter(|_| free.len() == needed)? };
        self.cast(vote, file).then_some(vote)
    }

    fn cast(&mut self, Vote { key, subject, position }: Vote, file: &mut impl DatesFile) -> bool {
        let Some(ballot) = self.ballots.get_mut(&(key, subject)) else { return false };
        !ballot.is_signed
            && ballot.own.len() < MAX_VOTES
            && self.rules.bind(&key, position, file)
            && ballot.own.insert(position)
    }

    /// While too few operators vote, another position would only be wasted.
    fn plan_retry(&mut self, now: Moment, key: PublicKey, subject: Subject) {
        let peers = BTreeSet::from_iter(self.heard(&key, subject).map(|(peer, _)| peer));
        if let Some(ballot) = self.ballots.get_mut(&(key, subject))
            && peers.len() + 1 >= qbft::quorum(self.operators)
            && !ballot.is_signed
            && !ballot.own.is_empty()
        {
            ballot.retry_ms.get_or_insert(now.ms + subject.kind.retry_ms());
        }
    }
}
