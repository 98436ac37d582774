//! Checks the keystores and the signing history before existing keys are split. After the split, the operator deletes the original keys. So
//! this module warns about every key that is doubtful or will not be split.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use cluster::NewCluster;
use custody::{Keystore, LoadedKeystore, Passphrase};
use error_help::{Explain, Explanation};
use eth::PublicKeyBytes;
use slashing::Interchange;
use store::clock::EpochClock;
use store::{cluster_files, names};

use super::nearby_keys::{self, entries_below};
use crate::command::histories;
use crate::errors::Help;
use crate::terminal;

/// The instructions that are printed after existing validator keys have been split into key shares for a new cluster.
pub(super) const AFTERWARDS: &str = "Splitting a key does not change the validator's withdrawal address. The on-chain address applies, whatever the cluster lock \
     says.\nNever run the original keys anywhere again. Keep them until the cluster attests and every operator has a backup. Then delete the \
     keystores listed after \"from\" above and all copies, except for a backup that no validator client can load. Keep any keystores that were \
     skipped.\nThe nodes start signing once the keys have been offline for two epochs. If you start over, delete this \
     cluster's directory first: running one key in two clusters gets it slashed.";

/// Only files up to this size are examined as possible keystores. A real keystore has about a thousand bytes.
const MAX_KEYSTORE_BYTES: usize = 64 << 10;

/// The age in epochs (one day) above which an exported slashing protection history causes a warning. The validator client might have kept
/// signing after the export.
const FRESH_EPOCHS: u64 = 225;

/// Returns the warning that a keystore was skipped because of its file name or location.
fn not_split_warning(keystore: &Path) -> String {
    format!(
        "skipped {} because of its file name or location. Keep this keystore, or move it next to the other keystores, rename it to match \
         them and start over",
        keystore.display()
    )
}

fn duplicate_key_warning(keystore: &Path) -> String {
    format!("skipped {}: the same key is being split from another file", keystore.display())
}

/// Fails if the operator has neither named history files nor confirmed that the keys have never signed.
pub(in crate::command) fn require_history(files: &[PathBuf], is_never_signed: bool) -> anyhow::Result<()> {
    if files.is_empty() && !is_never_signed {
        bail!(
            Explanation::new("splitting existing keys requires their signing history, or the validators could be slashed")
                .help(
                    "Stop every validator client that has these keys, export its slashing protection data (EIP-3076), and pass the \
                     files with --signing-history"
                )
                .help("Use --no-signing-history only if the keys have never signed anything")
        );
    }
    Ok(())
}

/// Reads the history files. One can be the response to a DELETE request of the keymanager API. If that response lists a key that could not
/// be deleted, the validator client might still be signing with the key, so the call fails.
pub(in crate::command) fn read_history(files: &[PathBuf]) -> anyhow::Result<Interchange> {
    let history = histories::read(files)?;
    if let Some(failure) = histories::failed_deletions(files).first() {
        bail!(Explanation::new(failure.to_string()).help(
            "Permanently stop that validator client, then export the signing history for all its keys and use that export instead of \
             this file"
        ));
    }
    Ok(history)
}

/// Decrypts the keystores to split, and warns about any that are left out.
pub(in crate::command) fn load(
    directory: &Path,
    passphrase: Option<&Passphrase>,
    is_never_signed: bool,
) -> anyhow::Result<Vec<LoadedKeystore>> {
    let keys = match custody::load_directory_with(directory, passphrase) {
        Ok(keys) if !keys.is_empty() => keys,
        Err(error) if custody::has_keystores(directory) => return Err(error.into()),
        failed => {
            let none = || {
                Explanation::new(format!("no keystores (keystore-*.json) found in {}", directory.display()))
            };
            let why = failed.map_or_else(|error| error.explain(), |_| none());
            bail!(nearby_keys::hints(directory).into_iter().fold(why, Explanation::help));
        }
    };

    terminal::warn(examine_directory(directory, &keys, is_never_signed)?);
    Ok(keys)
}

/// Checks the directory that holds the keystores to be split. Fails if the keystores are already key shares of a cluster.
///
/// Returns warnings about keystores that are left out. `is_never_signed` is the user's claim that these keys have never signed. Files that
/// look like slashing protection data contradict that claim, and also cause a warning.
fn examine_directory(
    directory: &Path,
    loaded: &[LoadedKeystore],
    is_never_signed: bool,
) -> anyhow::Result<Vec<String>> {
    let keys: BTreeMap<_, _> = loaded
        .iter()
        .map(|keystore| (PublicKeyBytes(keystore.secret.public_key().to_bytes()), keystore.path.as_path()))
        .collect();
    let (entries, mut warnings) = entries_below(directory);
    // A cluster lock in or near the directory shows whether these keystores are key shares.
    let locks_above = ["..", "../..", "../.charon"].map(|place| directory.join(place).join(names::LOCK));
    let default_lock = Path::new(".charon").join(names::LOCK);
    for path in entries.iter().chain(&locks_above).chain([&default_lock]) {
        if path.ends_with(names::LOCK) {
            refuse_shares(path, &keys)?;
        }
    }
    let paths_to_split: BTreeSet<&Path> = keys.values().copied().collect();
    for path in entries.iter().filter(|path| !paths_to_split.contains(path.as_path())) {
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        if name.ends_with(".json") && may_hold_other_key(path, &keys) {
            warnings.push(not_split_warning(path));
        } else if name.ends_with(".json") && is_keystore(path) {
            warnings.push(duplicate_key_warning(path));
        }
        let is_protection = name.starts_with("slash")
            || [names::SIGNING_HISTORY, "validator.db", "validator-db"].contains(&&*name);
        if is_never_signed && is_protection {
            warnings.push(format!(
                "--no-signing-history was given, but {} looks like slashing protection data. If these keys have ever signed, start \
                 over with --signing-history",
                path.display()
            ));
        }
    }
    Ok(warnings)
}

