//! A chain with a manual clock, and validators that sign anything.

mod aggregating;
mod announcing;
mod payloads;
mod syncing;

use eth::{
    AttestationData, AttesterDuty, Container, DomainType, Epoch, Fork, Preset, Proposal, Root,
    SignatureBytes, SignedProposal, SingleAttestation, Slot, Spec, ValidatorIndex, epoch_root, signing_root,
};
use mockchain::{BeaconNode, Chain, ChainConfig, Clock, Endpoint, Scenario, interop_key};
use serde_json::Value;
use url::Url;

pub(crate) use self::payloads::WANTED;

/// Duration of a slot, nanoseconds.
pub(crate) const SLOT_NS: i64 = 6_000_000_000;

/// Unix time of slot 0.
pub(crate) const GENESIS_TIME: u64 = 1_700_000_000;

pub(crate) struct Driver {
    pub(crate) chain: Chain,
    pub(crate) clock: Clock,
    pub(crate) spec: Spec,
    pub(crate) http: reqwest::Client,
    pub(crate) validators: u64,
    pub(crate) target: Url,
}

pub(crate) type Reply = (u16, Value);

/// The driver's plain slots have blocks that contain their payloads.
pub(crate) fn fulu() -> Scenario {
    Scenario { forks: eth::LocalForks::FULU, ..Scenario::default() }
}

impl Driver {
    pub(crate) async fn start(preset: Preset, validators: u64) -> Driver {
        Driver::with(preset, validators, fulu()).await
    }

    pub(crate) async fn with(preset: Preset, validators: u64, scenario: Scenario) -> Driver {
        Driver::of(ChainConfig { scenario, ..ChainConfig::interop(preset, 6000, GENESIS_TIME, validators) })
            .await
    }

    pub(crate) async fn of(config: ChainConfig) -> Driver {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let (clock, validators) = (Clock::manual(0), config.validators.len() as u64);
        let chain = Chain::start_by(clock.clone(), config).await.expect("loopback has a free port");
        let http = reqwest::Client::builder().no_proxy().build().expect("a client without options");
        Driver { spec: chain.spec(), target: chain.url(), chain, clock, http, validators }
    }

    pub(crate) async fn minimal() -> Driver {
        Driver::start(Preset::Minimal, 16).await
    }

    pub(crate) async fn switch_to_new(&mut self, node: BeaconNode) -> Endpoint {
        let endpoint = self.chain.add_beacon_node(node).await.expect("loopback has a free port");
        self.target = endpoint.url();
        endpoint
    }

    /// Sets the clock to a place in a slot, thousandths.
    pub(crate) fn at(&self, slot: u64, thousandths: i64) {
        self.clock.set(slot as i64 * SLOT_NS + thousandths * SLOT_NS / 1000);
    }

    pub(crate) fn fork(&self) -> Fork {
        self.spec.fork_at(self.spec.epoch_of(self.spec.slot_at_ns(self.clock.now_ns())))
    }

    pub(crate) fn url(&self, path: &str) -> String {
        self.target.join(path).expect("a path joins").to_string()
    }

    pub(crate) async fn get(&self, path: &str) -> Reply {
        read_response(self.http.get(self.url(path))).await
    }

    pub(crate) async fn post(&self, path: &str, body: &Value) -> Reply {
        read_response(
            self.http.post(self.url(path)).header("eth-consensus-version", self.fork().name()).json(body),
        )
        .await
    }

    pub(crate) async fn post_ssz(&self, path: &str, ssz: Vec<u8>) -> Reply {
        let request = self.http.post(self.url(path)).header("eth-consensus-version", self.fork().name());
        read_response(request.header("content-type", "application/octet-stream").body(ssz)).await
    }

    /// Asserts that the chain refused an item, with the same reason in its message log.
    pub(crate) fn refused(&self, (status, response): Reply, why: &str) {
        assert_eq!(status, 400, "{response}");
        let message = response["failures"][0]["message"].as_str().or(response["message"].as_str());
        let message = message.expect("a message");
        assert!(message.contains(why), "{message:?} does not say {why:?}");
        let last = self.chain.messages().rejections().last().map(str::to_owned);
        assert!(last.as_ref().is_some_and(|last| last.contains(why)), "{last:?} does not say {why:?}");
    }

    pub(crate) async fn duties(&self, epoch: u64) -> Vec<AttesterDuty> {
        let all: Vec<String> = (0..self.validators).map(|index| index.to_string()).collect();
        let path = format!("eth/v1/validator/duties/attester/{epoch}");
        let (status, response) = self.post(&path, &serde_json::json!(all)).await;
        assert_eq!(status, 200, "{response}");
        serde_json::from_value(response["data"].clone()).expect("duties")
    }

    pub(crate) async fn vote(&self, slot: u64) -> AttestationData {
        let path = format!("eth/v1/validator/attestation_data?slot={slot}&committee_index=0");
        let (status, response) = self.get(&path).await;
        assert_eq!(status, 200, "{response}");
        serde_json::from_value(response["data"].clone()).expect("attestation data")
    }

