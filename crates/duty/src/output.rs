//! The outputs of the engine: every action that its caller has to carry out.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bls::ShareIndex;
use cluster::GroupKey;
use eth::{
    AttesterDuty, CommitteeIndex, Epoch, PayloadAttestationMessage, Root, SignatureBytes,
    SignedAggregateAndProof, SignedBuilderRequestAuth, SignedContributionAndProof, SignedOwnPayload,
    SignedProposal, SignedProposerPreferences, SignedVoluntaryExit, SingleAttestation, Slot,
    SubcommitteeIndex, SyncCommitteeMessage,
};
use qbft::{Draft, Hash, PeerIndex, Round};
use slashing::{Refusal, Request, Watermark};

use crate::beacon_nodes::{Condition, Exposure, Overview, Ranking, Side};
use crate::priority::CommonPriorities;
use crate::{
    Answer, BeaconNodeId, ClusterProtocol, DoppelgangerEnd, DuplicateStatus, Duty, Head, InstanceId, JobId,
    PartialSet, PeerMemory, PeerMessage, Reason, RequestId, Seat, TrustReason, Value, WatermarkQuery,
    WatermarkQueryId, WatermarkReply,
};

/// What comes out of [`crate::Engine::step`].
#[derive(Debug)]
pub enum Output {
    /// Request the duties of the epoch from the beacon node; respond with `Resolved` or `ResolveFailed`.
    Resolve(Epoch),
    /// Request a value to propose from the beacon node; respond with `Fetched` or `FetchFailed`.
    Fetch {
        /// For this duty.
        duty: Duty,
        /// The parameters of the request.
        what: Fetch,
        /// The latest head that was announced, by `source` if that is set, for the functions of [`crate::chain`].
        head: Option<Head>,
        /// The only beacon node to ask. Its attestation data is waited for as long as [`crate::chain::VOTE_PATIENCE_MS`]. With `None` the
        /// beacon nodes are asked by their ranks.
        source: Option<BeaconNodeId>,
    },
    /// Request the slot's attestation data from one beacon node, to learn its checkpoints; respond with `Surveyed`. With several beacon
    /// nodes the response is waited for as long as [`crate::chain::VOTE_PATIENCE_MS`].
    Survey {
        /// The beacon node.
        source: BeaconNodeId,
        /// The slot.
        slot: Slot,
    },
    /// Ask the beacon nodes in this order from now on. There is no such output with a single beacon node.
    RankBeaconNodes(Ranking),
    /// This announcement is the node's head from now on. Validator clients get it, and no head that is not followed.
    FollowHead {
        /// The beacon node that has announced it.
        source: BeaconNodeId,
        /// The head.
        head: Head,
    },
    /// Request from the beacon node which of the cluster's validators have attested in the epoch; respond with `Liveness`.
    CheckLiveness(Epoch),
    /// Submit the builder registrations in the cluster's lock to the beacon nodes again.
    Register(Epoch),
    /// Subscribe the beacon nodes to the attestations of the committees that these validators aggregate.
    Subscribe(Vec<AttesterDuty>),
    /// Run a [`crate::chain::BlockCheck`] against the beacon nodes; respond with `BlockChecked`.
    CheckBlock {
        /// For this duty.
        duty: Duty,
        /// The block.
        block: Root,
    },
    /// Submit signed objects to the beacon node, until it accepts them or the duty expires; respond with `Published`.
    Publish {
        /// The duty.
        duty: Duty,
        /// The seats it is for, in the order of what is published.
        seats: Vec<Seat>,
        /// What to publish.
        what: Publication,
    },

    /// Sign a consensus message and send it. A message to all peers must also return to the engine as `Consensus` at once.
    Send {
        /// The receivers.
        to: To,
        /// The instance.
        duty: Duty,
        /// The message, not yet signed.
        draft: Draft,
        /// The values that it names, as far as this node has them. An old peer gets the message only if all of them are here and can be
        /// written in Charon's encoding.
        values: Vec<Value>,
        /// Whether a peer of the fast protocol gets the draft's own value with the message. It gets no other values.
        sends_value: bool,
    },
    /// Send a message to those of the receivers that speak the fast protocol.
    SendMessage {
        /// The receivers.
        to: To,
        /// The message.
        message: PeerMessage,
    },
    /// Send this node's partial signatures.
    SendPartials {
        /// The receivers.
        to: To,
        /// The signatures.
        set: PartialSet,
    },

