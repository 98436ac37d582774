//! Handles a validator client's fee recipients and registrations. Both are always accepted, and serve only as evidence of the client's
//! settings.
//!
//! They are not forwarded: the cluster sets the fee recipients, and registrations signed with a share cannot be combined, because each
//! client sets its own timestamp. Instead, the node sends the cluster's fee recipients and registrations to the beacon nodes.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use cluster::ShareKey;
use eth::{SignedValidatorRegistration, ValidatorRegistration};

use super::batch::{Kind, plain_json, plain_ssz};
use super::request::{media_type, whole};
use super::{ApiError, App, Backend, ClientSettings};
use crate::api::{BLOCK_BODY_MAX, LIST_BODY_MAX, MediaType, ProposerPreparation};

const PREPARATIONS: Kind<ProposerPreparation> =
    Kind { name: "preparations", from_json: plain_json, ssz: None };

const REGISTRATIONS: Kind<SignedValidatorRegistration> =
    Kind { name: "registrations", from_json: plain_json, ssz: plain_ssz() };

/// `POST /eth/v1/validator/prepare_beacon_proposer`: records the validator client's fee recipients, which show how it is configured. They
/// are not forwarded to a beacon node, because the cluster sets the fee recipients.
pub(crate) async fn prepare<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, ApiError> {
    let preparations = read(&app, PREPARATIONS, &headers, body).await?;
    app.backend.note_client_settings(ClientSettings::Preparations(preparations));
    Ok(StatusCode::OK)
}

/// `POST /eth/v1/validator/register_validator`: records a validator client's builder registrations, only to learn its settings. They are
/// not forwarded, because the node submits the cluster's own registrations instead.
pub(crate) async fn register<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, ApiError> {
    let signed = read(&app, REGISTRATIONS, &headers, body).await?;
    let with_group_key = |signed: SignedValidatorRegistration| {
        let group = app.shares.group_of(&ShareKey(signed.message.pubkey))?;
        Some(ValidatorRegistration { pubkey: group.0, ..signed.message })
    };
    let registrations = signed.map(|signed| signed.into_iter().filter_map(with_group_key).collect());
    app.backend.note_client_settings(ClientSettings::Registrations(registrations));
    Ok(StatusCode::OK)
}

/// Reads a validator client's list of fee recipients or builder registrations from the request body. Returns `None` if the list is
/// malformed or exceeds `LIST_BODY_MAX`.
///
/// Clients send these lists for all validators at the start of an epoch, so decoding runs on a blocking thread to avoid delaying duties.
async fn read<B: Backend, T: Send + 'static>(
    app: &App<B>,
    kind: Kind<T>,
    headers: &HeaderMap,
    body: Body,
) -> Result<Option<Vec<T>>, ApiError> {
    let body = whole(body, BLOCK_BODY_MAX, app.config.body_timeout).await?;
    if body.len() > LIST_BODY_MAX {
        return Ok(None);
    }
    let encoding = media_type(headers, &[MediaType::Json, MediaType::Ssz]).unwrap_or(MediaType::Json);
    let preset = app.spec.preset;
    Ok(tokio::task::spawn_blocking(move || kind.read_all(preset, encoding, &body)).await.unwrap_or(None))
}
