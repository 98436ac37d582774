//! The backend of the validator API: forwards the validator client's requests to the duty engine and returns its responses.

use std::sync::Arc;
use std::time::Duration;

use beacon::api::HeadEvent;
use beacon::client::Client;
use beacon::server::{ApiError, Backend, ClientSettings, ProposalRequest};
use duty::{ClientQuery, ClientResponse, Reason, Submission};
use eth::{
    AggregatorQuery, Attestation, AttestationData, BeaconCommitteeSelection, CommitteeIndex, OwnPayload,
    PayloadAttestationData, PayloadAttestationMessage, PayloadSignature, Proposal, Root,
    SignedAggregateAndProof, SignedBuilderRequestAuth, SignedContributionAndProof, SignedProposal,
    SignedProposerPreferences, SignedVoluntaryExit, SingleAttestation, Slot, SubcommitteeIndex,
    SyncCommitteeContribution, SyncCommitteeMessage, SyncCommitteeSelection, ValidatorIndex,
};
use futures::stream::{BoxStream, unfold};
use signer::Signers;
use slashing::Rejection;
use tokio::sync::{mpsc, oneshot};

use crate::chain::ChainClient;
use crate::chain::progress::Progress;

/// The maximum number of validator API requests queued for the engine.
pub(crate) const REQUESTS: usize = 1_024;

/// How long to delay the error response to an attestation data request when none of the cluster's validators attests in that slot. Vero
/// retries such a request immediately, and would otherwise flood the engine.
const NOTHING_TO_DO: Duration = Duration::from_secs(1);

/// How long the node keeps retrying when its duty engine rejects a validator client's `SignedBuilderRequestAuth` messages as too early.
/// These messages authenticate a proposer to builders.
///
/// The client may fetch the next epoch's proposer duties before the engine does. The engine rejects the messages until it has those duties
/// too. The client might never send the messages again, so the node retries on the client's behalf.
const PROPOSERS_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) enum EngineRequest {
    Query(ClientQuery, oneshot::Sender<ClientResponse>),
    Submission(Submission, oneshot::Sender<ClientResponse>),
}

impl EngineRequest {
    /// Whether the request shows that a validator client is performing duties. Head requests do not, because monitoring tools and clients
    /// without keys send them too.
    pub(crate) fn is_for_duty(&self) -> bool {
        !matches!(self, EngineRequest::Query(ClientQuery::SyncHead { .. }, _))
    }
}

/// Implements the validator API's backend by forwarding each request to the engine.
#[derive(Clone)]
pub(crate) struct EngineBackend {
    requests: mpsc::Sender<EngineRequest>,
    client: Client,
    progress: Arc<Progress>,
    /// The node's built-in validator client, if any. An external client may not submit messages for the validators that this one runs.
    signers: Option<Arc<Signers>>,
    /// The node's access to the chain. It supplies the current slot, and checks that the proposer preferences from a validator client agree
    /// with those that the cluster has already published.
    chain: Option<ChainClient>,
}

impl EngineBackend {
    pub(crate) fn new(
        requests: mpsc::Sender<EngineRequest>,
        client: Client,
        progress: Arc<Progress>,
    ) -> EngineBackend {
        EngineBackend { requests, client, progress, signers: None, chain: None }
    }

    /// Adapts the backend for external validator clients, which must not sign for any validator that the node's own `signers` sign for.
    pub(crate) fn for_clients(self, signers: Option<Arc<Signers>>) -> EngineBackend {
        EngineBackend { signers, ..self }
    }

    /// Gives the backend access to the node's view of the chain. With that access, the backend also does the following:
    ///
    /// - It rejects a validator client's proposer preferences if the cluster has already published different ones for that proposal. It
    ///   warns if their gas limit differs from the cluster's.
    /// - It asks the duty engine which head root a validator client should sign in the current slot's sync committee messages. Partial
    ///   signatures combine only if they are for the same root, so the engine tries to choose the same root as its peers.
    pub(crate) fn on_chain(self, chain: ChainClient) -> EngineBackend {
        EngineBackend { chain: Some(chain), ..self }
    }

