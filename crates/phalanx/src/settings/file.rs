//! Reads config files, whose keys are flag names. Charon's config file is read from the same location as in Charon, so an existing Charon
//! directory works unchanged.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, bail};
use net::{PeerAddress, RelaySource};
use saphyr_parser::{Event, Parser};
use store::names;

use super::rules::Rule;
use super::{DEFAULT_PREFIX, Origin, Setting, Settings};

/// The names of Charon's config files, in priority order. Only the first one that exists is read.
pub(super) const OF_CHARON: [&str; 4] = ["charon.json", "charon.toml", "charon.yaml", "charon.yml"];

/// File names that look like Phalanx config files but are never read. Finding one produces a warning.
pub(super) const MISNAMED: [&str; 3] = ["phalanx.json", "phalanx.yaml", "phalanx.yml"];

/// The start of the config file that `phalanx up` writes into the node's directory.
pub(crate) const MADE_BY_UP: &str = "# Made by `phalanx up`.";

/// The maximum size of a config file.
pub(super) const MAX_BYTES: u64 = 1 << 20;

/// The maximum number of settings in one config file.
const MAX_SETTINGS: usize = 1_000;

/// A config file's key-value pairs, in file order. Lists are comma-separated.
type Pairs = Vec<(String, String)>;

impl Settings {
    pub(super) fn read_file(&mut self, origin: Origin) -> anyhow::Result<()> {
        let (Origin::File(path) | Origin::CharonFile(path) | Origin::NodeFile(path)) = &origin else {
            return Ok(());
        };
        let is_yaml = origin.is_charons() && path.extension().is_none_or(|end| end != "toml");
        let mut pairs = match if is_yaml { read_yaml(path) } else { read_toml(path, &mut self.warnings) } {
            Err(error) if origin.node_file().is_some() && !self.follows(Rule::NeedsNodeFile) => {
                self.report_mistake(&origin, crate::errors::in_full(&error));
                return Ok(());
            }
            read => read?,
        };
        if pairs.len() > MAX_SETTINGS {
            bail!(
                "{} has {} settings; the limit for a config file is {MAX_SETTINGS}",
                path.display(),
                pairs.len()
            );
        }
        self.files.push(path.clone());
        let own =
            if origin.node_file().is_some() || self.is_of_up(path) { own_paths(&pairs) } else { Vec::new() };
        let own_name = |key: &str| own.iter().find(|(flag, _)| *flag == key).map(|(_, name)| *name);
        if self.path("config-file").as_ref() == Some(path) {
            for (key, value) in &mut pairs {
                let Some(name) = own_name(key) else { continue };
                // A relative path stays relative, so that a node finds the file after its working directory is renamed.
                *value = Path::new(".").join(path.with_file_name(name)).display().to_string();
            }
        } else {
            let is_elsewhere = names_another_lock(path, &pairs);
            self.has_keystores_of_up |= own_name("validator-keys-dir").is_some();
            let is_lost = |key: &str| key == "data-dir" || (key == "lock-file" && is_elsewhere);
            for (key, _) in pairs.iter().filter(|(key, _)| origin.node_file().is_some() && is_lost(key)) {
                self.warnings.push(format!(
                    "ignoring {key} in {origin}: the file is already in the data directory. The setting only applies if you pass the \
                     file with --config-file"
                ));
            }
            pairs.retain(|(key, _)| own_name(key).is_none());
        }
        let mut settings = Vec::new();
        for (key, value) in &pairs {
            match key.strip_prefix(DEFAULT_PREFIX) {
                Some(name) => self.package_defaults.push(Setting::new(name, value, origin.clone())),
                None => settings.push(Setting::new(key, value, origin.clone())),
            }
        }
        self.defer_migrated_lines(path, &mut settings);
        self.offer(settings)
    }

