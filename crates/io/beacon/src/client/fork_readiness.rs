//! Probes individual beacon nodes for fork readiness. Each method selects a beacon node by `position`, an index into
//! [`Client::endpoints`].
//!
//! No duty waits for these requests. So they are cancelled at their timeout, and do not affect a beacon node's health.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use eth::{Fork, PublicKeyBytes, Spec};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::time::timeout;

use super::call::{ApiResponse, Call, json_body};
use super::gloas_routes::{BLOCKS, PREFERENCES, PROBE, lacks_route, refuses_content};
use super::observation::HEAD_STATE;
use super::{Client, read};
use crate::api::MediaType;
use crate::error::Problem;

const TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum size of a builder list response, in bytes. It leaves room for about 2,000 builders, because a beacon node may return all
/// builders instead of only the requested ones.
const BUILDERS_BYTES: usize = 1 << 20;

/// A route that no beacon node has, used to see how an endpoint responds to unknown routes. It resembles the real route, so that a proxy
/// treats both alike.
const UNKNOWN_ROUTE: &str = "/eth/v1/validator/unknown_route/proposer_preferences";

/// How a beacon node responded to a test of whether it supports a Gloas API route. The test posts an empty JSON list, which has no side
/// effects.
enum Probed {
    Accepted,
    Rejected,
    NoRoute,
}

#[derive(Deserialize)]
struct BuilderEntry {
    status: String,
    builder: RegisteredBuilder,
}

#[derive(Deserialize)]
struct RegisteredBuilder {
    pubkey: PublicKeyBytes,
}

impl Client {
    /// Fetches the chain configuration that an endpoint reports, even if it differs from the cluster's chain.
    ///
    /// # Errors
    /// The endpoint does not return a valid configuration.
    pub async fn reported_spec_at(&self, position: usize) -> Result<Spec, Problem> {
        let request = self.inner.endpoints[position].reported_spec(&self.inner);
        timeout(TIMEOUT, request).await.unwrap_or(Err(Problem::TimedOut(TIMEOUT)))
    }

    /// Returns the Gloas API routes that a beacon node was last seen to lack, because it responded with status 404, 405 or 501. `position`
    /// is the beacon node's index in `Client::endpoints`.
    pub fn missing_gloas_routes(&self, position: usize) -> BTreeSet<&'static str> {
        self.inner.endpoints[position].gloas_routes.missing()
    }

    /// Whether the endpoint has accepted real proposer preferences, as opposed to a probe's empty list.
    pub fn has_accepted_preferences(&self, position: usize) -> bool {
        self.inner.endpoints[position].gloas_routes.has_accepted(PREFERENCES)
    }

    /// Returns whether a beacon node is known to support the Gloas route for proposer preferences. `position` is the beacon node's index in
    /// the configured list.
    ///
    /// Probes the route by posting an empty list, for which no beacon node builds or publishes anything. Also probes each Gloas route that
    /// earlier requests found missing, to keep [`Client::missing_gloas_routes`] up to date. The requests name `fork` as their version.
    ///
    /// # Errors
    /// The endpoint fails, or returns an unusable response.
    pub async fn test_gloas_routes(&self, position: usize, fork: Fork) -> Result<bool, Problem> {
        for route in self.missing_gloas_routes(position).into_iter().filter(|route| *route != PREFERENCES) {
            let path = if route == BLOCKS { format!("{route}0") } else { route.to_owned() };
            self.probe(position, path, fork).await?;
        }

        let probed = self.probe(position, PREFERENCES.to_owned(), fork).await;
        if self.has_accepted_preferences(position) {
            return Ok(true);
        }
        match probed? {
            Probed::Accepted => Ok(true),
            Probed::NoRoute => Ok(false),
            // Prysm rejects an empty list with the same status that Lighthouse returns for an unknown route. But Prysm uses a different
            // status for unknown routes, so probe one.
            Probed::Rejected => {
                Ok(matches!(self.probe(position, UNKNOWN_ROUTE.to_owned(), fork).await, Ok(Probed::NoRoute)))
            }
        }
    }

    /// Tests whether the endpoint supports the API route `path`. It posts an empty list, because that has no side effects.
    async fn probe(&self, position: usize, path: String, fork: Fork) -> Result<Probed, Problem> {
        let call = Call::submit(&self.inner.config, PROBE, path, MediaType::Json, Bytes::from_static(b"[]"));
        let endpoint = &self.inner.endpoints[position];
        match self.exchange_within(TIMEOUT, endpoint, &call.with_fork(fork), &empty_or_json).await {
            Ok(()) => Ok(Probed::Accepted),
            Err(Problem::Status { code, .. }) if lacks_route(code) => Ok(Probed::NoRoute),
            Err(Problem::Status { code, .. }) if refuses_content(code) => Ok(Probed::Rejected),
            Err(problem) => Err(problem),
        }
    }

    /// Returns the subset of `keys` that are builders in an endpoint's head state and have not exited.
    ///
    /// Returns `None` if the endpoint does not have the builders route, or rejects the request's content (status 400, 415 or 422). No duty
    /// needs this route.
    ///
    /// # Errors
    /// The request fails in any other way, or the response is malformed.
    pub async fn registered_builders_at(
        &self,
        position: usize,
        keys: &BTreeSet<PublicKeyBytes>,
    ) -> Result<Option<BTreeSet<PublicKeyBytes>>, Problem> {
        let body = json_body(&json!({ "ids": keys }));
        let call = Call::post_json(
            &self.inner.config,
            "builders",
            format!("{HEAD_STATE}/builders"),
            body,
            BUILDERS_BYTES,
        );
        let endpoint = &self.inner.endpoints[position];
        let entries: Vec<BuilderEntry> =
            match self.exchange_within(TIMEOUT, endpoint, &call, &read::data).await {
                Err(Problem::Status { code, .. }) if lacks_route(code) || refuses_content(code) => {
                    return Ok(None);
                }
                response => response?,
            };
        let mut registered = BTreeSet::new();
        for entry in entries.iter().filter(|entry| keys.contains(&entry.builder.pubkey)) {
            match entry.status.as_str() {
                "pending" | "active" => _ = registered.insert(entry.builder.pubkey),
                "exited" => {}
                _ => return Err(Problem::Malformed("a builder has an unknown status".to_owned())),
            }
        }
        Ok(Some(registered))
    }

    /// Returns the URLs of the builders whose bids the endpoints chose for their most recently produced blocks.
    pub fn chosen_builders(&self) -> BTreeSet<String> {
        self.inner.builders.lock().iter().map(|chosen| chosen.url.clone()).collect()
    }
}

/// Fails unless the response body is empty or JSON. Some proxies respond to every path with status 200 and a web page.
fn empty_or_json(response: &ApiResponse) -> Result<(), Problem> {
    if response.body.trim_ascii().is_empty() {
        return Ok(());
    }
    read::json::<IgnoredAny>(response).map(drop)
}
