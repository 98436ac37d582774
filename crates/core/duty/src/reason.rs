//! The closed list of reasons why something was not done. Each has a machine-readable code and an explanation for the operator.

mod texts;

use std::fmt;

use crate::DutyKind;

/// Why a value or a request was rejected, or a duty was missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reason {
    /// No validator of the cluster has this duty.
    NotOurDuty,
    /// The duty's slot is too far in the future. Most duties are accepted at most one slot ahead of this node's clock.
    TooEarly,
    Expired,
    /// The duty belongs to a fork that this release does not know.
    UnknownFork,
    /// The request is for a BLS signature, which the chain no longer takes from Izar on.
    BlsEnded,
    /// The validator's post-quantum key had too few free leaves.
    NoFreeLeaf,
    /// The keeper could not use the validator's post-quantum key.
    PqKeyUnavailable,
    /// After a gap, the node watches one attestation duty pass, to see whether somebody else signs.
    AwaitsDuty,
    /// The local beacon node did not return the data for the duty, such as attestation data or a block.
    BeaconNodeSilent,
    /// The duty could not be signed: too few peers took part in consensus to agree on its data.
    Undecided,
    /// Too few partial RANDAO reveals for a block.
    RandaoIncomplete,
    /// The ledger refused to allow the signature.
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
    /// A request from the validator client was refused, because too many of its requests or signature checks are already pending.
    TooManyRequests,
    /// The data proposed in consensus is empty, or is for a different kind of duty.
    WrongKindOfValue,
    /// The data proposed in consensus includes a validator that does not have this duty.
    ForeignValidator,
    /// The data proposed in consensus leaves out validators that have this duty.
    OmitsValidators,
    /// The data proposed in consensus gives a validator a different committee position than the local beacon node does.
    WrongCommittee,
    /// The duty data that the consensus leader proposed is for a different slot than the duty.
    WrongSlot,
    WrongEpoch,
    /// The attestation's source or target checkpoint differs from the local beacon node's.
    CheckpointsDiffer,
    /// The beacon nodes returned attestation data, but too few of them have confirmed its source and target checkpoints, as required by
    /// settings such as `--beacon-node-quorum` and `--two-client-rule`.
    CheckpointsUnconfirmed,
    /// This node did not sign the attestation, because its beacon nodes contradict the source checkpoint that consensus decided.
    ///
    /// This check is meant to stop an attestation with a wrong source. It applies only if the signing threshold is higher than the
    /// consensus quorum. Otherwise the quorum that made the decision could complete the signature without this node.
    SourceContradicted,
    /// The duties of the slot are not known yet.
    DutiesUnknown,
    /// The consensus leader's proposal cannot be validated yet, because the local beacon node has not returned the duty data to compare it
    /// with.
    OwnViewMissing,
    WrongProposer,
    ParentUnknown,
    /// The block's RANDAO reveal is not the validator's.
    WrongRandao,
    WrongFeeRecipient,
    /// The block pays the wrong fee recipient, and the cluster had published no proposer preferences for the slot (Gloas). Those
    /// preferences are how the network learns the validator's fee recipient.
    NoPreferences,
    /// Signing the value would be slashable.
    LedgerRefusesValue,
    /// This node started too recently to vote in the duty's consensus, which may already have begun. It only follows the result.
    StartedLate,
    /// The duty was missed because it fell in the first slot after a key rotation, when too few nodes had restarted with their new key
    /// shares.
    Switch,
    /// Too few partial selection proofs to determine who aggregates.
    SelectionsMissing,
    /// The validator does not aggregate in this slot.
    NotAnAggregator,
    /// The cluster did not reach consensus on the slot's attestation data, so there is nothing to aggregate.
    AttestationUndecided,
    /// The nodes signed different head blocks in their sync committee messages.
    HeadsDiffer,
    /// A sync contribution needs the cluster's sync committee message, but that message's partial signatures have not been combined.
    SyncMessageIncomplete,
    /// The proposed sync contribution is for a different block root than the one that the validator signed in its sync committee message
    /// for the slot.
    OtherBlock,
    /// A consensus value lists an empty aggregate, or different aggregates for two aggregators of the same committee. Validator clients
    /// request aggregates by committee, so each committee can have only one.
    ///
    /// The same rule applies to sync contributions for the same subcommittee and block.
    AggregatesDiffer,
    /// The aggregate is missing attestations that the local beacon node has.
    ThinAggregate,
    /// This node's key share has already signed a different message for the duty.
    SignedOtherwise,
    /// The block comes from a builder, but the cluster does not accept builder blocks.
    BuilderNotWanted,
    TooManyExits,
    /// Signing is held back because this node has not yet ruled out that its ledger is an outdated copy.
    LedgerUnwitnessed,
    /// Signing is suspended because two processes are running with this node's identity, and the local process started later than the
    /// other.
    RunTwice,
    /// A validator of the cluster is slashed or has a second signer, and the operator has not acknowledged that.
    Brake,
    /// This node has not attested for two epochs, and the chain shows that the validators have attested without it.
    AttestedElsewhere,
    /// This node has not attested for two epochs, and no beacon node has served the recent blocks.
    BlocksUnsearched,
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
    /// The consensus leader's merged list of supported versions, protocols and block types is wrong. Recomputing it from the nodes' own
    /// lists gives a different result.
    WrongPriorities,
    /// The numbers of blobs and proofs do not match the block's commitments.
    BlobsMissing,
    /// The proposed block builds on a parent that is too old. It would orphan two or more blocks of the local beacon node's chain, or a
    /// single block that arrived before its slot's attestations were due.
    StaleParent,
    /// The proposed block treats its parent's execution payload as missing (Gloas), but the local beacon node has that payload and builds
    /// on it.
    ParentPayloadDropped,
    /// The proposed block pays the proposer too little. One of these applies:
    ///
    /// - Its builder bid is below `--builder-min-bid`.
    /// - Its builder bid is too low compared with this node's own block, normally less than half of its value.
    /// - Its payload has no transactions and so pays nothing, while this node's own block pays at least 0.01 ETH.
    PaysTooLittle,
    /// The attestation's head does not descend from its target checkpoint.
    HeadOffTarget,
    /// The consensus leader proposed a self-built Gloas block without the matching execution payload, so nobody could publish that payload.
    PayloadMissing,
    /// The local beacon node has seen no block of the slot, so there is no payload to attest to.
    NoBlock,
    /// The local beacon node built the block too late for the cluster to agree on it and sign it.
    BlockLate,
    /// Consensus on the duty's data finished so late that there was no time left to sign before the deadline.
    DecidedLate,
    /// Enough partial signatures arrived, but some only after the deadline.
    PartialsLate,
    /// The local beacon node's head is not verified, so no sync committee duty is signed.
    HeadOptimistic,
    /// Another node built the decided block and kept its execution payload, but has not delivered. Before Gloas, that node has not
    /// published the block. From Gloas on, it has not sent this node the payload envelope to sign.
    LeaderDidNotPublish,
    /// The outcome of the block proposal is unknown. Another node had to publish the block, and this node's beacon nodes are too unhealthy
    /// or too far behind to show whether that happened.
    PublicationUnseen,
    ValidatorSlashed,
}

