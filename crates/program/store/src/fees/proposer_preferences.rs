//! Stores the cluster's published proposer preferences (Gloas), so that they survive a restart. Also chooses the gas limit for new
//! preferences.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use cluster::create::DEFAULT_GAS_LIMIT;
use cluster::{GroupKey, Lock};
use duty::{Preferred, Signed, Verify};
use eth::{GasLimitSchedule, PublicKeyBytes, SignedProposerPreferences, Slot, Spec};
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use signer::KeyTable;

use crate::{DataDirectory, fees, json_file, names};

/// The maximum size of the preferences file. Enough for three epochs, with one entry per slot on each of eight chain branches.
const MAX_BYTES: usize = 1 << 20;

#[derive(Serialize, Deserialize)]
struct Entry {
    pubkey: PublicKeyBytes,
    preferences: SignedProposerPreferences,
}

/// The proposer preferences that the cluster has published: Gloas messages that announce a proposer's fee recipient and gas limit. Clones
/// share one state. `Default` gives an empty store that is kept only in memory.
#[derive(Clone, Default)]
pub struct PreferenceStore(Arc<Shared>);

#[derive(Default)]
struct Shared {
    preferred: Mutex<Preferred>,
    schedule: Mutex<GasLimitSchedule>,
    /// The path of the file that stores the published proposer preferences, or `None` if they are kept only in memory. The mutex is held
    /// while the file is written.
    file: Mutex<Option<PathBuf>>,
    /// Each validator's gas limit, according to its builder registration in the cluster lock.
    in_lock: BTreeMap<GroupKey, u64>,
    /// The gas limit that the software filled in when it created the cluster lock, or `None` if the operators specified a limit.
    ///
    /// If a builder registration has this limit or `DEFAULT_GAS_LIMIT`, the operators are assumed to have no preference. The validator then
    /// follows the network's gas limit schedule.
    lock_default_gas_limit: Option<u64>,
}

/// The gas limit in a validator's builder registration, and the one that its Gloas proposer preferences should request. They can differ,
/// for example if the validator follows the network's gas limit schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GasLimits {
    /// The gas limit in the validator's registration.
    pub registered: u64,
    /// The gas limit to put into the validator's proposer preferences.
    ///
    /// This equals `self.registered`, unless that is merely a software default such as `DEFAULT_GAS_LIMIT`. A default gives way to the
    /// limit that the chain configuration schedules, if one is known.
    pub wanted: u64,
}

impl PreferenceStore {
    /// Reads the Gloas proposer preferences that the cluster published before this node restarted.
    ///
    /// The node accepts a fee recipient from these preferences when it checks a proposed block. An altered file could therefore redirect
    /// fees, so entries with an invalid signature are skipped.
    pub fn load(data: &DataDirectory, lock: &Lock, keys: &KeyTable, spec: &Spec) -> PreferenceStore {
        let file = data.path(names::PROPOSER_PREFERENCES);
        let entries: Vec<Entry> = json_file::read_if_intact(&file, MAX_BYTES).unwrap_or_default();
        let to_verify = |entry: &Entry| Verify {
            key: GroupKey(entry.pubkey),
            share: None,
            signing_root: Signed::ProposerPreferences(entry.preferences.message).signing_root(spec),
            signature: entry.preferences.signature,
        };
        let verdicts = keys.verify(&entries.iter().map(to_verify).collect::<Vec<_>>());
        let mut preferred = Preferred::default();
        for (entry, _) in entries.iter().zip(verdicts).filter(|(_, is_good)| *is_good) {
            // Despite its name, `publish` sends nothing. It only records the preferences.
            preferred.publish(GroupKey(entry.pubkey), entry.preferences);
        }
        let in_lock = fees::in_lock(lock).into_iter();
        PreferenceStore(Arc::new(Shared {
            preferred: Mutex::new(preferred),
            schedule: Mutex::new(cluster::gas_limit_schedule(spec)),
            file: Mutex::new(Some(file)),
            in_lock: in_lock.map(|(key, registration)| (key, registration.gas_limit)).collect(),
            lock_default_gas_limit: fees::default_gas_limit_in_lock(lock),
        }))
    }