    /// Returns true if `path` is a config file that `phalanx up` wrote, its directory contains a cluster lock, and its `lock-file` setting
    /// does not name a different lock. Always false for a command that has no `--lock-file` flag.
    pub(super) fn is_of_up(&self, path: &Path) -> bool {
        self.flag("lock-file").is_some()
            && path.with_file_name(names::LOCK).exists()
            && read(path).is_ok_and(|text| text.starts_with(MADE_BY_UP))
            && !read_toml(path, &mut Vec::new()).is_ok_and(|pairs| names_another_lock(path, &pairs))
    }
}

pub(super) fn has_only_defaults(path: &Path) -> bool {
    read_toml(path, &mut Vec::new())
        .is_ok_and(|pairs| pairs.iter().all(|(key, _)| key.starts_with(DEFAULT_PREFIX)))
}

fn lock_in(pairs: &Pairs) -> Option<&Path> {
    pairs.iter().find(|(key, _)| key == "lock-file").map(|(_, value)| Path::new(value))
}

/// Returns true if the `lock-file` setting in the config file `file` names a different cluster lock than the `cluster-lock.json` next to
/// `file`.
///
/// A lock with another file name always counts as different. Otherwise the contents are compared, not the paths. So in a copy of a node's
/// directory, a setting that still points at the original lock does not count as different.
fn names_another_lock(file: &Path, pairs: &Pairs) -> bool {
    let own = || std::fs::read(file.with_file_name(names::LOCK)).ok();
    lock_in(pairs).is_some_and(|lock| {
        !lock.ends_with(names::LOCK) || std::fs::read(lock).is_ok_and(|named| Some(named) != own())
    })
}

/// Finds the path settings in a config file that follow the standard layout of a node's directory. Returns pairs of setting name and file
/// name.
///
/// `lock-file` qualifies if it points to a `cluster-lock.json`. `private-key-file` and `validator-keys-dir` qualify if they point to their
/// standard names in that lock's directory.
///
/// `phalanx up` writes such paths. They go stale if the node's directory is copied or moved. So the caller should ignore the written
/// directory, and look for each file name in the config file's own directory.
fn own_paths(pairs: &Pairs) -> Vec<(&'static str, &'static str)> {
    let Some(lock) = lock_in(pairs).filter(|lock| lock.ends_with(names::LOCK)) else { return Vec::new() };
    let all = [
        ("lock-file", names::LOCK),
        ("private-key-file", names::PRIVATE_KEY),
        ("validator-keys-dir", names::KEYSTORES),
    ];
    let is_own = |(flag, name): &(&str, &str)| {
        pairs.iter().any(|(key, value)| key == flag && *Path::new(value) == lock.with_file_name(name))
    };
    all.into_iter().filter(is_own).collect()
}

pub(super) fn is_same(one: &Path, other: &Path) -> bool {
    one == other || one.canonicalize().is_ok_and(|one| other.canonicalize().is_ok_and(|other| one == other))
}

/// Quotes text as a TOML string, which is a JSON string with DEL escaped as well.
pub(crate) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string().replace('\u{7f}', "\\u007f")
}

pub(super) fn read(path: &Path) -> anyhow::Result<String> {
    let cannot_read = || format!("cannot read config file {}", path.display());
    let length = std::fs::metadata(path).with_context(cannot_read)?.len();
    if length > MAX_BYTES {
        bail!("{} is {length} bytes; the limit for a config file is {MAX_BYTES}", path.display());
    }
    let bytes = std::fs::read(path).with_context(cannot_read)?;
    Ok(cluster::text::decode(&bytes).with_context(cannot_read)?.into_owned())
}

pub(super) fn read_toml(path: &Path, warnings: &mut Vec<String>) -> anyhow::Result<Pairs> {
    parse_toml(path, &read(path)?, warnings)
}

