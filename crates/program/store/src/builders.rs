//! Stores the cluster's list of builders, and parses the builders that an operator names by URL.

use cluster::Definition;
use cluster::builders::{Builder, BuilderList, DATA_MAX, InvalidBuilder};
use url::Url;

use crate::{DataDirectory, Error, json_file, names};

/// The maximum size of the file of builders. The longest valid list takes 10 KB.
const MAX_BYTES: usize = 64 << 10;

/// Reads the cluster's list of builders: the one that the operators last agreed on, or else the one in the cluster's definition.
pub fn read(data: &DataDirectory, definition: &Definition) -> BuilderList {
    read_stored(data).max(InitialBuilders::of(definition).list)
}

/// Returns the [unusable](InitialBuilders::unusable) builders of the definition, unless the operators have replaced its list.
pub fn unusable(data: &DataDirectory, definition: &Definition) -> Vec<(usize, InvalidBuilder)> {
    if read_stored(data).is_agreed() { Vec::new() } else { InitialBuilders::of(definition).unusable }
}

/// Reads the list that the operators last agreed on. It is empty if the file is missing or damaged. The peers then send the list again.
pub fn read_stored(data: &DataDirectory) -> BuilderList {
    let list = json_file::read_if_intact::<BuilderList>(&data.path(names::BUILDERS), MAX_BYTES);
    list.filter(|list| list.check().is_ok()).unwrap_or_default()
}

pub fn write(data: &DataDirectory, list: &BuilderList) -> Result<(), Error> {
    json_file::write(&data.path(names::BUILDERS), list, 0o644)
}

/// Whether the node has learned from its peers that the cluster accepts builder blocks. False if the file is missing or damaged.
pub fn read_learned_setting(data: &DataDirectory) -> bool {
    json_file::read_if_intact(&data.path(names::LEARNED_BUILDER_API), MAX_BYTES).unwrap_or(false)
}

/// Stores whether the cluster accepts blocks from builders. A node without its own `--builder-api` setting learns this from its peers, and
/// stores it so that it survives a restart.
///
/// # Errors
/// The file cannot be written.
pub fn write_learned_setting(data: &DataDirectory, takes_builders: bool) -> Result<(), Error> {
    json_file::write(&data.path(names::LEARNED_BUILDER_API), &takes_builders, 0o644)
}

/// The builders that a cluster's definition names.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct InitialBuilders {
    /// Older than any list that the operators agree on later. Its builders have no keys, so none is trusted.
    pub list: BuilderList,
    /// The entries that break a rule of the list, each with its position from 1. Their URLs may contain passwords.
    pub unusable: Vec<(usize, InvalidBuilder)>,
}

impl InitialBuilders {
    pub fn of(definition: &Definition) -> InitialBuilders {
        let mut initial = InitialBuilders::default();
        for (url, position) in definition.builder_urls.iter().zip(1..) {
            match with_builder(&initial.list, url) {
                Ok(longer) => initial.list = longer,
                Err(problem) => initial.unusable.push((position, problem)),
            }
        }
        initial
    }
}

fn with_builder(list: &BuilderList, url: &str) -> Result<BuilderList, InvalidBuilder> {
    let mut url: Url = url.parse().map_err(|_| InvalidBuilder::Url)?;
    // In a definition, the signed data is always the host name.
    url.set_fragment(None);
    let builder = from_url(&url).map_err(|_| InvalidBuilder::Url)?;

    let longer = BuilderList { timestamp: 1, builders: [list.builders.as_slice(), &[builder]].concat() };
    longer.check().map(|()| longer)
}

const SPECIAL_CHARACTERS_NEED_HEX: &str = "write this data as hex after #0x";

fn wrong_data_length() -> String {
    format!("a builder's signing data must be 1 to {DATA_MAX} bytes long")
}

