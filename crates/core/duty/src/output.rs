//! The engine's outputs: every action that its caller must execute.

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

/// An action for the caller to execute, produced by [`crate::Engine::step`].
#[derive(Debug)]
pub enum Output {
    /// Request the epoch's duties from the beacon node; respond with `Resolved` or `ResolveFailed`. If some kinds of duty arrive later,
    /// send another `Resolved` with all duties known so far. A request that is still in flight need not be repeated.
    Resolve(Epoch),
    /// Request a value to propose from the beacon node; respond with `Fetched` or `FetchFailed`.
    Fetch {
        /// The duty that needs the value.
        duty: Duty,
        /// The parameters of the request.
        what: Fetch,
        /// The latest announced head: that of the beacon node in `source`, or the head that this node follows if `source` is `None`. Pass
        /// it to `block_to_verify` in [`crate::chain`], which skips the check for an optimistic block if the fetched value is based on this
        /// head and the head is verified.
        head: Option<Head>,
        /// The only beacon node to query, with a timeout of [`crate::chain::CHECKPOINTS_TIMEOUT_MS`] for attestation data. If `None`, query
        /// the beacon nodes in rank order.
        source: Option<BeaconNodeId>,
    },
    /// Request the slot's attestation data from one beacon node, to learn its checkpoints; respond with `CheckpointsPolled`. With several
    /// beacon nodes, the timeout is [`crate::chain::CHECKPOINTS_TIMEOUT_MS`].
    PollCheckpoints {
        /// The beacon node.
        source: BeaconNodeId,
        /// The slot to request attestation data for.
        slot: Slot,
    },
    /// Query the beacon nodes in this order from now on. Never emitted if there is only one beacon node.
    RankBeaconNodes(Ranking),
    /// The node now follows this head. Forward it to validator clients, which must not get heads that the node does not follow.
    FollowHead {
        /// The beacon node that announced the head.
        source: BeaconNodeId,
        /// The head.
        head: Head,
    },
    /// Request from the beacon node which of the cluster's validators have attested in the epoch; respond with `Liveness`.
    CheckLiveness(Epoch),
    /// Submit the builder registrations in the cluster's lock to the beacon nodes again.
    Register(Epoch),
    /// These validators are aggregators. Subscribe the beacon nodes to their committees' attestation subnets.
    Subscribe(Vec<AttesterDuty>),
    /// Run a [`crate::chain::BlockCheck`] against the beacon nodes; respond with `BlockChecked`.
    CheckBlock {
        /// The duty whose proposed value refers to the block.
        duty: Duty,
        /// The root of the block to check.
        block: Root,
    },
    /// Submit signed objects to the beacon node, until it accepts them or the duty expires; respond with `Published`.
    Publish {
        /// The duty.
        duty: Duty,
        /// The validator (and subcommittee, if any) of each item in `what`, in the same order.
        assignments: Vec<Assignment>,
        /// What to publish.
        what: Publication,
    },

    /// Sign a consensus message and send it. If it goes to all peers, also pass the signed message back to the engine immediately as
    /// `Input::Consensus`. That is how the engine counts this node's own vote.
    Send {
        /// The receivers.
        to: To,
        /// The duty that identifies the consensus instance.
        duty: Duty,
        /// The message, not yet signed.
        draft: Draft,
        /// The values that the message refers to, as far as this node has them. A peer that only speaks Charon's protocol gets the message
        /// only if all of them are present and can be written in Charon's encoding.
        values: Vec<Value>,
        /// Whether peers on Phalanx's fast protocol get the proposed value in full along with the consensus message, rather than just its
        /// hash. Unlike Charon's protocol, the fast protocol never attaches any other value that the message refers to.
        sends_value: bool,
    },
    /// Send a message over the Phalanx-only fast protocol. Peers in `to` that do not speak that protocol are skipped.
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

    /// Exchange *priorities* with all peers: each node's ranked lists of supported versions, protocols and block types
    /// (docs/protocol/wire.md 4.8). Return the result to the engine as `Input::Priorities`.
    ExchangePriorities {
        /// The slot that identifies this priority exchange. `Input::Priorities` repeats it.
        slot: Slot,
        /// How long to wait for peers to respond, in nanoseconds.
        timeout_ns: i64,
    },
    /// Measure the clocks of all connected peers now; respond with a `PeerClock` for each.
    MeasureClocks,
    /// Move the node's clock forward to wall time, which the peers have confirmed.
    TakeUpWallTime {
        /// How far wall time is ahead of the node's clock, in nanoseconds.
        ahead_ns: i64,
    },
    /// Shut the node down cleanly so that it restarts. The node's monotonic clock has diverged from the machine's wall time, and a restart
    /// resets it to wall time.
    Restart,

