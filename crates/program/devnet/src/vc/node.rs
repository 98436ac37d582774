//! The validator client's backend, which sends its requests to the node over HTTP.

use std::fmt::Write as _;
use std::sync::Arc;

use beacon::server::{ApiError, Backend, ProposalRequest};
use eth::{
    Address, AggregatorQuery, Attestation, AttestationData, BeaconCommitteeSelection,
    BuilderPreferencesEntry, CommitteeIndex, Container as _, Fork, OwnPayload, PayloadAttestationData,
    PayloadAttestationMessage, PayloadEnvelope, PayloadSignature, Proposal, PublicKeyBytes, Root,
    SignedAggregateAndProof, SignedBuilderRequestAuth, SignedContributionAndProof, SignedProposal,
    SignedProposerPreferences, SignedVoluntaryExit, SingleAttestation, Slot, Spec, SubcommitteeIndex,
    SyncCommitteeContribution, SyncCommitteeMessage, SyncCommitteeSelection, ValidatorIndex,
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::RawValue;

use super::api::{Api, Failure, Form, container};
use super::unsigned_data::{Kind, UnsignedDataLog};

/// The validator client's connection to its node's HTTP validator API.
#[derive(Clone, Debug)]
pub(super) struct HttpNode {
    pub(super) api: Api,
    pub(super) spec: Arc<Spec>,
    pub(super) distributed: bool,
    pub(super) builder: bool,
    pub(super) fee_recipient: Address,
    pub(super) unsigned_data: Arc<UnsignedDataLog>,
    /// The payload envelope that is currently being signed, kept so that it can be submitted with its signature.
    pub(super) payload: Arc<Mutex<Option<PayloadEnvelope>>>,
}

impl HttpNode {
    fn fork_of(&self, slot: Slot) -> &'static str {
        self.spec.fork_at(self.spec.epoch_of(slot)).name()
    }

    /// Submits a list of messages. The node responds once for the whole list, so every item gets the same result.
    async fn submit(
        &self,
        path: &str,
        fork: Option<&str>,
        items: &[impl Serialize],
    ) -> Vec<Result<(), ApiError>> {
        let response = self.api.submit_json(path, fork, &items).await.map_err(refused);
        vec![response; items.len()]
    }

    async fn fetch_block(&self, request: ProposalRequest) -> Result<Proposal, Failure> {
        let ProposalRequest { slot, randao_reveal } = request;
        if self.spec.fork_at(self.spec.epoch_of(slot)) >= Fork::Gloas {
            return self.fetch_block_v4(request).await;
        }
        let fee_recipient = self.fee_recipient;
        let (selection, boost) = if self.builder { ("default", 90) } else { ("executiononly", 0) };
        let mut path = format!("eth/v3/validator/blocks/{slot}?randao_reveal={randao_reveal}");
        let _ = write!(
            path,
            "&fee_recipient={fee_recipient}&builder_selection={selection}&builder_boost_factor={boost}\
             &strict_fee_recipient_check=false&blinded_local=false"
        );
        let (form, body) = self.api.get_any(&path).await?;
        self.read_block(&form, &body)
    }

    /// Fetches a Gloas block without its payload, which stays with the node until the block is signed.
    async fn fetch_block_v4(&self, request: ProposalRequest) -> Result<Proposal, Failure> {
        let ProposalRequest { slot, randao_reveal } = request;
        let path =
            format!("eth/v4/validator/blocks/{slot}?randao_reveal={randao_reveal}&include_payload=false");
        let boost = if self.builder { "90" } else { "0" };
        let builders = json!({ "min_bid": "0", "builder_boost_factor": boost, "builders": [] });
        let (form, body) = self.api.post_for_any(&path, self.fork_of(slot), &builders).await?;
        self.read_block(&form, &body)
    }

    fn read_block(&self, form: &Form, body: &[u8]) -> Result<Proposal, Failure> {
        let wrong = |why: String| Failure::InvalidResponse(why);
        let preset = self.spec.preset;
        if form.is_ssz {
            let fork = form
                .fork
                .as_deref()
                .ok_or_else(|| wrong("the response does not specify its fork".to_owned()))?;
            let fork: Fork = fork.parse().map_err(|why: eth::UnknownFork| wrong(why.to_string()))?;
            let proposal = Proposal::from_ssz(preset, fork, form.is_blinded, body);
            return proposal.map_err(|why| wrong(why.to_string()));
        }
        let produced: Produced = serde_json::from_slice(body).map_err(|why| wrong(why.to_string()))?;
        let Produced { version, execution_payload_blinded, execution_payload_included, data } = produced;
        let blinded = execution_payload_included.map_or(execution_payload_blinded, |included| !included);
        let proposal = Proposal::from_json(preset, version, blinded, data.get().as_bytes());
        proposal.map_err(|why| wrong(why.to_string()))
    }
}

