//! Stores the validators' fee recipients and gas limits.
//!
//! | module | holds |
//! |---|---|
//! | this one | the registrations that the operators have signed since the cluster was created |
//! | `registrations` | the registrations in the cluster lock, and the newer ones that are in effect |
//! | [`previous`] | how long a previous fee recipient is still accepted |
//! | `proposer_preferences` | the proposer preferences that were published (Gloas) |
//!
//! This module has no tasks and makes no requests. The code that follows fee changes in a running node is in `node::fees`.
//!
//! To change a validator's fees, the operators jointly sign a new registration. The newest registration replaces the registration in the
//! cluster lock. A future-dated registration is ignored until its timestamp, so that it cannot override corrections made in the meantime.
//!
//! The file of these newer registrations has Charon's format and name, and both programs read and write it.

pub mod previous;
mod proposer_preferences;
mod registrations;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use cluster::create::DEFAULT_GAS_LIMIT;
use cluster::{GroupKey, Lock};
use duty::{ValidatorConfig, Verify};
use error_help::Explanation;
use eth::{
    Address, Container as _, Root, SignedValidatorRegistration, ValidatorRegistration, Version,
    registration_domain, signing_root,
};
pub use proposer_preferences::{GasLimits, PreferenceStore};
pub use registrations::Registrations;
use serde::{Deserialize, Serialize};
use signer::KeyTable;

use crate::clock::unix_now;
use crate::{DataDirectory, Error, directory, names};

/// The maximum size of the file of registrations, which is enough for 100,000 of them.
const MAX_BYTES: u64 = 64 << 20;

/// Seconds by which the clocks of two operators may differ.
pub const CLOCK_TOLERANCE_S: u64 = 60;

/// Returns the highest timestamp that is currently allowed in a builder registration, in Unix seconds. That is the current time plus a
/// tolerance for the clocks of other operators.
pub fn latest_time() -> u64 {
    unix_now() + CLOCK_TOLERANCE_S
}

/// One entry, in Charon's format, in the file of builder registrations that override those in the cluster lock.
#[derive(Serialize, Deserialize)]
struct Entry {
    /// The version of the registration's format, which is always `v1`.
    version: String,
    v1: SignedValidatorRegistration,
}

/// Returns the default path of the file whose builder registrations override the cluster lock's fee recipients and gas limits. It is next
/// to the lock.
pub fn beside(lock_file: &Path) -> PathBuf {
    lock_file.with_file_name(names::FEE_OVERRIDES)
}

/// Reads the registrations in the file. A missing or empty file gives an empty list.
///
/// # Errors
/// The file cannot be read, or is not a list of registrations.
pub fn read(path: &Path) -> Result<Vec<SignedValidatorRegistration>, Error> {
    const WHAT: &str = "builder registration list";
    let failed = |cause| Error::Read { what: WHAT, path: path.to_owned(), cause, help: "Check the path" };
    let length = match std::fs::metadata(path) {
        Ok(data) => data.len(),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(failed(error)),
    };
    let invalid = |why: String| {
        Error::Invalid {
        what: WHAT,
        path: path.to_owned(),
        why: Explanation::new(why.to_string()).help(
            "Copy the file from another operator, or delete it if no fee recipient or gas limit was ever changed",
        ),
    }
    };
    if length > MAX_BYTES {
        return Err(invalid(format!("its size of {length} bytes exceeds the limit of {MAX_BYTES}")));
    }
    let json = std::fs::read(path).map_err(failed)?;
    // An empty file is accepted, because operators have to create the file before they can mount it into a container.
    if json.trim_ascii().is_empty() {
        return Ok(Vec::new());
    }
    let entries: Vec<Entry> = cluster::text::from_json(&json).map_err(|error| invalid(error.to_string()))?;
    if let Some(entry) = entries.iter().find(|entry| entry.version != "v1") {
        return Err(invalid(format!("unknown registration list version {:?}", entry.version)));
    }
    Ok(entries.into_iter().map(|entry| entry.v1).collect())
}

