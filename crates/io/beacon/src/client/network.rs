//! Checks that an endpoint follows the cluster's chain, with the same genesis, the same constants, and the same forks so far.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use eth::{Epoch, Genesis, Slot, Spec};
use serde_json::Value;
use tokio::time::timeout;

use super::call::{ApiResponse, Call, Limits};
use super::endpoint::Endpoint;
use super::gather::gather;
use super::health::State;
use super::reporting::now_s;
use super::{Client, Inner, read};
use crate::error::{EndpointFailure, Problem};

impl Client {
    /// Sets the chain to follow. From now on, an endpoint is used only if it has the constants of `spec`, and the same forks up to the
    /// current epoch.
    pub fn follow(&self, spec: &Spec) {
        *self.inner.genesis.write() = Some(spec.genesis);
        *self.inner.followed.write() = Some(spec.clone());
        self.expect_izar(spec);
        for endpoint in &self.inner.endpoints {
            endpoint.forget_network();
        }
    }

    /// Fetches the chain configuration of each endpoint in use, and returns the results in the configured order. Spare endpoints, which are
    /// rate-limited backups, are included only while too few other endpoints are healthy. They come last.
    ///
    /// A configuration that differs from the cluster's chain is returned too, but its endpoint is not used until it matches again.
    pub async fn specs(&self) -> Vec<Result<Spec, EndpointFailure>> {
        let in_use = (0..self.inner.endpoints.len()).filter(|position| !self.is_idle(*position)).count();
        self.specs_of(&self.inner.endpoints[..in_use], |_| false).await
    }

    /// Fetches the chain configuration of every beacon node, including idle spares, and returns the results in the configured order.
    ///
    /// `is_enough` is called with the configurations received so far. Once it returns true, the remaining beacon nodes get only a short
    /// time to respond, and otherwise count as timed out.
    pub async fn specs_until(
        &self,
        is_enough: impl Fn(&[Option<&Spec>]) -> bool,
    ) -> Vec<Result<Spec, EndpointFailure>> {
        let is_enough = |responses: &[Option<Result<Spec, Problem>>]| {
            is_enough(&responses.iter().map(|response| response.as_ref()?.as_ref().ok()).collect::<Vec<_>>())
        };
        self.specs_of(&self.inner.endpoints, is_enough).await
    }

    async fn specs_of(
        &self,
        endpoints: &[Arc<Endpoint>],
        is_enough: impl Fn(&[Option<Result<Spec, Problem>>]) -> bool,
    ) -> Vec<Result<Spec, EndpointFailure>> {
        let timeout = self.inner.config.hedge_delay;
        let requests: Vec<_> = endpoints.iter().map(|endpoint| self.spec_of(endpoint)).collect();
        let time_left = |responses: &[Option<Result<Spec, Problem>>]| {
            if is_enough(responses) { Some(timeout) } else { None }
        };
        let responses = gather(requests, time_left).await;
        let results =
            responses.into_iter().map(|reported| reported.unwrap_or(Err(Problem::TimedOut(timeout))));
        results
            .zip(endpoints)
            .map(|(reported, endpoint)| reported.map_err(|problem| endpoint.failure(problem)))
            .collect()
    }

    async fn spec_of(&self, endpoint: &Endpoint) -> Result<Spec, Problem> {
        let inner = &self.inner;
        let limit = self.time_for_verification();
        let reported =
            timeout(limit, endpoint.reported_spec(inner)).await.unwrap_or(Err(Problem::TimedOut(limit)));
        match reported.as_ref().map_err(Problem::clone).and_then(|spec| inner.admit_spec(spec)) {
            Ok(()) if inner.knows_chain() => endpoint.verified.store(true, Ordering::Release),
            Err(problem) if problem.is_other_chain() || matches!(problem, Problem::Malformed(_)) => {
                endpoint.forget_network();
                self.update_health::<()>(endpoint, &Err(problem));
            }
            _ => {}
        }
        reported
    }

    /// Fails if the endpoint has turned out to follow a different chain. An open event stream must call this, because its endpoint may have
    /// changed chains since the stream was opened.
    pub(super) async fn require_same_chain(&self, endpoint: &Endpoint) -> Result<(), Problem> {
        if endpoint.state() != State::WrongNetwork {
            return Ok(());
        }
        let limit = self.time_for_verification();
        timeout(limit, endpoint.verify(&self.inner)).await.unwrap_or(Err(Problem::TimedOut(limit)))
    }