    async fn query(
        &self,
        send: impl FnOnce(oneshot::Sender<ClientResponse>) -> EngineRequest,
    ) -> Result<ClientResponse, ApiError> {
        let (response, receiver) = oneshot::channel();
        self.requests.send(send(response)).await.map_err(|_| validator_client::node_stopping())?;
        receiver.await.map_err(|_| validator_client::node_stopping())
    }

    /// Sends a query to the engine. `wanted` extracts the expected kind of response.
    async fn query_engine<T>(
        &self,
        query: ClientQuery,
        wanted: impl FnOnce(ClientResponse) -> Option<T>,
    ) -> Result<T, ApiError> {
        self.query_keeping_reason(query, wanted).await?.map_err(api_error)
    }

    /// Sends a query to the duty engine. `wanted` extracts the expected kind of response. Unlike `query_engine`, returns the engine's
    /// rejection as `Ok(Err(reason))` instead of converting it to an API error.
    async fn query_keeping_reason<T>(
        &self,
        query: ClientQuery,
        wanted: impl FnOnce(ClientResponse) -> Option<T>,
    ) -> Result<Result<T, Reason>, ApiError> {
        match self.query(|response| EngineRequest::Query(query, response)).await? {
            ClientResponse::Refused(reason) => Ok(Err(reason)),
            response => wanted(response).map(Ok).ok_or_else(wrong_response_error),
        }
    }

    /// Passes a validator client's batch of signed messages to the duty engine, and returns one result per message. `count` is the number
    /// of messages in `submission`.
    async fn submit(&self, count: usize, submission: Submission) -> Vec<Result<(), ApiError>> {
        match self.query(|response| EngineRequest::Submission(submission, response)).await {
            Ok(ClientResponse::Received(items)) => {
                items.into_iter().map(|item| item.map_err(api_error)).collect()
            }
            Ok(_) => vec![Err(wrong_response_error()); count],
            Err(error) => vec![Err(error); count],
        }
    }

    /// Submits a validator client's `items` to the engine, and returns one result per item.
    ///
    /// An item is rejected if its validator is slashed. An external client's item is also rejected if the node's built-in validator client
    /// already signs for that validator.
    async fn submit_allowed<T>(
        &self,
        items: Vec<T>,
        validator_of: impl Fn(&T) -> ValidatorIndex,
        submission: impl FnOnce(Vec<T>) -> Submission,
    ) -> Vec<Result<(), ApiError>> {
        self.submit_checked(items, |item| self.check_validator(validator_of(item)), submission).await
    }

    /// Runs `check` on each of `items`, and submits those that pass in one batch. Returns one result per item, in order.
    async fn submit_checked<T>(
        &self,
        items: Vec<T>,
        check: impl Fn(&T) -> Result<(), ApiError>,
        submission: impl FnOnce(Vec<T>) -> Submission,
    ) -> Vec<Result<(), ApiError>> {
        let verdicts: Vec<_> = items.iter().map(check).collect();
        let mut allowed = Vec::new();
        for (item, verdict) in items.into_iter().zip(&verdicts) {
            if verdict.is_ok() {
                allowed.push(item);
            }
        }
        let results = match allowed.len() {
            0 => Vec::new(),
            count => self.submit(count, submission(allowed)).await,
        };
        let mut submitted = results.into_iter();
        let response =
            |verdict: Result<(), ApiError>| verdict.and_then(|()| submitted.next().unwrap_or(Ok(())));
        verdicts.into_iter().map(response).collect()
    }

    /// Checks that an external validator client may submit messages for this validator. Fails if the validator is slashed, or if the node
    /// already signs for it with its own keystores or remote signers.
    fn check_validator(&self, validator: ValidatorIndex) -> Result<(), ApiError> {
        if self.progress.is_slashed(validator) {
            let rejection = Rejection::ValidatorSlashed;
            return Err(ApiError::new(400, rejection.code(), rejection.to_string()));
        }
        if self.signers.as_ref().is_some_and(|signers| signers.sign_for(validator)) {
            return Err(ApiError::new(
                400,
                "signed_by_node",
                format!(
                    "this node already signs for validator {validator} with its own key share: remove the key share from the validator \
                     client, or start the node without it"
                ),
            ));
        }
        Ok(())
    }

