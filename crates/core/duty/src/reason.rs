//! The closed list of reasons why something was not done. Each has a machine-readable code and an explanation for the operator.

mod texts;

use std::fmt;

use crate::DutyKind;

/// Why a value or a request was rejected, or a duty was missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reason {
    /// No validator of the cluster has this duty.
    NotOurDuty,
    /// The slot is too far ahead.
    TooEarly,
    /// The duty's deadline has passed.
    Expired,
    /// The local beacon node did not deliver the value that was to be agreed on.
    BeaconNodeSilent,
    /// Consensus reached no decision, because too few peers took part.
    Undecided,
    /// Too few partial RANDAO reveals for a block.
    RandaoIncomplete,
    /// The ledger refused to permit the signature.
    LedgerRefused,
    /// The ledger could not write to disk.
    LedgerUnavailable,
    /// The validator client never signed.
    ValidatorClientSilent,
    /// Fewer partial signatures than the threshold arrived.
    PartialsMissing,
    /// The beacon node did not accept the publication.
    PublicationFailed,
    /// The signature is not valid for the key share.
    WrongSignature,
    /// What was signed is not what the cluster decided.
    NotTheDecidedValue,
    /// Too many requests are already pending.
    TooManyRequests,
    /// The value is empty, or is for a different kind of duty.
    WrongKindOfValue,
    /// The value includes a validator that is not on duty.
    ForeignValidator,
    /// The value leaves out validators that are on duty.
    OmitsValidators,
    /// The value gives a validator a different committee position than the beacon node does.
    WrongCommittee,
    /// The value is for another slot.
    WrongSlot,
    /// The source or target epoch is wrong for the slot.
    WrongEpoch,
    /// The attestation's source or target checkpoint differs from the local beacon node's.
    CheckpointsDiffer,
    /// The beacon nodes returned attestation data, but too few of them have agreed on its source and target checkpoints to satisfy this
    /// node's settings.
    CheckpointsUnconfirmed,
    /// This node's beacon nodes contradict the decided source checkpoint. Checked only if the signing threshold is larger than the
    /// consensus quorum. Otherwise the nodes that decided can complete the signature on their own, so refusing would not stop the
    /// attestation.
    SourceContradicted,
    /// The duties of the slot are not known yet.
    DutiesUnknown,
    /// The local beacon node has not responded yet.
    OwnViewMissing,
    /// The block has the wrong proposer.
    WrongProposer,
    /// The block's parent is unknown to the local beacon node.
    ParentUnknown,
    /// The block's RANDAO reveal is not the validator's.
    WrongRandao,
    /// The block pays a fee recipient other than the cluster's.
    WrongFeeRecipient,
    /// The block pays the wrong fee recipient. The cluster had published no proposer preferences, which would have announced the right one.
    NoPreferences,
    /// Signing the value would be slashable.
    LedgerRefusesValue,
    /// The node started while the duty may have been under way.
    StartedLate,
    /// The nodes were switching to new key shares.
    Switch,
    /// Too few partial selection proofs to determine who aggregates.
    SelectionsMissing,
    /// The validator does not aggregate in this slot.
    NotAnAggregator,
    /// The attestation data to aggregate was not decided.
    AttestationUndecided,
    /// The nodes signed different head blocks in their sync committee messages.
    HeadsDiffer,
    /// A sync contribution needs the cluster's sync committee message, but that message's partial signatures have not been combined.
    SyncMessageIncomplete,
    /// The contribution is for a different block than the cluster's sync committee message.
    OtherBlock,
    /// The value gives different aggregates to validators in the same committee.
    AggregatesDiffer,
    /// The aggregate is missing attestations that the local beacon node has.
    ThinAggregate,
    /// This node's key share has already signed a different message for the duty.
    SignedOtherwise,
    /// The block comes from a builder, but the cluster does not accept builder blocks.
    BuilderNotWanted,
    /// Too many exits are already waiting for signatures.
    TooManyExits,
    /// The rollback check has not yet confirmed that the ledger is up to date.
    LedgerUnwitnessed,
    /// Two processes are running as this node, and this is the newer one.
    RunTwice,
    /// A validator of the cluster is slashed, and the operator has not acknowledged that.
    Brake,
    /// This node's key shares have been replaced by new ones.
    SharesExpired,
    /// None of this node's beacon nodes returned the block that the attestation votes for as head.
    HeadUnknown,
    /// The validator client used its own partial selection proof instead of the complete one.
    SelectionIncomplete,
    /// The local beacon node has not verified the block that is attested to or built on.
    BlockOptimistic,
    /// The attestation or payload attestation disagrees with the local beacon node about the block's payload.
    PayloadDiffers,
    /// The attestation votes for a block of the same slot, and claims that the block's payload was present. The payload cannot be present
    /// that early.
    PayloadTooEarly,
    /// The leader's list of commonly supported versions, protocols and block types does not follow from the peers' reports.
    WrongPriorities,
    /// The numbers of blobs and proofs do not match the block's commitments.
    BlobsMissing,
    /// The block's parent is too old. The block would skip two blocks of the local beacon node's chain, or one block that arrived in time
    /// for its slot's attestations.
    StaleParent,
    /// The proposed block drops its parent's payload, whereas the local beacon node builds on that payload.
    ParentPayloadDropped,
    /// The block's bid or payload pays too little.
    PaysTooLittle,
    /// The attestation's head does not descend from its target checkpoint.
    HeadOffTarget,
    /// The block commits to a payload that is not available.
    PayloadMissing,
    /// The local beacon node has seen no block of the slot, so there is no payload to attest to.
    NoBlock,
    /// The local beacon node built the block too late for the cluster to agree on it and sign it.
    BlockLate,
    /// The cluster decided too close to the deadline to sign.
    DecidedLate,
    /// Enough partial signatures arrived, but some only after the deadline.
    PartialsLate,
    /// The local beacon node's head is not verified, so no sync committee duty is signed.
    HeadOptimistic,
    /// The node that built the decided block has not published it, or has not sent its payload.
    LeaderDidNotPublish,
    /// Another node was responsible for publishing the decided block, and the local beacon nodes cannot show whether it did.
    PublicationUnseen,
    /// The validator is slashed.
    ValidatorSlashed,
}

