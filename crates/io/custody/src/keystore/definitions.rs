//! Reads passwords and disabled keys from Lighthouse's `validator_definitions.yml`. That file is a YAML list with one entry per validator.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use eth::{Address, PublicKeyBytes};
use saphyr_parser::{Event, Parser};
use zeroize::Zeroizing;

use super::files::read_limited;
use super::passphrase::Passphrase;
use crate::Error;

/// The name of Lighthouse's definitions file, which is in its validators directory.
pub(super) const NAME: &str = "validator_definitions.yml";

/// The size limit of the definitions file, which is enough for about 30,000 validators.
const MAX_BYTES: usize = 16 << 20;

/// Where to find the password that belongs to one keystore. This is separate from the passphrase that a directory's keystores may share.
#[derive(Clone, Debug)]
pub(super) enum OwnPassword {
    /// The password is in a separate file.
    File(std::path::PathBuf),
    /// The password is written in `validator_definitions.yml`.
    Defined(Passphrase),
}

impl OwnPassword {
    pub(super) fn read(&self) -> Result<Passphrase, Error> {
        match self {
            OwnPassword::File(file) => Passphrase::read(file),
            OwnPassword::Defined(password) => Ok(password.clone()),
        }
    }
}

/// The passwords and disabled keys from a directory's `validator_definitions.yml` files.
#[derive(Default)]
pub(super) struct Definitions {
    /// Where to find each keystore's password, keyed by the keystore's public key.
    pub(super) passwords: BTreeMap<PublicKeyBytes, OwnPassword>,
    disabled: BTreeSet<PublicKeyBytes>,
}

/// One validator's YAML mapping in the definitions file, as it is being parsed.
#[derive(Default)]
struct Entry {
    line: usize,
    /// The entry's fields by name. A value that is a list, a mapping or an alias is stored as an empty string.
    fields: BTreeMap<String, Zeroizing<String>>,
    /// While parsing: the field name that was just read, and whose value is the next item in the file.
    open_field: Option<String>,
}

impl Definitions {
    /// Reads a definitions file, and adds its passwords and disabled keys. A password file that does not exist is ignored, because its path
    /// may be valid only inside a container.
    ///
    /// # Errors
    /// Fails unless the file states whether each validator is enabled. Without that, there is no way to tell which keys the user has
    /// disabled.
    pub(super) fn read(&mut self, path: &Path) -> Result<(), Error> {
        let unusable = |why: String| Error::Definitions { path: path.to_owned(), why };

        for entry in read_entries(path)? {
            self.disabled.extend(entry.disabled_key().map_err(unusable)?);
            self.passwords.extend(password_in(&entry.fields));
        }
        Ok(())
    }

    /// Returns true if Lighthouse's `validator_definitions.yml` might mark a keystore as disabled. `key` is the public key that the
    /// keystore declares. If it is `None`, the keystore cannot be identified, so this returns true if any key is disabled.
    pub(super) fn may_disable(&self, key: Option<PublicKeyBytes>) -> bool {
        match key {
            Some(key) => self.disabled.contains(&key),
            None => !self.disabled.is_empty(),
        }
    }
}

/// Returns the fee recipients that Lighthouse's `validator_definitions.yml` at `path` sets for single validators.
///
/// # Errors
/// The file is unreadable, or is no list of validators.
pub fn defined_fee_recipients(path: &Path) -> Result<Vec<(PublicKeyBytes, Address)>, Error> {
    let recipient = |Entry { fields, .. }: Entry| {
        Some((
            fields.get("voting_public_key")?.parse().ok()?,
            fields.get("suggested_fee_recipient")?.parse().ok()?,
        ))
    };
    Ok(read_entries(path)?.into_iter().filter_map(recipient).collect())
}

fn read_entries(path: &Path) -> Result<Vec<Entry>, Error> {
    let unusable = |why: String| Error::Definitions { path: path.to_owned(), why };
    if !path.is_file() {
        return Err(unusable("it is not a regular file or a symlink to one".to_owned()));
    }
    let bytes = read_limited(path, MAX_BYTES)?;
    if bytes.len() > MAX_BYTES {
        return Err(unusable(format!("the file is larger than {MAX_BYTES} bytes")));
    }
    let text = cluster::text::decode(&bytes).map_err(|why| unusable(why.to_string()))?;

    entries(&text).map_err(unusable)
}

