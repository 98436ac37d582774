//! Parsers for the values of flags.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use cluster::GroupKey;
use setup::life::Named;

/// Gas limits that a network can have. Others are in another unit, or mistyped.
pub(crate) const GAS_LIMITS: RangeInclusive<u64> = 1_000_000..=10_000_000_000;

/// A thousand years in seconds. A longer time could not be added to that of the clock.
const MAX_SECONDS: f64 = 3.2e10;

/// Parses the amount of a deposit. The cluster's rules say which amounts can be paid.
pub(super) fn whole_eth(text: &str) -> Result<u64, &'static str> {
    let whole =
        bare(text).split_once('.').filter(|(_, fraction)| fraction.bytes().all(|digit| digit == b'0'));
    let amount =
        whole.map_or(bare(text), |(whole, _)| whole).parse().ok().filter(|amount| *amount < 1_000_000);
    amount.ok_or("amounts are whole ETH, such as 32: no fraction, no Gwei and no unit")
}

/// Parses a validator's index or public key.
pub(super) fn validator(text: &str) -> Result<Named, &'static str> {
    let text = bare(text);
    let index = text.parse().map(|index| Named::Index(eth::ValidatorIndex(index))).ok();
    let key = || text.parse().map(|key| Named::Key(GroupKey(key))).ok();
    index.or_else(key).ok_or("write an index, or a public key with 0x and 96 hex digits")
}

/// Parses ETH into Gwei, without rounding.
pub(super) fn amount(text: &str) -> Result<u64, &'static str> {
    let text = bare(text);
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_plain = (1..=4).contains(&whole.len())
        && fraction.len() <= 9
        && whole.bytes().chain(fraction.bytes()).all(|letter| letter.is_ascii_digit());
    let gwei = format!("{whole}{fraction:0<9}").parse().ok().filter(|_| is_plain);
    gwei.ok_or("write ETH below 10000 with at most nine decimals, such as 1.5: no Gwei and no unit")
}

pub(super) fn gas(text: &str) -> Result<u64, &'static str> {
    bare(text).parse().map_err(|_| "write a whole number of gas, such as 60000000")
}

pub(super) fn gwei(text: &str) -> Result<u64, &'static str> {
    bare(text).parse().map_err(|_| "write a whole number of Gwei: 0.01 ETH is 10000000")
}

/// Parses a positive duration: `2s`, `500ms`, `1.5m`, `1m30s`.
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
    Some(match unit {
        "ms" => 0.001,
        "s" => 1.0,
        "m" => 60.0,
        "h" => 3600.0,
        "d" => 86_400.0,
        _ => return None,
    })
}

/// Parses an address to listen on: `127.0.0.1:3600`, `[::1]:3600`, `localhost:3600`, or `:3600` for all IPv4
/// addresses.
pub(crate) fn listen_address(text: &str) -> Result<SocketAddr, String> {
    // The node prints some of its addresses as URLs, and operators paste them.
    let text = bare(text).strip_prefix("http://").map_or(bare(text), |rest| rest.trim_end_matches('/'));
    let port = |text: &str| text.parse::<u16>().ok();
    let short = match text.rsplit_once(':') {
        Some(("", given)) => port(given).map(|port| (Ipv4Addr::UNSPECIFIED, port).into()),
        Some(("localhost", given)) => port(given).map(|port| (Ipv4Addr::LOCALHOST, port).into()),
        _ => None,
    };
    let whole = || text.parse().map_err(|_| format!("{text:?} is not of the form IP:PORT"));
    short.map_or_else(whole, Ok)
}

/// Parses an IP address. One of version 6 may have the brackets that it has before a port.
pub(crate) fn ip_address(text: &str) -> Result<IpAddr, &'static str> {
    let inner = bare(text).strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let parsed = inner.unwrap_or(bare(text)).parse();
    parsed.map_err(
        |_| "write an IP address without a port. --p2p-external-hostname takes a name, and HOST:PORT",
    )
}

