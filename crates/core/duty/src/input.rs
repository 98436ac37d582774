//! The inputs of the engine: every event that it handles.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bls::ShareIndex;
use cluster::GroupKey;
use eth::{
    AttestationData, AttesterDuty, Epoch, Proposal, Root, SignatureBytes, Slot, SubcommitteeIndex,
    ValidatorIndex,
};
use qbft::{Hash, PeerIndex};
use slashing::{Behind, Permit, Rejection};

use crate::beacon_nodes::{Clients, SyncStatus};
use crate::{
    Assignment, BrakeRecord, ClientQuery, ClockSample, ConsensusMessage, Duty, DutyKind, Evidence, Liveness,
    PartialSet, PeerMessage, SearchResult, Sighting, Submission, ValidatorConfig, Value, WatermarkQuery,
    WatermarkQueryId, WatermarkReply,
};

/// An event for the engine to handle, passed to [`crate::Engine::step`].
#[derive(Debug)]
pub enum Input {
    /// Only time has passed. Runs any timers that are due.
    Tick,
    /// Starts a graceful shutdown. Keep passing inputs to `Engine::step` until [`Engine::may_stop`](crate::Engine::may_stop) returns true.
    Leave,
    /// The fee recipients that the operators have changed, by validator. The map always holds all changes so far, not just the latest one.
    FeeRecipients(BTreeMap<GroupKey, ValidatorConfig>),
    /// Validators outside the cluster lock that have got a post-quantum key. The cluster runs them from Izar on.
    Joined(BTreeMap<GroupKey, ValidatorConfig>),
    /// The response to [`crate::Output::Reveal`]: the root of the VRF proof.
    Revealed {
        slot: Slot,
        key: GroupKey,
        root: Root,
    },
    /// The preferences that this node wants for a proposal from Izar on. Before, the validator client submits them.
    Prefer(eth::ProposerPreferences),
    /// Progress in signing from Izar on, both of [`crate::Output::SignWithKeepers`] and of the peers' keepers.
    Keeper(Vec<crate::KeeperReport>),
    /// The operators have agreed on these builders. The list replaces any earlier one.
    Builders(cluster::builders::BuilderList),
    /// Sets whether the node accepts builder blocks.
    ///
    /// If the operator has not set `--builder-api`, the node adopts the setting of the majority of operators. The caller sends this input
    /// whenever that changes the node's setting.
    TakesBuilders(bool),
    /// Sets whether selection proofs may wait for every node's partial. False at first, since an external client may block on its request.
    GathersProofs(bool),
    /// The stored state of the brake. Sent at startup, and when the operator releases the brake.
    Brake(BrakeRecord),
    /// Sets whether a resharing seems to have replaced this node's key shares. While true, the node signs no attestations or blocks.
    ///
    /// This becomes true once f + 1 peers report key shares that this node does not know. Here f is the number of faulty nodes tolerated.
    SharesContradicted(bool),
    /// The peers that may be about to switch to new key shares because of a resharing. Matters only after a restore from backup.
    ///
    /// A restored node starts signing once it sees enough peers attest with shares from its own cluster lock. But its backup has no record
    /// of a coming switch, so the node would keep signing with the old shares after the peers had switched. The listed peers therefore do
    /// not count.
    DoubtedPeers(BTreeSet<PeerIndex>),
    /// Whether all peers, or the operator, confirm that restored key shares are current. Until then, no epoch counts as quiet.
    SharesConfirmed(bool),
    /// All of the cluster's validators that the beacon nodes show as recently slashed. Sent whenever the set changes.
    Slashed(BTreeSet<ValidatorIndex>),
    Resolved(EpochDuties),
    ResolveFailed(Epoch),
    Head {
        source: BeaconNodeId,
        head: Head,
    },
    /// The result of polling a beacon node's sync status. The caller polls each beacon node every slot. Spare beacon nodes, which stay idle
    /// while the others are healthy, are polled only while [`Ranking::needs_spares`](crate::beacon_nodes::Ranking::needs_spares) is set.
    SyncStatus {
        source: BeaconNodeId,
        /// The sync status, or `None` if the request failed.
        status: Option<SyncStatus>,
    },
    /// The consensus and execution clients that a beacon node runs, as reported by it or configured by the operator.
    Clients {
        /// The beacon node that runs the consensus and execution clients in `clients`.
        source: BeaconNodeId,
        /// The beacon node's consensus client and execution client. If either is omitted, the engine keeps its previous value.
        clients: Clients,
    },
    /// A beacon node returned attestation data, or failed to, in response to [`crate::Output::PollCheckpoints`]. The data shows which
    /// source and target checkpoints that beacon node would vote for.
    CheckpointsPolled {
        /// The beacon node that responded, or failed to. It was asked for attestation data, which contains its source and target
        /// checkpoints.
        source: BeaconNodeId,
        /// The slot whose attestation data was requested from the beacon node.
        slot: Slot,
        /// The beacon node's attestation data, or `None` if the request failed.
        data: Option<AttestationData>,
    },
    /// The response to [`crate::Output::Fetch`]: the value that this node would propose.
    Fetched {
        duty: Duty,
        /// The data that the beacon node returned for the duty, such as a block or attestation data.
        value: Value,
        /// Metadata about the fetched duty data, such as which beacon node returned it and, for a block, the proposer's reward.
        info: FetchInfo,
    },
    /// The beacon node did not return the data requested for a duty. For a payload attestation, this input is also sent if the beacon node
    /// has seen no block for the slot.
    FetchFailed {
        /// The duty whose data could not be fetched.
        duty: Duty,
        /// The beacon node that the request was addressed to, if any.
        source: Option<BeaconNodeId>,
    },
    /// A beacon node reported which execution payload its head block committed to (Gloas).
    ///
    /// The duty engine needs this to check that a peer's proposed block builds on the right payload. It is sent as soon as it is known,
    /// because that check may be due before this node's own block is built.
    HeadPayload {
        /// The duty to propose a new block on top of the reported head block.
        duty: Duty,
        /// The beacon node's head block, and the hash of the execution payload that the block's bid commits to.
        payload: HeadPayload,
    },
    /// The response to [`crate::Output::CheckBlock`]. The checked block is the parent of a proposed block, or the head that a proposed
    /// attestation votes for.
    BlockChecked {
        duty: Duty,
        block: Root,
        /// The beacon node that returned the header of `block`. `None` if none did.
        source: Option<BeaconNodeId>,
        status: BlockStatus,
        /// Where `block` lies relative to the beacon node's chain, such as how many blocks have followed it. Meaningful only if `status` is
        /// `Known`.
        position: BlockPosition,
    },
    Liveness {
        epoch: Epoch,
        /// `None` if the epoch must not count as quiet, for example because no beacon node is synced.
        liveness: Option<Liveness>,
    },
    /// The response to [`crate::Output::SearchBlocks`]. `None` if no beacon node could complete the search.
    BlocksSearched(Option<SearchResult>),
    /// The balances at the head of a synced beacon node. Pass them in whenever such a beacon node refuses the block search.
    Balances(crate::Balances),
    /// The caller has come across a message on chain, while checking the inclusion of the cluster's own.
    Sighted(Sighting),
    SightingVerified {
        /// Copied from the request.
        evidence: Evidence,
        /// False if the signature is invalid, or could not be verified.
        is_valid: bool,
    },
    /// The response to `Output::Publish`: the beacon node has accepted or refused the signed messages, such as attestations or a block.
    Published {
        duty: Duty,
        /// The validators whose signed messages were submitted, each with its subcommittee if it has one.
        assignments: Vec<Assignment>,
        /// Whether the beacon node accepted the signed messages of the validators in `assignments`.
        accepted: bool,
    },

