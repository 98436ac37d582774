//! Parses the graffiti setting: one text for all validators, a list in lock order, or texts by public key.

use std::collections::BTreeMap;

use cluster::text::shown;
use cluster::{GroupKey, Lock};
use eth::{Graffiti, PublicKeyBytes};

use crate::Error;

#[derive(Default)]
struct Entries {
    by_key: BTreeMap<GroupKey, Graffiti>,
    in_order: Vec<Graffiti>,
}

/// Returns each validator's graffiti. The default is the program's name and version.
///
/// A list may hold the labels of different customers, so a validator never gets more than its own entry, even if the list is outdated.
pub(crate) fn of_validators(text: Option<&str>, lock: &Lock) -> Result<BTreeMap<GroupKey, Graffiti>, Error> {
    let keys: Vec<GroupKey> = lock.validators.iter().map(|validator| validator.group_key).collect();
    let Entries { mut by_key, mut in_order } = text.map(parse).transpose()?.unwrap_or_default();

    // A removal moves the later validators up, and the node cannot tell for which lock a list was written.
    if in_order.len() > 1 && lock.definition.removals() > 0 {
        tracing::warn!(
            topic = "app",
            help = r"write PUBKEY=TEXT for each validator, or \, for a comma within one text",
            "Ignoring --graffiti: a list in lock order cannot be used once validators have been removed"
        );
        in_order.clear();
    }

    // With a single validator there is no list, and a comma is part of the text.
    if let (Some(text), [_], true) = (text, keys.as_slice(), by_key.is_empty() && in_order.len() > 1) {
        in_order = vec![bytes(text)?];
    }

    let mut default = bytes(concat!("phalanx/", env!("CARGO_PKG_VERSION")))?;
    if let [only] = in_order[..] {
        default = only;
    } else if !in_order.is_empty() {
        if in_order.len() != keys.len() {
            tracing::warn!(
                topic = "app",
                entries = in_order.len(),
                validators = keys.len(),
                help = r"write PUBKEY=TEXT for each validator, or \, for a comma within one text",
                "--graffiti doesn't have one entry per validator, so only the first validators get one"
            );
        }
        by_key.extend(keys.iter().copied().zip(in_order));
    }

    let graffiti: BTreeMap<_, _> =
        keys.into_iter().map(|key| (key, by_key.remove(&key).unwrap_or(default))).collect();
    if let Some(first) = by_key.keys().next() {
        tracing::warn!(topic = "app", %first, count = by_key.len(), "--graffiti names validators that are not in this cluster");
    }
    Ok(graffiti)
}

/// Checks the setting as far as that is possible without a lock.
pub(crate) fn check(text: &str) -> Result<(), Error> {
    parse(text).map(drop)
}

/// Returns why the setting is invalid for any lock.
pub fn graffiti_mistake(text: &str) -> Option<String> {
    check(text).err().map(|error| error.to_string())
}

fn parse(text: &str) -> Result<Entries, Error> {
    let mut entries = Entries::default();

    // No setting can contain a NUL byte, so it can stand in for an escaped comma.
    for entry in text.replace(r"\,", "\0").split(',') {
        let entry = if text.contains(',') { entry.trim() } else { entry }.replace('\0', ",");
        let keyed = entry
            .split_once('=')
            .and_then(|(key, text)| Some((key.trim().parse::<PublicKeyBytes>().ok()?, text)));

        match keyed {
            None => entries.in_order.push(bytes(&entry)?),
            Some((key, text)) => {
                if entries.by_key.insert(GroupKey(key), bytes(text.trim())?).is_some() {
                    return Err(invalid(format!("validator {key} is listed twice")));
                }
            }
        }
    }

    if !entries.by_key.is_empty() && entries.in_order.len() > 1 {
        return Err(invalid(
            "only one entry may lack a public key: it applies to all other validators".to_owned(),
        ));
    }
    Ok(entries)
}

/// Returns why the setting could give a validator a text that was meant for another. Such a setting is ignored, and does not stop the node.
pub fn graffiti_ambiguity(text: &str) -> Option<String> {
    let text = text.replace(r"\,", "");
    let entries: Vec<&str> = text.split(',').collect();
    fn name_of(entry: &str) -> Option<&str> {
        entry.split_once('=').map(|(name, _)| name.trim())
    }
    let is_key = |name: &str| name.parse::<PublicKeyBytes>().is_ok();

    let mut names = entries.iter().filter_map(|entry| name_of(entry));
    if let Some(name) = names.find(|name| !is_key(name) && resembles_validator(name)) {
        return Some(format!(
            "\"{}\" is not a validator's public key. Write the whole key before the =",
            shown(name)
        ));
    }

    // In `0xKEY=Acme, Inc.`, the last word would become the text of all other validators.
    let has_key = |entry: &str| name_of(entry).is_some_and(is_key);
    let is_cut =
        entries.array_windows().any(|[one, next]| has_key(one) && !has_key(next) && next.starts_with(' '));
    is_cut.then(|| {
        r"a comma may be part of a validator's text. Write \, if so, and otherwise no space after it"
            .to_owned()
    })
}

