//! The interface of the server to the node.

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

    /// Submits the decided block, signed with this node's share.
    ///
    /// # Errors
    /// When it is not the decided block, or not signed by this node's share.
    fn submit_block(&self, block: SignedProposal) -> impl Future<Output = Result<(), ApiError>> + Send;

    /// The aggregate that the cluster decided on for this vote and committee. Waits for the decision.
    ///
    /// # Errors
    /// When no validator of the cluster aggregates for the committee, the vote is not the decided one, or nothing is
    /// decided by the duty's deadline.
    fn aggregate(
        &self,
        slot: Slot,
        data_root: Root,
        committee: CommitteeIndex,
    ) -> impl Future<Output = Result<Attestation, ApiError>> + Send;

    /// Submits aggregates signed with this node's shares, which contain the validators' complete selection proofs.
    /// Returns one result per item, in the same order.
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

    /// Submits contributions signed with this node's shares, which contain the validators' complete selection proofs.
    /// Returns one result per item, in the same order.
    fn submit_contributions(
        &self,
        items: Vec<SignedContributionAndProof>,
    ) -> impl Future<Output = Vec<Result<(), ApiError>>> + Send;

    /// The heads that the cluster signs although the beacon node has not announced them, from now on. They become `head` and
    /// `head_v2` events.
    fn peers_heads(&self) -> BoxStream<'static, HeadEvent> {
        Box::pin(futures::stream::empty())
    }

    /// The head that sync committee members sign in the current slot. It is `local`, the beacon node's verified head, unless the
    /// cluster needs another.
    fn current_sync_head(&self, local: Root) -> impl Future<Output = Root> + Send {
        async move { local }
    }

    /// Submits sync committee messages signed with this node's shares. Returns one result per item, in the same order.
    fn submit_sync_messages(
        &self,
        items: Vec<SyncCommitteeMessage>,
    ) -> impl Future<Output = Vec<Result<(), ApiError>>> + Send;

    /// Combines partial selection proofs into those of the validators. Waits until all are combined; leaves out those
    /// that are not combined by the deadline or not of this cluster. Never called with an empty list.
    ///
    /// # Errors
    /// When there is nothing to answer.
    fn committee_selections(
        &self,
        items: Vec<BeaconCommitteeSelection>,
    ) -> impl Future<Output = Result<Vec<BeaconCommitteeSelection>, ApiError>> + Send;

    /// The same for subcommittees of the sync committee.
    ///
    /// # Errors
    /// When there is nothing to answer.
    fn sync_selections(
        &self,
        items: Vec<SyncCommitteeSelection>,
    ) -> impl Future<Output = Result<Vec<SyncCommitteeSelection>, ApiError>> + Send;

    /// Combines partial selection proofs and returns which of the validators are aggregators: one answer per item, in
    /// the same order. Waits until all are combined. Never called with an empty list.
    ///
    /// # Errors
    /// When there is nothing to answer.
    fn are_aggregators(
        &self,
        items: Vec<AggregatorQuery>,
    ) -> impl Future<Output = Result<Vec<bool>, ApiError>> + Send;

    /// Submits an exit signed with this node's share.
    ///
    /// # Errors
    /// When it is not of a validator of the cluster, or not signed by this node's share.
    fn submit_exit(&self, exit: SignedVoluntaryExit) -> impl Future<Output = Result<(), ApiError>> + Send;

    /// The payload that the proposer of the decided block built itself (Gloas). Waits while another node holds it.
    ///
    /// # Errors
    /// When this block was not decided, a builder has its payload, or the payload does not arrive by the duty's deadline.
    fn payload(
        &self,
        _slot: Slot,
        _block: Root,
    ) -> impl Future<Output = Result<OwnPayload, ApiError>> + Send {
        async { Err(before_gloas()) }
    }

    /// Submits this node's signature over the decided payload.
    ///
    /// # Errors
    /// When it is not the decided payload, or not signed by this node's share.
    fn submit_payload(
        &self,
        _payload: PayloadSignature,
    ) -> impl Future<Output = Result<(), ApiError>> + Send {
        async { Err(before_gloas()) }
    }

    /// What the cluster decided that its members of the payload timeliness committee vote. Waits for the decision. None
    /// when there is no block to vote on.
    ///
    /// # Errors
    /// When no validator of the cluster is in the committee, or nothing is decided by the duty's deadline.
    fn payload_attestation_data(
        &self,
        _slot: Slot,
    ) -> impl Future<Output = Result<Option<PayloadAttestationData>, ApiError>> + Send {
        async { Err(before_gloas()) }
    }

    /// Submits these votes, signed with this node's shares. Returns one result per item, in the same order.
    fn submit_payload_attestations(
        &self,
        items: Vec<PayloadAttestationMessage>,
    ) -> impl Future<Output = Vec<Result<(), ApiError>>> + Send {
        async move { vec![Err(before_gloas()); items.len()] }
    }

    /// Submits what proposers ask of builders, signed with this node's shares. Returns one result per item, in the same
    /// order.
    fn submit_preferences(
        &self,
        items: Vec<SignedProposerPreferences>,
    ) -> impl Future<Output = Vec<Result<(), ApiError>>> + Send {
        async move { vec![Err(before_gloas()); items.len()] }
    }

    /// Submits what proposers show to builders, signed with this node's shares. Returns one result per item, in the same
    /// order.
    fn submit_builder_requests(
        &self,
        items: Vec<SignedBuilderRequestAuth>,
    ) -> impl Future<Output = Vec<Result<(), ApiError>>> + Send {
        async move { vec![Err(before_gloas()); items.len()] }
    }

    /// Takes what a validator client has shown of its settings.
    fn note_client_settings(&self, _settings: ClientSettings) {}
}

/// What a request shows of a validator client's settings. From Gloas on, the client signs these values in its proposer preferences.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientSettings {
    /// Its fee recipients. `None` if the request cannot be read.
    Preparations(Option<Vec<ProposerPreparation>>),
    /// Its registrations of the cluster's validators, with group keys in place of share keys. `None` if the request cannot be read.
    Registrations(Option<Vec<ValidatorRegistration>>),
}

/// The answer of a node that knows no duty of Gloas.
fn before_gloas() -> ApiError {
    ApiError::new(503, "before_gloas", "this node does not perform Gloas duties")
}

/// A validator client asks for a block to sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProposalRequest {
    /// The block's slot.
    pub slot: Slot,
    /// The RANDAO reveal, signed with this node's share.
    pub randao_reveal: SignatureBytes,
}
