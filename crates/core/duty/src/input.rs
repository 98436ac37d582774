//! The inputs of the engine: every event that it handles.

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
use slashing::{Behind, Permit, Rejection};

use crate::beacon_nodes::{Clients, SyncStatus};
use crate::{
    Assignment, BrakeRecord, ClockSample, ConsensusMessage, Duty, DutyKind, PartialSet, PeerMessage,
    ValidatorConfig, Value, WatermarkQuery, WatermarkQueryId, WatermarkReply,
};

/// An event for the engine to handle, passed to [`crate::Engine::step`].
#[derive(Debug)]
pub enum Input {
    /// Only time has passed. Runs any timers that are due.
    Tick,
    /// Starts a graceful shutdown. Keep stepping until [`Engine::may_stop`](crate::Engine::may_stop) returns true.
    Leave,
    /// The fee recipients that the operators have changed, by validator. Each message holds all changes, not just the latest one.
    FeeRecipients(BTreeMap<GroupKey, ValidatorConfig>),
    /// The operators have agreed on these builders. The list replaces any earlier one.
    Builders(cluster::builders::BuilderList),
    /// Sets whether the node accepts builder blocks. A node without `--builder-api` adopts its peers' setting, and sends this input when
    /// that setting changes.
    TakesBuilders(bool),
    /// The stored state of the brake, which stops signing after a slashing: the slashed validators, and those that the operator has
    /// acknowledged. Sent at startup, and when the operator acknowledges a slashing.
    Brake(BrakeRecord),
    /// Whether more than f peers indicate that this node's key shares have been replaced. While true, the node signs no attestations or
    /// blocks.
    SharesContradicted(bool),
    /// The peers to ignore in the doppelganger check after a restore from backup. Peers' attestations can normally end that check, because
    /// they show that the cluster still uses the restored key shares. But these peers' shares have, or may have, an expiry epoch that the
    /// backup lacks. They would stop signing with those shares at that epoch, whereas this node would continue.
    DoubtedPeers(BTreeSet<PeerIndex>),
    /// All of the cluster's validators that the beacon nodes show as recently slashed. Sent whenever the set changes.
    Slashed(BTreeSet<ValidatorIndex>),
    /// The duties of an epoch, as the beacon node reports them.
    Resolved(EpochDuties),
    /// The request for the duties of the epoch has failed.
    ResolveFailed(Epoch),
    /// A beacon node has announced a new head.
    Head {
        /// The beacon node.
        source: BeaconNodeId,
        /// The head.
        head: Head,
    },
    /// The result of polling a beacon node's sync status. The caller polls each beacon node every slot. Spare beacon nodes, which stay idle
    /// while the others are healthy, are polled only while [`Ranking::needs_spares`](crate::beacon_nodes::Ranking::needs_spares) is set.
    SyncStatus {
        /// The beacon node.
        source: BeaconNodeId,
        /// The sync status, or `None` if the request failed.
        status: Option<SyncStatus>,
    },
    /// The consensus and execution clients that a beacon node runs, as reported by it or configured by the operator.
    Clients {
        /// The beacon node.
        source: BeaconNodeId,
        /// The beacon node's consensus client and execution client. If either is omitted, the engine keeps its previous value.
        clients: Clients,
    },
    /// The response to [`crate::Output::PollCheckpoints`].
    CheckpointsPolled {
        /// The beacon node.
        source: BeaconNodeId,
        /// The slot whose attestation data was requested from the beacon node.
        slot: Slot,
        /// The beacon node's attestation data, or `None` if the request failed.
        data: Option<AttestationData>,
    },
    /// The response to [`crate::Output::Fetch`]: the value that this node would propose.
    Fetched {
        /// The duty it was fetched for.
        duty: Duty,
        /// The fetched value.
        value: Value,
        /// Metadata that the beacon node returned with the value.
        info: FetchInfo,
    },
    /// The beacon node did not return the data requested for a duty. For a payload attestation, this input is also sent if the beacon node
    /// has seen no block for the slot.
    FetchFailed {
        /// The duty it was fetched for.
        duty: Duty,
        /// The beacon node that the request was addressed to, if any.
        source: Option<BeaconNodeId>,
    },
    /// A beacon node reported which payload its head block committed to (Gloas). Sent early, while this node's own block is still being
    /// built.
    HeadPayload {
        /// The duty whose block is being built.
        duty: Duty,
        /// The payload that the beacon node's head committed to.
        payload: HeadPayload,
    },
    /// The response to [`crate::Output::CheckBlock`]. The checked block is the parent of a proposed block, or the head that a proposed
    /// attestation votes for.
    BlockChecked {
        /// The duty for which the block was checked.
        duty: Duty,
        /// The block's root.
        block: Root,
        /// The beacon node that has reported the block, if one has.
        source: Option<BeaconNodeId>,
        /// Whether the beacon node knows the block and has verified it.
        status: BlockStatus,
        /// The block's position in the beacon node's chain, if the block is known.
        position: BlockPosition,
    },
    /// The response to [`crate::Output::CheckLiveness`].
    Liveness {
        /// The epoch.
        epoch: Epoch,
        /// The cluster's validators that attested in the epoch. `None` if no beacon node could report them.
        live: Option<BTreeSet<GroupKey>>,
    },
    /// The beacon node has accepted or refused a publication.
    Published {
        /// The duty that was published.
        duty: Duty,
        /// The validators whose signed messages were submitted, each with its subcommittee if it has one.
        assignments: Vec<Assignment>,
        /// Whether the beacon node has accepted the publication.
        accepted: bool,
    },

