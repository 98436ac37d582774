//! Everything a node can be made to do, on one screen.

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

use crate::priority::CommonPriorities;
use crate::{
    Answer, DoppelgangerEnd, DuplicateStatus, Duty, Head, InstanceId, JobId, PartialSet, PeerMemory, Reason,
    RequestId, Seat, TrustReason, Value, WatermarkQuery, WatermarkQueryId, WatermarkReply,
};

/// What comes out of [`crate::Engine::step`].
#[derive(Debug)]
pub enum Output {
    /// Ask the beacon node for the duties of the epoch; answer with `Resolved` or `ResolveFailed`.
    Resolve(Epoch),
    /// Ask the beacon node what to agree on; answer with `Fetched` or `FetchFailed`.
    Fetch {
        /// For this duty.
        duty: Duty,
        /// What is needed to ask.
        what: Fetch,
        /// The latest head that was announced, for the functions of [`crate::chain`].
        head: Option<Head>,
    },
    /// Request from the beacon node which of the cluster's validators have attested in the epoch; answer with `Liveness`.
    CheckLiveness(Epoch),
    /// Give the beacon nodes the registrations with builders that the cluster's lock holds, once more.
    Register(Epoch),
    /// Have the beacon nodes collect the votes of these validators' committees, which the validators aggregate.
    Subscribe(Vec<AttesterDuty>),
    /// Run a [`crate::chain::BlockCheck`] against the beacon nodes; answer with `BlockChecked`.
    CheckBlock {
        /// For this duty.
        duty: Duty,
        /// The block.
        block: Root,
    },
    /// Give a complete signature to the beacon node, until it takes it or the duty expires; answer with `Published`.
    Publish {
        /// The duty.
        duty: Duty,
        /// The seats it is for, in the order of what is published.
        seats: Vec<Seat>,
        /// What to publish.
        what: Publication,
    },

    /// Sign a consensus message and send it. One to all comes back as `Consensus` at once.
    Send {
        /// The receivers.
        to: To,
        /// The instance.
        duty: Duty,
        /// What it says.
        draft: Draft,
        /// The values it names.
        values: Vec<Value>,
    },
    /// Send partial signatures of our own.
    SendPartials {
        /// The receivers.
        to: To,
        /// The signatures.
        set: PartialSet,
    },

    /// Exchange priorities with all peers (docs/protocol/wire.md 4.8); answer with `Priorities`.
    ExchangePriorities {
        /// The slot that names the exchange.
        slot: Slot,
        /// How long to wait for peers that do not answer, in nanoseconds.
        patience_ns: i64,
    },
    /// Measure the clocks of all connected peers now; answer with a `PeerClock` for each.
    MeasureClocks,
    /// Stop the node in order, so that it is started again with a clock that is set to wall time.
    Restart,

    /// Ask a peer what it has seen of this node; answer with `WatermarkReply`, or `WatermarksUnsupported`, or not at all.
    WatermarkQuery {
        /// The peer.
        to: PeerIndex,
        /// What to ask.
        query: WatermarkQuery,
    },
    /// Answer a peer's query.
    WatermarkReply {
        /// The query.
        query: WatermarkQueryId,
        /// The answer.
        reply: WatermarkReply,
    },
    /// Raise the ledger's floors where peers have seen more than it holds; answer with `FastForwarded`.
    FastForward(Vec<(GroupKey, Watermark)>),
    /// Store what was seen of peers for the next start. It may be late or get lost: then this node can warn peers of less.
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

    /// Answer a validator client.
    Answer {
        /// The request.
        request: RequestId,
        /// The answer.
        answer: Answer,
    },