/// The steps of a duty, in order. A missed duty stopped at one of these steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Step {
    /// The beacon node reports who has the duty.
    Schedule,
    /// Selection proofs determine who aggregates.
    Select,
    /// The beacon node supplies the value to sign.
    Fetch,
    /// The cluster agrees on the value.
    Agree,
    /// The slashing ledger permits signing the value.
    Permit,
    /// The validator client signs the value.
    Sign,
    /// The nodes exchange what their validator clients signed.
    Exchange,
    /// The beacon node accepts the fully signed message.
    Publish,
}

impl Step {
    /// The name in logs and in the handbook.
    pub const fn name(self) -> &'static str {
        match self {
            Step::Schedule => "schedule",
            Step::Select => "select",
            Step::Fetch => "fetch",
            Step::Agree => "agree",
            Step::Permit => "permit",
            Step::Sign => "sign",
            Step::Exchange => "exchange",
            Step::Publish => "publish",
        }
    }
}

impl Reason {
    /// Every reason, in the order of the operator's handbook.
    pub const ALL: [Reason; 68] = [
        Reason::NotOurDuty,
        Reason::TooEarly,
        Reason::Expired,
        Reason::BeaconNodeSilent,
        Reason::Undecided,
        Reason::RandaoIncomplete,
        Reason::LedgerRefused,
        Reason::LedgerUnavailable,
        Reason::ValidatorClientSilent,
        Reason::PartialsMissing,
        Reason::PublicationFailed,
        Reason::WrongSignature,
        Reason::NotTheDecidedValue,
        Reason::TooManyRequests,
        Reason::WrongKindOfValue,
        Reason::ForeignValidator,
        Reason::OmitsValidators,
        Reason::WrongCommittee,
        Reason::WrongSlot,
        Reason::WrongEpoch,
        Reason::CheckpointsDiffer,
        Reason::CheckpointsUnconfirmed,
        Reason::SourceContradicted,
        Reason::DutiesUnknown,
        Reason::OwnViewMissing,
        Reason::WrongProposer,
        Reason::ParentUnknown,
        Reason::WrongRandao,
        Reason::WrongFeeRecipient,
        Reason::NoPreferences,
        Reason::LedgerRefusesValue,
        Reason::StartedLate,
        Reason::Switch,
        Reason::SelectionsMissing,
        Reason::NotAnAggregator,
        Reason::AttestationUndecided,
        Reason::HeadsDiffer,
        Reason::SyncMessageIncomplete,
        Reason::OtherBlock,
        Reason::AggregatesDiffer,
        Reason::ThinAggregate,
        Reason::SignedOtherwise,
        Reason::BuilderNotWanted,
        Reason::TooManyExits,
        Reason::LedgerUnwitnessed,
        Reason::RunTwice,
        Reason::Brake,
        Reason::SharesExpired,
        Reason::HeadUnknown,
        Reason::SelectionIncomplete,
        Reason::BlockOptimistic,
        Reason::PayloadDiffers,
        Reason::PayloadTooEarly,
        Reason::WrongPriorities,
        Reason::BlobsMissing,
        Reason::StaleParent,
        Reason::ParentPayloadDropped,
        Reason::PaysTooLittle,
        Reason::HeadOffTarget,
        Reason::PayloadMissing,
        Reason::NoBlock,
        Reason::BlockLate,
        Reason::DecidedLate,
        Reason::PartialsLate,
        Reason::HeadOptimistic,
        Reason::LeaderDidNotPublish,
        Reason::PublicationUnseen,
        Reason::ValidatorSlashed,
    ];

