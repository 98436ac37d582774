//! UTC dates, and conversions between dates and epochs.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use eth::Spec;
use time::format_description::well_known::Iso8601;

const DAY_MS: u64 = 86_400_000;

/// The last representable date, 9999-12-31, in days since 1970-01-01.
const LAST_DAY: u32 = 2_932_896;

/// A UTC date, stored as days since 1970-01-01 and displayed as `2026-11-21`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Date(pub(super) u32);

impl Date {
    /// Returns the date of a Unix timestamp in seconds.
    pub fn at(time: u64) -> Date {
        Date(u32::try_from(time / 86_400).unwrap_or(LAST_DAY).min(LAST_DAY))
    }

    #[must_use]
    pub fn back(self, days: u32) -> Date {
        Date(self.0.saturating_sub(days))
    }

    /// Returns the first and the last day of a year, or `None` if it is before 1970 or after 9999.
    pub fn bounds_of_year(year: u16) -> Option<(Date, Date)> {
        Some((format!("{year}-01-01").parse().ok()?, format!("{year}-12-31").parse().ok()?))
    }

    pub(super) fn time(self) -> u64 {
        u64::from(self.0) * 86_400
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&cluster::utc_date(self.time()))
    }
}

impl FromStr for Date {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Date, &'static str> {
        let parsed = time::Date::parse(text, &Iso8601::DATE).ok();
        let seconds = parsed.and_then(|date| u64::try_from(date.midnight().as_utc().unix_timestamp()).ok());

        // ISO 8601 also has week dates and other forms, which would be typing mistakes here.
        let date = seconds.map(Date::at).filter(|date| date.to_string() == text);
        date.ok_or("expected a date such as 2026-11-21")
    }
}

/// Converts a chain's slots and epochs to times and dates. An epoch belongs to the day on which it starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Calendar {
    pub(super) genesis_time: u64,
    pub(super) slot_ms: u64,
    pub(super) slots_per_epoch: u64,
}

impl Calendar {
    pub(super) fn of(spec: &Spec) -> Calendar {
        Calendar {
            genesis_time: spec.genesis.genesis_time,
            slot_ms: spec.slot_duration_ms,
            slots_per_epoch: spec.slots_per_epoch,
        }
    }

    pub(super) fn time_of_slot(self, slot: u64) -> u64 {
        self.genesis_time.saturating_add(slot.saturating_mul(self.slot_ms) / 1_000)
    }

    pub(super) fn time_of_epoch(self, epoch: u64) -> u64 {
        self.time_of_slot(epoch.saturating_mul(self.slots_per_epoch))
    }

    pub(super) fn day_of(self, epoch: u64) -> Date {
        Date::at(self.time_of_epoch(epoch))
    }

    pub(super) fn epoch_at(self, time: u64) -> u64 {
        time.saturating_sub(self.genesis_time).saturating_mul(1_000) / self.epoch_ms()
    }

    /// Returns the epochs that start between the dates `first` and `last`, inclusive.
    pub(super) fn epochs_of(self, first: Date, last: Date) -> Range<u64> {
        let from = |day: u64| {
            (day * DAY_MS).saturating_sub(self.genesis_time.saturating_mul(1_000)).div_ceil(self.epoch_ms())
        };
        from(first.0.into())..from(u64::from(last.0) + 1)
    }

    pub(super) fn epoch_ms(self) -> u64 {
        self.slot_ms.saturating_mul(self.slots_per_epoch).max(1)
    }
}
