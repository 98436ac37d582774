//! Tracks which fee recipients a running node accepts for each validator: the current one and, shortly after a change, the previous one.
//! Keeps them in sync with `--overrides-file` and the file of previous fee recipients.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use cluster::{GroupKey, Lock};
use duty::ValidatorConfig;
use eth::{Address, Epoch, SignedValidatorRegistration, Spec};
use signer::KeyTable;
use store::cluster_files::Membership;
use store::directory;
use store::fees::{self, CLOCK_TOLERANCE_S, Effective, PreferenceStore, Registrations, previous};

use crate::Config;

/// The current time, both as an epoch and in Unix seconds (the unit of registration timestamps).
#[derive(Clone, Copy)]
pub(super) struct Now {
    pub(super) epoch: Epoch,
    pub(super) unix_s: u64,
}

/// The fee recipient and gas limit changes since the cluster lock was created. Its methods block, because they read files and verify
/// signatures.
pub(crate) struct FeeState {
    lock: Arc<Lock>,
    keys: Arc<KeyTable>,
    in_lock: BTreeMap<GroupKey, ValidatorConfig>,
    /// The current validator registrations, shared with the code that sends them to the beacon nodes.
    registrations: Registrations,
    validators: BTreeMap<GroupKey, ValidatorConfig>,
    overrides_file: PathBuf,
    /// The modification time and length of `overrides_file` when it was last read.
    read_at: Option<(SystemTime, u64)>,
    /// When the next future-dated registration in `overrides_file` takes effect, in Unix seconds.
    next_due: Option<u64>,
    /// True if the node is ignoring a fee recipient change, because `overrides_file` is unreadable or contains a registration that is
    /// invalid or dated too far in the future.
    pub(super) ignores_a_change: bool,
    /// Verified builder registrations from peers that this node has not yet managed to save to disk. Keyed by validator and by the
    /// registration's `timestamp`, in Unix seconds.
    unstored: BTreeMap<(GroupKey, u64), SignedValidatorRegistration>,
    previous_recipients_file: PathBuf,
    is_recipients_file_outdated: bool,
    preferences: PreferenceStore,
    /// Extra fee recipients that this node accepts in a proposed block, as (validator, fee recipient, epoch of the proposal).
    ///
    /// Nodes learn of a fee recipient change at different times. So the cluster may have published proposer preferences (Gloas) with an
    /// address that this node's own settings do not allow. Without an entry here, this node would reject the block that pays that address.
    honoured: Vec<(GroupKey, Address, Epoch)>,
}

impl FeeState {
    /// Loads the validators' fee recipients and gas limits from the cluster lock, and applies the changes in `--overrides-file`.
    ///
    /// After a fee recipient changes, the node still accepts blocks that pay the previous address for a few epochs. If the change was made
    /// while the node was stopped, that grace period counts from the overrides file's modification time.
    pub(crate) fn load(
        config: &Config,
        membership: &Membership,
        registrations: Registrations,
        preferences: PreferenceStore,
        spec: &Spec,
    ) -> FeeState {
        let mut state = FeeState {
            lock: Arc::clone(&membership.lock),
            keys: membership.key_table(),
            in_lock: membership.validators(),
            registrations,
            validators: BTreeMap::new(),
            overrides_file: config.overrides_file.clone(),
            read_at: None,
            next_due: None,
            ignores_a_change: false,
            unstored: BTreeMap::new(),
            previous_recipients_file: previous::path(&config.data),
            is_recipients_file_outdated: false,
            preferences,
            honoured: Vec::new(),
        };
        let changed = state.read_new_registrations(store::clock::unix_now());
        // No signature covers the stored entries, so they count only beside a registration.
        state.validators = previous::read(&state.previous_recipients_file);
        state.validators.retain(|key, _| changed.contains_key(key));
        let written = state.read_at.map_or(UNIX_EPOCH, |(time, _)| time.min(SystemTime::now()));
        let written_s = written.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let slot =
            written_s.saturating_sub(spec.genesis.genesis_time).saturating_mul(1_000) / spec.slot_duration_ms;
        state.apply(&changed, spec.epoch_of(eth::Slot(slot)));
        state.honour_published(spec);
        state
    }

