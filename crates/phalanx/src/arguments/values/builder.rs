//! Parses an entry of the cluster's builder list, as an operator writes it: `URL[,key=KEY]…[,trust=ETH]`.

use cluster::builders::Builder;
use url::{Host, Url};

use super::network::service;
use super::quantity::Eth;
use super::text::bare;

const FORM: &str = "write a builder as https://HOST, https://HOST,key=0x… or https://HOST,key=0x…,trust=0.5";

const SEVERAL_ADDRESSES: &str = "this looks like several addresses. Put spaces between builders";

/// A builder given on the command line, validated for the cluster's builder list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NamedBuilder(pub(crate) Builder);

/// The builders in one command-line argument, separated by whitespace. The argument may thus be the contents of a file with one builder per
/// line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NamedBuilders(pub(crate) Vec<NamedBuilder>);

impl NamedBuilders {
    /// Parses a whitespace-separated list of builders. Whitespace next to a comma, or before an amount's unit, is not a separator.
    pub(crate) fn parse(text: &str) -> Result<NamedBuilders, String> {
        let mut builders: Vec<String> = Vec::new();
        for word in bare(text.trim_start_matches('\u{feff}')).split_whitespace() {
            let is_unit =
                ["eth", "gwei"].contains(&word.split(',').next().unwrap_or_default().to_lowercase().as_str());
            match builders.last_mut() {
                Some(last)
                    if last.ends_with([',', '='])
                        || word.starts_with(',')
                        || (is_unit && last.contains("trust=")) =>
                {
                    last.push_str(word)
                }
                _ => builders.push(word.to_owned()),
            }
        }
        if builders.is_empty() {
            return Err(FORM.to_owned());
        }
        builders.iter().map(|text| NamedBuilder::parse(text)).collect::<Result<_, _>>().map(NamedBuilders)
    }
}

impl NamedBuilder {
    /// Parses one builder, written as `URL[,key=KEY]…[,trust=ETH]`. Error messages never quote `text`, because the URL may contain a
    /// password.
    pub(crate) fn parse(text: &str) -> Result<NamedBuilder, String> {
        let mut parts = bare(text).split(',').map(str::trim);
        let address = parts.next().unwrap_or_default();
        // Several addresses often make no valid URL.
        if has_several_addresses(address) {
            return Err(SEVERAL_ADDRESSES.to_owned());
        }
        let url = service(address).map_err(|_| FORM)?;
        if let Some(mistake) = builder_address_mistake(&url) {
            return Err(mistake.to_owned());
        }

        let mut builder = store::builders::from_url(&url)?;
        let mut trust = None;
        for part in parts {
            match part.split_once('=') {
                Some(("key", key)) => {
                    builder.keys.push(key.parse().map_err(|_| "a key must be 0x followed by 96 hex digits")?)
                }
                Some(("trust", _)) if trust.is_some() => {
                    return Err("trust= can only be given once per builder".to_owned());
                }
                Some(("trust", amount)) => trust = Some(amount.parse::<Eth>()?),
                _ => return Err(format!("{FORM}. Put spaces between builders")),
            }
        }
        builder.trusted_gwei = trust.map_or(0, |Eth(gwei)| gwei);
        builder.keys.sort_unstable();
        builder.keys.dedup();
        builder.check().map_err(|why| why.to_string())?;
        Ok(NamedBuilder(builder))
    }

    /// Formats this builder as a command line argument.
    pub(crate) fn to_argument(&self) -> String {
        let Builder { url, data, keys, trusted_gwei } = &self.0;
        let keys: String = keys.iter().map(|key| format!(",key={key}")).collect();
        format!("{url}#{}{keys},trust={trusted_gwei}gwei", const_hex::encode_prefixed(data))
    }
}

