//! The mock chain's Beacon API server and its routes.

mod announcements;
mod blocks;
mod body;
mod config;
mod deposits;
mod duties;
mod events;
mod execution;
mod faults;
mod habits;
mod node;
mod payloads;
mod proposals;
mod relays;
mod reply;
mod rewards;
mod states;
mod sync;
mod validators;
mod votes;

use std::ops::Deref;
use std::sync::Arc;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::http::Uri;
use axum::routing::{get, post};
use axum::serve::ListenerExt;
use tokio::net::TcpListener;

use self::reply::ErrorReply;
use super::constants::BODY_BYTES;
use super::{BeaconNode, Endpoint, Shared};

/// The state behind one mock beacon node's request handlers: the chain that all nodes share, and the `Endpoint` that holds this node's
/// settings and injected faults.
#[derive(Clone)]
pub(super) struct Served {
    shared: Arc<Shared>,
    endpoint: Endpoint,
}

impl Served {
    /// Returns this mock beacon node's configuration, with the simulated faults that are active in the current slot.
    fn node(&self) -> BeaconNode {
        self.endpoint.node()
    }
}

impl Deref for Served {
    type Target = Arc<Shared>;

    fn deref(&self) -> &Arc<Shared> {
        &self.shared
    }
}

/// The axum extractor through which handlers access the chain.
pub(super) type Api = axum::extract::State<Served>;

/// Serves one beacon node's API until the chain stops.
pub(super) async fn serve(listener: TcpListener, shared: Arc<Shared>, endpoint: Endpoint) {
    let ended = shared.ended.clone();
    let router = router(Served { shared, endpoint });
    // Events follow each other closely, and each must leave at once.
    let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
    let served = axum::serve(listener, router).with_graceful_shutdown(ended.clone().cancelled_owned());
    tokio::select! {
        // The server returns no errors.
        _ = served => {}
        // Idle connections would delay a graceful end.
        () = ended.cancelled() => {}
    }
}

fn router(served: Served) -> Router {
    let own = if served.state().scenario().has_wallet() { rehearsal_routes() } else { Router::new() };
    own.merge(node_routes())
        .merge(state_routes())
        .merge(block_routes())
        .merge(duty_routes())
        .merge(announcement_routes())
        .fallback(unknown)
        .layer(axum::middleware::from_fn_with_state(served.clone(), habits::apply))
        .layer(axum::middleware::from_fn_with_state(served.clone(), faults::apply))
        .layer(DefaultBodyLimit::max(BODY_BYTES))
        .with_state(served)
}

fn node_routes() -> Router<Served> {
    Router::new()
        .route("/eth/v1/node/version", get(node::version))
        .route("/eth/v2/node/version", get(node::version_v2))
        .route("/eth/v1/node/syncing", get(node::syncing))
        .route("/eth/v1/node/health", get(node::health))
        .route("/eth/v1/node/identity", get(node::identity))
        .route("/eth/v1/node/peers", get(node::peers))
        .route("/eth/v1/node/peer_count", get(node::peer_count))
        .route("/eth/v1/config/spec", get(config::spec))
        .route("/eth/v1/config/fork_schedule", get(config::fork_schedule))
        .route("/eth/v1/config/deposit_contract", get(config::deposit_contract))
        .route("/eth/v1/beacon/genesis", get(config::genesis))
        .route("/eth/v1/events", get(events::events))
}

fn state_routes() -> Router<Served> {
    Router::new()
        .route("/eth/v1/beacon/states/{id}/root", get(states::root))
        .route("/eth/v1/beacon/states/{id}/fork", get(states::fork))
        .route("/eth/v1/beacon/states/{id}/finality_checkpoints", get(states::finality_checkpoints))
        .route("/eth/v1/beacon/states/{id}/committees", get(states::committees))
        .route("/eth/v1/beacon/states/{id}/sync_committees", get(states::sync_committees))
        .route(
            "/eth/v1/beacon/states/{id}/validators",
            get(validators::validators).post(validators::validators_by_body),
        )
        .route("/eth/v1/beacon/states/{id}/validators/{validator}", get(validators::validator))
        .route("/eth/v1/beacon/states/{id}/builders", post(states::builders))
        .route("/eth/v1/beacon/states/{id}/pending_deposits", get(deposits::pending))
        .route("/eth/v1/beacon/states/{id}/pending_partial_withdrawals", get(deposits::withdrawals))
        .route("/eth/v1/beacon/states/{id}/pending_consolidations", get(deposits::consolidations))
        .route("/eth/v1/beacon/states/{id}/validator_pq_registrations", get(deposits::pq_registrations))
        .route("/eth/v1/beacon/rewards/attestations/{epoch}", post(rewards::attestations))
        .route("/eth/v1/beacon/rewards/blocks/{id}", get(rewards::block))
        .route("/eth/v1/beacon/rewards/sync_committee/{id}", post(rewards::sync_committee))
}

