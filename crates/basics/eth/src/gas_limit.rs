//! A network's schedule of recommended gas limits by epoch (`GAS_LIMIT_SCHEDULE`, EIP-8261).

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde_json::Value;

use crate::Epoch;

/// The accepted range for a gas limit in a beacon node's schedule, which is untrusted. No network will go back below 30 million, the gas
/// limit of 2021. The upper bound is fifty times the gas limit of 2026, and no network is near it.
pub const PLAUSIBLE_GAS_LIMITS: RangeInclusive<u64> = 30_000_000..=3_000_000_000;

/// The maximum number of entries in a gas limit schedule.
const MAX_ENTRIES: usize = 256;

/// The recommended gas limits, keyed by the epoch at which each takes effect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GasLimitSchedule(pub BTreeMap<Epoch, u64>);

impl GasLimitSchedule {
    /// Reads the schedule from a beacon node's `/eth/v1/config/spec` response. The schedule is only advisory, so one that is missing,
    /// malformed or too long is treated as empty and does not make the beacon node unusable.
    pub fn from_api(spec: &BTreeMap<String, Value>) -> GasLimitSchedule {
        let number = |value: &Value| value.as_u64().or_else(|| value.as_str()?.parse().ok());
        let entry =
            |entry: &Value| Some((Epoch(number(entry.get("EPOCH")?)?), number(entry.get("GAS_LIMIT")?)?));
        let entries = spec.get("GAS_LIMIT_SCHEDULE").and_then(Value::as_array);
        let entries = entries.filter(|entries| entries.len() <= MAX_ENTRIES);
        GasLimitSchedule(entries.and_then(|entries| entries.iter().map(entry).collect()).unwrap_or_default())
    }

    /// Returns the gas limit scheduled for `epoch`. Returns `None` before the first entry, or if the entry is outside
    /// [`PLAUSIBLE_GAS_LIMITS`].
    pub fn at(&self, epoch: Epoch) -> Option<u64> {
        let (_, limit) = self.0.range(..=epoch).next_back()?;
        PLAUSIBLE_GAS_LIMITS.contains(limit).then_some(*limit)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(schedule: Value) -> GasLimitSchedule {
        GasLimitSchedule::from_api(&[("GAS_LIMIT_SCHEDULE".to_owned(), schedule)].into())
    }

    #[test]
    fn an_entry_holds_from_its_epoch_until_the_next_in_any_order() {
        let schedule = read(json!([
            { "EPOCH": "20", "GAS_LIMIT": "200000000" },
            { "EPOCH": 10, "GAS_LIMIT": 100_000_000 },
        ]));
        let limits =
            [9, 10, 19, 20, u64::MAX].map(|epoch| schedule.at(Epoch(epoch)).map(|gas| gas / 1_000_000));
        assert_eq!(limits, [None, Some(100), Some(100), Some(200), Some(200)]);
    }

    #[test]
    fn an_absurd_or_malformed_schedule_recommends_nothing() {
        let entry = |limit: u64| json!({ "EPOCH": "0", "GAS_LIMIT": limit.to_string() });
        let absurd = [0, 29_999_999, 3_000_000_001, u64::MAX].map(|limit| json!([entry(limit)]));
        let good = entry(200_000_000);
        let malformed = [json!(null), json!("[]"), json!([good, { "EPOCH": "1" }]), json!(vec![&good; 257])];
        for schedule in absurd.into_iter().chain(malformed) {
            assert_eq!(read(schedule.clone()).at(Epoch(5)), None, "{schedule}");
        }
        assert_eq!(GasLimitSchedule::from_api(&BTreeMap::new()), GasLimitSchedule::default());
    }
}
