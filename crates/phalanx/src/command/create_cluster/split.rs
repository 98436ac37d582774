//! What the inputs of a split reveal. The operator deletes its keys afterwards, so whatever is left out or doubtful is named before.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use cluster::NewCluster;
use custody::{Keystore, LoadedKeystore};
use eth::PublicKeyBytes;
use slashing::Interchange;
use store::clock::EpochClock;
use store::{cluster_files, names};

/// What the operator reads after a split.
pub(super) const AFTERWARDS: &str = "A split does not change a validator's withdrawal address: the one on the chain holds, whatever \
    this lock says.\nNever run the split keys anywhere else again. When `phalanx validators` shows them on the chain, delete the keystores \
    that stand after \"from\" above and their copies, except for a backup that nothing can run from. Keep those that were left out.\nStart \
    this cluster only after two epochs of silence. If you start over, delete its directory first: two clusters with one key are slashed.";

/// Longest file that is examined as a keystore. A keystore has about a thousand bytes.
const MAX_KEYSTORE_BYTES: usize = 64 << 10;

/// How many levels and entries below the directory are looked at.
const MAX_DEPTH: usize = 6;
const MAX_ENTRIES: usize = 100_000;

/// A history that ends longer ago may have been exported before its client was stopped. This is a day.
const FRESH_EPOCHS: u64 = 225;

/// Refuses key shares. Returns warnings of keystores that are not split, and of signs that keys without a history have one.
pub(super) fn examine_directory(
    directory: &Path,
    loaded: &[LoadedKeystore],
    is_never_signed: bool,
) -> anyhow::Result<Vec<String>> {
    let keys: BTreeMap<_, _> = loaded
        .iter()
        .map(|one| (PublicKeyBytes(one.secret.public_key().to_bytes()), one.path.as_path()))
        .collect();
    let (entries, mut warnings) = entries_below(directory);
    let above = ["..", "../..", "../.charon"].map(|place| directory.join(place).join(names::LOCK));
    entries
        .iter()
        .chain(&above)
        .chain(&[Path::new(".charon").join(names::LOCK)])
        .filter(|path| path.ends_with(names::LOCK))
        .try_for_each(|lock| refuse_shares(lock, &keys))?;
    let split: BTreeSet<&Path> = keys.values().copied().collect();
    for path in entries.iter().filter(|path| !split.contains(path.as_path())) {
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        if name.ends_with(".json") && has_other_key(path, &keys) {
            warnings.push(format!(
                "{} is left out for its name or its place. Keep its key, or put it beside the others under a name like theirs and start over",
                path.display()
            ));
        } else if name.ends_with(".json") && has_other_key(path, &BTreeMap::new()) {
            warnings.push(format!(
                "{} is left out: it names a key that is split from another file",
                path.display()
            ));
        }
        let is_protection = name.starts_with("slash")
            || [names::SIGNING_HISTORY, "validator.db", "validator-db"].contains(&&*name);
        if is_never_signed && is_protection {
            warnings.push(format!(
                "--no-signing-history: {} looks like slashing protection. If these keys have signed, start over with --signing-history",
                path.display()
            ));
        }
    }
    Ok(warnings)
}

/// Warnings of keys that the history has and the cluster lacks, and of histories that do not end near the present.
pub(super) fn examine_history(history: &Interchange, cluster: &NewCluster) -> Vec<String> {
    let split: BTreeSet<_> = cluster.lock.validators.iter().map(|validator| validator.group_key.0).collect();
    let now = EpochClock::of_network(&cluster.network).map(|clock| clock.current_epoch().0);
    let mut last_targets = BTreeMap::new();
    for validator in &history.data {
        let last: &mut Option<u64> = last_targets.entry(validator.pubkey).or_default();
        *last = validator.signed_attestations.iter().map(|vote| vote.target_epoch.0).max().max(*last);
    }
    let warning = |(key, last): (PublicKeyBytes, Option<u64>)| match last.zip(now) {
        _ if !split.contains(&key) => {
            Some(format!("the history also has {key}, which is not split: keep its keystore"))
        }
        Some((last, now)) if last > now + 1 => Some(format!(
            "the history of {key} reaches epoch {last}, which is in the future: it is epoch {now}. The cluster does not attest for it until then"
        )),
        Some((last, now)) if last + FRESH_EPOCHS < now => Some(format!(
            "the history of {key} ends in epoch {last}, {} epochs ago. If it has signed since, stop its client, export again and start over",
            now - last
        )),
        _ => None,
    };
    last_targets.into_iter().filter_map(warning).collect()
}

fn refuse_shares(path: &Path, keys: &BTreeMap<PublicKeyBytes, &Path>) -> anyhow::Result<()> {
    if !path.exists() {
        return Ok(());
    }
    let lock = cluster_files::load_lock(path)
        .context("these keystores may be key shares of a cluster. If they are whole keys, move them away from this lock")?;
    for validator in &lock.validators {
        // The only operator of a cluster has the whole key as its share.
        let mut shares = validator.shares.iter().filter(|share| share.0 != validator.group_key.0);
        if let Some(keystore) = shares.find_map(|share| keys.get(&share.0)) {
            bail!(
                "{} is no whole key, but a key share of validator {} in {}. Keep it. `phalanx suggest` changes the operators of that \
                 cluster, and `phalanx combine` ends it",
                keystore.display(),
                validator.group_key,
                path.display()
            );
        }
    }
    Ok(())
}

/// Whether the file looks like a keystore, and is no mere copy of one that is split.
fn has_other_key(path: &Path, keys: &BTreeMap<PublicKeyBytes, &Path>) -> bool {
    let json = path
        .is_file()
        .then(|| cluster_files::read("keystore", path, "", MAX_KEYSTORE_BYTES).ok())
        .flatten()
        .unwrap_or_default();
    match Keystore::from_json(&json) {
        Ok(keystore) => keystore.public_key().is_none_or(|key| !keys.contains_key(&key)),
        Err(_) => json.windows(8).any(|part| part == b"\"crypto\""),
    }
}

/// The files and directories below one, and a warning for each directory that is not searched in full. Links are not followed.
fn entries_below(directory: &Path) -> (Vec<PathBuf>, Vec<String>) {
    let (mut found, mut warnings, mut waiting) =
        (Vec::new(), Vec::new(), VecDeque::from([(directory.to_owned(), 0)]));
    while let Some((directory, depth)) = waiting.pop_front().filter(|_| found.len() < MAX_ENTRIES) {
        let entries = fs::read_dir(&directory).ok().filter(|_| depth < MAX_DEPTH);
        let is_read = entries.is_some();
        for entry in entries.into_iter().flatten().flatten().take(MAX_ENTRIES - found.len()) {
            waiting
                .extend(entry.file_type().is_ok_and(|kind| kind.is_dir()).then(|| (entry.path(), depth + 1)));
            found.push(entry.path());
        }
        if !is_read || found.len() == MAX_ENTRIES {
            warnings.push(format!(
                "the search for keystores that are left out ends at {}: look there yourself",
                directory.display()
            ));
        }
    }
    found.sort();
    (found, warnings)
}
