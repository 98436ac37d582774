//! Reads config files, whose keys are flag names. Charon's config file is read from the same location as in Charon, so an existing Charon
//! directory works unchanged.

use std::path::Path;

use anyhow::{Context, bail, ensure};
use error_help::Explanation;
use net::{PeerAddress, RelaySource};
use saphyr_parser::{Event, Parser};
use store::config_file::{self, Entry, flag_name};
use store::migrations::escape_del;
use store::names;

use super::beacon_nodes::HEADERS;
use super::location::CHOOSE;
use super::own_paths::{Named, named_node, names_another_lock, own_paths};
use super::{DEFAULT_PREFIX, Origin, Setting, Settings};
use crate::errors::in_full;

/// The names of Charon's config files, in priority order. Only the first one that exists is read.
const OF_CHARON: [&str; 4] = ["charon.json", "charon.toml", "charon.yaml", "charon.yml"];

/// File names that look like Phalanx config files but are never read. Finding one produces a warning.
const MISNAMED: [&str; 3] = ["phalanx.json", "phalanx.yaml", "phalanx.yml"];

const MAX_SETTINGS: usize = 1_000;

/// The maximum number of broken lines that a command skips in one config file.
const MAX_SKIPPED: usize = 32;

impl Settings {
    pub(super) fn read_files(&mut self) -> anyhow::Result<()> {
        if let Some(named) = self.path("config-file") {
            // The image names its file of defaults for every command. That must not hide the operator's files.
            let has_only_defaults = self.read_named_file(&named)?;
            if !has_only_defaults {
                return Ok(());
            }
        }

        let ours = Path::new(names::CONFIGURATION);
        if ours.symlink_metadata().is_ok() && !self.has_read(ours) {
            let origin = Origin::File(ours.into());
            let reported = (self.warnings.len(), self.mistakes.len());
            let (text, entries) = self.parse_file(&origin, ours)?;

            // A node's own file is read later, and only if the command is about that node.
            self.is_inside_node = self.is_of_own_node(ours, &entries)?;
            if self.is_inside_node {
                self.warnings.truncate(reported.0);
                self.mistakes.truncate(reported.1);
            } else {
                self.offer_file(origin, ours, &text, entries)?;
            }
        }

        let mut others =
            OF_CHARON.iter().chain(&MISNAMED).filter(|name| Path::new(name).is_file()).peekable();
        if let Some(charons) = others.next_if(|name| OF_CHARON.contains(name)) {
            let origin = Origin::CharonFile(charons.into());
            if self.is_inside_node && self.get("data-dir").or(self.get("lock-file")).is_none() {
                self.later_file = Some(origin);
            } else {
                self.read_file(origin)?;
            }
        }
        let unread = |name| format!("ignoring {name}: move its settings to {}", names::CONFIGURATION);
        self.warnings.extend(others.map(unread));
        Ok(())
    }

    /// Returns true if the file has defaults, and nothing else.
    fn read_named_file(&mut self, path: &Path) -> anyhow::Result<bool> {
        let origin = Origin::File(path.into());
        let (text, mut entries) = self.parse_file(&origin, path)?;
        let has_only_defaults =
            !entries.is_empty() && entries.iter().all(|entry| entry.name.starts_with(DEFAULT_PREFIX));

        if self.is_of_own_node(path, &entries)? {
            for (flag, name) in own_paths(&entries) {
                // A relative path stays relative, so that a node finds the file after its working directory is renamed.
                let own = Path::new(".").join(path.with_file_name(name)).display().to_string();
                entries
                    .iter_mut()
                    .filter(|entry| entry.name == flag)
                    .for_each(|entry| entry.items = vec![own.clone()]);
            }
        }
        self.offer_file(origin, path, &text, entries)?;
        Ok(has_only_defaults)
    }

    fn is_of_own_node(&self, path: &Path, entries: &[Entry]) -> anyhow::Result<bool> {
        if !self.has_directory() {
            return Ok(false);
        }

        let named = named_node(path, entries);
        ensure!(
            named != Named::Unclear || self.get("data-dir").or(self.get("lock-file")).is_some(),
            Explanation::new(format!(
                "{} is in one node's directory, but its lock-file points to another",
                path.display()
            ))
            .help(format!("{CHOOSE}, or correct the paths in that file"))
        );
        Ok(named != Named::Other)
    }

