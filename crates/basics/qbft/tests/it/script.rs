//! A single instance, driven by a test, and the messages of its peers.

use std::sync::Arc;

use qbft::{
    Config, Draft, Extra, Fault, FaultKind, Hash, Input, Instance, Kind, Message, Output, PeerIndex, Role,
    Round, Time, Timer,
};

/// With this offset and four peers, peer r − 1 leads round r.
pub(crate) const OFFSET: u64 = 3;

/// Returns a test value, identified by one byte.
pub(crate) const fn value(byte: u8) -> Hash {
    Hash([byte; 32])
}

pub(crate) const A: Hash = value(0xa);
pub(crate) const B: Hash = value(0xb);

pub(crate) fn round(number: u64) -> Round {
    Round::new(number).expect("rounds start at 1")
}

pub(crate) fn config(peers: usize) -> Config {
    let timer = Timer { anchor: Time(0), round_ms: Timer::CHARON_ROUND_MS, extra: Extra::None };
    Config {
        peers,
        leaders: qbft::LeaderOrder::Rotating { offset: OFFSET },
        timer,
        role: Role::Voter,
        shortens_repeated_turns: false,
    }
}

/// An instance that receives its own broadcasts signed, as its caller does.
pub(crate) struct Node {
    pub(crate) me: PeerIndex,
    pub(crate) now: Time,
    pub(crate) instance: Instance,
}

impl Node {
    pub(crate) fn new(config: Config, me: u8) -> Node {
        Node { me: PeerIndex(me), now: Time(0), instance: Instance::new(config, PeerIndex(me)) }
    }

    /// Peer `me` of four, already started.
    pub(crate) fn started(me: u8) -> Node {
        let mut node = Node::new(config(4), me);
        node.step(Input::Start);
        node
    }

    /// Peer `me` of four, started, in `round` by its timer alone.
    pub(crate) fn in_round(me: u8, round: u64) -> Node {
        let mut node = Node::started(me);
        node.at_ms(1000 * (round as i64 - 1));
        node
    }

    /// Steps once, and returns its broadcasts to it until there are no more. Gives all outputs in order.
    pub(crate) fn step(&mut self, input: Input) -> Vec<Output> {
        let mut out = self.step_without_echo(input);
        let mut next = 0;
        while next < out.len() {
            if let Output::Broadcast(draft) = &out[next] {
                let own = sign(draft.clone(), self.me.0);
                self.instance.step(self.now, Input::Receive(own), &mut out);
            }
            next += 1;
        }
        out
    }

    pub(crate) fn step_without_echo(&mut self, input: Input) -> Vec<Output> {
        let mut out = Vec::new();
        self.instance.step(self.now, input, &mut out);
        out
    }

    pub(crate) fn receive(&mut self, message: Message) -> Vec<Output> {
        self.step(Input::Receive(message))
    }

    pub(crate) fn receive_all(&mut self, messages: impl IntoIterator<Item = Message>) -> Vec<Output> {
        messages.into_iter().flat_map(|message| self.receive(message)).collect()
    }

    pub(crate) fn accept(&mut self, value: Hash) -> Vec<Output> {
        self.step(Input::Verdict { value, accept: true })
    }

    pub(crate) fn reject(&mut self, value: Hash) -> Vec<Output> {
        self.step(Input::Verdict { value, accept: false })
    }

    /// The SKIP of a peer, or this node's own wish.
    pub(crate) fn skip(&mut self, from: u8, round_number: u64) -> Vec<Output> {
        self.step(Input::Skip { from: PeerIndex(from), round: round(round_number) })
    }

    pub(crate) fn at_ms(&mut self, milliseconds: i64) -> Vec<Output> {
        self.now = Time(0).plus_ms(milliseconds);
        self.step(Input::Tick)
    }

    /// The state of the instance.
    pub(crate) fn memory(&self) -> String {
        format!("{:?}", self.instance)
    }

    pub(crate) fn deadline_ms(&self) -> Option<i64> {
        self.instance.deadline().map(|Time(nanoseconds)| nanoseconds / 1_000_000)
    }
}

pub(crate) fn sign(draft: Draft, source: u8) -> Message {
    draft.signed(PeerIndex(source), Arc::new([]))
}

