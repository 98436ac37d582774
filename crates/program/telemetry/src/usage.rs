//! The node's resource usage, as metrics under the standard names of the Prometheus client libraries.

use std::fmt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use store::usage::Usage;

/// The CPU time in milliseconds of this node's keeper, the parent process that holds the key shares. Only set if the node is sandboxed.
static KEEPER: OnceLock<AtomicU64> = OnceLock::new();

/// Records the total CPU time (`processor`) of the keeper, the parent process that holds the key shares. The sandboxed child process calls
/// this, and adds that time to its own in the CPU metric. Calling this also makes the metrics report the node as sandboxed.
pub fn note_keeper(processor: Duration) {
    KEEPER.get_or_init(AtomicU64::default).store(processor.as_millis() as u64, Ordering::Relaxed);
}

pub fn is_confined() -> bool {
    KEEPER.get().is_some()
}

/// Collects the process's resource usage at each scrape. Only available on Linux.
#[derive(Debug)]
pub(crate) struct ProcessMetrics;

impl Collector for ProcessMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut encode = |name, help, metric: &dyn EncodeMetric| {
            metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)
        };
        let keeper = KEEPER.get().map(|time| Duration::from_millis(time.load(Ordering::Relaxed)));
        let confined = "1 if the network code is sandboxed and a separate process holds the key shares.";
        encode("phalanx_confined", confined, &ConstGauge::new(i64::from(keeper.is_some())))?;
        if let Some(usage) = Usage::alone(std::process::id()) {
            encode(
                "process_cpu_seconds",
                "CPU time used.",
                &ConstCounter::new((usage.processor + keeper.unwrap_or_default()).as_secs_f64()),
            )?;
        }
        if let Ok(open) = std::fs::read_dir("/proc/self/fd") {
            encode("process_open_fds", "Open files and sockets.", &ConstGauge::new(open.count() as i64))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(target_os = "linux")]
    #[test]
    fn the_series_have_the_labels_by_which_dashboards_choose_a_node() {
        let mut registry = prometheus_client::registry::Registry::with_labels(
            [("nickname".into(), "north".into())].into_iter(),
        );
        registry.register_collector(Box::new(ProcessMetrics));
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).expect("a string takes all");
        let value = |name| {
            let series = format!("{name}{{nickname=\"north\"}} ");
            text.lines().find_map(|line| line.strip_prefix(&series)?.parse::<f64>().ok())
        };
        assert!(
            value("process_cpu_seconds_total").is_some() && value("process_open_fds") >= Some(3.0),
            "{text}"
        );
    }
}
