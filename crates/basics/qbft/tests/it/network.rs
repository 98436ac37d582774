//! A cluster in one process. A seed determines every delay, loss and lie, so each run can be repeated.
//!
//! There are no signatures. Instead the network keeps the messages of honest peers, and refuses forged ones.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use qbft::{
    Config, Draft, Extra, Hash, Input, Instance, Kind, Message, Output, PeerIndex, Role, Round, Time, Timer,
    faults,
};

use crate::liars::{Liar, Lie};
use crate::script::sign;

/// A small generator of xorshift64* numbers.
#[derive(Clone, Debug)]
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u64) -> Random {
        Random(seed | 1 << 63)
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_f491_4f6c_dd1d)
    }

    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        (self.next() >> 16) % bound
    }

    pub(crate) fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }
}

/// The faults of the network until it becomes stable, and its delay afterwards.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NetworkFaults {
    pub(crate) stable_at_ms: i64,
    pub(crate) loss_percent: u64,
    pub(crate) duplicate_percent: u64,
    pub(crate) delay_ms: u64,
    pub(crate) stable_delay_ms: u64,
}

impl NetworkFaults {
    pub(crate) const FAIR: NetworkFaults = NetworkFaults {
        stable_at_ms: 0,
        loss_percent: 0,
        duplicate_percent: 0,
        delay_ms: 0,
        stable_delay_ms: 20,
    };
}

/// Who uses the rules of the fast protocol, and how the peers' values differ.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    /// The peers below this position prepare their own values and shorten repeated turns. Only they send and get SKIPs.
    pub(crate) fast_peers: u8,
    /// How long fast peers wait before requesting a skip, once the network is stable. Before that, they wait 0.5 to 1.5 times as long.
    pub(crate) timeout_ms: Option<u64>,
    /// How many different values the peers have.
    pub(crate) views: u8,
}

impl Rules {
    pub(crate) const OLD: Rules = Rules { fast_peers: 0, timeout_ms: None, views: u8::MAX };

    fn is_fast(self, peer: PeerIndex) -> bool {
        peer.0 < self.fast_peers
    }
}

/// The behaviour of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Behaviour {
    Honest,
    /// Honest, but has no value of its own before the network is stable.
    Empty,
    /// Honest until it stops at that time.
    Crashing {
        at_ms: i64,
    },
    /// Honest, but begins late.
    Late {
        at_ms: i64,
    },
    /// Has forgotten its votes, and is an observer.
    Observer,
    Liar(Lie),
}

enum Body {
    Honest(Box<Instance>),
    Liar(Box<Liar>),
    Gone,
}

enum Event {
    Input(Input),
    Crash,
}

/// Whether honest peers refuse the value. Liars propose such values, too.
pub(crate) fn is_poison(value: Hash) -> bool {
    value.0[0] == 0xff
}

/// A peer's own value.
pub(crate) fn value_of(peer: u8) -> Hash {
    Hash([1 + peer; 32])
}

pub(crate) struct Network {
    pub(crate) config: Config,
    pub(crate) now: Time,
    pub(crate) decisions: BTreeMap<PeerIndex, Decision>,
    /// Rounds that honest peers entered and that were not over at once.
    pub(crate) rounds: BTreeMap<PeerIndex, Round>,
    /// The highest round an honest peer had entered when the network became stable.
    pub(crate) round_when_stable: u64,
    /// All inputs of honest peers, to replay them.
    pub(crate) record: Option<Vec<(PeerIndex, Time, Input)>>,
    network_faults: NetworkFaults,
    rules: Rules,
    behaviours: Vec<Behaviour>,
    bodies: Vec<Body>,
    events: std::collections::BinaryHeap<Reverse<Scheduled>>,
    scheduled: u64,
    random: Random,
    /// The messages of honest peers, and the first of each kind and round.
    spoken: BTreeSet<Words>,
    first_words: BTreeMap<(PeerIndex, Kind, Round), Words>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Decision {
    pub(crate) value: Hash,
    pub(crate) round: Round,
    pub(crate) at: Time,
}

type Words = (PeerIndex, Kind, Round, Option<Hash>, u64, Option<Hash>);

struct Scheduled {
    at: Time,
    order: u64,
    to: PeerIndex,
    event: Event,
}

impl Network {
    pub(crate) fn new(
        seed: u64,
        behaviours: &[Behaviour],
        leader_offset: u64,
        network_faults: NetworkFaults,
    ) -> Network {
        Network::with_rules(seed, behaviours, leader_offset, network_faults, Rules::OLD)
    }

