//! Finds keystores and their passwords. Supports the directory layouts of Phalanx, of validator clients and of the deposit tool.
//!
//! ```text
//!   written by        keystore                                    password
//!   Phalanx, Charon   keystore-0.json                             keystore-0.txt
//!   deposit tool      keystore-m_12381_3600_0_0_0-<time>.json     (no file)
//!   Lighthouse        validators/0x<key>/<name>.json              secrets/0x<key>, or validators/validator_definitions.yml
//!   Lodestar          keystores/0x<key>/voting-keystore.json      secrets/0x<key>
//!   Nimbus            validators/0x<key>/keystore.json            secrets/0x<key>
//!   Teku              keys/<name>.json                            passwords/<name>.txt
//!                     key-manager/local/<name>.json               key-manager/local-passwords/<name>.txt
//! ```
//!
//! `<key>` is the keystore's public key in hex.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use eth::PublicKeyBytes;

use super::definitions::{self, Definitions, OwnPassword};
use super::files::{fault_of, read_limited};
use super::{Keystore, MAX_JSON_BYTES};
use crate::Error;

/// The subdirectory that holds a complete set of re-encrypted keystores until they have replaced the old files. While this subdirectory
/// exists, keystores are read only from there.
pub(super) const CONVERTED: &str = ".converted";

/// The maximum depth of the search. The keystores lie up to three levels below a validator client's data directory, and the limit allows
/// one level more.
const MAX_DEPTH: usize = 4;

/// The maximum number of directory entries examined when searching a validator client's directories for keystores.
const MAX_ENTRIES: usize = 100_000;

/// Files of validator clients that are named like keystores, but hold a withdrawal key or the address of a remote signer.
const NOT_SIGNING_KEYSTORES: [&str; 2] = ["withdrawal-keystore.json", "remote_keystore.json"];

/// The subdirectories in which validator clients keep their keystores. Other subdirectories are skipped, because they may hold retired
/// keys.
const DIRECTORIES: [&str; 7] =
    ["validators", "validator", "validator_keys", "keystores", "keys", "key-manager", "local"];

/// The one file in which Prysm keeps all keys, as seen from its wallet directory.
const PRYSM_WALLET: &str = "direct/accounts/all-accounts.keystore.json";

/// A keystore with its path and the location of its password.
#[derive(Debug)]
pub(super) struct FoundKeystore {
    pub(super) path: PathBuf,
    pub(super) keystore: Keystore,
    pub(super) password: Option<OwnPassword>,
}

/// Finds a directory's keystores, sorted by the numbers in their names. Also returns an error for each unusable keystore file.
pub(super) fn find(directory: &Path) -> Result<(Vec<FoundKeystore>, Vec<Error>), Error> {
    let found = find_keystores(directory);
    if found.as_ref().is_ok_and(|(keystores, _)| !keystores.is_empty()) || !is_prysm_wallet(directory) {
        return found;
    }
    Ok((Vec::new(), vec![Error::PrysmWallet { path: directory.to_owned() }]))
}

/// Whether `path` is the wallet's directory, its file, or a directory in between.
fn is_prysm_wallet(path: &Path) -> bool {
    let parts: Vec<&str> = PRYSM_WALLET.split('/').collect();
    let contains_file = (0..parts.len()).any(|first| path.join(parts[first..].join("/")).is_file());
    contains_file || (path.is_file() && parts.last() == Some(&name(path)))
}

