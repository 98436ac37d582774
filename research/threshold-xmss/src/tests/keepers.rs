//! Keepers whose writes succeed at once, on a network that delivers in order.

use std::collections::{BTreeMap, VecDeque};

use super::fixture::{Fixture, VALIDATOR};
use crate::{Age, Envelope, Hasher, Input, Keeper, Leaf, Ledger, Opened, OperatorSet, Output, Secrets};

pub(super) fn new_keeper(secrets: &Secrets, hasher: &Hasher) -> Keeper {
    Keeper::new(secrets.clone(), Ledger::new(secrets.generation(), hasher, VALIDATOR))
        .expect("the same generation")
}

/// The outputs of one input and of the writes that it causes.
pub(super) fn step(keeper: &mut Keeper, input: Input) -> Vec<Output> {
    let mut out = Vec::new();
    keeper.step(Age::default(), input, &mut out);
    for output in out.clone() {
        if let Output::Write { sequence, .. } = output {
            keeper.step(Age::default(), Input::Written(sequence), &mut out);
        }
    }
    out
}

/// The envelopes among the outputs.
pub(super) fn sent(outputs: impl IntoIterator<Item = Output>) -> Vec<Envelope> {
    let mut envelopes = Vec::new();
    for output in outputs {
        if let Output::Send(envelope) = output {
            envelopes.push(envelope);
        }
    }
    envelopes
}

/// An authentic envelope with another content, as only its sender can make it.
pub(super) fn reseal(fixture: &Fixture, envelope: &Envelope, change: impl FnOnce(&mut Vec<u8>)) -> Envelope {
    let mut content = fixture.content(envelope);
    change(&mut content);
    let channels = fixture.sealing_keys(envelope);
    Envelope::seal(channels, &fixture.hasher, envelope.recipient, envelope.subject.clone(), &content)
}

pub(super) struct Keepers {
    pub(super) fixture: Fixture,
    pub(super) keepers: Vec<Keeper>,
    pub(super) dead: OperatorSet,
    /// These operators change every term that they send, all in the same way.
    pub(super) liars: OperatorSet,
    /// Each output so far, with its operator.
    pub(super) outputs: Vec<(usize, Output)>,
    /// The envelopes under way, each with the message delays that have passed when it arrives.
    queue: VecDeque<(usize, Envelope)>,
    /// The message delays before the latest opening.
    pub(super) delays: usize,
}

impl Keepers {
    pub(super) fn new(fixture: &Fixture) -> Keepers {
        Keepers {
            fixture: fixture.clone(),
            keepers: fixture.secrets.iter().map(|secrets| new_keeper(secrets, &fixture.hasher)).collect(),
            dead: OperatorSet::default(),
            liars: OperatorSet::default(),
            outputs: Vec::new(),
            queue: VecDeque::new(),
            delays: 0,
        }
    }

    /// Gives one keeper an input, and delivers nothing yet.
    pub(super) fn give(&mut self, operator: usize, input: Input) {
        self.give_after(0, operator, input);
    }

    pub(super) fn deliver_all(&mut self) {
        while let Some((delays, envelope)) = self.queue.pop_front() {
            self.give_after(delays, envelope.recipient, Input::Receive(envelope));
        }
    }

    /// Gives all keepers the input, and delivers all envelopes.
    pub(super) fn run(&mut self, input: &Input) {
        for operator in 0..self.keepers.len() {
            self.give(operator, input.clone());
        }
        self.deliver_all();
    }

    /// All envelopes so far.
    pub(super) fn traffic(&self) -> Vec<Envelope> {
        sent(self.outputs.iter().map(|(_, output)| output.clone()))
    }

    /// What each operator has opened of this leaf.
    pub(super) fn opened(&self, leaf: Leaf) -> BTreeMap<usize, Opened> {
        let mut all = BTreeMap::new();
        for (operator, output) in &self.outputs {
            if let Output::Opened(opened) = output
                && opened.leaf == leaf
            {
                all.insert(*operator, opened.clone());
            }
        }
        all
    }

    fn give_after(&mut self, delays: usize, operator: usize, input: Input) {
        if self.dead.contains(operator) {
            return;
        }
        for output in step(&mut self.keepers[operator], input) {
            match &output {
                Output::Send(envelope) if self.liars.contains(operator) => {
                    let lie =
                        reseal(&self.fixture, envelope, |terms| terms.iter_mut().for_each(|byte| *byte ^= 1));
                    self.queue.push_back((delays + 1, lie));
                }
                Output::Send(envelope) => self.queue.push_back((delays + 1, envelope.clone())),
                Output::Opened(_) => self.delays = delays,
                _ => {}
            }
            self.outputs.push((operator, output));
        }
    }
}