    pub(crate) fn with_rules(
        seed: u64,
        behaviours: &[Behaviour],
        leader_offset: u64,
        network_faults: NetworkFaults,
        rules: Rules,
    ) -> Network {
        let timer = Timer { anchor: Time(0), round_ms: Timer::CHARON_ROUND_MS, extra: Extra::None };
        let config = Config {
            peers: behaviours.len(),
            leaders: qbft::LeaderOrder::Rotating { offset: leader_offset },
            timer,
            role: Role::Voter,
            shortens_repeated_turns: false,
        };
        let mut network = Network {
            config,
            now: Time(0),
            decisions: BTreeMap::new(),
            rounds: BTreeMap::new(),
            round_when_stable: 0,
            record: None,
            network_faults,
            rules,
            behaviours: behaviours.to_vec(),
            bodies: Vec::new(),
            events: std::collections::BinaryHeap::new(),
            scheduled: 0,
            random: Random::new(seed),
            spoken: BTreeSet::new(),
            first_words: BTreeMap::new(),
        };
        network.admit();
        network
    }

    pub(crate) fn peers(&self) -> impl Iterator<Item = PeerIndex> + use<> {
        (0..self.config.peers as u8).map(PeerIndex)
    }

    /// The peers that must decide: neither liars nor crashed.
    pub(crate) fn survivors(&self) -> Vec<PeerIndex> {
        let survives = |peer: &PeerIndex| {
            !matches!(self.behaviour(*peer), Behaviour::Liar(_) | Behaviour::Crashing { .. })
        };
        self.peers().filter(survives).collect()
    }

    /// Runs until every survivor has decided or the time is over; true in the first case.
    pub(crate) fn run_until_decided(&mut self, limit_ms: i64) -> bool {
        let survivors = self.survivors();
        while !survivors.iter().all(|peer| self.decisions.contains_key(peer)) {
            if self.now >= Time(0).plus_ms(limit_ms) || !self.advance() {
                return false;
            }
        }
        true
    }

    /// Runs until that time, whether peers have decided or not.
    pub(crate) fn run_until(&mut self, limit_ms: i64) {
        while self.now < Time(0).plus_ms(limit_ms) && self.advance() {}
    }

    /// A new instance of that peer.
    pub(crate) fn instance(&self, peer: PeerIndex) -> Instance {
        let is_observer = self.behaviour(peer) == Behaviour::Observer;
        let role = if is_observer { Role::Observer } else { Role::Voter };
        Instance::new(Config { role, shortens_repeated_turns: self.rules.is_fast(peer), ..self.config }, peer)
    }

    fn behaviour(&self, peer: PeerIndex) -> Behaviour {
        self.behaviours[usize::from(peer.0)]
    }

    fn admit(&mut self) {
        for peer in self.peers() {
            let behaviour = self.behaviour(peer);
            let instance = self.instance(peer);
            self.bodies.push(match behaviour {
                Behaviour::Liar(lie) => Body::Liar(Box::new(Liar::new(lie, instance, peer, self.config))),
                _ => Body::Honest(Box::new(instance)),
            });
            if let Behaviour::Crashing { at_ms } = behaviour {
                self.schedule(Time(0).plus_ms(at_ms), peer, Event::Crash);
            }
            let (start_ms, value_ms) = match behaviour {
                Behaviour::Late { at_ms } => (at_ms, at_ms),
                Behaviour::Empty => (0, self.network_faults.stable_at_ms),
                _ => (0, 0),
            };
            self.schedule(Time(0).plus_ms(start_ms), peer, Event::Input(Input::Start));
            let value = value_of(peer.0 % self.rules.views);
            self.schedule(Time(0).plus_ms(value_ms), peer, Event::Input(Input::Propose(value)));
            if self.rules.is_fast(peer) {
                for input in [Input::PrepareOwn(value), Input::Verdict { value, accept: true }] {
                    self.schedule(Time(0).plus_ms(value_ms), peer, Event::Input(input));
                }
            }
        }
        // When the network heals, connections come back.
        let has_storm = self.network_faults.stable_at_ms > 0;
        for peer in self.peers() {
            for other in self.peers() {
                if has_storm && peer != other && self.random.chance(50) {
                    self.schedule(self.stable_at(), peer, Event::Input(Input::Connected(other)));
                }
            }
        }
    }