fn rehearsal_routes() -> Router<Served> {
    Router::new()
        .route("/rehearsal/deposits", post(deposits::deposit))
        .route("/rehearsal/transaction", post(deposits::transaction))
        .route("/rehearsal/slashing", post(deposits::slashing))
        .route("/rehearsal/verdict", get(deposits::verdict))
        .route("/rehearsal/execution", post(execution::call))
        .route("/relays/{name}/eth/v1/builder/status", get(relays::status))
}

fn block_routes() -> Router<Served> {
    Router::new()
        .route("/eth/v1/beacon/headers", get(blocks::headers))
        .route("/eth/v1/beacon/headers/{id}", get(blocks::header))
        .route("/eth/v1/beacon/blocks/{id}/root", get(blocks::root))
        .route("/eth/v2/beacon/blocks/{id}", get(blocks::block))
        .route("/eth/v1/beacon/blinded_blocks/{id}", get(blocks::blinded_block))
        .route("/eth/v3/validator/blocks/{slot}", get(proposals::produce))
        .route(
            "/eth/v4/validator/blocks/{slot}",
            get(proposals::produce_v4).post(proposals::produce_v4_with_builders),
        )
        .route("/eth/v1/beacon/blocks", post(proposals::publish))
        .route("/eth/v2/beacon/blocks", post(proposals::publish))
        .route("/eth/v1/beacon/blinded_blocks", post(proposals::publish_blinded))
        .route("/eth/v2/beacon/blinded_blocks", post(proposals::publish_blinded))
        .route("/eth/v1/validator/execution_payload_envelopes/{slot}/{block}", get(payloads::produced))
        .route("/eth/v1/beacon/execution_payload_envelopes", post(payloads::publish))
        .route("/eth/v1/beacon/execution_payload_envelopes/{id}", get(payloads::published))
}

fn duty_routes() -> Router<Served> {
    Router::new()
        .route("/eth/v1/validator/duties/attester/{epoch}", post(duties::attester))
        .route("/eth/v1/validator/duties/proposer/{epoch}", get(duties::proposer))
        .route("/eth/v2/validator/duties/proposer/{epoch}", get(duties::proposer_v2))
        .route("/eth/v1/validator/duties/sync/{epoch}", post(duties::sync))
        .route("/eth/v1/validator/duties/ptc/{epoch}", post(duties::payload_committee))
        .route("/eth/v1/validator/liveness/{epoch}", post(duties::liveness))
        .route("/eth/v1/validator/payload_attestation_data", get(payloads::attestation_data))
        .route("/eth/v1/beacon/pool/payload_attestations", post(payloads::vote))
        .route("/eth/v1/validator/attestation_data", get(votes::attestation_data))
        .route("/eth/v2/beacon/pool/attestations", post(votes::publish))
        .route("/eth/v2/validator/aggregate_attestation", get(votes::aggregate))
        .route("/eth/v2/validator/aggregate_and_proofs", post(votes::publish_aggregates))
        .route("/eth/v1/beacon/pool/sync_committees", post(sync::publish))
        .route("/eth/v1/validator/sync_committee_contribution", get(sync::contribution))
        .route("/eth/v1/validator/contribution_and_proofs", post(sync::publish_contributions))
}

fn announcement_routes() -> Router<Served> {
    Router::new()
        .route("/eth/v1/validator/prepare_beacon_proposer", post(announcements::prepare))
        .route("/eth/v1/validator/register_validator", post(announcements::register))
        .route("/eth/v1/validator/proposer_preferences", post(announcements::prefer))
        .route("/eth/v1/validator/builder_preferences", post(announcements::prefer_builders))
        .route("/eth/v1/beacon/pool/voluntary_exits", get(announcements::exits).post(announcements::exit))
        .route("/eth/v1/validator/beacon_committee_subscriptions", post(announcements::subscribe_committees))
        .route("/eth/v1/validator/sync_committee_subscriptions", post(announcements::subscribe_sync))
        .route("/eth/v1/validator/beacon_committee_selections", post(announcements::selections))
        .route("/eth/v1/validator/sync_committee_selections", post(announcements::selections))
}

async fn unknown(uri: Uri) -> ErrorReply {
    ErrorReply::not_found(format!("this chain has no endpoint {}", uri.path()))
}