    /// A consensus message whose signatures the caller has verified. This node's own broadcasts are also fed back this way once they are
    /// signed.
    Consensus {
        /// The peer whose connection delivered the message, or this node. It need not be the message's signer.
        from: PeerIndex,
        /// The signed QBFT message, with its duty and any attached data, such as a proposed block.
        message: ConsensusMessage,
    },
    Partials {
        /// The peer they came from, authenticated by the connection.
        from: PeerIndex,
        /// The signatures.
        set: PartialSet,
    },
    /// A message from a peer that is neither a consensus vote nor a partial signature. Only Phalanx nodes send these. They belong to the
    /// fast protocol, Phalanx's extension of the protocol of Charon.
    Message {
        /// The peer that sent it, authenticated by the connection.
        from: PeerIndex,
        /// The decoded message, such as the peer's periodic status or a request for a proposed block.
        message: PeerMessage,
    },
    Connected(PeerIndex),
    /// The last connection to the peer is gone.
    Disconnected(PeerIndex),
    /// A peer has reported which formats it supports. The engine needs only one fact from that report: whether a consensus value may hold
    /// several sync contributions for one validator. Older Charon versions cannot decode such a value.
    PeerInfo {
        peer: PeerIndex,
        /// Whether the peer can decode sync contribution data, as proposed in consensus, that lists several contributions for one
        /// validator. A validator needs one for each subcommittee that it aggregates (docs/protocol/wire.md 4.7).
        reads_plural_contributions: bool,
    },