    /// Exchange priorities with all peers (docs/protocol/wire.md 4.8); respond with `Priorities`.
    ExchangePriorities {
        /// The slot that names the exchange.
        slot: Slot,
        /// How long to wait for peers that do not answer, in nanoseconds.
        patience_ns: i64,
    },
    /// Measure the clocks of all connected peers now; respond with a `PeerClock` for each.
    MeasureClocks,
    /// Shut the node down cleanly, so that it is started again with a clock that is set to wall time.
    Restart,

    /// Request the highest signatures that a peer has seen from this node; respond with `WatermarkReply` or `WatermarksUnsupported`, or
    /// not at all.
    WatermarkQuery {
        /// The peer.
        to: PeerIndex,
        /// The query.
        query: WatermarkQuery,
    },
    /// Reply to a peer's query.
    WatermarkReply {
        /// The query.
        query: WatermarkQueryId,
        /// The reply.
        reply: WatermarkReply,
    },
    /// Raise the ledger's floors where peers have seen more than it holds; respond with `FastForwarded`.
    FastForward(Vec<(GroupKey, Watermark)>),
    /// Store the peers' watermarks for the next start. The write may be late or get lost: this node may then fail to warn a peer whose
    /// ledger was rolled back.
    StoreWatermarks(PeerMemory),
    /// Store a peer's partial selection proofs, and give them to the next engine as `Partials`. Peers send them only once, up to two
    /// epochs ahead.
    StoreSelections {
        /// The peer.
        from: PeerIndex,
        /// Its proofs for the cluster's validators.
        set: PartialSet,
    },
    /// Delete a marker file, if it exists. If that fails, the next start is more careful than it need be.
    DeleteMarker(Marker),

    /// Send validator clients a head event for this block, which peers have and the local beacon node has not announced.
    AnnounceHead(Head),
    /// Respond to a validator client.
    Answer {
        /// The request.
        request: RequestId,
        /// The response.
        answer: Answer,
    },

    /// Check a request against the ledger without recording it; respond with `Consulted`.
    Consult {
        /// For this duty.
        duty: Duty,
        /// The value being judged.
        value: Hash,
        /// What would be signed.
        request: Request,
    },
    /// Request a permit from the ledger; respond with `Permitted`.
    Permit {
        /// For this duty.
        duty: Duty,
        /// What will be signed.
        request: Request,
    },
    /// Verify signatures; respond with `Verified`.
    Verify {
        /// Names the job.
        job: JobId,
        /// The signatures.
        items: Vec<Verify>,
    },
    /// Combine partial signatures and verify the results; respond with `Combined`.
    Combine {
        /// Names the job.
        job: JobId,
        /// What to combine.
        items: Vec<Combine>,
    },

    /// Something to count or to log.
    Notice(Notice),
}

/// A file in the data directory that makes every start take a precaution, until the engine finds the precaution unnecessary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marker {
    /// The doppelganger check has not ended.
    Doppelganger,
    /// The ledger began after a Charon node, and may lack that node's last signatures until it is trusted.
    AfterCharon,
}

/// The receivers of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum To {
    /// Every other peer.
    All,
    /// One peer.
    Peer(PeerIndex),
}

/// The parameters of a request to the beacon node for a value.
#[derive(Clone, Debug)]
pub enum Fetch {
    /// Attestation data for these validators; `pubkey` is the group key.
    Attestation(Vec<AttesterDuty>),
    /// A block.
    Block {
        /// The proposing validator.
        key: GroupKey,
        /// Its complete RANDAO reveal.
        randao_reveal: SignatureBytes,
        /// Whether a builder's block will do.
        from_builders: bool,
        /// Whether the cluster agrees on the block without its payload; see [`crate::chain::block_to_propose`].
        blind: bool,
    },
    /// Aggregates of the attestations for what the cluster decided.
    Aggregates {
        /// Root of the decided attestation data.
        data_root: Root,
        /// The committees, and the validators that aggregate in each.
        committees: BTreeMap<CommitteeIndex, Vec<GroupKey>>,
    },
    /// Contributions of sync subcommittees.
    Contributions(Vec<WantedContribution>),
    /// The data of a payload attestation for these validators. Request it once: the engine repeats this output until the data is final.
    PayloadAttestation(Vec<GroupKey>),
}

