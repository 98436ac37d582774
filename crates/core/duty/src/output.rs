//! The engine's outputs: every action that its caller must execute.

use std::collections::{BTreeMap, BTreeSet};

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
    Assignment, BeaconNodeId, BlockSearch, BrakeRecord, ClientResponse, Duty, EngineEvent, Evidence, Head,
    JobId, PartialSet, PeerMemory, PeerMessage, RequestId, Sighting, Value, WatermarkQuery, WatermarkQueryId,
    WatermarkReply,
};

/// An action for the caller to execute, produced by [`crate::Engine::step`].
#[derive(Debug)]
pub enum Output {
    /// Request the epoch's duties from the beacon node, and pass the result to the duty engine as `Input::Resolved` or
    /// `Input::ResolveFailed`. If the beacon node returns some kinds of duty later than others, pass another `Input::Resolved` with all
    /// duties known so far. A request that is still in flight need not be repeated.
    Resolve(Epoch),
    /// Request the duty's data, such as a block, from the beacon node, for this node to propose in consensus. Pass the result to the duty
    /// engine as `Input::Fetched` or `Input::FetchFailed`.
    Fetch {
        /// The duty whose data, such as a block or attestation data, is to be fetched.
        duty: Duty,
        what: Fetch,
        /// The latest known head, if any. This is the head that beacon node `source` announced or, without a `source`, this node's chosen
        /// head.
        ///
        /// The caller must check that the fetched data does not depend on an optimistic block. This head can save a request for that check.
        /// Pass it with the data to `block_to_verify` in [`crate::chain`]. If that returns a block, request the block's header to see
        /// whether it is optimistic.
        head: Option<Head>,
        /// The only beacon node to query. If `None`, query the beacon nodes in rank order.
        ///
        /// When it is set, a request for attestation data has the timeout [`crate::chain::CHECKPOINTS_TIMEOUT_MS`]. Other requests keep
        /// their usual timeout.
        source: Option<BeaconNodeId>,
    },
    /// Request the slot's attestation data from one beacon node, to learn its checkpoints. Pass the result to the engine as
    /// `Input::CheckpointsPolled`.
    ///
    /// If several beacon nodes are configured, use [`crate::chain::CHECKPOINTS_TIMEOUT_MS`] instead of the usual request timeout.
    PollCheckpoints {
        source: BeaconNodeId,
        /// The slot to request attestation data for. That data shows the beacon node's source and target checkpoints.
        slot: Slot,
    },
    /// Query the beacon nodes in this order from now on. Never emitted if there is only one beacon node.
    RankBeaconNodes(Ranking),
    /// Of the head blocks that its beacon nodes have announced, this node has chosen this one as the current head. Forward the head event
    /// to the validator clients. They must not get head events that the node has not chosen.
    FollowHead {
        source: BeaconNodeId,
        head: Head,
    },
    /// Ask a synced beacon node which of the cluster's validators were active and live in the epoch; respond with `Liveness`.
    CheckLiveness(Epoch),
    /// Search recent blocks for attestations of the cluster's validators; respond with `BlocksSearched`.
    SearchBlocks(BlockSearch),
    /// Fetch the sighted message again, and verify that `key` has signed it; respond with `SightingVerified`.
    VerifySighting {
        sighting: Sighting,
        key: GroupKey,
        evidence: Evidence,
    },
    /// Submit the pre-signed builder registrations from the cluster lock to the beacon nodes. Emitted once per epoch, with the current
    /// epoch, but only before Gloas and if the node accepts builder blocks.
    Register(Epoch),
    /// These validators are aggregators. Subscribe the beacon nodes to their committees' attestation subnets.
    Subscribe(Vec<AttesterDuty>),
    /// Ask the beacon nodes whether they know and have verified `block`, and where it lies in their chain. Use a
    /// [`crate::chain::BlockCheck`] for this; respond with `BlockChecked`.
    CheckBlock {
        /// The duty that needs the check. `block` is the parent of a block, or the head in attestation data, that was proposed in consensus
        /// for this duty.
        duty: Duty,
        /// The root of the block to look up at the beacon nodes, to learn whether they know it and have verified it.
        block: Root,
    },
    /// Submit signed objects to the beacon node, until it accepts them or the duty expires; respond with `Published`.
    Publish {
        duty: Duty,
        /// The validator (and subcommittee, if any) of each item in `what`, in the same order.
        assignments: Vec<Assignment>,
        /// The attestations, block or other objects to submit, each with its validator's combined signature.
        what: Publication,
    },