impl Entry {
    /// Consumes the next item of the YAML mapping. The items alternate between a field's name and its value.
    fn take(&mut self, item: String, line: usize) -> Result<(), String> {
        if let Some(name) = self.open_field.take() {
            self.fields.insert(name, Zeroizing::new(item));
        } else if self.fields.contains_key(&item) {
            return Err(format!(
                "line {line} repeats a field of the entry that starts on line {}",
                self.line
            ));
        } else {
            self.open_field = Some(item);
        }
        Ok(())
    }

    /// Returns the validator's public key if this entry of Lighthouse's `validator_definitions.yml` has `enabled: false`, or `None` if it
    /// has `enabled: true`.
    fn disabled_key(&self) -> Result<Option<PublicKeyBytes>, String> {
        let line = self.line;
        let enabled = self.fields.get("enabled").and_then(|value| value.to_lowercase().parse().ok());
        let key = self.fields.get("voting_public_key").and_then(|value| value.parse().ok());
        match (enabled, key) {
            (Some(true), _) => Ok(None),
            (Some(false), Some(key)) => Ok(Some(key)),
            (Some(false), None) => {
                Err(format!("the disabled entry on line {line} has no valid voting_public_key"))
            }
            (None, _) => {
                Err(format!("the entry on line {line} needs either `enabled: true` or `enabled: false`"))
            }
        }
    }
}

/// Parses the list of validators. An error names only the line, because the parser's own message may quote a part of a password.
fn entries(text: &str) -> Result<Vec<Entry>, String> {
    const IN_DOCUMENT: usize = 0;
    const IN_LIST: usize = 1;
    const IN_ENTRY: usize = 2;

    let mut entries = Vec::new();
    let mut entry = Entry::default();
    let mut has_list = false;
    let mut depth = IN_DOCUMENT;
    for event in Parser::new_from_str(text) {
        let (event, span) = event.map_err(|error| not_yaml(text, error.marker().line()))?;
        let line = span.start.line();
        let opens = matches!(event, Event::SequenceStart(..) | Event::MappingStart(..));
        let closes = matches!(event, Event::SequenceEnd | Event::MappingEnd);
        let is_item = opens || matches!(event, Event::Scalar(..) | Event::Alias(_));

        match (depth, event) {
            (IN_DOCUMENT, Event::SequenceStart(..)) => has_list = true,
            (IN_LIST, Event::MappingStart(..)) => entry.line = line,
            (IN_DOCUMENT | IN_LIST, _) if is_item => {
                return Err(format!("line {line} is not a validator list entry"));
            }
            (IN_ENTRY, Event::Scalar(value, ..)) => entry.take(value.into_owned(), line)?,
            (IN_ENTRY, Event::MappingEnd) => entries.push(std::mem::take(&mut entry)),
            (IN_ENTRY, _) if is_item => entry.take(String::new(), line)?,
            _ => {}
        }

        if opens {
            depth += 1;
        } else if closes {
            depth -= 1;
        }
    }
    if has_list { Ok(entries) } else { Err("line 1 is not the start of a validator list".to_owned()) }
}

/// Builds the message for a YAML syntax error. The parser treats a line that starts with a tab as a continuation of the previous value, and
/// reports that value's line, so this corrects the line number.
fn not_yaml(text: &str, line: usize) -> String {
    if text.lines().nth(line).is_some_and(|next| next.starts_with('\t')) {
        return format!("line {} begins with a tab, which YAML does not allow", line + 1);
    }
    format!("line {line} is not valid YAML")
}

/// Returns the public key and the password of a validator's entry. An existing password file takes precedence over an inline password.
fn password_in(entry: &BTreeMap<String, Zeroizing<String>>) -> Option<(PublicKeyBytes, OwnPassword)> {
    let value = |name: &str| {
        entry.get(name).map(|value| value.as_str()).filter(|value| !matches!(*value, "" | "~" | "null"))
    };
    let file = value("voting_keystore_password_path").map(Path::new).filter(|path| path.is_file());
    let password = match file {
        Some(path) => OwnPassword::File(path.to_owned()),
        None => OwnPassword::Defined(Passphrase::new(value("voting_keystore_password")?.to_owned())),
    };
    Some((value("voting_public_key")?.parse().ok()?, password))
}
