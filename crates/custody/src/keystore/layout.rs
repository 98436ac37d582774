//! Finds keystores and their passwords where Phalanx, validator clients and the deposit tool leave them.
//!
//! ```text
//!   Phalanx, Charon   keystore-0.json                        keystore-0.txt
//!   deposit tool      keystore-m_12381_3600_0_0_0-<time>.json
//!   Lighthouse        validators/0x<key>/<name>.json         secrets/0x<key>, or validators/validator_definitions.yml
//!   Lodestar          keystores/0x<key>/voting-keystore.json secrets/0x<key>
//!   Nimbus            validators/0x<key>/keystore.json       secrets/0x<key>
//!   Teku              keys/<name>.json                       passwords/<name>.txt
//!                     key-manager/local/<name>.json          key-manager/local-passwords/<name>.txt
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use eth::PublicKeyBytes;

use super::definitions::{self, OwnPassword};
use super::files::{fault_of, read_limited};
use super::{Keystore, MAX_JSON_BYTES};
use crate::Error;

/// Holds all keystores of a directory while a conversion replaces them. As long as it exists, it alone counts.
pub(super) const CONVERTED: &str = ".converted";

/// Levels of directories that are searched. A client's data directory has its keystores three levels down.
const MAX_DEPTH: usize = 4;

/// Entries that are looked at below the directory.
const MAX_ENTRIES: usize = 100_000;

/// Files of clients that are named like the keystore of a validator: a withdrawal key, and the address of a remote signer.
const OTHER_KEYS: [&str; 2] = ["withdrawal-keystore.json", "remote_keystore.json"];

/// The directories of those programs that lead to keystores. Any other may hold keys that were put away.
const DIRECTORIES: [&str; 7] =
    ["validators", "validator", "validator_keys", "keystores", "keys", "key-manager", "local"];

/// A keystore where it was found.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) path: PathBuf,
    pub(super) keystore: Keystore,
    pub(super) password: Option<OwnPassword>,
}

/// Finds the keystores, in the order of the numbers in their names, and the files that should be keystores and are not.
pub(super) fn find(directory: &Path) -> Result<(Vec<Found>, Vec<Error>), Error> {
    let converted = directory.join(CONVERTED);
    let root = if converted.is_dir() { &converted } else { directory };
    // Beside these, other files and directories are backups or of other nodes, and must not begin to sign.
    let mut paths = entries(root, usize::MAX)?;
    paths.retain(|path| name(path).starts_with("keystore-") && name(path).ends_with(".json"));
    let is_searched = paths.is_empty();
    let mut found = Vec::new();
    let mut broken = Vec::new();
    let mut defined = BTreeMap::new();
    let mut disabled = BTreeSet::new();
    if is_searched {
        paths = search(root, &mut broken)?;
    }
    let of_root = root.join(definitions::NAME);
    let beside = if !is_searched && of_root.is_file() { Some(of_root) } else { None };
    for path in paths.extract_if(.., |path| name(path) == definitions::NAME).chain(beside) {
        match definitions::read(&path, &mut disabled) {
            Ok(passwords) => defined.extend(passwords),
            // The directory may not need it; a keystore that lacks its password says so.
            Err(why) => tracing::warn!(topic = "sign", %why, "passwords are not read"),
        }
    }
    paths.sort_by_cached_key(|path| (numbers_of(path), path.clone()));
    for path in paths {
        let bytes = read_limited(&path, MAX_JSON_BYTES);
        match bytes.and_then(|bytes| Keystore::from_json(&bytes).map_err(|fault| fault_of(&path, fault))) {
            Ok(keystore)
                if is_searched && keystore.public_key().is_some_and(|key| disabled.contains(&key)) =>
            {
                broken.push(Error::Disabled { path });
            }
            Ok(keystore) => {
                let password = password_of(root, &path, keystore.public_key(), &defined);
                found.push(Found { path, keystore, password });
            }
            Err(error) if name(&path).contains("keystore") || is_named_by_key(&path) => broken.push(error),
            // Deposits, settings and signing histories are JSON too.
            Err(_) => {}
        }
    }
    Ok((if is_searched { without_copies(found) } else { found }, broken))
}

