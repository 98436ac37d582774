//! Formats timestamps for cluster definitions and for display.

use time::UtcDateTime;

/// Formats Unix seconds as `2026-11-21T07:46:00Z`.
pub(super) fn rfc3339(unix_seconds: u64) -> String {
    let (date, time) = date_and_time(unix_seconds);
    format!("{date}T{time}Z")
}

/// Formats Unix seconds as `2026-11-21 07:46:00 UTC`, so that operators in different time zones see the same text.
pub fn utc_time(unix_seconds: u64) -> String {
    let (date, time) = date_and_time(unix_seconds);
    format!("{date} {time} UTC")
}

/// Splits Unix seconds into a UTC date and an `HH:MM:SS` time of day. A time after the year 9999 is clamped to the end of that year.
fn date_and_time(unix_seconds: u64) -> (time::Date, String) {
    let seconds = i64::try_from(unix_seconds).unwrap_or(i64::MAX);
    let at = UtcDateTime::from_unix_timestamp(seconds).unwrap_or(UtcDateTime::MAX);
    (at.date(), format!("{:02}:{:02}:{:02}", at.hour(), at.minute(), at.second()))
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
        assert_eq!(utc_time(1_606_824_023), "2020-12-01 12:00:23 UTC");
    }
}
