//! One keeper's part in signing: it votes, releases a leaf once a quorum has voted, and combines the releases.

use std::collections::BTreeMap;

use super::envelope::{Envelope, Step};
use super::key::SigningKey;
use super::rules::{DatesFile, Rules};
use super::subject::Subject;
use super::voter::{Moment, Vote, Voter};
use crate::batch::Batch;
use crate::opening::{Opening, Terms};
use crate::scheme::{PublicKey, message};
use crate::search::search;
use crate::sponge::Digest;

/// A RANDAO reveal is handed out no earlier than this.
const REVEAL_SLOTS: u64 = 2;

pub trait Stocks: DatesFile {
    /// Whatever the disk has, since the signer checks it.
    fn read_batch(&mut self, key: &PublicKey, number: u32) -> Option<Vec<u8>>;
}

#[derive(Debug, PartialEq, Eq)]
pub enum Event {
    Send {
        to: u8,
        subject: Subject,
        message: Vec<u8>,
    },
    /// An operator has voted for the subject. That may be this keeper's.
    Voted {
        operator: u8,
        key: PublicKey,
        subject: Subject,
    },
    Signed {
        key: PublicKey,
        subject: Subject,
        signature: Vec<u8>,
    },
}

/// The work at one position for one subject.
#[derive(Default)]
struct Attempt {
    /// The peers' terms.
    votes: BTreeMap<u8, Vec<u8>>,
    releases: BTreeMap<u8, Vec<u8>>,
    /// Present once this keeper has voted.
    own: Option<Own>,
}

struct Own {
    leaf: u32,
    batch: Batch,
    start: Terms,
    release: Option<Release>,
}

impl Own {
    fn new(key: &SigningKey, position: u32, stocks: &mut impl Stocks) -> Option<Own> {
        let leaf = key.leaf_at(position);
        let opening = Opening::start(key.public_key, leaf);

        let batch =
            key.manifest.check(opening.batch(), stocks.read_batch(&key.public_key, opening.batch())?)?;
        Some(Own { leaf, start: opening.terms(&batch, &key.seeds, key.me), batch, release: None })
    }
}

struct Release {
    randomizer: Digest,
    opening: Opening,
    terms: Terms,
}

/// The network process carries its messages, and may be hostile.
pub struct Signer<S> {
    stocks: S,
    voter: Voter,
    keys: BTreeMap<PublicKey, SigningKey>,
    attempts: BTreeMap<Vote, Attempt>,
    events: Vec<Event>,
}

impl<S: Stocks> Signer<S> {
    pub fn new(stocks: S, voter: Voter) -> Signer<S> {
        Signer { stocks, voter, keys: BTreeMap::new(), attempts: BTreeMap::new(), events: Vec::new() }
    }

    /// Ignores a key of another number of operators, whose quorum the voter would misjudge.
    pub fn add_key(&mut self, key: SigningKey) {
        if usize::from(key.operators) == self.voter.operators {
            self.voter.rules.add_key(key.public_key, key.calendar);
            self.keys.insert(key.public_key, key);
        }
    }

    pub fn key(&self, key: &PublicKey) -> Option<&SigningKey> {
        self.keys.get(key)
    }

    pub fn rules(&self) -> &Rules {
        &self.voter.rules
    }

    pub fn stocks(&mut self) -> &mut S {
        &mut self.stocks
    }

    pub fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    /// Begins to sign a message that the slashing check has allowed. Returns whether it has a position. If not, it can still follow its
    /// peers to one.
    pub fn sign(&mut self, now: Moment, key: PublicKey, subject: Subject, has_proposal: bool) -> bool {
        if self.keys.contains_key(&key) {
            let votes = self.voter.want(now, key, subject, has_proposal, &mut self.stocks);
            self.cast(votes);

            let others = Vec::from_iter(
                self.attempts.keys().copied().filter(|it| (it.key, it.subject) == (key, subject)),
            );
            others.into_iter().for_each(|vote| _ = self.advance(vote));
        }
        self.voter.has_voted(&key, &subject)
    }

    pub fn receive(&mut self, now: Moment, peer: u8, bytes: &[u8]) {
        let Some(Envelope { step, vote, terms }) = Envelope::open(bytes, peer, |key| self.keys.get(key))
        else {
            return;
        };

        let mut own_votes = Vec::new();
        if step == Step::Vote && !self.voter.has_heard(peer, &vote) {
            own_votes = self.voter.hear(now, peer, vote, &mut self.stocks);
            self.forget_unheard(vote.key);
            self.events.extend(self.voter.has_heard(peer, &vote).then_some(voted(peer, vote)));
        }

        let is_open = self.voter.has_heard(peer, &vote) && !self.voter.is_signed(&vote.key, &vote.subject);
        if is_open {
            let attempt = self.attempts.entry(vote).or_default();
            let received = if step == Step::Vote { &mut attempt.votes } else { &mut attempt.releases };
            received.entry(peer).or_insert_with(|| terms.to_vec());
        }

        self.cast(own_votes);
        self.advance(vote);
    }

