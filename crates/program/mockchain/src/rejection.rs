//! Reasons for which the chain refuses a message.

use eth::{CommitteeIndex, Epoch, Fork, PublicKeyBytes, Root, Slot, SubcommitteeIndex, ValidatorIndex};

/// Why the chain rejected a message. A rejection is always the sender's fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// No such validator.
    #[error("validator {0} is not in the registry")]
    UnknownValidator(ValidatorIndex),
    /// No validator with such a key.
    #[error("no validator has the key {0}")]
    UnknownKey(PublicKeyBytes),
    #[error("the signature is not validator {0}'s over this message")]
    WrongSignature(ValidatorIndex),
    #[error("the selection proof is not validator {0}'s")]
    WrongSelectionProof(ValidatorIndex),
    /// The selection proof is valid, but does not select the validator.
    #[error("validator {0} is not selected to aggregate")]
    NotAggregator(ValidatorIndex),
    /// The aggregate signature is not valid for the validators that the aggregation bits mark as participants.
    #[error("the aggregate's signature is not that of those whose bits are set")]
    WrongAggregateSignature,
    /// No bit is set.
    #[error("no bit is set: the aggregate is empty")]
    EmptyAggregate,
    /// The aggregate covers this many committees instead of exactly one.
    #[error("an aggregate is of exactly one committee, this one is of {0}")]
    CommitteeCount(usize),
    /// The slot has no committee with this index.
    #[error("there is no committee {0} in that slot")]
    UnknownCommittee(CommitteeIndex),
    #[error("the aggregate has {found} bits, its committee {expected} members")]
    BitCount { found: usize, expected: usize },
    /// The validator already sent a different message of this type for the slot, and only the first is accepted. This is not slashable.
    #[error("validator {validator} has sent another {what} for slot {slot}")]
    Second {
        validator: ValidatorIndex,
        /// The type of message that the validator sent twice with different content, such as "aggregate".
        what: &'static str,
        /// The slot for which the validator sent two different messages of the same type.
        slot: Slot,
    },
    /// The subcommittee index is out of range: there are only four subcommittees.
    #[error("there is no sync subcommittee {0}")]
    UnknownSubcommittee(SubcommitteeIndex),
    #[error("validator {validator} is not in the sync committee of slot {slot}")]
    NotInSyncCommittee { validator: ValidatorIndex, slot: Slot },
    #[error("validator {validator} is not in sync subcommittee {subcommittee}")]
    NotInSubcommittee { validator: ValidatorIndex, subcommittee: SubcommitteeIndex },
    /// The exit is for an epoch that has not begun.
    #[error("the exit is for epoch {0}, which has not begun")]
    ExitTooEarly(Epoch),
    #[error("validator {0} is leaving already")]
    AlreadyLeaving(ValidatorIndex),
    /// The chain's last validator cannot exit or be slashed, because the chain needs at least one.
    #[error("validator {0} is the last and has to stay")]
    LastValidator(ValidatorIndex),
    /// The validator is not active, or is too new to exit, request a withdrawal or be the source of a consolidation. Those operations
    /// require `SHARD_COMMITTEE_PERIOD` epochs since activation, unless the validator has been active since genesis.
    #[error("validator {0} has not been active for long enough")]
    TooYoung(ValidatorIndex),
    /// The validator cannot exit while it has a pending partial withdrawal.
    #[error("validator {0} waits for a partial withdrawal")]
    WithdrawalWaits(ValidatorIndex),
    /// A real chain would revert or ignore this execution-layer transaction, which is meant as a deposit, a withdrawal request or a
    /// consolidation request. The string says why.
    #[error("{0}")]
    Transaction(&'static str),
    /// A key's first deposit has an invalid signature.
    #[error(
        "the first deposit of {0} is not signed by that key for this network: a real chain would keep the money"
    )]
    DepositSignature(PublicKeyBytes),
    #[error("the deposit of {0} is not between 1 and 2048 ETH")]
    DepositAmount(PublicKeyBytes),
    /// The validators and pending deposits together would exceed this limit.
    #[error("this chain takes at most {0} validators and waiting deposits together")]
    TooManyDeposits(usize),
    #[error("the registration's time, {0}, is in the future")]
    RegistrationTooEarly(u64),
    /// The builder did not make this blinded block.
    #[error("no builder here knows the payload of block {0}")]
    UnknownPayload(Root),
    /// A payload was submitted without its blobs to a beacon node that did not build it.
    #[error("this beacon node did not build block {0} and has no blobs for its payload")]
    NotBuiltHere(Root),
    #[error("slashable: validator {validator} signed another {what}")]
    Slashable {
        validator: ValidatorIndex,
        /// A description of the earlier, conflicting message, such as `vote for target epoch 7`.
        what: String,
    },
    /// The message is for a slot that has not begun.
    #[error("BLS keys are void since Izar")]
    BlsEnded,
    #[error("the duties from Izar on are not known before that fork")]
    DutiesAwaitIzar,
    #[error("slot {0} has not begun")]
    TooEarly(Slot),
    /// The message or request arrived too long after its slot. The limit depends on its type. For example, an attestation must be from the
    /// current or previous epoch.
    #[error("slot {0} is too long ago")]
    TooLate(Slot),
    /// The attestation data has the wrong `index`. Since Electra, this field no longer holds the committee index. Since Gloas, it says
    /// whether the payload of an earlier slot's block is present.
    #[error("the index in the attestation's data must be {expected}")]
    DataIndex { expected: u64 },
    /// The validator is not assigned to this slot and committee.
    #[error("validator {validator} is not in that committee of slot {slot}")]
    WrongCommittee {
        /// The validator that submitted a message for a beacon committee to which it is not assigned.
        validator: ValidatorIndex,
        slot: Slot,
    },
    /// The target epoch is not the epoch of the attestation's slot.
    #[error("the target epoch {target} is not that of slot {slot}")]
    WrongTargetEpoch { slot: Slot, target: Epoch },
    #[error("block {0} is not known as a head of that slot")]
    UnknownHead(Root),
    /// The target is not the epoch's checkpoint on the attested head's branch.
    #[error("the target root is not the checkpoint of the head's branch, which is {expected}")]
    WrongTarget { expected: Root },
    /// The source is not the justified checkpoint of the head's branch.
    #[error("the source is not the justified checkpoint, which is {expected_root} of epoch {expected_epoch}")]
    WrongSource {
        expected_epoch: Epoch,
        /// The root of the justified checkpoint, which the attestation should have had as its source.
        expected_root: Root,
    },
    #[error("validator {expected} proposes in that slot, not {found}")]
    WrongProposer { expected: ValidatorIndex, found: ValidatorIndex },
    /// The RANDAO reveal is not the proposer's signature over the epoch.
    #[error("the RANDAO reveal is not validator {0}'s")]
    WrongRandao(ValidatorIndex),
    /// The block's parent is unknown, or is not from an earlier slot.
    #[error("the parent {0} is not known as a block before that slot")]
    WrongParent(Root),
    /// The block contradicts itself or the chain.
    #[error("the block's {0} is wrong")]
    WrongContent(&'static str),
    #[error("attestation {position} in the block is wrong: {why}")]
    WrongAttestation {
        position: usize,
        /// The validity rule that the attestation breaks, as text for the error message.
        why: &'static str,
    },
    #[error("exit {position} in the block is wrong: {why}")]
    WrongExit {
        position: usize,
        /// The validity rule that the exit breaks, as text for the error message.
        why: &'static str,
    },
    /// The message uses the format of a fork that is not active in its slot.
    #[error("slot {slot} is of {expected}, the message of {found}")]
    WrongFork { slot: Slot, expected: Fork, found: Fork },
    /// A payload or a payload attestation for a block that the chain does not have in that slot.
    #[error("block {0} is not known as a block of that slot")]
    UnknownBlock(Root),
    /// The payload does not match the bid in its block.
    #[error("the payload's {0} is not what its block promises")]
    WrongPayload(&'static str),
    #[error("validator {validator} is not in the payload committee of slot {slot}")]
    NotInPayloadCommittee {
        /// The validator that sent a payload attestation without being in the slot's payload timeliness committee.
        validator: ValidatorIndex,
        slot: Slot,
    },
    #[error("the vote on the payload is wrong: in time it was {}", there(*.was_there))]
    WrongPayloadVote { was_there: bool },
    /// The proposer preferences do not match an upcoming proposal.
    #[error("the preferences' {0} is wrong")]
    WrongPreferences(&'static str),
    /// The requested epoch is outside the range for which this test chain keeps duties.
    #[error("duties are known for epochs {first} to {last} only")]
    EpochOutOfRange {
        /// The first epoch with known duties.
        first: Epoch,
        /// The last epoch with known duties.
        last: Epoch,
    },
}

fn there(was_there: bool) -> &'static str {
    if was_there { "there" } else { "not there" }
}

impl Rejection {
    pub fn is_slashable(&self) -> bool {
        matches!(self, Rejection::Slashable { .. })
    }
}