/// Removes surrounding spaces, and quotes that no shell has removed.
pub(crate) fn unquoted(text: &str) -> &str {
    let text = text.trim();
    let between = |quote: char| {
        let inner = text.strip_prefix(quote)?.strip_suffix(quote)?;
        // Other quotes belong to the items of a list.
        (!inner.contains(quote)).then_some(inner)
    };
    between('"').or_else(|| between('\'')).unwrap_or(text)
}

/// An item of a list without surrounding spaces and quotes.
pub(crate) fn bare(text: &str) -> &str {
    unquoted(text).trim()
}

/// Parses an address of the execution layer.
pub(super) fn address(text: &str) -> Result<eth::Address, cluster::Error> {
    cluster::typed_address(bare(text))
}

/// Parses one item of a list.
pub(super) fn item<T: FromStr>(text: &str) -> Result<T, T::Err> {
    bare(text).parse()
}

/// Parses `NODE@SLOT`.
pub(super) fn node_at_slot(text: &str) -> Result<(usize, u64), String> {
    at_slot(text).ok_or_else(|| format!("{text:?} is not of the form NODE@SLOT"))
}

/// Parses `VALIDATOR@SLOT`.
pub(super) fn validator_at_slot(text: &str) -> Result<(u64, u64), String> {
    at_slot(text).ok_or_else(|| format!("{text:?} is not of the form VALIDATOR@SLOT"))
}

fn at_slot<T: std::str::FromStr>(text: &str) -> Option<(T, u64)> {
    let (subject, slot) = text.split_once('@')?;
    Some((subject.parse().ok()?, slot.parse().ok()?))
}

/// How much a node asks of what no duty needs.
pub(crate) fn optional_requests(text: &str) -> Result<node::OptionalRequests, String> {
    match text.trim().to_lowercase().as_str() {
        "off" => Ok(node::OptionalRequests::Off),
        "recent" => Ok(node::OptionalRequests::Recent),
        "all" => Ok(node::OptionalRequests::All),
        _ => Err("it is off, recent or all".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_amount_is_exact_or_refused() {
        assert_eq!(["32", "1.5", "0.000000001"].map(amount), [32_000_000_000, 1_500_000_000, 1].map(Ok));
        for wrong in
            ["", ".", ".5", "1,5", "-1", "+1", "1e3", "0.0000000001", "32000000000", "1 ETH", "1.2.3"]
        {
            assert!(amount(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn durations_may_have_several_units() {
        assert_eq!(duration("2s"), Ok(Duration::from_secs(2)));
        assert_eq!(duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(duration("1.5m"), Ok(Duration::from_secs(90)));
        assert_eq!(duration("1m30s"), Ok(Duration::from_secs(90)));
        assert_eq!(duration("1h0m0s"), Ok(Duration::from_secs(3600)));
        assert_eq!(duration("1d12h"), duration("36h"));
        for wrong in ["", "0s", "2", "s", "-1s", "2y", "1e400s", "1m30", "1m-90s", "infs", "nans"] {
            assert!(duration(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn an_address_to_listen_on_may_lack_the_host() {
        let address = |text| listen_address(text).map(|address| address.to_string());
        assert_eq!(address("127.0.0.1:1").as_deref(), Ok("127.0.0.1:1"));
        assert_eq!(address("[::1]:1").as_deref(), Ok("[::1]:1"));
        assert_eq!(address(":3600").as_deref(), Ok("0.0.0.0:3600"));
        assert_eq!(address("localhost:3600").as_deref(), Ok("127.0.0.1:3600"));
        for wrong in ["", ":", "3600", "127.0.0.1", "example.org:1", "localhost:x", ":99999"] {
            assert!(listen_address(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn an_event_is_a_number_and_a_slot() {
        assert_eq!(node_at_slot("2@14"), Ok((2, 14)));
        assert_eq!(validator_at_slot("31@7"), Ok((31, 7)));
        for wrong in ["", "2", "@", "2@", "@14", "2@x", "-1@3", "1@2@3"] {
            assert!(node_at_slot(wrong).is_err(), "{wrong}");
            assert!(validator_at_slot(wrong).is_err(), "{wrong}");
        }
    }
}
