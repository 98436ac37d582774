//! Formats counts, durations and amounts for user-facing messages.

pub(crate) const GWEI_PER_ETH: u64 = 1_000_000_000;

/// Formats a count with its noun: `1 validator`, `3 validators`. The noun must form its plural with an `s`.
pub fn count(number: impl TryInto<u64>, noun: &str) -> String {
    match number.try_into().unwrap_or(u64::MAX) {
        1 => format!("1 {noun}"),
        number => format!("{number} {noun}s"),
    }
}

/// Formats a duration in a single unit: seconds, minutes, hours or days. Rounds down, so it never promises more time than there is.
///
/// A duration between one and two units uses the next smaller unit. So 60, 90 and 150 minutes give "1 hour", "90 minutes" and "2 hours".
pub fn duration(seconds: u64) -> String {
    let fits = |(unit, _): &(u64, &str)| seconds >= 2 * unit || seconds == *unit;
    let larger = [(86_400, "day"), (3_600, "hour"), (60, "minute")].into_iter().find(fits);
    let (unit, name) = larger.unwrap_or((1, "second"));
    count(seconds / unit, name)
}

/// Formats an amount of Gwei as an exact number of ETH, without the unit.
pub fn eth(gwei: u64) -> String {
    with_decimals(gwei, 9).trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Formats a gain or loss in Gwei as ETH without the unit, truncated to `decimals` places (1 to 9).
pub fn eth_cut(gwei: i64, decimals: usize) -> String {
    format!("{}{}", if gwei < 0 { "-" } else { "" }, with_decimals(gwei.unsigned_abs(), decimals))
}

fn with_decimals(gwei: u64, decimals: usize) -> String {
    let fraction = format!("{:09}", gwei % GWEI_PER_ETH);
    format!("{}.{}", gwei / GWEI_PER_ETH, &fraction[..decimals.clamp(1, 9)])
}

/// Formats a number of bytes in decimal units, such as `1.8 GB`.
pub fn size(bytes: u64) -> String {
    if bytes >= 1_000_000_000 {
        format!("{:.1} GB", bytes as f64 / 1e9)
    } else {
        format!("{} MB", bytes.div_ceil(1_000_000))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        assert_eq!([0, 1, 2].map(|number: usize| count(number, "peer")), ["0 peers", "1 peer", "2 peers"]);
    }

    #[test]
    fn an_amount_is_exact_or_cut_and_never_rounded_up() {
        assert_eq!([0, 1, 30_000_000_000].map(eth), ["0", "0.000000001", "30"]);
        assert_eq!([1_999_999_999, -500_000_000].map(|gwei| eth_cut(gwei, 4)), ["1.9999", "-0.5000"]);
    }

    #[test]
    fn a_duration_is_never_longer_in_words() {
        for (seconds, words) in [
            (0, "0 seconds"),
            (1, "1 second"),
            (25, "25 seconds"),
            (60, "1 minute"),
            (119, "119 seconds"),
            (168, "2 minutes"),
            (3_600, "1 hour"),
            (5_400, "90 minutes"),
            (86_400, "1 day"),
            (129_600, "36 hours"),
            (604_800, "7 days"),
        ] {
            assert_eq!(duration(seconds), words);
        }
    }
}