    /// A consensus message whose signatures the caller has verified. This node's own broadcasts are also fed back this way once they are
    /// signed.
    Consensus {
        /// The peer whose connection delivered the message, or this node. It need not be the message's signer.
        from: PeerIndex,
        /// The message.
        message: ConsensusMessage,
    },
    /// Unverified partial signatures from a peer.
    Partials {
        /// The peer they came from, authenticated by the connection.
        from: PeerIndex,
        /// The signatures.
        set: PartialSet,
    },
    /// A peer's message in the fast protocol, which Phalanx nodes use among themselves instead of Charon's protocol.
    Message {
        /// The peer that sent it, authenticated by the connection.
        from: PeerIndex,
        /// The message.
        message: PeerMessage,
    },
    /// The peer has connected.
    Connected(PeerIndex),
    /// The last connection to the peer is gone.
    Disconnected(PeerIndex),
    /// The peer has reported which formats it supports.
    PeerInfo {
        /// The peer.
        peer: PeerIndex,
        /// Whether the peer accepts values with several sync contributions for one validator (docs/protocol/wire.md 4.7).
        reads_plural_contributions: bool,
    },

    /// The response to [`crate::Output::ExchangePriorities`]: the peers' ranked lists of supported versions, protocols and block types,
    /// merged into one ranking. Not sent if the lists could not be merged.
    Priorities {
        /// The `slot` of the `Output::ExchangePriorities` that this input responds to.
        slot: Slot,
        /// The versions, protocols and block types that the nodes support in common, as a value for consensus.
        value: Value,
    },
    /// A peer's clock was measured. That happens when it connects, then regularly, and after [`crate::Output::MeasureClocks`].
    PeerClock {
        /// The peer whose clock was measured.
        peer: PeerIndex,
        /// The measurement.
        sample: ClockSample,
    },
    /// Reports the difference between the machine's wall time and the node's monotonic clock. While they differ, send this once a second,
    /// because the engine counts these inputs to measure how long the difference has lasted. While they are equal, it need not be sent.
    WallTime {
        /// How far wall time is ahead of the node's monotonic clock, in nanoseconds.
        ahead_ns: i64,
    },

    /// The validator client requests something to sign.
    Query {
        /// Identifies the request in the response.
        request: RequestId,
        /// What the client requests.
        query: ClientQuery,
    },
    /// The validator client submits partial signatures.
    Submit {
        /// Identifies the request in the response.
        request: RequestId,
        /// What the client submits.
        submission: Submission,
    },