    /// Ask the ledger what it would say, recording nothing; answer with `Consulted`.
    Consult {
        /// For this duty.
        duty: Duty,
        /// The value being judged.
        value: Hash,
        /// What would be signed.
        request: Request,
    },
    /// Ask the ledger's permit; answer with `Permitted`.
    Permit {
        /// For this duty.
        duty: Duty,
        /// What will be signed.
        request: Request,
    },
    /// Verify signatures; answer with `Verified`.
    Verify {
        /// Names the job.
        job: JobId,
        /// The signatures.
        items: Vec<Verify>,
    },
    /// Combine partial signatures and verify the results; answer with `Combined`.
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

/// What is needed to ask a beacon node for a value.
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
    /// The data of a payload attestation for these validators. Request it once: the engine repeats this output until the answer is
    /// final.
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
    /// Votes on a payload with group signatures.
    PayloadAttestations(Vec<PayloadAttestationMessage>),
    /// What proposers ask of builders, with group signatures.
    ProposerPreferences(Vec<SignedProposerPreferences>),
    /// What proposers show to builders, with group signatures.
    BuilderRequests(Vec<SignedBuilderRequestAuth>),
}

/// A signature to verify.
#[derive(Clone, Copy, Debug)]
pub struct Verify {
    /// The validator.
    pub key: GroupKey,
    /// Its share, or the validator's own key where there is none.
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

/// What is worth counting or logging. None of it steers anything.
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
    /// The cluster agreed.
    Decided {
        /// The duty.
        duty: Duty,
        /// The value's name, the same at all nodes.
        value: Hash,
        /// The round of the decision.
        round: Round,
        /// Its leader.
        leader: PeerIndex,
        /// Time since this node started the instance, in nanoseconds; none when it never did.
        duration_ns: Option<i64>,
    },
    /// The cluster has decided on a value that has not arrived at this node. The duty continues when it does.
    ValueMissing {
        /// The duty.
        duty: Duty,
        /// The value's hash.
        value: Hash,
        /// The peers that have delivered votes for the value.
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
        /// What the slashing ledger said, if it refused the value.
        refusal: Option<Refusal>,
    },
    /// The own beacon node knows a block that a value builds on or votes for, but has not verified it: the value waits.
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
    /// The ledger refused some of the decided value.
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
    /// A duty of one validator is over.
    Over(DutyReport),
    /// The duty's deadline has passed for all its validators.
    Closed(Tally),
    /// A share has signed an exit of the validator.
    ExitSigned(GroupKey),
    /// The duty's deadline has passed, and the cluster has not agreed.
    Undecided(Duty),
    /// The cluster agreed on what its nodes' preferences have in common.
    PrioritiesAgreed {
        /// The duty.
        duty: Duty,
        /// What that is.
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
    /// The ledger may be used from now on, as soon as it knows what peers have seen.
    LedgerTrusted(TrustReason),
    /// The ledger is not the one that was written last: peers have seen signatures that it does not hold. Its floors
    /// are above them now.
    LedgerBehind {
        /// Of how many validators.
        validators: usize,
        /// The highest the ledger held of them.
        ledger: Watermark,
        /// The highest that was seen of them.
        seen: Watermark,
        /// The peers that have seen it.
        peers: Vec<PeerIndex>,
    },
    /// A peer claims to have seen what this node cannot have signed yet.
    FalseWatermarks(PeerIndex),
    /// What peers say of this node running twice is another than before.
    RunsTwice {
        /// What it amounts to.
        status: DuplicateStatus,
        /// The peers that say so.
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
    /// It does no longer.
    PeerRunsOnce(PeerIndex),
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
    /// Its share signed twice, or wrongly before.
    ConflictingPartial,
    /// It keeps signing exits of one validator.
    TooManyExits,
    /// Its partial signature is wrong.
    WrongPartial,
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
    /// None when it was published; otherwise why it was not.
    pub missed: Option<Reason>,
    /// What the slashing ledger said, if it was missed for that.
    pub refusal: Option<Refusal>,
    /// Shares whose partial signature arrived.
    pub participants: Vec<ShareIndex>,
    /// Peers from which none arrived, this node among them.
    pub absent: Vec<PeerIndex>,
}

/// What became of a duty of all its validators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tally {
    /// The duty.
    pub duty: Duty,
    /// How many validators had it; a validator counts once for each sync subcommittee.
    pub expected: usize,
    /// Of how many it was published.
    pub done: usize,
    /// Why it was not of the others, each reason once.
    pub missed: BTreeSet<Reason>,
    /// By peer, in the operators' order: for how many validators its partial signature came, however late.
    pub partials: Vec<usize>,
}
