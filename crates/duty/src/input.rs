//! Everything that can happen to a node, on one screen.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bls::ShareIndex;
use cluster::GroupKey;
use eth::{
    AggregatorQuery, Attestation, AttestationData, AttesterDuty, BeaconCommitteeSelection, CommitteeIndex,
    Epoch, OwnPayload, PayloadAttestationData, PayloadAttestationMessage, PayloadSignature, Proposal, Root,
    SignatureBytes, SignedAggregateAndProof, SignedBuilderRequestAuth, SignedContributionAndProof,
    SignedProposal, SignedProposerPreferences, SignedVoluntaryExit, SingleAttestation, Slot,
    SubcommitteeIndex, SyncCommitteeContribution, SyncCommitteeMessage, SyncCommitteeSelection,
    ValidatorIndex,
};
use qbft::{Hash, PeerIndex};
use slashing::{Behind, Permit, Refusal};

use crate::{
    BeaconNodeId, ClockSample, ConsensusMessage, Duty, DutyKind, PartialSet, Seat, ValidatorConfig, Value,
    WatermarkQuery, WatermarkQueryId, WatermarkReply,
};

/// What goes into [`crate::Engine::step`].
#[derive(Debug)]
pub enum Input {
    /// Nothing but time has passed.
    Tick,
    /// The fee recipients of all validators for which the operators have changed them.
    FeeRecipients(BTreeMap<GroupKey, ValidatorConfig>),

    /// The duties of an epoch, as the beacon node tells them.
    Resolved(EpochDuties),
    /// The beacon node could not tell the duties of the epoch.
    ResolveFailed(Epoch),
    /// A beacon node has announced a new head.
    Head {
        /// The beacon node.
        source: BeaconNodeId,
        /// The head.
        head: Head,
    },
    /// A beacon node has reported the slot of its head in its sync status.
    HeadSlot {
        /// The beacon node.
        source: BeaconNodeId,
        /// The slot.
        slot: Slot,
    },
    /// The answer to [`crate::Output::Fetch`]: the value that this node would propose.
    Fetched {
        /// The duty it was fetched for.
        duty: Duty,
        /// The value.
        value: Value,
        /// What else the beacon node has reported.
        info: FetchInfo,
    },
    /// The beacon node could not say what to agree on, or has seen no block to vote on.
    FetchFailed {
        /// The duty it was fetched for.
        duty: Duty,
    },
    /// What the beacon node says of a block that a value builds on or votes for.
    BlockChecked {
        /// The duty that asked.
        duty: Duty,
        /// The block's root.
        block: Root,
        /// The beacon node that has reported the block, if one has.
        source: Option<BeaconNodeId>,
        /// What it says.
        status: BlockStatus,
        /// Where a known block stands in the beacon node's chain.
        position: BlockPosition,
    },
    /// The answer to [`crate::Output::CheckLiveness`].
    Liveness {
        /// The epoch.
        epoch: Epoch,
        /// The cluster's validators that have attested in it. `None` if no beacon node could report that.
        live: Option<BTreeSet<GroupKey>>,
    },
    /// The beacon node took, or refused, a publication.
    Published {
        /// The duty that was published.
        duty: Duty,
        /// The seats it was published for.
        seats: Vec<Seat>,
        /// Whether the beacon node took it.
        accepted: bool,
    },

    /// A consensus message whose signatures the caller has verified. This node's own broadcasts return this way once they are signed.
    Consensus {
        /// The peer whose connection delivered the message, or this node. It need not be the message's signer.
        from: PeerIndex,
        /// The message.
        message: ConsensusMessage,
    },
    /// Partial signatures of a peer, not verified.
    Partials {
        /// The peer they came from, authenticated by the connection.
        from: PeerIndex,
        /// The signatures.
        set: PartialSet,
    },
    /// A connection to the peer stands.
    Connected(PeerIndex),
    /// The last connection to the peer is gone.
    Disconnected(PeerIndex),
    /// The peer told what it can read.
    PeerInfo {
        /// The peer.
        peer: PeerIndex,
        /// Whether it reads values with several contributions of one validator (docs/protocol/wire.md 4.7).
        reads_plural_contributions: bool,
    },

    /// The answer to [`crate::Output::ExchangePriorities`]. There is none if the priorities could not be scored.
    Priorities {
        /// The slot of the exchange.
        slot: Slot,
        /// What the nodes' priorities have in common.
        value: Value,
    },
    /// A peer's clock was measured. That happens when it connects, then regularly, and after [`crate::Output::MeasureClocks`].
    PeerClock {
        /// The peer.
        peer: PeerIndex,
        /// The measurement.
        sample: ClockSample,
    },
    /// The machine's wall time was compared with the node's clock. The caller does so once a second, since the engine counts these
    /// inputs; it may leave them out while the two clocks stay equal.
    WallTime {
        /// How far wall time is ahead, in nanoseconds.
        ahead_ns: i64,
    },