    /// The response to [`crate::Output::Consult`], a dry run of the slashing protection check. Lists the validators that may not sign the
    /// value. The ledger has recorded nothing.
    Consulted {
        /// The duty for which the value was checked.
        duty: Duty,
        /// The hash of the value that was checked.
        value: Hash,
        /// The validators that may not sign the value, each with the reason.
        refused: Vec<(GroupKey, Rejection)>,
    },
    /// The response to [`crate::Output::Permit`]. If the permit allows a message to be signed, the slashing ledger has already recorded
    /// that message on disk.
    Permitted {
        /// The duty for which the permit was requested.
        duty: Duty,
        /// The permit, or why there is none.
        permit: Result<Permit, Rejection>,
    },
    /// A peer queries the highest epochs and slot that this node has seen it sign, to detect a rollback of its own slashing ledger. The
    /// engine responds with [`crate::Output::WatermarkReply`].
    WatermarkQuery {
        /// The peer, authenticated by the connection.
        from: PeerIndex,
        /// Identifies the query in the reply.
        id: WatermarkQueryId,
        /// The query.
        query: WatermarkQuery,
    },
    /// A peer's response to [`crate::Output::WatermarkQuery`]. If requested, it includes the watermarks: the highest epochs and slot that
    /// the peer has seen this node sign.
    WatermarkReply {
        /// The peer, authenticated by the connection.
        from: PeerIndex,
        /// What the peer has seen from this node.
        reply: WatermarkReply,
    },
    /// The peer is connected, but does not speak the protocol of the rollback check.
    WatermarksUnsupported(PeerIndex),
    /// The result of [`crate::Output::FastForward`]: the validators for which the slashing ledger raised its floor, the limit at or below
    /// which it refuses to sign. The change is already on disk.
    FastForwarded(Result<Vec<Behind>, Rejection>),

    /// The outcome of [`crate::Output::Verify`].
    Verified {
        /// The ID of the `Output::Verify` request whose signatures were checked.
        job: JobId,
        /// For each item of the job, whether its signature is valid.
        good: Vec<bool>,
    },
    /// The outcome of [`crate::Output::Combine`].
    Combined {
        /// The ID of the `Output::Combine` request whose partial signatures were combined.
        job: JobId,
        /// One outcome for each item of the job.
        outcomes: Vec<Combination>,
    },
}

/// Identifies one of this node's beacon nodes by its position in the configuration: main ones first, then fallbacks, then spares. A spare
/// is rate-limited, so it is queried only when the others have failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BeaconNodeId(pub u8);

/// Metadata that a beacon node returned along with a fetched value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FetchInfo {
    /// The beacon node. If the value took several requests, this is the beacon node that responded first.
    pub source: BeaconNodeId,
    /// The block's execution payload value in Gwei, if the beacon node reports it.
    pub payload_gwei: Option<u64>,
    /// The proposer's consensus reward for the block in Gwei, if the beacon node reports it.
    pub consensus_gwei: Option<u64>,
    /// Whether the block returned by [`crate::chain::block_to_verify`] is optimistic. False if there is no such block, or if the block is
    /// unknown.
    ///
    /// If the fetch named one beacon node, that beacon node's view counts. Otherwise every beacon node that knows the block must consider
    /// it optimistic.
    pub is_optimistic: bool,
    /// The full block with its payload and blobs, if [`crate::chain::block_to_propose`] blinded it for consensus.
    pub whole_block: Option<Arc<Proposal>>,
    /// The hash of the payload that the block's parent committed to, if the beacon node returned the parent in time (Gloas).
    pub committed_by_parent: Option<eth::Hash32>,
}

/// The payload to which a beacon node's head has committed (Gloas).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeadPayload {
    /// The head block.
    pub block: Root,
    /// The payload's hash.
    pub hash: eth::Hash32,
    /// Whether the payload is in the fork choice of any local beacon node. `None` if their head events do not say.
    pub is_present: Option<bool>,
}

/// Identifies a validator client's request, so that the response can be matched with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// Identifies a worker's job, so that the outcome can be matched with its duty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobId(pub u64);

