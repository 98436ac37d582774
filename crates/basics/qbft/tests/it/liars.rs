//! Byzantine peers. They can sign anything with their own key only.

use qbft::{Config, Hash, Input, Instance, Kind, Message, Output, PeerIndex, Round, Time};

use crate::network::Random;
use crate::script::sign;

/// The kind of liar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lie {
    /// Sends nothing.
    Silence,
    /// Takes part, but does not propose.
    NoProposal,
    /// Sends another value to every second peer.
    Equivocation,
    /// Votes for every value, in every phase.
    VoteForAll,
    /// Sends messages with invalid justifications.
    Forgery,
    /// Repeats messages of others without their justifications, or with other ones.
    Replay,
    /// Participates normally, but sends SKIPs for some rounds to some peers.
    Skipping,
    /// All of these at random.
    Everything,
}

/// A peer that runs the protocol, and sends other messages than it should.
pub(crate) struct Liar {
    lie: Lie,
    inner: Instance,
    me: PeerIndex,
    config: Config,
    received: Vec<Message>,
    /// How many more received messages this liar may respond to with lies. Without a limit, liars would respond to each other forever.
    responses_left: u32,
}

type Lies = Vec<(PeerIndex, Message)>;

impl Liar {
    pub(crate) fn new(lie: Lie, inner: Instance, me: PeerIndex, config: Config) -> Liar {
        Liar { lie, inner, me, config, received: Vec::new(), responses_left: 200 }
    }

    pub(crate) fn deadline(&self) -> Option<Time> {
        self.inner.deadline()
    }

    /// The messages that it sends, with their receivers.
    pub(crate) fn step(&mut self, now: Time, input: Input, random: &mut Random) -> Lies {
        let lie = self.mood(random);
        let mut lies = Lies::new();
        if let Input::Receive(message) = &input {
            self.respond(lie, message, random, &mut lies);
            self.received.push(message.clone());
        }
        for message in self.honest_part(now, input) {
            self.distort(lie, message, random, &mut lies);
        }
        lies
    }

    /// The SKIPs that it sends after a step, with their receivers. They name the next rounds, or one that no timer ever reaches.
    pub(crate) fn skips(&mut self, random: &mut Random) -> Vec<(PeerIndex, Round)> {
        if !matches!(self.lie, Lie::Skipping | Lie::Everything)
            || self.responses_left == 0
            || random.chance(80)
        {
            return Vec::new();
        }
        self.responses_left -= 1;
        let current = self.inner.round().map_or(1, Round::number);
        let wish = |to| {
            let number = if random.chance(10) { u64::MAX } else { current + random.below(4) };
            random.chance(50).then_some((to, Round::new(number)?))
        };
        self.others().filter_map(wish).collect()
    }

    fn mood(&self, random: &mut Random) -> Lie {
        if self.lie != Lie::Everything {
            return self.lie;
        }
        let all =
            [Lie::Silence, Lie::NoProposal, Lie::Equivocation, Lie::VoteForAll, Lie::Forgery, Lie::Replay];
        all[random.below(all.len() as u64) as usize]
    }

    /// The broadcasts of an honest peer that accepts all values.
    fn honest_part(&mut self, now: Time, input: Input) -> Vec<Message> {
        let mut messages = Vec::new();
        let mut inputs = vec![input];
        while let Some(input) = inputs.pop() {
            let mut out = Vec::new();
            self.inner.step(now, input, &mut out);
            for output in out {
                match output {
                    Output::Broadcast(draft) => {
                        let message = sign(draft, self.me.0);
                        inputs.push(Input::Receive(message.clone()));
                        messages.push(message);
                    }
                    Output::Check { value, .. } => inputs.push(Input::Verdict { value, accept: true }),
                    _ => {}
                }
            }
        }
        messages
    }

