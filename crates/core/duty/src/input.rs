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

/// What goes into [`crate::Engine::step`].
#[derive(Debug)]
pub enum Input {
    /// Nothing but time has passed.
    Tick,
    /// The node is to stop. Go on stepping until [`Engine::may_stop`](crate::Engine::may_stop).
    Leave,
    /// The fee recipients of all validators for which the operators have changed them.
    FeeRecipients(BTreeMap<GroupKey, ValidatorConfig>),
    /// The operators have agreed on these builders. The list replaces any earlier one.
    Builders(cluster::builders::BuilderList),
    /// A node without a setting of its own now takes builders' blocks, or no longer does, because its peers do so.
    TakesBuilders(bool),
    /// The brake as the disk has it: at the start, and when the operator has acknowledged a slashing.
    Brake(BrakeRecord),
    /// Whether more peers than may lie show that the node's key shares are replaced. Meanwhile it signs no attestation and no block.
    SharesContradicted(bool),
    /// The peers that may know of an end of the key shares which this restored node lacks. Their attestations do not end its wait.
    DoubtedPeers(BTreeSet<PeerIndex>),
    /// All validators of the cluster that the beacon nodes show as recently slashed, whenever that changes.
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
    /// A beacon node was asked for its sync status. The caller asks each one in every slot, and a spare only while
    /// [`Ranking::needs_spares`](crate::beacon_nodes::Ranking::needs_spares).
    SyncStatus {
        /// The beacon node.
        source: BeaconNodeId,
        /// Its status, or `None` if the request has failed.
        status: Option<SyncStatus>,
    },
    /// A beacon node has named its clients, or the operator has named them for it.
    Clients {
        /// The beacon node.
        source: BeaconNodeId,
        /// The clients. One that is not named stays as it was.
        clients: Clients,
    },
    /// The response to [`crate::Output::PollCheckpoints`].
    CheckpointsPolled {
        /// The beacon node.
        source: BeaconNodeId,
        /// The slot that was asked for.
        slot: Slot,
        /// Its attestation data, or `None` if the request has failed.
        data: Option<AttestationData>,
    },
    /// The response to [`crate::Output::Fetch`]: the value that this node would propose.
    Fetched {
        /// The duty it was fetched for.
        duty: Duty,
        /// The value.
        value: Value,
        /// What else the beacon node has reported.
        info: FetchInfo,
    },
    /// The beacon node has returned no value. For a payload attestation this also means that it has seen no block of the slot.
    FetchFailed {
        /// The duty it was fetched for.
        duty: Duty,
        /// The beacon node that the request has named, if any.
        source: Option<BeaconNodeId>,
    },
    /// While it builds the duty's block, a beacon node has shown the payload of its head (Gloas).
    HeadPayload {
        /// The duty whose block is being built.
        duty: Duty,
        /// The payload.
        payload: HeadPayload,
    },
    /// The response to [`crate::Output::CheckBlock`], for a block that a value builds on or attests to.
    BlockChecked {
        /// The duty for which the block was checked.
        duty: Duty,
        /// The block's root.
        block: Root,
        /// The beacon node that has reported the block, if one has.
        source: Option<BeaconNodeId>,
        /// Whether the beacon node knows the block and has verified it.
        status: BlockStatus,
        /// Where a known block stands in the beacon node's chain.
        position: BlockPosition,
    },
    /// The response to [`crate::Output::CheckLiveness`].
    Liveness {
        /// The epoch.
        epoch: Epoch,
        /// The cluster's validators that have attested in it. `None` if no beacon node could report that.
        live: Option<BTreeSet<GroupKey>>,
    },
    /// The beacon node has accepted or refused a publication.
    Published {
        /// The duty that was published.
        duty: Duty,
        /// The seats it was published for.
        assignments: Vec<Assignment>,
        /// Whether the beacon node has accepted the publication.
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
    /// A message of the fast protocol.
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
        /// Whether it reads values with several contributions of one validator (docs/protocol/wire.md 4.7).
        reads_plural_contributions: bool,
    },

    /// The response to [`crate::Output::ExchangePriorities`]. There is none if the priorities could not be scored.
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