/// The duties of the cluster's validators in one epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EpochDuties {
    /// The epoch.
    pub epoch: Epoch,
    /// The root of the block that determines the attester duties. If it changes, so do the duties.
    pub attester_dependent_root: Root,
    /// The attester duties of the cluster's validators. `pubkey` is the group key.
    pub attesters: Vec<AttesterDuty>,
    /// The root of the block that determines the proposers. If it changes, so do the proposers.
    pub proposer_dependent_root: Root,
    /// The proposer duties of the cluster's validators.
    pub proposers: Vec<ProposerSlot>,
    /// The cluster's sync committee members, including those that have left the validator set since they were selected.
    pub sync_members: Vec<SyncMember>,
    /// The cluster's validators that are in a payload timeliness committee (Gloas).
    pub payload_committee: Vec<PayloadMember>,
    /// The cluster's validators on the chain.
    pub validators: BTreeMap<ValidatorIndex, GroupKey>,
    /// The duty kinds that the beacon node did not report this time: any of attester, proposer, sync message and payload attestation. The
    /// engine keeps its previous duties of these kinds.
    pub unknown: BTreeSet<DutyKind>,
}

/// One of the cluster's validators that is a sync committee member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncMember {
    /// The validator's public key.
    pub key: GroupKey,
    /// The validator's index.
    pub validator: ValidatorIndex,
    /// The sync subcommittees that the validator belongs to.
    pub subcommittees: BTreeSet<SubcommitteeIndex>,
}

/// A validator of the cluster that is a member of a slot's payload timeliness committee.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PayloadMember {
    /// The slot of the committee.
    pub slot: Slot,
    /// The validator.
    pub key: GroupKey,
    /// The validator's index.
    pub validator: ValidatorIndex,
}

/// A slot in which one of the cluster's validators proposes a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProposerSlot {
    /// The slot of the proposal.
    pub slot: Slot,
    /// The validator.
    pub key: GroupKey,
    /// The validator's index.
    pub validator: ValidatorIndex,
}

/// Whether the local beacon node knows a block and has verified it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockStatus {
    /// The beacon node does not know the block, or the request failed. Also used if the block's slot is later than the duty's slot, because
    /// the duty cannot build on or attest to such a block.
    Unknown,
    /// The beacon node knows the block, but its execution client has not verified the payload yet. This is not enough to sign.
    Optimistic,
    /// The beacon node knows the block and has verified it.
    Known {
        /// Whether the block is from the duty's own slot.
        is_of_slot: bool,
    },
}

/// Where a block lies relative to the head of the local beacon node's chain.
///
/// The default means that the block is at the tip, or that the beacon node could not tell. Validation never rejects a value because of the
/// default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BlockPosition {
    /// For a proposed block's parent: how many verified blocks the chain has after it and before the duty's slot, capped at
    /// [`BlockPosition::MOST_LATER_BLOCKS`].
    pub later_blocks: u8,
    /// For the head block of a proposed attestation: the root of the target checkpoint on that block's branch. The target is the branch's
    /// latest block at or before the first slot of the duty's epoch, and may be the head block itself.
    ///
    /// `None` if the branch joins the beacon node's canonical chain after that slot, so that both have the same target.
    pub checkpoint: Option<Root>,
}

impl BlockPosition {
    /// The cap on `later_blocks`, which counts the canonical blocks that a proposed block would orphan by building on an older parent.
    /// Validation treats all higher counts like this one.
    pub const MOST_LATER_BLOCKS: u8 = 2;
}

/// A head event of the beacon node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    /// The head block's slot.
    pub slot: Slot,
    /// The head block.
    pub root: Root,
    /// The root of the block that determines the attester duties of the head's epoch.
    pub previous_dependent_root: Root,
    /// The root of the block that determines the attester duties of the epoch after the head's epoch. The name comes from
    /// `current_duty_dependent_root` in the Beacon API's head event.
    pub current_dependent_root: Root,
    /// Whether the beacon node's execution client has not verified the payload yet.
    pub is_optimistic: bool,
}

