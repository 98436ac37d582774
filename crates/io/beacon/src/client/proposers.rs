//! Sends the fee recipients and builder registrations that a beacon node needs to build our blocks.
//!
//! Any beacon node may build the next block, so each has to acknowledge them.

use std::time::{Duration, Instant};

use eth::{BuilderPreferencesEntry, Fork, SignedProposerPreferences, SignedValidatorRegistration};

use super::Client;
use super::call::{Call, json_body};
use super::endpoint::Endpoint;
use super::gather::gather;
use crate::api::{MediaType, ProposerPreparation};
use crate::error::{EndpointFailure, Error, Problem};

/// Whether an endpoint's rejection of a submission counts against its health, is only logged, or is ignored.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rejection {
    /// Treat a rejected request as a sign that the beacon node is unhealthy. Used for requests that every beacon node should accept, such
    /// as setting fee recipients.
    Fault,
    /// Log a rejected request, but do not mark the beacon node as unhealthy. Used for requests that even a working beacon node may reject.
    /// For example, a beacon node without builders rejects validator registrations.
    Excused,
    /// If a beacon node rejects the request, ignore the error, because not every beacon node supports this request. Used for
    /// `prepare_beacon_proposer` from Gloas on.
    Expected,
}

/// The result of a submission at each endpoint, in the configured order, paired with the endpoint's name as it appears in logs.
pub type Acknowledgements = Vec<(String, Result<(), Problem>)>;

impl Client {
    /// Sends the fee recipients of these validators to every endpoint. If an endpoint that has not accepted them builds
    /// a block, its fees go to another address and may be lost, so repeat this until all have accepted. Repeating it
    /// does no harm.
    pub async fn prepare_beacon_proposer(&self, preparations: &[ProposerPreparation]) -> Acknowledgements {
        let path = "/eth/v1/validator/prepare_beacon_proposer";
        let config = &self.inner.config;
        let body = json_body(&preparations);
        let call = Call::submit(config, "submit_proposal_preparations", path, MediaType::Json, body);
        self.send_to_each(&call, Rejection::Fault).await
    }

    /// Sends the validators' fee recipients to the beacon nodes, and ignores the responses. From Gloas on, signed preferences
    /// ([`Client::submit_proposer_preferences`]) supersede this request. Some beacon nodes still use it for locally built payloads, and
    /// others legitimately reject it.
    pub async fn offer_preparations(&self, preparations: &[ProposerPreparation]) {
        let path = "/eth/v1/validator/prepare_beacon_proposer";
        let config = &self.inner.config;
        let body = json_body(&preparations);
        let call = Call::submit(config, "submit_proposal_preparations", path, MediaType::Json, body);
        self.send_to_each(&call, Rejection::Expected).await;
    }

    /// Sends signed preferences of proposers to every endpoint. From Gloas on these replace fee recipients
    /// ([`Client::prepare_beacon_proposer`]) and registrations. Repeat this until all endpoints have accepted them.
    pub async fn submit_proposer_preferences(
        &self,
        fork: Fork,
        preferences: &[impl serde::Serialize],
    ) -> Acknowledgements {
        let path = "/eth/v1/validator/proposer_preferences";
        let config = &self.inner.config;
        let body = json_body(&preferences);
        let call = Call::submit(config, "submit_proposer_preferences", path, MediaType::Json, body);
        self.send_to_each(&call.with_fork(fork), Rejection::Fault).await
    }

    /// Sends a proposer's preferences although its slot has begun, which some beacon nodes refuse.
    pub async fn submit_late_preferences(&self, fork: Fork, preferences: SignedProposerPreferences) {
        let path = "/eth/v1/validator/proposer_preferences";
        let body = json_body(&[preferences]);
        let call =
            Call::submit(&self.inner.config, "submit_proposer_preferences", path, MediaType::Json, body);
        self.send_to_each(&call.with_fork(fork), Rejection::Expected).await;
    }

