//! The invariants, each with its name and text.

use std::fmt;

/// A property that is checked after every event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Invariant {
    NothingSlashableIsReleased,
    NothingSlashableCanBeCompleted,
    NoDoppelganger,
    BrakeHolds,
    BrakeHasACause,
    ReleasedIsPermitted,
    ReleasedIsDurable,
    LedgersOnlyGrow,
    LedgerHasEverySignature,
    OneDecision,
    DecisionsMatchTheirDuty,
    PartialsSignTheDecision,
    OneVotePerRound,
    DutiesBeginOnce,
    EveryDutyEndsOnce,
    NothingIsSentAfterTheEnd,
    FeesGoToTheCluster,
    VotesHaveReportedCheckpoints,
    OwnShareOnly,
    SignedOnce,
    CompletedByAThreshold,
    GroupSignaturesVerify,
    PublishedOnce,
    OnlyLiarsAreNamed,
    MemoryIsBounded,
    NoBusyLoop,
    NotesAreCurrent,
    AtMostOneResponse,
    NoPanic,
    DecidedByTheFirstAbleLeader,
    EveryNodeDecides,
    EveryNodeCompletesEveryVote,
    EveryDutyIsPublished,
    EveryRequestGetsResponse,
    SameSeedSameEvents,
}

impl Invariant {
    pub const fn text(self) -> &'static str {
        match self {
            Invariant::NothingSlashableIsReleased => {
                "no honest node releases two partial signatures that are slashable together"
            }
            Invariant::NothingSlashableCanBeCompleted => {
                "no two slashable group signatures can be formed from what honest nodes released and liars can sign"
            }
            Invariant::NoDoppelganger => {
                "no honest node signs an attestation or a block while another client attests with the whole keys"
            }
            Invariant::ReleasedIsPermitted => {
                "a node releases votes and blocks only with a permit of its ledger"
            }
            Invariant::BrakeHolds => {
                "a node whose brake is engaged releases no new vote or block, also after a restart"
            }
            Invariant::BrakeHasACause => {
                "a brake engages only for a validator that a beacon node has reported as slashed, or that has a second signer"
            }
            Invariant::ReleasedIsDurable => "every released signature is durable on disk",
            Invariant::LedgersOnlyGrow => "a reopened ledger refuses everything that it refused before",
            Invariant::LedgerHasEverySignature => {
                "a ledger refuses what is slashable together with any signature of its node"
            }
            Invariant::OneDecision => "a duty has one decision over all honest nodes, rounds and restarts",
            Invariant::DecisionsMatchTheirDuty => "a decision has the slot, kind and validators of its duty",
            Invariant::PartialsSignTheDecision => "an honest node signs only what was decided",
            Invariant::OneVotePerRound => {
                "an honest node names one value in a round for each kind of message, also after a restart"
            }
            Invariant::DutiesBeginOnce => {
                "a node begins a duty once between two restarts, and at most one slot early"
            }
            Invariant::EveryDutyEndsOnce => {
                "a node reports every duty that it expected once, as done or as missed, when it is over at the latest"
            }
            Invariant::NothingIsSentAfterTheEnd => "a node sends nothing for a duty that is over",
            Invariant::FeesGoToTheCluster => {
                "what an honest node signs pays a fee recipient that is valid in its epoch, or a builder if the cluster accepts builders"
            }
            Invariant::VotesHaveReportedCheckpoints => {
                "a vote that an honest node signs has checkpoints that the beacon node of an honest node reported"
            }
            Invariant::OwnShareOnly => "a node sends only valid signatures of its own key share",
            Invariant::SignedOnce => "a node signs one message for each seat of a duty",
            Invariant::CompletedByAThreshold => {
                "a group signature has a threshold of partial signatures of one root"
            }
            Invariant::GroupSignaturesVerify => "a group signature verifies with the validator's key",
            Invariant::PublishedOnce => "a node publishes one signature for each seat of a duty",
            Invariant::OnlyLiarsAreNamed => "no honest node is named for its requests or its payloads",
            Invariant::MemoryIsBounded => {
                "what a node holds is limited by duties alive, peers and validators"
            }
            Invariant::NoBusyLoop => "the timer of a node is in the future",
            Invariant::NotesAreCurrent => "an engine's caches and notes equal a new computation",
            Invariant::AtMostOneResponse => "each request of a client is answered once",
            Invariant::NoPanic => "no input makes a node panic",
            Invariant::DecidedByTheFirstAbleLeader => {
                "after the faults every duty is decided in the first round whose leader runs and has a value in time"
            }
            Invariant::EveryNodeDecides => "after the faults every running node decides every duty",
            Invariant::EveryNodeCompletesEveryVote => {
                "after the faults every running node completes and publishes every vote and block by itself"
            }
            Invariant::EveryDutyIsPublished => "after the faults every duty is published",
            Invariant::SameSeedSameEvents => "the same seed gives the same events",
            Invariant::EveryRequestGetsResponse => {
                "every request of a client is answered before its duty is over"
            }
        }
    }
}

impl fmt::Display for Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub invariant: Invariant,
    pub detail: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}, but {}", self.invariant, self.invariant, self.detail)
    }
}

pub(crate) type Verdict = Result<(), Violation>;

pub(crate) fn ensure(holds: bool, invariant: Invariant, detail: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err(Violation { invariant, detail: detail() }) }
}
