//! Collects consensus durations from the nodes' Prometheus metrics.

use std::collections::BTreeMap;

const METRIC: &str = "core_consensus_duration_seconds_bucket";

/// A cumulative histogram of consensus durations per duty type, summed over several nodes. Buckets are keyed by their upper bound in
/// milliseconds, and the last is unbounded.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Decisions {
    by_duty: BTreeMap<String, BTreeMap<u64, u64>>,
}

/// The key of the histogram's `+Inf` bucket.
const UNBOUNDED_MS: u64 = u64::MAX;

impl Decisions {
    pub(crate) fn duties(&self) -> impl Iterator<Item = &str> {
        self.by_duty.keys().map(String::as_str)
    }

    /// Returns a percentile of a duty type's consensus durations, as the upper bound of its bucket in milliseconds.
    pub(crate) fn percentile_ms(&self, duty: &str, percent: u64) -> Option<u64> {
        let buckets = self.by_duty.get(duty)?;
        let count = buckets.get(&UNBOUNDED_MS).copied().filter(|count| *count > 0)?;
        let rank = (count * percent).div_ceil(100).max(1);
        buckets.iter().find(|(_, below)| **below >= rank).map(|(bound, _)| *bound)
    }

    /// Parses the consensus duration histogram in one node's Prometheus `metrics`, and adds its counts to `self`.
    pub(super) fn add(&mut self, metrics: &str) {
        for (duty, bound_ms, count) in metrics.lines().filter_map(bucket) {
            *self.by_duty.entry(duty).or_default().entry(bound_ms).or_default() += count;
        }
    }
}

/// Parses one line of the histogram metric into the duty type, the upper bound in milliseconds and the count.
fn bucket(line: &str) -> Option<(String, u64, u64)> {
    let (labels, value) = line.strip_prefix(METRIC)?.strip_prefix('{')?.split_once("} ")?;
    let label = |name: &str| {
        let pairs = labels.split(',').filter_map(|pair| pair.split_once('='));
        pairs.filter(|(key, _)| *key == name).map(|(_, value)| value.trim_matches('"')).next()
    };
    let bound_ms = match label("le")? {
        "+Inf" => UNBOUNDED_MS,
        seconds => (seconds.parse::<f64>().ok()? * 1000.0).round() as u64,
    };
    Some((label("duty")?.to_owned(), bound_ms, value.split(' ').next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_of_all_nodes_add_up() {
        let metrics = "# HELP core_consensus_duration_seconds x\n\
            core_consensus_duration_seconds_sum{duty=\"attester\"} 1.5\n\
            core_consensus_duration_seconds_bucket{protocol=\"q\",duty=\"attester\",le=\"0.05\"} 8\n\
            core_consensus_duration_seconds_bucket{protocol=\"q\",duty=\"attester\",le=\"1.25\"} 9\n\
            core_consensus_duration_seconds_bucket{protocol=\"q\",duty=\"attester\",le=\"+Inf\"} 9\n\
            core_consensus_duration_seconds_bucket{duty=\"broken\n";
        let mut decisions = Decisions::default();
        decisions.add(metrics);
        decisions.add(metrics);
        assert_eq!(decisions.duties().collect::<Vec<_>>(), ["attester"]);
        assert_eq!(decisions.percentile_ms("attester", 50), Some(50));
        assert_eq!(decisions.percentile_ms("attester", 99), Some(1250));
        assert_eq!(decisions.percentile_ms("proposer", 50), None);
    }
}
