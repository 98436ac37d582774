//! Configuration files: a third source of flags, after the command line and the environment.
//!
//! A key has the name of a flag. `phalanx.toml` is Phalanx's own; `charon.yaml` (or `.yml`, `.toml`, `.json`) is read where
//! Charon reads it, in the current directory, so that a directory of Charon just works. If another file is named, it is the
//! only one. The values become environment variables, unless these are set.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::{Context, bail};
use net::{PeerAddress, RelaySource};
use saphyr_parser::{Event, Parser};
use store::names;

use crate::environment::says_something;

/// The flag and the variable that name another file than `phalanx.toml`.
pub(crate) const FLAG: &str = "--config-file";
pub(crate) const VARIABLE: &str = "PHALANX_CONFIG_FILE";

/// The files that Charon reads, of which the first counts.
const CHARONS: [(&str, Reader); 4] = [
    ("charon.json", read_yaml),
    ("charon.toml", read_toml),
    ("charon.yaml", read_yaml),
    ("charon.yml", read_yaml),
];

/// Reads the settings of a file.
type Reader = fn(&Path) -> anyhow::Result<Vec<(String, String)>>;

/// Longest configuration file.
const MAX_BYTES: u64 = 1 << 20;

/// The variables that were set from files, each with its file.
static FROM_FILES: OnceLock<Vec<(String, PathBuf)>> = OnceLock::new();

/// Reads the configuration files and sets variables from them. `is_flag` tells whether a command has such a flag.
///
/// # Errors
/// A file cannot be read, is no flat list of flags, or names a flag that does not exist.
pub(crate) fn load(is_flag: impl Fn(&str) -> bool) -> anyhow::Result<()> {
    let mut loaded = Vec::new();
    let named = named_file(std::env::args());
    let ours =
        named.clone().or_else(|| Some(PathBuf::from(names::CONFIGURATION)).filter(|path| path.is_file()));
    if let Some(path) = ours {
        let settings = read_toml(&path)?;
        if let Some((key, _)) = settings.iter().find(|(key, _)| !is_flag(key)) {
            bail!("{}: there is no flag --{key}; `phalanx run --help` lists them", path.display());
        }
        set("PHALANX", settings, &path, &mut loaded);
    }
    let charons = CHARONS.into_iter().find(|(name, _)| named.is_none() && Path::new(name).is_file());
    if let Some((name, read)) = charons {
        let path = PathBuf::from(name);
        set("CHARON", read(&path)?, &path, &mut loaded);
    }
    // Only this function sets it, and it is called once.
    let _ = FROM_FILES.set(loaded);
    Ok(())
}

/// The variables that were set from files, each with its file.
pub(crate) fn from_files() -> &'static [(String, PathBuf)] {
    FROM_FILES.get().map_or(&[], Vec::as_slice)
}