    fn stable_at(&self) -> Time {
        Time(0).plus_ms(self.network_faults.stable_at_ms)
    }

    /// Handles the next event or deadline. False if there is none.
    fn advance(&mut self) -> bool {
        let deadline = self.peers().filter_map(|peer| Some((self.deadline(peer)?, peer))).min();
        let event_at = self.events.peek().map(|Reverse(next)| next.at);
        match (event_at, deadline) {
            (None, None) => return false,
            (Some(at), deadline) if deadline.is_none_or(|(deadline, _)| at <= deadline) => {
                let Some(Reverse(next)) = self.events.pop() else { return false };
                self.pass_to(at);
                self.happen(next.to, next.event);
            }
            (_, Some((deadline, peer))) => {
                self.pass_to(deadline);
                self.happen(peer, Event::Input(Input::Tick));
            }
            (Some(_), None) => return false,
        }
        true
    }

    fn pass_to(&mut self, moment: Time) {
        if self.now < self.stable_at() && moment >= self.stable_at() {
            self.round_when_stable = self.rounds.values().map(|round| round.number()).max().unwrap_or(1);
        }
        self.now = self.now.max(moment);
    }

    fn deadline(&self, peer: PeerIndex) -> Option<Time> {
        match &self.bodies[usize::from(peer.0)] {
            Body::Honest(instance) => instance.deadline(),
            Body::Liar(liar) => liar.deadline(),
            Body::Gone => None,
        }
    }

    fn happen(&mut self, peer: PeerIndex, event: Event) {
        let now = self.now;
        let body = &mut self.bodies[usize::from(peer.0)];
        match (body, event) {
            (body, Event::Crash) => *body = Body::Gone,
            (Body::Gone, _) => {}
            (Body::Honest(instance), Event::Input(input)) => {
                if let Some(record) = &mut self.record {
                    record.push((peer, now, input.clone()));
                }
                let repeated = if let Input::Connected(to) = input {
                    instance.wish().map(|round| (to, round))
                } else {
                    None
                };
                let mut out = Vec::new();
                instance.step(now, input, &mut out);
                out.into_iter().for_each(|output| self.carry_out(peer, output));
                repeated.into_iter().for_each(|(to, round)| self.post_skip(peer, to, round));
            }
            (Body::Liar(liar), Event::Input(input)) => {
                let lies = liar.step(now, input, &mut self.random);
                let skips = if self.rules.fast_peers > 0 { liar.skips(&mut self.random) } else { Vec::new() };
                lies.into_iter().for_each(|(to, message)| self.post(to, message));
                skips.into_iter().for_each(|(to, round)| self.post_skip(peer, to, round));
            }
        }
    }

    fn carry_out(&mut self, peer: PeerIndex, output: Output) {
        match output {
            Output::Broadcast(draft) => {
                let message = self.sign_for(peer, draft);
                self.happen(peer, Event::Input(Input::Receive(message.clone())));
                self.peers().filter(|to| *to != peer).for_each(|to| self.post(to, message.clone()));
            }
            Output::Send(to, draft) => {
                let message = self.sign_for(peer, draft);
                self.post(to, message);
            }
            Output::Skip(round) => {
                assert!(self.rules.is_fast(peer), "ROUND_CHANGEs alone cause no SKIP");
                self.peers().filter(|to| *to != peer).for_each(|to| self.post_skip(peer, to, round));
            }
            Output::Check { value, .. } => {
                let verdict = Input::Verdict { value, accept: !is_poison(value) };
                let delay_ms = self.random.below(if self.now < self.stable_at() { 900 } else { 20 });
                self.schedule(self.now.plus_ms(delay_ms as i64), peer, Event::Input(verdict));
            }
            Output::Decide { value, round, .. } => self.decide(peer, value, round),
            Output::RoundStarted { round, .. } => {
                let before = self.rounds.insert(peer, round);
                assert!(before.is_none_or(|before| before < round), "rounds only grow");
                self.plan_skip(peer, round);
            }
            Output::Fault(fault) => {
                assert!(
                    matches!(self.behaviour(fault.peer), Behaviour::Liar(_)) || self.has_relaying_liar(),
                    "an honest peer was blamed: {fault:?}"
                );
            }
            Output::RoundTimedOut { .. } => {}
        }
    }