    pub(super) fn read_file(&mut self, origin: Origin) -> anyhow::Result<()> {
        let Some(path) = origin.file().cloned() else { return Ok(()) };
        let (text, mut entries) = self.parse_file(&origin, &path)?;

        if origin.node_file().is_some() {
            let is_elsewhere = names_another_lock(&path, &entries);
            // A moved directory keeps its paths, and another node may have taken its place.
            let is_moved = own_paths(&entries).iter().any(|(flag, _)| *flag == "private-key-file");
            ensure!(
                !(is_elsewhere && !is_moved && self.starts_node() && self.given("lock-file").is_none()),
                Explanation::new(format!("lock-file in {origin} is not the cluster lock in that directory"))
                    .help("delete the line, or pass the file with --config-file")
            );
            for entry in entries
                .iter()
                .filter(|entry| entry.name == "data-dir" || (entry.name == "lock-file" && is_elsewhere))
            {
                self.warnings.push(format!(
                    "ignoring {} in {origin}: the file is already in the data directory. The setting only applies if you pass the file \
                     with --config-file",
                    entry.name
                ));
            }

            let own = own_paths(&entries);
            self.has_keystores_of_up |= own.iter().any(|(flag, _)| *flag == "validator-keys-dir");
            entries.retain(|entry| own.iter().all(|(flag, _)| *flag != entry.name));
        }
        self.offer_file(origin, &path, &text, entries)
    }

    fn offer_file(
        &mut self,
        origin: Origin,
        path: &Path,
        text: &str,
        mut entries: Vec<Entry>,
    ) -> anyhow::Result<()> {
        self.migration.hold(path, text, &mut entries);
        self.files.push(origin.clone());
        self.offer_entries(entries, &origin)
    }

    pub(super) fn offer_entries(&mut self, entries: Vec<Entry>, origin: &Origin) -> anyhow::Result<()> {
        let mut settings = Vec::new();
        for Entry { name, items } in entries {
            let value = joined(origin, &name, items, &mut self.warnings);
            match name.strip_prefix(DEFAULT_PREFIX) {
                Some(name) => self.package_defaults.push(Setting::new(name, value, origin.clone())),
                None => settings.push(Setting::new(&name, value, origin.clone())),
            }
        }

        self.hold_pinned(&mut settings);
        self.offer(settings)
    }

    pub(super) fn parse_file(
        &mut self,
        origin: &Origin,
        path: &Path,
    ) -> anyhow::Result<(String, Vec<Entry>)> {
        let is_yaml = origin.is_charons() && path.extension().is_none_or(|end| end != "toml");
        let text = config_file::read(path).map(|text| escape_del(&text));
        // In a file that is not only the node's, a readable line may be one that the command must not miss.
        let can_do_without = if text.is_ok() { origin.node_file().is_some() } else { origin.is_of_node() };

        let parsed = text.map_err(anyhow::Error::from).and_then(|text| {
            let entries = if is_yaml { parse_yaml(path, &text)? } else { self.parse_toml(origin, &text)? };
            let count = entries.len();
            ensure!(
                count <= MAX_SETTINGS,
                "{origin} has {count} settings; the limit for a config file is {MAX_SETTINGS}"
            );
            Ok((text, entries))
        });
        match parsed {
            Err(error) if can_do_without && self.has_directory() && !self.describes_node() => {
                self.report_mistake(origin, in_full(&error));
                Ok(Default::default())
            }
            parsed => parsed,
        }
    }