/// Parses a builder's URL. The resulting builder has no public keys, and is not trusted for any payment that its bids merely promise
/// (`trusted_gwei` is 0).
///
/// The URL's fragment becomes `Builder::data`, the bytes that a proposer signs to authenticate its requests to this builder. The fragment
/// is either text, or hex with a `0x` prefix. Without a fragment, the host name is used.
///
/// # Errors
/// The URL has no host, or its fragment is invalid. The message does not quote the URL, which may contain a password.
pub fn from_url(url: &Url) -> Result<Builder, String> {
    let host = url.host_str().ok_or("a builder URL must include a host")?;
    let data = match url.fragment() {
        None | Some("") => host.as_bytes().to_vec(),
        Some(hex) if hex.starts_with("0x") => {
            const_hex::decode(hex).map_err(|_| "the data after #0x must be an even number of hex digits")?
        }
        // A `%` could be a URL escape or a literal character, so the text is ambiguous.
        Some(text) if text.contains('%') => return Err(SPECIAL_CHARACTERS_NEED_HEX.to_owned()),
        Some(text) => text.as_bytes().to_vec(),
    };
    if !(1..=DATA_MAX).contains(&data.len()) {
        return Err(wrong_data_length());
    }
    let mut address = url.clone();
    address.set_fragment(None);
    // A trailing slash is removed, because beacon nodes append the path of the request.
    let url = address.as_str().trim_end_matches('/').to_owned();
    Ok(Builder { url, data, keys: Vec::new(), trusted_gwei: 0 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_learned_setting_is_one_word_and_off_unless_it_can_be_read() {
        let place = tempfile::tempdir().expect("a directory");
        let data = DataDirectory::at(place.path());
        let file = place.path().join("learned-builder-api.json");
        assert!(!read_learned_setting(&data));
        for (setting, stored) in [(false, "false"), (true, "true")] {
            write_learned_setting(&data, setting).expect("it is written");
            assert_eq!(std::fs::read_to_string(&file).expect("it is there"), stored);
            assert_eq!(read_learned_setting(&data), setting);
        }
        std::fs::write(&file, "tr").expect("it is written");
        assert!(!read_learned_setting(&data));
    }

    #[test]
    fn the_stored_form_never_changes_and_a_damaged_file_is_no_list() {
        let place = tempfile::tempdir().expect("a directory");
        let data = DataDirectory::at(place.path());
        let file = place.path().join("builders.json");
        let json = concat!(
            r#"{"timestamp":1798000000,"builders":[{"url":"https://relay.example","data":"0x72656c6179","keys":["#,
            r#""0xa99a76ed7796f7be22d5b7e85deeb7c5677e88e511e0b337618f8c4eb61349b4bf2d153f649f7b53359fe8b94a38e44c"],"#,
            r#""trusted_gwei":500000000}]}"#
        );
        std::fs::write(&file, json).expect("written");
        let list = read_stored(&data);
        assert_eq!((list.builders[0].name().as_str(), list.builders[0].trusted_gwei), ("relay", 500_000_000));
        write(&data, &list).expect("written");
        assert_eq!(std::fs::read_to_string(&file).expect("read"), json);

        for damaged in [&json[..60], &json.replace("https", "ftp")] {
            std::fs::write(&file, damaged).expect("written");
            assert_eq!(read_stored(&data), BuilderList::default());
        }
    }

    fn definition_with(urls: &[&str]) -> Definition {
        let builders: Vec<_> = urls.iter().map(|url| serde_json::json!({ "url": url })).collect();
        let json =
            serde_json::json!({ "version": "v1.12.0", "fork_version": "0x00000000", "builders": builders });
        Definition::parse(json.to_string().as_bytes()).expect("a definition")
    }

    #[test]
    fn the_builders_of_the_definition_count_until_the_operators_agree_on_others() {
        let place = tempfile::tempdir().expect("a directory");
        let data = DataDirectory::at(place.path());
        assert!(!read(&data, &definition_with(&[])).is_agreed());

        let definition = definition_with(&["https://A.example/", "http://b.example:8080/path#ignored"]);
        let list = read(&data, &definition);
        let builders: Vec<_> =
            list.builders.iter().map(|builder| (builder.url.as_str(), builder.name())).collect();
        assert_eq!(
            builders,
            [
                ("https://a.example", "a.example".to_owned()),
                ("http://b.example:8080/path", "b.example".to_owned())
            ]
        );
        assert!(list.is_agreed() && list.builders.iter().all(|builder| builder.trusted_gwei == 0));

        let none = BuilderList { timestamp: 1_798_000_000, builders: Vec::new() };
        write(&data, &none).expect("written");
        assert_eq!(read(&data, &definition), none);
    }

    #[test]
    fn an_unusable_builder_of_the_definition_does_not_cost_the_others() {
        let mut urls = vec!["https://me:secret@a.example".to_owned(), "nonsense".to_owned()];
        urls.extend([0, 0, 1, 2, 3, 4, 5, 6, 7, 8].map(|number| format!("https://{number}.example")));
        let urls: Vec<&str> = urls.iter().map(String::as_str).collect();

        let InitialBuilders { list, unusable } = InitialBuilders::of(&definition_with(&urls));
        assert_eq!(list.builders.len(), 8);
        assert_eq!(
            unusable,
            [
                (1, InvalidBuilder::Url),
                (2, InvalidBuilder::Url),
                (4, InvalidBuilder::Repeated("0.example".to_owned())),
                (12, InvalidBuilder::TooMany)
            ]
        );
    }

    #[test]
    fn the_signed_data_is_the_fragment_or_else_the_host() {
        let builder = |url: &str| from_url(&url.parse().expect("a URL"));
        for (url, address, name) in [
            (
                "https://Builder.Example:9443/path?a=b",
                "https://builder.example:9443/path?a=b",
                "builder.example",
            ),
            ("https://0xab@bücher.example/", "https://0xab@xn--bcher-kva.example", "xn--bcher-kva.example"),
            ("http://[2001:db8:0:0::1]:80", "http://[2001:db8::1]", "[2001:db8::1]"),
            ("http://127.0.0.1:18550#", "http://127.0.0.1:18550", "127.0.0.1"),
            ("http://127.0.0.1:18550#0x72656c6179", "http://127.0.0.1:18550", "relay"),
            ("http://127.0.0.1:18550/#relay.example", "http://127.0.0.1:18550", "relay.example"),
        ] {
            let builder = builder(url).expect("it is valid");
            assert_eq!((builder.url.as_str(), builder.name().as_str()), (address, name));
        }
        let long = format!("http://a#{}", "b".repeat(DATA_MAX + 1));
        for url in
            ["unix:/run/builder", "http://a#0x", "http://a#0x123", "http://a#0xzz", "http://a#b c", &long]
        {
            assert!(builder(url).is_err(), "{url}");
        }
    }
}
