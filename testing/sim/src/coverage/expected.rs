//! Which cases worlds reach, and why they do not reach the others. A run of enough worlds is compared with this.

use duty::Reason;

use super::{Case, Coverage, EventKind, FaultKind, InputKind, OutputKind, RejectionKind, ValueKind};

/// Worlds that a run needs for the comparison.
pub const ENOUGH_WORLDS: u64 = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    /// Some of so many worlds do.
    Reached,
    /// Few do, so a run may have none.
    Rare,
    /// None does, for this reason.
    Unreached(&'static str),
}

const YES: Expected = Expected::Reached;
const FEW: Expected = Expected::Rare;

const NOT: Expected = Expected::Unreached("the engine does not give this reason here");
const HANDOVER: Expected = Expected::Unreached("needs a cluster that changes its key shares");
const LOAD: Expected = Expected::Unreached("needs thousands of requests at once");
const LONG: Expected = Expected::Unreached("needs more epochs than a world has");
const WIRE: Expected = Expected::Unreached("the wire refuses it, and worlds decode no messages");
const FIRST: Expected = Expected::Unreached("the engine refuses it before it asks the ledger");
const LIARS: Expected = Expected::Unreached("needs a quorum for a value that honest nodes refuse");
const SMALL: Expected = Expected::Unreached("in the small sync committees of worlds all members aggregate");
const THRESHOLD: Expected =
    Expected::Unreached("needs a threshold above the quorum, which only scenarios have");
const OTHER_CLIENTS: Expected = Expected::Unreached("needs a cluster with nodes of other clients");

/// Whether worlds are expected to reach the case. Cases that are not named must be reached.
pub fn expected(case: Case) -> Expected {
    match case {
        Case::Value(ValueKind::Priorities, Reason::WrongKindOfValue | Reason::WrongPriorities) => FEW,
        Case::Value(ValueKind::Priorities, _) => NOT,
        Case::Value(ValueKind::PayloadVote, reason) => of_payload_vote(reason),
        Case::Value(kind, reason) => of_reason(reason)[kind as usize],
        // If the local beacon node's value is rejected and nothing is decided, that rejection is given as the cause.
        Case::Request(reason) | Case::Missed(reason) if is_seen_in_own_values(reason) => FEW,
        Case::Request(reason) => of_reason(reason)[4],
        Case::Submission(reason) => of_reason(reason)[5],
        Case::Missed(reason) => of_reason(reason)[6],
        Case::Objection(rejection) => of_rejection(rejection)[0],
        Case::Rejection(rejection) => of_rejection(rejection)[1],
        Case::Input(InputKind::PeerReadsNoPlurals | InputKind::WatermarksUnsupported) => OTHER_CLIENTS,
        Case::Input(InputKind::Izar) | Case::Output(OutputKind::Izar) => {
            Expected::Unreached("the worlds end before Izar")
        }
        Case::Input(InputKind::Builders) => Expected::Unreached("only scenarios list builders"),
        Case::Input(InputKind::SharesContradicted | InputKind::DoubtedPeers | InputKind::SharesConfirmed) => {
            Expected::Unreached("only lives have several key shares")
        }
        Case::Input(InputKind::Leave) => {
            Expected::Unreached("the nodes of worlds crash, and only scenarios stop one")
        }
        Case::Output(OutputKind::TakeUpWallTime | OutputKind::StoreUnchecked) => FEW,
        Case::Input(InputKind::SearchFailed)
        | Case::Event(EventKind::GapWait | EventKind::ValidatorsChecked) => FEW,
        // The worlds of `signers` have second signers. Here it takes more liars than the cluster tolerates.
        Case::Input(InputKind::SightingVerified)
        | Case::Output(OutputKind::VerifySighting | OutputKind::SendEvidence)
        | Case::Event(EventKind::EvidenceFound) => FEW,
        Case::Event(EventKind::DecidedWithoutStart) => {
            Expected::Unreached("no node decides a duty before it has begun it")
        }
        Case::Event(
            EventKind::TrustedBeforeGenesis | EventKind::TrustedAlone | EventKind::TrustedByOperator,
        ) => Expected::Unreached("no notice is given if the ledger is trusted from the start"),
        // Few worlds run long enough for a node to finish waiting when no peer responds.
        Case::Event(EventKind::TrustedAfterWaiting) => FEW,
        // Real duplicates count as liars, whose engines are not counted here.
        Case::Event(EventKind::RunsTwiceAndIsOlder | EventKind::RunsTwiceAndIsNewer) => FEW,
        Case::Fault(FaultKind::UnknownPeer) => WIRE,
        Case::Fault(FaultKind::DecidedTwice) => Expected::Unreached("a proof of a decision is not a vote"),
        Case::Fault(FaultKind::TooManyExits) => LONG,
        Case::Fault(FaultKind::TooManyValues | FaultKind::ConflictingDecision) => FEW,
        Case::Input(_) | Case::Output(_) | Case::Event(_) | Case::Message(_) | Case::Fault(_) => YES,
    }
}

