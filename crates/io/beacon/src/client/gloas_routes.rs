//! Tracks which Gloas API routes an endpoint has been seen to support or to be missing.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use reqwest::{Method, StatusCode};

use super::call::Call;

pub(super) const PREFERENCES: &str = "/eth/v1/validator/proposer_preferences";
/// The path prefix for producing a Gloas block. The slot number is appended to it.
pub(super) const BLOCKS: &str = "/eth/v4/validator/blocks/";

/// The path prefixes of the new Beacon API routes to which Phalanx sends POST requests from Gloas on. The client tracks whether each beacon
/// node supports them.
const ROUTES: [&str; 4] = [
    PREFERENCES,
    BLOCKS,
    "/eth/v1/beacon/execution_payload_envelopes",
    "/eth/v1/beacon/pool/payload_attestations",
];

/// The `Call::name` of probes: requests that post an empty list, only to test whether a beacon node supports a Gloas API route. The name
/// tells them apart from real submissions.
pub(super) const PROBE: &str = "gloas_routes";

/// Tracks whether an endpoint supports each Gloas route, based on its responses.
#[derive(Default)]
pub(super) struct GloasRoutes(Mutex<BTreeMap<&'static str, Evidence>>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Evidence {
    /// The latest request showed that the route does not exist.
    Missing,
    /// The beacon node has accepted a real submission, such as a block, on this API route. Accepting an empty test request does not count.
    Accepted,
}

impl GloasRoutes {
    /// Updates the record of whether the beacon node supports the Gloas route that `call` was sent to, based on the response's status.
    /// Requests other than POSTs to Gloas routes are ignored.
    pub(super) fn note(&self, call: &Call, status: StatusCode) {
        if call.method != Method::POST {
            return;
        }
        let Some(route) = ROUTES.into_iter().find(|route| call.path.starts_with(route)) else { return };

        let mut routes = self.0.lock();
        if lacks_route(status.as_u16()) {
            routes.insert(route, Evidence::Missing);
        } else if status.is_success() && call.name != PROBE {
            routes.insert(route, Evidence::Accepted);
        } else if (status.is_success() || refuses_content(status.as_u16()))
            && routes.get(route) == Some(&Evidence::Missing)
        {
            // A rejection proves no route. But the evidence that the route is missing is gone.
            routes.remove(route);
        }
    }

    pub(super) fn missing(&self) -> BTreeSet<&'static str> {
        let routes = self.0.lock();
        routes
            .iter()
            .filter(|(_, evidence)| **evidence == Evidence::Missing)
            .map(|(route, _)| *route)
            .collect()
    }

    pub(super) fn has_accepted(&self, route: &str) -> bool {
        self.0.lock().get(route) == Some(&Evidence::Accepted)
    }
}

/// Whether the HTTP status means that the server does not have the requested route.
pub(super) fn lacks_route(status: u16) -> bool {
    matches!(status, 404 | 405 | 501)
}

/// Whether the HTTP status means that the request's content was rejected (400, 415 or 422). This does not prove that the route exists,
/// because Lighthouse also returns such a status for unknown routes.
pub(super) fn refuses_content(status: u16) -> bool {
    matches!(status, 400 | 415 | 422)
}