    /// The response to [`crate::Output::ExchangePriorities`]: the versions, protocols and block types (such as builder blocks) that enough
    /// nodes support, ordered by their combined preference. The caller omits this input if the nodes' lists could not be merged.
    Priorities {
        /// The slot in which the nodes exchanged their lists of supported versions, protocols and block types. Copied from the request,
        /// `Output::ExchangePriorities`.
        slot: Slot,
        /// This node's merge of the nodes' lists of supported software versions, protocols and block types. The cluster has not agreed on
        /// it yet: this node will propose it in consensus.
        value: Value,
    },
    /// A measurement of how far a peer's clock is ahead of this node's clock.
    ///
    /// A peer's clock is measured when the peer connects, and regularly after that. [`crate::Output::MeasureClocks`] triggers an extra
    /// measurement.
    PeerClock {
        peer: PeerIndex,
        /// How far the peer's clock is ahead of this node's, and the uncertainty of that measurement.
        sample: ClockSample,
    },
    /// Reports the difference between the machine's wall time and the node's monotonic clock. While they differ, send this once a second,
    /// because the engine counts these inputs to measure how long the difference has lasted. While they are equal, it need not be sent.
    WallTime {
        /// How far wall time is ahead of the node's monotonic clock, in nanoseconds. That clock is set from wall time at startup, so this
        /// is normally zero.
        ahead_ns: i64,
    },

    /// The validator client requests something to sign.
    Query {
        request: RequestId,
        query: ClientQuery,
    },
    Submit {
        /// An ID for this submission. The duty engine copies it into `Output::Respond`, so that the caller can match the two.
        request: RequestId,
        submission: Submission,
    },

