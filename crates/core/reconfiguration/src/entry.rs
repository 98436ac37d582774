//! One suggestion, the operators' signed messages about it, and the state derived from them.

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, SignatureBytes};
use qbft::PeerIndex;

use crate::content::{Content, Needed};
use crate::message::{Body, Id, Kind, SignedMessage, Suggestion};

/// The state of a suggestion at this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The suggested cluster change is waiting for the operators' approvals.
    Open,
    /// Enough operators have approved, and the nodes are applying the change.
    Agreed,
    /// The change has been applied. If it produced a new lock, the nodes may not have switched to that lock yet.
    Done,
    /// The author has withdrawn the suggestion.
    Withdrawn,
    /// Too many operators have declined.
    Declined,
    /// Too many nodes failed to apply the change.
    Failed,
    /// The suggestion has expired.
    Expired,
    /// Another change took effect first, so this one no longer can.
    Overtaken,
}

/// A suggestion, with all the operators' signed messages about it.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The suggestion's ID.
    pub id: Id,
    /// The operator that made the suggestion.
    pub author: PeerIndex,
    /// The suggested change, with its creation and expiry times.
    pub suggestion: Suggestion,
    /// The operators that have to approve the suggestion.
    pub needed: Needed,
    pub(crate) messages: BTreeMap<(Kind, PeerIndex), SignedMessage>,
    /// How many matching operator reports are needed to prove that the change produced a new lock.
    pub(crate) reports_needed: usize,
    /// Whether this node's operator approved the suggestion on this machine. A signed approval that arrives from a peer does not count.
    pub(crate) has_consent: bool,
    /// Whether this node has applied the change.
    pub(crate) is_finished: bool,
    /// Whether this node has found that the change was superseded and can no longer take effect. For example, newer fee settings or a newer
    /// builder list may already be in effect.
    pub(crate) is_overtaken: bool,
    /// Whether this node's operator has confirmed that the cluster abandoned the change. The change then counts as failed, even if other
    /// operators report that they have its new lock.
    pub(crate) is_void: bool,
}

impl Entry {
    /// Returns the suggested change.
    pub fn content(&self) -> &Content {
        &self.suggestion.content
    }

    /// Returns the signed message that suggested this cluster change, and all signed messages about it. A peer's `SuggestionPool` can add
    /// them in the returned order.
    pub fn messages(&self) -> impl Iterator<Item = &SignedMessage> {
        self.messages.values()
    }

    /// Returns the operators that have signed a message of this kind, such as an approval, about this suggested change.
    pub fn said(&self, kind: Kind) -> BTreeSet<PeerIndex> {
        self.of_kind(kind).map(|(operator, _)| operator).collect()
    }

    /// Returns the operators that will not apply the change, because they declined it or reported a failure.
    pub fn against(&self) -> BTreeSet<PeerIndex> {
        &self.said(Kind::Decline) | &self.said(Kind::Failure)
    }

    /// Returns the operators that have approved. Leaves out those that later declined or failed.
    pub fn approved(&self) -> BTreeSet<PeerIndex> {
        &self.said(Kind::Approval) - &self.against()
    }

    /// Returns the required operators that have not yet approved, declined or reported a failure.
    pub fn missing(&self) -> BTreeSet<PeerIndex> {
        let responded = &self.approved() | &self.against();
        &self.needed.operators - &responded
    }

    /// Whether this node's operator approved the suggested cluster change on this machine.
    pub fn has_consent(&self) -> bool {
        self.has_consent
    }

    /// Whether this node has found that the suggested cluster change was superseded, for example by a newer fee recipient, and so can no
    /// longer take effect.
    pub fn is_overtaken(&self) -> bool {
        self.is_overtaken
    }

    /// Returns the partial signatures that operators have released, without verifying them.
    pub fn signatures(&self) -> impl Iterator<Item = (PeerIndex, &[SignatureBytes])> {
        self.of_kind(Kind::Signatures).filter_map(|(operator, body)| match body {
            Body::Signatures { signatures, .. } => Some((operator, signatures.as_slice())),
            _ => None,
        })
    }

    /// Returns the last epoch in which the key shares that this change replaces may sign.
    ///
    /// Returns `None` until enough operators to include an honest one have reported that they have the new cluster lock, all naming the
    /// same epoch.
    pub fn last_epoch(&self) -> Option<Epoch> {
        self.confirmed_change().flatten()
    }

    /// Returns the suggestion's state at `now`, in Unix seconds.
    pub fn state(&self, now: u64) -> State {
        // A change is blocked if it cannot get enough approvals without the `dropouts`.
        let is_blocked_by = |dropouts: BTreeSet<PeerIndex>| {
            self.needed.operators.difference(&dropouts).count() < self.needed.count
        };
        // The cluster has abandoned the change.
        if self.is_void {
            return State::Failed;
        }
        // If the change produces exit files, its author writes the files before sending its own signatures. So the author's signatures show
        // that the change is done.
        let makes_exit_files = self.content().recipient().is_some();
        let has_collected_files = makes_exit_files && self.has(Kind::Signatures, self.author);
        // A change that was carried out stays done, even if an operator declines it later.
        if self.is_finished || self.confirmed_change().is_some() || has_collected_files {
            return State::Done;
        }
        if self.said(Kind::Decline).contains(&self.author) {
            return State::Withdrawn;
        }
        if is_blocked_by(self.said(Kind::Decline)) {
            return State::Declined;
        }
        // `against()` returns each operator who declined, or whose node failed to carry out the change.
        if is_blocked_by(self.against()) {
            return State::Failed;
        }
        if self.is_overtaken {
            return State::Overtaken;
        }
        if now >= self.suggestion.expires {
            return State::Expired;
        }
        if self.approved().len() >= self.needed.count { State::Agreed } else { State::Open }
    }

    pub(crate) fn has(&self, kind: Kind, operator: PeerIndex) -> bool {
        self.messages.contains_key(&(kind, operator))
    }

    /// Whether enough operators have approved the suggestion. An approval counts even if the operator declined later.
    pub(crate) fn has_reached_enough_approvals(&self) -> bool {
        self.of_kind(Kind::Approval).count() >= self.needed.count
    }

    /// Returns whether enough operators have sent matching `Changed` messages, which say that they have the new cluster lock:
    ///
    /// - `None`: too few have, or the cluster has abandoned the change.
    /// - `Some(None)`: enough have, and the old key shares stay valid.
    /// - `Some(Some(epoch))`: enough have, and the old key shares expire after `epoch`.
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
        counts.into_iter().find(|(_, count)| *count >= self.reports_needed).map(|(last_epoch, _)| last_epoch)
    }

    fn of_kind(&self, kind: Kind) -> impl Iterator<Item = (PeerIndex, &Body)> {
        let all = self.messages.range((kind, PeerIndex(0))..=(kind, PeerIndex(u8::MAX)));
        all.map(|((_, operator), message)| (*operator, &message.body))
    }
}
