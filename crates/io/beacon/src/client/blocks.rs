//! Requests unsigned blocks. `publication.rs` submits the signed ones.

use eth::{
    BUILDER_URL_MAX, BuilderConfig, Fork, Graffiti, Preset, Proposal, Root, SignatureBytes, Slot, Spec,
};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::Client;
use super::call::{ApiResponse, Call, Limits, PlainerForm, SSZ_OR_JSON, json_body};
use super::read::{self, malformed};
use crate::api::{
    BLOCK_VALUE, BUILDER_URL, CONSENSUS_VERSION, MediaType, PAYLOAD_BLINDED, PAYLOAD_INCLUDED, PAYLOAD_VALUE,
};
use crate::error::{Error, Problem};

/// For how many recently produced blocks the client remembers the builder's URL.
///
/// From Gloas on, a beacon node returns that URL with the unsigned block, and the client sends it back with the signed block. There may be
/// several blocks per slot, one from each endpoint.
const KEPT_BUILDERS: usize = 128;

/// An unsigned block from a beacon node, with the rewards that it is expected to pay.
#[derive(Clone, Debug)]
pub struct ProducedBlock {
    pub proposal: Proposal,
    /// The value of the block's execution payload, in Wei, if the beacon node reports it.
    pub payload_value_wei: Option<u128>,
    /// The proposer's consensus layer reward, in Wei, if the beacon node reports it.
    pub block_value_wei: Option<u128>,
}

/// The builder that holds a produced block's payload. Its URL is submitted with the signed block, so that the builder gets the block at
/// once and publishes the payload.
pub(crate) struct ChosenBuilder {
    pub(super) block: Root,
    pub(super) url: String,
}

/// The version of the route that produces blocks. Only that version's own flag says how to read the body, because some beacon nodes send
/// both flags, and leave the other one at its default.
#[derive(Clone, Copy)]
enum Route {
    V3,
    V4,
}

impl Route {
    fn fork(self, name: &str) -> Result<Fork, Problem> {
        match self {
            Route::V3 => read::fork(name)?.supported().map_err(read::unsupported),
            Route::V4 => read::fork(name),
        }
    }

    fn flag_header(self) -> &'static str {
        match self {
            Route::V3 => PAYLOAD_BLINDED,
            Route::V4 => PAYLOAD_INCLUDED,
        }
    }

    fn is_blinded(self, flag: bool) -> bool {
        match self {
            Route::V3 => flag,
            Route::V4 => !flag,
        }
    }
}

impl Client {
    /// Requests a block for `slot` from the first endpoint that can produce one. `randao_reveal` must be the validator's full signature,
    /// not a partial one. `builder_boost` is the percentage applied to builders' bids: 0 never accepts one, `u64::MAX` always does.
    ///
    /// # Errors
    /// No endpoint produces a block for this slot.
    pub async fn produce_block(
        &self,
        preset: Preset,
        slot: Slot,
        randao_reveal: SignatureBytes,
        graffiti: Option<Graffiti>,
        builder_boost: u64,
    ) -> Result<ProducedBlock, Error> {
        let query = query(randao_reveal, graffiti);
        let path = format!("/eth/v3/validator/blocks/{slot}?{query}&builder_boost_factor={builder_boost}");
        self.request_block(preset, slot, self.get("proposal", path, Limits::BLOCK), Route::V3).await
    }

    /// Requests a block for Gloas or later, including the payload if the beacon node builds it locally. `builders` says which builder bids
    /// the beacon node may accept. The other arguments are as for [`Client::produce_block`].
    ///
    /// Newer beacon nodes accept a POST with `builders` as its body. Older ones accept only a GET, and cannot query builders. A rejected
    /// POST is retried as a GET only if `builders` lists no builders. Otherwise the error is returned, and the caller decides whether to
    /// request a block without builders.
    ///
    /// # Errors
    /// No endpoint produces a block for this slot.
    pub async fn produce_block_v4(
        &self,
        spec: &Spec,
        slot: Slot,
        randao_reveal: impl std::fmt::Display,
        graffiti: Option<Graffiti>,
        builders: &BuilderConfig,
    ) -> Result<ProducedBlock, Error> {
        let query = query(randao_reveal, graffiti);
        let path = format!("/eth/v4/validator/blocks/{slot}?{query}&include_payload=true");
        let post =
            Call::post_json(&self.inner.config, "proposal", path.clone(), json_body(builders), Limits::BLOCK);
        match self.request_block(spec.preset, slot, post.with_fork(spec.fork_at_slot(slot)), Route::V4).await
        {
            Err(error) if error.has_rejection() && builders.builders.is_empty() => {
                let path = format!("{path}&builder_boost_factor={}", builders.builder_boost_factor);
                let get = self.get("proposal", path, Limits::BLOCK);
                self.request_block(spec.preset, slot, get, Route::V4)
                    .await
                    .map_err(|second| second.after(error))
            }
            produced => produced,
        }
    }