    /// Locks and returns the known proposer preferences: the fully signed ones that the cluster has published, and those for which
    /// individual peers have sent partial signatures.
    pub fn preferred(&self) -> MutexGuard<'_, Preferred> {
        self.0.preferred.lock()
    }

    /// Returns the network's gas limit schedule, as a beacon node last reported it.
    pub fn schedule(&self) -> MutexGuard<'_, GasLimitSchedule> {
        self.0.schedule.lock()
    }

    /// Returns a validator's registered gas limit, and the limit to request for its blocks.
    ///
    /// The registered limit is `changed`, the operators' latest setting, or else the limit in the cluster lock.
    ///
    /// The limit to request is the same, unless the registered limit equals a software default: `DEFAULT_GAS_LIMIT`, or the default at the
    /// lock's creation. Then `scheduled`, the network's limit, is requested if known. This applies even if the default value came from
    /// `changed`.
    pub fn gas_limits(&self, key: &GroupKey, changed: Option<u64>, scheduled: Option<u64>) -> GasLimits {
        let registered = changed.or(self.0.in_lock.get(key).copied()).unwrap_or(DEFAULT_GAS_LIMIT);
        let is_default = fees::follows_schedule(registered, self.0.lock_default_gas_limit);
        let wanted = if is_default { scheduled.unwrap_or(registered) } else { registered };
        GasLimits { registered, wanted }
    }

    /// Stores fully signed proposer preferences, and returns the ones to publish. If a proposal already has stored preferences, returns
    /// those instead, because the network accepts only the first. Blocks on disk I/O.
    pub fn publish(
        &self,
        complete: Vec<(GroupKey, SignedProposerPreferences)>,
        now: Slot,
    ) -> Vec<SignedProposerPreferences> {
        // Hold this mutex until the function returns, so that only one call writes the file at a time.
        let locked_path = self.0.file.lock();
        let mut known_preferences = self.0.preferred.lock();
        // The previous slot's block may still be in progress, so the preferences for that slot are kept.
        known_preferences.forget_before(Slot(now.0.saturating_sub(1)));
        // This `publish` sends nothing. It records the preferences, or returns the earlier ones for the same proposal.
        let to_publish = complete
            .into_iter()
            .map(|(key, preferences)| known_preferences.publish(key, preferences))
            .collect();
        let entry = |(key, preferences): &(GroupKey, _)| Entry { pubkey: key.0, preferences: *preferences };
        let entries: Vec<Entry> = known_preferences.all().map(entry).collect();
        // Unlock the preferences before writing to disk. The engine's task also locks the preferences, and must never wait for the disk.
        drop(known_preferences);
        if let Some(path) = locked_path.as_ref()
            && let Err(error) = json_file::write(path, &entries, 0o644)
        {
            tracing::warn!(topic = "bcast", %error, "Failed to save published proposer preferences, so they will be lost on restart");
        }
        to_publish
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use eth::{Address, Root};
    use fixtures::{cluster, signed, spec};

    use super::*;
    use crate::cluster_files::key_table;

    fn load(place: &Path, lock: &Lock) -> PreferenceStore {
        let keys = key_table(lock, Path::new("lock")).expect("valid keys");
        PreferenceStore::load(&DataDirectory::at(place), lock, &keys, &spec())
    }

    #[test]
    fn published_preferences_outlast_a_restart_and_forged_ones_do_not() {
        let (place, lock) = (tempfile::tempdir().expect("a directory"), cluster().lock);
        let (key, to_publish) = signed(7, 20);
        load(place.path(), &lock).publish(vec![signed(7, 3)], Slot(1));
        assert_eq!(load(place.path(), &lock).publish(vec![(key, to_publish)], Slot(10)), [to_publish]);
        assert_eq!(load(place.path(), &lock).publish(vec![signed(8, 20)], Slot(11)), [to_publish]);

        let file = place.path().join("published-preferences.json");
        let stored = std::fs::read_to_string(&file).expect("written");
        let (root, paid, signature) = (Root::ZERO, Address([7; 20]), to_publish.signature);
        let message = format!(
            r#"{{"dependent_root":"{root}","proposal_slot":"20","validator_index":"0","fee_recipient":"{paid}","target_gas_limit":"0"}}"#
        );
        let expected = format!(
            r#"[{{"pubkey":"{key}","preferences":{{"message":{message},"signature":"{signature}"}}}}]"#
        );
        assert_eq!(stored, expected);
        for damaged in [stored.replace(&paid.to_string(), &Address([9; 20]).to_string()), "[".to_owned()] {
            std::fs::write(&file, damaged).expect("written");
            assert_eq!(load(place.path(), &lock).preferred().all().count(), 0);
        }
    }

    #[test]
    fn the_schedule_replaces_only_a_gas_limit_that_nobody_chose() {
        let (place, mut lock) = (tempfile::tempdir().expect("a directory"), cluster().lock);
        let key = lock.validators[0].group_key;
        // In millions: what the definition names, what the lock registers, a later change, and the result.
        let cases = [
            (60, 60, None, 200),
            (60, 60, Some(60), 200),
            (60, 60, Some(45), 45),
            (60, 60, Some(30), 30),
            (45, 45, None, 45),
            (45, 45, Some(60), 200),
            (30, 30, None, 30),
            (0, 30, None, 200),
            (0, 30, Some(30), 200),
            (0, 30, Some(45), 45),
        ];
        let gas = |millions: u64| millions * 1_000_000;
        for (named, in_lock, changed, wanted) in cases {
            lock.definition.target_gas_limit = gas(named);
            lock.validators[0].builder_registration.as_mut().expect("there is one").message.gas_limit =
                gas(in_lock);
            let preferences = load(place.path(), &lock);
            let registered = gas(changed.unwrap_or(in_lock));
            let limits = |scheduled| preferences.gas_limits(&key, changed.map(gas), scheduled);
            assert_eq!(limits(Some(gas(200))), GasLimits { registered, wanted: gas(wanted) });
            assert_eq!(limits(None), GasLimits { registered, wanted: registered });
        }
    }
}
