//! Which fee recipients hold at a running node, and the files that say so.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use cluster::{GroupKey, Lock};
use duty::ValidatorConfig;
use eth::{Address, Epoch, PublicKeyBytes, SignedValidatorRegistration, Spec};
use serde::{Deserialize, Serialize};

use crate::cluster_files::{self, Membership, Registrations};
use crate::fee_recipients::{self, Effective};
use crate::worker::KeyTable;
use crate::{Config, directory};

/// Beside the ledger: until when former fee recipients are valid. Operators often restart right after a change.
const FORMER_FILE: &str = "former-fee-recipients.json";

/// Longest such file that is read; it has room for 100,000 validators.
const MAX_BYTES: usize = 64 << 20;

/// An entry of that file.
#[derive(Serialize, Deserialize)]
struct Entry {
    pubkey: PublicKeyBytes,
    fee_recipient: Address,
    former: Vec<(Address, Epoch)>,
}

/// The changes since the lock was made. Its methods read files and verify signatures, so they block.
pub(crate) struct FeeState {
    lock: Arc<Lock>,
    keys: Arc<KeyTable>,
    in_lock: BTreeMap<GroupKey, ValidatorConfig>,
    /// Shared with what talks to the beacon nodes.
    registrations: Registrations,
    validators: BTreeMap<GroupKey, ValidatorConfig>,
    overrides_file: PathBuf,
    /// The time and length of that file when it was last read.
    read_at: Option<(SystemTime, u64)>,
    former_file: PathBuf,
}

impl FeeState {
    /// Reads the files. A change that the node has not seen before counts from when its file was written.
    pub(crate) fn load(
        config: &Config,
        membership: &Membership,
        registrations: Registrations,
        spec: &Spec,
    ) -> FeeState {
        let mut state = FeeState {
            lock: Arc::clone(&membership.lock),
            keys: membership.key_table(),
            in_lock: membership.validators(),
            registrations,
            validators: BTreeMap::new(),
            overrides_file: config
                .overrides_file
                .clone()
                .unwrap_or_else(|| fee_recipients::beside(&config.lock_file)),
            read_at: None,
            former_file: config.ledger_file.with_file_name(FORMER_FILE),
        };
        let changed = state.new_in_file();
        // No signature covers the stored entries, so they count only beside a registration.
        state.validators = state.stored();
        state.validators.retain(|key, _| changed.contains_key(key));
        let written = state.read_at.map_or(UNIX_EPOCH, |(time, _)| time.min(SystemTime::now()));
        let written_s = written.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let slot =
            written_s.saturating_sub(spec.genesis.genesis_time).saturating_mul(1_000) / spec.slot_duration_ms;
        state.apply(&changed, spec.epoch_of(eth::Slot(slot)));
        state
    }

    /// What the engine has to know of the validators that have changed.
    pub(crate) fn validators(&self) -> BTreeMap<GroupKey, ValidatorConfig> {
        self.validators.clone()
    }

    /// The registrations that hold in place of the lock's.
    pub(super) fn registrations(&self) -> Vec<SignedValidatorRegistration> {
        self.registrations.changed().into_values().collect()
    }

    /// Takes what the operator has added to the file, and returns it.
    pub(super) fn take_from_file(&mut self, epoch: Epoch) -> Vec<SignedValidatorRegistration> {
        let changed = self.new_in_file();
        self.apply(&changed, epoch);
        changed.into_values().collect()
    }

    /// Takes those of a peer's registrations that are newer and valid, and adds them to the file.
    pub(super) fn take_from_peer(
        &mut self,
        mut sent: Vec<SignedValidatorRegistration>,
        epoch: Epoch,
    ) -> Effective {
        // Nodes take a lock with more validators one after the other.
        sent.retain(|one| self.in_lock.contains_key(&GroupKey(one.message.pubkey)));
        let effective = self.newer(sent);
        self.apply(&effective.changed, epoch);
        let taken: Vec<_> = effective.changed.values().copied().collect();
        if !taken.is_empty()
            && let Err(error) = fee_recipients::add(&self.overrides_file, &taken)
        {
            tracing::warn!(
                topic = "lock", %error,
                "cannot store changed fee recipients: after a restart the node has to learn them from its peers again"
            );
        }
        effective
    }

    /// A file that cannot be used changes nothing.
    fn new_in_file(&mut self) -> BTreeMap<GroupKey, SignedValidatorRegistration> {
        let found =
            fs::metadata(&self.overrides_file).and_then(|file| Ok((file.modified()?, file.len()))).ok();
        if std::mem::replace(&mut self.read_at, found) == found {
            return BTreeMap::new();
        }
        let read = fee_recipients::read(&self.overrides_file);
        let read = read.inspect_err(
            |error| tracing::error!(topic = "lock", %error, "the changed fee recipients do not count"),
        );
        let Effective { changed, problems } = self.newer(read.unwrap_or_default());
        for problem in problems {
            let file = self.overrides_file.display();
            tracing::error!(topic = "lock", %file, problem, "a changed fee recipient does not count");
        }
        changed
    }

    fn newer(&self, mut registrations: Vec<SignedValidatorRegistration>) -> Effective {
        registrations.retain(|one| {
            let known = self.registrations.changed_of(&GroupKey(one.message.pubkey));
            known.is_none_or(|known| known.message.timestamp < one.message.timestamp)
        });
        if registrations.is_empty() {
            return Effective::default();
        }
        fee_recipients::effective(&self.lock, &self.keys, registrations)
    }

