//! Reads the TOML files whose keys are flag names: `phalanx.toml`, `fleet.toml` and `last-start.toml`.

use std::collections::BTreeMap;
use std::path::Path;

use toml::{Spanned, Value};
use toml_writer::{ToTomlValue, TomlStringBuilder};

use crate::{Error, cluster_files};

pub const MAX_BYTES: usize = 1 << 20;

/// The prefix of a file's headers, fallbacks or spares that belong only with the beacon nodes under [`PINNED_TO`].
pub const PINNED: &str = "pinned-";

/// The key that lists the beacon nodes of a file's [`PINNED`] settings.
pub const PINNED_TO: &str = "pinned-to";

/// One setting of a config file. Does not implement `Debug`, because the value may be a secret.
#[derive(Clone, PartialEq, Eq)]
pub struct Entry {
    /// The key, spelled as a flag name.
    pub name: String,
    pub items: Vec<String>,
}

impl Entry {
    /// Creates the entry for a list. The commas in each graffiti are escaped, so that it is not split once the items are joined.
    pub fn of_list(name: String, mut items: Vec<String>) -> Entry {
        if name.ends_with("graffiti") {
            items.iter_mut().for_each(|item| *item = item.replace(r"\,", ",").replace(',', r"\,"));
        }
        Entry { name, items }
    }

    /// Returns the value as a flag takes it, with commas between the items.
    pub fn value(&self) -> String {
        self.items.join(",")
    }
}

/// A line that cannot be parsed. The message never quotes the line, which may contain a secret.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {why}")]
pub struct SyntaxError {
    /// Counted from 1.
    pub line: usize,
    why: String,
}

/// Reads a config file as text.
///
/// # Errors
/// The file cannot be read, is too large, or is not text.
pub fn read(path: &Path) -> Result<String, Error> {
    let bytes = cluster_files::read("config file", path, "Check the path", MAX_BYTES)?;
    match cluster::text::decode(&bytes) {
        Ok(text) => Ok(text.into_owned()),
        Err(why) => Err(cluster_files::invalid("config file", path, why.to_string())),
    }
}

/// Returns the settings in file order.
///
/// # Errors
/// The text is not TOML, or has a value that no flag can take.
pub fn parse(text: &str) -> Result<Vec<Entry>, SyntaxError> {
    let error_at = |offset: usize, why: String| SyntaxError {
        line: text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1,
        why,
    };
    let table: BTreeMap<Spanned<String>, Value> = toml::from_str(text)
        .map_err(|error| error_at(error.span().map_or(0, |span| span.start), error.message().to_owned()))?;
    let mut table = Vec::from_iter(table);
    table.sort_by_key(|(key, _)| key.span().start);

    let mut entries = Vec::new();
    for (key, value) in table {
        let (offset, name) = (key.span().start, flag_name(key.get_ref()));
        let entry = match value {
            Value::Array(items) => items
                .into_iter()
                .map(scalar)
                .collect::<Option<_>>()
                .map(|items| Entry::of_list(name.clone(), items)),
            value => scalar(value).map(|item| Entry { name: name.clone(), items: vec![item] }),
        };
        entries.push(
            entry.ok_or_else(|| error_at(offset, format!("{name} must be a value or a list of values")))?,
        );
    }
    Ok(entries)
}

fn scalar(value: Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text),
        Value::Integer(number) => Some(number.to_string()),
        Value::Float(number) => Some(number.to_string()),
        Value::Boolean(is_set) => Some(is_set.to_string()),
        _ => None,
    }
}

/// Returns the flag name that a key stands for, such as `builder-api` for `Builder_API`.
pub fn flag_name(key: &str) -> String {
    key.trim_start_matches("--").to_lowercase().replace('_', "-")
}

/// Quotes text as a TOML string on one line.
pub fn quoted(text: &str) -> String {
    TomlStringBuilder::new(text).as_basic().to_toml_value()
}

pub fn is_same(one: &Path, other: &Path) -> bool {
    one == other || one.canonicalize().is_ok_and(|one| other.canonicalize().is_ok_and(|other| one == other))
}