    /// Leaves out the broken lines that the command can do without.
    fn parse_toml(&mut self, origin: &Origin, text: &str) -> anyhow::Result<Vec<Entry>> {
        let mut result = config_file::parse(text);
        let invalid = match &result {
            Ok(_) => return Ok(result?),
            Err(error) => format!("{origin} is not valid TOML: {error}"),
        };

        let mut lines = Vec::from_iter(text.lines());
        let mut skipped = Vec::new();
        while let Err(error) = &result {
            // An unclosed list is only noticed after its last line.
            let broken = lines.iter().take(error.line).rposition(|line| !line.trim().is_empty());
            let line = broken.map_or("", |at| std::mem::take(&mut lines[at]));
            let key = flag_name(line.split(['=', ':']).next().unwrap_or_default().trim());
            ensure!(skipped.len() < MAX_SKIPPED && self.can_skip_line(&key, origin), invalid);

            skipped.push(key);
            result = config_file::parse(&lines.join("\n"));
        }

        // Without their beacon nodes, the headers could go to others.
        let mut entries = result?;
        entries.retain(|entry| entry.name != HEADERS || !skipped.iter().any(|key| key.contains("beacon")));
        self.report_mistake(origin, format!("{invalid}. The node will not start until you fix this"));
        Ok(entries)
    }
}

/// Returns the values in a TOML file by flag name, or none if it is unreadable.
pub(super) fn values_in(path: &Path) -> impl Iterator<Item = (String, String)> + use<> {
    let text = escape_del(&config_file::read(path).unwrap_or_default());
    config_file::parse(&text).unwrap_or_default().into_iter().map(|entry| (entry.name.clone(), entry.value()))
}

/// Joins a list setting's items with commas. Drops any peer or relay address that could not be parsed back from the joined list, for
/// example because it contains a comma. Another operator may have sent that address to `phalanx up`, and must not be able to stop this node
/// from starting.
fn joined(origin: &Origin, flag: &str, mut items: Vec<String>, warnings: &mut Vec<String>) -> String {
    let is_odd = |character: char| character == ',' || character.is_control() || character.is_whitespace();
    let is_relay = |text: &str| text.parse::<RelaySource>().is_ok();
    let breaks_list = |item: &str| match flag {
        "p2p-peers" => item.split_once('=').is_some_and(|(_, address)| {
            address.contains(is_odd)
                && PeerAddress { peer: 0, address: address.to_owned() }.multiaddr().is_ok()
        }),
        "p2p-relays" => {
            is_relay(item) && (item.contains('\0') || !urls_in(item).iter().all(|url| is_relay(url)))
        }
        _ => false,
    };
    let count = items.len();
    items.retain(|item| !breaks_list(item));
    if items.len() < count {
        warnings.push(format!(
            "{origin}: ignoring an address in {flag} that contains a comma, space or control character. Remove it"
        ));
    }
    items.join(",")
}

/// Splits a list of URLs at the commas that are not part of a query or a password.
fn urls_in(list: &str) -> Vec<String> {
    let mut urls: Vec<String> = Vec::new();
    for part in list.split(',').map(str::trim) {
        match urls.last_mut() {
            Some(last) if super::value::continues(last, part) => *last = format!("{last}%2C{part}"),
            _ => urls.push(part.to_owned()),
        }
    }
    urls
}

