//! Formats timestamps for cluster definitions and for display.

use time::UtcDateTime;
use time::format_description::BorrowedFormatItem;
use time::macros::format_description;

/// Formats Unix seconds as `2026-11-21T07:46:00Z`.
pub(super) fn rfc3339(unix_seconds: u64) -> String {
    formatted(unix_seconds, format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]Z"))
}

/// Formats Unix seconds as `2026-11-21 07:46:00 UTC`, so that operators in different time zones see the same text.
pub fn utc_time(unix_seconds: u64) -> String {
    formatted(unix_seconds, format_description!("[year]-[month]-[day] [hour]:[minute]:[second] UTC"))
}

/// Formats Unix seconds as `2026-11-21 07:46 UTC`.
pub fn utc_minute(unix_seconds: u64) -> String {
    formatted(unix_seconds, format_description!("[year]-[month]-[day] [hour]:[minute] UTC"))
}

/// Formats Unix seconds as `07:46:00 UTC`.
pub fn utc_time_of_day(unix_seconds: u64) -> String {
    formatted(unix_seconds, format_description!("[hour]:[minute]:[second] UTC"))
}

/// Formats Unix seconds as `07:46 UTC`.
pub fn utc_minute_of_day(unix_seconds: u64) -> String {
    formatted(unix_seconds, format_description!("[hour]:[minute] UTC"))
}

/// Formats Unix seconds as `2026-11-21`.
pub fn utc_date(unix_seconds: u64) -> String {
    formatted(unix_seconds, format_description!("[year]-[month]-[day]"))
}

/// Formats Unix seconds as `2026-11-21-074600`, for file names that sort by time.
pub fn file_stamp(unix_seconds: u64) -> String {
    formatted(unix_seconds, format_description!("[year]-[month]-[day]-[hour][minute][second]"))
}

/// A time after the year 9999 is clamped to the end of that year.
fn formatted(unix_seconds: u64, format: &[BorrowedFormatItem<'_>]) -> String {
    let seconds = i64::try_from(unix_seconds).unwrap_or(i64::MAX);
    let at = UtcDateTime::from_unix_timestamp(seconds).unwrap_or(UtcDateTime::MAX);
    at.format(format).expect("a date and time has every component")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_moments() {
        let moments = [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_399, "2000-02-28T23:59:59Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (1_606_824_023, "2020-12-01T12:00:23Z"),
            (4_107_542_400, "2100-03-01T00:00:00Z"),
            (u64::MAX, "9999-12-31T23:59:59Z"),
        ];
        for (seconds, expected) in moments {
            assert_eq!(rfc3339(seconds), expected);
        }
        assert_eq!(
            [utc_time, utc_minute, utc_time_of_day, utc_minute_of_day, utc_date, file_stamp]
                .map(|format| format(1_606_824_023)),
            [
                "2020-12-01 12:00:23 UTC",
                "2020-12-01 12:00 UTC",
                "12:00:23 UTC",
                "12:00 UTC",
                "2020-12-01",
                "2020-12-01-120023"
            ]
        );
    }
}