    async fn request_block(
        &self,
        preset: Preset,
        slot: Slot,
        call: Call,
        route: Route,
    ) -> Result<ProducedBlock, Error> {
        let config = &self.inner.config;
        let call = Call {
            accept: SSZ_OR_JSON,
            plainer_form: Some(PlainerForm::JsonResponse),
            // Blobs hardly shrink, so compressing their megabytes would only delay the proposal.
            headers: vec![("accept-encoding", "identity".to_owned())],
            priority: retry::Priority::Block,
            timeout: config.block_timeout,
            // Two beacon nodes should not build in parallel unless the first one seems dead.
            hedge_delay: Some(config.timeout.min(config.block_timeout / 2)),
            ..call
        };
        let read = |response: &ApiResponse| {
            let produced = match read::media_type(response) {
                Some(MediaType::Ssz) => from_ssz(preset, response, route),
                _ => from_json(preset, response, route),
            }?;
            match produced.proposal.slot() {
                found if found == slot => Ok((produced, builder_url(response))),
                found => {
                    Err(Problem::Malformed(format!("requested a block for slot {slot}, got slot {found}")))
                }
            }
        };
        let (produced, url) = self.first_response(call, read).await?;
        if let Some(chosen) = url.map(|url| ChosenBuilder { block: produced.proposal.block_root(), url }) {
            let mut builders = self.inner.builders.lock();
            builders.push_front(chosen);
            builders.truncate(KEPT_BUILDERS);
        }
        Ok(produced)
    }
}

fn query(randao_reveal: impl std::fmt::Display, graffiti: Option<Graffiti>) -> String {
    let graffiti = graffiti.map(|graffiti| format!("&graffiti={graffiti}")).unwrap_or_default();
    format!("randao_reveal={randao_reveal}{graffiti}")
}

fn builder_url(response: &ApiResponse) -> Option<String> {
    let url = read::header(response, BUILDER_URL)?;
    if url.len() <= BUILDER_URL_MAX { Some(url.to_owned()) } else { None }
}

fn from_ssz(preset: Preset, response: &ApiResponse, route: Route) -> Result<ProducedBlock, Problem> {
    let header = |name| {
        let missing = || Problem::Malformed(format!("an SSZ block without header {name}"));
        read::header(response, name).ok_or_else(missing)
    };
    let fork = route.fork(header(CONSENSUS_VERSION)?)?;
    let blinded =
        route.is_blinded(header(route.flag_header())?.to_ascii_lowercase().parse().map_err(malformed)?);

    Ok(ProducedBlock {
        proposal: Proposal::from_shared_ssz(preset, fork, blinded, response.body.clone())
            .map_err(malformed)?,
        payload_value_wei: read::header(response, PAYLOAD_VALUE).and_then(|value| value.parse().ok()),
        block_value_wei: read::header(response, BLOCK_VALUE).and_then(|value| value.parse().ok()),
    })
}

fn from_json(preset: Preset, response: &ApiResponse, route: Route) -> Result<ProducedBlock, Problem> {
    #[derive(Deserialize)]
    struct Entry<'a> {
        version: String,
        #[serde(borrow)]
        execution_payload_blinded: Option<&'a RawValue>,
        #[serde(borrow)]
        execution_payload_included: Option<&'a RawValue>,
        execution_payload_value: Option<String>,
        consensus_block_value: Option<String>,
        #[serde(borrow)]
        data: &'a RawValue,
    }
    let entry: Entry<'_> = serde_json::from_slice(&response.body).map_err(malformed)?;
    let fork = route.fork(&entry.version)?;

    let (name, flag) = match route {
        Route::V3 => ("execution_payload_blinded", entry.execution_payload_blinded),
        Route::V4 => ("execution_payload_included", entry.execution_payload_included),
    };
    let flag = flag.ok_or_else(|| Problem::Malformed(format!("missing field `{name}`")))?;
    let blinded = route.is_blinded(serde_json::from_str(flag.get()).map_err(malformed)?);

    let data = entry.data.get().as_bytes();
    Ok(ProducedBlock {
        proposal: Proposal::from_json(preset, fork, blinded, data).map_err(malformed)?,
        payload_value_wei: entry.execution_payload_value.and_then(|value| value.parse().ok()),
        block_value_wei: entry.consensus_block_value.and_then(|value| value.parse().ok()),
    })
}
