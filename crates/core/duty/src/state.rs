//! All that is known of one duty.

use std::collections::{BTreeMap, BTreeSet};

use qbft::{PeerIndex, Round, Time};

use crate::agreement::Agreement;
use crate::held_payload::WholeBlocks;
use crate::partials::PartialSignatures;
use crate::permit::PermitStatus;
use crate::sync_heads::SyncHeads;
use crate::{Assignment, ClientQuery, Content, Duty, Reason, RequestId};

/// The state of one duty, from its first message or event until it is over.
#[derive(Default)]
pub(crate) struct DutyState {
    /// How far the agreement has come.
    pub(crate) phase: Phase,
    /// The consensus instance. `None` until the duty begins or a peer sends a message for it, and for duties without consensus.
    pub(crate) agreement: Option<Box<Agreement>>,
    /// The partial signatures, and the complete ones made from them.
    pub(crate) signatures: PartialSignatures,
    /// Requests of the validator client that wait for the decision.
    pub(crate) requests: Vec<(RequestId, ClientQuery)>,
    /// A step of this kind of duty that waits, and until when.
    pub(crate) planned: Option<(PlannedStep, Time)>,
    /// Of a proposal: the whole blocks that belong to blinded ones.
    pub(crate) whole_blocks: WholeBlocks,
    /// Of a payload: whether its block is decided, and the envelope has not arrived. The state of the block ends before this duty is
    /// reported.
    pub(crate) lacks_envelope: bool,
    /// Of sync committee messages: the heads that the nodes would sign.
    pub(crate) sync_heads: SyncHeads,
    /// Why the permit was withheld until the validator client had stopped waiting, if it was requested after that.
    pub(crate) withheld_too_long: Option<Reason>,
    /// Whether none of this node's beacon nodes was healthy when the cluster decided.
    pub(crate) is_decided_while_unhealthy: bool,
    /// The seats whose signatures this node expects to be published, and whether they were.
    expected: BTreeMap<Assignment, bool>,
    /// When the duty's steps ended, to explain why the duty was missed.
    pub(crate) times: Times,
    /// The peers that signed for an expected seat after the deadline.
    late: BTreeSet<(Assignment, PeerIndex)>,
}

/// When the steps of a duty first ended.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Times {
    /// The local beacon node delivered a value.
    pub(crate) fetched: Option<Time>,
    /// The cluster decided.
    pub(crate) decided: Option<Time>,
    /// The permit was requested.
    pub(crate) permit_requested: Option<Time>,
    /// The ledger wrote the permit.
    pub(crate) permitted: Option<Time>,
    /// A signature was complete.
    pub(crate) complete: Option<Time>,
}

/// How far the agreement on the duty has come. A duty without consensus stays idle: it only has signatures.
#[derive(Debug, Default)]
pub(crate) enum Phase {
    /// Not begun here, though peers may have sent messages.
    #[default]
    Idle,
    /// Due, but no validator of the cluster is known to be selected for it.
    AwaitingSelection,
    /// Due, but the local beacon node has not returned final data for the payload attestation yet.
    AwaitingBlock,
    /// The local beacon node has seen no block in time: the duty begins only if a peer has begun it.
    WithoutBlock,
    /// Consensus is running.
    Agreeing,
    /// The cluster has decided on a hash in that round, but the value has not arrived. Nothing can be signed until it does.
    DecidedWithoutValue { round: Round, leader: PeerIndex },
    /// The cluster has decided on a value; the permit says what this node may sign of it.
    Decided(PermitStatus),
}

/// A duty's step that waits for a moment. No duty waits for two of them at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlannedStep {
    /// Requests the data of a payload attestation again, because the last response was not final.
    FetchPayloadVote,
    /// Looks again for the head of the sync committee messages.
    ChooseSyncHead,
    /// Sends the envelope of the own decided block, although the own client has not signed the block.
    SendEnvelope,
    /// Requests a copy of the decided block, which has not appeared on the chain.
    RequestBlock,
}

impl DutyState {
    pub(crate) fn new(duty: Duty) -> DutyState {
        DutyState { signatures: PartialSignatures::new(duty), ..DutyState::default() }
    }

    pub(crate) fn is_agreeing(&self) -> bool {
        matches!(self.phase, Phase::Agreeing)
    }

    /// What this node may sign of the decision; none before there is one.
    pub(crate) fn permit(&self) -> Option<&PermitStatus> {
        match &self.phase {
            Phase::Decided(permit) => Some(permit),
            _ => None,
        }
    }