    /// Returns the fee recipients that the duty engine should accept for each validator. Omits validators that still use only their
    /// original settings from the cluster lock.
    pub(crate) fn validators(&self) -> BTreeMap<GroupKey, ValidatorConfig> {
        let mut validators = self.validators.clone();
        for (key, address, epoch) in &self.honoured {
            validators.entry(*key).or_insert_with(|| self.in_lock[key].clone()).honour(*address, *epoch);
        }
        validators
    }

    /// Makes this node accept every fee recipient that the cluster has announced for a proposal in its proposer preferences (Gloas).
    /// Otherwise it could reject a block that pays the announced address. Its own settings can differ, because nodes learn of a fee
    /// recipient change at different times.
    ///
    /// Returns true if the accepted recipients changed, in which case the caller must update the duty engine.
    pub(super) fn honour_published(&mut self, spec: &Spec) -> bool {
        let refused = |(key, published): &(GroupKey, eth::SignedProposerPreferences)| {
            let address = published.message.fee_recipient;
            let epoch = spec.epoch_of(published.message.proposal_slot);
            let validator = self.validators.get(key).or(self.in_lock.get(key))?;
            if validator.recipients_in(epoch).contains(&address) {
                return None;
            }
            Some((*key, address, epoch))
        };
        let honoured: Vec<_> = self.preferences.preferred().all().filter_map(refused).collect();
        let has_changed = honoured != self.honoured;
        self.honoured = honoured;
        has_changed
    }

    /// Returns the latest builder registration of each validator whose fee recipient or gas limit was changed after the cluster lock was
    /// created.
    pub(super) fn registrations(&self) -> Vec<SignedValidatorRegistration> {
        self.registrations.changed().into_values().collect()
    }

    /// Returns true if some fee recipient or gas limit changes exist only in memory, because saving them failed. A restart would lose them.
    pub(super) fn is_ahead_of_files(&self) -> bool {
        !self.unstored.is_empty() || self.is_recipients_file_outdated
    }

    /// Applies and returns the new builder registrations in `--overrides-file`. A future-dated registration counts as new once its
    /// timestamp is reached.
    ///
    /// Each call first retries saving any fee changes that could not be written to disk.
    pub(super) fn take_from_file(&mut self, now: Now) -> Vec<SignedValidatorRegistration> {
        self.store_registrations();
        if self.is_recipients_file_outdated {
            self.store_previous_recipients();
        }
        let changed = self.read_new_registrations(now.unix_s);
        self.apply(&changed, now.epoch);
        changed.into_values().collect()
    }

    /// Verifies builder registrations from a peer, applies the valid ones, and saves them to `--overrides-file`. Skips a registration
    /// unless it is newer than the one that this node has for the validator. In the result, `changed` has the registrations that took
    /// effect now.
    ///
    /// The peer's clock may be ahead, and the peer sends each registration only once. So a registration dated up to `CLOCK_TOLERANCE_S` (60
    /// seconds) in the future is saved, and applied when its time comes.
    ///
    /// A registration dated further ahead is dropped. Sending one is not misbehaviour, because the peer's clock may differ.
    pub(super) fn take_from_peer(
        &mut self,
        mut sent: Vec<SignedValidatorRegistration>,
        now: Now,
    ) -> Effective {
        // Nodes take a lock with more validators one after the other.
        sent.retain(|one| self.in_lock.contains_key(&GroupKey(one.message.pubkey)));
        let mut effective = self.verify_newer_registrations(sent, now.unix_s + CLOCK_TOLERANCE_S);
        for (key, registration) in &effective.changed {
            self.unstored.insert((*key, registration.message.timestamp), *registration);
        }
        // The change applies even if this write fails. Otherwise the node would send fees to the previous address, and reject its peers'
        // blocks.
        self.store_registrations();
        effective.changed.retain(|_, one| one.message.timestamp <= now.unix_s);
        self.apply(&effective.changed, now.epoch);
        effective
    }