    /// Sends an own message, changed or not.
    fn distort(&self, lie: Lie, message: Message, random: &mut Random, lies: &mut Lies) {
        match lie {
            Lie::Silence => {}
            Lie::NoProposal if message.kind == Kind::PrePrepare => {}
            Lie::Equivocation if message.value.is_some() => {
                let other = Message { value: Some(some_value(random)), ..message.clone() };
                for to in self.others() {
                    let message = if to.0 % 2 == 0 { &message } else { &other };
                    lies.push((to, message.clone()));
                }
            }
            _ => self.to_all(message, lies),
        }
    }

    /// Sends lies in response to a received message.
    fn respond(&mut self, lie: Lie, message: &Message, random: &mut Random, lies: &mut Lies) {
        let speaks = match lie {
            Lie::VoteForAll => !self
                .received
                .iter()
                .any(|known| (known.round, known.value) == (message.round, message.value)),
            Lie::Forgery | Lie::Replay => random.chance(30),
            _ => false,
        };
        if !speaks || self.responses_left == 0 {
            return;
        }
        self.responses_left -= 1;
        match lie {
            Lie::VoteForAll => self.vote(message, lies),
            Lie::Forgery => self.forge(message, random, lies),
            _ => self.replay(random, lies),
        }
    }

    fn vote(&self, message: &Message, lies: &mut Lies) {
        if message.value.is_none() {
            return;
        }
        for kind in [Kind::Prepare, Kind::Commit] {
            let vote = Message { kind, source: self.me, justification: Vec::new(), ..message.clone() };
            self.to_all(vote, lies);
        }
    }

    fn forge(&self, message: &Message, random: &mut Random, lies: &mut Lies) {
        let value = some_value(random);
        let round = Round::new(message.round.number() + random.below(3)).unwrap_or(Round::FIRST);
        let kinds = [Kind::PrePrepare, Kind::RoundChange, Kind::Decided];
        let kind = kinds[random.below(3) as usize];
        let entry = match kind {
            Kind::PrePrepare => Kind::RoundChange,
            Kind::RoundChange => Kind::Prepare,
            _ => Kind::Commit,
        };
        let own = Message {
            kind: entry,
            source: self.me,
            round,
            value: Some(value),
            prepared_round: 0,
            prepared_value: None,
            justification: Vec::new(),
            wire: [].into(),
        };
        // Its own message as often as a quorum needs, and messages of others for something else.
        let mut justification = vec![own.clone(); random.below(2 * self.config.peers as u64) as usize];
        justification.extend(self.received.iter().rev().take(random.below(6) as usize).map(bare));
        justification.truncate(2 * self.config.peers);
        let prepared = kind == Kind::RoundChange;
        let prepared_round = if prepared { random.below(1 + round.number()) } else { 0 };
        let prepared_value = prepared.then_some(value);
        self.to_all(Message { kind, prepared_round, prepared_value, justification, ..own }, lies);
    }

    fn replay(&self, random: &mut Random, lies: &mut Lies) {
        let pick = |random: &mut Random| {
            let index = random.below(self.received.len().max(1) as u64) as usize;
            self.received.get(index).cloned()
        };
        let (Some(message), Some(other)) = (pick(random), pick(random)) else { return };
        let justification = match random.below(4) {
            0 => Vec::new(),
            1 => other.justification,
            2 => self.received.iter().rev().take(2 * self.config.peers).map(bare).collect(),
            _ => message.justification.clone(),
        };
        self.to_all(Message { justification, ..message }, lies);
    }

    fn to_all(&self, message: Message, lies: &mut Lies) {
        lies.extend(self.others().map(|to| (to, message.clone())));
    }

    fn others(&self) -> impl Iterator<Item = PeerIndex> + use<> {
        let me = self.me;
        (0..self.config.peers as u8).map(PeerIndex).filter(move |peer| *peer != me)
    }
}

/// A value that honest peers accept or, as often, one they refuse.
fn some_value(random: &mut Random) -> Hash {
    Hash([if random.chance(50) { 0xff } else { 0x80 + random.below(3) as u8 }; 32])
}

fn bare(message: &Message) -> Message {
    Message { justification: Vec::new(), ..message.clone() }
}