fn find_keystores(directory: &Path) -> Result<(Vec<FoundKeystore>, Vec<Error>), Error> {
    // The subdirectory `CONVERTED` exists if a re-encryption of the keystores is unfinished. In that case, only the subdirectory is sure to
    // hold all keystores.
    let converted = directory.join(CONVERTED);
    let root = if converted.is_dir() { &converted } else { directory };
    // If the directory has `keystore-*.json` files, use only those. Other keystores may be backups or belong to other nodes, and must not
    // sign.
    let mut paths = entries(root, usize::MAX)?;
    paths.retain(|path| name(path).starts_with("keystore-") && name(path).ends_with(".json"));
    // Without `keystore-*.json` files, assume a validator client's layout and search the subdirectories too.
    let uses_client_layout = paths.is_empty();
    let mut found = Vec::new();
    let mut broken = Vec::new();
    if uses_client_layout {
        paths = search(root, &mut broken)?;
    }
    // Lighthouse's `validator_definitions.yml` is not a keystore. It says which passwords to use, and which keys are disabled.
    let mut definition_files: Vec<PathBuf> =
        paths.extract_if(.., |path| name(path) == definitions::NAME).collect();
    let definitions_in_root = root.join(definitions::NAME);
    if !uses_client_layout && definitions_in_root.is_file() {
        definition_files.push(definitions_in_root);
    }
    let mut definitions = Definitions::default();
    for path in definition_files {
        let Err(error) = definitions.read(&path) else { continue };
        // The file may disable any key, so none is used.
        if uses_client_layout {
            return Ok((Vec::new(), vec![error]));
        }
        // It disables no `keystore-*.json`. A keystore without a password reports its own error later.
        tracing::warn!(topic = "sign", %error, "Failed to read keystore passwords");
    }
    paths.sort_by_cached_key(|path| (numbers_of(path), path.clone()));
    for path in paths {
        let bytes = read_limited(&path, MAX_JSON_BYTES);
        match bytes.and_then(|bytes| Keystore::from_json(&bytes).map_err(|fault| fault_of(&path, fault))) {
            Ok(keystore) => {
                // If Lighthouse's `validator_definitions.yml` marks a key as disabled, another client might be signing with it. So skip
                // that key. To use the key anyway, the operator copies its keystore to `keystore-*.json`.
                if uses_client_layout && definitions.may_disable(keystore.public_key()) {
                    broken.push(Error::Disabled { path });
                    continue;
                }
                let password = password_of(root, &path, keystore.public_key(), &definitions.passwords);
                found.push(FoundKeystore { path, keystore, password });
            }
            Err(error) => {
                // Ignore other JSON files, such as deposit data, settings and signing histories.
                let is_named_like_keystore = name(&path).contains("keystore") || is_named_by_key(&path);
                if is_named_like_keystore {
                    broken.push(error);
                }
            }
        }
    }
    if uses_client_layout {
        found = without_copies(found);
    }
    Ok((found, broken))
}

/// Returns all files below `root` that may be keystores or Lighthouse definitions. Follows links, but enters each directory only once.
fn search(root: &Path, unreadable: &mut Vec<Error>) -> Result<Vec<PathBuf>, Error> {
    let mut files = Vec::new();
    let mut entered = BTreeSet::new();
    let mut remaining_entries = MAX_ENTRIES;
    let mut queue = VecDeque::from([(root.to_owned(), 0)]);
    while let Some((directory, depth)) = queue.pop_front() {
        let Ok(canonical) = fs::canonicalize(&directory) else { continue };
        let is_first_visit = entered.insert(canonical);
        if !is_first_visit {
            continue;
        }
        // Read one entry more than the limit allows, to detect that the limit is exceeded.
        let paths = match entries(&directory, remaining_entries + 1) {
            Err(error) => {
                // Report every unreadable directory except `lost+found`. A mounted disk has that directory, and only the root user can read
                // it.
                if name(&directory) != "lost+found" {
                    unreadable.push(error);
                }
                continue;
            }
            Ok(paths) => paths,
        };
        let too_many = || Error::ManyFiles { directory: root.to_owned(), most: MAX_ENTRIES };
        remaining_entries = remaining_entries.checked_sub(paths.len()).ok_or_else(too_many)?;
        for path in paths.into_iter().filter(|path| !name(path).starts_with('.')) {
            let is_json = name(&path).ends_with(".json");
            // A broken link in place of the definitions counts too, because it may lead to a disk that is not mounted.
            if name(&path) == definitions::NAME {
                files.push(path);
            } else if path.is_dir() && depth < MAX_DEPTH && may_hold_client_keystores(root, &path) {
                queue.push_back((path, depth + 1));
            } else if is_json && path.is_file() && !NOT_SIGNING_KEYSTORES.contains(&name(&path)) {
                files.push(path);
            }
        }
    }
    Ok(files)
}

/// Whether `directory` could contain a validator client's keystores.
fn may_hold_client_keystores(root: &Path, directory: &Path) -> bool {
    // Teku loads everything below its `keys` directory. A `passwords` directory lies next to `keys`.
    let is_teku_keys =
        |ancestor: &Path| name(ancestor) == "keys" && ancestor.with_file_name("passwords").is_dir();
    // Several clients name each keystore's directory after its public key.
    let is_named_after_key = name(directory).starts_with("0x");
    DIRECTORIES.contains(&name(directory))
        || is_named_after_key
        || directory.ancestors().take_while(|ancestor| ancestor.starts_with(root)).any(is_teku_keys)
}