    /// The response to [`crate::Output::Consult`]. The ledger has recorded nothing.
    Consulted {
        /// The duty for which the value was checked.
        duty: Duty,
        /// The value judged.
        value: Hash,
        /// Validators that may not sign it, with the reason.
        refused: Vec<(GroupKey, Rejection)>,
    },
    /// The response to [`crate::Output::Permit`]. Whatever the permit grants is on disk.
    Permitted {
        /// The duty for which the permit was requested.
        duty: Duty,
        /// The permit, or why there is none.
        permit: Result<Permit, Rejection>,
    },
    /// A peer requests the highest signatures that this node has seen from it. The engine responds with
    /// [`crate::Output::WatermarkReply`].
    WatermarkQuery {
        /// The peer, authenticated by the connection.
        from: PeerIndex,
        /// Identifies the query in the reply.
        id: WatermarkQueryId,
        /// The query.
        query: WatermarkQuery,
    },
    /// A peer's response to [`crate::Output::WatermarkQuery`].
    WatermarkReply {
        /// The peer, authenticated by the connection.
        from: PeerIndex,
        /// What the peer has seen from this node.
        reply: WatermarkReply,
    },
    /// The peer is connected, but does not speak the protocol of the rollback check.
    WatermarksUnsupported(PeerIndex),
    /// The outcome of [`crate::Output::FastForward`]: the validators whose floors were raised, on disk.
    FastForwarded(Result<Vec<Behind>, Rejection>),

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

/// One of this node's beacon nodes, by its position among the configured ones. The fallbacks come after the main ones, and the
/// spares last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BeaconNodeId(pub u8);

/// What a beacon node has reported beside a value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FetchInfo {
    /// The beacon node. If the value took several requests, this is the beacon node that responded first.
    pub source: BeaconNodeId,
    /// What the payload of a block pays, in Gwei, if the beacon node reports it.
    pub payload_gwei: Option<u64>,
    /// What the chain pays the proposer of a block, in Gwei, if the beacon node reports it.
    pub consensus_gwei: Option<u64>,
    /// Whether the header of the block that [`crate::chain::block_to_verify`] names is optimistic, at the beacon node that the request
    /// has named or else at all that know the block. False if it names none, or if the block is not known.
    pub is_optimistic: bool,
    /// The block with its payload and blobs, if [`crate::chain::block_to_propose`] has blinded it for the value.
    pub whole_block: Option<Arc<Proposal>>,
    /// The hash of the payload to which the block's parent has committed, if the beacon node has shown the parent in time (Gloas).
    pub committed_by_parent: Option<eth::Hash32>,
}

/// The payload to which a beacon node's head has committed (Gloas).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeadPayload {
    /// The head block.
    pub block: Root,
    /// The payload's hash.
    pub hash: eth::Hash32,
    /// Whether the fork choice of any local beacon node has the payload. `None` if their head events do not tell.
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
    /// The block that fixes the attester duties; a change of it means new duties.
    pub attester_dependent_root: Root,
    /// Attesting validators of the cluster; `pubkey` is the group key.
    pub attesters: Vec<AttesterDuty>,
    /// The block that fixes the proposers; a change of it means other proposers.
    pub proposer_dependent_root: Root,
    /// Proposing validators of the cluster.
    pub proposers: Vec<ProposerSlot>,
    /// The cluster's sync committee members, including those that have left the validator set since they were selected.
    pub sync_members: Vec<SyncMember>,
    /// Members of the payload timeliness committee of the cluster (Gloas).
    pub payload_committee: Vec<PayloadMember>,
    /// The cluster's validators on the chain.
    pub validators: BTreeMap<ValidatorIndex, GroupKey>,
    /// The kinds of duties that the beacon node has not reported this time: any of attester, proposer, sync message and payload
    /// attestation. The engine keeps what it knew of these kinds.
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

/// What the local beacon node reports of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockStatus {
    /// The beacon node does not know the block, or the duty may not build on the block or attest to it.
    Unknown,
    /// The beacon node knows the block, but its execution client has not verified the payload yet. That does not justify a signature.
    Optimistic,
    /// The beacon node knows the block and has verified it.
    Known {
        /// Whether it is the block of the duty's own slot.
        is_of_slot: bool,
    },
}

/// Where a block stands in the chain of the local beacon node. The default causes no value to be refused: it stands for a block at the
/// tip of that chain, and for a position that the beacon node could not report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BlockPosition {
    /// For the parent of a block: how many verified blocks that chain has in later slots before the duty's, counted up to
    /// [`BlockPosition::MOST_LATER_BLOCKS`].
    pub later_blocks: u8,
    /// For the head of an attestation: the block or its latest ancestor at or before the first slot of the duty's epoch. `None` if the
    /// block shares that ancestor with the beacon node's head.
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

/// What a validator client can request.
#[derive(Clone, Debug)]
pub enum ClientQuery {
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
    /// The complete selection proofs for these partial proofs. The request also submits the partial proofs.
    CommitteeSelections(Vec<BeaconCommitteeSelection>),
    /// The same for sync subcommittees.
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
    /// The head that sync committee members are to sign. The response waits only if the slot's block has not come when the messages are
    /// due.
    SyncHead {
        /// The current slot.
        slot: Slot,
        /// The head of the local beacon node, which that node has verified.
        local: Root,
    },
}

/// What a validator client can submit.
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
    /// Payload attestations signed with shares.
    PayloadAttestations(Vec<PayloadAttestationMessage>),
    /// Proposer preferences signed with shares.
    ProposerPreferences(Vec<SignedProposerPreferences>),
    /// Authorizations of requests to builders, signed with shares.
    BuilderRequests(Vec<SignedBuilderRequestAuth>),
}

/// The outcome of one item of a combine job.
#[derive(Clone, Debug)]
pub struct Combination {
    /// The group signature, verified under the group key; none when too few good partials are there.
    pub signature: Option<SignatureBytes>,
    /// Shares whose partial signature was wrong.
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
    /// The same for sync subcommittees.
    SyncSelections(Vec<SyncCommitteeSelection>),
    /// For each item of the request: whether the validator aggregates.
    Aggregators(Vec<bool>),
    /// A payload to sign.
    Payload(OwnPayload),
    /// The data of a payload attestation.
    PayloadAttestationData(PayloadAttestationData),
    /// The head that sync committee members are to sign.
    SyncHead(Root),
    /// By item of the submission.
    Received(Vec<Result<(), crate::Reason>>),
    /// The request is refused.
    Refused(crate::Reason),
}