    /// Sign a consensus message and send it. If it goes to all peers, also pass the signed message back to the engine immediately as
    /// `Input::Consensus`. That is how the engine counts this node's own vote.
    Send {
        to: To,
        duty: Duty,
        /// The message, not yet signed.
        draft: Draft,
        /// The data, such as blocks or attestation data, behind the hashes in the message, as far as this node has it.
        ///
        /// Charon's protocol attaches all of this data to the message. So skip a peer that speaks only that protocol if any of the data is
        /// missing, or cannot be represented in Charon's wire format.
        values: Vec<Value>,
        /// Whether to attach the proposed data (such as the block) to the message, rather than send only its hash. The message may also
        /// refer to data from earlier rounds by hash. That data is never attached.
        ///
        /// Applies only to peers that speak Phalanx's own protocol. Charon's protocol always attaches all the data.
        sends_value: bool,
    },
    /// Send a message over the Phalanx-only fast protocol. Peers in `to` that do not speak that protocol are skipped.
    SendMessage {
        to: To,
        message: PeerMessage,
    },
    SendPartials {
        to: To,
        /// The signatures made with this node's key shares for one duty.
        set: PartialSet,
    },

    /// Exchange *priorities* with all peers: each node's ranked lists of supported versions, protocols and block types
    /// (docs/protocol/wire.md 4.8). Return the result to the engine as `Input::Priorities`.
    ExchangePriorities {
        /// The slot that identifies this exchange, in which the nodes tell each other which versions, protocols and block types they
        /// support. Copy it into the resulting `Input::Priorities`.
        slot: Slot,
        /// How long to wait for peers to respond, in nanoseconds.
        timeout_ns: i64,
    },
    /// Measure now how far each connected peer's clock is from this node's. Pass each result to the duty engine as `Input::PeerClock`.
    MeasureClocks,
    /// Advance the node's internal clock to the machine's system time (wall time).
    ///
    /// The internal clock runs on a monotonic timer, so it does not follow jumps in the system time. This is sent when it has fallen
    /// behind, and the peers' clocks confirm that the system time is right.
    TakeUpWallTime {
        /// How many nanoseconds to advance the node's monotonic clock by. That clock was set from the system time at startup, and has since
        /// fallen this far behind it.
        ahead_ns: i64,
    },
    /// Shut the node down cleanly so that it restarts. The node's monotonic clock has diverged from the machine's wall time, and a restart
    /// resets it to wall time.
    Restart,

    /// Ask a peer for the highest epochs and slot that it has seen this node sign. Pass its reply to the duty engine as
    /// `Input::WatermarkReply`, or pass `Input::WatermarksUnsupported` if the peer does not support the query. If the request fails, pass
    /// nothing: the duty engine repeats the query regularly.
    WatermarkQuery {
        to: PeerIndex,
        /// The query to send. It identifies this process, so that the peer can detect two running copies of this node. It also asks for the
        /// highest epochs and slot that the peer has seen this node sign, unless the peer has already reported them.
        query: WatermarkQuery,
    },
    /// Reply to a peer's `Input::WatermarkQuery` with the highest attestation epochs and block slot that this node has seen that peer sign.
    /// The peer uses them to detect that its slashing protection database is outdated.
    WatermarkReply {
        query: WatermarkQueryId,
        /// The reply to send. It has the highest source epoch, target epoch and block slot that this node has seen the peer sign. It also
        /// says whether this node sees a second process running with the peer's identity.
        reply: WatermarkReply,
    },
    /// Make the slashing DB refuse to sign at or below the given epochs and slot of each validator. This covers signatures that peers have
    /// seen from this node, but that the slashing DB may not have recorded. Pass the result to the duty engine as `Input::FastForwarded`.
    FastForward(Vec<(GroupKey, Watermark)>),
    /// Save the highest attestation epochs and block slot that this node has seen each peer sign (the peer's *watermarks*), for use after a
    /// restart. Each peer asks this node for its own watermarks, to check that its slashing DB is up to date.
    ///
    /// The write may be late or get lost. A peer's outdated slashing DB may then go undetected.
    StoreWatermarks(PeerMemory),
    /// Persist a peer's partial selection proofs, because peers send them only once, up to two epochs before they are needed. After a
    /// restart, feed the stored proofs back to the duty engine as `Input::Partials`.
    StoreSelections {
        /// The peer that sent the partial selection proofs in `set`.
        from: PeerIndex,
        set: PartialSet,
    },
    /// Persist the state of the brake. Retry until the write succeeds.
    ///
    /// Signing stays stopped meanwhile. If the node crashes first, the peers' reports engage the brake again.
    StoreBrake(BrakeRecord),
    /// Persist the validators that have not passed the doppelganger check, for [`StartState`](crate::StartState).
    /// After a failure, the next start just checks more validators again.
    StoreUnchecked(BTreeSet<GroupKey>),
    /// Delete the marker file that makes a safety check, such as the doppelganger check, run at every start. The file may not exist. A
    /// failure is harmless: the next start just runs the check again.
    DeleteMarker(Marker),

