//! One member's part in making one batch. It lives only in memory, and answers each step once.

use std::collections::BTreeMap;

use eth::Root;
use serde::{Deserialize, Serialize};

use super::keccak::{self, BATCH_CHAINS, PLANE_BYTES, ROUNDS, Wiped, add};
use super::members::{self, Members};
use super::multiplier::{Multiplier, TermName, drawn_for, gets_kings_term, stream_key};
use crate::batch::{
    BATCH_BYTES, BATCH_LEAVES, Batch, MASKED_BYTES, Place, ROW_BYTES, ROW_CHAINS, SALT_BYTES,
};
use crate::derive::{Secret, hash};
use crate::scheme::{Address, Parameter, STEPS};
use crate::seeds::{Seeds, term_key};
use crate::sponge::DIGEST_BYTES;

const ALL_ROUNDS: u8 = (STEPS * ROUNDS) as u8;

/// A message for a later step than the next may be this long. The king's empty ones can come early.
const EARLY_BYTES: usize = 32;

type Salt = [u8; SALT_BYTES];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Step(pub(crate) u8);

impl Step {
    /// The rounds of Keccak follow this step.
    pub(crate) const HELLO: Step = Step(0);
    pub(crate) const COMMIT: Step = Step(ALL_ROUNDS + 1);
    pub(crate) const SHARE: Step = Step(ALL_ROUNDS + 2);
    pub(crate) const CONFIRM: Step = Step(ALL_ROUNDS + 3);
    pub(crate) const GIVE_UP: Step = Step(u8::MAX);