/// A contribution to fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WantedContribution {
    /// For this aggregator.
    pub key: GroupKey,
    /// Of this subcommittee.
    pub subcommittee: SubcommitteeIndex,
    /// For this block.
    pub block: Root,
}

/// What is published.
#[derive(Clone, Debug)]
pub enum Publication {
    /// Attestations with group signatures.
    Attestations(Vec<SingleAttestation>),
    /// A block with its group signature.
    Block(Box<SignedProposal>),
    /// Aggregates with group signatures.
    Aggregates(Vec<SignedAggregateAndProof>),
    /// Sync committee messages with group signatures.
    SyncMessages(Vec<SyncCommitteeMessage>),
    /// Contributions with group signatures.
    Contributions(Vec<SignedContributionAndProof>),
    /// An exit with its group signature.
    Exit(SignedVoluntaryExit),
    /// A payload with its proposer's group signature.
    Payload(Box<SignedOwnPayload>),
    /// Payload attestations with group signatures.
    PayloadAttestations(Vec<PayloadAttestationMessage>),
    /// Proposer preferences with group signatures.
    ProposerPreferences(Vec<SignedProposerPreferences>),
    /// Authorizations of requests to builders, with group signatures.
    BuilderRequests(Vec<SignedBuilderRequestAuth>),
}

/// A signature to verify.
#[derive(Clone, Copy, Debug)]
pub struct Verify {
    /// The validator.
    pub key: GroupKey,
    /// The share that has signed. `None` for a signature by the group key.
    pub share: Option<ShareIndex>,
    /// The 32 bytes that are signed.
    pub signing_root: Root,
    /// The signature.
    pub signature: SignatureBytes,
}

/// Partial signatures to combine.
#[derive(Clone, Debug)]
pub struct Combine {
    /// The validator.
    pub key: GroupKey,
    /// The 32 bytes that are signed.
    pub signing_root: Root,
    /// At least a threshold of partial signatures of distinct shares.
    pub partials: Vec<(ShareIndex, SignatureBytes)>,
}

