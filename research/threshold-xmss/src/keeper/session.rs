//! One signature in the making: vote, release, and the sum of the released masks.

use super::step::Output;
use crate::bytes::expand;
use crate::channel::{Envelope, Subject};
use crate::combine::Opened;
use crate::opening::Opening;
use crate::operators::OperatorSet;
use crate::scheme::{Digest, Hasher, Leaf};
use crate::search::search;
use crate::secrets::{Secrets, mask_term};

/// The two messages of a signature.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Vote,
    Release,
}

impl Phase {
    /// The bytes of one term in a message of this phase.
    pub(super) fn term_bytes(self, hasher: &Hasher) -> usize {
        let scheme = hasher.scheme();
        match self {
            Phase::Vote => scheme.hash_bytes,
            Phase::Release => scheme.chains * scheme.hash_bytes,
        }
    }
}

/// An authentic vote or release of a peer.
#[derive(PartialEq, Eq)]
pub(super) struct Received {
    pub(super) sender: usize,
    pub(super) phase: Phase,
    pub(super) leaf: Leaf,
    pub(super) message: Vec<u8>,
    pub(super) terms: Vec<u8>,
}

pub(super) struct Session {
    pub(super) leaf: Leaf,
    message: Vec<u8>,
    /// The sequence number of the write that holds the leaf's binding.
    binding_write: u64,
    votes: Opening,
    releases: Opening,
    /// The result of the search, once the keeper has released.
    randomizer: Option<Digest>,
    /// The keeper's vote and release, for sending them again.
    sent: Vec<Envelope>,
    opened: Option<Opened>,
    named_liars: OperatorSet,
}

impl Session {
    pub(super) fn new(
        secrets: &Secrets,
        hasher: &Hasher,
        leaf: Leaf,
        message: Vec<u8>,
        binding_write: u64,
    ) -> Session {
        Session {
            leaf,
            message,
            binding_write,
            votes: Opening::new(secrets, Phase::Vote.term_bytes(hasher)),
            releases: Opening::new(secrets, Phase::Release.term_bytes(hasher)),
            randomizer: None,
            sent: Vec::new(),
            opened: None,
            named_liars: OperatorSet::default(),
        }
    }

    pub(super) fn is_about(&self, received: &Received) -> bool {
        self.leaf == received.leaf && self.message == received.message
    }

    pub(super) fn add(&mut self, received: &Received) {
        self.opening(received.phase).add(received.sender, &received.terms);
    }

    /// Tells again all that the session has told, except the names of liars.
    pub(super) fn repeat(&self, out: &mut Vec<Output>) {
        out.extend(self.sent.iter().cloned().map(Output::Send));
        out.extend(self.opened.clone().map(Output::Opened));
    }

    /// Takes every step that has become possible.
    pub(super) fn advance(
        &mut self,
        secrets: &Secrets,
        hasher: &Hasher,
        durable_write: u64,
        out: &mut Vec<Output>,
    ) {
        // A keeper that voted before its binding is durable could crash, and then vote for another message.
        if durable_write < self.binding_write {
            return;
        }
        if !self.votes.senders().contains(secrets.operator()) {
            self.vote(secrets, hasher, out);
        }
        if self.randomizer.is_none()
            && self.has_quorum(secrets)
            && let Some(start) = self.votes.sum()
        {
            self.release(secrets, hasher, &start, out);
        }
        if self.opened.is_none()
            && let Some(randomizer) = self.randomizer.clone()
            && let Some(masks) = self.releases.sum()
        {
            let opened = Opened { leaf: self.leaf, message: self.message.clone(), randomizer, masks };
            out.push(Output::Opened(opened.clone()));
            self.opened = Some(opened);
        }
        for operator in self.votes.liars().chain(self.releases.liars()) {
            if !self.named_liars.contains(operator) {
                self.named_liars = self.named_liars.with(operator);
                out.push(Output::Liar { operator, leaf: self.leaf });
            }
        }
    }

    /// Two quorums share an honest keeper, so at most one message for each leaf ever has a quorum.
    fn has_quorum(&self, secrets: &Secrets) -> bool {
        #[cfg(test)]
        if crate::probe::is_planted(crate::probe::Bug::SkippedQuorum) {
            return true;
        }
        self.votes.senders().count() >= secrets.generation().quorum()
    }

    fn vote(&mut self, secrets: &Secrets, hasher: &Hasher, out: &mut Vec<Output>) {
        let label = [&hasher.label()[..], &self.leaf.to_bytes(), &self.message];
        let mut terms = Vec::new();
        for seed in secrets.seeds.values() {
            terms.extend(expand(seed, "start of the search", &label, Phase::Vote.term_bytes(hasher)));
        }
        self.broadcast(secrets, hasher, Phase::Vote, &terms, out);
    }

    /// The keeper searches by itself, because a second randomizer for the same message would open a second codeword.
    fn release(&mut self, secrets: &Secrets, hasher: &Hasher, start: &[u8], out: &mut Vec<Output>) {
        let (randomizer, codeword) = search(hasher, self.leaf, &self.message, start)
            .expect("the ledger has checked the message's length");
        let mut terms = Vec::new();
        for seed in secrets.seeds.values() {
            let masks = mask_term(seed, hasher, self.leaf);
            for (chain, position) in codeword.iter().enumerate() {
                terms.extend(&masks[hasher.scheme().stored_range(chain, *position)]);
            }
        }
        self.randomizer = Some(randomizer);
        self.broadcast(secrets, hasher, Phase::Release, &terms, out);
    }

    fn broadcast(
        &mut self,
        secrets: &Secrets,
        hasher: &Hasher,
        phase: Phase,
        terms: &[u8],
        out: &mut Vec<Output>,
    ) {
        self.opening(phase).add(secrets.operator(), terms);
        let subject = match phase {
            Phase::Vote => Subject::Vote { leaf: self.leaf, message: self.message.clone() },
            Phase::Release => Subject::Release { leaf: self.leaf, message: self.message.clone() },
        };
        for peer in secrets.peers().iter() {
            let envelope = Envelope::seal(&secrets.channel_keys, hasher, peer, subject.clone(), terms);
            out.push(Output::Send(envelope.clone()));
            self.sent.push(envelope);
        }
    }

    fn opening(&mut self, phase: Phase) -> &mut Opening {
        match phase {
            Phase::Vote => &mut self.votes,
            Phase::Release => &mut self.releases,
        }
    }
}
