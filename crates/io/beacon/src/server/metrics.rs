//! Metrics for the validator API, under the names that operators' existing dashboards use.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use super::cached::CacheUsage;
use crate::client::latency_buckets;
use crate::labels::BoundedLabels;

/// The maximum number of distinct user agents in metric labels.
const USER_AGENTS_MAX: usize = 16;
/// The maximum number of distinct proxied paths in metric labels.
const PATHS_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Endpoint {
    endpoint: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Content {
    endpoint: &'static str,
    content_type: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Failed {
    endpoint: &'static str,
    status_code: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct UserAgent {
    user_agent: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ProxiedPath {
    path: String,
}

pub(crate) struct ServerMetrics {
    requests: Family<Content, Counter<u64, AtomicU64>>,
    latency: Family<Endpoint, Histogram, fn() -> Histogram>,
    errors: Family<Failed, Counter<u64, AtomicU64>>,
    user_agent: Family<UserAgent, Gauge>,
    proxied: Family<ProxiedPath, Histogram, fn() -> Histogram>,
    cache_hits: Family<Endpoint, Counter>,
    cache_misses: Family<Endpoint, Counter>,
    user_agents: BoundedLabels,
    paths: BoundedLabels,
}

impl ServerMetrics {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let metrics = ServerMetrics {
            requests: Family::default(),
            latency: Family::new_with_constructor(latency_buckets),
            errors: Family::default(),
            user_agent: Family::default(),
            proxied: Family::new_with_constructor(latency_buckets),
            cache_hits: Family::default(),
            cache_misses: Family::default(),
            user_agents: BoundedLabels::new(USER_AGENTS_MAX),
            paths: BoundedLabels::new(PATHS_MAX),
        };
        let help = "Validator client requests, by endpoint and body encoding";
        registry.register("core_validatorapi_request", help, metrics.requests.clone());
        let help = "Validator client request latency in seconds, by endpoint";
        registry.register("core_validatorapi_request_latency_seconds", help, metrics.latency.clone());
        let help = "Validator client requests that returned an error, by endpoint and status";
        registry.register("core_validatorapi_request_error", help, metrics.errors.clone());
        let help = "Constant 1 for each validator client user agent seen";
        registry.register("core_validatorapi_vc_user_agent", help, metrics.user_agent.clone());
        let help = "Time to response headers for proxied requests in seconds, by path";
        registry.register("core_validatorapi_proxy_request_latency_seconds", help, metrics.proxied.clone());
        let help = "Validator client requests served from the beacon node response cache";
        registry.register("app_cache_hits", help, metrics.cache_hits.clone());
        let help = "Validator client requests that missed the cache and went to the beacon node";
        registry.register("app_cache_misses", help, metrics.cache_misses.clone());
        metrics
    }

    pub(crate) fn cache(&self, endpoint: &'static str) -> CacheUsage {
        let count = |family: &Family<Endpoint, Counter>| family.get_or_create_owned(&Endpoint { endpoint });
        CacheUsage { hits: count(&self.cache_hits), misses: count(&self.cache_misses) }
    }

    pub(crate) fn request(&self, endpoint: &'static str, content_type: &'static str) {
        self.requests.get_or_create(&Content { endpoint, content_type }).inc();
    }

    pub(crate) fn observe_response(&self, endpoint: &'static str, took: Duration, status_code: u16) {
        self.latency.get_or_create(&Endpoint { endpoint }).observe(took.as_secs_f64());
        if status_code >= 400 {
            self.errors.get_or_create(&Failed { endpoint, status_code }).inc();
        }
    }

    pub(crate) fn user_agent(&self, name: &str) {
        let user_agent = self.user_agents.admit(&error_help::printable(name, 64));
        self.user_agent.get_or_create(&UserAgent { user_agent }).set(1);
    }

    pub(crate) fn proxied(&self, path: &str, took: Duration) {
        let path = self.paths.admit(&template(path));
        self.proxied.get_or_create(&ProxiedPath { path }).observe(took.as_secs_f64());
    }
}

/// Turns a path into a metric label, by replacing numbers and hashes with `{}` and truncating it.
fn template(path: &str) -> String {
    let general = |segment: &str| {
        let is_value = segment.starts_with("0x") || segment.bytes().all(|byte| byte.is_ascii_digit());
        if is_value && !segment.is_empty() { "{}".to_owned() } else { segment.chars().take(40).collect() }
    };
    path.split('/').take(10).map(general).collect::<Vec<String>>().join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_label_holds_no_values() {
        assert_eq!(template("/eth/v1/validator/liveness/17"), "/eth/v1/validator/liveness/{}");
        assert_eq!(template("/eth/v1/beacon/blocks/0xab/root"), "/eth/v1/beacon/blocks/{}/root");
    }
}
