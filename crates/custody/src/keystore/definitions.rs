//! The passwords and the disabled keys in Lighthouse's `validator_definitions.yml`, a list with one mapping for each validator.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use eth::PublicKeyBytes;
use saphyr_parser::{Event, Parser};
use zeroize::Zeroizing;

use super::files::read_limited;
use super::passphrase::Passphrase;
use crate::Error;

/// The name of the file, in the directory of the validators.
pub(super) const NAME: &str = "validator_definitions.yml";

/// Bytes that the file may have, for about 30,000 validators.
const MAX_BYTES: usize = 16 << 20;

/// Where a keystore's own password is.
#[derive(Clone, Debug)]
pub(super) enum OwnPassword {
    /// In a file of its own.
    File(std::path::PathBuf),
    /// In the definitions.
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

/// Reads the passwords by their public keys. A path that does not exist here is left out: it may be one of a container.
/// Adds the keys that are switched off to `disabled`.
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
    let mut name = None;
    let mut depth = 0;
    for event in Parser::new_from_str(&text) {
        // The parser's own message may quote a part of a password.
        match event.map_err(|error| unusable(format!("line {} is not YAML", error.marker().line())))?.0 {
            Event::SequenceStart(..) | Event::MappingStart(..) => (depth, name) = (depth + 1, None),
            Event::SequenceEnd | Event::MappingEnd => {
                depth -= 1;
                if depth == 1 {
                    let entry: BTreeMap<String, Zeroizing<String>> = std::mem::take(&mut entry);
                    if entry.get("enabled").is_some_and(|value| value.eq_ignore_ascii_case("false")) {
                        disabled.extend(
                            entry.get("voting_public_key").and_then(|key| key.parse::<PublicKeyBytes>().ok()),
                        );
                    }
                    passwords.extend(password_in(&entry));
                }
            }
            Event::Scalar(value, ..) if depth == 2 => match name.take() {
                Some(name) => drop(entry.insert(name, Zeroizing::new(value.into_owned()))),
                None => name = Some(value.into_owned()),
            },
            _ => name = None,
        }
    }
    Ok(passwords)
}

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