    async fn submit_one(&self, submission: Submission) -> Result<(), ApiError> {
        self.submit(1, submission).await.into_iter().collect()
    }
}

impl Backend for EngineBackend {
    async fn attestation_data(
        &self,
        slot: Slot,
        committee: CommitteeIndex,
    ) -> Result<AttestationData, ApiError> {
        let query = ClientQuery::AttestationData { slot, committee };
        let wanted = |response| match response {
            ClientResponse::AttestationData(data) => Some(data),
            _ => None,
        };
        let response = self.query_engine(query, wanted).await;
        // Vero requests attestation data even in slots without a duty, and retries immediately until the slot ends. The delay keeps it from
        // flooding the engine.
        if response.as_ref().is_err_and(|error| error.reason == Reason::NotOurDuty.code()) {
            tokio::time::sleep(NOTHING_TO_DO).await;
        }
        response
    }

    async fn submit_attestations(&self, items: Vec<SingleAttestation>) -> Vec<Result<(), ApiError>> {
        self.submit_allowed(items, |item| item.attester_index, Submission::Attestations).await
    }

    async fn propose(&self, request: ProposalRequest) -> Result<Proposal, ApiError> {
        let query = ClientQuery::Block { slot: request.slot, randao_reveal: request.randao_reveal };
        let wanted = |response| match response {
            ClientResponse::Block(proposal) => Some(Proposal::clone(&proposal)),
            _ => None,
        };
        self.query_engine(query, wanted).await
    }

    async fn submit_block(&self, block: SignedProposal) -> Result<(), ApiError> {
        self.check_validator(block.proposal().proposer_index())?;
        self.submit_one(Submission::Block(Box::new(block))).await
    }

    async fn committee_selections(
        &self,
        items: Vec<BeaconCommitteeSelection>,
    ) -> Result<Vec<BeaconCommitteeSelection>, ApiError> {
        let wanted = |response| match response {
            ClientResponse::CommitteeSelections(complete) => Some(complete),
            _ => None,
        };
        self.query_engine(ClientQuery::CommitteeSelections(items), wanted).await
    }

    async fn sync_selections(
        &self,
        items: Vec<SyncCommitteeSelection>,
    ) -> Result<Vec<SyncCommitteeSelection>, ApiError> {
        let wanted = |response| match response {
            ClientResponse::SyncSelections(complete) => Some(complete),
            _ => None,
        };
        self.query_engine(ClientQuery::SyncSelections(items), wanted).await
    }

    async fn are_aggregators(&self, items: Vec<AggregatorQuery>) -> Result<Vec<bool>, ApiError> {
        let wanted = |response| match response {
            ClientResponse::Aggregators(verdicts) => Some(verdicts),
            _ => None,
        };
        self.query_engine(ClientQuery::Aggregators(items), wanted).await
    }

    async fn aggregate(
        &self,
        slot: Slot,
        data_root: Root,
        committee: CommitteeIndex,
    ) -> Result<Attestation, ApiError> {
        let wanted = |response| match response {
            ClientResponse::Aggregate(aggregate) => Some(*aggregate),
            _ => None,
        };
        let response =
            self.query_keeping_reason(ClientQuery::Aggregate { slot, data_root, committee }, wanted).await?;
        response.map_err(|reason| {
            not_found_error("attestation is available for the requested attestation_data_root", reason)
        })
    }

    async fn submit_aggregates(&self, items: Vec<SignedAggregateAndProof>) -> Vec<Result<(), ApiError>> {
        self.submit_allowed(items, SignedAggregateAndProof::aggregator_index, Submission::Aggregates).await
    }

    async fn submit_sync_messages(&self, items: Vec<SyncCommitteeMessage>) -> Vec<Result<(), ApiError>> {
        self.submit_allowed(items, |item| item.validator_index, Submission::SyncMessages).await
    }