fn entries(directory: &Path, most: usize) -> Result<Vec<PathBuf>, Error> {
    let paths = fs::read_dir(directory)
        .and_then(|entries| entries.take(most).map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = paths.map_err(|error| Error::io(directory, "read the directory", error))?;
    paths.sort();
    Ok(paths)
}

/// Removes duplicates, so that each public key has one keystore. Duplicates exist because a validator client copies the keystores that it
/// imports. Prefers the first keystore that has a password.
fn without_copies(found: Vec<FoundKeystore>) -> Vec<FoundKeystore> {
    let with_password = found.iter().filter(|candidate| candidate.password.is_some());
    let keys_with_password: BTreeSet<_> =
        with_password.filter_map(|candidate| candidate.keystore.public_key()).collect();
    let mut seen = BTreeSet::new();
    let mut kept = Vec::new();
    for candidate in found {
        if let Some(key) = candidate.keystore.public_key() {
            let has_better_copy = candidate.password.is_none() && keys_with_password.contains(&key);
            if has_better_copy || seen.contains(&key) {
                continue;
            }
            seen.insert(key);
        }
        kept.push(candidate);
    }
    kept
}

/// Finds the password of a keystore. It can be in a `.txt` file beside the keystore, in Lighthouse's validator definitions, or in the
/// password directory of a validator client.
fn password_of(
    root: &Path,
    keystore: &Path,
    key: Option<PublicKeyBytes>,
    defined_passwords: &BTreeMap<PublicKeyBytes, OwnPassword>,
) -> Option<OwnPassword> {
    let beside = keystore.with_extension("txt");
    // An unreadable password file still counts as present. The error is reported when the password is needed.
    let is_present = match fs::metadata(&beside) {
        Ok(_) => true,
        Err(error) => error.kind() != ErrorKind::NotFound,
    };
    if is_present {
        return Some(OwnPassword::File(beside));
    }
    if let Some(password) = key.and_then(|key| defined_passwords.get(&key)) {
        return Some(password.clone());
    }
    // Walk up from the keystore's directory to `root`, and look for a password directory beside each directory on the way.
    let mut directories = keystore.ancestors().skip(1).take_while(|directory| directory.starts_with(root));
    directories.find_map(|directory| password_in_sibling(directory, &beside, key)).map(OwnPassword::File)
}

/// Looks for a keystore's password file in the directories next to `directory`, which may be any ancestor of the keystore. `txt_path` is
/// the keystore's path with the extension `.txt`, and `key` is the keystore's public key.
///
/// For `directory` `keys` and the keystore `keys/a.json`, returns the first of these files that exists: `secrets/<key>`, `passwords/a.txt`,
/// `secrets/a.txt`, `keys-passwords/a.txt`.
fn password_in_sibling(directory: &Path, txt_path: &Path, key: Option<PublicKeyBytes>) -> Option<PathBuf> {
    // A path such as `.` or `..` has no last name to strip, so its parent is reached by appending `..`.
    let parent = match (directory.file_name(), directory.parent()) {
        (Some(_), Some(parent)) => parent.to_owned(),
        _ => directory.join(".."),
    };
    let relative = txt_path.strip_prefix(directory).ok()?;
    let mut candidates = Vec::new();
    // The password file may be named after the public key.
    if let Some(key) = key {
        candidates.push(parent.join("secrets").join(key.to_string()));
    }
    // Also look for the password file in a sibling directory, under the keystore's relative path.
    for sibling in ["passwords", "secrets", &format!("{}-passwords", name(directory))] {
        candidates.push(parent.join(sibling).join(relative));
    }
    candidates.into_iter().find(|path| path.is_file())
}

fn name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

fn is_named_by_key(path: &Path) -> bool {
    let stem = name(path).trim_start_matches("0x").trim_end_matches(".json");
    stem.len() == 96 && stem.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// Returns a sort key made of the numbers in a file's name. Names without a number sort last.
///
/// The deposit tool writes a key's index before the timestamp, so its keystores sort by index.
fn numbers_of(path: &Path) -> (bool, Vec<u64>) {
    let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
    let numbers: Vec<u64> = stem.split(['-', '_']).filter_map(|part| part.parse().ok()).collect();
    let sorts_last = numbers.is_empty();
    (sorts_last, numbers)
}