/// Where worlds reach a reason: refused attestation data, blocks, aggregates and contributions; refused requests and submissions of
/// clients; missed duties.
const fn of_reason(reason: Reason) -> [Expected; 7] {
    match reason {
        Reason::NotOurDuty => [NOT, NOT, NOT, NOT, YES, YES, NOT],
        Reason::TooEarly => [NOT, NOT, NOT, NOT, FEW, FEW, NOT],
        Reason::Expired => [NOT, NOT, NOT, NOT, YES, YES, NOT],
        Reason::UnknownFork
        | Reason::BlsEnded
        | Reason::NoFreeLeaf
        | Reason::PqKeyUnavailable
        | Reason::AwaitsDuty => [NOT; 7],
        Reason::BeaconNodeSilent => [NOT, NOT, NOT, NOT, YES, NOT, YES],
        Reason::Undecided => [NOT, NOT, NOT, NOT, YES, NOT, YES],
        Reason::RandaoIncomplete => [NOT, NOT, NOT, NOT, YES, NOT, YES],
        Reason::LedgerRefused => [NOT, NOT, NOT, NOT, YES, FEW, YES],
        Reason::LedgerUnavailable => [YES, YES, NOT, NOT, YES, FEW, YES],
        Reason::ValidatorClientSilent => [NOT, NOT, NOT, NOT, NOT, NOT, YES],
        Reason::PartialsMissing => [NOT, NOT, NOT, NOT, NOT, NOT, YES],
        Reason::PublicationFailed => [NOT, NOT, NOT, NOT, NOT, NOT, YES],
        Reason::WrongSignature => [NOT, NOT, NOT, NOT, YES, YES, NOT],
        Reason::NotTheDecidedValue => [NOT, NOT, YES, NOT, YES, YES, NOT],
        Reason::TooManyRequests => [NOT, NOT, NOT, NOT, LOAD, LOAD, NOT],
        Reason::WrongKindOfValue => [YES, YES, YES, YES, LIARS, LIARS, LIARS],
        Reason::ForeignValidator => [YES, YES, YES, YES, LIARS, LIARS, LIARS],
        Reason::OmitsValidators => [FEW, NOT, FEW, YES, NOT, NOT, YES],
        Reason::WrongCommittee => [YES, NOT, YES, YES, LIARS, LIARS, LIARS],
        Reason::WrongSlot => [YES, YES, YES, YES, LIARS, LIARS, FEW],
        Reason::WrongEpoch => [YES, NOT, NOT, NOT, LIARS, LIARS, LIARS],
        Reason::CheckpointsDiffer => [YES, NOT, NOT, NOT, NOT, NOT, NOT],
        Reason::CheckpointsUnconfirmed => [NOT, NOT, NOT, NOT, YES, NOT, YES],
        Reason::SourceContradicted => [NOT, NOT, NOT, NOT, THRESHOLD, THRESHOLD, THRESHOLD],
        Reason::DutiesUnknown => [NOT, NOT, NOT, NOT, YES, YES, FEW],
        Reason::OwnViewMissing => [NOT, NOT, NOT, NOT, NOT, NOT, NOT],
        Reason::WrongProposer => [NOT, YES, NOT, NOT, NOT, NOT, NOT],
        Reason::ParentUnknown => [NOT, YES, NOT, NOT, NOT, NOT, NOT],
        Reason::WrongRandao => [NOT, YES, NOT, NOT, NOT, NOT, NOT],
        Reason::WrongFeeRecipient => [NOT, YES, NOT, NOT, FEW, FEW, FEW],
        Reason::LedgerRefusesValue => [YES, FEW, NOT, NOT, FEW, NOT, FEW],
        Reason::StartedLate => [NOT, NOT, NOT, NOT, YES, NOT, YES],
        Reason::Switch | Reason::NoPreferences => [NOT; 7],
        Reason::SelectionsMissing => [NOT, NOT, NOT, NOT, YES, NOT, NOT],
        Reason::NotAnAggregator => [NOT, NOT, FEW, SMALL, YES, NOT, NOT],
        Reason::AttestationUndecided => [NOT, NOT, NOT, NOT, FEW, NOT, YES],
        Reason::HeadsDiffer => [NOT, NOT, NOT, NOT, NOT, NOT, YES],
        Reason::SyncMessageIncomplete => [NOT, NOT, NOT, NOT, YES, NOT, YES],
        Reason::OtherBlock => [NOT, NOT, NOT, YES, NOT, NOT, NOT],
        Reason::AggregatesDiffer => [NOT, NOT, FEW, YES, LIARS, LIARS, LIARS],
        Reason::ThinAggregate => [NOT, NOT, YES, YES, NOT, NOT, NOT],
        Reason::SignedOtherwise => [NOT, NOT, NOT, NOT, NOT, YES, NOT],
        Reason::BuilderNotWanted => [NOT, YES, NOT, NOT, FEW, FEW, FEW],
        Reason::TooManyExits => [NOT, NOT, NOT, NOT, NOT, LONG, NOT],
        Reason::LedgerUnwitnessed => [NOT, NOT, NOT, NOT, YES, FEW, FEW],
        Reason::AttestedElsewhere | Reason::BlocksUnsearched => [NOT, NOT, NOT, NOT, FEW, FEW, FEW],
        Reason::RunTwice => [NOT, NOT, NOT, NOT, FEW, FEW, FEW],
        Reason::Brake | Reason::ValidatorSlashed => [NOT, NOT, NOT, NOT, FEW, FEW, FEW],
        Reason::SharesExpired => [HANDOVER, HANDOVER, NOT, NOT, HANDOVER, HANDOVER, HANDOVER],
        Reason::HeadUnknown => [YES, NOT, NOT, NOT, NOT, NOT, NOT],
        Reason::SelectionIncomplete => [NOT, NOT, NOT, NOT, NOT, YES, NOT],
        Reason::BlockOptimistic => [NOT, NOT, NOT, NOT, NOT, NOT, NOT],
        Reason::PayloadDiffers => [YES, NOT, NOT, NOT, NOT, NOT, NOT],
        Reason::PayloadTooEarly => [YES, NOT, NOT, NOT, NOT, NOT, NOT],
        Reason::WrongPriorities => [NOT, NOT, NOT, NOT, NOT, NOT, NOT],
        Reason::BlobsMissing | Reason::StaleParent | Reason::PaysTooLittle => {
            [NOT, FEW, NOT, NOT, NOT, NOT, NOT]
        }
        Reason::ParentPayloadDropped => [
            NOT,
            Expected::Unreached("only in scenarios does a beacon node lack a payload"),
            NOT,
            NOT,
            NOT,
            NOT,
            NOT,
        ],
        Reason::HeadOffTarget => [FEW, NOT, NOT, NOT, NOT, NOT, NOT],
        Reason::PayloadMissing => [NOT, FEW, NOT, NOT, LIARS, LIARS, LIARS],
        Reason::LeaderDidNotPublish => [NOT, NOT, NOT, NOT, YES, NOT, YES],
        Reason::PublicationUnseen => [NOT, NOT, NOT, NOT, NOT, NOT, FEW],
        Reason::NoBlock => [NOT, NOT, NOT, NOT, YES, NOT, NOT],
        Reason::BlockLate => [NOT, NOT, NOT, NOT, FEW, NOT, FEW],
        Reason::DecidedLate | Reason::PartialsLate | Reason::HeadOptimistic => {
            [NOT, NOT, NOT, NOT, NOT, NOT, FEW]
        }
    }
}