    fn peers_heads(&self) -> BoxStream<'static, HeadEvent> {
        let heads = unfold(self.progress.peers_head.subscribe(), |mut heads| async move {
            heads.changed().await.ok()?;
            let head = (*heads.borrow_and_update())?;
            let event = HeadEvent {
                slot: head.slot,
                block: head.root,
                epoch_transition: false,
                previous_duty_dependent_root: head.previous_dependent_root,
                current_duty_dependent_root: head.current_dependent_root,
                execution_optimistic: head.is_optimistic,
            };
            Some((event, heads))
        });
        Box::pin(heads)
    }

    async fn current_sync_head(&self, local: Root) -> Root {
        match &self.chain {
            Some(chain) => validator_client::Node::sync_head(self, chain.current_slot(), local).await,
            None => local,
        }
    }

    async fn contribution(
        &self,
        slot: Slot,
        subcommittee: SubcommitteeIndex,
        block: Root,
    ) -> Result<SyncCommitteeContribution, ApiError> {
        let wanted = |response| match response {
            ClientResponse::Contribution(contribution) => Some(*contribution),
            _ => None,
        };
        let response = self
            .query_keeping_reason(ClientQuery::Contribution { slot, subcommittee, block }, wanted)
            .await?;
        response.map_err(|reason| {
            not_found_error(
                "sync committee contribution is available for the requested beacon_block_root",
                reason,
            )
        })
    }

    async fn submit_contributions(
        &self,
        items: Vec<SignedContributionAndProof>,
    ) -> Vec<Result<(), ApiError>> {
        self.submit_allowed(items, SignedContributionAndProof::aggregator_index, Submission::Contributions)
            .await
    }

    async fn submit_exit(&self, exit: SignedVoluntaryExit) -> Result<(), ApiError> {
        self.submit_one(Submission::Exit(exit)).await
    }

    async fn payload(&self, slot: Slot, block: Root) -> Result<OwnPayload, ApiError> {
        let wanted = |response| match response {
            ClientResponse::Payload(payload) => Some(payload),
            _ => None,
        };
        let response = self.query_keeping_reason(ClientQuery::Payload { slot, block }, wanted).await?;
        response.map_err(|reason| {
            not_found_error("payload is available for the requested beacon_block_root", reason)
        })
    }

    async fn submit_payload(&self, payload: PayloadSignature) -> Result<(), ApiError> {
        self.submit_one(Submission::Payload(payload)).await
    }

    async fn payload_attestation_data(&self, slot: Slot) -> Result<Option<PayloadAttestationData>, ApiError> {
        let wanted = |response| match response {
            ClientResponse::PayloadAttestationData(data) => Some(data),
            _ => None,
        };
        match self.query_keeping_reason(ClientQuery::PayloadAttestationData { slot }, wanted).await? {
            Err(Reason::NoBlock) => Ok(None),
            response => response.map(Some).map_err(api_error),
        }
    }

    async fn submit_payload_attestations(
        &self,
        items: Vec<PayloadAttestationMessage>,
    ) -> Vec<Result<(), ApiError>> {
        self.submit_allowed(items, |item| item.validator_index, Submission::PayloadAttestations).await
    }

    async fn submit_preferences(&self, items: Vec<SignedProposerPreferences>) -> Vec<Result<(), ApiError>> {
        let check = |item: &SignedProposerPreferences| {
            self.check_validator(item.message.validator_index)?;
            self.chain.as_ref().map_or(Ok(()), |chain| chain.check_client_preferences(&item.message))
        };
        let results = self.submit_checked(items.clone(), check, Submission::ProposerPreferences).await;
        if let Some(chain) = &self.chain {
            for item in without_wrong_signatures(&items, &results) {
                chain.note_client_preferences(&item.message);
            }
        }
        results
    }

    async fn submit_builder_requests(
        &self,
        items: Vec<SignedBuilderRequestAuth>,
    ) -> Vec<Result<(), ApiError>> {
        // A client may know the next epoch's proposers first. The engine then fetches them, and the client might not try again.
        let give_up_at = tokio::time::Instant::now() + PROPOSERS_TIMEOUT;
        let results = loop {
            let results = self.submit(items.len(), Submission::BuilderRequests(items.clone())).await;
            let is_early = results.iter().any(|result| {
                result.as_ref().is_err_and(|error| error.reason == Reason::DutiesUnknown.code())
            });
            if !is_early || tokio::time::Instant::now() >= give_up_at {
                break results;
            }
            tokio::time::sleep(PROPOSERS_TIMEOUT / 20).await;
        };

        if let Some(chain) = &self.chain {
            for item in without_wrong_signatures(&items, &results) {
                chain.note_client_builder_request(&item.message);
            }
        }
        results
    }

    fn note_client_settings(&self, settings: ClientSettings) {
        if let Some(chain) = &self.chain {
            chain.note_client_settings(settings);
        }
    }
}