    fn store_registrations(&mut self) {
        if self.unstored.is_empty() {
            return;
        }
        let registrations: Vec<_> = self.unstored.values().copied().collect();
        let has_failed_before = self.registrations.has_unstored_changes();
        match fees::add(&self.overrides_file, &registrations) {
            Ok(()) => self.unstored.clear(),
            Err(_) if has_failed_before => {}
            Err(error) => {
                tracing::warn!(topic = "lock", %error, "Failed to save fee recipient changes, retrying")
            }
        }
        self.registrations.set_has_unstored_changes(!self.unstored.is_empty());
    }

    /// Returns the new, valid builder registrations in `overrides_file`, which supersede those in the cluster lock. A future-dated
    /// registration is held back until its timestamp.
    ///
    /// The file is read only if it has changed, or if such a timestamp has been reached. Returns an empty map otherwise, or if the file is
    /// unusable.
    fn read_new_registrations(&mut self, now_s: u64) -> BTreeMap<GroupKey, SignedValidatorRegistration> {
        let found =
            fs::metadata(&self.overrides_file).and_then(|file| Ok((file.modified()?, file.len()))).ok();
        let is_due = self.next_due.is_some_and(|due| due <= now_s);
        if self.read_at == found && !is_due {
            return BTreeMap::new();
        }
        self.read_at = found;
        let read = fees::read(&self.overrides_file);
        self.ignores_a_change = read.is_err();
        if let Err(error) = &read {
            tracing::error!(topic = "lock", %error, "Ignoring fee recipient changes");
        }
        let Effective { changed, early, problems } =
            self.verify_newer_registrations(read.unwrap_or_default(), now_s);
        self.next_due = early.iter().map(|one| one.message.timestamp).min();
        let file = self.overrides_file.display();
        if let Some(far) = early.iter().find(|one| one.message.timestamp > now_s + CLOCK_TOLERANCE_S) {
            self.ignores_a_change = true;
            tracing::error!(
                topic = "lock", %file, validators = early.len(), problem = fees::too_early(&far.message, now_s),
                help = "check the clock, or sign the change again",
                "Ignoring future-dated fee recipient change until its timestamp"
            );
        }
        self.ignores_a_change |= !problems.is_empty();
        for problem in problems {
            tracing::error!(topic = "lock", %file, problem, "Ignoring fee recipient change");
        }
        changed
    }

    fn verify_newer_registrations(
        &self,
        mut registrations: Vec<SignedValidatorRegistration>,
        time: u64,
    ) -> Effective {
        registrations.retain(|one| {
            let known = self.registrations.changed_of(&GroupKey(one.message.pubkey));
            known.is_none_or(|known| known.message.timestamp < one.message.timestamp)
        });
        if registrations.is_empty() {
            return Effective::default();
        }
        fees::effective(&self.lock, &self.keys, registrations, time)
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
        self.store_previous_recipients();
    }

    fn store_previous_recipients(&mut self) {
        let json = previous::to_json(&self.validators);
        let written = directory::replace_file(&self.previous_recipients_file, &json, 0o644);
        if let Err(error) = &written
            && !self.is_recipients_file_outdated
        {
            tracing::warn!(topic = "lock", %error, "Failed to save previous fee recipients, retrying");
        }
        self.is_recipients_file_outdated = written.is_err();
    }
}

#[cfg(test)]
mod tests {
    use eth::Slot;
    use fixtures::{cluster, registration, signed, spec};

    use super::*;
    use crate::testing::config;

    /// Later than the epoch in which a test runs.
    const LATER: u64 = 1 << 40;

    /// A time after the test cluster's lock and before any test, in Unix seconds.
    const SIGNED: u64 = 1_750_000_000;

    impl FeeState {
        pub(crate) fn take_for_test(&mut self, registration: SignedValidatorRegistration) {
            assert_eq!(self.take_from_peer(vec![registration], at(LATER)).changed.len(), 1);
        }
    }

    fn at(epoch: u64) -> Now {
        Now { epoch: Epoch(epoch), unix_s: store::clock::unix_now() }
    }

    struct Scene {
        place: tempfile::TempDir,
        config: Config,
        membership: Membership,
    }

    impl Scene {
        fn new() -> Scene {
            let (place, cluster) = (tempfile::tempdir().expect("a directory"), cluster());
            let config = config(place.path(), &cluster, &cluster.lock.to_json());
            Scene { place, membership: Membership::load(&config.membership()).expect("it is right"), config }
        }