/// What a validator client can request.
#[derive(Clone, Debug)]
pub enum ClientQuery {
    /// Data to attest to.
    AttestationData {
        /// The slot to attest in.
        slot: Slot,
        /// The committee index. Since Electra, 0 means all committees.
        committee: CommitteeIndex,
    },
    /// A block to sign.
    Block {
        /// The slot to propose in.
        slot: Slot,
        /// The client's partial RANDAO reveal.
        randao_reveal: SignatureBytes,
    },
    /// Requests an aggregate attestation for the client to sign.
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
        /// The root of the block that the subcommittee's members signed.
        block: Root,
    },
    /// Submits the validator client's partial beacon committee selection proofs, and requests the complete proofs that are combined from
    /// the nodes' partial ones.
    CommitteeSelections(Vec<BeaconCommitteeSelection>),
    /// Submits the validator client's partial sync committee selection proofs, and requests the complete proofs that are combined from all
    /// nodes' partial ones.
    SyncSelections(Vec<SyncCommitteeSelection>),
    /// Which of these validators aggregate, according to their complete selection proofs. The request also submits the partial proofs.
    Aggregators(Vec<AggregatorQuery>),
    /// The payload of the decided block, to sign.
    Payload {
        /// The block's slot.
        slot: Slot,
        /// The block.
        block: Root,
    },
    /// The data of a payload attestation.
    PayloadAttestationData {
        /// The slot.
        slot: Slot,
    },
    /// Requests the head block for sync committee members to sign.
    ///
    /// If the messages are due and the slot's block has not arrived, the nodes may have different heads. The engine then delays its
    /// response briefly, to choose the same head as its peers. In all other cases it responds at once.
    SyncHead {
        /// The current slot.
        slot: Slot,
        /// The local beacon node's head. The beacon node has verified it, so it is not optimistic.
        local: Root,
    },
}

/// What a validator client can submit.
#[derive(Clone, Debug)]
pub enum Submission {
    /// Attestations, each signed with a key share.
    Attestations(Vec<SingleAttestation>),
    /// A block signed with a key share.
    Block(Box<SignedProposal>),
    /// Aggregates, each signed with a key share.
    Aggregates(Vec<SignedAggregateAndProof>),
    /// Sync committee messages, each signed with a key share.
    SyncMessages(Vec<SyncCommitteeMessage>),
    /// Sync contributions, each signed with a key share.
    Contributions(Vec<SignedContributionAndProof>),
    /// A voluntary exit signed with a key share.
    Exit(SignedVoluntaryExit),
    /// A key share's signature of the decided payload.
    Payload(PayloadSignature),
    /// Payload attestations, each signed with a key share.
    PayloadAttestations(Vec<PayloadAttestationMessage>),
    /// Proposer preferences, each signed with a key share.
    ProposerPreferences(Vec<SignedProposerPreferences>),
    /// Builder request authorizations, each signed with a key share.
    BuilderRequests(Vec<SignedBuilderRequestAuth>),
}

/// The result of combining the partial signatures for one item of a job.
#[derive(Clone, Debug)]
pub struct Combination {
    /// The group signature, verified against the group key. `None` if there were too few valid partial signatures.
    pub signature: Option<SignatureBytes>,
    /// The shares whose partial signature was invalid.
    pub culprits: Vec<ShareIndex>,
}

/// The response to a validator client.
#[derive(Clone, Debug)]
pub enum ClientResponse {
    /// Data to attest to.
    AttestationData(AttestationData),
    /// A block to sign.
    Block(Arc<Proposal>),
    /// An aggregate to sign.
    Aggregate(Box<Attestation>),
    /// A contribution to sign.
    Contribution(Box<SyncCommitteeContribution>),
    /// The complete selection proofs that are available, in the order of the request.
    CommitteeSelections(Vec<BeaconCommitteeSelection>),
    /// The complete sync subcommittee selection proofs that are available, in the order of the request.
    SyncSelections(Vec<SyncCommitteeSelection>),
    /// For each item of the request: whether the validator aggregates.
    Aggregators(Vec<bool>),
    /// A payload to sign.
    Payload(OwnPayload),
    /// The data of a payload attestation.
    PayloadAttestationData(PayloadAttestationData),
    /// The head that sync committee members are to sign.
    SyncHead(Root),
    /// The result for each item of a submission, in order.
    Received(Vec<Result<(), crate::Reason>>),
    /// The request is refused.
    Refused(crate::Reason),
}