impl validator_client::Node for HttpNode {
    async fn submit_to_builders(
        &self,
        items: Vec<(PublicKeyBytes, SignedBuilderRequestAuth)>,
    ) -> Vec<Result<(), ApiError>> {
        let fork = items.first().map(|(_, first)| self.fork_of(first.message.slot));
        let entry = |(proposer_pubkey, auth): (PublicKeyBytes, SignedBuilderRequestAuth)| {
            let url = [b"https://", &*auth.message.data].concat().try_into().expect("a short address");
            BuilderPreferencesEntry { proposer_pubkey, url, auth, max_execution_payment: 0 }
        };
        let entries: Vec<_> = items.into_iter().map(entry).collect();
        self.submit("eth/v1/validator/builder_preferences", fork, &entries).await
    }

    async fn head(&self) -> Result<Root, ApiError> {
        #[derive(Deserialize)]
        struct Block {
            root: Root,
        }
        #[derive(Deserialize)]
        struct Reply {
            #[serde(default)]
            execution_optimistic: bool,
            data: Block,
        }
        let (_, body) = self.api.get_any("eth/v1/beacon/blocks/head/root").await.map_err(refused)?;
        match serde_json::from_slice(&body)
            .map_err(|why| refused(Failure::InvalidResponse(why.to_string())))?
        {
            Reply { execution_optimistic: true, .. } => Err(validator_client::optimistic_head()),
            Reply { data, .. } => Ok(data.root),
        }
    }
}

impl Backend for HttpNode {
    async fn attestation_data(
        &self,
        slot: Slot,
        committee: CommitteeIndex,
    ) -> Result<AttestationData, ApiError> {
        let path = format!("eth/v1/validator/attestation_data?slot={slot}&committee_index={committee}");
        let from_json = |json: &[u8]| Ok(serde_json::from_slice(json)?);
        let data =
            self.api.get_container(&path, AttestationData::from_ssz, from_json).await.map_err(refused)?;
        self.unsigned_data.note(slot, Kind::Attestation, data.root());
        Ok(data)
    }

    async fn submit_attestations(&self, items: Vec<SingleAttestation>) -> Vec<Result<(), ApiError>> {
        let fork = items.first().map(|first| self.fork_of(first.data.slot));
        self.submit("eth/v2/beacon/pool/attestations", fork, &items).await
    }

    async fn propose(&self, request: ProposalRequest) -> Result<Proposal, ApiError> {
        let proposal = self.fetch_block(request).await.map_err(refused)?;
        self.unsigned_data.note(request.slot, Kind::Block, proposal.block_root());
        Ok(proposal)
    }

    async fn submit_block(&self, block: SignedProposal) -> Result<(), ApiError> {
        let path = match block.blinded() && block.fork() < Fork::Gloas {
            true => "eth/v2/beacon/blinded_blocks?broadcast_validation=gossip",
            false => "eth/v2/beacon/blocks?broadcast_validation=gossip",
        };
        let fork = block.fork().name();
        self.api.submit_ssz(path, Some(fork), block.to_ssz()).await.map_err(refused)
    }

    async fn aggregate(
        &self,
        slot: Slot,
        data_root: Root,
        committee: CommitteeIndex,
    ) -> Result<Attestation, ApiError> {
        let path = format!(
            "eth/v2/validator/aggregate_attestation?attestation_data_root={data_root}&slot={slot}\
             &committee_index={committee}"
        );
        let preset = self.spec.preset;
        let from_ssz = |ssz: &[u8]| Attestation::from_ssz(preset, ssz);
        let from_json = |json: &[u8]| Attestation::from_json(preset, json);
        let aggregate = self.api.get_container(&path, from_ssz, from_json).await.map_err(refused)?;
        self.unsigned_data.note(slot, Kind::Aggregate(committee), aggregate.root());
        Ok(aggregate)
    }

    async fn submit_aggregates(&self, items: Vec<SignedAggregateAndProof>) -> Vec<Result<(), ApiError>> {
        let fork = items.first().map(|first| self.fork_of(first.data().slot));
        self.submit("eth/v2/validator/aggregate_and_proofs", fork, &items).await
    }

    async fn contribution(
        &self,
        slot: Slot,
        subcommittee: SubcommitteeIndex,
        block: Root,
    ) -> Result<SyncCommitteeContribution, ApiError> {
        let path = format!(
            "eth/v1/validator/sync_committee_contribution?slot={slot}&subcommittee_index={subcommittee}\
             &beacon_block_root={block}"
        );
        let preset = self.spec.preset;
        let from_ssz = |ssz: &[u8]| SyncCommitteeContribution::from_ssz(preset, ssz);
        let from_json = |json: &[u8]| SyncCommitteeContribution::from_json(preset, json);
        let contribution = self.api.get_container(&path, from_ssz, from_json).await.map_err(refused)?;
        self.unsigned_data.note(slot, Kind::Contribution(subcommittee), contribution.root());
        Ok(contribution)
    }

