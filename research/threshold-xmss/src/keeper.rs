//! One operator's part in the signatures of one key in one generation, as a state machine.

mod reports;
mod session;
mod step;

use std::collections::{BTreeMap, VecDeque};

use self::session::{Phase, Received, Session};
pub use self::step::{Input, Output};
use crate::channel::{Envelope, Subject};
use crate::error::Error;
use crate::ledger::{Age, Ledger, Rejection};
use crate::root::TreeRoot;
use crate::scheme::Leaf;
use crate::secrets::Secrets;
use crate::tree::Tree;

/// The most signatures that a keeper follows. It forgets the oldest, which a repeated request brings back.
const MAX_SESSIONS: usize = 64;
/// The most messages of one peer that wait for the keeper's own request. It forgets the oldest.
const MAX_EARLY_MESSAGES: usize = 2 * MAX_SESSIONS;

/// Binds leaves, votes, and releases masks. A keeper needs no stored leaves, so its memory does not depend on the stock.
pub struct Keeper {
    secrets: Secrets,
    ledger: Ledger,
    requested_write: u64,
    durable_write: u64,
    sessions: VecDeque<Session>,
    /// For each peer, its messages that belong to no session. Keeping them spares a slow keeper a third message delay.
    early: BTreeMap<usize, VecDeque<Received>>,
    /// The sequence number of the write that holds the retirement, or 0 if the keeper has not retired since its start.
    retirement_write: u64,
    /// The reports that wait for that write.
    unsent_reports: Vec<Envelope>,
}

impl Keeper {
    /// A keeper that starts with the last ledger that was durably written, or with a new one.
    ///
    /// # Errors
    /// The ledger belongs to another generation than the secrets, or its table has only one layer.
    pub fn new(secrets: Secrets, ledger: Ledger) -> Result<Keeper, Error> {
        if ledger.generation != *secrets.generation() {
            return Err(Error::WrongGeneration);
        }
        if ledger.hasher.scheme().layers == 1 {
            return Err(Error::OneLayer);
        }
        Ok(Keeper {
            secrets,
            ledger,
            requested_write: 0,
            durable_write: 0,
            sessions: VecDeque::new(),
            early: BTreeMap::new(),
            retirement_write: 0,
            unsent_reports: Vec::new(),
        })
    }

    /// Handles one input. The input that completes a quorum of votes takes as long as one [`crate::search`].
    pub fn step(&mut self, age: Age, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Sign { index, message } => self.request(age, Leaf::bottom(index), message, out),
            Input::Certify(root) => self.certify(age, &root, out),
            Input::Receive(envelope) if envelope.subject == Subject::Report => {
                if let Err(error) = self.receive_report(age, &envelope, out) {
                    out.push(Output::Ignored(error));
                }
            }
            Input::Receive(envelope) => self.receive(&envelope, out),
            Input::Written(sequence) => self.written(sequence, out),
            Input::Retire(keys) => {
                if let Err(error) = self.retire(&keys, out) {
                    out.push(Output::Ignored(error));
                }
            }
        }
    }

    fn certify(&mut self, age: Age, root: &TreeRoot, out: &mut Vec<Output>) {
        match root.tree {
            Tree::Bottom(number) if root.hasher == self.ledger.hasher => {
                self.request(age, Leaf::top(number.into()), root.bytes().to_vec(), out);
            }
            _ => out.push(Output::Refused(Rejection::Malformed)),
        }
    }

    fn request(&mut self, age: Age, leaf: Leaf, message: Vec<u8>, out: &mut Vec<Output>) {
        if let Err(rejection) = self.ledger.bind(leaf, &message, age) {
            out.push(Output::Refused(rejection));
            return;
        }
        // The ledger has accepted the message, so a session of this leaf is about the same message.
        if let Some(session) = self.sessions.iter().find(|session| session.leaf == leaf) {
            session.repeat(out);
            return;
        }
        let binding_write = self.write(out);
        let mut session = Session::new(&self.secrets, &self.ledger.hasher, leaf, message, binding_write);
        for waiting in self.early.values_mut() {
            for received in waiting.iter() {
                if session.is_about(received) {
                    session.add(received);
                }
            }
            waiting.retain(|received| !session.is_about(received));
        }
        if self.sessions.len() == MAX_SESSIONS {
            self.sessions.pop_front();
        }
        self.sessions.push_back(session);
    }

    /// Asks for a write of the ledger, and returns the write's sequence number.
    fn write(&mut self, out: &mut Vec<Output>) -> u64 {
        self.requested_write += 1;
        out.push(Output::Write { sequence: self.requested_write, ledger: self.ledger.clone() });
        self.requested_write
    }

    fn written(&mut self, sequence: u64, out: &mut Vec<Output>) {
        if sequence <= self.durable_write || sequence > self.requested_write {
            return;
        }
        self.durable_write = sequence;
        self.send_reports(out);
        for session in &mut self.sessions {
            session.advance(&self.secrets, &self.ledger.hasher, self.durable_write, out);
        }
    }

    fn receive(&mut self, envelope: &Envelope, out: &mut Vec<Output>) {
        let received = match self.open(envelope) {
            Ok(received) => received,
            Err(error) => {
                out.push(Output::Ignored(error));
                return;
            }
        };
        if let Some(session) = self.sessions.iter_mut().find(|session| session.is_about(&received)) {
            session.add(&received);
            session.advance(&self.secrets, &self.ledger.hasher, self.durable_write, out);
            return;
        }
        let waiting = self.early.entry(received.sender).or_default();
        if waiting.contains(&received) {
            return;
        }
        if waiting.len() == MAX_EARLY_MESSAGES {
            waiting.pop_front();
        }
        waiting.push_back(received);
    }

    fn open(&self, envelope: &Envelope) -> Result<Received, Error> {
        let (phase, leaf, message) = match &envelope.subject {
            Subject::Vote { leaf, message } => (Phase::Vote, *leaf, message),
            Subject::Release { leaf, message } => (Phase::Release, *leaf, message),
            _ => return Err(Error::NotAuthentic),
        };
        // Every operator holds the same number of seeds.
        let length = self.secrets.seeds.len() * phase.term_bytes(&self.ledger.hasher);
        let terms = envelope.open(&self.secrets.channel_keys, &self.ledger.hasher, length)?;
        Ok(Received { sender: envelope.sender, phase, leaf, message: message.clone(), terms })
    }
}
