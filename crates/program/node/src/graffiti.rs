//! Parses the graffiti setting, which is either one value for all validators or one per validator.

use std::collections::BTreeMap;

use cluster::text::shown;
use cluster::{GroupKey, Lock};
use eth::Graffiti;

use crate::Error;

/// Returns each validator's graffiti. The default is the program's name and version.
///
/// `text` may be a comma-separated list:
///
/// - With one entry per validator, the entries are assigned in lock order.
/// - With fewer entries, and more than 32 bytes in total, the first validators get one entry each and the rest get the default.
/// - Otherwise, every validator gets the whole text.
pub(crate) fn of_validators(text: Option<&str>, lock: &Lock) -> Result<BTreeMap<GroupKey, Graffiti>, Error> {
    let keys = lock.validators.iter().map(|validator| validator.group_key);
    let default = format!("phalanx/{}", env!("CARGO_PKG_VERSION"));
    let text = text.unwrap_or(&default);
    let count = parts(text).count();
    let validators = lock.validators.len();
    // A cluster that has added validators has more of them than the list has parts, and its node must still start.
    let is_list = count > 1 && (count == validators || (count < validators && bytes(text).is_err()));
    if count > 1 && validators > 1 && count != validators {
        let so = if is_list {
            "the remaining validators use the default"
        } else {
            "the whole text is used as every validator's graffiti"
        };
        tracing::warn!(topic = "app", "--graffiti has {count} entries for {validators} validators, so {so}");
    }
    let (own, rest) = if is_list { (count, default.as_str()) } else { (0, text) };
    let texts = parts(text).take(own).chain(std::iter::repeat(rest));
    keys.zip(texts).map(|(key, text)| Ok((key, bytes(text)?))).collect()
}

/// Checks that each comma-separated part of the `--graffiti` value fits into a block's 32-byte graffiti field.
///
/// Depending on the number of validators, `text` is later used either as one graffiti for all of them, or as a list with one part per
/// validator. A part that is too long is an error either way.
pub(crate) fn check(text: &str) -> Result<(), Error> {
    parts(text).try_for_each(|part| bytes(part).map(drop))
}

/// Splits a graffiti list at commas, and trims the whitespace around each part.
fn parts(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim)
}

/// Pads the text to 32 bytes.
fn bytes(text: &str) -> Result<Graffiti, Error> {
    let mut bytes = [0; 32];
    let Some(place) = bytes.get_mut(..text.len()) else {
        let why =
            format!("\"{}\" is {} bytes long, but graffiti is limited to 32 bytes", shown(text), text.len());
        return Err(Error::Setting { flag: "--graffiti", why: why.into() });
    };
    place.copy_from_slice(text.as_bytes());
    Ok(Graffiti(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lock(validators: usize) -> Lock {
        let options = cluster::Options {
            name: String::new(),
            nodes: 4,
            threshold: None,
            fee_recipients: vec![eth::Address([1; 20])],
            withdrawals: vec![eth::Address([1; 20])],
            network: cluster::Network::from_name("hoodi").expect("a known network"),
            deposit_amounts: vec![],
            gas_limit: 30_000_000,
            compounding: false,
            consensus_protocol: String::new(),
            timestamp: 0,
            endpoints: vec![],
        };
        let mut next = 1_u8;
        let mut randomness = |bytes: &mut [u8]| {
            bytes.fill(next);
            next += 1;
        };
        cluster::create(&options, cluster::Secrets::New(validators), &mut randomness).expect("a cluster").lock
    }

    fn texts(text: Option<&str>, lock: &Lock) -> Vec<String> {
        let graffiti = of_validators(text, lock).expect("it fits");
        let text = |key: &GroupKey| String::from_utf8(graffiti[key].0.to_vec()).expect("text");
        let keys = lock.validators.iter().map(|validator| text(&validator.group_key));
        keys.map(|text| text.trim_end_matches('\0').to_owned()).collect()
    }

    #[test]
    fn one_text_is_for_all_validators_and_a_list_has_one_for_each() {
        let lock = lock(2);
        assert_eq!(texts(Some("one"), &lock), ["one", "one"]);
        assert_eq!(texts(Some("first,second"), &lock), ["first", "second"]);
        assert_eq!(texts(Some("one, two"), &lock), ["one", "two"]);
        assert_eq!(texts(Some("a,b,c"), &lock), ["a,b,c", "a,b,c"]);
        let (long, three) = ("l".repeat(30), self::lock(3));
        let given = texts(Some(&format!("{long},short")), &three);
        assert!(given[..2] == [long.as_str(), "short"] && given[2].starts_with("phalanx/"), "{given:?}");
        assert!(texts(None, &lock)[0].starts_with("phalanx/"));
        assert!(of_validators(Some(&"x".repeat(33)), &lock).is_err());
        assert!(of_validators(Some(&"é".repeat(17)), &lock).is_err(), "bytes count, not letters");
    }
}
