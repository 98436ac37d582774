//! One suggestion with all that was said about it, and the state that follows.

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, SignatureBytes};
use qbft::PeerIndex;

use crate::content::{Content, Needed};
use crate::statement::{Body, Id, Kind, Statement, Suggestion};

/// Where a suggestion stands at this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It waits for approvals.
    Open,
    /// Enough operators have approved, and the nodes carry it out.
    Agreed,
    /// It is carried out. A new lock may still wait for its time.
    Done,
    /// Its author has withdrawn it.
    Withdrawn,
    /// Too many operators have declined.
    Declined,
    /// Too many nodes could not carry it out.
    Failed,
    /// Its time is over.
    Expired,
}

/// A suggestion with all that was said about it.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Its name.
    pub id: Id,
    /// Who made it.
    pub author: PeerIndex,
    /// What it says.
    pub suggestion: Suggestion,
    /// Who has to approve it.
    pub needed: Needed,
    pub(crate) statements: BTreeMap<(Kind, PeerIndex), Statement>,
    /// How many operators of the cluster may lie.
    pub(crate) faults: usize,
    /// Whether this node's operator approved it on this machine. An approval that a peer passes on does not show that.
    pub(crate) has_consent: bool,
    /// Whether this node has carried it out.
    pub(crate) is_finished: bool,
    /// Whether this node's operator has confirmed that the cluster gave it up, whatever others report.
    pub(crate) is_void: bool,
}

impl Entry {
    /// What changes.
    pub fn content(&self) -> &Content {
        &self.suggestion.content
    }

    /// The suggestion and all that was said about it, in an order in which a board can take them.
    pub fn statements(&self) -> impl Iterator<Item = &Statement> {
        self.statements.values()
    }

    /// The operators that have made a statement of this kind.
    pub fn said(&self, kind: Kind) -> BTreeSet<PeerIndex> {
        self.of_kind(kind).map(|(operator, _)| operator).collect()
    }

    /// The operators that have declined or failed.
    pub fn against(&self) -> BTreeSet<PeerIndex> {
        &self.said(Kind::Decline) | &self.said(Kind::Failure)
    }

    /// The operators whose approval stands.
    pub fn approved(&self) -> BTreeSet<PeerIndex> {
        &self.said(Kind::Approval) - &self.against()
    }

    /// The operators that have not answered.
    pub fn missing(&self) -> BTreeSet<PeerIndex> {
        &(&self.needed.operators - &self.said(Kind::Approval)) - &self.against()
    }

    /// Whether this node's operator approved it on this machine.
    pub fn has_consent(&self) -> bool {
        self.has_consent
    }

    /// The signatures that operators have released. They are not verified.
    pub fn signatures(&self) -> impl Iterator<Item = (PeerIndex, &[SignatureBytes])> {
        self.of_kind(Kind::Signatures).filter_map(|(operator, body)| match body {
            Body::Signatures { signatures, .. } => Some((operator, signatures.as_slice())),
            _ => None,
        })
    }

    /// The last epoch of the old shares, if f + 1 operators report a complete lock with the same one. One of them is honest.
    pub fn last_epoch(&self) -> Option<Epoch> {
        self.confirmed_change().flatten()
    }

    /// Its state at this time, in Unix seconds.
    pub fn state(&self, now: u64) -> State {
        let is_possible = |without: BTreeSet<PeerIndex>| {
            self.needed.operators.difference(&without).count() >= self.needed.count
        };
        if self.is_void {
            return State::Failed;
        }
        // The author of exit files releases its own signatures last, when it has the files.
        let has_collected_files =
            self.content().recipient().is_some() && self.has(Kind::Signatures, self.author);
        // A change that was carried out stays so, whoever declines it later.
        if self.is_finished || self.confirmed_change().is_some() || has_collected_files {
            return State::Done;
        }
        if self.said(Kind::Decline).contains(&self.author) {
            return State::Withdrawn;
        }
        if !is_possible(self.said(Kind::Decline)) {
            return State::Declined;
        }
        if !is_possible(self.against()) {
            return State::Failed;
        }
        if now >= self.suggestion.expires {
            return State::Expired;
        }
        if self.approved().len() >= self.needed.count { State::Agreed } else { State::Open }
    }

    pub(crate) fn has(&self, kind: Kind, operator: PeerIndex) -> bool {
        self.statements.contains_key(&(kind, operator))
    }

    /// Whether enough operators have approved it, whatever they said later.
    pub(crate) fn had_approvals(&self) -> bool {
        self.of_kind(Kind::Approval).count() >= self.needed.count
    }

    fn confirmed_change(&self) -> Option<Option<Epoch>> {
        if self.is_void {
            return None;
        }
        let mut counts: BTreeMap<Option<Epoch>, usize> = BTreeMap::new();
        for (_, body) in self.of_kind(Kind::Changed) {
            if let Body::Changed { last_epoch, .. } = body {
                *counts.entry(*last_epoch).or_default() += 1;
            }
        }
        counts.into_iter().find(|(_, count)| *count > self.faults).map(|(last_epoch, _)| last_epoch)
    }

    fn of_kind(&self, kind: Kind) -> impl Iterator<Item = (PeerIndex, &Body)> {
        let all = self.statements.range((kind, PeerIndex(0))..=(kind, PeerIndex(u8::MAX)));
        all.map(|((_, operator), statement)| (*operator, &statement.body))
    }
}