    /// Why this node has turned away the validator client that waited for the decision, if it has.
    pub(crate) fn turned_away(&self) -> Option<Reason> {
        match self.permit() {
            Some(PermitStatus::Withheld(reason) | PermitStatus::Refused(reason)) => Some(*reason),
            _ => self.withheld_too_long,
        }
    }

    /// The decided value, unless this node refuses it.
    pub(crate) fn decision(&self) -> Option<&Content> {
        if matches!(self.permit(), Some(PermitStatus::Refused(_))) {
            return None;
        }
        self.agreement.as_deref()?.decision()
    }

    /// Whether the duty waits for a timer or for the ledger, or holds a request of the validator client.
    pub(crate) fn is_waiting(&self) -> bool {
        let is_unpermitted =
            matches!(self.permit(), Some(PermitStatus::Unavailable { .. } | PermitStatus::Withheld(_)));
        self.lacks_decided_value()
            || self.is_agreeing()
            || is_unpermitted
            || !self.requests.is_empty()
            || self.planned.is_some()
    }

    pub(crate) fn lacks_decided_value(&self) -> bool {
        matches!(self.phase, Phase::DecidedWithoutValue { .. })
    }

    /// Expects the duty of that seat; false when it was expected before.
    pub(crate) fn expect(&mut self, assignment: Assignment) -> bool {
        let is_new = !self.expected.contains_key(&assignment);
        self.expected.entry(assignment).or_insert(false);
        is_new
    }

    /// Gives the duty to this seat in place of the one that was expected and has not done it; false when there is no such seat.
    pub(crate) fn reassign(&mut self, assignment: Assignment) -> bool {
        let Some(previous) = self.expected.first_entry() else { return false };
        let is_done = *previous.get();
        if is_done {
            return false;
        }
        previous.remove();
        self.expect(assignment)
    }

    /// Marks the duty of that seat as done; false when it was done or not expected.
    pub(crate) fn mark_done(&mut self, assignment: &Assignment) -> bool {
        let Some(is_done) = self.expected.get_mut(assignment) else { return false };
        let was_done = std::mem::replace(is_done, true);
        !was_done
    }

    /// The seats that were expected, and whether they are done.
    pub(crate) fn expected(&self) -> impl ExactSizeIterator<Item = (&Assignment, bool)> {
        self.expected.iter().map(|(assignment, done)| (assignment, *done))
    }

    /// Notes that a peer's partial signature came after the deadline, if the seat is expected.
    pub(crate) fn note_late_partial(&mut self, assignment: Assignment, peer: PeerIndex) {
        if self.expected.contains_key(&assignment) {
            self.late.insert((assignment, peer));
        }
    }

    /// The peers whose partial signature for the seat came after the deadline.
    pub(crate) fn late_peers(&self, assignment: Assignment) -> impl Iterator<Item = PeerIndex> {
        self.late.range((assignment, PeerIndex(0))..=(assignment, PeerIndex(u8::MAX))).map(|(_, peer)| *peer)
    }

    /// Clears the expected seats, once the outcome of the duty has been reported.
    pub(crate) fn close(&mut self) {
        self.expected.clear();
    }
}

#[cfg(test)]
mod tests {
    use eth::Slot;
    use slashing::Rejection;

    use super::*;
    use crate::{DutyKind, Reason};

    #[test]
    fn a_duty_waits_until_it_is_decided_and_the_ledger_has_responded() {
        let granted = PermitStatus::Granted { roots: BTreeMap::new(), refused: BTreeMap::new() };
        for (phase, is_waiting) in [
            (Phase::Idle, false),
            (Phase::AwaitingSelection, false),
            (Phase::AwaitingBlock, false),
            (Phase::WithoutBlock, false),
            (Phase::Agreeing, true),
            (Phase::Decided(PermitStatus::Withheld(Reason::RunTwice)), true),
            (
                Phase::Decided(PermitStatus::Unavailable {
                    retry_at: None,
                    rejection: Rejection::LedgerClosed,
                }),
                true,
            ),
            (Phase::Decided(PermitStatus::Refused(Reason::WrongSlot)), false),
            (Phase::Decided(PermitStatus::NotRequested), false),
            (Phase::Decided(granted), false),
        ] {
            let what = format!("{phase:?}");
            let state = DutyState { phase, ..DutyState::new(Duty::new(Slot(1), DutyKind::Attester)) };
            assert_eq!(state.is_waiting(), is_waiting, "{what}");
        }
    }
}