    /// Call this in every slot, and at [`Signer::next_retry_ms`].
    pub fn tick(&mut self, now: Moment) {
        let votes = self.voter.tick(now, &mut self.stocks);
        self.attempts.retain(|vote, _| self.voter.is_timely(&vote.subject, now));
        self.cast(votes);
    }

    pub fn next_retry_ms(&self) -> Option<u64> {
        self.voter.next_retry_ms()
    }

    /// Repeats this keeper's messages for all that is unsigned, to a peer that may have missed them.
    pub fn resend(&mut self, peer: u8) {
        for (vote, Own { start, release, .. }) in
            self.attempts.iter().filter_map(|(vote, it)| Some((*vote, it.own.as_ref()?)))
        {
            let steps =
                [(Step::Vote, start)].into_iter().chain(release.iter().map(|it| (Step::Release, &it.terms)));
            self.events.extend(
                steps.filter_map(|(step, terms)| send(&self.keys[&vote.key], step, vote, terms, peer)),
            );
        }
    }

    /// Returns the RANDAO reveal of a slot that is about to begin.
    pub fn reveal(&self, now: Moment, key: &PublicKey, slot: u64) -> Option<Vec<u8>> {
        let vrf =
            self.keys.get(key)?.vrf.as_ref().filter(|_| slot <= now.slot.saturating_add(REVEAL_SLOTS))?;
        Some(vrf.prove(slot.try_into().ok()?).ok()?.to_bytes().to_vec())
    }

    /// Leaves a note of the free positions for the next start.
    pub fn stop(mut self, now: Moment) {
        self.voter.rules.stop(now.slot, &mut self.stocks);
    }

    /// With a damaged batch, this keeper stays silent and the others sign.
    fn cast(&mut self, votes: Vec<Vote>) {
        for vote in votes {
            let key = &self.keys[&vote.key];
            let Some(own) = Own::new(key, vote.position, &mut self.stocks) else { continue };

            self.events.extend(key.peers().filter_map(|peer| send(key, Step::Vote, vote, &own.start, peer)));
            self.events.push(voted(key.me, vote));

            self.attempts.entry(vote).or_default().own = Some(own);
            self.advance(vote);
        }
    }

    /// Releases and combines, as far as the peers' terms allow.
    fn advance(&mut self, vote: Vote) -> Option<()> {
        let (key, Attempt { votes, releases, own }) =
            (self.keys.get(&vote.key)?, self.attempts.get_mut(&vote)?);

        // A keeper without this position may still be the only one that has the block's blobs. It combines in silence, once a quorum of
        // others has released the leaf. They have all seeds between them, so its own terms reveal nothing more.
        let (is_voter, mut silent) = (own.is_some(), None);
        if !is_voter
            && releases.len() >= qbft::quorum(key.operators.into())
            && self.voter.awaits(&vote.key, &vote.subject)
        {
            silent = Own::new(key, vote.position, &mut self.stocks);
        }

        let Own { leaf, batch, start, release } =
            own.as_mut().filter(|_| self.voter.may_release(&vote)).or(silent.as_mut())?;
        let message = message(vote.subject.signing_root);

        let seat = (key.me, key.operators);
        if release.is_none() {
            let start = Opening::start(vote.key, *leaf).unmask_by_any_quorum(seat, batch, start, votes)?[0];
            let randomizer = search(&vote.key, *leaf, &message, start);
            let opening = Opening::codeword(vote.key, *leaf, &message, &randomizer)?;

            let terms = opening.terms(batch, &key.seeds, key.me);
            self.events.extend(
                key.peers()
                    .filter(|_| is_voter)
                    .filter_map(|peer| send(key, Step::Release, vote, &terms, peer)),
            );
            *release = Some(Release { randomizer, opening, terms });
        }

        let Release { randomizer, opening, terms } = release.as_ref()?;
        let opened = opening.unmask_by_any_quorum(seat, batch, terms, releases)?;
        let signature = Some(opening.signature(batch, &key.upper, randomizer, &opened))
            .filter(|it| vote.key.accepts(&message, it))?;

        let Vote { key, subject, .. } = vote;
        self.voter.note_signed(key, subject);
        self.attempts.retain(|other, _| (other.key, other.subject) != (key, subject));
        self.events.push(Event::Signed { key, subject, signature });
        Some(())
    }

    /// The voter bounds what it remembers of each peer, and this bounds their terms.
    fn forget_unheard(&mut self, key: PublicKey) {
        self.attempts.retain(|vote, attempt| {
            if vote.key == key {
                attempt.votes.retain(|peer, _| self.voter.has_heard(*peer, vote));
                attempt.releases.retain(|peer, _| attempt.votes.contains_key(peer));
            }
            attempt.own.is_some() || !attempt.votes.is_empty()
        });
    }
}

fn send(key: &SigningKey, step: Step, vote: Vote, terms: &Terms, to: u8) -> Option<Event> {
    let message = Envelope { step, vote, terms: &Vec::from_iter(terms.lacked_by(to)) }.seal(key, to)?;
    Some(Event::Send { to, subject: vote.subject, message })
}

fn voted(operator: u8, Vote { key, subject, .. }: Vote) -> Event {
    Event::Voted { operator, key, subject }
}