    fn apply(&mut self, changed: &BTreeMap<GroupKey, SignedValidatorRegistration>, epoch: Epoch) {
        if changed.is_empty() {
            return;
        }
        for (key, registration) in changed {
            let validator = self.validators.entry(*key).or_insert_with(|| self.in_lock[key].clone());
            validator.change_to(registration.message.fee_recipient, epoch);
        }
        self.registrations.change(changed);
        self.store();
    }

    fn store(&self) {
        let entry = |(key, one): (&GroupKey, &ValidatorConfig)| Entry {
            pubkey: key.0,
            fee_recipient: one.fee_recipient,
            former: one.former_recipients.clone(),
        };
        let entries: Vec<Entry> = self.validators.iter().map(entry).collect();
        let json = serde_json::to_vec(&entries).expect("addresses are representable in JSON");
        if let Err(error) = directory::replace_file(&self.former_file, &json, 0o644) {
            tracing::warn!(topic = "lock", %error, "cannot store the former fee recipients");
        }
    }

    /// Without the file, the former recipient is the lock's.
    fn stored(&self) -> BTreeMap<GroupKey, ValidatorConfig> {
        let json = cluster_files::read("former fee recipients", &self.former_file, "", MAX_BYTES);
        let entries: Vec<Entry> = serde_json::from_slice(&json.unwrap_or_default()).unwrap_or_default();
        let validator = |Entry { pubkey, fee_recipient, former }| {
            (GroupKey(pubkey), ValidatorConfig { fee_recipient, former_recipients: former })
        };
        entries.into_iter().map(validator).collect()
    }
}

#[cfg(test)]
mod tests {
    use eth::{Fork, Genesis, Preset, Root, Version};

    use super::*;
    use crate::cluster_files::tests::{cluster, config};
    use crate::fee_recipients::tests::registration;

    /// Later than any lock, and than the epoch in which a test runs.
    const LATER: u64 = 1 << 40;

    struct Scene {
        place: tempfile::TempDir,
        config: Config,
        membership: Membership,
    }

    impl Scene {
        fn new() -> Scene {
            let (place, cluster) = (tempfile::tempdir().expect("a directory"), cluster());
            let config = config(place.path(), &cluster, &cluster.lock.to_json());
            Scene { place, membership: Membership::load(&config).expect("it is right"), config }
        }

        fn start(&self) -> FeeState {
            let genesis = Genesis {
                genesis_time: 0,
                genesis_validators_root: Root::ZERO,
                genesis_fork_version: Version([0; 4]),
            };
            let spec = Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu);
            FeeState::load(&self.config, &self.membership, Registrations::trusted(Vec::new()), &spec)
        }

        /// The higher the recipient, the newer it is.
        fn paying(&self, recipient: u8) -> SignedValidatorRegistration {
            registration(
                0,
                recipient,
                LATER + u64::from(recipient),
                self.membership.lock.definition.fork_version,
            )
        }

        fn file(&self) -> PathBuf {
            fee_recipients::beside(&self.config.lock_file)
        }
    }

    fn recipients(state: &FeeState, epoch: u64) -> Vec<u8> {
        let valid = state.validators().into_values().flat_map(|one| one.recipients_in(Epoch(epoch)));
        valid.map(|address| address.0[0]).collect()
    }

    #[test]
    fn changes_in_the_file_count_at_once_and_former_recipients_outlast_a_restart() {
        let scene = Scene::new();
        let mut state = scene.start();
        state.take_from_peer(vec![scene.paying(7)], Epoch(LATER));
        fee_recipients::add(&scene.file(), &[scene.paying(8)]).expect("written");
        assert_eq!(state.take_from_file(Epoch(LATER + 5)), [scene.paying(8)]);
        assert_eq!(state.take_from_file(Epoch(LATER + 6)), []);
        for state in [state, scene.start()] {
            assert_eq!([7, 8].map(|after| recipients(&state, LATER + after)), [vec![7, 8], vec![8]]);
        }
        let stored =
            fs::read_to_string(scene.place.path().join("former-fee-recipients.json")).expect("written");
        let (key, new, old, last) =
            (scene.paying(8).message.pubkey, Address([8; 20]), Address([7; 20]), LATER + 7);
        assert_eq!(
            stored,
            format!(r#"[{{"pubkey":"{key}","fee_recipient":"{new}","former":[["{old}","{last}"]]}}]"#)
        );
    }

    #[test]
    fn a_peer_changes_only_what_the_validator_has_signed_later() {
        let scene = Scene::new();
        let mut state = scene.start();
        let forged = SignedValidatorRegistration { message: scene.paying(9).message, ..scene.paying(8) };
        let foreign = registration(9, 9, LATER, scene.membership.lock.definition.fork_version);
        let taken = state.take_from_peer(vec![forged, foreign, scene.paying(8)], Epoch(1));
        assert_eq!((taken.changed.len(), taken.problems.len()), (1, 1));
        assert_eq!(
            state.take_from_peer(vec![scene.paying(7), scene.paying(8)], Epoch(9)),
            Effective::default()
        );
        assert_eq!(scene.start().registrations(), [scene.paying(8)]);
        fs::write(scene.file(), "[").expect("written");
        assert_eq!((state.take_from_file(Epoch(9)), recipients(&state, 9)), (vec![], vec![8]));
    }

    #[test]
    fn an_old_change_does_not_make_the_locks_recipient_valid_again() {
        let scene = Scene::new();
        fee_recipients::add(&scene.file(), &[scene.paying(7)]).expect("written");
        let in_epoch_10 = UNIX_EPOCH + std::time::Duration::from_secs(10 * 8 * 12);
        fs::File::open(scene.file())
            .and_then(|file| file.set_modified(in_epoch_10))
            .expect("its time is set");
        let state = scene.start();
        assert_eq!((recipients(&state, 12).len(), recipients(&state, 13)), (2, vec![7]));
    }
}