    /// The validator client asks for something to sign.
    Ask {
        /// Names the request in the answer.
        request: RequestId,
        /// What it asks for.
        question: Question,
    },
    /// The validator client hands in partial signatures.
    Submit {
        /// Names the request in the answer.
        request: RequestId,
        /// What it hands in.
        submission: Submission,
    },

    /// What the ledger would say to a value; nothing was recorded.
    Consulted {
        /// The duty that asked.
        duty: Duty,
        /// The value judged.
        value: Hash,
        /// Validators that may not sign it, with the reason.
        refused: Vec<(GroupKey, Refusal)>,
    },
    /// The ledger's decision on the decided value; what it grants is on disk.
    Permitted {
        /// The duty that asked.
        duty: Duty,
        /// The permit, or why there is none.
        permit: Result<Permit, Refusal>,
    },
    /// A peer asks what this node has seen of it; answer with [`crate::Output::WatermarkReply`].
    WatermarkQuery {
        /// The peer, authenticated by the connection.
        from: PeerIndex,
        /// Names the query in the answer.
        id: WatermarkQueryId,
        /// What it asks.
        query: WatermarkQuery,
    },
    /// A peer's answer to [`crate::Output::WatermarkQuery`].
    WatermarkReply {
        /// The peer, authenticated by the connection.
        from: PeerIndex,
        /// What it has seen.
        reply: WatermarkReply,
    },
    /// The peer is connected, but does not speak the protocol of the rollback check.
    WatermarksUnsupported(PeerIndex),
    /// The outcome of [`crate::Output::FastForward`]: the validators whose floors were raised, on disk.
    FastForwarded(Result<Vec<Behind>, Refusal>),

    /// The outcome of [`crate::Output::Verify`].
    Verified {
        /// The job.
        job: JobId,
        /// By item: whether the signature is good.
        good: Vec<bool>,
    },
    /// The outcome of [`crate::Output::Combine`].
    Combined {
        /// The job.
        job: JobId,
        /// By item.
        outcomes: Vec<Combination>,
    },
}

/// What a beacon node has reported beside a value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FetchInfo {
    /// The beacon node. Of a value that took several requests, the one that answered first.
    pub source: BeaconNodeId,
    /// What the payload of a block pays, in Gwei, if the beacon node reports it.
    pub payload_gwei: Option<u64>,
    /// Whether the header of the block that [`crate::chain::block_to_verify`] names is optimistic. False if it names none, or if no
    /// beacon node knows that block.
    pub is_optimistic: bool,
}

/// Names a validator client's request, so that its answer finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// Names a job given to a worker, so that its outcome finds its duty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobId(pub u64);

/// The duties of the cluster's validators in one epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EpochDuties {
    /// The epoch.
    pub epoch: Epoch,
    /// The block that fixes the attester duties; a change of it means new duties.
    pub attester_dependent_root: Root,
    /// Attesting validators of the cluster; `pubkey` is the group key.
    pub attesters: Vec<AttesterDuty>,
    /// The block that fixes the proposers; a change of it means other proposers.
    pub proposer_dependent_root: Root,
    /// Proposing validators of the cluster.
    pub proposers: Vec<ProposerSlot>,
    /// Sync committee members of the cluster, those included that have left the validator set since.
    pub sync_members: Vec<SyncMember>,
    /// Members of the payload timeliness committee of the cluster (Gloas).
    pub payload_committee: Vec<PayloadMember>,
    /// The cluster's validators on the chain.
    pub validators: BTreeMap<ValidatorIndex, GroupKey>,
    /// What the beacon node did not tell this time, of attester, proposer, sync message and payload attestation duties. What
    /// was known of it stays.
    pub unknown: BTreeSet<DutyKind>,
}

/// A validator of the cluster that sits in the sync committee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncMember {
    /// The validator.
    pub key: GroupKey,
    /// Its index.
    pub validator: ValidatorIndex,
    /// The subcommittees it sits in.
    pub subcommittees: BTreeSet<SubcommitteeIndex>,
}

/// A validator of the cluster that is a member of a slot's payload timeliness committee.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PayloadMember {
    /// When.
    pub slot: Slot,
    /// The validator.
    pub key: GroupKey,
    /// Its index.
    pub validator: ValidatorIndex,
}

/// A validator of the cluster that proposes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProposerSlot {
    /// When.
    pub slot: Slot,
    /// The validator.
    pub key: GroupKey,
    /// Its index.
    pub validator: ValidatorIndex,
}

/// What the own beacon node says of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockStatus {
    /// It does not know it, or the duty may not build on it or vote for it.
    Unknown,
    /// It knows it, but its execution client has not verified the payload yet: nothing may be signed on its word.
    Optimistic,
    /// It knows it and has verified it.
    Known {
        /// Whether it is the block of the duty's own slot.
        is_of_slot: bool,
    },
}

