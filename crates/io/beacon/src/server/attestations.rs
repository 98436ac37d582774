//! Handlers that serve attestation data and aggregates, and accept signed attestations and signed aggregates.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::uri::Uri;
use axum::response::Response;
use eth::{Attestation, CommitteeIndex, Container, Fork, SignedAggregateAndProof, SingleAttestation, Slot};

use super::batch::{Kind, Ssz, plain_json, plain_ssz};
use super::request::{Query, accepted, fork};
use super::{ApiError, App, Backend, encoding};

const ATTESTATIONS: Kind<SingleAttestation> =
    Kind { name: "attestations", from_json: plain_json, ssz: plain_ssz() };

/// `GET /eth/v1/validator/attestation_data?slot&committee_index`. Since Electra the data has no committee, so the
/// parameter is optional.
pub(crate) async fn data<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, ApiError> {
    let encoding = accepted(&headers)?;
    let query = Query::of(&uri);
    let committee = query.optional("committee_index")?.unwrap_or(CommitteeIndex(0));
    let data = app.backend.attestation_data(query.required("slot")?, committee).await?;
    Ok(encoding::plain(encoding, data, Container::to_ssz))
}

/// `POST /eth/v2/beacon/pool/attestations`
pub(crate) async fn submit<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    fork(&headers)?;
    let batch = app.batch(&ATTESTATIONS, &headers, body).await?;
    Ok(batch.submit(|items| app.backend.submit_attestations(items)).await)
}

const AGGREGATES: Kind<SignedAggregateAndProof> = Kind {
    name: "aggregates",
    from_json: SignedAggregateAndProof::from_json,
    ssz: Some(Ssz {
        item_size: SignedAggregateAndProof::ssz_size,
        from_ssz: SignedAggregateAndProof::from_ssz,
    }),
};

/// `GET /eth/v2/validator/aggregate_attestation?slot&attestation_data_root&committee_index`: responds once the cluster has agreed on the
/// aggregate.
pub(crate) async fn aggregate<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, ApiError> {
    let encoding = accepted(&headers)?;
    let query = Query::of(&uri);
    let slot = query.required("slot")?;
    let data_root = query.required("attestation_data_root")?;
    let committee = query.required("committee_index")?;
    let fork = app.fork_of(slot)?;
    let aggregate = app.backend.aggregate(slot, data_root, committee).await?;
    Ok(encoding::versioned(encoding, fork, aggregate, Attestation::to_ssz))
}

/// `POST /eth/v2/validator/aggregate_and_proofs`
pub(crate) async fn submit_aggregates<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    fork(&headers)?;
    let batch = app.batch(&AGGREGATES, &headers, body).await?;
    Ok(batch.submit(|items| app.backend.submit_aggregates(items)).await)
}

impl<B> App<B> {
    /// Returns the fork of `slot`, for a request that involves attestations or aggregates. Their format depends on the fork. Fails with
    /// status 400 if this release of Phalanx does not support that format.
    fn fork_of(&self, slot: Slot) -> Result<Fork, ApiError> {
        let refuse = |error: &dyn std::fmt::Display| {
            ApiError::new(400, "unsupported_fork", format!("slot {slot}: {error}"))
        };
        let epoch = self.spec.epoch_of(slot);
        self.spec.check_known(epoch).map_err(|newer| refuse(newer))?;
        self.spec.fork_at(epoch).with_aggregates().map_err(|error| refuse(&error))
    }
}
