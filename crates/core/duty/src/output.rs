//! The outputs of the engine: every action that its caller has to carry out.

use std::collections::BTreeMap;

use bls::ShareIndex;
use cluster::GroupKey;
use eth::{
    AttesterDuty, CommitteeIndex, Epoch, PayloadAttestationMessage, Root, SignatureBytes,
    SignedAggregateAndProof, SignedBuilderRequestAuth, SignedContributionAndProof, SignedOwnPayload,
    SignedProposal, SignedProposerPreferences, SignedVoluntaryExit, SingleAttestation, Slot,
    SubcommitteeIndex, SyncCommitteeMessage,
};
use qbft::{Draft, Hash, PeerIndex};
use slashing::{Request, Watermark};

use crate::beacon_nodes::Ranking;
use crate::{
    Assignment, BeaconNodeId, BrakeRecord, ClientResponse, Duty, EngineEvent, Head, JobId, PartialSet,
    PeerMemory, PeerMessage, RequestId, Value, WatermarkQuery, WatermarkQueryId, WatermarkReply,
};

/// What comes out of [`crate::Engine::step`].
#[derive(Debug)]
pub enum Output {
    /// Request the duties of the epoch from the beacon node; respond with `Resolved` or `ResolveFailed`. If some kinds of
    /// duties take longer, respond again with all that is known then. A request that still runs need not be repeated.
    Resolve(Epoch),
    /// Request a value to propose from the beacon node; respond with `Fetched` or `FetchFailed`.
    Fetch {
        /// For this duty.
        duty: Duty,
        /// The parameters of the request.
        what: Fetch,
        /// The latest head that was announced, by `source` if that is set, for the functions of [`crate::chain`].
        head: Option<Head>,
        /// The only beacon node to ask. Its attestation data is waited for as long as [`crate::chain::CHECKPOINTS_TIMEOUT_MS`]. With `None`
        /// the beacon nodes are asked by their ranks.
        source: Option<BeaconNodeId>,
    },
    /// Request the slot's attestation data from one beacon node, to learn its checkpoints; respond with `CheckpointsPolled`. With several beacon
    /// nodes the response is waited for as long as [`crate::chain::CHECKPOINTS_TIMEOUT_MS`].
    PollCheckpoints {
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
        assignments: Vec<Assignment>,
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
        timeout_ns: i64,
    },
    /// Measure the clocks of all connected peers now; respond with a `PeerClock` for each.
    MeasureClocks,
    /// Move the node's clock forward to wall time, which the peers have confirmed.
    TakeUpWallTime {
        /// How far wall time is ahead, in nanoseconds.
        ahead_ns: i64,
    },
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
    /// Store the brake's slashed validators, and try again until that succeeds. The brake holds meanwhile, and after a crash the peers'
    /// reports engage it again.
    StoreBrake(BrakeRecord),
    /// Delete a marker file, if it exists. If that fails, the next start is more careful than it need be.
    DeleteMarker(Marker),

    /// Send validator clients a head event for this block, which peers have and the local beacon node has not announced.
    AnnounceHead(Head),
    /// Respond to a validator client.
    Respond {
        /// The request.
        request: RequestId,
        /// The response.
        response: ClientResponse,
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
    Event(EngineEvent),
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
#[derive(Clone, Debug, PartialEq, Eq)]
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
