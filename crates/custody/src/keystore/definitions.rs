//! Reads passwords and disabled keys from Lighthouse's `validator_definitions.yml`. That file is a YAML list with one entry per validator.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use eth::PublicKeyBytes;
use saphyr_parser::{Event, Parser};
use zeroize::Zeroizing;

use super::files::read_limited;
use super::passphrase::Passphrase;
use crate::Error;

/// The name of Lighthouse's definitions file, which is in its validators directory.
pub(super) const NAME: &str = "validator_definitions.yml";

/// The size limit of the definitions file, which is enough for about 30,000 validators.
const MAX_BYTES: usize = 16 << 20;

/// Where a keystore's own password is.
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

/// Reads a definitions file, and returns the passwords by public key. Adds the keys of disabled validators to `disabled`.
///
/// A password file that does not exist is ignored, because its path may be valid only inside a container.
pub(super) fn read(
    path: &Path,
    disabled: &mut BTreeSet<PublicKeyBytes>,
) -> Result<BTreeMap<PublicKeyBytes, OwnPassword>, Error> {
    let unusable = |why: String| Error::Definitions { path: path.to_owned(), why };
    let bytes = read_limited(path, MAX_BYTES)?;
    if bytes.len() > MAX_BYTES {
        return Err(unusable(format!("it has more than {MAX_BYTES} bytes")));
    }
    let text = cluster::text::decode(&bytes).map_err(|why| unusable(why.to_string()))?;
    let mut passwords = BTreeMap::new();
    let mut entry = BTreeMap::new();
    let mut field_name = None;
    // Depth 1 is the list of validators. Depth 2 is the mapping for one validator. In that mapping, the scalars alternate between a field's
    // name and its value.
    let mut depth = 0;
    for event in Parser::new_from_str(&text) {
        // Report only the line number, because the parser's own message may quote a part of a password.
        let (event, _) =
            event.map_err(|error| unusable(format!("line {} is not YAML", error.marker().line())))?;
        match event {
            Event::SequenceStart(..) | Event::MappingStart(..) => {
                depth += 1;
                field_name = None;
            }
            Event::SequenceEnd | Event::MappingEnd => {
                depth -= 1;
                if depth == 1 {
                    let entry = std::mem::take(&mut entry);
                    disabled.extend(disabled_key_in(&entry));
                    passwords.extend(password_in(&entry));
                }
            }
            Event::Scalar(value, ..) if depth == 2 => match field_name.take() {
                Some(name) => {
                    entry.insert(name, Zeroizing::new(value.into_owned()));
                }
                None => field_name = Some(value.into_owned()),
            },
            _ => field_name = None,
        }
    }
    Ok(passwords)
}

/// Returns the public key of a validator's entry, if the entry is disabled.
fn disabled_key_in(entry: &BTreeMap<String, Zeroizing<String>>) -> Option<PublicKeyBytes> {
    if !entry.get("enabled")?.eq_ignore_ascii_case("false") {
        return None;
    }
    entry.get("voting_public_key")?.parse().ok()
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
