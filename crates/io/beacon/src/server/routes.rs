//! The routing table of the API that this node serves to validator clients. Also has the handlers for routes that this node refuses or
//! ignores.
//!
//! Requests for any other path go to the proxy. The proxy forwards them to a beacon node, except for POST requests that are not on its
//! allowlist.

use std::sync::Arc;

use axum::Router;
use axum::handler::Handler;
use axum::http::uri::Uri;
use axum::middleware::{from_fn_with_state, map_request_with_state};
use axum::routing::{MethodRouter, get, post};

use super::observe::{Observed, observe};
use super::{
    ApiError, App, Backend, admission, aggregators, attestations, blocks, client_settings, duties, events,
    exits, liveness, node, payloads, proxy, sync, validators,
};

/// Builds the router with all routes. A request with an unknown path, or with an unhandled method for a known path, goes to `proxy::proxy`,
/// the handler that forwards requests to a beacon node.
pub(crate) fn router<B: Backend>(app: Arc<App<B>>) -> Router {
    let table = Table { router: Router::new(), app: app.clone() };
    let table = duty_routes(table);
    let table = payload_routes(table);
    let table = aggregation_routes(table);
    let table = sync_committee_routes(table);
    let table = validator_routes(table);
    let table = node_routes(table);
    let table = old_routes(table);
    let table = newer_routes(table);
    let through = Observed { name: "proxy", app: app.clone() };
    let through = from_fn_with_state(through, observe::<B>);
    let fallback = proxy::proxy::<B>.layer(through);
    let router = table.router.method_not_allowed_fallback(fallback.clone()).fallback(fallback);
    router.layer(map_request_with_state(app.clone(), admission::admit::<B>)).with_state(app)
}

fn duty_routes<B: Backend>(table: Table<B>) -> Table<B> {
    table
        .post("attester_duties", "/eth/v1/validator/duties/attester/{epoch}", duties::attester::<B>)
        .get("proposer_duties", "/eth/v1/validator/duties/proposer/{epoch}", duties::proposer::<B>)
        .get("proposer_duties", "/eth/v2/validator/duties/proposer/{epoch}", duties::proposer_v2::<B>)
        .post("sync_committee_duties", "/eth/v1/validator/duties/sync/{epoch}", duties::sync::<B>)
        .get("attestation_data", "/eth/v1/validator/attestation_data", attestations::data::<B>)
        .post("submit_attestations", "/eth/v2/beacon/pool/attestations", attestations::submit::<B>)
        .get("propose_block_v3", "/eth/v3/validator/blocks/{slot}", blocks::produce::<B>)
        .post("submit_proposal_v1", "/eth/v1/beacon/blocks", blocks::submit::<B>)
        .post("submit_proposal_v2", "/eth/v2/beacon/blocks", blocks::submit::<B>)
        .post("submit_blinded_block_v1", "/eth/v1/beacon/blinded_blocks", blocks::submit_blinded::<B>)
        .post("submit_blinded_block_v2", "/eth/v2/beacon/blinded_blocks", blocks::submit_blinded::<B>)
}

/// Adds the routes that Gloas introduces.
fn payload_routes<B: Backend>(table: Table<B>) -> Table<B> {
    let block = "/eth/v4/validator/blocks/{slot}";
    let envelope = "/eth/v1/validator/execution_payload_envelopes/{slot}/{block}";
    let data = "/eth/v1/validator/payload_attestation_data";
    let votes = "/eth/v1/beacon/pool/payload_attestations";
    let preferences = "/eth/v1/validator/proposer_preferences";
    let to_builders = "/eth/v1/validator/builder_preferences";
    table
        .get("propose_block_v4", block, blocks::produce_v4::<B>)
        .post("propose_block_v4", block, blocks::produce_v4::<B>)
        .get("payload", envelope, payloads::envelope::<B>)
        .post("submit_payload", "/eth/v1/beacon/execution_payload_envelopes", payloads::submit::<B>)
        .post("ptc_duties", "/eth/v1/validator/duties/ptc/{epoch}", duties::payload_committee::<B>)
        .get("payload_attestation_data", data, payloads::attestation_data::<B>)
        .get("payload_attestation_data", &format!("{data}/{{slot}}"), payloads::attestation_data_by_path::<B>)
        .post("submit_payload_attestations", votes, payloads::submit_attestations::<B>)
        .post("submit_proposer_preferences", preferences, payloads::submit_proposer_preferences::<B>)
        .post("submit_builder_preferences", to_builders, payloads::submit_builder_preferences::<B>)
}

fn aggregation_routes<B: Backend>(table: Table<B>) -> Table<B> {
    let selections = "/eth/v1/validator/beacon_committee_selections";
    let subscriptions = "/eth/v1/validator/beacon_committee_subscriptions";
    table
        .post("beacon_committee_selections", selections, aggregators::beacon_committee_selections::<B>)
        .post("is_aggregator", "/eth/v1/validator/is_aggregator", aggregators::is_aggregator::<B>)
        .post(
            "beacon_committee_subscriptions",
            subscriptions,
            aggregators::beacon_committee_subscriptions::<B>,
        )
        .get("aggregate_attestation", "/eth/v2/validator/aggregate_attestation", attestations::aggregate::<B>)
        .post(
            "submit_aggregate_and_proofs",
            "/eth/v2/validator/aggregate_and_proofs",
            attestations::submit_aggregates::<B>,
        )
}