    async fn submit_contributions(
        &self,
        items: Vec<SignedContributionAndProof>,
    ) -> Vec<Result<(), ApiError>> {
        self.submit("eth/v1/validator/contribution_and_proofs", None, &items).await
    }

    async fn submit_sync_messages(&self, items: Vec<SyncCommitteeMessage>) -> Vec<Result<(), ApiError>> {
        if let Some(message) = items.first() {
            self.unsigned_data.note(message.slot, Kind::Head, message.beacon_block_root);
        }
        self.submit("eth/v1/beacon/pool/sync_committees", None, &items).await
    }

    /// Exchanges partial selection proofs for combined ones. Proofs made with full keys are already complete and are returned unchanged.
    async fn committee_selections(
        &self,
        items: Vec<BeaconCommitteeSelection>,
    ) -> Result<Vec<BeaconCommitteeSelection>, ApiError> {
        match self.distributed {
            true => self
                .api
                .post_for_data("eth/v1/validator/beacon_committee_selections", &items)
                .await
                .map_err(refused),
            false => Ok(items),
        }
    }

    async fn sync_selections(
        &self,
        items: Vec<SyncCommitteeSelection>,
    ) -> Result<Vec<SyncCommitteeSelection>, ApiError> {
        match self.distributed {
            true => self
                .api
                .post_for_data("eth/v1/validator/sync_committee_selections", &items)
                .await
                .map_err(refused),
            false => Ok(items),
        }
    }

    async fn are_aggregators(&self, _: Vec<AggregatorQuery>) -> Result<Vec<bool>, ApiError> {
        Err(ApiError::not_found("this client asks for complete selection proofs"))
    }

    async fn submit_exit(&self, exit: SignedVoluntaryExit) -> Result<(), ApiError> {
        self.api.submit_json("eth/v1/beacon/pool/voluntary_exits", None, &exit).await.map_err(refused)
    }

    async fn payload(&self, slot: Slot, block: Root) -> Result<OwnPayload, ApiError> {
        let path = format!("eth/v1/validator/execution_payload_envelopes/{slot}/{block}");
        let fork = self.spec.fork_at_slot(slot);
        let from_ssz = |ssz: &[u8]| PayloadEnvelope::from_ssz(fork, ssz);
        let from_json = |json: &[u8]| PayloadEnvelope::from_json(fork, json);
        let envelope = self.api.get_container(&path, from_ssz, from_json).await.map_err(refused)?;
        self.unsigned_data.note(slot, Kind::Payload, envelope.root());
        // The client knows its proposer from the duty.
        let payload = OwnPayload::of_envelope(ValidatorIndex(0), &envelope);
        *self.payload.lock() = Some(envelope);
        Ok(payload)
    }

    async fn submit_payload(&self, payload: PayloadSignature) -> Result<(), ApiError> {
        let message = self.payload.lock().take();
        let message = message.ok_or_else(|| ApiError::not_found("the client has no payload"))?;
        let signed = message.sign(payload.signature);
        self.api.submit_payload(self.fork_of(payload.slot), signed.to_ssz()).await.map_err(refused)
    }

    async fn payload_attestation_data(&self, slot: Slot) -> Result<Option<PayloadAttestationData>, ApiError> {
        let path = format!("eth/v1/validator/payload_attestation_data?slot={slot}");
        // No content: there is no block in the slot.
        let (form, body) = self.api.get_any(&path).await.map_err(refused)?;
        if body.is_empty() {
            return Ok(None);
        }
        let from_json = |json: &[u8]| Ok(serde_json::from_slice(json)?);
        let data = container(&form, &body, PayloadAttestationData::from_ssz, from_json).map_err(refused)?;
        self.unsigned_data.note(slot, Kind::PayloadVote, data.root());
        Ok(Some(data))
    }

    async fn submit_payload_attestations(
        &self,
        items: Vec<PayloadAttestationMessage>,
    ) -> Vec<Result<(), ApiError>> {
        let fork = items.first().map(|first| self.fork_of(first.data.slot));
        self.submit("eth/v1/beacon/pool/payload_attestations", fork, &items).await
    }

    async fn submit_preferences(&self, items: Vec<SignedProposerPreferences>) -> Vec<Result<(), ApiError>> {
        let fork = items.first().map(|first| self.fork_of(first.message.proposal_slot));
        self.submit("eth/v1/validator/proposer_preferences", fork, &items).await
    }
}

fn refused(why: Failure) -> ApiError {
    let status = if let Failure::Refused { status, .. } = &why { *status } else { 502 };
    ApiError::new(status, "node", why.to_string())
}

#[derive(Deserialize)]
struct Produced<'a> {
    version: Fork,
    #[serde(default)]
    execution_payload_blinded: bool,
    execution_payload_included: Option<bool>,
    #[serde(borrow)]
    data: &'a RawValue,
}
