//! Handlers for fee recipients, builder registrations, preferences, exits and subscriptions.

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use eth::{
    Address, BuilderPreferencesEntry, Fork, SignedProposerPreferences, SignedValidatorRegistration,
    SignedVoluntaryExit, ValidatorIndex,
};
use serde::Deserialize;

use super::Api;
use super::body::{read_list, validate_each, version};
use super::reply::{ErrorReply, data, read_json};
use crate::clients::Habit;
use crate::validation;

#[derive(Deserialize)]
struct Preparation {
    validator_index: ValidatorIndex,
    fee_recipient: Address,
}

pub(super) async fn prepare(State(chain): Api, body: Bytes) -> Result<StatusCode, ErrorReply> {
    let preparations: Vec<Preparation> = read_json(&body)?;
    let now_ns = chain.now_ns();
    let mut state = chain.state();
    for preparation in preparations {
        state.prepare(now_ns, preparation.validator_index, preparation.fee_recipient);
    }
    Ok(StatusCode::OK)
}

pub(super) async fn register(
    State(chain): Api,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, ErrorReply> {
    let registrations: Vec<SignedValidatorRegistration> = read_list(&headers, &body)?;
    let has_exited =
        |one: &SignedValidatorRegistration| chain.state().has_exited(&one.message.pubkey, chain.now_ns());
    if chain.node().has(Habit::RegistersExited) && registrations.iter().any(has_exited) {
        return Err(ErrorReply::bad_request(
            "the relay refuses the list, because it does not know one of its validators",
        ));
    }
    validate_each(&chain, registrations).await
}

/// Handles `POST /eth/v1/validator/proposer_preferences`. The request must use the Gloas format, even in the epoch before the fork.
pub(super) async fn prefer(
    State(chain): Api,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, ErrorReply> {
    let fork = version(&headers)?;
    if fork < Fork::Gloas {
        return Err(ErrorReply::bad_request(format!("{fork} has no proposer preferences")));
    }
    if !fork.has_bls() {
        let split = |eth::izar::SignedProposerPreferences { message, signature }| {
            let unsigned = SignedProposerPreferences { message, signature: Default::default() };
            (message.proposal_slot, crate::state::XmssSigned { message: unsigned, signature })
        };
        return super::body::validate_xmss_list(&chain, (&headers, &body), split).await;
    }

    let preferences: Vec<SignedProposerPreferences> = read_list(&headers, &body)?;
    validate_each(&chain, preferences).await
}

/// Accepts builder preferences, which notify builders of the proposers that will request bids from them.
pub(super) async fn prefer_builders(
    State(chain): Api,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, ErrorReply> {
    version(&headers)?;
    let preferences: Vec<BuilderPreferencesEntry> = read_list(&headers, &body)?;
    let status = validate_each(&chain, preferences.iter().map(|entry| entry.auth.clone()).collect()).await?;

    let mut state = chain.state();
    let now = state.slot_at(chain.now_ns());
    state.promise_limits.note(&preferences, now);
    Ok(status)
}

/// Accepts a voluntary exit. Each request contains exactly one.
pub(super) async fn exit(State(chain): Api, body: Bytes) -> Result<StatusCode, ErrorReply> {
    let exit: SignedVoluntaryExit = read_json(&body)?;
    for result in validation::messages(&chain, vec![exit]).await {
        result?;
    }
    Ok(StatusCode::OK)
}

pub(super) async fn exits(State(chain): Api) -> Response {
    data(chain.state().pooled_exits())
}

/// Subscriptions are checked and dropped: this chain has no subnets.
pub(super) async fn subscribe_committees(body: Bytes) -> Result<StatusCode, ErrorReply> {
    read_json::<Vec<CommitteeSubscription>>(&body)?;
    Ok(StatusCode::OK)
}

/// Handles a request to subscribe to sync committee subnets. Only checks the request's format, because the mock chain has no subnets.
pub(super) async fn subscribe_sync(body: Bytes) -> Result<StatusCode, ErrorReply> {
    read_json::<Vec<SyncSubscription>>(&body)?;
    Ok(StatusCode::OK)
}

/// Rejects selection requests as not implemented, because a beacon node cannot combine partial selection proofs.
pub(super) async fn selections() -> ErrorReply {
    ErrorReply::not_implemented("selections are for distributed validators; a beacon node combines no shares")
}

/// A beacon committee subscription, parsed only to check its format.
#[derive(Deserialize)]
struct CommitteeSubscription {
    #[serde(rename = "validator_index")]
    _validator_index: ValidatorIndex,
    #[serde(rename = "committee_index")]
    _committee_index: eth::CommitteeIndex,
    #[serde(rename = "committees_at_slot", with = "eth::quoted_u64")]
    _committees_at_slot: u64,
    #[serde(rename = "slot")]
    _slot: eth::Slot,
    #[serde(rename = "is_aggregator")]
    _is_aggregator: bool,
}

/// A sync committee subscription, parsed only to check its format.
#[derive(Deserialize)]
struct SyncSubscription {
    #[serde(rename = "validator_index")]
    _validator_index: ValidatorIndex,
    #[serde(rename = "sync_committee_indices")]
    _positions: Vec<eth::SyncCommitteePosition>,
    #[serde(rename = "until_epoch")]
    _until_epoch: eth::Epoch,
}
