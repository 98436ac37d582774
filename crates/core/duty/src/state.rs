//! The engine's per-duty state: consensus progress, signatures and pending requests.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use qbft::{PeerIndex, Round, Time};
use slashing::Rejection;

use crate::agreement::Agreement;
use crate::held_payload::WholeBlocks;
use crate::partials::PartialSignatures;
use crate::permit::PermitStatus;
use crate::sync_heads::SyncHeads;
use crate::{Assignment, ClientQuery, Content, Duty, Reason, RequestId};

/// The state of one duty, from its first message or event until it is over.
#[derive(Default)]
pub(crate) struct DutyState {
    pub(crate) phase: Phase,
    /// The consensus instance. `None` until the duty begins or a peer sends a message for it, and for duties without consensus.
    pub(crate) agreement: Option<Box<Agreement>>,
    pub(crate) signatures: PartialSignatures,
    /// Takes the place of `signatures` from Izar on.
    pub(crate) keepers: crate::keepers::KeeperSignings,
    /// For a block proposal from Izar on: the proposer, and the root of its VRF proof.
    pub(crate) reveal: Option<(GroupKey, eth::Root)>,
    pub(crate) requests: Vec<(RequestId, ClientQuery)>,
    /// A step that is scheduled for later, such as sending the payload envelope or refetching payload attestation data, and when it is due.
    pub(crate) planned: Option<(PlannedStep, Time)>,
    /// For a block proposal: the full blocks, including their execution payloads. Consensus runs on blinded versions of these blocks, but
    /// publishing needs the payload.
    pub(crate) whole_blocks: WholeBlocks,
    /// For the duty to sign an execution payload envelope (Gloas): whether the cluster has agreed on the block, but its envelope has not
    /// reached this node. Used to explain a miss. It is stored here because the block proposal's `DutyState` is gone by the time the miss
    /// is reported.
    pub(crate) lacks_envelope: bool,
    pub(crate) sync_heads: SyncHeads,
    /// Why this node delayed signing, for example because its slashing DB might have been outdated. Set only if signing became possible too
    /// late: the duty's slot was over, and the validator client had stopped waiting. Used to explain the miss.
    pub(crate) withheld_too_long: Option<Reason>,
    /// The validators that were left out of the permit request, because they had not passed the doppelganger check.
    pub(crate) unchecked: Vec<(GroupKey, Rejection)>,
    /// Whether all of this node's beacon nodes were unhealthy when the cluster decided what to sign for this duty.
    ///
    /// This can explain a missed attestation. It also stops the node from fetching the full block from its peers, because the node would
    /// have no beacon node to publish the block with.
    pub(crate) is_decided_while_unhealthy: bool,
    /// The validators that are expected to perform this duty, each mapped to whether its signature has been published. For sync committee
    /// contributions, there is one entry per validator and subcommittee.
    expected: BTreeMap<Assignment, bool>,
    /// When each of the duty's steps finished. Used to explain a missed duty.
    pub(crate) times: Times,
    /// The peers whose partial signature arrived after the deadline, each with the validator that it signed for. Covers only the validators
    /// that this node expected to perform the duty.
    late: BTreeSet<(Assignment, PeerIndex)>,
}

/// When each step of a duty first finished.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Times {
    /// When the local beacon node returned the duty's unsigned data, such as attestation data or a block.
    pub(crate) fetched: Option<Time>,
    /// When the cluster reached consensus on what to sign for the duty.
    pub(crate) decided: Option<Time>,
    /// When this node asked the slashing ledger for permission to sign the decided value.
    pub(crate) permit_requested: Option<Time>,
    /// When the slashing ledger recorded the decided value on disk, which allows the node to sign it.
    pub(crate) permitted: Option<Time>,
    /// When partial signatures were first combined into a full signature, for any of the duty's validators.
    pub(crate) complete: Option<Time>,
}

/// The progress of consensus on a duty. A duty without consensus only collects signatures, and stays `Idle`.
#[derive(Debug, Default)]
pub(crate) enum Phase {
    /// The duty has not started on this node, though peers may have sent messages for it.
    #[default]
    Idle,
    /// The duty is due, but none of the cluster's validators is known to be selected as an aggregator.
    AwaitingSelection,
    /// The payload attestation is due, but this node has no data to propose yet. Either the local beacon node has not seen the slot's
    /// block, or its response could still change because the payload or its blobs may yet arrive.
    AwaitingBlock,
    /// The payload attestation is due, but the local beacon node saw no block for the slot in time. This node does not start consensus for
    /// the duty, but joins if a peer does.
    WithoutBlock,
    Agreeing,
    /// The cluster decided on a hash in `round`, but the value has not arrived. Nothing can be signed until it does.
    DecidedWithoutValue {
        round: Round,
        leader: PeerIndex,
    },
    /// The cluster has reached consensus on what to sign. The field says whether this node has the slashing DB's permission to sign, and
    /// for which validators.
    Decided(PermitStatus),
}

/// A step of a duty that is scheduled for a later time. A duty has at most one such step at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlannedStep {
    /// Requests the payload attestation data from the beacon node again. The beacon node had not yet seen the slot's block, payload or
    /// blobs, and they may still arrive.
    FetchPayloadVote,
    ChooseSyncHead,
    /// Sends the peers the execution payload envelope (Gloas) of the block that the cluster agreed on, which this node built.
    ///
    /// The envelope is normally sent as soon as this node's validator client has signed the block. This step is the fallback if the client
    /// has not signed shortly after consensus. Peers' validator clients may need the envelope before they sign.
    SendEnvelope,
    /// Asks the peers for the full version of the blinded block that the cluster signed, so that this node can publish it. Does nothing if
    /// the block has appeared on chain.
    RequestBlock,
    /// Stops waiting for the last nodes' partial selection proofs.
    CombineProofs,
}