    /// Send validator clients a head event for this block, so that their sync committee messages sign the same head as the peers'. Other
    /// nodes of the cluster have the block as their head, but this node's beacon node has not announced it.
    AnnounceHead(Head),
    /// Respond to a validator client's request for data to sign (`Input::Query`), or to its submission of signatures (`Input::Submit`).
    Respond {
        /// The ID from the `Input::Query` or `Input::Submit` that this responds to.
        request: RequestId,
        /// The data for the validator client to sign, the results of its submission, or an error.
        response: ClientResponse,
    },

    /// Check whether the slashing ledger would permit signing a proposed value, without recording anything; respond with `Consulted`.
    Consult {
        /// The duty whose proposed block or attestation data the slashing DB is to check.
        duty: Duty,
        /// The hash of the proposed block or attestation data. Copy it into `Input::Consulted`.
        value: Hash,
        /// The block or attestations to check against the slashing DB. They would be signed if the cluster agreed on the proposed value.
        request: Request,
    },
    /// Ask the slashing DB to check and record the block or attestations in `request`, so that they may be signed. Pass the result to the
    /// engine as `Input::Permitted`, even if the DB refuses or fails.
    Permit {
        duty: Duty,
        /// The block or attestations that the slashing DB must check and record before this node may sign them.
        request: Request,
    },
    /// Ask the keeper for a proposer's VRF proof; respond with `Revealed`, or not at all after a failure.
    Reveal {
        slot: Slot,
        key: GroupKey,
    },
    /// Have the keeper sign with its peers, from Izar on. Pass in whatever it reports as `Input::Keeper`.
    SignWithKeepers {
        duty: Duty,
        requests: Vec<crate::KeeperRequest>,
    },
    /// Persist the epoch up to which this node has had no gap, for [`StartState`](crate::StartState). After a failure, the next start
    /// may just check for a second signer.
    StoreWatched(Epoch),
    /// Verify the BLS signatures in `items`, which may be partial or complete. Pass the results back to the duty engine as
    /// `Input::Verified`.
    Verify {
        job: JobId,
        items: Vec<Verify>,
    },
    /// Combine partial signatures and verify the results; respond with `Combined`.
    Combine {
        /// The ID of this request to combine signatures. The caller returns it with the results in `Input::Combined`.
        job: JobId,
        /// One set of partial signatures for each validator signature to produce.
        items: Vec<Combine>,
    },

    Event(EngineEvent),
}

/// A file in the data directory that marks a safety check, such as the doppelganger check, as unfinished. While the file exists, the node
/// runs that check at every start. The duty engine emits `Output::DeleteMarker` once the check is no longer needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marker {
    /// The marker file that exists during a doppelganger check. It makes the node run the check again if it restarts before the check has
    /// ended.
    Doppelganger,
    /// The marker file for a node that has replaced Charon. Its new slashing protection database may lack Charon's last signatures, so it
    /// must be checked against the signatures that peers have seen. While the file exists, `--trust-ledger` cannot skip that check. The
    /// file is deleted once the check has passed.
    AfterCharon,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum To {
    All,
    Peer(PeerIndex),
}