/// Adds builder registrations, which the caller has verified, to the file at `path`. The entries of other validators stay unchanged.
///
/// For each affected validator:
///
/// 1. Stored registrations dated more than [`CLOCK_TOLERANCE_S`] ahead are discarded, so that they cannot displace a new one. The new
///    `registrations` are exempt from this limit.
/// 2. Of the remaining stored and new registrations, at most two are kept: the newest one dated up to now, and the newest one dated in the
///    future.
///
/// # Errors
///
/// The file cannot be read or written.
pub fn add(path: &Path, registrations: &[SignedValidatorRegistration]) -> Result<(), Error> {
    let affected_validators: BTreeSet<_> =
        registrations.iter().map(|registration| registration.message.pubkey).collect();
    let (mut stored_of_affected, unaffected): (Vec<_>, Vec<_>) =
        read(path)?.into_iter().partition(|stored| affected_validators.contains(&stored.message.pubkey));
    let now = unix_now();
    stored_of_affected.retain(|stored| stored.message.timestamp <= now + CLOCK_TOLERANCE_S);
    // The caller has verified the new registrations. They come first, so that they win over stored registrations with the same timestamp.
    let candidates = registrations.iter().copied().chain(stored_of_affected);
    let (due, future): (Vec<_>, Vec<_>) =
        candidates.partition(|registration| registration.message.timestamp <= now);
    let mut content = unaffected;
    content.extend(newest(due).into_values());
    content.extend(newest(future).into_values());
    content.sort_by_key(|registration| (registration.message.pubkey, registration.message.timestamp));
    directory::replace_file(path, &to_json(content), 0o644)
}

/// Serializes builder registrations in the JSON format of the overrides file, which replaces registrations from the cluster lock.
pub fn to_json(registrations: Vec<SignedValidatorRegistration>) -> Vec<u8> {
    let entry = |v1: SignedValidatorRegistration| Entry { version: "v1".to_owned(), v1 };
    let entries: Vec<Entry> = registrations.into_iter().map(entry).collect();
    serde_json::to_vec_pretty(&entries).expect("registrations are representable in JSON")
}

pub fn in_lock(lock: &Lock) -> BTreeMap<GroupKey, ValidatorRegistration> {
    let of_validator = |validator: &cluster::Validator| {
        let registration = validator.builder_registration.map(|registration| registration.message);
        // Locks of old versions have no registrations.
        let registration = registration.unwrap_or(ValidatorRegistration {
            fee_recipient: validator.fee_recipient.unwrap_or(Address::ZERO),
            gas_limit: DEFAULT_GAS_LIMIT,
            timestamp: 0,
            pubkey: validator.group_key.0,
        });
        (validator.group_key, registration)
    };
    lock.validators.iter().map(of_validator).collect()
}

/// Returns the gas limit that the software filled in when it created the cluster lock, if the operators specified none. The value is read
/// from the first validator's builder registration.
///
/// Returns `None` if the operators did specify a limit, or if the lock has no registrations.
pub(crate) fn default_gas_limit_in_lock(lock: &Lock) -> Option<u64> {
    let registration = lock.validators.first()?.builder_registration?;
    // A definition without a gas limit has zero in this field.
    let is_chosen = lock.definition.target_gas_limit != 0;
    if is_chosen {
        return None;
    }
    Some(registration.message.gas_limit)
}

/// Returns true if the network's gas limit schedule should override `registered`, the limit in a validator's builder registration.
///
/// The schedule overrides only default values, which the operators are assumed not to have chosen. These are Phalanx's default, and
/// `lock_default`, the limit that was put into the cluster lock if the operators specified none.
pub(crate) fn follows_schedule(registered: u64, lock_default: Option<u64>) -> bool {
    registered == DEFAULT_GAS_LIMIT || Some(registered) == lock_default
}

/// The fee recipients that the node used most recently. A validator is listed only if its recipient was changed after the cluster was
/// created.
///
/// This record is unsigned, so it is never used to choose a fee recipient, only for checks. For example, if the record has address B but
/// the signed builder registrations on disk have address A, those registrations may be outdated.
#[derive(Clone, Debug)]
pub struct LastPaid {
    /// For each validator, the fee recipient that the node was last configured to use. Also lists the validator's replaced recipients, each
    /// with the last epoch in which a block may still pay it.
    pub validators: BTreeMap<GroupKey, ValidatorConfig>,
    /// When the node last saved `validators` to disk, or `None` if that is unknown.
    ///
    /// The node gets its fee recipients from the file of signed builder registrations. If that file was modified after this time,
    /// `validators` may not reflect the modification yet.
    pub noted: Option<SystemTime>,
}

