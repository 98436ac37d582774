//! Parses numbers with units: amounts, gas limits and durations.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use super::text::bare;

/// The range of plausible gas limits. A value outside it is mistyped or in the wrong unit.
pub(crate) const GAS_LIMITS: RangeInclusive<u64> = 1_000_000..=10_000_000_000;

/// The longest accepted duration, a thousand years in seconds. A longer one could overflow when added to the current time.
const MAX_SECONDS: f64 = 3.2e10;

const GWEI_PER_ETH: u64 = 1_000_000_000;

/// Unit names, each with the power of ten that converts it to the smallest unit. The first entry applies to numbers without a unit.
type Units = [(&'static str, usize)];
const IN_ETH: &Units = &[("", 9), ("eth", 9), ("ether", 9), ("gwei", 0)];
const IN_GWEI: &Units = &[("", 0), ("eth", 9), ("ether", 9), ("gwei", 0)];
const IN_GAS: &Units = &[("", 0), ("gas", 0), ("m", 6), ("million", 6), ("mgas", 6)];

/// An amount stored in Gwei, for a flag whose default unit is ETH.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Eth(pub(crate) u64);

/// A deposit amount stored in Gwei, which must be a whole number of ETH. The cluster's rules decide which amounts are allowed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WholeEth(pub(crate) u64);

/// An amount in Gwei, parsed from a flag's value. A number without a unit means Gwei.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Gwei(pub(crate) u64);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Gas(pub(crate) u64);

impl FromStr for Eth {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Eth, &'static str> {
        let gwei = exact(text, IN_ETH).filter(|gwei| *gwei < 10_000 * GWEI_PER_ETH);
        gwei.map(Eth)
            .ok_or("expected an ETH amount below 10000 with at most nine decimals, such as 1.5. For Gwei, add the unit")
    }
}

impl FromStr for WholeEth {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<WholeEth, &'static str> {
        let gwei =
            exact(text, IN_ETH).filter(|gwei| gwei % GWEI_PER_ETH == 0 && *gwei < 1_000_000 * GWEI_PER_ETH);
        gwei.map(WholeEth).ok_or("expected a whole ETH amount, such as 32. For Gwei, add the unit")
    }
}

impl FromStr for Gwei {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Gwei, &'static str> {
        exact(text, IN_GWEI)
            .map(Gwei)
            .ok_or("expected a whole number of Gwei, or an ETH amount with its unit, such as 0.01ETH")
    }
}

impl FromStr for Gas {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Gas, &'static str> {
        exact(text, IN_GAS).map(Gas).ok_or("expected a whole number of gas, such as 60000000 or 60M")
    }
}

impl fmt::Display for Gas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Parses a quantity into its smallest unit, or returns `None` if it is invalid or needs rounding.
///
/// Commas may group thousands, as in `1,000,000`. A number with only one comma, such as `1,000`, is rejected, because that comma could be a
/// decimal separator.
fn exact(text: &str, units: &Units) -> Option<u64> {
    let text = bare(text).to_lowercase();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let (_, power) = *units.iter().find(|(name, _)| *name == unit)?;
    let (whole, fraction) = number.trim_end().split_once('.').unwrap_or((number.trim_end(), ""));
    let is_grouped =
        whole.matches(',').count() != 1 && whole.split([',', '_']).skip(1).all(|group| group.len() == 3);
    let whole = if is_grouped { whole.replace([',', '_'], "") } else { whole.to_owned() };
    let fraction = fraction.trim_end_matches('0');
    let is_plain = whole.ends_with(|last: char| last.is_ascii_digit()) && fraction.len() <= power;
    if !is_plain {
        return None;
    }
    format!("{whole}{fraction:0<power$}").parse().ok()
}

/// Parses a positive duration: `2s`, `500ms`, `1.5m`, `1m30s`, `2 days`.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let expected = || format!("{text:?} is not a duration like 2s, 500ms, 1m30s, 12h or 3d");
    let mut rest = bare(text);
    let mut seconds = 0.0;
    while !rest.is_empty() {
        let number_ends = rest.find(|c: char| c.is_ascii_alphabetic()).ok_or_else(expected)?;
        let (number, after) = rest.split_at(number_ends);
        let unit_ends = after.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(after.len());
        let (unit, after) = after.split_at(unit_ends);
        let number: f64 = number.trim().parse().map_err(|_| expected())?;
        seconds += number * seconds_of(unit).ok_or_else(expected)?;
        rest = after;
    }
    let duration = Duration::try_from_secs_f64(seconds).map_err(|_| expected())?;
    let duration = duration.min(Duration::from_secs_f64(MAX_SECONDS));
    if duration.is_zero() { Err(format!("{text:?}: a duration must not be zero")) } else { Ok(duration) }
}

fn seconds_of(unit: &str) -> Option<f64> {
    Some(match unit.to_lowercase().as_str() {
        // It could be months.
        _ if unit == "M" => return None,
        "ms" => 0.001,
        "s" | "sec" | "secs" | "second" | "seconds" => 1.0,
        "m" | "min" | "mins" | "minute" | "minutes" => 60.0,
        "h" | "hr" | "hrs" | "hour" | "hours" => 3600.0,
        "d" | "day" | "days" => 86_400.0,
        "w" | "week" | "weeks" => 604_800.0,
        _ => return None,
    })
}