    /// The response to [`crate::Output::Consult`], a dry run of the slashing protection check on a proposed block or attestation data.
    /// Lists the validators that may not sign it. Nothing was written to the slashing DB.
    Consulted {
        /// The block or attestation duty for which the slashing protection check was run.
        duty: Duty,
        /// The hash of the proposed block or attestation data that the slashing protection database checked.
        value: Hash,
        /// The validators that slashing protection would not allow to sign the proposed block or attestation data, each with the reason.
        refused: Vec<(GroupKey, Rejection)>,
    },
    /// The response to [`crate::Output::Permit`]. If the permit allows a message to be signed, the slashing ledger has already recorded
    /// that message on disk.
    Permitted {
        /// The duty for which the engine asked the slashing DB for permission to sign.
        duty: Duty,
        /// The slashing DB's verdict on which of the requested messages may be signed. `Err` if the whole request failed, for example on a
        /// disk error.
        permit: Result<Permit, Rejection>,
    },
    /// A peer asks for its *watermarks*: the highest attestation epochs and block slot that this node has seen that peer sign. The peer
    /// uses them to detect that its slashing protection database is outdated, for example after a restore from backup.
    ///
    /// The duty engine responds with [`crate::Output::WatermarkReply`].
    WatermarkQuery {
        /// The peer that asks what this node has seen it sign. Its identity is authenticated by the connection.
        from: PeerIndex,
        /// An ID for this incoming query. The duty engine copies it into `Output::WatermarkReply`, so that the caller can match the two.
        id: WatermarkQueryId,
        /// The peer's query. It says whether the peer wants to know the highest epochs and slot that this node has seen the peer sign. It
        /// also identifies the sending process, so that this node can detect a peer that is running twice.
        query: WatermarkQuery,
    },
    /// A peer's response to [`crate::Output::WatermarkQuery`]. It always says whether the peer sees a second process running as this node.
    /// If the query set `wants_watermarks`, it also includes the highest attestation source and target epochs and the highest block slot
    /// that the peer has seen this node sign.
    WatermarkReply {
        /// The peer, authenticated by the connection.
        from: PeerIndex,
        /// The peer's report: the highest attestation source and target epochs and block slot that it has seen this node sign, and whether
        /// it sees a second copy of this node running.
        reply: WatermarkReply,
    },
    /// The peer is connected, but does not support `Output::WatermarkQuery`. This node cannot ask that peer which attestations and blocks
    /// it has seen this node sign. So the peer is of no help in detecting an outdated slashing DB.
    WatermarksUnsupported(PeerIndex),
    /// The result of [`crate::Output::FastForward`], which catches the slashing DB up with what peers have seen this node sign. Lists the
    /// validators whose records were, or may be, incomplete:
    ///
    /// - If `Behind::is_ledger_behind` is true, the DB was missing a signature. The DB now refuses to sign at or below the peers' epochs
    ///   and slot, and that change is on disk.
    /// - Otherwise nothing was written, but the DB's source epoch may be too low to prevent a surround vote. That can happen if too few
    ///   peers confirmed the source in an earlier catch-up. The engine should check whether any peer reports a higher source.
    FastForwarded(Result<Vec<Behind>, Rejection>),

    /// The results of the BLS signature checks that the duty engine requested with [`crate::Output::Verify`].
    Verified {
        /// The ID of the `Output::Verify` request whose signatures were checked.
        job: JobId,
        /// Whether each signature is valid, in the order of `items` in the `Output::Verify` request.
        good: Vec<bool>,
    },
    /// The response to [`crate::Output::Combine`], which combines partial signatures into validator signatures. Each outcome has the
    /// combined signature, if there were enough valid partial ones, and names the key shares that sent invalid ones.
    Combined {
        /// The ID of the `Output::Combine` request whose partial signatures were combined.
        job: JobId,
        /// The result of combining each set of partial signatures, in the order of `items` in the `Output::Combine` request.
        outcomes: Vec<Combination>,
    },
}

/// Identifies one of this node's beacon nodes by its position in the configuration: main ones first, then fallbacks, then spares. A spare
/// is rate-limited, so it is queried only when the others have failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BeaconNodeId(pub u8);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FetchInfo {
    /// The beacon node that returned the duty's data. If the data took several requests, this is the beacon node that responded first.
    pub source: BeaconNodeId,
    /// The block's execution payload value in Gwei, if the beacon node reports it.
    pub payload_gwei: Option<u64>,
    /// The proposer's consensus reward for the block in Gwei, if the beacon node reports it.
    pub consensus_gwei: Option<u64>,
    /// Whether the fetched data depends on an optimistic block: the head of an attestation, or the parent of a block (see
    /// [`crate::chain::block_to_verify`]). False for other data, or if that block is unknown.
    ///
    /// If the fetch targeted one beacon node, its view of the block decides. Otherwise the block counts as optimistic only if all beacon
    /// nodes that know it say so.
    pub is_optimistic: bool,
    /// The full block with its payload and blobs, if [`crate::chain::block_to_propose`] blinded it for consensus.
    pub whole_block: Option<Arc<Proposal>>,
    /// The hash of the payload that the block's parent committed to, if the beacon node returned the parent in time (Gloas).
    pub committed_by_parent: Option<eth::Hash32>,
}

/// Identifies the execution payload that the bid in a beacon node's head block commits to, and says whether that payload has arrived
/// (Gloas).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeadPayload {
    pub block: Root,
    pub hash: eth::Hash32,
    /// Whether any of this node's beacon nodes has announced, in a head event, that it has the execution payload of `block`. `None` if no
    /// head event for `block` included the payload's status.
    pub is_present: Option<bool>,
}

