//! Making leaves without a dealer: one participant's state machine.
//!
//! In each round every participant sends one envelope to every other, and waits for all of theirs. So no peer is more than one round
//! ahead, and a participant keeps the envelopes of only two rounds.

mod exchange;
pub(crate) mod plan;
pub(crate) mod shares;

use std::collections::BTreeMap;

use self::plan::Plan;
use self::shares::Shares;
use crate::bytes::derive;
use crate::channel::{Envelope, Subject};
use crate::error::Error;
use crate::operators::OperatorSet;
use crate::scheme::{Hasher, Leaf};
use crate::secrets::Secrets;
use crate::stored::{Chunk, StoredLeaf};

/// What an envelope has brought about.
#[derive(Debug, Default)]
pub struct Progress {
    /// The envelopes to deliver.
    pub envelopes: Vec<Envelope>,
    /// The leaves, after the envelope that completes the last round.
    pub stock: Option<Vec<StoredLeaf>>,
}

/// One participant of a computation that gives the same bytes as [`crate::Dealer`].
///
/// Nothing of it needs to be durable. After a crash all participants start again, and repeat the same messages.
pub struct Joint {
    secrets: Secrets,
    plan: Plan,
    computation: [u8; 32],
    shares: Shares,
    /// The round whose envelopes this participant waits for.
    round: usize,
    /// The contents of this round and the next, by round and sender.
    received: BTreeMap<usize, BTreeMap<usize, Vec<u8>>>,
    /// The envelopes of this round and the one before.
    sent: BTreeMap<usize, Vec<Envelope>>,
    failure: Option<Error>,
}

impl Joint {
    /// Begins to make up to [`crate::MAX_CHUNK_LEAVES`] leaves. The first round's envelopes are in [`Joint::recent_envelopes`].
    ///
    /// The participants are any four operators. The other operators use [`crate::StockCopy`].
    ///
    /// # Errors
    /// The participants are no such set or lack this operator, or the leaves are too many, none, or outside the scheme.
    pub fn start(
        secrets: &Secrets,
        hasher: &Hasher,
        participants: OperatorSet,
        leaves: &[Leaf],
    ) -> Result<Joint, Error> {
        let generation = secrets.generation();
        let is_supported = participants.count() == 3 * generation.faults() + 1
            && generation.operators().includes(participants)
            && participants.contains(secrets.operator());
        if !is_supported {
            return Err(Error::WrongOperators);
        }
        let chunk = Chunk::new(hasher, leaves)?;
        let computation =
            derive(&generation.id, "joint computation", &[&chunk.label(), &participants.to_bytes()]);
        let plan = Plan::new(chunk, participants);
        let mut joint = Joint {
            secrets: secrets.clone(),
            shares: Shares::new(&plan, secrets, computation),
            plan,
            computation,
            round: 0,
            received: BTreeMap::new(),
            sent: BTreeMap::new(),
            failure: None,
        };
        joint.begin_round();
        Ok(joint)
    }

    /// All envelopes that a peer can still be waiting for. The caller sends them again after a loss.
    pub fn recent_envelopes(&self) -> Vec<Envelope> {
        self.sent.values().flatten().cloned().collect()
    }

    /// Takes an envelope. One that is repeated, or belongs to another computation or a distant round, has no effect.
    ///
    /// # Errors
    /// After [`Error::NotAuthentic`] the computation goes on. Any other error is a participant's fault, and ends the computation.
    pub fn receive(&mut self, envelope: &Envelope) -> Result<Progress, Error> {
        if let Some(failure) = self.failure {
            return Err(failure);
        }
        let result = self.store_and_advance(envelope);
        if let Err(error) = result
            && error != Error::NotAuthentic
        {
            self.failure = Some(error);
        }
        result
    }

    fn store_and_advance(&mut self, envelope: &Envelope) -> Result<Progress, Error> {
        let mut progress = Progress::default();
        let Some(round) = self.awaited_round(envelope) else { return Ok(progress) };
        let operator = self.secrets.operator();
        let length = exchange::content_bytes(&self.plan, round, envelope.sender, operator);
        let content = envelope.open(&self.secrets.channel_keys, &self.plan.chunk.hasher, length)?;
        self.received.entry(round).or_default().insert(envelope.sender, content);

        while let Some(contents) = self.take_complete_round() {
            let values = exchange::unpack(&self.plan, self.round, operator, &contents)?;
            if self.round == self.plan.last_round() {
                let stored = self.shares.open(&self.plan, &values);
                progress.stock = Some(self.plan.chunk.to_stock(self.secrets.generation(), &stored));
                self.round += 1;
                break;
            }
            for (term, value) in values {
                self.shares.add_received(term, value);
            }
            self.round += 1;
            self.begin_round();
            progress.envelopes.extend_from_slice(&self.sent[&self.round]);
        }
        Ok(progress)
    }

    /// The envelope's round, if this participant still needs the envelope.
    fn awaited_round(&self, envelope: &Envelope) -> Option<usize> {
        let Subject::Joint { computation, round } = envelope.subject else { return None };
        let is_repeated =
            self.received.get(&round).is_some_and(|contents| contents.contains_key(&envelope.sender));
        let is_near = (self.round..=self.round + 1).contains(&round) && round <= self.plan.last_round();
        if computation != self.computation
            || !self.plan.participants.contains(envelope.sender)
            || !is_near
            || is_repeated
        {
            return None;
        }
        Some(round)
    }

    fn take_complete_round(&mut self) -> Option<BTreeMap<usize, Vec<u8>>> {
        if self.received.get(&self.round)?.len() + 1 < self.plan.participants.count() {
            return None;
        }
        self.received.remove(&self.round)
    }

    fn begin_round(&mut self) {
        let known = self.shares.begin_round(&self.plan, self.round);
        let subject = Subject::Joint { computation: self.computation, round: self.round };
        let mut envelopes = Vec::new();
        for (peer, content) in exchange::pack(&self.plan, self.secrets.operator(), &known) {
            envelopes.push(Envelope::seal(
                &self.secrets.channel_keys,
                &self.plan.chunk.hasher,
                peer,
                subject.clone(),
                &content,
            ));
        }
        self.sent.retain(|round, _| round + 1 == self.round);
        self.sent.insert(self.round, envelopes);
    }
}
