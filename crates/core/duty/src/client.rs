//! What validator clients request and submit, and the engine's responses.

use std::sync::Arc;

use eth::{
    AggregatorQuery, Attestation, AttestationData, BeaconCommitteeSelection, CommitteeIndex, OwnPayload,
    PayloadAttestationData, PayloadAttestationMessage, PayloadSignature, Proposal, Root, SignatureBytes,
    SignedAggregateAndProof, SignedBuilderRequestAuth, SignedContributionAndProof, SignedProposal,
    SignedProposerPreferences, SignedVoluntaryExit, SingleAttestation, Slot, SubcommitteeIndex,
    SyncCommitteeContribution, SyncCommitteeMessage, SyncCommitteeSelection,
};

/// What a validator client can request.
#[derive(Clone, Debug)]
pub enum ClientQuery {
    /// Requests the attestation data for the validator client to sign.
    AttestationData {
        /// The slot to attest in.
        slot: Slot,
        /// The committee index. Since Electra, 0 means all committees.
        committee: CommitteeIndex,
    },
    /// Requests an unsigned block for the validator client to sign.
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
        /// The index of the beacon committee whose attestations are aggregated.
        committee: CommitteeIndex,
    },
    /// Requests a sync committee contribution for the validator client to sign.
    Contribution {
        /// The slot for which the validator client requests a sync committee contribution.
        slot: Slot,
        /// The index of the sync subcommittee whose messages are aggregated.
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
    /// Asks which of these validators are aggregators. The request carries selection proofs signed with this node's key shares. The answer
    /// comes from the complete proofs, which are combined from the nodes' partial ones.
    Aggregators(Vec<AggregatorQuery>),
    /// Requests the execution payload of the block that the cluster agreed on, for the validator client to sign (Gloas).
    Payload {
        /// The block's slot.
        slot: Slot,
        /// The root of the beacon block whose execution payload is requested.
        block: Root,
    },
    /// Requests the data that members of the slot's payload timeliness committee sign (Gloas).
    PayloadAttestationData {
        /// The slot.
        slot: Slot,
    },
    /// Requests the head block for sync committee members to sign.
    ///
    /// If sync committee messages are due and the slot's block has not arrived, the nodes may have different heads. The duty engine then
    /// delays its response briefly, to choose the same head as its peers. In all other cases it responds at once.
    SyncHead {
        /// The current slot.
        slot: Slot,
        /// The local beacon node's head. The engine tells the validator client to sign this head, unless it knows of a newer block or the
        /// nodes settle on another head.
        ///
        /// The caller must not pass an optimistic head, one that the execution client has not verified.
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
    /// A key share's signature over the execution payload of the block that the cluster agreed on (Gloas).
    Payload(PayloadSignature),
    /// Payload attestations, each signed with a key share.
    PayloadAttestations(Vec<PayloadAttestationMessage>),
    /// Proposer preferences, each signed with a key share.
    ProposerPreferences(Vec<SignedProposerPreferences>),
    /// The messages with which a proposer authenticates its requests to block builders (`BuilderRequestAuth` in the builder specification),
    /// each signed with a key share.
    BuilderRequests(Vec<SignedBuilderRequestAuth>),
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
    /// The response to `ClientQuery::CommitteeSelections`: the selection proofs combined from the nodes' partial signatures, in the order
    /// requested. Proofs that could not be combined are left out.
    CommitteeSelections(Vec<BeaconCommitteeSelection>),
    /// The complete sync subcommittee selection proofs that are available, in the order of the request.
    SyncSelections(Vec<SyncCommitteeSelection>),
    /// For each item of the request: whether the validator aggregates.
    Aggregators(Vec<bool>),
    /// The execution payload of a self-built block, which the proposer signs separately from the block (Gloas).
    Payload(OwnPayload),
    /// The data of a payload attestation.
    PayloadAttestationData(PayloadAttestationData),
    /// The head that sync committee members are to sign.
    SyncHead(Root),
    /// The result for each item of a submission, in order.
    Received(Vec<Result<(), crate::Reason>>),
    /// The validator client's request failed as a whole, for this reason.
    Refused(crate::Reason),
}