/// Identifies a validator client's request, so that the response can be matched with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// Identifies an `Output::Verify` or `Output::Combine` request, which the caller runs in the background, so that the result can be matched
/// with its duty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobId(pub u64);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EpochDuties {
    pub epoch: Epoch,
    /// The root of the block that determines the attester duties. If it changes, so do the duties.
    pub attester_dependent_root: Root,
    /// The attester duties of the cluster's validators. `pubkey` is the group key.
    pub attesters: Vec<AttesterDuty>,
    /// The root of the block that determines the proposers. If it changes, so do the proposers.
    pub proposer_dependent_root: Root,
    pub proposers: Vec<ProposerSlot>,
    /// The cluster's sync committee members, including those that have left the validator set since they were selected.
    pub sync_members: Vec<SyncMember>,
    /// The cluster's validators that are in a payload timeliness committee (Gloas).
    pub payload_committee: Vec<PayloadMember>,
    pub validators: BTreeMap<ValidatorIndex, GroupKey>,
    /// The duty kinds that the beacon node did not report this time: any of attester, proposer, sync message and payload attestation. The
    /// engine keeps its previous duties of these kinds.
    pub unknown: BTreeSet<DutyKind>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncMember {
    pub key: GroupKey,
    pub validator: ValidatorIndex,
    pub subcommittees: BTreeSet<SubcommitteeIndex>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PayloadMember {
    pub slot: Slot,
    /// The public key of the validator that serves on the payload timeliness committee.
    pub key: GroupKey,
    pub validator: ValidatorIndex,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProposerSlot {
    pub slot: Slot,
    pub key: GroupKey,
    pub validator: ValidatorIndex,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockStatus {
    /// The beacon node does not know the block, or the request failed. Also used if the block's slot is later than the duty's slot, because
    /// the duty cannot build on or attest to such a block.
    Unknown,
    /// The beacon node knows the block, but its execution client has not verified the payload yet. This is not enough to sign.
    Optimistic,
    Known {
        /// Whether the block that was looked up is from the same slot as the duty that refers to it. For example, this is false if an
        /// attestation for slot 10 has the block of slot 9 as its head.
        is_of_slot: bool,
    },
}

/// Where a block lies relative to the head of the local beacon node's chain. Used to validate a block or attestation data that is proposed
/// in consensus.
///
/// `BlockPosition::default()` means that the block is the head, or that the beacon node could not tell. That position never causes a
/// proposal to be rejected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BlockPosition {
    /// How many blocks of the local beacon node's chain a proposed block would orphan. These are the non-optimistic blocks in the slots
    /// between the proposed block and its parent. Capped at [`BlockPosition::MOST_LATER_BLOCKS`].
    ///
    /// Always zero when validating attestation data.
    pub later_blocks: u8,
    /// The target root that proposed attestation data must have, given the head that it votes for. This is the latest block on that head's
    /// branch at or before the epoch's first slot.
    ///
    /// `None` if the branch shares a block with the beacon node's chain after the epoch's first slot. The target is then the same as the
    /// beacon node's own.
    pub checkpoint: Option<Root>,
}

impl BlockPosition {
    /// The cap on `later_blocks`, the number of canonical blocks that a proposed block would orphan. Counting stops here, because
    /// validation distinguishes only none, one, and two or more.
    pub const MOST_LATER_BLOCKS: u8 = 2;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    pub slot: Slot,
    pub root: Root,
    /// The root of the block that determines the attester duties of the head's epoch.
    pub previous_dependent_root: Root,
    /// The root of the block that determines the attester duties of the epoch after the head's epoch. The name comes from
    /// `current_duty_dependent_root` in the Beacon API's head event.
    pub current_dependent_root: Root,
    /// Whether the beacon node's execution client has not verified the payload yet.
    pub is_optimistic: bool,
}

/// The result of combining partial signatures into one validator signature. There is one for each entry of an `Output::Combine` request.
#[derive(Clone, Debug)]
pub struct Combination {
    /// The group signature, verified against the group key. `None` if there were too few valid partial signatures.
    pub signature: Option<SignatureBytes>,
    pub culprits: Vec<ShareIndex>,
}