/// An event to count or to log. A notice steers nothing: a caller that drops all notices does its duties just the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The duty's instance began.
    Started(Duty),
    /// A round timed out.
    RoundTimeout {
        /// The duty.
        duty: Duty,
        /// The round that ended.
        round: Round,
        /// Its leader.
        leader: PeerIndex,
        /// What was waited for.
        missing: qbft::Missing,
    },
    /// This node has asked its peers to skip a round. The round ends early only if a quorum asks.
    SkipAsked {
        /// The duty.
        duty: Duty,
        /// The round to leave.
        round: Round,
        /// Its leader.
        leader: PeerIndex,
        /// Why.
        cause: SkipCause,
    },
    /// The cluster's protocol is known for the first time, or has changed.
    Protocol(ClusterProtocol),
    /// The beacon nodes were reviewed, which happens once a slot. The notices of what has changed follow.
    BeaconNodes(Arc<Overview>),
    /// The condition of one of this node's beacon nodes has changed.
    BeaconNode {
        /// The beacon node.
        source: BeaconNodeId,
        /// Its new condition.
        condition: Condition,
    },
    /// The cluster's beacon nodes have split on their checkpoints, or a node has changed sides. Without sides, the split is over.
    Split(Vec<Side>),
    /// What a bug in one client can do to the cluster has changed.
    Exposure(Exposure),
    /// The cluster agreed.
    Decided {
        /// The duty.
        duty: Duty,
        /// The value's hash, which is the same at all nodes.
        value: Hash,
        /// The round of the decision.
        round: Round,
        /// Its leader.
        leader: PeerIndex,
        /// Time since this node started the instance, in nanoseconds; none when it never did.
        duration_ns: Option<i64>,
    },
    /// This node needs a value that votes have named, and no peer has sent it on request. The duty continues if it still arrives.
    ValueMissing {
        /// The duty.
        duty: Duty,
        /// The value's hash.
        value: Hash,
        /// The peers that have delivered votes for the value and have not answered.
        senders: Vec<PeerIndex>,
    },
    /// A leader's value was refused.
    ValueRefused {
        /// The duty.
        duty: Duty,
        /// The round of the proposal.
        round: Round,
        /// Its leader.
        leader: PeerIndex,
        /// Why.
        reason: Reason,
        /// The slashing ledger's reason, if the ledger refused the value.
        refusal: Option<Refusal>,
    },
    /// The local beacon node knows a block that a value builds on or attests to, but has not verified it. The verdict on the value waits.
    BlockOptimistic {
        /// The duty.
        duty: Duty,
        /// The block.
        block: Root,
    },
    /// The local beacon node gave a value that rests on a block which is not verified. The engine drops the value and requests another.
    OwnValueOptimistic {
        /// The duty.
        duty: Duty,
        /// The block.
        block: Root,
    },
    /// This node may not sign the decided value, for one validator or for all.
    SigningRefused {
        /// The duty.
        duty: Duty,
        /// The validator, where the refusal is about one.
        key: Option<GroupKey>,
        /// Why.
        refusal: Refusal,
    },
    /// A peer did something that an honest peer does not.
    Fault {
        /// The peer.
        peer: PeerIndex,
        /// The duty it concerned.
        duty: Duty,
        /// What it did.
        why: DutyFault,
    },
    /// Partial signatures arrived from a share.
    PartialsStored {
        /// The duty.
        duty: Duty,
        /// The share.
        share: ShareIndex,
        /// How many.
        count: usize,
    },
    /// The members' validator clients signed different head blocks.
    HeadsDiffered {
        /// The duty.
        duty: Duty,
        /// How many different ones.
        heads: usize,
    },
    /// Group signatures were completed.
    Aggregated {
        /// The duty.
        duty: Duty,
        /// How many.
        count: usize,
        /// How long combining them took, in nanoseconds.
        duration_ns: i64,
    },
    /// A validator is expected to do the duty.
    Expected {
        /// The duty.
        duty: Duty,
        /// The validator.
        key: GroupKey,
    },
    /// One validator's duty was done or missed.
    Over(DutyReport),
    /// The duty's deadline has passed for all its validators.
    Closed(Tally),
    /// A share has signed an exit of the validator.
    ExitSigned(GroupKey),
    /// The duty's deadline has passed, and the cluster has not agreed.
    Undecided(Duty),
    /// The cluster has agreed on what its nodes' priorities have in common.
    PrioritiesAgreed {
        /// The duty.
        duty: Duty,
        /// The common priorities.
        common: Arc<CommonPriorities>,
    },
    /// Another client has attested with the whole keys of validators, so the doppelganger check begins again.
    DoppelgangerFound {
        /// The epoch of the attestations.
        epoch: Epoch,
        /// The validators.
        validators: BTreeSet<GroupKey>,
        /// How many epochs in a row must now be quiet.
        epochs: u64,
    },
    /// The doppelganger check has ended, and the node signs from now on.
    DoppelgangerCheckEnded(DoppelgangerEnd),
    /// The ledger is trusted from now on. It is used as soon as it has recorded what peers have seen.
    LedgerTrusted(TrustReason),
    /// The ledger is not the one that was written last: peers have seen signatures that it does not hold. Its floors have been raised to
    /// cover those signatures.
    LedgerBehind {
        /// How many validators are affected.
        validators: usize,
        /// The highest watermark that the ledger held for these validators.
        ledger: Watermark,
        /// The highest watermark that peers have seen for these validators.
        seen: Watermark,
        /// The peers that have seen more than the ledger held.
        peers: Vec<PeerIndex>,
    },
    /// A peer claims to have seen what this node cannot have signed yet.
    FalseWatermarks(PeerIndex),
    /// This node's duplicate status, which follows from its peers' reports, has changed.
    RunsTwice {
        /// The new status.
        status: DuplicateStatus,
        /// The peers that report a duplicate.
        peers: Vec<PeerIndex>,
        /// The oldest other process.
        other: Option<InstanceId>,
    },
    /// A peer runs twice: two of its processes are running.
    PeerRunsTwice {
        /// The peer.
        peer: PeerIndex,
        /// The process that began first.
        older: InstanceId,
        /// The other.
        newer: InstanceId,
    },
    /// The peer no longer runs twice.
    PeerRunsOnce(PeerIndex),
}