/// The file that the command line or the environment names.
fn named_file(arguments: impl Iterator<Item = String>) -> Option<PathBuf> {
    let mut arguments = arguments.skip(1);
    while let Some(argument) = arguments.next() {
        match argument.strip_prefix(FLAG) {
            Some("") => return arguments.next().map(PathBuf::from),
            Some(value) if value.starts_with('=') => return Some(PathBuf::from(&value[1..])),
            _ => {}
        }
    }
    std::env::var_os(VARIABLE).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// Sets variables that are not set. A variable of either prefix wins over the file.
fn set(prefix: &str, settings: Vec<(String, String)>, path: &Path, loaded: &mut Vec<(String, PathBuf)>) {
    for (key, value) in settings {
        let name = key.to_uppercase().replace('-', "_");
        let is_set = ["PHALANX", "CHARON"].iter().any(|prefix| says_something(&format!("{prefix}_{name}")));
        if !is_set && !value.is_empty() {
            let variable = format!("{prefix}_{name}");
            // SAFETY: `main` calls this before it starts any thread, so no other thread can read the environment.
            unsafe { std::env::set_var(&variable, value) };
            loaded.push((variable, path.to_owned()));
        }
    }
}

fn read(path: &Path) -> anyhow::Result<String> {
    let cannot_read = || format!("cannot read the configuration file {}", path.display());
    let length = std::fs::metadata(path).with_context(cannot_read)?.len();
    if length > MAX_BYTES {
        bail!("{} has {length} bytes; a configuration file has at most {MAX_BYTES}", path.display());
    }
    let bytes = std::fs::read(path).with_context(cannot_read)?;
    Ok(cluster::text::decode(&bytes).with_context(cannot_read)?.into_owned())
}

/// The settings of a file, each with its value; lists are comma separated.
pub(crate) fn read_toml(path: &Path) -> anyhow::Result<Vec<(String, String)>> {
    // TOML wants this character escaped, which `phalanx up` has not always done in the addresses of other operators.
    let text = read(path)?.replace('\u{7f}', "\\u007f");
    // The parser's own text quotes the line, which may have a secret.
    let table: toml::Table = text.parse().map_err(|error: toml::de::Error| {
        let before = text.bytes().take(error.span().map_or(0, |span| span.start));
        let line = before.filter(|byte| *byte == b'\n').count() + 1;
        anyhow::anyhow!("{} is not valid TOML: line {line}: {}", path.display(), error.message())
    })?;
    let setting = |(key, value): (String, toml::Value)| {
        let value = match value {
            toml::Value::Array(items) => {
                let items = items.into_iter().map(toml_scalar).collect::<Option<Vec<_>>>();
                items.map(|items| joined(path, &flag_name(&key), items))
            }
            value => toml_scalar(value),
        };
        let value = value
            .with_context(|| format!("{}: {key} is neither a value nor a list of values", path.display()))?;
        if value.contains('\0') {
            bail!("{}: the value of {key} has a NUL character; remove it", path.display());
        }
        Ok((flag_name(&key), value))
    };
    table.into_iter().map(setting).collect()
}

/// The items of a list, comma separated. An address that would not come out of such a list as it went in is left out: another
/// operator may have sent it to `phalanx up`, and must not keep this node from starting.
fn joined(path: &Path, flag: &str, mut items: Vec<String>) -> String {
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
        eprintln!(
            "warning: {}: {flag} has an address with a comma, a space or a control character, which is not used. Remove it",
            path.display()
        );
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

/// Reads values as they are written, since YAML takes an address without quotes for a number.
fn read_yaml(path: &Path) -> anyhow::Result<Vec<(String, String)>> {
    let text = read(path)?;
    let flat = || format!("{}: a flag has a value or a list of values", path.display());
    let (mut settings, mut key, mut list) = (Vec::new(), None::<String>, None::<Vec<String>>);
    let mut depth = 0;
    for event in Parser::new_from_str(&text) {
        let (event, _) = event.with_context(|| format!("{} is not valid YAML", path.display()))?;
        match event {
            Event::MappingStart(..) if depth == 0 => depth = 1,
            Event::Scalar(value, ..) if depth == 1 => match (&mut list, key.take()) {
                (Some(items), known) => {
                    items.push(value.into_owned());
                    key = known;
                }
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
            Event::Scalar(value, ..) if value.is_empty() || value == "~" => {}
            Event::Scalar(..) => bail!(flat()),
            _ => {}
        }
    }
    Ok(settings)
}

fn flag_name(key: &str) -> String {
    key.trim_start_matches("--").to_lowercase().replace('_', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(read: Reader, text: &str) -> Result<String, String> {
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
            "beacon-node-endpoints=http://a,http://b builder-api=true record-minutes=5"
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
        assert!(settings(read_yaml, &long).expect_err("too long").contains("at most"));
    }

    #[test]
    fn the_flag_names_the_file() {
        let file = |arguments: &[&str]| {
            named_file(["phalanx", "run"].iter().chain(arguments).map(ToString::to_string))
        };
        assert_eq!(file(&["--config-file", "a.toml"]), Some("a.toml".into()));
        assert_eq!(file(&["--builder-api", "--config-file=b.toml"]), Some("b.toml".into()));
    }
}