/// All files below the directory that may be keystores or definitions. Follows links, and enters each directory once.
fn search(root: &Path, unreadable: &mut Vec<Error>) -> Result<Vec<PathBuf>, Error> {
    let mut files = Vec::new();
    let mut entered = BTreeSet::new();
    let mut left = MAX_ENTRIES;
    let mut waiting = VecDeque::from([(root.to_owned(), 0)]);
    while let Some((directory, depth)) = waiting.pop_front() {
        if !fs::canonicalize(&directory).is_ok_and(|real| entered.insert(real)) {
            continue;
        }
        let paths = match entries(&directory, left + 1) {
            // The root of a mounted disk has one that only root can read.
            Err(_) if name(&directory) == "lost+found" => continue,
            Err(error) => {
                unreadable.push(error);
                continue;
            }
            Ok(paths) => paths,
        };
        let too_many = || Error::ManyFiles { directory: root.to_owned(), most: MAX_ENTRIES };
        left = left.checked_sub(paths.len()).ok_or_else(too_many)?;
        for path in paths.into_iter().filter(|path| !name(path).starts_with('.')) {
            let is_wanted = name(&path).ends_with(".json") || name(&path) == definitions::NAME;
            if path.is_dir() && depth < MAX_DEPTH && is_of_client(root, &path) {
                waiting.push_back((path, depth + 1));
            } else if is_wanted && path.is_file() && !OTHER_KEYS.contains(&name(&path)) {
                files.push(path);
            }
        }
    }
    Ok(files)
}

fn is_of_client(root: &Path, directory: &Path) -> bool {
    // Teku takes all that is below its keys.
    let is_tekus = |above: &Path| name(above) == "keys" && above.with_file_name("passwords").is_dir();
    DIRECTORIES.contains(&name(directory))
        || name(directory).starts_with("0x")
        || directory.ancestors().take_while(|above| above.starts_with(root)).any(is_tekus)
}

fn entries(directory: &Path, most: usize) -> Result<Vec<PathBuf>, Error> {
    let paths = fs::read_dir(directory)
        .and_then(|entries| entries.take(most).map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = paths.map_err(|error| Error::io(directory, "read the directory", error))?;
    paths.sort();
    Ok(paths)
}

/// A client keeps a copy of what it has imported. Of the keystores of one key, the first with a password is taken.
fn without_copies(found: Vec<Found>) -> Vec<Found> {
    let with_password = found.iter().filter(|found| found.password.is_some());
    let with_password: BTreeSet<_> = with_password.filter_map(|found| found.keystore.public_key()).collect();
    let mut taken = BTreeSet::new();
    let is_first = |found: &Found| {
        let key = found.keystore.public_key();
        key.is_none_or(|key| found.password.is_some() == with_password.contains(&key) && taken.insert(key))
    };
    found.into_iter().filter(is_first).collect()
}

fn password_of(
    root: &Path,
    keystore: &Path,
    key: Option<PublicKeyBytes>,
    defined: &BTreeMap<PublicKeyBytes, OwnPassword>,
) -> Option<OwnPassword> {
    let beside = keystore.with_extension("txt");
    // One that is there and cannot be read is reported when it is needed.
    if !fs::metadata(&beside).is_err_and(|error| error.kind() == ErrorKind::NotFound) {
        return Some(OwnPassword::File(beside));
    }
    if let Some(password) = key.and_then(|key| defined.get(&key)) {
        return Some(password.clone());
    }
    let in_sibling = |directory: &Path| {
        let above = directory
            .file_name()
            .and(directory.parent())
            .map_or_else(|| directory.join(".."), Path::to_owned);
        let relative = beside.strip_prefix(directory).ok()?;
        let siblings = ["passwords", "secrets", &format!("{}-passwords", name(directory))]
            .map(|sibling| above.join(sibling));
        let by_key = key.map(|key| above.join("secrets").join(key.to_string()));
        by_key.into_iter().chain(siblings.map(|sibling| sibling.join(relative))).find(|path| path.is_file())
    };
    let mut directories = keystore.ancestors().skip(1).take_while(|directory| directory.starts_with(root));
    directories.find_map(in_sibling).map(OwnPassword::File)
}

fn name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

fn is_named_by_key(path: &Path) -> bool {
    let stem = name(path).trim_start_matches("0x").trim_end_matches(".json");
    stem.len() == 96 && stem.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// All parts of the file's name that are numbers; files without one come last. Tools that derive keys from a seed write a
/// key's number before the time, which all have in common.
fn numbers_of(path: &Path) -> (bool, Vec<u64>) {
    let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
    let numbers: Vec<u64> = stem.split(['-', '_']).filter_map(|part| part.parse().ok()).collect();
    (numbers.is_empty(), numbers)
}