/// What to request from the beacon node for a duty, such as attestation data or a block. This node can then propose the result in
/// consensus.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fetch {
    /// Attestation data for the validators with these duties. Each `AttesterDuty::pubkey` is the validator's own public key, not that of a
    /// key share.
    Attestation(Vec<AttesterDuty>),
    Block {
        key: GroupKey,
        /// The proposer's complete RANDAO reveal. From Izar on, the caller gets the proof itself from the keeper.
        randao_reveal: eth::Reveal,
        from_builders: bool,
        /// Whether a peer speaks only Charon's protocol. A locally built block is then sent in full, and a large one may miss consensus.
        has_old_peer: bool,
        /// Whether to strip the payload and blobs from the fetched block, so that consensus runs on the smaller blinded block. This node
        /// keeps the full block to publish it. See [`crate::chain::block_to_propose`].
        blind: bool,
    },
    Aggregates {
        data_root: Root,
        committees: BTreeMap<CommitteeIndex, Vec<GroupKey>>,
    },
    Contributions(Vec<WantedContribution>),
    /// The payload attestation data for these validators.
    ///
    /// The caller should send a single request and not retry, because the engine does its own polling. The engine emits a new fetch for as
    /// long as the slot's block, payload or blobs may still arrive and change the data.
    PayloadAttestation(Vec<GroupKey>),
}

/// Identifies a sync committee contribution (one subcommittee's aggregated messages) to request from the beacon node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WantedContribution {
    pub key: GroupKey,
    pub subcommittee: SubcommitteeIndex,
    pub block: Root,
}

/// Fully signed objects to submit to the beacon node.
#[derive(Clone, Debug)]
pub enum Publication {
    Attestations(Vec<SingleAttestation>),
    Block(Box<SignedProposal>),
    /// Aggregate attestations, each with its aggregator's signature, combined from the nodes' partial signatures.
    Aggregates(Vec<SignedAggregateAndProof>),
    SyncMessages(Vec<SyncCommitteeMessage>),
    /// Sync committee contributions, each with its aggregator's complete signature, combined from the nodes' partial signatures.
    Contributions(Vec<SignedContributionAndProof>),
    Exit(SignedVoluntaryExit),
    /// The execution payload of a self-built block (Gloas), with the proposer's signature combined from the nodes' partial signatures.
    Payload(Box<SignedOwnPayload>),
    /// Payload attestations, each with its validator's signature, combined from the nodes' partial signatures.
    PayloadAttestations(Vec<PayloadAttestationMessage>),
    /// Proposer preferences, each with its validator's signature, combined from the nodes' partial signatures.
    ProposerPreferences(Vec<SignedProposerPreferences>),
    /// The messages with which a proposer authenticates its requests to block builders (`BuilderRequestAuth` in the builder specification).
    /// Each has the validator's combined signature.
    BuilderRequests(Vec<SignedBuilderRequestAuth>),
    /// Any message from Izar on.
    Xmss(crate::XmssPublication),
}

/// One BLS signature in an `Output::Verify` request, with the signing root and the key to verify it against.
#[derive(Clone, Copy, Debug)]
pub struct Verify {
    pub key: GroupKey,
    /// For a partial signature, the index of the validator's key share to verify it against. `None` for a complete signature, which is
    /// verified against `key`.
    pub share: Option<ShareIndex>,
    /// The 32 bytes that are signed.
    pub signing_root: Root,
    /// The BLS signature over `signing_root`, not yet verified.
    pub signature: SignatureBytes,
}

/// Several key shares' partial signatures over the same message, to be combined into the validator's signature.
#[derive(Clone, Debug)]
pub struct Combine {
    pub key: GroupKey,
    pub signing_root: Root,
    /// At least a threshold of partial signatures of distinct shares.
    pub partials: Vec<(ShareIndex, SignatureBytes)>,
    /// When the result needs a pairing check.
    pub verification: Verification,
}

impl Combine {
    /// Creates a job whose result is always verified.
    pub fn new(key: GroupKey, signing_root: Root, partials: Vec<(ShareIndex, SignatureBytes)>) -> Combine {
        Combine { key, signing_root, partials, verification: Verification::Always }
    }
}

/// When a combined signature is verified under the validator's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verification {
    /// In every case.
    Always,
    /// For a selection proof with every node's partial, sorted by share: if they disagree, or if the proof selects an aggregator.
    IfAggregator { committee_length: u64 },
}