fn sync_committee_routes<B: Backend>(table: Table<B>) -> Table<B> {
    let selections = "/eth/v1/validator/sync_committee_selections";
    let subscriptions = "/eth/v1/validator/sync_committee_subscriptions";
    let contribution = "/eth/v1/validator/sync_committee_contribution";
    let submit = "/eth/v1/validator/contribution_and_proofs";
    table
        .post("sync_committee_selections", selections, aggregators::sync_committee_selections::<B>)
        .post("sync_committee_subscriptions", subscriptions, aggregators::sync_committee_subscriptions::<B>)
        .post(
            "submit_sync_committee_messages",
            "/eth/v1/beacon/pool/sync_committees",
            sync::submit_messages::<B>,
        )
        .get("sync_committee_contribution", contribution, sync::contribution::<B>)
        .post("submit_contribution_and_proofs", submit, sync::submit_contributions::<B>)
}

fn validator_routes<B: Backend>(table: Table<B>) -> Table<B> {
    let register = "/eth/v1/validator/register_validator";
    let prepare = "/eth/v1/validator/prepare_beacon_proposer";
    table
        .get("get_validators", "/eth/v1/beacon/states/{state}/validators", validators::by_query::<B>)
        .post("get_validators", "/eth/v1/beacon/states/{state}/validators", validators::by_body::<B>)
        .get("get_validator", "/eth/v1/beacon/states/{state}/validators/{id}", validators::one::<B>)
        .post("liveness", "/eth/v1/validator/liveness/{epoch}", liveness::liveness::<B>)
        .post("submit_validator_registration", register, client_settings::register::<B>)
        .post("submit_proposal_preparations", prepare, client_settings::prepare::<B>)
        .post("submit_voluntary_exit", "/eth/v1/beacon/pool/voluntary_exits", exits::submit::<B>)
}

fn node_routes<B: Backend>(table: Table<B>) -> Table<B> {
    table
        .get("node_version", "/eth/v1/node/version", node::version::<B>)
        .get("node_syncing", "/eth/v1/node/syncing", node::syncing::<B>)
        .get("spec", "/eth/v1/config/spec", node::spec::<B>)
        .get("genesis", "/eth/v1/beacon/genesis", node::genesis::<B>)
        .get("beacon_block_root", "/eth/v1/beacon/blocks/head/root", node::head_root::<B>)
        .get("events", "/eth/v1/events", events::events::<B>)
}

/// Adds routes that reject outdated Beacon API versions. These requests must not be forwarded. A validator client would otherwise get data,
/// such as a block, straight from the beacon node, and sign it although the cluster has not agreed on it.
fn old_routes<B: Backend>(table: Table<B>) -> Table<B> {
    table
        .post("submit_attestations_v1", "/eth/v1/beacon/pool/attestations", old_version)
        .get("propose_block_v2", "/eth/v2/validator/blocks/{slot}", old_version)
        .get("propose_blinded_block", "/eth/v1/validator/blinded_blocks/{slot}", old_version)
        .get("aggregate_attestation_v1", "/eth/v1/validator/aggregate_attestation", old_version)
        .post("submit_aggregate_and_proofs_v1", "/eth/v1/validator/aggregate_and_proofs", old_version)
        .get("teku_proposer_config", "/teku_proposer_config", no_proposer_config)
        .get("proposer_config", "/proposer_config", no_proposer_config)
}

/// Adds catch-all routes that reject any duty request or submission that this node has no handler for, such as a new API version for a
/// future fork. Forwarding such a request to the beacon node would bypass the cluster.
fn newer_routes<B: Backend>(mut table: Table<B>) -> Table<B> {
    for path in ["/eth/{version}/validator/{*rest}", "/eth/v4/{*rest}"] {
        let unsupported = get(later_fork).post(later_fork);
        table = table.route("unsupported_duty", path, unsupported);
    }
    for submitted in [
        "blocks",
        "blinded_blocks",
        "execution_payload_envelope",
        "execution_payload_envelopes",
        "pool/attestations",
        "pool/payload_attestations",
        "pool/sync_committees",
        "pool/voluntary_exits",
    ] {
        let path = format!("/eth/{{version}}/beacon/{submitted}");
        table = table.post("unsupported_duty", &path, later_fork);
    }
    table
}

struct Table<B> {
    router: Router<Arc<App<B>>>,
    app: Arc<App<B>>,
}

impl<B: Backend> Table<B> {
    fn get<H, T>(self, name: &'static str, path: &str, handler: H) -> Self
    where
        H: Handler<T, Arc<App<B>>>,
        T: 'static,
    {
        self.route(name, path, get(handler))
    }

    fn post<H, T>(self, name: &'static str, path: &str, handler: H) -> Self
    where
        H: Handler<T, Arc<App<B>>>,
        T: 'static,
    {
        self.route(name, path, post(handler))
    }

    fn route(mut self, name: &'static str, path: &str, methods: MethodRouter<Arc<App<B>>>) -> Self {
        let observed = Observed { name, app: self.app.clone() };
        let methods = methods.route_layer(from_fn_with_state(observed, observe::<B>));
        self.router = self.router.route(path, methods);
        self
    }
}

/// Rejects a request for an outdated version of an endpoint.
async fn old_version(uri: Uri) -> ApiError {
    let message = "is not supported; use the newest version of the endpoint by enabling the validator client's distributed mode";
    ApiError::not_found(format!("{:.128} {message}", uri.path()))
}

/// Responds with 404 to a duty request that this release does not support, such as one for a future fork's duty or to an unknown version of
/// an endpoint. Forwarding the request to a beacon node would bypass the cluster.
async fn later_fork(uri: Uri) -> ApiError {
    let message = "is for a duty that this release does not support, and forwarding it would bypass the cluster; if \
                   the chain forks soon, install a newer release";
    ApiError::not_found(format!("{:.128} {message}", uri.path()))
}

/// Rejects a request for the proposer config, from which some validator clients fetch fee recipients. The cluster lock sets those instead.
async fn no_proposer_config() -> ApiError {
    ApiError::not_found("the cluster lock sets the fee recipients; remove the proposer config URL")
}