    /// Schedules the peer's skip timeout for this round. Until the network is stable, the peer may skip the next leader's round too.
    fn plan_skip(&mut self, peer: PeerIndex, round: Round) {
        let Some(mut timeout_ms) = self.rules.timeout_ms.filter(|_| self.rules.is_fast(peer)) else {
            return;
        };
        let mut round = round.next();
        if self.now < self.stable_at() {
            timeout_ms = timeout_ms / 2 + self.random.below(timeout_ms);
            round = if self.random.chance(20) { round.next() } else { round };
        }
        self.schedule(
            self.now.plus_ms(timeout_ms as i64),
            peer,
            Event::Input(Input::Skip { from: peer, round }),
        );
    }

    fn liars(&self) -> usize {
        self.behaviours.iter().filter(|behaviour| matches!(behaviour, Behaviour::Liar(_))).count()
    }

    /// Whether a liar forwards messages with other justifications. Then honest peers can be blamed.
    fn has_relaying_liar(&self) -> bool {
        self.behaviours.contains(&Behaviour::Liar(Lie::Replay))
            || self.behaviours.contains(&Behaviour::Liar(Lie::Everything))
    }

    fn decide(&mut self, peer: PeerIndex, value: Hash, round: Round) {
        assert!(
            !is_poison(value) || self.liars() > faults(self.config.peers),
            "no honest peer accepted {value:?}"
        );
        let decision = Decision { value, round, at: self.now };
        assert!(self.decisions.insert(peer, decision).is_none(), "{peer} decided twice");
        let values: BTreeSet<Hash> = self.decisions.values().map(|decision| decision.value).collect();
        assert_eq!(values.len(), 1, "agreement: {:?}", self.decisions);
    }

    /// Signs for an honest peer, which sends one message of a kind in a round.
    fn sign_for(&mut self, peer: PeerIndex, draft: Draft) -> Message {
        let message = sign(draft, peer.0);
        let first = self.first_words.entry((peer, message.kind, message.round)).or_insert(words(&message));
        assert!(
            message.kind == Kind::Decided || *first == words(&message),
            "{peer} contradicts itself: {message:?}"
        );
        self.spoken.insert(words(&message));
        message
    }

    fn post(&mut self, to: PeerIndex, message: Message) {
        for entry in std::iter::once(&message).chain(&message.justification) {
            let is_genuine = matches!(self.behaviour(entry.source), Behaviour::Liar(_))
                || self.spoken.contains(&words(entry));
            assert!(is_genuine, "a forged signature: {entry:?}");
        }
        self.transmit(to, &Input::Receive(message));
    }

    fn post_skip(&mut self, from: PeerIndex, to: PeerIndex, round: Round) {
        if self.rules.is_fast(to) {
            self.transmit(to, &Input::Skip { from, round });
        }
    }

    fn transmit(&mut self, to: PeerIndex, input: &Input) {
        let stable = self.now >= self.stable_at();
        if !stable && self.random.chance(self.network_faults.loss_percent) {
            return;
        }
        let copies = 1 + u64::from(!stable && self.random.chance(self.network_faults.duplicate_percent));
        for _ in 0..copies {
            let delay_ms = self.random.below(
                1 + if stable { self.network_faults.stable_delay_ms } else { self.network_faults.delay_ms },
            );
            self.schedule(self.now.plus_ms(delay_ms as i64), to, Event::Input(input.clone()));
        }
    }

    fn schedule(&mut self, at: Time, to: PeerIndex, event: Event) {
        self.scheduled += 1;
        self.events.push(Reverse(Scheduled { at, order: self.scheduled, to, event }));
    }
}

/// The most peers that may be faulty among `peers`, chosen by `random`.
pub(crate) fn some_faulty(peers: usize, random: &mut Random) -> BTreeSet<u8> {
    (0..faults(peers)).map(|_| random.below(peers as u64) as u8).collect()
}

fn words(message: &Message) -> Words {
    let Message { source, kind, round, value, prepared_round, prepared_value, .. } = *message;
    (source, kind, round, value, prepared_round, prepared_value)
}

impl PartialEq for Scheduled {
    fn eq(&self, other: &Scheduled) -> bool {
        self.order == other.order
    }
}

impl Eq for Scheduled {}

impl PartialOrd for Scheduled {
    fn partial_cmp(&self, other: &Scheduled) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Scheduled {
    fn cmp(&self, other: &Scheduled) -> std::cmp::Ordering {
        (self.at, self.order).cmp(&(other.at, other.order))
    }
}
