//! Payloads, votes on them and preferences (Gloas).

use eth::{
    Address, Container, DomainType, PayloadAttestationData, PayloadAttestationMessage, Proposal,
    ProposerPreferences, SignedOwnPayload, SignedProposerPreferences, Slot, ValidatorIndex,
};
use serde_json::json;

use super::{Driver, Reply, read_response};

pub(crate) const WANTED: Address = Address([0xBB; 20]);

impl Driver {
    /// The name of the present fork, or of Gloas before it.
    fn fork_now(&self) -> &'static str {
        self.spec.fork_at_slot(self.chain.status().head).max(eth::Fork::Gloas).name()
    }

    pub(crate) fn signed_payload(&self, proposal: &Proposal) -> SignedOwnPayload {
        let payload = proposal.own_payload().expect("a block with its payload");
        let epoch = self.spec.epoch_of(payload.slot());
        let signature =
            self.sign(payload.proposer_index().0, payload.root(), DomainType::BeaconBuilder, epoch);
        payload.sign(signature)
    }

    pub(crate) async fn publish_payload(&self, signed: &SignedOwnPayload) -> Reply {
        self.publish_envelope("true", signed.to_ssz()).await
    }

    /// Publishes SSZ with or without blobs.
    pub(crate) async fn publish_envelope(&self, blobs_included: &str, ssz: Vec<u8>) -> Reply {
        let request = self
            .http
            .post(self.url("eth/v1/beacon/execution_payload_envelopes"))
            .header("eth-consensus-version", self.fork_now())
            .header("eth-blob-data-included", blobs_included)
            .header("content-type", "application/octet-stream")
            .body(ssz);
        read_response(request).await
    }

    pub(crate) async fn payload_data(&self, slot: u64) -> PayloadAttestationData {
        let (status, response) =
            self.get(&format!("eth/v1/validator/payload_attestation_data?slot={slot}")).await;
        assert_eq!((status, response["version"].as_str()), (200, Some(self.fork_now())), "{response}");
        serde_json::from_value(response["data"].clone()).expect("payload attestation data")
    }

    pub(crate) fn payload_vote(
        &self,
        validator: ValidatorIndex,
        data: PayloadAttestationData,
    ) -> PayloadAttestationMessage {
        let epoch = self.spec.epoch_of(data.slot);
        let signature = self.sign(validator.0, data.root(), DomainType::PtcAttester, epoch);
        PayloadAttestationMessage { validator_index: validator, data, signature }
    }

    pub(crate) async fn vote_on_payload(&self, votes: &[PayloadAttestationMessage]) -> Reply {
        self.post("eth/v1/beacon/pool/payload_attestations", &json!(votes)).await
    }

    pub(crate) fn payload_committee(&self, slot: u64) -> Vec<ValidatorIndex> {
        let mut members = self.chain.payload_committee(Slot(slot));
        members.sort_unstable();
        members.dedup();
        members
    }

    pub(crate) async fn preferences(&self, slot: u64) -> SignedProposerPreferences {
        let epoch = self.spec.epoch_of(Slot(slot));
        let (status, duties) = self.get(&format!("eth/v2/validator/duties/proposer/{epoch}")).await;
        assert_eq!(status, 200, "{duties}");
        let message = ProposerPreferences {
            dependent_root: serde_json::from_value(duties["dependent_root"].clone()).expect("a root"),
            proposal_slot: Slot(slot),
            validator_index: self.proposer(slot),
            fee_recipient: WANTED,
            target_gas_limit: 60_000_000,
        };
        self.preferring(message)
    }

    pub(crate) fn preferring(&self, message: ProposerPreferences) -> SignedProposerPreferences {
        let (validator, epoch) = (message.validator_index.0, self.spec.epoch_of(message.proposal_slot));
        let signature = self.sign(validator, message.root(), DomainType::ProposerPreferences, epoch);
        SignedProposerPreferences { message, signature }
    }

    pub(crate) async fn prefer(&self, preferences: &[SignedProposerPreferences]) -> Reply {
        let request = self.http.post(self.url("eth/v1/validator/proposer_preferences"));
        read_response(request.header("eth-consensus-version", "gloas").json(preferences)).await
    }

    /// A complete slot of Gloas: a block, its payload unless a builder has it, all attestations, all votes on the payload.
    pub(crate) async fn slot_with_payload(&self, slot: u64) {
        self.at(slot, 10);
        let proposal = self.produce(slot, 0).await;
        let (status, response) = self.publish_block(&self.signed(proposal.clone())).await;
        assert_eq!(status, 200, "{response}");
        self.at(slot, 100);
        if !proposal.blinded() {
            let (status, response) = self.publish_payload(&self.signed_payload(&proposal)).await;
            assert_eq!(status, 200, "{response}");
        }
        self.attest(slot).await;
        self.at(slot, 600);
        self.vote_all_on_payload(slot).await;
    }

    pub(crate) async fn vote_all_on_payload(&self, slot: u64) -> PayloadAttestationData {
        let data = self.payload_data(slot).await;
        let members = self.payload_committee(slot).into_iter();
        let votes: Vec<_> = members.map(|member| self.payload_vote(member, data)).collect();
        let (status, response) = self.vote_on_payload(&votes).await;
        assert_eq!(status, 200, "{response}");
        data
    }
}
