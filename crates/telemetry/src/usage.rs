//! What a process has used of the machine, also as metrics under the names that Prometheus' clients use.

use std::fmt;
use std::time::Duration;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

/// The unit of processor times in `/proc` on every architecture of Linux.
const TICK: Duration = Duration::from_millis(10);

/// What a process has used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Processor time.
    pub processor: Duration,
    /// The most resident memory, bytes.
    pub memory: u64,
}

impl Usage {
    /// The usage of a process until now. Only Linux reports it.
    pub fn of(process: u32) -> Option<Usage> {
        let read = |name: &str| std::fs::read_to_string(format!("/proc/{process}/{name}")).ok();
        Some(Usage { processor: processor(&read("stat")?)?, memory: memory(&read("status")?)? })
    }
}

/// The time in user and kernel mode. The program's name before it may contain spaces and parentheses.
fn processor(stat: &str) -> Option<Duration> {
    let (_, after_name) = stat.rsplit_once(") ")?;
    let mut times = after_name.split(' ').skip(11).map(str::parse::<u32>);
    let ticks = times.next()?.ok()?.checked_add(times.next()?.ok()?)?;
    Some(TICK * ticks)
}

fn memory(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    let kibibytes: u64 = line.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes * 1024)
}

/// Reads the figures at each scrape. Only Linux reports them.
#[derive(Debug)]
pub(crate) struct ProcessMetrics;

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
mod tests {
    use super::*;

    #[test]
    fn the_usage_of_a_process_is_read_from_the_kernels_files() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194560 900 0 0 0 150 25 0 0 20 0 12 0 100 1 2 3";
        assert_eq!(processor(stat), Some(Duration::from_millis(1750)));
        assert_eq!(memory("Name:\tx\nVmPeak:\t 9 kB\nVmHWM:\t    2048 kB\n"), Some(2 << 20));
        assert_eq!((processor("7 (x"), memory("Name:\tx\n")), (None, None));
    }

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
