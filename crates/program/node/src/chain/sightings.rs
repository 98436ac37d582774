//! Reports messages on chain to the engine, and verifies the signatures of those that it suspects of coming from a second signer.

use std::collections::BTreeMap;

use beacon::client::Client;
use bls::{PublicKey, Signature};
use cluster::GroupKey;
use duty::{Evidence, IncludedAttestation, Input, Sighting};
use eth::{
    Container, DomainType, Epoch, PublicKeyBytes, Root, SignatureBytes, Slot, ValidatorIndex, signing_root,
};

use super::{ChainClient, inclusion};

/// In how many slots a verification is tried while requests fail.
const ATTEMPTS: usize = 3;

enum Claim {
    Bls { keys: Vec<PublicKeyBytes>, signing_root: Root, signature: SignatureBytes },
    Xmss { key: threshold_xmss::PublicKey, signing_root: Root, signature: Vec<u8> },
}

impl Claim {
    fn holds(&self) -> bool {
        match self {
            Claim::Xmss { key, signing_root, signature } => key.has_signed(*signing_root, signature),
            Claim::Bls { keys, signing_root, signature } => {
                let keys: Result<Vec<_>, _> =
                    keys.iter().map(|key| PublicKey::from_verified_bytes(&key.0)).collect();
                let (Ok(keys), Ok(signature)) = (keys, Signature::from_bytes(&signature.0)) else {
                    return false;
                };
                bls::fast_aggregate_verify(&signing_root.0, &keys, &signature)
            }
        }
    }
}

impl ChainClient {
    pub(super) async fn report_sighting(&self, sighting: Sighting) {
        self.tell_engine(Input::Sighted(sighting)).await;
    }

    pub(crate) async fn tell_engine(&self, input: Input) {
        if let Some(engine) = self.state.engine.get() {
            // Sending fails only when the node stops.
            let _ = engine.send(input).await;
        }
    }

    /// Reports the block that the chain has in a slot for which the cluster has decided on one. This does not depend on publishing, because
    /// a beacon node that has a second signer's block rejects the cluster's.
    ///
    /// The slot is checked after it has ended, until a beacon node shows a block, and once more when a reorg has become unlikely.
    pub(crate) async fn watch_decided_slot(self, slot: Slot) {
        let mut reported = None;
        loop {
            let after = self.quiet_moment().await.0.saturating_sub(slot.0);
            let is_last = after >= inclusion::SLOTS;
            if (is_last || (after > 0 && reported.is_none()))
                && let Ok(Some(block)) = self.config.client.block_if_shown(slot).await
                && reported.replace(block.root) != Some(block.root)
            {
                self.report_sighting(Sighting::Block { slot, root: block.root }).await;
            }
            if is_last {
                return;
            }
        }
    }

    pub(crate) async fn verify_sighting(
        self,
        sighting: Sighting,
        key: GroupKey,
        evidence: Evidence,
    ) -> Input {
        let mut is_valid = false;
        for attempt in 1..=ATTEMPTS {
            match self.fetch_claim(&sighting, key, evidence.validator).await {
                Ok(claim) => {
                    let verification =
                        tokio::task::spawn_blocking(move || claim.is_some_and(|claim| claim.holds()));
                    is_valid = verification.await.unwrap_or(false);
                    break;
                }
                Err(error) if attempt == ATTEMPTS => tracing::warn!(
                    topic = "ledger", %error, slot = %evidence.slot, validator = %evidence.validator,
                    help = "make sure that nothing else is signing with the validator's key",
                    "Failed to verify a message on chain that may be from a second signer"
                ),
                Err(_) => _ = self.quiet_moment().await,
            }
        }
        Input::SightingVerified { evidence, is_valid }
    }

    /// Returns the signature that would prove the sighting, from the first beacon node that has it.
    async fn fetch_claim(
        &self,
        sighting: &Sighting,
        key: GroupKey,
        validator: ValidatorIndex,
    ) -> Result<Option<Claim>, beacon::Error> {
        let mut outcome = Ok(None);
        for position in self.config.client.positions() {
            let client = self.config.client.at(position);
            let claim = match sighting {
                Sighting::Attestation(attestation) => {
                    self.attestation_claim(&client, attestation, key, validator).await
                }
                Sighting::Block { slot, root } => self.block_claim(&client, *slot, *root, key).await,
            };
            match claim {
                Ok(None) => {}
                Ok(claim) => return Ok(claim),
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }

    async fn block_claim(
        &self,
        client: &Client,
        slot: Slot,
        root: Root,
        key: GroupKey,
    ) -> Result<Option<Claim>, beacon::Error> {
        let (_, header) = client.signed_header(root).await?;
        if header.message.slot != slot || header.message.root() != root {
            return Ok(None);
        }

        let signing_root =
            self.signing_root(root, DomainType::BeaconProposer, self.config.spec.epoch_of(slot));
        Ok(match SignatureBytes::try_from(&header.signature[..]) {
            Ok(signature) => Some(Claim::Bls { keys: vec![key.0], signing_root, signature }),
            Err(_) => self.xmss_claim(key, signing_root, &header.signature),
        })
    }

    fn xmss_claim(&self, validator: GroupKey, signing_root: Root, signature: &[u8]) -> Option<Claim> {
        Some(Claim::Xmss {
            key: self.pq_key_of(&validator)?.public_key,
            signing_root,
            signature: signature.to_vec(),
        })
    }

    async fn attestation_claim(
        &self,
        client: &Client,
        &IncludedAttestation { included_in, data, .. }: &IncludedAttestation,
        key: GroupKey,
        validator: ValidatorIndex,
    ) -> Result<Option<Claim>, beacon::Error> {
        let Some(block) = client.contents_if_shown(included_in).await? else { return Ok(None) };
        let committees = client.committees(self.config.spec.epoch_of(data.slot), data.slot).await?;

        let aggregates = block.attestations().iter().filter(|aggregate| aggregate.data() == data);
        let with_voters =
            aggregates.filter_map(|aggregate| Some((aggregate, aggregate.voters(&committees)?)));
        let smallest = with_voters
            .filter(|(_, voters)| voters.contains(&validator))
            .min_by_key(|(_, voters)| voters.len());
        let Some((aggregate, voters)) = smallest else { return Ok(None) };

        let signing_root = self.signing_root(data.root(), DomainType::BeaconAttester, data.target.epoch);
        let signature = match aggregate.signature() {
            beacon::api::block::Signatures::Bls(signature) => *signature,
            beacon::api::block::Signatures::Xmss(all) => {
                let own = all.get(voters.iter().filter(|voter| **voter < validator).count());
                return Ok(own.and_then(|signature| self.xmss_claim(key, signing_root, signature)));
            }
        };

        let mut known: BTreeMap<ValidatorIndex, PublicKeyBytes> = client.public_keys(&voters).await?;
        known.insert(validator, key.0);
        let Some(keys) = voters.iter().map(|voter| known.get(voter).copied()).collect() else {
            return Ok(None);
        };

        Ok(Some(Claim::Bls { keys, signing_root, signature }))
    }

    fn signing_root(&self, root: Root, domain: DomainType, epoch: Epoch) -> Root {
        signing_root(root, self.config.spec.domain(domain, epoch))
    }
}