    /// The round within one hash.
    fn round(self) -> Option<usize> {
        (1..=ALL_ROUNDS).contains(&self.0).then(|| usize::from(self.0 - 1) % ROUNDS)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Invitation {
    pub(crate) job: u32,
    /// The king is the first.
    pub(crate) members: Vec<u8>,
    pub(crate) nonce: Root,
}

impl Invitation {
    pub(crate) fn id(&self) -> Root {
        hash("attempt", &[&self.job.to_be_bytes(), &self.members, &self.nonce.0])
    }

    pub(super) fn is_valid(&self, operators: u8) -> bool {
        self.members.len() == members::size(operators)
            && self.members.iter().all(|member| *member < operators)
            && Members::of(self.members.iter().copied()).can_make(operators)
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Hello {
    invitation: Invitation,
    nonce: Root,
    /// Of each pair, the earlier member's counts.
    pads: Secret,
    terms: BTreeMap<TermName, Secret>,
}

#[derive(Clone)]
pub(crate) struct Message {
    pub(crate) attempt: Root,
    pub(crate) step: Step,
    /// Zeros in a hello.
    pub(crate) salt: Salt,
    pub(crate) body: Wiped,
}

impl Message {
    pub(super) fn give_up(attempt: Root) -> Message {
        Message { attempt, step: Step::GIVE_UP, salt: Salt::default(), body: Wiped::default() }
    }

    pub(super) fn invitation(&self) -> Option<Invitation> {
        let hello: Hello = serde_json::from_slice((self.step == Step::HELLO).then_some(&self.body)?).ok()?;
        Some(hello.invitation).filter(|invitation| invitation.id() == self.attempt)
    }
}

/// The members' order is in the salt. If they disagreed on it, their masks could cancel.
pub(crate) fn salt(parameter: &Parameter, invitation: &Invitation, nonces: &[u8]) -> Salt {
    let mut salt = hash("salt", &[&parameter.0, &invitation.id().0, nonces]).0;
    salt[..2].copy_from_slice(&Members::of(invitation.members.iter().copied()).0.to_be_bytes());
    salt
}

/// A member has sent something that no honest one would.
#[derive(Debug)]
pub(crate) struct Broken;

pub(crate) struct Attempt {
    pub(crate) invitation: Invitation,
    id: Root,
    position: usize,
    computing: usize,
    parameter: Parameter,
    number: u32,
    random: Secret,
    /// The seeds of the masks that this member adds, as their first holder among the members.
    masks: Vec<Secret>,
    awaited: Step,
    /// By the sender's position.
    inbox: BTreeMap<(Step, usize), Message>,
    /// With each receiver's operator.
    pub(crate) outbox: Vec<(u8, Message)>,
    salt: Salt,
    pads: BTreeMap<usize, Secret>,
    multiplier: Option<Multiplier>,
    /// This member's share of each chain's values, step by step.
    values: Vec<Wiped>,
    /// The king's part of its term in a round. Later, this member's share of the rows, and then the batch.
    held: Wiped,
    commitments: BTreeMap<usize, Wiped>,
}

impl Attempt {
    /// The invitation must be valid and name `me`. `random` must be fresh, even for an invitation that has been seen before.
    pub(crate) fn new(
        invitation: Invitation,
        (me, operators): (u8, u8),
        (parameter, number): (Parameter, u32),
        seeds: &Seeds,
        random: Secret,
    ) -> Attempt {
        let position = invitation.members.iter().position(|member| *member == me).expect("it is a member");
        let earlier = &invitation.members[..position];
        let masks =
            seeds.masks.iter().filter(|(name, _)| !earlier.iter().any(|member| name.is_held_by(*member)));

        let mut attempt = Attempt {
            id: invitation.id(),
            position,
            computing: members::computing(operators),
            parameter,
            number,
            random,
            masks: masks.map(|(_, seed)| seed.clone()).collect(),
            awaited: Step::HELLO,
            inbox: BTreeMap::new(),
            outbox: Vec::new(),
            salt: Salt::default(),
            pads: BTreeMap::new(),
            multiplier: None,
            values: Vec::new(),
            held: Wiped::default(),
            commitments: BTreeMap::new(),
            invitation,
        };
        for other in attempt.others() {
            attempt
                .send(other, Wiped(serde_json::to_vec(&attempt.hello(other)).expect("its keys are numbers")));
        }
        attempt
    }

    /// Returns the batch once all members have confirmed it. After that or an error, drop the attempt.
    pub(crate) fn receive(&mut self, sender: u8, message: Message) -> Result<Option<Batch>, Broken> {
        let sender = self.invitation.members.iter().position(|member| *member == sender).ok_or(Broken)?;
        let is_next = message.step.0 <= self.awaited.0 + 1 || message.body.len() <= EARLY_BYTES;
        if !is_next
            || !(self.awaited..=Step::CONFIRM).contains(&message.step)
            || !self.senders(message.step).contains(&sender)
        {
            return Err(Broken);
        }
        if self.inbox.insert((message.step, sender), message).is_some() {
            return Err(Broken);
        }

        while let Some(bodies) = self.take_step()? {
            match self.awaited {
                Step::HELLO => self.set_up(&bodies)?,
                Step::COMMIT => self.open_share(bodies),
                Step::SHARE => self.add_shares(&bodies)?,
                Step::CONFIRM => return self.finish(&bodies).map(Some),
                _ => self.end_round(bodies)?,
            }
        }
        Ok(None)
    }

    pub(super) fn has_begun(&self) -> bool {
        self.awaited > Step::HELLO
    }

    /// The operators whose messages for the present step have not come.
    pub(super) fn silent(&self) -> impl Iterator<Item = u8> {
        let silent = self
            .senders(self.awaited)
            .into_iter()
            .filter(|sender| !self.inbox.contains_key(&(self.awaited, *sender)));
        silent.map(|sender| self.invitation.members[sender])
    }

    fn others(&self) -> Vec<usize> {
        (0..self.invitation.members.len()).filter(|other| *other != self.position).collect()
    }

    fn senders(&self, step: Step) -> Vec<usize> {
        match step.round() {
            None => self.others(),
            Some(_) if self.position == 0 => (1..self.computing).collect(),
            Some(_) => vec![0],
        }
    }

    fn take_step(&mut self) -> Result<Option<BTreeMap<usize, Wiped>>, Broken> {
        let senders = self.senders(self.awaited);
        if !senders.iter().all(|sender| self.inbox.contains_key(&(self.awaited, *sender))) {
            return Ok(None);
        }

        let take = |sender| {
            let message = self.inbox.remove(&(self.awaited, sender)).filter(|it| it.salt == self.salt);
            message.map(|message| (sender, message.body)).ok_or(Broken)
        };
        senders.into_iter().map(take).collect::<Result<_, _>>().map(Some)
    }

    fn send(&mut self, receiver: usize, body: Wiped) {
        let message = Message { attempt: self.id, step: self.awaited, salt: self.salt, body };
        self.outbox.push((self.invitation.members[receiver], message));
    }

    /// Begins the next step, in which all members send the same to all.
    fn broadcast(&mut self, step: Step, body: &[u8]) {
        self.awaited = step;
        self.others().into_iter().for_each(|other| self.send(other, Wiped(body.to_vec())));
    }

    fn hello(&self, receiver: usize) -> Hello {
        let terms = drawn_for(self.position, receiver, self.computing);
        Hello {
            invitation: self.invitation.clone(),
            nonce: Root(self.random.derive("nonce", &[]).0),
            pads: self.random.derive("pads", &[&[receiver as u8]]),
            terms: terms.map(|name| (name, self.random.derive("term", &[&[name]]))).collect(),
        }
    }

    fn set_up(&mut self, bodies: &BTreeMap<usize, Wiped>) -> Result<(), Broken> {
        let mut hellos = BTreeMap::from([(self.position, self.hello(self.position))]);
        for (sender, body) in bodies {
            let hello: Hello = serde_json::from_slice(body).map_err(|_| Broken)?;
            if hello.invitation != self.invitation
                || !hello.terms.keys().copied().eq(drawn_for(*sender, self.position, self.computing))
            {
                return Err(Broken);
            }
            hellos.insert(*sender, hello);
        }

        let nonces = Vec::from_iter(hellos.values().flat_map(|hello| hello.nonce.0));
        self.salt = salt(&self.parameter, &self.invitation, &nonces);
        for other in self.others() {
            let seed =
                if other < self.position { hellos[&other].pads.clone() } else { self.hello(other).pads };
            self.pads.insert(other, stream_key(&seed, &self.salt));
        }

        if self.position < self.computing {
            let terms = hellos.values().flat_map(|hello| &hello.terms);
            let keys = terms.map(|(name, seed)| (*name, stream_key(seed, &self.salt))).collect();
            let pads =
                self.pads.range(1..self.computing).filter(|_| self.position > 0).map(|(_, pad)| pad.clone());
            self.multiplier = Some(Multiplier::new(self.position, self.computing, keys, pads.collect()));

            let mut starts = Wiped::zeros(BATCH_CHAINS * DIGEST_BYTES);
            self.random.derive("chains", &[]).add_stream(0, &mut starts);
            self.values.push(starts);
        }
        self.begin_round(&Wiped::default());
        Ok(())
    }

    /// `state` is the result of the round before, if that was of the same hash.
    fn begin_round(&mut self, state: &Wiped) {
        self.awaited.0 += 1;
        let Some(round) = self.awaited.round() else { return self.commit() };
        if self.multiplier.is_none() {
            return;
        }

        let first = (round == 0).then(|| self.first_state());
        let mut share = keccak::mix(first.as_ref().unwrap_or(state), keccak::planes_of(round));
        self.multiplier.iter_mut().for_each(|multiplier| multiplier.hide(&mut share, self.awaited.0.into()));

        if self.position == 0 { self.held = share } else { self.send(0, share) }
    }

    fn first_state(&self) -> Wiped {
        let step = self.values.len() - 1;
        let prefix = |at: usize| {
            let leaf = self.number * BATCH_LEAVES + (at / ROW_CHAINS) as u32;
            self.parameter.prefix(Address::Chain { leaf, chain: at % ROW_CHAINS, step })
        };

        let prefixes = (self.position == 0).then(|| Vec::from_iter((0..BATCH_CHAINS).map(prefix)));
        keccak::absorb(self.values[step].as_chunks().0, prefixes.as_deref())
    }

    fn end_round(&mut self, mut bodies: BTreeMap<usize, Wiped>) -> Result<(), Broken> {
        let round = self.awaited.round().ok_or(Broken)?;
        let planes = keccak::planes_of(round);
        let length = if gets_kings_term(self.position, self.computing) { planes * PLANE_BYTES } else { 0 };
        if bodies.values().any(|body| body.len() != length) {
            return Err(Broken);
        }

        let mut kings = bodies.remove(&0).unwrap_or_else(|| std::mem::take(&mut self.held));
        if self.position == 0 {
            bodies.values().for_each(|part| add(&mut kings, part));

            // The others get an empty message, so that none runs ahead.
            for other in self.others() {
                self.send(
                    other,
                    if gets_kings_term(other, self.computing) { kings.clone() } else { Wiped::default() },
                );
            }
        }

        let mut state = Wiped::default();
        if let Some(multiplier) = &mut self.multiplier {
            state = multiplier.chi(kings, self.awaited.0.into(), planes);
            if self.position == 0 {
                keccak::add_constant(&mut state, round);
            }
            self.values.extend((round + 1 == ROUNDS).then(|| keccak::squeeze(&state)));
        }
        self.begin_round(&state);
        Ok(())
    }

    /// Whoever saw the other shares first could choose the chains' ends, and so plant a leaf.
    fn commit(&mut self) {
        let mut share = Wiped::zeros(BATCH_BYTES - SALT_BYTES);
        for (step, values) in std::mem::take(&mut self.values).iter().enumerate() {
            for (at, value) in values.chunks(DIGEST_BYTES).enumerate() {
                let row = &mut share[at / ROW_CHAINS * ROW_BYTES..];
                row[Place { chain: at % ROW_CHAINS, step }.range()].copy_from_slice(value);
            }
        }

        for seed in &self.masks {
            let key = term_key(seed, &self.parameter, &self.salt);
            for (leaf, row) in (self.number * BATCH_LEAVES..).zip(share.chunks_mut(ROW_BYTES)) {
                key.add_stream(leaf, &mut row[..MASKED_BYTES]);
            }
        }
        self.pads.values().for_each(|pad| pad.add_stream(Step::SHARE.0.into(), &mut share));

        self.broadcast(Step::COMMIT, &self.commitment(self.position, &share).0);
        self.held = share;
    }

    fn commitment(&self, position: usize, share: &[u8]) -> Root {
        hash("share", &[&self.salt, &[position as u8], share])
    }

    fn open_share(&mut self, commitments: BTreeMap<usize, Wiped>) {
        self.commitments = commitments;
        self.broadcast(Step::SHARE, &self.held.clone());
    }

    fn add_shares(&mut self, shares: &BTreeMap<usize, Wiped>) -> Result<(), Broken> {
        for (sender, share) in shares {
            if share.len() != self.held.len()
                || self.commitment(*sender, share).0 != *self.commitments[sender]
            {
                return Err(Broken);
            }
            add(&mut self.held, share);
        }

        self.broadcast(Step::CONFIRM, &self.batch().hash(&self.parameter).0);
        Ok(())
    }

    /// So one salt has one batch. Otherwise a trial's masks could be those of a batch in the key.
    fn finish(&self, hashes: &BTreeMap<usize, Wiped>) -> Result<Batch, Broken> {
        let batch = self.batch();
        let own = batch.hash(&self.parameter);
        if hashes.values().all(|hash| **hash == own.0) { Ok(batch) } else { Err(Broken) }
    }

    fn batch(&self) -> Batch {
        Batch { number: self.number, bytes: [&self.salt, &*self.held].concat() }
    }
}