/// Whether the faulty beacon nodes of worlds give values that their own nodes refuse for this reason.
const fn is_seen_in_own_values(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::WrongSlot
            | Reason::WrongKindOfValue
            | Reason::WrongEpoch
            | Reason::WrongCommittee
            | Reason::WrongProposer
            | Reason::WrongFeeRecipient
            | Reason::ForeignValidator
            | Reason::PayloadTooEarly
    )
}

const fn of_payload_vote(reason: Reason) -> Expected {
    match reason {
        Reason::ForeignValidator | Reason::HeadUnknown | Reason::PayloadDiffers => YES,
        Reason::WrongKindOfValue | Reason::WrongSlot | Reason::OmitsValidators => FEW,
        _ => NOT,
    }
}

/// Returns the expected coverage of a ledger rejection: first for a proposed value, then for a decided one.
const fn of_rejection(rejection: RejectionKind) -> [Expected; 2] {
    match rejection {
        RejectionKind::UnknownValidator => [FIRST, FIRST],
        RejectionKind::DutyMismatch => [FIRST, FIRST],
        RejectionKind::NumberOutOfRange => [FIRST, FIRST],
        RejectionKind::BeyondPresent => [FIRST, FIRST],
        RejectionKind::SourceAfterTarget => [FIRST, FIRST],
        RejectionKind::DoubleVote => [YES, YES],
        RejectionKind::Surrounding => [LONG, LONG],
        RejectionKind::Surrounded => [LONG, LONG],
        RejectionKind::SourceBelowFloor => [YES, YES],
        RejectionKind::TargetBelowFloor => [YES, YES],
        RejectionKind::ConflictingBlock => [FEW, FEW],
        RejectionKind::SlotBelowFloor => [FEW, FEW],
        RejectionKind::SharesExpired => [HANDOVER, HANDOVER],
        RejectionKind::DoppelgangerCheck
        | RejectionKind::SignedElsewhere
        | RejectionKind::ValidatorSlashed => {
            [Expected::Unreached("the node still votes for values that it may not sign"), YES]
        }
        RejectionKind::StoreFailed => [Expected::Unreached("a check writes nothing"), YES],
        RejectionKind::LedgerClosed => [YES, YES],
    }
}