/// Returns a warning for each key that is in the signing history but not in the new cluster. Also warns if a key's latest attestation is
/// more than `FRESH_EPOCHS` old, or lies in the future.
pub(super) fn examine_history(history: &Interchange, cluster: &NewCluster) -> Vec<String> {
    let cluster_keys: BTreeSet<_> =
        cluster.lock.validators.iter().map(|validator| validator.group_key.0).collect();
    let current_epoch = EpochClock::of_network(&cluster.network).map(|clock| clock.current_epoch().0);
    let mut last_targets = BTreeMap::new();
    for validator in &history.data {
        // The history may list a key more than once, so keep the highest target epoch of all its entries.
        let last: &mut Option<u64> = last_targets.entry(validator.pubkey).or_default();
        let highest_target =
            validator.signed_attestations.iter().map(|attestation| attestation.target_epoch.0).max();
        *last = highest_target.max(*last);
    }
    let mut warnings = Vec::new();
    for (key, last_target) in last_targets {
        if !cluster_keys.contains(&key) {
            warnings.push(format!(
                "the signing history also includes {key}, which is not being split: keep its keystore"
            ));
            continue;
        }
        let (Some(last), Some(now)) = (last_target, current_epoch) else { continue };
        if last > now + 1 {
            warnings.push(format!(
                "the signing history for {key} extends to future epoch {last} (the current epoch is {now}). The cluster will not \
                 attest for this validator until then"
            ));
        } else if last + FRESH_EPOCHS < now {
            warnings.push(format!(
                "the signing history for {key} ends at epoch {last}, {} epochs ago. If the key has signed since, stop its validator \
                 client, export the history again and start over",
                now - last
            ));
        }
    }
    warnings
}

/// Fails if the cluster lock at `path` lists any of `keys` as the public key of a key share, because only full validator keys may be split.
/// Succeeds if `path` does not exist.
fn refuse_shares(path: &Path, keys: &BTreeMap<PublicKeyBytes, &Path>) -> anyhow::Result<()> {
    if !path.exists() {
        return Ok(());
    }
    // The keystores might hold key shares of this cluster lock. Only the lock can rule that out, so an unreadable lock is an error.
    let lock =
        cluster_files::load_lock(path).context("these keystores may be key shares from a cluster").help(
            "If they are full validator keys, move them to a directory with no cluster lock in or above it",
        )?;
    for validator in &lock.validators {
        // Skip a share that equals the whole key, as in a single-operator cluster. Such a key may be split.
        let mut shares = validator.shares.iter().filter(|share| share.0 != validator.group_key.0);
        if let Some(keystore) = shares.find_map(|share| keys.get(&share.0)) {
            bail!(
                Explanation::new(format!(
                    "{} is not a full validator key: it is a key share for validator {} in {}",
                    keystore.display(),
                    validator.group_key,
                    path.display()
                ))
                .help(
                    "Keep the file. Use `phalanx suggest` to change that cluster's operators, or `phalanx combine` to dissolve it"
                )
            );
        }
    }
    Ok(())
}

fn is_keystore(path: &Path) -> bool {
    let json = read_or_empty(path);
    Keystore::from_json(&json).is_ok() || has_crypto_field(&json)
}

/// Whether the file could hold a key that is not in `keys`. A keystore that does not state its public key could hold any key. So could a
/// damaged keystore, which is recognized by its `crypto` field.
fn may_hold_other_key(path: &Path, keys: &BTreeMap<PublicKeyBytes, &Path>) -> bool {
    let json = read_or_empty(path);
    match Keystore::from_json(&json) {
        Ok(keystore) => {
            let is_among_keys = keystore.public_key().is_some_and(|key| keys.contains_key(&key));
            !is_among_keys
        }
        Err(_) => has_crypto_field(&json),
    }
}

/// Reads a file that may be a keystore. The result is empty if the file is unreadable, is not a regular file, or is too large for a
/// keystore.
fn read_or_empty(path: &Path) -> Vec<u8> {
    if !path.is_file() {
        return Vec::new();
    }
    // The next call's error is ignored, so its advice text can be empty.
    let advice_if_missing = "";
    cluster_files::read("keystore", path, advice_if_missing, MAX_KEYSTORE_BYTES).unwrap_or_default()
}

/// Whether the text contains a keystore's `crypto` field. An unparsable file with this field may be a damaged keystore.
fn has_crypto_field(json: &[u8]) -> bool {
    json.windows(8).any(|part| part == b"\"crypto\"")
}