pub(crate) fn message(kind: Kind, source: u8, round_number: u64, value: Hash) -> Message {
    Message {
        kind,
        source: PeerIndex(source),
        round: round(round_number),
        value: Some(value),
        prepared_round: 0,
        prepared_value: None,
        justification: Vec::new(),
        wire: Arc::new([]),
    }
}

/// A PRE_PREPARE of the leader of that round among four.
pub(crate) fn pre_prepare(round: u64, value: Hash, justification: Vec<Message>) -> Message {
    let leader = ((OFFSET + round) % 4) as u8;
    Message { justification, ..message(Kind::PrePrepare, leader, round, value) }
}

pub(crate) fn prepare(source: u8, round: u64, value: Hash) -> Message {
    message(Kind::Prepare, source, round, value)
}

pub(crate) fn commit(source: u8, round: u64, value: Hash) -> Message {
    message(Kind::Commit, source, round, value)
}

pub(crate) fn prepares(sources: &[u8], round: u64, value: Hash) -> Vec<Message> {
    sources.iter().map(|source| prepare(*source, round, value)).collect()
}

pub(crate) fn commits(sources: &[u8], round: u64, value: Hash) -> Vec<Message> {
    sources.iter().map(|source| commit(*source, round, value)).collect()
}

/// A ROUND_CHANGE of a peer that has prepared nothing.
pub(crate) fn round_change(source: u8, round: u64) -> Message {
    Message { value: None, ..message(Kind::RoundChange, source, round, A) }
}

/// A ROUND_CHANGE of a peer that prepared `value` in `prepared_round`, with its proof.
pub(crate) fn prepared_round_change(source: u8, round: u64, prepared_round: u64, value: Hash) -> Message {
    let justification = prepares(&[0, 1, 2], prepared_round, value);
    Message { prepared_round, prepared_value: Some(value), justification, ..round_change(source, round) }
}

pub(crate) fn round_changes(sources: &[u8], round: u64) -> Vec<Message> {
    sources.iter().map(|source| round_change(*source, round)).collect()
}

pub(crate) fn decided(source: u8, round: u64, value: Hash, justification: Vec<Message>) -> Message {
    Message { justification, ..message(Kind::Decided, source, round, value) }
}

/// The message as an entry of another's justification.
pub(crate) fn bare(message: Message) -> Message {
    Message { justification: Vec::new(), ..message }
}

/// The rounds and values of broadcasts of one kind.
pub(crate) fn said(out: &[Output], kind: Kind) -> Vec<(u64, Option<Hash>)> {
    let drafts = out.iter().filter_map(|output| match output {
        Output::Broadcast(draft) if draft.kind == kind => Some((draft.round.number(), draft.value)),
        _ => None,
    });
    drafts.collect()
}

pub(crate) fn broadcasts(out: &[Output]) -> Vec<Draft> {
    let drafts = out.iter().filter_map(|output| match output {
        Output::Broadcast(draft) => Some(draft.clone()),
        _ => None,
    });
    drafts.collect()
}

pub(crate) fn sent(out: &[Output]) -> Vec<(PeerIndex, Kind, u64)> {
    let drafts = out.iter().filter_map(|output| match output {
        Output::Send(peer, draft) => Some((*peer, draft.kind, draft.round.number())),
        _ => None,
    });
    drafts.collect()
}

pub(crate) fn checks(out: &[Output]) -> Vec<(Hash, u64)> {
    let checks = out.iter().filter_map(|output| match output {
        Output::Check { value, round } => Some((*value, round.number())),
        _ => None,
    });
    checks.collect()
}

pub(crate) fn faults(out: &[Output]) -> Vec<(u8, FaultKind)> {
    let faults = out.iter().filter_map(|output| match output {
        Output::Fault(Fault { peer, kind }) => Some((peer.0, *kind)),
        _ => None,
    });
    faults.collect()
}

pub(crate) fn decision(out: &[Output]) -> Option<(Hash, u64)> {
    out.iter().find_map(|output| match output {
        Output::Decide { value, round, .. } => Some((*value, round.number())),
        _ => None,
    })
}

pub(crate) fn rounds_entered(out: &[Output]) -> Vec<(u64, qbft::Cause)> {
    let rounds = out.iter().filter_map(|output| match output {
        Output::RoundStarted { round, cause, .. } => Some((round.number(), *cause)),
        _ => None,
    });
    rounds.collect()
}
