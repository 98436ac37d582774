//! Asks single endpoints for evidence of the readiness for Gloas. No duty waits for these requests, so they are not pursued, and do not
//! count for an endpoint's health. Positions are those of [`Client::endpoints`].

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

/// Longest wait for an answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Longest list of builders. It has room for about 2,000, in case a beacon node ignores the filter.
const BUILDERS_BYTES: usize = 1 << 20;

/// No beacon node has this route. It resembles the real one, so that a proxy treats both alike.
const UNKNOWN_ROUTE: &str = "/eth/v1/validator/unknown_route/proposer_preferences";

/// How an endpoint has responded to an empty list.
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
    /// The configuration that an endpoint reports, also if that differs from the chain's.
    ///
    /// # Errors
    /// The endpoint does not tell.
    pub async fn reported_spec_at(&self, position: usize) -> Result<Spec, Problem> {
        let request = self.inner.endpoints[position].reported_spec(&self.inner);
        timeout(TIMEOUT, request).await.unwrap_or(Err(Problem::TimedOut(TIMEOUT)))
    }

    /// The routes of Gloas that an endpoint did not know at their latest requests.
    pub fn missing_gloas_routes(&self, position: usize) -> BTreeSet<&'static str> {
        self.inner.endpoints[position].gloas_routes.missing()
    }

    /// Whether an endpoint has accepted real proposer preferences.
    pub fn has_accepted_preferences(&self, position: usize) -> bool {
        self.inner.endpoints[position].gloas_routes.has_accepted(PREFERENCES)
    }

    /// Brings [`Client::missing_gloas_routes`] up to date. It posts an empty list to each of them, and to the route for proposer
    /// preferences. No beacon node builds or publishes anything for an empty list. Returns whether the route for preferences is proven.
    ///
    /// # Errors
    /// The endpoint fails, or gives no usable answer.
    pub async fn test_gloas_routes(&self, position: usize) -> Result<bool, Problem> {
        for route in self.missing_gloas_routes(position).into_iter().filter(|route| *route != PREFERENCES) {
            let path = if route == BLOCKS { format!("{route}0") } else { route.to_owned() };
            self.probe(position, path).await?;
        }

        let probed = self.probe(position, PREFERENCES.to_owned()).await;
        if self.has_accepted_preferences(position) {
            return Ok(true);
        }
        match probed? {
            Probed::Accepted => Ok(true),
            Probed::NoRoute => Ok(false),
            // Prysm rejects an empty list with the status that Lighthouse gives for an unknown route. Prysm tells the two apart.
            Probed::Rejected => {
                Ok(matches!(self.probe(position, UNKNOWN_ROUTE.to_owned()).await, Ok(Probed::NoRoute)))
            }
        }
    }

    /// Posts an empty list.
    async fn probe(&self, position: usize, path: String) -> Result<Probed, Problem> {
        let call = Call::submit(&self.inner.config, PROBE, path, MediaType::Json, Bytes::from_static(b"[]"));
        let endpoint = &self.inner.endpoints[position];
        match self.exchange_within(TIMEOUT, endpoint, &call.with_fork(Fork::Gloas), &empty_or_json).await {
            Ok(()) => Ok(Probed::Accepted),
            Err(Problem::Status { code, .. }) if lacks_route(code) => Ok(Probed::NoRoute),
            Err(Problem::Status { code, .. }) if refuses_content(code) => Ok(Probed::Rejected),
            Err(problem) => Err(problem),
        }
    }

    /// Those of the keys that are builders in an endpoint's head state, and have not exited. `None` if the endpoint lacks this route,
    /// which no duty needs.
    ///
    /// # Errors
    /// The endpoint does not tell, as before Gloas.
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

    /// The addresses of the builders whose bids the endpoints have taken for the latest blocks that they built.
    pub fn chosen_builders(&self) -> BTreeSet<String> {
        self.inner.builders.lock().iter().map(|chosen| chosen.url.clone()).collect()
    }
}

/// Some proxies answer every path with status 200 and a page.
fn empty_or_json(response: &ApiResponse) -> Result<(), Problem> {
    if response.body.trim_ascii().is_empty() {
        return Ok(());
    }
    read::json::<IgnoredAny>(response).map(drop)
}
