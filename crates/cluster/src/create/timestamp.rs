//! Timestamps for definitions and for people.

const SECONDS_PER_DAY: u64 = 86_400;

/// Formats Unix seconds as `2026-11-21T07:46:00Z`.
pub(super) fn rfc3339(unix_seconds: u64) -> String {
    let (year, month, day) = date(unix_seconds / SECONDS_PER_DAY);
    let second = unix_seconds % SECONDS_PER_DAY;
    let hour = second / 3600;
    let minute = second / 60 % 60;
    let second = second % 60;
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z")
}

/// Formats Unix seconds as `2026-11-21 07:46:00 UTC`. Operators in different time zones read the same.
pub fn utc_time(unix_seconds: u64) -> String {
    rfc3339(unix_seconds).replace('T', " ").replace('Z', " UTC")
}

/// Year, month and day in the Gregorian calendar.
///
/// The algorithm counts years from March, so that the leap day comes last. 400 years always have 146 097 days.
fn date(days_since_1970: u64) -> (u64, u64, u64) {
    let days_since_march_0000 = days_since_1970 + 719_468;
    let era = days_since_march_0000 / 146_097;
    let day_of_era = days_since_march_0000 % 146_097;
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 };
    let year = 400 * era + year_of_era + u64::from(month <= 2);
    (year, month, day)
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
        ];
        for (seconds, expected) in moments {
            assert_eq!(rfc3339(seconds), expected);
        }
        assert_eq!(utc_time(1_606_824_023), "2020-12-01 12:00:23 UTC");
    }
}
