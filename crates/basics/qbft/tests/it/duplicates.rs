//! Tests that a duplicate message changes nothing.
//!
//! One duplicate is tested at every point of every run. The state stays the same, so the result extends to any number of duplicates. Two
//! outputs are repeated on purpose, and neither changes the state:
//!
//! - A message that broke a rule is reported every time it arrives.
//! - After the decision, a duplicate of an earlier ROUND_CHANGE gets the proof just as a new one would, because its sender has not decided.
//!   This happens once, and counts towards that peer's resend limit.

use std::collections::{BTreeMap, BTreeSet};

use qbft::{Fault, Input, Instance, Kind, Message, Output, PeerIndex, Time};

use crate::liars::Lie;
use crate::network::{Behaviour, Network, NetworkFaults, Random};

/// One peer of a recorded run, which is replayed.
struct Listener {
    instance: Instance,
    now: Time,
    has_decided: bool,
    received: Vec<Received>,
}

/// A message, and the outputs when it first arrived.
struct Received {
    message: Message,
    faults: Vec<Fault>,
    /// Whether the message has arrived since the decision, in which case its sender already has the response.
    after_decision: bool,
}

/// The repeated messages, to check that all cases occur: kinds before and after a decision, and rounds.
#[derive(Default)]
struct Seen {
    kinds: BTreeSet<(bool, Kind)>,
    rounds: BTreeSet<u64>,
    proofs: usize,
}

impl Listener {
    fn new(instance: Instance) -> Listener {
        Listener { instance, now: Time(0), has_decided: false, received: Vec::new() }
    }

    fn step(&mut self, now: Time, input: Input) {
        let after_decision = self.has_decided;
        let mut out = Vec::new();
        self.now = now;
        self.instance.step(now, input.clone(), &mut out);
        self.has_decided |= out.iter().any(|output| matches!(output, Output::Decide { .. }));
        if let Input::Receive(message) = input {
            self.received.push(Received { message, faults: faults(&out), after_decision });
        }
    }

    /// Receives one message twice more. The state must not change.
    fn repeat(&self, place: usize, state: &State, seen: &mut Seen) {
        let Received { message, faults: known, after_decision } = &self.received[place];
        let mut again = self.instance.clone();
        let may_respond_to = self.has_decided && !after_decision && message.kind == Kind::RoundChange;
        for is_first in [true, false] {
            let mut out = Vec::new();
            again.step(self.now, Input::Receive(message.clone()), &mut out);
            assert!(
                faults(&out).iter().all(|fault| known.contains(fault)),
                "new blame: {message:?}: {out:?}"
            );
            out.retain(|output| !matches!(output, Output::Fault(_)));
            if may_respond_to && is_first && !out.is_empty() {
                let [Output::Send(peer, draft)] = out.as_slice() else { panic!("one answer: {out:?}") };
                assert_eq!((*peer, draft.kind), (message.source, Kind::Decided));
                seen.proofs += 1;
            } else {
                assert!(out.is_empty(), "said because of a repetition of {message:?}: {out:?}");
            }
        }
        assert_eq!(again.deadline(), self.instance.deadline());
        let after = State::of(&again);
        assert_eq!(after.memory, state.memory, "changed by {message:?}");
        assert!(may_respond_to || after.responses == state.responses, "changed by {message:?}");
        seen.kinds.insert((self.has_decided, message.kind));
        seen.rounds.insert(message.round.number());
    }
}

fn faults(out: &[Output]) -> Vec<Fault> {
    let faults = out.iter().filter_map(|output| match output {
        Output::Fault(fault) => Some(*fault),
        _ => None,
    });
    faults.collect()
}

/// The state of an instance.
struct State {
    memory: String,
    /// The responses sent to each peer.
    responses: String,
}

impl State {
    fn of(instance: &Instance) -> State {
        let mut memory = format!("{instance:?}");
        let responses = memory.find("resends: Resends").expect("the last field");
        State { responses: memory.split_off(responses), memory }
    }
}

/// Replays a run. After every message each peer receives that one and an earlier one again.
fn repeat_all(mut network: Network, random: &mut Random, seen: &mut Seen) {
    network.record = Some(Vec::new());
    network.run_until_decided(20_000);
    network.run_until(network.now.0 / 1_000_000 + 3_000);
    let mut listeners: BTreeMap<PeerIndex, Listener> = BTreeMap::new();
    for (peer, now, input) in network.record.take().expect("just recorded") {
        let listener = listeners.entry(peer).or_insert_with(|| Listener::new(network.instance(peer)));
        let is_message = matches!(input, Input::Receive(_));
        listener.step(now, input);
        if is_message {
            let (state, last) = (State::of(&listener.instance), listener.received.len() - 1);
            listener.repeat(last, &state, seen);
            listener.repeat(random.below(last as u64 + 1) as usize, &state, seen);
        }
    }
    for listener in listeners.values() {
        let state = State::of(&listener.instance);
        (0..listener.received.len()).for_each(|place| listener.repeat(place, &state, seen));
    }
}

#[test]
fn repeated_messages_change_nothing() {
    let mut seen = Seen::default();
    for seed in 0..24 {
        let random = &mut Random::new(seed);
        let network_faults = NetworkFaults {
            stable_at_ms: 1_000 + random.below(4_000) as i64,
            loss_percent: 30,
            duplicate_percent: 0,
            delay_ms: 900,
            stable_delay_ms: 50,
        };
        let mut behaviours = [Behaviour::Honest; 4];
        behaviours[random.below(4) as usize] = match seed % 4 {
            0 => Behaviour::Liar(Lie::Everything),
            1 => Behaviour::Late { at_ms: 2_500 },
            2 => Behaviour::Observer,
            _ => Behaviour::Crashing { at_ms: 1_500 },
        };
        repeat_all(Network::new(seed, &behaviours, seed, network_faults), random, &mut seen);
    }
    let votes = [Kind::PrePrepare, Kind::Prepare, Kind::Commit, Kind::RoundChange];
    let undecided = votes.map(|kind| (false, kind));
    let decided = votes.iter().chain([&Kind::Decided]).map(|kind| (true, *kind));
    assert!(undecided.into_iter().chain(decided).all(|kind| seen.kinds.contains(&kind)), "{:?}", seen.kinds);
    assert!(seen.rounds.len() >= 4 && seen.proofs > 0, "{:?}, {} proofs", seen.rounds, seen.proofs);
}
