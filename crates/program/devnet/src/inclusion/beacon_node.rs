//! A minimal Beacon API client that fetches a real chain's duties and blocks.

use std::collections::BTreeMap;
use std::time::Duration;

use beacon::api::block::{Block, Committee};
use eth::{
    Checkpoint, Epoch, Fork, Genesis, ProposerDuty, PtcDuty, PublicKeyBytes, SignedBeaconBlockHeader, Slot,
    Spec, ValidatorIndex,
};
use mockchain::ChainStatus;
use reqwest::{RequestBuilder, StatusCode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use url::Url;

use crate::Error;

/// A client for a real chain's beacon node, used to check which duties were included.
#[derive(Debug)]
pub struct BeaconNode {
    url: Url,
    http: reqwest::Client,
    spec: Spec,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EpochDuties {
    pub epoch: u64,
    pub committees: Vec<Committee>,
    pub proposers: Vec<ProposerDuty>,
    /// The sync committee members, in position order.
    pub sync_committee: Vec<ValidatorIndex>,
    /// The payload timeliness committee duties. Empty before Gloas.
    #[serde(default)]
    pub payload_committee: Vec<PtcDuty>,
}

impl BeaconNode {
    /// Creates a client and fetches the chain's configuration. `timeout` applies to each request.
    ///
    /// # Errors
    /// The beacon node does not respond, or its configuration is incomplete.
    pub async fn connect(url: Url, timeout: Duration) -> Result<BeaconNode, Error> {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let failed = |why: String| Error::BeaconNode { url: url.clone(), why };
        let http = reqwest::Client::builder().no_proxy().timeout(timeout).build();
        let http = http.map_err(|why| failed(why.to_string()))?;
        let genesis: Genesis = data(&url, http.get(join(&url, "eth/v1/beacon/genesis"))).await?;
        let spec: BTreeMap<String, Value> = data(&url, http.get(join(&url, "eth/v1/config/spec"))).await?;
        let spec = Spec::from_api(&spec, genesis).map_err(|why| failed(why.to_string()))?;
        Ok(BeaconNode { url, http, spec })
    }

    pub fn url(&self) -> &Url {
        &self.url
    }

    pub fn spec(&self) -> &Spec {
        &self.spec
    }

    /// Fetches the duties of the current epoch or an adjacent one. Beacon nodes do not serve older epochs.
    ///
    /// # Errors
    /// The beacon node does not respond, or rejects the request.
    pub async fn duties(&self, epoch: Epoch) -> Result<EpochDuties, Error> {
        #[derive(Deserialize)]
        struct SyncCommittee {
            validators: Vec<ValidatorIndex>,
        }
        let state = "eth/v1/beacon/states/head";
        let sync: SyncCommittee = self.get(&format!("{state}/sync_committees?epoch={epoch}")).await?;
        let committees: Vec<Committee> = self.get(&format!("{state}/committees?epoch={epoch}")).await?;
        let payload_committee = match self.spec.fork_at(epoch) < Fork::Gloas {
            true => Vec::new(),
            false => {
                // Each active validator attests once an epoch.
                let all: Vec<_> = committees.iter().flat_map(|committee| &committee.validators).collect();
                let url = join(&self.url, &format!("eth/v1/validator/duties/ptc/{epoch}"));
                data(&self.url, self.http.post(url).json(&all)).await?
            }
        };
        Ok(EpochDuties {
            epoch: epoch.0,
            payload_committee,
            committees,
            proposers: self.get(&format!("eth/v1/validator/duties/proposer/{epoch}")).await?,
            sync_committee: sync.validators,
        })
    }

    /// Fetches the block at this slot, if there is one.
    ///
    /// # Errors
    /// The beacon node does not respond, or the block is missing a field.
    pub async fn block(&self, slot: Slot) -> Result<Option<Block>, Error> {
        let request = self.http.get(join(&self.url, &format!("eth/v2/beacon/blocks/{slot}")));
        optional_data(&self.url, request).await
    }

    /// Fetches the head slot and the justified and finalized epochs.
    ///
    /// # Errors
    /// The beacon node does not respond.
    pub async fn status(&self) -> Result<ChainStatus, Error> {
        #[derive(Deserialize)]
        struct Checkpoints {
            current_justified: Checkpoint,
            finalized: Checkpoint,
        }
        #[derive(Deserialize)]
        struct Header {
            header: SignedBeaconBlockHeader,
        }
        let checkpoints: Checkpoints = self.get("eth/v1/beacon/states/head/finality_checkpoints").await?;
        let head: Header = self.get("eth/v1/beacon/headers/head").await?;
        Ok(ChainStatus {
            head: head.header.message.slot,
            justified: checkpoints.current_justified.epoch,
            finalized: checkpoints.finalized.epoch,
        })
    }

    /// Looks up the validator indices for these public keys. Keys that the chain does not know are left out.
    ///
    /// # Errors
    /// The beacon node does not respond.
    pub async fn validators(
        &self,
        keys: &[PublicKeyBytes],
    ) -> Result<BTreeMap<ValidatorIndex, PublicKeyBytes>, Error> {
        #[derive(Deserialize)]
        struct Found {
            index: ValidatorIndex,
            validator: Validator,
        }
        #[derive(Deserialize)]
        struct Validator {
            pubkey: PublicKeyBytes,
        }
        let url = join(&self.url, "eth/v1/beacon/states/head/validators");
        let found: Vec<Found> = data(&self.url, self.http.post(url).json(&json!({ "ids": keys }))).await?;
        Ok(found.into_iter().map(|found| (found.index, found.validator.pubkey)).collect())
    }

    async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Error> {
        data(&self.url, self.http.get(join(&self.url, path))).await
    }
}

fn join(url: &Url, path: &str) -> Url {
    url.join(path).expect("paths of the Beacon API join")
}

async fn data<T: DeserializeOwned>(url: &Url, request: RequestBuilder) -> Result<T, Error> {
    let data = optional_data(url, request).await?;
    data.ok_or_else(|| Error::BeaconNode { url: url.clone(), why: "it returned 404 Not Found".to_owned() })
}

/// Sends a request and returns the `data` field of the response, or `None` on a 404.
async fn optional_data<T: DeserializeOwned>(url: &Url, request: RequestBuilder) -> Result<Option<T>, Error> {
    #[derive(Deserialize)]
    struct Data<T> {
        data: T,
    }
    let reply = async {
        let response = request.header("accept", "application/json").send().await?;
        if response.status() == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        response.error_for_status()?.json::<Data<T>>().await.map(|reply| Some(reply.data))
    };
    reply.await.map_err(|why: reqwest::Error| Error::BeaconNode {
        url: url.clone(),
        why: why.without_url().to_string(),
    })
}