    /// Returns the machine-readable code, which is stable across versions.
    pub const fn code(self) -> &'static str {
        self.entry().code
    }

    /// The reason with this code, if this release knows it.
    pub fn with_code(code: &str) -> Option<Reason> {
        Reason::ALL.into_iter().find(|reason| reason.code() == code)
    }

    /// The step at which a duty stops for this reason.
    pub const fn step(self) -> Step {
        match self {
            Reason::NotOurDuty
            | Reason::TooEarly
            | Reason::Expired
            | Reason::DutiesUnknown
            | Reason::TooManyRequests => Step::Schedule,
            Reason::SelectionsMissing | Reason::NotAnAggregator | Reason::SelectionIncomplete => Step::Select,
            Reason::BeaconNodeSilent
            | Reason::CheckpointsUnconfirmed
            | Reason::NoBlock
            | Reason::RandaoIncomplete
            | Reason::AttestationUndecided
            | Reason::SyncMessageIncomplete => Step::Fetch,
            Reason::Undecided
            | Reason::StartedLate
            | Reason::Switch
            | Reason::WrongKindOfValue
            | Reason::ForeignValidator
            | Reason::OmitsValidators
            | Reason::WrongCommittee
            | Reason::WrongSlot
            | Reason::WrongEpoch
            | Reason::CheckpointsDiffer
            | Reason::SourceContradicted
            | Reason::OwnViewMissing
            | Reason::WrongProposer
            | Reason::ParentUnknown
            | Reason::HeadUnknown
            | Reason::BlockOptimistic
            | Reason::PayloadDiffers
            | Reason::PayloadTooEarly
            | Reason::WrongPriorities
            | Reason::BlobsMissing
            | Reason::StaleParent
            | Reason::ParentPayloadDropped
            | Reason::PaysTooLittle
            | Reason::HeadOffTarget
            | Reason::PayloadMissing
            | Reason::WrongRandao
            | Reason::WrongFeeRecipient
            | Reason::NoPreferences
            | Reason::OtherBlock
            | Reason::AggregatesDiffer
            | Reason::ThinAggregate
            | Reason::BuilderNotWanted => Step::Agree,
            Reason::LedgerRefused
            | Reason::LedgerUnavailable
            | Reason::LedgerRefusesValue
            | Reason::LedgerUnwitnessed
            | Reason::RunTwice
            | Reason::Brake
            | Reason::ValidatorSlashed
            | Reason::SharesExpired => Step::Permit,
            Reason::ValidatorClientSilent
            | Reason::WrongSignature
            | Reason::NotTheDecidedValue
            | Reason::SignedOtherwise
            | Reason::TooManyExits => Step::Sign,
            Reason::PartialsMissing | Reason::HeadsDiffer => Step::Exchange,
            Reason::PublicationFailed | Reason::LeaderDidNotPublish | Reason::PublicationUnseen => {
                Step::Publish
            }
            Reason::BlockLate => Step::Fetch,
            Reason::DecidedLate => Step::Agree,
            Reason::PartialsLate => Step::Exchange,
            Reason::HeadOptimistic => Step::Sign,
        }
    }

    /// Whether a rejection for this reason may just mean that this node is slightly behind its peers.
    pub(crate) const fn may_mean_behind(self) -> bool {
        matches!(
            self,
            Reason::CheckpointsDiffer
                | Reason::ParentUnknown
                | Reason::HeadUnknown
                | Reason::PayloadDiffers
                | Reason::LedgerUnavailable
        )
    }

    /// Whether peers had the time and opportunity to sign a duty that was missed for this reason. If not, no peer is blamed for a missing
    /// signature.
    pub const fn peers_could_sign(self) -> bool {
        !matches!(
            self,
            Reason::DutiesUnknown
                | Reason::BlockLate
                | Reason::DecidedLate
                | Reason::LeaderDidNotPublish
                | Reason::PublicationUnseen
                | Reason::ValidatorSlashed
        )
    }

    /// Returns the explanation for the operator: what the reason means and what to do about it.
    pub const fn text(self) -> &'static str {
        self.entry().text
    }

    /// Returns the explanation for the operator, tailored to a duty of this kind.
    pub const fn text_for(self, kind: DutyKind) -> &'static str {
        self.entry_for(kind).text
    }

    /// Returns only the cause from the explanation for a duty of this kind, without the advice.
    pub const fn cause_for(self, kind: DutyKind) -> &'static str {
        self.entry_for(kind).cause
    }

    /// Returns only the advice from the explanation for a duty of this kind, if there is any.
    pub const fn step_for(self, kind: DutyKind) -> Option<&'static str> {
        self.entry_for(kind).step
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code(), self.text())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_requests_no_selections_is_informed_of_its_switch() {
        for kind in DutyKind::ALL {
            let text = Reason::ValidatorClientSilent.text_for(kind);
            let is_selection =
                matches!(kind, DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution);
            assert_eq!(text.contains("--distributed"), is_selection, "{kind}");
        }
    }

    #[test]
    fn only_responses_to_a_validator_client_name_one() {
        let naming = Reason::ALL.into_iter().filter(|reason| reason.text().contains("validator client"));
        let responses = [
            Reason::NotOurDuty,
            Reason::TooEarly,
            Reason::NotTheDecidedValue,
            Reason::TooManyRequests,
            Reason::SelectionIncomplete,
        ];
        assert_eq!(Vec::from_iter(naming), responses, "a node that signs itself has none");
    }

    #[test]
    fn codes_are_distinct_and_complete() {
        let codes: std::collections::BTreeSet<_> = Reason::ALL.iter().map(|reason| reason.code()).collect();
        assert_eq!(codes.len(), Reason::ALL.len());
        assert!(Reason::ALL.iter().all(|reason| reason.text().ends_with('.')));
        assert!(Reason::ALL.windows(2).all(|pair| pair[0] < pair[1]), "each variant is listed, in order");
        assert_eq!(Reason::ValidatorSlashed as usize + 1, Reason::ALL.len());
    }
}