/// Reads the node's record of the fee recipients that it last used. A validator is listed only if its fee recipient was changed after the
/// cluster was created.
///
/// A CLI command can compare the record with the builder registrations that the command has read. A mismatch can mean that the running node
/// reads its registrations from a different file.
pub fn last_paid(data: &DataDirectory) -> LastPaid {
    // Despite its name, the file of previous fee recipients also lists the most recent ones.
    let path = previous::path(data);
    let written_at = std::fs::metadata(&path).and_then(|file| file.modified()).ok();
    LastPaid { validators: previous::read(&path), noted: written_at }
}

/// Returns the newest registration of each validator. If two have the same timestamp, the first wins.
pub fn newest(
    registrations: impl IntoIterator<Item = SignedValidatorRegistration>,
) -> BTreeMap<GroupKey, SignedValidatorRegistration> {
    let mut newest: BTreeMap<GroupKey, SignedValidatorRegistration> = BTreeMap::new();
    for registration in registrations {
        let known = newest.entry(GroupKey(registration.message.pubkey)).or_insert(registration);
        if registration.message.timestamp > known.message.timestamp {
            *known = registration;
        }
    }
    newest
}

pub fn root(message: &ValidatorRegistration, fork_version: Version) -> Root {
    signing_root(message.root(), registration_domain(fork_version))
}

/// The signed builder registrations that are in effect at a given time, overriding the cluster lock's fee recipients or gas limits. Also
/// reports the registrations that were set aside as invalid or dated in the future.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Effective {
    /// The newest valid registration of each validator. A validator is omitted if its newest registration is the one in the cluster lock.
    pub changed: BTreeMap<GroupKey, SignedValidatorRegistration>,
    /// The builder registrations that are not in effect yet, because their timestamp is in the future. They are set aside before signatures
    /// are checked, so they may be invalid.
    pub early: Vec<SignedValidatorRegistration>,
    /// An error message for each builder registration that was ignored because its signature is invalid or its validator is not in the
    /// cluster.
    pub problems: Vec<String>,
}

/// Returns text that tells the operator that a registration's timestamp is in the future, so that it is not in effect yet.
/// [`Effective::early`] lists these registrations.
pub fn too_early(early: &ValidatorRegistration, now: u64) -> String {
    format!(
        "the registration for {} with fee recipient {} is dated {} seconds ahead of this machine's clock",
        early.pubkey,
        early.fee_recipient,
        early.timestamp.saturating_sub(now)
    )
}

/// Determines which of the builder registrations in `registrations` are in effect at `time`, in Unix seconds. To count, one must have a
/// valid signature, be newer than its validator's original registration in the cluster lock, and not be dated after `time`.
pub fn effective(
    lock: &Lock,
    keys: &KeyTable,
    registrations: Vec<SignedValidatorRegistration>,
    time: u64,
) -> Effective {
    let lock_registrations = in_lock(lock);
    let mut effective = Effective::default();
    let mut candidates = Vec::new();
    for registration in registrations {
        let key = GroupKey(registration.message.pubkey);
        let Some(lock_registration) = lock_registrations.get(&key) else {
            // The overrides file keeps the registrations of removed validators.
            if lock.definition.removals() == 0 {
                effective.problems.push(format!("{key} is not a validator in this cluster"));
            }
            continue;
        };
        let is_superseded_by_lock = registration.message.timestamp <= lock_registration.timestamp;
        if is_superseded_by_lock {
            continue;
        }
        let is_dated_in_future = registration.message.timestamp > time;
        if is_dated_in_future {
            effective.early.push(registration);
        } else {
            candidates.push(registration);
        }
    }
    let to_verify = |registration: &SignedValidatorRegistration| Verify {
        key: GroupKey(registration.message.pubkey),
        share: None,
        signing_root: root(&registration.message, lock.definition.fork_version),
        signature: registration.signature,
    };
    let verdicts = keys.verify(&candidates.iter().map(to_verify).collect::<Vec<_>>());
    let mut valid = Vec::new();
    for (registration, is_valid) in candidates.into_iter().zip(verdicts) {
        if is_valid {
            valid.push(registration);
        } else {
            effective.problems.push(format!(
                "the registration for {} with fee recipient {} is not signed by the validator",
                registration.message.pubkey, registration.message.fee_recipient
            ));
        }
    }
    effective.changed = newest(valid);
    effective
}

