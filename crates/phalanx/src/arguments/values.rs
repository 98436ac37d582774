//! Parsers for flag values. Each kind of value has one type and one parser, so all flags of a kind accept the same spellings.

mod builder;
mod named;
mod network;
pub(crate) mod path;
mod quantity;
mod text;

pub(crate) use self::builder::{NamedBuilder, NamedBuilders, builder_address_mistake};
pub(crate) use named::{IndexOrAll, Operator, validator, validator_index, validator_key};
pub(crate) use network::{ip_address, listen_address, service, with_scheme};
pub(crate) use path::PathToWrite;
pub(crate) use quantity::{Eth, GAS_LIMITS, Gas, Gwei, WholeEth, duration};
pub(crate) use text::{bare, item, unquoted};

/// Parses an execution layer address.
pub(crate) fn address(text: &str) -> Result<eth::Address, cluster::Error> {
    cluster::typed_address(bare(text))
}

/// Parses `NODE@SLOT`.
pub(super) fn node_at_slot(text: &str) -> Result<(usize, u64), String> {
    at_slot(text).ok_or_else(|| format!("expected NODE@SLOT, got {text:?}"))
}

/// Parses `VALIDATOR@SLOT`.
pub(super) fn validator_at_slot(text: &str) -> Result<(u64, u64), String> {
    at_slot(text).ok_or_else(|| format!("expected VALIDATOR@SLOT, got {text:?}"))
}

fn at_slot<T: std::str::FromStr>(text: &str) -> Option<(T, u64)> {
    let (subject, slot) = text.split_once('@')?;
    Some((subject.parse().ok()?, slot.parse().ok()?))
}

/// Parses `off`, `recent` or `all`. The value selects which optional beacon node requests the node makes, such as those for earnings. No
/// duty needs these requests.
pub(crate) fn optional_requests(text: &str) -> Result<node::OptionalRequests, String> {
    match text.trim().to_lowercase().as_str() {
        "off" => Ok(node::OptionalRequests::Off),
        "recent" => Ok(node::OptionalRequests::Recent),
        "all" => Ok(node::OptionalRequests::All),
        _ => Err("expected off, recent or all".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_file_needs_its_directory_and_replaces_nothing() {
        let place = tempfile::tempdir().expect("a directory");
        std::fs::write(place.path().join("old"), "").expect("written");
        let new_file = |name: &str| {
            let flag = clap::Arg::new("path").value_parser(clap::value_parser!(PathToWrite));
            let words = ["phalanx".into(), place.path().join(name)];
            let matches = clap::Command::new("phalanx").arg(flag).get_matches_from(words);
            PathToWrite::new_file(matches.get_one("path"), "usual", "here").map_err(|error| error.to_string())
        };
        assert_eq!(["new", ""].map(new_file), ["new", "usual"].map(|name| Ok(place.path().join(name))));
        for (name, part) in [
            ("usb/", "usb/ does not exist"),
            ("usb/file", "usb/ does not exist"),
            ("old", "will not be overwritten"),
        ] {
            assert!(new_file(name).expect_err(name).contains(part), "{name}");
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