/// Returns the reason if a builder's URL is most likely a mistake. `phalanx suggest` rejects such a URL. In the node's own configuration it
/// only causes a warning, so that the node still starts.
pub(crate) fn builder_address_mistake(url: &Url) -> Option<&'static str> {
    if has_several_addresses(url.as_str()) {
        return Some(SEVERAL_ADDRESSES);
    }
    if url.username().starts_with("0x") {
        return Some(
            "remove the key before the @. It identifies an MEV relay to MEV-Boost, and may not be the key that signs bids after the \
             Gloas fork. Ask the builder for that key, and add it as ,key=0x… in `phalanx suggest builders`",
        );
    }

    let data = url.fragment().unwrap_or_default();
    if data.contains('=') {
        return Some(
            "only the MEV relay's host name belongs after #. Put a comma before key= and trust= in `phalanx suggest builders`",
        );
    }

    let is_local = match url.host()? {
        Host::Domain(name) => name == "localhost",
        Host::Ipv4(address) => address.is_loopback(),
        Host::Ipv6(address) => address.is_loopback(),
    };
    if is_local && data.is_empty() {
        return Some(
            "a sidecar needs the MEV relay's host name after #, as in http://127.0.0.1:18550#relay.example",
        );
    }
    None
}

fn has_several_addresses(text: &str) -> bool {
    let before_data = text.split('#').next().unwrap_or_default();
    before_data.matches("://").count() > 1 || text.contains(";http")
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str =
        "0xa99a76ed7796f7be22d5b7e85deeb7c5677e88e511e0b337618f8c4eb61349b4bf2d153f649f7b53359fe8b94a38e44c";

    #[test]
    fn a_builder_is_read_with_its_data_keys_and_trust() {
        for (text, url, name, keys, trusted_gwei) in [
            ("https://relay.example/".to_owned(), "https://relay.example", "relay.example", 0, 0),
            (
                format!("https://relay.example,key={KEY},key={KEY}"),
                "https://relay.example",
                "relay.example",
                1,
                0,
            ),
            (
                format!("http://127.0.0.1:18550#a.example, trust=0.5ETH, key={KEY}"),
                "http://127.0.0.1:18550",
                "a.example",
                1,
                500_000_000,
            ),
        ] {
            let named = NamedBuilder::parse(&text).expect("it is valid");
            let builder = &named.0;
            assert_eq!((builder.url.as_str(), builder.name().as_str()), (url, name));
            assert_eq!((builder.keys.len(), builder.trusted_gwei), (keys, trusted_gwei));
            assert_eq!(NamedBuilder::parse(&named.to_argument()).as_ref(), Ok(&named));
        }
    }

    #[test]
    fn one_argument_may_hold_several_builders() {
        for text in [
            "https://a.example\nhttps://b.example".to_owned(),
            "\u{feff}https://a.example\r\n\r\nhttps://b.example\r\n".to_owned(),
            "https://a.example/ https://b.example/".to_owned(),
            "'http://127.0.0.1:18550#a.example'\t'http://127.0.0.1:18550#b.example'".to_owned(),
            format!("https://a.example, trust=0.5 ETH ,key={KEY}\nhttps://b.example"),
        ] {
            let NamedBuilders(builders) = NamedBuilders::parse(&text).expect(&text);
            assert_eq!(
                Vec::from_iter(builders.iter().map(|named| named.0.name())),
                ["a.example", "b.example"]
            );
        }
        for text in [
            "",
            "https://a.example\nb.example",
            "https://a.examplehttps://b.example",
            "https://a.example/ trust=1",
        ] {
            assert!(NamedBuilders::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn an_error_names_the_fix_and_repeats_no_secret() {
        for (text, words) in [
            ("relay.example".to_owned(), "write a builder as"),
            ("https://a.example,https://b.example".to_owned(), "Put spaces between builders"),
            (format!("https://a.example#b.example;key={KEY}"), "Put a comma"),
            ("http://127.0.0.1:18550".to_owned(), "host name after #"),
            ("https://a.example,trust=1".to_owned(), "you must also give the key"),
            (format!("https://a.example,key={KEY},trust=0,5"), "write a builder as"),
            (format!("https://a.example,key={KEY},trust=1,trust=2"), "only be given once"),
            (format!("https://a.example,key={KEY},trust=500000000"), "For Gwei, add the unit"),
            (format!("https://{KEY}@a.example"), "remove the key"),
            ("https://a.example,key=0x12".to_owned(), "96 hex digits"),
            ("https://user:hunter2@a.example".to_owned(), "must not contain a username, password or query"),
            ("https://a.example?token=hunter2".to_owned(), "must not contain a username, password or query"),
        ] {
            let error = NamedBuilder::parse(&text).expect_err(&text);
            assert!(error.contains(words) && !error.contains("hunter2"), "{text}: {error}");
        }
    }
}
