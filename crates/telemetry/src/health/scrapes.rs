//! The last values of the metrics that health checks are about.

use std::collections::{BTreeMap, VecDeque};

/// Scrapes over which rates and averages are formed: five minutes.
const RECENT: usize = 10;
/// Scrapes over which the heads are counted: an hour.
const HOUR: usize = 120;

/// The metrics that checks use. Of histograms sum and count are read.
const USED: [&str; 12] = [
    "app_monitoring_readyz",
    "p2p_ping_success",
    "p2p_reachability_status",
    "core_scheduler_validator_status",
    "core_scheduler_submit_registration_errors",
    "app_eth2_latency_seconds",
    "app_peerinfo_clock_offset_seconds",
    "p2p_ping_latency_secs",
    "app_eth2_using_fallback",
    "core_consensus_decided_rounds",
    "app_peerinfo_builder_api_enabled",
    "core_fetcher_proposal",
];

/// The values of series at one moment.
#[derive(Default)]
pub struct Scrape {
    series: BTreeMap<String, f64>,
    heads: Heads,
}

/// Counters about heads.
#[derive(Clone, Copy, Default)]
struct Heads {
    all: f64,
    in_time: f64,
    sync_duties: f64,
    differed: f64,
}

impl Scrape {
    /// Reads the OpenMetrics text format.
    pub fn read(text: &str) -> Scrape {
        let mut scrape = Scrape::default();
        for (series, value) in text.lines().filter_map(|line| line.rsplit_once(' ')) {
            let Ok(value) = value.parse::<f64>() else { continue };
            let heads = &mut scrape.heads;
            if USED.iter().any(|used| series.starts_with(used)) && !series.contains("_bucket{") {
                scrape.series.insert(series.to_owned(), value);
            } else if series.starts_with("app_beacon_node_sse_head_delay_count") {
                heads.all += value;
            } else if series.starts_with("app_beacon_node_sse_head_delay_bucket")
                && series.contains("le=\"4.0\"")
            {
                heads.in_time += value;
            } else if series.starts_with("core_tracker_expect_duties_total")
                && series.contains("\"sync_message\"")
            {
                heads.sync_duties += value;
            } else if series.starts_with("phalanx_sync_heads_differed_total") {
                heads.differed += value;
            }
        }
        scrape
    }

    /// The series of that name, with their labels.
    pub fn of<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a str, f64)> {
        let all =
            self.series.range(name.to_owned()..).take_while(move |(series, _)| series.starts_with(name));
        all.filter_map(move |(series, value)| {
            let labels = &series[name.len()..];
            (labels.is_empty() || labels.starts_with('{')).then_some((labels, *value))
        })
    }
}

/// The scrapes of the last minutes, and the heads of the last hour.
#[derive(Default)]
pub(super) struct Scrapes {
    recent: VecDeque<Scrape>,
    heads: VecDeque<Heads>,
}

impl Scrapes {
    pub(super) fn add(&mut self, scrape: Scrape) {
        self.heads.push_back(scrape.heads);
        self.recent.push_back(scrape);
        if self.recent.len() > RECENT {
            self.recent.pop_front();
        }
        if self.heads.len() > HOUR {
            self.heads.pop_front();
        }
    }

    /// The latest values of the series that have this among their labels.
    pub(super) fn latest<'a>(&'a self, name: &'a str, label: &'a str) -> impl Iterator<Item = f64> + 'a {
        let series = self.recent.back().into_iter().flat_map(move |scrape| scrape.of(name));
        series.filter(move |(labels, _)| labels.contains(label)).map(|(_, value)| value)
    }

    /// By how much counters have grown in the last minutes.
    pub(super) fn increase(&self, name: &str, label: &str) -> f64 {
        let sum = |scrape: &Scrape| {
            scrape.of(name).filter(|(labels, _)| labels.contains(label)).map(|(_, value)| value).sum::<f64>()
        };
        self.recent.back().map_or(0.0, sum) - self.recent.front().map_or(0.0, sum)
    }

    /// The highest average of a histogram's series in the last minutes.
    pub(super) fn slowest(&self, histogram: &str, is_meant: impl Fn(&str) -> bool) -> f64 {
        let (Some(first), Some(last)) = (self.recent.front(), self.recent.back()) else { return 0.0 };
        let (sum, count) = (format!("{histogram}_sum"), format!("{histogram}_count"));
        let grown = |name: &str, labels: &str| {
            let value =
                |scrape: &Scrape| scrape.series.get(&format!("{name}{labels}")).copied().unwrap_or(0.0);
            value(last) - value(first)
        };
        let averages = last.of(&count).filter(|(labels, _)| is_meant(labels)).filter_map(|(labels, _)| {
            let count = grown(&count, labels);
            (count > 0.0).then(|| grown(&sum, labels) / count)
        });
        averages.fold(0.0, f64::max)
    }

    /// The share of heads in the last hour that came later than four seconds.
    pub(super) fn late_heads(&self) -> f64 {
        self.of_hour(|heads| (heads.all - heads.in_time, heads.all))
    }

    /// The share of the sync committee's slots in the last hour in which different heads were signed.
    pub(super) fn differing_heads(&self) -> f64 {
        self.of_hour(|heads| (heads.differed, heads.sync_duties))
    }

    fn of_hour(&self, counted: impl Fn(&Heads) -> (f64, f64)) -> f64 {
        let (Some(first), Some(last)) = (self.heads.front(), self.heads.back()) else { return 0.0 };
        let ((part, all), (part_before, all_before)) = (counted(last), counted(first));
        if all > all_before { (part - part_before) / (all - all_before) } else { 0.0 }
    }
}