    /// Returns the timeout for verifying an endpoint, which takes two requests: its genesis and its configuration.
    fn time_for_verification(&self) -> Duration {
        self.time_limit(&spec_call(&self.inner)).saturating_mul(2)
    }
}

impl Endpoint {
    /// Checks that the beacon node is on the cluster's chain. A successful check is cached until `forget_network` is called, for example
    /// because the beacon node has become unreachable.
    pub(crate) async fn verify(&self, inner: &Inner) -> Result<(), Problem> {
        self.notice_new_address();
        if self.verified.load(Ordering::Acquire) {
            return Ok(());
        }
        let genesis = self.genesis(inner).await?;
        if inner.knows_chain() {
            inner.admit_spec(&self.spec(inner, genesis).await?)?;
        } else {
            inner.admit_genesis(genesis)?;
        }
        self.verified.store(true, Ordering::Release);
        Ok(())
    }

    /// Fetches the chain configuration that the endpoint reports, even if it differs from the cluster's chain.
    pub(super) async fn reported_spec(&self, inner: &Inner) -> Result<Spec, Problem> {
        let genesis = self.genesis(inner).await?;
        self.spec(inner, genesis).await
    }

    /// Fetches the endpoint's genesis. Fails if its fork version differs from the configured one.
    async fn genesis(&self, inner: &Inner) -> Result<Genesis, Problem> {
        let call = Call::get(&inner.config, "genesis", "/eth/v1/beacon/genesis", Limits::SMALL);
        let response = self.send(&call).await.map_err(|problem| match problem {
            Problem::Status { code, message, .. } => Problem::NoGenesis { code, message },
            problem => problem,
        })?;
        let found = read::genesis(&response)?;
        match inner.config.genesis_fork_version {
            Some(expected) if expected != found.genesis_fork_version => {
                Err(Problem::WrongNetwork { expected, found: found.genesis_fork_version.to_string() })
            }
            _ => Ok(found),
        }
    }

    async fn spec(&self, inner: &Inner, genesis: Genesis) -> Result<Spec, Problem> {
        read_spec(&self.send(&spec_call(inner)).await?, genesis)
    }
}

fn spec_call(inner: &Inner) -> Call {
    Call::get(&inner.config, "spec", "/eth/v1/config/spec", Limits::SPEC)
}

impl Inner {
    fn knows_chain(&self) -> bool {
        self.config.chain.is_some() || self.followed.read().is_some()
    }

    /// Checks that the configuration that a beacon node has `reported` describes the cluster's chain. The constants and past forks must
    /// match both the configured chain and the configuration now in use, where those are known. Future forks may differ.
    pub(super) fn admit_spec(&self, reported: &Spec) -> Result<(), Problem> {
        let known = self.config.chain.as_ref().map_or(Ok(()), |known| known.admit(reported));
        let followed = self.followed.read();
        let followed = followed.as_ref().map_or(Ok(()), |spec| spec.require_same(reported, present(spec)));
        known.and(followed).map_err(|difference| Problem::OtherChain(Box::new(difference)))
    }

    /// Stores the first genesis seen, and rejects endpoints with a different one. Used while the chain's configuration is still unknown.
    fn admit_genesis(&self, found: Genesis) -> Result<(), Problem> {
        let mut known = self.genesis.write();
        let known = known.get_or_insert(found);
        let found = if known.genesis_fork_version != found.genesis_fork_version {
            found.genesis_fork_version.to_string()
        } else if known.genesis_validators_root != found.genesis_validators_root {
            format!("that version with genesis validators root {}", found.genesis_validators_root)
        } else if known.genesis_time != found.genesis_time {
            format!("that version with genesis time {}", found.genesis_time)
        } else {
            return Ok(());
        };
        Err(Problem::WrongNetwork { expected: known.genesis_fork_version, found })
    }
}

pub(super) fn read_spec(response: &ApiResponse, genesis: Genesis) -> Result<Spec, Problem> {
    let values: BTreeMap<String, Value> = read::data(response)?;
    Spec::from_api(&values, genesis).map_err(read::malformed)
}

fn present(spec: &Spec) -> Epoch {
    let since_genesis_ms = now_s().saturating_sub(spec.genesis.genesis_time).saturating_mul(1000);
    spec.epoch_of(Slot(since_genesis_ms / spec.slot_duration_ms))
}