#[cfg(test)]
mod tests {
    use fixtures::{cluster, registration};

    use super::*;
    use crate::cluster_files::key_table;

    #[test]
    fn the_newest_valid_registration_of_a_validator_counts() {
        let lock = cluster().lock;
        let keys = key_table(&lock, Path::new("lock")).expect("valid keys");
        let made = lock.validators[0].builder_registration.expect("there is one").message.timestamp;
        let version = lock.definition.fork_version;
        let right = registration(0, 7, made + 10, version);
        let newer = registration(0, 8, made + 20, version);
        let forged =
            SignedValidatorRegistration { message: registration(0, 9, made + 30, version).message, ..newer };
        let older = registration(1, 7, made, version);
        let foreign = registration(9, 7, made + 10, version);
        let early = registration(0, 9, made + 31, version);
        let effective = effective(&lock, &keys, vec![newer, right, early, forged, older, foreign], made + 30);
        assert_eq!(effective.early, [early]);
        assert_eq!(effective.changed, [(lock.validators[0].group_key, newer)].into());
        assert_eq!(effective.problems.len(), 2, "{:?}", effective.problems);
    }

    #[test]
    fn the_file_has_charons_format_and_keeps_the_newest() {
        let place = tempfile::tempdir().expect("a directory");
        let path = beside(&place.path().join("cluster-lock.json"));
        assert_eq!(read(&path).expect("a missing file has none"), []);
        let [old, new, other] = [(0, 1, 5), (0, 2, 6), (1, 3, 5)]
            .map(|(validator, recipient, time)| registration(validator, recipient, time, Version([0; 4])));
        add(&path, &[new, other]).expect("written");
        add(&path, &[old]).expect("written");
        let mut found = read(&path).expect("readable");
        found.sort_by_key(|registration| registration.message.timestamp);
        assert_eq!(found, [other, new]);
        let json: serde_json::Value =
            serde_json::from_slice(&std::fs::read(&path).expect("readable")).expect("JSON");
        let entry = json
            .as_array()
            .and_then(|entries| entries.iter().find(|entry| entry["v1"]["message"]["timestamp"] == "6"));
        assert_eq!(entry.expect("quoted numbers")["version"], "v1");
        std::fs::write(&path, r#"[{"version":"v9","v1":{}}]"#).expect("written");
        assert!(
            read(&path).is_err() && add(&path, &[old]).is_err(),
            "nothing is overwritten that is not understood"
        );
    }

    #[test]
    fn the_registration_that_holds_stays_beside_later_ones_in_every_order() {
        let now = unix_now();
        let times = [now - 200, now - 100, now + CLOCK_TOLERANCE_S / 2, now + CLOCK_TOLERANCE_S];
        let all = times.map(|time| registration(0, 1, time, Version([0; 4])));
        // Each number stands for three additions, also of the same registration.
        for added in (0..64_usize).map(|number| [0, 2, 4].map(|shift| all[number >> shift & 3])) {
            let place = tempfile::tempdir().expect("a directory");
            let path = beside(&place.path().join("cluster-lock.json"));
            added.iter().for_each(|registration| add(&path, &[*registration]).expect("written"));
            let newest = |of: &[SignedValidatorRegistration]| {
                of.iter().rfind(|registration| added.contains(registration)).copied()
            };
            let expected = Vec::from_iter(newest(&all[..2]).into_iter().chain(newest(&all[2..])));
            assert_eq!(read(&path).expect("readable"), expected);
        }
    }
}