        fn start(&self) -> FeeState {
            let Scene { config, membership, .. } = self;
            let preferences =
                PreferenceStore::load(&config.data, &membership.lock, &membership.key_table(), &spec());
            FeeState::load(config, membership, Registrations::trusted(Vec::new()), preferences, &spec())
        }

        /// The higher the recipient, the newer it is.
        fn paying(&self, recipient: u8) -> SignedValidatorRegistration {
            self.dated(recipient, SIGNED + u64::from(recipient))
        }

        fn dated(&self, recipient: u8, timestamp: u64) -> SignedValidatorRegistration {
            registration(0, recipient, timestamp, self.membership.lock.definition.fork_version)
        }

        fn file(&self) -> PathBuf {
            self.config.overrides_file.clone()
        }
    }

    fn recipients(state: &FeeState, epoch: u64) -> Vec<u8> {
        let valid = state.validators().into_values().flat_map(|one| one.recipients_in(Epoch(epoch)));
        valid.map(|address| address.0[0]).collect()
    }

    #[test]
    fn changes_in_the_file_count_at_once_and_previous_recipients_outlast_a_restart() {
        let scene = Scene::new();
        let mut state = scene.start();
        state.take_from_peer(vec![scene.paying(7)], at(LATER));
        fees::add(&scene.file(), &[scene.paying(8)]).expect("written");
        assert_eq!(state.take_from_file(at(LATER + 5)), [scene.paying(8)]);
        assert_eq!(state.take_from_file(at(LATER + 6)), []);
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
        let foreign = registration(9, 9, SIGNED, scene.membership.lock.definition.fork_version);
        let taken = state.take_from_peer(vec![forged, foreign, scene.paying(8)], at(1));
        assert_eq!((taken.changed.len(), taken.problems.len()), (1, 1));
        assert_eq!(state.take_from_peer(vec![scene.paying(7), scene.paying(8)], at(9)), Effective::default());
        assert_eq!(scene.start().registrations(), [scene.paying(8)]);
        assert!(!state.ignores_a_change);
        fs::write(scene.file(), "[").expect("written");
        assert_eq!((state.take_from_file(at(9)), recipients(&state, 9)), (vec![], vec![8]));
        assert!(state.ignores_a_change);
    }

    #[test]
    fn a_change_that_cannot_be_stored_is_not_done_until_a_later_write_succeeds() {
        let scene = Scene::new();
        let mut state = scene.start();
        let files = [scene.file(), previous::path(&scene.config.data)];
        for file in &files {
            fs::create_dir(file).expect("it is in the file's way");
        }
        state.take_from_peer(vec![scene.paying(7)], at(LATER));
        state.take_from_file(at(LATER));
        assert_eq!(state.registrations(), [scene.paying(7)]);
        assert!(state.is_ahead_of_files() && state.registrations.has_unstored_changes());

        for file in &files {
            fs::remove_dir(file).expect("removed");
        }
        state.take_from_file(at(LATER));
        assert!(!state.is_ahead_of_files() && !state.registrations.has_unstored_changes());
        let restarted = scene.start();
        assert_eq!(restarted.registrations(), [scene.paying(7)]);
        assert_eq!(recipients(&restarted, LATER), recipients(&state, LATER));
    }

    #[test]
    fn an_old_change_does_not_make_the_locks_recipient_valid_again() {
        let scene = Scene::new();
        fees::add(&scene.file(), &[scene.paying(7)]).expect("written");
        let in_epoch_10 = UNIX_EPOCH + std::time::Duration::from_secs(10 * 8 * 12);
        fs::File::open(scene.file())
            .and_then(|file| file.set_modified(in_epoch_10))
            .expect("its time is set");
        let state = scene.start();
        assert_eq!((recipients(&state, 12).len(), recipients(&state, 13)), (2, vec![7]));
    }

