//! What validator clients request and submit, and the engine's responses.

use std::sync::Arc;

use eth::{
    AggregatorQuery, Attestation, AttestationData, BeaconCommitteeSelection, CommitteeIndex, OwnPayload,
    PayloadAttestationData, PayloadAttestationMessage, PayloadSignature, Proposal, Root, SignatureBytes,
    SignedAggregateAndProof, SignedBuilderRequestAuth, SignedContributionAndProof, SignedProposal,
    SignedProposerPreferences, SignedVoluntaryExit, SingleAttestation, Slot, SubcommitteeIndex,
    SyncCommitteeContribution, SyncCommitteeMessage, SyncCommitteeSelection,
};

#[derive(Clone, Debug)]
pub enum ClientQuery {
    AttestationData {
        slot: Slot,
        /// The committee index. Since Electra, 0 means all committees.
        committee: CommitteeIndex,
    },
    Block {
        slot: Slot,
        /// The client's partial RANDAO reveal.
        randao_reveal: SignatureBytes,
    },
    Aggregate {
        slot: Slot,
        data_root: Root,
        committee: CommitteeIndex,
    },
    /// Requests a sync committee contribution for the validator client to sign.
    Contribution {
        /// The slot for which the validator client requests a sync committee contribution.
        slot: Slot,
        subcommittee: SubcommitteeIndex,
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
        slot: Slot,
        /// The root of the beacon block whose execution payload is requested.
        block: Root,
    },
    /// Requests the data that members of the slot's payload timeliness committee sign (Gloas).
    PayloadAttestationData {
        slot: Slot,
    },
    /// Requests the head block for sync committee members to sign.
    ///
    /// If sync committee messages are due and the slot's block has not arrived, the nodes may have different heads. The duty engine then
    /// delays its response briefly, to choose the same head as its peers. In all other cases it responds at once.
    SyncHead {
        slot: Slot,
        /// The local beacon node's head. The engine tells the validator client to sign this head, unless it knows of a newer block or the
        /// nodes settle on another head.
        ///
        /// The caller must not pass an optimistic head, one that the execution client has not verified.
        local: Root,
    },
}

#[derive(Clone, Debug)]
pub enum Submission {
    Attestations(Vec<SingleAttestation>),
    Block(Box<SignedProposal>),
    Aggregates(Vec<SignedAggregateAndProof>),
    SyncMessages(Vec<SyncCommitteeMessage>),
    Contributions(Vec<SignedContributionAndProof>),
    Exit(SignedVoluntaryExit),
    /// A key share's signature over the execution payload of the block that the cluster agreed on (Gloas).
    Payload(PayloadSignature),
    PayloadAttestations(Vec<PayloadAttestationMessage>),
    ProposerPreferences(Vec<SignedProposerPreferences>),
    /// The messages with which a proposer authenticates its requests to block builders (`BuilderRequestAuth` in the builder specification),
    /// each signed with a key share.
    BuilderRequests(Vec<SignedBuilderRequestAuth>),
}

#[derive(Clone, Debug)]
pub enum ClientResponse {
    AttestationData(AttestationData),
    Block(Arc<Proposal>),
    Aggregate(Box<Attestation>),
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
    PayloadAttestationData(PayloadAttestationData),
    /// The head that sync committee members are to sign.
    SyncHead(Root),
    /// The result for each item of a submission, in order.
    Received(Vec<Result<(), crate::Reason>>),
    Refused(crate::Reason),
}
