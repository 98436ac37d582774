//! Remembers which routes of Gloas an endpoint has turned out to lack.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use reqwest::{Method, StatusCode};

use super::call::Call;

pub(super) const PREFERENCES: &str = "/eth/v1/validator/proposer_preferences";
/// A slot follows this path.
pub(super) const BLOCKS: &str = "/eth/v4/validator/blocks/";

/// How the paths begin to which a node has to post under Gloas.
const ROUTES: [&str; 4] = [
    PREFERENCES,
    BLOCKS,
    "/eth/v1/beacon/execution_payload_envelopes",
    "/eth/v1/beacon/pool/payload_attestations",
];

/// The routes that an endpoint did not know at their latest requests.
#[derive(Default)]
pub(super) struct MissingRoutes(Mutex<BTreeSet<&'static str>>);

impl MissingRoutes {
    /// Takes the status with which the endpoint has answered any request.
    pub(super) fn note(&self, call: &Call, status: StatusCode) {
        if call.method != Method::POST {
            return;
        }
        let Some(route) = ROUTES.into_iter().find(|route| call.path.starts_with(route)) else { return };
        if lacks_route(status.as_u16()) {
            self.0.lock().insert(route);
        } else if status.is_success() || refuses_content(status.as_u16()) {
            // A refusal proves no route. But the evidence that the route is missing is gone.
            self.0.lock().remove(route);
        }
    }

    pub(super) fn all(&self) -> BTreeSet<&'static str> {
        self.0.lock().clone()
    }
}

/// Whether the status shows that a server lacks the request's route.
pub(super) fn lacks_route(status: u16) -> bool {
    matches!(status, 404 | 405 | 501)
}

/// Whether the status finds fault with the request. Lighthouse answers so also for a route that it lacks.
pub(super) fn refuses_content(status: u16) -> bool {
    matches!(status, 400 | 415 | 422)
}
