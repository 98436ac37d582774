//! Checks the invariants that must hold whatever fails and whoever lies. The checker tracks what the operators really did, and does not
//! rely on any suggestion pool.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use eth::Epoch;
use qbft::{PeerIndex, faults};
use reconfiguration::limits::{AFTER_EXPIRY_S, PER_AUTHOR};
use reconfiguration::{Body, Content, Entry, Id, Kind, SignedMessage, State, Suggestion, SuggestionPool};

use super::contents;
use crate::ceremony;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invariant {
    OwnConsent,
    EnoughApprovals,
    NothingAfterExpiry,
    OneNewLock,
    NoForgery,
    TrueReports,
    Bounded,
    CarriedOut,
    Ceremony(ceremony::Invariant),
}

impl fmt::Display for Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Invariant::OwnConsent => {
                "a node signs or deals only for the content that its operator approved on its machine and has not declined"
            }
            Invariant::EnoughApprovals => "a node signs or deals only when the needed operators have approved",
            Invariant::NothingAfterExpiry => "a node begins nothing when its clock says that the suggestion has expired",
            Invariant::OneNewLock => "at most one change of a lock completes",
            Invariant::NoForgery => "a node takes only statements that their operators made for this lock",
            Invariant::TrueReports => "a node believes in a new lock, and leaves, only if there is that lock",
            Invariant::Bounded => "a node keeps a limited number of suggestions, for a limited time",
            Invariant::CarriedOut => "when the faults have ended, a change that needs only honest operators is carried out",
            Invariant::Ceremony(invariant) => return invariant.fmt(f),
        })
    }
}

#[derive(Default)]
pub(super) struct Checker {
    nodes: u8,
    pub(super) liars: BTreeSet<PeerIndex>,
    suggestions: BTreeMap<Id, Suggestion>,
    /// The messages that operators, including liars, have signed for this lock.
    said: BTreeSet<(Id, Kind, PeerIndex)>,
    /// What each operator was shown when it approved on its present machine.
    consents: BTreeMap<(PeerIndex, Id), Content>,
    /// The honest nodes that have signed the new lock of each suggestion.
    signers: BTreeMap<Id, BTreeSet<PeerIndex>>,
    /// The suggestions whose lock all honest participants have signed. Liars can complete it then.
    pub(super) locks: Vec<Id>,
    /// Honest nodes that signed a lock and lost their disk. They may sign another, as liars do.
    forgetful: BTreeSet<PeerIndex>,
    pub(super) carried_out: BTreeSet<Id>,
    pub(super) broken: Option<(Invariant, String)>,
}

impl Checker {
    pub(super) fn new(nodes: u8, liars: BTreeSet<PeerIndex>) -> Checker {
        Checker { nodes, liars, ..Checker::default() }
    }

    pub(super) fn require(&mut self, holds: bool, invariant: Invariant, why: impl FnOnce() -> String) {
        if !holds {
            self.broken.get_or_insert_with(|| (invariant, why()));
        }
    }

    pub(super) fn new_lock(&self) -> Option<&Content> {
        self.locks.first().map(|id| &self.suggestions[id].content)
    }

    pub(super) fn participants(&self, id: Id) -> BTreeSet<PeerIndex> {
        &contents::needed(&self.suggestions[&id].content, self.nodes).0 - &self.liars
    }

    /// Records that an operator signed a message for this lock with its own key.
    pub(super) fn says(&mut self, message: &SignedMessage) {
        let id = message.id();
        self.said.insert((id, message.kind(), PeerIndex(message.operator)));
        if let Body::Suggestion(suggestion) = &message.body {
            self.suggestions.insert(id, suggestion.clone());
        }
    }

    pub(super) fn consents(&mut self, operator: PeerIndex, entry: &Entry) {
        self.consents.insert((operator, entry.id), entry.content().clone());
    }

    pub(super) fn declines(&mut self, operator: PeerIndex, id: Id) {
        self.consents.remove(&(operator, id));
    }

    pub(super) fn loses_disk(&mut self, operator: PeerIndex) {
        self.consents.retain(|(of, _), _| *of != operator);
        if self.signers.values().any(|signers| signers.contains(&operator)) {
            self.forgetful.insert(operator);
        }
    }

    pub(super) fn takes(&mut self, pool: &SuggestionPool, message: &SignedMessage) {
        let is_said = self.said.contains(&(message.id(), message.kind(), PeerIndex(message.operator)));
        let is_genuine = is_said && message.lock == pool.lock().lock_hash;
        self.require(is_genuine, Invariant::NoForgery, || format!("node {} took {message:?}", pool.me()));
    }

    /// A node releases signatures or begins a ceremony, at this time of its clock.
    pub(super) fn uses_shares(&mut self, node: PeerIndex, entry: &Entry, now: u64) {
        let (id, why) = (entry.id, || format!("node {node} acts on {}: {:?}", entry.id, entry.suggestion));
        self.require(self.consents.get(&(node, id)) == Some(entry.content()), Invariant::OwnConsent, why);
        let (operators, count) = contents::needed(entry.content(), self.nodes);
        let approvals =
            operators.iter().filter(|one| self.said.contains(&(id, Kind::Approval, **one))).count();
        self.require(approvals >= count, Invariant::EnoughApprovals, why);
        let is_in_time = self.suggestions.get(&id).is_some_and(|suggestion| now < suggestion.expires);
        self.require(is_in_time, Invariant::NothingAfterExpiry, why);
    }

    pub(super) fn signs_lock(&mut self, node: PeerIndex, id: Id) {
        self.signers.entry(id).or_default().insert(node);
        if self.signers[&id] == self.participants(id) && !self.locks.contains(&id) {
            self.locks.push(id);
            let are_too_many = self.liars.len() + self.forgetful.len() > faults(self.nodes.into());
            let locks: Vec<String> = self.locks.iter().map(Id::to_string).collect();
            self.require(locks.len() == 1 || are_too_many, Invariant::OneNewLock, || {
                format!("{locks:?} did")
            });
        }
    }

    /// The operators have made sure that nobody has the lock of this suggestion, and deleted what they had of it.
    pub(super) fn gives_up(&mut self, id: Id) {
        self.signers.remove(&id);
    }

    pub(super) fn leaves(&mut self, node: PeerIndex, last: Epoch) {
        let removes = |id: &Id| {
            let content = &self.suggestions[id].content;
            content.removes(node) && contents::last_epoch(content) == Some(last)
        };
        let is_removed = self.locks.iter().any(removes);
        self.require(is_removed, Invariant::TrueReports, || format!("node {node} leaves after epoch {last}"));
    }

    pub(super) fn inspect(&mut self, pool: &SuggestionPool, ceremony: Option<Id>, now: u64) {
        let (me, mut by_author) = (pool.me(), BTreeMap::new());
        for entry in pool.entries() {
            let has_lock = self.locks.contains(&entry.id);
            let is_believed = entry.content().changes_lock() && entry.state(now) == State::Done;
            self.require(has_lock || !is_believed, Invariant::TrueReports, || {
                format!("node {me} says so of {}", entry.id)
            });
            if !has_lock && ceremony != Some(entry.id) {
                let count = by_author.entry(entry.author).or_insert(0);
                *count += 1;
                let fits = *count <= PER_AUTHOR && now < entry.suggestion.expires + AFTER_EXPIRY_S;
                self.require(fits, Invariant::Bounded, || format!("node {me} keeps {}", entry.id));
            }
        }
    }
}