/// Where a block stands in the chain of the own beacon node. The default speaks against no value: it stands for a block
/// at the tip of that chain, and for whatever the beacon node could not tell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BlockPosition {
    /// For the parent of a block: how many verified blocks that chain has in later slots before the duty's, counted up to
    /// [`BlockPosition::MOST_LATER_BLOCKS`].
    pub later_blocks: u8,
    /// For the head of a vote: its latest ancestor, or itself, at or before the first slot of the duty's epoch. `None` if
    /// the block shares that ancestor with the beacon node's own head.
    pub checkpoint: Option<Root>,
}

impl BlockPosition {
    /// No rule distinguishes more later blocks than these.
    pub const MOST_LATER_BLOCKS: u8 = 2;
}

/// A head event of the beacon node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    /// The head block's slot.
    pub slot: Slot,
    /// The head block.
    pub root: Root,
    /// Fixes the duties of the head's epoch.
    pub previous_dependent_root: Root,
    /// Fixes the duties of the epoch after the head's.
    pub current_dependent_root: Root,
    /// Whether the beacon node's execution client has not verified the payload yet.
    pub is_optimistic: bool,
}

/// What a validator client can ask for.
#[derive(Clone, Debug)]
pub enum Question {
    /// Data to attest to.
    AttestationData {
        /// The slot to attest in.
        slot: Slot,
        /// The committee; 0 stands for all since Electra.
        committee: CommitteeIndex,
    },
    /// A block to sign.
    Block {
        /// The slot to propose in.
        slot: Slot,
        /// The client's partial RANDAO reveal.
        randao_reveal: SignatureBytes,
    },
    /// An aggregate to sign.
    Aggregate {
        /// The slot attested in.
        slot: Slot,
        /// Root of the attestation data.
        data_root: Root,
        /// The committee.
        committee: CommitteeIndex,
    },
    /// A contribution to sign.
    Contribution {
        /// The slot.
        slot: Slot,
        /// The subcommittee.
        subcommittee: SubcommitteeIndex,
        /// The block its members signed.
        block: Root,
    },
    /// Complete selection proofs for these partial ones. The question hands in the partial ones.
    CommitteeSelections(Vec<BeaconCommitteeSelection>),
    /// The same for sync subcommittees.
    SyncSelections(Vec<SyncCommitteeSelection>),
    /// Which of these validators aggregate, by their complete selection proofs. The question hands in the partial ones.
    Aggregators(Vec<AggregatorQuery>),
    /// The payload of the decided block, to sign.
    Payload {
        /// The block's slot.
        slot: Slot,
        /// The block.
        block: Root,
    },
    /// What the payload timeliness committee votes.
    PayloadAttestationData {
        /// The slot.
        slot: Slot,
    },
}

/// What a validator client can hand in.
#[derive(Clone, Debug)]
pub enum Submission {
    /// Attestations signed with shares.
    Attestations(Vec<SingleAttestation>),
    /// A block signed with a share.
    Block(Box<SignedProposal>),
    /// Aggregates signed with shares.
    Aggregates(Vec<SignedAggregateAndProof>),
    /// Sync committee messages signed with shares.
    SyncMessages(Vec<SyncCommitteeMessage>),
    /// Contributions signed with shares.
    Contributions(Vec<SignedContributionAndProof>),
    /// An exit signed with a share.
    Exit(SignedVoluntaryExit),
    /// The decided payload signed with a share.
    Payload(PayloadSignature),
    /// Votes on a payload signed with shares.
    PayloadAttestations(Vec<PayloadAttestationMessage>),
    /// What proposers ask of builders, signed with shares.
    ProposerPreferences(Vec<SignedProposerPreferences>),
    /// What proposers show to builders, signed with shares.
    BuilderRequests(Vec<SignedBuilderRequestAuth>),
}

/// What became of one item of a combine job.
#[derive(Clone, Debug)]
pub struct Combination {
    /// The group signature, verified under the group key; none when too few good partials are there.
    pub signature: Option<SignatureBytes>,
    /// Shares whose partial signature was wrong.
    pub culprits: Vec<ShareIndex>,
}

/// What a validator client is answered.
#[derive(Clone, Debug)]
pub enum Answer {
    /// Data to attest to.
    AttestationData(AttestationData),
    /// A block to sign.
    Block(Arc<Proposal>),
    /// An aggregate to sign.
    Aggregate(Box<Attestation>),
    /// A contribution to sign.
    Contribution(Box<SyncCommitteeContribution>),
    /// The complete selection proofs that are there, in the order of the question.
    CommitteeSelections(Vec<BeaconCommitteeSelection>),
    /// The same for sync subcommittees.
    SyncSelections(Vec<SyncCommitteeSelection>),
    /// By item of the question: whether the validator aggregates.
    Aggregators(Vec<bool>),
    /// A payload to sign.
    Payload(OwnPayload),
    /// What to vote on a payload.
    PayloadAttestationData(PayloadAttestationData),
    /// By item of the submission.
    Received(Vec<Result<(), crate::Reason>>),
    /// The question has no answer.
    Refused(crate::Reason),
}