impl DutyState {
    pub(crate) fn new(duty: Duty) -> DutyState {
        DutyState { signatures: PartialSignatures::new(duty), ..DutyState::default() }
    }

    /// The operators that have sent a partial signature, or whose keepers have voted.
    pub(crate) fn signers(&self, assignment: &Assignment) -> Vec<bls::ShareIndex> {
        match self.keepers.get(&assignment.key) {
            Some(signing) => signing.voters.iter().copied().map(crate::config::share_of).collect(),
            None => self.signatures.shares(assignment),
        }
    }

    pub(crate) fn is_signed(&self, assignment: &Assignment) -> bool {
        self.signatures.signature(assignment).is_some()
            || self.keepers.get(&assignment.key).is_some_and(|signing| signing.is_signed)
    }

    pub(crate) fn note_published(&mut self, assignment: &Assignment) {
        self.signatures.publish(assignment);
        self.keepers.entry(assignment.key).and_modify(|signing| signing.is_published = true);
    }

    pub(crate) fn is_published(&self, assignment: &Assignment) -> bool {
        self.signatures.is_published(assignment)
            || self.keepers.get(&assignment.key).is_some_and(|signing| signing.is_published)
    }

    pub(crate) fn is_agreeing(&self) -> bool {
        matches!(self.phase, Phase::Agreeing)
    }

    /// Returns the status of the slashing DB's permission to sign the data that the cluster agreed on. Returns `None` until consensus has
    /// decided and this node has that data.
    pub(crate) fn permit(&self) -> Option<&PermitStatus> {
        match &self.phase {
            Phase::Decided(permit) => Some(permit),
            _ => None,
        }
    }

    /// Returns why this node did not give its validator client the agreed data to sign: the data is invalid for the duty, or signing was
    /// paused. Returns `None` if neither applies.
    pub(crate) fn turned_away(&self) -> Option<Reason> {
        match self.permit() {
            Some(PermitStatus::Withheld(reason) | PermitStatus::Refused(reason)) => Some(*reason),
            _ => self.withheld_too_long,
        }
    }

    /// Returns the decided value. Returns `None` before the decision, or if this node refuses to sign the value because it is invalid for
    /// the duty.
    pub(crate) fn decision(&self) -> Option<&Content> {
        if matches!(self.permit(), Some(PermitStatus::Refused(_))) {
            return None;
        }
        self.agreement.as_deref()?.decision()
    }

    /// Whether the duty engine must keep scanning this duty for timers and pending requests. True if any of these holds:
    ///
    /// - Consensus is still running, or the agreed data has not arrived.
    /// - The request for the slashing DB's permission to sign has been put off, and must be retried.
    /// - A validator client's request is unanswered.
    /// - A timer is set for a later action, such as requesting data again.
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

    /// Records that the validator in `assignment` is expected to perform this duty, so that a miss can be reported. For sync committee
    /// contributions, `assignment` also names a subcommittee. Returns false if it was already recorded.
    pub(crate) fn expect(&mut self, assignment: Assignment) -> bool {
        let is_new = !self.expected.contains_key(&assignment);
        self.expected.entry(assignment).or_insert(false);
        is_new
    }

    /// Replaces the validator that is expected to perform a single-validator duty, such as a proposal, with `assignment`. A reorg or a
    /// lagging beacon node may have led this node to expect the wrong validator.
    ///
    /// Changes nothing and returns false if no validator was expected, or if the duty is already done.
    pub(crate) fn reassign(&mut self, assignment: Assignment) -> bool {
        let Some(previous) = self.expected.first_entry() else { return false };
        let is_done = *previous.get();
        if is_done {
            return false;
        }
        previous.remove();
        self.expect(assignment)
    }

    /// Records that the validator (and subcommittee, if any) in `assignment` has done this duty. Returns false if that was already
    /// recorded, or if `expect` has not registered `assignment`.
    pub(crate) fn mark_done(&mut self, assignment: &Assignment) -> bool {
        let Some(is_done) = self.expected.get_mut(assignment) else { return false };
        let was_done = std::mem::replace(is_done, true);
        !was_done
    }

    /// Returns each validator (with subcommittee, if any) that is expected to do this duty, and whether it has done so.
    pub(crate) fn expected(&self) -> impl ExactSizeIterator<Item = (&Assignment, bool)> {
        self.expected.iter().map(|(assignment, done)| (assignment, *done))
    }

    /// Records that a peer's partial signature arrived after the deadline. Does nothing unless a signature was expected for the validator
    /// and subcommittee in `assignment`.
    pub(crate) fn note_late_partial(&mut self, assignment: Assignment, peer: PeerIndex) {
        if self.expected.contains_key(&assignment) {
            self.late.insert((assignment, peer));
        }
    }

    /// Returns the peers whose partial signature for the validator (and subcommittee, if any) in `assignment` arrived after the duty had
    /// expired.
    pub(crate) fn late_peers(&self, assignment: Assignment) -> impl Iterator<Item = PeerIndex> {
        self.late.range((assignment, PeerIndex(0))..=(assignment, PeerIndex(u8::MAX))).map(|(_, peer)| *peer)
    }

    /// Forgets which validators were expected to sign. Called once the duty's outcome has been reported, since nothing is left to report
    /// for them.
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