/// Parses a YAML config file. Values are kept as raw text, because YAML would parse an unquoted address as a number.
fn parse_yaml(path: &Path, text: &str) -> anyhow::Result<Vec<Entry>> {
    let flat = || format!("{}: each setting must be a value or a list of values", path.display());
    let mut settings = Vec::new();
    let mut key = None::<String>;
    let mut list = None::<Vec<String>>;
    let is_null = |value: &str| ["~", "null", "Null", "NULL"].contains(&value);
    let mut depth = 0;
    for event in Parser::new_from_str(text) {
        let (event, _) = event.with_context(|| format!("{} is not valid YAML", path.display()))?;
        match event {
            Event::MappingStart(..) if depth == 0 => depth = 1,
            Event::Scalar(value, ..) if depth == 1 => match (&mut list, key.take()) {
                (Some(items), known) => {
                    items.push(if is_null(&value) { String::new() } else { value.into_owned() });
                    key = known;
                }
                (None, Some(key)) if is_null(&value) => {
                    settings.push(Entry { name: flag_name(&key), items: Vec::new() })
                }
                (None, Some(key)) => {
                    settings.push(Entry { name: flag_name(&key), items: vec![value.into_owned()] })
                }
                (None, None) => key = Some(value.into_owned()),
            },
            Event::SequenceStart(..) if key.is_some() && list.is_none() => list = Some(Vec::new()),
            Event::SequenceEnd => {
                let (key, items) = key.take().zip(list.take()).with_context(flat)?;
                settings.push(Entry::of_list(flag_name(&key), items));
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

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(name: &str, text: &str) -> Result<String, String> {
        let place = tempfile::tempdir().expect("a directory");
        let path = place.path().join(name);
        std::fs::write(&path, text).expect("written");

        let origin = Origin::CharonFile(path.clone());
        let (_, entries) =
            Settings::new().parse_file(&origin, &path).map_err(|error| format!("{error:#}"))?;
        let shown = entries.into_iter().map(|Entry { name, items }| {
            format!("{name}={}", joined(&origin, &name, items, &mut Vec::new()))
        });
        Ok(Vec::from_iter(shown).join(" "))
    }

    #[test]
    fn an_item_of_a_list_of_graffiti_is_never_split() {
        for (name, text, expected) in [
            ("a.toml", r#"graffiti = ["Acme, Inc.", 'a\,b']"#, r"Acme\, Inc.,a\,b"),
            ("a.toml", r#"graffiti = ["Acme, Inc."]"#, r"Acme\, Inc."),
            ("a.yaml", "graffiti: ['Acme, Inc.', bolt]", r"Acme\, Inc.,bolt"),
            ("a.toml", r#"graffiti = "acme,bolt""#, "acme,bolt"),
        ] {
            assert_eq!(settings(name, text), Ok(format!("graffiti={expected}")));
        }
    }

    #[test]
    fn both_formats_have_values_and_lists() {
        let toml =
            "builder-api = true\nrecord_minutes = 5\nbeacon-node-endpoints = [\"http://a\", \"http://b\"]\n";
        assert_eq!(
            settings("a.toml", toml).expect("valid"),
            "builder-api=true record-minutes=5 beacon-node-endpoints=http://a,http://b"
        );
        let yaml = "# node 1\nbuilder-api: true\nfee: 0x00000000219ab540356cbb839cbe05303d7705fa\nlist:\n  - a\n  - 2\nflow: [b, c]\nempty:\n";
        assert_eq!(
            settings("a.yaml", yaml).expect("valid"),
            "builder-api=true fee=0x00000000219ab540356cbb839cbe05303d7705fa list=a,2 flow=b,c empty="
        );
        let json = r#"{"builder-api": true, "beacon-node-endpoints": ["http://a", "http://b"]}"#;
        assert_eq!(
            settings("a.yaml", json).expect("valid"),
            "builder-api=true beacon-node-endpoints=http://a,http://b"
        );
        for empty in ["", "# nothing\n", "---\n"] {
            assert_eq!(settings("a.yaml", empty).as_deref(), Ok(""), "{empty:?}");
        }
    }

    #[test]
    fn an_item_may_still_hold_several_addresses() {
        let toml = r#"p2p-peers = ["1=a:1,2=/ip4/192.0.2.1/tcp/1", "1=/dns/a/tcp/1,3=b:2"]
            p2p-relays = ["https://a,https://b"]"#;
        assert_eq!(
            settings("a.toml", toml).expect("valid"),
            "p2p-peers=1=a:1,2=/ip4/192.0.2.1/tcp/1,1=/dns/a/tcp/1,3=b:2 p2p-relays=https://a,https://b"
        );
    }

    #[test]
    fn deeper_files_are_refused() {
        for text in
            ["run:\n  builder-api: true\n", "- a\n", "a: [[b]]\n", "a: &x 1\nb: *x\n", "just text", "a: {b"]
        {
            assert!(settings("a.yaml", text).is_err(), "{text:?}");
        }
        for text in ["[run]\nbuilder-api = true\n", "a = [[1]]\n", "a = 1\na = 2\n", "a"] {
            assert!(settings("a.toml", text).is_err(), "{text:?}");
        }
        let long = format!("a: {}", "x".repeat(config_file::MAX_BYTES));
        assert!(settings("a.yaml", &long).expect_err("too long").contains("exceeds the limit"));
    }
}
