//! Tracks one cluster change that an operator has suggested: the operators' signed messages about it, such as approvals, and the state
//! derived from them.

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, SignatureBytes};
use qbft::PeerIndex;

use crate::content::{Content, Needed};
use crate::message::{Body, Id, Kind, SignedMessage, Suggestion};

/// The progress of a cluster change that an operator has suggested, as this node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The suggested cluster change is waiting for the operators' approvals.
    Open,
    /// Enough operators have approved the suggested cluster change, and the nodes are applying it.
    Agreed,
    /// The suggested cluster change has been applied. If it produced a new cluster lock, the nodes may not have switched to that lock yet.
    Done,
    /// The author has withdrawn the suggestion.
    Withdrawn,
    /// So many operators have declined the suggested cluster change that it can no longer get enough approvals.
    Declined,
    /// The suggested cluster change cannot be completed. Either so many nodes have failed at their part that too few operators remain, or
    /// the operators have abandoned the change.
    Failed,
    /// The suggested cluster change was not completed before its expiry time.
    Expired,
    /// Another change took effect first, so this one no longer can.
    Overtaken,
}

/// A cluster change that an operator has suggested, such as a new fee recipient, with all the operators' signed messages about it.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The hash that identifies this suggested cluster change in the operators' messages.
    pub id: Id,
    pub author: PeerIndex,
    /// The suggested change, with its creation and expiry times.
    pub suggestion: Suggestion,
    /// Which operators may approve this cluster change, and how many of them must.
    pub needed: Needed,
    pub(crate) messages: BTreeMap<(Kind, PeerIndex), SignedMessage>,
    /// For a change that replaces the cluster lock: how many operators must send matching `Body::Changed` messages to prove that the new
    /// lock exists.
    pub(crate) reports_needed: usize,
    /// Whether this node's operator approved the change on this machine. Only then may the node use its key shares for the change.
    ///
    /// A signed approval message does not set this flag, because nothing that arrives from a peer may unlock the key shares. So after a
    /// restore from backup, the operator has to approve again.
    pub(crate) has_consent: bool,
    pub(crate) is_finished: bool,
    /// Whether this node has found that this suggested cluster change can no longer take effect, because another change has replaced it.
    /// For example, a newer fee recipient or builder list may already be in effect.
    pub(crate) is_overtaken: bool,
    /// Whether this node's operator has declared this suggested cluster change abandoned before it took effect.
    ///
    /// The change then counts as failed, even if other nodes report that it produced a new cluster lock. An honest node may have sent such
    /// a report just before the change was abandoned. Faulty nodes could add their own reports, and make the change look complete.
    pub(crate) is_void: bool,
}

impl Entry {
    /// Returns the cluster change that an operator has asked the others to approve, such as a new fee recipient or an exit.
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

    /// Returns the operators that have approved this cluster change. Leaves out those that later declined it, or whose node failed to apply
    /// it.
    pub fn approved(&self) -> BTreeSet<PeerIndex> {
        &self.said(Kind::Approval) - &self.against()
    }

    /// Returns the operators who are entitled to approve this cluster change (`needed.operators`), but have not responded yet. A response
    /// is an approval, a decline, or a report of failure to apply the change.
    pub fn missing(&self) -> BTreeSet<PeerIndex> {
        let responded = &self.approved() | &self.against();
        &self.needed.operators - &responded
    }

    /// Whether this node's operator approved the change on this machine. Only then may the node use its key shares for the change.
    ///
    /// After a restore from backup this is false until the operator approves again, even if a peer sends back the operator's earlier
    /// approval message.
    pub fn has_consent(&self) -> bool {
        self.has_consent
    }

    /// Whether this node has found that the suggested cluster change was superseded, for example by a newer fee recipient, and so can no
    /// longer take effect.
    pub fn is_overtaken(&self) -> bool {
        self.is_overtaken
    }

    /// Returns the partial signatures that each operator has sent for this proposed cluster change. They sign the validator registrations
    /// or voluntary exits that the change creates, and have not been verified.
    pub fn signatures(&self) -> impl Iterator<Item = (PeerIndex, &[SignatureBytes])> {
        self.of_kind(Kind::Signatures).filter_map(|(operator, body)| match body {
            Body::Signatures { signatures, .. } => Some((operator, signatures.as_slice())),
            _ => None,
        })
    }

    /// Returns the last epoch in which the old key shares may sign, if this cluster change replaces them.
    ///
    /// Returns `None` until enough operators have reported that they have the new cluster lock, all naming the same epoch. It takes more
    /// reports than the number of faulty operators tolerated, so at least one is honest.
    pub fn last_epoch(&self) -> Option<Epoch> {
        self.confirmed_change().flatten()
    }

    /// Returns the state of this suggested cluster change at `now`, given in Unix seconds.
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

    /// Whether this suggested cluster change has ever had enough approvals. This looks at the past, so an approval still counts if its
    /// operator declined later.
    pub(crate) fn has_reached_enough_approvals(&self) -> bool {
        self.of_kind(Kind::Approval).count() >= self.needed.count
    }

    /// Returns whether this change is proven to have produced a new cluster lock, and if so, when the old key shares expire.
    ///
    /// A node that has the new lock reports this in a `Body::Changed` message, along with the expiry. Up to f operators may lie, so a proof
    /// takes f + 1 reports with the same expiry, or two in a cluster of three (`reports_needed`).
    ///
    /// - `None`: there is no proof, or the operators have abandoned the change.
    /// - `Some(None)`: proven, and the old key shares stay valid.
    /// - `Some(Some(epoch))`: proven, and the old key shares expire after `epoch`.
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