    pub(crate) fn sign(
        &self,
        validator: u64,
        root: Root,
        purpose: DomainType,
        epoch: Epoch,
    ) -> SignatureBytes {
        let root = signing_root(root, self.spec.domain(purpose, epoch));
        SignatureBytes(interop_key(validator).sign(root.as_bytes()).to_bytes())
    }

    pub(crate) fn attestation(&self, duty: &AttesterDuty, data: AttestationData) -> SingleAttestation {
        let validator = duty.validator_index;
        SingleAttestation {
            committee_index: duty.committee_index,
            attester_index: validator,
            data,
            signature: self.sign(validator.0, data.root(), DomainType::BeaconAttester, data.target.epoch),
        }
    }

    pub(crate) async fn duties_at(&self, slot: u64) -> Vec<AttesterDuty> {
        let mut duties = self.duties(slot / self.spec.slots_per_epoch).await;
        duties.retain(|duty| duty.slot == Slot(slot));
        duties
    }

    pub(crate) async fn publish(&self, attestations: &[SingleAttestation]) -> Reply {
        self.post("eth/v2/beacon/pool/attestations", &serde_json::json!(attestations)).await
    }

    /// All attesters of the slot attest. Returns the attestations.
    pub(crate) async fn attest(&self, slot: u64) -> Vec<SingleAttestation> {
        let data = self.vote(slot).await;
        let duties = self.duties_at(slot).await;
        let attestations: Vec<_> = duties.iter().map(|duty| self.attestation(duty, data)).collect();
        if !attestations.is_empty() {
            let (status, response) = self.publish(&attestations).await;
            assert_eq!(status, 200, "{response}");
        }
        attestations
    }

    pub(crate) fn proposer(&self, slot: u64) -> ValidatorIndex {
        self.chain.proposer(Slot(slot))
    }

    pub(crate) fn randao(&self, validator: ValidatorIndex, slot: u64) -> SignatureBytes {
        let epoch = self.spec.epoch_of(Slot(slot));
        self.sign(validator.0, epoch_root(epoch), DomainType::Randao, epoch)
    }

    pub(crate) async fn head(&self) -> Root {
        let (_, response) = self.get("eth/v1/beacon/blocks/head/root").await;
        response["data"]["root"].as_str().expect("a root").parse().expect("hex")
    }

    pub(crate) async fn block(&self, slot: u64, graffiti: u8) -> SignedProposal {
        self.signed(self.produce(slot, graffiti).await)
    }

    pub(crate) async fn produce(&self, slot: u64, graffiti: u8) -> Proposal {
        let randao = self.randao(self.proposer(slot), slot);
        let graffiti = const_hex::encode_prefixed([graffiti; 32]);
        let fork = self.spec.fork_at(self.spec.epoch_of(Slot(slot)));
        let (version, more, form) = match fork >= Fork::Gloas {
            true => ("v4", "&include_payload=true", ("eth-execution-payload-included", "true")),
            false => ("v3", "", ("eth-execution-payload-blinded", "false")),
        };
        let path =
            format!("eth/{version}/validator/blocks/{slot}?randao_reveal={randao}&graffiti={graffiti}{more}");
        let request = self
            .http
            .get(self.url(&path))
            .header("accept", "application/octet-stream;q=1,application/json;q=0.9");
        let response = request.send().await.expect("the chain answers");
        assert_eq!(response.status().as_u16(), 200, "{}", response.text().await.unwrap_or_default());
        assert_eq!(response.headers()["eth-consensus-version"], fork.name());
        assert_eq!(response.headers()[form.0], form.1);
        let ssz = response.bytes().await.expect("a body");
        Proposal::from_ssz(self.spec.preset, fork, false, &ssz).expect("a block")
    }

    pub(crate) fn signed(&self, proposal: Proposal) -> SignedProposal {
        let epoch = self.spec.epoch_of(proposal.slot());
        let proposer = proposal.proposer_index().0;
        let signature = self.sign(proposer, proposal.block_root(), DomainType::BeaconProposer, epoch);
        proposal.sign(signature)
    }

    pub(crate) async fn publish_block(&self, signed: &SignedProposal) -> Reply {
        let request = self.http.post(self.url("eth/v2/beacon/blocks?broadcast_validation=gossip"));
        let request = request
            .header("eth-consensus-version", signed.fork().name())
            .header("content-type", "application/octet-stream")
            .body(signed.to_ssz());
        read_response(request).await
    }

    pub(crate) async fn slot(&self, slot: u64) {
        self.at(slot, 10);
        if slot > 0 {
            let (status, response) = self.publish_block(&self.block(slot, 0).await).await;
            assert_eq!(status, 200, "{response}");
        }
        self.at(slot, 340);
        self.attest(slot).await;
    }
}

async fn read_response(request: reqwest::RequestBuilder) -> Reply {
    let response = request.send().await.expect("the chain answers");
    let status = response.status().as_u16();
    let body = response.bytes().await.expect("a body");
    (status, serde_json::from_slice(&body).unwrap_or(Value::Null))
}