    /// Notifies builders, through every endpoint, of the proposers that will request a payload from them. A refusal does not count against an
    /// endpoint's health, because it may be the builder's.
    pub async fn submit_builder_preferences(
        &self,
        fork: Fork,
        preferences: &[BuilderPreferencesEntry],
    ) -> Acknowledgements {
        let path = "/eth/v1/validator/builder_preferences";
        let config = &self.inner.config;
        let body = json_body(&preferences);
        let call = Call::submit(config, "submit_builder_preferences", path, MediaType::Json, body);
        let timeout = config.submit_timeout.max(config.forward_timeout);
        let call = Call { timeout, ..call.with_fork(fork) };
        self.send_to_each(&call, Rejection::Excused).await
    }

    /// Sends the validators' registrations to every endpoint, which forwards them to its builders.
    ///
    /// A rejection does not count against an endpoint's health, because a healthy endpoint without builders rejects registrations too. The
    /// timeout is at least `forward_timeout`, because an endpoint waits for its builders before it responds.
    ///
    /// # Errors
    /// Fails if no endpoint accepts the registrations.
    pub async fn register_validators(
        &self,
        registrations: &[SignedValidatorRegistration],
    ) -> Result<(), Error> {
        let request = "submit_validator_registrations";
        let path = "/eth/v1/validator/register_validator";
        let config = &self.inner.config;
        let body = json_body(&registrations);
        let call = Call::submit(config, request, path, MediaType::Json, body);
        let timeout = config.submit_timeout.max(config.forward_timeout);
        let acknowledgements = self.send_to_each(&Call { timeout, ..call }, Rejection::Excused).await;
        if acknowledgements.iter().any(|(_, result)| result.is_ok()) {
            return Ok(());
        }
        let failed = |(endpoint, result): (String, Result<(), Problem>)| {
            result.err().map(|problem| EndpointFailure { endpoint, problem })
        };
        Err(Error::Failed { request, failures: acknowledgements.into_iter().filter_map(failed).collect() })
    }

    /// Submits to all endpoints in parallel, and returns once each has responded or timed out. After one has accepted, it stops waiting for
    /// endpoints that are known to be unresponsive; their requests continue in the background.
    async fn send_to_each(&self, call: &Call, rejection: Rejection) -> Acknowledgements {
        let endpoints = self.receivers();
        let started = Instant::now();
        self.inner.metrics.request(call.name);
        let mut submissions = Vec::new();
        for endpoint in &endpoints {
            let client = self.clone();
            let endpoint = endpoint.clone();
            let call = call.clone();
            submissions.push(tokio::spawn(async move { client.send_to(&endpoint, &call, rejection).await }));
        }
        let responses = gather(submissions, |responses| {
            let is_accepted = responses.iter().any(|response| matches!(response, Some(Ok(Ok(())))));
            let is_awaited = endpoints
                .iter()
                .zip(responses)
                .any(|(endpoint, response)| response.is_none() && !endpoint.is_silent());
            if is_accepted && !is_awaited { Some(Duration::ZERO) } else { None }
        });
        let mut acknowledgements = Vec::new();
        for (response, endpoint) in responses.await.into_iter().zip(&endpoints) {
            let result = response.and_then(Result::ok).unwrap_or(Err(Problem::TimedOut(call.timeout)));
            acknowledgements.push((endpoint.name().to_owned(), result));
        }
        let is_failed =
            rejection != Rejection::Expected && acknowledgements.iter().any(|(_, result)| result.is_err());
        self.count_finished(call.name, started, is_failed);
        acknowledgements
    }

    async fn send_to(&self, endpoint: &Endpoint, call: &Call, rejection: Rejection) -> Result<(), Problem> {
        let result = match self.submit_in_parts(endpoint, call, &|_| Ok(())).await {
            Err(problem) if problem.is_duplicate() => Ok(()),
            result => result,
        };
        if rejection == Rejection::Fault {
            self.note_submission(endpoint, &result);
        }
        if rejection != Rejection::Expected {
            self.log_result(endpoint, call.name, result.as_ref().err());
        }
        result
    }
}