/// The steps of a duty, in order. A missed duty stopped at one of these steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Step {
    /// The first step of a duty: learning from the beacon node which validators have it.
    Schedule,
    /// The step of a duty in which the nodes combine selection proofs, to learn which validators aggregate.
    Select,
    /// The step of a duty in which the node fetches the data to sign, such as a block, from its beacon node.
    Fetch,
    /// The step of a duty in which the nodes reach consensus on the data to sign, such as a block.
    Agree,
    /// The step of a duty in which the slashing DB checks and records the agreed block or attestation, and so permits signing it.
    Permit,
    /// The validator client signs the value.
    Sign,
    /// The nodes exchange what their validator clients signed.
    Exchange,
    /// The last step of a duty: submitting the fully signed message to the beacon node.
    Publish,
}

impl Step {
    /// Returns the label for this step in logs and in docs/operate/reasons.md, such as `fetch`.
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
    /// Every reason why a duty or request can fail, in declaration order. docs/operate/reasons.md documents them for operators.
    pub const ALL: [Reason; 75] = [
        Reason::NotOurDuty,
        Reason::TooEarly,
        Reason::Expired,
        Reason::UnknownFork,
        Reason::BlsEnded,
        Reason::NoFreeLeaf,
        Reason::PqKeyUnavailable,
        Reason::AwaitsDuty,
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
        Reason::AttestedElsewhere,
        Reason::BlocksUnsearched,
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

    /// Returns the stage of a duty that this failure belongs to, such as fetching the data, reaching consensus or signing.
    pub const fn step(self) -> Step {
        match self {
            Reason::NotOurDuty
            | Reason::TooEarly
            | Reason::Expired
            | Reason::UnknownFork
            | Reason::BlsEnded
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
            | Reason::AttestedElsewhere
            | Reason::BlocksUnsearched
            | Reason::AwaitsDuty
            | Reason::ValidatorSlashed
            | Reason::SharesExpired => Step::Permit,
            Reason::ValidatorClientSilent
            | Reason::NoFreeLeaf
            | Reason::PqKeyUnavailable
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

    /// Given that a duty was missed for the reason `self`, whether peers still had the time and opportunity to send their partial
    /// signatures. If not, logs and metrics do not count a missing signature against the peer.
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

    pub const fn text_for(self, kind: DutyKind) -> &'static str {
        self.entry_for(kind).text
    }

    /// Returns the first part of the operator-facing message from `text_for`: what went wrong, without the advice on what to do.
    pub const fn cause_for(self, kind: DutyKind) -> &'static str {
        self.entry_for(kind).cause
    }

    /// Returns the advice to the operator on what to do about this failure in a duty of this `kind`, or `None` if there is no advice.
    /// `text_for` returns the cause and this advice together.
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
            Reason::BlsEnded,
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