    #[test]
    fn a_registration_counts_from_its_time_on_whether_from_the_file_or_from_a_peer() {
        for is_from_peer in [false, true] {
            let scene = Scene::new();
            let (mut state, soon) = (scene.start(), scene.dated(7, SIGNED + 30));
            let after = |seconds| Now { epoch: Epoch(1), unix_s: SIGNED + seconds };
            match is_from_peer {
                true => assert_eq!(state.take_from_peer(vec![soon], after(0)), Effective::default()),
                false => fees::add(&scene.file(), &[soon]).expect("written"),
            }
            assert_eq!(
                [0, 29, 30, 31].map(|seconds| state.take_from_file(after(seconds)).len()),
                [0, 0, 1, 0]
            );
            assert_eq!(state.registrations(), [soon]);
        }
    }

    #[test]
    fn a_registration_with_the_last_timestamp_freezes_nothing() {
        let scene = Scene::new();
        let frozen = scene.dated(0, u64::MAX);
        fs::write(scene.file(), fees::to_json(vec![frozen])).expect("written");
        let mut state = scene.start();
        assert_eq!(state.registrations(), []);
        assert_eq!(state.take_from_peer(vec![scene.paying(7)], at(1)).changed.len(), 1);
        let from_old_release = state.take_from_peer(vec![frozen], at(1));
        assert!(from_old_release.changed.is_empty() && from_old_release.problems.is_empty());
        assert_eq!(fees::read(&scene.file()).expect("readable"), [scene.paying(7)]);
        assert_eq!(scene.start().registrations(), [scene.paying(7)]);
    }

    #[test]
    fn a_block_may_pay_what_was_published_for_its_epoch_also_after_a_restart() {
        let scene = Scene::new();
        let mut state = scene.start();
        // The peers learn of the change much later than this node, and publish the previous address for epoch 20.
        state.take_from_peer(vec![scene.paying(7)], at(1));
        state.take_from_peer(vec![scene.paying(8)], at(5));
        assert!(!state.honour_published(&spec()));
        state.preferences.publish(vec![signed(7, 20 * 8)], Slot(19 * 8));
        assert_eq!([state.honour_published(&spec()), state.honour_published(&spec())], [true, false]);
        for state in [state, scene.start()] {
            assert_eq!([20, 21].map(|epoch| recipients(&state, epoch)), [vec![7, 8], vec![8]]);
        }
    }

    #[test]
    fn the_node_of_a_changed_cluster_does_not_take_the_locks_recipient_again() {
        let scene = Scene::new();
        fees::add(&scene.file(), &[scene.paying(7)]).expect("written");
        let file = previous::path(&scene.config.data);
        let previous = previous::handed_over(&file, &[scene.paying(7)]);
        fs::write(file, previous::to_json(&previous)).expect("written");
        assert_eq!(recipients(&scene.start(), 0), [7]);
    }

    #[test]
    fn a_registration_that_is_not_yet_due_leaves_the_one_that_holds_for_a_restart() {
        let (scene, now) = (Scene::new(), at(1));
        let soon = scene.dated(9, now.unix_s + CLOCK_TOLERANCE_S);
        let mut state = scene.start();
        for sent in [scene.paying(7), scene.paying(8), soon] {
            state.take_from_peer(vec![sent], now);
        }
        assert_eq!(fees::read(&scene.file()).expect("readable"), [scene.paying(8), soon]);
        let mut restarted = scene.start();
        assert_eq!(restarted.registrations(), [scene.paying(8)]);
        assert_eq!(restarted.take_from_file(Now { unix_s: soon.message.timestamp, ..now }), [soon]);
    }

    #[test]
    fn each_of_several_early_registrations_counts_from_its_own_time() {
        for delays in [[10, 20, 30], [30, 20, 10], [20, 10, 1 << 20]] {
            let (scene, begin) = (Scene::new(), at(LATER).unix_s + 1_000);
            let version = scene.membership.lock.definition.fork_version;
            let early = [0, 1, 2]
                .map(|validator| registration(validator, 7, begin + delays[usize::from(validator)], version));
            let mut state = scene.start();
            fs::write(scene.file(), fees::to_json(early.to_vec())).expect("written");
            for unix_s in begin..begin + 40 {
                let due = Vec::from_iter(early.into_iter().filter(|one| one.message.timestamp == unix_s));
                assert_eq!(state.take_from_file(Now { epoch: Epoch(LATER), unix_s }), due, "{delays:?}");
            }
        }
    }
}