/// Whether `name` looks like a validator's index, or like a public key that is shortened or mistyped.
fn resembles_validator(name: &str) -> bool {
    let is_made_of = |text: &str, radix| {
        !text.is_empty()
            && text.chars().all(|letter| letter.is_digit(radix) || (radix == 16 && "….".contains(letter)))
    };
    let has_prefix = name.starts_with("0x") || name.starts_with("0X");
    is_made_of(name.trim_start_matches('#'), 10) || has_prefix || (name.len() >= 16 && is_made_of(name, 16))
}

fn invalid(why: String) -> Error {
    Error::Setting { flag: "--graffiti", why: why.into() }
}

/// Pads the text to 32 bytes.
fn bytes(text: &str) -> Result<Graffiti, Error> {
    let mut bytes = [0; 32];
    let Some(place) = bytes.get_mut(..text.len()) else {
        let why =
            format!("\"{}\" is {} bytes long, but graffiti is limited to 32 bytes", shown(text), text.len());
        return Err(invalid(why));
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
        assert_eq!(texts(Some("a,b,c"), &lock), ["a", "b"]);
        assert_eq!(texts(Some(r"Hello\, world"), &lock), ["Hello, world", "Hello, world"]);
        assert_eq!(texts(Some("Hello, world"), &self::lock(1)), ["Hello, world"]);
        assert_eq!(texts(Some("acme,bolt"), &self::lock(3))[..2], ["acme", "bolt"]);
        let (long, three) = ("l".repeat(30), self::lock(3));
        let given = texts(Some(&format!("{long},short")), &three);
        assert!(given[..2] == [long.as_str(), "short"] && given[2].starts_with("phalanx/"), "{given:?}");
        assert!(texts(None, &lock)[0].starts_with("phalanx/"));
        assert!(of_validators(Some(&"x".repeat(33)), &lock).is_err());
        assert!(of_validators(Some(&"é".repeat(17)), &lock).is_err(), "bytes count, not letters");
    }

    #[test]
    fn a_removal_gives_no_validator_anothers_entry() {
        for remaining in [1, 2] {
            let mut lock = lock(remaining + 1);
            lock.definition.remove_validators(&[0].into());
            lock.validators.remove(0);

            for list in ["acme,bolt", "acme,bolt,cork", "Acme Staking Limited,Bolt Capital Partners"] {
                assert_eq!(texts(Some(list), &lock), texts(None, &lock));
            }
            assert_eq!(texts(Some("pool"), &lock)[0], "pool");
            assert_eq!(
                texts(Some(&format!("pool,{}=bolt", lock.validators[0].group_key.0)), &lock)[0],
                "bolt"
            );
        }
    }

    #[test]
    fn a_text_given_by_public_key_follows_its_validator() {
        let lock = lock(3);
        let [first, last] = [0, 2].map(|position| lock.validators[position].group_key.0);
        let foreign = PublicKeyBytes([7; 48]);

        let given = texts(Some(&format!("{last}=cork, {first} = a=b,{foreign}=gone")), &lock);
        assert!(given[0] == "a=b" && given[1].starts_with("phalanx/") && given[2] == "cork", "{given:?}");
        assert_eq!(texts(Some(&format!("pool,{last}=cork")), &lock), ["pool", "pool", "cork"]);
        assert_eq!(texts(Some("1+1=2"), &lock), ["1+1=2"; 3]);

        assert_eq!(texts(Some(&format!(r"{last}=Acme\, Inc.,pool")), &lock), ["pool", "pool", "Acme, Inc."]);

        for wrong in
            [format!("{last}=a,{last}=b"), format!("a,b,{last}=c"), format!("{last}={}", "x".repeat(33))]
        {
            assert!(check(&wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_text_that_could_reach_another_validator_is_ambiguous() {
        let key = PublicKeyBytes([7; 48]);
        for text in
            [&format!("{key}=Acme, Inc."), "8=Bolt,7=Acme", "#8 = Bolt", "0xa1b2c3=acme", "pool,0xa1b2…=acme"]
        {
            assert!(graffiti_ambiguity(text).is_some(), "{text}");
        }
        for text in [
            &format!(r"{key}=Acme\, Inc.,pool"),
            &format!("pool, {key}=a, {key}=b"),
            "1+1=2",
            "2027",
            "0xbeef",
            "a, b",
        ] {
            assert_eq!(graffiti_ambiguity(text), None, "{text}");
        }
    }
}