/// Parses the text of a TOML config file. `path` is only used in messages.
pub(super) fn parse_toml(path: &Path, text: &str, warnings: &mut Vec<String>) -> anyhow::Result<Pairs> {
    // TOML wants this character escaped, which `phalanx up` has not always done in the addresses of other operators.
    let text = text.replace('\u{7f}', "\\u007f");
    // The parser's own text quotes the line, which may have a secret.
    let table: BTreeMap<toml::Spanned<String>, toml::Value> = toml::from_str(&text).map_err(|error| {
        let before = text.bytes().take(error.span().map_or(0, |span| span.start));
        let line = before.filter(|byte| *byte == b'\n').count() + 1;
        anyhow::anyhow!("{} is not valid TOML: line {line}: {}", path.display(), error.message())
    })?;
    let mut table: Vec<_> = table.into_iter().collect();
    table.sort_by_key(|(key, _)| key.span().start);
    let setting = |(key, value): (toml::Spanned<String>, toml::Value)| {
        let key = key.into_inner();
        let value = match value {
            toml::Value::Array(items) => {
                let items = items.into_iter().map(toml_scalar).collect::<Option<Vec<_>>>();
                items.map(|items| joined(path, &flag_name(&key), items, warnings))
            }
            value => toml_scalar(value),
        };
        let value = value
            .with_context(|| format!("{}: {key} must be a value or a list of values", path.display()))?;
        if value.contains('\0') {
            bail!("{}: the value of {key} contains a NUL character; remove it", path.display());
        }
        Ok((flag_name(&key), value))
    };
    table.into_iter().map(setting).collect()
}

/// Joins a list setting's items with commas. Drops any peer or relay address that could not be parsed back from the joined list, for
/// example because it contains a comma. Another operator may have sent that address to `phalanx up`, and must not be able to stop this node
/// from starting.
fn joined(path: &Path, flag: &str, mut items: Vec<String>, warnings: &mut Vec<String>) -> String {
    let is_odd = |character: char| character == ',' || character.is_control() || character.is_whitespace();
    let is_relay = |text: &str| text.parse::<RelaySource>().is_ok();
    let breaks_list = |item: &str| match flag {
        "p2p-peers" => item.split_once('=').is_some_and(|(_, address)| {
            address.contains(is_odd)
                && PeerAddress { peer: 0, address: address.to_owned() }.multiaddr().is_ok()
        }),
        "p2p-relays" => {
            is_relay(item) && (item.contains('\0') || !item.split(',').map(str::trim).all(is_relay))
        }
        _ => false,
    };
    let count = items.len();
    items.retain(|item| !breaks_list(item));
    if items.len() < count {
        warnings.push(format!(
            "{}: ignoring an address in {flag} that contains a comma, space or control character. Remove it",
            path.display()
        ));
    }
    items.join(",")
}

fn toml_scalar(value: toml::Value) -> Option<String> {
    match value {
        toml::Value::String(text) => Some(text),
        toml::Value::Integer(number) => Some(number.to_string()),
        toml::Value::Float(number) => Some(number.to_string()),
        toml::Value::Boolean(is_set) => Some(is_set.to_string()),
        _ => None,
    }
}

/// Reads a YAML config file. Values are kept as raw text, because YAML would parse an unquoted address as a number.
fn read_yaml(path: &Path) -> anyhow::Result<Pairs> {
    let text = read(path)?;
    let flat = || format!("{}: each setting must be a value or a list of values", path.display());
    let mut settings = Vec::new();
    let mut key = None::<String>;
    let mut list = None::<Vec<String>>;
    let is_null = |value: &str| ["~", "null", "Null", "NULL"].contains(&value);
    let mut depth = 0;
    for event in Parser::new_from_str(&text) {
        let (event, _) = event.with_context(|| format!("{} is not valid YAML", path.display()))?;
        match event {
            Event::MappingStart(..) if depth == 0 => depth = 1,
            Event::Scalar(value, ..) if depth == 1 => match (&mut list, key.take()) {
                (Some(items), known) => {
                    items.push(if is_null(&value) { String::new() } else { value.into_owned() });
                    key = known;
                }
                (None, Some(key)) if is_null(&value) => settings.push((flag_name(&key), String::new())),
                (None, Some(key)) => settings.push((flag_name(&key), value.into_owned())),
                (None, None) => key = Some(value.into_owned()),
            },
            Event::SequenceStart(..) if key.is_some() && list.is_none() => list = Some(Vec::new()),
            Event::SequenceEnd => {
                let (key, items) = key.take().zip(list.take()).with_context(flat)?;
                settings.push((flag_name(&key), items.join(",")));
            }
            Event::MappingStart(..) | Event::SequenceStart(..) | Event::Alias(_) => bail!(flat()),
            // An empty file, or one with comments only.
            Event::Scalar(value, ..) if value.is_empty() || is_null(&value) => {}
            Event::Scalar(..) => bail!(flat()),
            _ => {}
        }
    }
    Ok(settings)
}

