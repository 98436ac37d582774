//! Metrics of requests to beacon nodes. They have the same names as in Charon, so that one Grafana dashboard works for both.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

/// The label set for request metrics. `endpoint` is the kind of request, such as `attestation_data`, not the beacon node.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Kind {
    endpoint: &'static str,
}

pub(crate) struct ClientMetrics {
    latency: Family<Kind, Histogram, fn() -> Histogram>,
    errors: Family<Kind, Counter<u64, AtomicU64>>,
    requests: Family<Kind, Counter<u64, AtomicU64>>,
    using_fallback: Gauge,
    /// The sum and count of `latency` for each kind of request. They are kept separately because a histogram cannot be read back.
    totals: Mutex<BTreeMap<&'static str, (f64, u64)>>,
}

impl ClientMetrics {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let metrics = ClientMetrics {
            latency: Family::new_with_constructor(latency_buckets),
            errors: Family::default(),
            requests: Family::default(),
            using_fallback: Gauge::default(),
            totals: Mutex::default(),
        };
        let ClientMetrics { latency, errors, requests, using_fallback, .. } = &metrics;
        let help = "Beacon node request latency in seconds, by request type";
        registry.register("app_eth2_latency_seconds", help, latency.clone());
        let help = "Beacon node requests that failed on every endpoint, by request type";
        registry.register("app_eth2_errors", help, errors.clone());
        registry.register("app_eth2_requests", "Beacon node requests, by request type", requests.clone());
        let help = "Whether the first configured beacon node is currently not in use";
        registry.register("app_eth2_using_fallback", help, using_fallback.clone());
        metrics
    }

    pub(crate) fn request(&self, endpoint: &'static str) {
        self.requests.get_or_create(&Kind { endpoint }).inc();
    }

    pub(crate) fn finished(&self, endpoint: &'static str, took: Duration, failed: bool) {
        self.latency.get_or_create(&Kind { endpoint }).observe(took.as_secs_f64());
        if failed {
            self.errors.get_or_create(&Kind { endpoint }).inc();
        }
        let mut totals = self.totals.lock();
        let (seconds, count) = totals.entry(endpoint).or_default();
        *seconds += took.as_secs_f64();
        *count += 1;
    }

    pub(crate) fn set_using_fallback(&self, is_first_out_of_use: bool) {
        self.using_fallback.set(is_first_out_of_use.into());
    }
}

impl super::Client {
    /// Returns the total duration in seconds and the number of finished requests, by kind of request.
    pub fn latency_totals(&self) -> BTreeMap<&'static str, (f64, u64)> {
        self.inner.metrics.totals.lock().clone()
    }

    /// Whether the client has fallen back to other beacon nodes, so that the first configured one is not in use.
    pub fn uses_fallback(&self) -> bool {
        self.inner.metrics.using_fallback.get() > 0
    }
}

/// Creates a latency histogram whose buckets range from a local response (1 ms) to the longest wait (24 s).
pub(crate) fn latency_buckets() -> Histogram {
    Histogram::new([0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 12.0, 24.0])
}