    /// Ask a peer for the highest epochs and slot that it has seen this node sign. Respond with `WatermarkReply`, or with
    /// `WatermarksUnsupported` if the peer does not support the query. If the request fails, do not respond: the engine repeats the query
    /// regularly.
    WatermarkQuery {
        /// The peer.
        to: PeerIndex,
        /// The query.
        query: WatermarkQuery,
    },
    /// Reply to a peer that has queried the highest epochs and slot that this node has seen it sign.
    WatermarkReply {
        /// The ID of the query being replied to.
        query: WatermarkQueryId,
        /// The reply.
        reply: WatermarkReply,
    },
    /// Make the slashing ledger refuse to sign at or below the given epochs and slot of each validator; respond with `FastForwarded`.
    /// Needed where peers have seen this node sign for later epochs or slots than the ledger has recorded.
    FastForward(Vec<(GroupKey, Watermark)>),
    /// Store the peers' watermarks for the next start. The write may be late or get lost: this node may then fail to warn a peer whose
    /// ledger was rolled back.
    StoreWatermarks(PeerMemory),
    /// Persist a peer's partial selection proofs, and pass them to the engine as `Partials` after a restart. Peers send them only once, up
    /// to two epochs ahead.
    StoreSelections {
        /// The peer that sent the proofs.
        from: PeerIndex,
        /// The peer's partial selection proofs for the cluster's validators.
        set: PartialSet,
    },
    /// Persist the state of the brake, which stops this node's signing after one of the cluster's validators is slashed. Retry until the
    /// write succeeds.
    ///
    /// Signing stays stopped meanwhile. If the node crashes first, the peers' reports of the slashing engage the brake again.
    StoreBrake(BrakeRecord),
    /// Delete a marker file, if it exists. If that fails, the next start merely repeats an unnecessary precaution.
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

    /// Check whether the slashing ledger would permit signing a proposed value, without recording anything; respond with `Consulted`.
    Consult {
        /// The duty whose proposed consensus value is being checked.
        duty: Duty,
        /// The hash of the value being validated.
        value: Hash,
        /// What would be signed.
        request: Request,
    },
    /// Request a permit from the ledger; respond with `Permitted`.
    Permit {
        /// The decided duty.
        duty: Duty,
        /// What will be signed.
        request: Request,
    },
    /// Verify signatures; respond with `Verified`.
    Verify {
        /// Identifies the job in the response.
        job: JobId,
        /// The signatures to verify.
        items: Vec<Verify>,
    },
    /// Combine partial signatures and verify the results; respond with `Combined`.
    Combine {
        /// Identifies the job in the response.
        job: JobId,
        /// What to combine.
        items: Vec<Combine>,
    },

    /// Something to count or to log.
    Event(EngineEvent),
}

/// A marker file in the data directory, which makes a safety check survive restarts. While the file exists, the node runs that check at
/// every start. The engine requests its deletion once the check is no longer needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marker {
    /// The marker file that exists during a doppelganger check. It makes the node run the check again if it restarts before the check has
    /// ended.
    Doppelganger,
    /// The slashing ledger was created when this node replaced a Charon node, so it may lack that node's last signatures. The marker is
    /// deleted once the ledger has passed the rollback check.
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
    /// Attestation data for the validators with these duties. Each `AttesterDuty::pubkey` is the validator's own public key, not that of a
    /// key share.
    Attestation(Vec<AttesterDuty>),
    /// A block.
    Block {
        /// The proposing validator.
        key: GroupKey,
        /// The proposer's complete RANDAO reveal.
        randao_reveal: SignatureBytes,
        /// Whether a builder block is acceptable.
        from_builders: bool,
        /// Whether the cluster agrees on the block without its payload; see [`crate::chain::block_to_propose`].
        blind: bool,
    },
    /// Aggregates for the attestation data that the cluster decided on.
    Aggregates {
        /// Root of the decided attestation data.
        data_root: Root,
        /// The committees, and the validators that aggregate in each.
        committees: BTreeMap<CommitteeIndex, Vec<GroupKey>>,
    },
    /// Contributions of sync subcommittees.
    Contributions(Vec<WantedContribution>),
    /// The data of a payload attestation for these validators. Do not poll the beacon node: the engine emits this fetch again until the
    /// data is final.
    PayloadAttestation(Vec<GroupKey>),
}

/// A contribution to fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WantedContribution {
    /// The aggregator.
    pub key: GroupKey,
    /// The sync subcommittee to aggregate.
    pub subcommittee: SubcommitteeIndex,
    /// The block root that the aggregated messages sign.
    pub block: Root,
}

/// Fully signed objects to submit to the beacon node.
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
    /// Builder request authorizations with group signatures.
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
    /// The validator's public key.
    pub key: GroupKey,
    /// The 32 bytes that are signed.
    pub signing_root: Root,
    /// At least a threshold of partial signatures of distinct shares.
    pub partials: Vec<(ShareIndex, SignatureBytes)>,
}