pub(super) fn flag_name(key: &str) -> String {
    key.trim_start_matches("--").to_lowercase().replace('_', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_toml(path: &Path) -> anyhow::Result<Pairs> {
        super::read_toml(path, &mut Vec::new())
    }

    fn settings(read: fn(&Path) -> anyhow::Result<Pairs>, text: &str) -> Result<String, String> {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), text).expect("written");
        let settings = read(file.path()).map_err(|error| format!("{error:#}"))?;
        Ok(settings.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn both_formats_have_values_and_lists() {
        let toml =
            "builder-api = true\nrecord_minutes = 5\nbeacon-node-endpoints = [\"http://a\", \"http://b\"]\n";
        assert_eq!(
            settings(read_toml, toml).expect("valid"),
            "builder-api=true record-minutes=5 beacon-node-endpoints=http://a,http://b"
        );
        let yaml = "# node 1\nbuilder-api: true\nfee: 0x00000000219ab540356cbb839cbe05303d7705fa\nlist:\n  - a\n  - 2\nflow: [b, c]\nempty:\n";
        assert_eq!(
            settings(read_yaml, yaml).expect("valid"),
            "builder-api=true fee=0x00000000219ab540356cbb839cbe05303d7705fa list=a,2 flow=b,c empty="
        );
        let json = r#"{"builder-api": true, "beacon-node-endpoints": ["http://a", "http://b"]}"#;
        assert_eq!(
            settings(read_yaml, json).expect("valid"),
            "builder-api=true beacon-node-endpoints=http://a,http://b"
        );
        for empty in ["", "# nothing\n", "---\n"] {
            assert_eq!(settings(read_yaml, empty).as_deref(), Ok(""), "{empty:?}");
        }
    }

    #[test]
    fn an_item_may_still_hold_several_addresses() {
        let toml = r#"p2p-peers = ["1=a:1,2=/ip4/192.0.2.1/tcp/1", "1=/dns/a/tcp/1,3=b:2"]
            p2p-relays = ["https://a,https://b"]"#;
        assert_eq!(
            settings(read_toml, toml).expect("valid"),
            "p2p-peers=1=a:1,2=/ip4/192.0.2.1/tcp/1,1=/dns/a/tcp/1,3=b:2 p2p-relays=https://a,https://b"
        );
        assert!(
            settings(read_toml, r#"nickname = "a\u0000""#)
                .expect_err("no variable can hold it")
                .contains("NUL")
        );
    }

    #[test]
    fn deeper_files_are_refused() {
        for text in
            ["run:\n  builder-api: true\n", "- a\n", "a: [[b]]\n", "a: &x 1\nb: *x\n", "just text", "a: {b"]
        {
            assert!(settings(read_yaml, text).is_err(), "{text:?}");
        }
        for text in ["[run]\nbuilder-api = true\n", "a = [[1]]\n", "a = 1\na = 2\n", "a"] {
            assert!(settings(read_toml, text).is_err(), "{text:?}");
        }
        let long = format!("a: {}", "x".repeat(MAX_BYTES as usize));
        assert!(settings(read_yaml, &long).expect_err("too long").contains("the limit for a config file"));
    }
}