/// Returns the `items` that a validator client submitted, except those whose entry in `results` reports a wrong signature.
///
/// Items that were rejected for another reason are kept. They still show how the client is configured, for example which fee recipient it
/// uses.
fn without_wrong_signatures<'a, T>(
    items: &'a [T],
    results: &[Result<(), ApiError>],
) -> impl Iterator<Item = &'a T> {
    items.iter().zip(results).filter_map(|(item, result)| match result {
        Err(error) if error.reason == Reason::WrongSignature.code() => None,
        _ => Some(item),
    })
}

impl validator_client::Node for EngineBackend {
    async fn head(&self) -> Result<Root, ApiError> {
        match self.client.head_root().await {
            Err(error) if error.is_unverified() => Err(validator_client::optimistic_head()),
            response => Ok(response?),
        }
    }

    async fn sync_head(&self, slot: Slot, local: Root) -> Root {
        let wanted = |response| match response {
            ClientResponse::SyncHead(head) => Some(head),
            _ => None,
        };
        self.query_engine(ClientQuery::SyncHead { slot, local }, wanted).await.unwrap_or(local)
    }

    async fn attestations_published(&self, slot: Slot) {
        let _ = self.progress.attested.subscribe().wait_for(|last| *last >= slot).await;
    }
}

/// Converts the engine's rejection to a Beacon API error: 400 if the client is at fault, 429 for too many requests, and 503 if this node or
/// the cluster is at fault.
fn api_error(reason: Reason) -> ApiError {
    let status = match reason {
        Reason::NotOurDuty
        | Reason::TooEarly
        | Reason::Expired
        | Reason::UnknownFork
        | Reason::BlsEnded
        | Reason::NoFreeLeaf
        | Reason::PqKeyUnavailable
        | Reason::AwaitsDuty
        | Reason::WrongSignature
        | Reason::NotTheDecidedValue
        | Reason::NotAnAggregator
        | Reason::SignedOtherwise
        | Reason::WrongCommittee
        | Reason::TooManyExits
        | Reason::LedgerRefused => 400,
        Reason::TooManyRequests => 429,
        _ => 503,
    };
    ApiError::new(status, reason.code(), reason.text())
}

/// Converts the duty engine's rejection of a request for an aggregate, contribution or payload to a 404. Validator clients accept a 404,
/// but treat any 5xx as a failing server.
///
/// Three reasons keep their usual status codes: `TooEarly` (400), `TooManyRequests` (429) and `DutiesUnknown` (503).
fn not_found_error(what: &str, reason: Reason) -> ApiError {
    match reason {
        Reason::TooEarly | Reason::TooManyRequests | Reason::DutiesUnknown => api_error(reason),
        _ => ApiError::new(404, reason.code(), format!("no {what}: {}", reason.text())),
    }
}

fn wrong_response_error() -> ApiError {
    tracing::error!(
        topic = "vapi",
        help = "this is a bug, please report it",
        "Unexpected response type from the duty engine"
    );
    ApiError::new(
        500,
        "internal",
        "unexpected response type from the duty engine. This is a bug: please report it",
    )
}

#[cfg(test)]
mod tests;
