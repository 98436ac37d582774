//! The interface through which the validator API server calls into the node.

use std::future::Future;

use eth::{
    AggregatorQuery, Attestation, AttestationData, BeaconCommitteeSelection, CommitteeIndex, OwnPayload,
    PayloadAttestationData, PayloadAttestationMessage, PayloadSignature, Proposal, Root, SignatureBytes,
    SignedAggregateAndProof, SignedBuilderRequestAuth, SignedContributionAndProof, SignedProposal,
    SignedProposerPreferences, SignedVoluntaryExit, SingleAttestation, Slot, SubcommitteeIndex,
    SyncCommitteeContribution, SyncCommitteeMessage, SyncCommitteeSelection, ValidatorRegistration,
};

use futures::stream::BoxStream;

use super::ApiError;
use crate::api::{HeadEvent, ProposerPreparation};

/// The node behind the validator API. Each call returns by its duty's deadline, if necessary with an error.
pub trait Backend: Clone + Send + Sync + 'static {
    /// The attestation data that the cluster decided on for this slot. Waits for the decision. All committees get the
    /// same data, except for the committee index in it.
    ///
    /// # Errors
    /// When nothing is decided by the duty's deadline, or this node must not sign it.
    fn attestation_data(
        &self,
        slot: Slot,
        committee: CommitteeIndex,
    ) -> impl Future<Output = Result<AttestationData, ApiError>> + Send;

    /// Submits attestations signed with this node's shares. Returns one result per item, in the same order. An invalid
    /// item does not affect the others.
    fn submit_attestations(
        &self,
        items: Vec<SingleAttestation>,
    ) -> impl Future<Output = Vec<Result<(), ApiError>>> + Send;

    /// The block that the cluster decided to propose. Waits for the decision.
    ///
    /// # Errors
    /// When no validator of the cluster proposes in this slot, the RANDAO reveal is not signed with this node's share,
    /// or nothing is decided by the duty's deadline.
    fn propose(&self, request: ProposalRequest) -> impl Future<Output = Result<Proposal, ApiError>> + Send;

    /// Submits the block that the cluster agreed on in consensus, signed with this node's key share.
    ///
    /// # Errors
    /// Fails if the cluster did not agree on this block, or if it is not signed with this node's key share.
    fn submit_block(&self, block: SignedProposal) -> impl Future<Output = Result<(), ApiError>> + Send;

    /// Waits for the aggregate that the cluster decides on for this attestation data and committee.
    ///
    /// # Errors
    /// - None of the cluster's validators aggregates for the committee.
    /// - `data_root` does not match the attestation data that the cluster decided on.
    /// - Nothing is decided by the duty's deadline.
    fn aggregate(
        &self,
        slot: Slot,
        data_root: Root,
        committee: CommitteeIndex,
    ) -> impl Future<Output = Result<Attestation, ApiError>> + Send;

    /// Submits aggregates signed with this node's key shares. Each aggregate contains the validator's complete selection proof, not a
    /// partial one. Returns one result per item, in the same order.
    fn submit_aggregates(
        &self,
        items: Vec<SignedAggregateAndProof>,
    ) -> impl Future<Output = Vec<Result<(), ApiError>>> + Send;

    /// The contribution that the cluster decided on for this block and subcommittee. Waits for the decision.
    ///
    /// # Errors
    /// When no validator of the cluster aggregates for the subcommittee, or nothing is decided by the duty's deadline.
    fn contribution(
        &self,
        slot: Slot,
        subcommittee: SubcommitteeIndex,
        block: Root,
    ) -> impl Future<Output = Result<SyncCommitteeContribution, ApiError>> + Send;

    /// Submits contributions signed with this node's key shares. Each contribution contains the validator's complete selection proof.
    /// Returns one result per item, in the same order.
    fn submit_contributions(
        &self,
        items: Vec<SignedContributionAndProof>,
    ) -> impl Future<Output = Vec<Result<(), ApiError>>> + Send;

    /// Subscribes to new heads that the cluster's other nodes have, but that the local beacon node has not announced. They are sent to the
    /// validator client as `head` and `head_v2` events, so that it signs the same head as the rest of the cluster.
    fn peers_heads(&self) -> BoxStream<'static, HeadEvent> {
        Box::pin(futures::stream::empty())
    }

    /// Returns the head that sync committee members sign in the current slot. This is normally `local`, the beacon node's verified head. If
    /// the cluster's nodes have different heads, it may be a peer's head, because partial signatures only combine for the same root.
    fn current_sync_head(&self, local: Root) -> impl Future<Output = Root> + Send {
        async move { local }
    }

    /// Submits sync committee messages signed with this node's shares. Returns one result per item, in the same order.
    fn submit_sync_messages(
        &self,
        items: Vec<SyncCommitteeMessage>,
    ) -> impl Future<Output = Vec<Result<(), ApiError>>> + Send;

    /// Combines partial selection proofs into the validators' full proofs, and waits until all are combined. Omits those that are not
    /// combined by the deadline or do not belong to this cluster. Never called with an empty list.
    ///
    /// # Errors
    /// Fails if there is no proof to return.
    fn committee_selections(
        &self,
        items: Vec<BeaconCommitteeSelection>,
    ) -> impl Future<Output = Result<Vec<BeaconCommitteeSelection>, ApiError>> + Send;

    /// Combines partial selection proofs for sync subcommittees, in the same way as `committee_selections`.
    ///
    /// # Errors
    /// Fails if there is no proof to return.
    fn sync_selections(
        &self,
        items: Vec<SyncCommitteeSelection>,
    ) -> impl Future<Output = Result<Vec<SyncCommitteeSelection>, ApiError>> + Send;

    /// Combines partial selection proofs and returns whether each validator is an aggregator, with one result per item, in order. Waits
    /// until all are combined. Never called with an empty list.
    ///
    /// # Errors
    /// Fails if the request cannot be served at all, for example because every item is invalid or the node is overloaded.
    fn are_aggregators(
        &self,
        items: Vec<AggregatorQuery>,
    ) -> impl Future<Output = Result<Vec<bool>, ApiError>> + Send;

    /// Submits an exit signed with this node's share.
    ///
    /// # Errors
    /// Fails if the exit is not for one of the cluster's validators, or is not signed with this node's share.
    fn submit_exit(&self, exit: SignedVoluntaryExit) -> impl Future<Output = Result<(), ApiError>> + Send;

    /// Returns the execution payload of the Gloas block that the cluster agreed on.
    ///
    /// This works only if one of the cluster's own beacon nodes built the payload. If the payload was built at another cluster node, this
    /// waits for that node to send it.
    ///
    /// # Errors
    /// Fails if the cluster did not agree on this block, its payload comes from an external builder, or the payload does not arrive by the
    /// duty's deadline.
    fn payload(
        &self,
        _slot: Slot,
        _block: Root,
    ) -> impl Future<Output = Result<OwnPayload, ApiError>> + Send {
        async { Err(before_gloas()) }
    }

    /// Submits this node's partial signature over the execution payload of the block that the cluster agreed on (Gloas).
    ///
    /// # Errors
    /// Fails if the signature is for a different payload, or was not made with this node's key share.
    fn submit_payload(
        &self,
        _payload: PayloadSignature,
    ) -> impl Future<Output = Result<(), ApiError>> + Send {
        async { Err(before_gloas()) }
    }

    /// Waits for the payload attestation data that the cluster decides on for its members of the payload timeliness committee. Returns
    /// `None` if there is no block to attest to.
    ///
    /// # Errors
    /// Fails if none of the cluster's validators is in the committee, or nothing is decided by the duty's deadline.
    fn payload_attestation_data(
        &self,
        _slot: Slot,
    ) -> impl Future<Output = Result<Option<PayloadAttestationData>, ApiError>> + Send {
        async { Err(before_gloas()) }
    }

    /// Submits payload attestations signed with this node's shares. Returns one result per item, in the same order.
    fn submit_payload_attestations(
        &self,
        items: Vec<PayloadAttestationMessage>,
    ) -> impl Future<Output = Vec<Result<(), ApiError>>> + Send {
        async move { vec![Err(before_gloas()); items.len()] }
    }

    /// Submits proposer preferences signed with this node's shares. Returns one result per item, in the same order.
    fn submit_preferences(
        &self,
        items: Vec<SignedProposerPreferences>,
    ) -> impl Future<Output = Vec<Result<(), ApiError>>> + Send {
        async move { vec![Err(before_gloas()); items.len()] }
    }

    /// Submits the messages with which proposers authenticate to builders, signed with this node's shares. Returns one result per item, in
    /// the same order.
    fn submit_builder_requests(
        &self,
        items: Vec<SignedBuilderRequestAuth>,
    ) -> impl Future<Output = Vec<Result<(), ApiError>>> + Send {
        async move { vec![Err(before_gloas()); items.len()] }
    }

    /// Records the fee recipients or builder registrations that a validator client has sent, which show how it is configured.
    fn note_client_settings(&self, _settings: ClientSettings) {}
}

/// The fee recipients or builder registrations that a validator client has sent, which show how the client is configured.
///
/// They also predict what the client will sign from Gloas on, because its proposer preferences use the same configured fee recipients and
/// gas limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientSettings {
    /// The client's fee recipients, or `None` if the request cannot be decoded.
    Preparations(Option<Vec<ProposerPreparation>>),
    /// The client's builder registrations for the cluster's validators, with share keys replaced by group keys. `None` if the request
    /// cannot be decoded.
    Registrations(Option<Vec<ValidatorRegistration>>),
}

/// The error that a backend without Gloas support returns for a Gloas duty.
fn before_gloas() -> ApiError {
    ApiError::new(503, "before_gloas", "this node does not perform Gloas duties")
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProposalRequest {
    pub slot: Slot,
    pub randao_reveal: SignatureBytes,
}