/// The differences between the expected cases and those reached. None before there are enough worlds.
pub fn differences(coverage: &Coverage) -> Vec<String> {
    if coverage.worlds() < ENOUGH_WORLDS {
        return Vec::new();
    }
    let difference = |case: Case| {
        let what = format!("{} {}", case.about(), case.name());
        match (expected(case), coverage.of(case)) {
            (Expected::Reached, 0) => Some(format!("no world reached this: {what}")),
            (Expected::Unreached(why), worlds @ 1..) => {
                Some(format!("{worlds} worlds reached this unexpectedly ({why}): {what}"))
            }
            _ => None,
        }
    };
    Case::all().filter_map(difference).collect()
}

#[cfg(test)]
mod tests {
    use super::super::WorldCoverage;
    use super::*;

    /// Worlds that only reached a tick.
    fn idle(worlds: u64) -> Coverage {
        let mut coverage = Coverage::default();
        let mut world = WorldCoverage::default();
        world.input(&duty::Input::Tick);
        (0..worlds).for_each(|_| coverage.add(&world));
        coverage
    }

    #[test]
    fn a_missing_case_is_reported_after_enough_worlds() {
        assert_eq!(differences(&idle(ENOUGH_WORLDS - 1)), Vec::<String>::new());
        let is_missed =
            |case: &Case| expected(*case) == Expected::Reached && *case != Case::Input(InputKind::Tick);
        assert_eq!(differences(&idle(ENOUGH_WORLDS)).len(), Case::all().filter(is_missed).count());
    }

    #[test]
    fn an_unexpected_case_is_reported_with_its_reason() {
        let mut coverage = idle(ENOUGH_WORLDS);
        let mut world = WorldCoverage::default();
        world.input(&duty::Input::WatermarksUnsupported(qbft::PeerIndex(1)));
        coverage.add(&world);
        let expected = "1 worlds reached this unexpectedly (needs a cluster with nodes of other clients): \
            inputs of engines WatermarksUnsupported";
        assert!(differences(&coverage).iter().any(|difference| difference == expected));
    }
}
