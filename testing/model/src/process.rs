//! One node as the paper and the wire protocol describe it: sets of messages, and predicates over them. The real core is
//! compared with it, and its messages with `rules.rs`.

use std::collections::BTreeMap;

use crate::Value;

/// Nodes of the cluster, honest or not.
const NODES: usize = 4;
const QUORUM: usize = 3;
const FAULTS: usize = 1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    pub vote: Vote,
    pub proof: Vec<Vote>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Vote {
    pub source: usize,
    /// Its round, from 1.
    pub round: u64,
    pub body: Body,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Body {
    PrePrepare(Value),
    Prepare(Value),
    Commit(Value),
    /// ROUND_CHANGE, with the round and value prepared last.
    RoundChange(Option<(u64, Value)>),
    Decided(Value),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    Input(Value),
    /// It has a value of its own to prepare in round 1.
    OwnView(Value),
    /// That node, which may be this one, would rather be in that round.
    Skip(usize, u64),
    Verdict(Value, bool),
    Receive(Message),
    Timeout,
}

#[derive(Clone, Debug)]
pub struct Process {
    me: usize,
    observer: bool,
    is_fast: bool,
    input: Option<Value>,
    own_view: Option<Value>,
    /// The highest round of each node's SKIPs, and of the ROUND_CHANGEs of the others.
    wishes: [u64; NODES],
    verdicts: BTreeMap<Value, bool>,
    round: u64,
    /// Whether a justified proposal doubled the timer of the round.
    doubled: bool,
    prepared: Option<(u64, Value)>,
    decided: Option<(u64, Value)>,
    /// The first vote of each source in each round, by kind.
    received: BTreeMap<(u8, usize, u64), Body>,
    /// A justified DECIDED.
    learned: Option<(u64, Value)>,
    /// The last round of its messages, by kind.
    last_sent: BTreeMap<u8, u64>,
}

impl Process {
    /// The node of that position, which leads round `me` + 1 and every fourth from there.
    pub fn new(me: usize, observer: bool, is_fast: bool) -> Process {
        Process {
            me,
            observer,
            is_fast,
            input: None,
            own_view: None,
            wishes: [1; NODES],
            verdicts: BTreeMap::new(),
            round: 1,
            doubled: false,
            prepared: None,
            decided: None,
            received: BTreeMap::new(),
            learned: None,
            last_sent: BTreeMap::new(),
        }
    }

    pub fn round(&self) -> u64 {
        self.round
    }

    /// The round of its last SKIP; 1 if it has sent none.
    pub fn wish(&self) -> u64 {
        self.wishes[self.me]
    }

    /// What it prepared last, and in which round.
    pub fn prepared(&self) -> Option<(u64, Value)> {
        self.prepared
    }

    /// What it decided, by COMMITs of which round.
    pub fn decided(&self) -> Option<(u64, Value)> {
        self.decided
    }

    /// Handles `event` and returns the messages that the rules demand. They count for this node when they arrive.
    pub fn step(&mut self, event: &Event) -> Vec<Vote> {
        let mut sent = Vec::new();
        match event {
            Event::Input(value) => self.input = Some(*value),
            Event::OwnView(value) => self.own_view = Some(*value),
            Event::Skip(source, round) => self.note_wish(*source, *round),
            Event::Verdict(value, good) => _ = self.verdicts.insert(*value, *good),
            Event::Receive(message) => self.receive(message),
            Event::Timeout => self.time_out(&mut sent),
        }
        self.settle(&mut sent);
        sent
    }

    fn receive(&mut self, message: &Message) {
        if self.decided.is_some() || !is_justified(message) {
            return;
        }
        let Vote { source, round, body } = message.vote;
        match body {
            Body::Decided(value) => _ = self.learned.get_or_insert((round, value)),
            Body::RoundChange(_) => message.proof.iter().for_each(|vote| self.note(*vote)),
            Body::PrePrepare(_) | Body::Prepare(_) | Body::Commit(_) => {}
        }
        if matches!(body, Body::RoundChange(_)) && source != self.me {
            self.note_wish(source, round);
        }
        self.note(message.vote);
        if self.learned.is_none() {
            self.learned = self.commits(round);
        }
    }

    /// Of several votes of one source, kind and round the first counts.
    fn note(&mut self, vote: Vote) {
        self.received.entry((kind(vote.body), vote.source, vote.round)).or_insert(vote.body);
    }

    /// Only a voter has wishes of its own, and only those for later rounds matter.
    fn note_wish(&mut self, source: usize, round: u64) {
        if !self.observer && self.decided.is_none() && round > self.round {
            self.wishes[source] = round.max(self.wishes[source]);
        }
    }

    fn settle(&mut self, sent: &mut Vec<Vote>) {
        while self.decided.is_none() && self.apply_a_rule(sent) {}
    }

    /// Algorithms 2 and 3, in their order, and the two rules of the fast protocol.
    fn apply_a_rule(&mut self, sent: &mut Vec<Vote>) -> bool {
        if let Some(decision) = self.learned {
            self.decided = Some(decision);
            return true;
        }
        !self.observer
            && (self.accept(sent)
                || self.accept_own(sent)
                || self.prepare(sent)
                || self.follow(sent)
                || self.skip(sent)
                || self.lead(sent))
    }

    /// Upon a justified proposal of this round or a later one.
    fn accept(&mut self, sent: &mut Vec<Vote>) -> bool {
        let latest = self
            .received_of(0)
            .filter(|(_, round, _)| *round >= self.round)
            .max_by_key(|(_, round, _)| *round);
        let Some((_, round, Body::PrePrepare(value))) = latest else {
            return false;
        };
        if round > self.round {
            self.enter(round);
            return true;
        }
        // The proposal that took us to its round was considered by that.
        if !self.doubled && !self.came_by_proposal() {
            self.doubled = true;
            return true;
        }
        self.verdicts.get(&value) == Some(&true) && self.send(Body::Prepare(value), sent)
    }

    /// Upon a good value of our own in round 1.
    fn accept_own(&mut self, sent: &mut Vec<Vote>) -> bool {
        let good = self.own_view.filter(|value| self.round == 1 && self.verdicts.get(value) == Some(&true));
        good.is_some_and(|value| self.send(Body::Prepare(value), sent))
    }

    /// Upon a quorum of PREPAREs of this round and one value.
    fn prepare(&mut self, sent: &mut Vec<Vote>) -> bool {
        let Some(value) = self.quorum(1, self.round) else {
            return false;
        };
        if self.prepared.is_some_and(|(round, _)| round == self.round) {
            return false;
        }
        self.prepared = Some((self.round, value));
        self.send(Body::Commit(value), sent)
    }

    /// Upon f + 1 nodes in later rounds: to the smallest of their highest.
    fn follow(&mut self, sent: &mut Vec<Vote>) -> bool {
        let mut highest = BTreeMap::new();
        for (source, round, _) in self.received_of(3).filter(|(_, round, _)| *round > self.round) {
            let latest: &mut u64 = highest.entry(source).or_default();
            *latest = round.max(*latest);
        }
        let Some(smallest) = highest.values().min().filter(|_| highest.len() > FAULTS) else {
            return false;
        };
        let round = *smallest;
        self.enter(round);
        self.send(Body::RoundChange(self.prepared), sent);
        true
    }

    /// Upon f + 1 wishes for a later round or beyond: wish that round too. Upon a quorum: enter it.
    fn skip(&mut self, sent: &mut Vec<Vote>) -> bool {
        let highest_of = |mut wishes: [u64; NODES], nodes: usize| {
            wishes.sort_unstable();
            wishes[NODES - nodes]
        };
        self.note_wish(self.me, highest_of(self.wishes, FAULTS + 1));
        let round = highest_of(self.wishes, QUORUM);
        if round <= self.round {
            return false;
        }
        self.enter(round);
        self.send(Body::RoundChange(self.prepared), sent);
        true
    }

    /// When we lead: our own value in round 1 and when nothing is prepared, else the highest prepared one.
    fn lead(&mut self, sent: &mut Vec<Vote>) -> bool {
        if leader(self.round) != self.me {
            return false;
        }
        let changes: Vec<Option<(u64, Value)>> = self
            .received_of(3)
            .filter(|(_, round, _)| *round == self.round)
            .filter_map(
                |(_, _, body)| if let Body::RoundChange(prepared) = body { Some(prepared) } else { None },
            )
            .collect();
        if self.round > 1 && changes.len() < QUORUM {
            return false;
        }
        let bound = changes.into_iter().flatten().max().map(|(_, value)| value);
        bound.or(self.input).is_some_and(|value| self.send(Body::PrePrepare(value), sent))
    }

    /// Rounds end as on the wire: after as many seconds as their number, or twice that; at once when that is over.
    fn time_out(&mut self, sent: &mut Vec<Vote>) {
        if self.observer || self.decided.is_some() {
            return;
        }
        let now = self.end();
        while self.decided.is_none() && self.end() <= now {
            self.enter(self.round + 1);
            self.send(Body::RoundChange(self.prepared), sent);
            self.settle(sent);
        }
    }

    /// In the fast protocol a doubled round after the first leaves a second to the next leader if its own would lead again.
    fn end(&self) -> u64 {
        let leads_again = self.round > 1 && leader(2 * self.round + 1) == leader(self.round);
        if self.doubled { 2 * self.round - u64::from(self.is_fast && leads_again) } else { self.round }
    }

    fn enter(&mut self, round: u64) {
        self.round = round;
        self.doubled = false;
    }

    /// Whether the proposal of this round brought us here, so that we sent no ROUND_CHANGE for it.
    fn came_by_proposal(&self) -> bool {
        self.round > 1 && self.last_sent.get(&3).is_none_or(|round| *round < self.round)
    }

    /// Once in a round and kind, and never in an earlier one.
    fn send(&mut self, body: Body, sent: &mut Vec<Vote>) -> bool {
        let last = self.last_sent.entry(kind(body)).or_default();
        let may = *last < self.round;
        if may {
            *last = self.round;
            sent.push(Vote { source: self.me, round: self.round, body });
        }
        may
    }

    fn received_of(&self, wanted: u8) -> impl Iterator<Item = (usize, u64, Body)> {
        self.received
            .iter()
            .filter(move |((kind, _, _), _)| *kind == wanted)
            .map(|((_, source, round), body)| (*source, *round, *body))
    }

    fn commits(&self, round: u64) -> Option<(u64, Value)> {
        self.quorum(2, round).map(|value| (round, value))
    }

    fn quorum(&self, kind: u8, round: u64) -> Option<Value> {
        Value::ALL.into_iter().find(|value| {
            let same = |body| matches!(body, Body::Prepare(v) | Body::Commit(v) if v == *value);
            self.received_of(kind).filter(|(_, r, body)| *r == round && same(*body)).count() >= QUORUM
        })
    }
}

fn leader(round: u64) -> usize {
    ((round - 1) % NODES as u64) as usize
}

fn kind(body: Body) -> u8 {
    match body {
        Body::PrePrepare(_) => 0,
        Body::Prepare(_) => 1,
        Body::Commit(_) => 2,
        Body::RoundChange(_) => 3,
        Body::Decided(_) => 4,
    }
}

/// Algorithm 4.
fn is_justified(message: &Message) -> bool {
    let Message { vote: Vote { source, round, body }, proof } = message;
    match *body {
        Body::Prepare(_) | Body::Commit(_) => true,
        Body::PrePrepare(value) => {
            *source == leader(*round) && (*round == 1 || may_propose(*round, value, proof))
        }
        Body::RoundChange(prepared) => is_fit(*round, prepared) && is_proven(prepared, proof),
        Body::Decided(value) => is_quorum(proof, *round, Body::Commit(value)),
    }
}

fn is_fit(round: u64, prepared: Option<(u64, Value)>) -> bool {
    round > 1 && prepared.is_none_or(|(earlier, _)| (1..round).contains(&earlier))
}

fn is_proven(prepared: Option<(u64, Value)>, proof: &[Vote]) -> bool {
    match prepared {
        None => proof.is_empty(),
        Some((round, value)) => is_quorum(proof, round, Body::Prepare(value)),
    }
}

fn may_propose(round: u64, value: Value, proof: &[Vote]) -> bool {
    let (changes, prepares): (Vec<Vote>, Vec<Vote>) = proof.iter().partition(|vote| kind(vote.body) == 3);
    let reports: Vec<Option<(u64, Value)>> = changes
        .iter()
        .filter_map(|vote| if let Body::RoundChange(prepared) = vote.body { Some(prepared) } else { None })
        .collect();
    let changed = are_distinct(&changes)
        && changes.iter().all(|vote| vote.round == round)
        && reports.iter().all(|prepared| is_fit(round, *prepared));
    let highest = reports.iter().copied().max().flatten();
    changed
        && match prepares.first() {
            None => highest.is_none(),
            Some(first) => {
                let proven = (first.round, value);
                is_quorum(&prepares, first.round, Body::Prepare(value))
                    && reports.contains(&Some(proven))
                    && highest.is_some_and(|(round, _)| round <= first.round)
            }
        }
}

fn is_quorum(votes: &[Vote], round: u64, body: Body) -> bool {
    are_distinct(votes) && votes.iter().all(|vote| (vote.round, vote.body) == (round, body))
}

fn are_distinct(votes: &[Vote]) -> bool {
    let mut sources: Vec<usize> = votes.iter().map(|vote| vote.source).collect();
    sources.sort_unstable();
    sources.dedup();
    sources.len() == votes.len() && votes.len() >= QUORUM
}