/// Why a node asks to skip a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SkipCause {
    /// The leader is disconnected, silent, or has nothing to propose.
    LeaderAbsent,
    /// In a round without a leader, the nodes' values differ so that none can reach a quorum.
    ViewsDiffer,
    /// This node has refused the leader's value.
    ValueRefused,
    /// The round has taken longer than the measured round trips explain.
    PatienceOver,
}

impl SkipCause {
    /// The name in logs and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            SkipCause::LeaderAbsent => "leader_absent",
            SkipCause::ViewsDiffer => "views_differ",
            SkipCause::ValueRefused => "value_refused",
            SkipCause::PatienceOver => "patience_over",
        }
    }
}

/// What a peer did that an honest peer does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DutyFault {
    /// It broke a rule of consensus.
    Consensus(qbft::FaultKind),
    /// It named more values than there are leaders.
    TooManyValues,
    /// It named more than [`MOST_NAMED_BYTES`](crate::MOST_NAMED_BYTES) of values in undecided duties.
    TooLargeValues,
    /// It signed for a validator that is not the cluster's.
    ForeignValidator,
    /// It sent another peer's share.
    ForeignShare,
    /// It signed something else than the duty.
    OtherDuty,
    /// Its share has signed two different things, or has made a wrong signature before.
    ConflictingPartial,
    /// It keeps signing exits of one validator.
    TooManyExits,
    /// Its partial signature is wrong.
    WrongPartial,
    /// It keeps requesting a value that it has been sent.
    TooManyValueRequests,
    /// It sent a payload that does not belong to the decided block, or is not what it had said of it.
    WrongPayload,
}

impl fmt::Display for DutyFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DutyFault::Consensus(why) => write!(f, "broke a rule of consensus: {why:?}"),
            DutyFault::TooManyValues => f.write_str("named more values than there are leaders"),
            DutyFault::TooLargeValues => f.write_str("named larger values than anybody needs"),
            DutyFault::ForeignValidator => f.write_str("signed for a validator of another cluster"),
            DutyFault::ForeignShare => f.write_str("sent a share that is not its own"),
            DutyFault::OtherDuty => f.write_str("signed something else than the duty"),
            DutyFault::ConflictingPartial => f.write_str("signed two different things for one duty"),
            DutyFault::TooManyExits => f.write_str("signed too many exits of one validator"),
            DutyFault::WrongPartial => f.write_str("sent a wrong partial signature"),
            DutyFault::TooManyValueRequests => f.write_str("kept requesting a value that it had been sent"),
            DutyFault::WrongPayload => {
                f.write_str("sent a payload that does not belong to the decided block")
            }
        }
    }
}

/// What became of one validator's duty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DutyReport {
    /// The duty.
    pub duty: Duty,
    /// The validator.
    pub key: GroupKey,
    /// Why the duty was missed. `None` if it was done.
    pub missed: Option<Reason>,
    /// The slashing ledger's reason, if the duty was missed because the ledger refused it.
    pub refusal: Option<Refusal>,
    /// Shares whose partial signature arrived.
    pub participants: Vec<ShareIndex>,
    /// The peers whose partial signature did not arrive, which may include this node.
    pub absent: Vec<PeerIndex>,
}

/// The outcome of a duty for all its validators together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tally {
    /// The duty.
    pub duty: Duty,
    /// How many validators had the duty. A validator counts once for each sync subcommittee.
    pub expected: usize,
    /// How many of these validators have done the duty.
    pub done: usize,
    /// Why the other validators have missed the duty, each reason once.
    pub missed: BTreeSet<Reason>,
    /// By peer, in the operators' order: for how many validators its partial signature came, however late.
    pub partials: Vec<usize>,
}
