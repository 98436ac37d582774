//! What the process uses of the machine, under the names that Prometheus' clients give it.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

use crate::usage::Usage;

/// Reads the figures at each scrape. Only Linux tells them.
#[derive(Debug)]
pub(super) struct ProcessMetrics;

impl Collector for ProcessMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut encode = |name, help, metric: &dyn EncodeMetric| {
            metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)
        };
        if let Some(usage) = Usage::of(std::process::id()) {
            encode(
                "process_cpu_seconds",
                "Processor time used.",
                &ConstCounter::new(usage.processor.as_secs_f64()),
            )?;
        }
        if let Ok(open) = std::fs::read_dir("/proc/self/fd") {
            encode("process_open_fds", "Open files and sockets.", &ConstGauge::new(open.count() as i64))?;
        }
        Ok(())
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use prometheus_client::registry::Registry;

    use super::*;

    #[test]
    fn the_series_have_the_labels_by_which_dashboards_choose_a_node() {
        let mut registry = Registry::with_labels([("nickname".into(), "north".into())].into_iter());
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
